/**
 * The serving side of an RPC stream. It runs the handlers, and limits both the number of concurrent calls and the size
 * of the queued responses. A streamed response is sent only as fast as the caller grants *credit*, which is permission
 * to send more bytes. `rpc.ts` creates one server for each stream that a peer opens.
 */

import type { Stream } from '@libp2p/interface'
import { addToCount, Wakeup } from '@quorate/base'
import { type RpcRefusedCode, WireProtocolError } from '../errors.ts'
import { FramedStream } from '../streams/framed-stream.ts'
import {
  failureFrame,
  frameHead,
  itemCost,
  maxRpcFrameBytes,
  RpcFrame,
  type RpcRequest,
  readCredit,
  readHead,
  readRequest
} from './rpc-frames.ts'
import type { RpcHandler, RpcLimits } from './rpc-handler.ts'

export interface RpcServerInit {
  readonly stream: Stream
  readonly peer: string
  readonly limits: RpcLimits
  readonly handler: (method: string) => RpcHandler | undefined
  readonly authorize: (peer: string, method: string) => boolean
  /** The number of calls in progress for each peer. It is shared, because `maxCalls` applies across all streams. */
  readonly callCounts: Map<string, number>
  readonly onClose: () => void
}

/** A call that is being answered. */
interface Serving {
  readonly abort: AbortController
  /** Number of bytes that may still be sent. It can become negative, because an item is never split. */
  credit: number
  /** Woken when `credit` has increased, or the stream accepts data again. */
  readonly wakeup: Wakeup
}

const isAsyncIterable = (value: unknown): value is AsyncIterable<Uint8Array> =>
  typeof value === 'object' && value !== null && Symbol.asyncIterator in value

const textOf = (value: unknown): string => (typeof value === 'string' || typeof value === 'number' ? String(value) : '')

export class RpcServer {
  readonly #init: RpcServerInit
  readonly #framed: FramedStream
  readonly #serving = new Map<number, Serving>()

  constructor(init: RpcServerInit) {
    this.#init = init
    this.#framed = new FramedStream(init.stream, {
      maxFrameBytes: maxRpcFrameBytes(init.limits.maxMessageBytes),
      maxQueuedBytes: init.limits.maxQueuedBytes,
      receiveWindowBytes: init.limits.streamWindowBytes,
      onFrame: (frame) => this.#onFrame(frame),
      onWritable: () => {
        this.#framed.resume()
        for (const call of this.#serving.values()) call.wakeup.wake()
      },
      onClose: () => {
        for (const call of this.#serving.values()) call.abort.abort(new Error('the caller has disconnected'))
        for (const call of this.#serving.values()) call.wakeup.wake()
        init.onClose()
      }
    })
  }

  /** Resolves when the queued responses have left, if they go to `peer`. */
  async flushedTo(peer: string, signal: AbortSignal): Promise<void> {
    if (peer === this.#init.peer) await this.#framed.flushed(signal)
  }

  close(): Promise<void> {
    return this.#framed.close()
  }

  #onFrame(frame: Uint8Array): void {
    const head = readHead(frame)
    if (head === undefined) throw this.#protocolError('a frame without a head')
    const call = this.#serving.get(head.id)
    switch (head.type) {
      case RpcFrame.request: {
        const request = readRequest(frame)
        if (request === undefined || call !== undefined) throw this.#protocolError('a bad request')
        this.#onRequest(head.id, request)
        return
      }
      case RpcFrame.credit: {
        const bytes = readCredit(frame)
        if (bytes === undefined) throw this.#protocolError('a bad credit')
        if (call === undefined) return
        call.credit = Math.min(call.credit + bytes, 0xffff_ffff)
        call.wakeup.wake()
        return
      }
      case RpcFrame.cancel:
        call?.abort.abort(new Error('the caller cancelled the call'))
        call?.wakeup.wake()
        return
      default:
        throw this.#protocolError(`a frame of type ${head.type}`)
    }
  }

  #protocolError(what: string): WireProtocolError {
    return new WireProtocolError(`Cannot read a call of ${this.#init.peer}: ${what}`)
  }

