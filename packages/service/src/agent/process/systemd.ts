/**
 * Tells systemd when the peer is ready, and what it is waiting for until then. Called by `agent/run.ts`.
 *
 * systemd expects datagrams on a Unix socket, which Node cannot send. The program `systemd-notify` sends them instead,
 * so the unit needs `NotifyAccess=all`. Since systemd 246, that program waits until systemd has read the message, which
 * lets systemd identify the unit that sent it.
 *
 * @see https://www.freedesktop.org/software/systemd/man/latest/systemd-notify.html
 */

import { execFile } from 'node:child_process'
import { fstatSync } from 'node:fs'
import { promisify } from 'node:util'
import { errorMessage, type Logger, Tasks, Wakeup } from '@quorate/base'

/**
 * Interval at which the status is checked and, if it has changed, sent to systemd. Failed messages are retried at this
 * interval.
 */
const LOOK_INTERVAL_MS = 2_000
const SEND_TIMEOUT_MS = 10_000
/** Maximum length of the status text. systemd drops messages of more than 4096 bytes. */
const MAX_STATUS_CHARACTERS = 500

/**
 * Whether standard error leads to systemd's journal. A child process inherits the variable, so the stream is compared
 * too.
 */
export function isJournal({ JOURNAL_STREAM }: NodeJS.ProcessEnv): boolean {
  const stream = JOURNAL_STREAM && fstatSync(2, { bigint: true })
  return typeof stream === 'object' && JOURNAL_STREAM === `${stream.dev}:${stream.ino}`
}

export interface SystemdNotifier extends AsyncDisposable {
  /** Reports that the peer is READY. */
  readonly ready: () => void
}

/**
 * Starts reporting the status of the peer to systemd.
 *
 * @param env - the environment. `NOTIFY_SOCKET` is deleted from it, so that child processes do not inherit the variable
 * @param problem - returns the reason why the peer cannot read and write pins, or undefined if it can
 * @returns undefined if systemd does not expect notifications from this process
 */
export function notifySystemd(
  env: NodeJS.ProcessEnv,
  problem: () => string | undefined,
  logger: Pick<Logger, 'warn'>
): SystemdNotifier | undefined {
  const { NOTIFY_SOCKET, PATH } = env
  if (!NOTIFY_SOCKET) return undefined
  delete env.NOTIFY_SOCKET
  const tasks = new Tasks()
  const becameReady = new Wakeup()
  let isReady = false

  const message = (): string[] => {
    // Control characters are removed because the reason may contain names that other nodes chose, and systemd would
    // read the text after a line break as another variable assignment.
    const status = (problem() ?? 'ready').replace(/\p{Cc}+/gu, ' ').slice(0, MAX_STATUS_CHARACTERS)
    return [...(isReady ? ['--ready'] : []), `--status=${status}`]
  }
  tasks.run(async (signal) => {
    let sent = ''
    let hasWarned = false
    while (!signal.aborted) {
      const wasReady = isReady
      try {
        const words = message()
        const options = { env: { NOTIFY_SOCKET, PATH }, timeout: SEND_TIMEOUT_MS, signal }
        if (words.join() !== sent) await promisify(execFile)('systemd-notify', words, options)
        sent = words.join()
      } catch (error) {
        if (!signal.aborted && !hasWarned) logger.warn(`cannot notify systemd, will try again: ${errorMessage(error)}`)
        hasWarned = true
      }
      if (wasReady === isReady) await becameReady.wait(LOOK_INTERVAL_MS, signal)
    }
  })
  return {
    ready() {
      isReady = true
      becameReady.wake()
    },
    [Symbol.asyncDispose]: () => tasks.stop()
  }
}
