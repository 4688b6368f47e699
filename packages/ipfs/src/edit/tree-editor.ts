/**
 * Applies lists of edits to a UnixFS folder in memory, and yields the new root and its new blocks. The editor stores
 * nothing itself. Paths and existing names are treated as in Kubo's `files` commands, and the CIDs are the same.
 *
 * An edit reads the folders on its path, and an entry's own block only if it depends on that entry's type or content.
 */

import type { IpfsBlock } from '../connector.ts'
import { packCid, parseCid, RAW, unpackCid } from '../dag/cids.ts'
import type { CidString, FileStat } from '../types.ts'
import {
  type CidFormat,
  EditBlocks,
  formatOf,
  goModeOf,
  isDenied,
  isOpaque,
  type Link,
  textOf,
  VERSION_0
} from './edit-blocks.ts'
import {
  EMPTY_FOLDER,
  type RemovedEntry,
  type TreeEdit,
  TreeEditError,
  type TreeLink,
  type WriteOptions
} from './edits.ts'
import { checkOffset, emptyFile, FileEditor, type FileNode, hasRawLeaves, sizeOf } from './file-edits.ts'
import { Folder, type FolderContext, linkOf, type Slot } from './folder.ts'
import { refuseLongPaths } from './inner-paths.ts'
import { joinPath, splitPath } from './paths.ts'
import { Pruner } from './pruner.ts'
import { type Replaced, replacedEntries } from './replaced-entries.ts'
import type { WriteFormat } from './write-data.ts'

export interface TreeEditorInit {
  /** Returns a verified block. It is not called for inline CIDs, the empty folder, or the editor's own blocks. */
  readonly read: (cid: CidString) => Promise<Uint8Array>
  readonly signal: AbortSignal
  /** Returns the time in milliseconds since 1970. @default Date.now */
  readonly now?: (() => number) | undefined
  /** @default 4096 */
  readonly maxPathBytes?: number | undefined
}

type Names = readonly string[]
type EditOf<Op> = Extract<TreeEdit, { op: Op }>

/** The methods of an editor must be called one at a time. */
export class TreeEditor {
  readonly #init: TreeEditorInit
  #context: FolderContext
  #root: Slot
  #removed: RemovedEntry[] = []

  constructor(root: CidString, init: TreeEditorInit) {
    this.#init = init
    this.#context = { blocks: new EditBlocks(init.read, init.signal), undo: [] }
    this.#root = { name: '', bytes: 0, target: linkTo(root, 0) }
  }

  /** Whether the editor has used its budget of memory. Further lists should then go to a new editor. */
  get isFull(): boolean {
    return this.#context.blocks.isFull
  }