  #onRequest(id: number, request: RpcRequest): void {
    const { peer, authorize, handler, callCounts, limits } = this.#init
    const { method } = request
    const run = handler(method)
    // Check the authorization first, so that an unauthorized peer does not learn whether the method exists.
    if (!authorize(peer, method)) {
      this.#refuse(id, 'forbidden', `Peer ${peer} may not call ${method}`)
      return
    }
    if (run === undefined) {
      this.#refuse(id, 'unknown-method', `There is no method ${method}`)
      return
    }
    if ((callCounts.get(peer) ?? 0) >= limits.maxCalls) {
      this.#refuse(id, 'busy', `Peer ${peer} has too many calls in progress`)
      return
    }
    addToCount(callCounts, peer, 1)
    const call: Serving = { abort: new AbortController(), credit: request.credit, wakeup: new Wakeup() }
    this.#serving.set(id, call)
    void this.#run(id, call, run, request).finally(() => {
      this.#serving.delete(id)
      addToCount(callCounts, peer, -1)
    })
  }

  /** Runs the handler, and sends its response or error. Never rejects. */
  async #run(id: number, call: Serving, run: RpcHandler, request: RpcRequest): Promise<void> {
    const { signal } = call.abort
    try {
      const answer = await run(request.payload, { peer: this.#init.peer, signal })
      if (isAsyncIterable(answer)) await this.#sendItems(id, call, answer)
      else await this.#sendPayload(RpcFrame.response, id, call, answer)
    } catch (error) {
      if (signal.aborted) return
      const refused = error instanceof TooLargeError
      // The handler may throw any value, even undefined.
      const { name, code, message } = (error ?? {}) as { name?: unknown; code?: unknown; message?: unknown }
      const failure = { refused, name: textOf(name), code: textOf(code), message: textOf(message) }
      await this.#send(failureFrame(id, failure), call)
    }
  }

  async #sendItems(id: number, call: Serving, items: AsyncIterable<Uint8Array>): Promise<void> {
    for await (const item of items) {
      while (call.credit <= 0 && !call.abort.signal.aborted) await call.wakeup.wait()
      if (call.abort.signal.aborted) return
      call.credit -= itemCost(item)
      await this.#sendPayload(RpcFrame.item, id, call, item)
    }
    await this.#send(frameHead(RpcFrame.end, id), call)
  }

  async #sendPayload(type: number, id: number, call: Serving, payload: Uint8Array): Promise<void> {
    const { maxMessageBytes } = this.#init.limits
    if (payload.length > maxMessageBytes) throw new TooLargeError(payload.length, maxMessageBytes)
    await this.#send([frameHead(type, id), payload], call)
  }

  /**
   * Sends a frame, and waits for room in the queue if necessary. Gives up if the call is cancelled or the stream
   * closes.
   */
  async #send(frame: Uint8Array | readonly Uint8Array[], call: Serving): Promise<void> {
    while (!this.#framed.closed && !call.abort.signal.aborted && !this.#framed.send(frame)) {
      // Stop reading requests from a peer that is not reading its responses.
      this.#framed.pause()
      await call.wakeup.wait()
    }
  }

  #refuse(id: number, code: RpcRefusedCode, message: string): void {
    // If the queue is full, the refusal is dropped. The caller then gets a timeout, as if the connection were lost.
    this.#framed.send(failureFrame(id, { refused: true, name: 'RpcRefusedError', code, message }))
  }
}

class TooLargeError extends Error {
  override readonly name = 'RpcRefusedError'
  readonly code: RpcRefusedCode = 'too-large'

  constructor(bytes: number, maxBytes: number) {
    super(`The answer has ${bytes} bytes, but at most ${maxBytes} are allowed`)
  }
}
