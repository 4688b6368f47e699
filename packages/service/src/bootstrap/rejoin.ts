/**
 * Lets a member whose data is missing or outdated rejoin its cluster as a learner under a new name, without an operator. The peer asks all
 * members it can reach until one agrees. Its data stays unchanged until then. A single faulty member cannot cause data to be moved, because a
 * leader has to commit the new name, which takes a quorum without this peer. `starting.ts` calls this. The members run
 * `consensus/membership.ts`.
 */

import { setTimeout as delay } from 'node:timers/promises'
import type { Logger } from '@quorate/base'
import { IdentityInUseError, StartError } from '../errors.ts'
import { dialFailure } from '../network/address-book.ts'
import type { Network } from '../network/network.ts'
import { nameOfPeer } from '../peer-names.ts'
import { type RpcRequest, rpcMethods } from '../rpc/methods.ts'
import type { JoinAnswer } from './join.ts'

const PAUSE_FIRST_MS = 100
const PAUSE_LONGEST_MS = 2_000
const ASK_TIMEOUT_MS = 5_000
/** Pause between two log lines while waiting. */
const REPORT_INTERVAL_MS = 5_000

export interface RejoinInit {
  /** The cluster to rejoin. */
  readonly clusterId: string
  readonly request: RpcRequest<typeof rpcMethods.cluster.join>
  /** Time limit for a member to find the leader and commit the change. */
  readonly answerTimeoutMs: number
  readonly logger: Logger
  readonly signal: AbortSignal
}

/** The peer rejoined, or it was removed from the cluster in the meantime. */
export type RejoinOutcome = { readonly type: 'joined'; readonly answer: JoinAnswer } | { readonly type: 'removed' }

/**
 * @throws {StartError} when another process uses the identity of this peer
 */
export async function rejoin(network: Network, init: RejoinInit): Promise<RejoinOutcome> {
  const { logger, signal } = init
  let pauseMs = PAUSE_FIRST_MS
  let reportedMs = performance.now()
  for (;;) {
    const others = [...network.connected()].filter((peer) => peer !== network.id)
    const obstacles: string[] = others.length === 0 ? ['no peer can be reached'] : []
    for (const peer of others) {
      signal.throwIfAborted()
      const outcome = await askOne(network, peer, init).catch((error: unknown) => {
        signal.throwIfAborted()
        if (error instanceof StartError) throw error
        return `${nameOfPeer(peer)}: ${dialFailure(error)}`
      })
      if (typeof outcome !== 'string') return outcome
      obstacles.push(outcome)
    }
    const now = performance.now()
    if (now - reportedMs > REPORT_INTERVAL_MS) {
      reportedMs = now
      logger.warn({ clusterId: init.clusterId, obstacles }, 'cannot rejoin the cluster yet, will keep trying')
    }
    await delay(pauseMs, undefined, { signal })
    pauseMs = Math.min(pauseMs * 2, PAUSE_LONGEST_MS)
  }
}

/** @returns the outcome, or as text why this member cannot help now */
async function askOne(
  network: Network,
  peer: string,
  { clusterId, request, answerTimeoutMs, signal }: RejoinInit
): Promise<RejoinOutcome | string> {
  const membership = await network.rpc.call(peer, rpcMethods.cluster.membership, null, {
    signal,
    timeoutMs: ASK_TIMEOUT_MS
  })
  if (membership.clusterId !== clusterId) return `${nameOfPeer(peer)} belongs to cluster ${membership.clusterId}`
  if (!membership.confirmed) return `${nameOfPeer(peer)} has no leader`
  if (!membership.member) return { type: 'removed' }
  try {
    const answer = await network.rpc.call(peer, rpcMethods.cluster.join, request, {
      signal,
      timeoutMs: answerTimeoutMs
    })
    return { type: 'joined', answer }
  } catch (error) {
    const { code, message } = error as Error & { code?: unknown }
    if (code === IdentityInUseError.code) throw new StartError(message, { cause: error })
    throw error
  }
}
