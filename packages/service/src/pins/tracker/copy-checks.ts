/**
 * Verifies this peer's copy of a pin by reading its blocks and comparing them with their hashes. A check is requested
 * when another peer is about to remove its own copy, or when the same content is added again (decision 0062). Used by
 * `tracker.ts`.
 *
 * A check can take hours, so it runs independently of any one request. Requesters poll until there is a result, and all
 * requesters of a CID share one check. Each request states a maximum age (`withinMs`), and older results are not used
 * for it. Checks are not queued: a check starts only while a request is waiting and a slot is free.
 */

import type { AbortOptions } from '@quorate/base'
import { BoundedMap, errorMessage } from '@quorate/base'
import type { PinCheck, PinRoot } from '@quorate/ipfs'
import type { CheckAnswer, CheckRequest } from '../../cluster/rpc/methods.ts'
import type { TrackerClock } from '../../node/clock.ts'
import { covers } from './decide.ts'

/** Longest time that a request waits for a result. After that, the requester has to ask again. */
const LONGEST_WAIT_MS = 2000
/**
 * Maximum number of concurrent checks for each kind of request. Uploads have their own slots, because a user is waiting
 * for them. All storing members share one slot.
 */
const SLOTS = { move: 4, upload: 4, storing: 1 } as const
/**
 * Limits the rate of checks. After a check for a storing member, the slot stays blocked for this multiple of the
 * check's duration. A copy that fails repeatedly is not read again for the same time, plus `FAILURE_PAUSE_MS`.
 */
const PAUSE_FACTOR = 4
const FAILURE_PAUSE_MS = 10_000
const MAX_RESULTS = 20_000
export const MAX_DETAIL_LENGTH = 500

type Lane = keyof typeof SLOTS

interface Result extends PinCheck, Pick<PinRoot, 'mode'> {
  /** When the check finished, on the monotonic clock (`clock.elapsed()`). */
  readonly endedAtMs: number
  /** Until this time, a request that finds this failed result gets it as the answer, and does not start a new check. */
  readonly retryAtMs: number
}

export interface CopyChecksComponents {
  /**
   * Returns the answer for a copy that cannot be checked, because it is not allocated to this peer or not pinned yet.
   * Returns undefined if the copy is pinned, so that only its blocks remain to be verified.
   */
  readonly unsettled: (root: PinRoot, options: AbortOptions) => Promise<CheckAnswer | undefined>
  /** Verifies the copy of a pin, and queues a repair if the copy is damaged. */
  readonly verify: (root: PinRoot, signal: AbortSignal) => Promise<PinCheck>
  /** Fetches and verifies the content of a removed pin, so that this peer retains it in place of another peer. */
  readonly keep: (root: PinRoot, signal: AbortSignal) => Promise<PinCheck>
  /**
   * Whether the IPFS node reports that a pin has fetched or read every block. If not, `CopyChecks.fetched` is never
   * called.
   */
  readonly knowsFetches: boolean
  readonly clock: TrackerClock
  readonly stopping: AbortSignal
}

export class CopyChecks {
  readonly #parts: CopyChecksComponents
  readonly #running = new Map<string, Promise<void>>()
  /** The latest result for each CID, least recently used first. */
  readonly #results = new BoundedMap<string, Result>(MAX_RESULTS)
  readonly #taken: Record<Lane, number> = { move: 0, upload: 0, storing: 0 }
  readonly #waiting = new Set<() => void>()

  constructor(components: CopyChecksComponents) {
    this.#parts = components
  }

  /** Records a successful check for a pin that has just fetched or read every one of its blocks. */
  fetched({ cid, mode }: PinRoot): void {
    this.#results.set(cid, { isWhole: true, detail: '', mode, endedAtMs: this.#parts.clock.elapsed(), retryAtMs: 0 })
  }

  /**
   * Answers a request to check a copy. Starts a check if necessary, and waits up to `LONGEST_WAIT_MS` for its result.
   *
   * @param isStoring - true if the request comes from a storing member
   */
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
    // Check the allocation again, because the pin may have moved away during the check. Otherwise two peers could both
    // remove their copies, each relying on the other's answer.
    return (await state()) ?? { state: result.isWhole ? 'intact' : 'failed', detail: result.detail }
  }

  /** Waits for the running checks to finish. Call it after the `stopping` signal has been aborted. */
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

  /** Runs one check and stores its result. Never rejects. */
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
    // The first failure triggers a repair, so the copy may be checked again without a delay.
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
