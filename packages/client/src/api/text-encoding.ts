/**
 * Detects the encoding of text files that users write or copy, and decodes them. Such a file may be UTF-8, or UTF-16 as
 * Notepad and PowerShell save it on Windows. A byte order mark is removed from the text. Excel and older editors save
 * Windows-1252, which has no byte order mark.
 */

const CARRIAGE_RETURN = 0x0d
const LINE_FEED = 0x0a
/** The character that a decoder substitutes for invalid bytes. */
const REPLACEMENT = '\ufffd'

function encodingOf(start: Uint8Array): string {
  const [first, second] = start
  if (first === 0xff && second === 0xfe) return 'utf-16le'
  if (first === 0xfe && second === 0xff) return 'utf-16be'
  // Without a byte order mark, UTF-16 is recognized by the zero bytes in its ASCII characters. Only the first line is
  // examined, because later lines may have been appended in another encoding.
  const head = start.subarray(0, 256)
  const lineEnd = head.findIndex((byte) => byte === LINE_FEED || byte === CARRIAGE_RETURN)
  const pairs = Math.min(head.length, lineEnd < 0 ? head.length : lineEnd + 2) >> 1
  let balance = 0
  for (let at = 0; at < 2 * pairs; at += 2) {
    // Surrogates (0xd800 to 0xdfff) are skipped, because a zero in their low byte would suggest the wrong byte order.
    const isSurrogate = (start[at]! | start[at + 1]!) >> 3 === 0xd8 >> 3
    if (!isSurrogate) balance += Number(start[at + 1] === 0) - Number(start[at] === 0)
  }
  if (Math.abs(balance) <= pairs / 8) balance = Number(second === 0) - Number(first === 0)
  return balance === 0 || pairs === 0 ? 'utf-8' : balance > 0 ? 'utf-16le' : 'utf-16be'
}

/**
 * Creates a decoder for the encoding that the first bytes of a text indicate.
 *
 * @param start - the first bytes of the text. Pass at least two, unless the text is shorter
 */
export function decoderFor(start: Uint8Array, options?: TextDecoderOptions): TextDecoder {
  return new TextDecoder(encodingOf(start), options)
}

/**
 * Decodes a whole text file, and detects its encoding.
 *
 * @param onGuess - called if some of the text is not valid Unicode and is decoded as Windows-1252
 */
export function decodeText(bytes: Uint8Array, onGuess?: () => void): string {
  const decoder = decoderFor(bytes)
  return decoder.encoding === 'utf-8' ? decodeLinesOfBytes(bytes, onGuess) : decoder.decode(bytes)
}

const strictUtf8 = new TextDecoder('utf-8', { fatal: true })

/**
 * Decodes each line as UTF-8 if it is valid, and as Windows-1252 otherwise. The choice is made per line, so that one
 * line from another editor does not garble the others.
 */
function decodeLinesOfBytes(bytes: Uint8Array, onGuess: (() => void) | undefined): string {
  try {
    return strictUtf8.decode(bytes)
  } catch {
    onGuess?.()
  }
  const [utf8, windows] = [new TextDecoder(), new TextDecoder('windows-1252')]
  // Remove a UTF-8 byte order mark, which Windows-1252 would decode as three letters.
  const body = bytes.subarray(bytes[0] === 0xef && bytes[1] === 0xbb && bytes[2] === 0xbf ? 3 : 0)
  const guesses = windows.decode(body).split(/([\r\n])/)
  const lines = utf8.decode(body).split(/([\r\n])/)
  // A valid UTF-8 line may contain a literal replacement character. In Windows-1252, its three bytes appear as the
  // three characters tested here.
  return lines
    .map((line, at) => (!line.includes(REPLACEMENT) || guesses[at]!.includes('ï¿½') ? line : guesses[at]))
    .join('')
}

/** Maximum number of bytes that are buffered while waiting for the end of a line. A longer line is decoded in parts. */
const MAX_WAITING_BYTES = 64 * 1024

