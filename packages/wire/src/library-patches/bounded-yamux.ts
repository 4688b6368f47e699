/**
 * Limits how much memory a remote peer can make the yamux library use. It fixes two problems:
 *
 * - The library buffers a whole frame before it checks the stream's window, and a frame may announce 16 MiB. With this
 *   patch, a frame's data is passed on as it arrives.
 * - The library answers every ping, even if the peer reads nothing, so the replies pile up. With this patch, such a
 *   connection is closed.
 *
 * The patch replaces private fields of the muxer. `test/attacks/yamux.e2e.ts` fails if a new version of the library
 * changes those fields.
 *
 * @see https://github.com/hashicorp/yamux/blob/master/spec.md
 */

import type { MessageStream, StreamMuxerFactory } from '@libp2p/interface'
import { Uint8ArrayList } from 'uint8arraylist'
import { WireProtocolError } from '../errors.ts'
import { type Bytes, SMALL_MESSAGE_BYTES } from './fewer-copies.ts'

const HEADER_BYTES = 12
const DATA = 0
const WINDOW_UPDATE = 1
/**
 * The flags FIN and RST. They take effect after a frame's data, so a split frame carries them in its last part. All
 * other flags go in the first part.
 */
const ENDING_FLAGS = 0x4 | 0x8
/**
 * Maximum number of frames that may be queued while the connection's write buffer is full. Streams stop writing in that
 * state, so only short control frames accumulate. This many take about 2 MB.
 */
const MAX_UNSENT_FRAMES = 10_000
const MAX_BUFFER_PER_BYTE = 8

interface Header {
  readonly type: number
  readonly flag: number
  readonly streamID: number
  readonly length: number
}

/**
 * Copies a view that covers only a small part of its buffer. Streams limit the number of bytes that they queue, but
 * each view keeps its whole underlying buffer in memory.
 */
const compact = (part: Uint8Array): Uint8Array =>
  part.buffer.byteLength > MAX_BUFFER_PER_BYTE * part.length ? new Uint8Array(part) : part

const uint32At = (bytes: Uint8Array, at: number): number =>
  ((bytes[at]! << 24) | (bytes[at + 1]! << 16) | (bytes[at + 2]! << 8) | bytes[at + 3]!) >>> 0

function headerOf(bytes: Uint8Array): Header {
  if (bytes[0] !== 0) throw new WireProtocolError(`Cannot read a frame of yamux: its version is ${bytes[0]}, not 0`)
  const flag = (bytes[2]! << 8) | bytes[3]!
  return { type: bytes[1]!, flag, streamID: uint32At(bytes, 4), length: uint32At(bytes, 8) }
}

/** Decodes yamux frames. A data frame that arrives in several chunks is emitted as several smaller frames. */
export class YamuxDecoder {
  /** The received bytes that are not decoded yet. Between calls, this is less than one header. */
  readonly #received = new Uint8ArrayList()
  /** A header that describes the rest of the current data frame, which has not arrived yet. */
  #rest: Header | undefined;

  /** @throws {WireProtocolError} if the bytes are not frames of yamux */
  *emitFrames(bytes: Bytes): Generator<{ readonly header: Header; readonly data?: Uint8ArrayList }> {
    const received = this.#received
    // Most chunks are exactly one small frame of data, which needs no buffering.
    if (this.#rest === undefined && received.byteLength === 0 && bytes.byteLength < SMALL_MESSAGE_BYTES) {
      const frame = bytes.subarray()
      const header = frame.length > HEADER_BYTES ? headerOf(frame) : undefined
      if (header?.type === DATA && header.length === frame.length - HEADER_BYTES) {
        yield { header, data: Uint8ArrayList.fromUint8Arrays([compact(frame.subarray(HEADER_BYTES))], header.length) }
        return
      }
    }
    received.append(bytes)
    while (received.byteLength >= (this.#rest === undefined ? HEADER_BYTES : 1)) {
      const header = this.#rest ?? this.#takeHeader()
      if (header.type !== DATA) {
        yield { header }
        continue
      }
      const length = Math.min(header.length, received.byteLength)
      const data = Uint8ArrayList.fromUint8Arrays(Array.from(received.sublist(0, length), compact), length)
      received.consume(length)
      if (length === header.length) {
        this.#rest = undefined
        yield { header, data }
      } else {
        this.#rest = { ...header, flag: header.flag & ENDING_FLAGS, length: header.length - length }
        yield { header: { ...header, flag: header.flag & ~ENDING_FLAGS, length }, data }
      }
    }
  }

  #takeHeader(): Header {
    const bytes = this.#received.subarray(0, HEADER_BYTES)
    this.#received.consume(HEADER_BYTES)
    return headerOf(bytes)
  }
}

interface YamuxMuxer {
  decoder: Pick<YamuxDecoder, 'emitFrames'>
  /** Sends one frame. Returns false if the connection's write buffer is full. */
  send(frame: Bytes): boolean
}

function bound(muxer: YamuxMuxer, connection: MessageStream): void {
  muxer.decoder = new YamuxDecoder()
  const sendOrThrow = muxer.send.bind(muxer)
  const send = (frame: Bytes): boolean => {
    try {
      return sendOrThrow(frame)
    } catch (error) {
      // yamux sends some window updates from a later microtask. If the connection has closed by then, the uncaught
      // error would crash the process.
      if ((error as Error).name === 'StreamStateError' && frame.subarray(1, 2)[0] === WINDOW_UPDATE) return false
      throw error
    }
  }
  let unsentCount = 0
  connection.addEventListener('drain', () => {
    unsentCount = 0
  })
  muxer.send = (frame) => {
    if (connection.writableNeedsDrain) unsentCount++
    if (unsentCount <= MAX_UNSENT_FRAMES) return send(frame)
    connection.abort(new WireProtocolError(`the peer has not read the last ${MAX_UNSENT_FRAMES} frames`))
    return false
  }
}

/**
 * Wraps libp2p's yamux muxer to limit how much memory a remote peer can make it use.
 *
 * @example
 * createLibp2p({ streamMuxers: [boundedYamux(yamux())] })
 */
export function boundedYamux(make: () => StreamMuxerFactory): () => StreamMuxerFactory {
  return () => {
    const factory = make()
    const create = factory.createStreamMuxer.bind(factory)
    factory.createStreamMuxer = (connection) => {
      const muxer = create(connection)
      bound(muxer as unknown as YamuxMuxer, connection)
      return muxer
    }
    return factory
  }
}
