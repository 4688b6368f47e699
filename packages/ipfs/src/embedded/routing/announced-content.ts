/** Lists the blocks that each strategy announces. Created by `node-routing.ts` for `announcer.ts`. */

import type { CID } from 'multiformats/cid'
import { DAG_PB, inlineBytes, packCid, rawCidOf, unpackCid } from '../../dag/cids.ts'
import { walkDag } from '../../dag/dag-walk.ts'
import { isLeafCodec } from '../../dag/links.ts'
import { NodeSet } from '../../dag/multihash-set.ts'
import { readNode } from '../../dag/unixfs-node.ts'
import { DenyList } from '../../deny/deny-list.ts'
import { IpfsRequestError } from '../../errors.ts'
import type { AnnounceStrategy } from '../init.ts'
import type { BlockStore } from '../store/block-store.ts'
import type { PinStore, StoredPin } from '../store/pin-store.ts'

/** Pins share the nodes that were visited, because versions of a folder share most of them. The set then takes about 16 MB. */
const MAX_SHARED_NODES = 500_000
/** Further blocks that are allowed again wait for the next regular sweep. */
const MAX_WITHHELD = 20_000

/** Gets one multihash at a time, some of them repeatedly. It ends the listing by throwing. */
export type OnBlock = (multihash: Uint8Array) => void | Promise<void>

export interface AnnouncedContentInit {
  readonly strategy: Exclude<AnnounceStrategy, 'none'>
  readonly blocks: Pick<BlockStore, 'multihashes' | 'read'>
  readonly pins: Pick<PinStore, 'list'>
  /** Its blocks are left out. @default none */
  readonly denyList?: () => DenyList
}

export class AnnouncedContent {
  readonly #init: AnnouncedContentInit
  /** The blocks that were left out, as `packCid` makes them, and a list that denies them all. */
  readonly #withheld = new Set<string>()
  #list = DenyList.empty

  constructor(init: AnnouncedContentInit) {
    this.#init = init
  }

  get strategy(): string {
    return this.#init.strategy
  }

  /** False for a denied block, and for one that is in its CID. */
  isOffered(cid: CID): boolean {
    if (inlineBytes(cid) !== undefined) return false
    if ((this.#init.denyList?.().block(cid) ?? 'allowed') === 'allowed') return true
    if (this.#withheld.size < MAX_WITHHELD) this.#withheld.add(packCid(cid))
    return false
  }

  /** Whether a block that was left out has been allowed since the last call. */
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
        if (this.#init.denyList?.().isEmpty !== false || this.isOffered(rawCidOf(multihash))) await onBlock(multihash)
      }
      return
    }
    let seen = new NodeSet()
    for await (const pin of pins.list()) {
      signal.throwIfAborted()
      if (this.isOffered(pin.cid)) await onBlock(pin.cid.multihash.bytes)
      if (seen.size > MAX_SHARED_NODES) seen = new NodeSet()
      await this.listInside(pin, onBlock, signal, seen)
    }
  }

  mayHaveInside({ cid, mode }: StoredPin): boolean {
    return this.#init.strategy !== 'roots' && mode === 'recursive' && !isLeafCodec(cid)
  }

  /** Lists the blocks below the root of a pin. For `entities` these are all but the chunks of files. A lost block is left out. */
  async listInside(pin: StoredPin, onBlock: OnBlock, signal: AbortSignal, seen = new NodeSet()): Promise<void> {
    if (!this.mayHaveInside(pin)) return
    const { strategy, blocks } = this.#init
    const read = async (cid: CID): Promise<Uint8Array | undefined> =>
      inlineBytes(cid) ?? (await blocks.read(cid, signal))
    const visit = async (cid: CID): Promise<Uint8Array | undefined> => {
      const bytes = isLeafCodec(cid) ? undefined : await read(cid)
      if (bytes === undefined && !isLeafCodec(cid)) return undefined
      if (!cid.equals(pin.cid) && this.isOffered(cid)) await onBlock(cid.multihash.bytes)
      return bytes !== undefined && strategy === 'entities' && (await isFile(cid, bytes)) ? undefined : bytes
    }
    const reread = async (cid: CID): Promise<Uint8Array> => (await read(cid)) ?? new Uint8Array()
    await walkDag({ root: pin.cid, seen, visit, reread, concurrency: () => 1, signal }).catch((error: unknown) => {
      // One pin whose links cannot be read must not keep the others from being announced.
      if (!(error instanceof IpfsRequestError)) throw error
    })
  }
}

async function isFile(cid: CID, bytes: Uint8Array): Promise<boolean> {
  if (cid.code !== DAG_PB) return false
  const node = await readNode({ get: () => [bytes].values() as Generator<Uint8Array> }, cid)
  return !(node instanceof Uint8Array) && node.type === 'file'
}
