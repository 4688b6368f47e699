/**
 * Prepares the tracker's database of a server that is being recovered. The server may store the content of writes that
 * its log lacks, and the tracker must not take them for failed or removed ones. Called by `cli/recover-command.ts`.
 */

import type { Logger } from '@quorate/base'
import { exists } from '@quorate/base/disk'
import { makeDurable } from '../../state/store/level-store.ts'
import { openVerifiedStore } from '../../state/store/level-tables.ts'
import { openRenewable } from '../../state/store/renewable-store.ts'
import { ID_KEY, VERSION_PREFIX } from './operation-store.ts'

/**
 * Makes the pins of all open leases foreign, so that they stay as unexplained pins. The last complete versions of trees
 * stay recorded, because `files rollback` may need them after a recovery.
 *
 * @param hasLostEntries - true if the log once had more entries. The tracker then also forgets which pins it holds
 */
export async function disownLostWrites(folder: string, hasLostEntries: boolean, logger: Logger): Promise<void> {
  if (!(await exists(folder))) return
  const store = await openRenewable(folder, logger, () => openVerifiedStore(folder))
  try {
    // The versions have the last prefix in the order of the keys.
    await (hasLostEntries ? store.db.clear({ lt: VERSION_PREFIX }) : store.db.del(ID_KEY))
    await makeDurable(store)
  } finally {
    await store.close()
  }
}
