/**
 * Turns the changes of the pinset into operations on disk, in batches. Used by `tracker.ts`.
 *
 * Consensus never waits for the tracker's disk writes. Changes are buffered in a bounded queue in memory, the *inbox*.
 * If changes are lost in a crash or because the inbox overflows, the next comparison finds them.
 */

import { limitGarbageInSteps, Wakeup } from '@quorate/base'
import type { CidString } from '@quorate/client/api'
import { isWithheld } from '@quorate/client/api'
import type { StoredLease } from '@quorate/ipfs'
import type { PinsetChange } from '@quorate/ports'
import { lineageOf } from '../../state/pins/marks.ts'
import type { AwaitedPins } from './awaited.ts'
import type { Comparisons } from './comparisons.ts'
import { concerns, decideOnChange, mergeChanges, type PinChange } from './decide.ts'
import type { LastVersions } from './last-versions.ts'
import { type Leases, newestVersions } from './leases.ts'
import { idOf, type Update } from './operation-store.ts'
import type { TrackerParts } from './parts.ts'
import { selfOf } from './parts.ts'
import type { Runner } from './runner.ts'

/** Maximum number of changes that are written to disk in one batch. */
const DRAIN_CHANGES = 500
/**
 * In a batch of this many changes, a pin that has only moved does not count as one of the newest pins. A repair would
 * otherwise bury the pins that users make in the meantime.
 */
const MANY_CHANGES = 32
/**
 * Pause between two batches of pinset changes that are written to disk. Under load, the pause lets more changes collect
 * in each batch. Fewer and larger batches are cheaper, because most of the cost of a batch is fixed. The pause is
 * skipped if a request is waiting for a change to be written.
 */
const DRAIN_PAUSE_MS = 50
/** The further pause while only versions of trees are waiting. Their leases keep them, and only the newest matters. */
const VERSIONS_PAUSE_MS = 450
/**
 * Maximum number of pinset changes that wait in memory to be written to disk (about 100 MB). On overflow, all waiting
 * changes are dropped. The tracker then finds them by comparing the pinset with the IPFS node.
 */
const MAX_INBOX_CHANGES = 100_000

interface InboxParts extends TrackerParts<'peerId' | 'store' | 'record' | 'clock' | 'logger'> {
  readonly runner: Pick<Runner, 'poke'>
  readonly comparisons: Pick<Comparisons, 'compare' | 'loseChanges'>
  readonly leases: Pick<Leases, 'among' | 'isActive' | 'loseChanges'>
  readonly versions: Pick<LastVersions, 'adopt'>
}

export class Inbox {
  readonly #awaited: AwaitedPins
  readonly #stopping: AbortSignal
  #parts: InboxParts | undefined
  #changes: PinChange[] = []
  /**
   * `#received` counts all pinset changes that have arrived. `#drained` counts the changes that have been written to
   * disk or dropped. The difference is the number of changes that are waiting in `#changes` or are being written.
   */
  #received = 0
  #drained = 0
  #draining: Promise<void> | undefined
  /**
   * The pause between two batches. It uses real time instead of the tracker's clock, so that tests do not have to
   * advance the clock for it.
   */
  readonly #pause = new Wakeup()
  /**
   * True if a request is waiting for pinset changes that have not been written to disk yet. The pause before the next
   * batch is then skipped.
   */
  #isHurried = false
  /** True during `VERSIONS_PAUSE_MS`. */
  #isLingering = false

  constructor(awaited: AwaitedPins, stopping: AbortSignal) {
    this.#awaited = awaited
    this.#stopping = stopping
  }

  /** Starts to write the changes to disk, including those that have arrived before. */
  start(parts: InboxParts): void {
    this.#parts = parts
    this.#drain()
  }

  /** Whether a full batch is waiting. */
  get isBehind(): boolean {
    return this.#changes.length >= DRAIN_CHANGES
  }

  /** Resolves after the current batch and the pause that follows it. Undefined if the inbox is idle. */
  get draining(): Promise<void> | undefined {
    return this.#draining
  }

  endPause(): void {
    this.#pause.wake()
  }

