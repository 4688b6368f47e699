/**
 * Mark-and-sweep garbage collection that runs while pins, uploads and reads continue. It marks the blocks that
 * `deletion-gate.ts` requires to be kept, and deletes the blocks that the gate's permit allows. It also protects blocks
 * that are in use but belong to no finished pin yet:
 *
 * - the blocks of uploads (`Hold`), and of leases (`lease-store.ts`)
 * - the blocks of pins that are being fetched, including the branches that they skip (`count-tables.ts`)
 * - every block that was requested or stored since the collection began. Such a block is *touched* (`touch`).
 *
 * A pin that is being fetched never loses a block to a collection. For any block B of that pin, there are three cases:
 *
 * - The fetch reached B before the collection began. The ancestors of B were then already stored, so marking reaches B
 *   from the pin's root.
 * - The fetch reaches B during the collection, while B still exists. It touches B, so B is kept. Touching and "delete
 *   if not touched" are both synchronous, so they cannot interleave.
 * - The fetch reaches B after B was deleted. It finds B missing, and fetches it.
 *
 * Memory use is bounded. Pins are read one at a time. The marks, the visited DAG nodes and the DAG nodes still to be
 * read spill to temporary files. If the disk has no room for the marks, the collection makes several passes. Each pass
 * is a full mark and sweep with its own permit, but handles only the blocks in one range of hashes.
 */

import { randomBytes } from 'node:crypto'
import { Activity, invariant, Semaphore, type WorkerStatus } from '@quorate/base'
import type { CID } from 'multiformats/cid'
import type { BlockRemoval, Discard, WipeResult } from '../../connector.ts'
import { blockKey, multihashKey, parseCid, rawCidOf } from '../../dag/cids.ts'
import { IpfsRequestError } from '../../errors.ts'
import type { PinRoot } from '../../types.ts'
import type { BlockStore } from './block-store.ts'
import type { DeletionGate, Survey } from './deletion-gate.ts'
import type { DeletionPermit } from './deletion-permit.ts'
import { LargeBlockSet } from './large-block-set.ts'
import type { LeaseStore } from './lease-store.ts'
import { Marker, type MarkerComponents, type PinStage } from './marker.ts'
import { Marks, NoRoomForMarksError, type Range } from './marks.ts'
import type { StoredPin } from './pin-store.ts'
import { Scratch } from './scratch.ts'
import { fingerprintOf, SpillingSet } from './spilling-set.ts'
import { SpillingStack } from './spilling-stack.ts'
import { ALL_REMAINS } from './sweep.ts'
import { WipeList } from './wipe-list.ts'

/**
 * Memory for the set of blocks that are marked as needed, enough for about 1.4 million blocks. In addition, the set of
 * visited DAG nodes gets half this amount, and the stack of unread DAG nodes an eighth.
 */
const MARK_BYTES = 32 * 1024 * 1024
const MAX_PASSES = 4096
/** A discard keeps the blocks of at most this many pins that end while it waits or runs. */
const MAX_ENDED_PINS = 10_000

export interface GarbageInit {
  /** The folder for temporary files. */
  readonly folder: string
  /**
   * Memory for the set of blocks that are marked as needed, in bytes.
   *
   * @default MARK_BYTES
   */
  readonly markBytes?: number
  /** Returns how many more bytes of disk space the temporary files may use. See `Scratch` for the default. */
  readonly freeBytes?: () => number
}

/** A set of blocks that garbage collection must keep until the set is passed to `Garbage.release`. */
export interface Hold {
  readonly blocks: LargeBlockSet
}

export interface GarbageComponents {
  readonly blocks: BlockStore
  /**
   * Fetches a pinned block that is missing or damaged. The collection needs the block's links to know which other
   * blocks to keep.
   */
  readonly restore: (cid: CID, signal: AbortSignal) => Promise<Uint8Array>
  readonly gate: DeletionGate
  readonly leases?: Pick<LeaseStore, 'roots' | 'whenEnded'>
  readonly isErased: (cid: CID) => boolean
  /** Called when a pass begins. Returns further roots whose stored blocks the pass must keep. */
  readonly beforeDeletion?: () => readonly StoredPin[]
  /** The last step of `collect`. */
  readonly afterCollection?: (signal: AbortSignal) => Promise<void>
}

