/**
 * Takes the sockets of direct connections from the TCP port of libp2p. They begin with a record of TLS, and those of libp2p with its own greeting.
 * First bytes are looked at only while a member has announced a connection, so the port is otherwise as libp2p has made it.
 */

import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import type { Socket } from 'node:net'
import type { Transport, Upgrader } from '@libp2p/interface'

const TLS_HANDSHAKE = 0x16
/** Node publishes each socket here, right after it has given it to its server. */
const ACCEPTED = 'net.server.socket'
/** A socket that is silent for longer, or one too many, goes to libp2p and its limits. */
const SILENCE_MS = 3000
const MAX_WATCHED = 64

export class SharedPort {
  /** Undefined while no connection is announced. */
  take: ((socket: Socket) => void) | undefined
  #watched = 0

  /** Wraps the TCP transport. */
  watch<Components>(make: (components: Components) => Transport): (components: Components) => Transport {
    return (components) => {
      const transport = make(components)
      const createListener: Transport['createListener'] = (options) => {
        const { upgrader } = options
        const upgradeInbound: Upgrader['upgradeInbound'] = async (...call) => {
          if (this.take !== undefined && this.#watched < MAX_WATCHED && (await this.#isTaken())) return
          await upgrader.upgradeInbound(...call)
        }
        // The listener calls nothing else of it.
        return transport.createListener({ ...options, upgrader: { upgradeInbound } as Upgrader })
      }
      return Object.create(transport, { createListener: { value: createListener } }) as Transport
    }
  }

  /** For the socket that is being accepted. The connection of libp2p gets its first bytes too, and keeps them until they are read. */
  async #isTaken(): Promise<boolean> {
    const socket = await acceptedSocket()
    if (socket === undefined) return false
    this.#watched++
    return await new Promise((resolve) => {
      const end = (first?: unknown): void => {
        this.#watched--
        clearTimeout(timer)
        socket.off('data', end).off('close', end)
        const take = Buffer.isBuffer(first) && first[0] === TLS_HANDSHAKE ? this.take : undefined
        if (take !== undefined) {
          socket.removeAllListeners('data').setTimeout(0).pause().unshift(first)
          take(socket)
        }
        resolve(take !== undefined)
      }
      const timer = setTimeout(end, SILENCE_MS)
      socket.on('data', end).on('close', end)
    })
  }
}

async function acceptedSocket(): Promise<Socket | undefined> {
  let accepted: Socket | undefined
  const note = (message: unknown): void => {
    accepted ??= (message as { socket: Socket }).socket
  }
  subscribe(ACCEPTED, note)
  await Promise.resolve()
  unsubscribe(ACCEPTED, note)
  return accepted
}
