/**
 * Writes the entries of a walk into the private work folder of `get`. `target.ts` moves them to their final names once
 * everything has arrived.
 *
 * Nothing is written outside the work folder, for two reasons. Each name is checked to be a single path segment. And
 * each entry is created exclusively, so a name that the file system takes for an earlier one fails, and cannot lead
 * through a symbolic link. An entry that an earlier attempt has left is reused only if it has the right type.
 */

import {
  chmodSync,
  closeSync,
  constants,
  ftruncateSync,
  mkdirSync,
  openSync,
  readSync,
  statfsSync,
  symlinkSync
} from 'node:fs'
import { errorCode, orUndefined } from '@quorate/base'
import { formatBytes } from '@quorate/base/format-bytes'
import type { CID } from 'multiformats/cid'
import { type Attributes, setAttributes } from './attributes.ts'
import { FileWriter } from './file-writer.ts'
import { inside, namesIn, quoted, remove, statOf, typeOf, writeAt } from './files.ts'
import { Journal } from './journal.ts'
import type { Target } from './target.ts'
import { BadContentError, type UnixfsNode } from './unixfs.ts'
import type { Visitor } from './walk.ts'

/** Before a file of at least this size is downloaded, the free space of the disk is checked. */
const LARGE_FILE_BYTES = 64 * 1024 * 1024
/** After this many files, a thread is started that writes the small ones. A smaller download would not gain by it. */
const FILES_BEFORE_THREAD = 32
/** On Windows, a backslash or colon also leaves the folder, and some names stand for devices or for other names. */
const UNSAFE_NAME =
  process.platform === 'win32' ? /^$|[/\\:\0]|[. ]$|^(?:con|prn|aux|nul|com\d|lpt\d)(?:\.|$)/i : /^\.{0,2}$|[/\0]/

interface Entry extends Attributes {
  readonly type: UnixfsNode['type']
  readonly name: string | undefined
  readonly path: Buffer
  /** Whether an earlier attempt has created this entry. */
  readonly isReused: boolean
  /** For a reused folder, the inode numbers of the entries that this attempt has put or confirmed there. */
  readonly confirmed: Set<bigint> | undefined
  /** For a folder, the folder of the same name in the target, if there is one. */
  readonly counterpart: Buffer | undefined
  /** The content of a small file that the writer's thread will create. */
  readonly deferred: Uint8Array | undefined
}

export class Unpacker implements Visitor, AsyncDisposable {
  /** What has been unpacked so far. `reusedBytes` is the part of `bytes` that an earlier attempt had downloaded. */
  readonly counts = { file: 0, folder: 0, symlink: 0, bytes: 0, reusedBytes: 0 }
  readonly progress: (bytes: number) => void
  readonly #target: Target
  readonly #journal: Journal
  /** The entries from the root to the current one. */
  readonly #entries: Entry[] = []
  /** The descriptor of the current file, and the number of its bytes that are complete. */
  #file: number | undefined
  #offset = 0
  /** Whether the bytes of the current block are in the file already. */
  #isRecalled = false
  #writer: FileWriter | undefined

  constructor(target: Target, progress: (bytes: number) => void) {
    this.#target = target
    this.#journal = new Journal(inside(target.workFolder, 'journal'))
    this.progress = progress
  }