/**
 * The settings in which `collect`, `remove`, `discard` and `wipe` differ: which blocks to delete once the permit is
 * issued, and which unpinned content to keep.
 */
interface Deletion<T> {
  readonly collectsUnknown: boolean
  /** True for an erasure, which no check may block. */
  readonly isWipe?: true
  readonly delete: (permit: DeletionPermit) => AsyncIterable<T> | Iterable<T>
  /** Roots that are not pinned, but whose content must be kept. Missing blocks of this content are not fetched. */
  readonly spared?: () => readonly StoredPin[]
  /** Called with the `blockKey` of each block that a pin needs. */
  readonly onMarked?: (key: string, pin: StoredPin, stage: PinStage) => unknown
}

export class Garbage {
  readonly #components: GarbageComponents
  readonly #init: GarbageInit
  readonly #holds = new Set<Hold>()
  readonly #pinning = new Map<object, StoredPin>()
  /** For each discard that waits or runs, the pins that have ended since it was requested. */
  readonly #endedPins = new Set<StoredPin[]>()
  readonly #activity = new Activity('collection')
  readonly #one = new Semaphore(1)
  /** The blocks that the running pass of a collection has marked as needed. Undefined if no pass is running. */
  #marks: Marks | undefined
  #isDiscarding = false

  constructor(components: GarbageComponents, init: GarbageInit) {
    this.#init = init
    this.#components = components
  }

  /** Returns the status of the running collection, or of the last one. */
  status(): WorkerStatus {
    const status = this.#activity.status()
    const { blocker } = this.#components.gate
    return blocker === undefined || status.state === 'working'
      ? status
      : { ...status, state: 'failing', detail: blocker }
  }

  /** Whether a pass of a collection is marking or deleting blocks. */
  get isCollecting(): boolean {
    return this.#marks !== undefined
  }