  /** Returns an editor of another root, which can link to the blocks that this editor has created. */
  fork(root: CidString, changes?: Pick<TreeEditorInit, 'maxPathBytes'>): TreeEditor {
    const editor = new TreeEditor(root, { ...this.#init, ...changes })
    editor.#context = { blocks: this.#context.blocks, undo: [] }
    return editor
  }

  /**
   * Applies all of the edits, or none of them.
   *
   * @returns the entries that the edits have deleted or overwritten
   * @throws {TreeEditError} or an error of the reader
   */
  async apply(edits: readonly TreeEdit[]): Promise<RemovedEntry[]> {
    const { blocks, undo } = this.#context
    await this.#begin()
    const root = this.#root
    this.#removed = []
    try {
      const pruner = new Pruner(blocks)
      for (const edit of edits) {
        await blocks.spend()
        await (edit.op === 'rm' && edit.everywhere ? this.#markGone(edit, pruner) : this.#applyOne(edit))
      }
      if (pruner.hasWork) await this.#set([], await pruner.prune(linkOf(this.#root.target)))
      return this.#removed
    } catch (error) {
      for (const step of undo.toReversed()) step()
      this.#root = root
      throw error
    } finally {
      undo.length = 0
    }
  }

  /** Returns the link at a path, or undefined if the path does not exist. */
  async linkAt(path: string): Promise<TreeLink | undefined> {
    await this.#begin()
    const slot = await this.#find(this.#split(path))
    return slot && treeLinkOf(slot.target)
  }

  /** Returns the names in a folder, in no particular order. The whole folder must fit into the editor's budget. */
  async namesAt(path: string): Promise<string[]> {
    await this.#begin()
    return await (await this.#folders(this.#split(path))).at(-1)!.names()
  }

  /** Lists what one version of a file or folder has, and a newer one lacks. They need not be in this tree. */
  async replaced([older, newer]: readonly [CidString, CidString]): Promise<Replaced> {
    await this.#begin()
    return await replacedEntries(this.#context.blocks, linkTo(older, 0), linkTo(newer, 0))
  }

  /**
   * Returns the format in which to import the data of a write, and whether the write would create its file.
   *
   * @throws {TreeEditError} if the write cannot succeed
   */
  async writeFormat(options: WriteOptions): Promise<WriteFormat & { readonly isNew: boolean }> {
    await this.#begin()
    const { file, slot } = await this.#fileToWrite(options)
    checkOffset(file, options)
    const rawLeaves = file.type === 'bytes' || hasRawLeaves(file, options)
    return { cidVersion: file.format.version, hash: file.format.hash.name, rawLeaves, isNew: slot === undefined }
  }

  /**
   * Returns the current root, and the new blocks that it reaches, children before parents. The size of the root is only
   * known if another method has been called before. The editor can be used further afterwards.
   */
  finish(): { readonly root: TreeLink; readonly blocks: IpfsBlock[] } {
    const root = linkOf(this.#root.target)
    return { root: treeLinkOf(root), blocks: this.#context.blocks.reachedFrom(root) }
  }

  async #begin(): Promise<void> {
    this.#context.blocks.renewBudget()
    await this.#folders([])
  }

  #split(path: string): string[] {
    return splitPath(path, this.#init.maxPathBytes)
  }

  /** Returns the path of a new entry in a folder, and applies the limits to it. */
  #within(folder: Names, name: string | undefined): string[] {
    if (name === undefined) throw new TreeEditError('invalid', 'the destination of a copy of / needs a name')
    return this.#split(joinPath([...folder, name]))
  }

  async #applyOne(edit: TreeEdit): Promise<void> {
    const names = this.#split(edit.path)
    if (edit.op === 'put' || edit.op === 'cp') return await this.#place(edit, names)
    await this.#checkCid(edit.op === 'mv' ? this.#split(edit.from) : names, edit.ifCid)
    switch (edit.op) {
      case 'mkdir':
        return await this.#mkdir(names, edit.parents === true, formatOf(edit))
      case 'mv':
        return await this.#move(edit, names)
      case 'rm':
        return await this.#remove(edit, names)
      case 'write':
        return await this.#write(edit, names)
      case 'chmod':
        if (!Number.isInteger(edit.mode) || edit.mode < 0 || edit.mode > 0o7777)
          throw new TreeEditError('invalid', `a mode must be between 0 and 7777 in octal, not ${edit.mode.toString(8)}`)
        return await this.#restyle(names, { mode: goModeOf(edit.mode) })
      case 'touch': {
        if (edit.mtime === undefined) return await this.#restyle(names, this.#now())
        const { seconds, nanoseconds } = edit.mtime
        if (!Number.isSafeInteger(seconds) || !Number.isInteger(nanoseconds) || nanoseconds < 0 || nanoseconds >= 1e9)
          throw new TreeEditError('invalid', `${seconds} seconds and ${nanoseconds} nanoseconds are not a valid time`)
        return await this.#restyle(names, { mtime: seconds, mtimeNsecs: nanoseconds })
      }
      default:
        throw new TreeEditError('invalid', 'the kind of the edit is unknown')
    }
  }

  async #checkCid(names: Names, expected: CidString | undefined): Promise<void> {
    if (expected === undefined) return
    const slot = await this.#find(names)
    const actual = slot && linkOf(slot.target)
    if (expected === '' ? actual === undefined : actual && isSameContent(actual, linkTo(expected, 0))) return
    const found = actual === undefined ? 'does not exist' : `is ${textOf(actual)}`
    const problem = expected === '' ? `already exists: it ${found}` : `has changed: it ${found} now`
    throw new TreeEditError('changed', `${joinPath(names)} ${problem}`)
  }

  async #mkdir(names: Names, parents: boolean, format: CidFormat | undefined): Promise<void> {
    let folder = (await this.#folders([]))[0]!
    for (const [at, name] of names.entries()) {
      const [path, isLast] = [names.slice(0, at + 1), at === names.length - 1]
      const slot = await folder.get(name)
      if (slot === undefined) {
        if (!isLast && !parents) throw notFound(path)
        folder = new Folder(this.#context, format ?? folder.format)
        await this.#set(path, folder)
        continue
      }
      const next = isLast && !parents ? undefined : await this.#open(slot)
      if (next === undefined) throw isLast ? exists(path) : notADirectory(path)
      folder = next
      // Kubo also gives the requested format to a folder that exists already.
      if (isLast && format !== undefined) {
        await folder.restyle(format)
        await this.#set(path, folder)
      }
    }
    if (names.length === 0 && !parents) throw exists(names)
  }

  async #place(edit: EditOf<'put' | 'cp'>, path: Names): Promise<void> {
    const from = edit.op === 'cp' ? this.#split(edit.from) : [edit.cid]
    const isInto = edit.path.endsWith('/') && !(edit.overwrite === 'any' && path.length === 0)
    const names = isInto ? this.#within(path, from.at(-1)) : path
    await this.#checkCid(names, edit.ifCid)
    let link: Link
    if (edit.op === 'cp') link = linkOf((await this.#existing(from)).target)
    else if (edit.dagBytes !== undefined) link = linkTo(edit.cid, edit.dagBytes)
    else link = (await this.#context.blocks.open(linkTo(edit.cid, 0))).link
    const old = await this.#find(names)
    if (edit.parents) await this.#mkdir(names.slice(0, -1), true, undefined)
    if (old !== undefined) {
      if (edit.overwrite === undefined) throw exists(names)
      if (edit.overwrite !== 'any' && (await this.#isFolder(old))) throw isADirectory(names)
      if (linkOf(old.target).packedCid === link.packedCid) return
      this.#report(names, old)
    }
    await this.#checkInnerPaths(link, names, edit.op === 'cp' ? from : undefined)
    await this.#set(names, link)
  }

  /** An editor with a limit of its own holds removed files, which must be saved whatever their paths are. */
  async #checkInnerPaths(link: Link, to: Names, from: Names | undefined): Promise<void> {
    if (this.#init.maxPathBytes === undefined) await refuseLongPaths(this.#context.blocks, link, to, from)
  }

  async #move(edit: EditOf<'mv'>, path: Names): Promise<void> {
    const from = this.#split(edit.from)
    if (from.length === 0) throw new TreeEditError('invalid', 'the root cannot be moved')
    if (edit.from.endsWith('/'))
      throw new TreeEditError('not-found', `${edit.from} does not exist: leave out the slash at the end of the source`)
    const link = linkOf((await this.#existing(from)).target)
    let names = edit.path.endsWith('/') || path.length === 0 ? this.#within(path, from.at(-1)) : path
    let old = await this.#find(names)
    if (old !== undefined && (await this.#isFolder(old))) {
      names = this.#within(names, from.at(-1))
      old = await this.#find(names)
      if (old !== undefined) throw exists(names)
    }
    if (from.every((name, at) => name === names[at])) {
      if (names.length === from.length) return
      await this.#folders(names.slice(0, -1))
      throw new TreeEditError('invalid', `${joinPath(from)} cannot be moved into itself`)
    }
    if (old !== undefined && linkOf(old.target).packedCid !== link.packedCid) this.#report(names, old)
    await this.#checkInnerPaths(link, names, from)
    await this.#set(names, link)
    await this.#set(from, undefined)
  }

  async #remove({ recursive, force }: EditOf<'rm'>, names: Names): Promise<void> {
    if (names.length === 0) throw new TreeEditError('invalid', 'cannot delete root')
    const slot = await this.#find(names)
    if (slot === undefined && force) return
    if (slot === undefined) throw notFound(names)
    if (!recursive && !force && (await this.#isFolder(slot)))
      throw new TreeEditError('is-a-directory', `${joinPath(names)} is a directory, use -r to remove directories`)
    this.#report(names, slot)
    await this.#set(names, undefined)
  }

  async #markGone({ path, ifCid }: EditOf<'rm'>, pruner: Pruner): Promise<void> {
    const names = this.#split(path)
    if (names.length === 0) throw new TreeEditError('invalid', 'cannot delete root')
    const link = await pruner.mark(linkOf(this.#root.target), names)
    if (link === undefined || !isSameContent(link, linkTo(ifCid ?? '', 0)))
      throw new TreeEditError('changed', `${joinPath(names)} has changed: it is not ${ifCid} now`)
    this.#removed.push({ path: joinPath(names), ...treeLinkOf(link) })
  }

  async #write(edit: EditOf<'write'>, names: Names): Promise<void> {
    const { cid, dagBytes, fileBytes } = edit.data
    const data = { ...linkTo(cid, dagBytes), name: '', fileBytes: checkedSize(fileBytes) }
    const { file, slot, isUnread } = await this.#fileToWrite(edit)
    if (edit.parents) await this.#mkdir(names.slice(0, -1), true, formatOf(edit))
    const editor = new FileEditor(this.#context.blocks, file.format, hasRawLeaves(file, edit))
    const link = await editor.write(file, edit, data, this.#now())
    const losesBytes = isUnread || (edit.truncate ? 0 : (edit.offset ?? 0)) < sizeOf(file)
    if (slot !== undefined && losesBytes && linkOf(slot.target).packedCid !== link.packedCid) this.#report(names, slot)
    await this.#set(names, link)
  }

  /** Returns the file that a write starts from. `isUnread` means that it stands in for a denied file. */
  async #fileToWrite(options: WriteOptions): Promise<{ file: FileNode; slot?: Slot; isUnread?: boolean }> {
    const names = this.#split(options.path)
    const asked = formatOf(options)
    const slot = await this.#find(names)
    if (slot === undefined && (!options.create || options.path.endsWith('/'))) throw notFound(names)
    const parent = (await this.#folders(names.slice(0, -1), options.parents)).at(-1)!
    const format = asked ?? parent.format
    if (slot === undefined) return { file: emptyFile(format) }
    try {
      const file = await this.#openFile(slot)
      if (file === undefined) throw isADirectory(names)
      if (file.type === 'symlink') throw new TreeEditError('invalid', `${joinPath(names)} is a symbolic link`)
      // A replaced file gets the format of a new one, and so the same CID.
      return { file: options.truncate ? { ...file, type: 'file', format } : file, slot }
    } catch (error) {
      if (!options.truncate || !isDenied(error)) throw error
      return { file: emptyFile(format), slot, isUnread: true }
    }
  }

  async #restyle(names: Names, stat: FileStat): Promise<void> {
    const slot = await this.#existing(names)
    const file = await this.#openFile(slot)
    if (file !== undefined)
      return await this.#set(names, new FileEditor(this.#context.blocks, file.format).restyle(file, stat))
    const folder = (await this.#open(slot))!
    // Kubo gives a folder a version 0 CID when it changes its mode or time.
    await folder.restyle(VERSION_0, stat)
    await this.#set(names, folder)
  }

  #now(): FileStat {
    const ms = Math.floor((this.#init.now ?? Date.now)())
    return { mtime: Math.floor(ms / 1000), mtimeNsecs: (ms % 1000) * 1e6 }
  }

  #report(names: Names, { target }: Slot): void {
    const link = treeLinkOf(target)
    // The first content of a new tree replaces nothing.
    if (names.length > 0 || link.cid !== EMPTY_FOLDER) this.#removed.push({ path: joinPath(names), ...link })
  }

  /** Sets or deletes the entry at a path whose parent exists, and marks the folders above it as changed. */
  async #set(names: Names, target: Link | Folder | undefined): Promise<void> {
    if (names.length === 0) {
      this.#root = { ...this.#root, target: target! }
      await this.#folders([])
      return
    }
    const folders = await this.#folders(names.slice(0, -1))
    let child = target
    for (let at = names.length - 1; at >= 0; at--) {
      const folder = folders[at]!
      await (child === undefined ? folder.delete(names[at]!) : folder.set(names[at]!, child))
      child = folder
    }
  }

  /** Opens the root and each folder of a path. With `mayEndEarly`, it stops at the first name that does not exist. */
  async #folders(names: Names, mayEndEarly = false): Promise<Folder[]> {
    const folders: Folder[] = []
    for (let at = 0; at <= names.length; at++) {
      const slot = at === 0 ? this.#root : await folders.at(-1)!.get(names[at - 1]!)
      if (slot === undefined && mayEndEarly) break
      if (slot === undefined) throw notFound(names.slice(0, at))
      const folder = await this.#open(slot)
      if (folder === undefined) throw notADirectory(names.slice(0, at))
      folders.push(folder)
    }
    return folders
  }

  async #find(names: Names): Promise<Slot | undefined> {
    if (names.length === 0) return this.#root
    const folders = await this.#folders(names.slice(0, -1), true)
    return await folders[names.length - 1]?.get(names.at(-1)!)
  }

  async #existing(names: Names): Promise<Slot> {
    const slot = await this.#find(names)
    if (slot === undefined) throw notFound(names)
    return slot
  }

  /** Returns undefined if the entry is not a folder. */
  async #open(slot: Slot): Promise<Folder | undefined> {
    if (slot.target instanceof Folder) return slot.target
    if (unpackCid(slot.target.packedCid).code === RAW) return undefined
    const folder = Folder.of(this.#context, await this.#context.blocks.open(slot.target))
    if (folder !== undefined) slot.target = folder
    return folder
  }

  /** Returns undefined if the entry is a folder. */
  async #openFile({ target }: Slot): Promise<FileNode | undefined> {
    if (target instanceof Folder) return undefined
    const block = await this.#context.blocks.open(target)
    if (block.type === 'directory' || block.type === 'shard') return undefined
    return new FileEditor(this.#context.blocks, block.format).nodeOf(block)
  }

  /** An entry that is denied or is not valid UnixFS counts as a file, so that it can be removed and replaced. */
  async #isFolder(slot: Slot): Promise<boolean> {
    try {
      return (await this.#open(slot)) !== undefined
    } catch (error) {
      if (isOpaque(error)) return false
      throw error
    }
  }
}

const notFound = (names: Names) => new TreeEditError('not-found', `${joinPath(names)}: file does not exist`)
const exists = (names: Names) => new TreeEditError('exists', `${joinPath(names)}: file already exists`)
const notADirectory = (names: Names) => new TreeEditError('not-a-directory', `${joinPath(names)} is not a directory`)
const isADirectory = (names: Names) => new TreeEditError('is-a-directory', `${joinPath(names)} is a directory`)

function checkedSize(bytes: number): number {
  if (!Number.isSafeInteger(bytes) || bytes < 0) throw new TreeEditError('invalid', `${bytes} is not a valid size`)
  return bytes
}

function linkTo(cid: CidString, dagBytes: number): Link {
  let packedCid: string
  try {
    packedCid = packCid(parseCid(cid))
  } catch (cause) {
    throw new TreeEditError('invalid', (cause as Error).message, { cause })
  }
  return { packedCid, dagBytes: checkedSize(dagBytes) }
}

function treeLinkOf(target: Link | Folder): TreeLink {
  const link = linkOf(target)
  return { cid: textOf(link), dagBytes: link.dagBytes }
}

const isSameContent = (a: Link, b: Link): boolean => unpackCid(a.packedCid).toV1().equals(unpackCid(b.packedCid).toV1())
