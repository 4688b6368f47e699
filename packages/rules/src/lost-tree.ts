/** Decides when a read gives up on a block of a tree of files, and what it then says. All APIs use the same rule. */

import type { AbortOptions } from '@quorate/base'
import { ApiError, type CidString } from '@quorate/client/api'
import type { IpfsConnector } from '@quorate/ipfs'

/** How long a read waits before it asks whether a member has the block. The connection may only just be opening. */
export const ASK_AFTER_MS = 5000
/** Kubo cannot tell which members have a block, so a read through Kubo simply ends after this time. */
const KUBO_MS = 30_000

/** What to do if no peer has a block of a tree. */
export const LOST_TREE_ADVICE =
  'If holders of the tree are down, start them. If they are lost, `quorate-ctl doctor` names the newest version that still exists, and `quorate-ctl files rollback` goes back to it. If all are up, `quorate-ctl files repair` names the damaged files'

export const lostBlockError = (cid: CidString): ApiError =>
  new ApiError('ipfs-timeout', `no peer has sent the block ${cid}. ${LOST_TREE_ADVICE}`)

/**
 * The error for a block of a version that has been replaced and collected.
 *
 * @param isByCid - whether the caller has named the version by its CID, and not by a path in the tree
 */
export const replacedBlockError = (cid: CidString, isByCid: boolean): ApiError =>
  new ApiError(
    isByCid ? 'content-not-found' : 'file-changed',
    `the folder has changed since the download began, and no peer has the block ${cid} of the earlier version any more. Download it again`
  )

/** Whether a read that has waited this long for a block of a tree should end. Only members have such blocks. */
export async function isLostBlock(
  { embedded }: Pick<IpfsConnector, 'embedded'>,
  cid: CidString,
  waitedMs: number,
  call: AbortOptions
): Promise<boolean> {
  if (embedded === undefined) return waitedMs >= KUBO_MS
  return waitedMs >= ASK_AFTER_MS && (await embedded.findNear([cid], call)).length === 0
}
