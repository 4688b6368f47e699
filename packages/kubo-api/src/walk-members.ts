/**
 * Walks DAGs using only the blocks that members already store. Nothing is fetched from the IPFS network, so missing
 * content cannot stall a walk.
 */

import {
  type Allowance,
  BLOCK_WORK,
  DAG_PB,
  isLeafCodec,
  NodeSet,
  packCid,
  packedLinksOf,
  UnixFsBlock,
  unlimited,
  unpackCid
} from '@quorate/ipfs/dag'
import { LargeBlockSet, Scratch } from '@quorate/ipfs/import'
import type { ClusterPeer } from '@quorate/ports'
import type { CID } from 'multiformats/cid'
import type { RawCall } from './commands.ts'

const BLOCKS_AT_ONCE = 32
/**
 * Estimated memory of one queued link, not counting the characters of its CID. `SEEN_BYTES` is the estimate for one
 * entry in a `NodeSet`.
 */
const LINK_BYTES = 128
const SEEN_BYTES = 32
/**
 * A DAG-PB leaf block of a file is at most this much larger than its content. A block with even one link has more
 * overhead.
 */
const CHUNK_OVERHEAD_BYTES = 16

export interface WalkedBlock {
  readonly cid: CID
  /** The root under which the block was first found. Undefined if the block is one of the roots. */
  readonly root: CID | undefined
  /** The size of the block in bytes. Undefined if no member has the block, or if the walk did not need to read it. */
  readonly size: number | undefined
  /** Whether the walk has asked for the block in vain. */
  readonly isAbsent: boolean
}

interface Waiting {
  readonly packed: string
  readonly root: CID | undefined
  readonly isRead: boolean
}

/**
 * Yields every root, and every block below the roots once, in no particular order. If a `guard` is given, the links of
 * denied blocks are not followed.
 *
 * @param readsAll - whether to also read blocks that are known to have no links
 * @param seen - remembers the visited blocks, and accounts for its own memory
 */
export async function* walkMembers(
  peer: ClusterPeer,
  roots: Iterable<CID> | AsyncIterable<CID>,
  { signal, allowance = unlimited, guard }: Pick<RawCall, 'signal' | 'allowance' | 'guard'>,
  { readsAll = false, seen: given }: { readonly readsAll?: boolean; readonly seen?: Pick<NodeSet, 'add'> } = {}
): AsyncGenerator<WalkedBlock> {
  const seen = given ?? new NodeSet()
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
        hold((isNew && given === undefined ? SEEN_BYTES : 0) - LINK_BYTES - packed.length)
        if (root !== undefined && !isNew) continue
        if (readsAll || (isRead && !isLeafCodec(cid))) asked.set(cid, root)
        else found.push({ cid, root, size: undefined, isAbsent: false })
      }
      let work = 64 * BLOCKS_AT_ONCE
      // Do not yield inside this loop. A slow consumer would keep the read open, and a peer allows only a few
      // concurrent reads.
      for await (const { cid, bytes } of asked.size === 0 ? [] : peer.blocks.read('walk', [...asked.keys()], signal)) {
        const root = asked.get(cid)
        found.push({ cid, root, size: bytes?.length, isAbsent: bytes === undefined })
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

/** The most memory that a `LargeBlockSet` uses. */
const SET_BYTES = 6 * 1024 * 1024

/** A set of CIDs that moves into temporary files when it grows. As in Kubo, the two versions of a CID differ. */
export class CidSet implements Disposable {
  readonly #set: LargeBlockSet
  readonly #allowance: Allowance
  #heldBytes = 0

  /** @param folder - the folder for the temporary files. Without it, the set stays in memory */
  constructor(folder: string | undefined, allowance = unlimited) {
    this.#set = new LargeBlockSet(folder === undefined ? new Scratch('', () => 0) : new Scratch(folder))
    this.#allowance = allowance
  }

  add(cid: CID): boolean {
    if (!this.#set.addBytes(cid.bytes)) return false
    if (this.#heldBytes < SET_BYTES) {
      this.#heldBytes += SEEN_BYTES
      this.#allowance.hold(SEEN_BYTES)
    }
    return true
  }

  has(cid: CID): boolean {
    return this.#set.hasBytes(cid.bytes)
  }

  [Symbol.dispose](): void {
    this.#set[Symbol.dispose]()
    this.#allowance.hold(-this.#heldBytes)
  }
}

/**
 * For each link of a UnixFS file node, returns whether the target must be a leaf, because its size leaves no room for
 * links. This lets a walk list the blocks of a file without reading its content.
 */
function chunksOf(cid: CID, bytes: Uint8Array): readonly boolean[] {
  if (cid.code !== DAG_PB) return []
  try {
    const { blockSizes, links: node } = new UnixFsBlock(cid, bytes)
    return blockSizes.map((size, at) => node.size(at) > size && node.size(at) <= size + CHUNK_OVERHEAD_BYTES)
  } catch {
    return []
  }
}
