/**
 * Decodes and encodes DAG-JSON and plain JSON in the same way as Kubo. Plain JSON differs in that it has neither links
 * nor byte strings, its keys are not sorted, and its output is indented.
 *
 * @see https://ipld.io/specs/codecs/dag-json/spec/
 */

import { isUtf8 } from 'node:buffer'
import { cidText } from './cid-text.ts'
import { packCid, parseCid, unpackCid } from './cids.ts'
import {
  bufferOf,
  type Decoding,
  IpldLink,
  type IpldMap,
  type IpldValue,
  MAX_INT64,
  type Output
} from './ipld-value.ts'

const NUMBER = /-?(?:0|[1-9]\d*)(\.\d*)?([eE][-+]?\d+)?/y
const LITERALS = [
  ['null', null],
  ['true', true],
  ['false', false]
] as const
/**
 * Typical CIDs are shorter than this. A longer CID in base 58 or 36 is charged extra, because the time to decode it
 * grows with the square of its length.
 */
const QUICK_CID_CHARACTERS = 128

/** Decodes a JSON document. Like Kubo, it accepts a trailing comma before a closing bracket. */
export function decodeJson(bytes: Buffer, decoding: Decoding, isDag: boolean): IpldValue {
  const text = bytes.toString('latin1')
  let at = 0
  const unexpected = (): Error =>
    new Error(
      at >= text.length ? 'unexpected EOF' : `invalid JSON: unexpected ${JSON.stringify(text[at])} at byte ${at}`
    )
  /** Skips white space, and then consumes `character` if it comes next. Returns whether it did. */
  function take(character: string): boolean {
    while (bytes[at] === 32 || bytes[at] === 10 || bytes[at] === 9 || bytes[at] === 13) at++
    if (text[at] !== character) return false
    at++
    return true
  }
  function eachItem(end: string, read: () => void): void {
    while (!take(end)) {
      read()
      if (take(end)) return
      if (!take(',')) throw unexpected()
    }
  }
  /** Reads a string whose opening quotation mark has already been consumed. */
  function string(): string {
    const start = at
    let isPlain = true
    for (; text[at] !== '"'; at += text[at] === '\\' ? 2 : 1) {
      if (at >= text.length || bytes[at]! < 32) throw unexpected()
      isPlain &&= bytes[at]! < 128 && text[at] !== '\\'
    }
    if (isPlain) return text.slice(start, at++)
    const literal = Buffer.from(withValidUtf8(text.slice(start - 1, ++at), '\xef\xbf\xbd'), 'latin1').toString()
    return Buffer.from(JSON.parse(literal) as string).toString('latin1')
  }
  function number(): bigint | number {
    NUMBER.lastIndex = at
    const [digits, fraction, exponent] = NUMBER.exec(text) ?? []
    if (digits === undefined) throw unexpected()
    at += digits.length
    const found = fraction === undefined && exponent === undefined ? BigInt(digits.slice(0, 21)) : Number(digits)
    if (typeof found === 'number' ? Number.isFinite(found) : found <= MAX_INT64 && found >= -1n - MAX_INT64)
      return found
    throw new Error(`parsing "${digits.slice(0, 40)}": value out of range`)
  }
  function map(depth: number): IpldValue {
    const before = decoding.memoryBytes
    const entries = decoding.keep<IpldMap>(new Map())
    eachItem('}', () => {
      if (!take('"')) throw unexpected()
      const key = string()
      if (!take(':')) throw unexpected()
      decoding.set(entries, key, value(depth + 1))
    })
    const slash = isDag ? onlyEntry(entries, '/') : undefined
    const encoded = typeof slash === 'string' ? slash : onlyEntry(slash, 'bytes')
    if (typeof encoded !== 'string') return entries
    decoding.memoryBytes = before
    if (encoded !== slash) return decoding.keep(bytesOfBase64(encoded))
    if (encoded.length > QUICK_CID_CHARACTERS && /^[QzZkK9]/.test(encoded)) decoding.charge(encoded.length ** 2)
    // Links are charged extra, because they take much longer to decode than other values of the same size.
    decoding.charge(4 * QUICK_CID_CHARACTERS)
    return decoding.keep(new IpldLink(packCid(parseCid(encoded))))
  }
  function value(depth: number): IpldValue {
    decoding.enter(depth)
    if (take('"')) return decoding.keep(string())
    if (take('{')) return map(depth)
    if (take('[')) {
      const items: IpldValue[] = []
      eachItem(']', () => items.push(value(depth + 1)))
      return decoding.list(items)
    }
    const literal = text[at]! > '9' ? LITERALS.find(([name]) => text.startsWith(name, at)) : undefined
    if (literal === undefined) return decoding.keep(number())
    at += literal[0].length
    return literal[1]
  }
  const document = value(0)
  while (take('\0'));
  if (at < text.length) throw new Error('unexpected content after end of json object')
  return document
}

