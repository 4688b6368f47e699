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
  readMembership,
  seedOf
} from '../../node/data-folder/group-file.ts'
import { namesIn, peersOf } from '../consensus/member-names.ts'
import type { BootstrapContext } from './context.ts'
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
  const { config, options, network, bootstrapExpect, lost } = context
  const raft = config.consensus.raft
  let damage: string | undefined
  const orDamaged = (error: unknown): undefined => {
    if (!(error instanceof DamagedFileError)) throw error
    damage ??= error.message
  }
  const group = await mendGroup(raft.dataFolder).catch(orDamaged)
  const membership = await readMembership(config.folder).catch(orDamaged)
  if (group !== undefined && peerOf(nameIn(group, network.id)) !== network.id) {
    throw new StartError(
      `the consensus data in ${raft.dataFolder} is that of peer ${peerOf(nameIn(group, network.id))}, and this peer is ${network.id}: move it away, or put its identity.json back. To make a clone a new peer, run \`quorate-service init --new-identity\``
    )
  }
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
