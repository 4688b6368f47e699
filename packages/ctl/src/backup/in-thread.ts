/**
 * Runs a `backup` command in a worker thread whose V8 young generation is kept small. This saves about 100 MB of memory
 * when there are many pins. A worker is needed because a running program cannot limit the young generation of its main
 * thread. Called by `process-io.ts`.
 */

import { addAbortListener } from 'node:events'
import { Worker } from 'node:worker_threads'
import { BrokenPipeError, type ExitCode, errorMessage, type Io } from '../io.ts'

const YOUNG_GENERATION_MB = 12

export type ThreadData = Pick<Io, 'stdoutIsTty' | 'stderrIsTty' | 'columns'> & { readonly words: readonly string[] }

export type FromThread =
  | { readonly type: 'writeOut' | 'writeErr'; readonly id: number; readonly text: string }
  | { readonly type: 'exit'; readonly code: ExitCode }

export type ToThread =
  | { readonly type: 'written'; readonly id: number; readonly failure?: string; readonly isBrokenPipe?: boolean }
  | { readonly type: 'cancel'; readonly reason: string }

/**
 * Runs a command line like `main` does, but in a worker thread, and returns the exit code.
 *
 * @throws if the worker thread itself fails
 */
export async function runInThread(words: readonly string[], io: Io): Promise<ExitCode> {
  const { stdoutIsTty, stderrIsTty, columns, signal } = io
  // The worker's entry file has the same extension as this file: .ts in the source tree and .js in the build.
  const extension = import.meta.url.endsWith('.ts') ? 'ts' : 'js'
  const worker = new Worker(new URL(`./backup-thread.${extension}`, import.meta.url), {
    workerData: { words, stdoutIsTty, stderrIsTty, columns } satisfies ThreadData,
    resourceLimits: { maxYoungGenerationSizeMb: YOUNG_GENERATION_MB }
  })
  const send = (message: ToThread): void => worker.postMessage(message)
  using _listener = addAbortListener(signal, () => send({ type: 'cancel', reason: errorMessage(signal.reason) }))
  try {
    return await new Promise((resolve, reject) => {
      worker.on('error', reject).on('exit', () => reject(new Error('the thread of the command has ended early')))
      worker.on('message', (message: FromThread) => {
        if (message.type === 'exit') return resolve(message.code)
        const { id } = message
        io[message.type](message.text).then(
          () => send({ type: 'written', id }),
          (error: unknown) =>
            send({ type: 'written', id, failure: errorMessage(error), isBrokenPipe: error instanceof BrokenPipeError })
        )
      })
    })
  } finally {
    await worker.terminate()
  }
}
