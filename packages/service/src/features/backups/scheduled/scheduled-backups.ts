/**
 * The worker that makes backups on the schedule in the configuration section `backup`. It runs on every server, because
 * servers without that section still relay the records of the others. Created by `on-server.ts`.
 *
 * The servers that have the section decide whose turn it is through the metrics that the leader stores. The leader
 * itself does not need the section. A server first claims the turn by publishing that it is running, and then reads
 * the leader's metrics. It begins only if they contain its own claim and no other. If two servers claim at the same
 * time, at least one sees the other. A claim expires with its metric, so a failed server blocks the others only for the
 * metric's time to live.
 */

import { errorMessage, type Logger, LoopWorker, pause, retry, untilBeat, type WorkerStatus } from '@quorate/base'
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
  /** Returns whether this server can read the pinset and knows a leader. */
  readonly isReady: () => boolean
  /** Returns which of the optional contents `names` and `tokens` the cluster currently has. */
  readonly contents: () => readonly BackupContent[]
  /** Reads the backup metrics of all servers from the leader. */
  readonly metricsOfLeader: (signal: AbortSignal) => Promise<readonly Pick<Metric, 'peer' | 'value'>[]>
  /**
   * Makes one backup, then verifies and prunes the target. Undefined on a server without the section `backup`.
   *
   * @param hasBackups - whether this server has completed a backup in the target before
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
  /** Average interval between two checks of the schedule. @default 500 */
  readonly checkIntervalMs?: number
}

export class ScheduledBackups extends LoopWorker {
  readonly #parts: ScheduledBackupsComponents
  readonly #init: ScheduledBackupsInit
  #progress: RunProgress | undefined
  /** Monotonic time since which a backup has been due while no server is making it. */
  #dueSinceMs: number | undefined
  #readyAtMs = 0
  /** Aborts the current run. Undefined between runs. */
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

  /** Returns the cluster's backup schedule as this server knows it, or undefined if no server has a schedule. */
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
      // The jitter keeps two servers from claiming the turn at the same moment again and again.
      const intervalMs = this.#init.checkIntervalMs ?? CHECK_INTERVAL_MS
      const pauseMs = this.#parts.run === undefined ? untilBeat(intervalMs) : intervalMs * (0.5 + Math.random())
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
      // Without contact to the leader, the run is aborted early. The claim may expire there after only half of its time
      // to live, and another server would then begin.
    } else if (nowMs - this.#readyAtMs > this.#init.ttlMs / 3) {
      this.#run?.abort(new Error('the server has lost contact with the leader'))
    }
  }

  /**
   * Publishes which optional contents (names, tokens, services) the cluster has, and a backup therefore needs.
   *
   * @param hasServices - whether the latest run found registered services. If omitted, the previous finding is kept
   */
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
    // The servers ahead in the order get one time to live each to begin. After that this server tries, because they may
    // be unable to begin although they are alive.
    this.#dueSinceMs ??= performance.now()
    if (performance.now() - this.#dueSinceMs < this.#order(schedule).indexOf(this.#init.id) * this.#init.ttlMs) return
    try {
      await records.update((own) => ({ ...own, isRunning: true }))
      if (await this.#hasTurn()) await this.#backUp()
    } finally {
      if (records.own?.isRunning === true) await records.update((own) => ({ ...own, isRunning: false }))
    }
  }

  /**
   * Returns whether this server may begin: the leader has this server's claim and no other, and a backup is still due.
   */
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
    }
    if (failure === undefined) return
    this.activity.noteError(failure.message)
    logger.error({ error: failure.message }, isGood ? 'cannot remove old backups' : 'the backup has failed, will retry')
  }
}
