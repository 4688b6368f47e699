/**
 * The file operations that the parts of `get` share. Paths are bytes, because a name need not be valid UTF-8. The calls
 * are synchronous, which for many small files is several times as fast as going through the thread pool.
 */

import { type BigIntStats, chmodSync, lstatSync, opendirSync, rmdirSync, unlinkSync, writeSync } from 'node:fs'
import { sep } from 'node:path'
import { bytesOfName, nameOfBytes } from '@quorate/base/byte-names'
import { printable } from '../layout.ts'
import type { UnixfsNode } from './unixfs.ts'

const OWNER_BITS = 0o700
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
  // Latin-1 has one character for each byte, so no name is changed.
  using entries = opendirSync(folder, { encoding: 'latin1' })
  for (let entry = entries.readSync(); entry !== null; entry = entries.readSync())
    yield Buffer.from(entry.name, 'latin1')
}

/**
 * Lets the owner list and change a read-only folder.
 *
 * @returns the mode to restore afterwards, or undefined if the mode was left as it is
 */
export function unlock(folder: Buffer, stat: BigIntStats): number | undefined {
  const mode = Number(stat.mode) & 0o7777
  if ((mode & OWNER_BITS) === OWNER_BITS) return undefined
  chmodSync(folder, mode | OWNER_BITS)
  return mode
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

export function writeAt(file: number, bytes: Uint8Array, position: number): void {
  for (let done = 0; done < bytes.length; ) done += writeSync(file, bytes, done, bytes.length - done, position + done)
}
