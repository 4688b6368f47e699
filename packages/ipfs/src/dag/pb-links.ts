/**
 * Finds the links in a DAG-PB block. It also accepts blocks whose fields are in a non-standard order, or that have
 * extra bytes after the CID of a link.
 *
 * @see https://ipld.io/specs/codecs/dag-pb/spec/
 */

import { readWhole } from '@quorate/base'
import { BYTES, fieldNumber, fieldsOf, VARINT } from '@quorate/base/protobuf'
import { CID } from 'multiformats/cid'

const NODE = { links: 2, last: 2 } as const
const LINK = { hash: 1, last: 3 } as const

export function pbLinks(bytes: Uint8Array): CID[] {
  if (isOnlyData(bytes)) return []
  return valuesOf(bytes, NODE.links, NODE.last).map((link) => {
    const [hash, ...others] = valuesOf(link, LINK.hash, LINK.last)
    if (hash === undefined || others.length > 0) throw new Error('a link does not have exactly one CID')
    return CID.decodeFirst(hash)[0]
  })
}

/**
 * Returns all values of the field `wanted` in a protobuf message.
 *
 * @param last - the highest valid field number in this message
 */
function valuesOf(message: Uint8Array, wanted: number, last: number): Uint8Array[] {
  const values: Uint8Array[] = []
  for (const [tag, value] of fieldsOf(message)) {
    const [field, type] = [fieldNumber(tag), tag % 8]
    if (field < 1 || field > last || (type !== BYTES && (type !== VARINT || field === wanted)))
      throw new Error(`DAG-PB has no field ${field} of type ${type}`)
    if (field === wanted) values.push(value as Uint8Array)
  }
  return values
}

/**
 * Whether a DAG-PB node consists of nothing but a `Data` field, as the chunks of a file do. Such a block is the field's
 * tag, a varint length, and that many bytes.
 */
export function isOnlyData(bytes: Uint8Array): boolean {
  if (bytes[0] !== 0x0a) return false
  let length = 0
  for (let at = 1; at <= 4 && at < bytes.length; at++) {
    length |= (bytes[at]! & 0x7f) << (7 * (at - 1))
    if (bytes[at]! < 0x80) return at + 1 + length === bytes.length
  }
  return false
}

/** The protobuf tags of the DAG-PB field `Data`, and of the UnixFS fields `Type`, `Data` and `filesize`. */
const [PB_DATA, TYPE, DATA, SIZE] = [0x0a, 0x08, 0x12, 0x18]
const FILE_TYPE = 2

/**
 * A fast path for the leaf blocks of a file. Returns the content if the block contains only file data and its size, as
 * nearly all leaves do, and otherwise undefined.
 */
export function plainLeafData(block: Uint8Array): Uint8Array | undefined {
  if (block[0] !== PB_DATA) return undefined
  return readWhole(block, (reader) => {
    reader.skip(1)
    if (reader.varint() !== reader.remaining) return undefined
    if (reader.u8() !== TYPE || reader.u8() !== FILE_TYPE || reader.u8() !== DATA) return undefined
    const data = reader.bytes()
    return reader.u8() === SIZE && reader.varint() === data.length ? data : undefined
  })
}
