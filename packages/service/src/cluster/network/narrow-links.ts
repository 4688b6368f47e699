/**
 * Finds links that pass only small packets, such as a VPN with a wrong MTU. On such a *narrow* link, handshakes and
 * pings succeed, and a connection stalls for ever at its first large segment. Created by `network.ts`. The result
 * decides whether this server is fit to lead, and `doctor` reports it.
 *
 * The test sends a small and then a large ping over a connection of its own, so that it stalls no other traffic. The
 * link is narrow if only the small ping is echoed, on two connections in a row. A slow link or a busy peer delays both.
 *
 * libp2p opens new streams on the newest connection, so other streams of both peers may use a test connection.
 */

import type { Connection, PeerId, Stream } from '@libp2p/interface'
import { peerIdFromString } from '@libp2p/peer-id'
import { byteStream } from '@libp2p/utils'
import { Deadline, pause, untilAborted, Wakeup } from '@quorate/base'
import type { ClusterHost } from './host.ts'

/** Every release echoes what it receives on this protocol, so one test covers both directions. */
const PING_PROTOCOL = '/ipfs/ping/1.0.0'
const SMALL_BYTES = 32
/** More than two full packets of Ethernet. */
const LARGE_BYTES = 4096
/**
 * The wait for the large echo, in which TCP repeats a lost packet twice. A slow handshake prolongs it. It is shorter
 * than the time after which `stale-connections.ts` of either side closes all connections of a stalled peer.
 */
const ECHO_WAIT_MS = 1000
const MISSES = 2
/** An attempt says nothing if its connection is closed early. */
const ATTEMPTS = 6
const TEST_TIMEOUT_MS = 30_000
/** The shortest pause between two rounds of tests, and the pause while a link is narrow. */
const REST_MS = 1000
const RETEST_MS = 30_000
/** How often a connection that outlives its test is checked for streams. */
const UNUSED_CHECK_MS = 1000

export class NarrowLinks {
  /** The servers to which the link was narrow at its last test. */
  readonly servers = new Set<string>()
  readonly #libp2p: ClusterHost
  readonly #isServer: (peer: string) => boolean
  readonly #stopping = new AbortController()
  readonly #suspects = new Set<string>()
  readonly #suspected = new Wakeup()
  readonly #running = new Map<string, Promise<boolean>>()

  constructor(libp2p: ClusterHost, isServer: (peer: string) => boolean) {
    this.#libp2p = libp2p
    this.#isServer = isServer
    void this.#watch()
  }

  stop(): void {
    this.#stopping.abort()
  }

  /** A connection to a peer has stalled. The links to all servers are tested, which shows whose link is at fault. */
  suspect(peer: string): void {
    if (!this.#isServer(peer) || this.servers.has(peer)) return
    this.#suspects.add(peer)
    this.#suspected.wake()
  }

  /** Tests the link to a peer, and returns whether it is narrow. If `signal` aborts, it returns the last result. */
  async check(peer: string, signal: AbortSignal): Promise<boolean> {
    const test = this.#running.getOrInsertComputed(peer, async () => {
      const isNarrow = await this.#test(peerIdFromString(peer))
      this.#running.delete(peer)
      if (isNarrow && this.#isServer(peer)) this.servers.add(peer)
      else this.servers.delete(peer)
      return isNarrow
    })
    return await untilAborted(test, signal).catch(() => this.servers.has(peer))
  }

  async #watch(): Promise<void> {
    const { signal } = this.#stopping
    while (!signal.aborted) {
      // `check` may find a narrow link at any time, so the wait always has a limit.
      if (this.#suspects.size === 0) await this.#suspected.wait(RETEST_MS, signal, { ref: false })
      if (this.#suspects.size === 0 && this.servers.size === 0) continue
      const connected = this.#libp2p.getConnections().map(({ remotePeer }) => remotePeer.toString())
      const servers = new Set([...connected.filter(this.#isServer), ...this.servers, ...this.#suspects])
      this.#suspects.clear()
      await Promise.all([...servers].map((peer) => this.check(peer, signal)))
      await pause(REST_MS, signal, { ref: false })
    }
  }

  /** A peer that cannot be dialled has no narrow link. Never rejects. */
  async #test(peer: PeerId): Promise<boolean> {
    using deadline = new Deadline(TEST_TIMEOUT_MS, this.#stopping.signal)
    const { signal } = deadline
    const opened: Connection[] = []
    const streams: Stream[] = []
    let hasEchoed = false
    // A late echo of an earlier attempt counts too.
    const echoed = Promise.withResolvers<'echoed'>()
    let misses = 0
    try {
      for (let attempt = 0; attempt < ATTEMPTS && !signal.aborted; attempt++) {
        const beganMs = performance.now()
        const connection = await this.#libp2p.dial(peer, { force: true, signal })
        opened.push(connection)
        const echo = await openEcho(connection, streams, signal).catch(() => undefined)
        if (echo === undefined) continue
        const waited = pause(ECHO_WAIT_MS + 2 * (performance.now() - beganMs), signal, { ref: false })
        const large = echo(LARGE_BYTES).then(
          () => {
            echoed.resolve('echoed')
            return 'echoed'
          },
          () => 'closed'
        )
        const outcome = await Promise.race([echoed.promise, large, waited.then(() => 'missed')])
        hasEchoed = outcome === 'echoed'
        if (hasEchoed) return false
        if (outcome === 'missed' && !signal.aborted && ++misses === MISSES) return true
      }
      return this.servers.has(peer.toString())
    } catch {
      return false
    } finally {
      const reason = new Error('the test of the link is over')
      for (const stream of streams) stream.abort(reason)
      for (const connection of opened) {
        if (hasEchoed) void this.#closeWhenUnused(connection, reason)
        else connection.abort(reason)
      }
    }
  }

  /** The first check waits too, because both peers open streams as soon as they have a new connection. */
  async #closeWhenUnused(connection: Connection, reason: Error): Promise<void> {
    const { signal } = this.#stopping
    do await pause(UNUSED_CHECK_MS, signal, { ref: false })
    while (!signal.aborted && connection.status === 'open' && connection.streams.length > 0)
    if (connection.streams.length === 0) connection.abort(reason)
  }
}

/** Opens a stream on which a small echo works, adds it to `streams`, and returns a function for further echoes. */
async function openEcho(
  connection: Connection,
  streams: Stream[],
  signal: AbortSignal
): Promise<(bytes: number) => Promise<void>> {
  const opened = await connection.newStream(PING_PROTOCOL, { signal })
  streams.push(opened)
  const stream = byteStream(opened)
  const echo = async (bytes: number): Promise<void> => {
    await stream.write(new Uint8Array(bytes), { signal })
    await stream.read({ bytes, signal })
  }
  await echo(SMALL_BYTES)
  return echo
}
