/**
 * Handles a server that must not start a cluster on its own. The server waits until it learns of a cluster that it can
 * join, or until it has formed one with other new servers (`--bootstrap-expect`). While it waits, the only thing that
 * it writes to disk is its bootstrap promise.
 */

import { type Logger, pauseOrThrow } from '@quorate/base'
import { StartError } from '@quorate/config/errors'
import { bootstrapGroup, type Proposal, writeGroup } from '../../node/data-folder/group-file.ts'
import { moveStrayData } from './back-up-data.ts'
import { type NextStep, nextStep, opinionOf } from './bootstrap-expect-plan.ts'
import { type BootstrapContext, firstConfig, type ServerData } from './context.ts'
import { CopiedIpfsKeyError, refuseKeyOfFounder } from './copied-ipfs-key.ts'
import { joinCluster } from './join.ts'
import type { Plan } from './plan.ts'

/** The pause before a server retries a failed join of a cluster that it knows through gossip. */
const JOIN_PAUSE_MS = 2_000
/** The pause between two checks of the known servers. A change in the gossip pool triggers the next check early. */
const LOOK_INTERVAL_MS = 1_000
const ASK_INTERVAL_MS = 100
/** Pause between two log lines with the same reason. */
const REPORT_INTERVAL_MS = 10_000

type Found =
  /** A cluster already exists, and these servers are in it. */
  | { readonly type: 'join'; readonly through: readonly string[] }
  /** This server and the others have agreed to form the proposed cluster. */
  | { readonly type: 'form'; readonly proposal: Proposal }

/** Joins the first cluster that is found, or forms one with other new servers. There is no time limit. */
export async function formOrJoin(
  { isFormer, hasLeft }: Extract<Plan, { type: 'wait' }>,
  context: BootstrapContext
): Promise<ServerData> {
  const { config, pool, logger, stop } = context
  const log = logger('cluster')
  await pool.setCluster(undefined, { isFormer })
  for (;;) {
    const found = await waitForCluster(context, hasLeft === true)
    if (found.type === 'form') {
      const { clusterId, voters } = found.proposal
      const group = { ...bootstrapGroup(clusterId), founders: voters }
      await moveStrayData(config, log)
      await writeGroup(config.consensus.raft.dataFolder, group)
      return { group, fresh: true, bootstrap: firstConfig(voters), knownPeers: [], forming: false }
    }
    pool.setWaitingFor(`joining the cluster of ${found.through.map(pool.nameOf).join(', ')}`)
    const addresses = found.through.flatMap((peer) => pool.addressesOf(peer))
    try {
      return await joinCluster({ addresses, current: undefined }, context)
    } catch (error) {
      if (stop.aborted || !(error instanceof StartError) || error instanceof CopiedIpfsKeyError) throw error
      pool.setWaitingFor(error.message)
      log.warn(`${error.message}. Trying again in ${JOIN_PAUSE_MS / 1_000} s`)
      await pauseOrThrow(JOIN_PAUSE_MS, stop)
    }
  }
}

/**
 * Waits until there is a cluster to join, or until the new servers have agreed to form one.
 *
 * @param hasLeft - whether this server has left a cluster or was removed from it
 */
async function waitForCluster(context: BootstrapContext, hasLeft: boolean): Promise<Found> {
  const { pool, bootstrapExpect, stop: signal } = context
  const logger = context.logger('raft')
  const look = (): NextStep => nextStep({ ...pool.ownServer(), hasLeft }, pool.otherServers())
  const report = reporter(logger)
  // The IPFS keys are compared before this server agrees, because the other servers would wait for it afterwards.
  const hasKey = (await context.storedIpfsId?.()) !== undefined
  let compared = ''
  const isCleared = (voters: readonly string[]): boolean => !hasKey || voters.join() === compared
  bootstrapExpect.setOpinion((voters) => {
    const opinion = opinionOf(look(), voters)
    return opinion === 'agrees' && !isCleared(voters) ? 'later' : opinion
  })
  for (;;) {
    signal.throwIfAborted()
    const proposal = bootstrapExpect.accepted()
    if (proposal !== undefined) {
      const missing = await bootstrapExpect.settle(proposal, signal)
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
      await pauseOrThrow(ASK_INTERVAL_MS, signal)
      continue
    }
    const next = look()
    if (next.type === 'join') return next
    if (next.type === 'form' && !isCleared(next.voters)) {
      await refuseKeyOfFounder(context, next.voters)
      compared = next.voters.join()
      continue
    }
    if (next.type === 'form') {
      const [coordinator] = next.voters
      pool.setWaitingFor(`forming a cluster of ${next.voters.map(pool.nameOf).join(', ')}`)
      if (coordinator === pool.id) {
        logger.info(`all ${next.voters.length} servers are present: proposing a cluster to them`)
        await bootstrapExpect.propose(next.voters)
        continue
      }
    } else {
      pool.setWaitingFor(next.reason)
      report(next)
    }
    await pool.changed(LOOK_INTERVAL_MS, signal)
  }
}

/**
 * Creates a function that logs why the server is waiting. A new reason is logged immediately, and an unchanged reason
 * every `REPORT_INTERVAL_MS`.
 */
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
