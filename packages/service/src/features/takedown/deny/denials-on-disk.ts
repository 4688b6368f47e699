/**
 * Keeps a copy of the denied CIDs on the disk of a client. A restarted client that reaches no server serves its content with that copy, as a server
 * without a leader does with its state. Without the copy, it serves nothing until a server answers.
 */

import { errorMessage, Lock, type Logger, pause, Tasks } from '@quorate/base'
import { readDeniedFile, writeDeniedFile } from '../../../node/data-folder/client-file.ts'
import type { DenialReceiver } from './followed-denials.ts'

/** How long a restarted client waits for the list of a server. */
const STALE_AFTER_MS = 2_000

/** @returns stops it, after the last change is written */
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
