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
 *
 * Memory is limited: pins are read one after the other, and the marks, the visited nodes and the nodes that wait to be read go to temporary files. If the disk has no room for the marks, the
 * collection makes several passes. Each pass is a whole collection, with its own proof, that deletes only the blocks in a range of hashes.
 */

import { randomBytes } from 'node:crypto'
import { Activity, Semaphore, type WorkerStatus } from '@quorate/base'
import { CID } from 'multiformats/cid'
import * as Digest from 'multiformats/hashes/digest'
import { blockKey, multihashKey, RAW } from '../../dag/cids.ts'
import { MultihashSet } from '../../dag/multihash-set.ts'
import { IpfsRequestError } from '../../errors.ts'
import type { BlockStore } from './block-store.ts'
import { Marker } from './marker.ts'
import { Marks, NoRoomForMarksError, type Range } from './marks.ts'
import type { PinStore, StoredPin } from './pin-store.ts'
import { Scratch } from './scratch.ts'
import { SpillingSet } from './spilling-set.ts'
import { SpillingStack } from './spilling-stack.ts'

/** The memory for about 1.4 million marks. The visited nodes get half as much, and the nodes that wait to be read an eighth. */
const MARK_BYTES = 32 * 1024 * 1024
const MAX_PASSES = 4096

export interface GarbageInit {
  /** Where temporary files go. */
  readonly folder: string
  /** @default MARK_BYTES */
  readonly markBytes?: number
  /** How much of the disk the temporary files may still use. @default see `Scratch` */
  readonly freeBytes?: () => number
}

/** Protects blocks from garbage collection until `release`. */
export class Hold {
  readonly blocks = new MultihashSet()
}

export interface GarbageComponents {
  readonly blocks: BlockStore
  readonly pins: PinStore
  /** Fetches a pinned block that is missing or damaged. Without it, the collection cannot know which blocks below it are needed. */
  readonly restore: (cid: CID, signal: AbortSignal) => Promise<Uint8Array>
  /**
   * Resolves when it is known which pins are incomplete, to the pins that must be kept although `pins` does not have them as complete. They may be millions.
   *
   * @throws if they are not known, also in the middle of the list. Nothing is deleted then
   */
  readonly missingPins: (signal: AbortSignal) => Promise<AsyncIterable<StoredPin>>
}

export class Garbage {
  readonly #components: GarbageComponents
  readonly #init: GarbageInit
  readonly #holds = new Set<Hold>()
  readonly #pinning = new Map<object, StoredPin>()
  readonly #activity = new Activity('collection')
  readonly #one = new Semaphore(1)
  /** Of the current pass. Undefined if none runs. */
  #marks: Marks | undefined

  constructor(components: GarbageComponents, init: GarbageInit) {
    this.#init = init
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
    this.#marks?.add(blockKey(cid))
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
      const salt = randomBytes(8).toString('hex')
      for (let start = 0, width = 1; start < 1; ) {
        try {
          yield* this.#pass({ start, width }, salt, signal)
          start += width
        } catch (error) {
          if (!(error instanceof NoRoomForMarksError) || width <= 1 / MAX_PASSES) throw error
          width /= 2
        }
      }
      this.#activity.finish()
    } catch (error) {
      if (!signal.aborted) this.#activity.fail(error)
      throw error
    } finally {
      // The caller may have cancelled the collection.
      this.#activity.wait('idle', '')
      done()
    }
  }

  async *#pass(range: Range, salt: string, signal: AbortSignal): AsyncGenerator<CID> {
    const { blocks, restore, missingPins } = this.#components
    const { folder, freeBytes, markBytes = MARK_BYTES } = this.#init
    await using scratch = new Scratch(folder, freeBytes)
    const marks = new Marks(new SpillingSet(scratch, markBytes), salt, range)
    this.#marks = marks
    try {
      const missing = await missingPins(signal)
      const visited = new SpillingSet(scratch, markBytes / 2)
      const pending = new SpillingStack(scratch, markBytes / 8)
      const mayNote = (): boolean => scratch.hasRoom(0)
      await this.#mark(new Marker({ blocks, marks, visited, pending, restore, salt, mayNote }, signal), missing)
      const isNeeded = (multihash: Uint8Array): boolean =>
        !marks.isUnmarked(multihashKey(multihash)) || this.#isHeld(multihash)
      for await (const multihash of blocks.sweep(isNeeded, signal)) {
        this.#activity.advance()
        yield CID.createV1(RAW, Digest.decode(multihash))
      }
    } finally {
      this.#marks = undefined
    }
  }

  #isHeld(multihash: Uint8Array): boolean {
    for (const hold of this.#holds) if (hold.blocks.hasBytes(multihash)) return true
    return false
  }

  async #mark(marker: Marker, missing: AsyncIterable<StoredPin>): Promise<void> {
    const { pins } = this.#components
    const mark = (pin: StoredPin, isFinished: boolean): Promise<void> =>
      marker.mark(pin, isFinished).catch((cause: unknown) => {
        if (!(cause instanceof IpfsRequestError)) throw cause
        const advice =
          cause.code === 'no-space'
            ? `Free some space, or unpin ${pin.cid}`
            : `Add the content of ${pin.cid} again, or unpin it`
        throw new IpfsRequestError(`${cause.message}. Nothing was deleted. ${advice}`, cause.code, { cause })
      })
    await using incomplete = pins.incompleteNow()
    for await (const pin of missing) await mark(pin, pins.isIncomplete(pin.cid))
    const unfinished = [...this.#pinning.values()]
    // An incomplete pin that the owner wants was marked above. Another would never be repaired, and must not prevent every collection.
    for await (const pin of pins.list()) await mark(pin, !incomplete.has(pin.cid))
    for (const pin of unfinished) await mark(pin, false)
  }
}
