/** Implements the server role: how a server starts, and what it does with its data when it ends. */

import { errorCode } from '@quorate/base'
import { StartError } from '@quorate/config/errors'
import { backUpData } from '../../cluster/bootstrap/back-up-data.ts'
import type { JoinedServer } from '../../cluster/bootstrap/server.ts'
import { writeGroup, writeMembership } from '../../node/data-folder/group-file.ts'
import type { OpenNode } from '../open-node.ts'
import type { Outcome, Role } from '../role.ts'
import { RESTORE_ADVICE } from './damaged-state.ts'
import { openServerParts } from './parts.ts'

/** The codes of `RaftStartError` that mean damage which `quorate-service recover` can get past. */
const LOG_DAMAGES: ReadonlySet<unknown> = new Set(['log-damaged', 'state-ahead-of-log'])

export function serverRole(node: OpenNode, joined: JoinedServer): Role {
  const { group } = joined
  return {
    open: (ipfs, parts, features, control) => openServerParts(node, joined, control, ipfs, parts, features),
    onError(error, { end }) {
      // The Raft node found its own data unusable while opening it. Nothing in the folder has been changed.
      if (error instanceof Error && error.name === 'QuarantineNeededError') return { lost: error.message }
      if (error instanceof Error && LOG_DAMAGES.has(errorCode(error))) {
        const advice = 'No other peer can repair it. To go on with what this peer has, run `quorate-service recover`'
        throw new StartError(`${error.message}. ${advice}`, { cause: error })
      }
      if (error instanceof Error && errorCode(error) === 'state-behind-log')
        throw new StartError(`${error.message}. ${RESTORE_ADVICE}`, { cause: error })
      // If `end` is set, the error only means that the start was aborted. The real reason is in `end`.
      if (end === undefined) throw error
      return undefined
    },
    async conclude(end) {
      switch (end?.type) {
        case 'removed':
          return await concludeRemoval(node, group.clusterId)
        case 'quarantined':
          // The data is kept until the peer has rejoined. It is marked as quarantined, so that the next start does not
          // use it if the process ends before then.
          await writeGroup(node.config.consensus.raft.dataFolder, { ...group, quarantined: end.reason.slice(0, 1000) })
          return { lost: end.reason }
        case 'halted':
          throw new StartError(end.reason)
        case undefined:
          node.logger('cluster').info('the peer has stopped')
          return { exitCode: 0 }
      }
    },
    leaveMessages: {
      done: 'left the cluster',
      failed: 'cannot leave the cluster: this peer is still a member and keeps its data'
    }
  }
}

/**
 * Records that this server was removed from its cluster, and moves its consensus data to a backup folder.
 *
 * @param clusterId - the cluster from which it was removed, if known
 */
export async function concludeRemoval(
  { config, pool, logger }: OpenNode,
  clusterId: string | undefined
): Promise<Outcome> {
  const log = logger('cluster')
  if (clusterId !== undefined) await writeMembership(config.folder, { clusterId, state: 'removed' })
  await backUpData(config, log)
  await pool.leave({ permanent: true })
  log.info('this peer is no longer a member of the cluster and stops')
  return { exitCode: 0 }
}
