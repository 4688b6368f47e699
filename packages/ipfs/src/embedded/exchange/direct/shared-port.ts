/**
 * Lets direct connections share the TCP port of libp2p. The first byte of an incoming socket tells the two apart: a
 * direct connection begins with a TLS record, and a libp2p connection begins with libp2p's own greeting. Sockets are
 * inspected only while a node has announced a direct connection. At all other times, libp2p handles the port as usual.
 */

import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import type { Socket } from 'node:net'
import type { Transport, Upgrader } from '@libp2p/interface'

const TLS_HANDSHAKE = 0x16
/** The diagnostics channel on which Node.js publishes each accepted socket, right after passing it to its server. */
const ACCEPTED = 'net.server.socket'
/**
 * A socket is handed to libp2p, and is subject to libp2p's limits, if it sends nothing for `SILENCE_MS` or if
 * `MAX_WATCHED` sockets are already being inspected.
 */
const SILENCE_MS = 3000
const MAX_WATCHED = 64

export class SharedPort {
  /**
   * The handler that takes over the socket of a direct connection. Undefined while no direct connection is announced.
   */
  take: ((socket: Socket) => void) | undefined
  #watched = 0

  /** Wraps libp2p's TCP transport so that its incoming sockets can be inspected. */
  watch<Components>(make: (components: Components) => Transport): (components: Components) => Transport {
    return (components) => {
      const transport = make(components)
      const createListener: Transport['createListener'] = (options) => {
        const { upgrader } = options
        const upgradeInbound: Upgrader['upgradeInbound'] = async (...call) => {
          if (this.take !== undefined && this.#watched < MAX_WATCHED && (await this.#isTaken())) return
          await upgrader.upgradeInbound(...call)
        }
        // The cast is safe, because the listener calls no other method of the upgrader.
        return transport.createListener({ ...options, upgrader: { upgradeInbound } as Upgrader })
      }
      return Object.create(transport, { createListener: { value: createListener } }) as Transport
    }
  }

  /**
   * Waits for the first bytes of the socket that is being accepted, and passes the socket to `take` if it is a direct
   * connection. Resolves to true in that case. Otherwise nothing is lost: libp2p's connection receives the same bytes,
   * and buffers them until they are read.
   */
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
