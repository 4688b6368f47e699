/**
 * Joins other nodes by gossip when a daemon starts, and again when it has lost contact with them. The nodes come from
 * `start_join`, from `retry_join` and from the members of the cluster. Called by `agent/open-node.ts`.
 */

import { errorMessage, type Logger, pause, pauseOrThrow, Tasks } from '@quorate/base'
import type { JoinOutcome, PeerIdString } from '@quorate/client/api'
import { type ClusterSection, isLookup, lookupLabel } from '@quorate/config'
import { StartError } from '@quorate/config/errors'
import { type JoinReport, othersIn } from './join-groups.ts'
import type { Pool } from './pool.ts'

const MEET_INTERVAL_MS = 2_000
/** Pause before a member that could not be joined is tried again. */
const MEET_PAUSE_MS = 60_000
/**
 * The shorter pause for a member that gossip has seen alive before. Such a member is still connected, so it was
 * probably just overloaded and has recovered.
 */
const MEET_AGAIN_MS = 4_000
/**
 * Maximum number of members that are joined at the same time. It is above 1 so that a member that hangs does not delay
 * the others.
 */
const MAX_MEETINGS = 4
/** The minimum time before a failed join is logged again if the reasons have changed. */
const CHANGED_WARNING_MS = 10_000
/** The minimum time before a failed join is logged again if the reasons are the same. */
const SAME_WARNING_MS = 5 * 60_000

/**
 * Matches the messages with which a node refuses a node of another cluster (`cluster-filter.ts`, `dialFailure`). Such a
 * refusal means that the join option is wrong, so retrying does not help.
 */
const REFUSAL = /Two clusters cannot be merged|part of wrong datacenter|cluster\.secret differs/

type JoinPool = Pick<Pool, 'join' | 'isAlone' | 'clusterId'> & {
  /** Receives the outcome of each `provider=` and `exec=` entry. */
  noteLookup?(label: string, outcome: JoinReport): void
}

export interface JoinLoop {
  /** Aborts with a {@link StartError} when the daemon must stop, because it could not join. */
  readonly failed: AbortSignal
  /** Replaces the entries of `retry_join`. */
  setRetryJoin(addresses: readonly string[]): void
  stop(): Promise<void>
}

/**
 * Starts to join the configured nodes in the background.
 *
 * @param isMember - whether this node already has a cluster from an earlier run. If so, it keeps running even if the
 *   configured nodes do not respond
 */
export function keepJoined(
  pool: JoinPool,
  config: Pick<ClusterSection, 'startJoin' | 'retryJoin' | 'retryIntervalMs' | 'retryMax'>,
  logger: Logger,
  isMember = false
): JoinLoop {
  const { startJoin, retryJoin, retryIntervalMs, retryMax } = config
  const failed = new AbortController()
  const tasks = new Tasks()
  const { signal } = tasks
  let addresses = retryJoin

  /**
   * Decides whether a failed join stops the daemon. A node that appears in its own list keeps running, because it may
   * be the first node, which the others will join.
   */
  const mustStop = (outcome: JoinReport): boolean =>
    outcome.hasSelf !== true && (!isMember || REFUSAL.test(reasons(outcome.errors)))

  let warned = { text: '', atMs: Number.NEGATIVE_INFINITY }
  const warnOf = (outcome: JoinReport): void => {
    const hasMet = othersIn(outcome) > 0
    const isWaiting = pool.clusterId() === undefined
    const failures = isWaiting ? [...outcome.errors, ...(outcome.warnings ?? [])] : outcome.errors
    if (failures.length === 0 || (hasMet && !isWaiting)) return
    const text = `${hasMet ? 'some nodes cannot be joined' : 'join failed'}, retrying in ${Math.round(retryIntervalMs / 1_000)}s: ${reasons(failures)}`
    if (performance.now() - warned.atMs < (text === warned.text ? SAME_WARNING_MS : CHANGED_WARNING_MS)) return
    warned = { text, atMs: performance.now() }
    logger.warn(text)
  }

  const joinOnce = async (): Promise<void> => {
    if (startJoin.length === 0) return
    const outcome = await pool.join(startJoin, { signal })
    const why = reasons(outcome.errors)
    if (othersIn(outcome) > 0) logger.info(`join completed, synced with ${othersIn(outcome)} initial agents`)
    else if (why === '') logger.info('there is no node to join but this one')
    else if (mustStop(outcome)) throw new StartError(`cannot join any node: ${why}`)
    else
      logger.warn(
        `join failed, but this node is ${isMember ? 'a member of a cluster already' : 'among the named nodes'}, and goes on: ${why}`
      )
  }
  const joinAgain = async (): Promise<void> => {
    for (let attempts = 0; ; await pauseOrThrow(retryIntervalMs, signal)) {
      // A node without a cluster keeps joining even if it knows other nodes, because its gossip group may be one of
      // several that have not merged yet.
      if (addresses.length === 0 || (attempts === 0 && !pool.isAlone() && pool.clusterId() !== undefined)) continue
      const outcome = await joinEntries(pool, addresses, signal)
      if (othersIn(outcome) > 0) logger.debug(`join completed, synced with ${othersIn(outcome)} initial agents`)
      attempts = outcome.joined > 0 || outcome.hasSelf === true ? 0 : attempts + 1
      if (retryMax > 0 && attempts > retryMax && mustStop(outcome)) {
        throw new StartError(`max join retry exhausted, exiting: ${reasons(outcome.errors)}`)
      }
      warnOf(outcome)
    }
  }
  const fail = (error: unknown): void => {
    if (!signal.aborted) failed.abort(error)
  }
  for (const run of [joinOnce, joinAgain]) tasks.run(() => run().catch(fail))
  return {
    failed: failed.signal,
    setRetryJoin: (next) => {
      addresses = next
    },
    stop: () => tasks.stop()
  }
}

