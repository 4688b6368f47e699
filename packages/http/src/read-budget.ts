/**
 * Limits the memory and the processor time that requests for content use, across all listeners. The limits are needed
 * because anybody with read access can request a maliciously constructed DAG, or never read the response.
 *
 * Each request reports its memory and its work to its own `ReadShare`. When memory exceeds the budget, some requests
 * are *dropped*, which means aborted. The first to be dropped are those that use much memory while their callers do not
 * read.
 *
 * Work is measured in bytes, and adds to a request's *debt*. Each byte of the response that is sent pays off one byte
 * of debt. A request with a large debt is *costly*. Its work waits in a low-priority queue, the *slow lane*.
 *
 * @see docs/decisions/0065-one-budget-for-readers.md
 */

import type { ServerResponse } from 'node:http'
import { limitGarbage, Semaphore, threadTurns } from '@quorate/base'
import { ApiError } from '@quorate/client/api'
import { type Allowance, mapBlockBuffers } from '@quorate/ipfs/dag'
import { shareOf } from './request-budget.ts'
import { SlowLane } from './slow-lane.ts'

const MIB = 1024 * 1024
const DEFAULT_BYTES = 80 * MIB
/**
 * When the memory budget is exceeded, requests are aborted until only this fraction of the budget is in use. Without
 * this headroom, the very next block would exceed the budget again, and all requests would have to be ranked again.
 */
const KEPT_PART = 7 / 8
/**
 * When requests must be aborted to free memory, a request that uses at most this much is among the last to be chosen.
 * It loses this protection if its caller has read nothing for `STALLED_MS`, or if it is part of a crowd that competes
 * with a larger request for other content. One block of the usual size fits in this amount.
 */
const SMALL_BYTES = 300 * 1024
/**
 * When requests must be aborted to free memory, a request that has already sent more than this is among the last to be
 * chosen. The kernel's buffers cannot absorb this much, so its caller must really be reading. The request loses this
 * protection if its caller has read nothing for `STALLED_MS`.
 */
const PROVEN_BYTES = 8 * MIB
const STALLED_MS = 2000
/**
 * A response is *keeping up* if it has waited less than this for its caller to read. When memory runs out, the budget
 * avoids aborting such a response. If the request that asks for more memory is large and has sent nothing yet, that
 * request is refused instead.
 */
const GRACE_MS = 50
/**
 * The requests for one root CID form a *crowd* if together they use more than this fraction of the budget. When memory
 * runs out, the requests that waste the most memory are aborted first. The waste of each request in a crowd is
 * multiplied by `CROWD_FACTOR`, so that a flood of requests for one root does not push out the requests for other
 * content.
 */
const CROWD_PART = 1 / 4
const CROWD_FACTOR = 10
const SWEEP_INTERVAL_MS = 1000

/**
 * A request is *costly*, and runs at a low priority, if its work exceeds the bytes that it has sent by more than this.
 * While memory or processor time is scarce (`isShort`), the threshold is a quarter of this value.
 */
const COSTLY_DEBT = 256 * 1024
/**
 * Maximum work that a request may do without sending any byte of its response. Work is measured in bytes. This amount
 * corresponds to reading 65,536 small blocks, or to decoding 64 MiB of links.
 */
const MAX_SILENT_WORK = 256 * MIB
const MAX_COSTLY_REQUESTS = 256
/**
 * The processor is considered overloaded if more than this many pieces of work are waiting in the low-priority queue.
 */
const BUSY_PIECES = 64
/**
 * While the low-priority queue is congested, a request with work in that queue is refused if its response has not begun
 * within this time.
 */
const MAX_COSTLY_WAIT_MS = 3000
/**
 * Upper limit of the penalty by which a request's work is moved back in the low-priority queue. The penalty is 1 ms for
 * each KiB of the request's `debt`, which is its work minus the bytes that it has sent. For example, with 1 MiB of
 * debt, other work may run first even if it arrives up to about a second later.
 */
const MAX_DELAY_MS = 4000
/**
 * While memory or processor time is scarce (`isShort`), new requests start slowly. This many may start each time that
 * all running requests have had a turn on the event loop.
 */
const NEW_PER_ROUND = 4
/**
 * If more than this many requests are using memory, V8's garbage collector is triggered early, even if the budget still
 * has plenty of room.
 */
const MANY_SHARES = 128

/** The channel on which a response is sent: a socket, or an HTTP/2 stream. */
export interface AnswerChannel {
  readonly bytesWritten: number
  readonly writableLength: number
  destroy(): unknown
  resetAndDestroy?(): unknown
}

