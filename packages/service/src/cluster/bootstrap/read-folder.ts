/**
 * Collects the facts from which `plan.ts` decides how a server starts. They come from the data folder and from the
 * responses of the peers in `--bootstrap`.
 */

import { StartError } from '@quorate/config/errors'
import { type DiskPosition, inspectGroup, peerOf } from '@quorate/raft'
import {
  DamagedFileError,
  type Group,
  mendGroup,
  nameIn,
  readGroup,
  readMembership,
  seedOf
} from '../../node/data-folder/group-file.ts'
import { namesIn, peersOf } from '../consensus/member-names.ts'
import type { BootstrapContext, FolderContext } from './context.ts'
import { askNamedPeers, useNamedPeers } from './own-cluster.ts'
import { clusterOf, needsNoJoin, type Plan, planStart, type StartFacts } from './plan.ts'
import { startMode } from './start-mode.ts'

/** The log position of a data folder that has no log. */
export const EMPTY_DISK: DiskPosition = { term: 0, lastIndex: 0 }

/**
 * Reads the data folder and plans the start.
 *
 * @returns the plan, the position of the log on disk, and in `namedMembers` the other members if a peer in
 *   `--bootstrap` has listed them
 */
export async function makePlan(
  context: BootstrapContext
): Promise<{ plan: Plan; position: DiskPosition; namedMembers: readonly string[] }> {
  const { network } = context
  const { found, position } = await readFacts(context, context.lost)
  const clusterId = clusterOf(found)
  const answers = clusterId === undefined ? [] : await askNamedPeers(context)
  if (!needsNoJoin(found, answers, context.peerstorePeers))
    return { plan: planStart(found), position, namedMembers: [] }
  const own = answers.filter((answer) => answer.clusterId === clusterId)
  await useNamedPeers(own, context)
  const listed = new Set(own.flatMap(({ peers }) => peers.map(({ id }) => id)))
  const namedMembers = [...listed].filter((id) => id !== network.id)
  return { plan: planStart({ ...found, bootstrap: [] }), position, namedMembers }
}

/**
 * Refuses a start as a server that the data folder rules out. It must be called before gossip opens.
 *
 * @param isServer - whether the folder says that this peer is a server of a cluster
 * @throws {StartError} if the start is refused
 */
export async function refuseServerStart(context: FolderContext, isServer: boolean): Promise<void> {
  // No plan refuses a member, so its log need not be read twice. `makePlan` deals with damaged files.
  if (isServer)
    return refuseOthersData(await readGroup(context.config.consensus.raft.dataFolder).catch(() => undefined), context)
  const plan = planStart((await readFacts(context, undefined)).found)
  if (plan.type === 'refuse') throw new StartError(plan.reason)
}

function refuseOthersData(group: Group | undefined, { config, network }: FolderContext): void {
  const owner = group === undefined ? network.id : peerOf(nameIn(group, network.id))
  if (owner === network.id) return
  throw new StartError(
    `the consensus data in ${config.consensus.raft.dataFolder} is that of peer ${owner}, and this peer is ${network.id}: move it away, or put its identity.json back. To make a clone a new peer, run \`quorate-service init --new-identity\``
  )
}

async function readFacts(
  context: FolderContext,
  lost: string | undefined
): Promise<{ found: StartFacts; position: DiskPosition }> {
  const { config, options, network, bootstrapExpect } = context
  const raft = config.consensus.raft
  let damage: string | undefined
  const orDamaged = (error: unknown): undefined => {
    if (!(error instanceof DamagedFileError)) throw error
    damage ??= error.message
  }
  const group = await mendGroup(raft.dataFolder).catch(orDamaged)
  const membership = await readMembership(config.folder).catch(orDamaged)
  refuseOthersData(group, context)
  const stored = group === undefined ? undefined : await inspect(raft.dataFolder, group)
  const unreadable = typeof stored === 'string' ? stored : undefined
  const { position, members } =
    stored === undefined || typeof stored === 'string' ? { position: EMPTY_DISK, members: [] } : stored
  const found: StartFacts = {
    self: network.id,
    group,
    lost: lost ?? unreadable ?? (group === undefined ? damage : undefined),
    logIsEmpty: position.lastIndex === 0,
    members,
    // `membership.json` is written once the peer has become a member. So a damaged file still shows that this peer was
    // a member.
    membership:
      membership ?? (group && damage !== undefined ? { clusterId: group.clusterId, state: 'member' } : undefined),
    bootstrap: options.bootstrap,
    bootstrapSingle: startMode(config, options) === 'single',
    singleName: options.names?.['bootstrap-single'] ?? options.names?.['bootstrap-expect'],
    initPeerset: raft.initPeerset,
    waits: ['wait', 'expect'].includes(startMode(config, options)),
    hasPromised: bootstrapExpect.accepted() !== undefined
  }
  return { found, position }
}

/**
 * Returns the last log position and the members. If the stored Raft vote is unreadable, it returns the reason as a
 * string instead.
 */
async function inspect(
  dataFolder: string,
  group: Group
): Promise<{ readonly position: DiskPosition; readonly members: readonly string[] } | string> {
  try {
    const stored = await inspectGroup(dataFolder, { seedContext: seedOf(group) })
    if (stored === undefined) return { position: EMPTY_DISK, members: [] }
    const { hardState, damaged, lastIndex, config } = stored
    return {
      position: { term: hardState.term, lastIndex: damaged ? undefined : lastIndex },
      members: peersOf(namesIn(config))
    }
  } catch (error) {
    if (error instanceof Error && error.name === 'HardStateLostError') return error.message
    throw error
  }
}
