/**
 * Reads the body of an `/add` request: a multipart form with files, directories and symbolic links, as
 * `ipfs-cluster-ctl` and Kubo's clients send it. The parts are streamed one after another, so a large file is never in
 * memory as a whole.
 *
 * The request stream is paused while too much data waits for the parser. It is never destroyed, because the response
 * uses the same socket.
 */

import type { IncomingMessage } from 'node:http'
import { posix } from 'node:path'
import { errorMessage, noteShortLived } from '@quorate/base'
import { bytesOfName, nameOfBytes, unescapeName } from '@quorate/base/byte-names'
import { BadRequestError } from '@quorate/client/api'
import type { AddEntry, FileStat } from '@quorate/ipfs'
import { orBadRequest } from '@quorate/rules'
import { confirmAdmitted, senderOf } from '../authenticate.ts'
import { linkShare, type RequestShare } from '../request-budget.ts'
import { MultipartParser, type PartHead } from './multipart-parser.ts'

/** Maximum length of the path of an uploaded file or directory. */
const MAX_PATH_BYTES = 4096
/** The request is paused while this many bytes, or this many chunks, wait for the parser. */
const BUFFER_BYTES = 128 * 1024
const BUFFER_CHUNKS = 256
/**
 * An upload up to this size does not have to reserve memory. It fits in the fixed amount that `request-budget.ts`
 * charges for every request of an owner.
 */
const SMALL_BYTES = 256 * 1024
/** An upload is considered fast, and must reserve more memory, if more than this arrives within one second. */
const FAST_BYTES = 2 * 1024 * 1024
/**
 * Estimated memory that the importer keeps for each file and each directory until the upload ends, not counting the
 * name.
 */
const ENTRY_BYTES = { file: 280, directory: 480 } as const
/** Kubo reports this mode for every symbolic link. */
const SYMLINK_MODE = 0o1_000_000_777
const INTEGER = /^[+-]?\d{1,15}$/
/** The error thrown when the content of an entry is read after the iteration over the upload has ended. */
const CLOSED = new Error('the upload is closed')

/** Whether a request has the content type that `readUpload` requires. */
export const isMultipart = (request: IncomingMessage): boolean =>
  /^multipart\/form-data\s*;/i.test(request.headers['content-type'] ?? '')

/**
 * Decodes the file name of a part into a normalized relative path. Callers escape the name like a URL query value, and
 * may append options after a `?`.
 */
function entryPath(filename: string): string {
  const options = filename.search(/\?(mode|mtime|mtime-nsecs)=/)
  const name = options === -1 ? filename : filename.slice(0, options)
  let decoded: string
  try {
    decoded = decodeURIComponent(name.replaceAll('+', ' '))
  } catch {
    // As in Kubo, a name that contains an incomplete percent escape is taken literally.
    decoded = /%(?![\da-f]{2})/i.test(name) ? name : unescapeName(name.replaceAll('+', ' '))
    // Copy the name. A substring would keep all headers of the part in memory until the upload ends.
    decoded = nameOfBytes(bytesOfName(decoded))
  }
  if (Buffer.byteLength(decoded) > MAX_PATH_BYTES || decoded.includes('\0')) {
    throw new BadRequestError(`the name of an uploaded file is not a path: ${JSON.stringify(decoded.slice(0, 80))}`)
  }
  if (!/(?:^|\/)\.{0,2}(?:\/|$)/.test(decoded)) return decoded
  return posix.normalize(`/${decoded}`).slice(1).replace(/\/$/, '')
}

/**
 * Parses the file mode and modification time of a part. As in Kubo, an invalid value is ignored, and a missing `mtime`
 * means time 0.
 */
function entryStat(query: string): FileStat {
  const values = new URLSearchParams(query)
  const [mode, seconds, fraction] = [
    values.get('mode') ?? '',
    values.get('mtime') ?? '0',
    values.get('mtime-nsecs') ?? ''
  ]
  const stat = { mode: /^0*[0-3]?[0-7]{1,10}$/.test(mode) ? Number.parseInt(mode, 8) : 0 }
  if (!INTEGER.test(seconds)) return stat
  const nsecs = INTEGER.test(fraction) ? Number(fraction) : 0
  const carry = Math.floor(nsecs / 1e9)
  return { ...stat, mtime: Number(seconds) + carry, mtimeNsecs: nsecs - carry * 1e9 }
}

