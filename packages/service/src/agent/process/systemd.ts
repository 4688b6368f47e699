/**
 * Tells systemd when the peer is ready, and what it waits for. Called by `agent/run.ts`.
 *
 * The messages are datagrams on a Unix socket, which Node cannot send. `systemd-notify`, a part of systemd, sends them. The unit therefore needs
 * `NotifyAccess=all`. Since systemd 246, that program waits until systemd has read the message, so systemd can tell which unit it came from.
 *
 * @see https://www.freedesktop.org/software/systemd/man/latest/systemd-notify.html
 */

import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { errorMessage, type Logger, Tasks, Wakeup } from '@quorate/base'

/** How often the status is compared with the one that systemd has. A message that failed is repeated then. */
const LOOK_INTERVAL_MS = 2_000
const SEND_TIMEOUT_MS = 10_000
/** systemd drops a message of more than 4096 bytes. */
const MAX_STATUS_CHARACTERS = 500

export interface SystemdNotifier extends AsyncDisposable {
  /** Reports that the peer is READY. */
  readonly ready: () => void
}

/**
 * @param env - loses `NOTIFY_SOCKET`, so that the scripts of health checks do not inherit it
 * @param problem - why the peer cannot read and write pins; undefined if it can
 * @returns undefined unless systemd waits for messages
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
    // A line break would begin another assignment, and the reason may contain the names of other nodes.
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
