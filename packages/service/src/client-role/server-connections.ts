/** Keeps a client connected to all servers, and calls a listener when the servers or their addresses change. */

import type { PeerIdString } from '@quorate/client/api'
import type { ServerAddresses } from '../cluster/members/pool.ts'
import type { AddressBook } from '../cluster/network/address-book.ts'

export class ServerConnections {
  readonly #addressBook: Pick<AddressBook, 'keepConnected'>
  readonly #onChange: (servers: readonly ServerAddresses[]) => void
  readonly #redials = new Map<PeerIdString, AbortController>()
  /** The servers of the last update as JSON, used to detect a change. */
  #known = ''

  constructor(
    addressBook: Pick<AddressBook, 'keepConnected'>,
    onChange: (servers: readonly ServerAddresses[]) => void
  ) {
    this.#addressBook = addressBook
    this.#onChange = onChange
  }

  /**
   * Sets the servers to stay connected to. The client needs all of them, because every server allocates new pins and
   * therefore needs this client's metrics.
   */
  update(servers: readonly ServerAddresses[]): void {
    const ids = new Set(servers.map(({ id }) => id))
    for (const [id, redial] of this.#redials) {
      if (ids.has(id)) continue
      redial.abort()
      this.#redials.delete(id)
    }
    for (const id of ids) {
      if (this.#redials.has(id)) continue
      const redial = new AbortController()
      this.#redials.set(id, redial)
      this.#addressBook.keepConnected(id, redial.signal)
    }
    const next = servers.map(({ id, addresses }) => ({ id, addresses }))
    const text = JSON.stringify(next)
    if (text !== this.#known) this.#onChange(next)
    this.#known = text
  }

  stop(): void {
    for (const redial of this.#redials.values()) redial.abort()
  }
}