function entryType(contentType: string): AddEntry['type'] {
  if (contentType === 'application/x-directory' || contentType === 'multipart/form-data') return 'directory'
  return contentType === 'application/symlink' ? 'symlink' : 'file'
}

/**
 * Yields the entries of the upload in the order in which they were sent. If the consumer does not read all content of
 * an entry, the rest is skipped. A consumer that stops the iteration early must call `request.resume()`, to discard the
 * rest of the body.
 *
 * @param signal - aborts the iteration and any read of an entry's content
 * @throws {BadRequestError} immediately if the content type has no boundary, or during the iteration if the body is
 *   incomplete or is not a multipart form
 */
export function readUpload(request: IncomingMessage, signal: AbortSignal): AsyncGenerator<AddEntry> {
  const share = linkShare(request, signal)
  const upload = new Upload(request, createParser(request), signal, pacerOf(share, signal))
  let previous: readonly string[] = []
  /**
   * Charges the request's memory budget for an entry and for its new parent directories. A directory counts as new if
   * it was not on the path of the previous entry.
   */
  const hold = ({ path, type }: AddEntry): Promise<unknown> | undefined => {
    const names = path.split('/')
    let bytes = 0
    for (const [at, name] of names.entries()) {
      const isLast = at === names.length - 1
      if (bytes > 0 || isLast || name !== previous[at])
        bytes += ENTRY_BYTES[isLast && type !== 'directory' ? 'file' : 'directory']
    }
    previous = names
    // Charge for the whole path, and not only for the file name. The name is a substring of the path, so V8 keeps the
    // whole path in memory with it.
    return share?.hold(bytes + 2 * path.length, signal)
  }
  return entriesOf(upload, hold, () => confirmAdmitted(senderOf(request), signal))
}

/**
 * Creates the function that throttles an upload. Call that function with the length of each chunk. It returns a promise
 * if the upload must wait, which happens in two cases:
 *
 * - The upload has turned out to be large or fast, and the extra memory that it must reserve is not available yet.
 * - The peer is overloaded.
 */
export function pacerOf(
  share: RequestShare | undefined,
  signal: AbortSignal
): (bytes: number) => Promise<unknown> | undefined {
  let [bytes, secondBeganMs, bytesBefore] = [0, performance.now(), 0]
  return (more) => {
    bytes += more
    if (share === undefined || bytes <= SMALL_BYTES) return undefined
    if (performance.now() - secondBeganMs > 1000) [secondBeganMs, bytesBefore] = [performance.now(), bytes - more]
    return (
      share.reserve('upload', signal) ??
      (bytes - bytesBefore > FAST_BYTES ? share.reserve('fastUpload', signal) : undefined) ??
      share.giveWay(signal)
    )
  }
}

function createParser(request: IncomingMessage): MultipartParser {
  return orBadRequest("request Content-Type isn't multipart/form-data", () => {
    const contentType = request.headers['content-type'] ?? ''
    if (!isMultipart(request)) throw new Error(`it is ${JSON.stringify(contentType.slice(0, 80))}`)
    return new MultipartParser(contentType)
  })
}

/** @param confirm - awaited after the last entry. If it rejects, the upload fails before it is pinned */
async function* entriesOf(
  upload: Upload,
  hold: (entry: AddEntry) => Promise<unknown> | undefined,
  confirm: () => Promise<void>
): AsyncGenerator<AddEntry> {
  upload.open()
  try {
    while (!upload.isComplete) {
      const entry = upload.nextEntry()
      const waiting = entry === undefined ? upload.read() : hold(entry)
      if (waiting !== undefined) await waiting
      if (entry !== undefined) yield entry
    }
    await confirm()
  } finally {
    upload.close()
  }
}

/** Buffers the chunks of the request body and passes them to the parser on demand. */
class Upload {
  readonly #request: IncomingMessage
  readonly #parser: MultipartParser
  readonly #signal: AbortSignal
  readonly #pace: ReturnType<typeof pacerOf>
  readonly #chunks: Buffer[] = []
  #chunkBytes = 0
  #hasEnded = false
  /** Identifies the current part, so that a late read of an earlier part's content can be detected. */
  #part = 0
  /** Why reading has stopped. Once this is set, no more data is read. */
  #failure: { readonly error: unknown } | undefined
  #waiting: PromiseWithResolvers<void> | undefined

