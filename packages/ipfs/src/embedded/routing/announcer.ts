/**
 * Announces to the DHT of the public network which blocks this node has, so that other nodes find them. `node.ts` creates it unless the
 * strategy is `none`.
 *
 * The 20 peers whose keys are closest to the key of a block store its record, for 48 hours. A lookup of these peers takes seconds, which is
 * too long to repeat for each block. The announcer therefore processes the key space region by region: it finds all peers of a region once,
 * then sends each peer all its records over one stream. Kubo calls this a provide sweep.
 *
 * A sweep starts every 22 hours. New pins are announced individually, and again if that fails. If too many wait, the next sweep starts as
 * soon as possible. A restarted node continues the interrupted sweep.
 */

import { setTimeout as delay } from 'node:timers/promises'
import type { PeerId } from '@libp2p/interface'
import type { BackgroundWorker, Logger, WorkerStatus } from '@quorate/base'
import { Activity, retry, Semaphore } from '@quorate/base'
import type { AnnounceStatus } from '../../connector.ts'
import { closestTo, commonPrefixBits, isWithin, keyOfMultihash, multihashNear, withBitFlipped } from './key-space.ts'

/** https://github.com/libp2p/specs/blob/master/kad-dht/README.md#content-provider-advertisement-and-discovery */
const REPLICATION = 20
const SWEEP_INTERVAL_MS = 22 * 60 * 60 * 1000
const FIRST_RETRY_MS = 5000
const LONGEST_RETRY_MS = 10 * 60 * 1000
/** About 30 MB. If there are more keys, the announcer processes the key space in slices and lists all pins once for each slice. */
const KEYS_IN_MEMORY = 100_000
const CONCURRENT_PEERS = 16
const CONCURRENT_PINS = 4
/** If more new pins wait, they are left to the next sweep. */
const MAX_WAITING_PINS = 1000
const NO_ADDRESS =
  'this node has no public address; if others can reach it, set ipfs_connector.embedded.announce_multiaddress'

export interface AnnouncerDht {
  readonly isReachable: boolean
  closestPeers(multihash: Uint8Array, signal: AbortSignal): Promise<PeerId[]>
  addProvider(peer: PeerId, multihashes: readonly Uint8Array[], signal: AbortSignal): Promise<void>
}

/** The progress of the last sweep. It is stored on disk. */
export interface SweepProgress {
  readonly startedAtMs: number
  /** All keys before this one were announced. Undefined after a complete sweep. */
  readonly nextKey: Uint8Array | undefined
}

export interface AnnouncerComponents {
  readonly dht: AnnouncerDht
  /** The multihashes of all blocks to announce. */
  readonly content: () => AsyncIterable<Uint8Array>
  readonly loadProgress: () => SweepProgress | undefined
  readonly saveProgress: (progress: SweepProgress) => Promise<void>
  readonly logger: Logger
}

export interface AnnouncerInit {
  /** @default 20 */
  readonly replication?: number
  /** @default 22 hours */
  readonly sweepIntervalMs?: number
  /** The pause after the first failure. It doubles with each further one. @default 5 seconds */
  readonly firstRetryMs?: number
}

interface Content {
  readonly key: Uint8Array
  readonly multihash: Uint8Array
}

interface Peer {
  readonly id: PeerId
  readonly key: Uint8Array
}

export class Announcer implements BackgroundWorker {
  readonly #components: AnnouncerComponents
  readonly #replication: number
  readonly #sweepIntervalMs: number
  readonly #firstRetryMs: number
  readonly #stopped = new AbortController()
  readonly #activity = new Activity('announcing')
  readonly #slots = new Semaphore(CONCURRENT_PINS)
  #waitingPins = 0
  /** Whether the last attempt to announce a new pin has failed. */
  #isAddFailing = false
  /** Aborted if a new pin was left out since the last sweep began. The next sweep then follows without a pause. */
  #sweepNow = new AbortController()
  /**
   * True once a lookup has found `replication` peers. Later lookups that find fewer have failed; before that, the network may simply be
   * small.
   */
  #isLargeNetwork = false
  #running: Promise<void> | undefined
  #counts: AnnounceStatus = { announced: 0, failed: 0, sweepProgress: 0, lastSweepMs: 0 }

  constructor(components: AnnouncerComponents, init: AnnouncerInit = {}) {
    this.#components = components
    this.#replication = init.replication ?? REPLICATION
    this.#sweepIntervalMs = init.sweepIntervalMs ?? SWEEP_INTERVAL_MS
    this.#firstRetryMs = init.firstRetryMs ?? FIRST_RETRY_MS
  }

  get counts(): AnnounceStatus {
    return this.#counts
  }

  start(): void {
    this.#running = this.#run()
  }

  async stop(): Promise<void> {
    this.#stopped.abort()
    await this.#running
  }

