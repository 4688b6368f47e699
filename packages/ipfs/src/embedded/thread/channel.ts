/**
 * The protocol between the connector on the main thread (`node-thread.ts`) and the embedded node in its worker thread
 * (`worker.ts`). It provides calls over a `MessagePort`, with streams in both directions. Flow control limits the
 * memory that a stream uses in the receiving thread. An abort is forwarded to the other thread. When the worker exits,
 * all pending calls fail with `IpfsUnavailableError`.
 *
 * Either thread may call the other. The caller chooses an ID for the call and sends `call`. Any number of `progress`,
 * `chunk` (in either direction) and `credit` messages follow, and finally one `result` or `error`. `abort` asks the
 * other thread to stop the call, and the caller then ignores the call's response.
 *
 * The main thread uses odd IDs and the worker even ones. So a thread can pass every message to both its `Caller` and
 * its `Answerer`, and each of them ignores the calls of the other.
 */

import { type AbortOptions, Wakeup } from '@quorate/base'
import type { IpfsBlock } from '../../connector.ts'
import { isOnlyUse } from '../../dag/block-buffers.ts'
import { IpfsRequestError, type IpfsRequestErrorCode, IpfsUnavailableError } from '../../errors.ts'

/**
 * Flow control windows: the maximum number of bytes that have been sent but not consumed yet. `WINDOW_BYTES` applies to
 * one stream, and `ALL_WINDOWS_BYTES` to all streams in one direction.
 */
const WINDOW_BYTES = 4 * 1024 * 1024
const ALL_WINDOWS_BYTES = 64 * 1024 * 1024
/**
 * The receiver acknowledges consumed bytes in steps of this size. A smaller window would therefore stall the stream.
 */
const CREDIT_BYTES = 1024 * 1024
/** A chunk is sent when it reaches this size, or at the end of the event-loop turn. */
const CHUNK_BYTES = 1024 * 1024
const CHUNK_ITEMS = 512
/** The estimated size of a stream item, excluding its payload bytes. */
const ITEM_BYTES = 512

/** This error is created once and reused, because creating an error takes longer than most calls. */
const CALL_ENDED = new Error('the call has ended')

/** Returns the window size of each stream when this many streams are open. */
const windowBytes = (streams: number): number =>
  Math.max(CREDIT_BYTES, Math.min(WINDOW_BYTES, ALL_WINDOWS_BYTES / streams))

/** An error in a form that can be sent to the other thread. */
export interface WireError {
  readonly name: string
  readonly message: string
  readonly code?: IpfsRequestErrorCode
}

export type Message =
  | { readonly type: 'call'; readonly id: number; readonly method: string; readonly args: readonly unknown[] }
  | { readonly type: 'abort'; readonly id: number }
  | { readonly type: 'chunk'; readonly id: number; readonly items: readonly unknown[] }
  | { readonly type: 'end'; readonly id: number }
  | { readonly type: 'credit'; readonly id: number; readonly bytes: number }
  | { readonly type: 'progress'; readonly id: number; readonly value: unknown }
  | { readonly type: 'result'; readonly id: number; readonly value: unknown }
  | { readonly type: 'error'; readonly id: number; readonly error: WireError }

/** The part of `MessagePort` and `Worker` that both ends use. */
export interface Port {
  postMessage(message: unknown): void
  postMessage(message: unknown, transfer: ArrayBuffer[]): void
}

export function toWireError(error: unknown): WireError {
  if (error instanceof IpfsRequestError) return { name: error.name, message: error.message, code: error.code }
  if (error instanceof Error) return { name: error.name, message: error.message }
  return { name: 'Error', message: String(error) }
}

export function fromWireError(error: WireError): Error {
  if (error.name === 'IpfsUnavailableError') return new IpfsUnavailableError(error.message)
  if (error.name === 'AbortError') return new DOMException(error.message, 'AbortError')
  return new IpfsRequestError(error.message, error.code ?? 'failed')
}

function sizeOf(item: unknown): number {
  if (item instanceof Uint8Array) return ITEM_BYTES + item.byteLength
  const bytes = (item as { bytes?: unknown } | null)?.bytes
  return ITEM_BYTES + (bytes instanceof Uint8Array ? bytes.byteLength : 0)
}

/**
 * Sends a stream. It batches the items, and waits while the flow control window is full. Invariant:
 * `sent - acknowledged <= window + one item`.
 */
