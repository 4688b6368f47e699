/**
 * Links carry small, frequent messages that may be lost, such as consensus and gossip messages. A link keeps one
 * long-lived stream open to a peer, and redials when the stream breaks. The application chooses the *wanted* peers with
 * `setPeers`.
 *
 * Each side sends on the stream that it opened, and receives on the stream that the other side opened. This costs one
 * more stream per pair, but has three benefits. Either side can redial on its own. Two peers that dial at the same
 * moment need no tie-break. And a failure in one direction is noticed by the side that must redial.
 *
 * The first frame on a stream is a *hello* from the application. The receiver accepts it, or refuses it and sends back
 * the reason. A frame that does not fit into the bounded send queue is dropped, because the protocols that use links
 * retransmit their messages.
 */

import type { Connection, PeerId, Stream } from '@libp2p/interface'
import { asError, BoundedMap } from '@quorate/base'
import { WireProtocolError } from '../errors.ts'
import { type Frame, FramedStream } from '../streams/framed-stream.ts'
import {
  HELLO_ACCEPTED,
  HELLO_REFUSED,
  LINK_WANTED,
  type LinksInit,
  MAX_HELLO_BYTES,
  MAX_REASON_BYTES,
  PeerLink
} from './peer-link.ts'

/** The callbacks for link events. They are called synchronously from network events, and must not throw. */
export interface LinksHandler {
  /**
   * Called when a frame arrives. The frames of one peer arrive in order. The frame shares memory with the network
   * buffers, so it may be kept but must not be modified.
   *
   * @returns undefined if the frame is valid, or else a reason why no correct peer could have sent it. In that case the
   *   stream is aborted, and the peer must open a new one
   */
  onFrame(peer: string, frame: Uint8Array): string | undefined
  /** Called when the link to a peer is up, so that frames can be sent to it. */
  onUp(peer: string): void
  /**
   * Called when the stream to a peer is lost. If the peer's process dies, this happens immediately, because its
   * operating system resets the connection.
   */
  onDown(peer: string): void
  /**
   * Called when a peer has refused this side's hello. It is called at most every ten seconds for the same peer and
   * reason.
   */
  onRefused?(peer: string, reason: string): void
  /** Called when an attempt to open a stream to a peer has failed. Another attempt follows automatically. */
  onFailed?(peer: string, error: Error): void
}

/**
 * Sends frames to peers, and receives their frames, over streams that reconnect automatically. Frames may be dropped.
 */
export interface FrameLinks {
  /** Starts to accept streams and to dial. */
  start(handler: LinksHandler): Promise<void>
  /**
   * Sets the peers to keep links to. A link is also kept to every peer that wants a link to this side, so that replies
   * can be sent. This host's own ID and duplicates are ignored.
   */
  setPeers(peers: Iterable<string>): void
  /**
   * Queues a frame of at least one byte. All frames for a peer that are queued in one turn of the event loop are sent
   * in one write. @returns false if the frame was dropped
   */
  send(peer: string, frame: Frame): boolean
  isUp(peer: string): boolean
  /** Whether frames can be received from the peer: it has opened a stream to this side, and its hello was accepted. */
  hears(peer: string): boolean
  /** Returns the number of bytes that are queued for sending to this peer. */
  queuedBytes(peer: string): number
  /**
   * Stops reading frames from this peer until `resume` is called. The peer has to stop sending once its flow-control
   * window is full.
   */
  pause(peer: string): void
  resume(peer: string): void
  /** Closes all streams and stops accepting new streams. */
  stop(): Promise<void>
}

/** A stream without a hello is aborted after this time. */
const HELLO_TIMEOUT_MS = 5000
const REFUSED_THROTTLE_MS = 10_000
/**
 * Maximum number of peers whose last refusal is remembered. Refusals are remembered so that they are not logged again
 * at every attempt.
 */
const MAX_REFUSED_PEERS = 256
/**
 * Maximum number of times that a peer may toggle, on one stream, whether it wants the link. Each toggle can cost this
 * side a dial, but costs the peer only 4 bytes.
 */
const MAX_WANT_CHANGES = 64
/** Maximum number of peers that may have a stream open to this side without being listed in `setPeers`. */
const MAX_UNASKED_PEERS = 256

/**
 * Creates links. They do nothing until `start`.
 *
 * @example
 * const links = createLinks({
 *   libp2p, protocol: '/example/1', maxFrameBytes: 1 << 20, maxQueuedBytes: 8 << 20,
 *   hello: () => new TextEncoder().encode('group-a'),
 *   onHello: (peer, hello) => new TextDecoder().decode(hello) === 'group-a' ? undefined : 'this is group-a'
 * })
 * await links.start({
 *   onFrame: (peer, frame) => undefined,
 *   onUp: (peer) => links.send(peer, frame),
 *   onDown: (peer) => {}
 * })
 * links.setPeers(['12D3KooW…'])
 */
