/**
 * Connects `main` to the streams, environment, signals and exit code of this process. Called by `bin.ts`.
 */

import { constants } from 'node:os'
import { isatty } from 'node:tty'
import { expandLeadingFlags } from './global-options.ts'
import { BrokenPipeError, type Io } from './io.ts'

/** Resolves when the stream has accepted the text, so that unread output does not fill the memory. */
function writeTo(stream: NodeJS.WriteStream, text: string): Promise<void> {
  return new Promise((resolve, reject) => {
    stream.write(text, (error) => {
      if (error === null || error === undefined) resolve()
      else if ('code' in error && (error.code === 'EPIPE' || error.code === 'ERR_STREAM_DESTROYED')) {
        reject(new BrokenPipeError('the reader of the output has closed it', { cause: error }))
      } else reject(error)
    })
  })
}

/** The terminal stays as it is, so it edits the line, and Ctrl-C is a signal. The end of the input is an empty answer. */
async function askAtTerminal(question: string, signal: AbortSignal): Promise<string> {
  const { createInterface } = await import('node:readline')
  await writeTo(process.stderr, question)
  const lines = createInterface({ input: process.stdin, terminal: false, signal })
  const { value = '' } = await lines[Symbol.asyncIterator]().next()
  lines.close()
  signal.throwIfAborted()
  return value
}

function isBackup(words: readonly string[]): boolean {
  try {
    return expandLeadingFlags(words).rest[0] === 'backup'
  } catch {
    // `main` reports it.
    return false
  }
}

/** Runs the command line of this process. The first SIGINT or SIGTERM cancels the command, the second one ends the process. */
export async function runProcess(): Promise<void> {
  // Without a listener, the error event of a broken pipe would end the process with a stack trace. The write reports the error.
  process.stdout.on('error', () => {})
  process.stderr.on('error', () => {})
  const controller = new AbortController()
  const onSignal = (signal: 'SIGINT' | 'SIGTERM'): void => {
    if (controller.signal.aborted) process.exit(128 + constants.signals[signal])
    controller.abort(new Error(`cancelled by ${signal}`))
  }
  process.on('SIGINT', onSignal)
  process.on('SIGTERM', onSignal)
  const io: Io = {
    writeOut: (text) => writeTo(process.stdout, text),
    writeErr: (text) => writeTo(process.stderr, text),
    stderr: process.stderr,
    env: process.env,
    stdoutIsTty: process.stdout.isTTY === true,
    stderrIsTty: process.stderr.isTTY === true,
    get columns() {
      return process.stdout.columns ?? 100
    },
    get rows() {
      return process.stdout.rows ?? 40
    },
    ask: isatty(0) ? (question) => askAtTerminal(question, controller.signal) : undefined,
    signal: controller.signal
  }
  try {
    const words = process.argv.slice(2)
    const run = isBackup(words)
      ? (await import('./backup/in-thread.ts')).runInThread
      : (await import('./index.ts')).main
    process.exitCode = await run(words, io)
  } finally {
    process.off('SIGINT', onSignal)
    process.off('SIGTERM', onSignal)
  }
}
