/**
 * Limits the memory that uploads and API responses use, across all listeners. Requests for content have a separate
 * budget (`read-budget.ts`).
 *
 * Each owner has an account, and all operators share one account. An owner's account may use at most half of the memory
 * that the other accounts leave free. For example, with a budget of 256 MiB, one owner alone can use 128 MiB, and a
 * second owner can then use 64 MiB. So some memory always remains for further owners.
 *
 * @see docs/decisions/0074-bound-what-an-owner-can-cause.md
 */

import type { IncomingMessage, ServerResponse } from 'node:http'
import { Backoff, limitGarbageInSteps, longTurns, pause } from '@quorate/base'
import { formatBytes } from '@quorate/base/format-bytes'
import { ApiError } from '@quorate/client/api'
import { memoryBySignal, type RequestMemory, type Reservation } from '@quorate/rules'
import { RightOfWay } from './right-of-way.ts'

const MIB = 1024 * 1024
/**
 * The fixed amount that is charged for every request of an owner. It covers the request's buffers and one page of a
 * list.
 */
const REQUEST_BYTES = MIB / 2
/**
 * An owner may use this much memory even if the budget is nearly used up. The owner can then still upload and list pins
 * while many other owners are at their limits.
 */
const SMALL_BYTES = 12 * MIB
/**
 * The fraction by which the total may exceed the budget, for the sake of owners that use at most `SMALL_BYTES`.
 *
 * The total may exceed the budget by twice this fraction for an owner's first reservation of each kind. A reservation
 * is a fixed amount of memory for an upload or a list.
 */
const SMALL_PART = 1 / 8
/**
 * The fraction of an owner's memory limit that reservations (the fixed amounts for uploads and lists) may not use. A
 * request can wait for a reservation, but it fails if any other memory that it needs is unavailable. This fraction is
 * kept free for those other needs.
 */
const WAITERS_LEAVE = 1 / 4
/**
 * Unsent response bytes are charged this many times, because the same data is also in memory as objects and as strings.
 */
const UNSENT_FACTOR = 4
/**
 * Maximum number of concurrent requests of one owner, so that one owner cannot occupy all connections of a listener.
 */
const MAX_REQUESTS = 128
const LOOK_MS = 50
/**
 * If timers fire at least this late, the peer is considered overloaded, and the large requests of owners are paused. If
 * the delays were allowed to grow much longer, a peer that is the leader would step down.
 */
const LATE_MS = 50
const PAUSE_MS = { pausing: 300, working: 30 } as const
/** A request's memory is charged to the budget in steps, each time at least this much has accumulated. */
const STEP_BYTES = 64 * 1024

/**
 * The fixed amount of memory that a request reserves for each kind of activity. Most of the amount for a list covers
 * garbage that V8 has not collected yet.
 */
const RESERVED_BYTES: Readonly<Record<Reservation, number>> = {
  upload: MIB,
  fastUpload: 10 * MIB,
  smallBlocks: 10 * MIB,
  list: 11 * MIB
}

interface Account {
  /** The name of the account in error messages. Empty for the operators' account. */
  readonly name: string
  readonly shares: Set<RequestShare>
  bytes: number
}

/** The property under which a request has its share. A `WeakMap` would slow down V8's garbage collection. */
const SHARE = Symbol('share')

interface Charged extends IncomingMessage {
  [SHARE]?: RequestShare
}

export class RequestBudget {
  maxBytes = 256 * MIB
  readonly rightOfWay: RightOfWay = new RightOfWay()
  readonly #operators: Account = { name: '', shares: new Set(), bytes: 0 }
  readonly #accounts = new Map<string, Account>()
  /** The bytes that all owners and upload URLs use together. */
  #bytes = 0
  #timer: NodeJS.Timeout | undefined
  #lookedAtMs = 0
  /** Moving average of how late the periodic timer fires. It measures the load on the event loop. */
  lateMs = 0

  /**
   * Starts to track a request, until its response closes.
   *
   * @param name - the name of the account to charge, such as `the owner blog`. Undefined for the operators, whose
   *   requests are not charged the fixed `REQUEST_BYTES`
   * @throws {ApiError} `rate-limited` if the account has too many requests or no memory left
   */
  begin(name: string | undefined, response: ServerResponse): void {
    const request: Charged = response.req
    if (response.destroyed || request[SHARE] !== undefined) return
    const share = this.open(name, response)
    request[SHARE] = share
    response.on('close', () => this.close(share))
  }

