/**
 * The worker that runs one `Mirror` for each datacenter in `cluster.mirrors`, while this server is the leader. It
 * publishes the progress as a metric, so that every server can report it and the next leader can resume from there.
 */

import { type AbortOptions, Activity, type BackgroundWorker, Lock, type Logger, type WorkerStatus } from '@quorate/base'
import { ApiError, BadRequestError, type MirrorDecision } from '@quorate/client/api'
import type { MirrorRule } from '@quorate/config'
import type { Informer } from '@quorate/ports'
import { measured } from '../../../cluster/monitor/informers/measured.ts'
import type { Peer, Server } from '../needs.ts'
import { Mirror } from './mirror.ts'
import { claimsOfMirror } from './mirror-claims.ts'
import { MIRRORS_METRIC, type MirrorPosition, type MirrorReport, readMirrors } from './mirrors-metric.ts'
import { sourceRecordStore } from './source-record.ts'

const METRIC_TTL_MS = 10_000

export interface MirrorsComponents extends Server, Pick<Peer, 'members'> {
  readonly logger: Logger
}

export class Mirrors implements BackgroundWorker {
  readonly #parts: MirrorsComponents
  /** The mirror rules, grouped by the name of their source datacenter. */
  readonly #rules: ReadonlyMap<string, readonly MirrorRule[]>
  readonly #activity = new Activity('mirrors')
  readonly #stopping = new AbortController()
  #mirrors: readonly Mirror[] = []
  readonly #running = new Lock()
  #leading: AbortController | undefined
  #off = (): void => undefined

  constructor(components: MirrorsComponents, rules: readonly MirrorRule[]) {
    this.#parts = components
    this.#rules = Map.groupBy(rules, ({ from }) => from)
  }

  start(): void {
    this.#off = this.#parts.raft.on('role', () => this.#onRole())
    this.#onRole()
  }

  async stop(): Promise<void> {
    this.#off()
    this.#stopping.abort()
    this.#leading?.abort()
    await this.#running.idle()
  }

  /**
   * Returns the combined status of all mirrors. Mirrors run continuously, so there is never a finished run to report.
   */
  status(): WorkerStatus {
    const status = this.#activity.status()
    if (this.#rules.size === 0) return { ...status, state: 'off', detail: 'cluster.mirrors is empty' }
    if (this.#leading === undefined) return this.#activity.standby()
    const all = this.#mirrors.map((mirror) => mirror.status())
    const isBehind = all.some(({ state, lagMs }) => state !== 'following' || lagMs > 0)
    return {
      ...status,
      state: all.some(({ error, refused }) => error !== '' || refused > 0) ? 'failing' : isBehind ? 'working' : 'idle',
      detail: all
        .map(({ from, state, refused }) => `${from}: ${state}${refused > 0 ? `, ${refused} refused` : ''}`)
        .join('; '),
      progress: { done: all.reduce((sum, { copied }) => sum + copied, 0), unit: 'pins copied' }
    }
  }

  /** Passes an operator's decision to the mirror. Must be called on the leader. See `MirrorsApi.decide`. */
  async decide(from: string, decision: MirrorDecision, options: AbortOptions): Promise<void> {
    if (!this.#rules.has(from))
      throw new BadRequestError(`cluster.mirrors of the leader has no rule for datacenter ${JSON.stringify(from)}`)
    const mirror = this.#mirrors.find((one) => one.status().from === from)
    if (mirror === undefined) throw new ApiError('not-ready', 'the mirrors do not run yet: the leader has changed')
    await mirror.decide(decision, options)
  }

  #onRole(): void {
    const isLeader = this.#parts.raft.status().role === 'leader'
    if (isLeader === (this.#leading !== undefined) || this.#stopping.signal.aborted) return
    this.#leading?.abort()
    this.#leading = isLeader ? new AbortController() : undefined
    const signal = this.#leading?.signal
    // The lock makes the new mirrors wait until the mirrors of an earlier term have stopped.
    if (signal !== undefined) void this.#running.run(() => this.#lead(signal))
  }

  async #lead(signal: AbortSignal): Promise<void> {
    if (signal.aborted) return
    const { datacenters, state, consensus, logger } = this.#parts
    this.#mirrors = [...this.#rules].map(
      ([from, rules]) =>
        new Mirror(
          {
            theirs: datacenters.client(from),
            ...claimsOfMirror(from, this.#parts),
            record: sourceRecordStore(from, state.peerRecords, consensus),
            logger,
            onError: (reason) => this.#activity.noteError(`${from}: ${reason}`)
          },
          rules,
          this.#lastPosition(rules)
        )
    )
    await Promise.all(this.#mirrors.map((mirror) => mirror.run(signal)))
    this.#mirrors = []
  }

  /**
   * Returns the furthest position that a previous leader has published for these rules. Changes that it copied after
   * that position are copied again, which is harmless.
   */
  #lastPosition(rules: readonly MirrorRule[]): MirrorPosition | undefined {
    const { monitor, members } = this.#parts
    const text = JSON.stringify(rules)
    return members
      .ids()
      .flatMap((peer) => readMirrors(monitor.lastOf(MIRRORS_METRIC, peer)?.value))
      .flatMap((report) => (report.rules === text && report.position !== undefined ? [report.position] : []))
      .sort((a, b) => b.index - a.index)[0]
  }

  /** Returns the informer for the progress metric. It reports a value only on the leader. */
  informer(): Informer {
    return {
      name: MIRRORS_METRIC,
      ttlMs: METRIC_TTL_MS,
      measure: async () => {
        if (this.#mirrors.length === 0) return []
        const report = this.#mirrors.map((mirror): MirrorReport => {
          const { position } = mirror
          const status = mirror.status()
          const rules = JSON.stringify(this.#rules.get(status.from))
          return { status, rules, ...(position === undefined ? {} : { position }) }
        })
        return [measured(MIRRORS_METRIC, JSON.stringify(report))]
      }
    }
  }
}
