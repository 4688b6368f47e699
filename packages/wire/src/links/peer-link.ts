/**
 * The sending half of a link. It keeps one outgoing stream to one peer open for as long as the peer is wanted, and dials again when it breaks.
 * (libp2p 3 does not do this by itself, and gives up on tagged peers after five attempts.) Created by `links.ts`.
 *
 * A stream counts as up once the peer has answered the hello with ACCEPTED. The answer comes on the same stream, in the direction that is otherwise
 * unused: one byte, and after REFUSED the reason as text.
 *
 * The hello begins with a byte that says whether this side wants the link, or only responds to a peer that wants it. An empty frame announces a
 * change. Otherwise two sides that only respond to each other would keep the link forever.
 */

import { asError, backoffMs, Wakeup } from '@quorate/base'
import { type Libp2pHost, peerAddress } from '../host.ts'
import { type Frame, FramedStream } from '../streams/framed-stream.ts'

export const HELLO_REFUSED = 0
export const HELLO_ACCEPTED = 1

/** The first byte of a hello. */
export const LINK_ANSWERS = 0
export const LINK_WANTED = 1

const EMPTY = new Uint8Array(0)

/** The longest hello, including its first byte. */
export const MAX_HELLO_BYTES = 4096

/** The longest reason that is accepted from a peer. */
export const MAX_REASON_BYTES = 1024

export interface PeerLinkInit {
  readonly host: Libp2pHost
  readonly peer: string
  readonly protocol: string
  readonly maxFrameBytes: number
  readonly maxQueuedBytes: number
  readonly minRedialMs: number
  readonly maxRedialMs: number
  /** The time limit of one attempt: dialling, opening the stream, and the answer to the hello. */
  readonly dialTimeoutMs: number
  readonly random: () => number
  readonly hello: () => Uint8Array
  readonly onUp: () => void
  readonly onDown: () => void
  readonly onRefused: (reason: string) => void
  /** An attempt failed. */
  readonly onFailed: (error: Error) => void
}

export class PeerLink {
  readonly #init: PeerLinkInit
  readonly #stopped = new AbortController()
  /** The open stream, once the peer has accepted the hello. */
  #up: FramedStream | undefined
  /** The number of failed attempts in a row. */
  #failures = 0
  #wanted: boolean
  /** Whether the peer was last told, on the current stream, that this side wants the link. */
  #toldWanted = false
  readonly #wakeup = new Wakeup()

  /** @param wanted - whether this side wants the link, or only answers a peer that wants it */
  constructor(init: PeerLinkInit, wanted: boolean) {
    this.#init = init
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

  /** Sets whether this side wants the link from now on. */
  set wanted(wanted: boolean) {
    this.#wanted = wanted
    this.#tellWanted()
  }

  #tellWanted(): void {
    if (this.#up === undefined || this.#toldWanted === this.#wanted) return
    this.#toldWanted = this.#wanted
    // If this change were lost, the peer would never learn it. A new stream begins with the current value.
    if (!this.#up.send(EMPTY)) this.#up.abort(new Error('the queue is full'))
  }

  /** Dials again at once, because the peer is probably reachable now. */
  hurry(): void {
    this.#wakeup.wake()
  }

  /** Ends the link permanently. Sends the waiting data if this is possible within a short time. */
  async stop(): Promise<void> {
    if (this.#stopped.signal.aborted) return
    const up = this.#up
    this.#up = undefined
    // Closes the stream before the abort below, which would discard the waiting data of a new stream.
    const closing = up?.close()
    this.#stopped.abort()
    await closing
    if (up !== undefined) this.#init.onDown()
  }

  async #run(): Promise<void> {
    const stopped = this.#stopped.signal
    while (!stopped.aborted) {
      try {
        await this.#connectAndHold()
      } catch (error) {
        if (stopped.aborted) return
        this.#init.onFailed(asError(error))
      }
      if (!stopped.aborted) await this.#pause()
    }
  }

  /** Opens the stream and sends the hello. Resolves when the stream has ended. Rejects if it was never up. */
  async #connectAndHold(): Promise<void> {
    const { host, peer, protocol, maxFrameBytes, maxQueuedBytes, dialTimeoutMs } = this.#init
    const signal = AbortSignal.any([this.#stopped.signal, AbortSignal.timeout(dialTimeoutMs)])
    const stream = await host.dialProtocol(peerAddress(peer), protocol, { signal, maxOutboundStreams: 8 })
    const over = Promise.withResolvers<void>()
    const framed: FramedStream = new FramedStream(stream, {
      maxFrameBytes,
      maxQueuedBytes,
      onFrame: (frame) => this.#onAnswer(framed, frame),
      onClose: (error) => {
        const wasUp = this.#up === framed
        if (wasUp) {
          this.#up = undefined
          this.#init.onDown()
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
      this.#init.onUp()
      return
    }
    if (frame[0] === HELLO_REFUSED) {
      this.#init.onRefused(new TextDecoder().decode(frame.subarray(1, 1 + MAX_REASON_BYTES)))
    }
    framed.abort(new Error('the peer refused the hello'))
  }

  /**
   * Waits before the next attempt. The pause doubles from `minRedialMs` to `maxRedialMs`. Half of it is random, so that peers do not dial at the same
   * time.
   */
  #pause(): Promise<boolean> {
    const { minRedialMs, maxRedialMs, random } = this.#init
    const ceilingMs = backoffMs(minRedialMs, maxRedialMs, this.#failures++)
    return this.#wakeup.wait(ceilingMs * (0.5 + random() / 2), this.#stopped.signal, { ref: false })
  }
}