/**
 * Decodes a text file as it is read. The result does not depend on where the chunks are split.
 *
 * @param onGuess - called whenever a part is not valid Unicode and is decoded as Windows-1252. Without this callback,
 *   such a part is an error
 * @throws {TypeError} if the bytes are not valid text. The text before the invalid bytes is yielded first, so that the
 *   caller can report the line number
 */
export async function* decodeChunks(chunks: AsyncIterable<Uint8Array>, onGuess?: () => void): AsyncGenerator<string> {
  let decoder: TextDecoder | undefined
  function* decode(bytes: Uint8Array, { encoding }: TextDecoder): Generator<string> {
    let text: string
    try {
      text = onGuess && encoding === 'utf-8' ? decodeLinesOfBytes(bytes, onGuess) : decoder!.decode(bytes)
    } catch (error) {
      yield new TextDecoder(encoding).decode(bytes).split(REPLACEMENT, 1)[0]!
      throw error
    }
    if (text !== '') yield text
  }
  /**
   * The chunks that are not decoded yet. They are joined only when a line ends, because joining at each chunk would
   * take quadratic time.
   */
  let waiting: Uint8Array[] = []
  let length = 0
  for await (const chunk of chunks) {
    waiting.push(chunk)
    length += chunk.length
    const isUtf16 = decoder !== undefined && decoder.encoding !== 'utf-8'
    const hasLineEnd = chunk.includes(LINE_FEED) || chunk.includes(CARRIAGE_RETURN)
    if (!isUtf16 && !hasLineEnd && length <= MAX_WAITING_BYTES) continue
    if (decoder === undefined && length < 2) continue
    const bytes = joined(waiting, length)
    decoder ??= decoderFor(bytes, { fatal: true })
    const end = completeBytes(bytes, decoder.encoding)
    waiting = end < length ? [bytes.subarray(end)] : []
    length -= end
    yield* decode(bytes.subarray(0, end), decoder)
  }
  const bytes = joined(waiting, length)
  decoder ??= decoderFor(bytes, { fatal: true })
  yield* decode(bytes, decoder)
}

function joined(pieces: readonly Uint8Array[], length: number): Uint8Array {
  if (pieces.length === 1) return pieces[0]!
  const bytes = new Uint8Array(length)
  let at = 0
  for (const piece of pieces) {
    bytes.set(piece, at)
    at += piece.length
  }
  return bytes
}

/** Returns how many leading bytes can be decoded without splitting a character. */
function completeBytes(bytes: Uint8Array, encoding: string): number {
  if (encoding === 'utf-8') {
    // In both UTF-8 and Windows-1252, it is safe to split after an ASCII byte.
    return (
      bytes.findLastIndex((byte) => byte === LINE_FEED || byte === CARRIAGE_RETURN) + 1 ||
      bytes.findLastIndex((byte) => byte < 0x80) + 1 ||
      bytes.length
    )
  }
  const end = bytes.length & ~1
  const startsPair = ((bytes[encoding === 'utf-16le' ? end - 1 : end - 2] ?? 0) & 0xfc) === 0xd8
  return startsPair ? end - 2 : end
}

/**
 * Like {@link decodeChunks}, and turns CRLF and CR into LF.
 *
 * @throws {TypeError} if the bytes are not valid text
 */
export async function* decodeWithLineFeeds(
  chunks: AsyncIterable<Uint8Array>,
  onGuess?: () => void
): AsyncGenerator<string> {
  let endedWithReturn = false
  for await (const text of decodeChunks(chunks, onGuess)) {
    const rest = endedWithReturn && text.startsWith('\n') ? text.slice(1) : text
    endedWithReturn = text.endsWith('\r')
    yield rest.includes('\r') ? rest.replace(/\r\n?/g, '\n') : rest
  }
}

/** Whether an error comes from a `TextDecoder` that was given invalid bytes. */
export const isInvalidText = (error: unknown): boolean =>
  (error as { code?: unknown } | undefined)?.code === 'ERR_ENCODING_INVALID_ENCODED_DATA'
