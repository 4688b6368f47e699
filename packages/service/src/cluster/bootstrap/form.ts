/**
 * Forms a new cluster. It consists either of this server alone (with `--bootstrap-single`, or without any option) or of
 * the servers in `init_peerset`.
 */

import { StartError } from '@quorate/config/errors'
import { writeFoundingId } from '../../node/data-folder/founding-file.ts'
import {
  bootstrapGroup,
  clusterIdOfPeerset,
  nameIn,
  newGroup,
  randomClusterId,
  writeGroup
} from '../../node/data-folder/group-file.ts'
import { isMigrated } from '../../node/data-folder/migration-file.ts'
import type { PeerstoreFile } from '../../node/data-folder/peerstore-file.ts'
import { moveStrayData } from './back-up-data.ts'
import { type BootstrapContext, firstConfig, type ServerData } from './context.ts'
import { refuseKeyOfFounder } from './copied-ipfs-key.ts'
import { agreeOnPeerset } from './init-peerset.ts'
import type { Plan } from './plan.ts'
import { rejoinCluster } from './rejoin.ts'

/**
 * Forms the cluster that the plan describes. If another peer reports that this peer is already a member of a cluster,
 * it rejoins that cluster instead.
 */
export async function formCluster(
  plan: Extract<Plan, { type: 'form' }>,
  context: BootstrapContext
): Promise<ServerData | 'removed'> {
  const { config, network, peerstore, logger } = context
  const log = logger('cluster')
  const { raft } = config.consensus
  const alone = plan.voters.length === 1
  if (plan.asks && alone && context.peerstorePeers.length === 0) await refuseMistypedPeers(peerstore)
  const outcome = plan.asks ? await agree(plan.voters, false, context) : undefined
  if (outcome?.type === 'returns') return await rejoinCluster(outcome, context)
  await refuseKeyOfFounder(context, plan.voters)
  const clusterId = alone ? randomClusterId() : clusterIdOfPeerset(plan.voters)
  const group = alone ? newGroup(clusterId, network.id) : bootstrapGroup(clusterId)
  await moveStrayData(config, log)
  await writeFoundingId(config.folder, undefined)
  await writeGroup(raft.dataFolder, group)
  log.info(
    { clusterId, voters: plan.voters },
    alone ? 'forming a new cluster of one peer' : 'forming a new cluster of the peers in init_peerset'
  )
  const bootstrap = firstConfig(alone ? [nameIn(group, network.id)] : plan.voters)
  return { group, fresh: true, bootstrap, knownPeers: [], forming: !alone }
}

/**
 * Refuses to form a cluster of one peer if the peerstore file has an invalid address. The operator probably meant to
 * name other peers, which may already have a cluster.
 *
 * @throws {StartError} if a line of the file is an invalid address
 */
async function refuseMistypedPeers(peerstore: PeerstoreFile): Promise<void> {
  const [problem] = (await peerstore.read()).problems
  if (problem === undefined) return
  throw new StartError(
    `not starting a new cluster, because line ${problem.line} of ${peerstore.path} is no address: ${problem.reason}. ` +
      'Correct it, so that this peer finds its cluster. To start a new cluster, run this peer once with --bootstrap-single'
  )
}

/** Runs `agreeOnPeerset` with the settings of this node. */
export const agree = async (
  voters: readonly string[],
  hasData: boolean,
  { config, network, peerstorePeers, logger, stop }: BootstrapContext
) =>
  await agreeOnPeerset(network, {
    voters,
    peerstorePeers,
    hasData,
    isMigrated: await isMigrated(config.folder),
    timeoutMs: config.consensus.raft.waitForLeaderTimeoutMs,
    logger: logger('cluster'),
    signal: stop
  })
