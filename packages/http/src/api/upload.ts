/**
 * Reads the body of `/add`, a multipart form with files, directories and symbolic links. The parts are streamed one at a time and never completely in
 * memory. The format is that of `ipfs-cluster-ctl` and Kubo's clients.
 *
 * The request is paused while a few chunks wait for the parser. It is never destroyed, because the answer uses the same socket.
 */

import type { IncomingMessage } from 'node:http'
import { posix } from 'node:path'
import { errorMessage, noteShortLived } from '@quorate/base'
import { bytesOfName, nameOfBytes, unescapeName } from '@quorate/base/byte-names'
import { BadRequestError } from '@quorate/client/api'
import type { AddEntry, FileStat } from '@quorate/ipfs'
import { confirmAdmitted, senderOf } from '../authenticate.ts'
import { linkShare, type RequestShare } from '../request-budget.ts'
import { MultipartParser, type PartHead } from './multipart-parser.ts'

/** Limit of the path of a part. */
const MAX_PATH_BYTES = 4096
/** The request is paused while this many bytes, or this many chunks, wait for the parser. */
const BUFFER_BYTES = 128 * 1024
const BUFFER_CHUNKS = 256
/** An upload up to this size fits into the memory that the budget counts for every request. */
const SMALL_BYTES = 256 * 1024
/** An upload is fast if this much arrives within a second. */
const FAST_BYTES = 2 * 1024 * 1024
/** What the importer keeps of a file and of a directory until the upload ends, besides its name. */
const ENTRY_BYTES = { file: 280, directory: 480 } as const
/** Kubo reports this mode for every symbolic link. */
const SYMLINK_MODE = 0o1_000_000_777
const INTEGER = /^[+-]?\d{1,15}$/
/** What content throws that is read after the iteration has ended. */
const CLOSED = new Error('the upload is closed')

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
    decoded = /%(?![\da-f]{2})/i.test(name) ? name : unescapeName(name.replaceAll('+', ' '))
    // A copy, because a part of a string keeps all headers in memory until the upload ends.
    decoded = nameOfBytes(bytesOfName(decoded))
  }
  if (Buffer.byteLength(decoded) > MAX_PATH_BYTES || decoded.includes('\0')) {
    throw new BadRequestError(`the name of an uploaded file is not a path: ${JSON.stringify(decoded.slice(0, 80))}`)
  }
  if (!/(?:^|\/)\.{0,2}(?:\/|$)/.test(decoded)) return decoded
  return posix.normalize(`/${decoded}`).slice(1).replace(/\/$/, '')
}

/** As in Kubo, a value that cannot be read counts as absent, and a query without `mtime` stands for the time 0. */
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
 * Yields the entries of the upload in their order. If the content of an entry is not read to its end, the rest is skipped. If the caller stops early, it
 * must resume the request to discard the rest of the body.
 *
 * @param signal - aborts the iteration and the current content
 * @throws {BadRequestError} immediately if the content type has no boundary, or during the iteration if the body is not a multipart form or is
 * incomplete
 */
export function readUpload(request: IncomingMessage, signal: AbortSignal): AsyncGenerator<AddEntry> {
  const share = linkShare(request, signal)
  const upload = new Upload(request, createParser(request), signal, pacerOf(share, signal))
  let previous: readonly string[] = []
  /** Counts the directories that the last path did not have, and the entry itself. */
  const hold = ({ path, type }: AddEntry): Promise<unknown> | undefined => {
    const names = path.split('/')
    let bytes = 0
    for (const [at, name] of names.entries()) {
      const isLast = at === names.length - 1
      if (bytes > 0 || isLast || name !== previous[at])
        bytes += ENTRY_BYTES[isLast && type !== 'directory' ? 'file' : 'directory']
    }
    previous = names
    // A name is a part of the path, which it keeps in memory.
    return share?.hold(bytes + 2 * path.length, signal)
  }
  return entriesOf(upload, hold, () => confirmAdmitted(senderOf(request), signal))
}

/** Returns a function that gets the length of each piece of an upload, and waits for memory when the upload turns out to be large or fast. */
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
  try {
    const contentType = request.headers['content-type'] ?? ''
    if (!isMultipart(request)) throw new Error(`it is ${JSON.stringify(contentType.slice(0, 80))}`)
    return new MultipartParser(contentType)
  } catch (error) {
    throw new BadRequestError(`request Content-Type isn't multipart/form-data: ${errorMessage(error)}`, {
      cause: error
    })
  }
}

/** @param confirm - is awaited after the last entry, before the caller pins the upload */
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

/** Passes the chunks of the request to the parser when it needs them. */
class Upload {
  readonly #request: IncomingMessage
  readonly #parser: MultipartParser
  readonly #signal: AbortSignal
  readonly #pace: ReturnType<typeof pacerOf>
  readonly #chunks: Buffer[] = []
  #chunkBytes = 0
  #hasEnded = false
  /** The number of the current part. */
  #part = 0
  /** Nothing is read once it is set. */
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
    // This listener stays, because an error after the end of the upload would otherwise be uncaught.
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

  /** Returns undefined if the next part has not arrived. As in Kubo, every part is a file, also without a file name: `curl -F file=text` sends none. */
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

  /** Gives the parser the next chunk, or waits for the end of the request after the last part. */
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

  /** Stops reading, and removes all listeners from the request. */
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
