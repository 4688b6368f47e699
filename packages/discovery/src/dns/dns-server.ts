/**
 * The DNS server, which answers queries over UDP and TCP on the same port. `message.ts` decodes and encodes the
 * messages, and `zone.ts` finds the records.
 */

import { createSocket, type RemoteInfo, type Socket } from 'node:dgram'
import type { lookup as dnsLookup } from 'node:dns'
import { once } from 'node:events'
import { createServer, isIPv6, type Server, type Socket as TcpSocket } from 'node:net'
import { descriptorsFor, errorMessage, type Logger, type Startable } from '@quorate/base'
import { type DnsSection, listenOptions } from '@quorate/config'
import type { CatalogReader, OtherCatalogReader } from '../catalog/interfaces.ts'
import { AnswerBudget } from './answer-budget.ts'
import { MAX_TCP_BYTES, rcodes, readQuery, udpLimit, writeResponse } from './message.ts'
import { datacenterIn, respond, type ZoneInit } from './zone.ts'

const MAX_CONNECTIONS = 100
const IDLE_TIMEOUT_MS = 10_000
/**
 * Maximum size of a query over TCP. Real queries are short, so the server closes a connection that announces a longer
 * one.
 */
const MAX_QUERY_BYTES = 4096
/**
 * Limits both the UDP responses in the send queue and the UDP queries that wait for a catalog. Further queries are
 * dropped, and their clients retry.
 */
const MAX_WAITING_ANSWERS = 1000
/** Number of attempts to find a port that is free for both UDP and TCP, if the configured port is 0. */
const PORT_ATTEMPTS = 10

export interface DnsServerComponents {
  readonly catalog: CatalogReader
  /** The catalogs of other datacenters. If this is missing, names in other datacenters are reported as nonexistent. */
  readonly others?: OtherCatalogReader
  readonly logger: Logger
}

export class DnsServer implements Startable {
  readonly #parts: DnsServerComponents
  readonly #section: DnsSection
  readonly #zone: ZoneInit
  readonly #listeners: { readonly udp: Socket; readonly tcp: Server }[] = []
  /** The open TCP connections, oldest first. */
  readonly #connections = new Set<TcpSocket>()
  readonly #budget = new AnswerBudget()

  constructor(components: DnsServerComponents, section: DnsSection) {
    this.#parts = components
    this.#section = section
    this.#zone = { domains: section.domains.map(withoutDot), ttlSeconds: Math.floor(section.ttlMs / 1000) }
  }

  /** Returns the addresses on which the server listens. */
  addresses(): readonly { readonly address: string; readonly port: number }[] {
    return this.#listeners.map(({ udp }) => udp.address())
  }

  /** Listens on all configured addresses. An address that cannot be bound is skipped with a warning. */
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
      // Responses are always sent to IP addresses, never to host names. This function replaces the `dns.lookup` that
      // Node.js would otherwise call for each packet.
      const lookup = (
        address: string,
        _options: unknown,
        done: (error: null, address: string, family: number) => void
      ): void => done(null, address, family)
      const udp = createSocket({ type: `udp${family}`, lookup: lookup as unknown as typeof dnsLookup })
      const tcp = createServer({ noDelay: true }, (connection) => this.#serve(connection))
      try {
        // The event listener is added first. With the synchronous `lookup` above, `listening` may be emitted before
        // `bind` returns.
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
      // Send errors are ignored. The response is then lost like any other UDP packet, and the client retries.
      if (answer instanceof Buffer) udp.send(answer, from.port, from.address, () => undefined)
    }
    udp.on('message', reply)
  }

  /**
   * Builds the response to one query.
   *
   * @returns undefined if the query gets no response. Returns a promise if a catalog must be fetched first, in which
   *   case the caller calls this again when the promise resolves
   */
  #answer(bytes: Buffer, limit: typeof udpLimit): Buffer | Promise<void> | undefined {
    try {
      const query = readQuery(bytes)
      if (query === undefined || Buffer.isBuffer(query)) return query
      const datacenter = datacenterIn(query.name, this.#zone.domains)
      const other = datacenter === undefined ? undefined : this.#parts.others?.read(datacenter)
      if (other instanceof Promise) return other
      // After `SERVFAIL`, a client can retry or ask another server. After `NXDOMAIN`, it would believe that the name
      // does not exist.
      if (other === 'unreachable')
        return writeResponse(query, { rcode: rcodes.SERVFAIL, answers: [], ttlSeconds: 0 }, limit(query))
      const refreshing = other === undefined ? this.#parts.catalog.refresh() : undefined
      if (refreshing !== undefined) return refreshing
      const catalog = other ?? this.#parts.catalog.read()
      return writeResponse(query, respond(query, catalog, this.#zone, Math.random), limit(query))
    } catch (error) {
      // Names, addresses and services come from other nodes, and may be impossible to encode. Such data must not crash
      // this process.
      this.#parts.logger.debug({ query: bytes.toString('base64'), error: errorMessage(error) }, 'cannot answer a query')
      return undefined
    }
  }

  /** Serves one TCP connection. Each message on it is prefixed with its length in two bytes. */
  #serve(connection: TcpSocket): void {
    // At the limit, the oldest connection is closed to make room, so that idle connections cannot lock other clients
    // out.
    const [oldest] = this.#connections
    if (oldest !== undefined && this.#connections.size >= Math.min(MAX_CONNECTIONS, descriptorsFor('dns'))) {
      oldest.destroy()
      this.#connections.delete(oldest)
    }
    this.#connections.add(connection)
    connection.setTimeout(IDLE_TIMEOUT_MS, () => connection.destroy())
    connection.on('error', () => connection.destroy())
    connection.on('close', () => this.#connections.delete(connection))
    let received = Buffer.alloc(0)
    const answerAll = (): void => {
      // This applies backpressure. While a client does not read its responses, the server stops answering and stops
      // reading its queries.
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
    connection.on('data', (bytes: Buffer) => {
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