/** Joins all entries of `retry_join` concurrently. This is the only place that runs `provider=` and `exec=` lookups. */
async function joinEntries(pool: JoinPool, entries: readonly string[], signal: AbortSignal): Promise<JoinReport> {
  const addresses = entries.filter((entry) => !isLookup(entry))
  const attempts = entries.filter(isLookup).map(async (entry) => {
    const { joinFound } = await import('./lookup/join-found.ts')
    const outcome = await joinFound(pool, entry, { signal, env: process.env })
    pool.noteLookup?.(lookupLabel(entry), outcome)
    return outcome
  })
  if (addresses.length > 0) attempts.unshift(pool.join(addresses, { signal }))
  const outcomes = await Promise.all(attempts)
  return {
    joined: outcomes.reduce((sum, { joined }) => sum + joined, 0),
    errors: outcomes.flatMap(({ errors }) => errors),
    others: outcomes.reduce((sum, outcome) => sum + othersIn(outcome), 0),
    hasSelf: outcomes.some(({ hasSelf }) => hasSelf),
    warnings: outcomes.flatMap(({ warnings = [] }) => warnings)
  }
}

const reasons = (errors: JoinOutcome['errors']): string =>
  errors
    .map(({ address, error }) => `${address}: ${error}`)
    .sort()
    .join('; ')

export interface MeetComponents {
  readonly pool: Pick<Pool, 'join' | 'isAlive'>
  /** The members of the cluster. */
  readonly members: () => readonly PeerIdString[]
  readonly connected: () => ReadonlySet<PeerIdString>
  readonly addressesOf: (peer: PeerIdString) => Promise<readonly string[]>
  readonly logger: Logger
  /** The interval between two checks of the members, in milliseconds. */
  readonly intervalMs?: number
}

/**
 * Joins by gossip any connected member that is known only through consensus.
 *
 * @returns a function that stops the checks
 */
export function keepMeeting(components: MeetComponents): () => Promise<void> {
  const { pool, members, connected, addressesOf, logger, intervalMs = MEET_INTERVAL_MS } = components
  const tasks = new Tasks()
  const { signal } = tasks
  const notBeforeMs = new Map<PeerIdString, number>()
  const wasAlive = new Set<PeerIdString>()
  const meeting = new Set<PeerIdString>()
  const report = (error: unknown): void => {
    if (!signal.aborted) logger.error({ error: errorMessage(error) }, 'cannot find the members by gossip')
  }
  const meet = async (peer: PeerIdString): Promise<void> => {
    meeting.add(peer)
    try {
      for (const address of await addressesOf(peer)) if (othersIn(await pool.join([address], { signal })) > 0) break
    } finally {
      meeting.delete(peer)
      notBeforeMs.set(peer, performance.now() + (wasAlive.has(peer) ? MEET_AGAIN_MS : MEET_PAUSE_MS))
    }
  }
  const meetAll = (): void => {
    const reachable = connected()
    const ids = members()
    for (const known of [notBeforeMs, wasAlive])
      for (const peer of known.keys()) if (!ids.includes(peer)) known.delete(peer)
    const dueMs = (peer: PeerIdString): number => notBeforeMs.get(peer) ?? 0
    for (const peer of ids.toSorted((a, b) => dueMs(a) - dueMs(b))) {
      if (pool.isAlive(peer)) {
        wasAlive.add(peer)
        notBeforeMs.delete(peer)
      } else if (
        reachable.has(peer) &&
        performance.now() >= dueMs(peer) &&
        !meeting.has(peer) &&
        meeting.size < MAX_MEETINGS
      )
        tasks.run(() => meet(peer).catch(report))
    }
  }
  tasks.run(async () => {
    try {
      do meetAll()
      while (await pause(intervalMs, signal))
    } catch (error) {
      report(error)
    }
  })
  return () => tasks.stop()
}
