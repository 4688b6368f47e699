/**
 * Limits the memory that the other end of a connection can make yamux use. Used by the application when it creates a host.
 *
 * - The library collects a whole frame before it checks the window of its stream, and a frame may announce 4 GiB. Here, the data of a frame is passed on
 *   as it arrives.
 * - The library answers every ping, also if the peer reads nothing. Here, such a connection is closed.
 *
 * This replaces private fields of the muxer. `test/attacks/yamux.e2e.ts` fails if a new version has other ones.
 *
 * @see https://github.com/hashicorp/yamux/blob/master/spec.md
 */

import type { MessageStream, StreamMuxerFactory } from '@libp2p/interface'
import { Uint8ArrayList } from 'uint8arraylist'
import { WireProtocolError } from '../errors.ts'
import type { Bytes } from './fewer-copies.ts'

const HEADER_BYTES = 12
const DATA = 0
const WINDOW_UPDATE = 1
/** FIN and RST. They take effect after the data of their frame, and the other flags before it. */
const ENDING_FLAGS = 0x4 | 0x8
/** Streams stop writing while the connection is full, so only short answers add up. This many take about 2 MB. */
const MAX_UNSENT_FRAMES = 10_000
const MAX_BUFFER_PER_BYTE = 8

interface Header {
  readonly type: number
  readonly flag: number
  readonly streamID: number
  readonly length: number
}

/** Copies a small part of a large buffer. Streams limit the bytes that they keep, but each part keeps its whole buffer in memory. */
const compact = (part: Uint8Array): Uint8Array =>
  part.buffer.byteLength > MAX_BUFFER_PER_BYTE * part.length ? new Uint8Array(part) : part

/** Reads frames. A data frame that arrives in parts becomes several frames. */
export class YamuxDecoder {
  /** Between two calls, this has less than a header. */
  readonly #received = new Uint8ArrayList()
  /** The part of the current data frame that has not arrived yet. */
  #rest: Header | undefined;

  /** @throws {WireProtocolError} if the bytes are not frames of yamux */
  *emitFrames(bytes: Bytes): Generator<{ readonly header: Header; readonly data?: Uint8ArrayList }> {
    const received = this.#received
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
    const bytes = Buffer.from(this.#received.subarray(0, HEADER_BYTES))
    this.#received.consume(HEADER_BYTES)
    if (bytes[0] !== 0) throw new WireProtocolError(`Cannot read a frame of yamux: its version is ${bytes[0]}, not 0`)
    return {
      type: bytes[1]!,
      flag: bytes.readUInt16BE(2),
      streamID: bytes.readUInt32BE(4),
      length: bytes.readUInt32BE(8)
    }
  }
}

interface YamuxMuxer {
  decoder: Pick<YamuxDecoder, 'emitFrames'>
  /** Sends one frame. Returns false if the connection is full. */
  send(frame: Bytes): boolean
}

function bound(muxer: YamuxMuxer, connection: MessageStream): void {
  muxer.decoder = new YamuxDecoder()
  const sendOrThrow = muxer.send.bind(muxer)
  const send = (frame: Bytes): boolean => {
    try {
      return sendOrThrow(frame)
    } catch (error) {
      // yamux sends some window updates in a later microtask, where the error of a closed connection would end the process.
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
 * Wraps the yamux muxer of libp2p.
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
