/**
 * The sending half of a link (see `links.ts`). It keeps one outgoing stream to a peer open, and redials when the stream
 * breaks. libp2p 3 does not do that by itself, and gives up even on tagged peers after five attempts.
 *
 * The first frame on the stream is the *hello*. The link is up once the peer has replied with `HELLO_ACCEPTED`. The
 * reply comes back on the same stream, whose reverse direction is otherwise unused. It is one byte, and `HELLO_REFUSED`
 * is followed by the reason as text.
 *
 * The first byte of the hello says whether this side wants the link itself, or keeps it only to reply to a peer that
 * wants it. A later empty frame toggles that flag. Without the flag, two sides that only reply to each other would keep
 * the link open forever.
 */

import { asError, backoffMs, Wakeup } from '@quorate/base'
import { type Libp2pHost, peerAddress, type WireLogger } from '../host.ts'
import { type Frame, FramedStream } from '../streams/framed-stream.ts'

export const HELLO_REFUSED = 0
export const HELLO_ACCEPTED = 1

/**
 * The values of the first byte of a hello. `LINK_ANSWERS` means that the sender keeps the link only to reply, and
 * `LINK_WANTED` that it wants the link itself.
 */
export const LINK_ANSWERS = 0
export const LINK_WANTED = 1

const EMPTY = new Uint8Array(0)

/** The longest hello, including its first byte. */
export const MAX_HELLO_BYTES = 4096

/** Maximum length of the reason for a refusal. A longer reason is truncated. */
export const MAX_REASON_BYTES = 1024

export interface LinksInit {
  readonly libp2p: Libp2pHost
  /** The protocol ID, such as `/quorate/raft/1`. */
  readonly protocol: string
  /** Maximum size of a frame that is sent or accepted. If a peer announces a larger frame, its stream is aborted. */
  readonly maxFrameBytes: number
  /** Maximum number of bytes queued for one peer. Frames that do not fit are dropped. */
  readonly maxQueuedBytes: number
  /** Returns the hello, which is the first frame on each stream that this side opens. It must be smaller than 4 KiB. */
  readonly hello: () => Uint8Array
  /**
   * Checks the hello, which is the first frame on each stream that a peer opens.
   *
   * @returns undefined to accept the stream, or the reason for refusing it. The reason is sent to the peer for its
   *   operator to read
   */
  readonly onHello: (peer: string, hello: Uint8Array) => string | undefined
  readonly logger?: WireLogger
  /** The first pause before dialling again, in milliseconds. @default 50 */
  readonly minRedialMs?: number
  /** The longest pause before dialling again, in milliseconds. @default 1000 */
  readonly maxRedialMs?: number
  /**
   * The timeout of one connection attempt in milliseconds, from dialling until the peer has answered the hello.
   *
   * @default 3000
   */
  readonly dialTimeoutMs?: number
  /**
   * Returns a random number in [0, 1), which adds jitter to the pauses before redialling.
   *
   * @default Math.random
   */
  readonly random?: () => number
}

interface PeerLinkEvents {
  readonly onUp: () => void
  readonly onDown: () => void
  readonly onRefused: (reason: string) => void
  /** Called when a connection attempt has failed. */
  readonly onFailed: (error: Error) => void
}

/**
 * After a failure, an attempt gets this many times its timeout if the peer is connected. Its link may then be slow, and
 * opening the stream takes two round trips.
 */
const SLOW_FACTOR = 4

export class PeerLink {
  readonly #init: LinksInit
  readonly #peer: string
  readonly #events: PeerLinkEvents
  readonly #stopped = new AbortController()
  /** The open stream, once the peer has accepted the hello. */
  #up: FramedStream | undefined
  /** The number of failed attempts in a row. */
  #failures = 0
  #wanted: boolean
  /** The value of `#wanted` that was last sent to the peer on the current stream. */
  #toldWanted = false
  readonly #wakeup = new Wakeup()

  /**
   * @param wanted - true if this side wants the link itself, and false if it keeps the link only to reply to the peer
   */
  constructor(init: LinksInit, peer: string, wanted: boolean, events: PeerLinkEvents) {
    this.#init = init
    this.#peer = peer
    this.#events = events
    this.#wanted = wanted
    void this.#run()
  }

  get up(): boolean {
    return this.#up !== undefined
  }

  get queuedBytes(): number {
    return this.#up?.queuedBytes ?? 0
  }

  /** @returns false if the frame was dropped */
  send(frame: Frame): boolean {
    return this.#up?.send(frame) ?? false
  }

