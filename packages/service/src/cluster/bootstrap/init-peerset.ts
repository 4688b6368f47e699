/**
 * Prevents two clusters from forming when `init_peerset` is missing on one peer or differs between peers. Before a peer
 * starts a new cluster, it asks every peer in `init_peerset` and in the peerstore for its list of first members.
 * `form.ts` calls this before anything is written.
 *
 * - A peer that is also starting responds with its list. If the lists differ, both sides learn this from a single
 *   exchange.
 * - A peer that is already in a cluster says so. This peer then rejoins that cluster if it was a member, and otherwise
 *   refuses to start.
 * - A missing response proves nothing. A majority of `init_peerset` may start without the others, because the remaining
 *   minority cannot start a cluster. A peer without `init_peerset` does not start a cluster alone while it knows of
 *   other peers, but waits for a response.
 */

import { errorCode, type Logger, pauseOrThrow, retry } from '@quorate/base'
import { StartError } from '@quorate/config/errors'
import { describeQuorum } from '../consensus/quorum-report.ts'
import type { Network } from '../network/network.ts'
import { rpcMethods } from '../rpc/methods.ts'
import { firstConfig } from './context.ts'
import {
  type Answer,
  type Blocker,
  type Candidate,
  describeBlocker,
  describeDifference,
  findBlocker,
  hasMajority,
  judge,
  type Verdict
} from './init-peerset-blockers.ts'

/** How long to wait for the other peers once a majority has answered, because their lists may differ. */
const GRACE_MS = 1_500
const ANSWER_TIMEOUT_MS = 3_000
const PAUSE_FIRST_MS = 50
const PAUSE_LONGEST_MS = 1_000
const LOOK_INTERVAL_MS = 20
/** Pause between two log lines while waiting. */
const REPORT_INTERVAL_MS = 10_000

export interface InitPeersetInit extends Candidate {
  /** Other peers whose addresses the operator has configured. */
  readonly peerstorePeers: readonly string[]
  /** How long to wait for a majority of `init_peerset`. */
  readonly timeoutMs: number
  /**
   * True if the list was written by `migrate`. The servers then wait for each other without a time limit, because they
   * are switched over one after the other. A single migrated server does not wait for the peers in its peerstore,
   * because they are its clients.
   *
   * @default false
   */
  readonly isMigrated?: boolean
  readonly logger: Logger
  readonly signal: AbortSignal
}

/** The result if this peer turns out to belong to an existing cluster. */
export interface ExistingMembership {
  readonly type: 'returns'
  readonly clusterId: string
  readonly why: string
}

/**
 * Resolves when the cluster may be formed, or when this peer turns out to belong to one.
 *
 * @throws {StartError} when the answer of a peer forbids a new cluster, or when no majority of `init_peerset` answers
 *   in time
 */
export async function agreeOnPeerset(
  network: Network,
  init: InitPeersetInit
): Promise<{ readonly type: 'agreed' } | ExistingMembership> {
  const { voters, signal } = init
  const others = new Set([...voters, ...init.peerstorePeers].filter((id) => id !== network.id))
  if (others.size === 0) return { type: 'agreed' }
  const verdicts = new Map<string, Verdict>()
  network.rpc.handle(rpcMethods.cluster.firstMembers, async (request, { peer }) => {
    if (others.has(peer)) verdicts.set(peer, judge({ type: 'starting', voters: request.voters }, init))
    return { voters: [...voters] }
  })

  const done = new AbortController()
  const asked = AbortSignal.any([signal, done.signal])
  const asking = [...others].map((peer) =>
    // The call is retried, because it fails while the other peer is unreachable or is between two steps of its own
    // start.
    retry(() => ask(network, peer, voters, asked), {
      firstPauseMs: PAUSE_FIRST_MS,
      longestPauseMs: PAUSE_LONGEST_MS,
      signal: asked
    }).then(
      (answer) => void verdicts.set(peer, judge(answer, init)),
      () => undefined
    )
  )
  try {
    const blocker = await awaitVerdicts(network.id, others, verdicts, init)
    if (blocker !== undefined) return await giveWay(network, blocker, voters)
    for (const line of differences(verdicts, voters))
      init.logger.warn(`${line} The cluster starts without that peer until its list is the same`)
    return { type: 'agreed' }
  } finally {
    done.abort()
    await Promise.all(asking)
  }
}