export class ReadBudget {
  /** Memory limit for all requests together. */
  maxBytes: number
  /**
   * The shares (one for each request or connection) that currently use memory. `usedBytes` is the sum of their
   * `heldBytes`.
   */
  readonly #shares = new Set<ReadShare>()
  /** For each request that has work waiting in the low-priority queue `#lane`, the number of waiting pieces of work. */
  readonly #costly = new Map<ReadShare, number>()
  readonly #lane = new SlowLane<ReadShare>()
  readonly #entrance = new Semaphore(NEW_PER_ROUND)
  /**
   * The queues in which `enter` makes new requests wait, one for each root CID. A queue is stored as a promise that
   * resolves when its last request may start.
   */
  readonly #lines = new Map<string, Promise<void>>()
  #usedBytes = 0
  #sweeper: NodeJS.Timeout | undefined

  constructor(maxBytes = DEFAULT_BYTES) {
    this.maxBytes = maxBytes
  }

  get usedBytes(): number {
    return this.#usedBytes
  }

  get isShort(): boolean {
    return this.#usedBytes > this.maxBytes / 2 || this.#lane.length > BUSY_PIECES
  }

  /**
   * Creates the `ReadShare` that tracks the memory and work of one request. The share is closed when the response
   * closes.
   */
  open(response: ServerResponse): ReadShare {
    const isStream = response.req.httpVersionMajor === 2
    return new ReadShare(this, isStream ? (response as ServerResponse & AnswerChannel) : response.req.socket, response)
  }

