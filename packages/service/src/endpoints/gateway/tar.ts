/**
 * Writes a UnixFS file or directory as a TAR file. Called by the gateway (`?format=tar`) and the IPFS proxy (`get`).
 *
 * @see https://pubs.opengroup.org/onlinepubs/9699919799/utilities/pax.html
 */

import { BadRequestError } from '@quorate/client/api'
import type { ReadableBlocks } from '@quorate/ipfs/dag'
import { contentOf } from '@quorate/ipfs/dag'
import type { UnixFSEntry } from 'ipfs-unixfs-exporter'

const BLOCK_BYTES = 512
/** The largest number in the 11 octal digits of a header. */
const MAX_HEADER_SIZE = 8 ** 11 - 1
const MAX_NAME_BYTES = 100
/** Directory entries in memory. Only a directory that was made for an attack has more on one branch. */
const MAX_WAITING = 1_000_000
/** Limit of the names of the entries of one directory together. */
const MAX_NAME_CHARACTERS = 128_000_000

type EntryType = 'file' | 'link' | 'folder' | 'extended'
const TYPE_FLAGS: Readonly<Record<EntryType, string>> = { file: '0', link: '2', folder: '5', extended: 'x' }

interface Header {
  readonly name: string
  readonly type: EntryType
  readonly size?: number
  /** The target of a symbolic link. */
  readonly target?: string
  readonly mode?: number | undefined
  readonly mtimeSeconds?: number
}

/** @param name - the name of the root in the file */
export async function* tarFile(
  root: UnixFSEntry,
  name: string,
  blocks: ReadableBlocks,
  signal: AbortSignal
): AsyncGenerator<Uint8Array> {
  const { exporter } = await import('@quorate/ipfs/unixfs')
  const waiting: { path: string; load: () => Promise<UnixFSEntry> }[] = [{ path: name, load: async () => root }]
  for (let next = waiting.pop(); next !== undefined; next = waiting.pop()) {
    const entry = await next.load()
    const { path } = next
    const unixfs = 'unixfs' in entry ? entry.unixfs : undefined
    const common = { name: path, mode: unixfs?.mode, mtimeSeconds: Number(unixfs?.mtime?.secs ?? 0n) }
    if (entry.type === 'object') throw new BadRequestError(`${entry.cid} is neither a file nor a directory`)
    if (entry.type === 'directory') {
      yield* header({ ...common, name: path, type: 'folder', mode: unixfs?.mode ?? 0o755 })
      const children: typeof waiting = []
      let characters = 0
      for await (const { name: child, cid } of entry.entries({ signal })) {
        if (!isSafe(child))
          throw new BadRequestError(`a TAR file cannot have the name ${JSON.stringify(child.slice(0, 80))}`)
        children.push({ path: `${path}/${child}`, load: () => exporter(cid, blocks, { signal }) })
        if (waiting.length + children.length > MAX_WAITING)
          throw new BadRequestError(`${entry.cid} has more than ${MAX_WAITING} entries on one branch`)
        characters += child.length
        if (characters > MAX_NAME_CHARACTERS)
          throw new BadRequestError(`the names in ${entry.cid} have more than ${MAX_NAME_CHARACTERS} characters`)
      }
      for (const child of children.reverse()) waiting.push(child)
    } else if (unixfs?.type === 'symlink') {
      yield* header({ ...common, type: 'link', target: Buffer.from(unixfs.data ?? []).toString() })
    } else {
      const size = Number(entry.size)
      yield* header({ ...common, type: 'file', size })
      if (size > 0) yield* contentOf(entry, { signal })
      yield new Uint8Array(padding(size))
    }
  }
  yield new Uint8Array(2 * BLOCK_BYTES)
}

/**
 * Whether the name cannot let the file write outside of the folder into which it is unpacked. Windows also separates folders by a backslash. On other
 * systems it is a character like any other.
 */
function isSafe(name: string): boolean {
  return name !== '' && name !== '.' && !/[/\0]/.test(name) && !name.split('\\').includes('..')
}

const padding = (size: number): number => (BLOCK_BYTES - (size % BLOCK_BYTES)) % BLOCK_BYTES

/** One header, after an extended one if a value is too long for it. */
function* header(entry: Header): Generator<Uint8Array> {
  const { name, size = 0, target = '' } = entry
  const records = [
    ...(Buffer.byteLength(name) > MAX_NAME_BYTES ? [record('path', name)] : []),
    ...(Buffer.byteLength(target) > MAX_NAME_BYTES ? [record('linkpath', target)] : []),
    ...(size > MAX_HEADER_SIZE ? [record('size', String(size))] : [])
  ].join('')
  if (records !== '') {
    const bytes = Buffer.from(records)
    yield block({ name: 'PaxHeader', type: 'extended', size: bytes.length })
    yield Buffer.concat([bytes, new Uint8Array(padding(bytes.length))])
  }
  yield block(entry)
}

/** `<length> <key>=<value>\n`, where the length includes its own digits. */
function record(key: string, value: string): string {
  const rest = Buffer.byteLength(` ${key}=${value}\n`)
  let length = rest + String(rest).length
  length = rest + String(length).length
  return `${length} ${key}=${value}\n`
}

function block({ name, type, size = 0, target = '', mode = 0o644, mtimeSeconds = 0 }: Header): Uint8Array {
  const bytes = Buffer.alloc(BLOCK_BYTES)
  const write = (text: string, at: number, limit: number): void => void Buffer.from(text).copy(bytes, at, 0, limit)
  const octal = (value: number, at: number, digits: number): void =>
    write(Math.max(0, value).toString(8).padStart(digits, '0'), at, digits)
  write(name, 0, MAX_NAME_BYTES)
  octal(mode & 0o777, 100, 7)
  octal(0, 108, 7)
  octal(0, 116, 7)
  octal(size > MAX_HEADER_SIZE ? 0 : size, 124, 11)
  octal(Math.min(mtimeSeconds, MAX_HEADER_SIZE), 136, 11)
  write(TYPE_FLAGS[type], 156, 1)
  write(target, 157, MAX_NAME_BYTES)
  write('ustar\u000000', 257, 8)
  // The sum counts its own eight bytes as spaces.
  bytes.fill(' ', 148, 156)
  const sum = bytes.reduce((total, byte) => total + byte, 0)
  write(`${sum.toString(8).padStart(6, '0')}\0 `, 148, 8)
  return bytes
}