class StreamSender {
  readonly #port: Port
  readonly #id: number
  readonly #owned: boolean
  readonly #windowBytes: () => number
  #batch: unknown[] = []
  #batchBytes = 0
  #outstandingBytes = 0
  #flushScheduled = false
  readonly #wakeup = new Wakeup()

  constructor(port: Port, id: number, owned: boolean, windowBytes: () => number) {
    this.#port = port
    this.#id = id
    this.#owned = owned
    this.#windowBytes = windowBytes
  }

  async send(source: AsyncIterable<unknown>, signal: AbortSignal): Promise<void> {
    try {
      signal.throwIfAborted()
      for await (const item of source) {
        signal.throwIfAborted()
        this.#add(item)
        while (this.#outstandingBytes >= this.#windowBytes()) {
          await this.#wakeup.wait(undefined, signal)
          signal.throwIfAborted()
        }
      }
      this.#flush()
    } finally {
      this.#batch = []
    }
  }

  credit(bytes: number): void {
    this.#outstandingBytes -= bytes
    this.#wakeup.wake()
  }

  #add(item: unknown): void {
    const bytes = sizeOf(item)
    this.#batch.push(item)
    this.#batchBytes += bytes
    this.#outstandingBytes += bytes
    if (this.#batchBytes >= CHUNK_BYTES || this.#batch.length >= CHUNK_ITEMS) this.#flush()
    else if (!this.#flushScheduled) {
      this.#flushScheduled = true
      setImmediate(() => {
        this.#flushScheduled = false
        this.#flush()
      })
    }
  }

