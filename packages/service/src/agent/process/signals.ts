/**
 * Handles the process signals of a daemon. The first stop signal begins an orderly shutdown, the second prints a
 * warning, and the third ends the process immediately.
 */

/**
 * Reloads the configuration on a signal. If the signal arrives before the node can reload, the reload happens later.
 */
export class SighupHandler {
  #reload: (() => void) | undefined
  #isMissed = false

  readonly receive = (): void => {
    if (this.#reload === undefined) this.#isMissed = true
    else this.#reload()
  }

  /**
   * Sets the function that reloads the configuration, and calls it if a signal was missed.
   *
   * @param reload - undefined if reloading is not possible until the next call
   */
  use(reload: (() => void) | undefined): void {
    this.#reload = reload
    if (reload === undefined || !this.#isMissed) return
    this.#isMissed = false
    reload()
  }
}

/** Installs the handlers that stop the daemon on the given signals. @returns a function that removes the handlers */
export function hookSignals(stopping: AbortController, signals: readonly NodeJS.Signals[]): () => void {
  let count = 0
  const onSignal = (): void => {
    count++
    if (count === 1) stopping.abort(new DOMException('the daemon was told to stop', 'AbortError'))
    else if (count === 2) process.stderr.write('still stopping: another signal ends the process at once\n')
    else {
      process.stderr.write('exiting cluster NOW\n')
      process.exit(1)
    }
  }
  for (const name of signals) process.on(name, onSignal)
  return () => {
    for (const name of signals) process.off(name, onSignal)
  }
}
