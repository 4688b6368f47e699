/**
 * Splits incoming bitswap streams into messages for `bitswap-server.ts`, and limits the memory used by partly received
 * messages. A message that this node does not need is skipped without being buffered.
 */

import type { Stream } from '@libp2p/interface'
import { addToCount, asError } from '@quorate/base'

/** Maximum size of a message. Other nodes send messages of up to 4 MiB. */
const MAX_MESSAGE_BYTES = 4 * 1024 * 1024 + 64 * 1024
/**
 * Maximum size of the length prefix. A varint has seven bits per byte, so four bytes are enough for
 * `MAX_MESSAGE_BYTES`.
 */
const MAX_LENGTH_BYTES = 4
/**
 * The memory limits for partly received messages: `NODE_BYTES` for one node, and `ALL_BYTES` for all nodes together.
 * Half of `ALL_BYTES` is reserved for the nodes that a pin relies on.
 */
const NODE_BYTES = 16 * 1024 * 1024
const ALL_BYTES = 64 * 1024 * 1024
/**
 * Each node may always use this much memory for partly received messages, even above `ALL_BYTES`. Large messages from
 * other nodes therefore cannot block its requests.
 */
const REQUEST_BYTES = 64 * 1024
const MESSAGE_TIMEOUT_MS = 120_000

/**
 * How important the messages of a node are:
 *
 * - `needed`: a pin relies on the node.
 * - `asked`: the node was asked for a block along with many others, or is allowed to send requests.
 * - `none`: the node's messages are skipped.
 */
export type Interest = 'needed' | 'asked' | 'none'

export interface BitswapReaderComponents {
  readonly interestIn: (peer: string) => Interest
  /**
   * Called whenever a part of a large message arrives. A message is large if it exceeds `REQUEST_BYTES`, and so
   * presumably contains blocks.
   */
  readonly onProgress?: (peer: string) => void
}

export class BitswapReader {
  readonly #components: BitswapReaderComponents
  /** The total size of the partly received messages of each node. `#allBytes` is the sum over all nodes. */
  readonly #bytes = new Map<string, number>()
  #allBytes = 0

  constructor(components: BitswapReaderComponents) {
    this.#components = components
  }

  /**
   * Reads messages from a stream until the stream ends.
   *
   * @param onMessage - called for each complete message. If it throws, the stream is aborted
   */
  read(stream: Stream, peer: string, onMessage: (message: Uint8Array) => void): void {
    let length = 0
    let lengthBytes = 0
    /**
     * The number of bytes of the current message that have not arrived yet. 0 while the length prefix is being read.
     */
    let missing = 0
    /** The buffer for the current message. Undefined while a message is being skipped. */
    let message: Uint8Array | undefined
    let timeout: NodeJS.Timeout | undefined
    const drop = (): void => {
      clearTimeout(timeout)
      if (message !== undefined) this.#count(peer, -message.length)
      message = undefined
    }
    const takeLength = (byte: number): void => {
      length += (byte & 0x7f) * 2 ** (7 * lengthBytes++)
      if (length > MAX_MESSAGE_BYTES || lengthBytes > MAX_LENGTH_BYTES) throw new RangeError('the message is too large')
      if (byte >= 0x80) return
      missing = length
      length = 0
      lengthBytes = 0
      message = missing === 0 ? undefined : this.#reserve(peer, missing)
      if (message === undefined) return
      timeout = setTimeout(() => fail(new Error('the message takes too long')), MESSAGE_TIMEOUT_MS).unref()
    }
    const take = (bytes: Uint8Array): void => {
      for (let at = 0; at < bytes.length; ) {
        if (missing === 0) {
          takeLength(bytes[at++]!)
          continue
        }
        const part = bytes.subarray(at, at + missing)
        message?.set(part, message.length - missing)
        at += part.length
        missing -= part.length
        if (message === undefined) continue
        if (message.length > REQUEST_BYTES) this.#components.onProgress?.(peer)
        if (missing > 0) continue
        onMessage(message)
        drop()
      }
    }
    let isEnded = false
    const end = (): void => {
      isEnded = true
      drop()
    }
    const fail = (error: unknown): void => {
      end()
      stream.abort(asError(error))
    }
    stream.addEventListener('message', ({ data }) => {
      try {
        if (!isEnded) take(data.subarray())
      } catch (error) {
        fail(error)
      }
    })
    // A normal `close` event must not end the reading. Bytes that arrived before `read` was called are delivered later,
    // possibly after that event.
    stream.addEventListener('end', end)
    stream.addEventListener('close', ({ error }) => {
      if (error !== undefined) end()
    })
    // The writing side is closed, because bitswap sends its responses on separate streams.
    stream.close().catch(() => undefined)
  }

  /**
   * Allocates a buffer for a message. Returns undefined if the message should be skipped.
   *
   * @throws {RangeError} if the message would exceed a memory limit
   */
  #reserve(peer: string, bytes: number): Uint8Array | undefined {
    const interest = this.#components.interestIn(peer)
    if (interest === 'none') return undefined
    const allLimit = interest === 'needed' ? ALL_BYTES : ALL_BYTES / 2
    const nodeBytes = (this.#bytes.get(peer) ?? 0) + bytes
    if (nodeBytes > NODE_BYTES || (nodeBytes > REQUEST_BYTES && this.#allBytes + bytes > allLimit))
      throw new RangeError('too many messages are incomplete')
    this.#count(peer, bytes)
    return Buffer.allocUnsafe(bytes)
  }

  #count(peer: string, bytes: number): void {
    addToCount(this.#bytes, peer, bytes)
    this.#allBytes += bytes
  }
}
