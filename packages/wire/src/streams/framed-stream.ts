/**
 * A libp2p stream that carries frames in both directions. It parses what arrives. Everything sent within one turn of the event loop becomes one
 * write, because multiplexing and encryption cost per write. Used by `links.ts`, `peer-link.ts`, `rpc-client.ts` and `rpc-server.ts`.
 *
 * It also hides three properties of libp2p streams. `send` accepts any amount and only returns false, so the queue here is limited and waits for
 * `drain`. A receiver can slow its sender only by `pause`. An exception in an event listener would end the process, so all are caught.
 */

import type { Stream } from '@libp2p/interface'
import { asError } from '@quorate/base'
import { Uint8ArrayList } from 'uint8arraylist'
import { WireProtocolError } from '../errors.ts'
import { thinWindowUpdates } from '../library-patches/window-updates.ts'
import { FRAME_HEADER_BYTES, FrameParser } from './frame-parser.ts'
import { ReadGate } from './read-gate.ts'

/** One message, as bytes or as a list of its parts. Must not be changed after it was passed on. */
export type Frame = Uint8Array | readonly Uint8Array[]

/** The most bytes in one write to libp2p. Larger writes would be more efficient, but would delay the heartbeats of other streams. */
const MAX_WRITE_BYTES = 256 * 1024

/** The largest receive window of yamux is 16 MiB. After `pause`, this many bytes may still arrive, and must not count as an error. */
const MAX_READ_BUFFER_BYTES = 17 * 1024 * 1024

/** The time limit for closing a stream: sending the waiting data, and waiting until the peer closes its side. */
const CLOSE_TIMEOUT_MS = 1000

export interface FramedStreamInit {
  /** The largest frame that is sent, or accepted until `allowFrames` changes it. Without its header. */
  readonly maxFrameBytes: number
  /** The most bytes that wait to be sent, including headers. */
  readonly maxQueuedBytes: number
  /** The peer may send this many bytes before this side has read them. Yamux may allow more. @default as yamux chooses, from 256 KiB */
  readonly receiveWindowBytes?: number | undefined
  /** A frame arrived. It shares memory with the network's buffers, so it must not be changed, but may be kept. */
  readonly onFrame: (frame: Uint8Array) => void
  /** The stream has ended, for any reason. Called exactly once, and never from within a method of this class. */
  readonly onClose: (error: Error | undefined) => void
  /** The queue is empty again after `send` has returned false. */
  readonly onWritable?: () => void
}

/** Larger parts are not copied. */
const MAX_COPIED_BYTES = 16 * 1024

interface QueuedFrame {
  readonly parts: readonly Uint8Array[]
  /** The sum of their sizes. */
  readonly bytes: number
}

/** Encodes the frames with their headers. Joins small parts, because encryption costs per chunk. */
function* chunksOf(frames: readonly QueuedFrame[]): Generator<Uint8Array> {
  let small: Uint8Array[] = []
  for (const { parts, bytes } of frames) {
    const header = Buffer.allocUnsafe(FRAME_HEADER_BYTES)
    header.writeUInt32LE(bytes, 0)
    small.push(header)
    for (const part of parts) {
      if (part.length <= MAX_COPIED_BYTES) {
        small.push(part)
        continue
      }
      if (small.length > 0) yield Buffer.concat(small)
      small = []
      yield part
    }
  }
  if (small.length > 0) yield Buffer.concat(small)
}

export const partsOf = (frame: Frame): readonly Uint8Array[] => (frame instanceof Uint8Array ? [frame] : frame)

export class FramedStream {
  readonly #stream: Stream
  readonly #gate: ReadGate
  readonly #init: FramedStreamInit
  readonly #parser: FrameParser
  /** The waiting frames, the oldest first, each as a list of parts. `#queuedBytes` is the sum of their sizes and headers. */
  #queue: QueuedFrame[] = []
  #queuedBytes = 0
  #flushScheduled = false
  /** Whether libp2p asked to wait for `drain`. */
  #blocked = false
  #refusedSome = false
  #closed = false

