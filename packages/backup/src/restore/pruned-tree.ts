/**
 * Builds a saved tree of files without its erased content. This happens before anything is sent, so the cluster never
 * receives an erased block, or a block that only erased content links to.
 *
 * It uses the same rules and editor as `quorate-ctl erase` ("Trees of files" in `docs/operate/take-down.md`). The
 * result therefore has the CID that the erasure gave the same tree in the cluster.
 */

import { fallbackOn } from '@quorate/base'
import { unescapeName } from '@quorate/base/byte-names'
import { cidToBytes, treeMark } from '@quorate/client/api'
import { builtInBytes, loadEditor, type TreeEdit, type TreeLink } from '@quorate/ipfs/blocks'
import { CID } from 'multiformats/cid'
import { BackupError } from '../errors.ts'
import type { BlockReader } from './block-reader.ts'
import type { ErasedIn } from './denials.ts'
import { type ListedPin, listedPin } from './listed-pin.ts'
import type { LeftOutEntry } from './report.ts'
import type { StoredContent } from './stored-content.ts'

const { EMPTY_FOLDER, folderLinks, TreeEditError, TreeEditor } = await loadEditor()

/** The number of paths that are listed for one tree. A few folders that link to each other can form billions. */
const MAX_LISTED = 1000
/** The limit for a path among the removed files, where escaping can triple the 4,096 bytes of a path. */
const MAX_PATH_BYTES = 13_000
/** Removed files are stored as `/<expiry>/<escaped path>/<time>`. The folders of these levels are never left empty. */
const REMOVED_LEVELS = 2
const EMPTY: TreeLink = { cid: EMPTY_FOLDER, dagBytes: 4 }

export interface PruneComponents {
  readonly content: StoredContent
  readonly reader: BlockReader
  readonly erasedIn: ErasedIn
}

export interface PrunedTree {
  /** The pin to restore in place of the saved one. Undefined if nothing remains of the tree. */
  readonly pin: ListedPin | undefined
  readonly leftOut: readonly LeftOutEntry[]
  /** Whether more paths were left out than `leftOut` lists. */
  readonly hasMore: boolean
}

/** What becomes of a file or folder that contains erased content. */
interface Pruned {
  readonly cid: string
  /** The folder that takes its place. Undefined if it is left out. */
  readonly link?: TreeLink | undefined
  /** Its entries that contain erased content, by name. Undefined if it is left out as a whole. */
  readonly entries?: ReadonlyMap<string, Pruned>
}

/**
 * Adds the blocks of the changed folders to `content`, and returns the pin of the new root.
 *
 * @throws {BackupError} `damaged` if a block on the way to erased content cannot be read
 */
export async function pruneTree(parts: PruneComponents, saved: ListedPin, signal: AbortSignal): Promise<PrunedTree> {
  const pruner = new Pruner(parts, signal)
  const json = JSON.parse(saved.line) as { readonly metadata: Record<string, unknown> }
  const isOuter = String(json.metadata[treeMark]).startsWith('outer')
  const leftOut: LeftOutEntry[] = []
  async function restOf(top: TreeLink, removed: boolean, isErased = false): Promise<TreeLink> {
    if (!isErased && pruner.erasedIn(top.cid) === undefined) return top
    const pruned = isErased ? { cid: saved.cid } : await pruner.prune(top.cid, removed ? REMOVED_LEVELS : 0)
    for (const [path, cid] of pathsOf(pruned).take(MAX_LISTED + 1 - leftOut.length))
      leftOut.push({ tree: saved.name, path: shownPath(path, removed), removed, erased: pruner.erasedIn(cid)! })
    return pruned.link ?? EMPTY
  }

  let root: TreeLink
  if (isOuter) {
    const outer = pruner.open(saved.cid)
    const files = await restOf((await outer.linkAt('/files')) ?? EMPTY, false)
    const removed = await restOf((await outer.linkAt('/removed')) ?? EMPTY, true, pruner.isErased(saved.cid))
    root = await pruner.edit(EMPTY_FOLDER, [
      { op: 'put', path: '/files', ...files },
      { op: 'put', path: '/removed', ...removed }
    ])
    if (files.cid === EMPTY_FOLDER && removed.cid === EMPTY_FOLDER) root = EMPTY
  } else root = await restOf({ cid: saved.cid, dagBytes: 0 }, false)

  const pin = { ...listedPin(JSON.stringify({ ...json, cid: root.cid })), savedCid: saved.cid }
  const hasMore = leftOut.splice(MAX_LISTED).length > 0
  return { pin: root.cid === EMPTY_FOLDER ? undefined : pin, leftOut, hasMore }
}

class Pruner {
  readonly #parts: PruneComponents
  readonly #signal: AbortSignal
  /** The results of `prune`, so that a folder is edited once however many paths lead to it. */
  readonly #pruned = new Map<string, Pruned>()

  constructor(components: PruneComponents, signal: AbortSignal) {
    this.#parts = components
    this.#signal = signal
    this.#add(EMPTY_FOLDER, builtInBytes(parse(EMPTY_FOLDER))!)
  }

