/** The signals of a daemon. The first signal to stop starts an orderly shutdown, the second prints a warning, and the third ends the process at once. */

/** Reloads the configuration on SIGHUP. A signal that arrives too early is remembered. */
export class SighupHandler {
  #reload: (() => void) | undefined
  #isMissed = false

  readonly receive = (): void => {
    if (this.#reload === undefined) this.#isMissed = true
    else this.#reload()
  }

  /** @param reload - undefined: the next one will be set later */
  use(reload: (() => void) | undefined): void {
    this.#reload = reload
    if (reload === undefined || !this.#isMissed) return
    this.#isMissed = false
    reload()
  }
}

/** @returns removes the handlers */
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
