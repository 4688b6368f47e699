#!/usr/bin/env node
/**
 * The entry point of the program `quorate-service`. It runs `cli/main.ts` with the arguments and standard streams of
 * this process.
 */

import './agent/thread-pool.ts'
import { restartWithSmallHeap } from './agent/small-heap.ts'

// The restart must happen before the other modules are imported. Otherwise they would be loaded twice.
if (process.argv.includes('daemon') || process.argv.includes('agent')) restartWithSmallHeap()

// SIGHUP makes an agent reload its configuration. Until the agent installs its handler, the signal is ignored instead
// of ending the process.
if (process.argv.includes('agent')) process.on('SIGHUP', () => undefined)

// A reader such as `head` may close the pipe early. The command still finishes, because it may be changing files.
for (const stream of [process.stdout, process.stderr])
  stream.on('error', ({ code, message }: NodeJS.ErrnoException) => {
    if (code === 'EPIPE' || stream === process.stderr || process.exitCode === 1) return
    process.stderr.write(`error: cannot write the output: ${message}\n`)
    process.exitCode = 1
  })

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

// Everything is closed by now, but libraries may still have pending timers. So the process exits explicitly once its
// output is flushed.
await Promise.all([process.stdout, process.stderr].map((stream) => new Promise((resolve) => stream.write('', resolve))))
process.exit(exitCode || process.exitCode)