  erasedIn(cid: string): string | undefined {
    return this.#parts.erasedIn({ cid, name: '', needs: 'dag' })
  }

  isErased(cid: string): boolean {
    return this.#parts.erasedIn({ cid, name: '', needs: 'block' }) !== undefined
  }

  open(root: string): InstanceType<typeof TreeEditor> {
    return new TreeEditor(root, { read: (cid) => this.#read(cid), signal: this.#signal, maxPathBytes: MAX_PATH_BYTES })
  }

  /**
   * @param cid - a file or folder that contains erased content
   * @param levels - this many levels of folders below `cid` are left out if they become empty
   */
  async prune(cid: string, levels: number): Promise<Pruned> {
    const key = `${levels} ${cid}`
    if (!this.#pruned.has(key)) this.#pruned.set(key, (await this.#pruneEntries(cid, levels)) ?? { cid })
    return this.#pruned.get(key)!
  }

  /** Returns undefined if the content can only be left out as a whole. */
  async #pruneEntries(cid: string, levels: number): Promise<Pruned | undefined> {
    const affected = await this.#affected(cid)
    if (affected === undefined) return undefined
    const entries = new Map<string, Pruned>()
    const edits: TreeEdit[] = []
    for (const [name, ifCid] of affected) {
      const entry = await this.prune(ifCid, Math.max(0, levels - 1))
      entries.set(name, entry)
      // `ifCid` fails for a name that cannot be written in a path, such as `..`.
      const place = { path: `/${name}`, ifCid }
      const link = levels > 0 && entry.link?.cid === EMPTY_FOLDER ? undefined : entry.link
      edits.push(link ? { op: 'put', ...place, ...link, overwrite: 'any' } : { op: 'rm', ...place, force: true })
    }
    const link = await this.edit(cid, edits).catch(fallbackOn(TreeEditError))
    if (link === undefined) return undefined
    // The folder that remains may itself have been erased.
    return this.erasedIn(link.cid) === undefined ? { cid, link, entries } : { cid: link.cid }
  }

  /**
   * Returns the CIDs of a folder's entries that contain erased content, by name. Returns undefined if the CID is not a
   * folder, or if the folder's own block or one of its shards is erased.
   */
  async #affected(folder: string): Promise<Map<string, string> | undefined> {
    const entries = new Map<string, string>()
    const shards = new Set([folder])
    for (const shard of shards) {
      const links = this.isErased(shard) ? undefined : await folderLinks(shard, await this.#read(shard))
      if (links === undefined) return undefined
      for (const { name, cid } of links) {
        if (this.erasedIn(cid) === undefined) continue
        if (name === undefined) shards.add(cid)
        else entries.set(name, cid)
      }
    }
    return entries
  }

  /** Applies edits to a folder, and adds the new blocks to the content. */
  async edit(folder: string, edits: readonly TreeEdit[]): Promise<TreeLink> {
    let editor = this.open(folder)
    const finish = (): TreeLink => {
      const { root, blocks } = editor.finish()
      for (const { cid, bytes } of blocks) this.#add(cid, bytes)
      return root
    }
    for (const edit of edits) {
      if (editor.isFull) editor = this.open(finish().cid)
      await editor.apply([edit])
    }
    return finish()
  }

  #add(cid: string, bytes: Uint8Array): void {
    this.#parts.content.add({ cid: parse(cid), bytes })
  }

  async #read(text: string): Promise<Uint8Array> {
    const { content, reader } = this.#parts
    const cid = parse(text)
    const builtIn = builtInBytes(cid)
    if (builtIn !== undefined) return builtIn
    const [block] = await Array.fromAsync(reader.blocks([content.graph.node(cid.bytes)], this.#signal))
    if (block === undefined) throw new BackupError(`no file has an intact copy of block ${text}`, 'damaged')
    const bytes = Uint8Array.from(block.bytes)
    reader.giveBack(block.bytes)
    return bytes
  }
}

const parse = (cid: string): CID => CID.decode(cidToBytes(cid))

/** Yields the path and the CID of everything that is left out as a whole. Overlong paths are cut off. */
function* pathsOf(top: Pruned): Generator<readonly [path: string, cid: string]> {
  const stack: (readonly [path: string, Pruned])[] = [['', top]]
  for (let next = stack.pop(); next !== undefined; next = stack.pop()) {
    const [path, { cid, entries }] = next
    if (entries === undefined) yield [path, cid]
    else if (path.length > MAX_PATH_BYTES) yield [`${path}/…`, cid]
    else for (const [name, entry] of [...entries].reverse()) stack.push([`${path}/${name}`, entry])
  }
}

/** Returns the path under which users know an entry. For a removed file, that is the path that it had in the tree. */
function shownPath(path: string, isRemoved: boolean): string {
  const [, , escaped = '', , ...inside] = path.split('/')
  const shown = isRemoved ? [unescapeName(escaped), ...inside].join('/').replace(/^\/\//, '/') : path
  return shown.toWellFormed() || '/'
}
