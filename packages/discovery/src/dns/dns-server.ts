/**
 * Answers DNS queries over UDP and TCP, on the same port. Created by `agent/listeners/discovery.ts`. `message.ts` reads and writes the messages, `zone.ts`
 * finds the records.
 */

import { createSocket, type RemoteInfo, type Socket } from 'node:dgram'
import type { lookup as dnsLookup } from 'node:dns'
import { once } from 'node:events'
import { createServer, isIPv6, type Server, type Socket as TcpSocket } from 'node:net'
import { errorMessage, type Logger, type Startable } from '@quorate/base'
import { type DnsSection, listenOptions } from '@quorate/config'
import type { CatalogReader, OtherCatalogReader } from '../catalog/interfaces.ts'
import { AnswerBudget } from './answer-budget.ts'
import { MAX_TCP_BYTES, rcodes, readQuery, udpLimit, writeResponse } from './message.ts'
import { datacenterIn, respond, type ZoneInit } from './zone.ts'

const MAX_CONNECTIONS = 100
const IDLE_TIMEOUT_MS = 10_000
/** Queries are short. A longer message ends the connection. */
const MAX_QUERY_BYTES = 4096
/** Answers that wait for the network. Further ones are dropped, and clients ask again. */
const MAX_WAITING_ANSWERS = 1000
/** Attempts to find a port that is free for both UDP and TCP, if the configuration leaves the choice to the system. */
const PORT_ATTEMPTS = 10

export interface DnsServerComponents {
  readonly catalog: CatalogReader
  /** Those of other datacenters. Without it, their names do not exist. */
  readonly others?: OtherCatalogReader
  readonly logger: Logger
}

export class DnsServer implements Startable {
  readonly #parts: DnsServerComponents
  readonly #section: DnsSection
  readonly #zone: ZoneInit
  readonly #listeners: { readonly udp: Socket; readonly tcp: Server }[] = []
  /** The oldest first. */
  readonly #connections = new Set<TcpSocket>()
  readonly #budget = new AnswerBudget()

  constructor(components: DnsServerComponents, section: DnsSection) {
    this.#parts = components
    this.#section = section
    this.#zone = { domains: section.domains.map(withoutDot), ttlSeconds: Math.floor(section.ttlMs / 1000) }
  }

  /** The addresses on which it listens. */
  addresses(): readonly { readonly address: string; readonly port: number }[] {
    return this.#listeners.map(({ udp }) => udp.address())
  }

