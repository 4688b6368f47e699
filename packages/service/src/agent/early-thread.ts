/**
 * Speeds up the start by launching the thread of the embedded IPFS node early. That thread then loads its code while
 * the main thread loads the code of the daemon. Called by `bin.ts`.
 */

import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { KUBO_VARIABLE } from '@quorate/config'
import { prepareThread } from '@quorate/ipfs/thread'

/**
 * Launches the thread unless the peer appears to use Kubo. This is a guess, because the configuration has not been
 * parsed yet. A wrong guess only costs time.
 */
export async function prepareThreadFor(folder: string): Promise<void> {
  const text = await readFile(join(folder, 'service.json'), 'utf8').catch(() => '')
  if (!text.includes('"ipfshttp"') && process.env[KUBO_VARIABLE] === undefined) prepareThread()
}
