/** Small DAGs that need much memory or work when they are read. */

import { hash, randomBytes } from 'node:crypto'
import { encode as encodeCbor } from '@ipld/dag-cbor'
import { encode } from '@ipld/dag-pb'
import { ByteWriter } from '@quorate/base'
import { DAG_CBOR, DAG_JSON, DAG_PB, IDENTITY, RAW, SHA2_256 } from '@quorate/ipfs/dag'
import { UnixFS } from 'ipfs-unixfs'
import { CID } from 'multiformats/cid'
import { create } from 'multiformats/hashes/digest'

type Link = readonly [name: string, cid: CID]

const times = <T>(count: number, make: (at: number) => T): T[] => Array.from({ length: count }, (_, at) => make(at))
const branch = (at: number): string => at.toString(16).toUpperCase().padStart(2, '0')

export class Dags {
  readonly blocks = new Map<string, { readonly cid: CID; readonly bytes: Uint8Array }>()

  block(bytes: Uint8Array, code = RAW): CID {
    const cid = CID.createV1(code, create(SHA2_256, hash('sha256', bytes, 'buffer')))
    this.blocks.set(cid.toString(), { cid, bytes })
    return cid
  }

  file(children: readonly CID[], childBytes: number): CID {
    const unixfs = new UnixFS({ type: 'file', blockSizes: children.map(() => BigInt(childBytes)) })
    return this.block(encode({ Data: unixfs.marshal(), Links: children.map((Hash) => ({ Hash })) }), DAG_PB)
  }

  folder(links: readonly Link[], unixfs = new UnixFS({ type: 'directory' })): CID {
    const Links = links.map(([Name, Hash]) => ({ Name, Hash, Tsize: 1 })).sort((a, b) => (a.Name < b.Name ? -1 : 1))
    return this.block(encode({ Data: unixfs.marshal(), Links }), DAG_PB)
  }

  shard(links: readonly Link[]): CID {
    const data = new Uint8Array(32).fill(255)
    return this.folder(links, new UnixFS({ type: 'hamt-sharded-directory', fanout: 256n, hashType: 0x22n, data }))
  }

  /** Each branch of each level leads to the same shard. The last one has 256 files, or nothing. */
  repeatedShards(levels: number, file?: CID): CID {
    const last = this.shard(file === undefined ? [] : times(256, (at) => [`${branch(at)}file${at}`, file]))
    return stacked(last, levels, (below) => this.shard(times(256, (at) => [branch(at), below])))
  }

  /** A file of `count ** levels` times one leaf. */
  repeatedFile(leaf: Uint8Array, count: number, levels: number): CID {
    return stacked(this.block(leaf), levels, (below, at) =>
      this.file(Array<CID>(count).fill(below), leaf.length * count ** at)
    )
  }

  /** A folder with `count ** levels` times one entry. */
  repeatedFolder(entry: CID, count: number, levels: number): CID {
    return stacked(entry, levels, (below) => this.folder(times(count, (at) => [at.toString(36), below])))
  }

  /** All blocks. */
  car(root: CID): Buffer<ArrayBuffer> {
    const sections = [
      [encodeCbor({ version: 1, roots: [root] })],
      ...this.blocks.values().map(({ cid, bytes }) => [cid.bytes, bytes])
    ]
    const lengthOf = (parts: Uint8Array[]) => new ByteWriter(8).varint(Buffer.concat(parts).length).finish()
    return Buffer.concat(sections.flatMap((parts) => [lengthOf(parts), ...parts]))
  }
}

function stacked(bottom: CID, levels: number, above: (below: CID, level: number) => CID): CID {
  let cid = bottom
  for (let level = 0; level < levels; level++) cid = above(cid, level)
  return cid
}

/** The roots of all shapes. */
export function hostileDags(dags: Dags) {
  const byte = Buffer.from('x')
  const tiny = dags.block(byte)
  const inline = (below: CID): CID => CID.createV1(DAG_CBOR, create(IDENTITY, encodeCbor([below])))
  const wide = (below: CID): CID => dags.file([below, ...Array<CID>(40_000).fill(tiny)], 1)
  return {
    block: dags.block(randomBytes(1024 * 1024)),
    largeFile: dags.repeatedFile(randomBytes(2 * 1024 * 1024), 100, 2),
    usualFile: dags.repeatedFile(randomBytes(256 * 1024), 174, 2),
    repeatedShards: dags.repeatedShards(3, tiny),
    emptyShards: dags.repeatedShards(6),
    deepShards: stacked(dags.shard([['00a', tiny]]), 200, (below) => dags.shard([['00', below]])),
    repeatedFolder: dags.repeatedFolder(dags.folder([]), 100, 8),
    wideFolder: dags.repeatedFolder(tiny, 40_000, 3),
    deepFolder: dags.repeatedFolder(tiny, 1, 1500),
    longNames: dags.folder(times(200, (at) => [`${at}${'"'.repeat(10_000)}`, tiny])),
    tinyLeaves: dags.repeatedFile(byte, 1000, 4),
    emptyLeaves: dags.repeatedFile(Buffer.alloc(0), 1000, 4),
    wideFile: dags.repeatedFile(byte, 40_000, 3),
    wideChain: stacked(tiny, 3, wide),
    deepFile: dags.repeatedFile(byte, 1, 2000),
    nestedInline: dags.block(encodeCbor([stacked(tiny, 1000, inline)]), DAG_CBOR),
    cbor: dags.block(encodeCbor(Array<unknown>(2_000_000).fill([])), DAG_CBOR),
    json: dags.block(Buffer.from(`[${'{},'.repeat(600_000)}{}]`), DAG_JSON)
  }
}
