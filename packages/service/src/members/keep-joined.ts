/**
 * Joins other nodes when a daemon starts, and again when it has lost them: `start_join` and `retry_join`, and the members of its cluster. Called by
 * `agent/open-node.ts`.
 */

import { setTimeout as delay } from 'node:timers/promises'
import { errorMessage, type Logger, pause, Tasks } from '@quorate/base'
import type { JoinOutcome, PeerIdString } from '@quorate/client/api'
import { isLookup, lookupLabel } from '../config/addresses/join-lookup.ts'
import type { ClusterSection } from '../config/sections/cluster.ts'
import { StartError } from '../errors.ts'
import type { Pool } from './pool.ts'

const MEET_INTERVAL_MS = 2_000
/** Pause before a member that could not be joined is tried again. */
const MEET_PAUSE_MS = 60_000

/** How a node refuses one of another cluster (`cluster-filter.ts`, `dialFailure`). The option is wrong then, and waiting does not help. */
const REFUSAL = /Two clusters cannot be merged|part of wrong datacenter|cluster\.secret differs/

type JoinPool = Pick<Pool, 'join' | 'isAlone' | 'clusterId'> & {
  /** Gets the outcome of each `provider=` and `exec=`. */
  noteLookup?(label: string, outcome: JoinOutcome): void
}

export interface Joining {
  /** Aborts with a {@link StartError} when the daemon must stop, because it could not join. */
  readonly failed: AbortSignal
  /** Replaces the nodes of `retry_join`. */
  setRetryJoin(addresses: readonly string[]): void
  stop(): Promise<void>
}

/**
 * Begins to join. Nothing waits for it.
 *
 * @param isMember - this node has a cluster from an earlier run, so it goes on if the named nodes do not answer
 */
export function keepJoined(
  pool: JoinPool,
  {
    startJoin,
    retryJoin,
    retryIntervalMs,
    retryMax
  }: Pick<ClusterSection, 'startJoin' | 'retryJoin' | 'retryIntervalMs' | 'retryMax'>,
  logger: Logger,
  isMember = false
): Joining {
  const failed = new AbortController()
  const tasks = new Tasks()
  const { signal } = tasks
  let addresses = retryJoin

  const mustStop = (outcome: JoinOutcome): boolean => !isMember || REFUSAL.test(reasons(outcome))

  const joinOnce = async (): Promise<void> => {
    if (startJoin.length === 0) return
    const outcome = await pool.join(startJoin, { signal })
    if (outcome.joined > 0) logger.info(`join completed, synced with ${outcome.joined} initial agents`)
    else if (mustStop(outcome)) throw new StartError(`cannot join any node: ${reasons(outcome)}`)
    else logger.warn(`join failed, but this node is a member of a cluster already, and goes on: ${reasons(outcome)}`)
  }
  const joinAgain = async (): Promise<void> => {
    for (let attempts = 0; ; await delay(retryIntervalMs, undefined, { signal })) {
      // Without a cluster, the group of this node may be one part of several that have not met yet.
      if (addresses.length === 0 || (attempts === 0 && !pool.isAlone() && pool.clusterId() !== undefined)) continue
      const outcome = await joinEntries(pool, addresses, signal)
      if (outcome.joined > 0) {
        logger.debug(`join completed, synced with ${outcome.joined} initial agents`)
        attempts = 0
        continue
      }
      attempts++
      if (retryMax > 0 && attempts > retryMax && mustStop(outcome)) {
        throw new StartError(`max join retry exhausted, exiting: ${reasons(outcome)}`)
      }
      logger.warn(`join failed, retrying in ${Math.round(retryIntervalMs / 1_000)}s: ${reasons(outcome)}`)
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

/** Joins the entries of `retry_join`, all at the same time. This is the only place that carries out `provider=` and `exec=`. */
async function joinEntries(pool: JoinPool, entries: readonly string[], signal: AbortSignal): Promise<JoinOutcome> {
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
    errors: outcomes.flatMap(({ errors }) => errors)
  }
}

const reasons = ({ errors }: JoinOutcome): string =>
  errors.map(({ address, error }) => `${address}: ${error}`).join('; ')

export interface MeetComponents {
  readonly pool: Pick<Pool, 'join' | 'isAlive'>
  /** The members of the cluster. */
  readonly members: () => readonly PeerIdString[]
  readonly connected: () => ReadonlySet<PeerIdString>
  readonly addressesOf: (peer: PeerIdString) => Promise<readonly string[]>
  readonly logger: Logger
}

/** Lets members that know each other only through consensus find each other by gossip too. @returns stops it */
export function keepMeeting({ pool, members, connected, addressesOf, logger }: MeetComponents): () => Promise<void> {
  const tasks = new Tasks()
  const { signal } = tasks
  const notBeforeMs = new Map<PeerIdString, number>()
  const meet = async (peer: PeerIdString): Promise<void> => {
    notBeforeMs.set(peer, performance.now() + MEET_PAUSE_MS)
    for (const address of await addressesOf(peer)) if ((await pool.join([address], { signal })).joined > 0) break
  }
  const meetAll = async (): Promise<void> => {
    const reachable = connected()
    const ids = members()
    for (const peer of notBeforeMs.keys()) if (!ids.includes(peer)) notBeforeMs.delete(peer)
    for (const peer of ids) {
      if (!pool.isAlive(peer) && reachable.has(peer) && performance.now() >= (notBeforeMs.get(peer) ?? 0))
        await meet(peer)
    }
  }
  tasks.run(async () => {
    try {
      do await meetAll()
      while (await pause(MEET_INTERVAL_MS, signal))
    } catch (error) {
      if (!signal.aborted) logger.error({ error: errorMessage(error) }, 'cannot find the members by gossip')
    }
  })
  return () => tasks.stop()
}
