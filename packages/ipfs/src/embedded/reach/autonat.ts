/**
 * An AutoNAT client: it asks another node to dial this node, to test whether this node is reachable. Called by
 * `outer-address.ts`.
 *
 * This node does not act as an AutoNAT server, so an unknown node cannot make it dial an address. libp2p's AutoNAT
 * libraries are not used, because they always act as a server too, and because the identify protocol gives them no
 * observed TCP address to confirm.
 *
 * @see https://github.com/libp2p/specs/tree/master/autonat
 */

import { randomBytes } from 'node:crypto'
import type { Connection, Libp2p, Stream } from '@libp2p/interface'
import { lpStream } from '@libp2p/utils'
import type { Multiaddr } from '@multiformats/multiaddr'
import { asError, MalformedError } from '@quorate/base'
import { bytesField, type FieldValue, fixed64Field, lastValuesOf, varintField } from '@quorate/base/protobuf'

export const AUTONAT_V1 = '/libp2p/autonat/1.0.0'
export const AUTONAT_V2 = '/libp2p/autonat/2/dial-request'
export const DIAL_BACK = '/libp2p/autonat/2/dial-back'

/** The timeout of one request. It exceeds the 15 seconds after which an AutoNAT v1 server reports a failed dial. */
const REQUEST_TIMEOUT_MS = 20_000
const DIAL_BACK_TIMEOUT_MS = 5000
const FRAMES = { maxDataLength: 8192 }
/**
 * Maximum amount of filler data that this node sends on request. A server may demand such data before it dials, so that
 * it cannot be abused to amplify an attack.
 */
const MAX_DIAL_DATA_BYTES = 100_000
const DIAL_DATA = new Uint8Array(4000)

/** The protobuf field numbers and enum values of AutoNAT versions 1 and 2. */
const v1 = { type: 1, dial: 2, response: 3, peer: 1, id: 1, addresses: 2, status: 1, ok: 0, dialError: 100 } as const
const V1_DIAL = 0
const v2 = {
  request: 1,
  response: 2,
  dataRequest: 3,
  dataResponse: 4,
  addresses: 1,
  nonce: 2,
  dataBytes: 2,
  data: 1,
  dialStatus: 3,
  dialBackNonce: 1,
  dialError: 100
} as const

/**
 * The result of a reachability test. `open`: a connection has arrived at this node. `closed`: the server reports that
 * its dial failed. `unknown`: the test was inconclusive.
 */
export type DialResult = 'open' | 'closed' | 'unknown'

export class AutoNat {
  readonly #libp2p: Libp2p
  readonly #arrivals: () => number
  /** The nonces of the running requests. The value is true once the server has dialled back and presented the nonce. */
  readonly #nonces = new Map<string, boolean>()

  /** @param arrivals - returns the number of incoming sockets from the internet so far */
  constructor(libp2p: Libp2p, arrivals: () => number) {
    this.#libp2p = libp2p
    this.#arrivals = arrivals
  }

  async start(): Promise<void> {
    await this.#libp2p.handle(DIAL_BACK, (stream, connection) => this.#onDialBack(stream, connection), {
      maxInboundStreams: 2
    })
  }

  /**
   * Asks a server to dial this node at `address`. The result is `open` only if a connection actually arrives, and not
   * merely because the server reports success. Never rejects.
   */
  async ask(server: Connection, protocol: string, address: Multiaddr, stopped: AbortSignal): Promise<DialResult> {
    const signal = AbortSignal.any([stopped, AbortSignal.timeout(REQUEST_TIMEOUT_MS)])
    let stream: Stream | undefined
    try {
      stream = await server.newStream(protocol, { signal })
      const result = await (protocol === AUTONAT_V2
        ? this.#askV2(stream, address, signal)
        : this.#askV1(stream, address, signal))
      stream.close({ signal }).catch(() => undefined)
      return result
    } catch (error) {
      stream?.abort(asError(error))
      return 'unknown'
    }
  }

  async #askV1(stream: Stream, address: Multiaddr, signal: AbortSignal): Promise<DialResult> {
    const messages = lpStream(stream, FRAMES)
    const arrivals = this.#arrivals()
    const peer = [bytesField(v1.id, this.#libp2p.peerId.toMultihash().bytes), bytesField(v1.addresses, address.bytes)]
    await messages.write(
      Buffer.concat([varintField(v1.type, V1_DIAL), bytesField(v1.dial, bytesField(v1.peer, ...peer))]),
      { signal }
    )
    const response = lastValues(lastValues((await messages.read({ signal })).subarray()).get(v1.response))
    const status = response.get(v1.status) ?? v1.ok
    if (status === v1.ok && this.#arrivals() > arrivals) return 'open'
    return status === v1.dialError ? 'closed' : 'unknown'
  }

  async #askV2(stream: Stream, address: Multiaddr, signal: AbortSignal): Promise<DialResult> {
    const messages = lpStream(stream, FRAMES)
    const read = async () => lastValues((await messages.read({ signal })).subarray())
    const nonce = randomBytes(8)
    const key = nonce.toString('hex')
    this.#nonces.set(key, false)
    try {
      await messages.write(
        bytesField(v2.request, bytesField(v2.addresses, address.bytes), fixed64Field(v2.nonce, nonce)),
        { signal }
      )
      let message = await read()
      if (message.has(v2.dataRequest)) {
        const bytes = lastValues(message.get(v2.dataRequest)).get(v2.dataBytes)
        if (typeof bytes !== 'number' || bytes > MAX_DIAL_DATA_BYTES) return 'unknown'
        for (let sent = 0; sent < bytes; sent += DIAL_DATA.length)
          await messages.write(bytesField(v2.dataResponse, bytesField(v2.data, DIAL_DATA)), { signal })
        message = await read()
      }
      if (this.#nonces.get(key)) return 'open'
      return lastValues(message.get(v2.response)).get(v2.dialStatus) === v2.dialError ? 'closed' : 'unknown'
    } finally {
      this.#nonces.delete(key)
    }
  }

  /** Handles the dial-back of an AutoNAT v2 server. If this method rejects, libp2p aborts the stream. */
  async #onDialBack(stream: Stream, { direction }: Connection): Promise<void> {
    const signal = AbortSignal.timeout(DIAL_BACK_TIMEOUT_MS)
    const messages = lpStream(stream, FRAMES)
    const nonce = lastValues((await messages.read({ signal })).subarray()).get(v2.dialBackNonce)
    const key = nonce instanceof Uint8Array ? Buffer.from(nonce).toString('hex') : ''
    // Only an inbound connection counts. A nonce that arrives on a connection that this node opened does not prove that
    // the node is reachable.
    if (direction !== 'inbound' || !this.#nonces.has(key)) throw new Error('no request has this nonce')
    this.#nonces.set(key, true)
    // An empty message means OK.
    stream.send(Uint8Array.of(0))
    await stream.close({ signal })
  }
}

/**
 * Decodes a Protocol Buffers message into a map from each field number to the last value of that field.
 *
 * @throws {MalformedError} if the message is missing or malformed
 */
export function lastValues(message: FieldValue | undefined): Map<number, FieldValue> {
  if (!(message instanceof Uint8Array)) throw new MalformedError('a message of AutoNAT is missing')
  return lastValuesOf(message)
}
