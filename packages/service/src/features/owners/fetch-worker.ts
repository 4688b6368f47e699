/**
 * Fetches and measures the pins that owners have made by CID, while this server leads, and makes each one pinned or failed. The owners take turns.
 * Only the pending pins are durable, so a new leader begins their attempts again.
 */

import { Backoff, backoffMs, Deadline, errorMessage, LoopWorker, pause } from '@quorate/base'
import { ApiError, type CidString, formatDuration, type Pin } from '@quorate/client/api'
import { IpfsRequestError } from '@quorate/ipfs'
import type { OwnedContent, PendingClaims } from '@quorate/ports'
import { NoRoomError } from './room.ts'

const MAX_FETCHES = 16
const MAX_FETCHES_OF_OWNER = 4
/** An owner has no more pins than this between the start of their fetch and their copies. So its queue waits here, and not at the holders. */
const MAX_UNCOPIED_OF_OWNER = 16
/** The pins of an owner among which the next one is chosen. */
const WINDOW = 256
/** How often the role and the times of further attempts are checked. */
const LOOK_MS = 250
/** An attempt ends after this time without a block, or after `pin_timeout` if that is shorter. */
const STALL_MS = 30_000
/** A pin fails when it has made no progress for this many `pin_timeout`. */
const TIMEOUTS_TO_FAIL = 5
/** A longer fetch gives its place to an owner that waits. Its blocks stay on the disk, so the next attempt continues it. */
const TURN_MS = 5 * 60_000
const FIRST_RETRY_MS = 1000
const LONGEST_RETRY_MS = 60_000
/** The longest time for which the blocks are kept for a holder. The holders can also fetch them from where this peer did. */
const KEEP_MS = 3_600_000

export interface FetchWorkerComponents {
  readonly pending: PendingClaims
  readonly isLeader: () => boolean
  readonly contentOf: (owner: string) => Pick<OwnedContent, 'measure' | 'awaitCopy'>
  /** The owner's pin of a CID, if it is pending. */
  readonly pendingPin: (owner: string, cid: CidString, signal: AbortSignal) => Promise<Pin | undefined>
}

/** A pin that was tried before. */
interface Attempts {
  readonly timestampMs: number
  readonly progress: { bytes: number }
  count: number
  /** Both by `performance.now()`. */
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
  /** Has only pins of the window. */
  readonly attempts = new Map<CidString, Attempts>()
  /** Fetches, and pins that wait for their copies. */
  uncopied = 0
  /** Its pins are not read before this time, because none of them is due. */
  idleUntilMs = 0
  /** The number of its last fetch among those of all owners. */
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
      await pause(LOOK_MS, this.#woken.signal, { ref: false })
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

  /** Begins one fetch for each owner that may have one, while there are places. The owner that has waited longest comes first. */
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

  /** For an owner without a fetch. Stops the newest fetch of an owner that has several, or else one whose turn is over. */
  #makePlace(): void {
    const all = this.#fetches()
    if (all.some(({ stopping }) => stopping.signal.aborted)) return
    const most = [...this.#queues.values()].reduce((a, b) => (b.fetches.size > a.fetches.size ? b : a))
    const oldest = all.reduce((a, b) => (b.sinceMs < a.sinceMs ? b : a))
    if (most.fetches.size > 1) [...most.fetches.values()].at(-1)!.stopping.abort(INTERRUPTED)
    else if (performance.now() - oldest.sinceMs >= TURN_MS) oldest.stopping.abort(INTERRUPTED)
  }

  /** The pin with the fewest attempts among those that are due. */
  async #nextOf(owner: string, queue: Queue, signal: AbortSignal): Promise<Pin | undefined> {
    // Before the read, so that a change during it is not lost. A fetch that ends during it must not begin again.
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

  /** Never rejects. @returns what keeps the blocks, if the pin was measured */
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
    // The commit ends the pending pin, which aborts the signal.
    const settle = (result: Parameters<PendingClaims['settle']>[2]): Promise<void> =>
      pending.settle(owner, pin, result, { signal: this.tasks.signal })
    try {
      const replaces = await pending.replacedBy(owner, cid)
      const claim = (bytes: number, sharedBytes: number) => settle({ bytes, sharedBytes })
      const held = await contentOf(owner).measure({ cid, mode }, claim, { ...call, replaces })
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

  /** Goes on when this server stops leading, because it may have the only copy. */
  async #awaitCopy(owner: string, cid: CidString, stopped: AbortSignal): Promise<void> {
    using deadline = new Deadline(KEEP_MS, stopped)
    const backoff = new Backoff(FIRST_RETRY_MS, LONGEST_RETRY_MS)
    do {
      try {
        return await this.#parts.contentOf(owner).awaitCopy(cid, { signal: deadline.signal })
      } catch {
        // The status of the pin tells why no holder has it.
      }
    } while (await backoff.wait(deadline.signal))
  }
}

/**
 * Why the pin fails. Undefined if it is tried again, as after every error that is the fault of the cluster.
 *
 * @param waitedMs - defined if the pin has made no progress for too long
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
