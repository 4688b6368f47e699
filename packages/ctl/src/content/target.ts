/**
 * The place to which `get` writes. Content is first unpacked in a private work folder, and is moved to its final names
 * only when all of it is verified and nothing is in its way. The work folder is inside the target if the target is a
 * folder, and beside it otherwise. Symbolic links in the target are never followed.
 */

import {
  type BigIntStats,
  chmodSync,
  closeSync,
  mkdirSync,
  openSync,
  readFileSync,
  readlinkSync,
  readSync,
  renameSync,
  rmdirSync,
  unlinkSync,
  writeFileSync
} from 'node:fs'
import { basename, dirname } from 'node:path'
import { errorCode, orUndefined } from '@quorate/base'
import { bytesOfName } from '@quorate/base/byte-names'
import { type Attributes, setAttributes } from './attributes.ts'
import { drain, inside, namesIn, quoted, remove, statOf, typeOf, unlock } from './files.ts'
import { BadContentError, type UnixfsNode } from './unixfs.ts'

const WORK_NAME = '.quorate-partial'
/** The name of the work folder beside a file contains at most this much of the file's name, to stay a valid name. */
const MAX_NAME_BYTES = 200
const COMPARED_BYTES = 1024 * 1024

/** Something in the target is in the way, and may not be replaced. */
export class ConflictError extends Error {
  static override readonly name = 'ConflictError'
  override readonly name = 'ConflictError'
}

export class Target {
  readonly workFolder: Buffer
  /** Where the root is unpacked. */
  readonly unpacked: Buffer
  /** The permissions that the umask leaves to a new entry. */
  readonly defaultMode: number
  /** Whether an earlier attempt has left the work folder. */
  readonly isContinued: boolean
  readonly #path: Buffer
  readonly #mayReplace: boolean
  /** Whether the work folder is inside the target. */
  readonly #isMerged: boolean
  readonly #isCreated: boolean
  /** The mode that the target had, if it had to be made writable. */
  readonly #lockedMode: number | undefined
  /** The attributes from the content for those folders that exist in the target already, by path in Latin-1. */
  readonly #attributes = new Map<string, Attributes>()

