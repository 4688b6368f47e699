/** Lets `node:http` and `node:tls` use a libp2p stream as their socket. */

import { Duplex } from 'node:stream'
import type { MessageStream, Stream } from '@libp2p/interface'
import { asError } from '@quorate/base'
import { ReadGate } from './read-gate.ts'

/** How long the other side may take to close its side of the stream. */
const CLOSE_TIMEOUT_MS = 1_000
/**
 * Size of the read buffer. It must exceed yamux's largest receive window of 16 MiB, because that much data may still
 * arrive after `pause`.
 */
const MAX_READ_BUFFER_BYTES = 17 * 1024 * 1024

/** A libp2p stream with the interface of a socket. */
export class StreamSocket extends Duplex {
  /** Identifies the other side, usually by its peer ID. A real socket has an IP address here. */
  readonly remoteAddress: string
  bytesRead = 0
  bytesWritten = 0
  readonly #stream: MessageStream
  readonly #gate: ReadGate
  #onDrain: (() => void) | undefined
  #timer: NodeJS.Timeout | undefined

  /**
   * @param init.allowHalfOpen - whether this side may keep writing after the other side has finished writing. The
   *   default is true
   */
  constructor(stream: Stream | MessageStream, peer: string, init: { readonly allowHalfOpen?: boolean } = {}) {
    super({ allowHalfOpen: init.allowHalfOpen ?? true })
    this.#stream = stream
    this.#gate = new ReadGate(stream)
    this.remoteAddress = peer
    stream.maxReadBufferLength = MAX_READ_BUFFER_BYTES
    stream.addEventListener('message', ({ data }) => {
      this.bytesRead += data.byteLength
      this.#timer?.refresh()
      if (!this.push(data.subarray())) this.#gate.pause()
    })
    stream.addEventListener('end', () => this.push(null))
    stream.addEventListener('drain', () => this.#drained())
    stream.addEventListener('close', ({ error }) => this.destroy(error))
    if (stream.status !== 'open') this.destroy()
  }

  override _read(): void {
    this.#gate.resume()
  }

  override _write(chunk: Uint8Array, _encoding: BufferEncoding, done: (error?: Error) => void): void {
    this.bytesWritten += chunk.byteLength
    this.#timer?.refresh()
    try {
      if (this.#stream.send(chunk) || !this.#stream.writableNeedsDrain) done()
      else this.#onDrain = done
    } catch (error) {
      done(asError(error))
    }
  }

  override _final(done: (error?: Error) => void): void {
    this.#stream.close().then(() => done(), done)
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    this.setTimeout(0)
    this.#drained()
    const stream = this.#stream
    const abort = (): void => stream.abort(error ?? new Error('the connection is closed'))
    if (error !== null) abort()
    else {
      // Flush the written data, and then abort after a timeout, so that a peer that never closes its side cannot keep
      // the stream open.
      stream.close().catch(abort)
      setTimeout(abort, CLOSE_TIMEOUT_MS).unref()
    }
    done(error)
  }

  /**
   * Emits `timeout` after `timeoutMs` without traffic. A value of 0 disables the timeout. This method and the next four
   * exist because `node:http` expects them on a `net.Socket`.
   */
  setTimeout(timeoutMs: number, onTimeout?: () => void): this {
    if (onTimeout !== undefined) {
      this.off('timeout', onTimeout)
      if (timeoutMs > 0) this.once('timeout', onTimeout)
    }
    clearTimeout(this.#timer)
    this.#timer =
      timeoutMs > 0 && !this.destroyed ? setTimeout(() => this.emit('timeout'), timeoutMs).unref() : undefined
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

  #drained(): void {
    const done = this.#onDrain
    this.#onDrain = undefined
    done?.()
  }
}
