/** Lists the blocks that each strategy announces. Created by `node.ts` for `announcer.ts`. */

import type { CID } from 'multiformats/cid'
import { DAG_PB, inlineBytes } from '../../dag/cids.ts'
import { walkDag } from '../../dag/dag-walk.ts'
import { isLeafCodec } from '../../dag/links.ts'
import { NodeSet } from '../../dag/multihash-set.ts'
import { readNode } from '../../dag/unixfs-node.ts'
import { IpfsRequestError } from '../../errors.ts'
import type { AnnounceStrategy } from '../init.ts'
import type { BlockStore } from '../store/block-store.ts'
import type { PinStore, StoredPin } from '../store/pin-store.ts'

/** Pins share the nodes that were visited, because versions of a folder share most of them. The set then takes about 16 MB. */
const MAX_SHARED_NODES = 500_000

/** Gets one multihash at a time, some of them repeatedly. It ends the listing by throwing. */
export type OnBlock = (multihash: Uint8Array) => void | Promise<void>

export interface AnnouncedContentInit {
  readonly strategy: Exclude<AnnounceStrategy, 'none'>
  readonly blocks: Pick<BlockStore, 'multihashes' | 'read'>
  readonly pins: Pick<PinStore, 'list'>
}

export class AnnouncedContent {
  readonly #init: AnnouncedContentInit

  constructor(init: AnnouncedContentInit) {
    this.#init = init
  }

  get strategy(): string {
    return this.#init.strategy
  }

  async listAll(onBlock: OnBlock, signal: AbortSignal): Promise<void> {
    const { strategy, blocks, pins } = this.#init
    if (strategy === 'all') {
      for await (const multihash of blocks.multihashes()) {
        signal.throwIfAborted()
        await onBlock(multihash)
      }
      return
    }
    let seen = new NodeSet()
    for await (const pin of pins.list()) {
      signal.throwIfAborted()
      if (inlineBytes(pin.cid) === undefined) await onBlock(pin.cid.multihash.bytes)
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
      if (!cid.equals(pin.cid) && inlineBytes(cid) === undefined) await onBlock(cid.multihash.bytes)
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