  /**
   * Creates the work folder, or takes it over from an earlier attempt. The caller must call `finish` or `abandon`.
   *
   * @param path - an absolute path
   */
  constructor(path: string, root: UnixfsNode, mayReplace: boolean) {
    this.#path = bytesOfName(path)
    this.#mayReplace = mayReplace
    this.check(root, undefined, undefined)
    const parent = bytesOfName(dirname(path))
    mkdirSync(parent, { recursive: true })
    const stat = statOf(this.#path)
    this.#isCreated = root.type === 'folder' && stat === undefined
    this.#isMerged = this.#isCreated || stat?.isDirectory() === true
    if (this.#isCreated) mkdirSync(this.#path)
    else if (this.#isMerged) this.#lockedMode = unlock(this.#path, stat!)
    const name = Buffer.from(basename(path)).subarray(0, MAX_NAME_BYTES).toString()
    this.workFolder = this.#isMerged ? inside(this.#path, WORK_NAME) : inside(parent, `.${name}${WORK_NAME}`)
    this.unpacked = inside(this.workFolder, 'content')
    this.isContinued = statOf(this.workFolder) !== undefined
    this.defaultMode = Number(this.#claimWorkFolder().mode) & 0o777
  }

  /**
   * Notices early that an entry is in the way, so that it is not downloaded in vain. `finish` makes the complete check.
   *
   * @param folder - what this method has returned for the folder that contains the entry
   * @param name - undefined for the root
   * @returns the path of the entry in the target, if both are folders
   */
  check(node: UnixfsNode, folder: Buffer | undefined, name: string | undefined): Buffer | undefined {
    const path = name === undefined ? this.#path : folder && inside(folder, name)
    const stat = path && statOf(path)
    if (path === undefined || stat === undefined) return undefined
    if (folder === this.#path && stat.ino === statOf(this.workFolder)?.ino)
      throw new BadContentError(`it contains ${quoted(name!)}, which is the name of the work folder of this command`)
    if (node.type === 'folder' && stat.isDirectory()) {
      this.#attributes.set(path.toString('latin1'), { mode: node.mode, mtimeSeconds: node.mtimeSeconds })
      return path
    }
    this.#refuseUnless(
      path,
      stat,
      () => typeOf(stat) === node.type && (!stat.isFile() || Number(stat.size) === node.size)
    )
    return undefined
  }

  /**
   * Moves the content to its final names, and removes the work folder.
   *
   * @throws {ConflictError} if something is in the way. Nothing has been moved in that case
   */
  finish(): void {
    let wasEmpty = this.#isMerged
    if (this.#isMerged) for (const name of namesIn(this.#path)) wasEmpty &&= name.toString() === WORK_NAME
    this.#checkAll(this.unpacked, this.#path)
    this.#move(this.unpacked, this.#path)
    remove(this.workFolder)
    if (!this.#isMerged) return
    const { mode, mtimeSeconds } = this.#attributes.get(this.#path.toString('latin1')) ?? {}
    if (this.#lockedMode !== undefined) chmodSync(this.#path, this.#lockedMode)
    setAttributes(this.#path, { mode: wasEmpty || this.#mayReplace ? mode : undefined, mtimeSeconds })
  }

  /** Ends a failed attempt. @param keep - whether the work folder stays for the next attempt */
  abandon(keep: boolean): void {
    remove(keep ? inside(this.workFolder, 'lock') : this.workFolder)
    if (this.#lockedMode !== undefined) chmodSync(this.#path, this.#lockedMode)
    if (this.#isCreated && !keep) orUndefined(() => rmdirSync(this.#path))
  }

  /** Makes sure that no other user and no other process writes in the work folder. Returns the state of its lock. */
  #claimWorkFolder(): BigIntStats {
    const old = statOf(this.workFolder)
    const user = process.getuid?.()
    if (old === undefined) mkdirSync(this.workFolder, 0o700)
    else if (old.isDirectory() && (user === undefined || Number(old.uid) === user)) chmodSync(this.workFolder, 0o700)
    else throw new ConflictError(`${quoted(this.workFolder)} is in the way, and is not a folder of this user`)
    const lock = inside(this.workFolder, 'lock')
    const pid = statOf(lock)?.isFile() ? Number(readFileSync(lock, 'utf8')) : 0
    if (pid > 0 && pid !== process.pid && orUndefined(() => process.kill(pid, 0)))
      throw new ConflictError(`process ${pid} is downloading to the same place. If it is not, remove ${quoted(lock)}`)
    if (old !== undefined) remove(lock)
    writeFileSync(lock, String(process.pid), { flag: 'wx', mode: 0o777 })
    return statOf(lock)!
  }

  #refuseUnless(path: Buffer, stat: BigIntStats, isSame: () => boolean): void {
    if (stat.isDirectory()) throw new ConflictError(`${quoted(path)} is a folder, which is never replaced by a file`)
    if (typeOf(stat) === undefined) throw new ConflictError(`${quoted(path)} is a device, pipe or socket`)
    if (this.#mayReplace || isSame()) return
    const what = stat.isSymbolicLink() ? 'is a symbolic link, which is not followed' : 'exists and has other content'
    throw new ConflictError(`${quoted(path)} ${what}. Add --force to replace it, or choose another --output`)
  }

  #checkAll(from: Buffer, to: Buffer): void {
    const [ours, theirs] = [statOf(from)!, statOf(to)]
    if (theirs === undefined) return
    if (ours.isDirectory() && theirs.isDirectory()) {
      unlock(from, ours)
      for (const name of namesIn(from)) this.#checkAll(inside(from, name), inside(to, name))
    } else this.#refuseUnless(to, theirs, () => typeOf(ours) === typeOf(theirs) && haveSameContent(from, to, ours))
  }

  #move(from: Buffer, to: Buffer): void {
    const [ours, theirs] = [statOf(from)!, statOf(to)]
    if (ours.isDirectory() && theirs?.isDirectory()) {
      const lockedMode = unlock(to, theirs)
      drain(from, (name) => this.#move(inside(from, name), inside(to, name)))
      if (lockedMode !== undefined) chmodSync(to, lockedMode)
      if (this.#mayReplace && to !== this.#path) setAttributes(to, this.#attributes.get(to.toString('latin1')) ?? {})
    } else if (theirs === undefined || this.#mayReplace) {
      if (theirs !== undefined && ours.isDirectory()) unlinkSync(to)
      // A folder can be moved only while it is writable.
      const lockedMode = ours.isDirectory() ? unlock(from, ours) : undefined
      renameSync(from, to)
      if (lockedMode !== undefined) chmodSync(to, lockedMode)
    } else remove(from, ours)
  }
}

/** Compares two files, or two symbolic links. A file that may not be read counts as different. */
function haveSameContent(first: Buffer, second: Buffer, stat: BigIntStats): boolean {
  if (stat.isSymbolicLink()) return readlinkSync(first, 'buffer').equals(readlinkSync(second, 'buffer'))
  const files: number[] = []
  try {
    for (const path of [first, second]) files.push(openSync(path, 'r'))
    const buffers = files.map(() => Buffer.allocUnsafe(Math.min(Number(stat.size) + 1, COMPARED_BYTES)))
    for (;;) {
      const [ours, theirs] = buffers.map((buffer, at) => buffer.subarray(0, readSync(files[at]!, buffer)))
      if (!ours!.equals(theirs!)) return false
      if (ours!.length === 0) return true
    }
  } catch (error) {
    if (errorCode(error) === 'EACCES') return false
    throw error
  } finally {
    for (const file of files) closeSync(file)
  }
}
