/**
 * Converts the blocks of `ipfs-unixfs-importer` to another hash function, because the library supports only SHA2-256. Children come before their
 * parents, so the links of each block can be replaced by the new CIDs before it is hashed. Called by `unixfs.ts` if the user chooses another hash.
 */

import { decode, encode } from '@ipld/dag-pb'
import { CID } from 'multiformats/cid'
import * as Digest from 'multiformats/hashes/digest'
import { DAG_PB, type HashFunction } from '../dag/cids.ts'

interface Remade {
  readonly cid: CID
  readonly dagBytes: number
}

export class Rehash {
  readonly #hash: HashFunction
  /** Converted blocks by their original CID. A block is deleted after as many links to it as it was created times. */
  readonly #remade = new Map<string, Remade & { links: number }>()

  constructor(hash: HashFunction) {
    this.#hash = hash
  }

  cidOf(bytes: Uint8Array, codec: number): CID {
    return CID.createV1(codec, Digest.create(this.#hash.code, this.#hash.digest(bytes)))
  }

  remake({ cid, bytes }: { cid: CID; bytes: Uint8Array }): { cid: CID; bytes: Uint8Array } {
    let remadeBytes = bytes
    let dagBytes = bytes.length
    if (cid.code === DAG_PB) {
      const { Data, Links } = decode(bytes)
      const links = Links.map((link) => {
        const target = this.take(link.Hash)
        return target === undefined ? link : { ...link, Hash: target.cid, Tsize: target.dagBytes }
      })
      remadeBytes = encode(Data === undefined ? { Links: links } : { Data, Links: links })
      dagBytes = links.reduce((sum, { Tsize = 0 }) => sum + Tsize, remadeBytes.length)
    }
    const remade = this.cidOf(remadeBytes, cid.code)
    const known = this.#remade.get(cid.toString())
    if (known === undefined) this.#remade.set(cid.toString(), { cid: remade, dagBytes, links: 1 })
    else known.links++
    return { cid: remade, bytes: remadeBytes }
  }

  /** Returns the converted block for one link to it; undefined if it was not converted here. */
  take(cid: CID): Remade | undefined {
    const key = cid.toString()
    const remade = this.#remade.get(key)
    if (remade === undefined) return undefined
    remade.links--
    if (remade.links === 0) this.#remade.delete(key)
    return remade
  }
}
