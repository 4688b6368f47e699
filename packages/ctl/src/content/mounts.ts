/**
 * Helps `target.ts` with a target that contains mounts. An entry cannot be renamed to another mount, so it is copied to
 * a private staging folder next to its final name, and renamed from there. A file that is itself a mount point, such as
 * a configuration file in a container, cannot be replaced by a rename at all, and is overwritten in place.
 */

import { randomBytes } from 'node:crypto'
import {
  appendFileSync,
  type BigIntStats,
  closeSync,
  constants,
  ftruncateSync,
  mkdirSync,
  openSync,
  readFileSync,
  readlinkSync,
  readSync,
  realpathSync,
  renameSync,
  unlinkSync,
  writeFileSync
} from 'node:fs'
import { setImmediate } from 'node:timers/promises'
import { errorCode, orUndefined } from '@quorate/base'
import { NO_SUCH_TIME, setAttributes } from './attributes.ts'
import {
  createLink,
  inside,
  namesIn,
  quoted,
  remove,
  statOf,
  unlock,
  whileUnlocked,
  writeAt,
  writeSparse
} from './files.ts'
import type { Missing } from './missing.ts'

const COPIED_BYTES = 1024 * 1024
const NUL = Buffer.alloc(1)

/**
 * The staging folders of one attempt. All have the same random name, so they cannot be mistaken for an entry of the
 * user or of the content. A file of that name in the work folder lists them, so that they are found after a crash.
 */
export class Staging {
  readonly #workFolder: Buffer
  readonly #home: Buffer
  readonly #prefix: string
  readonly #name: string
  /** False if the file system of the work folder only pretends modes, as exFAT does with 0777. */
  readonly #hasModes: boolean