export function createLinks(init: LinksInit): FrameLinks {
  return new Links(init)
}

class Links implements FrameLinks {
  readonly #init: LinksInit
  readonly #self: string
  #handler: LinksHandler | undefined
  #wanted: ReadonlySet<string> = new Set()
  readonly #outgoing = new Map<string, PeerLink>()
  /** The accepted inbound stream of each peer. A new stream from a peer replaces its old stream. */
  readonly #incoming = new Map<string, FramedStream>()
  /**
   * The peers that want a link to this side. The other peers in `#incoming` opened their stream only to reply to this
   * side.
   */
  readonly #wantedBy = new Set<string>()
  /** Streams whose hello has not been checked yet. */
  readonly #strangers = new Set<FramedStream>()
  /** The last refusal received from each peer. `#lastRefused` is the last refusal sent to each peer. */
  readonly #lastRefusal = new BoundedMap<string, Refusal>(MAX_REFUSED_PEERS)
  readonly #lastRefused = new BoundedMap<string, Refusal>(MAX_REFUSED_PEERS)
  readonly #onConnected = (event: CustomEvent<PeerId>) => this.#outgoing.get(event.detail.toString())?.hurry()

  constructor(init: LinksInit) {
    this.#init = init
    this.#self = init.libp2p.peerId.toString()
  }

