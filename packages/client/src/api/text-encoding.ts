/**
 * Decodes the text of files that people write or move around. It is UTF-8, or UTF-16 as Notepad and PowerShell on Windows save it. A byte order mark
 * is not part of the text. Excel and older editors save Windows-1252, which has no mark.
 */

function encodingOf([first, second]: Uint8Array): string {
  // Without a mark, the zero byte of the first character shows UTF-16. It is ASCII in all files that are read here.
  if ((first === 0xff && second === 0xfe) || (first !== 0 && second === 0)) return 'utf-16le'
  return (first === 0xfe && second === 0xff) || (first === 0 && second !== 0) ? 'utf-16be' : 'utf-8'
}

/** @param start - the first bytes of the text; at least two, if it has as many */
export function decoderFor(start: Uint8Array, options?: TextDecoderOptions): TextDecoder {
  return new TextDecoder(encodingOf(start), options)
}

/** @param onGuess - called if the text is not Unicode, and is read as Windows-1252 */
export function decodeText(bytes: Uint8Array, onGuess?: () => void): string {
  const decoder = decoderFor(bytes)
  return decoder.encoding === 'utf-8' ? decodeLinesOfBytes(bytes, onGuess) : decoder.decode(bytes)
}

const CARRIAGE_RETURN = 0x0d
const LINE_FEED = 0x0a
const strictUtf8 = new TextDecoder('utf-8', { fatal: true })

/** Decides for each line, because one line from another editor must not garble the others. */
function decodeLinesOfBytes(bytes: Uint8Array, onGuess: (() => void) | undefined): string {
  try {
    return strictUtf8.decode(bytes)
  } catch {
    onGuess?.()
  }
  const windows = new TextDecoder('windows-1252')
  let text = ''
  // The mark of UTF-8 would be three letters in Windows-1252.
  let start = bytes[0] === 0xef && bytes[1] === 0xbb && bytes[2] === 0xbf ? 3 : 0
  for (let end = start + 1; end <= bytes.length; end++) {
    if (end < bytes.length && bytes[end] !== LINE_FEED && bytes[end] !== CARRIAGE_RETURN) continue
    const line = bytes.subarray(start, end)
    try {
      text += strictUtf8.decode(line)
    } catch {
      text += windows.decode(line)
    }
    start = end
  }
  return text
}

/** Bytes that wait for the end of their line. A longer line is decoded in parts. */
const MAX_WAITING_BYTES = 64 * 1024

/**
 * Decodes a file while it is read. Where the chunks end has no effect on the text.
 *
 * @param onGuess - called whenever a part is not Unicode, and is read as Windows-1252. Without it, such a part is an error
 * @throws {TypeError} if the bytes are not valid text
 */
export async function* decodeChunks(chunks: AsyncIterable<Uint8Array>, onGuess?: () => void): AsyncGenerator<string> {
  let decoder: TextDecoder | undefined
  let waiting: Uint8Array = new Uint8Array(0)
  const decode = (bytes: Uint8Array, stream: boolean): string => {
    decoder ??= decoderFor(bytes, { fatal: true })
    const mayGuess = onGuess !== undefined && decoder.encoding === 'utf-8'
    return mayGuess ? decodeLinesOfBytes(bytes, onGuess) : decoder.decode(bytes, { stream })
  }
  for await (const chunk of chunks) {
    const bytes = new Uint8Array(waiting.length + chunk.length)
    bytes.set(waiting)
    bytes.set(chunk, waiting.length)
    const isLong = bytes.length > MAX_WAITING_BYTES
    // An ASCII byte ends a character in UTF-8 and in Windows-1252.
    const end =
      bytes.findLastIndex((byte) => byte === LINE_FEED || byte === CARRIAGE_RETURN) + 1 ||
      (isLong ? bytes.findLastIndex((byte) => byte < 0x80) + 1 || bytes.length : 0)
    const isKnown = decoder !== undefined || end >= 2
    waiting = isKnown ? bytes.subarray(end) : bytes
    if (isKnown && end > 0) yield decode(bytes.subarray(0, end), true)
  }
  yield decode(waiting, false)
}
