/**
 * Keeps a server's trusted time (`trusted-time.ts` of `@quorate/ports`) in `clock.json`, so that the server notices if
 * its clock has jumped while it was stopped.
 */

import { readdir, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { errorMessage, type Logger, nextBeat, Tasks } from '@quorate/base'
import { type ClusterClock, TrustedTime } from '@quorate/rules'
import * as z from 'zod'
import { readChecked, writeChecked } from '../../node/data-folder/group-file.ts'
import { folderLayout } from '../../node/data-folder/paths.ts'

const FILE = 'clock.json'
/** How often the clock is checked. Each check during a wait is stored, so a crash loses only this much of the wait. */
const CHECK_MS = 2_000
/** How often the time is stored otherwise. An outdated time only makes the pause after a crash look longer. */
const STORE_MS = 5 * 60_000

const record = z.object({
  timeMs: z.number(),
  doubt: z.object({ timeMs: z.number(), waitedMs: z.number() }).optional()
})

/**
 * Reads the trusted time. Without a usable file, as after an upgrade, the last write to the tracker's database shows
 * when the server last ran. So this must be called before the tracker starts. Without either, the time is 0.
 *
 * @param isNew - whether this server is forming a new cluster, which begins with the time of the system clock
 */
export async function readTrustedTime(folder: string, isNew: boolean): Promise<TrustedTime> {
  const stored = await readChecked(join(folder, FILE), record).catch(() => undefined)
  return new TrustedTime(stored ?? { timeMs: isNew ? Date.now() : await lastWriteMs(folderLayout(folder).tracker) })
}

async function lastWriteMs(folder: string): Promise<number> {
  try {
    const files = await Promise.all((await readdir(folder)).map((name) => stat(join(folder, name))))
    return Math.max(0, ...files.map(({ mtimeMs }) => Math.floor(mtimeMs)))
  } catch {
    return 0
  }
}

/**
 * Stores the trusted time of `clock` until the result is disposed of, and logs when a wait begins and ends. A failed
 * write, for example on a full disk, is repeated at the next check.
 */
export function keepTrustedTime(
  folder: string,
  clock: ClusterClock,
  trusted: TrustedTime,
  logger: Logger
): AsyncDisposable {
  let dueMs = 0
  let wasWaiting = false
  let hasFailed = false
  const check = async (): Promise<void> => {
    const { removalWaitMs, trustedClockMs } = clock.doubt()
    const isWaiting = removalWaitMs > 0
    if (isWaiting && !wasWaiting)
      logger.warn(
        { trusted: trustedClockMs ? new Date(trustedClockMs).toISOString() : 'none', seconds: removalWaitMs / 1000 },
        'the system clock is far from the last trusted time, and no other server confirms it; the removal of content waits'
      )
    if (wasWaiting && !isWaiting) logger.info('the time is trusted again; the removal of content no longer waits')
    if (isWaiting || wasWaiting) dueMs = 0
    wasWaiting = isWaiting
    if (performance.now() < dueMs) return
    try {
      await writeChecked(folder, FILE, trusted.record)
      dueMs = performance.now() + STORE_MS
      hasFailed = false
    } catch (error) {
      if (!hasFailed) logger.warn({ error: errorMessage(error) }, `cannot write ${FILE}, will try again`)
      hasFailed = true
    }
  }
  const tasks = new Tasks()
  tasks.run(async (signal) => {
    await clock.whenKnown(signal)
    do await check()
    while (await nextBeat(CHECK_MS, signal))
    dueMs = 0
    await check()
  })
  return { [Symbol.asyncDispose]: () => tasks.stop() }
}
