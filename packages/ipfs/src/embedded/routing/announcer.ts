/**
 * Announces to the DHT which blocks this node has, so that other nodes can find them. `node-routing.ts` creates the
 * announcer unless the strategy is `none`.
 *
 * DHT servers keep a provider record for 48 hours, so every 22 hours a *sweep* announces all content again. After a
 * restart, the node resumes an unfinished sweep. New pins are announced from a separate queue, newest first.
 *
 * A node cannot tell whether the DHT is small or whether it sees only a small part of a large DHT. Servers also lose
 * records. The announcer therefore regularly looks up a sample of its own records. It starts another sweep if records
 * are missing, if it finds more servers than it sent the records to, or if the node has a new address.
 *
 * A record is useless without the address of its provider. `address-upkeep.ts` keeps that address in the DHT.
 */

import { randomInt } from 'node:crypto'
import { setMaxListeners } from 'node:events'
import type { BackgroundWorker, Logger, WorkerStatus } from '@quorate/base'
import { Activity, Backoff, errorMessage, pause, Tasks } from '@quorate/base'
import type { AnnounceHealth, AnnounceStatus } from '../../connector.ts'
import { rawCidOf } from '../../dag/cids.ts'
import type { NodeSet } from '../../dag/multihash-set.ts'
import type { StoredPin } from '../store/pin-store.ts'
import { AddressUpkeep, type AddressUpkeepComponents } from './address-upkeep.ts'
import type { AnnouncedContent } from './announced-content.ts'
import type { DhtClient } from './dht-client.ts'
import { REPLICATION } from './dht-lookup.ts'
import { POSITIONS } from './key-space.ts'
import { KeySpool } from './key-spool.ts'
import { FAILURES_TO_REPORT, type Outcome, RecordQueue } from './record-queue.ts'
import type { SweepState } from './sweep-store.ts'

const SWEEP_INTERVAL_MS = 22 * 60 * 60 * 1000
const FIRST_RETRY_MS = 5000
/** The longest pause between sweeps while repeated sweeps fail to get the records into the DHT. */
const LONGEST_SWEEP_PAUSE_MS = 60 * 60 * 1000
/**
 * The pause between checks of the node's own records. A check opens about 70 connections, which is most of the work
 * that an idle node does.
 */
const CHECK_INTERVAL_MS = 3 * 60 * 1000
/**
 * How often the node's addresses are published, as the specification recommends. Servers forget an address after 15
 * minutes.
 */
const ADDRESS_INTERVAL_MS = 10 * 60 * 1000
/** The longest pause between checks while records are missing, the DHT is small, or the DHT does not answer. */
const SHORT_CHECK_PAUSE_MS = 30_000
/**
 * Maximum number of keys in each queue, which take about 15 MB. A sweep with more keys processes them in slices. If new
 * pins have more keys, the rest is left to a sweep.
 */
const KEYS_IN_MEMORY = 50_000
/** Maximum number of new pins that are waiting for their blocks to be listed. */
const MAX_UNLISTED_PINS = 10_000
/** Maximum number of new DAG nodes that those pins remember together, which take about 16 MB. */
const MAX_UNLISTED_NODES = 400_000
/**
 * Maximum number of new pins that are queued while the node has no public address. The limit is low because most such
 * nodes never get an address.
 */
const MAX_PINS_WITHOUT_ADDRESS = 1000
const NEW_PIN_REGIONS = 24
const SWEEP_REGIONS = 4
const SAMPLE_KEYS = 32
const CHECKED_KEYS = 4
const NO_ADDRESS =
  'this node has no public address; if others can reach it, set ipfs_connector.embedded.announce_multiaddress'

export type AnnouncerDht = AddressUpkeepComponents['dht'] & Pick<DhtClient, 'closestPeers' | 'addProvider' | 'check'>

