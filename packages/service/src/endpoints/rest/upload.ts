/**
 * Reads the body of `/add`, a multipart form with files, directories and symbolic links. The parts are streamed one at a time and never completely in
 * memory. The format is that of `ipfs-cluster-ctl` and Kubo's clients.
 *
 * The parser, Busboy, emits an event for each part. It pauses the body only if the current part is read too slowly, so it would emit any number of small
 * parts at once. This file therefore pauses the request until all emitted parts are taken. It never destroys the request, because the answer uses the
 * same socket.
 */

import type { IncomingMessage } from 'node:http'
import { posix } from 'node:path'
import type { Readable } from 'node:stream'
import { Busboy, type BusboyInstance } from '@fastify/busboy'
import { asError, errorMessage } from '@quorate/base'
import { BadRequestError } from '@quorate/client/api'
import type { AddEntry } from '@quorate/ipfs'
import { acceptIpfsForms } from '@quorate/wire/library-patches'

/** Limit of the path of a part. */
const MAX_PATH_BYTES = 4096
/** With the default, 64 KiB, the request would be paused and resumed for each chunk. */
const BUFFER_BYTES = 256 * 1024

/** Whether a request has the content type that `readUpload` requires. */
export const isMultipart = (request: IncomingMessage): boolean =>
  /^multipart\/form-data\s*;/i.test(request.headers['content-type'] ?? '')

/** Decodes the file name of a part. Clients escape it like a query, and may append options after a `?`. */
function entryPath(filename: string): string {
  const options = filename.search(/\?(mode|mtime|mtime-nsecs)=/)
  const name = options === -1 ? filename : filename.slice(0, options)
  let decoded: string
  try {
    decoded = decodeURIComponent(name.replaceAll('+', ' '))
  } catch {
    // As in Kubo, a name with an incomplete escape counts as not escaped.
    decoded = /%(?![\da-f]{2})/i.test(name) ? name : decodeText(name.replaceAll('+', ' '))
  }
  if (Buffer.byteLength(decoded) > MAX_PATH_BYTES || decoded.includes('\0')) {
    throw new BadRequestError(`the name of an uploaded file is not a path: ${JSON.stringify(decoded.slice(0, 80))}`)
  }
  return posix.normalize(`/${decoded}`).slice(1).replace(/\/$/, '')
}

/** Names are text here, so bytes that are not UTF-8 stay escaped. */
function decodeText(name: string): string {
  return name.replace(/%[0-7][\da-f]|%[c-f][\da-f](?:%[89ab][\da-f])+/gi, (character) => {
    try {
      return decodeURIComponent(character)
    } catch {
      return character
    }
  })
}

function entryType(contentType: string): AddEntry['type'] {
  if (contentType === 'application/x-directory' || contentType === 'multipart/form-data') return 'directory'
  return contentType === 'application/symlink' ? 'symlink' : 'file'
}

/**
 * Yields the entries of the upload in their order. If the content of an entry is not read to its end, the rest is skipped. If the caller stops early, it
 * must resume the request to discard the rest of the body.
 *
 * @param signal - aborts the iteration and the current content
 * @throws {BadRequestError} immediately if the content type has no boundary, or during the iteration if the body is not a multipart form or is
 * incomplete
 */
export function readUpload(request: IncomingMessage, signal: AbortSignal): AsyncGenerator<AddEntry> {
  return entriesOf(new Upload(request, createParser(request), signal))
}

function createParser(request: IncomingMessage): BusboyInstance {
  try {
    const parser = new Busboy({
      headers: request.headers as { 'content-type': string },
      preservePath: true,
      highWaterMark: BUFFER_BYTES,
      fileHwm: BUFFER_BYTES,
      limits: { files: Number.POSITIVE_INFINITY, fileSize: Number.POSITIVE_INFINITY, headerPairs: 64 },
      // As in IPFS Cluster and Kubo, every part is a file, also without a file name: `curl -F file=text` sends none.
      isPartAFile: () => true
    })
    acceptIpfsForms(parser)
    return parser
  } catch (error) {
    throw new BadRequestError(`request Content-Type isn't multipart/form-data: ${errorMessage(error)}`, {
      cause: error
    })
  }
}

async function* entriesOf(upload: Upload): AsyncGenerator<AddEntry> {
  upload.open()
  try {
    for (let part = await upload.take(); part !== undefined; part = await upload.take()) {
      const { stream } = part
      yield {
        path: entryPath(part.filename),
        type: entryType(part.contentType),
        content: { [Symbol.asyncIterator]: () => upload.contentOf(stream) }
      }
      stream.resume()
    }
  } finally {
    upload.close()
  }
}

