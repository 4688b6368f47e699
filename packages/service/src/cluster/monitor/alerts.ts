/**
 * Raises an alert for each of these problems:
 *
 * - A peer or an IPFS node is down, or the cluster has no leader.
 * - A disk is almost full or has failed, or garbage collection fails.
 * - Pins fail or have too few copies, or an internal check has failed.
 * - A feature reports a problem, such as a failed backup, an unusable denylist file, or orphaned copies in a mirror.
 *
 * Each alert is logged when it is raised and when it is cleared. Every server computes all alerts from the metrics of
 * the members, so callers can ask any server. `health.ts` serves the alerts.
 */

import { everyBeat, type Logger } from '@quorate/base'
import type { Alert, PeerIdString } from '@quorate/client/api'
import type { Members, PeerMonitor } from '@quorate/ports'
import { systemClock, type TrackerClock } from '../../node/clock.ts'
import { COLLECTION_METRIC } from './informers/collection.ts'
import { FAILED_CHECKS_METRIC } from './informers/failed-checks.ts'
import { FAILED_DISKS_METRIC } from './informers/failed-disks.ts'
import { LOST_WRITES_METRIC } from './informers/lost-writes.ts'

const CHECK_INTERVAL_MS = 1_000
/** A problem must last this long to raise an alert, because short outages during restarts and elections are normal. */
const RAISE_AFTER_MS = 3_000
/**
 * How long a peer that this server has never reached must be down to raise an alert. Such a peer may have just joined
 * and still be starting.
 */
const RAISE_UNMET_AFTER_MS = 15_000
/** A disk is reported as almost full when at most this fraction of its storage is free, which includes 0 of 0 bytes. */
const LOW_SPACE = 0.05

const LOST_WRITES =
  'this server has acknowledged writes that the other servers have lost, so it accepts no more changes. See quorate-ctl doctor'

export interface Problem {
  readonly name:
    | 'ping'
    | 'ipfs'
    | 'disk'
    | 'failed_disks'
    | 'collection'
    | 'pin_errors'
    | 'missing_copies'
    | 'lost_writes'
    | 'failed_checks'
    | 'unusable_denylists'
    | 'leader'
    | 'recovered'
    | 'backup'
    | 'mirror'
  /** The affected peer. */
  readonly peer: PeerIdString
  readonly reason: string
}

export interface AlertsComponents {
  /** The ID of this peer. */
  readonly id: PeerIdString
  readonly members: Members
  readonly monitor: Pick<PeerMonitor, 'lastOf' | 'unexpired'>
  /** Returns whether a peer currently responds. It returns true for this peer itself. */
  readonly isAlive: (peer: PeerIdString) => boolean
  readonly leader: () => PeerIdString | undefined
  /**
   * Explains what prevents the election of a leader, and what the operator can do. Returns an empty string if the cause
   * is unknown.
   */
  readonly electionProblem: () => string
  /** Returns a value if another server has been recovered into a new cluster, which this server must then join. */
  readonly recovery?: () => { readonly peer: PeerIdString; readonly message: string } | undefined
  /** The problems that the features find. @default none */
  readonly ofFeatures?: () => readonly Problem[]
  readonly logger: Logger
  /** @default the system clock */
  readonly clock?: Pick<TrackerClock, 'now' | 'elapsed'>
}

/** Returns all current problems. */
export function findProblems(components: AlertsComponents): Problem[] {
  const { id, members, monitor, isAlive, leader, electionProblem } = components
  const problems: Problem[] = []
  if (leader() === undefined)
    problems.push({
      name: 'leader',
      peer: id,
      reason: `the cluster has no leader, so writes are blocked.${electionProblem()}`
    })
  const recovery = components.recovery?.()
  if (recovery !== undefined) problems.push({ name: 'recovered', peer: recovery.peer, reason: recovery.message })
  for (const peer of members.ids()) {
    if (!isAlive(peer)) problems.push({ name: 'ping', peer, reason: 'the peer does not answer' })
    else for (const [name, reason] of reportedProblems(peer, monitor)) problems.push({ name, peer, reason })
  }
  return [...problems, ...(components.ofFeatures?.() ?? [])]
}

