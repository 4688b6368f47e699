/** A libp2p stream as a socket of Node, so that `node:http` can speak over it. Used by `peer-http.ts` on both sides. */

import { Duplex } from 'node:stream'
import type { Stream } from '@libp2p/interface'
import { asError } from '@quorate/base'
import type { PeerIdString } from '@quorate/client/api'
import { ReadGate } from '@quorate/wire'

/** After `pause`, the rest of yamux's window may still arrive, and must not count as an error. */
const MAX_READ_BUFFER_BYTES = 17 * 1024 * 1024

export class StreamSocket extends Duplex {
  /** The other side, as its key proves. */
  readonly peer: PeerIdString
  readonly #stream: Stream
  readonly #gate: ReadGate
  #drained: (() => void) | undefined
  #timeoutMs = 0
  #timer: NodeJS.Timeout | undefined

  constructor(stream: Stream, peer: PeerIdString) {
    super({ allowHalfOpen: false })
    this.peer = peer
    this.#stream = stream
    this.#gate = new ReadGate(stream)
    stream.maxReadBufferLength = MAX_READ_BUFFER_BYTES
    stream.addEventListener('message', ({ data }) => {
      this.#touch()
      // The buffer belongs to the network.
      if (!this.push(Buffer.from(data.subarray()))) this.#gate.pause()
    })
    stream.addEventListener('drain', () => this.#onDrain())
    stream.addEventListener('remoteCloseWrite', () => this.push(null))
    stream.addEventListener('close', ({ error }) => {
      if (error === undefined) this.push(null)
      this.destroy(error)
    })
    if (stream.status !== 'open') this.destroy(new Error('the stream has ended'))
  }

  override _read(): void {
    this.#gate.resume()
  }

  override _write(chunk: Buffer, _encoding: unknown, done: (error?: Error) => void): void {
    this.#touch()
    try {
      if (this.#stream.send(chunk) || !this.#stream.writableNeedsDrain) done()
      else this.#drained = done
    } catch (error) {
      done(asError(error))
    }
  }

  override _final(done: (error?: Error) => void): void {
    this.#stream.close().then(() => done(), done)
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    clearTimeout(this.#timer)
    this.#onDrain()
    if (error !== null || !this.writableFinished) this.#stream.abort(error ?? new Error('the connection was closed'))
    done(error)
  }

  /** The following methods are those of `net.Socket` that `node:http` calls. */
  setTimeout(timeoutMs: number, onTimeout?: () => void): this {
    if (onTimeout !== undefined) {
      this.off('timeout', onTimeout)
      if (timeoutMs > 0) this.once('timeout', onTimeout)
    }
    this.#timeoutMs = timeoutMs
    this.#touch()
    return this
  }

  setKeepAlive(): this {
    return this
  }

  setNoDelay(): this {
    return this
  }

  ref(): this {
    return this
  }

  unref(): this {
    return this
  }

  #touch(): void {
    clearTimeout(this.#timer)
    if (this.#timeoutMs > 0 && !this.destroyed)
      this.#timer = setTimeout(() => this.emit('timeout'), this.#timeoutMs).unref()
  }

  #onDrain(): void {
    const done = this.#drained
    this.#drained = undefined
    done?.()
  }
}
