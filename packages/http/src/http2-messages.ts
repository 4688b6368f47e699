/**
 * A request and its answer on a stream of HTTP/2. Node's own classes differ from those of HTTP/1.1 in ways that matter here: they end an aborted answer
 * as if it were complete, and do not report that the client of a `HEAD` request has left. Loaded by `http2.ts` for the first connection that needs it.
 */

import { type OutgoingHttpHeaders, validateHeaderValue } from 'node:http'
import type { IncomingHttpHeaders, ServerHttp2Stream } from 'node:http2'

const { Http2ServerRequest, Http2ServerResponse } = process.getBuiltinModule('node:http2')

/** A body in more frames is refused, because each one costs memory, however small it is. */
const MAX_BODY_FRAMES = 256
/** HTTP/2 forbids these headers. Fastify or the configuration may set them. */
const CONNECTION_HEADER = /^(?:connection|keep-alive|proxy-connection|transfer-encoding|upgrade|te|http2-settings)$/i

export class StreamRequest extends Http2ServerRequest {
  bytesRead = 0

  /** @param maxBodyBytes - the rest of a longer body is discarded, after the reader has got enough to see that it is too long */
  constructor(stream: ServerHttp2Stream, headers: IncomingHttpHeaders, rawHeaders: string[], maxBodyBytes: number) {
    super(stream, headers, {}, rawHeaders)
    headers.host = headers[':authority'] ?? headers.host
    let frames = 0
    stream.on('data', (chunk: Buffer) => {
      if (++frames > MAX_BODY_FRAMES) stream.destroy(new Error(`the body has more than ${MAX_BODY_FRAMES} frames`))
      // The chunk would keep all bytes that were read with it in memory.
      else if (this.bytesRead <= maxBodyBytes) this.push(new Uint8Array(chunk))
      this.bytesRead += chunk.length
    })
    stream.prependListener('close', () => this.destroy())
  }

  // @ts-expect-error Node's types declare a property. Its getter is true only after the body has been read, and not when it has arrived.
  override get complete(): boolean {
    return this.stream.readableEnded
  }

  override _read(): void {
    // The constructor passes on the body.
  }
}

/** It also stands for the socket where the limits of a listener measure or close one, because these must affect only this stream. */
export class StreamResponse extends Http2ServerResponse<StreamRequest> {
  bytesWritten = 0
  #sentBytes = 0
  #hasClosed = false

  constructor(stream: ServerHttp2Stream) {
    super(stream)
    stream.prependListener('close', () => {
      if (this.writableEnded && this.unsentBytes === 0 && stream.rstCode === 0) super.emit('finish')
      this.#hasClosed = true
      super.emit('close')
    })
  }

  /** Unlike `writableLength`, it keeps its value when the stream is reset. */
  get unsentBytes(): number {
    return this.bytesWritten - this.#sentBytes
  }

  get bytesRead(): number {
    return this.req.bytesRead
  }

  // @ts-expect-error Node's types declare this property, but its class lacks it.
  override get closed(): boolean {
    return this.#hasClosed
  }

  // @ts-expect-error The same.
  override get destroyed(): boolean {
    return this.stream.destroyed
  }

  /** The constructor emits `finish` and `close`. */
  override emit(event: string | symbol, ...values: unknown[]): boolean {
    return event !== 'finish' && event !== 'close' && super.emit(event, ...values)
  }

  override setHeader(name: string, value: number | string | readonly string[]): void {
    validateHeaderValue(name, value as string)
    if (!CONNECTION_HEADER.test(name)) super.setHeader(name, value)
  }

  override writeHead(status: number, headers: unknown = {}): this {
    for (const [name, value] of Object.entries(headers as OutgoingHttpHeaders))
      if (value !== undefined) this.setHeader(name, value)
    return super.writeHead(status)
  }

  override write(chunk: string | Uint8Array, ...rest: unknown[]): boolean {
    if (this.req.method === 'HEAD') return true
    const bytes = Buffer.byteLength(chunk)
    this.bytesWritten += bytes
    return super.write(chunk, (error) => {
      if (!this.stream.destroyed) this.#sentBytes += bytes
      rest.find((value) => typeof value === 'function')?.(error)
    })
  }

  /** Without an error, Node would reset the stream with `NO_ERROR`, which some clients take for the end of the body. */
  override destroy(error = new Error('the answer was aborted')): this {
    super.destroy(error)
    return this
  }
}
