/** Reads and builds folders without shards, using only the libraries. Tests judge the product's own code with it. */

import { decode, encode, prepare } from '@ipld/dag-pb'
import { UnixFS } from 'ipfs-unixfs'
import { CID } from 'multiformats/cid'
import type { IpfsBlock } from '../src/connector.ts'
import { block } from './blocks.ts'

export interface PlainNode {
  readonly isFolder: boolean
  readonly isShard: boolean
  /** The part of a file's content that is in this block. */
  readonly data: Uint8Array
  readonly links: readonly { readonly name: string; readonly cid: string }[]
}

export function decodePlain({ cid, bytes }: IpfsBlock): PlainNode {
  if (CID.parse(cid).code === 0x55) return { isFolder: false, isShard: false, data: bytes, links: [] }
  const { Data, Links } = decode(bytes)
  const unixfs = UnixFS.unmarshal(Data!)
  const links = Links.map(({ Name = '', Hash }) => ({ name: Name, cid: Hash.toString() }))
  return {
    isFolder: unixfs.isDirectory(),
    isShard: unixfs.type === 'hamt-sharded-directory',
    data: unixfs.data ?? new Uint8Array(0),
    links
  }
}

/** Returns the bytes that the root of a file would have without its mode and time, or undefined if it has neither. */
export function withoutAttributes({ cid, bytes }: IpfsBlock): Uint8Array | undefined {
  if (CID.parse(cid).code === 0x55) return undefined
  const { Data, Links } = decode(bytes)
  const { type, data, blockSizes } = UnixFS.unmarshal(Data!)
  if (type !== 'file') return undefined
  const plain = encode({ Data: new UnixFS({ type, blockSizes, ...(data && { data }) }).marshal(), Links })
  return plain.length < bytes.length ? plain : undefined
}

/** A block with the total size of the DAG below it. */
export interface SizedBlock extends IpfsBlock {
  readonly dagBytes: number
}

export function plainFolder(entries: ReadonlyMap<string, SizedBlock>): SizedBlock {
  const Links = [...entries].map(([Name, { cid, dagBytes }]) => ({ Name, Hash: CID.parse(cid), Tsize: dagBytes }))
  const bytes = encode(prepare({ Data: new UnixFS({ type: 'directory' }).marshal(), Links }))
  return { ...block(bytes, 0x70), dagBytes: Links.reduce((sum, { Tsize }) => sum + Tsize, bytes.length) }
}
