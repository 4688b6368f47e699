/**
 * Lists the blocks to announce to the DHT under each `AnnounceStrategy`. Created by `node-routing.ts` for
 * `announcer.ts`.
 */

import type { CID } from 'multiformats/cid'
import { blockKey, DAG_PB, inlineBytes, packCid, rawCidOf, unpackCid } from '../../dag/cids.ts'
import { walkDag } from '../../dag/dag-walk.ts'
import { isLeafCodec } from '../../dag/links.ts'
import { NodeSet } from '../../dag/multihash-set.ts'
import { readNode } from '../../dag/unixfs-node.ts'
import { DenyList } from '../../deny/deny-list.ts'
import { IpfsRequestError } from '../../errors.ts'
import type { AnnounceStrategy } from '../init.ts'
import type { BlockLabels } from '../store/block-labels.ts'
import type { BlockStore } from '../store/block-store.ts'
import type { PinStore, StoredPin } from '../store/pin-store.ts'

/**
 * Maximum size of the set of visited DAG nodes, at which it takes about 16 MB. The set is shared between pins, because
 * versions of the same folder have most of their nodes in common.
 */
const MAX_SHARED_NODES = 500_000
/**
 * Maximum number of denied blocks that are remembered, so that they can be announced as soon as they are allowed again.
 * Blocks beyond this limit have to wait for the next regular sweep (the periodic announcement of all content).
 */
const MAX_WITHHELD = 20_000

/** Receives each listed multihash, possibly more than once. It can stop the listing by throwing. */
export type OnBlock = (multihash: Uint8Array) => void | Promise<void>

interface ListingScope {
  readonly seen?: NodeSet
  readonly only?: NodeSet | undefined
}

export interface AnnouncedContentInit {
  readonly strategy: Exclude<AnnounceStrategy, 'none'>
  readonly blocks: Pick<BlockStore, 'multihashes' | 'read'> & { readonly labels: Pick<BlockLabels, 'get'> }
  readonly pins: Pick<PinStore, 'list' | 'isPublic'>
  /**
   * Returns the deny list, whose blocks are not listed.
   *
   * @default no deny list
   */
  readonly denyList?: () => DenyList
}

export class AnnouncedContent {
  readonly #init: AnnouncedContentInit
  /**
   * The denied blocks that were left out of a listing, encoded by `packCid`. `#list` is the deny list that
   * `takeAllowed` last compared them with.
   */
  readonly #withheld = new Set<string>()
  #list = DenyList.empty

  constructor(init: AnnouncedContentInit) {
    this.#init = init
  }

  get strategy(): string {
    return this.#init.strategy
  }

  /**
   * Whether a block may be announced. False for a private or denied block, and for an inline block, whose bytes are
   * contained in its CID.
   */
  isOffered(cid: CID): boolean {
    if (inlineBytes(cid) !== undefined || !this.isPublic(cid)) return false
    if ((this.#init.denyList?.().block(cid) ?? 'allowed') === 'allowed') return true
    if (this.#withheld.size < MAX_WITHHELD) this.#withheld.add(packCid(cid))
    return false
  }

  isPublic(cid: CID): boolean {
    return this.#init.blocks.labels.get(blockKey(cid)) === 'public'
  }

  /** Whether a block that was left out because it was denied has been allowed again since the last call. */
  takeAllowed(): boolean {
    const list = this.#init.denyList?.() ?? DenyList.empty
    if (list === this.#list) return false
    this.#list = list
    const count = this.#withheld.size
    for (const packed of this.#withheld) if (list.block(unpackCid(packed)) === 'allowed') this.#withheld.delete(packed)
    return this.#withheld.size < count
  }

  async listAll(onBlock: OnBlock, signal: AbortSignal): Promise<void> {
    const { strategy, blocks, pins } = this.#init
    if (strategy === 'all') {
      for await (const multihash of blocks.multihashes()) {
        signal.throwIfAborted()
        if (this.isOffered(rawCidOf(multihash))) await onBlock(multihash)
      }
      return
    }
    let seen = new NodeSet()
    for await (const pin of pins.list()) {
      signal.throwIfAborted()
      if (!pins.isPublic(pin.cid)) continue
      if (this.isOffered(pin.cid)) await onBlock(pin.cid.multihash.bytes)
      if (seen.size > MAX_SHARED_NODES) seen = new NodeSet()
      await this.listInside(pin, onBlock, signal, { seen })
    }
  }

  mayHaveInside({ cid, mode }: StoredPin): boolean {
    return this.#init.strategy !== 'roots' && mode === 'recursive' && !isLeafCodec(cid)
  }

  /**
   * Lists the blocks below the root of a pin. The strategy `entities` lists every block except the chunks of files. A
   * block that has to be read for its links is skipped if it is lost.
   *
   * @param scope - `seen` has the DAG nodes that were listed before. `only` limits the listing to these DAG nodes.
   */
  async listInside(pin: StoredPin, onBlock: OnBlock, signal: AbortSignal, scope: ListingScope = {}): Promise<void> {
    const { seen = new NodeSet(), only } = scope
    if (!this.mayHaveInside(pin)) return
    const { strategy, blocks } = this.#init
    const read = async (cid: CID): Promise<Uint8Array | undefined> =>
      inlineBytes(cid) ?? (await blocks.read(cid, signal))
    const visit = async (cid: CID): Promise<Uint8Array | undefined> => {
      if (only?.has(cid) === false) return undefined
      const bytes = isLeafCodec(cid) ? undefined : await read(cid)
      if (bytes === undefined && !isLeafCodec(cid)) return undefined
      if (!cid.equals(pin.cid) && this.isOffered(cid)) await onBlock(cid.multihash.bytes)
      return bytes !== undefined && strategy === 'entities' && (await isFile(cid, bytes)) ? undefined : bytes
    }
    const reread = async (cid: CID): Promise<Uint8Array> => (await read(cid)) ?? new Uint8Array()
    await walkDag({ root: pin.cid, seen, visit, reread, concurrency: () => 1, signal }).catch((error: unknown) => {
      // The error is ignored, because one pin with unreadable links must not prevent the other pins from being
      // announced.
      if (!(error instanceof IpfsRequestError)) throw error
    })
  }
}

async function isFile(cid: CID, bytes: Uint8Array): Promise<boolean> {
  if (cid.code !== DAG_PB) return false
  const node = await readNode({ read: async () => bytes }, cid)
  return !(node instanceof Uint8Array) && node.type === 'file'
}
