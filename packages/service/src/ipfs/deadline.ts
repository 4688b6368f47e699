/** Time limits for calls to an IPFS node. Called by the connectors. */

import { IpfsTimeoutError } from './errors.ts'

/** A signal that aborts with the caller's signal, or with an {@link IpfsTimeoutError} if the node sends nothing for too long. The owner must close it. */
export class Deadline implements Disposable {
  readonly signal: AbortSignal
  readonly #timer: NodeJS.Timeout | undefined
  readonly #stopFollowing: () => void
  #isPaused = false

  /**
   * @param what - the name of the call, for the error message
   * @param timeoutMs - 0: no limit
   */
  constructor(what: string, timeoutMs: number, outer: AbortSignal | undefined) {
    const timeout = new AbortController()
    this.signal = timeout.signal
    // `AbortSignal.any` takes longer than a short call to the embedded node.
    const onAbort = (): void => timeout.abort(outer?.reason)
    if (outer?.aborted === true) onAbort()
    outer?.addEventListener('abort', onAbort)
    this.#stopFollowing = () => outer?.removeEventListener('abort', onAbort)
    if (timeoutMs === 0) return
    this.#timer = setTimeout(() => {
      if (this.#isPaused) this.#timer?.refresh()
      else timeout.abort(new IpfsTimeoutError(`the IPFS node did not answer ${what} within ${timeoutMs} ms`))
    }, timeoutMs)
  }

  /** Stops the time limit while the caller processes what the node has sent. */
  pause(): void {
    this.#isPaused = true
  }

  /** Starts the time limit again, with the full time. */
  resume(): void {
    this.#isPaused = false
    this.#timer?.refresh()
  }

  [Symbol.dispose](): void {
    clearTimeout(this.#timer)
    this.#stopFollowing()
  }
}
