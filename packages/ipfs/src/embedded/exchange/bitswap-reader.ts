/**
 * Splits incoming bitswap streams into messages for `bitswap-server.ts`, and limits the memory that incomplete messages
 * take. A message that this node has no use for is skipped without being kept.
 */

import type { Stream } from '@libp2p/interface'
import { asError } from '@quorate/base'

/** Other nodes send up to 4 MiB. */
const MAX_MESSAGE_BYTES = 4 * 1024 * 1024 + 64 * 1024
/** Four bytes of seven bits are enough for that length. */
const MAX_LENGTH_BYTES = 4
/** The limits for incomplete messages: of one node, and of all nodes. Half of the second is kept for the nodes that a pin relies on. */
const NODE_BYTES = 16 * 1024 * 1024
const ALL_BYTES = 64 * 1024 * 1024
/** A node may always have this much in incomplete messages, so that the large messages of others cannot keep its requests out. */
const REQUEST_BYTES = 64 * 1024
const MESSAGE_TIMEOUT_MS = 120_000

/**
 * How much the messages of a node matter. `needed`: a pin relies on the node. `asked`: the node was asked along with many
 * others, or may send requests. `none`: its messages are skipped.
 */
export type Interest = 'needed' | 'asked' | 'none'

export interface BitswapReaderComponents {
  readonly interestIn: (peer: string) => Interest
  /** Called for each part of a message that is too large to be a request. */
  readonly onProgress?: (peer: string) => void
}

export class BitswapReader {
  readonly #components: BitswapReaderComponents
  /** The size of the incomplete messages of each node. `#allBytes` is their sum. */
  readonly #bytes = new Map<string, number>()
  #allBytes = 0

  constructor(components: BitswapReaderComponents) {
    this.#components = components
  }

  /** Reads a stream until it ends. @param onMessage - if it throws, the stream is aborted */
  read(stream: Stream, peer: string, onMessage: (message: Uint8Array) => void): void {
    let length = 0
    let lengthBytes = 0
    /** The bytes that the current message still lacks. 0 while its length is read. */
    let missing = 0
    /** Undefined while a message is skipped. */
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
    // Bytes that arrived before this call are passed on later, possibly after the stream has closed.
    stream.addEventListener('end', end)
    stream.addEventListener('close', ({ error }) => {
      if (error !== undefined) end()
    })
    // Bitswap answers on streams of its own.
    stream.close().catch(() => undefined)
  }

  /** Returns a buffer for a message, or undefined if it is to be skipped. @throws {RangeError} if there is no room */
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
    const sum = (this.#bytes.get(peer) ?? 0) + bytes
    if (sum === 0) this.#bytes.delete(peer)
    else this.#bytes.set(peer, sum)
    this.#allBytes += bytes
  }
}
