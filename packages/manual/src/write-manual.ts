/** Runs `site.ts` in its own process, because a peer in a checkout must not pause for the seconds that it takes. */

import { execFile } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'

/** Writes the site into a folder. */
export async function writeManual(folder: string, signal?: AbortSignal): Promise<void> {
  await promisify(execFile)(process.execPath, [fileURLToPath(new URL('site.ts', import.meta.url)), folder], { signal })
}
