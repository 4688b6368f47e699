/**
 * The file operations that the parts of `get` share. Paths are bytes, because a name need not be valid UTF-8. The calls
 * are synchronous, which for many small files is several times as fast as going through the thread pool.
 */

import {
  type BigIntStats,
  ftruncateSync,
  lstatSync,
  opendirSync,
  rmdirSync,
  statfsSync,
  symlinkSync,
  unlinkSync,
  writeSync
} from 'node:fs'
import { sep } from 'node:path'
import { bytesOfName, nameOfBytes } from '@quorate/base/byte-names'
import { formatBytes } from '@quorate/base/format-bytes'
import { printable } from '../layout.ts'
import { isRefusal, setMode } from './attributes.ts'
import type { UnixfsNode } from './unixfs.ts'

export const OWNER_BITS = 0o700
const SEPARATOR = Buffer.from(sep)

export const inside = (folder: Buffer, name: string | Buffer): Buffer =>
  Buffer.concat([folder, SEPARATOR, typeof name === 'string' ? bytesOfName(name) : name])

/** Quotes a name or path for a message. */
export function quoted(path: string | Buffer): string {
  const text = typeof path === 'string' ? path : nameOfBytes(path)
  return printable(JSON.stringify(text.length > 300 ? `${text.slice(0, 100)}…${text.slice(-200)}` : text))
}

/** Describes an entry without following a symbolic link. Returns undefined if there is no such entry. */
export const statOf = (path: Buffer): BigIntStats | undefined =>
  lstatSync(path, { bigint: true, throwIfNoEntry: false })

export function typeOf(stat: BigIntStats): UnixfsNode['type'] | undefined {
  if (stat.isDirectory()) return 'folder'
  if (stat.isSymbolicLink()) return 'symlink'
  return stat.isFile() ? 'file' : undefined
}

/** Yields the names in a folder, without reading all of them into memory. */
export function* namesIn(folder: Buffer): Generator<Buffer> {
  // Node's types lack this encoding. With any other, Node fails on a file system that lists names without their types.
  using entries = opendirSync(folder, { encoding: 'buffer' as BufferEncoding })
  for (let entry = entries.readSync(); entry !== null; entry = entries.readSync()) yield entry.name as unknown as Buffer
}

/**
 * Lets the owner list and change a read-only folder.
 *
 * @returns the mode to restore afterwards, or undefined if the mode was left as it is
 */
export function unlock(folder: Buffer, stat: BigIntStats): number | undefined {
  const mode = Number(stat.mode) & 0o7777
  if ((mode & OWNER_BITS) === OWNER_BITS) return undefined
  setMode(folder, mode | OWNER_BITS)
  return mode
}

/** Makes a change in a folder that may be read-only. */
export function whileUnlocked(folder: Buffer, change: () => void): void {
  const lockedMode = unlock(folder, statOf(folder)!)
  try {
    change()
  } finally {
    if (lockedMode !== undefined) setMode(folder, lockedMode)
  }
}

/** Removes an entry with everything below it, also from read-only folders. Symbolic links are not followed. */
export function remove(path: Buffer, stat = statOf(path)): void {
  if (stat === undefined) return
  if (stat.isDirectory()) {
    unlock(path, stat)
    drain(path, (name) => remove(inside(path, name)))
  } else unlinkSync(path)
}

/** Calls `take` for each name in a folder, and then removes the folder. `take` must move or remove the entry. */
export function drain(folder: Buffer, take: (name: Buffer) => void): void {
  // Some file systems skip names if a folder changes while it is read, so it is read again until it is empty.
  for (let isEmpty = false; !isEmpty; ) {
    isEmpty = true
    for (const name of namesIn(folder)) {
      take(name)
      isEmpty = false
    }
  }
  rmdirSync(folder)
}

/** An error code. */
export const NO_LINKS = 'NO_LINKS'

/** Creates a symbolic link. @param shown - returns the name of the link for a message */
export function createLink(to: Buffer, path: Buffer, shown: () => string): void {
  try {
    symlinkSync(to, path)
  } catch (cause) {
    if (!isRefusal(cause)) throw cause
    const message = `${shown()} is a symbolic link, which this file system does not allow`
    throw Object.assign(new Error(message, { cause }), { code: NO_LINKS })
  }
}

/** Throws unless the file system that holds `path` has room for this many more bytes. */
export function requireSpace(path: Buffer, bytes: number, what = 'a file', entries = 0): void {
  const { blocks, bavail, bsize, files, ffree } = statfsSync(path)
  const advice = 'Use --ignore-space to try anyway'
  // Some file systems report no size, or no limit on their entries.
  if ((files > 0 && entries > ffree) || (blocks > 0 && entries * ENTRY_BYTES > bavail * bsize))
    throw new Error(
      `${what} has at least ${entries} files and folders, and the disk has no room for so many. ${advice}`
    )
  if (blocks > 0 && bytes > bavail * bsize)
    throw new Error(
      `${what} needs ${formatBytes(bytes)} more, but the disk has only ${formatBytes(bavail * bsize)} free. ${advice}`
    )
}

/** The least that a file system needs for an empty file. */
const ENTRY_BYTES = 256

export function writeAt(file: number, bytes: Uint8Array, position: number): void {
  for (let done = 0; done < bytes.length; ) done += writeSync(file, bytes, done, bytes.length - done, position + done)
}

const ZEROS = Buffer.alloc(32 * 1024)

/** Like `writeAt`, but leaves a hole for each long run of zeros. The file must have no bytes there yet. */
export function writeSparse(file: number, bytes: Uint8Array, position: number): void {
  let from = 0
  for (let at = 0; at + ZEROS.length <= bytes.length; at += ZEROS.length) {
    if (bytes[at] !== 0 || !ZEROS.equals(bytes.subarray(at, at + ZEROS.length))) continue
    writeAt(file, bytes.subarray(from, at), position + from)
    from = at + ZEROS.length
  }
  if (from < bytes.length) writeAt(file, bytes.subarray(from), position + from)
  else ftruncateSync(file, position + from)
}
