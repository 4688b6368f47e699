/**
 * Garbage collection that runs while pins, uploads and reads continue. Mark and sweep: it marks every block that is reachable from a pin,
 * and deletes the unmarked ones. It also keeps four kinds of blocks that no finished pin needs yet:
 *
 * - blocks of uploads that were not released (`Hold`);
 * - blocks of unfinished pins, as far as they can be reached from the root through blocks on this node;
 * - blocks of pins that the owner wants and this node's list lacks, in the same way. The list may have lost them;
 * - every block that was requested or stored since the collection began (`touch`).
 *
 * Why this protects an unfinished pin: let B be a block that the pin has already visited. If the visit happened after the collection began,
 * B was touched. If it happened before, the parents of B were on disk by then, so marking reaches B from the root. `touch` and "delete if
 * not touched" are both synchronous, so they cannot interleave: a pin that visits B after its deletion finds it missing and fetches it.
 */

import { Activity, Semaphore, type WorkerStatus } from '@quorate/base'
import { CID } from 'multiformats/cid'
import * as Digest from 'multiformats/hashes/digest'
import { inlineBytes, RAW } from '../../dag/cids.ts'
import { walkDag } from '../../dag/dag-walk.ts'
import { isLeafCodec, linksOf } from '../../dag/links.ts'
import { MultihashSet, NodeSet } from '../../dag/multihash-set.ts'
import { IpfsRequestError } from '../../errors.ts'
import type { BlockStore } from './block-store.ts'
import type { PinStore, StoredPin } from './pin-store.ts'

/** Protects blocks from garbage collection until `release`. */
export class Hold {
  readonly blocks = new MultihashSet()
}

export interface GarbageComponents {
  readonly blocks: BlockStore
  readonly pins: PinStore
  /** Fetches a pinned block that is missing or damaged. Without it, the collection cannot know which blocks below it are needed. */
  readonly restore: (cid: CID, signal: AbortSignal) => Promise<Uint8Array>
  /** The pins that must be kept although `pins` does not have them as complete. @throws if that is not known: nothing is deleted then */
  readonly missingPins: (signal: AbortSignal) => Promise<readonly StoredPin[]>
}

export class Garbage {
  readonly #components: GarbageComponents
  readonly #holds = new Set<Hold>()
  readonly #pinning = new Map<object, StoredPin>()
  readonly #activity = new Activity('collection')
  readonly #one = new Semaphore(1)
  /** Blocks touched since the current collection began. Undefined if none runs. */
  #touched: MultihashSet | undefined

  constructor(components: GarbageComponents) {
    this.#components = components
  }

  /** Of the current or last collection. */
  status(): WorkerStatus {
    return this.#activity.status()
  }

  hold(): Hold {
    const hold = new Hold()
    this.#holds.add(hold)
    return hold
  }

  release(hold: Hold): void {
    this.#holds.delete(hold)
  }

  /** Runs the work of a pin, and protects the blocks of the pin until the work ends. */
  async whilePinning<T>(pin: StoredPin, work: () => Promise<T>): Promise<T> {
    const token = {}
    this.#pinning.set(token, pin)
    try {
      return await work()
    } finally {
      this.#pinning.delete(token)
    }
  }

  /**
   * Must be called immediately before a check whether a block exists, with no `await` in between, if the caller will rely on that block.
   */
  touch(cid: CID): void {
    this.#touched?.add(cid)
  }

  /**
   * Deletes unneeded blocks and yields the CID of each. Collections run one at a time.
   * @throws if the list of pins is not known to be complete, or if a pinned block cannot be read or fetched, because the blocks below it would be deleted
   */
  async *collect(signal: AbortSignal): AsyncGenerator<CID> {
    const done = await this.#one.acquire()
    try {
      signal.throwIfAborted()
      this.#activity.begin('blocks deleted')
      const touched = new MultihashSet()
      this.#touched = touched
      const marked = await this.#mark(signal)
      const isNeeded = (multihash: Uint8Array): boolean =>
        marked.hasBytes(multihash) || touched.hasBytes(multihash) || this.#isHeld(multihash)
      for await (const multihash of this.#components.blocks.sweep(isNeeded, signal)) {
        this.#activity.advance()
        yield CID.createV1(RAW, Digest.decode(multihash))
      }
      this.#activity.finish()
    } catch (error) {
      if (!signal.aborted) this.#activity.fail(error)
      throw error
    } finally {
      // The caller may have cancelled the collection.
      this.#activity.wait('idle', '')
      this.#touched = undefined
      done()
    }
  }

  #isHeld(multihash: Uint8Array): boolean {
    for (const hold of this.#holds) if (hold.blocks.hasBytes(multihash)) return true
    return false
  }

  async #mark(signal: AbortSignal): Promise<MultihashSet> {
    const marked = new MultihashSet()
    const seen = new NodeSet()
    const { blocks, pins, restore, missingPins } = this.#components
    const here = (cid: CID): Uint8Array | undefined => inlineBytes(cid) ?? blocks.get(cid)
    const pinned = async (cid: CID, walkSignal: AbortSignal) => here(cid) ?? (await restore(cid, walkSignal))
    const walk = (root: CID, linked: (cid: CID, signal: AbortSignal) => Promise<Uint8Array | undefined>) =>
      walkDag({
        root,
        seen,
        visit: async (cid, walkSignal) => {
          marked.add(cid)
          return isLeafCodec(cid) ? undefined : await linked(cid, walkSignal)
        },
        reread: pinned,
        signal
      })
    const missing = await missingPins(signal)
    const wanted = new NodeSet()
    for (const { cid } of missing) wanted.add(cid)
    const unfinished = [...this.#pinning.values(), ...missing]
    for await (const pin of pins.list()) {
      if (pin.mode === 'direct') marked.add(pin.cid)
      // An incomplete pin that the owner does not want would never be repaired, and would prevent every collection.
      else if (pins.isIncomplete(pin.cid) && !wanted.has(pin.cid)) unfinished.push(pin)
      else {
        await walk(pin.cid, pinned).catch((cause: unknown) => {
          if (!(cause instanceof IpfsRequestError)) throw cause
          const advice = `Nothing was deleted. Add the content of ${pin.cid} again, or unpin it`
          throw new IpfsRequestError(`${cause.message}. ${advice}`, cause.code, { cause })
        })
      }
    }
    // After the finished pins, because these walks also end at a damaged block of a finished pin, and `seen` would hide it.
    for (const pin of unfinished) {
      // A missing or malformed block ends this branch. The unfinished pin cannot have visited anything below it.
      if (pin.mode === 'recursive') await walk(pin.cid, async (cid) => followable(cid, here(cid)))
      else marked.add(pin.cid)
    }
    return marked
  }
}

function followable(cid: CID, bytes: Uint8Array | undefined): Uint8Array | undefined {
  if (bytes === undefined) return undefined
  try {
    linksOf(cid, bytes)
    return bytes
  } catch {
    return undefined
  }
}
