/**
 * Converts between a DAG-PB block and its IPLD value, which is a map with the field `Links` and the optional field
 * `Data`.
 *
 * @see https://ipld.io/specs/codecs/dag-pb/spec/
 */

import { fieldsOf } from '@quorate/base/protobuf'
import { CID } from 'multiformats/cid'
import { packCid } from './cids.ts'
import {
  type Decoding,
  IpldLink,
  type IpldMap,
  type IpldValue,
  MAX_INT64,
  type Output,
  quotedKey
} from './ipld-value.ts'

/** The protobuf tags of the fields of a node (first line) and of a link (second line). */
const [DATA, LINK] = [0x0a, 0x12]
const [HASH, NAME, SIZE] = [0x0a, 0x12, 0x18]
const LINK_KEYS = ['Hash', 'Name', 'Tsize']

export function decodePb(bytes: Buffer, decoding: Decoding): IpldMap {
  const node: IpldMap = new Map()
  const links: IpldValue[] = []
  for (const [tag, content] of fieldsOf(bytes)) {
    if (tag === DATA) decoding.set(node, 'Data', content as Buffer)
    else if (tag === LINK) {
      node.set('Links', links)
      links.push(decodeLink(content as Buffer, decoding))
    } else throw new Error(`a node of DAG-PB cannot have the tag ${tag}`)
  }
  return node.set('Links', links)
}

function decodeLink(bytes: Buffer, decoding: Decoding): IpldMap {
  const link = decoding.keep<IpldMap>(new Map())
  for (const [tag, value] of fieldsOf(bytes)) {
    const content = value as Buffer
    if (tag === SIZE) decoding.set(link, 'Tsize', BigInt.asIntN(64, BigInt(value as number | bigint)))
    else if (tag === NAME) decoding.set(link, 'Name', decoding.keep(content.toString('latin1')))
    else if (tag === HASH) decoding.set(link, 'Hash', decoding.keep(new IpldLink(packCid(CID.decodeFirst(content)[0]))))
    else throw new Error(`a link cannot have the tag ${tag}`)
  }
  if (!link.has('Hash')) throw new Error('a link has no CID')
  return link
}

/**
 * Returns a decoded node in the form that Kubo displays: all fields in a fixed order, with null for absent ones. The
 * node's list of links is modified in place.
 */
export function withAbsentFields(node: IpldMap): IpldMap {
  const links = node.get('Links') as IpldMap[]
  for (const [at, link] of links.entries()) links[at] = new Map(LINK_KEYS.map((key) => [key, link.get(key) ?? null]))
  return new Map(['Links', 'Data'].map((key) => [key, node.get(key) ?? null]))
}

function fields(value: IpldValue, what: string, required: string, keys: readonly string[]): IpldMap {
  if (!(value instanceof Map)) throw new Error(`a ${what} of dag-pb must be a map`)
  const unknown = value.keys().find((key) => !keys.includes(key))
  if (unknown !== undefined)
    throw new Error(`invalid key for a ${what} of dag-pb: ${quotedKey(unknown)}: no such field`)
  if (!value.has(required)) throw new Error(`missing required fields: ${required}`)
  return value
}

function varintOf(value: bigint): string {
  return value < 128n
    ? String.fromCharCode(Number(value))
    : String.fromCharCode(Number(value & 127n) | 128) + varintOf(value >> 7n)
}

const headOf = (tag: number, number: number | bigint): string => String.fromCharCode(tag) + varintOf(BigInt(number))

function encodeLink(value: IpldValue): { name: string; bytes: string } {
  const link = fields(value, 'link', 'Hash', LINK_KEYS)
  const [hash, name = null, size = null] = LINK_KEYS.map((key) => link.get(key))
  if (!(hash instanceof IpldLink)) throw new Error('Hash must be a link')
  if (name !== null && typeof name !== 'string') throw new Error('Name must be a string')
  if (size !== null && (typeof size !== 'bigint' || size < 0n || size > MAX_INT64))
    throw new Error('Tsize must be an integer that is not negative')
  const bytes = headOf(HASH, hash.packed.length) + hash.packed + (name === null ? '' : headOf(NAME, name.length) + name)
  return { name: name ?? '', bytes: size === null ? bytes : bytes + headOf(SIZE, size) }
}

/**
 * Encodes a DAG-PB node, with its links sorted by name. Null is treated as an absent field, so that the output of
 * `dag/get` can be stored again.
 */
export function encodePb(document: IpldValue, output: Output): void {
  const node = fields(document, 'node', 'Links', ['Links', 'Data'])
  const [links, data = null] = [node.get('Links'), node.get('Data')]
  if (!Array.isArray(links)) throw new Error('Links must be a list')
  if (data !== null && !(data instanceof Uint8Array)) throw new Error('Data must be bytes')
  for (const { bytes } of links.map(encodeLink).sort((a, b) => (a.name < b.name ? -1 : a.name > b.name ? 1 : 0)))
    output.write(headOf(LINK, bytes.length) + bytes)
  if (data === null) return
  output.write(headOf(DATA, data.length))
  output.write(data)
}
