/**
 * Decodes and encodes DAG-CBOR and plain CBOR in the same way as Kubo. Plain CBOR differs in that it has no links and
 * its map keys are not sorted.
 *
 * @see https://ipld.io/specs/codecs/dag-cbor/spec/
 */

import { CID } from 'multiformats/cid'
import { type Decoding, IpldLink, type IpldMap, type IpldValue, MAX_INT64, type Output } from './ipld-value.ts'

const [UNSIGNED, NEGATIVE, BYTES, TEXT, LIST, MAP, TAG, SIMPLE] = [0, 1, 2, 3, 4, 5, 6, 7]
const [FALSE, TRUE, NULL, UNDEFINED, FLOAT16, FLOAT32, FLOAT64, BREAK] = [
  0xf4, 0xf5, 0xf6, 0xf7, 0xf9, 0xfa, 0xfb, 0xff
]
const INDEFINITE = 31
const LINK_TAG = 42

/** Decodes a CBOR document. Like `cbor-links.ts`, it accepts forms that DAG-CBOR forbids. */
export function decodeCbor(bytes: Buffer, decoding: Decoding, isDag: boolean): IpldValue {
  let at = 0
  /** Advances by `count` bytes, and returns the previous position. */
  function advance(count: number): number {
    if (count > bytes.length - at) throw new Error('unexpected EOF')
    at += count
    return at - count
  }
  function argument(first: number): number | bigint {
    const info = first & 31
    if (info < 24) return info
    if (info > 27) throw new Error(`no CBOR item begins with 0x${first.toString(16)}, at byte ${at - 1}`)
    const count = 1 << (info - 24)
    return count === 8 ? bytes.readBigUInt64BE(advance(8)) : bytes.readUIntBE(advance(count), count)
  }
  function eachItem(first: number, read: () => void): void {
    if ((first & 31) === INDEFINITE) {
      while (bytes[at] !== BREAK) read()
      at++
    } else for (let left = Number(argument(first)); left > 0; left--) read()
  }
  /** Reads a byte string or text string, and returns it as a latin1 string with one character for each byte. */
  function string(first: number): string {
    if ((first & 31) !== INDEFINITE) return bytes.toString('latin1', advance(Number(argument(first))), at)
    let joined = ''
    eachItem(first, () => {
      const piece = bytes[advance(1)]!
      if (piece >> 5 !== first >> 5 || piece === first) throw new Error('a CBOR string has a piece of another kind')
      joined += decoding.keep(string(piece))
    })
    return joined
  }
  function simple(first: number): IpldValue {
    if (first === FALSE || first === TRUE) return first === TRUE
    if (first === NULL || first === UNDEFINED) return null
    if (first === FLOAT16) return decoding.keep(halfFloat(bytes.readUInt16BE(advance(2))))
    if (first === FLOAT32) return decoding.keep(bytes.readFloatBE(advance(4)))
    if (first === FLOAT64) return decoding.keep(bytes.readDoubleBE(advance(8)))
    throw new Error(`no CBOR item begins with 0x${first.toString(16)}, at byte ${at - 1}`)
  }
  function link(content: string, tag: number): IpldLink {
    if (tag !== LINK_TAG || !isDag) throw new Error(`unhandled cbor tag ${tag}`)
    if (content[0] !== '\0') throw new Error('invalid multibase on IPLD link')
    CID.decode(Buffer.from(content.slice(1), 'latin1'))
    return new IpldLink(content.slice(1))
  }
  function value(depth: number, tag?: number): IpldValue {
    decoding.enter(depth)
    const first = bytes[advance(1)]!
    switch (first >> 5) {
      case UNSIGNED:
        return decoding.keep(BigInt(argument(first)))
      case NEGATIVE: {
        const magnitude = BigInt(argument(first))
        if (magnitude > MAX_INT64) throw new Error(`the integer ${-1n - magnitude} is out of range`)
        return decoding.keep(-1n - magnitude)
      }
      case BYTES:
        return decoding.keep(tag === undefined ? Buffer.from(string(first), 'latin1') : link(string(first), tag))
      case TEXT:
        return decoding.keep(string(first))
      case LIST: {
        const items: IpldValue[] = []
        eachItem(first, () => items.push(value(depth + 1)))
        return decoding.list(items)
      }
      case MAP: {
        const map = decoding.keep<IpldMap>(new Map())
        eachItem(first, () => {
          const key = value(depth + 1)
          if (typeof key !== 'string') throw new Error(`a map key is not a string, before byte ${at}`)
          decoding.set(map, key, value(depth + 1))
        })
        return map
      }
      case TAG:
        if (tag !== undefined) throw new Error('unsupported multiple tags on a single data item')
        return value(depth, Number(argument(first)))
      default:
        return simple(first)
    }
  }
  const document = value(0)
  if (at < bytes.length) throw new Error('unexpected content after end of cbor object')
  return document
}

function halfFloat(bits: number): number {
  const [sign, exponent, fraction] = [bits >> 15 ? -1 : 1, (bits >> 10) & 31, bits & 1023]
  if (exponent === 31) return fraction === 0 ? sign * Number.POSITIVE_INFINITY : Number.NaN
  return sign * (exponent === 0 ? fraction * 2 ** -24 : (1024 + fraction) * 2 ** (exponent - 25))
}

const eightBytes = Buffer.alloc(8)

export function encodeCbor(document: IpldValue, output: Output, isDag: boolean): void {
  function head(major: number, argument: number | bigint): void {
    if (argument < 24) {
      output.byte((major << 5) | Number(argument))
      return
    }
    const power = argument < 2 ** 8 ? 0 : argument < 2 ** 16 ? 1 : argument < 2 ** 32 ? 2 : 3
    output.byte((major << 5) | (24 + power))
    eightBytes.writeBigUInt64BE(BigInt(argument))
    for (let at = 8 - (1 << power); at < 8; at++) output.byte(eightBytes[at]!)
  }
  function string(major: number, content: string | Uint8Array): void {
    head(major, content.length)
    output.write(content)
  }
  function write(value: IpldValue): void {
    if (value === null || typeof value === 'boolean') head(SIMPLE, (value === null ? NULL : value ? TRUE : FALSE) & 31)
    else if (typeof value === 'bigint') head(value < 0n ? NEGATIVE : UNSIGNED, value < 0n ? -1n - value : value)
    else if (typeof value === 'number') {
      output.byte(FLOAT64)
      eightBytes.writeDoubleBE(value)
      output.write(eightBytes)
    } else if (typeof value === 'string') string(TEXT, value)
    else if (value instanceof Uint8Array) string(BYTES, value)
    else if (value instanceof IpldLink) {
      if (!isDag) throw new Error('cannot Marshal ipld links to CBOR')
      head(TAG, LINK_TAG)
      string(BYTES, `\0${value.packed}`)
    } else if (Array.isArray(value)) {
      head(LIST, value.length)
      for (const item of value) write(item)
    } else {
      head(MAP, value.size)
      const keys = [...value.keys()]
      if (isDag) keys.sort((a, b) => a.length - b.length || (a < b ? -1 : 1))
      for (const key of keys) {
        string(TEXT, key)
        write(value.get(key)!)
      }
    }
  }
  write(document)
}