  async start(handler: LinksHandler): Promise<void> {
    if (this.#handler !== undefined) throw new Error(`The links of ${this.#init.protocol} are started already`)
    this.#handler = handler
    const { libp2p, protocol } = this.#init
    libp2p.addEventListener('peer:connect', this.#onConnected)
    await libp2p.handle(protocol, (stream, connection) => this.#accept(stream, connection), {
      maxInboundStreams: 8,
      maxOutboundStreams: 8
    })
    this.#reconcile()
  }

  async stop(): Promise<void> {
    if (this.#handler === undefined) return
    this.#handler = undefined
    const { libp2p, protocol } = this.#init
    libp2p.removeEventListener('peer:connect', this.#onConnected)
    await libp2p.unhandle(protocol)
    const streams = [...this.#incoming.values(), ...this.#strangers]
    this.#incoming.clear()
    this.#wantedBy.clear()
    this.#strangers.clear()
    const links = [...this.#outgoing.values()]
    this.#outgoing.clear()
    await Promise.all([...streams.map((stream) => stream.close()), ...links.map((link) => link.stop())])
  }

  setPeers(peers: Iterable<string>): void {
    this.#wanted = new Set(peers)
    this.#reconcile()
  }

  send(peer: string, frame: Frame): boolean {
    if (frame.length === 0) return false
    return this.#outgoing.get(peer)?.send(frame) ?? false
  }

  isUp(peer: string): boolean {
    return this.#outgoing.get(peer)?.up ?? false
  }

  hears(peer: string): boolean {
    return this.#incoming.has(peer)
  }

  queuedBytes(peer: string): number {
    return this.#outgoing.get(peer)?.queuedBytes ?? 0
  }

  pause(peer: string): void {
    this.#incoming.get(peer)?.pause()
  }

  resume(peer: string): void {
    this.#incoming.get(peer)?.resume()
  }

  /**
   * Opens and closes outgoing links, so that there is one for each peer that this side wants or that wants this side.
   */
  #reconcile(): void {
    if (this.#handler === undefined) return
    for (const peer of [...this.#wanted, ...this.#wantedBy]) {
      if (peer !== this.#self && !this.#outgoing.has(peer)) this.#outgoing.set(peer, this.#link(peer))
    }
    for (const [peer, link] of this.#outgoing) {
      link.wanted = this.#wanted.has(peer)
      if (this.#wanted.has(peer) || this.#wantedBy.has(peer)) continue
      this.#outgoing.delete(peer)
      this.#lastRefusal.delete(peer)
      void link.stop()
    }
  }

  #link(peer: string): PeerLink {
    const { protocol, logger } = this.#init
    return new PeerLink(this.#init, peer, this.#wanted.has(peer), {
      onUp: () => this.#handler?.onUp(peer),
      onDown: () => this.#handler?.onDown(peer),
      onRefused: (reason) => this.#onRefused(peer, reason),
      onFailed: (error) => {
        logger?.debug(`${protocol}: no link to ${peer}: ${error.message}`)
        this.#handler?.onFailed?.(peer, error)
      }
    })
  }

  #onRefused(peer: string, reason: string): void {
    if (isNews(this.#lastRefusal, peer, reason)) this.#handler?.onRefused?.(peer, reason)
  }

  #accept(stream: Stream, connection: Connection): void {
    const peer = connection.remotePeer.toString()
    if (this.#handler === undefined || this.#strangers.size >= MAX_UNASKED_PEERS) {
      stream.abort(new Error('no more streams are accepted'))
      return
    }
    let accepted = false
    const timer = setTimeout(() => framed.abort(new WireProtocolError('no hello came')), HELLO_TIMEOUT_MS)
    timer.unref()
    let wantChanges = 0
    const framed: FramedStream = new FramedStream(stream, {
      // Before the hello is checked, a peer may only send a small frame.
      maxFrameBytes: MAX_HELLO_BYTES,
      maxQueuedBytes: 4 * MAX_REASON_BYTES,
      onFrame: (frame) => {
        if (accepted) {
          if (frame.length > 0) this.#take(peer, framed, frame)
          else if (++wantChanges > MAX_WANT_CHANGES)
            framed.abort(new WireProtocolError('the peer changes too often whether it wants the link'))
          else if (this.#incoming.get(peer) === framed) this.#onWantChange(peer, !this.#wantedBy.has(peer))
          return
        }
        clearTimeout(timer)
        this.#strangers.delete(framed)
        accepted = this.#judge(peer, framed, frame)
      },
      onClose: () => {
        clearTimeout(timer)
        this.#strangers.delete(framed)
        if (this.#incoming.get(peer) !== framed) return
        this.#incoming.delete(peer)
        this.#onWantChange(peer, false)
      }
    })
    this.#strangers.add(framed)
  }

  /**
   * Handles a frame from an accepted stream. If the frame is invalid, the stream is aborted, because its later frames
   * cannot be trusted either.
   */
  #take(peer: string, framed: FramedStream, frame: Uint8Array): void {
    const reason = this.#handler?.onFrame(peer, frame)
    if (reason === undefined) return
    this.#init.logger?.warn(`${this.#init.protocol}: ended the stream of ${peer}: ${reason}`)
    framed.abort(new WireProtocolError(reason))
  }

  /** Checks a peer's hello and sends the reply. Returns whether the stream is accepted. */
  #judge(peer: string, framed: FramedStream, hello: Uint8Array): boolean {
    const reason = this.#refusal(peer, hello.subarray(1))
    if (reason !== undefined) {
      if (isNews(this.#lastRefused, peer, reason)) {
        this.#init.logger?.warn(`${this.#init.protocol}: refused ${peer}: ${reason}`)
      }
      const text = new TextEncoder().encode(reason).subarray(0, MAX_REASON_BYTES)
      framed.send([Uint8Array.of(HELLO_REFUSED), text])
      void framed.close()
      return false
    }
    const older = this.#incoming.get(peer)
    this.#incoming.set(peer, framed)
    older?.abort(new Error('the peer opened a newer stream'))
    framed.allowFrames(this.#init.maxFrameBytes)
    framed.send(Uint8Array.of(HELLO_ACCEPTED))
    this.#onWantChange(peer, hello[0] === LINK_WANTED)
    this.#outgoing.get(peer)?.hurry()
    return true
  }

  #onWantChange(peer: string, wants: boolean): void {
    if (wants) this.#wantedBy.add(peer)
    else this.#wantedBy.delete(peer)
    this.#reconcile()
  }

  #refusal(peer: string, hello: Uint8Array): string | undefined {
    try {
      const reason = this.#init.onHello(peer, hello)
      if (reason !== undefined) return reason
    } catch (error) {
      return `the hello could not be read: ${asError(error).message}`
    }
    const unasked = [...this.#incoming.keys()].filter((other) => !this.#wanted.has(other)).length
    if (unasked >= MAX_UNASKED_PEERS && !this.#wanted.has(peer)) return 'too many peers are connected'
    return undefined
  }
}

interface Refusal {
  readonly reason: string
  readonly atMs: number
}

/**
 * Throttles the reporting of refusals. Returns true, and records the refusal, if it is the peer's first, has a new
 * reason, or was last reported at least `REFUSED_THROTTLE_MS` ago.
 */
function isNews(known: BoundedMap<string, Refusal>, peer: string, reason: string): boolean {
  const last = known.get(peer)
  const atMs = performance.now()
  if (last !== undefined && last.reason === reason && atMs - last.atMs < REFUSED_THROTTLE_MS) return false
  known.set(peer, { reason, atMs })
  return true
}