  recall(cid: CID, name: string | undefined): Uint8Array | undefined {
    const block = this.#journal.recall(cid, (into) => {
      this.#isRecalled = true
      if (name === undefined)
        return this.#file !== undefined && readSync(this.#file, into, 0, into.length, this.#offset) === into.length
      const path = this.#pathOf(name)
      const file = statOf(path)?.isFile() ? orUndefined(() => openSync(path, 'r')) : undefined
      if (file === undefined) return false
      try {
        return readSync(file, into, 0, into.length, 0) === into.length
      } finally {
        closeSync(file)
      }
    })
    if (block === undefined) this.#isRecalled = false
    return block
  }

  record(block: Uint8Array, node: UnixfsNode): void {
    this.#journal.record(block, node.type === 'file' ? node.data : undefined)
  }

  enter(node: UnixfsNode, name: string | undefined): void {
    const { type } = node
    const parent = this.#entries.at(-1)
    const path = name === undefined ? this.#target.unpacked : this.#pathOf(name)
    try {
      const counterpart = this.#target.check(node, parent?.counterpart, name)
      const old = parent === undefined || parent.confirmed !== undefined ? statOf(path) : undefined
      if (old !== undefined && parent?.confirmed?.has(old.ino)) throw duplicate(this.#shown(name))
      const isReused = old !== undefined && type !== 'symlink' && typeOf(old) === type
      if (isReused) chmodSync(path, this.#target.defaultMode & (type === 'file' ? 0o666 : 0o777))
      else if (old !== undefined) remove(path, old)
      const deferred = type === 'file' && !node.links && this.#writer?.takes(node.data) ? node.data : undefined
      if (type === 'symlink') this.#link(node.data, path, name)
      else if (type === 'file' && !deferred) this.#open(path, node.size - (isReused ? Number(old.size) : 0), isReused)
      else if (type === 'folder' && !isReused) mkdirSync(path)
      parent?.confirmed?.add(statOf(path)!.ino)
      const confirmed = isReused && type === 'folder' ? new Set<bigint>() : undefined
      const mode = type === 'symlink' ? undefined : node.mode
      const mtimeSeconds = node.mtimeSeconds ?? (isReused ? Date.now() / 1000 : undefined)
      this.#entries.push({ type, name, path, isReused, confirmed, counterpart, deferred, mode, mtimeSeconds })
      // A continued download looks at each entry as soon as it is created, so it writes all files itself.
      if (++this.counts[type] === FILES_BEFORE_THREAD && type === 'file' && !this.#target.isContinued) {
        const start = this.#target.unpacked.length + 1
        this.#writer = new FileWriter((error, failed) => explained(error, quoted(failed.subarray(start))))
      }
    } catch (error) {
      throw explained(error, this.#shown(name))
    }
  }

  write(bytes: Uint8Array): void {
    if (this.#isRecalled) this.counts.reusedBytes += bytes.length
    else if (this.#file !== undefined) writeAt(this.#file, bytes, this.#offset)
    this.#isRecalled = false
    this.#offset += bytes.length
    this.counts.bytes += bytes.length
  }

  leave(): Promise<void> | undefined {
    const entry = this.#entries.pop()!
    const { path, confirmed } = entry
    if (entry.type === 'file' && entry.isReused) ftruncateSync(this.#file!, this.#offset)
    this.#close()
    // An earlier attempt may have downloaded another version of the folder, with other entries.
    if (confirmed !== undefined) {
      const strays = namesIn(path).filter((name) => !confirmed.has(statOf(inside(path, name))!.ino))
      for (const name of strays.toArray()) remove(inside(path, name))
    }
    // A folder gets its time and its mode, which may be read-only, only after the thread has created its files.
    const mustWait = entry.type === 'folder' && (entry.mode ?? entry.mtimeSeconds) !== undefined
    if (this.#writer !== undefined && (entry.deferred || mustWait)) return this.#writer.add(path, entry.deferred, entry)
    setAttributes(path, entry)
    return undefined
  }

  /** Waits until all files are written. */
  async finish(): Promise<void> {
    await this.#writer?.finish()
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#writer?.[Symbol.asyncDispose]()
    this.#journal[Symbol.dispose]()
    this.#close()
  }

  #open(path: Buffer, missingBytes: number, isReused: boolean): void {
    if (missingBytes >= LARGE_FILE_BYTES) {
      const { blocks, bavail, bsize } = statfsSync(this.#target.workFolder)
      // Some network file systems report no size at all.
      if (blocks > 0 && missingBytes > bavail * bsize)
        throw new Error(
          `a file needs ${formatBytes(missingBytes)} more, but the disk has only ${formatBytes(bavail * bsize)} free`
        )
    }
    this.#file = openSync(path, isReused ? constants.O_RDWR | constants.O_NOFOLLOW : 'wx+')
    this.#offset = 0
  }

  #close(): void {
    const file = this.#file
    this.#file = undefined
    if (file !== undefined) closeSync(file)
  }

  #link(to: Uint8Array, path: Buffer, name: string | undefined): void {
    if (to.length === 0 || to.includes(0))
      throw new BadContentError(`the symbolic link ${this.#shown(name)} has no valid target`)
    symlinkSync(Buffer.from(to), path)
  }

  #pathOf(name: string): Buffer {
    if (UNSAFE_NAME.test(name))
      throw new BadContentError(
        `the folder ${this.#shown(undefined)} has an entry with the unsafe name ${quoted(name)}`
      )
    return inside(this.#entries.at(-1)!.path, name)
  }

  /** Returns the path of an entry of the current folder, from the root, for a message. */
  #shown(name: string | undefined): string {
    const names = [...this.#entries.map((entry) => entry.name), name]
    return quoted(names.filter((part) => part !== undefined).join('/') || '.')
  }
}

const duplicate = (shown: string): BadContentError =>
  new BadContentError(`${shown} occurs twice, or this file system cannot tell it apart from another name in its folder`)

/** Turns an error from creating an entry into a `BadContentError`, if the entry's name is the cause. */
function explained(error: unknown, shown: string): unknown {
  if (errorCode(error) === 'EEXIST') return duplicate(shown)
  if (errorCode(error) !== 'ENAMETOOLONG' && errorCode(error) !== 'EILSEQ') return error
  return new BadContentError(`${shown} is too long or not allowed on this file system`, { cause: error })
}
