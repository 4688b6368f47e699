/**
 * Request and response classes for an HTTP/2 stream that behave like Node's classes for HTTP/1.1. Node's own HTTP/2
 * classes differ in two ways that matter here: they end an aborted response as if it were complete, and they do not
 * report that the caller of a `HEAD` request has disconnected.
 *
 * `http2.ts` loads this file when the first HTTP/2 connection arrives.
 */

import { type OutgoingHttpHeaders, validateHeaderValue } from 'node:http'
import type { IncomingHttpHeaders, ServerHttp2Stream } from 'node:http2'

const { Http2ServerRequest, Http2ServerResponse } = process.getBuiltinModule('node:http2')

/** Maximum number of frames in a request body. Each frame costs memory, however small it is. */
const MAX_BODY_FRAMES = 256
/**
 * Matches the headers that HTTP/2 forbids. They are filtered out, because Fastify or the configuration may set them.
 */
const CONNECTION_HEADER = /^(?:connection|keep-alive|proxy-connection|transfer-encoding|upgrade|te|http2-settings)$/i

export class StreamRequest extends Http2ServerRequest {
  bytesRead = 0

  /**
   * @param maxBodyBytes - the size limit of the body. Data is passed on until the limit is exceeded, so that the reader
   *   can tell that the body is too long. The rest is discarded
   */
  constructor(stream: ServerHttp2Stream, headers: IncomingHttpHeaders, rawHeaders: string[], maxBodyBytes: number) {
    super(stream, headers, {}, rawHeaders)
    headers.host = headers[':authority'] ?? headers.host
    let frames = 0
    stream.on('data', (chunk: Buffer) => {
      if (++frames > MAX_BODY_FRAMES) stream.destroy(new Error(`the body has more than ${MAX_BODY_FRAMES} frames`))
      // Copy the chunk, because it is a view that keeps the whole read buffer of the socket in memory.
      else if (this.bytesRead <= maxBodyBytes) this.push(new Uint8Array(chunk))
      this.bytesRead += chunk.length
    })
    stream.prependListener('close', () => this.destroy())
  }

  // Node's own getter becomes true only when the body has been read. This one is true as soon as the body has arrived.
  // @ts-expect-error Node's types declare a property, not a getter.
  override get complete(): boolean {
    return this.stream.readableEnded
  }

  override _read(): void {
    // There is nothing to do, because the `data` listener in the constructor pushes the body.
  }
}

/**
 * The response on an HTTP/2 stream. The listener's limits also use this object in place of the socket, so that they
 * measure and close only this stream instead of the whole connection.
 */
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

  /**
   * Number of bytes that were written but not sent. Unlike `writableLength`, it keeps its value when the stream is
   * reset.
   */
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

  // @ts-expect-error Node's types declare this property too, but its class lacks it.
  override get destroyed(): boolean {
    return this.stream.destroyed
  }

  /**
   * Suppresses the `finish` and `close` events of the base class. The listener in the constructor emits them instead.
   */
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

  /**
   * Aborts the response, always with an error. Otherwise Node would reset the stream with `NO_ERROR`, which some HTTP
   * clients take for the normal end of the body.
   */
  override destroy(error = new Error('the answer was aborted')): this {
    super.destroy(error)
    return this
  }
}