  /** Creates a set that spills into this node's temporary files. It protects nothing, and the caller disposes of it. */
  newSet(): LargeBlockSet {
    return new LargeBlockSet(new Scratch(this.#init.folder, this.#init.freeBytes))
  }

  hold(): Hold {
    const hold = { blocks: this.newSet() }
    this.#holds.add(hold)
    return hold
  }

  release(hold: Hold): void {
    this.#holds.delete(hold)
    hold.blocks[Symbol.dispose]()
  }

  /** Runs `work`, which fetches a pin, and protects the pin's blocks from garbage collection until `work` ends. */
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
   * Protects a pin's blocks from the discards that are already waiting or running, because their lists of spared
   * content were made while the pin still existed. Call this before the pin is deleted.
   */
  beforeUnpin(pin: StoredPin): void {
    for (const ended of this.#endedPins) if (ended.length < MAX_ENDED_PINS) ended.push(pin)
  }

  /**
   * Protects a block from the running collection. A caller that will rely on a block must call this immediately before
   * it checks whether the block exists, with no `await` in between.
   */
  touch(cid: CID): void {
    this.#marks?.add(blockKey(cid))
  }

  /**
   * Protects a block that is being read from the running collection, like `touch`. It gives no protection while
   * `discard` is deleting specific content, because anybody could otherwise keep that content on disk by reading it.
   */
  touchForRead(cid: CID): void {
    if (!this.#isDiscarding) this.touch(cid)
  }

  /**
   * Deletes unneeded blocks and yields the CID of each. Collections run one at a time.
   *
   * @param collectsUnknown - see `DeletionGate.permit`
   * @param wipesRemains - also rewrites the packs with little garbage, so that no bytes of deleted blocks remain
   * @throws the same errors as `DeletionGate.permit`
   */
  async *collect(signal: AbortSignal, collectsUnknown = false, wipesRemains = false): AsyncGenerator<CID> {
    const done = await this.#one.acquire()
    try {
      signal.throwIfAborted()
      this.#activity.begin('blocks deleted')
      const { blocks } = this.#components
      for await (const multihash of this.#passes(
        { collectsUnknown, delete: (permit) => blocks.sweep(permit, signal, wipesRemains ? ALL_REMAINS : undefined) },
        signal
      )) {
        this.#activity.advance()
        yield rawCidOf(multihash)
      }
      await this.#components.afterCollection?.(signal)
      this.#activity.finish()
    } catch (error) {
      if (!signal.aborted) this.#activity.fail(error)
      throw error
    } finally {
      // If the caller cancelled the collection, neither `finish` nor `fail` was called, and the status must be reset
      // here.
      this.#activity.wait('idle', '')
      done()
    }
  }

  /**
   * Runs a collection that may only delete the given blocks, and returns the outcome for each of them.
   *
   * @throws the same errors as `DeletionGate.permit`
   */
  async remove(cids: readonly CID[], signal: AbortSignal): Promise<BlockRemoval[]> {
    const { blocks } = this.#components
    return await this.#one.run(async () => {
      signal.throwIfAborted()
      // Write the buffered blocks first, because only a block that is on disk can be deleted.
      await blocks.commit()
      const vias = new Map<string, CID | undefined>(cids.map((cid) => [blockKey(cid), undefined]))
      const removed = new Set<string>()
      const deletion: Deletion<CID> = {
        collectsUnknown: false,
        delete: (permit) => cids.filter((cid) => blocks.delete(cid, permit)),
        onMarked: (key, { cid }) => vias.has(key) && vias.set(key, cid)
      }
      for await (const cid of this.#passes(deletion, signal)) removed.add(blockKey(cid))
      await blocks.commit()
      return cids.map((cid) => {
        const key = blockKey(cid)
        if (removed.delete(key)) return { state: 'removed' }
        return { state: blocks.has(cid) ? 'kept' : 'absent', via: vias.get(key)?.toString() }
      })
    })
  }

  /** Deletes the unneeded blocks of specific content, and frees their space. See `EmbeddedFeatures.discard`. */
  async discard(content: Discard, signal: AbortSignal): Promise<number[]> {
    const { blocks } = this.#components
    const { folder, freeBytes, markBytes = MARK_BYTES } = this.#init
    const stored = ({ cid, mode }: PinRoot): StoredPin => ({ cid: parseCid(cid), mode })
    const ended: StoredPin[] = []
    this.#endedPins.add(ended)
    const done = await this.#one.acquire()
    try {
      signal.throwIfAborted()
      await using scratch = new Scratch(folder, freeBytes)
      const salt = randomBytes(8).toString('hex')
      const listed = new SpillingSet(scratch, markBytes / 2)
      let isAnyHere = false
      const add = (key: string): void => {
        isAnyHere ||= blocks.has(rawCidOf(Buffer.from(key, 'latin1')))
        if (listed.add(fingerprintOf(salt, key)) === 'no-room')
          throw new IpfsRequestError('the disk has no room for the list of the blocks to discard', 'no-space')
      }
      for (const multihash of content.blocks) add(multihashKey(multihash))
      const roots = content.roots.map(stored)
      const lister = this.#marker({ add, assertComplete: () => undefined }, scratch, salt, signal)
      for (const root of roots) await lister.mark(root, 'running')
      if (!isAnyHere) return []
      const spared = new Set(content.spared.map(stored))
      const unneeded = new Set(roots.map(({ cid }) => blockKey(cid)))
      const deletion: Deletion<Uint8Array> = {
        collectsUnknown: false,
        spared: () => [...spared, ...ended],
        delete: (permit) => blocks.sweep(permit, signal, { has: (key) => listed.has(fingerprintOf(salt, key)) }),
        onMarked: (key, pin, stage) => (stage !== 'running' || spared.has(pin)) && unneeded.delete(key)
      }
      this.#isDiscarding = true
      for await (const _multihash of this.#passes(deletion, signal));
      return roots.flatMap(({ cid }, at) => (unneeded.has(blockKey(cid)) && blocks.has(cid) ? at : []))
    } finally {
      this.#isDiscarding = false
      this.#endedPins.delete(ended)
      done()
    }
  }

  /**
   * Deletes blocks and removes their bytes from the packs. See `EmbeddedFeatures.wipe`.
   *
   * @param keys - the `blockKey` of each block
   */
  async wipe(keys: AsyncIterable<string>, isComplete: boolean, signal: AbortSignal): Promise<WipeResult> {
    const { blocks } = this.#components
    const { folder, freeBytes, markBytes = MARK_BYTES } = this.#init
    return await this.#one.run(async () => {
      signal.throwIfAborted()
      await using scratch = new Scratch(folder, freeBytes)
      const list = new WipeList(blocks, scratch, markBytes / 2, isComplete)
      const turn = blocks.pace.turn(signal)
      for await (const key of keys) {
        list.add(key)
        if (turn.isOver) await turn.pause()
      }
      const deletion: Deletion<Uint8Array> = {
        collectsUnknown: false,
        isWipe: true,
        delete: (permit) => blocks.sweep(permit, signal, list),
        // The result of the wipe says which blocks were kept because a pin needs them. A pin that is still being
        // fetched is not counted as such a pin, because the fetch may fail, and the block would then be unneeded.
        onMarked: (key, pin, stage) => stage !== 'running' && list.notePinned(key, pin.cid)
      }
      let wiped = 0
      for await (const _multihash of this.#passes(deletion, signal)) wiped++
      return { wiped, ...(await list.remaining(blocks.pace.turn(signal))) }
    })
  }

  async *#passes<T>(deletion: Deletion<T>, signal: AbortSignal): AsyncGenerator<T> {
    await this.#components.leases?.whenEnded(signal)
    const salt = randomBytes(8).toString('hex')
    for (let start = 0, width = 1; start < 1; ) {
      try {
        yield* this.#pass({ start, width }, salt, deletion, signal)
        start += width
      } catch (error) {
        if (!(error instanceof NoRoomForMarksError) || width <= 1 / MAX_PASSES) throw error
        width /= 2
      }
    }
  }

  async *#pass<T>(range: Range, salt: string, deletion: Deletion<T>, signal: AbortSignal): AsyncGenerator<T> {
    const { gate, isErased, leases } = this.#components
    const { folder, freeBytes, markBytes = MARK_BYTES } = this.#init
    await using scratch = new Scratch(folder, freeBytes)
    const marks = new Marks(new SpillingSet(scratch, markBytes), salt, range)
    this.#marks = marks
    try {
      const reliedOn = this.#components.beforeDeletion?.() ?? []
      let marking: [StoredPin, PinStage]
      const add = (key: string): void => {
        marks.add(key)
        deletion.onMarked?.(key, ...marking)
      }
      const marker = this.#marker({ add, assertComplete: () => marks.assertComplete() }, scratch, salt, signal)
      const survey: Survey = {
        async mark(pin, stage) {
          marking = [pin, stage]
          await marker.mark(pin, stage).catch((cause: unknown) => withAdvice(cause, pin))
          const isKept = deletion.isWipe === true || !marks.isUnmarked(blockKey(pin.cid)) || isErased(pin.cid)
          invariant(isKept, () => `a collection was about to delete the root of the pin ${pin.cid}`)
        },
        running: () => [
          ...(deletion.spared?.() ?? []),
          ...reliedOn,
          ...this.#pinning.values(),
          ...(leases?.roots() ?? [])
        ],
        isUnmarked: (multihash) => marks.isUnmarked(multihashKey(multihash)),
        isHeld: (multihash) => this.#isHeld(multihash)
      }
      yield* deletion.delete(await gate.permit(survey, deletion.collectsUnknown, signal))
    } finally {
      this.#marks = undefined
    }
  }

