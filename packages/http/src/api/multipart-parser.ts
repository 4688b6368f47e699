/**
 * Splits a multipart body (RFC 2046, section 5.1) into its parts, for `upload.ts`. The parser is synchronous and does
 * not copy the content, because an upload may have a million small parts.
 *
 * It tolerates the same deviations from the standard as Kubo does:
 *
 * - `Content-Disposition` may have any type. The Java client of IPFS sends `file`.
 * - A header value may contain a lone CR or LF. Kubo's client sends each path unescaped in the `Abspath` header.
 */

import { nameOfBytes, unescapeName } from '@quorate/base/byte-names'

const MAX_HEADER_BYTES = 80 * 1024
/** Maximum length of the boundary. It is more generous than RFC 2046, which allows 70 characters. */
const MAX_BOUNDARY_CHARACTERS = 256
const CR = 0x0d
const DASH = 0x2d
const END_OF_HEADERS = Buffer.from('\r\n\r\n')
const NOTHING: Buffer = Buffer.alloc(0)

const AFTER_DELIMITER = /^(?:--|\r\n|[ \t])/
/** Matches one header parameter, `; name=value`. The value may be quoted. */
const PARAMETER = /;[ \t]*([^\s;="]+)[ \t]*=[ \t]*(?:"((?:[^"\\]|\\.)*)"?|([^;]*))/gs
const DISPOSITION = /\r\ncontent-disposition:(.*?)\r\n/is
const MEDIA_TYPE = /\r\ncontent-type:[ \t]*([^\s;]*)/i

/** What the headers of one part say about it. */
export interface PartHead {
  /** The file name in `Content-Disposition`. Empty if the part has none. */
  readonly filename: string
  /** The content type, in lower case and without parameters. Empty if the part has none. */
  readonly mediaType: string
  /**
   * The text after `?` in the name of the form field. Kubo's clients send the file mode and modification time there.
   */
  readonly query?: string
}

export class MultipartParser {
  readonly #delimiter: Buffer
  /**
   * Bytes that have not been parsed yet. Every delimiter between parts starts with a line break, except for the first
   * delimiter of the body. This buffer therefore starts out with a line break, so that the first delimiter looks like
   * all the others.
   */
  #bytes: Buffer = Buffer.from('\r\n')
  /**
   * What the parser is reading:
   *
   * - `content`: the content of a part, or the text before the first part.
   * - `head`: the headers that follow a delimiter.
   * - `end`: nothing, because the final delimiter has been read.
   */
  #state: 'content' | 'head' | 'end' = 'content'

  /**
   * @param contentType - the `Content-Type` header of the request
   * @throws {Error} if the boundary is missing or too long
   */
  constructor(contentType: string) {
    const boundary = parameterOf(contentType, 'boundary') ?? ''
    if (boundary === '') throw new Error('Multipart: Boundary not found')
    if (boundary.length > MAX_BOUNDARY_CHARACTERS)
      throw new Error(`the boundary has ${boundary.length} characters, at most ${MAX_BOUNDARY_CHARACTERS} are allowed`)
    this.#delimiter = Buffer.from(`\r\n--${boundary}`, 'latin1')
  }

  /** True until `content` has returned the last piece of the current part. */
  get isInPart(): boolean {
    return this.#state === 'content'
  }

  /** True after the delimiter that ends the body. */
  get isComplete(): boolean {
    return this.#state === 'end'
  }

  /**
   * Adds the next chunk of the body. Call this only when `head` or `content` needs more bytes. The chunk is not copied,
   * so it must not be modified afterwards.
   */
  push(chunk: Buffer): void {
    if (this.#state !== 'end') this.#bytes = this.#bytes.length === 0 ? chunk : Buffer.concat([this.#bytes, chunk])
  }

  /** Consumes and returns as much of the current part's content as has arrived. The result may be empty. */
  content(): Buffer {
    if (this.#state !== 'content') return NOTHING
    const bytes = this.#bytes
    const delimiter = this.#delimiter
    let at = bytes.indexOf(delimiter)
    for (; at !== -1; at = bytes.indexOf(delimiter, at + 1)) {
      const after = at + delimiter.length
      if (after + 2 > bytes.length) break
      // Text that merely starts with the boundary and then continues is content, not a delimiter.
      if (!AFTER_DELIMITER.test(String.fromCharCode(bytes[after]!, bytes[after + 1]!))) continue
      this.#state = bytes[after] === DASH ? 'end' : 'head'
      this.#bytes = bytes.subarray(after)
      return bytes.subarray(0, at)
    }
    // The buffer may end with the first bytes of a delimiter. Keep those bytes until the next chunk arrives.
    if (at === -1) at = bytes.indexOf(CR, Math.max(0, bytes.length - delimiter.length))
    while (at !== -1 && !isPrefix(bytes.subarray(at), delimiter)) at = bytes.indexOf(CR, at + 1)
    this.#bytes = at === -1 ? NOTHING : bytes.subarray(at)
    return at === -1 ? bytes : bytes.subarray(0, at)
  }

  /**
   * Skips the rest of the current part and parses the headers of the next part.
   *
   * @returns undefined if more bytes are needed, or if there are no more parts
   * @throws {Error} if the headers are too long
   */
  head(): PartHead | undefined {
    this.content()
    if (this.#state !== 'head') return undefined
    const end = this.#bytes.indexOf(END_OF_HEADERS)
    if ((end === -1 ? this.#bytes.length : end) > MAX_HEADER_BYTES)
      throw new Error(`the headers of a part have more than ${MAX_HEADER_BYTES} bytes`)
    if (end === -1) return undefined
    // In an empty part, a single line break may both end the headers and start the next delimiter.
    const [start, opening] = [end + END_OF_HEADERS.length, this.#delimiter.subarray(2)]
    const first = this.#bytes.subarray(start, start + opening.length + 2)
    const mayBeEmpty = first.length === 0 || (first[0] === DASH && isPrefix(first, opening))
    if (mayBeEmpty && first.length < opening.length + 2) return undefined
    const isEmpty = mayBeEmpty && AFTER_DELIMITER.test(first.toString('latin1', opening.length))
    const text = this.#bytes.toString('utf8', 0, end + 2)
    // A line that begins with a space continues the header before it.
    const headers = (text.includes('\uFFFD') ? nameOfBytes(this.#bytes.subarray(0, end + 2)) : text).replace(
      /\r\n(?=[ \t])/g,
      ''
    )
    this.#bytes = this.#bytes.subarray(isEmpty ? start - 2 : start)
    this.#state = 'content'
    const disposition = DISPOSITION.exec(headers)?.[1] ?? ''
    const query = disposition.includes('?') ? /\?(.*)/s.exec(parameterOf(disposition, 'name') ?? '')?.[1] : undefined
    return {
      ...(query !== undefined && { query }),
      filename: parameterOf(disposition, 'filename') ?? '',
      mediaType: MEDIA_TYPE.exec(headers)?.[1]?.toLowerCase() ?? ''
    }
  }
}

/** Whether the shorter of the two buffers is a prefix of the longer one. */
const isPrefix = (a: Buffer, b: Buffer): boolean => a.subarray(0, b.length).equals(b.subarray(0, a.length))

/**
 * Returns the value of a header parameter. The extended form `name*=charset'language'value` (RFC 8187) takes precedence
 * over the plain form.
 *
 * @param name - the parameter name, in lower case
 */
function parameterOf(header: string, name: string): string | undefined {
  let value: string | undefined
  PARAMETER.lastIndex = 0
  for (let match = PARAMETER.exec(header); match !== null; match = PARAMETER.exec(header)) {
    const key = match[1]!.toLowerCase()
    if (!key.startsWith(name)) continue
    // Unescape only `\"` and `\\`, and keep every other backslash. Some callers send Windows paths without escaping
    // their backslashes.
    const text = match[2]?.replace(/\\(["\\])/g, '$1') ?? match[3]!.trim()
    if (key === `${name}*`) return decodeExtended(text)
    if (key === name) value = text
  }
  return value
}

function decodeExtended(text: string): string {
  const [, charset = 'utf-8', escaped = text] = /^([^']*)'[^']*'(.*)$/s.exec(text) ?? []
  if (!/^(?:iso-8859-1|latin1)$/i.test(charset)) return unescapeName(escaped)
  return escaped.replace(/(?:%[\da-f]{2})+/gi, (run) => Buffer.from(run.replaceAll('%', ''), 'hex').toString('latin1'))
}
