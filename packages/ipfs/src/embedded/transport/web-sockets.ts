/**
 * The WebSocket transport for libp2p (https://github.com/libp2p/specs/tree/master/websockets). It is built on the
 * library `ws`, which is loaded on first use.
 *
 * `@libp2p/websockets` is not used, because it cannot check the address that a name resolves to, limit the size of a
 * message, or pause a sender.
 */

import { once } from 'node:events'
import type { LookupFunction } from 'node:net'
import { type ComponentLogger, serviceCapabilities, type Transport, transportSymbol } from '@libp2p/interface'
import type { Multiaddr } from '@multiformats/multiaddr'
import { asError } from '@quorate/base'
import { socketHost, webAddress } from './web-address.ts'
import { SOCKET_OPTIONS, WebSocketConnection } from './web-socket-connection.ts'
import { type CertificateFiles, WebSocketListener } from './web-socket-listener.ts'

export interface WebSocketsInit {
  /**
   * Returns the `lookup` option for a socket to this host.
   *
   * @throws if the address must not be dialled
   */
  readonly lookupFor: (address: Multiaddr, host: string) => LookupFunction | undefined
  readonly certificate?: CertificateFiles | undefined
}

const onlyWebSockets = (addresses: Multiaddr[]): Multiaddr[] =>
  addresses.filter((address) => webAddress(address, 'ws') !== undefined)

export function webSockets(init: WebSocketsInit): (components: { logger: ComponentLogger }) => Transport {
  return ({ logger }) => {
    const log = logger.forComponent('quorate:websockets')
    return {
      [transportSymbol]: true,
      [Symbol.toStringTag]: 'websockets',
      [serviceCapabilities]: ['@libp2p/transport'],
      dialFilter: onlyWebSockets,
      listenFilter: onlyWebSockets,
      createListener: ({ upgrader }) => new WebSocketListener(upgrader, log, init.certificate),
      async dial(remoteAddr, options) {
        const { url, servername } = webAddress(remoteAddr, 'ws')!
        const lookup = init.lookupFor(remoteAddr, socketHost(url))
        const { WebSocket } = await import('ws')
        options.signal.throwIfAborted()
        const socket = new WebSocket(url, {
          ...SOCKET_OPTIONS,
          ...(lookup && { lookup }),
          ...(servername && { servername, headers: { host: servername } }),
          followRedirects: false
        })
        // The connection object is created before the socket opens, because the first message can arrive together with
        // the handshake and must not be missed.
        const connection = new WebSocketConnection(socket, { remoteAddr, direction: 'outbound', log })
        try {
          await once(socket, 'open', { signal: options.signal })
          return await options.upgrader.upgradeOutbound(connection, options)
        } catch (error) {
          connection.abort(asError(error))
          throw error
        }
      }
    }
  }
}
