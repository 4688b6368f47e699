/**
 * Limits the memory and the work of all requests that read content, on all listeners together. Anybody who can read may ask for a DAG that was made for
 * an attack, or may never read the answer. Each request reports what it holds and does to its `ReadShare`.
 *
 * @see docs/decisions/0065-one-budget-for-readers.md
 */

import type { ServerResponse } from 'node:http'
import { Semaphore, threadTurns } from '@quorate/base'
import { ApiError } from '@quorate/client/api'
import { type Allowance, mapBlockBuffers } from '@quorate/ipfs/dag'
import { limitGarbage } from './garbage-limit.ts'
import { SlowLane } from './slow-lane.ts'

const MIB = 1024 * 1024
const DEFAULT_BYTES = 80 * MIB
/** The part of the budget that stays in use after requests were dropped. So they are not sorted again for each block. */
const KEPT_PART = 7 / 8
/** A request that holds no more than this is dropped last, unless it has stalled. A block of the usual size fits. */
const SMALL_BYTES = 300 * 1024
/** The same for a client that has taken more than the buffers of the system can hold. */
const PROVEN_BYTES = 8 * MIB
const STALLED_MS = 2000
/** A large request that has not begun is refused, unless another one has waited for its client for this long. */
const GRACE_MS = 50
/** The requests for one root are a crowd if they hold this part of the budget. Their waste counts `CROWD_FACTOR` times, so that other content is still sent. */
const CROWD_PART = 1 / 4
const CROWD_FACTOR = 10
const SWEEP_INTERVAL_MS = 1000

/** Work is counted in bytes, and each byte of the answer pays for one. A request with more debt is costly. A quarter of it suffices in a shortage. */
const COSTLY_DEBT = 256 * 1024
/** Limit of the work between two bytes of an answer: 65,536 small blocks, or 64 MiB of links. */
const MAX_SILENT_WORK = 256 * MIB
const MAX_COSTLY_REQUESTS = 256
/** With more waiting pieces of costly work, the processor is short. */
const BUSY_PIECES = 64
/** While the processor is short, a costly request is refused if its answer has not begun after this time. */
const MAX_COSTLY_WAIT_MS = 3000
/** A costly piece lets later ones pass for a millisecond for each KiB of debt, up to this time. */
const MAX_DELAY_MS = 4000
/** In a shortage, so many new requests begin in each round of the running ones. */
const NEW_PER_ROUND = 4
/** With more requests that hold memory, garbage is limited as in a shortage. */
const MANY_SHARES = 128

/** Where an answer goes: a socket, or a stream of HTTP/2. */
export interface AnswerChannel {
  readonly bytesWritten: number
  readonly writableLength: number
  destroy(): unknown
  resetAndDestroy?(): unknown
}

export class ReadBudget {
  /** Limit of the memory of all shares. */
  maxBytes: number
  /** `usedBytes` is the sum of their `heldBytes`. */
  readonly #shares = new Set<ReadShare>()
  /** The shares with work in `#lane`, and the number of their pieces. */
  readonly #costly = new Map<ReadShare, number>()
  readonly #lane = new SlowLane<ReadShare>()
  readonly #entrance = new Semaphore(NEW_PER_ROUND)
  /** For each root with requests at the entrance, when the last of them has passed it. */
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

  /** The share of one answer. It ends with the answer. */
  open(response: ServerResponse): ReadShare {
    const isStream = response.req.httpVersionMajor === 2
    return new ReadShare(this, isStream ? (response as ServerResponse & AnswerChannel) : response.req.socket, response)
  }

