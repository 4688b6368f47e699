/**
 * Gets a starting server into its cluster. `plan.ts` decides how, and this file calls the code for that plan, such as
 * `form.ts`, `join.ts` or `rejoin.ts`.
 */

import { StartError } from '@quorate/config/errors'
import { countBoot, type NodeStart } from '@quorate/raft'
import { type BootstrapContext, firstConfig, type ServerData } from './context.ts'
import { agree, formCluster } from './form.ts'
import { joinCluster } from './join.ts'
import type { Plan } from './plan.ts'
import { EMPTY_DISK, makePlan } from './read-folder.ts'
import { refuseRebuiltCluster } from './rebuilt-cluster.ts'
import { rejoinCluster } from './rejoin.ts'
import { formOrJoin } from './wait-for-cluster.ts'

/** The message that a peer with a damaged log shows while it waits for the repair. */
const REPAIRING =
  'the log of this peer is damaged, and it waits for the missing part from the other peers. If it cannot reach any, start it with ' +
  '`--bootstrap <address of a member>`. If all others are permanently lost and none has been recovered, stop it and run `quorate-service recover`, which keeps its pins'

const STEPS = {
  restart: 'it is starting',
  join: 'it is joining a cluster',
  rejoin: 'it is rejoining its cluster',
  form: 'it is forming a cluster',
  wait: 'it has no cluster'
} as const

/** The result for a server that has found its cluster. */
export interface JoinedServer extends ServerData {
  readonly type: 'joined'
  /** Identifies this start, with a count of the starts on this consensus data. */
  readonly nodeStart: NodeStart
}

export type ServerBootstrap =
  | JoinedServer
  /** The server was removed from this cluster while it was down. */
  | { readonly type: 'removed'; readonly clusterId: string | undefined }
  /** The consensus data must not be used, for the given reason. */
  | { readonly type: 'lost'; readonly reason: string }

/**
 * Plans how the server gets into its cluster, and carries out the plan.
 *
 * @throws {StartError} if the server cannot start
 */
export async function bootstrapServer(context: BootstrapContext): Promise<ServerBootstrap> {
  const { config, pool } = context
  const { plan, position, namedMembers } = await makePlan(context)
  if (plan.type === 'refuse') throw new StartError(plan.reason)
  const isDamaged = plan.type === 'restart' && position.lastIndex === undefined
  context.setStep(STEPS[plan.type])
  if (isDamaged || plan.type === 'wait' || plan.type === 'rejoin') context.announceWaiting()
  const data = await carryOut(plan, context)
  if (data === 'removed') return { type: 'removed', clusterId: plan.type === 'rejoin' ? plan.clusterId : undefined }
  const { group, fresh, bootstrap, forming } = data
  context.setStep('it is starting')
  if (plan.type === 'restart') await refuseRebuiltCluster(group, context)
  context.bootstrapExpect.setCluster(group.clusterId)
  await pool.setCluster(group.clusterId)
  await pool.setRole('server')
  if (isDamaged) {
    context.logger('cluster').warn(REPAIRING)
    pool.setWaitingFor(REPAIRING)
  }
  const nodeStart = await countBoot(config.consensus.raft.dataFolder, fresh ? EMPTY_DISK : position)
  if (typeof nodeStart === 'string') return { type: 'lost', reason: nodeStart }
  const knownPeers = plan.type === 'restart' ? namedMembers : data.knownPeers
  return { type: 'joined', group, fresh, bootstrap, knownPeers, forming, nodeStart }
}

/**
 * Carries out a start plan.
 *
 * @returns the consensus data to run with, or `'removed'` if this peer was removed while it was down
 * @throws {StartError} if the plan fails. In that case nothing on this peer has been changed
 */
export function carryOut(
  plan: Exclude<Plan, { type: 'refuse' }>,
  context: BootstrapContext
): Promise<ServerData | 'removed'> {
  switch (plan.type) {
    case 'restart':
      return restart(plan, context)
    case 'form':
      return formCluster(plan, context)
    case 'join':
      return joinCluster(plan, context)
    case 'rejoin':
      return rejoinCluster(plan, context)
    case 'wait':
      return formOrJoin(plan, context)
  }
}

async function restart(plan: Extract<Plan, { type: 'restart' }>, context: BootstrapContext): Promise<ServerData> {
  const log = context.logger('cluster')
  const { raft } = context.config.consensus
  // This is not logged as a warning, because it is fine to leave the option in a start script.
  if (raft.bootstrapExpect > 0 && !plan.forming)
    log.info(
      `${context.options.names?.['bootstrap-expect'] ?? 'bootstrap_expect'} has no effect: this peer is already in a cluster`
    )
  else if (plan.note !== undefined) log.warn(plan.note)
  // If the cluster never had a leader, the same initial configuration is proposed again.
  const { group, forming, voters } = plan
  const haveAgreed = group.founders !== undefined
  if (voters !== undefined && voters.length > 1 && !haveAgreed) await agree(voters, true, context)
  const names = group.name === undefined ? voters : [group.name]
  const bootstrap = forming && voters !== undefined && names !== undefined ? firstConfig(names) : undefined
  return { group, fresh: false, bootstrap, knownPeers: [], forming: forming && !haveAgreed }
}