  constructor(stream: Stream, init: FramedStreamInit) {
    this.#stream = stream
    this.#gate = new ReadGate(stream)
    this.#init = init
    this.#parser = new FrameParser(init.maxFrameBytes, (frame) => {
      if (!this.#closed) init.onFrame(frame)
    })
    thinWindowUpdates(stream, init.receiveWindowBytes)
    stream.maxReadBufferLength = MAX_READ_BUFFER_BYTES
    stream.maxWriteBufferLength = 2 * (MAX_WRITE_BYTES + init.maxFrameBytes)
    stream.addEventListener('message', (event) => {
      try {
        this.#receive(event.data instanceof Uint8Array ? [event.data] : event.data)
      } catch (error) {
        this.abort(asError(error))
      }
    })
    stream.addEventListener('drain', () => {
      this.#blocked = false
      this.#scheduleFlush()
    })
    stream.addEventListener('close', (event) => this.#onEnd(event.error))
    // The peer sends no more. Neither side uses a half-closed stream, so the stream ends.
    stream.addEventListener('end', () => {
      void this.close()
    })
    if (stream.status !== 'open') queueMicrotask(() => this.#onEnd(undefined))
  }

  /** Accepts frames of up to `bytes`, beginning with the next one. */
  allowFrames(bytes: number): void {
    this.#parser.maxFrameBytes = bytes
  }

  /** The number of bytes that wait to be sent. */
  get queuedBytes(): number {
    return this.#queuedBytes + this.#stream.writeBufferLength
  }

  get closed(): boolean {
    return this.#closed
  }

  /**
   * Queues a frame. It is sent together with all others of this turn of the event loop.
   *
   * @returns false if it was dropped, because the stream has ended, the queue is full, or the frame is larger than `maxFrameBytes`
   */
  send(frame: Frame): boolean {
    if (this.#closed) return false
    const parts = partsOf(frame)
    let bytes = 0
    for (const part of parts) bytes += part.length
    if (bytes > this.#init.maxFrameBytes) return false
    // An empty queue accepts one frame of any size.
    const queued = this.queuedBytes
    if (queued > 0 && queued + bytes + FRAME_HEADER_BYTES > this.#init.maxQueuedBytes) {
      this.#refusedSome = true
      return false
    }
    this.#queue.push({ parts, bytes })
    this.#queuedBytes += bytes + FRAME_HEADER_BYTES
    this.#scheduleFlush()
    return true
  }

  /** Accepts no more frames until `resume`, and makes the peer wait. The remaining frames of the current chunk are still passed on. */
  pause(): void {
    if (!this.#closed) this.#gate.pause()
  }

  resume(): void {
    if (!this.#closed) this.#gate.resume()
  }

  /** Ends the stream at once. Waiting data is lost. */
  abort(reason: Error): void {
    if (this.#closed) return
    this.#stream.abort(reason)
    this.#onEnd(reason)
  }

  /** Sends the waiting data, then ends the stream. Never rejects. */
  async close(): Promise<void> {
    if (this.#closed) return
    const signal = AbortSignal.timeout(CLOSE_TIMEOUT_MS)
    while (this.#queue.length > 0 && !this.#closed) this.#write()
    this.#onEnd(undefined)
    try {
      await this.#stream.close({ signal })
    } catch (error) {
      this.#stream.abort(asError(error))
    }
    // The peer may never close its side, so this wait has a time limit.
    signal.addEventListener('abort', () => this.#stream.abort(new Error('the peer did not close its end')), {
      once: true
    })
  }

  #receive(chunks: Iterable<Uint8Array>): void {
    if (this.#closed) return
    for (const chunk of chunks) {
      const failure = this.#parser.push(chunk)
      if (failure !== undefined) {
        this.abort(new WireProtocolError(`Cannot read from the stream: ${failure}`))
        return
      }
    }
  }

  #scheduleFlush(): void {
    if (this.#flushScheduled || this.#blocked || this.#closed) return
    this.#flushScheduled = true
    queueMicrotask(() => {
      this.#flushScheduled = false
      while (this.#queue.length > 0 && !this.#blocked && !this.#closed) this.#write()
      if (this.#queue.length === 0 && this.#refusedSome && !this.#closed) {
        this.#refusedSome = false
        this.#init.onWritable?.()
      }
    })
  }

  /** Passes the oldest frames to libp2p, up to the limit of one write. */
  #write(): void {
    let count = 0
    let bytes = 0
    while (count < this.#queue.length && (count === 0 || bytes < MAX_WRITE_BYTES)) {
      bytes += this.#queue[count++]!.bytes + FRAME_HEADER_BYTES
    }
    const frames = this.#queue.slice(0, count)
    if (count === this.#queue.length) this.#queue = []
    else this.#queue.splice(0, count)
    this.#queuedBytes -= bytes
    try {
      const canSendMore = this.#stream.send(Uint8ArrayList.fromUint8Arrays([...chunksOf(frames)]))
      if (!canSendMore) this.#blocked = this.#stream.writableNeedsDrain
    } catch (error) {
      this.abort(asError(error))
    }
  }

  #onEnd(error: Error | undefined): void {
    if (this.#closed) return
    this.#closed = true
    this.#queue = []
    this.#queuedBytes = 0
    queueMicrotask(() => this.#init.onClose(error))
  }
}
