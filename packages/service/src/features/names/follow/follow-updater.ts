/**
 * The worker `follows`, which runs on the leader and keeps each follow up to date. When a followed name points to new
 * content, that content is pinned as the *successor*, and replaces the current pin once it has its copies.
 *
 * All progress is stored in the replicated state, so a new leader continues where the previous one stopped.
 */

import { type AbortOptions, Backoff, errorMessage, LoopWorker, nextBeat, type WorkerStatus } from '@quorate/base'
import type { Verdict } from '@quorate/client'
import type { CidString } from '@quorate/client/api'
import { clusterClock, ownerIn } from '@quorate/rules'
import type { FollowSeries, LocalFollows } from './local-follows.ts'

const TICK_MS = 1000
/**
 * A name is looked up again when its TTL expires, but the pause is clamped to this range. After failures, the pause
 * doubles from the shortest to the longest.
 */
const SHORTEST_PAUSE_MS = 5_000
const LONGEST_PAUSE_MS = 5 * 60_000
/** If a successor still lacks its copies after this time, the follow reports a problem. */
const OVERDUE_MS = 60_000
/**
 * Maximum number of concurrent checks. The operators have this limit, and all owners together have a separate limit of
 * the same size.
 */
const MAX_RUNNING = 16
const MAX_RUNNING_OF_OWNER = 2

export interface FollowUpdaterComponents {
  readonly follows: LocalFollows
  readonly isLeader: () => boolean
  /** Reports whether a pin has its minimum number of copies. */
  readonly copiesOf: (cid: CidString, options: AbortOptions, owner: string | undefined) => Promise<Verdict>
  /** Unpins content that no version or follow needs any more. */
  readonly tidy: (options: AbortOptions) => Promise<void>
}

/** The leader's in-memory schedule for one follow. Times are on the clock of `performance.now()`. */
interface Schedule {
  lookUpAtMs: number
  checkAtMs: number
  readonly backoff: Backoff
  lookUpError: string
}

export class FollowUpdater extends LoopWorker {
  readonly #parts: FollowUpdaterComponents
  /** The IDs of the follows that are being checked. The empty string stands for a running `tidy`. */
  readonly #running = new Set<string>()
  #schedules = new Map<string, Schedule>()

  constructor(components: FollowUpdaterComponents) {
    super('follows')
    this.#parts = components
  }

  protected async run(signal: AbortSignal): Promise<void> {
    while (await nextBeat(TICK_MS, signal)) this.#tick()
  }

  override status(): WorkerStatus {
    if (!this.#parts.isLeader()) return this.activity.standby()
    const status = this.activity.status()
    // Leave out the follows of owners. Their errors are not faults of the cluster, and each owner sees them in its own
    // list.
    const all = this.#parts.follows.all().filter(({ id }) => ownerIn(id) === undefined)
    const failing = all.filter(({ follow }) => follow.error !== '')
    const waiting = all.filter(({ pending }) => pending.length > 0).length
    const detail = `${all.length} followed, ${waiting} waiting for copies, ${failing.length} failing`
    const first = failing[0]?.follow
    if (first === undefined) return { ...status, state: waiting > 0 ? 'working' : 'idle', detail }
    const lastError = { message: `${first.path}: ${first.error}`, atMs: status.lastError?.atMs ?? Date.now() }
    return { ...status, state: 'failing', detail, lastError }
  }

  #tick(): void {
    if (!this.#parts.isLeader()) {
      this.#schedules.clear()
      return
    }
    this.#run('', (call) => this.#parts.tidy(call))
    const fresh = (): Schedule => ({
      lookUpAtMs: 0,
      checkAtMs: 0,
      backoff: new Backoff(SHORTEST_PAUSE_MS, LONGEST_PAUSE_MS),
      lookUpError: ''
    })
    const all = this.#parts.follows
      .all()
      .map((series) => ({ series, schedule: this.#schedules.get(series.id) ?? fresh() }))
    this.#schedules = new Map(all.map(({ series, schedule }) => [series.id, schedule]))
    const dueAtMs = ({ series, schedule }: (typeof all)[number]): number =>
      series.pending.length > 0 ? Math.min(schedule.checkAtMs, schedule.lookUpAtMs) : schedule.lookUpAtMs
    // Check the most overdue follow first, so that slow names cannot starve the others.
    for (const { series, schedule } of all
      .filter((one) => dueAtMs(one) <= performance.now())
      .sort((a, b) => dueAtMs(a) - dueAtMs(b)))
      if (this.#hasRoom(ownerIn(series.id))) this.#run(series.id, (call) => this.#check(series, schedule, call))
  }

  #hasRoom(owner: string | undefined): boolean {
    const alike = [...this.#running].map(ownerIn).filter((other) => (other === undefined) === (owner === undefined))
    const isOwnerBusy = owner !== undefined && alike.filter((other) => other === owner).length >= MAX_RUNNING_OF_OWNER
    return alike.length < MAX_RUNNING && !isOwnerBusy
  }

  #run(id: string, work: (call: AbortOptions) => Promise<void>): void {
    if (this.#running.has(id)) return
    this.#running.add(id)
    this.tasks.run(async (signal) => {
      await work({ signal }).catch((error: unknown) => this.activity.noteError(error))
      this.#running.delete(id)
    })
  }

  async #check(series: FollowSeries, schedule: Schedule, call: AbortOptions): Promise<void> {
    if (schedule.lookUpAtMs <= performance.now()) await this.#lookUp(series, schedule, call)
    const problem = (await this.#awaitSuccessor(series.id, schedule, call).catch(errorMessage)) || schedule.lookUpError
    if (call.signal?.aborted === true || !this.#parts.isLeader()) return
    if (problem === '') this.activity.finish()
    else if (ownerIn(series.id) === undefined) this.activity.noteError(`${series.follow.path}: ${problem}`)
    await this.#parts.follows.report(series.id, problem, call)
  }

  async #lookUp(series: FollowSeries, schedule: Schedule, call: AbortOptions): Promise<void> {
    let pauseMs: number
    try {
      pauseMs = await this.#parts.follows.update(series, call)
      schedule.lookUpError = ''
      schedule.backoff.reset()
    } catch (error) {
      schedule.lookUpError = errorMessage(error)
      pauseMs = schedule.backoff.next()
    }
    schedule.lookUpAtMs = performance.now() + Math.min(Math.max(pauseMs, SHORTEST_PAUSE_MS), LONGEST_PAUSE_MS)
  }

  /**
   * Checks the copies of a follow's successor, and makes it the current pin if it has enough.
   *
   * @returns a description of the successor's problem, or an empty string if there is none
   */
  async #awaitSuccessor(id: string, schedule: Schedule, call: AbortOptions): Promise<string> {
    const next = this.#parts.follows.get(id)?.pending[0]
    if (next === undefined) return ''
    const waitedMs = clusterClock.now() - next.atMs
    schedule.checkAtMs = performance.now() + Math.min(waitedMs / 10, OVERDUE_MS)
    const verdict = await this.#parts.copiesOf(next.cid, call, ownerIn(id))
    if (verdict.type === 'reached') await this.#parts.follows.promote(id, next.cid, call)
    if (verdict.type === 'failed') return `the successor is unavailable: ${verdict.reason}`
    return verdict.type === 'waiting' && waitedMs > OVERDUE_MS
      ? `the successor ${next.cid} does not have its copies yet`
      : ''
  }
}
