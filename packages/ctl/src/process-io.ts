/**
 * Connects `main` to the streams, environment, signals and exit code of this process. Called by `bin.ts`.
 */

import { constants } from 'node:os'
import { isatty } from 'node:tty'
import { expandLeadingFlags } from './global-options.ts'
import { BrokenPipeError, type Io } from './io.ts'

/**
 * Writes text and resolves once the stream has accepted it. This backpressure keeps unread output from piling up in
 * memory.
 */
function writeTo(stream: NodeJS.WriteStream, text: string | Uint8Array): Promise<void> {
  return new Promise((resolve, reject) => {
    stream.write(text, (error) => {
      if (error === null || error === undefined) resolve()
      else if ('code' in error && (error.code === 'EPIPE' || error.code === 'ERR_STREAM_DESTROYED')) {
        reject(new BrokenPipeError('the reader of the output has closed it', { cause: error }))
      } else reject(error)
    })
  })
}

/**
 * Asks a question and reads one line. The terminal is not switched to raw mode, so it handles line editing itself and
 * Ctrl-C still sends a signal. End of input is treated as an empty answer.
 */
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
    // `main` parses the options again and reports the error.
    return false
  }
}

/**
 * Runs the command line of this process. The first SIGINT or SIGTERM cancels the command, and a second one exits
 * immediately.
 */
export async function runProcess(): Promise<void> {
  // Without a listener, a broken pipe's error event would crash the process with a stack trace. `writeTo` reports the
  // error instead.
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
    writeBytes: (bytes) => writeTo(process.stdout, bytes),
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
    onQuitKey: async (quit, restore) => (await import('./quit-key.ts')).onQuitKey(quit, restore),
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