  /** Sets whether this side wants the link itself, and tells the peer about a change. */
  set wanted(wanted: boolean) {
    this.#wanted = wanted
    this.#tellWanted()
  }

  #tellWanted(): void {
    if (this.#up === undefined || this.#toldWanted === this.#wanted) return
    this.#toldWanted = this.#wanted
    // If the toggle frame is dropped, the peer would never learn of the change. So abort the stream, because the hello
    // of the next stream carries the current value.
    if (!this.#up.send(EMPTY)) this.#up.abort(new Error('the queue is full'))
  }

  /** Skips the current backoff pause and redials immediately. Call this when the peer has probably become reachable. */
  hurry(): void {
    this.#wakeup.wake()
  }

  /** Closes the link permanently. Queued frames are still sent if that is possible within a short time. */
  async stop(): Promise<void> {
    if (this.#stopped.signal.aborted) return
    const up = this.#up
    this.#up = undefined
    // Close the stream before aborting `#stopped`, because the abort would discard the queued data of a recently opened
    // stream.
    const closing = up?.close()
    this.#stopped.abort()
    await closing
    if (up !== undefined) this.#events.onDown()
  }

  async #run(): Promise<void> {
    const stopped = this.#stopped.signal
    while (!stopped.aborted) {
      try {
        await this.#connectAndHold()
      } catch (error) {
        if (stopped.aborted) return
        this.#events.onFailed(asError(error))
      }
      if (!stopped.aborted) await this.#pause()
    }
  }

  /**
   * Opens the stream and sends the hello. Resolves when the stream has closed. Rejects if the stream fails before the
   * hello is accepted.
   */
  async #connectAndHold(): Promise<void> {
    const peer = this.#peer
    const { libp2p, protocol, maxFrameBytes, maxQueuedBytes } = this.#init
    const isConnected = libp2p.getConnections?.().some(({ remotePeer }) => remotePeer.toString() === peer) === true
    const dialTimeoutMs = (this.#init.dialTimeoutMs ?? 3000) * (this.#failures > 0 && isConnected ? SLOW_FACTOR : 1)
    const signal = AbortSignal.any([this.#stopped.signal, AbortSignal.timeout(dialTimeoutMs)])
    const stream = await libp2p.dialProtocol(peerAddress(peer), protocol, { signal, maxOutboundStreams: 8 })
    const over = Promise.withResolvers<void>()
    const framed: FramedStream = new FramedStream(stream, {
      maxFrameBytes,
      maxQueuedBytes,
      onFrame: (frame) => this.#onAnswer(framed, frame),
      onClose: (error) => {
        const wasUp = this.#up === framed
        if (wasUp) {
          this.#up = undefined
          this.#events.onDown()
        }
        if (wasUp || error === undefined) over.resolve()
        else over.reject(error)
      }
    })
    const giveUp = () => framed.abort(new Error(`Peer ${peer} did not answer the hello within ${dialTimeoutMs} ms`))
    if (signal.aborted) giveUp()
    signal.addEventListener('abort', () => {
      if (this.#up !== framed) giveUp()
    })
    this.#toldWanted = this.#wanted
    framed.send([Uint8Array.of(this.#wanted ? LINK_WANTED : LINK_ANSWERS), this.#init.hello()])
    await over.promise
  }

  #onAnswer(framed: FramedStream, frame: Uint8Array): void {
    if (this.#up === framed || this.#stopped.signal.aborted) return
    if (frame.length === 1 && frame[0] === HELLO_ACCEPTED) {
      this.#up = framed
      this.#failures = 0
      this.#tellWanted()
      this.#events.onUp()
      return
    }
    if (frame[0] === HELLO_REFUSED) {
      this.#events.onRefused(new TextDecoder().decode(frame.subarray(1, 1 + MAX_REASON_BYTES)))
    }
    framed.abort(new Error('the peer refused the hello'))
  }

  /**
   * Waits before the next attempt. The maximum pause doubles after each failure, from `minRedialMs` up to
   * `maxRedialMs`. The actual pause is a random 50 to 100 % of that, so that peers do not all dial at the same time.
   */
  #pause(): Promise<boolean> {
    const { minRedialMs = 50, maxRedialMs = 1000, random = Math.random } = this.#init
    const ceilingMs = backoffMs(minRedialMs, maxRedialMs, this.#failures++)
    return this.#wakeup.wait(ceilingMs * (0.5 + random() / 2), this.#stopped.signal, { ref: false })
  }
}
