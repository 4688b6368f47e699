/**
 * Encodes the request body of `/add` as `multipart/form-data`. The file name of each part is its path within the
 * upload. The body is streamed, so an upload of any size needs only enough memory for one chunk.
 *
 * @see https://docs.ipfs.tech/reference/kubo/rpc/#api-v0-add
 */

import type { BodyPart } from './transport.ts'

export type AddContent = Uint8Array | string | Blob | AsyncIterable<Uint8Array>

/**
 * A file, directory or symlink to upload. All entries of one directory must be consecutive. Parent directories without
 * an entry are created from the path.
 */
export interface AddSource {
  /**
   * The path within the upload, with `/` as the separator and no leading `/`. For names that are not valid UTF-8, the
   * lone surrogates U+DC80 to U+DCFF represent the bytes 0x80 to 0xFF.
   */
  readonly path: string
  /** @default 'file' */
  readonly type?: 'file' | 'directory' | 'symlink'
  /**
   * The bytes of a file, or the target of a symlink. A directory has no content. An iterable is read once, when it is
   * sent.
   */
  readonly content?: AddContent
  /** The file mode, as `stat` returns it. It is stored only if the option `preserveMode` is set. */
  readonly mode?: number
  /**
   * The modification time in seconds since the Unix epoch, with the nanoseconds in `mtimeNsecs`. It is stored only if
   * the option `preserveMtime` is set.
   */
  readonly mtime?: number
  readonly mtimeNsecs?: number
}

/**
 * Returns the name of a part's form field. The mode and modification time are appended as a query string, which is
 * where Kubo expects them.
 */
function fieldName({ mode, mtime, mtimeNsecs = 0 }: AddSource): string {
  if (mode === undefined && mtime === undefined) return 'file'
  // Go's file mode stores setuid, setgid and the sticky bit in bits 23, 22 and 20.
  const inGo = mode === undefined ? 0 : (mode & 0o777) | ((mode & 0o6000) << 12) | ((mode & 0o1000) << 11)
  // An empty `mtime` means that there is no time. If the parameter were omitted, the time would be read as 0.
  return `file?mode=0${inGo.toString(8)}&mtime=${mtime === undefined ? '' : Math.floor(mtime)}&mtime-nsecs=${Math.floor(mtimeNsecs)}`
}

const contentTypes = {
  file: 'application/octet-stream',
  directory: 'application/x-directory',
  symlink: 'application/symlink'
} as const

/**
 * Small files are combined into chunks of about this size, because each chunk costs one write here and one read on the
 * peer.
 */
const GATHERED_BYTES = 256 * 1024

const encoder = new TextEncoder()
const lineBreak = encoder.encode('\r\n')

/**
 * Percent-encodes a path, including lone surrogates that represent raw bytes.
 *
 * @throws {TypeError} for a lone surrogate outside the range U+DC80 to U+DCFF
 */
function escapePath(path: string): string {
  if (path.isWellFormed()) return encodeURIComponent(path)
  return Array.from(path, (character) => {
    if (character.isWellFormed()) return encodeURIComponent(character)
    if (character >= '\udc80' && character <= '\udcff') return `%${(character.charCodeAt(0) & 0xff).toString(16)}`
    throw new TypeError(`the path ${JSON.stringify(path)} has half of a surrogate pair`)
  }).join('')
}

/** Creates a multipart boundary that is long and random enough not to occur in any content. */
export function createBoundary(): string {
  const bytes = crypto.getRandomValues(new Uint8Array(24))
  return `quorate${Array.from(bytes, (byte) => byte.toString(16).padStart(2, '0')).join('')}`
}

/**
 * Yields the multipart body for the given sources.
 *
 * @param boundary - a boundary from {@link createBoundary}
 * @param onContent - called after each chunk has been consumed, with the number of content bytes in that chunk
 * @throws any error that the sources throw
 */
export async function* encodeMultipart(
  sources: Iterable<AddSource> | AsyncIterable<AddSource>,
  boundary: string,
  onContent?: (bytes: number) => void
): AsyncGenerator<BodyPart> {
  let gathered: Uint8Array[] = []
  let [gatheredBytes, contentBytes] = [0, 0]
  const gather = (bytes: Uint8Array): void => {
    gathered.push(bytes)
    gatheredBytes += bytes.length
  }
  function* flush(): Generator<Uint8Array> {
    const joined = new Uint8Array(gatheredBytes)
    let at = 0
    for (const bytes of gathered) {
      joined.set(bytes, at)
      at += bytes.length
    }
    const sent = contentBytes
    gathered = []
    gatheredBytes = contentBytes = 0
    yield joined
    if (sent > 0) onContent?.(sent)
  }
  // An async iterable may take arbitrarily long to produce its next entry, so its entries are sent immediately instead
  // of being combined.
  const maxBytes = Symbol.asyncIterator in sources ? 0 : GATHERED_BYTES
  for await (const source of sources) {
    const { path, type = 'file', content } = source
    const fileName = escapePath(path)
    gather(
      encoder.encode(
        `--${boundary}\r\nContent-Disposition: form-data; name="${fieldName(source)}"; filename="${fileName}"\r\n` +
          `Content-Type: ${contentTypes[type]}\r\n\r\n`
      )
    )
    const body = type === 'directory' ? undefined : typeof content === 'string' ? encoder.encode(content) : content
    if (body instanceof Uint8Array && body.length <= GATHERED_BYTES) {
      gather(body)
      contentBytes += body.length
    } else if (body !== undefined) {
      yield* flush()
      for await (const piece of body instanceof Uint8Array || body instanceof Blob ? [body] : body) {
        yield piece
        onContent?.(piece instanceof Blob ? piece.size : piece.byteLength)
      }
    }
    gather(lineBreak)
    if (gatheredBytes > maxBytes) yield* flush()
  }
  gather(encoder.encode(`--${boundary}--\r\n`))
  yield* flush()
}
