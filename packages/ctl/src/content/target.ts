/**
 * The place to which `get` writes. Content is first unpacked in a private work folder, and is moved to its final names
 * only when all of it is verified and nothing is in its way. The work folder is inside the target if the target is a
 * folder, and beside it otherwise. Symbolic links in the target are never followed.
 *
 * The move has three steps: find every conflict, prepare each entry on the mount of its final name, and rename. Only
 * the last step changes what the user sees, so a conflict or a full mount leaves the target as it was.
 */

import {
  accessSync,
  type BigIntStats,
  closeSync,
  constants,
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
import { errorCode, errorMessage, orUndefined } from '@quorate/base'
import { bytesOfName } from '@quorate/base/byte-names'
import { type Attributes, inherit, setAttributes, setMode } from './attributes.ts'
import {
  inside,
  namesIn,
  OWNER_BITS,
  quoted,
  remove,
  requireSpace,
  statOf,
  typeOf,
  unlock,
  whileUnlocked
} from './files.ts'
import { Missing } from './missing.ts'
import { mountPointTest, overwrite, Staging } from './mounts.ts'
import { BadContentError, type EntryNode } from './unixfs.ts'

const WORK_NAME = '.quorate-partial'
const CONTENT_NAME = 'content'
/** The name of the work folder beside a file contains at most this much of the file's name, to stay a valid name. */
const MAX_NAME_BYTES = 200
const COMPARED_BYTES = 1024 * 1024
const REASONS: ReadonlyMap<unknown, string> = new Map([
  ['ENOSPC', 'the disk is full'],
  ['EDQUOT', 'the disk is full'],
  ['EROFS', 'the file system is read-only']
])

/** Something in the target is in the way, and may not be replaced. */
export class ConflictError extends Error {
  static override readonly name = 'ConflictError'
  override readonly name = 'ConflictError'
}

/** The entries that must be moved into one existing folder. */
interface Merge {
  readonly from: Buffer
  readonly to: Buffer
  readonly moves: Move[]
  /** The folder with the copies of the entries, if they cannot be renamed from the work folder. */
  staged?: Buffer | undefined
}

interface Move {
  /** The names of the entry in the two folders of its `Merge`, in Latin-1. They differ only for the root. */
  readonly from: string
  readonly to: string
  /** An entry is replaced by a rename. A file is overwritten in place only if a rename cannot do the job. */
  how: 'add' | 'replace' | 'overwrite' | 'skip'
}

export class Target {
  readonly missing = new Missing()
  readonly workFolder: Buffer
  /** Where the root is unpacked. */
  readonly unpacked: Buffer
  /** The permissions that the umask leaves to a new entry. */
  readonly defaultMode: number
  /** Whether an earlier attempt has left the work folder. */
  readonly isContinued: boolean
  readonly #path: Buffer
  readonly #mayReplace: boolean
  readonly #staging: Staging
  /** Whether the work folder is inside the target. */
  readonly #isMerged: boolean
  readonly #isCreated: boolean
  /** The mode that the target had, if it had to be made writable. */
  readonly #lockedMode: number | undefined
  /** The attributes from the content for the entries that exist in the target already, by path in Latin-1. */
  readonly #attributes = new Map<string, Attributes>()
  #isMountPoint: ((path: Buffer) => boolean) | undefined

  /**
   * Creates the work folder, or takes it over from an earlier attempt. The caller must call `finish` or `abandon`.
   *
   * @param path - an absolute path
   */
  constructor(path: string, root: EntryNode, mayReplace: boolean) {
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
    this.unpacked = inside(this.workFolder, CONTENT_NAME)
    this.isContinued = statOf(this.workFolder) !== undefined
    this.defaultMode = Number(this.#claimWorkFolder().mode) & 0o777
    this.#staging = new Staging(this.workFolder, this.#isMerged ? this.#path : parent, WORK_NAME)
  }

  /**
   * Notices early that an entry is in the way, so that it is not downloaded in vain. `finish` makes the complete check.
   *
   * @param folder - what this method has returned for the folder that contains the entry
   * @param name - undefined for the root
   * @returns the path of the entry in the target, if both are folders
   */
  check(node: EntryNode, folder: Buffer | undefined, name: string | undefined): Buffer | undefined {
    const path = name === undefined ? this.#path : folder && inside(folder, name)
    const stat = path && statOf(path)
    if (path === undefined || stat === undefined) return undefined
    if (folder === this.#path && stat.isDirectory() && this.#staging.isWorkFolder(path))
      throw new BadContentError(`it contains ${quoted(name!)}, which is the name of the work folder of this command`)
    const { mode, mtimeSeconds } = node
    if (mode !== undefined || (node.type === 'folder' && mtimeSeconds !== undefined))
      this.#attributes.set(path.toString('latin1'), { mode, mtimeSeconds })
    if (node.type === 'folder' && stat.isDirectory()) return path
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
  async finish(signal: AbortSignal): Promise<void> {
    const merges: Merge[] = []
    const path = this.#path.toString('latin1')
    // This has a move only if the root is not merged into an existing folder.
    const top: Merge = { from: this.workFolder, to: bytes(dirname(path)), moves: [] }
    this.#plan(merges, top, CONTENT_NAME, basename(path))
    let wasEmpty = this.#isMerged
    if (this.#isMerged) for (const name of namesIn(this.#path)) wasEmpty &&= name.toString() === WORK_NAME
    for (const merge of [...merges, top]) await this.#prepare(merge, signal)
    const restores = wasEmpty || this.#mayReplace
    // A folder that the content makes private is closed before the first entry arrives in it or below it.
    for (const { to } of restores ? merges : []) narrow(to, this.#attributesOf(to).mode)
    this.#move(top)
    for (const merge of merges) {
      whileUnlocked(merge.to, () => this.#move(merge))
      if (restores && !merge.to.equals(this.#path)) setAttributes(merge.to, this.#attributesOf(merge.to))
    }
    remove(this.workFolder)
    if (!this.#isMerged) return
    const { mode, mtimeSeconds } = this.#attributesOf(this.#path)
    if (this.#lockedMode !== undefined) setMode(this.#path, this.#lockedMode)
    setAttributes(this.#path, { mode: restores ? mode : undefined, mtimeSeconds })
  }

  /** Ends a failed attempt. @param keep - whether the work folder stays for the next attempt */
  abandon(keep: boolean): void {
    this.#staging.clear()
    remove(keep ? inside(this.workFolder, 'lock') : this.workFolder)
    if (this.#lockedMode !== undefined) setMode(this.#path, this.#lockedMode)
    if (this.#isCreated && !keep) orUndefined(() => rmdirSync(this.#path))
  }

  /** Makes sure that no other user and no other process writes in the work folder. Returns the state of its lock. */
  #claimWorkFolder(): BigIntStats {
    const old = statOf(this.workFolder)
    if (old === undefined) mkdirSync(this.workFolder, 0o700)
    else if (old.isDirectory() && mountPointTest()(this.workFolder))
      throw new ConflictError(`${quoted(this.workFolder)} is a mount, which cannot serve as the work folder`)
    else if (old.isDirectory() && isOwn(this.workFolder, old)) setMode(this.workFolder, 0o700)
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

  #attributesOf(path: Buffer): Attributes {
    return this.#attributes.get(path.toString('latin1')) ?? {}
  }

  /** Decides what happens to an entry and to everything below it. A folder is listed after the folders in it. */
  #plan(merges: Merge[], parent: Merge, fromName: string, toName: string): void {
    const [from, to] = [child(parent.from, fromName), child(parent.to, toName)]
    const [ours, theirs] = [statOf(from)!, statOf(to)]
    const move = (how: Move['how']): number => parent.moves.push({ from: fromName, to: toName, how })
    if (theirs === undefined) move('add')
    else if (ours.isDirectory() && theirs.isDirectory()) {
      const merge: Merge = { from, to, moves: [] }
      unlock(from, ours)
      for (const name of namesIn(from).map((name) => name.toString('latin1'))) this.#plan(merges, merge, name, name)
      merges.push(merge)
    } else {
      this.#refuseUnless(to, theirs, () => typeOf(ours) === typeOf(theirs) && haveSameContent(from, to, ours))
      if (!this.#mayReplace) return
      this.#isMountPoint ??= mountPointTest()
      if (theirs.isSymbolicLink() || !this.#isMountPoint(to)) move('replace')
      else if (ours.isFile()) move('overwrite')
      else throw new ConflictError(`${quoted(to)} is a mounted file, which can be replaced only by a file`)
    }
  }

  /** Does everything that needs space or is likely to fail, without changing an entry of the user. */
  async #prepare(merge: Merge, signal: AbortSignal): Promise<void> {
    let to = merge.to
    try {
      if (merge.moves.some(({ how }) => how !== 'overwrite')) merge.staged = this.#staging.folderIn(to)
      for (const move of merge.moves) {
        if (move.how === 'add' && merge.staged === undefined) continue
        to = child(merge.to, move.to)
        const from = child(merge.from, move.from)
        const ready = child(merge.staged ?? merge.from, move.from)
        const [ours, theirs] = [statOf(from)!, statOf(to)]
        const isCopied = move.how !== 'overwrite' && merge.staged !== undefined
        if (isCopied && !(await this.#staging.copy(from, ready, to, this.missing, signal))) move.how = 'skip'
        const inherits = move.how === 'replace' && ours.isFile()
        if (inherits && theirs?.isFile() && !inherit(ready, theirs, this.#attributesOf(to).mode)) {
          // Writing in place keeps the permissions, but would also change the file under its other names.
          if (theirs.nlink > 1n) throw new Error('it has hard links, and a new file cannot get its permissions')
          move.how = 'overwrite'
        }
        if (move.how !== 'overwrite') continue
        accessSync(to, constants.W_OK)
        requireSpace(to, Number(ours.size - theirs!.size))
      }
    } catch (cause) {
      throw new Error(`cannot write ${quoted(to)}: ${REASONS.get(errorCode(cause)) ?? errorMessage(cause)}`, { cause })
    }
  }

  #move(merge: Merge): void {
    for (const move of merge.moves) {
      if (move.how === 'skip') continue
      const to = child(merge.to, move.to)
      if (move.how === 'overwrite') {
        overwrite(child(merge.from, move.from), to, this.#attributesOf(to).mode)
        continue
      }
      const from = child(merge.staged ?? merge.from, move.from)
      const [ours, theirs] = [statOf(from)!, statOf(to)]
      if (theirs !== undefined && move.how === 'add')
        throw new Error(`${quoted(to)} has appeared meanwhile, or its folder cannot tell it apart from another name`)
      if (theirs !== undefined && ours.isDirectory()) unlinkSync(to)
      // A folder can be moved only while it is writable.
      const lockedMode = ours.isDirectory() ? unlock(from, ours) : undefined
      renameSync(from, to)
      if (lockedMode !== undefined) setMode(to, lockedMode)
    }
    if (merge.staged !== undefined) remove(merge.staged)
  }
}

const bytes = (latin1: string): Buffer => Buffer.from(latin1, 'latin1')
const child = (folder: Buffer, name: string): Buffer => inside(folder, bytes(name))

/** Takes from the group and from others the permissions that `mode` does not give them. */
function narrow(folder: Buffer, mode: number | undefined): void {
  if (mode !== undefined) setMode(folder, Number(statOf(folder)!.mode) & (0o7000 | OWNER_BITS | mode))
}

/** Whether a folder belongs to this user. On exFAT and some network shares, all new entries get another owner. */
function isOwn(folder: Buffer, { uid }: BigIntStats): boolean {
  if (Number(uid) === (process.getuid?.() ?? Number(uid))) return true
  const probe = Buffer.concat([folder, Buffer.from(`-${process.pid}`)])
  writeFileSync(probe, '', { flag: 'wx' })
  const newUid = statOf(probe)!.uid
  unlinkSync(probe)
  return newUid === uid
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
