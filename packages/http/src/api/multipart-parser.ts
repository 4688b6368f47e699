/**
 * Splits a multipart body (RFC 2046, section 5.1) into its parts. It is synchronous and does not copy the content, because an upload may have a million
 * small parts. Called by `upload.ts`.
 *
 * It accepts what Kubo accepts from the clients of IPFS: any type of `Content-Disposition` (the Java client sends `file`), and single line breaks in
 * a header (Kubo's client sends each path as the header `Abspath`, unescaped).
 */

import { nameOfBytes, unescapeName } from '@quorate/base/byte-names'

const MAX_HEADER_BYTES = 80 * 1024
/** RFC 2046 allows 70 characters. */
const MAX_BOUNDARY_CHARACTERS = 256
const CR = 0x0d
const DASH = 0x2d
const END_OF_HEADERS = Buffer.from('\r\n\r\n')
const NOTHING: Buffer = Buffer.alloc(0)

const AFTER_DELIMITER = /^(?:--|\r\n|[ \t])/
/** A name, and a value with or without quotes. */
const PARAMETER = /;[ \t]*([^\s;="]+)[ \t]*=[ \t]*(?:"((?:[^"\\]|\\.)*)"?|([^;]*))/gs
const DISPOSITION = /\r\ncontent-disposition:(.*?)\r\n/is
const MEDIA_TYPE = /\r\ncontent-type:[ \t]*([^\s;]*)/i

export interface PartHead {
  /** Empty if the part has none. */
  readonly filename: string
  /** In lower case and without parameters. Empty if the part has none. */
  readonly mediaType: string
  /** The text after `?` in the name of the form field, where Kubo's clients send the mode and the time. */
  readonly query?: string
}

export class MultipartParser {
  readonly #delimiter: Buffer
  /** Bytes that were not parsed yet. The first delimiter needs no line break before it, so one is supplied. */
  #bytes: Buffer = Buffer.from('\r\n')
  /** `content` includes the text before the first part. `head` begins after a delimiter. */
  #state: 'content' | 'head' | 'end' = 'content'

  /** @param contentType - the header of the request @throws {Error} if it has no boundary */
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

  /** Call this only when `head` or `content` needs more bytes. The chunk must not be changed afterwards. */
  push(chunk: Buffer): void {
    if (this.#state !== 'end') this.#bytes = this.#bytes.length === 0 ? chunk : Buffer.concat([this.#bytes, chunk])
  }

  /** Returns the content of the current part that has arrived, which may be empty. */
  content(): Buffer {
    if (this.#state !== 'content') return NOTHING
    const bytes = this.#bytes
    const delimiter = this.#delimiter
    let at = bytes.indexOf(delimiter)
    for (; at !== -1; at = bytes.indexOf(delimiter, at + 1)) {
      const after = at + delimiter.length
      if (after + 2 > bytes.length) break
      // A longer word that begins with the boundary is content.
      if (!AFTER_DELIMITER.test(String.fromCharCode(bytes[after]!, bytes[after + 1]!))) continue
      this.#state = bytes[after] === DASH ? 'end' : 'head'
      this.#bytes = bytes.subarray(after)
      return bytes.subarray(0, at)
    }
    // A delimiter may begin at the end.
    if (at === -1) at = bytes.indexOf(CR, Math.max(0, bytes.length - delimiter.length))
    while (at !== -1 && !isPrefix(bytes.subarray(at), delimiter)) at = bytes.indexOf(CR, at + 1)
    this.#bytes = at === -1 ? NOTHING : bytes.subarray(at)
    return at === -1 ? bytes : bytes.subarray(0, at)
  }

  /**
   * Skips the rest of the current part, and begins the next one. Returns undefined if more bytes are needed or the body is complete.
   *
   * @throws {Error} if the headers are too long
   */
  head(): PartHead | undefined {
    this.content()
    if (this.#state !== 'head') return undefined
    const end = this.#bytes.indexOf(END_OF_HEADERS)
    if ((end === -1 ? this.#bytes.length : end) > MAX_HEADER_BYTES)
      throw new Error(`the headers of a part have more than ${MAX_HEADER_BYTES} bytes`)
    if (end === -1) return undefined
    // An empty part may share the line break before its delimiter with the headers.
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

/** Whether the shorter one is the beginning of the other. */
const isPrefix = (a: Buffer, b: Buffer): boolean => a.subarray(0, b.length).equals(b.subarray(0, a.length))

/** The form `name*=charset'language'value` of RFC 8187 has priority. @param name - in lower case */
function parameterOf(header: string, name: string): string | undefined {
  let value: string | undefined
  PARAMETER.lastIndex = 0
  for (let match = PARAMETER.exec(header); match !== null; match = PARAMETER.exec(header)) {
    const key = match[1]!.toLowerCase()
    if (!key.startsWith(name)) continue
    // Other backslashes stay, because some clients send Windows paths unescaped.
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
