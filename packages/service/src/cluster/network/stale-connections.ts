/**
 * Replaces connections that have stopped carrying data. After a network outage, TCP's backoff can delay the next packet
 * for as long as the outage lasted. Without this class, peers that can reach each other again would stay disconnected
 * for that time. Created by `network.ts`.
 *
 * A ping opens a stream and costs about ten messages, so a peer whose connections deliver data is not pinged.
 *
 * A peer may also be silent because it is busy. Its connections are then kept, because an old connection is closed only
 * if a new one works while the old one still does not respond. If a peer's last response was slow, it gets more time
 * before it is dialled, because the handshakes would add to its load.
 */

import type { Connection, PeerId } from '@libp2p/interface'
import { nextBeat, pause } from '@quorate/base'
import { lastReceivedMs } from '@quorate/wire/library-patches'
import type { ClusterHost } from './host.ts'

const times = {
  /** Pause between two checks of a peer. */
  pauseMs: 3000,
  /**
   * Added to `pauseMs` once for each connected peer, so that a large cluster does not spend too much time on checks.
   */
  pausePerPeerMs: 200,
  /**
   * A peer is not pinged while each of its connections has delivered data within this time. Neighbours in gossip
   * exchange a message at least every 1.1 s.
   */
  quietMs: 1300,
  /** A peer that does not respond to a ping within this time is dialled again. */
  pingWaitMs: 1000,
  /** The upper limit of `pingWaitMs` plus the extra time that a slow peer gets. */
  maxPingWaitMs: 10_000,
  dialMs: 2000
}

/**
 * How often in each pause the connections are examined for silence. A connection that falls silent is thus pinged
 * within less than a pause, although `quietMs` must pass first.
 */
const LOOKS_PER_PAUSE = 3

export class StaleConnections {
  /** The peers that are connected but do not answer. */
  readonly silent = new Set<string>()
  readonly #libp2p: ClusterHost
  readonly #times: typeof times
  readonly #stopping = new AbortController()
  readonly #checking = new Set<string>()
  /**
   * The extra time that is added to each timeout of a slow connection. It allows a response to take three times as long
   * as the previous one. Each quick response halves the extra time.
   */
  readonly #extraMs = new WeakMap<Connection, number>()

  readonly #onStalled: (peer: string) => void

  /** @param onStalled - called when the connection to a silent peer has ended without an answer */
  constructor(libp2p: ClusterHost, changedTimes: Partial<typeof times> = {}, onStalled = (_peer: string): void => {}) {
    this.#onStalled = onStalled
    this.#libp2p = libp2p
    this.#times = { ...times, ...changedTimes }
    void this.#checkAll()
  }

  stop(): void {
    this.#stopping.abort()
  }

  async #checkAll(): Promise<void> {
    const { signal } = this.#stopping
    // The peers that were pinged in the current pause.
    const pinged = new Set<string>()
    for (let look = 0; !signal.aborted; look++) {
      if (look % LOOKS_PER_PAUSE === 0) pinged.clear()
      const connections = this.#libp2p.getConnections()
      const sinceMs = performance.now() - this.#times.quietMs
      for (const { remotePeer: peer, streams } of connections) {
        if (streams.some((stream) => lastReceivedMs(stream) > sinceMs)) continue
        if (pinged.has(peer.toString()) || this.#checking.has(peer.toString())) continue
        pinged.add(peer.toString())
        this.#checking.add(peer.toString())
        void this.#check(peer).finally(() => {
          this.#checking.delete(peer.toString())
          this.silent.delete(peer.toString())
        })
      }
      const peerCount = new Set(connections.map(({ remotePeer }) => remotePeer.toString())).size
      await nextBeat((this.#times.pauseMs + peerCount * this.#times.pausePerPeerMs) / LOOKS_PER_PAUSE, signal)
    }
  }

  async #check(peer: PeerId): Promise<void> {
    const { pingWaitMs, maxPingWaitMs, dialMs } = this.#times
    const old = this.#libp2p.getConnections(peer)
    const extraMs = Math.max(0, ...old.map((connection) => this.#extraMs.get(connection) ?? 0))
    // Aborts when the peer has responded over an old connection, or when that connection has closed.
    const ended = new AbortController()
    const { signal } = ended
    const end = () => ended.abort()
    const beganMs = performance.now()
    this.#libp2p.services.ping.ping(peer, { signal: this.#stopping.signal }).then(
      () => {
        const wantedMs = Math.min(maxPingWaitMs, 3 * (performance.now() - beganMs)) - pingWaitMs
        for (const connection of old) this.#extraMs.set(connection, Math.floor(Math.max(extraMs / 2, wantedMs)))
        end()
      },
      () => {
        end()
        if (performance.now() - beganMs >= pingWaitMs) this.#onStalled(peer.toString())
      }
    )
    await pause(pingWaitMs, signal, { ref: false })
    if (!signal.aborted) this.silent.add(peer.toString())
    await pause(extraMs, signal, { ref: false })
    while (!signal.aborted) {
      const dialling = AbortSignal.any([signal, AbortSignal.timeout(dialMs + extraMs)])
      const fresh = await this.#libp2p.dial(peer, { force: true, signal: dialling }).catch(() => undefined)
      await pause(pingWaitMs + extraMs, signal, { ref: false })
      if (fresh === undefined) continue
      for (const connection of signal.aborted ? [fresh] : old)
        connection.abort(new Error('the connection was replaced by one that answers'))
      return
    }
  }
}
