/**
 * Limits connections in such a way that members can always connect, even while an attacker at the same address opens
 * many connections. libp2p's own limits reject the newest connection, which may be a member's. This file instead groups
 * the connections by address or by peer, and closes the oldest connection of the largest group. Called by `host.ts`.
 *
 * An incoming connection passes through three stages. Each stage has its own limit, so an attacker without the secret
 * can fill only the first stage:
 *
 * - Greeting: lasts until the other side has proved that it knows the secret. Anyone can fill this stage. Connections
 *   are grouped by address.
 * - Handshake: lasts until the other side has proved that it is a member, or until the connection is open. Only peers
 *   with the secret can fill this stage. Connections are grouped by address.
 * - Open: lasts until the connection closes. Only peers with the secret can fill this stage, and connections of members
 *   are closed last. Connections are grouped by peer.
 *
 * A member passes the first two stages within a few round trips. To stop it, an attacker would have to fill a whole
 * stage in that time.
 */

import type { ConnectionProtector, Libp2p, MultiaddrConnection } from '@libp2p/interface'
import { descriptorsFor } from '@quorate/base'

/**
 * Maximum number of connections in the greeting stage. It must exceed 511, because the operating system may deliver
 * that many connections before the first greeting is read. A low limit of open files reduces it.
 */
const MAX_GREETINGS = 1_024
const MAX_HANDSHAKES = 256

/** Returns the address without the port, because each connection has a different port. */
const hostOf = (connection: MultiaddrConnection): string => connection.remoteAddr.toString().replace(/\/tcp\/.*/, '')

/** Returns the first item of the largest group, or undefined if there are no groups. */
function oldestOfLargest<T>(groups: Iterable<ReadonlySet<T>>): T | undefined {
  let largest: ReadonlySet<T> = new Set()
  for (const group of groups) if (group.size > largest.size) largest = group
  const [oldest] = largest
  return oldest
}

/** The incoming connections of one stage. */
class Stage {
  /** The connections of each address, oldest first. No group is empty. */
  readonly #groups = new Map<string, Set<MultiaddrConnection>>()
  readonly #limit: number
  #count = 0

  constructor(limit: number) {
    this.#limit = limit
  }

  enter(connection: MultiaddrConnection): void {
    if (connection.status !== 'open') return
    if (this.#count >= this.#limit) {
      oldestOfLargest(this.#groups.values())?.abort(new Error('too many connections have not completed the handshake'))
    }
    const host = hostOf(connection)
    this.#groups.set(host, (this.#groups.get(host) ?? new Set()).add(connection))
    this.#count++
    connection.addEventListener('close', () => this.leave(connection))
  }

  leave(connection: MultiaddrConnection): void {
    const host = hostOf(connection)
    const group = this.#groups.get(host)
    if (group?.delete(connection) !== true) return
    this.#count--
    if (group.size === 0) this.#groups.delete(host)
  }
}

export class ConnectionLimits {
  readonly #greeting: Stage
  readonly #handshakes = new Stage(MAX_HANDSHAKES)

  constructor(maxGreetings = Math.min(MAX_GREETINGS, descriptorsFor('greetings'))) {
    this.#greeting = new Stage(maxGreetings)
  }

  /** Wraps `protector` to count the connections in the greeting stage. */
  watch(protector: ConnectionProtector): ConnectionProtector {
    return {
      protect: async (stream, options) => {
        const connection = stream as MultiaddrConnection
        if (connection.direction === 'outbound') return await protector.protect(stream, options)
        this.#greeting.enter(connection)
        try {
          const sealed = await protector.protect(stream, options)
          this.#handshakes.enter(connection)
          return sealed
        } finally {
          this.#greeting.leave(connection)
        }
      }
    }
  }

  /** Must be called when the other side has proved that it is a member, or when the connection is open. */
  handshakeDone(connection: MultiaddrConnection): void {
    this.#handshakes.leave(connection)
  }

  /** Starts to limit open connections to `maxConnections`. Those of members are closed last. */
  limitOpen(libp2p: Libp2p, maxConnections: number, isMember: (peer: string) => boolean): void {
    libp2p.addEventListener('connection:open', () => {
      const open = libp2p.getConnections()
      if (open.length <= maxConnections) return

      const strangers = open.filter(({ remotePeer }) => !isMember(remotePeer.toString()))
      const byPeer = Map.groupBy(strangers.length > 0 ? strangers : open, ({ remotePeer }) => remotePeer.toString())
      oldestOfLargest(byPeer.values().map((group) => new Set(group)))?.abort(new Error('too many connections'))
    })
  }
}