const onlyEntry = (value: IpldValue | undefined, key: string): IpldValue | undefined =>
  value instanceof Map && value.size === 1 ? value.get(key) : undefined

function bytesOfBase64(given: string): Buffer {
  const text = given.replace(/[\r\n]/g, '')
  const isValid =
    /^[A-Za-z0-9+/]*={0,2}$/.test(text) && (text.endsWith('=') ? text.length % 4 === 0 : text.length % 4 !== 1)
  if (!isValid) throw new Error(`illegal base64 data: ${JSON.stringify(given.slice(0, 40))}`)
  return Buffer.from(text, 'base64')
}

/**
 * Replaces invalid UTF-8 in the same way as Go, with one replacement for each byte that does not begin a valid
 * character. Node.js would merge some of those bytes into a single replacement.
 */
function withValidUtf8(text: string, replacement: string): string {
  const bytes = Buffer.from(text, 'latin1')
  if (isUtf8(bytes)) return text
  const result = Buffer.alloc(bytes.length * replacement.length)
  let length = 0
  for (let at = 0; at < bytes.length; ) {
    UTF8_CHARACTER.lastIndex = at
    const isValid = bytes[at]! < 128 || UTF8_CHARACTER.test(text)
    const end = isValid && bytes[at]! >= 128 ? UTF8_CHARACTER.lastIndex : at + 1
    if (isValid) while (at < end) result[length++] = bytes[at++]!
    else for (let index = 0; index < replacement.length; index++) result[length++] = replacement.charCodeAt(index)
    at = end
  }
  return result.toString('latin1', 0, length)
}

/** Matches one multi-byte UTF-8 character, as defined in RFC 3629, section 4. */
const UTF8_CHARACTER =
  /(?:[\xc2-\xdf]|\xe0[\xa0-\xbf]|\xed[\x80-\x9f]|(?:[\xe1-\xec\xee\xef]|\xf0[\x90-\xbf]|[\xf1-\xf3][\x80-\xbf]|\xf4[\x80-\x8f])[\x80-\xbf])[\x80-\xbf]/y

/**
 * The sequences that Go escapes differently from `JSON.stringify`. The escaped backslash is listed so that a `b` or `f`
 * after it is not mistaken for an escape sequence.
 */
const GO_ESCAPES: Readonly<Record<string, string>> = {
  '\\\\': '\\\\',
  '\\b': '\\u0008',
  '\\f': '\\u000c',
  '\xe2\x80\xa8': '\\u2028',
  '\xe2\x80\xa9': '\\u2029'
}

function quote(text: string): string {
  if (!/[^ !#-[\]-~]/.test(text)) return `"${text}"`
  const escaped = JSON.stringify(text).replace(/\\[\\bf]|\xe2\x80[\xa8\xa9]/g, (found) => GO_ESCAPES[found]!)
  return withValidUtf8(escaped, '\\ufffd')
}

function scalarText(value: null | boolean | bigint | number): string {
  if (typeof value === 'number' && !Number.isFinite(value)) throw new Error(`JSON cannot have the number ${value}`)
  if (typeof value === 'bigint' && value > MAX_INT64)
    throw new Error(`unsigned integer out of range of int64 type: ${value}`)
  return Object.is(value, -0) ? '-0' : String(value)
}

export function encodeJson(document: IpldValue, output: Output, isDag: boolean): void {
  const newLine = (depth: number): void => output.write(isDag ? '' : `\n${'\t'.repeat(depth)}`)
  function items<T>(brackets: string, list: readonly T[], depth: number, writeItem: (item: T) => void): void {
    output.write(brackets[0]!)
    for (let at = 0; at < list.length; at++) {
      if (at > 0) output.write(',')
      newLine(depth + 1)
      writeItem(list[at]!)
    }
    if (list.length > 0) newLine(depth)
    output.write(brackets[1]!)
    if (depth === 0) newLine(0)
  }
  function write(value: IpldValue, depth: number): void {
    if (typeof value === 'string') output.write(quote(value))
    else if (value === null || typeof value !== 'object') output.write(scalarText(value))
    else if (Array.isArray(value)) items('[]', value, depth, (item) => write(item, depth + 1))
    else if (value instanceof Map)
      items('{}', isDag ? [...value.keys()].sort() : [...value.keys()], depth, (key) => {
        output.write(`${quote(key)}${isDag ? ':' : ': '}`)
        write(value.get(key)!, depth + 1)
      })
    else if (!isDag)
      throw new Error(`cannot marshal IPLD ${value instanceof IpldLink ? 'links' : 'bytes'} to this codec`)
    else if (value instanceof IpldLink) output.write(`{"/":"${cidText(unpackCid(value.packed))}"}`)
    else output.write(`{"/":{"bytes":"${bufferOf(value).toString('base64').replaceAll('=', '')}"}}`)
  }
  write(document, 0)
}
