/**
 * Decodes the text files that users write or copy. A file has one encoding, which its first character outside ASCII
 * decides: UTF-16 if that is a byte order mark of UTF-16, UTF-8 if it is valid UTF-8, and otherwise Windows-1252, which
 * Excel saves and the manual allows. A byte order mark is removed from the text.
 */

/** The character that a decoder substitutes for invalid bytes. */
const REPLACEMENT = '\ufffd'
const MAX_CHARACTER_BYTES = 4
const utf8 = new TextDecoder('utf-8', { ignoreBOM: true })

/** A file cannot be decoded. The message names the encoding, and calls the file "it". */
export class InvalidTextError extends TypeError {
  constructor(reason: string) {
    super(`${reason}. Save it as UTF-8`)
  }
}

/** Decodes a file that arrives in chunks. The result does not depend on where the chunks are split. */
class FileDecoder {
  /** Why the text so far is invalid. Invalid bytes appear in the text as {@link REPLACEMENT}. */
  fault: string | undefined
  readonly #onGuess: (() => void) | undefined
  /** Undefined as long as the file is ASCII. The strict decoder only tells invalid bytes from a literal U+FFFD. */
  #decoders: { readonly lenient: TextDecoder; readonly strict: TextDecoder } | undefined
  /** The start of the first character outside ASCII, until there are enough bytes to judge it. */
  #waiting: Uint8Array = new Uint8Array()
  #isAtStart = true

  /** @param onGuess - without it, a file is never decoded as Windows-1252 */
  constructor(onGuess: (() => void) | undefined) {
    this.#onGuess = onGuess
  }

  decode(chunk: Uint8Array, isLast: boolean): string {
    const text = this.#decoders === undefined ? this.#begin(chunk, isLast) : this.#continue(chunk, isLast)
    if (text.includes('\0'))
      this.fault = 'it has a zero byte, so it is not a text file, or it has UTF-16 without a byte order mark'
    return text
  }

  #begin(chunk: Uint8Array, isLast: boolean): string {
    const bytes = this.#waiting.length === 0 ? chunk : joined(this.#waiting, chunk)
    const text = utf8.decode(bytes)
    const at = text.length === bytes.length && !text.includes(REPLACEMENT) ? text.length : text.search(/[^\0-\x7f]/)
    const rest = bytes.subarray(at)
    this.#isAtStart &&= at === 0
    if (rest.length === 0 || (rest.length < MAX_CHARACTER_BYTES && !isLast)) {
      this.#waiting = Uint8Array.from(rest)
      return text.slice(0, at)
    }
    const mark = this.#isAtStart ? (rest[0]! << 8) | (rest[1] ?? 0) : 0
    const isUtf8 = text[at] !== REPLACEMENT || (rest[0] === 0xef && rest[1] === 0xbf && rest[2] === 0xbd)
    const unmarked = isUtf8 || this.#onGuess === undefined ? 'utf-8' : 'windows-1252'
    const encoding = mark === 0xfffe ? 'utf-16le' : mark === 0xfeff ? 'utf-16be' : unmarked
    if (encoding === 'windows-1252') this.#onGuess?.()
    this.#decoders = { lenient: new TextDecoder(encoding), strict: new TextDecoder(encoding, { fatal: true }) }
    return text.slice(0, at) + this.#continue(rest, isLast)
  }

  #continue(bytes: Uint8Array, isLast: boolean): string {
    const { lenient, strict } = this.#decoders!
    try {
      strict.decode(bytes, { stream: !isLast })
    } catch {
      this.fault = `it is not valid ${strict.encoding.toUpperCase()}`
    }
    return lenient.decode(bytes, { stream: !isLast })
  }
}

function joined(first: Uint8Array, second: Uint8Array): Uint8Array {
  const bytes = new Uint8Array(first.length + second.length)
  bytes.set(first)
  bytes.set(second, first.length)
  return bytes
}

/**
 * Decodes a whole text file.
 *
 * @param onGuess - called if the file is not Unicode, and is decoded as Windows-1252
 * @param keepInvalid - whether to go on after invalid bytes, for a parser that skips the lines with U+FFFD or U+0000
 * @throws {InvalidTextError} if the bytes are not valid text
 */
export function decodeText(
  bytes: Uint8Array,
  onGuess: () => void = () => undefined,
  { keepInvalid = false } = {}
): string {
  const decoder = new FileDecoder(onGuess)
  const text = decoder.decode(bytes, true)
  if (decoder.fault !== undefined && !keepInvalid) throw new InvalidTextError(decoder.fault)
  return text
}

/**
 * Decodes a text file as it is read, and turns CRLF and CR into LF.
 *
 * @param onGuess - called if the file is not Unicode, and is decoded as Windows-1252. Without this callback, such a
 *   file is invalid
 * @param keepInvalid - whether to go on after invalid bytes, for a parser that reports the lines with U+FFFD or U+0000
 * @throws {InvalidTextError} if the bytes are not valid text. The text before the invalid bytes is yielded first, so
 *   that the caller can report the line number
 */
export async function* decodeWithLineFeeds(
  chunks: AsyncIterable<Uint8Array>,
  onGuess?: () => void,
  { keepInvalid = false } = {}
): AsyncGenerator<string> {
  const decoder = new FileDecoder(onGuess)
  let endedWithReturn = false
  function* decode(chunk: Uint8Array, isLast: boolean): Generator<string> {
    const whole = decoder.decode(chunk, isLast)
    const fault = keepInvalid ? undefined : decoder.fault
    const text = fault === undefined ? whole : whole.split(/[\0\ufffd]/, 1)[0]!
    if (text !== '') {
      const rest = endedWithReturn && text.startsWith('\n') ? text.slice(1) : text
      endedWithReturn = text.endsWith('\r')
      yield rest.includes('\r') ? rest.replace(/\r\n?/g, '\n') : rest
    }
    if (fault !== undefined) throw new InvalidTextError(fault)
  }
  for await (const chunk of chunks) yield* decode(chunk, false)
  yield* decode(new Uint8Array(), true)
}
