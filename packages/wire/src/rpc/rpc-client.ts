/**
 * The calling side of an RPC stream. It assigns an ID to each call and passes the responses to the waiting callers. For
 * flow control, it grants the server *credit*, which is permission to send more bytes, as response items are consumed.
 * `rpc.ts` creates a client at the first call to a peer, and closes it when it is idle.
 */

import type { Stream } from '@libp2p/interface'
import { untilAborted } from '@quorate/base'
import {
  type RpcRefusedCode,
  RpcRefusedError,
  RpcRemoteError,
  RpcUnreachableError,
  WireProtocolError
} from '../errors.ts'
import { type Frame, FramedStream, partsOf } from '../streams/framed-stream.ts'
import {
  creditFrame,
  frameHead,
  itemCost,
  maxRpcFrameBytes,
  payloadOfFrame,
  RpcFrame,
  readFailure,
  readHead,
  requestHead
} from './rpc-frames.ts'
import type { RpcLimits } from './rpc-handler.ts'

/** Receives the items of one call's response, in order. `onEnd` is called once, after the last item. */
export interface RpcReceiver {
  onItem(payload: Uint8Array): void
  /** @param error - undefined when the answer is complete */
  onEnd(error: Error | undefined): void
}

interface Pending {
  readonly method: string
  readonly receiver: RpcReceiver
  /**
   * Number of bytes that the server may still send. One item may take this below zero, and the server must then wait
   * until it is positive again.
   */
  credit: number
  /**
   * Number of consumed bytes that have not been granted back to the server as credit yet. `credit`, `owed` and the cost
   * of the unconsumed items add up to `windowBytes`.
   */
  owed: number
}

const refusedCodes: ReadonlySet<string> = new Set<RpcRefusedCode>(['forbidden', 'unknown-method', 'busy', 'too-large'])

export class RpcClient {
  readonly peer: string
  readonly #limits: RpcLimits
  readonly #framed: FramedStream
  readonly #pending = new Map<number, Pending>()
  /** The number of pings in `#pending`. They do not count towards `maxCalls`. */
  #pingCount = 0
  #nextId = 1
  #lastUsedMs = performance.now()

