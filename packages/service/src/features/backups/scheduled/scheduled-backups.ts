/**
 * Makes backups on the schedule of the section `backup`. Runs on every server, because those without the section repeat what the others publish.
 * Created by `agent/server/parts.ts`.
 *
 * The servers with the section take their turn through the metrics of the leader, which therefore needs neither the section nor this release. A server
 * first publishes that it runs, and then reads the leader's metrics. It begins only if they have its claim and no other one. Of two servers that claim
 * at once, at least one sees the other. A claim ends with the metric, so a server that fails blocks the others only for the metric's time to live.
 */

import { errorMessage, type Logger, LoopWorker, pause, retry, type WorkerStatus } from '@quorate/base'
import {
  type BackupContent,
  type BackupFailure,
  type BackupSchedule,
  backupRecordsIn,
  backupScheduleIn,
  describeBackups,
  type PeerIdString
} from '@quorate/client'
import type { Metric } from '@quorate/ports'
import { nameOfPeer } from '../../../cluster/peer-names.ts'
import type { RunOutcome, RunProgress } from './messages.ts'
import type { BackupRecords } from './records.ts'
import { dueAtMs, orderOf } from './turn.ts'

const CHECK_INTERVAL_MS = 500

export interface ScheduledBackupsComponents {
  readonly records: BackupRecords
  readonly isAlive: (peer: PeerIdString) => boolean
  /** Whether this server can read the pinset, and knows a leader. */
  readonly isReady: () => boolean
  /** Which of names and tokens the cluster has now. */
  readonly contents: () => readonly BackupContent[]
  /** The values of the metric that the leader has. */
  readonly metricsOfLeader: (signal: AbortSignal) => Promise<readonly Pick<Metric, 'peer' | 'value'>[]>
  /**
   * Makes one backup, verifies and prunes. Undefined on a server without the section.
   *
   * @param hasBackups - whether this server has made a good backup in the target before
   */
  readonly run:
    | ((hasBackups: boolean, onProgress: (progress: RunProgress) => void, signal: AbortSignal) => Promise<RunOutcome>)
    | undefined
  readonly logger: Logger
}

export interface ScheduledBackupsInit {
  readonly id: PeerIdString
  /** The time to live of the metric. */
  readonly ttlMs: number
  /** @default 500 */
  readonly checkIntervalMs?: number
}

export class ScheduledBackups extends LoopWorker {
  readonly #parts: ScheduledBackupsComponents
  readonly #init: ScheduledBackupsInit
  #progress: RunProgress | undefined
  /** Since when a backup is due and no server makes it, by the monotonic clock. */
  #dueSinceMs: number | undefined
  #readyAtMs = 0
  /** Ends the current run. */
  #run: AbortController | undefined

  constructor(components: ScheduledBackupsComponents, init: ScheduledBackupsInit) {
    super('backup')
    this.#parts = components
    this.#init = init
  }