  constructor(
    request: IncomingMessage,
    parser: MultipartParser,
    signal: AbortSignal,
    pace: ReturnType<typeof pacerOf>
  ) {
    this.#request = request
    this.#pace = pace
    this.#parser = parser
    this.#signal = signal
  }

  open(): void {
    const request = this.#request
    request.on('data', this.#onData)
    request.on('end', this.#onEnd)
    request.on('error', this.#fail)
    // This listener is never removed. Without it, an error after the end of the upload would be an uncaught exception.
    request.on('error', () => undefined)
    request.on('close', this.#onClose)
    this.#signal.addEventListener('abort', this.#onAbort)
    if (this.#signal.aborted) this.#onAbort()
    else if (request.readableEnded) this.#onEnd()
    else if (request.destroyed) this.#onClose()
  }

  get isComplete(): boolean {
    return this.#parser.isComplete && this.#hasEnded && this.#failure === undefined
  }

  /**
   * Returns the next entry, or undefined if its headers have not arrived yet. As in Kubo, a part of the form counts as
   * an entry even if it has no file name. `curl -F file=text` sends such a part.
   */
  nextEntry(): AddEntry | undefined {
    const part = ++this.#part
    let head: PartHead | undefined
    try {
      if (this.#failure === undefined) head = this.#parser.head()
    } catch (error) {
      this.#fail(error)
    }
    if (head === undefined) return undefined
    const first = this.#parser.content()
    const [path, type] = [entryPath(head.filename), entryType(head.mediaType)]
    const unread = first.length > 0 ? [first] : []
    const content = { [Symbol.asyncIterator]: () => this.#contentOf(part, unread.splice(0)) }
    const sent = head.query === undefined ? undefined : entryStat(head.query)
    const stat = type === 'symlink' ? { ...sent, mode: SYMLINK_MODE } : sent
    return this.#parser.isInPart ? { path, type, content, stat } : { path, type, content, stat, bytes: first }
  }

  /** Waits for the next chunk and passes it to the parser. After the last part, it waits for the end of the request. */
  async read(): Promise<void> {
    while (this.#failure === undefined && this.#chunks.length === 0 && !this.#hasEnded) {
      this.#request.resume()
      this.#waiting ??= Promise.withResolvers()
      await this.#waiting.promise
    }
    const chunk = this.#chunks.shift()
    if (chunk !== undefined) {
      this.#chunkBytes -= chunk.length
      this.#parser.push(chunk)
      const waiting = this.#pace(chunk.length)
      if (waiting !== undefined) await waiting
    } else if (!this.#parser.isComplete) this.#fail(new Error('Unexpected end of multipart data'))
    if (this.#failure !== undefined) throw this.#failure.error
  }

  /** Stops reading the request. */
  close(): void {
    this.#stop(CLOSED)
  }

  async *#contentOf(part: number, unread: readonly Buffer[]): AsyncGenerator<Uint8Array> {
    for (const piece of unread) yield piece
    while (part === this.#part && this.#parser.isInPart) {
      await this.read()
      if (part !== this.#part) break
      const piece = this.#parser.content()
      if (piece.length > 0) yield piece
    }
    if (part !== this.#part) throw new Error('the content of an entry must be read before the next entry')
  }

  readonly #onData = (chunk: Buffer): void => {
    noteShortLived(chunk.length)
    this.#chunks.push(chunk)
    this.#chunkBytes += chunk.length
    if (this.#chunkBytes >= BUFFER_BYTES || this.#chunks.length >= BUFFER_CHUNKS) this.#request.pause()
    this.#wake()
  }

  readonly #onEnd = (): void => {
    this.#hasEnded = true
    this.#wake()
  }

  readonly #onClose = (): void => {
    if (!this.#request.readableEnded) this.#fail(new Error('the connection was closed'))
  }

  readonly #onAbort = (): void => this.#stop(this.#signal.reason)

  readonly #fail = (error: unknown): void =>
    this.#stop(new BadRequestError(`the upload could not be read: ${errorMessage(error)}`, { cause: error }))

  #stop(error: unknown): void {
    if (this.#failure !== undefined) return
    this.#failure = { error: error }
    const request = this.#request
    request.off('data', this.#onData)
    request.off('end', this.#onEnd)
    request.off('error', this.#fail)
    request.off('close', this.#onClose)
    this.#signal.removeEventListener('abort', this.#onAbort)
    this.#wake()
  }

  #wake(): void {
    this.#waiting?.resolve()
    this.#waiting = undefined
  }
}
