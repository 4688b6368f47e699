/**
 * The worker `fetching`, which runs on the leader. When an owner pins a CID without uploading it, the pin stays pending
 * until its size is known. This worker fetches and measures the content, and then marks the pin as pinned or failed.
 * The owners take turns.
 *
 * Only the pending pins are in the replicated state, so a new leader starts their attempts from the beginning.
 */

import { backoffMs, Deadline, errorMessage, LoopWorker, nextBeat, retry } from '@quorate/base'
import { ApiError, type CidString, formatDuration, type Pin } from '@quorate/client/api'
import { IpfsRequestError } from '@quorate/ipfs'
import type { OwnedContent, PendingClaims } from '@quorate/ports'
import { NoRoomError } from './room.ts'

const MAX_FETCHES = 16
const MAX_FETCHES_OF_OWNER = 4
/**
 * Maximum number of pins of one owner that are being fetched or are waiting for their copies. The owner's other pins
 * wait in this worker, so that they do not fill the queues of the holders.
 */
const MAX_UNCOPIED_OF_OWNER = 16
/** Number of an owner's pending pins that are read when the next one to fetch is chosen. */
const WINDOW = 256
/** How often the worker checks whether this server is the leader and whether a retry is due. */
const LOOK_MS = 250
/** Replaces `LOOK_MS` while no pin is pending. A new pending pin wakes the worker immediately. */
const IDLE_LOOK_MS = 1000
/** An attempt is aborted if no block arrives for this long, or for `pin_timeout` if that is shorter. */
const STALL_MS = 30_000
/** A pin fails when it has made no progress for this many times `pin_timeout`. */
const TIMEOUTS_TO_FAIL = 5
/**
 * A fetch that has run for this long may be interrupted to give its slot to a waiting owner. The blocks already fetched
 * stay on disk, so the next attempt does not download them again.
 */
const TURN_MS = 5 * 60_000
const FIRST_RETRY_MS = 1000
const LONGEST_RETRY_MS = 60_000
/**
 * Maximum time for which fetched blocks are protected from garbage collection while the holders copy them. After that,
 * the holders can still fetch them from the original source.
 */
const KEEP_MS = 3_600_000

export interface FetchWorkerComponents {
  readonly pending: PendingClaims
  readonly isLeader: () => boolean
  readonly contentOf: (owner: string) => Pick<OwnedContent, 'measure' | 'awaitCopy'>
  /** Returns the owner's pin of a CID if that pin is pending, and undefined otherwise. */
  readonly pendingPin: (owner: string, cid: CidString, signal: AbortSignal) => Promise<Pin | undefined>
}

/** The retry state of a pending pin. */
interface Attempts {
  readonly timestampMs: number
  readonly progress: { bytes: number }
  count: number
  /** When the next attempt is due. This time and `failAtMs` are on the clock of `performance.now()`. */
  nextAtMs: number
  failAtMs: number
}

interface Fetch {
  readonly pin: Pin
  readonly sinceMs: number
  readonly stopping: AbortController
}

class Queue {
  readonly fetches = new Map<CidString, Fetch>()
  /** The retry state by CID. It contains only pins that were among the `WINDOW` pins read last. */
  readonly attempts = new Map<CidString, Attempts>()
  /** Number of pins that are being fetched or are waiting for their copies. */
  uncopied = 0
  /** The owner's pending pins are not read again before this time, because none of them was due. */
  idleUntilMs = 0
  /** The sequence number of the owner's latest fetch, counted over all owners. A lower number means a longer wait. */
  turn = 0
}

const INTERRUPTED = new Error('the fetch was interrupted')

export class FetchWorker extends LoopWorker {
  readonly #parts: FetchWorkerComponents
  readonly #pinTimeoutMs: number
  readonly #queues = new Map<string, Queue>()
  #turns = 0
  #woken = new AbortController()

  constructor(components: FetchWorkerComponents, init: { readonly pinTimeoutMs: number }) {
    super('fetching')
    this.#parts = components
    this.#pinTimeoutMs = init.pinTimeoutMs || Number.POSITIVE_INFINITY
  }