/** Yields the name and reason of each problem that the metrics of a peer show. */
function* reportedProblems(
  peer: PeerIdString,
  monitor: AlertsComponents['monitor']
): Generator<[Problem['name'], string]> {
  const value = (name: string): number | undefined => {
    const metric = monitor.unexpired(name, peer)
    return metric && Number(metric.value)
  }
  const [free, used] = [value('freespace'), value('reposize')]
  if (free === undefined && monitor.lastOf('freespace', peer) !== undefined)
    yield ['ipfs', 'the IPFS node of the peer does not answer']
  if (free !== undefined && used !== undefined && free <= LOW_SPACE * (free + used))
    yield ['disk', `only ${free} of the ${free + used} bytes of its IPFS storage are free`]
  const failed = value(FAILED_DISKS_METRIC) ?? 0
  if (failed > 0)
    yield [FAILED_DISKS_METRIC, `${failed} of its disks ${failed === 1 ? 'is' : 'are'} missing or failing`]
  const refusal = monitor.unexpired(COLLECTION_METRIC, peer)?.value ?? ''
  if (refusal !== '') yield [COLLECTION_METRIC, `garbage collection cannot run: ${refusal}`]
  const errors = value('pin_errors') ?? 0
  const failing = errors === 1 ? '1 pin has failed' : `${errors} pins have failed`
  if (errors > 0) yield ['pin_errors', `${failing}. See quorate-ctl status --filter error`]
  const missing = value('missing_copies') ?? 0
  const which = missing === 1 ? '1 pin has fewer copies than it' : `${missing} pins have fewer copies than they`
  if (missing > 0) yield ['missing_copies', `${which} should`]
  if ((value(LOST_WRITES_METRIC) ?? 0) > 0) yield [LOST_WRITES_METRIC, LOST_WRITES]
  if ((value(FAILED_CHECKS_METRIC) ?? 0) > 0)
    yield [FAILED_CHECKS_METRIC, 'it has refused an action, because an internal check has failed']
}

interface Raised {
  readonly problem: Problem
  /** When the problem was first seen, in milliseconds since the Unix epoch. */
  readonly sinceMs: number
  /** When the problem was first seen, on the monotonic clock. */
  readonly beganMs: number
  /** Whether the problem has lasted long enough to raise an alert. */
  readonly isRaised: boolean
}

/** Checks for problems once a second, and keeps the list of raised alerts. */
export class Alerts {
  readonly #parts: AlertsComponents
  readonly #clock: Pick<TrackerClock, 'now' | 'elapsed'>
  #known = new Map<string, Raised>()
  /** The members that this peer has reached at least once. */
  #met: ReadonlySet<PeerIdString> = new Set()

  constructor(components: AlertsComponents) {
    this.#parts = components
    this.#clock = components.clock ?? systemClock
  }

  /** Checks until the result is disposed. */
  start(): Disposable {
    return everyBeat(CHECK_INTERVAL_MS, () => this.check())
  }

  /** Updates the alerts. Called by the timer. */
  check(): void {
    const elapsedMs = this.#clock.elapsed()
    const known = new Map<string, Raised>()
    const { members, isAlive } = this.#parts
    this.#met = new Set(members.ids().filter((peer) => isAlive(peer) || this.#met.has(peer)))
    for (const problem of findProblems(this.#parts)) {
      const key = `${problem.name} ${problem.peer}`
      const before = this.#known.get(key)
      const sinceMs = before?.sinceMs ?? this.#clock.now()
      const beganMs = before?.beganMs ?? elapsedMs
      const isUnmet = problem.name === 'ping' && !this.#met.has(problem.peer)
      const due =
        problem.name === 'recovered' || elapsedMs - beganMs >= (isUnmet ? RAISE_UNMET_AFTER_MS : RAISE_AFTER_MS)
      if (due && before?.isRaised !== true)
        this.#parts.logger.warn({ alert: problem.name, peer: problem.peer }, `alert: ${problem.reason}`)
      known.set(key, { problem, sinceMs, beganMs, isRaised: due })
    }
    for (const [key, { problem, isRaised }] of this.#known) {
      if (isRaised && !known.has(key))
        this.#parts.logger.info({ alert: problem.name, peer: problem.peer }, `alert cleared: ${problem.reason}`)
    }
    this.#known = known
  }

  /** The raised alerts, newest first. */
  list(): readonly Alert[] {
    return [...this.#known.values()]
      .filter(({ isRaised }) => isRaised)
      .sort((a, b) => b.beganMs - a.beganMs)
      .map(({ problem, sinceMs }) => {
        const metric = this.#parts.monitor.lastOf(problem.name, problem.peer)
        return {
          name: problem.name,
          peer: problem.peer,
          value: problem.reason,
          weight: 0,
          partitionable: false,
          valid: false,
          receivedAtMs: metric?.receivedAtMs ?? sinceMs,
          expireAtMs: metric?.expireAtMs ?? sinceMs,
          triggeredAtMs: sinceMs
        }
      })
  }
}
