/** Lets Node's HTTP client and server use a libp2p stream as their socket. Used by the APIs and by the command line. */

import { Duplex } from 'node:stream'
import type { Stream } from '@libp2p/interface'
import { ReadGate } from './read-gate.ts'

/** How long the other side may take to close its side of the stream. */
const CLOSE_TIMEOUT_MS = 1_000
/** The largest receive window of yamux is 16 MiB. After `pause`, this many bytes may still arrive. */
const MAX_READ_BUFFER_BYTES = 17 * 1024 * 1024

/** A libp2p stream with the interface of a socket. */
export class StreamSocket extends Duplex {
  /** The ID of the other side, where a socket has an IP address. */
  readonly remoteAddress: string
  bytesRead = 0
  bytesWritten = 0
  readonly #stream: Stream
  readonly #gate: ReadGate
  #onDrain: (() => void) | undefined

  constructor(stream: Stream, peer: string) {
    super()
    this.#stream = stream
    this.#gate = new ReadGate(stream)
    this.remoteAddress = peer
    stream.maxReadBufferLength = MAX_READ_BUFFER_BYTES
    stream.addEventListener('message', ({ data }) => {
      this.bytesRead += data.byteLength
      if (!this.push(data instanceof Uint8Array ? data : data.subarray())) this.#gate.pause()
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
    try {
      if (this.#stream.send(chunk)) done()
      else this.#onDrain = done
    } catch (error) {
      done(error as Error)
    }
  }

  override _final(done: (error?: Error) => void): void {
    this.#stream.close().then(() => done(), done)
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    this.#drained()
    const stream = this.#stream
    const abort = (): void => stream.abort(error ?? new Error('the connection is closed'))
    if (error !== null) abort()
    else {
      // Sends what is written. A client that does not close its side must not keep the stream.
      stream.close().catch(abort)
      setTimeout(abort, CLOSE_TIMEOUT_MS).unref()
    }
    done(error)
  }

  #drained(): void {
    const done = this.#onDrain
    this.#onDrain = undefined
    done?.()
  }
}
