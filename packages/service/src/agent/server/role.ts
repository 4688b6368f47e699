/** The role of a server: how it starts, and what it does with its data when it ends. */

import { errorCode } from '@quorate/base'
import { StartError } from '@quorate/config/errors'
import { backUpData } from '../../cluster/bootstrap/back-up-data.ts'
import type { JoinedServer } from '../../cluster/bootstrap/server.ts'
import { writeGroup, writeMembership } from '../../node/data-folder/group-file.ts'
import type { OpenNode } from '../open-node.ts'
import type { Outcome, Role } from '../role.ts'
import { RESTORE_ADVICE } from './damaged-state.ts'
import { openServerParts } from './parts.ts'

/** The codes of a `RaftStartError` after which `quorate-service recover` helps. */
const LOG_DAMAGES: ReadonlySet<unknown> = new Set(['log-damaged', 'state-ahead-of-log'])

export function serverRole(node: OpenNode, joined: JoinedServer): Role {
  const { group } = joined
  return {
    open: (ipfs, parts, features, control) => openServerParts(node, joined, control, ipfs, parts, features),
    onError(error, { end }) {
      // The node rejected its own data while it opened. Nothing in the folder has changed.
      if (error instanceof Error && error.name === 'QuarantineNeededError') return { lost: error.message }
      if (error instanceof Error && LOG_DAMAGES.has(errorCode(error))) {
        const advice = 'No other peer can repair it. To go on with what this peer has, run `quorate-service recover`'
        throw new StartError(`${error.message}. ${advice}`, { cause: error })
      }
      if (error instanceof Error && errorCode(error) === 'state-behind-log')
        throw new StartError(`${error.message}. ${RESTORE_ADVICE}`, { cause: error })
      // If `end` is set, the error only says that the start was aborted, and `end` has the reason.
      if (end === undefined) throw error
      return undefined
    },
    async conclude(end) {
      switch (end?.type) {
        case 'removed':
          return await concludeRemoval(node, group.clusterId)
        case 'quarantined':
          // The data stays until the peer has rejoined. If the process ends before that, the next start must not use it.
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

/** Records that this server was removed, and moves its data to a backup. @param clusterId - the cluster of which it was a member, if known */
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