  /**
   * Await this before a request reads, if the budget is short. It holds no block yet, and the running requests get the time to send theirs.
   * Requests for different roots take turns, so a crowd delays only itself.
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

  /** Called by a share whose `heldBytes` have changed by this much. */
  change(share: ReadShare, bytes: number): void {
    this.#usedBytes += bytes
    if (share.heldBytes === 0) this.#shares.delete(share)
    else this.#shares.add(share)
    this.#sweeper ??= setTimeout(() => this.#sweep(), SWEEP_INTERVAL_MS).unref()
    if (bytes > 0 && this.#usedBytes > this.maxBytes) this.#makeRoom(share)
    mapBlockBuffers(this.#usedBytes > this.maxBytes / 4)
    if (bytes > 0 && (this.isShort || this.#shares.size > MANY_SHARES)) limitGarbage()
  }

  /** Resolves when it is the turn of a piece of costly work, or when the share has ended. */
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

  /** Called by a share that has ended. */
  leaveLane(share: ReadShare): void {
    if (this.#costly.delete(share)) this.#lane.release(share)
  }

  #makeRoom(asking: ReadShare): void {
    const nowMs = performance.now()
    const byRoot = new Map<string, number>()
    for (const { root, heldBytes } of this.#shares) byRoot.set(root, (byRoot.get(root) ?? 0) + heldBytes)
    const isCrowd = ({ root, heldBytes }: ReadShare): boolean =>
      byRoot.get(root)! - heldBytes > this.maxBytes * CROWD_PART
    const ranked = Array.from(this.#shares, (share) => {
      // A costly request keeps its memory for long, although its client reads.
      const waitedMs = share.waitedMs(nowMs) + (share.debt > COSTLY_DEBT ? delayOf(share) : 0)
      const isSpared =
        share.isRequest && waitedMs < STALLED_MS && (share.heldBytes <= SMALL_BYTES || share.sentBytes > PROVEN_BYTES)
      const waste = share.heldBytes * (waitedMs + GRACE_MS) * (isCrowd(share) ? CROWD_FACTOR : 1)
      return { share, waitedMs, isSpared, waste }
    }).sort((a, b) => Number(a.isSpared) - Number(b.isSpared) || b.waste - a.waste)
    const reason = `its memory for readers is in use (cluster.read_memory is ${this.maxBytes} bytes)`
    // A request that cannot fit must not push the others out.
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

/** What one request, or one connection with unread requests, uses of the budget. */
export class ReadShare implements Allowance {
  /** Aborts with `rate-limited` when the share is dropped. Its owner may abort it for other reasons. */
  readonly controller = new AbortController()
  readonly #budget: ReadBudget
  readonly #socket: AnswerChannel
  readonly #response: ServerResponse | undefined
  /** Undefined until the share is used. An answer from memory never uses it. */
  #sentBefore: number | undefined
  readonly #waiting: (() => void)[] = []
  #keptBytes = 0
  #blockBytes = 0
  #silentWork = 0
  #isClosed = false
  #progressMs = 0
  #observedMs = 0
  /** What the request reads. Its owner sets it. */
  root = ''
  /** The memory that counts for the budget: `max(keptBytes, blockBytes)`, because the last block is usually one of those that are kept. */
  heldBytes = 0
  /** The bytes of the answer that the system has taken. */
  sentBytes = 0
  /** The work for which the answer has not paid. */
  debt = 0
  workBeganMs: number | undefined

  constructor(budget: ReadBudget, socket: AnswerChannel, response?: ServerResponse) {
    this.#budget = budget
    this.#socket = socket
    this.#response = response
  }

  /** @returns the bytes that the connection had sent before */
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

  /** Whether it is too late for an answer with an error. */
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
    this.waitedMs(performance.now())
    if (blockBytes > 0) this.#blockBytes = blockBytes
    this.hold(-blockBytes)
    this.controller.signal.throwIfAborted()
    if (this.#isClosed) throw new DOMException('the answer has ended', 'AbortError')
  }

  /** Also resolves when the share ends, because the caller keeps its block while it waits. */
  #nextTurn(): Promise<void> | undefined {
    if (threadTurns.tryNext()) return undefined
    return new Promise((resolve) => {
      this.#waiting.push(resolve)
      void threadTurns.next().then(() => this.#waiting.shift()?.())
    })
  }

  /** Looks at the connection. @returns for how long the answer has waited for its client. The time in the queues of the peer does not count */
  waitedMs(nowMs: number): number {
    const { bytesWritten, writableLength } = this.#socket
    const newBytes = bytesWritten - writableLength - (this.#sentBefore ?? this.#start()) - this.sentBytes
    if (newBytes > 0) {
      this.sentBytes += newBytes
      this.debt = Math.max(0, this.debt - newBytes)
      this.#silentWork = 0
      // The connection may have been blocked since the last look.
      this.#progressMs = this.#observedMs
    }
    if (writableLength === 0) this.#progressMs = nowMs
    this.#observedMs = nowMs
    return nowMs - this.#progressMs
  }

  /** Ends the request: with status 429, or by breaking the connection if the answer has begun. */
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

/** A reset also frees the buffers of the system, and tells a client of HTTP/1.0 that the answer is not complete. */
export function breakOff(socket: AnswerChannel): void {
  try {
    if (socket.resetAndDestroy === undefined) socket.destroy()
    else socket.resetAndDestroy()
  } catch {
    // Only plain TCP has a reset.
    socket.destroy()
  }
}

/** The budget of this process, which runs one peer. */
export const readBudget = new ReadBudget()
