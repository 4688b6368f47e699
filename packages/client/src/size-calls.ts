/** The methods of `QuorateClient.sizes`. */

import { parseCid } from './api/identifiers.ts'
import type { LargestPins, SizedPin, SizesQuery } from './api/routes/sizes.ts'
import { routes } from './api/routes.ts'
import type { AbortOptions, Requester } from './requester.ts'

export class SizeCalls {
  readonly #send: Requester

  constructor(send: Requester) {
    this.#send = send
  }

  /**
   * Yields the pins with their sizes.
   *
   * @param options - `cids` limits the result to these CIDs (at most 100). CIDs that are not pinned are omitted
   */
  list(options: AbortOptions & Partial<SizesQuery> = {}): AsyncGenerator<SizedPin> {
    const query = { cids: (options.cids ?? []).map((cid) => parseCid(cid)), filter: options.filter }
    return this.#send.stream(routes.sizes, {}, query, options)
  }

  /**
   * Returns the largest pins.
   *
   * @param limit - how many pins to return, from 1 to 1000
   */
  async largest(limit: number, options: AbortOptions = {}): Promise<LargestPins> {
    return await this.#send.object(routes.largestPins, {}, { limit }, options)
  }
}