  /** The progress is that of the sweep. */
  status(): WorkerStatus {
    // Most nodes are behind a router, and work well there.
    if (!this.#components.dht.isReachable) return { name: 'announcing', state: 'idle', detail: NO_ADDRESS }
    const status = this.#activity.status()
    if (this.#waitingPins === 0) return status
    const state = this.#isAddFailing ? 'failing' : status.state === 'idle' ? 'working' : status.state
    return { ...status, state, detail: `new pins that wait: ${this.#waitingPins}` }
  }

  /** Announces a new pin in the background. */
  add(multihash: Uint8Array): void {
    if (this.#waitingPins >= MAX_WAITING_PINS) {
      this.#sweepNow.abort()
      return
    }
    this.#waitingPins++
    const { signal } = this.#stopped
    retry(() => this.#addOne(multihash), { firstPauseMs: this.#firstRetryMs, longestPauseMs: LONGEST_RETRY_MS, signal })
      // It fails only when the announcer stops.
      .catch(() => undefined)
      .finally(() => this.#waitingPins--)
  }

  async #addOne(multihash: Uint8Array): Promise<void> {
    const release = await this.#slots.acquire()
    const { signal } = this.#stopped
    try {
      signal.throwIfAborted()
      this.#assertReachable()
      const peers = await this.#closestPeers(multihash, signal)
      const announced = await this.#announce([{ key: keyOfMultihash(multihash), multihash }], peers)
      if (announced === 0) throw new Error(`none of the ${peers.length} closest peers accepted the record`)
      this.#isAddFailing = false
    } catch (error) {
      this.#isAddFailing = true
      this.#activity.noteError(error)
      if (!signal.aborted)
        this.#components.logger.debug({ error: (error as Error).message }, 'cannot announce a new pin yet')
      throw error
    } finally {
      release()
    }
  }

  /** Never rejects. */
  async #run(): Promise<void> {
    const { signal } = this.#stopped
    let retryMs = this.#firstRetryMs
    while (!signal.aborted) {
      try {
        const last = this.#components.loadProgress()
        const isDone = last !== undefined && last.nextKey === undefined
        const waitMs = isDone ? last.startedAtMs + this.#sweepIntervalMs - Date.now() : 0
        if (waitMs > 0) await this.#pause(waitMs)
        if (signal.aborted) return
        await this.#sweep(last === undefined || isDone ? { startedAtMs: Date.now(), nextKey: Buffer.alloc(32) } : last)
        retryMs = this.#firstRetryMs
      } catch (error) {
        if (signal.aborted) return
        this.#activity.fail(error)
        // Logged at `info` for the first failure only.
        const level = retryMs === this.#firstRetryMs ? 'info' : 'debug'
        this.#components.logger[level]({ error: (error as Error).message }, 'cannot announce content to the DHT yet')
        await delay(retryMs, undefined, { signal }).catch(() => undefined)
        retryMs = Math.min(2 * retryMs, LONGEST_RETRY_MS)
      }
    }
  }

  #assertReachable(): void {
    if (!this.#components.dht.isReachable) throw new Error(NO_ADDRESS)
  }

  async #pause(ms: number): Promise<void> {
    // `setTimeout` fires at once if the delay is longer than 24 days.
    await delay(Math.min(ms, this.#sweepIntervalMs), undefined, {
      signal: AbortSignal.any([this.#stopped.signal, this.#sweepNow.signal])
    }).catch(() => undefined)
  }

  async #sweep({ startedAtMs, nextKey }: SweepProgress): Promise<void> {
    const { content, saveProgress, logger } = this.#components
    this.#assertReachable()
    let next: Buffer = Buffer.from(nextKey ?? Buffer.alloc(32))
    // A sweep from the first key on includes the pins that were left out so far. It is saved first, so that a failure does not cancel it.
    if (partOf(next) === 0) {
      await saveProgress({ startedAtMs, nextKey: next })
      this.#sweepNow = new AbortController()
    }
    let count = 0
    for await (const _multihash of content()) count++
    // It is not known how many blocks an interrupted sweep has left.
    this.#activity.begin('blocks announced', partOf(next) === 0 ? count : undefined)
    let refused = 0
    const slices = Math.max(1, Math.ceil(count / KEYS_IN_MEMORY))
    for (let slice = Math.floor(partOf(next) * slices); slice < slices; slice++) {
      const keys = await this.#slice(next, (slice + 1) / slices)
      for (let at = 0; at < keys.length; ) {
        this.#stopped.signal.throwIfAborted()
        const first = keys[at] as Content
        const region = await this.#region(first.multihash)
        let end = at + 1
        while (end < keys.length && isWithin((keys[end] as Content).key, first.key, region.bits)) end++
        const announced = await this.#announce(keys.slice(at, end), region.peers)
        this.#activity.advance(announced)
        refused += end - at - announced
        at = end
        next = Buffer.from(keys[at]?.key ?? next)
        this.#counts = { ...this.#counts, sweepProgress: partOf(next) }
        if (at < keys.length) await saveProgress({ startedAtMs, nextKey: next })
      }
      next = startOf((slice + 1) / slices)
    }
    await saveProgress({ startedAtMs, nextKey: undefined })
    if (refused === 0) this.#activity.finish()
    else this.#activity.fail(`no peer of the DHT accepted ${refused} of the records`)
    const lastSweepMs = Date.now() - startedAtMs
    this.#counts = { ...this.#counts, sweepProgress: 1, lastSweepMs }
    if (count > 0)
      logger.info({ blocks: count, seconds: Math.round(lastSweepMs / 1000) }, 'announced content to the DHT')
  }

  /** Returns the content between a key and a position in the key space, sorted by key. */
  async #slice(from: Buffer, untilPart: number): Promise<Content[]> {
    const keys: Content[] = []
    for await (const multihash of this.#components.content()) {
      const key = keyOfMultihash(multihash)
      if (from.compare(key) <= 0 && (untilPart >= 1 || partOf(key) < untilPart)) keys.push({ key, multihash })
    }
    return keys.sort((a, b) => Buffer.compare(a.key, b.key))
  }

  /**
   * Returns all peers of a region of the key space. For every key that begins with the first `bits` bits of the given one, the closest
   * peers are among them.
   */
  async #region(multihash: Uint8Array): Promise<{ bits: number; peers: readonly Peer[] }> {
    const peers = new Map<string, Peer>()
    const bits = await this.#explore(multihash, undefined, peers)
    return { bits, peers: [...peers.values()] }
  }

