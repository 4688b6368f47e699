/**
 * Writes the entries of a walk into the private work folder of `get`. `target.ts` moves them to their final names once
 * everything has arrived.
 *
 * Nothing is written outside the work folder, for two reasons. Each name is checked to be a single path segment. And
 * each entry is created exclusively, so a name that the file system takes for an earlier one fails, and cannot lead
 * through a symbolic link.
 *
 * Each attempt builds its tree from nothing. What earlier attempts have left is moved to a second tree, from which
 * the files that are still needed are taken one by one. Only that second tree is ever deleted from, so the result does
 * not depend on inode numbers, or on how the file system spells names.
 */

import { closeSync, constants, ftruncateSync, mkdirSync, openSync, readSync, renameSync } from 'node:fs'
import { errorCode, orUndefined } from '@quorate/base'
import type { CID } from 'multiformats/cid'
import { type Attributes, NO_SUCH_TIME, setAttributes, setMode } from './attributes.ts'
import { FileWriter } from './file-writer.ts'
import {
  createLink,
  drain,
  inside,
  quoted,
  remove,
  requireSpace,
  statOf,
  typeOf,
  unlock,
  writeAt,
  writeSparse
} from './files.ts'
import { Journal } from './journal.ts'
import type { Target } from './target.ts'
import { BadContentError, type EntryNode, type UnixfsNode } from './unixfs.ts'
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
  /** Whether this file was taken from an earlier attempt. */
  readonly isReused: boolean
  /** For a folder, the folder with the entries that earlier attempts have left and this attempt has not taken yet. */
  readonly earlier: Buffer | undefined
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
  readonly #checksSpace: boolean
  readonly #journal: Journal
  /** The root of what earlier attempts have left. */
  readonly #earlier: Buffer
  /** The entries from the root to the current one. */
  readonly #entries: Entry[] = []
  /** The descriptor of the current file, and the number of its bytes that are complete. */
  #file: number | undefined
  #offset = 0
  /** How many bytes an earlier attempt has left in the current file. */
  #oldBytes = 0
  /** The number of open entries that are, or are in, an entry that could not be created. */
  #skipped = 0
  /** Whether the bytes of the current block are in the file already. */
  #isRecalled = false
  #writer: FileWriter | undefined

  constructor(target: Target, progress: (bytes: number) => void, checksSpace: boolean) {
    this.#checksSpace = checksSpace
    this.#target = target
    this.#earlier = inside(target.workFolder, 'earlier')
    mergeInto(target.unpacked, this.#earlier)
    this.#journal = new Journal(inside(target.workFolder, 'journal'))
    this.progress = progress
  }

  recall(cid: CID, name: string | undefined): Uint8Array | undefined {
    const block = this.#journal.recall(cid, (into) => {
      this.#isRecalled = true
      if (this.#skipped > 0) return false
      if (name === undefined)
        return this.#file !== undefined && readSync(this.#file, into, 0, into.length, this.#offset) === into.length
      const path = this.#earlierPathOf(name)
      const file = path && statOf(path)?.isFile() ? orUndefined(() => openSync(path, 'r')) : undefined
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

  enter(node: EntryNode, name: string | undefined): void {
    if (this.#skipped > 0) return void this.#skipped++
    const { type } = node
    const parent = this.#entries.at(-1)
    const path = name === undefined ? this.#target.unpacked : this.#pathOf(name)
    const oldPath = this.#earlierPathOf(name)
    try {
      const counterpart = this.#target.check(node, parent?.counterpart, name)
      const old = oldPath && statOf(oldPath)
      const fits = old !== undefined && typeOf(old) === type
      const isReused = fits && type === 'file'
      const earlier = fits && type === 'folder' ? oldPath : undefined
      if (isReused) this.#take(oldPath!, path)
      else if (earlier !== undefined) unlock(earlier, old!)
      else if (old !== undefined) remove(oldPath!, old)
      const deferred = type === 'file' && !node.hasParts && this.#writer?.takes(node.data) ? node.data : undefined
      this.#oldBytes = isReused ? Number(old.size) : 0
      if (type === 'symlink') this.#link(node.data, path, name)
      else if (type === 'folder') mkdirSync(path)
      else if (!deferred) this.#open(path, node.size - this.#oldBytes, isReused)
      const mode = type === 'symlink' ? undefined : node.mode
      const mtimeSeconds = node.mtimeSeconds ?? (isReused ? Date.now() / 1000 : undefined)
      this.#entries.push({ type, name, path, isReused, earlier, counterpart, deferred, mode, mtimeSeconds })
      // The thread can only create files, so a continued download, which also reuses files, writes all of them itself.
      if (++this.counts[type] === FILES_BEFORE_THREAD && type === 'file' && !this.#target.isContinued) {
        const start = this.#target.unpacked.length + 1
        this.#writer ??= new FileWriter((error, failed) => {
          this.#target.missing.add(error, quoted(failed.subarray(start)))
          if (errorCode(error) !== NO_SUCH_TIME) this.counts.file--
        })
      }
    } catch (error) {
      if (name === undefined) throw error
      this.#target.missing.add(error, this.#shown(name))
      this.#skipped = 1
    }
  }

  write(bytes: Uint8Array): void {
    if (this.#skipped > 0) {
      this.#isRecalled = false
      return
    }
    const write = this.#offset < this.#oldBytes ? writeAt : writeSparse
    if (this.#isRecalled) this.counts.reusedBytes += bytes.length
    else if (this.#file !== undefined) write(this.#file, bytes, this.#offset)
    this.#isRecalled = false
    this.#offset += bytes.length
    this.counts.bytes += bytes.length
  }

  leave(): Promise<void> | undefined {
    if (this.#skipped > 0) return void this.#skipped--
    const entry = this.#entries.pop()!
    const { path, earlier } = entry
    if (entry.isReused) ftruncateSync(this.#file!, this.#offset)
    this.#close()
    // An earlier attempt may have downloaded another version of the folder, with other entries.
    if (earlier !== undefined) remove(earlier)
    // A folder gets its time and its mode, which may be read-only, only after the thread has created its files.
    const mustWait = entry.type === 'folder' && (entry.mode ?? entry.mtimeSeconds) !== undefined
    if (this.#writer !== undefined && (entry.deferred || mustWait)) return this.#writer.add(path, entry.deferred, entry)
    if (!setAttributes(path, entry)) this.#target.missing.add({ code: NO_SUCH_TIME }, this.#shown(entry.name))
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

  /** Moves a file of an earlier attempt into the tree of this attempt. */
  #take(from: Buffer, to: Buffer): void {
    // A rename would silently replace an entry of the same name.
    if (statOf(to) !== undefined) throw Object.assign(new Error(`${quoted(to)} exists`), { code: 'EEXIST' })
    setMode(from, this.#target.defaultMode & 0o666)
    renameSync(from, to)
  }

  #open(path: Buffer, missingBytes: number, isReused: boolean): void {
    if (this.#checksSpace && missingBytes >= LARGE_FILE_BYTES) requireSpace(this.#target.workFolder, missingBytes)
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
    createLink(Buffer.from(to), path, () => this.#shown(name))
  }

  #earlierPathOf(name: string | undefined): Buffer | undefined {
    if (name === undefined) return this.#earlier
    const { earlier } = this.#entries.at(-1)!
    return earlier && this.#pathOf(name, earlier)
  }

  #pathOf(name: string, folder: Buffer = this.#entries.at(-1)!.path): Buffer {
    if (UNSAFE_NAME.test(name))
      throw new BadContentError(
        `the folder ${this.#shown(undefined)} has an entry with the unsafe name ${quoted(name)}`
      )
    return inside(folder, name)
  }

  /** Returns the path of an entry of the current folder, from the root, for a message. */
  #shown(name: string | undefined): string {
    const names = [...this.#entries.map((entry) => entry.name), name]
    return quoted(names.filter((part) => part !== undefined).join('/') || '.')
  }
}

/** Moves the tree of the last attempt to `to`. If that attempt was itself a continuation, the two trees are merged. */
function mergeInto(from: Buffer, to: Buffer): void {
  const [newer, older] = [statOf(from), statOf(to)]
  if (newer === undefined) return
  if (newer.isDirectory()) unlock(from, newer)
  if (newer.isDirectory() && older?.isDirectory()) unlock(to, older)
  else {
    remove(to, older)
    try {
      renameSync(from, to)
      return
    } catch (error) {
      // Overlayfs cannot rename a folder of its lower layer, such as a folder that is part of a container image.
      if (errorCode(error) !== 'EXDEV' || !newer.isDirectory()) throw error
      mkdirSync(to)
    }
  }
  drain(from, (name) => mergeInto(inside(from, name), inside(to, name)))
}
