/**
 * Sends and receives length-prefixed frames over a libp2p stream. All frames that are sent within one turn of the event
 * loop are combined into one write, because multiplexing and encryption have a fixed cost per write. Links and RPC are
 * both built on it.
 *
 * It also handles three pitfalls of libp2p streams:
 *
 * - Their `send` buffers any amount of data, and merely returns false when the buffer is full. This class bounds its
 *   queue and waits for `drain`.
 * - A receiver can slow down the sender only by calling `pause`.
 * - An exception in an event listener would crash the process, so this class catches them.
 */

import type { Stream } from '@libp2p/interface'
import { asError, pause } from '@quorate/base'
import { Uint8ArrayList } from 'uint8arraylist'
import { WireProtocolError } from '../errors.ts'
import { widenWindow } from '../library-patches/wide-window.ts'
import { FRAME_HEADER_BYTES, FrameParser } from './frame-parser.ts'
import { ReadGate } from './read-gate.ts'

/**
 * One message, either as a byte array or as a list of parts. It must not be modified after it has been passed to a
 * sending method.
 */
export type Frame = Uint8Array | readonly Uint8Array[]

/**
 * A write to libp2p stops taking more frames once it has this size. Larger writes would be more efficient, but would
 * delay the heartbeats on other streams.
 */
const MAX_WRITE_BYTES = 256 * 1024

/**
 * Size of the read buffer. It must exceed yamux's largest receive window of 16 MiB, because that much data may still
 * arrive after `pause`.
 */
const MAX_READ_BUFFER_BYTES = 17 * 1024 * 1024

/** The time limit for closing a stream: sending the waiting data, and waiting until the peer closes its side. */
const CLOSE_TIMEOUT_MS = 1000
const FLUSH_POLL_MS = 5

export interface FramedStreamInit {
  /**
   * Maximum size of a frame, excluding its header. It applies to both directions, but `allowFrames` can change the
   * limit for received frames.
   */
  readonly maxFrameBytes: number
  /** Maximum number of bytes that are queued for sending, including headers. */
  readonly maxQueuedBytes: number
  /**
   * The minimum receive window: how many bytes the peer may send before this side has read them. Yamux may allow more.
   *
   * @default chosen by yamux, starting at 256 KiB
   */
  readonly receiveWindowBytes?: number | undefined
  /**
   * Called when a frame arrives. The frame shares memory with the network buffers, so it may be kept but must not be
   * modified. If the callback throws, the stream is aborted with that error.
   */
  readonly onFrame: (frame: Uint8Array) => void
  /**
   * Called exactly once, when the stream has closed for any reason. It is never called synchronously from a method of
   * this class.
   */
  readonly onClose: (error: Error | undefined) => void
  /** Called when the queue has drained after `send` dropped a frame because the queue was full. */
  readonly onWritable?: () => void
}

/** Parts up to this size are concatenated before they are written. Larger parts are written without being copied. */
const MAX_COPIED_BYTES = 16 * 1024

interface QueuedFrame {
  readonly parts: readonly Uint8Array[]
  /** The total size of `parts`. */
  readonly bytes: number
}

/** Encodes frames with their headers. Small parts are concatenated, because encryption has a fixed cost per chunk. */
function chunksOf(frames: readonly QueuedFrame[]): Uint8Array[] {
  const chunks: Uint8Array[] = []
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
      if (small.length > 0) chunks.push(Buffer.concat(small))
      small = []
      chunks.push(part)
    }
  }
  if (small.length > 0) chunks.push(Buffer.concat(small))
  return chunks
}

export const partsOf = (frame: Frame): readonly Uint8Array[] => (frame instanceof Uint8Array ? [frame] : frame)

export class FramedStream {
  readonly #stream: Stream
  readonly #gate: ReadGate
  readonly #init: FramedStreamInit
  readonly #parser: FrameParser
  /** The frames that are waiting to be sent, oldest first. `#queuedBytes` is their total size, including headers. */
  #queue: QueuedFrame[] = []
  #queuedBytes = 0
  /** The size of all frames that were ever queued. */
  #acceptedBytes = 0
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
    widenWindow(stream, init.receiveWindowBytes)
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
    // The peer has closed its sending side. Half-closed streams are not used, so close this side too.
    stream.addEventListener('end', () => {
      void this.close()
    })
    if (stream.status !== 'open') queueMicrotask(() => this.#onEnd(undefined))
  }

  /** Sets the maximum size of received frames, starting with the next frame. */
  allowFrames(bytes: number): void {
    this.#parser.maxFrameBytes = bytes
  }

  /** The number of bytes that wait to be sent. */
  get queuedBytes(): number {
    return this.#queuedBytes + this.#stream.writeBufferLength
  }

  /** Resolves when flow control has let the queued frames through, the stream has closed, or the signal aborts. */
  async flushed(signal: AbortSignal): Promise<void> {
    const bytes = this.#acceptedBytes
    while (!this.#closed && this.#acceptedBytes - this.queuedBytes < bytes)
      if (!(await pause(FLUSH_POLL_MS, signal))) return
  }

  get closed(): boolean {
    return this.#closed
  }

  /**
   * Queues a frame. It is sent together with all others of this turn of the event loop.
   *
   * @returns false if it was dropped, because the stream has ended, the queue is full, or the frame is larger than
   *   `maxFrameBytes`
   */
  send(frame: Frame): boolean {
    if (this.#closed) return false
    const parts = partsOf(frame)
    let bytes = 0
    for (const part of parts) bytes += part.length
    if (bytes > this.#init.maxFrameBytes) return false
    // An empty queue always accepts one frame, even if it is larger than `maxQueuedBytes`.
    const queued = this.queuedBytes
    if (queued > 0 && queued + bytes + FRAME_HEADER_BYTES > this.#init.maxQueuedBytes) {
      this.#refusedSome = true
      return false
    }
    this.#queue.push({ parts, bytes })
    this.#queuedBytes += bytes + FRAME_HEADER_BYTES
    this.#acceptedBytes += bytes + FRAME_HEADER_BYTES
    this.#scheduleFlush()
    return true
  }

  /**
   * Stops reading until `resume` is called, which makes the peer wait. The remaining frames of the current chunk are
   * still delivered.
   */
  pause(): void {
    if (!this.#closed) this.#gate.pause()
  }

  resume(): void {
    if (!this.#closed) this.#gate.resume()
  }

  /** Aborts the stream immediately. Queued frames are lost. */
  abort(reason: Error): void {
    if (this.#closed) return
    this.#stream.abort(reason)
    this.#onEnd(reason)
  }

  /** Sends the queued frames, and then closes the stream. Never rejects. */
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
      if (failure !== undefined) throw new WireProtocolError(`Cannot read from the stream: ${failure}`)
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
    const frames = this.#queue.splice(0, count)
    this.#queuedBytes -= bytes
    try {
      const chunks = chunksOf(frames)
      const canSendMore = this.#stream.send(chunks.length === 1 ? chunks[0]! : Uint8ArrayList.fromUint8Arrays(chunks))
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
