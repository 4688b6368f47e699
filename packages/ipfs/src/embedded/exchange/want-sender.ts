/**
 * Sends the bitswap requests of `bitswap-client.ts` to one node. Requests made in the same turn of the event loop are
 * combined into one write. The stream is kept open while `isStreamNeeded` returns true. That saves the round trip for
 * opening a new stream, and prevents the connection from being closed as idle.
 */

import { setImmediate as nextTurn } from 'node:timers/promises'
import type { Connection, Stream } from '@libp2p/interface'
import { asError } from '@quorate/base'
import type { CID } from 'multiformats/cid'
import { BITSWAP_PROTOCOL, encodeWants, type Request } from '../transport/bitswap-frames.ts'

const SEND_TIMEOUT_MS = 10_000
const IDLE_MS = 2000
/** How long a cancellation is delayed, in the hope that it can be written together with a request. */
const CANCEL_MS = 50

export interface WantSenderComponents {
  /** Returns an open connection to the node, or undefined if the node is not connected. */
  readonly connection: () => Connection | undefined
  readonly isStreamNeeded: () => boolean
  /** Called when sending has failed, so that requests may have been lost. */
  readonly onFailed: () => void
}

export class WantSender {
  readonly #components: WantSenderComponents
  /**
   * The unsent requests of each kind, by block key. Cancellations are sent first, because a node ignores a repeated
   * request unless the earlier request was cancelled.
   */
  readonly #unsent: Record<Request, Map<string, CID>> = {
    cancel: new Map(),
    have: new Map(),
    block: new Map(),
    silent: new Map()
  }
  #stream: Stream | undefined
  #isSending = false
  #cancelling: NodeJS.Timeout | undefined
  #idle: NodeJS.Timeout | undefined

  constructor(components: WantSenderComponents) {
    this.#components = components
  }

  send(key: string, cid: CID, request: Request): void {
    for (const kind of ['have', 'block', 'silent'] as const) this.#unsent[kind].delete(key)
    this.#unsent[request].set(key, cid)
    if (request !== 'cancel') void this.#sendAll()
    else
      this.#cancelling ??= setTimeout(() => {
        this.#cancelling = undefined
        void this.#sendAll()
      }, CANCEL_MS).unref()
  }

  /** Writes all unsent requests, and opens a stream if necessary. Never rejects. */
  async #sendAll(): Promise<void> {
    if (this.#isSending) return
    this.#isSending = true
    await nextTurn()
    const queues = Object.entries(this.#unsent) as [Request, Map<string, CID>][]
    try {
      while (queues.some(([, cids]) => cids.size > 0)) {
        const stream = this.#stream?.writeStatus === 'writable' ? this.#stream : await this.#open()
        const frames = queues.flatMap(([request, cids]) =>
          cids.size > 0 ? encodeWants([...cids.values()], request) : []
        )
        for (const [, cids] of queues) cids.clear()
        if (!stream.send(Buffer.concat(frames))) await stream.onDrain({ signal: AbortSignal.timeout(SEND_TIMEOUT_MS) })
      }
      this.#idle ??= setTimeout(() => this.#closeIfIdle(), IDLE_MS).unref()
      this.#idle.refresh()
    } catch (error) {
      this.#stream?.abort(asError(error))
      this.#stream = undefined
      for (const [, cids] of queues) cids.clear()
      this.#components.onFailed()
    }
    this.#isSending = false
  }

  async #open(): Promise<Stream> {
    const connection = this.#components.connection()
    if (connection === undefined) throw new Error('the node is not connected')
    const signal = AbortSignal.timeout(SEND_TIMEOUT_MS)
    this.#stream = await connection.newStream(BITSWAP_PROTOCOL, { signal })
    // The reading side is closed, because bitswap sends its responses on separate streams.
    await this.#stream.closeRead({ signal })
    return this.#stream
  }

  #closeIfIdle(): void {
    if (this.#isSending || this.#components.isStreamNeeded()) {
      this.#idle?.refresh()
      return
    }
    const stream = this.#stream
    this.#stream = undefined
    stream?.close({ signal: AbortSignal.timeout(SEND_TIMEOUT_MS) }).catch((error) => stream.abort(asError(error)))
  }
}
