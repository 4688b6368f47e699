/** Lets the thread of the embedded IPFS node load its code while the main thread loads that of the daemon. Called by `bin.ts`. */

import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { KUBO_VARIABLE } from '@quorate/config'
import { prepareThread } from '@quorate/ipfs/thread'

/** The configuration is not read yet, so this guesses whether the peer uses Kubo. A wrong guess only costs time. */
export async function prepareThreadFor(folder: string): Promise<void> {
  const text = await readFile(join(folder, 'service.json'), 'utf8').catch(() => '')
  if (!text.includes('"ipfshttp"') && process.env[KUBO_VARIABLE] === undefined) prepareThread()
}
