/** CIDs that contain their blocks, for tests. */

import { encode } from '@ipld/dag-pb'
import { DAG_PB, RAW } from '@quorate/ipfs/dag'
import { CID } from 'multiformats/cid'
import { identity } from 'multiformats/hashes/identity'

export const inline = (codec: number, bytes: Uint8Array): CID => CID.createV1(codec, identity.digest(bytes))

export const inlineFile = (text: string): CID => inline(RAW, Buffer.from(text))

export function inlineFolder(entries: Readonly<Record<string, CID>>): CID {
  const names = Object.keys(entries).sort()
  return inline(
    DAG_PB,
    encode({ Data: Uint8Array.of(0x08, 1), Links: names.map((Name) => ({ Name, Hash: entries[Name]!, Tsize: 1 })) })
  )
}

/** A file node. Its parts have fewer than 128 bytes together. */
export function inlineJoin(...parts: readonly (readonly [cid: CID, bytes: number])[]): CID {
  const total = parts.reduce((sum, [, bytes]) => sum + bytes, 0)
  const Data = Uint8Array.of(0x08, 2, 0x18, total, ...parts.flatMap(([, bytes]) => [0x20, bytes]))
  return inline(DAG_PB, encode({ Data, Links: parts.map(([Hash, Tsize]) => ({ Name: '', Hash, Tsize })) }))
}
