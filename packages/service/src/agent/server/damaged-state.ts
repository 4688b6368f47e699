/** Decides what a server does when its replicated state fails its checksums, and what it tells the operator. */

import { StartError } from '@quorate/config/errors'
import { inspectGroup } from '@quorate/raft'
import { seedOf } from '../../node/data-folder/group-file.ts'
import type { RaftNodeInit } from './raft-node.ts'

export const RESTORE_ADVICE =
  'No other peer has the pins. To restore them from a file of `state export`, run `quorate-service state cleanup`, then `state import FILE`, then ' +
  '`daemon --bootstrap-single`. The content in ipfs/ is kept'

/**
 * Checks that a damaged state can be discarded and rebuilt from the Raft log or from another server.
 *
 * @throws {StartError} if it cannot. The damaged state is then the only copy of the pinset
 */
export async function requireRebuildable({ config, group, logger }: RaftNodeInit, damage: Error): Promise<void> {
  const stored = await inspectGroup(config.consensus.raft.dataFolder, { seedContext: seedOf(group) })
  if (
    stored !== undefined &&
    stored.base.index > 0 &&
    stored.config.voters.length + stored.config.learners.length < 2
  ) {
    throw new StartError(
      `the pinset is damaged: ${damage.message}. Save what is left with \`quorate-service state export\`, and check it. ${RESTORE_ADVICE}`,
      { cause: damage }
    )
  }
  logger('cluster').warn({ error: damage.message }, 'the state is damaged, and is made again from the log or a peer')
}
