/**
 * Saves the denied CIDs on a client's disk. If a restarted client cannot reach a server, it uses this copy to keep
 * serving content, just as a server without a leader uses its local state. Without the copy, the client serves nothing
 * until a server answers.
 */

import { errorMessage, Lock, type Logger, pause, Tasks } from '@quorate/base'
import { readDeniedFile, writeDeniedFile } from '../../../node/data-folder/client-file.ts'
import type { DenialReceiver } from './followed-denials.ts'

/** How long a restarted client waits for a server's list before it uses the saved copy. */
const STALE_AFTER_MS = 2_000

/**
 * Saves the list whenever it changes, and loads the saved copy if no server sends the list in time.
 *
 * @returns a function that stops this, and resolves once the last change has been written
 */
export function keepDenials(
  denials: DenialReceiver,
  { folder, clusterId }: { readonly folder: string; readonly clusterId: string },
  logger: Logger
): () => Promise<void> {
  const tasks = new Tasks()
  const lock = new Lock()
  let isQueued = false
  const save = async (): Promise<void> => {
    isQueued = false
    await writeDeniedFile(folder, { clusterId, cids: denials.blocks().map(({ cid }) => cid) }).catch((error: unknown) =>
      logger.error({ error: errorMessage(error) }, 'cannot store the list of denied content')
    )
  }
  const unwatch = denials.watch(() => {
    if (!isQueued) void lock.run(save)
    isQueued = true
  })
  tasks.run(async (signal) => {
    if (!(await pause(STALE_AFTER_MS, signal)) || denials.isKnown()) return
    try {
      const saved = await readDeniedFile(folder)
      if (saved?.clusterId === clusterId) denials.assume(saved.cids)
    } catch (error) {
      logger.warn({ error: errorMessage(error) }, 'cannot read the list of denied content, and waits for a server')
    }
  })
  return async () => {
    unwatch()
    await tasks.stop()
    await lock.idle()
  }
}
