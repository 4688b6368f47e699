/**
 * The worker `names`, which runs on the leader. It renews the records of the cluster's own names before they expire,
 * and announces them to the DHT and the routers. The announcement status is kept only in memory, so a new leader
 * announces all names again.
 */

import { backoffMs, errorMessage, type Logger, LoopWorker, nextBeat, type WorkerStatus } from '@quorate/base'
import type { PeerIdString } from '@quorate/client/api'
import type { Announcement } from '@quorate/ports'
import { clusterClock } from '@quorate/rules'
import type { StoredName, StoredPublication } from '../../../state/names/stored-name.ts'
import type { PinsetState } from '../../../state/pinset-state.ts'
import type { NameRouting } from '../resolve/ipns-records.ts'
import type { LocalNames } from './local-names.ts'
import { networkRecord } from './network-record.ts'

const CHECK_INTERVAL_MS = 1_000
/**
 * How often a record is announced again, which is necessary because DHT nodes come and go. Kubo uses the same interval.
 */
const ANNOUNCE_INTERVAL_MS = 4 * 3_600_000
const ANNOUNCE_TIMEOUT_MS = 120_000
const RETRY_FIRST_MS = 2_000
/** Maximum pause between retries. It is short, so that a name can be resolved soon after a network outage ends. */
const RETRY_LONGEST_MS = 60_000
const MAX_RUNNING = 16

export interface RepublisherComponents {
  readonly state: Pick<PinsetState, 'names' | 'watchNames'>
  readonly names: Pick<LocalNames, 'renew' | 'noteSequence'>
  /** Access to the DHT and the routers. Undefined if the IPFS node is on a private network. */
  readonly routing: NameRouting | undefined
  readonly isLeader: () => boolean
  readonly logger: Logger
}

/** The announcement state of one record. It is replaced when the name gets a new record. */
interface Task {
  readonly published: StoredPublication
  /** Aborts the announcement that is in progress. Undefined if there is none. */
  running: AbortController | undefined
  /** On the clock of `performance.now()`, which is never set back. */
  dueMs: number
  failures: number
  announcedMs?: number
  error: string | undefined
}

const isSameRecord = (a: StoredPublication, b: StoredPublication | undefined): boolean =>
  a.sequence === b?.sequence && a.expiresAtMs === b.expiresAtMs

export class Republisher extends LoopWorker {
  readonly #parts: RepublisherComponents
  readonly #byName = new Map<PeerIdString, Task>()
  #announcingCount = 0
  #isRenewing = false
  #renewalError: string | undefined

  constructor(components: RepublisherComponents) {
    super('names')
    this.#parts = components
  }

  protected async run(signal: AbortSignal): Promise<void> {
    const unwatch = this.#parts.state.watchNames(() => queueMicrotask(() => this.#check()))
    while (await nextBeat(CHECK_INTERVAL_MS, signal)) this.#check()
    unwatch()
  }