export interface AnnouncerComponents extends AddressUpkeepComponents {
  readonly dht: AnnouncerDht
  readonly content: Pick<
    AnnouncedContent,
    'strategy' | 'listAll' | 'mayHaveInside' | 'listInside' | 'isOffered' | 'isPublic' | 'takeAllowed'
  >
  readonly loadState: () => SweepState | undefined
  /** Saves the state. Writes must take effect in the order of the calls. */
  readonly saveState: (state: SweepState) => Promise<void>
  readonly logger: Logger
}

export interface AnnouncerInit {
  /** The path of the temporary file in which a sweep stores its keys. */
  readonly spoolFile: string
  /** The pause after the first failure. It doubles with each further one. @default 5 seconds */
  readonly firstRetryMs?: number
  /** The pause between checks while no problem is known. @default 3 minutes */
  readonly checkIntervalMs?: number
  /** How often the node publishes its addresses to the servers closest to its ID. @default 10 minutes */
  readonly addressIntervalMs?: number
  /**
   * How many regions of the key space (see `record-queue.ts`) a sweep announces concurrently.
   *
   * @default 4
   */
  readonly sweepRegions?: number
  /** Maximum number of keys in each queue. @default 50,000 */
  readonly keysInMemory?: number
}

const NEVER_SWEPT: SweepState = {
  startedAtMs: 0,
  position: POSITIONS,
  isOwed: true,
  hasWaitingPins: false,
  fewestServers: REPLICATION,
  basis: [],
  sample: []
}