  #flush(): void {
    if (this.#batch.length === 0) return
    const items = this.#batch
    this.#batch = []
    this.#batchBytes = 0
    const transfer: ArrayBuffer[] = []
    const packed = items.map((item) => pack(item, this.#owned, transfer))
    this.#port.postMessage({ type: 'chunk', id: this.#id, items: packed } satisfies Message, transfer)
  }
}

/**
 * Prepares an item for sending to the other thread. Given a view, `postMessage` would copy the whole underlying buffer
 * twice. The bytes are therefore copied into a new buffer, which is transferred.
 *
 * If the underlying buffer contains nothing but this item, it is transferred without a copy. That is only done if the
 * sender owns the buffer, because a transferred buffer becomes unusable in this thread.
 */
function pack(item: unknown, owned: boolean, transfer: ArrayBuffer[]): unknown {
  const bytes = item instanceof Uint8Array ? item : (item as { bytes?: unknown } | null)?.bytes
  if (!(bytes instanceof Uint8Array)) return item
  const whole = bytes.byteLength === bytes.buffer.byteLength && bytes.buffer instanceof ArrayBuffer
  const mayMove = owned ? whole || isOnlyUse(bytes) : whole && (item as Partial<IpfsBlock>).isTransferable === true
  const packed = mayMove ? bytes : new Uint8Array(bytes)
  transfer.push(packed.buffer as ArrayBuffer)
  return item instanceof Uint8Array ? packed : { ...(item as object), bytes: packed }
}

/** Receives a stream. As items are consumed, it sends `credit` messages that allow the sender to continue. */
class StreamReceiver implements AsyncIterableIterator<unknown> {
  readonly #port: Port
  readonly #id: number
  #items: unknown[] = []
  #owedBytes = 0
  #ended = false
  #error: unknown
  readonly #wakeup = new Wakeup()

  constructor(port: Port, id: number) {
    this.#port = port
    this.#id = id
  }

  push(items: readonly unknown[]): void {
    if (this.#ended) return
    this.#items.push(...items)
    this.#wakeup.wake()
  }

  end(error?: unknown): void {
    if (this.#ended) return
    this.#ended = true
    this.#error = error
    // Items received before a normal end are still returned. After an error they are dropped.
    if (error !== undefined) this.#items = []
    this.#wakeup.wake()
  }

  async next(): Promise<IteratorResult<unknown>> {
    while (this.#items.length === 0 && !this.#ended) await this.#wakeup.wait()
    if (this.#error !== undefined) throw this.#error
    if (this.#items.length === 0) return { done: true, value: undefined }
    const item = this.#items.shift()
    this.#owedBytes += sizeOf(item)
    if (this.#owedBytes >= CREDIT_BYTES) {
      this.#port.postMessage({ type: 'credit', id: this.#id, bytes: this.#owedBytes } satisfies Message)
      this.#owedBytes = 0
    }
    return { done: false, value: item }
  }

  return(): Promise<IteratorResult<unknown>> {
    this.end()
    this.#items = []
    return Promise.resolve({ done: true, value: undefined })
  }

  [Symbol.asyncIterator](): this {
    return this
  }
}

/** The context that the handler of a call gets. */
export interface ServedCall<Upload = unknown, Progress = unknown> {
  readonly id: number
  readonly signal: AbortSignal
  readonly progress: (value: Progress) => void
  /** The stream that the caller sends, if any. */
  readonly upload: AsyncIterable<Upload>
}

/** These types extract the arguments, the result and the stream items from the type of a row in `calls.ts`. */
export type ArgumentsOf<F> = F extends (call: never, ...args: infer Arguments) => unknown ? Readonly<Arguments> : never
export type ResultOf<F> = F extends (...args: never[]) => Promise<infer Result> ? Result : never
export type ItemOf<F> = F extends (...args: never[]) => AsyncIterable<infer Item> ? Item : never

type ServedBy<F> = F extends (call: infer Call extends AnyCall, ...args: never[]) => unknown ? Call : never

type AnyCall = ServedCall<unknown, never>

interface CallOptions<Call extends AnyCall = AnyCall> {
  readonly signal?: AbortSignal | undefined
  readonly onProgress?: Call['progress'] | undefined
  /** A stream that is sent with the call. */
  readonly upload?: Call['upload'] | undefined
}

export type OptionsOf<F> = CallOptions<ServedBy<F>>

interface PendingCall {
  readonly resolve: (value: unknown) => void
  readonly reject: (error: unknown) => void
  readonly signal: AbortSignal | undefined
  readonly onProgress?: ((value: never) => void) | undefined
  readonly receiver?: StreamReceiver
  sender?: StreamSender
  onAbort?: () => void
}

/** Sends calls to the other thread. */
export class Caller<Table> {
  readonly #port: Port
  readonly #pending = new Map<number, PendingCall>()
  #uploads = 0
  #lastId: number

  constructor(port: Port, thread: 'main' | 'worker' = 'main') {
    this.#port = port
    this.#lastId = thread === 'main' ? -1 : 0
  }

  /**
   * Makes a call with a single result. The ID of the call identifies resources that the call leaves in the worker, such
   * as an upload.
   */
  call<Name extends keyof Table & string>(
    method: Name,
    args: ArgumentsOf<Table[Name]>,
    options: OptionsOf<Table[Name]> = {}
  ): { id: number; result: Promise<ResultOf<Table[Name]>> } {
    const id = this.#newId()
    return { id, result: this.#call(id, method, args, options) as Promise<ResultOf<Table[Name]>> }
  }

  async #call(id: number, method: string, args: readonly unknown[], options: CallOptions): Promise<unknown> {
    const { signal, onProgress, upload } = options
    const { promise, resolve, reject } = Promise.withResolvers()
    const call: PendingCall = { resolve, reject, signal, onProgress }
    this.#begin(id, method, args, call)
    if (upload === undefined) return await promise
    const uploadEnd = new AbortController()
    this.#uploads++
    call.sender = new StreamSender(this.#port, id, false, () => windowBytes(this.#uploads))
    call.sender.send(upload, uploadEnd.signal).then(
      () => this.#port.postMessage({ type: 'end', id } satisfies Message),
      // The upload stream failed. Abort the call in the other thread, and reject with the stream's error.
      (error) => this.#abort(id, error)
    )
    try {
      return await promise
    } finally {
      this.#uploads--
      uploadEnd.abort()
    }
  }

  /** Makes a call that returns a stream. Stopping the iteration also stops the call in the other thread. */
  async *stream<Name extends keyof Table & string>(
    method: Name,
    args: ArgumentsOf<Table[Name]>,
    { signal }: AbortOptions = {}
  ): AsyncGenerator<ItemOf<Table[Name]>> {
    const id = this.#newId()
    const receiver = new StreamReceiver(this.#port, id)
    this.#begin(id, method, args, {
      resolve: () => receiver.end(),
      reject: (error) => receiver.end(error),
      signal,
      receiver
    })
    try {
      yield* receiver as AsyncIterable<ItemOf<Table[Name]>>
    } finally {
      this.#abort(id, CALL_ENDED)
    }
  }

  #newId(): number {
    this.#lastId += 2
    return this.#lastId
  }

  #begin(id: number, method: string, args: readonly unknown[], call: PendingCall): void {
    call.signal?.throwIfAborted()
    this.#port.postMessage({ type: 'call', id, method, args } satisfies Message)
    this.#pending.set(id, call)
    call.onAbort = () => this.#abort(id, call.signal?.reason)
    call.signal?.addEventListener('abort', call.onAbort)
  }

  /** Removes a call from the pending calls, and returns it to be settled. Undefined if it has already ended. */
  #end(id: number): PendingCall | undefined {
    const call = this.#pending.get(id)
    this.#pending.delete(id)
    call?.signal?.removeEventListener('abort', call.onAbort!)
    return call
  }

  /** Stops a call in the other thread and rejects it, unless it has already ended. */
  #abort(id: number, error: unknown): void {
    if (this.#pending.has(id)) this.#port.postMessage({ type: 'abort', id } satisfies Message)
    this.#end(id)?.reject(error)
  }

  /** Makes a call without waiting for a result. */
  tell<Name extends keyof Table & string>(method: Name, args: ArgumentsOf<Table[Name]>): void {
    this.#port.postMessage({ type: 'call', id: 0, method, args } satisfies Message)
  }

  receive(message: Message): void {
    const call = this.#pending.get(message.id)
    if (call === undefined) return
    switch (message.type) {
      case 'result':
        this.#end(message.id)?.resolve(message.value)
        return
      case 'error':
        this.#end(message.id)?.reject(fromWireError(message.error))
        return
      case 'progress':
        call.onProgress?.(message.value as never)
        return
      case 'chunk':
        call.receiver?.push(message.items)
        return
      case 'credit':
        call.sender?.credit(message.bytes)
        return
      default:
        return
    }
  }

  /** Fails all pending calls. */
  failAll(error: Error): void {
    for (const id of this.#pending.keys()) this.#end(id)?.reject(error)
  }
}

/** Implements one call. It returns a promise or a stream. */
export type Handler = (args: readonly unknown[], call: ServedCall) => Promise<unknown> | AsyncIterable<unknown>

/** Receives calls and runs their handlers. */
export class Answerer {
  readonly #port: Port
  readonly #handlers: Readonly<Record<string, Handler>>
  readonly #onFailure: (error: unknown) => void
  readonly #running = new Map<number, { controller: AbortController; upload: StreamReceiver; sender: StreamSender }>()

  /** @param onFailure - called with the error of each call that fails */
  constructor(port: Port, handlers: Readonly<Record<string, Handler>>, onFailure: (error: unknown) => void = () => {}) {
    this.#port = port
    this.#handlers = handlers
    this.#onFailure = onFailure
  }

  receive(message: Message): void {
    if (message.type === 'call') {
      void this.#serve(message.id, message.method, message.args)
      return
    }
    const call = this.#running.get(message.id)
    if (call === undefined) return
    switch (message.type) {
      case 'abort':
        call.controller.abort()
        call.upload.end(call.controller.signal.reason)
        return
      case 'chunk':
        call.upload.push(message.items)
        return
      case 'end':
        call.upload.end()
        return
      case 'credit':
        call.sender.credit(message.bytes)
        return
      default:
        return
    }
  }

  /** Aborts all running calls. */
  abortAll(): void {
    for (const id of this.#running.keys()) this.receive({ type: 'abort', id })
  }

  async #serve(id: number, method: string, args: readonly unknown[]): Promise<void> {
    const controller = new AbortController()
    const upload = new StreamReceiver(this.#port, id)
    const sender = new StreamSender(this.#port, id, true, () => windowBytes(this.#running.size))
    if (id !== 0) this.#running.set(id, { controller, upload, sender })
    try {
      const handler = this.#handlers[method]
      if (handler === undefined) throw new Error(`no method ${method}`)
      const progress = (value: unknown) => this.#port.postMessage({ type: 'progress', id, value } satisfies Message)
      const answer = handler(args, { id, signal: controller.signal, progress, upload })
      let value: unknown
      if (Symbol.asyncIterator in answer) await sender.send(answer, controller.signal)
      else value = await answer
      const transfer: ArrayBuffer[] = []
      this.#port.postMessage({ type: 'result', id, value: pack(value, true, transfer) } satisfies Message, transfer)
    } catch (error) {
      this.#onFailure(error)
      this.#port.postMessage({ type: 'error', id, error: toWireError(error) } satisfies Message)
    } finally {
      this.#running.delete(id)
      upload.end(CALL_ENDED)
    }
  }
}
