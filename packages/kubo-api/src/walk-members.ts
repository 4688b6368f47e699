/** Walks DAGs through the blocks that the members have on their disks. It fetches nothing, so content that no member has cannot stall it. */

import {
  BLOCK_WORK,
  DAG_PB,
  isLeafCodec,
  NodeSet,
  PbNode,
  packCid,
  packedLinksOf,
  statOf,
  unlimited,
  unpackCid
} from '@quorate/ipfs/dag'
import type { ClusterPeer } from '@quorate/ports'
import type { CID } from 'multiformats/cid'
import type { RawCall } from './commands.ts'

const BLOCKS_AT_ONCE = 32
/** The memory of a link that waits, without its characters, and that of a node in a `NodeSet`. */
const LINK_BYTES = 128
export const SEEN_BYTES = 32
/** A chunk of a file in DAG-PB is at most so much larger than its content. A link would need more. */
const CHUNK_OVERHEAD_BYTES = 16

export interface WalkedBlock {
  readonly cid: CID
  /** The root below which it was found first; undefined for a root. */
  readonly root: CID | undefined
  /** Undefined if no member has the block, or if it was not read. */
  readonly size: number | undefined
}

interface Waiting {
  readonly packed: string
  readonly root: CID | undefined
  readonly isRead: boolean
}

/**
 * Yields each root, and once each block below the roots, in any order. With a guard, it does not follow the links of a denied block.
 *
 * @param readsAll - whether blocks without links are read too
 */
export async function* walkMembers(
  peer: ClusterPeer,
  roots: Iterable<CID> | AsyncIterable<CID>,
  { signal, allowance = unlimited, guard }: Pick<RawCall, 'signal' | 'allowance' | 'guard'>,
  { readsAll = false } = {}
): AsyncGenerator<WalkedBlock> {
  const seen = new NodeSet()
  const waiting: Waiting[] = []
  let heldBytes = 0
  const hold = (bytes: number): void => {
    heldBytes += bytes
    allowance.hold(bytes)
  }
  const push = (packed: string, root: CID | undefined, isRead: boolean): void => {
    waiting.push({ packed, root, isRead })
    hold(LINK_BYTES + packed.length)
  }
  async function* drain(): AsyncGenerator<WalkedBlock> {
    while (waiting.length > 0) {
      signal.throwIfAborted()
      const asked = new Map<CID, CID | undefined>()
      const found: WalkedBlock[] = []
      for (const { packed, root, isRead } of waiting.splice(-BLOCKS_AT_ONCE)) {
        const cid = unpackCid(packed)
        const isNew = root !== undefined && seen.add(cid)
        hold((isNew ? SEEN_BYTES : 0) - LINK_BYTES - packed.length)
        if (root !== undefined && !isNew) continue
        if (readsAll || (isRead && !isLeafCodec(cid))) asked.set(cid, root)
        else found.push({ cid, root, size: undefined })
      }
      let work = 64 * BLOCKS_AT_ONCE
      // Nothing is yielded in this loop, because a peer serves only a few such requests at a time.
      for await (const { cid, bytes } of asked.size === 0 ? [] : peer.blocks.read('walk', [...asked.keys()], signal)) {
        const root = asked.get(cid)
        found.push({ cid, root, size: bytes?.length })
        const links = bytes === undefined || guard?.denies(cid) ? [] : packedLinksOf(cid, bytes)
        const chunks = links.length === 0 || readsAll ? [] : chunksOf(cid, bytes!)
        for (const [at, link] of links.entries()) push(link, root ?? cid, chunks[at] !== true)
        work += BLOCK_WORK + (links.length === 0 ? 0 : bytes!.length)
        await allowance.turn(0, bytes?.length)
      }
      await allowance.turn(work)
      yield* found
    }
  }
  try {
    for await (const root of roots) {
      push(packCid(root), undefined, true)
      if (waiting.length >= BLOCKS_AT_ONCE) yield* drain()
    }
    yield* drain()
  } finally {
    allowance.hold(-heldBytes)
  }
}

/** Tells for each link of a file whether its size leaves no room for further links. So a list of blocks need not read all content. */
function chunksOf(cid: CID, bytes: Uint8Array): readonly boolean[] {
  if (cid.code !== DAG_PB) return []
  try {
    const node = new PbNode(bytes)
    const { blockSizes } = statOf(cid, bytes)
    return blockSizes.map((size, at) => node.size(at) > size && node.size(at) <= size + CHUNK_OVERHEAD_BYTES)
  } catch {
    return []
  }
}
