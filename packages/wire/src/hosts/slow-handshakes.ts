/**
 * Lets a connection over a slow link complete after its caller has given up, so that the caller's next attempt finds
 * it. Dial timeouts are a few seconds, but a handshake takes up to five round trips. The time that TCP needs to connect
 * shows the round trip, so nothing changes on a fast link.
 */

import type { Connection, Transport, Upgrader } from '@libp2p/interface'
import type { Multiaddr } from '@multiformats/multiaddr'
import { BoundedMap } from '@quorate/base'

const HANDSHAKE_ROUND_TRIPS = 8
/** How long TCP may take to connect, if the last attempt at that address was given up before it had connected. */
const CONNECT_MS = 5000
const MAX_ADDRESSES = 1024

/** @param isKnown - whether an address belongs to a known peer. Dials of other addresses end with their caller */
export function finishSlowHandshakes<Components>(
  make: (components: Components) => Transport,
  isKnown: (address: Multiaddr) => boolean
): (components: Components) => Transport {
  return (components) => {
    const transport = make(components)
    const abandoned = new Map<string, Promise<Connection>>()
    const unconnected = new BoundedMap<string, true>(MAX_ADDRESSES)

    const dial: Transport['dial'] = async (address, options) => {
      if (!isKnown(address)) return await transport.dial(address, options)
      const [key, beganMs, ending] = [address.toString(), performance.now(), new AbortController()]
      const { signal } = options
      signal.throwIfAborted()
      let untilMs = unconnected.delete(key) ? beganMs + CONNECT_MS : 0
      let isConnected = false
      const upgradeOutbound: Upgrader['upgradeOutbound'] = (connection, upgrading) => {
        const nowMs = performance.now()
        isConnected = true
        untilMs = nowMs + HANDSHAKE_ROUND_TRIPS * Math.min(nowMs - beganMs, CONNECT_MS)
        return options.upgrader.upgradeOutbound(connection, upgrading)
      }
      const upgrader = Object.create(options.upgrader, { upgradeOutbound: { value: upgradeOutbound } }) as Upgrader
      const joined = abandoned.get(key)
      const dialling = joined ?? transport.dial(address, { ...options, upgrader, signal: ending.signal })
      const givenUp = Promise.withResolvers<never>()
      let timer: NodeJS.Timeout | undefined
      const endIfLate = (): void => {
        const leftMs = untilMs - performance.now()
        if (leftMs > 0) timer = setTimeout(endIfLate, leftMs).unref()
        else ending.abort(signal.reason)
      }
      const giveUp = (): void => {
        givenUp.reject(signal.reason)
        if (joined !== undefined) return
        if (!isConnected) unconnected.set(key, true)
        const forget = (): void => {
          clearTimeout(timer)
          abandoned.delete(key)
        }
        abandoned.set(key, dialling)
        dialling.then(forget, forget)
        endIfLate()
      }
      signal.addEventListener('abort', giveUp)
      try {
        return await Promise.race([dialling, givenUp.promise])
      } finally {
        signal.removeEventListener('abort', giveUp)
      }
    }
    return Object.create(transport, { dial: { value: dial } }) as Transport
  }
}

/** How long a host waits for the handshake of an incoming connection, whose round trip it cannot know. */
export const INBOUND_HANDSHAKE_MS = 20_000