  override status(): WorkerStatus {
    if (!this.#parts.isLeader()) return this.activity.standby()
    const status = this.activity.status()
    const all = [...this.announcements()]
    const failing = all.filter(([, { state }]) => state === 'failing')
    if (failing[0] !== undefined) {
      const [id, { error }] = failing[0]
      const label = this.#parts.state.names().get(id)?.label
      return {
        ...status,
        state: 'failing',
        detail: `${failing.length} of ${all.length} names fail. ${label}: ${error}`
      }
    }
    return { ...status, state: this.#announcingCount > 0 ? 'working' : 'idle', detail: `${all.length} with a value` }
  }

  /** Returns the announcement status of each name that has a value. The map is empty unless this peer is the leader. */
  announcements(): Map<PeerIdString, Announcement> {
    const all = new Map<PeerIdString, Announcement>()
    if (!this.#parts.isLeader()) return all
    for (const { id, published, highestSequence } of this.#parts.state.names().values()) {
      if (published === undefined) continue
      const known = this.#byName.get(id)
      const task = isSameRecord(published, known?.published) ? known : undefined
      const error =
        highestSequence > published.sequence
          ? `the network has a newer record, with the sequence number ${highestSequence}. Somebody else may use the key. Publish again to replace it`
          : ((isDue(published) ? this.#renewalError : undefined) ?? task?.error)
      const { announcedMs } = task ?? {}
      const waiting = this.#parts.routing === undefined ? 'private' : 'pending'
      const state = error !== undefined ? 'failing' : announcedMs === undefined ? waiting : 'announced'
      all.set(id, { state, ...(announcedMs !== undefined && { announcedMs }), ...(error !== undefined && { error }) })
    }
    return all
  }

  #check(): void {
    if (this.tasks.signal.aborted) return
    const names = this.#parts.isLeader() ? this.#parts.state.names() : new Map<PeerIdString, StoredName>()
    for (const [id, task] of this.#byName) {
      if (isSameRecord(task.published, names.get(id)?.published)) continue
      task.running?.abort()
      this.#byName.delete(id)
    }
    const due: StoredName[] = []
    for (const name of names.values()) {
      const { id, published } = name
      if (published === undefined) continue
      if (isDue(published)) due.push(name)
      if (!this.#byName.has(id))
        this.#byName.set(id, { published, running: undefined, dueMs: 0, failures: 0, error: undefined })
    }
    if (due.length > 0 && !this.#isRenewing) {
      this.#isRenewing = true
      this.tasks.run(async () => {
        await this.#renew(due)
        this.#isRenewing = false
      })
    }
    this.#startAnnouncing()
  }

  async #renew(due: readonly StoredName[]): Promise<void> {
    const { signal } = this.tasks
    let failure: string | undefined
    for (const name of due) {
      if (signal.aborted || !this.#parts.isLeader()) return
      await this.#parts.names.renew(name, { signal }).catch((error: unknown) => {
        failure = `cannot renew the record: ${errorMessage(error)}`
        if (!signal.aborted) this.#report(name.id, failure, this.#renewalError === undefined)
        this.#renewalError = failure
      })
    }
    this.#renewalError = failure
  }

  #startAnnouncing(): void {
    const { routing } = this.#parts
    if (routing === undefined) return
    // Among new records, announce the most recently published first, because a user is probably waiting for it.
    const waiting = [...this.#byName]
      .filter(([, { running, dueMs }]) => running === undefined && dueMs <= performance.now())
      .filter(([, { published }]) => published.expiresAtMs > clusterClock.now())
      .sort(([, a], [, b]) => a.dueMs - b.dueMs || b.published.publishedMs - a.published.publishedMs)
    for (const [id, task] of waiting.slice(0, MAX_RUNNING - this.#announcingCount)) {
      task.running = new AbortController()
      const signal = AbortSignal.any([task.running.signal, this.tasks.signal])
      this.#announcingCount++
      this.tasks.run(async () => {
        // Only looking up the record or storing its sequence number can throw. The next announcement repeats both
        // steps.
        await this.#announce(routing, id, task, signal).catch(() => undefined)
        task.running = undefined
        this.#announcingCount--
      })
    }
  }

  async #announce(routing: NameRouting, id: PeerIdString, task: Task, signal: AbortSignal): Promise<void> {
    try {
      const limited = AbortSignal.any([signal, AbortSignal.timeout(ANNOUNCE_TIMEOUT_MS)])
      await routing.putNameRecord?.(id, task.published.record, { signal: limited })
      task.announcedMs = Date.now()
      task.dueMs = performance.now() + ANNOUNCE_INTERVAL_MS
      task.failures = 0
      task.error = undefined
      this.activity.finish()
    } catch (error) {
      if (signal.aborted) return
      task.error = errorMessage(error)
      this.#report(id, task.error, task.failures === 0)
      task.dueMs = performance.now() + backoffMs(RETRY_FIRST_MS, RETRY_LONGEST_MS, task.failures++)
    }
    // Check whether the network has a newer record, because other nodes often ignore an older record without reporting
    // an error.
    const found = await networkRecord(routing, id, signal)
    const name = this.#parts.state.names().get(id)
    if (found === undefined || name === undefined || found.sequence <= name.highestSequence) return
    await this.#parts.names.noteSequence(name, found.sequence, { signal })
  }

  #report(id: PeerIdString, error: string, isFirst: boolean): void {
    this.activity.noteError(error)
    const label = this.#parts.state.names().get(id)?.label
    if (isFirst) this.#parts.logger.warn({ label, error }, 'cannot publish a name, will try again')
  }
}

const isDue = ({ expiresAtMs, lifetimeMs }: StoredPublication): boolean =>
  clusterClock.now() >= expiresAtMs - lifetimeMs / 2
