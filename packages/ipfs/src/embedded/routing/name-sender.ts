/**
 * Sends IPNS records to the DHT, for `name-records.ts`. Once a router or a single server has accepted a record, its
 * publisher does not publish it again for hours. This file therefore keeps a record that has reached only a few
 * servers, and sends it again as soon as a lookup finds more servers.
 */

import { pause } from '@quorate/base'
import { type Neighbourhood, REPLICATION, type Server } from './dht-lookup.ts'
import { putValue } from './dht-messages.ts'
import type { DhtServers } from './dht-servers.ts'
import { closestTo, keyOfMultihash, MAX_REGION_BITS, multihashNear, withBitFlipped } from './key-space.ts'

/**
 * The number of servers that a record is sent to. It is more than the usual 20, because many of the 20 closest servers
 * are dead, and Kubo resolves a name quickly only if 16 servers return its record.
 */
const RECIPIENTS = 36
const RETRY_MS = 20_000
/**
 * How long a record is kept for retries. By then its publisher has published the name again, unless the publisher is
 * gone.
 */
const KEEP_MS = 5 * 3_600_000
/**
 * Maximum number of times that a record is sent. A limit is needed because servers that have a newer record keep
 * refusing this one. Attempts in which the lookup fails are not counted.
 */
const MAX_ATTEMPTS = 10
/** Maximum number of records that are kept for retries. Each record has at most 10 KiB. */
const MAX_KEPT = 1000

interface Kept {
  readonly key: Uint8Array
  readonly record: Uint8Array
  readonly untilMs: number
  /**
   * The number of closest servers that the lookup had found when the record was last sent. 0 if too few servers
   * accepted the record.
   */
  servers: number
  attempts: number
}

export class NameSender {
  readonly #servers: Pick<DhtServers, 'closest' | 'request'>
  readonly #stopped: AbortSignal
  readonly #retryMs: number
  readonly #kept = new Map<string, Kept>()
  #isRetrying = false

  constructor(servers: Pick<DhtServers, 'closest' | 'request'>, stopped: AbortSignal, retryMs = RETRY_MS) {
    this.#servers = servers
    this.#stopped = stopped
    this.#retryMs = retryMs
  }

  /**
   * Sends a record to the servers closest to its key, and keeps it for retries if it reached too few.
   *
   * @throws if no server has accepted the record
   */
  async put(key: Uint8Array, record: Uint8Array, signal: AbortSignal): Promise<void> {
    const name = Buffer.from(key).toString('latin1')
    const kept = { key, record, untilMs: performance.now() + KEEP_MS, servers: 0, attempts: 0 }
    this.#kept.delete(name)
    try {
      await this.#send(kept, signal)
    } finally {
      if (kept.servers < REPLICATION && this.#kept.size < MAX_KEPT && !this.#kept.has(name)) this.#kept.set(name, kept)
      if (!this.#isRetrying) void this.#retry()
    }
  }

  async #send(kept: Kept, signal: AbortSignal): Promise<void> {
    const near = await this.#servers.closest(kept.key, signal)
    const { named, isDoubtful } = near
    const servers = await this.#widen(keyOfMultihash(kept.key), near, signal)
    kept.attempts++
    const messages = [putValue(kept.key, kept.record)]
    const results = await Promise.allSettled(
      servers.map((server) => this.#servers.request(server, messages, signal, true))
    )
    const copies = results.filter(({ status }) => status === 'fulfilled').length
    if (copies === 0) throw new Error('no peer of the DHT took it')
    kept.servers = isDoubtful || copies < servers.length / 4 ? 0 : named.length
  }

  /**
   * Returns up to `RECIPIENTS` servers closest to a key. One lookup finds only 20, so further lookups cover the
   * adjacent parts of the key space.
   */
  async #widen(key: Uint8Array, { servers, horizonBits }: Neighbourhood, signal: AbortSignal): Promise<Server[]> {
    const bits = [horizonBits, horizonBits - 1].filter((bit) => bit >= 0 && bit <= MAX_REGION_BITS)
    const lookups = await Promise.allSettled(
      bits.map((bit) => this.#servers.closest(multihashNear(withBitFlipped(key, bit), bit + 1), signal))
    )
    const all = [
      ...servers,
      ...lookups.flatMap((lookup) => (lookup.status === 'fulfilled' ? lookup.value.servers : []))
    ]
    return closestTo(key, [...new Map(all.map((server) => [server.name, server])).values()], RECIPIENTS)
  }

  /** Periodically sends the kept records again, until none are left. Never rejects. */
  async #retry(): Promise<void> {
    const signal = this.#stopped
    this.#isRetrying = true
    while (this.#kept.size > 0 && (await pause(this.#retryMs, signal))) {
      const [first] = this.#kept.values()
      const found = first && (await this.#servers.closest(first.key, signal).catch(() => undefined))
      for (const [name, kept] of this.#kept) {
        if (kept.servers < (found?.named.length ?? 0)) await this.#send(kept, signal).catch(() => undefined)
        const isOver = kept.servers === REPLICATION || kept.attempts >= MAX_ATTEMPTS || performance.now() > kept.untilMs
        if (isOver && this.#kept.get(name) === kept) this.#kept.delete(name)
      }
    }
    this.#isRetrying = false
  }
}
