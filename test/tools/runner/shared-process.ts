/** The test file of a process that several files share. Each of them becomes a suite with the name of its path. Started by `run-file.ts`. */

import { join } from 'node:path'
import { describe } from 'node:test'
import { pathToFileURL } from 'node:url'

const { root, members } = JSON.parse(process.env.QUORATE_SHARED_PROCESS!) as { root: string; members: string[] }

// Node would end the run after the first file that waits for a timer which does not keep the process alive.
const keepAlive = setInterval(() => undefined, 60_000)
for (const file of members) {
  // Loading a file blocks the thread, so it waits for the end of the previous one.
  await describe(file, async () => {
    await import(pathToFileURL(join(root, file)).href)
  })
}
clearInterval(keepAlive)
