/** Accepts WebSocket connections at one address, with TLS if the address specifies it. Created by `web-sockets.ts`. */

import { once } from 'node:events'
import { readFile } from 'node:fs/promises'
import type { Server } from 'node:http'
import type { AddressInfo, Socket } from 'node:net'
import { type Listener, type ListenerEvents, type Logger, TypedEventEmitter, type Upgrader } from '@libp2p/interface'
import { getThinWaistAddresses, ipPortToMultiaddr } from '@libp2p/utils'
import type { Multiaddr } from '@multiformats/multiaddr'
import { asError } from '@quorate/base'
import { socketHost, webAddress } from './web-address.ts'
import { SOCKET_OPTIONS, WebSocketConnection } from './web-socket-connection.ts'

/** The paths of the PEM files that contain a TLS certificate and its private key. */
export interface CertificateFiles {
  readonly certFile: string
  readonly keyFile: string
}

const MAX_SOCKETS = 1000
const HANDSHAKE_TIMEOUT_MS = 10_000
/** How often the certificate files are read again, so that a renewed certificate takes effect without a restart. */
const CERTIFICATE_INTERVAL_MS = 60_000
const TIMEOUTS = { requestTimeout: HANDSHAKE_TIMEOUT_MS, connectionsCheckingInterval: HANDSHAKE_TIMEOUT_MS }

export class WebSocketListener extends TypedEventEmitter<ListenerEvents> implements Listener {
  readonly #upgrader: Upgrader
  readonly #log: Logger
  readonly #certificate: CertificateFiles | undefined
  readonly #sockets = new Set<Socket>()
  #listening: { readonly server: Server; readonly address: Multiaddr; readonly suffix: string } | undefined
  #renewal: NodeJS.Timeout | undefined

  constructor(upgrader: Upgrader, log: Logger, certificate: CertificateFiles | undefined) {
    super()
    this.#upgrader = upgrader
    this.#log = log
    this.#certificate = certificate
  }

  async listen(address: Multiaddr): Promise<void> {
    const { url } = webAddress(address, 'ws')!
    const isSecure = url.protocol === 'wss:'
    const { WebSocketServer } = await import('ws')
    const upgrades = new WebSocketServer({ ...SOCKET_OPTIONS, noServer: true, clientTracking: false })
    const server = isSecure ? await this.#secureServer() : (await import('node:http')).createServer(TIMEOUTS)
    server.maxConnections = MAX_SOCKETS
    server.on('connection', (socket: Socket) => {
      this.#sockets.add(socket)
      socket.on('close', () => this.#sockets.delete(socket))
    })
    server.on('request', (_request, response) =>
      response
        .writeHead(426, { connection: 'close', upgrade: 'websocket' })
        .end('This port is for IPFS over WebSockets.\n')
    )
    server.on('upgrade', (request, socket, head) => {
      const { remoteAddress, remotePort } = request.socket
      if (remoteAddress === undefined || remotePort === undefined) return void socket.destroy()
      upgrades.handleUpgrade(request, socket, head, (webSocket) => {
        const remoteAddr = ipPortToMultiaddr(remoteAddress.replace(/%.*/, ''), remotePort).encapsulate('/ws')
        const connection = new WebSocketConnection(webSocket, { remoteAddr, direction: 'inbound', log: this.#log })
        this.#upgrader
          .upgradeInbound(connection, { signal: AbortSignal.timeout(HANDSHAKE_TIMEOUT_MS) })
          .catch((error) => connection.abort(asError(error)))
      })
    })
    server.on('error', (error) => this.#log.error('the listener has failed - %e', error))
    server.listen({
      host: socketHost(url),
      port: Number(url.port || (isSecure ? 443 : 80)),
      ipv6Only: url.host.startsWith('[')
    })
    await once(server, 'listening')
    this.#listening = { server, address, suffix: isSecure ? '/tls/ws' : '/ws' }
    this.safeDispatchEvent('listening')
  }

  async #secureServer(): Promise<Server> {
    const files = this.#certificate
    if (files === undefined) throw new Error('secure WebSockets need a certificate')
    const read = async () => ({ cert: await readFile(files.certFile), key: await readFile(files.keyFile) })
    const { createServer } = await import('node:https')
    const server = createServer({ ...TIMEOUTS, handshakeTimeout: HANDSHAKE_TIMEOUT_MS, ...(await read()) })
    // While the files are being replaced, the certificate and the key may not match. That error is ignored, and the
    // previous certificate stays in use.
    const renew = () => read().then((next) => server.setSecureContext(next))
    this.#renewal = setInterval(() => void renew().catch(() => undefined), CERTIFICATE_INTERVAL_MS).unref()
    return server
  }

  getAddrs(): Multiaddr[] {
    if (this.#listening === undefined) return []
    const { server, address, suffix } = this.#listening
    return getThinWaistAddresses(address, (server.address() as AddressInfo).port).map((one) => one.encapsulate(suffix))
  }

  updateAnnounceAddrs(): void {}

  async close(): Promise<void> {
    clearInterval(this.#renewal)
    const server = this.#listening?.server
    this.#listening = undefined
    for (const socket of this.#sockets) socket.destroy()
    if (server !== undefined) await once(server.close(), 'close')
    this.safeDispatchEvent('close')
  }
}
