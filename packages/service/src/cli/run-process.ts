/** Runs `main.ts` with the arguments and standard streams of this process, and then ends the process. */

import { saveCompiledCode } from '@quorate/base'
import { runsPeer } from '../agent/small-heap.ts'
import { main } from './main.ts'

// A reader such as `head` may close the pipe early. The command still finishes, because it may be changing files.
for (const stream of [process.stdout, process.stderr])
  stream.on('error', ({ code, message }: NodeJS.ErrnoException) => {
    if (code === 'EPIPE' || stream === process.stderr || process.exitCode === 1) return
    process.stderr.write(`error: cannot write the output: ${message}\n`)
    process.exitCode = 1
  })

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
    await (await import('../agent/early-thread.ts')).prepareThreadFor(options.folder)
    return await (await import('../agent/run.ts')).runDaemon(options)
  }
)
// A peer saves its code when it is ready. A run that never got there would leave a cache that lacks most of that code.
if (exitCode === 0 && !runsPeer(process.argv)) saveCompiledCode()

// Everything is closed by now, but libraries may still have pending timers. So the process exits explicitly once its
// output is flushed.
await Promise.all([process.stdout, process.stderr].map((stream) => new Promise((resolve) => stream.write('', resolve))))
process.exit(exitCode || process.exitCode)