/**
 * Waits until the responses allow a decision.
 *
 * @param verdicts - the judged responses, to which the caller keeps adding during the wait
 * @returns the blocker, or undefined if a majority agrees and no response forbids a new cluster
 */
async function awaitVerdicts(
  self: string,
  others: ReadonlySet<string>,
  verdicts: ReadonlyMap<string, Verdict>,
  init: InitPeersetInit
): Promise<Blocker | undefined> {
  const { voters, isMigrated = false, logger, signal } = init
  const isAlone = voters.length === 1
  const timeoutMs = isAlone || isMigrated ? Number.POSITIVE_INFINITY : init.timeoutMs
  const startedMs = performance.now()
  for (let reportAtMs = GRACE_MS; ; await pauseOrThrow(LOOK_INTERVAL_MS, signal)) {
    const waitedMs = performance.now() - startedMs
    const agreeing = new Set([self, ...[...verdicts.keys()].filter((peer) => verdicts.get(peer)?.type === 'agrees')])
    const quorum = (): string => describeQuorum(firstConfig(voters), agreeing)
    if (verdicts.size === others.size || waitedMs > GRACE_MS) {
      const blocker = findBlocker(verdicts, voters, agreeing)
      if (blocker !== undefined || ((!isAlone || isMigrated) && hasMajority(voters, agreeing))) return blocker
    }
    if (waitedMs > timeoutMs) {
      throw new StartError(
        [
          `no majority of init_peerset answered within ${Math.round(timeoutMs / 1000)} s (raft.wait_for_leader_timeout):`,
          quorum(),
          ...differences(verdicts, voters),
          'Nothing was changed. Start the other peers, then start this one again.'
        ].join(' ')
      )
    }
    if (waitedMs <= reportAtMs) continue
    reportAtMs = waitedMs + REPORT_INTERVAL_MS
    if (isAlone) logger.warn({ missing: [...others] }, WAITS_ALONE)
    else logger.warn(`waiting for a majority of init_peerset: ${quorum()}`)
  }
}

/**
 * Returns the existing membership if the blocker shows that this peer belongs to a cluster.
 *
 * @throws {StartError} for any other blocker
 */
async function giveWay(network: Network, blocker: Blocker, voters: readonly string[]): Promise<ExistingMembership> {
  const address = (await network.addressBook.addressesOf(blocker.peer)).join() || `<address of ${blocker.peer}>`
  const why = describeBlocker(blocker, voters, address)
  if (blocker.verdict.type === 'returns') return { ...blocker.verdict, why }
  throw new StartError(why)
}

const differences = (verdicts: ReadonlyMap<string, Verdict>, voters: readonly string[]): string[] =>
  [...verdicts].flatMap(([peer, verdict]) =>
    verdict.type === 'differs' ? [describeDifference(peer, voters, verdict.voters)] : []
  )

const WAITS_ALONE =
  'not starting a new cluster yet, because peers in the peerstore have not answered and may already have a cluster. ' +
  'To form a cluster with them, set the same init_peerset on all peers. To start a new cluster without them, run this peer once with --bootstrap-single'

async function ask(network: Network, peer: string, voters: readonly string[], signal: AbortSignal): Promise<Answer> {
  const options = { signal, timeoutMs: ANSWER_TIMEOUT_MS }
  try {
    return { type: 'cluster', ...(await network.rpc.call(peer, rpcMethods.cluster.membership, null, options)) }
  } catch (error) {
    // Only a peer that already has a cluster handles this method. Any other peer is asked for its list instead.
    if (errorCode(error) !== 'unknown-method') throw error
  }
  return {
    type: 'starting',
    ...(await network.rpc.call(peer, rpcMethods.cluster.firstMembers, { voters: [...voters] }, options))
  }
}
