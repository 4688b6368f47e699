/**
 * A server that starts no cluster by itself waits here: until it knows a cluster that it can join, or until it has formed one with the other new
 * servers (`--bootstrap-expect`). `starting.ts` calls this. Nothing on this server has changed before it resolves, except for a promise on disk.
 */

import { setTimeout as delay } from 'node:timers/promises'
import type { Logger } from '@quorate/base'
import type { Proposal } from '../data-folder/group-file.ts'
import type { Pool } from '../members/pool.ts'
import type { Founding } from './bootstrap-expect.ts'
import { type NextStep, nextStep, opinionOf } from './bootstrap-expect-plan.ts'

/** Pause between two looks. A change of the members ends it. */
const LOOK_INTERVAL_MS = 1_000
const ASK_INTERVAL_MS = 100
/** Pause between two log lines with the same reason. */
const REPORT_INTERVAL_MS = 10_000

export interface WaitInit {
  readonly pool: Pool
  readonly founding: Founding
  /** This server has left a cluster, or was removed from it. */
  readonly hasLeft: boolean
  readonly logger: Logger
  readonly signal: AbortSignal
}

export type Found =
  /** There is a cluster, and these servers are in it. */
  | { readonly type: 'join'; readonly through: readonly string[] }
  /** This server and the others form it. */
  | { readonly type: 'form'; readonly proposal: Proposal }

export async function waitForCluster({ pool, founding, hasLeft, logger, signal }: WaitInit): Promise<Found> {
  const look = (): NextStep => nextStep({ ...pool.ownServer(), hasLeft }, pool.otherServers())
  const report = reporter(logger)
  founding.setOpinion((voters) => opinionOf(look(), voters))
  for (;;) {
    signal.throwIfAborted()
    const proposal = founding.accepted()
    if (proposal !== undefined) {
      const missing = await founding.settle(proposal, signal)
      if (missing?.length === 0) {
        logger.info(`attempting bootstrap with nodes: [${proposal.voters.map(pool.nameOf).join(' ')}]`)
        return { type: 'form', proposal }
      }
      if (missing !== undefined) {
        const names = missing.map(pool.nameOf).join(', ')
        const reason = `the servers are forming a cluster, and ${names} has not agreed yet. If it never comes back, stop the others, remove their folder raft, and start them again`
        pool.setWaitingFor(reason)
        report({ reason, isBlocked: false })
      }
      await delay(ASK_INTERVAL_MS, undefined, { signal })
      continue
    }
    const next = look()
    if (next.type === 'join') return next
    if (next.type === 'form') {
      const [coordinator] = next.voters
      pool.setWaitingFor(`forming a cluster of ${next.voters.map(pool.nameOf).join(', ')}`)
      if (coordinator === pool.id) {
        logger.info(`all ${next.voters.length} servers are present: proposing a cluster to them`)
        await founding.propose(next.voters)
        continue
      }
    } else {
      pool.setWaitingFor(next.reason)
      report(next)
    }
    await pool.changed(LOOK_INTERVAL_MS, signal)
  }
}

/** Logs a reason when it is new, and then from time to time. */
function reporter(logger: Logger): (wait: { readonly reason: string; readonly isBlocked: boolean }) => void {
  let last = ''
  let atMs = Number.NEGATIVE_INFINITY
  return ({ reason, isBlocked }) => {
    const nowMs = performance.now()
    if (reason === last && nowMs - atMs < REPORT_INTERVAL_MS) return
    last = reason
    atMs = nowMs
    if (isBlocked) logger.error(`cannot form a cluster: ${reason}`)
    else logger.warn(`no known peers, aborting election: ${reason}`)
  }
}
