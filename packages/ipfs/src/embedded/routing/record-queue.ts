/**
 * Sends the provider records that wait, region by region. `announcer.ts` has one queue for new pins, and one for the sweep.
 *
 * The 20 servers closest to the key of a block store its record. A lookup for each block would take too long. The queue therefore takes its
 * most urgent key, finds all servers of the region around it, and sends each of them the records of all waiting keys in that region.
 */

import { setImmediate as nextTurn } from 'node:timers/promises'
import { backoffMs } from '@quorate/base'
import type { DhtClient } from './dht-client.ts'
import { type Neighbourhood, REPLICATION, type Server } from './dht-lookup.ts'
import { closestTo, keyOfMultihash, MAX_REGION_BITS, multihashNear, positionOf, withBitFlipped } from './key-space.ts'

const MAX_REGION_LOOKUPS = 32
/** A slow server holds up its region for as long as it needs for its records. */
const MAX_REGION_RECORDS = 4000
/** How often a record is sent to servers that refuse it. Attempts without a DHT do not count. */
const MAX_ATTEMPTS = 5
/** Short, because a node without a network loses nothing by trying, and must notice its return. */
const LONGEST_PAUSE_MS = 30_000
/** The first lookups after a start fail until a bootstrap node is connected. */
export const FAILURES_TO_REPORT = 3
/** Keys that are added within this time are looked at together. */
const GATHER_MS = 20

export interface RecordQueueInit {
  readonly dht: Pick<DhtClient, 'addresses' | 'closestPeers' | 'addProvider'>
  /** How many regions may be in work now. */
  readonly regions: () => number
  /** The pause after the first failure. It doubles with each further one. */
  readonly firstRetryMs: number
  /** Called after each region, and after each failure. */
  readonly onOutcome: (outcome: Outcome) => void
  readonly signal: AbortSignal
}

export interface Outcome {
  readonly announced: readonly Uint8Array[]
  /** How many records were given up. */
  readonly refused: number
  /** How many servers the lookups have heard of, up to 20. */
  readonly named: number
}

interface Entry {
  readonly multihash: Uint8Array
  readonly position: number
  rank: number
  attempts: number
  /** Infinite while it is being sent. */
  dueMs: number
}

export class RecordQueue {
  readonly #init: RecordQueueInit
  readonly #entries = new Map<string, Entry>()
  readonly #running = new Set<Promise<void>>()
  /** The keys whose regions are being explored. */
  readonly #exploring = new Set<Entry>()
  /** Of the last region. Two keys that share as many bits are probably in one region. */
  #regionBits = 0
  #failure: unknown
  /** Of lookups, since one has succeeded. */
  #failures = 0
  #pausedUntilMs = 0
  #timer: NodeJS.Timeout | undefined
  #timerMs = Number.POSITIVE_INFINITY

  constructor(init: RecordQueueInit) {
    this.#init = init
  }

  /** Includes the records that are being sent. The caller limits it. */
  get size(): number {
    return this.#entries.size
  }

  /** The error of the last lookup, if several have failed and records wait. */
  get failure(): unknown {
    return this.size > 0 && this.#failures >= FAILURES_TO_REPORT ? this.#failure : undefined
  }

  /** The lowest position of a key in the queue. Infinite if it is empty. */
  get firstPosition(): number {
    return this.#entries.values().reduce((first, { position }) => Math.min(first, position), Number.POSITIVE_INFINITY)
  }

  /** @param rank - the highest goes first */
  add(multihash: Uint8Array, rank: number): void {
    // The text is a copy. The multihash of a link would keep its whole block in memory.
    const name = Buffer.from(multihash).toString('latin1')
    const known = this.#entries.get(name)
    if (known !== undefined) known.rank = Math.max(known.rank, rank)
    else {
      const position = positionOf(keyOfMultihash(multihash))
      this.#entries.set(name, { multihash: Buffer.from(name, 'latin1'), position, rank, attempts: 0, dueMs: 0 })
    }
    this.#wake(GATHER_MS)
  }

