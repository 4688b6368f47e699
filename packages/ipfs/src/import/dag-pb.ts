/**
 * Encodes the two kinds of dag-pb nodes that make up most of an upload: chunks of files, and directories that are not sharded. Fields are built as
 * strings with one byte in each character, which is quicker than many small buffers.
 *
 * @see https://ipld.io/specs/codecs/dag-pb/spec/ and https://specs.ipfs.tech/unixfs/ for the fields
 */

/** The tags of protobuf: the fields of a node, of a link, and of the UnixFS data in a node. */
const NODE = { data: 0x0a, link: 0x12 } as const
const LINK = { hash: 0x0a, name: 0x12, dagBytes: 0x18 } as const
const UNIXFS = { type: 0x08, content: 0x12, fileSize: 0x18 } as const
const TYPES = { raw: 0, directory: 1, file: 2 } as const

export interface NamedNode {
  readonly name: string
  /** Of `packCid`, because a CID object takes six times as much memory. */
  readonly packedCid: string
  /** Total size of this block and all blocks below it, counted once for each link. */
  readonly dagBytes: number
}

/** The UTF-8 of a text, with one byte in each character. */
export const utf8Of = (text: string): string => (/^[ -~]*$/.test(text) ? text : Buffer.from(text).toString('latin1'))

/** Returns a node that contains a copy of the chunk. */
export function encodeLeaf(chunk: Uint8Array, type: 'raw' | 'file'): Uint8Array {
  const before = field(UNIXFS.type, TYPES[type]) + (chunk.length > 0 ? field(UNIXFS.content, chunk.length) : '')
  const after = field(UNIXFS.fileSize, chunk.length)
  const head = field(NODE.data, before.length + chunk.length + after.length) + before
  const node = Buffer.allocUnsafe(head.length + chunk.length + after.length)
  node.write(head, 'latin1')
  node.set(chunk, head.length)
  node.write(after, head.length + chunk.length, 'latin1')
  return node
}

/** @param entries - sorted by the UTF-8 of their names */
export function encodeDirectory(entries: readonly NamedNode[]): Uint8Array {
  let links = ''
  for (const { name, packedCid, dagBytes } of entries) {
    const link = bytesField(LINK.hash, packedCid) + bytesField(LINK.name, utf8Of(name)) + field(LINK.dagBytes, dagBytes)
    links += bytesField(NODE.link, link)
  }
  return Buffer.from(links + bytesField(NODE.data, field(UNIXFS.type, TYPES.directory)), 'latin1')
}

/** A tag, and a number or the length of the bytes that follow. */
function field(tag: number, value: number): string {
  let bytes = String.fromCharCode(tag)
  let rest = value
  for (; rest >= 0x80; rest = Math.floor(rest / 0x80)) bytes += String.fromCharCode(0x80 + (rest % 0x80))
  return bytes + String.fromCharCode(rest)
}

const bytesField = (tag: number, bytes: string): string => field(tag, bytes.length) + bytes
