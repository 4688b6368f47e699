/**
 * Limits the memory of uploads and API answers, on all listeners together. Each owner has an account, which may use as much as is still free, so one
 * owner gets half of the budget and the others are still served. Requests for content have a budget of their own (`read-budget.ts`).
 *
 * @see docs/decisions/0074-bound-what-an-owner-can-cause.md
 */

import type { IncomingMessage, ServerResponse } from 'node:http'
import { Backoff, pause } from '@quorate/base'
import { formatBytes } from '@quorate/base/format-bytes'
import { ApiError } from '@quorate/client/api'
import { memoryBySignal, type RequestMemory, type Reservation } from '@quorate/ports'
import { limitGarbageInSteps } from './garbage-limit.ts'

const MIB = 1024 * 1024
/** What any request of an owner counts: its buffers, and a page of a list. */
const REQUEST_BYTES = MIB / 2
/** An account may always have this much, so that an owner can upload and list while many others are at their limits. */
const SMALL_BYTES = 12 * MIB
/** How far the small accounts may take the total past the budget. The first reservations of each account may take it as far again. */
const SMALL_PART = 1 / 8
/** Requests that wait for memory leave this part of an account to those that cannot wait. */
const WAITERS_LEAVE = 1 / 4
/** An answer that the client has not taken is also in memory as objects and as text. */
const UNSENT_FACTOR = 4
/** So that one owner cannot take all connections of a listener. */
const MAX_REQUESTS = 128
const LOOK_MS = 50
/** While timers run this late, the large requests of owners pause. A leader whose timers are much later gives up its role. */
const LATE_MS = 50
const PAUSE_MS = { pausing: 300, working: 30 } as const
/** What a request holds is counted in steps of this size. */
const STEP_BYTES = 64 * 1024

/** The size of each reservation. Most of the memory for a list is garbage that V8 has not collected yet. */
const RESERVED_BYTES: Readonly<Record<Reservation, number>> = {
  upload: MIB,
  fastUpload: 10 * MIB,
  smallBlocks: 10 * MIB,
  list: 11 * MIB
}

interface Account {
  /** For messages. Empty for the operators. */
  readonly name: string
  readonly shares: Set<RequestShare>
  bytes: number
}

const shares = new WeakMap<IncomingMessage, RequestShare>()

export class RequestBudget {
  maxBytes = 256 * MIB
  readonly #operators: Account = { name: '', shares: new Set(), bytes: 0 }
  readonly #accounts = new Map<string, Account>()
  /** The bytes that all owners and upload URLs use together. */
  #bytes = 0
  #timer: NodeJS.Timeout | undefined
  #lookedAtMs = 0
  /** How late the timer has run recently, on average. */
  lateMs = 0

  /**
   * Counts a request until its answer ends.
   *
   * @param name - of its account, such as `the owner blog`. Undefined for the operators, whose requests count only for what they hold
   * @throws {ApiError} `rate-limited`
   */
  begin(name: string | undefined, response: ServerResponse): void {
    if (response.destroyed || shares.has(response.req)) return
    const account = name === undefined ? this.#operators : this.#accountOf(name)
    const bytes = name === undefined ? 0 : REQUEST_BYTES
    if (name !== undefined && account.shares.size >= MAX_REQUESTS)
      throw new ApiError('rate-limited', `${name} has ${MAX_REQUESTS} running requests here already`, RETRY)
    if (name !== undefined && !this.#fits(account, bytes)) throw refusalOf(account)
    const share = new RequestShare(this, account, response)
    shares.set(response.req, share)
    account.shares.add(share)
    if (name !== undefined) {
      this.#accounts.set(name, account)
      if (this.#timer === undefined) [this.#lookedAtMs, this.lateMs] = [performance.now(), 0]
      this.#timer ??= setInterval(() => this.#look(), LOOK_MS).unref()
    }
    this.count(share, bytes)
    response.once('close', () => {
      this.count(share, -share.bytes)
      account.shares.delete(share)
      if (account.shares.size === 0 && this.#accounts.get(account.name) === account) this.#accounts.delete(account.name)
    })
  }

  #accountOf(name: string): Account {
    return this.#accounts.get(name) ?? { name, shares: new Set(), bytes: 0 }
  }

  /** For `RequestShare`. */
  count(share: RequestShare, bytes: number): void {
    if (!share.account.shares.has(share)) return
    share.bytes += bytes
    share.account.bytes += bytes
    if (share.account !== this.#operators) this.#bytes += bytes
  }

  /** For `RequestShare`. The largest request of the operators may always grow, so that a folder of a million files needs no setting. */
  allows(share: RequestShare, bytes: number, waitsFor?: Reservation): boolean {
    const { account } = share
    if (account !== this.#operators) {
      if (waitsFor === undefined) return this.#fits(account, bytes)
      // Otherwise requests that all wait could keep each other waiting.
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
    this.lateMs = (this.lateMs + nowMs - this.#lookedAtMs - LOOK_MS) / 2
    this.#lookedAtMs = nowMs
    // Early collections take time, so they begin only when the process has become large.
    if (this.#bytes > this.maxBytes / 16 && process.memoryUsage.rss() > 1.5 * this.maxBytes) limitGarbageInSteps()
    this.#dropUnread()
  }

  /** An answer is made before its size is known. So the largest unread ones are dropped while an account is too large. */
  #dropUnread(): void {
    const accounts = [...this.#accounts.values()]
    if (accounts.length === 0) this.#timer = void clearInterval(this.#timer)
    for (const share of accounts.flatMap(({ shares }) => [...shares])) {
      const unsent = UNSENT_FACTOR * share.response.writableLength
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
        share.response.destroy()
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

/** What one request holds in memory. */
export class RequestShare implements RequestMemory {
  readonly #budget: RequestBudget
  readonly account: Account
  readonly response: ServerResponse
  bytes = 0
  unsentBytes = 0
  readonly reserved: Set<Reservation> = new Set()
  /** Less than `STEP_BYTES`. */
  #uncounted = 0
  #worksUntilMs = 0

  constructor(budget: RequestBudget, account: Account, response: ServerResponse) {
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

  giveWay(signal: AbortSignal): Promise<unknown> | undefined {
    if (this.#budget.lateMs < LATE_MS || this.bytes <= REQUEST_BYTES || this.account.name === '') return undefined
    const nowMs = performance.now()
    if (nowMs < this.#worksUntilMs) return undefined
    return pause(PAUSE_MS.pausing, signal).then(() => (this.#worksUntilMs = performance.now() + PAUSE_MS.working))
  }

  reserve(kind: Reservation, signal: AbortSignal): Promise<void> | undefined {
    if (this.account.name === '' || this.reserved.has(kind)) return undefined
    const bodyBytes = kind === 'fastUpload' ? Number(this.response.req.headers['content-length']) : 0
    return this.#wait(Math.min(RESERVED_BYTES[kind], bodyBytes || Infinity), signal, kind)
  }

  isReservedBeside(kind: Reservation): boolean {
    return this.account.shares.values().some(({ reserved }) => reserved.has(kind))
  }

  /** Returns undefined if the memory is free. */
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

export const requestBudget: RequestBudget = new RequestBudget()

/** Lets the operations of a request find its share by their signal. @returns undefined if the request is not counted */
export function linkShare(request: IncomingMessage, signal: AbortSignal): RequestShare | undefined {
  const share = shares.get(request)
  if (share !== undefined) memoryBySignal.set(signal, share)
  return share
}
