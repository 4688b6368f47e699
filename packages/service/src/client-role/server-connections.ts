/** Keeps a client connected to all servers, and tells when they or their addresses change. Used by `agent/client/parts.ts`. */

import type { PeerIdString } from '@quorate/client/api'
import type { ServerAddresses } from '../cluster/members/pool.ts'
import type { AddressBook } from '../cluster/network/address-book.ts'

export class ServerConnections {
  readonly #addressBook: Pick<AddressBook, 'keepConnected'>
  readonly #onChange: (servers: readonly ServerAddresses[]) => void
  readonly #keepers = new Map<PeerIdString, AbortController>()
  /** The servers of the last update, as text. */
  #known = ''

  constructor(
    addressBook: Pick<AddressBook, 'keepConnected'>,
    onChange: (servers: readonly ServerAddresses[]) => void
  ) {
    this.#addressBook = addressBook
    this.#onChange = onChange
  }

  /** Every server chooses peers for new pins, so each needs the metrics of this client. */
  update(servers: readonly ServerAddresses[]): void {
    const ids = new Set(servers.map(({ id }) => id))
    for (const [id, keeper] of this.#keepers) {
      if (ids.has(id)) continue
      keeper.abort()
      this.#keepers.delete(id)
    }
    for (const id of ids) {
      if (this.#keepers.has(id)) continue
      const keeper = new AbortController()
      this.#keepers.set(id, keeper)
      this.#addressBook.keepConnected(id, keeper.signal)
    }
    const next = servers.map(({ id, addresses }) => ({ id, addresses }))
    const text = JSON.stringify(next)
    if (text !== this.#known) this.#onChange(next)
    this.#known = text
  }

  stop(): void {
    for (const keeper of this.#keepers.values()) keeper.abort()
  }
}