  /**
   * Removes the staging folders of earlier attempts.
   *
   * @param home - the folder that contains the work folder
   * @param prefix - the beginning of the names of staging folders
   */
  constructor(workFolder: Buffer, home: Buffer, prefix: string) {
    this.#workFolder = workFolder
    this.#home = home
    this.#prefix = `${prefix}-`
    this.#name = this.#prefix + randomBytes(8).toString('hex')
    this.#hasModes = (statOf(workFolder)!.mode & 0o777n) === 0o700n
    this.clear()
    writeFileSync(inside(workFolder, this.#name), '', { flag: 'wx' })
  }

  /** Recognises the work folder by the list in it, because neither its name nor its inode number is reliable. */
  isWorkFolder(folder: Buffer): boolean {
    return orUndefined(() => statOf(inside(folder, this.#name))) !== undefined
  }

  /** Creates a staging folder in `folder`, unless entries can safely be renamed there from the work folder. */
  folderIn(folder: Buffer): Buffer | undefined {
    if (folder.equals(this.#home)) return undefined
    const [probe, staged] = [inside(this.#workFolder, 'probe'), inside(folder, this.#name)]
    // The paths are relative, because a disk may be mounted elsewhere for the next attempt.
    appendFileSync(inside(this.#workFolder, this.#name), Buffer.concat([folder.subarray(this.#home.length), NUL]))
    writeFileSync(probe, '')
    whileUnlocked(folder, () => {
      // Only a real rename gives the answer. Device numbers do not reveal bind mounts, and differ within an overlayfs.
      try {
        renameSync(probe, staged)
        // On ext4 and NTFS, a single folder can ignore case. A rename would then merge two names of the content.
        const isSafe = !this.#ignoresCase(folder) || this.#ignoresCase(this.#workFolder)
        unlinkSync(staged)
        if (isSafe) return
      } catch (error) {
        if (errorCode(error) !== 'EXDEV') throw error
      }
      mkdirSync(staged, 0o700)
    })
    return statOf(staged) && staged
  }

  /**
   * Copies an entry of the work folder with everything below it. Each entry is created exclusively, so names that the
   * other file system cannot tell apart are noticed.
   *
   * @param shown - the final path of the entry, for a message
   * @returns false if the entry cannot be created, and was added to `missing`
   */
  async copy(from: Buffer, to: Buffer, shown: Buffer, missing: Missing, signal: AbortSignal): Promise<boolean> {
    try {
      await this.#copy(from, to, shown, missing, signal)
      return true
    } catch (error) {
      missing.add(error, quoted(shown))
      return false
    }
  }

  async #copy(from: Buffer, to: Buffer, shown: Buffer, missing: Missing, signal: AbortSignal): Promise<void> {
    const stat = statOf(from)!
    if (stat.isSymbolicLink()) createLink(readlinkSync(from, 'buffer'), to, () => quoted(shown))
    else if (stat.isDirectory()) {
      unlock(from, stat)
      mkdirSync(to)
      for (const name of namesIn(from))
        await this.copy(inside(from, name), inside(to, name), inside(shown, name), missing, signal)
    } else
      for (const _ of copyBytes(from, stat, openSync(to, 'wx'), writeSparse)) {
        await setImmediate()
        signal.throwIfAborted()
      }
    const mode = this.#hasModes && !stat.isSymbolicLink() ? Number(stat.mode) : undefined
    if (!setAttributes(to, { mode, mtimeSeconds: secondsOf(stat) })) missing.add({ code: NO_SUCH_TIME }, quoted(shown))
  }

  /** Removes the staging folders of all attempts, and their lists. */
  clear(): void {
    for (const name of namesIn(this.#workFolder).toArray()) {
      if (!name.toString().startsWith(this.#prefix)) continue
      const list = inside(this.#workFolder, name)
      for (const below of readFileSync(list, 'latin1').split('\0').slice(0, -1)) {
        const folder = Buffer.concat([this.#home, Buffer.from(below, 'latin1')])
        const staged = inside(folder, name)
        if (orUndefined(() => statOf(staged)) !== undefined) whileUnlocked(folder, () => remove(staged))
      }
      unlinkSync(list)
    }
  }

  /** @param folder - a folder that contains an entry with the random name */
  #ignoresCase(folder: Buffer): boolean {
    return statOf(inside(folder, this.#name.toUpperCase())) !== undefined
  }
}

/** The tables of mounts write a space and some other characters as octal numbers. */
export const unescapeMountPath = (path: string): string =>
  path.replace(/\\(\d{3})/g, (_, octal: string) => String.fromCharCode(Number.parseInt(octal, 8)))

/** Returns the paths of the mount points in Latin-1. It knows only the mounts of Linux. */
export function mountPoints(): ReadonlySet<string> {
  const lines = orUndefined(() => readFileSync('/proc/self/mountinfo', 'latin1').split('\n')) ?? []
  return new Set(lines.flatMap((line) => line.split(' ')[4] ?? []).map(unescapeMountPath))
}

/** Returns a function that tells whether a path is a mount point. */
export function mountPointTest(): (path: Buffer) => boolean {
  const points = mountPoints()
  return (path) => points.size > 0 && points.has(realpathSync.native(path, 'latin1'))
}

/** Writes a file of the work folder into an existing file. @param mode - the mode that is stored in the content */
export function overwrite(from: Buffer, to: Buffer, mode: number | undefined): void {
  const stat = statOf(from)!
  const file = openSync(to, constants.O_WRONLY | constants.O_NOFOLLOW)
  // While the file has parts of both versions, it has only the permissions that both have.
  if (mode !== undefined) setAttributes(to, { mode: mode & Number(statOf(to)!.mode) })
  Array.from(copyBytes(from, stat, file))
  setAttributes(to, { mode, mtimeSeconds: secondsOf(stat) })
}

const secondsOf = ({ mtimeNs }: BigIntStats): number => Number(mtimeNs / 1000n) / 1e6

/**
 * Makes `to` a copy of `from`, and closes it. It yields after each part, so that the caller can notice Ctrl-C. Node's
 * own `copyFile` is not used, because it fails on file systems without permissions.
 */
function* copyBytes(from: Buffer, stat: BigIntStats, to: number, write = writeAt): Generator<void> {
  using files = new DisposableStack()
  files.adopt(to, closeSync)
  // The content may have a mode that does not even let the owner read it.
  unlock(from, stat)
  const source = files.adopt(openSync(from, 'r'), closeSync)
  const buffer = Buffer.allocUnsafe(Math.min(Number(stat.size), COPIED_BYTES))
  let done = 0
  for (let length = readSync(source, buffer); length > 0; length = readSync(source, buffer)) {
    write(to, buffer.subarray(0, length), done)
    done += length
    yield
  }
  ftruncateSync(to, done)
}