export class Announcer implements BackgroundWorker {
  readonly #components: AnnouncerComponents
  readonly #init: Required<AnnouncerInit>
  readonly #tasks = new Tasks()
  readonly #activity = new Activity('announcing')
  readonly #sweepBackoff: Backoff
  readonly #checkBackoff: Backoff
  readonly #newKeys: RecordQueue
  readonly #sweptKeys: RecordQueue
  readonly #addresses: AddressUpkeep
  readonly #unlisted: { readonly pin: StoredPin; readonly rank: number; readonly only: NodeSet | undefined }[] = []
  #unlistedNodes = 0
  #listing: Promise<void> | undefined
  #state = NEVER_SWEPT
  #counts: AnnounceStatus = {
    announced: 0,
    failed: 0,
    sweepProgress: 0,
    lastSweepMs: 0
  }
  #pinCount = 0
  /** The number of announced keys that the random sample was drawn from. */
  #sampledCount = 0
  /** The number of records that too few servers accepted, since the start of the current or most recent sweep. */
  #refusedCount = 0
  /**
   * True while a sweep is running that makes up for missing records or was resumed. False during a routine sweep that
   * only renews records.
   */
  #isCatchingUp = false
  #sweepPauseMs = 0
  #checkAtMs = 0
  /**
   * The problem that the last check found, or an empty string if it found none. Undefined if no check has run since the
   * start, or since a sweep made the last result obsolete.
   */
  #fault: string | undefined
  #loggedFailure = ''

  constructor(components: AnnouncerComponents, init: AnnouncerInit) {
    this.#components = components
    this.#init = {
      firstRetryMs: FIRST_RETRY_MS,
      checkIntervalMs: CHECK_INTERVAL_MS,
      addressIntervalMs: ADDRESS_INTERVAL_MS,
      sweepRegions: SWEEP_REGIONS,
      keysInMemory: KEYS_IN_MEMORY,
      ...init
    }
    this.#sweepBackoff = new Backoff(this.#init.firstRetryMs, LONGEST_SWEEP_PAUSE_MS)
    this.#checkBackoff = new Backoff(this.#init.firstRetryMs, SHORT_CHECK_PAUSE_MS)
    this.#addresses = new AddressUpkeep(components, {
      intervalMs: this.#init.addressIntervalMs,
      retryMs: 2 * this.#init.firstRetryMs
    })
    setMaxListeners(0, this.#tasks.signal)
    const shared = { dht: components.dht, firstRetryMs: this.#init.firstRetryMs, signal: this.#tasks.signal }
    this.#newKeys = new RecordQueue({
      ...shared,
      regions: () => NEW_PIN_REGIONS,
      onOutcome: (outcome) => this.#note(outcome)
    })
    this.#sweptKeys = new RecordQueue({
      ...shared,
      // New pins slow the sweep down but never stop it. Otherwise a steady stream of new pins could delay the sweep
      // until the old records expire.
      regions: () => (this.#hasWaitingPins ? 1 : this.#init.sweepRegions),
      onOutcome: (outcome) => {
        this.#activity.advance(outcome.announced.length)
        this.#note(outcome)
      }
    })
  }

  get counts(): AnnounceStatus {
    return this.#counts
  }

  get health(): AnnounceHealth {
    const failure = this.#failure
    if (failure !== '') return { state: 'failing', detail: failure }
    const pending = (detail: string): AnnounceHealth => ({ state: 'pending', detail })
    const { isOwed, sample, fewestServers } = this.#state
    if (!this.#hasAddress) return pending('it has no address')
    if (isOwed || this.#isCatchingUp) return pending('it is announcing all content')
    const isUnchecked = sample.length > 0 ? this.#fault === undefined : this.#hasWaitingPins
    if (isUnchecked) return pending('it has not looked up its records yet')
    return { state: 'confirmed', detail: fewestServers < REPLICATION ? smallDht(fewestServers) : '' }
  }

  start(): void {
    const saved = this.#components.loadState() ?? NEVER_SWEPT
    this.#state = { ...saved, isOwed: saved.isOwed || saved.hasWaitingPins }
    this.#sampledCount = saved.sample.length
    this.#tasks.run(() => Promise.all([this.#keepSweeping(), this.#keepChecking()]))
  }

  async stop(): Promise<void> {
    await Promise.all([this.#tasks.stop(), this.#listing, this.#newKeys.ended(), this.#sweptKeys.ended()])
    if (this.#state.hasWaitingPins && !this.#hasWaitingPins) await this.#save({ hasWaitingPins: false })
  }

  /** Returns the status for the list of background work. The progress in it refers to the sweep. */
  status(): WorkerStatus {
    // Having no public address is not reported as a failure, because most nodes are behind a NAT router and work well
    // there.
    if (!this.#hasAddress) return { name: 'announcing', state: 'idle', detail: NO_ADDRESS }
    const status = this.#activity.status()
    const { state, detail } = this.health
    if (state === 'failing') return { ...status, state, detail }
    if (this.#hasWaitingPins)
      return { ...status, state: 'working', detail: `blocks of new pins that wait: ${this.#newKeys.size}` }
    const isFound = state === 'confirmed' && this.#state.sample.length > 0
    return { ...status, detail: isFound ? `its records are found in the DHT${detail && `; ${detail}`}` : detail }
  }

  /**
   * Announces a new pin in the background. Call this before the pin is written, so that the flag `hasWaitingPins`
   * reaches the disk first. If the node crashes before the pin is announced, that flag makes the next start run a
   * sweep.
   *
   * @param only - the DAG nodes that are new in this version of a DAG. The others have been announced before.
   */
  add(pin: StoredPin, only?: NodeSet): void {
    if (this.#tasks.signal.aborted) return
    if (!this.#state.hasWaitingPins) void this.#save({ hasWaitingPins: true })
    const rank = 2 * ++this.#pinCount
    // Roots may fill the queue to twice the limit for other blocks, so that the blocks of one large pin leave room for
    // the roots of other pins.
    const maxKeys = this.#hasAddress ? 2 * this.#init.keysInMemory : MAX_PINS_WITHOUT_ADDRESS
    if (this.#newKeys.size >= maxKeys) this.#owe()
    else if (this.#components.content.isOffered(pin.cid)) this.#newKeys.add(pin.cid.multihash.bytes, rank + 1)
    if (!this.#components.content.mayHaveInside(pin)) return
    this.#unlisted.push({ pin, rank, only })
    this.#unlistedNodes += only?.size ?? 0
    while (this.#unlisted.length > MAX_UNLISTED_PINS || this.#unlistedNodes > MAX_UNLISTED_NODES) {
      this.#unlistedNodes -= this.#unlisted.shift()?.only?.size ?? 0
      this.#owe()
    }
    this.#startListing()
  }

  get #hasAddress(): boolean {
    return this.#components.dht.addresses().length > 0
  }

  get #hasWaitingPins(): boolean {
    return this.#newKeys.size > 0 || this.#unlisted.length > 0 || this.#listing !== undefined
  }

  /** The reason why other nodes may fail to find this node's content. Empty if no problem is known. */
  get #failure(): string {
    const error = this.#newKeys.failure ?? this.#sweptKeys.failure
    if (error !== undefined) return errorMessage(error)
    if (this.#refusedCount > 0) return `too few servers of the DHT accepted ${this.#refusedCount} of its records`
    const { state, lastError } = this.#activity.status()
    return this.#fault || (state === 'failing' ? (lastError?.message ?? '') : '')
  }

  #startListing(): void {
    if (this.#unlisted.length > 0 && this.#hasAddress) this.#listing ??= this.#listNewPins()
  }

  /** Lists the blocks of the new pins, newest pin first, and queues them for announcement. Never rejects. */
  async #listNewPins(): Promise<void> {
    for (let next = this.#unlisted.pop(); next !== undefined; next = this.#unlisted.pop()) {
      const { pin, rank, only } = next
      this.#unlistedNodes -= only?.size ?? 0
      const enqueue = (multihash: Uint8Array): void => {
        if (this.#newKeys.size >= this.#init.keysInMemory) throw new Error('too many blocks wait')
        this.#newKeys.add(multihash, rank)
      }
      await this.#components.content.listInside(pin, enqueue, this.#tasks.signal, { only }).catch(() => this.#owe())
    }
    this.#listing = undefined
  }

  #note({ announced, refused, named }: Outcome): void {
    const sample = [...this.#state.sample]
    for (const multihash of announced) {
      const at = sample.length < SAMPLE_KEYS ? sample.length : randomInt(this.#sampledCount + 1)
      if (at < SAMPLE_KEYS) sample[at] = multihash
      this.#sampledCount++
    }
    const fewestServers = Math.min(this.#state.fewestServers, named)
    // If the lookup found few servers, the next check is brought forward. The records may have reached only a small
    // part of the DHT, where they are of little use.
    if (named < REPLICATION) this.#checkAtMs = Math.min(this.#checkAtMs, performance.now() + SHORT_CHECK_PAUSE_MS)
    this.#state = { ...this.#state, sample, fewestServers }
    const counts = this.#counts
    this.#counts = { ...counts, announced: counts.announced + announced.length, failed: counts.failed + refused }
    this.#refusedCount += refused
    if (refused > 0) this.#owe()
    this.#logFailure()
  }

  #logFailure(): void {
    const error = this.#failure
    if (error !== '') this.#activity.noteError(error)
    if (error !== '' && this.#loggedFailure === '')
      this.#components.logger.warn({ error }, 'other nodes may not find the content of this one in the DHT')
    this.#loggedFailure = error
  }

  #owe(): void {
    if (!this.#state.isOwed) void this.#save({ isOwed: true })
  }

  /**
   * Updates the state and saves it. A failed write is only logged, because a node with a full disk can still announce.
   */
  async #save(change: Partial<SweepState>): Promise<void> {
    this.#state = { ...this.#state, ...change }
    await this.#components.saveState(this.#state).catch((error: unknown) => {
      this.#components.logger.debug({ error: errorMessage(error) }, 'cannot save the progress of announcing')
    })
  }

  /**
   * Sleeps for up to a second, and then does periodic housekeeping for the new pins. Resolves to false when the
   * announcer is stopping.
   */
  async #tick(): Promise<boolean> {
    const { signal } = this.#tasks
    await pause(Math.min(1000, this.#init.firstRetryMs), signal)
    if (this.#state.hasWaitingPins && !this.#hasWaitingPins) await this.#save({ hasWaitingPins: false })
    if (!signal.aborted) this.#startListing()
    return !signal.aborted
  }

  #basis(): string[] {
    return [this.#components.content.strategy, ...this.#components.dht.addresses()]
  }

  /** Runs a sweep whenever one is due, until the announcer stops. Never rejects. */
  async #keepSweeping(): Promise<void> {
    let endedAtMs = Number.NEGATIVE_INFINITY
    do {
      if (!this.#hasAddress) continue
      if (this.#components.content.takeAllowed()) this.#owe()
      if (this.#basis().some((part) => !this.#state.basis.includes(part))) this.#owe()
      const { position, isOwed, startedAtMs } = this.#state
      // The absolute difference is used because the system clock may have been set back.
      const isDue = position < POSITIONS || isOwed || Math.abs(Date.now() - startedAtMs) >= SWEEP_INTERVAL_MS
      if (!isDue || performance.now() < endedAtMs + this.#sweepPauseMs) continue
      try {
        await this.#sweep()
      } catch (error) {
        if (this.#tasks.signal.aborted) return
        this.#activity.fail(error)
        this.#logFailure()
      }
      endedAtMs = performance.now()
      this.#sweepPauseMs = this.#sweepBackoff.next()
    } while (await this.#tick())
  }

  async #sweep(): Promise<void> {
    const { content, logger } = this.#components
    const { signal } = this.#tasks
    const isNew = this.#state.position === POSITIONS
    this.#isCatchingUp = this.#state.isOwed || !isNew
    // During a routine sweep the old sample is kept, so that the checks can continue. Newly announced keys gradually
    // replace it, although some old keys may remain until the sweep ends.
    const oldSample = isNew ? this.#state.sample : []
    if (isNew) {
      const sample = this.#state.isOwed ? [] : oldSample
      this.#sampledCount = 0
      this.#refusedCount = 0
      const start = { startedAtMs: Date.now(), position: 0, isOwed: false, fewestServers: REPLICATION, sample }
      await this.#save({ ...start, basis: this.#basis() })
    }
    this.#activity.begin('blocks announced')
    await using spool = new KeySpool(this.#init.spoolFile)
    await content.listAll((multihash) => spool.add(multihash), signal)
    if (isNew) this.#activity.begin('blocks announced', spool.count)
    const slice = Math.ceil(POSITIONS / Math.max(1, Math.ceil(spool.count / this.#init.keysInMemory)))
    while (this.#state.position < POSITIONS) {
      const until = Math.min(POSITIONS, this.#state.position + slice)
      await spool.read(this.#state.position, until, (multihash, position) => this.#sweptKeys.add(multihash, -position))
      while (this.#state.position < until) {
        signal.throwIfAborted()
        if (this.#sweptKeys.size > 0) await this.#tick()
        const position = Math.min(until, this.#sweptKeys.firstPosition)
        this.#counts = { ...this.#counts, sweepProgress: position / POSITIONS }
        if (position > this.#state.position) await this.#save({ position })
      }
    }
    // The remaining keys of the old sample are dropped. Their pins may have been removed, in which case their records
    // would expire and fail later checks.
    await this.#save({ sample: this.#state.sample.filter((multihash) => !oldSample.includes(multihash)) })
    if (this.#isCatchingUp || this.#state.sample.length === 0) this.#fault = undefined
    this.#isCatchingUp = false
    this.#checkAtMs = 0
    this.#checkBackoff.reset()
    this.#activity.finish()
    const lastSweepMs = Date.now() - this.#state.startedAtMs
    this.#counts = { ...this.#counts, lastSweepMs }
    const facts = { blocks: spool.count, refused: this.#refusedCount, seconds: Math.round(lastSweepMs / 1000) }
    if (spool.count > 0) logger.info(facts, 'sent all records to the DHT')
  }

  /** Publishes the addresses and checks the records whenever that is due, until the announcer stops. Never rejects. */
  async #keepChecking(): Promise<void> {
    let failures = 0
    while (await this.#tick()) {
      // After the addresses were published, the check waits for the next tick, because a server needs a moment to read
      // the addresses from a new connection.
      if (!this.#hasAddress || (await this.#addresses.publishIfDue(this.#tasks.signal))) continue
      if (performance.now() < this.#checkAtMs) continue
      // A lookup tells the servers its key, and the block may have become private since it was announced.
      const sample = this.#state.sample.filter((multihash) => this.#components.content.isPublic(rawCidOf(multihash)))
      this.#state = { ...this.#state, sample }
      if (sample.length === 0) continue
      const { startedAtMs } = this.#state
      const before = this.#fault
      this.#checkAtMs = Number.POSITIVE_INFINITY
      try {
        this.#noteCheck(await this.#check(() => this.#state.startedAtMs === startedAtMs), before)
        failures = 0
      } catch (error) {
        if (this.#tasks.signal.aborted) return
        if (++failures < FAILURES_TO_REPORT) this.#checkAtMs = performance.now() + failures * this.#init.firstRetryMs
        else this.#noteCheck(errorMessage(error), before)
      }
    }
  }

  /**
   * Records the result of a check, and schedules the next check.
   *
   * @param before - the value of `#fault` when this check began
   */
  #noteCheck(fault: string, before: string | undefined): void {
    this.#fault = fault
    const { fewestServers, isOwed } = this.#state
    const isHealthy = fault === '' && !isOwed
    if (isHealthy && this.#refusedCount === 0) {
      this.#sweepBackoff.reset()
      this.#sweepPauseMs = this.#sweepBackoff.next()
    }
    const shortMs = this.#checkBackoff.next()
    const pauseMs = isHealthy && fewestServers === REPLICATION ? this.#init.checkIntervalMs : shortMs
    this.#checkAtMs = Math.min(this.#checkAtMs, performance.now() + pauseMs)
    const note = fewestServers < REPLICATION ? { note: smallDht(fewestServers) } : {}
    if (fault === '' && before !== '') this.#components.logger.info(note, 'found its own records in the DHT')
    this.#logFailure()
  }

  /**
   * Looks up some of this node's records and its address in the DHT, and requests a sweep if the records need to be
   * sent again. Returns a description of the problem, or an empty string if there is none.
   */
  async #check(isSameSweep: () => boolean): Promise<string> {
    const { dht } = this.#components
    const { sample, fewestServers } = this.#state
    const first = randomInt(sample.length)
    const keys = [...sample.slice(first), ...sample.slice(0, first)].slice(0, CHECKED_KEYS)
    const checks = await Promise.all(keys.map((multihash) => dht.check(multihash, this.#tasks.signal)))
    const missing = checks.filter(({ copies }) => copies === 0).length
    const weak = checks.filter(({ copies, answers }) => copies < answers / 2).length
    const hasGrown = checks.every(({ named }) => named > fewestServers)
    if ((hasGrown || weak >= checks.length / 2) && isSameSweep()) this.#owe()
    this.#counts = { ...this.#counts, foundRatio: 1 - missing / checks.length }
    if (missing === 0) return await this.#addresses.check(this.#tasks.signal)
    this.#checkBackoff.reset()
    return `the DHT lacks ${missing} of the ${checks.length} records that it has looked up`
  }
}

const smallDht = (servers: number): string => `it has found only ${servers} of the 20 servers that store a record`