  /**
   * Makes a new request wait before it reads its first block. Await this while `isShort` is true. The waiting request
   * uses no memory for blocks yet, and the running requests get time to send their blocks and free that memory.
   *
   * Requests for the same root CID start one after another, so a flood of requests for one root does not delay the
   * requests for other roots.
   */
  async enter({ root }: ReadShare, signal: AbortSignal): Promise<void> {
    const pass = async (): Promise<void> => {
      if (signal.aborted) return
      const release = await this.#entrance.acquire()
      await threadTurns.next()
      release()
    }
    const passed = this.#lines.get(root)?.then(pass) ?? pass()
    this.#lines.set(root, passed)
    await passed
    if (this.#lines.get(root) === passed) this.#lines.delete(root)
    signal.throwIfAborted()
  }

  /**
   * Records that the memory of one request (`share.heldBytes`) has changed by `bytes`. If the budget is then exceeded,
   * it aborts requests to free memory. Called by `ReadShare`.
   */
  change(share: ReadShare, bytes: number): void {
    this.#usedBytes += bytes
    if (share.heldBytes === 0) this.#shares.delete(share)
    else this.#shares.add(share)
    this.#sweeper ??= setTimeout(() => this.#sweep(), SWEEP_INTERVAL_MS).unref()
    if (bytes > 0 && this.#usedBytes > this.maxBytes) this.#makeRoom(share)
    mapBlockBuffers(this.#usedBytes > this.maxBytes / 4)
    if (bytes > 0 && (this.isShort || this.#shares.size > MANY_SHARES)) limitGarbage()
  }

  /**
   * Adds a piece of a request's work to the low-priority queue. Resolves when the work may run, or when the request has
   * ended.
   */
  async waitInLane(share: ReadShare): Promise<void> {
    const turn = this.#lane.next(share, delayOf(share))
    this.#costly.set(share, (this.#costly.get(share) ?? 0) + 1)
    if (this.#costly.size > MAX_COSTLY_REQUESTS)
      this.#costly
        .keys()
        .reduce((most, other) => (other.debt > most.debt ? other : most))
        .drop(TOO_MUCH_WORK)
    await turn
    const count = this.#costly.get(share) ?? 0
    if (count > 1) this.#costly.set(share, count - 1)
    else this.#costly.delete(share)
  }

  /** Removes the waiting work of a request that has ended from the low-priority queue. */
  leaveLane(share: ReadShare): void {
    if (this.#costly.delete(share)) this.#lane.release(share)
  }

  #makeRoom(asking: ReadShare): void {
    const nowMs = performance.now()
    const byRoot = new Map<string, number>()
    for (const { root, heldBytes } of this.#shares) byRoot.set(root, (byRoot.get(root) ?? 0) + heldBytes)
    const isCrowd = ({ root, heldBytes }: ReadShare): boolean =>
      byRoot.get(root)! - heldBytes > this.maxBytes * CROWD_PART
    // On a busy peer, the downloads of a crowd never stall. If their blocks are small, they would all be spared.
    const hasOutsider = this.#shares.values().some((share) => share.heldBytes > SMALL_BYTES && !isCrowd(share))
    const ranked = Array.from(this.#shares, (share) => {
      // A request that has done much more work than it has sent bytes (its `debt`) waits in the low-priority queue. It
      // therefore keeps its memory for a long time, even if its caller reads promptly. Add that delay to the time for
      // which the request has waited for its caller, so that it is dropped sooner.
      const waitedMs = share.waitedMs(nowMs) + (share.debt > COSTLY_DEBT ? delayOf(share) : 0)
      const isSmall = share.heldBytes <= SMALL_BYTES && !(hasOutsider && isCrowd(share))
      const isSpared = share.isRequest && waitedMs < STALLED_MS && (isSmall || share.sentBytes > PROVEN_BYTES)
      const waste = share.heldBytes * (waitedMs + GRACE_MS) * (isCrowd(share) ? CROWD_FACTOR : 1)
      return { share, waitedMs, isSpared, waste }
    }).sort((a, b) => Number(a.isSpared) - Number(b.isSpared) || b.waste - a.waste)
    const reason = `its memory for readers is in use (cluster.read_memory is ${this.maxBytes} bytes)`
    // If the request that asks for memory exceeds the whole budget by itself, abort it first. Otherwise other requests
    // would be aborted for it in vain.
    if (asking.heldBytes > this.maxBytes) asking.drop(reason)
    const mayRefuse = !asking.hasBegun && asking.heldBytes > SMALL_BYTES
    for (const { share, waitedMs, isSpared } of ranked) {
      const isKeepingUp = share.hasBegun && (isSpared || (waitedMs < GRACE_MS && (isCrowd(asking) || !isCrowd(share))))
      if (isKeepingUp && mayRefuse && this.#usedBytes > this.maxBytes) asking.drop(reason)
      if (this.#usedBytes <= this.maxBytes * (isKeepingUp || isSpared ? 1 : KEPT_PART)) return
      share.drop(reason)
    }
  }

  #sweep(): void {
    const nowMs = performance.now()
    for (const share of this.#shares) share.waitedMs(nowMs)
    for (const share of this.#costly.keys())
      if (this.#lane.isBusy && !share.hasBegun && nowMs - share.workBeganMs! > MAX_COSTLY_WAIT_MS)
        share.drop(TOO_MUCH_WORK)
    this.#sweeper = this.#shares.size > 0 ? this.#sweeper?.refresh() : undefined
  }
}

const delayOf = ({ debt }: ReadShare): number => Math.min(debt / 1024, MAX_DELAY_MS)

const TOO_MUCH_WORK = 'it has too many requests that need much work'

/**
 * Tracks the memory and work of one request. A connection also gets a share for buffered data that belongs to no
 * running request, such as pipelined requests that are not parsed yet.
 */
export class ReadShare implements Allowance {
  /**
   * Aborts with the error `rate-limited` when the budget ends this request (`drop`). The code that opened the share may
   * also abort the controller for other reasons.
   */
  readonly controller = new AbortController()
  readonly #budget: ReadBudget
  readonly #socket: AnswerChannel
  readonly #response: ServerResponse | undefined
  /**
   * How many bytes had been written to the connection when this share was first used. Undefined until then. A response
   * that is served from a cache never uses its share.
   */
  #sentBefore: number | undefined
  readonly #waiting: (() => void)[] = []
  #keptBytes = 0
  #blockBytes = 0
  #silentWork = 0
  #isClosed = false
  #progressMs = 0
  #observedMs = 0
  /** The root of the content that the request reads. The code that opened the share sets it. */
  root = ''
  /**
   * The memory that is charged to the budget. It is the larger of two amounts: the memory that the request has reported
   * through `hold` (`#keptBytes`), and the size of the last block that it has read (`#blockBytes`). The two are not
   * added, because the reported memory usually includes that block.
   */
  heldBytes = 0
  /** Number of response bytes that have been handed to the operating system. */
  sentBytes = 0
  /**
   * The work that this request has done, measured in bytes, minus the response bytes that it has sent since. It is
   * never negative.
   */
  debt = 0
  workBeganMs: number | undefined

  constructor(budget: ReadBudget, socket: AnswerChannel, response?: ServerResponse) {
    this.#budget = budget
    this.#socket = socket
    this.#response = response
  }

  /**
   * Starts tracking the connection when the share is first used.
   *
   * @returns the number of bytes that had already been written to the connection
   */
  #start(): number {
    this.#sentBefore = this.#socket.bytesWritten
    this.#progressMs = this.#observedMs = performance.now()
    if (this.#response?.closed === true) this.close()
    else this.#response?.once('close', () => this.close())
    return this.#sentBefore
  }

  get isShort(): boolean {
    return this.#budget.isShort
  }

  get isRequest(): boolean {
    return this.#response !== undefined
  }

  /** Whether the response headers have been sent, so that it is too late for an error response. */
  get hasBegun(): boolean {
    return this.#response?.headersSent ?? true
  }

  hold(bytes: number): void {
    if (this.#sentBefore === undefined) this.#start()
    this.#keptBytes += bytes
    const heldBytes = this.#isClosed ? 0 : Math.max(this.#keptBytes, this.#blockBytes)
    const change = heldBytes - this.heldBytes
    this.heldBytes = heldBytes
    if (change !== 0) this.#budget.change(this, change)
  }

  advance(): void {
    this.#silentWork = 0
  }

  async turn(work: number, blockBytes = 0): Promise<void> {
    const nowMs = performance.now()
    this.waitedMs(nowMs)
    this.workBeganMs ??= nowMs
    this.debt += work
    this.#silentWork += work
    if (this.#silentWork > MAX_SILENT_WORK)
      this.drop('the request has read too many blocks that add nothing to its answer')
    this.hold(blockBytes)
    const isCostly = this.debt > (this.isShort ? COSTLY_DEBT / 4 : COSTLY_DEBT)
    if (!this.#isClosed) await (isCostly ? this.#budget.waitInLane(this) : this.#nextTurn())
    const passing = this.#isClosed ? undefined : this.#response && shareOf(this.#response.req)?.letOthersPass()
    if (passing !== undefined) await passing
    this.waitedMs(performance.now())
    if (blockBytes > 0) this.#blockBytes = blockBytes
    this.hold(-blockBytes)
    this.controller.signal.throwIfAborted()
    if (this.#isClosed) throw new DOMException('the answer has ended', 'AbortError')
  }

  /**
   * Waits for this request's next turn on the event loop. It resolves early if the share is closed, so that the waiting
   * code releases its block without delay.
   */
  #nextTurn(): Promise<void> | undefined {
    if (threadTurns.tryNext()) return undefined
    return new Promise((resolve) => {
      this.#waiting.push(resolve)
      void threadTurns.next().then(() => this.#waiting.shift()?.())
    })
  }

  /**
   * Updates `sentBytes` and `debt` from the state of the connection.
   *
   * @returns how long the response has been waiting for the caller to read it. Time that the request has spent in this
   *   peer's own queues is not included
   */
  waitedMs(nowMs: number): number {
    const { bytesWritten, writableLength } = this.#socket
    const newBytes = bytesWritten - writableLength - (this.#sentBefore ?? this.#start()) - this.sentBytes
    if (newBytes > 0) {
      this.sentBytes += newBytes
      this.debt = Math.max(0, this.debt - newBytes)
      this.#silentWork = 0
      // The bytes were sent at some unknown time since the previous check. Assume the earliest possible time, because
      // the connection may have been blocked ever since.
      this.#progressMs = this.#observedMs
    }
    if (writableLength === 0) this.#progressMs = nowMs
    this.#observedMs = nowMs
    return nowMs - this.#progressMs
  }

  /** Aborts the request. The caller gets status 429, or a broken connection if the response has already begun. */
  drop(reason: string): void {
    if (this.#isClosed) return
    this.close()
    const message = `this peer cannot answer, because ${reason}. Try again later, or ask another peer`
    this.controller.abort(new ApiError('rate-limited', message, { retryAfterMs: STALLED_MS }))
    if (this.hasBegun) breakOff(this.#socket)
  }

  close(): void {
    this.#isClosed = true
    this.hold(0)
    this.#budget.leaveLane(this)
    for (const resolve of this.#waiting.splice(0)) resolve()
  }
}

/**
 * Breaks a connection, with a TCP reset if possible. Unlike a normal close, a reset frees the kernel's buffers and
 * tells an HTTP/1.0 caller that the response is incomplete.
 */
export function breakOff(socket: AnswerChannel): void {
  try {
    if (socket.resetAndDestroy === undefined) socket.destroy()
    else socket.resetAndDestroy()
  } catch {
    // Only a plain TCP socket can be reset.
    socket.destroy()
  }
}

/** The read budget of this process. A single instance is enough, because a process runs one peer. */
export const readBudget = new ReadBudget()