  /**
   * Adds all peers whose keys share the first `bits` bits with the key of `multihash`. If `bits` is undefined, chooses it so that enough
   * peers are found.
   *
   * A lookup finds the closest peers. If the farthest of them shares its first c bits with the key, the lookup found all peers that share
   * more than c bits. The remaining peers that share exactly c bits are found by a lookup in the middle of their half, and so on down to
   * `bits`.
   */
  async #explore(multihash: Uint8Array, bits: number | undefined, peers: Map<string, Peer>): Promise<number> {
    const found = await this.#closestPeers(multihash, this.#stopped.signal)
    for (const peer of found) peers.set(peer.id.toString(), peer)
    if (!this.#isLargeNetwork) return 0
    const key = keyOfMultihash(multihash)
    const common = Math.min(...found.map((peer) => commonPrefixBits(key, peer.key)))
    const from = bits ?? common
    for (let bit = common; bit >= from; bit--) {
      await this.#explore(multihashNear(withBitFlipped(key, bit), bit + 1), bit + 1, peers)
    }
    return from
  }

  async #closestPeers(multihash: Uint8Array, signal: AbortSignal): Promise<Peer[]> {
    const ids = await this.#components.dht.closestPeers(multihash, signal)
    if (ids.length >= this.#replication) this.#isLargeNetwork = true
    else if (ids.length === 0 || (this.#isLargeNetwork && ids.length < this.#replication / 2)) {
      throw new Error(`a lookup found ${ids.length} of the ${this.#replication} closest peers`)
    }
    return ids.map((id) => ({ id, key: keyOfMultihash(id.toMultihash().bytes) }))
  }

  /** Sends each peer the records for which it is one of the closest peers. Returns the number of records that at least one has accepted. */
  async #announce(contents: readonly Content[], peers: readonly Peer[]): Promise<number> {
    const { signal } = this.#stopped
    const byPeer = new Map<Peer, number[]>()
    for (const [i, { key }] of contents.entries()) {
      for (const peer of closestTo(key, peers, this.#replication)) {
        const known = byPeer.get(peer)
        if (known === undefined) byPeer.set(peer, [i])
        else known.push(i)
      }
      if (i % 1000 === 999) await new Promise((resolve) => setImmediate(resolve))
    }
    const isTaken = new Uint8Array(contents.length)
    const waiting = [...byPeer]
    const send = async (): Promise<void> => {
      for (let next = waiting.pop(); next !== undefined && !signal.aborted; next = waiting.pop()) {
        const [peer, indexes] = next
        const multihashes = indexes.map((i) => (contents[i] as Content).multihash)
        try {
          await this.#components.dht.addProvider(peer.id, multihashes, signal)
          for (const i of indexes) isTaken[i] = 1
        } catch {
          // Peers leave the network all the time. The other closest peers have the same records.
        }
      }
    }
    await Promise.all(Array.from({ length: CONCURRENT_PEERS }, send))
    signal.throwIfAborted()
    const announced = isTaken.reduce((sum, taken) => sum + taken, 0)
    const { counts } = this
    this.#counts = {
      ...counts,
      announced: counts.announced + announced,
      failed: counts.failed + contents.length - announced
    }
    return announced
  }
}

/** The position of a key in the key space, from 0 to 1. */
const partOf = (key: Uint8Array): number => Buffer.from(key).readUIntBE(0, 6) / 2 ** 48

function startOf(part: number): Buffer {
  const key = Buffer.alloc(32)
  if (part < 1) key.writeUIntBE(Math.ceil(part * 2 ** 48), 0, 6)
  return key
}
