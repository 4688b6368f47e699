/** Limits the running requests of each owner, so that one cannot take all connections of a listener. Called by `http-listener.ts`. */

import type { ServerResponse } from 'node:http'
import { ApiError } from '@quorate/client/api'

export class OwnerRequests {
  readonly #max: number
  readonly #running = new Map<string, number>()

  constructor(max: number) {
    this.#max = max
  }

  /** Counts a request until its answer ends. @throws {ApiError} `rate-limited` */
  begin(owner: string | undefined, response: ServerResponse): void {
    if (owner === undefined || response.destroyed) return
    const count = this.#running.get(owner) ?? 0
    if (count >= this.#max)
      throw new ApiError('rate-limited', `the owner ${owner} has ${count} running requests here already`, {
        retryAfterMs: 1000
      })
    this.#running.set(owner, count + 1)
    response.once('close', () => {
      const left = this.#running.get(owner)! - 1
      if (left === 0) this.#running.delete(owner)
      else this.#running.set(owner, left)
    })
  }
}