  /** Logs a warning for each address that is in use, and leaves it out. */
  async start(): Promise<void> {
    for (const listenAddress of this.#section.listenMultiaddress) {
      const { host, port } = listenOptions(listenAddress)
      try {
        await this.#listen(host, port)
      } catch (error) {
        this.#parts.logger.warn(
          `DNS is not served on ${listenAddress}: ${errorMessage(error)}. To use another address, change api.dns.listen_multiaddress`
        )
      }
    }
  }

  async stop(): Promise<void> {
    for (const connection of this.#connections) connection.destroy()
    await Promise.all(this.#listeners.splice(0).map(close))
  }

  async #listen(host: string, port: number): Promise<void> {
    for (let attempt = 1; ; attempt++) {
      const family = isIPv6(host) ? 6 : 4
      // Answers go to addresses, never to names. By default each one would be looked up.
      const lookup = (
        address: string,
        _options: unknown,
        done: (error: null, address: string, family: number) => void
      ): void => done(null, address, family)
      const udp = createSocket({ type: `udp${family}`, lookup: lookup as unknown as typeof dnsLookup })
      const tcp = createServer({ noDelay: true }, (connection) => this.#serve(connection))
      try {
        // Without a lookup, it may listen before `bind` returns.
        const bound = once(udp, 'listening')
        udp.bind({ address: host, port })
        await bound
        tcp.listen({ host, port: udp.address().port })
        await once(tcp, 'listening')
      } catch (error) {
        await close({ udp, tcp })
        if (port !== 0 || attempt === PORT_ATTEMPTS) throw error
        continue
      }
      const onError = (error: Error): void => this.#parts.logger.warn({ error: error.message }, 'a DNS socket failed')
      udp.on('error', onError)
      tcp.on('error', onError)
      this.#serveUdp(udp)
      this.#listeners.push({ udp, tcp })
      return
    }
  }

  #serveUdp(udp: Socket): void {
    let waiting = 0
    const reply = (query: Buffer, from: RemoteInfo): void => {
      if (udp.getSendQueueCount() >= MAX_WAITING_ANSWERS) return
      let answer = this.#answer(query, udpLimit)
      if (answer instanceof Promise) {
        if (waiting >= MAX_WAITING_ANSWERS) return
        waiting++
        void answer.then(() => {
          waiting--
          if (this.#listeners.some((listener) => listener.udp === udp)) reply(query, from)
        })
        return
      }
      if (answer !== undefined && !this.#budget.take(from.address, answer.length, performance.now()))
        answer = this.#answer(query, () => 0)
      // An answer that cannot be sent is lost, like any packet. The client asks again.
      if (answer instanceof Buffer) udp.send(answer, from.port, from.address, () => undefined)
    }
    udp.on('message', reply)
  }

  /** @returns a promise if a catalog has to arrive first */
  #answer(bytes: Buffer, limit: typeof udpLimit): Buffer | Promise<void> | undefined {
    try {
      const query = readQuery(bytes)
      if (query === undefined || Buffer.isBuffer(query)) return query
      const datacenter = datacenterIn(query.name, this.#zone.domains)
      const other = datacenter === undefined ? undefined : this.#parts.others?.read(datacenter)
      if (other instanceof Promise) return other
      // Clients may ask again, or ask another server. They would take `NXDOMAIN` for the truth.
      if (other === 'unreachable')
        return writeResponse(query, { rcode: rcodes.SERVFAIL, answers: [], ttlSeconds: 0 }, limit(query))
      const refreshing = other === undefined ? this.#parts.catalog.refresh() : undefined
      if (refreshing !== undefined) return refreshing
      const catalog = other ?? this.#parts.catalog.read()
      return writeResponse(query, respond(query, catalog, this.#zone, Math.random), limit(query))
    } catch (error) {
      // Other nodes choose their names, addresses and services. None of them may end this process.
      this.#parts.logger.debug({ query: bytes.toString('base64'), error: errorMessage(error) }, 'cannot answer a query')
      return undefined
    }
  }

  /** Each message on a TCP connection begins with its length in two bytes. */
  #serve(connection: TcpSocket): void {
    // In favour of new ones, so that clients without queries cannot keep others out.
    const [oldest] = this.#connections
    if (oldest !== undefined && this.#connections.size >= MAX_CONNECTIONS) {
      oldest.destroy()
      this.#connections.delete(oldest)
    }
    this.#connections.add(connection)
    connection.setTimeout(IDLE_TIMEOUT_MS, () => connection.destroy())
    connection.on('error', () => connection.destroy())
    connection.on('close', () => this.#connections.delete(connection))
    let received = Buffer.alloc(0)
    const answerAll = (): void => {
      // A client that does not read its answers gets no more of them, and cannot send more queries.
      while (!connection.destroyed && !connection.writableNeedDrain && received.length >= 2) {
        const length = received.readUInt16BE(0)
        if (length > MAX_QUERY_BYTES) return void connection.destroy()
        if (received.length < 2 + length) break
        const answer = this.#answer(received.subarray(2, 2 + length), () => MAX_TCP_BYTES)
        if (answer instanceof Promise) {
          connection.pause()
          return void answer.then(answerAll)
        }
        received = received.subarray(2 + length)
        if (answer === undefined) return void connection.destroy()
        const size = Buffer.alloc(2)
        size.writeUInt16BE(answer.length)
        connection.write(Buffer.concat([size, answer]))
      }
      if (connection.writableNeedDrain) connection.pause()
      else connection.resume()
    }
    connection.on('drain', answerAll)
    connection.on('data', (bytes) => {
      received = Buffer.concat([received, bytes])
      answerAll()
    })
  }
}

const withoutDot = (domain: string): string => domain.toLowerCase().replace(/\.$/, '')

async function close({ udp, tcp }: { readonly udp: Socket; readonly tcp: Server }): Promise<void> {
  const closed = tcp.listening ? once(tcp, 'close') : undefined
  tcp.close()
  await new Promise<void>((resolve) => udp.close(() => resolve()))
  await closed
}
