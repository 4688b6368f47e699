/** Lets the user end a command that redraws the screen by pressing `q`, and restores the terminal on every exit. */

import { readFileSync, writeSync } from 'node:fs'
import { isatty } from 'node:tty'

const CTRL_C = '\x03'
const FATAL_SIGNALS = ['SIGHUP', 'SIGQUIT'] as const

/**
 * Whether this process may read the terminal. A background job, such as a command under `timeout` in a script, would be
 * stopped if it tried. Only Linux tells, so on other systems the answer is yes.
 */
function isInForeground(): boolean {
  try {
    const [, , group, , , foreground] = readFileSync('/proc/self/stat', 'utf8').split(') ').at(-1)!.split(' ')
    return foreground === group || foreground === '-1'
  } catch {
    return true
  }
}

/** Implements `Io.onQuitKey` for the terminal of this process. */
export function onQuitKey(quit: () => void, restore: string): Disposable {
  const input = isatty(0) && isInForeground() ? process.stdin : undefined
  const onData = (keys: Buffer): void => {
    // In raw mode, the terminal no longer turns Ctrl-C into a signal.
    if (keys.includes(CTRL_C)) process.emit('SIGINT', 'SIGINT')
    // The escape sequences of function keys can contain the letter too.
    else if (/^[^\p{Cc}]*q/iu.test(keys.toString())) quit()
  }
  const release = (): void => {
    process.off('exit', release)
    for (const signal of FATAL_SIGNALS) process.off(signal, onFatalSignal)
    try {
      input?.off('data', onData).setRawMode(false).pause()
      writeSync(1, restore)
    } catch {
      // The terminal has been closed, so there is nothing to restore.
    }
  }
  const onFatalSignal = (signal: NodeJS.Signals): void => {
    release()
    process.kill(process.pid, signal)
  }
  process.on('exit', release)
  for (const signal of FATAL_SIGNALS) process.on(signal, onFatalSignal)
  input?.on('error', quit).setRawMode(true).on('data', onData).resume()
  return { [Symbol.dispose]: release }
}
