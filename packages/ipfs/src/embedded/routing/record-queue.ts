/**
 * A queue of provider records that sends them to the DHT region by region. A *region* is a part of the key space in
 * which all keys share a prefix. `announcer.ts` has one queue for new pins, and one for the periodic sweep over all
 * content.
 *
 * A block's record is stored by the 20 servers closest to the block's key. One lookup for each block would take too
 * long. The queue therefore takes its most urgent key, finds all servers in the region around that key, and sends those
 * servers the records of all queued keys in the region.
 */

import { setImmediate as nextTurn } from 'node:timers/promises'
import { backoffMs } from '@quorate/base'
import type { DhtClient } from './dht-client.ts'
import { type Neighbourhood, REPLICATION, type Server } from './dht-lookup.ts'
import { closestTo, keyOfMultihash, MAX_REGION_BITS, multihashNear, positionOf, withBitFlipped } from './key-space.ts'

const MAX_REGION_LOOKUPS = 32
/**
 * Maximum number of records that are sent for one region at a time. The limit bounds how long one slow server can delay
 * the region.
 */
const MAX_REGION_RECORDS = 4000
/**
 * Maximum number of times that a record is sent if too few servers accept it. Attempts in which the lookup fails are
 * not counted.
 */
const MAX_ATTEMPTS = 5
/**
 * The longest pause after failed lookups. It is short because retrying costs an offline node nothing, and the node must
 * notice quickly when it is online again.
 */
const LONGEST_PAUSE_MS = 30_000
/**
 * The number of consecutive failures after which a problem is reported. A few failures are normal, because lookups fail
 * after a start until a bootstrap node is connected.
 */
export const FAILURES_TO_REPORT = 3
/**
 * How long the queue waits after a key is added, so that keys that are added in quick succession are processed
 * together.
 */
const GATHER_MS = 20

export interface RecordQueueInit {
  readonly dht: Pick<DhtClient, 'addresses' | 'closestPeers' | 'addProvider'>
  /** Returns the number of regions that may currently be processed concurrently. */
  readonly regions: () => number
  /** The pause after the first failure. It doubles with each further one. */
  readonly firstRetryMs: number
  /** Called after the records of a region were sent, and after each failed lookup that pauses the queue. */
  readonly onOutcome: (outcome: Outcome) => void
  readonly signal: AbortSignal
}

export interface Outcome {
  readonly announced: readonly Uint8Array[]
  /** The number of records that were dropped because too few servers accepted them in `MAX_ATTEMPTS` attempts. */
  readonly refused: number
  /** The smallest number of closest servers that a lookup for this region found, at most 20. */
  readonly named: number
}

interface Entry {
  readonly multihash: Uint8Array
  readonly position: number
  rank: number
  attempts: number
  /** The earliest time at which this record may be sent. Infinite while it is being sent. */
  dueMs: number
}

export class RecordQueue {
  readonly #init: RecordQueueInit
  readonly #entries = new Map<string, Entry>()
  readonly #running = new Set<Promise<void>>()
  /** The entries for whose regions the servers are currently being looked up. */
  readonly #exploring = new Set<Entry>()
  /**
   * The prefix length of the most recent region. Two keys that share this many leading bits are probably in the same
   * region.
   */
  #regionBits = 0
  #failure: unknown
  /** The number of failed lookups since the last successful one. */
  #failures = 0
  #pausedUntilMs = 0
  #timer: NodeJS.Timeout | undefined
  #timerMs = Number.POSITIVE_INFINITY

  constructor(init: RecordQueueInit) {
    this.#init = init
  }

  /**
   * The number of queued records, including the records that are being sent. The queue has no size limit, so the caller
   * must enforce one.
   */
  get size(): number {
    return this.#entries.size
  }

  /**
   * The error of the last lookup, if several lookups in a row have failed and records are still queued. Otherwise
   * undefined.
   */
  get failure(): unknown {
    return this.size > 0 && this.#failures >= FAILURES_TO_REPORT ? this.#failure : undefined
  }

  /** The lowest key space position of any queued key. Infinite if the queue is empty. */
  get firstPosition(): number {
    return this.#entries.values().reduce((first, { position }) => Math.min(first, position), Number.POSITIVE_INFINITY)
  }

  /**
   * Queues the record for a block.
   *
   * @param rank - the priority. Records with a higher rank are sent first
   */
  add(multihash: Uint8Array, rank: number): void {
    // The multihash is copied by way of this string. The multihash of a link points into its parent block, and would
    // keep that whole block in memory.
    const name = Buffer.from(multihash).toString('latin1')
    const known = this.#entries.get(name)
    if (known !== undefined) known.rank = Math.max(known.rank, rank)
    else {
      const position = positionOf(keyOfMultihash(multihash))
      this.#entries.set(name, { multihash: Buffer.from(name, 'latin1'), position, rank, attempts: 0, dueMs: 0 })
    }
    this.#wake(GATHER_MS)
  }

  /** Resolves when all running work has finished. Call this after the signal has aborted. */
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
   * Finds all servers whose keys share their first `bits` bits with the key of `multihash`, and adds the results of the
   * lookups to `found`.
   *
   * The lookup `near` has already found all servers that share more than `near.horizonBits` bits. The servers that
   * share exactly n bits are in the part of the key space where bit n is flipped. One further lookup explores that
   * part, recursively, for each n from `bits` to `near.horizonBits`.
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
    // Failures of single servers are tolerated, because servers leave the network all the time. The other closest
    // servers get the same records.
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
    // A record counts as announced if a quarter of its servers accepted it. In a small DHT one server is enough,
    // because most of the servers that were named may be dead.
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
