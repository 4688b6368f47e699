/**
 * Implements `quorate-service recover`. It prints what a recovery from this server would keep and lose, asks for
 * confirmation, and runs the recovery (`cluster/bootstrap/recover.ts`). With `--dry-run` it only prints the position of
 * the Raft log, so that the operator can choose the server with the latest data.
 */

import { peerIdFromString } from '@libp2p/peer-id'
import { StartError } from '@quorate/config/errors'
import type { FolderPosition, RecoverFolder } from '../cluster/bootstrap/recover.ts'
import { folderLayout } from '../node/data-folder/paths.ts'
import type { CommandIo } from '../node/terminal/io.ts'
import { withLockedFolder } from './locked-folder.ts'

export interface RecoverArguments {
  readonly folder: string
  /** IDs of the peers that will form the new cluster, including this one. */
  readonly peers: readonly string[]
  readonly dryRun: boolean
  /** Do not ask for confirmation. */
  readonly yes: boolean
}

/** @returns the exit code: 0 after a recovery or a dry run, 1 if the user declined */
export async function runRecover(init: RecoverArguments, io: CommandIo): Promise<number> {
  const { loadIdentity } = await import('../node/data-folder/identity.ts')
  const { examine, finish, isCutShort, recover } = await import('../cluster/bootstrap/recover.ts')
  return await withLockedFolder(init.folder, io, async (config, questions) => {
    const id = (await loadIdentity(init.folder, io.env)).peerId.toString()
    const { dataFolder, backupsRotate } = config.consensus.raft
    const at: RecoverFolder = { folder: init.folder, dataFolder, backupsRotate, id }
    if (await isCutShort(init.folder)) {
      if (init.dryRun)
        throw new StartError('An earlier recovery was cut short: run recover without --dry-run to finish it')
      const { clusterId } = await finish(at)
      io.out(`An earlier recovery was cut short, and is finished now.\n${nextSteps(clusterId, id)}`)
      return 0
    }
    const position = await examine(at)
    io.out(describePosition(position, id))
    if (init.dryRun) return 0
    const awaited = awaitedOf(init.peers, id, position)
    io.out(describeLoss(position, [id, ...awaited]))
    if (!init.yes && !(await questions.confirm('A new cluster will be created from the data of this server.'))) return 1
    const { clusterId } = await recover(at, awaited, async () => {
      const { disownLostWrites } = await import('../pins/tracker/lost-writes.ts')
      const { createLogging } = await import('../node/telemetry/logger.ts')
      const hasLostEntries = position.damage !== undefined || position.group.quarantined !== undefined
      await disownLostWrites(
        folderLayout(init.folder).tracker,
        hasLostEntries,
        createLogging({ levels: 'warn', format: 'text' }).logger('pintracker')
      )
    })
    io.out(`Done. What was here is in ${dataFolder}.old.0.\n${nextSteps(clusterId, id)}`)
    return 0
  })
}

/**
 * Returns the peers that the recovered cluster will wait for, which are the named peers except for this one.
 *
 * @throws {StartError} if this peer is not named, or if a name is not the ID of a known peer. Known peers are the
 *   members of the old cluster, and the peers that an earlier recovery is still waiting for
 */
function awaitedOf(
  named: readonly string[],
  id: string,
  { members, group, damage }: FolderPosition
): readonly string[] {
  const peers = named.map(canonicalPeerId)
  if (!peers.includes(id)) {
    throw new StartError(
      `Cannot recover a cluster without this peer: name the servers that are left with --peers, this one among them, which is ${id}`
    )
  }
  const awaited = [...new Set(peers)].filter((peer) => peer !== id)
  const known = [...new Set([...members, ...(group.awaited ?? [])])]
  // If the log is damaged, the latest members may be unknown, so any peer is accepted.
  const strangers = damage === undefined ? awaited.filter((peer) => !known.includes(peer)) : []
  if (strangers.length > 0) {
    throw new StartError(
      `Cannot recover a cluster with ${strangers.join(', ')}: its members are ${known.join(', ')}. Name the servers that are left; clients and other peers join afterwards`
    )
  }
  return awaited
}

function canonicalPeerId(text: string): string {
  try {
    return peerIdFromString(text).toString()
  } catch (error) {
    throw new StartError(`Cannot recover a cluster with ${JSON.stringify(text)}: it is no peer ID`, { cause: error })
  }
}

/** Describes how far a server's Raft log goes, so that the operator can compare servers. */
export function describePosition(position: FolderPosition, id: string): string {
  const { group, end, committedIndex, term, voters, pinCount, damage } = position
  const open = end.index - Math.min(committedIndex, end.index)
  const lines = [
    `Peer ${id} of cluster ${group.clusterId}`,
    `  Log ends at:     term ${end.term}, entry ${end.index}`,
    `  Known committed: up to entry ${committedIndex}; ${open} after it may have been committed or not`,
    `  Term:            ${term}`,
    `  Pins:            ${pinCount}, as of entry ${committedIndex}`,
    `  Voters:          ${voters.join(', ')}`
  ]
  if (damage !== undefined) lines.push(`  Damaged:         ${damage}`)
  if (group.quarantined !== undefined) {
    lines.push(
      `  Stale:           the members refused this data, because it is older than what they have seen of this server (${group.quarantined})`
    )
  }
  return `${lines.join('\n')}\n`
}

function describeLoss({ end, committedIndex, voters }: FolderPosition, peers: readonly string[]): string {
  const gone = voters.filter((voter) => !peers.includes(voter))
  return [
    '',
    'A recovery makes a new cluster, with a new ID, from what this peer holds:',
    `  - All up to entry ${Math.max(end.index, committedIndex)} is kept, and counts as committed from now on.`,
    `  - What other peers hold beyond that is lost, acknowledged writes too. Run recover --dry-run on each peer that`,
    '    is left, and recover from the one whose log ends with the highest term, and among equals with the highest entry.',
    `  - Gone from the cluster: ${gone.length === 0 ? 'none' : gone.join(', ')}.`,
    '  - Peers of the old cluster that still run are not touched, and cannot get in by themselves. If a majority of them',
    '    still runs, do not recover: there would be two clusters.',
    ''
  ].join('\n')
}

const nextSteps = (clusterId: string, id: string): string =>
  [
    `The cluster is ${clusterId} now, and this peer is its only voter. Start it:`,
    '  quorate-service daemon',
    'Then start each other peer, also each client. It keeps its role and its content, and backs up its other data:',
    `  quorate-service daemon --bootstrap <address of this peer>/p2p/${id}`,
    ''
  ].join('\n')
