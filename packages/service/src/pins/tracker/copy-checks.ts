/**
 * Reads this peer's copy of a pin and compares it with its hashes, when another peer is about to drop its own, or when the content is added again
 * (decision 0062). Owned by `tracker.ts`.
 *
 * A check can take hours, so it does not belong to a call: callers ask again until there is a result, and all share one check of a CID. A result counts
 * for a caller if it is newer than the caller's reason to ask. Nothing is queued: a check begins only while a caller waits and a slot is free.
 */

import type { AbortOptions } from '@quorate/base'
import { BoundedMap, errorMessage } from '@quorate/base'
import type { PinCheck, PinRoot } from '@quorate/ipfs'
import type { CheckAnswer, CheckRequest } from '../../cluster/rpc/methods.ts'
import type { TrackerClock } from '../../node/clock.ts'
import { covers } from './decide.ts'

/** A caller that has no result by then asks again. */
const LONGEST_WAIT_MS = 2000
/** Uploads have slots of their own, because a user waits for them. */
const SLOTS = { move: 4, upload: 4, storing: 1 } as const
/** The slot of storing members stays closed for this many times the duration of a check. The same applies to a copy that fails again and again. */
const PAUSE_FACTOR = 4
const FAILURE_PAUSE_MS = 10_000
const MAX_RESULTS = 20_000
export const MAX_DETAIL_LENGTH = 500

type Lane = keyof typeof SLOTS

interface Result extends PinCheck, Pick<PinRoot, 'mode'> {
  /** By `elapsed` of the clock. */
  readonly endedAtMs: number
  /** The copy is not read again before this time for a caller that has seen it fail. */
  readonly retryAtMs: number
}

export interface CopyChecksComponents {
  /** Undefined if the tracker and the IPFS node have the pin, so that only its blocks are in doubt. */
  readonly unsettled: (root: PinRoot, options: AbortOptions) => Promise<CheckAnswer | undefined>
  /** Reads the copy of a pin, and queues its repair if it is damaged. */
  readonly verify: (root: PinRoot, signal: AbortSignal) => Promise<PinCheck>
  /** Takes over the content of a removed pin, and checks it. */
  readonly keep: (root: PinRoot, signal: AbortSignal) => Promise<PinCheck>
  /** Whether `fetched` is called at all. */
  readonly knowsFetches: boolean
  readonly clock: TrackerClock
  readonly stopping: AbortSignal
}

export class CopyChecks {
  readonly #parts: CopyChecksComponents
  readonly #running = new Map<string, Promise<void>>()
  /** By CID, the least recently used first. */
  readonly #results = new BoundedMap<string, Result>(MAX_RESULTS)
  readonly #taken: Record<Lane, number> = { move: 0, upload: 0, storing: 0 }
  readonly #waiting = new Set<() => void>()

  constructor(components: CopyChecksComponents) {
    this.#parts = components
  }

  /** Notes that a pin has just fetched or read each of its blocks. */
  fetched({ cid, mode }: PinRoot): void {
    this.#results.set(cid, { isWhole: true, detail: '', mode, endedAtMs: this.#parts.clock.elapsed(), retryAtMs: 0 })
  }

  /** @param isStoring - the caller only stores */
  async check(request: CheckRequest, isStoring: boolean, options: AbortOptions): Promise<CheckAnswer> {
    const { unsettled, clock, knowsFetches } = this.#parts
    const reason = isStoring && request.reason !== 'peek' ? 'move' : request.reason
    const sinceMs = clock.elapsed() - request.withinMs
    const state = async () => (reason === 'removed' ? undefined : await unsettled(request, options))
    const before = await state()
    if (before !== undefined) return before
    const mayRead = reason !== 'peek' && (reason !== 'shard' || knowsFetches)
    const lane = isStoring ? 'storing' : reason === 'upload' || reason === 'shard' ? 'upload' : 'move'
    const result = mayRead
      ? await this.#awaitResult({ ...request, reason }, sinceMs, lane, options)
      : this.#resultOf(request, sinceMs)
    if (result === undefined) return { state: mayRead ? 'checking' : 'unread', detail: '' }
    // The pin may have moved away meanwhile. Two peers must not each drop their copy on the word of the other.
    return (await state()) ?? { state: result.isWhole ? 'intact' : 'failed', detail: result.detail }
  }

  /** Call it after `stopping` has aborted. */
  async stop(): Promise<void> {
    await Promise.all(this.#running.values())
  }

  async #awaitResult(
    request: CheckRequest,
    sinceMs: number,
    lane: Lane,
    { signal }: AbortOptions
  ): Promise<Result | undefined> {
    const { clock, stopping } = this.#parts
    const earlier = this.#resultOf(request, sinceMs)
    if (earlier !== undefined && (earlier.isWhole || clock.elapsed() < earlier.retryAtMs)) return earlier
    const { promise, resolve } = Promise.withResolvers<Result | undefined>()
    const step = (): void => {
      const result = this.#resultOf(request, sinceMs)
      if (result !== undefined && result !== earlier) resolve(result)
      else if (stopping.aborted || signal?.aborted === true) resolve(undefined)
      else if (!this.#running.has(request.cid) && this.#taken[lane] < SLOTS[lane])
        this.#running.set(request.cid, this.#run(request, lane, earlier !== undefined))
    }
    const cancel = clock.after(LONGEST_WAIT_MS, () => resolve(undefined))
    this.#waiting.add(step)
    try {
      step()
      return await promise
    } finally {
      cancel()
      this.#waiting.delete(step)
    }
  }

  /** Never rejects. */
  async #run({ cid, mode, reason }: CheckRequest, lane: Lane, hasFailed: boolean): Promise<void> {
    const { verify, keep, clock, stopping } = this.#parts
    const beganMs = clock.elapsed()
    this.#taken[lane]++
    const check = await (reason === 'removed' ? keep : verify)({ cid, mode }, stopping).catch((error: unknown) => ({
      isWhole: false,
      detail: errorMessage(error).slice(0, MAX_DETAIL_LENGTH)
    }))
    const endedAtMs = clock.elapsed()
    const pauseMs = PAUSE_FACTOR * (endedAtMs - beganMs)
    // The first failure is followed by a repair, whose result is checked at once.
    const retryAtMs = hasFailed || reason === 'removed' ? endedAtMs + FAILURE_PAUSE_MS + pauseMs : 0
    this.#results.set(cid, { ...check, mode, endedAtMs, retryAtMs })
    this.#running.delete(cid)
    const free = (): void => {
      this.#taken[lane]--
      this.#wake()
    }
    if (lane !== 'storing') return free()
    clock.after(pauseMs, free)
    this.#wake()
  }

  #wake(): void {
    for (const step of this.#waiting) step()
  }

  #resultOf(root: PinRoot, sinceMs: number): Result | undefined {
    const result = this.#results.get(root.cid)
    if (result === undefined || result.endedAtMs < sinceMs || !covers(result.mode, root)) return undefined
    this.#results.set(root.cid, result)
    return result
  }
}