  protected run(): Promise<unknown> {
    const hasSection = this.#parts.run !== undefined
    return Promise.all([this.#repeat(() => this.#watch()), hasSection && this.#repeat(() => this.#check())])
  }

  /** As this server knows it. Undefined if no server has a schedule. */
  schedule(): BackupSchedule | undefined {
    return backupScheduleIn(this.#parts.records.metrics(), Date.now())
  }

  override status(): WorkerStatus {
    const status = { ...this.activity.status(), ...(this.#progress && { progress: this.#progress }) }
    const schedule = this.schedule()
    if (this.#parts.run === undefined || schedule === undefined)
      return { ...status, state: 'off', detail: 'this server has no section backup' }
    const detail = describeBackups(schedule, Date.now(), nameOfPeer)
    const { id } = this.#init
    if ([...schedule.failures, ...(schedule.damage ?? [])].some(({ peer }) => peer === id))
      return { ...status, state: 'failing', detail }
    const isOwn = (schedule.running ?? this.#order(schedule)[0]) === id
    return { ...status, state: this.#run !== undefined ? 'working' : isOwn ? 'idle' : 'standby', detail }
  }

  async #repeat(step: () => Promise<void>): Promise<void> {
    const { signal } = this.tasks
    while (!signal.aborted) {
      await step().catch((error: unknown) => {
        if (!signal.aborted)
          this.#parts.logger.debug({ error: errorMessage(error) }, 'cannot check the schedule of backups')
      })
      // The random part keeps two servers from claiming at the same moment again.
      const pauseMs = (this.#init.checkIntervalMs ?? CHECK_INTERVAL_MS) * (0.5 + Math.random())
      await pause(pauseMs, signal, { ref: false })
    }
  }

  async #watch(): Promise<void> {
    const { records, isReady } = this.#parts
    const nowMs = performance.now()
    if (isReady()) {
      this.#readyAtMs = nowMs
      await records.learn()
      await this.#publishNeeded()
      // The leader may have the claim for only half of its time to live, and another server would then begin.
    } else if (nowMs - this.#readyAtMs > this.#init.ttlMs / 3) {
      this.#run?.abort(new Error('the server has lost contact with the leader'))
    }
  }

  /** @param hasServices - as a run has found. By default, as the run before has */
  async #publishNeeded(hasServices?: boolean): Promise<void> {
    const { records, contents, run } = this.#parts
    if (run === undefined) return
    const before = records.own?.needed ?? []
    const needed = [...contents(), ...((hasServices ?? before.includes('services')) ? (['services'] as const) : [])]
    if (needed.join() !== before.join()) await records.update((own) => ({ ...own, needed }))
  }

  #order(schedule: BackupSchedule): readonly PeerIdString[] {
    return orderOf(schedule).filter(this.#parts.isAlive)
  }

  async #check(): Promise<void> {
    const { records, isReady } = this.#parts
    const schedule = this.schedule()
    if (schedule === undefined || !isReady() || schedule.running !== undefined || Date.now() < dueAtMs(schedule)) {
      this.#dueSinceMs = undefined
      return
    }
    // The servers before this one may be unable to begin, although they answer.
    this.#dueSinceMs ??= performance.now()
    if (performance.now() - this.#dueSinceMs < this.#order(schedule).indexOf(this.#init.id) * this.#init.ttlMs) return
    try {
      await records.update((own) => ({ ...own, isRunning: true }))
      if (await this.#hasTurn()) await this.#backUp()
    } finally {
      if (records.own?.isRunning === true) await records.update((own) => ({ ...own, isRunning: false }))
    }
  }

  /** Whether the leader has the claim of this server and no other one, and a backup is still due. */
  async #hasTurn(): Promise<boolean> {
    const { records, metricsOfLeader } = this.#parts
    const { id, ttlMs } = this.#init
    const { signal } = this.tasks
    const { version } = records.own!
    const read = async () => {
      const metrics = await metricsOfLeader(signal)
      const own = backupRecordsIn(metrics).find(({ peer }) => peer === id)
      if (own?.isRunning !== true || own.version < version) throw new Error('the leader does not have the claim yet')
      return metrics
    }
    const ofLeader = await retry(read, { signal, firstPauseMs: 20, timeoutMs: ttlMs })
    await records.learn(ofLeader)
    const schedule = backupScheduleIn(records.metrics(ofLeader), Date.now())
    if (schedule === undefined || schedule.servers.some(({ peer, isRunning }) => isRunning && peer !== id)) return false
    return Date.now() >= dueAtMs(schedule)
  }

  async #backUp(): Promise<void> {
    const { records, run, logger } = this.#parts
    const beganMs = Date.now()
    this.#run = new AbortController()
    const signal = AbortSignal.any([this.tasks.signal, this.#run.signal])
    logger.info('making a backup')
    const onProgress = (progress: RunProgress): void => {
      this.#progress = progress
    }
    const outcome = await run!(records.own?.goodAtMs !== undefined, onProgress, signal).catch(
      (error: unknown): RunOutcome => ({ isGood: false, failure: { kind: 'run', message: errorMessage(error) } })
    )
    const { isGood, failure, summary, verified } = outcome
    for (const warning of outcome.warnings ?? []) logger.warn({ warning }, 'a backup has met a problem in its target')
    this.#run = undefined
    this.#dueSinceMs = undefined
    if (!isGood && this.tasks.signal.aborted) return
    await this.#publishNeeded(outcome.hasServices)
    const earlier = this.schedule()?.failures.find(({ peer, kind }) => peer === this.#init.id && kind !== 'prune')
    const count = (isGood ? 0 : (earlier?.count ?? 0)) + 1
    const failed: BackupFailure | undefined = failure && { ...failure, atMs: Date.now(), count }
    await records.update(({ failure: _before, ...own }) => ({
      ...own,
      isRunning: false,
      ...(isGood && { goodAtMs: beganMs, saved: own.includes ?? [] }),
      ...(verified && { verified }),
      ...(failed && { failure: failed })
    }))
    if (isGood) {
      this.activity.finish()
      logger.info({ ...summary, seconds: Math.round((Date.now() - beganMs) / 1000) }, 'made a backup')
      if (summary?.namesLeftOut !== undefined)
        logger.warn(
          { names: summary.namesLeftOut },
          'the backup leaves out the names and their keys. Set backup.with_names'
        )
    }
    if (failure === undefined) return
    this.activity.noteError(failure.message)
    logger.error({ error: failure.message }, isGood ? 'cannot remove old backups' : 'the backup has failed, will retry')
  }
}