interface Part {
  readonly stream: Readable
  readonly filename: string
  readonly contentType: string
}

/** Passes the request through the parser, and pauses it while parts wait to be taken. */
class Upload {
  readonly #request: IncomingMessage
  readonly #parser: BusboyInstance
  readonly #signal: AbortSignal
  /** Parts that the parser has emitted and `take` has not returned yet. At most those of one or two chunks. */
  readonly #waiting: Part[] = []
  #current: Readable | undefined
  /** The result of the upload. Nothing is read once it is set. */
  #end: { readonly error?: unknown } | undefined
  #wake: (() => void) | undefined

  constructor(request: IncomingMessage, parser: BusboyInstance, signal: AbortSignal) {
    this.#request = request
    this.#parser = parser
    this.#signal = signal
  }

  open(): void {
    const request = this.#request
    const parser = this.#parser
    const signal = this.#signal
    // The types of the parser do not say that a part may have no file name.
    parser.on('file', (_field, stream, filename: string | undefined, _encoding, contentType) => {
      // An error of a part is also an error of the whole body, and is handled there.
      stream.on('error', () => undefined)
      this.#waiting.push({ stream: stream as unknown as Readable, filename: filename ?? '', contentType })
      this.#wake?.()
    })
    parser.on('drain', this.#settle)
    parser.on('finish', () => this.#finish({}))
    parser.on('error', (error) => this.#fail(error))
    request.on('data', this.#onData)
    request.on('end', this.#onEnd)
    request.on('error', this.#fail)
    // This listener stays, because an error after the end of the upload would otherwise be uncaught.
    request.on('error', () => undefined)
    request.on('close', this.#onClose)
    signal.addEventListener('abort', this.#onAbort)
    if (signal.aborted) this.#onAbort()
    else if (request.readableEnded) this.#onEnd()
    else if (request.destroyed) this.#onClose()
  }

  /** Waits for the next part. Returns undefined at the end of the body. */
  async take(): Promise<Part | undefined> {
    for (;;) {
      if (this.#end !== undefined && 'error' in this.#end) throw this.#end.error
      const part = this.#waiting.shift()
      if (part !== undefined) {
        this.#current = part.stream
        this.#settle()
        return part
      }
      if (this.#end !== undefined) return undefined
      await new Promise<void>((resolve) => {
        this.#wake = resolve
      })
    }
  }

  /** Yields the content of a part. If it breaks off, throws the error of the whole upload. */
  async *contentOf(stream: Readable): AsyncGenerator<Uint8Array> {
    try {
      // A part that is not read to its end must not be destroyed, because the parser would wait for it forever.
      yield* stream.iterator({ destroyOnReturn: false })
    } catch (error) {
      throw this.#end !== undefined && 'error' in this.#end ? this.#end.error : error
    }
  }

  /** Stops reading, and removes all listeners from the request. */
  close(): void {
    this.#finish({})
    this.#drop(undefined)
  }

  readonly #onData = (chunk: Buffer): void => {
    try {
      this.#parser.write(chunk)
      this.#settle()
    } catch (error) {
      this.#fail(error)
    }
  }

  readonly #onEnd = (): void => {
    this.#parser.end()
  }

  readonly #onClose = (): void => {
    if (!this.#request.readableEnded) this.#fail(new Error('the connection was closed'))
  }

  readonly #onAbort = (): void => {
    this.#finish({ error: this.#signal.reason })
    this.#drop(this.#signal.reason)
  }

  readonly #fail = (error: unknown): void => {
    const failure = new BadRequestError(`the upload could not be read: ${errorMessage(error)}`, { cause: error })
    this.#finish({ error: failure })
    this.#drop(failure)
  }

  /** Resumes the request if all emitted parts are taken and the parser has free buffer space. Otherwise pauses it. */
  readonly #settle = (): void => {
    if (this.#end !== undefined || this.#request.readableEnded) return
    if (this.#waiting.length > 0 || this.#parser.writableNeedDrain) this.#request.pause()
    else this.#request.resume()
  }

  #finish(end: { readonly error?: unknown }): void {
    if (this.#end !== undefined) return
    this.#end = end
    const request = this.#request
    request.off('data', this.#onData)
    request.off('end', this.#onEnd)
    request.off('error', this.#fail)
    request.off('close', this.#onClose)
    this.#signal.removeEventListener('abort', this.#onAbort)
    this.#wake?.()
  }

  /** Destroys the current part and all waiting ones. */
  #drop(reason: unknown): void {
    const error = reason === undefined ? undefined : asError(reason)
    this.#current?.destroy(error)
    for (const { stream } of this.#waiting.splice(0)) stream.destroy(error)
  }
}