  /** Resolves when the work has ended after the abort of the signal. */
  async ended(): Promise<void> {
    clearTimeout(this.#timer)
    await Promise.all(this.#running)
  }

  #wake(afterMs: number): void {
    const atMs = performance.now() + afterMs
    if (atMs >= this.#timerMs || this.#init.signal.aborted) return
    clearTimeout(this.#timer)
    this.#timerMs = atMs
    this.#timer = setTimeout(() => {
      this.#timerMs = Number.POSITIVE_INFINITY
      this.#startRegions()
      if (this.size > 0) this.#wake(Math.min(1000, this.#init.firstRetryMs))
    }, afterMs)
  }

  #startRegions(): void {
    const { dht, regions, signal } = this.#init
    if (signal.aborted || performance.now() < this.#pausedUntilMs || dht.addresses().length === 0) return
    while (this.#running.size < (this.#failures === 0 ? regions() : 1)) {
      const first = this.#mostUrgent()
      if (first === undefined) return
      const work: Promise<void> = this.#announceAround(first)
        .catch((error: unknown) => this.#pause(error))
        .finally(() => {
          this.#running.delete(work)
          this.#wake(0)
        })
      this.#running.add(work)
    }
  }

  #pause(error: unknown): void {
    if (this.#init.signal.aborted || performance.now() < this.#pausedUntilMs) return
    this.#failure = error
    const pauseMs = backoffMs(this.#init.firstRetryMs, LONGEST_PAUSE_MS, this.#failures++)
    this.#pausedUntilMs = performance.now() + pauseMs
    this.#init.onOutcome({ announced: [], refused: 0, named: REPLICATION })
  }

  #mostUrgent(): Entry | undefined {
    const nowMs = performance.now()
    const exploring = [...this.#exploring]
    let best: Entry | undefined
    for (const entry of this.#entries.values()) {
      if (entry.dueMs > nowMs || (best !== undefined && entry.rank <= best.rank)) continue
      if (!exploring.some((other) => share(entry, other, this.#regionBits))) best = entry
    }
    return best
  }

  #dueAround(first: Entry, bits: number): Entry[] {
    const nowMs = performance.now()
    const others = this.#entries.values().filter((e) => e !== first && e.dueMs <= nowMs && share(e, first, bits))
    return others.take(MAX_REGION_RECORDS).toArray()
  }

  async #announceAround(first: Entry): Promise<void> {
    const { dht, signal } = this.#init
    const found: Neighbourhood[] = []
    const entries = [first]
    first.dueMs = Number.POSITIVE_INFINITY
    this.#exploring.add(first)
    try {
      try {
        const near = await dht.closestPeers(first.multihash, signal)
        found.push(near)
        const bits = Math.min(MAX_REGION_BITS, Math.max(0, near.horizonBits))
        this.#regionBits = bits
        this.#failures = 0
        this.#wake(0)
        if (this.#dueAround(first, bits).length > 0) {
          await this.#explore(first.multihash, near, bits, found, { lookups: MAX_REGION_LOOKUPS })
          entries.push(...this.#dueAround(first, bits))
        }
      } finally {
        this.#exploring.delete(first)
        this.#wake(0)
      }
      for (const entry of entries) entry.dueMs = Number.POSITIVE_INFINITY
      await this.#send(entries, found)
    } finally {
      for (const entry of entries) entry.dueMs = performance.now() + entry.attempts * this.#init.firstRetryMs
    }
  }

  /**
   * Finds all servers whose keys share the first `bits` bits with the key of `multihash`.
   *
   * The lookup `near` has found all that share more bits than its horizon. Those that share exactly as many are found by a lookup in their
   * half of the key space, and so on down to `bits`.
   */
  async #explore(
    multihash: Uint8Array,
    near: Neighbourhood,
    bits: number,
    found: Neighbourhood[],
    budget: { lookups: number }
  ): Promise<void> {
    const key = keyOfMultihash(multihash)
    const halves: Promise<void>[] = []
    const exploreHalf = async (bit: number): Promise<void> => {
      const target = multihashNear(withBitFlipped(key, bit), bit + 1)
      const half = await this.#init.dht.closestPeers(target, this.#init.signal)
      found.push(half)
      await this.#explore(target, half, bit + 1, found, budget)
    }
    for (let bit = bits; bit <= Math.min(MAX_REGION_BITS, near.horizonBits) && budget.lookups-- > 0; bit++)
      halves.push(exploreHalf(bit))
    await Promise.all(halves)
  }

  /** Sends each server the records for which it is one of the closest. */
  async #send(entries: readonly Entry[], found: readonly Neighbourhood[]): Promise<void> {
    const { dht, signal, onOutcome } = this.#init
    const servers = [...new Map(found.flatMap((near) => near.servers).map((s) => [s.name, s])).values()]
    const byServer = new Map<Server, Entry[]>(servers.map((server) => [server, []]))
    for (const [at, entry] of entries.entries()) {
      for (const server of closestTo(keyOfMultihash(entry.multihash), servers, REPLICATION))
        byServer.get(server)?.push(entry)
      if (at % 1000 === 999) await nextTurn()
    }
    const copies = new Map<Entry, number>()
    // Servers leave the network all the time. The other closest ones get the same records.
    await Promise.allSettled(
      byServer.entries().map(async ([server, its]) => {
        if (its.length === 0) return
        const multihashes = its.map(({ multihash }) => multihash)
        await dht.addProvider(server, multihashes, signal)
        for (const entry of its) copies.set(entry, (copies.get(entry) ?? 0) + 1)
      })
    )
    signal.throwIfAborted()
    const isDoubtful = found.some((near) => near.isDoubtful)
    const named = Math.min(...found.map((near) => near.named.length))
    // A small DHT may name more dead servers than it has live ones.
    const enough = named < REPLICATION ? 1 : Math.max(1, Math.min(REPLICATION, servers.length) / 4)
    const announced: Uint8Array[] = []
    let refused = 0
    for (const entry of entries) {
      if (!isDoubtful && (copies.get(entry) ?? 0) >= enough) announced.push(entry.multihash)
      else if (++entry.attempts >= MAX_ATTEMPTS) refused++
      else continue
      this.#entries.delete(Buffer.from(entry.multihash).toString('latin1'))
    }
    onOutcome({ announced, refused, named })
  }
}

/** Whether two keys begin with the same `bits` bits. */
const share = (a: Entry, b: Entry, bits: number): boolean => Math.clz32(a.position ^ b.position) >= bits