  protected async run(signal: AbortSignal): Promise<void> {
    const stopListening = this.#parts.pending.onChange((owner, cid) => this.#onChange(owner, cid))
    signal.addEventListener('abort', () => this.#woken.abort())
    while (!signal.aborted) {
      this.#woken = new AbortController()
      if (this.#parts.isLeader()) await this.#startFetches(signal).catch((error) => this.activity.noteError(error))
      else {
        for (const { stopping } of this.#fetches()) stopping.abort(INTERRUPTED)
        this.#forgetExcept(new Set())
        this.activity.wait('standby', 'the leader fetches the pins of owners')
      }
      const isIdle = this.#queues.size === 0 && [...this.#parts.pending.owners()].length === 0
      await nextBeat(isIdle ? IDLE_LOOK_MS : LOOK_MS, this.#woken.signal)
    }
    stopListening()
  }

  #fetches(): Fetch[] {
    return [...this.#queues.values()].flatMap(({ fetches }) => [...fetches.values()])
  }

  #forgetExcept(owners: ReadonlySet<string>): void {
    for (const [owner, { uncopied }] of this.#queues)
      if (uncopied === 0 && !owners.has(owner)) this.#queues.delete(owner)
  }

  #onChange(owner: string, cid: CidString): void {
    const queue = this.#queues.get(owner)
    this.#wake(queue)
    const fetch = queue?.fetches.get(cid)
    if (fetch === undefined) return
    this.tasks.run(async (signal) => {
      const pin = await this.#parts.pendingPin(owner, cid, signal).catch(() => undefined)
      if (pin?.timestampMs !== fetch.pin.timestampMs) fetch.stopping.abort(INTERRUPTED)
    })
  }

  #wake(queue: Queue | undefined): void {
    if (queue !== undefined) queue.idleUntilMs = 0
    this.#woken.abort()
  }

  /**
   * Starts one fetch for each eligible owner while slots are free. Owners with fewer running fetches come first, and
   * among those, the owner that has waited longest.
   */
  async #startFetches(signal: AbortSignal): Promise<void> {
    const owners = new Set(this.#parts.pending.owners())
    this.#forgetExcept(owners)
    for (const owner of owners) if (!this.#queues.has(owner)) this.#queues.set(owner, new Queue())
    const nowMs = performance.now()
    const due = [...this.#queues]
      .filter(([owner, { idleUntilMs }]) => owners.has(owner) && idleUntilMs <= nowMs)
      .filter(([, { fetches, uncopied }]) => fetches.size < MAX_FETCHES_OF_OWNER && uncopied < MAX_UNCOPIED_OF_OWNER)
      .sort(([, a], [, b]) => a.fetches.size - b.fetches.size || a.turn - b.turn)
    let places = MAX_FETCHES - this.#fetches().length
    for (const [owner, queue] of due) {
      if (places === 0 && queue.fetches.size > 0) break
      const pin = await this.#nextOf(owner, queue, signal)
      if (pin === undefined) continue
      if (places === 0) return this.#makePlace()
      places--
      queue.turn = ++this.#turns
      this.tasks.run((stopped) => this.#work(owner, queue, pin, stopped))
      this.#woken.abort()
    }
    const { state } = this.status()
    if (places < MAX_FETCHES && state !== 'working') this.activity.begin('pins measured')
    else if (places === MAX_FETCHES && state === 'working') this.activity.finish()
    else if (state === 'standby') this.activity.wait('idle', '')
  }

  /**
   * Frees a slot for an owner that has no running fetch. If an owner has several fetches, its newest is interrupted.
   * Otherwise the oldest fetch is interrupted, provided that it has run for `TURN_MS`.
   */
  #makePlace(): void {
    const all = this.#fetches()
    if (all.some(({ stopping }) => stopping.signal.aborted)) return
    const most = [...this.#queues.values()].reduce((a, b) => (b.fetches.size > a.fetches.size ? b : a))
    const oldest = all.reduce((a, b) => (b.sinceMs < a.sinceMs ? b : a))
    if (most.fetches.size > 1) [...most.fetches.values()].at(-1)!.stopping.abort(INTERRUPTED)
    else if (performance.now() - oldest.sinceMs >= TURN_MS) oldest.stopping.abort(INTERRUPTED)
  }

  /** Chooses the owner's next pin to fetch: among the pins that are due, the one with the fewest attempts. */
  async #nextOf(owner: string, queue: Queue, signal: AbortSignal): Promise<Pin | undefined> {
    // Do both before reading the pins. A change during the read then resets the idle time instead of being lost, and a
    // fetch that finishes during the read is not started again.
    queue.idleUntilMs = performance.now() + FIRST_RETRY_MS
    const running = new Set(queue.fetches.keys())
    const pins = await this.#parts.pending.of(owner, WINDOW, { signal })
    const times = new Map(pins.map(({ cid, timestampMs }) => [cid, timestampMs]))
    for (const [cid, { timestampMs }] of queue.attempts) if (times.get(cid) !== timestampMs) queue.attempts.delete(cid)
    const nowMs = performance.now()
    const countOf = ({ cid }: Pin): number => queue.attempts.get(cid)?.count ?? 0
    const [next] = pins
      .filter(({ cid }) => !running.has(cid) && (queue.attempts.get(cid)?.nextAtMs ?? 0) <= nowMs)
      .sort((a, b) => countOf(a) - countOf(b) || a.timestampMs - b.timestampMs)
    if (next !== undefined) queue.idleUntilMs = 0
    return next
  }

  async #work(owner: string, queue: Queue, pin: Pin, stopped: AbortSignal): Promise<void> {
    const stopping = new AbortController()
    queue.fetches.set(pin.cid, { pin, stopping, sinceMs: performance.now() })
    queue.uncopied++
    try {
      using held = await this.#attempt(owner, queue, pin, AbortSignal.any([stopped, stopping.signal]))
      queue.fetches.delete(pin.cid)
      this.#wake(queue)
      if (held !== undefined) await this.#awaitCopy(owner, pin.cid, stopped)
    } finally {
      queue.uncopied--
      this.#wake(queue)
    }
  }

  /**
   * Makes one attempt to fetch and measure a pin. Never rejects.
   *
   * @returns a hold on the fetched blocks if the pin was measured, and undefined otherwise
   */
  async #attempt(owner: string, queue: Queue, pin: Pin, signal: AbortSignal): Promise<Disposable | undefined> {
    const { pending, contentOf } = this.#parts
    const { cid, mode, origins, timestampMs } = pin
    const failAfterMs = TIMEOUTS_TO_FAIL * this.#pinTimeoutMs
    const first = {
      timestampMs,
      progress: { bytes: 0 },
      count: 0,
      nextAtMs: 0,
      failAtMs: performance.now() + failAfterMs
    }
    const attempts = queue.attempts.get(cid) ?? first
    queue.attempts.set(cid, attempts)
    const { progress } = attempts
    const bytesBefore = progress.bytes
    const call = { signal, origins, progress, stallMs: Math.min(STALL_MS, this.#pinTimeoutMs) }
    // Use the worker's signal and not the attempt's. Committing the result ends the pending pin, which aborts the
    // attempt's signal.
    const settle = (result: Parameters<PendingClaims['settle']>[2]): Promise<void> =>
      pending.settle(owner, pin, result, { signal: this.tasks.signal })
    try {
      const replaces = await pending.replacedBy(owner, cid)
      const claim = (bytes: number, sharedBytes: number) => settle({ bytes, sharedBytes })
      const held = await contentOf(owner).measure({ cid, mode }, claim, { ...call, replaces, base: pin.pinUpdate })
      this.activity.advance()
      return held
    } catch (error) {
      if (progress.bytes > bytesBefore) attempts.failAtMs = performance.now() + failAfterMs
      const isLate = performance.now() >= attempts.failAtMs
      const reason = signal.aborted ? undefined : failureOf(error, isLate ? failAfterMs : undefined)
      if (reason !== undefined) await settle({ error: reason }).catch((cause) => this.activity.noteError(cause))
      else if (!signal.aborted && !(error instanceof ApiError)) this.activity.noteError(error)
      return undefined
    } finally {
      attempts.nextAtMs = performance.now() + backoffMs(FIRST_RETRY_MS, LONGEST_RETRY_MS, attempts.count++)
    }
  }

  /**
   * Waits until the holders have copied the content. It continues even if this server loses leadership, because this
   * server may have the only copy.
   */
  async #awaitCopy(owner: string, cid: CidString, stopped: AbortSignal): Promise<void> {
    using deadline = new Deadline(KEEP_MS, stopped)
    const { signal } = deadline
    const pauses = { firstPauseMs: FIRST_RETRY_MS, longestPauseMs: LONGEST_RETRY_MS, signal }
    // Errors are not reported, because the pin's status already shows why no holder has the content.
    await retry(() => this.#parts.contentOf(owner).awaitCopy(cid, { signal }), pauses).catch(() => undefined)
  }
}

/**
 * Decides whether an error makes a pending pin fail permanently.
 *
 * @param waitedMs - how long the pin has made no progress. It is given only once that time has exceeded the limit
 * @returns the reason for the failure, or undefined if the pin should be retried. Errors that are the cluster's own
 *   fault are always retried
 */
function failureOf(error: unknown, waitedMs: number | undefined): string | undefined {
  if (error instanceof NoRoomError) return error.isShared ? undefined : error.message
  if (error instanceof IpfsRequestError && /^(?:unsupported|corrupt|bad-request|denied)$/.test(error.code))
    return error.message
  if (error instanceof ApiError && error.code === 'too-large') return error.message
  const isMissing =
    error instanceof IpfsRequestError
      ? error.code !== 'no-space'
      : error instanceof ApiError && error.code === 'ipfs-timeout'
  if (!isMissing || waitedMs === undefined) return undefined
  return `the content was not found within ${formatDuration(waitedMs)}: ${errorMessage(error)}`
}