  /** Like `begin`, but the caller must `close` the share. Without a response, it is for work that spans requests. */
  open(name: string | undefined, response?: ServerResponse): RequestShare {
    const account = name === undefined ? this.#operators : this.#accountOf(name)
    const bytes = name === undefined ? 0 : REQUEST_BYTES
    if (name !== undefined && account.shares.size >= MAX_REQUESTS)
      throw new ApiError(
        'rate-limited',
        `${name} already has ${MAX_REQUESTS} requests running on this peer, which is the limit`,
        RETRY
      )
    if (name !== undefined && !this.#fits(account, bytes)) throw refusalOf(account)
    const share = new RequestShare(this, account, response)
    account.shares.add(share)
    if (name !== undefined || this.#accounts.size > 0) this.rightOfWay.begin(share)
    if (name !== undefined) {
      this.#accounts.set(name, account)
      if (this.#timer === undefined) [this.#lookedAtMs, this.lateMs] = [performance.now(), 0]
      this.#timer ??= setInterval(() => this.#look(), LOOK_MS).unref()
    }
    this.count(share, bytes)
    return share
  }

  close(share: RequestShare): void {
    const { account } = share
    this.rightOfWay.end(share)
    this.count(share, -share.bytes)
    account.shares.delete(share)
    if (account.shares.size === 0 && this.#accounts.get(account.name) === account) this.#accounts.delete(account.name)
  }

  #accountOf(name: string): Account {
    return this.#accounts.get(name) ?? { name, shares: new Set(), bytes: 0 }
  }

  /**
   * Adds `bytes`, which may be negative, to the memory of a request and of its account. Public only for `RequestShare`.
   */
  count(share: RequestShare, bytes: number): void {
    if (!share.account.shares.has(share)) return
    share.bytes += bytes
    share.account.bytes += bytes
    if (share.account !== this.#operators) this.#bytes += bytes
  }

  /**
   * Whether a request may use `bytes` more memory. Among the requests of the operators, the largest may always grow, so
   * that a folder with a million files can be uploaded without changing a setting. Public only for `RequestShare`.
   *
   * @param waitsFor - the kind of reservation, if the request wants to reserve one of the amounts in `RESERVED_BYTES`
   */
  allows(share: RequestShare, bytes: number, waitsFor?: Reservation): boolean {
    const { account } = share
    if (account !== this.#operators) {
      if (waitsFor === undefined) return this.#fits(account, bytes)
      // If no request of this owner has a reservation of this kind yet, grant it even beyond the owner's limit.
      // Otherwise all requests of the owner could wait forever for each other to free memory.
      const isFirst = account.shares.values().every((other) => !other.reserved.has(waitsFor))
      const hasRoom = this.#bytes + bytes <= (1 + 2 * SMALL_PART) * this.maxBytes
      return (isFirst && hasRoom) || this.#fits(account, bytes, 1 - WAITERS_LEAVE)
    }
    if (account.bytes + bytes <= Math.max(this.maxBytes / 2, this.maxBytes - this.#bytes)) return true
    return account.shares.values().every((other) => other.bytes <= share.bytes)
  }

  #fits(account: Account, bytes: number, part = 1): boolean {
    const free = this.maxBytes - Math.min(this.#operators.bytes, this.maxBytes / 2) - this.#bytes - bytes
    const wanted = account.bytes + bytes
    return 2 * wanted <= part * (free + wanted) || (wanted <= SMALL_BYTES && free >= -SMALL_PART * this.maxBytes)
  }

  #look(): void {
    const nowMs = performance.now()
    this.rightOfWay.noteLateness(nowMs - this.#lookedAtMs - LOOK_MS)
    this.lateMs = (this.lateMs + nowMs - this.#lookedAtMs - LOOK_MS) / 2
    this.#lookedAtMs = nowMs
    // Extra garbage collections cost time, so they are triggered only when the process has become large.
    if (this.#bytes > this.maxBytes / 16 && process.memoryUsage.rss() > 1.5 * this.maxBytes) limitGarbageInSteps()
    this.#dropUnread()
  }

  /**
   * Charges each owner for the response data that its callers have not read yet. If an owner is then over its limit,
   * its largest unread responses are aborted. The limit cannot be enforced in advance, because the size of a response
   * is known only after it has been built.
   */
  #dropUnread(): void {
    const accounts = [...this.#accounts.values()]
    if (accounts.length === 0) this.#timer = void clearInterval(this.#timer)
    for (const share of accounts.flatMap(({ shares }) => [...shares])) {
      const unsent = UNSENT_FACTOR * (share.response?.writableLength ?? 0)
      this.count(share, unsent - share.unsentBytes)
      share.unsentBytes = unsent
    }
    for (const account of accounts.sort((a, b) => b.bytes - a.bytes)) {
      if (this.#fits(account, 0)) return
      const unread = [...account.shares].filter(({ unsentBytes }) => unsentBytes > REQUEST_BYTES)
      for (const share of unread.sort((a, b) => b.unsentBytes - a.unsentBytes).slice(0, -1)) {
        if (this.#fits(account, 0)) break
        this.count(share, -share.bytes)
        account.shares.delete(share)
        share.response?.destroy()
      }
    }
  }
}

const RETRY = { retryAfterMs: 1000 }

const refusalOf = ({ name, bytes }: Account): ApiError =>
  new ApiError(
    'rate-limited',
    `this peer has no more memory for ${name}, whose requests use ${formatBytes(bytes)}. Send fewer at a time`,
    RETRY
  )

/** Tracks the memory of one request. */
export class RequestShare implements RequestMemory {
  readonly #budget: RequestBudget
  readonly account: Account
  readonly response: ServerResponse | undefined
  bytes = 0
  unsentBytes = 0
  readonly reserved: Set<Reservation> = new Set()
  /** Memory that has not been charged to the budget yet. Always less than `STEP_BYTES`. */
  #uncounted = 0
  #worksUntilMs = 0

  constructor(budget: RequestBudget, account: Account, response: ServerResponse | undefined) {
    this.#budget = budget
    this.account = account
    this.response = response
  }

  hold(more: number, signal: AbortSignal): Promise<unknown> | undefined {
    this.#uncounted += more
    if (this.#uncounted < STEP_BYTES) return undefined
    const bytes = this.#uncounted
    this.#uncounted = 0
    if (this.account.name === '') return this.#wait(bytes, signal)
    const most = this.#budget.maxBytes / 2
    if (this.bytes + bytes > Math.max(most, SMALL_BYTES)) {
      const message = `this request needs more than the ${formatBytes(most)} of memory that ${this.account.name} may use, which is half of cluster.request_memory. Send fewer files or ask for fewer pins at a time`
      throw new ApiError('too-large', message)
    }
    if (!this.#budget.allows(this, bytes)) throw refusalOf(this.account)
    this.#budget.count(this, bytes)
    return this.giveWay(signal)
  }

  /** Pauses an owner's work for the small requests of others. Paused work then resumes piece by piece. */
  letOthersPass(): Promise<unknown> | undefined {
    const paused = this.account.name === '' ? undefined : this.#budget.rightOfWay.waitOf(this)
    return paused?.then(() => longTurns.next()).then(() => this.letOthersPass())
  }

  giveWay(signal: AbortSignal): Promise<unknown> | undefined {
    const passing = this.letOthersPass()
    if (passing !== undefined) return passing
    if (this.#budget.lateMs < LATE_MS || this.bytes <= REQUEST_BYTES || this.account.name === '') return undefined
    const nowMs = performance.now()
    if (nowMs < this.#worksUntilMs) return undefined
    return pause(PAUSE_MS.pausing, signal).then(() => (this.#worksUntilMs = performance.now() + PAUSE_MS.working))
  }

  reserve(kind: Reservation, signal: AbortSignal): Promise<void> | undefined {
    if (this.account.name === '' || this.reserved.has(kind)) return undefined
    const bodyBytes = kind === 'fastUpload' ? Number(this.response?.req.headers['content-length']) : 0
    return this.#wait(Math.min(RESERVED_BYTES[kind], bodyBytes || Infinity), signal, kind)
  }

  isReservedBeside(kind: Reservation): boolean {
    return this.account.shares.values().some(({ reserved }) => reserved.has(kind))
  }

  /**
   * Charges `bytes` to the budget, waiting until that much is available. Returns undefined instead of a promise if no
   * wait is needed.
   */
  #wait(bytes: number, signal: AbortSignal, kind?: Reservation): Promise<void> | undefined {
    const take = (): boolean => {
      if (!this.#budget.allows(this, bytes, kind)) return false
      if (kind !== undefined) this.reserved.add(kind)
      this.#budget.count(this, bytes)
      return true
    }
    const repeat = async (): Promise<void> => {
      const backoff = new Backoff(2, LOOK_MS / 2)
      do {
        await backoff.wait(signal)
        signal.throwIfAborted()
      } while (!take())
    }
    return take() ? undefined : repeat()
  }
}

export const shareOf = (request: IncomingMessage): RequestShare | undefined => (request as Charged)[SHARE]

export const requestBudget: RequestBudget = new RequestBudget()

/**
 * Registers a request's memory tracker (its `RequestShare`) in `memoryBySignal`, under the request's abort signal.
 * Operations that receive only the signal can then charge their memory to the request.
 *
 * @returns the tracker, or undefined if the budget does not track this request
 */
export function linkShare(request: IncomingMessage, signal: AbortSignal): RequestShare | undefined {
  const share = shareOf(request)
  if (share !== undefined) memoryBySignal.set(signal, share)
  return share
}
