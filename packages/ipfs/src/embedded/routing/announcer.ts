/**
 * Announces to the DHT which blocks this node has, so that other nodes find them. `node-routing.ts` creates it unless the strategy is `none`.
 *
 * Servers keep a record for 48 hours, so a sweep announces everything again every 22 hours. A restarted node continues its sweep. New pins
 * have a queue of their own, the newest first.
 *
 * A node cannot tell a small DHT from a small part of a large one, and servers lose records. The announcer therefore keeps looking up a
 * sample of its own records. It sweeps again if they are missing, if it finds more servers than it has sent them to, or if it has a new address.
 * Records are of no use without the address of their provider, which `address-upkeep.ts` keeps in the DHT.
 */

import { randomInt } from 'node:crypto'
import { setMaxListeners } from 'node:events'
import type { BackgroundWorker, Logger, WorkerStatus } from '@quorate/base'
import { Activity, Backoff, errorMessage, pause, Tasks } from '@quorate/base'
import type { AnnounceHealth, AnnounceStatus } from '../../connector.ts'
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
/** Between sweeps that do not help. */
const LONGEST_SWEEP_PAUSE_MS = 60 * 60 * 1000
/** A check opens about 70 connections, which is most of the work of an idle node. */
const CHECK_INTERVAL_MS = 3 * 60 * 1000
/** As the specification recommends. Servers forget an address after 15 minutes. */
const ADDRESS_INTERVAL_MS = 10 * 60 * 1000
/** While records are missing, or the DHT is small or does not answer. */
const SHORT_CHECK_PAUSE_MS = 30_000
/** About 15 MB in each queue. A sweep takes more keys in slices. What new pins have beyond it is left to a sweep. */
const KEYS_IN_MEMORY = 50_000
/** Of those whose content is not listed yet. */
const MAX_UNLISTED_PINS = 10_000
/** Most nodes without an address never get one. */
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
    'strategy' | 'listAll' | 'mayHaveInside' | 'listInside' | 'isOffered' | 'takeAllowed'
  >
  readonly loadState: () => SweepState | undefined
  /** Writes take effect in the order of the calls. */
  readonly saveState: (state: SweepState) => Promise<void>
  readonly logger: Logger
}

export interface AnnouncerInit {
  /** The path for a temporary file. */
  readonly spoolFile: string
  /** The pause after the first failure. It doubles with each further one. @default 5 seconds */
  readonly firstRetryMs?: number
  /** The pause between checks while all is well. @default 3 minutes */
  readonly checkIntervalMs?: number
  /** How often the node tells the servers closest to its ID its addresses. @default 10 minutes */
  readonly addressIntervalMs?: number
  /** How many regions a sweep works on at a time. @default 4 */
  readonly sweepRegions?: number
  /** @default 50,000 */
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
  readonly #unlisted: { readonly pin: StoredPin; readonly rank: number }[] = []
  #listing: Promise<void> | undefined
  #state = NEVER_SWEPT
  #counts: AnnounceStatus = {
    announced: 0,
    failed: 0,
    sweepProgress: 0,
    lastSweepMs: 0
  }
  #pinCount = 0
  /** How many keys the sample was drawn from. */
  #sampledCount = 0
  /** Of the running sweep, or else of the last one. */
  #refusedCount = 0
  /** False while a sweep runs that only renews records. */
  #isCatchingUp = false
  #sweepPauseMs = 0
  #checkAtMs = 0
  /** What the last check has found wrong. Empty if nothing, and undefined if there was none since the last sweep began. */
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
      // The sweep never stops for new pins, because they may keep coming until the old records expire.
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

  /** The progress is that of the sweep. */
  status(): WorkerStatus {
    // Most nodes are behind a router, and work well there.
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
   * Announces a new pin in the background. Call it before the pin is written: the note that pins wait is then on disk first, and a start
   * after a crash sweeps.
   */
  add(pin: StoredPin): void {
    if (this.#tasks.signal.aborted) return
    if (!this.#state.hasWaitingPins) void this.#save({ hasWaitingPins: true })
    const rank = 2 * ++this.#pinCount
    // The content of one large pin leaves room for the roots of others.
    const maxKeys = this.#hasAddress ? 2 * this.#init.keysInMemory : MAX_PINS_WITHOUT_ADDRESS
    if (this.#newKeys.size >= maxKeys) this.#owe()
    else if (this.#components.content.isOffered(pin.cid)) this.#newKeys.add(pin.cid.multihash.bytes, rank + 1)
    if (!this.#components.content.mayHaveInside(pin)) return
    if (this.#unlisted.push({ pin, rank }) > MAX_UNLISTED_PINS) {
      this.#unlisted.shift()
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

  /** Why strangers may not find the content. Empty if no reason is known. */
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

  /** Never rejects. */
  async #listNewPins(): Promise<void> {
    for (let next = this.#unlisted.pop(); next !== undefined; next = this.#unlisted.pop()) {
      const { pin, rank } = next
      const enqueue = (multihash: Uint8Array): void => {
        if (this.#newKeys.size >= this.#init.keysInMemory) throw new Error('too many blocks wait')
        this.#newKeys.add(multihash, rank)
      }
      await this.#components.content.listInside(pin, enqueue, this.#tasks.signal).catch(() => this.#owe())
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
    // Records in a small part of the DHT are of little use, so the check must not wait for long.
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

  /** Never rejects, because a node with a full disk can still announce. */
  async #save(change: Partial<SweepState>): Promise<void> {
    this.#state = { ...this.#state, ...change }
    await this.#components.saveState(this.#state).catch((error: unknown) => {
      this.#components.logger.debug({ error: errorMessage(error) }, 'cannot save the progress of announcing')
    })
  }

  /** Resolves to false when the announcer stops. */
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

  /** Never rejects. */
  async #keepSweeping(): Promise<void> {
    let endedAtMs = Number.NEGATIVE_INFINITY
    do {
      if (!this.#hasAddress) continue
      if (this.#components.content.takeAllowed()) this.#owe()
      if (this.#basis().some((part) => !this.#state.basis.includes(part))) this.#owe()
      const { position, isOwed, startedAtMs } = this.#state
      // The clock may have been set back.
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
    // The old sample stays if nothing is wrong, so that the checks go on. New keys replace it, unless too few are left.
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
    // Their pins may be gone, and their records would then expire.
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

  /** Never rejects. */
  async #keepChecking(): Promise<void> {
    let failures = 0
    while (await this.#tick()) {
      // A server needs a moment to read the addresses from a new connection, so the check waits for the next tick.
      if (!this.#hasAddress || (await this.#addresses.publishIfDue(this.#tasks.signal))) continue
      if (this.#state.sample.length === 0 || performance.now() < this.#checkAtMs) continue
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

  /** Plans the next check. @param before - the fault when this check began */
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

  /** Looks up some of the records and the address, and demands a sweep if they need one. Returns what is wrong, or an empty text. */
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
