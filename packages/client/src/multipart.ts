/**
 * The body of `/add`: `multipart/form-data` in which a part's file name is its path inside the upload. It is created as a stream, so that an
 * upload of any size needs the memory of one chunk. Called by the client's `add`.
 *
 * @see https://docs.ipfs.tech/reference/kubo/rpc/#api-v0-add
 */

import type { BodyPart } from './transport.ts'

export type AddContent = Uint8Array | string | Blob | AsyncIterable<Uint8Array>

/** One thing to add. The entries of one directory must follow each other; missing directories are created from the path. */
export interface AddSource {
  /** The path in the upload, with `/` as separator and without a leading `/`. A lone surrogate from U+DC80 to U+DCFF stands for its low byte. */
  readonly path: string
  /** @default 'file' */
  readonly type?: 'file' | 'directory' | 'symlink'
  /** The bytes of a file, or the target of a symlink. A directory has no content. An iterable is read once, when it is sent. */
  readonly content?: AddContent
  /** The mode as `stat` returns it. It is stored with `preserveMode`. */
  readonly mode?: number
  /** Seconds since 1970, and their fraction. They are stored with `preserveMtime`. */
  readonly mtime?: number
  readonly mtimeNsecs?: number
}

/** The mode and the time follow the name of the form field, as Kubo reads them. */
function fieldName({ mode, mtime, mtimeNsecs = 0 }: AddSource): string {
  if (mode === undefined && mtime === undefined) return 'file'
  // Go keeps setuid, setgid and the sticky bit in the bits 23, 22 and 20.
  const inGo = mode === undefined ? 0 : (mode & 0o777) | ((mode & 0o6000) << 12) | ((mode & 0o1000) << 11)
  // An empty `mtime` stands for none. Without it, the time would be 0.
  return `file?mode=0${inGo.toString(8)}&mtime=${mtime === undefined ? '' : Math.floor(mtime)}&mtime-nsecs=${Math.floor(mtimeNsecs)}`
}

const contentTypes = {
  file: 'application/octet-stream',
  directory: 'application/x-directory',
  symlink: 'application/symlink'
} as const

/** Small files are sent together until they have this size, because each piece costs a write here and a read at the peer. */
const GATHERED_BYTES = 256 * 1024

const encoder = new TextEncoder()
const lineBreak = encoder.encode('\r\n')

/** @throws {TypeError} for a lone surrogate that stands for no byte */
function escapePath(path: string): string {
  if (path.isWellFormed()) return encodeURIComponent(path)
  return Array.from(path, (character) => {
    if (character.isWellFormed()) return encodeURIComponent(character)
    if (character >= '\udc80' && character <= '\udcff') return `%${(character.charCodeAt(0) & 0xff).toString(16)}`
    throw new TypeError(`the path ${JSON.stringify(path)} has half of a surrogate pair`)
  }).join('')
}

/** Long and random enough not to occur in any content. */
export function createBoundary(): string {
  const bytes = crypto.getRandomValues(new Uint8Array(24))
  return `quorate${Array.from(bytes, (byte) => byte.toString(16).padStart(2, '0')).join('')}`
}

/**
 * @param boundary - of {@link createBoundary}
 * @param onContent - called with the number of bytes of content after each piece that was taken
 * @throws whatever the sources throw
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
  // The next of these sources may take any time, so nothing waits for it.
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
