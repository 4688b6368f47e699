/**
 * Encodes the headers of a TAR file. `tar.ts` loads this module when the first TAR file is requested. It uses named
 * imports, so that the bundler can leave out most of the TAR library.
 */

import { bytesOfName } from '@quorate/base/byte-names'
import { Header, Pax } from 'tar/core/raw'

/**
 * The latest time that fits in the 11 octal digits of a TAR header. Later times, and those before 1970, need an
 * extended header.
 */
const MAX_MTIME_SECONDS = 8 ** 11 - 1

/** Adds the time as text, because UnixFS allows times that a `Date` cannot represent. */
class TimedPax extends Pax {
  mtimeSeconds = 0

  override encodeBody(): string {
    const record = ` mtime=${BigInt(this.mtimeSeconds)}\n`
    // A record begins with its own length, which has two digits here.
    return `${super.encodeBody()}${record.length + 2}${record}`
  }
}

interface TarEntry {
  readonly path: string
  readonly type: 'File' | 'Directory' | 'SymbolicLink'
  readonly size?: number
  /** The target of a symbolic link. */
  readonly target?: string
  readonly mode?: number | undefined
  readonly mtimeSeconds: number
}

/**
 * Yields the header for one entry. It is preceded by an extended (pax) header if a value does not fit in the ordinary
 * one.
 */
export function* tarHeader({
  path,
  type,
  size = 0,
  target,
  mode = 0o644,
  mtimeSeconds
}: TarEntry): Generator<Uint8Array> {
  // The library can write only UTF-8 names. A name with other bytes is written in a GNU long-name header, which
  // overrides the name in the header that follows.
  const hasBytes = !path.isWellFormed() || target?.isWellFormed() === false
  if (hasBytes) yield* longName('NextFileHasLongPath', path)
  if (hasBytes && target !== undefined) yield* longName('NextFileHasLongLinkpath', target)
  const named = (name: string): string => (hasBytes ? name.slice(-90).replace(/[^\w-]/g, '_') : name)
  const extensible = { path: named(path), size, ...(target === undefined ? {} : { linkpath: named(target) }) }
  // If the real names are in GNU long-name headers, `extensible` has only placeholder names. Leave those out of the pax
  // header, because some programs would prefer them to the real names.
  const extended = hasBytes ? { size } : extensible
  const mtime = new Date(Math.min(Math.max(0, mtimeSeconds), MAX_MTIME_SECONDS) * 1000)
  const block = new Uint8Array(512)
  // The mask removes setuid, setgid and the sticky bit.
  const needsPax = new Header({ ...extensible, type, mode: mode & 0o777, uid: 0, gid: 0, mtime }).encode(block)
  if (mtimeSeconds < 0 || mtimeSeconds > MAX_MTIME_SECONDS)
    yield Object.assign(new TimedPax(extended), { mtimeSeconds }).encode()
  else if (needsPax) yield new Pax(extended).encode()
  yield block
}

function* longName(type: 'NextFileHasLongPath' | 'NextFileHasLongLinkpath', name: string): Generator<Uint8Array> {
  const bytes = bytesOfName(name)
  const size = bytes.length + 1
  const blocks = new Uint8Array(512 + Math.ceil(size / 512) * 512)
  new Header({ path: '././@LongLink', type, size, mode: 0o644, uid: 0, gid: 0, mtime: new Date(0) }).encode(blocks)
  blocks.set(bytes, 512)
  yield blocks
}