  constructor(stream: Stream, peer: string, limits: RpcLimits, onClose: () => void) {
    this.peer = peer
    this.#limits = limits
    this.#framed = new FramedStream(stream, {
      maxFrameBytes: maxRpcFrameBytes(limits.maxMessageBytes),
      maxQueuedBytes: limits.maxQueuedBytes,
      receiveWindowBytes: limits.streamWindowBytes,
      onFrame: (frame) => this.#onFrame(frame),
      onClose: (error) => {
        onClose()
        const options = error === undefined ? undefined : { cause: error }
        for (const { method, receiver } of this.#pending.values()) {
          const message = `Lost the stream to peer ${peer} before it answered ${method}`
          receiver.onEnd(new RpcUnreachableError('connection-lost', peer, message, options))
        }
        this.#pending.clear()
      }
    })
  }

  get closed(): boolean {
    return this.#framed.closed
  }

  /** The time since the last call ended. 0 while a call is in progress. */
  idleMs(nowMs: number): number {
    return this.#pending.size > 0 ? 0 : nowMs - this.#lastUsedMs
  }

  close(): Promise<void> {
    return this.#framed.close()
  }

  /**
   * Calls a method that does not exist, which every release refuses at once.
   *
   * @returns whether the peer has answered
   */
  async ping(signal: AbortSignal): Promise<boolean> {
    const { promise, resolve: onEnd } = Promise.withResolvers<unknown>()
    let id: number | undefined
    this.#pingCount++
    try {
      id = this.begin('', new Uint8Array(0), { onItem: () => {}, onEnd })
      return (await untilAborted(promise, signal)) instanceof RpcRefusedError
    } catch {
      if (id !== undefined) this.cancel(id)
      return false
    } finally {
      this.#pingCount--
    }
  }

  /**
   * Sends a request.
   *
   * @returns the ID of the call, for `grant` and `cancel`
   * @throws {RpcRefusedError} when too many calls or bytes are waiting, or the request is too large
   */
  begin(method: string, request: Frame, receiver: RpcReceiver): number {
    const { maxMessageBytes, maxCalls, windowBytes } = this.#limits
    const parts = partsOf(request)
    const bytes = parts.reduce((sum, { length }) => sum + length, 0)
    if (bytes > maxMessageBytes) {
      const message = `The request ${method} has ${bytes} bytes, but at most ${maxMessageBytes} are allowed`
      throw new RpcRefusedError('too-large', this.peer, message)
    }
    const id = this.#nextId
    const fits =
      this.#pending.size - this.#pingCount < maxCalls &&
      this.#framed.send([requestHead(id, windowBytes, method), ...parts])
    if (!fits) {
      const message = `Cannot call ${method} at peer ${this.peer}: ${this.#pending.size} calls and ${this.#framed.queuedBytes} bytes are already waiting`
      throw new RpcRefusedError('busy', this.peer, message)
    }
    this.#nextId = id === 0xffff_ffff ? 1 : id + 1
    this.#pending.set(id, { method, receiver, credit: windowBytes, owed: 0 })
    this.#lastUsedMs = performance.now()
    return id
  }

  /**
   * Records that an item was consumed. Sends new credit to the server whenever half of the window has been consumed.
   */
  grant(id: number, item: Uint8Array): void {
    const call = this.#pending.get(id)
    if (call === undefined) return
    call.owed += itemCost(item)
    if (call.owed < this.#limits.windowBytes / 2) return
    const bytes = call.owed
    call.owed = 0
    call.credit += bytes
    if (!this.#framed.send(creditFrame(id, bytes))) {
      // The credit could not be sent, so the response would stall forever. Abort the stream instead. This happens only
      // if the peer has left megabytes of data unread.
      this.#framed.abort(new Error('the peer does not read'))
    }
  }

  /** Cancels a call and notifies the server. The call's receiver is not called again. */
  cancel(id: number): void {
    if (this.#pending.delete(id)) this.#framed.send(frameHead(RpcFrame.cancel, id))
    this.#lastUsedMs = performance.now()
  }

  #onFrame(frame: Uint8Array): void {
    const head = readHead(frame)
    if (head === undefined) throw this.#protocolError('a frame without a head')
    const call = this.#pending.get(head.id)
    switch (head.type) {
      case RpcFrame.response:
        // Remove the call first, so that no credit is sent for a response that is already complete.
        this.#forget(head.id)
        call?.receiver.onItem(payloadOfFrame(frame))
        call?.receiver.onEnd(undefined)
        return
      case RpcFrame.item: {
        if (call === undefined) return
        if (call.credit <= 0) throw this.#protocolError('more than it had credit for')
        const payload = payloadOfFrame(frame)
        call.credit -= itemCost(payload)
        call.receiver.onItem(payload)
        return
      }
      case RpcFrame.end:
        this.#end(head.id, undefined)
        return
      case RpcFrame.failure: {
        const failure = readFailure(frame)
        if (failure === undefined) throw this.#protocolError('a bad failure')
        const { refused, name, code, message } = failure
        const error =
          refused && refusedCodes.has(code)
            ? new RpcRefusedError(code as RpcRefusedCode, this.peer, message)
            : new RpcRemoteError(this.peer, name, code, message)
        this.#end(head.id, error)
        return
      }
      default:
        throw this.#protocolError(`a frame of type ${head.type}`)
    }
  }

  #end(id: number, error: Error | undefined): void {
    const call = this.#pending.get(id)
    this.#forget(id)
    call?.receiver.onEnd(error)
  }

  #forget(id: number): void {
    this.#pending.delete(id)
    this.#lastUsedMs = performance.now()
  }

  #protocolError(what: string): WireProtocolError {
    return new WireProtocolError(`Cannot read the answers of ${this.peer}: ${what}`)
  }
}