  add(change: PinsetChange): void {
    if (this.#stopping.aborted) return
    if (change.type === 'restored' || this.#changes.length >= MAX_INBOX_CHANGES) {
      // Either a snapshot has replaced the pinset, which makes the buffered changes outdated, or the buffer is full.
      // Drop the buffered changes, and compare the pinset with the IPFS node instead.
      this.#giveUp()
      this.#parts?.comparisons.compare()
      return
    }
    this.#changes.push(change)
    this.#received++
    if (change.type === 'pin' && !this.#awaited.isEmpty && this.#awaited.has(idOf(change.pin.cid))) this.#hurry()
    if (this.#isLingering && !isOfVersion(change)) this.#pause.wake()
    this.#drain()
  }

  /** Resolves when all changes that were received before the call have been written or dropped. */
  async caughtUp(): Promise<void> {
    const received = this.#received
    while (this.#drained < received && this.#draining !== undefined) {
      this.#hurry()
      await this.#draining
    }
  }

  #drain(): void {
    const parts = this.#parts
    if (parts === undefined || this.#draining !== undefined || this.#changes.length === 0) return
    if (this.#stopping.aborted) return
    this.#draining = this.#drainBatch(parts)
      .catch((error: unknown) => {
        if (!parts.store.isFailing)
          parts.logger.error(
            { error },
            'cannot store pending pins and unpins: the next comparison with the IPFS node finds them'
          )
        this.#giveUp()
      })
      .finally(() => {
        this.#draining = undefined
        this.#drain()
      })
  }

  async #drainBatch(parts: InboxParts): Promise<void> {
    const { store, record, runner, leases, versions } = parts
    let adopted: Promise<unknown> | undefined
    await store.exclusive(async () => {
      // If the batch has several changes of one CID, merge them into one. No operation has been started for the earlier
      // changes, so only the combined effect matters.
      const latest = new Map<string, PinChange>()
      const changes = this.#changes.splice(0, DRAIN_CHANGES)
      for (const change of changes) {
        const id = idOf(change.pin.cid)
        latest.set(id, mergeChanges(latest.get(id), change))
      }
      try {
        const leased = await leases.among(Array.from(latest.values(), ({ pin }) => pin.cid))
        const newest = newestVersions(leased.values())
        // The records are written after this batch, but they apply at once, so they hold back the unpins in it.
        adopted = Promise.allSettled(newest.map((lease) => versions.adopt(lease)))
        await record(await decideBatch(parts, latest, leased, new Set(newest)))
      } finally {
        this.#drained += changes.length
      }
    })
    await adopted
    runner.poke()
    const mayPause = (): boolean => !this.#isHurried && this.#changes.length < DRAIN_CHANGES && !this.#stopping.aborted
    if (!mayPause()) {
      this.#isHurried = false
      return
    }
    await this.#pause.wait(DRAIN_PAUSE_MS)
    this.#isLingering = mayPause() && leases.isActive && this.#changes.length > 0 && this.#changes.every(isOfVersion)
    if (this.#isLingering) await this.#pause.wait(VERSIONS_PAUSE_MS)
    this.#isLingering = false
  }

  /** Cuts the current pause between batches short, or skips the next pause. */
  #hurry(): void {
    this.#isHurried = true
    this.#pause.wake()
  }

  /**
   * Drops all pinset changes that have not been written to disk yet. The next comparison of the pinset with the IPFS
   * node finds them.
   */
  #giveUp(): void {
    this.#parts?.comparisons.loseChanges()
    this.#parts?.leases.loseChanges()
    this.#drained += this.#changes.length
    this.#changes = []
  }
}

const isOfVersion = ({ pin }: PinChange): boolean => lineageOf(pin) !== undefined

/** @param newest - those of the `leased` that are the newest version of a tree */
async function decideBatch(
  parts: InboxParts,
  changes: ReadonlyMap<string, PinChange>,
  leased: ReadonlyMap<CidString, StoredLease>,
  newest: ReadonlySet<StoredLease>
): Promise<Update[]> {
  const { store, clock } = parts
  const self = selfOf(parts)
  const ids = [...changes.keys()]
  const entries = await store.entries(ids)
  const updates: Update[] = []
  let hasMoves = false
  for (const [position, [id, change]] of [...changes].entries()) {
    const before = entries[position]!
    const { pin, type } = change
    const lease = before.operation === undefined ? leased.get(pin.cid) : undefined
    // A version that was replaced before the tracker saw it ends with its lease.
    if (lease?.lineage && type === 'unpin' && !before.held && !newest.has(lease)) continue
    if (
      lease &&
      type === 'pin' &&
      pin.mode === 'recursive' &&
      concerns(pin, self) &&
      lease.isPublic !== isWithheld(pin)
    ) {
      updates.push({ id, before, after: { operation: undefined, held: true }, leased: pin })
      continue
    }
    const after = decideOnChange(lease ? { ...before, held: true } : before, change, self, clock.now())
    const isMoved = change.type === 'pin' && change.before?.timestampMs === change.pin.timestampMs
    if (after !== before) updates.push({ id, before, after, isBackground: isMoved && ids.length >= MANY_CHANGES })
    hasMoves ||= isMoved
  }
  // A repair can move pins for many minutes, in which V8 would let the heap grow to three times its live data.
  if (hasMoves) limitGarbageInSteps()
  return updates
}
