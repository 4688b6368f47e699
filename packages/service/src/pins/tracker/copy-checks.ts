/**
 * Verifies this peer's copy of a pin by reading its blocks and comparing them with their hashes. A check is requested
 * when another peer is about to remove its own copy, or when the same content is added again (decision 0062). Used by
 * `tracker.ts`.
 *
 * A check can take hours, so it runs independently of any one request. Requesters poll until there is a result, and all
 * requesters of a CID share one check. Each request states the maximum age of a result that it accepts (`withinMs`).
 *
 * The number of concurrent checks is limited, and there is no queue for further checks. A check starts only if a
 * request for it is waiting at a moment when the limit allows another check.
 */

import { type AbortOptions, BoundedMap, errorMessage } from '@quorate/base'
import type { PinCheck, PinRoot } from '@quorate/ipfs'
import type { CheckAnswer, CheckRequest } from '../../cluster/rpc/methods.ts'
import type { TrackerClock } from '../../node/clock.ts'
import { covers } from './decide.ts'

/** Longest time that a request waits for a result. After that, the requester has to ask again. */
const LONGEST_WAIT_MS = 2000
/**
 * Maximum number of concurrent checks for each kind of request. `move` is for a peer that wants to remove its own copy.
 * `upload` is for content that is added again, and has a separate limit because a user is waiting. `storing` is for the
 * requests of all storing members together.
 */
const SLOTS = { move: 4, upload: 4, storing: 1 } as const
/**
 * Limits the time spent on checks, by pausing for this multiple of a check's duration. The pause applies in two cases:
 * - After a check that a storing member has requested, no other check for a storing member starts during the pause.
 * - After a copy has failed two checks in a row, it is not read again during the pause and a further
 *   `FAILURE_PAUSE_MS`.
 */
const PAUSE_FACTOR = 4
const FAILURE_PAUSE_MS = 10_000
const MAX_RESULTS = 20_000
export const MAX_DETAIL_LENGTH = 500

type Lane = keyof typeof SLOTS
/** `key` identifies the check and its result. It is the CID, or the lineage of a tree. */
type Keyed = CheckRequest & { readonly key: string; readonly lineage: string | undefined }

interface Result extends PinCheck, Pick<PinRoot, 'mode'> {
  /** When the check finished, on the monotonic clock (`clock.elapsed()`). */
  readonly endedAtMs: number
  /**
   * For a failed check, the earliest time at which the copy may be checked again. Until then, requests get this result
   * as their answer.
   */
  readonly retryAtMs: number
}

export interface CopyChecksComponents {
  /**
   * Returns the answer for a copy that cannot be checked, because it is not allocated to this peer or not pinned yet.
   * Returns undefined if the copy is pinned, so that only its blocks remain to be verified.
   */
  readonly unsettled: (request: CheckRequest, options: AbortOptions) => Promise<CheckAnswer | undefined>
  /**
   * Returns the lineage whose check answers a request about a tree of files. All versions of a tree share one check,
   * because a busy tree would otherwise have a new root before any check has finished. The blocks that later versions
   * add are verified when they arrive.
   */
  readonly lineageOf?: (request: CheckRequest, options: AbortOptions) => Promise<string | undefined>
  /** Verifies the copy of a pin, or the newest version of `lineage`, and queues a repair if the copy is damaged. */
  readonly verify: (root: PinRoot, signal: AbortSignal, lineage?: string) => Promise<PinCheck>
  /** Fetches and verifies the content of a removed pin, so that this peer retains it in place of another peer. */
  readonly keep: (root: PinRoot, signal: AbortSignal) => Promise<PinCheck>
  /**
   * Whether the IPFS node can report that it fetched or read every block of a pin while pinning it. Such a report
   * counts as a successful check. If this is false, `CopyChecks.fetched` is never called.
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

  /**
   * Call this when the IPFS node has fetched or read every block of a pin while pinning it. That proves the copy
   * intact, so it is recorded as a successful check.
   */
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
    const lineage = reason === 'move' || reason === 'peek' ? await this.#parts.lineageOf?.(request, options) : undefined
    const keyed = { ...request, reason, lineage, key: lineage ?? request.cid }
    const result = mayRead ? await this.#awaitResult(keyed, sinceMs, lane, options) : this.#resultOf(keyed, sinceMs)
    if (result === undefined) return { state: mayRead ? 'checking' : 'unread', detail: '' }
    // Check again that the pin is allocated to this peer, because it may have moved to other peers during the check.
    // Otherwise two peers could each confirm an intact copy to the other, and then both remove their copies.
    return (await state()) ?? { state: result.isWhole ? 'intact' : 'failed', detail: result.detail }
  }

  /** Waits for the running checks to finish. Call it after the `stopping` signal has been aborted. */
  async stop(): Promise<void> {
    await Promise.all(this.#running.values())
  }

  async #awaitResult(
    request: Keyed,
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
      else if (!this.#running.has(request.key) && this.#taken[lane] < SLOTS[lane])
        this.#running.set(request.key, this.#run(request, lane, earlier !== undefined))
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
  async #run({ cid, mode, reason, key, lineage }: Keyed, lane: Lane, hasFailed: boolean): Promise<void> {
    const { verify, keep, clock, stopping } = this.#parts
    const beganMs = clock.elapsed()
    this.#taken[lane]++
    const checking = reason === 'removed' ? keep({ cid, mode }, stopping) : verify({ cid, mode }, stopping, lineage)
    const check = await checking.catch((error: unknown) => ({
      isWhole: false,
      detail: errorMessage(error).slice(0, MAX_DETAIL_LENGTH)
    }))
    const endedAtMs = clock.elapsed()
    const pauseMs = PAUSE_FACTOR * (endedAtMs - beganMs)
    // A failed result normally delays the next check. The first failure of a pinned copy does not, because it triggers
    // a repair, after which another check may succeed.
    const retryAtMs = hasFailed || reason === 'removed' ? endedAtMs + FAILURE_PAUSE_MS + pauseMs : 0
    this.#results.set(key, { ...check, mode, endedAtMs, retryAtMs })
    this.#running.delete(key)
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

  #resultOf(root: Keyed, sinceMs: number): Result | undefined {
    const result = this.#results.get(root.key)
    if (result === undefined || result.endedAtMs < sinceMs || !covers(result.mode, root)) return undefined
    this.#results.set(root.key, result)
    return result
  }
}
