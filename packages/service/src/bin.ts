#!/usr/bin/env node
/** The program `quorate-service`: the command line of `cli/main.ts` on the streams of this process. */

import './agent/thread-pool.ts'
import { restartWithSmallHeap } from './agent/small-heap.ts'

// Must come before other imports, because the process restarts here and would load them twice.
if (process.argv.includes('daemon') || process.argv.includes('agent')) restartWithSmallHeap()

// SIGHUP reloads the configuration of an agent. Until the agent has read it, there is nothing to reload.
if (process.argv.includes('agent')) process.on('SIGHUP', () => undefined)

const { main } = await import('./cli/main.ts')
const exitCode = await main(
  process.argv.slice(2),
  {
    env: process.env,
    stdin: process.stdin,
    out: (text) => process.stdout.write(text),
    drained: () => new Promise((resolve) => process.stdout.write('', () => resolve())),
    err: (text) => process.stderr.write(text)
  },
  async () => async (options) => {
    await (await import('./agent/early-thread.ts')).prepareThreadFor(options.folder)
    return await (await import('./agent/run.ts')).runDaemon(options)
  }
)

// Everything is closed. Timers of libraries may still be pending, so the process exits as soon as its output is written.
await Promise.all([process.stdout, process.stderr].map((stream) => new Promise((resolve) => stream.write('', resolve))))
process.exit(exitCode)