  #marker(marks: MarkerComponents['marks'], scratch: Scratch, salt: string, signal: AbortSignal): Marker {
    const { blocks, restore, isErased } = this.#components
    const { markBytes = MARK_BYTES } = this.#init
    const visited = new SpillingSet(scratch, markBytes / 2)
    const pending = new SpillingStack(scratch, markBytes / 8)
    const mayNote = (): boolean => scratch.hasRoom(0)
    return new Marker({ blocks, marks, visited, pending, restore, isErased, salt, mayNote }, signal)
  }

  #isHeld(multihash: Uint8Array): boolean {
    for (const hold of this.#holds) if (hold.blocks.hasBytes(multihash)) return true
    return false
  }
}

/**
 * Rethrows an error that occurred while the DAG of a pin was being walked. If it is an `IpfsRequestError`, the new
 * message also tells the operator how to fix the problem.
 */
function withAdvice(cause: unknown, { cid }: StoredPin): never {
  if (!(cause instanceof IpfsRequestError)) throw cause
  const advice =
    cause.code === 'no-space' ? `Free some space, or unpin ${cid}` : `Add the content of ${cid} again, or unpin it`
  const ofTrash = 'If it is in the trash, purge it with `quorate-ctl pin purge`'
  throw new IpfsRequestError(`${cause.message}. Nothing was deleted. ${advice}. ${ofTrash}`, cause.code, { cause })
}
