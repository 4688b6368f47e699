/**
 * Finds the entries of trees that contain a block. An erasure never ends the claim of a tree, so it removes these
 * entries instead (`erase/tree-removal.ts`). Only blocks that this peer has are read.
 */

import { fallbackOn, slicesOf } from '@quorate/base'
import { escapeName, unescapeName } from '@quorate/base/byte-names'
import { type CidString, maxCidLength, type TreeEntry } from '@quorate/client/api'
import { type BlockSearch, EMPTY_FOLDER, type IpfsConnector, TreeEditError } from '@quorate/ipfs'
import { blockKey, builtInBytes, parseCid } from '@quorate/ipfs/dag'
import { editInThread, type FolderLink, folderLinks, type ThreadEditor } from '@quorate/ipfs/edit'
import type { TreesApi } from '@quorate/ports'
import { forkRemoved, removedRootOf } from '../../files/index.ts'

/**
 * One search lists only as many entries of a tree as a single change can remove, and the next search finds the rest.
 * The cost of an entry is an upper bound on the length of the edit that removes it.
 */
const MAX_COST = 900_000
const costOf = ({ place, cid }: TreeEntry): number => 64 + cid.length + 2 * place.length
const PAGE_LINKS = 2048
/** Limits for hostile folders, whose shards may be nested to any depth and linked any number of times. */
const MAX_SHARD_LEVELS = 32
const MAX_VISITS = 100_000
/**
 * After it has followed this many links to entries that it has seen before, a search stops listing every path. It then
 * lists only enough paths to pass through each distinct folder, which is all that the removal needs.
 */
const MAX_REPEATS = 256

export interface TreeSearchInit {
  readonly trees: Pick<TreesApi, 'list'>
  readonly connector: Pick<IpfsConnector, 'getBlock'>
  /** The search for `block`. It remembers what it has walked, so asking it about parts of a tree is cheap. */
  readonly search: Pick<BlockSearch, 'among'>
  readonly block: CidString
  readonly signal: AbortSignal
}

interface Found {
  readonly names: readonly string[]
  readonly cid: CidString
  /** Whether the path leads through a folder that the search has reached by another path before. */
  readonly isRepeat?: boolean
}

export async function* entriesContaining(init: TreeSearchInit): AsyncGenerator<TreeEntry> {
  const { trees, connector, search, block, signal } = init
  const read = async (cid: CidString): Promise<Uint8Array> =>
    builtInBytes(parseCid(cid)) ?? (await connector.getBlock(cid, { signal, isLocal: true }))
  const editorOf = (root: CidString) => editInThread(root, { read, signal }, '/search')
  const isBlock = (cid: CidString): boolean => blockKey(parseCid(cid)) === blockKey(parseCid(block))
  const among = async (cids: readonly CidString[]): Promise<ReadonlySet<CidString>> => {
    const found = new Set<CidString>()
    for (const batch of slicesOf(cids, PAGE_LINKS)) {
      const roots = Array.from(new Set(batch), (cid) => ({ cid, mode: 'recursive' }) as const)
      for (const cid of await search.among(roots, { signal })) found.add(cid)
    }
    return found
  }

  /** Returns the smallest entries below a root that contain the block, and that an edit can name. */
  async function below(root: CidString, open: (root: CidString) => ThreadEditor): Promise<Found[]> {
    if ((await among([root])).size === 0) return []
    let editor = open(root)
    using _editors = { [Symbol.dispose]: () => editor[Symbol.dispose]() }
    let [visits, repeats] = [0, 0]
    /** For each block that was read, its links that lead to the searched block. Undefined if it is no folder. */
    const seen = new Map<CidString, readonly FolderLink[] | undefined>()
    const isNameable = async ({ names, cid }: Found): Promise<boolean> => {
      // An inline CID can be too long for an edit.
      if (cid.length > maxCidLength) return false
      if (editor.isFull) {
        editor[Symbol.dispose]()
        editor = open(root)
      }
      const link = await editor.linkAt(`/${names.join('/')}`).catch(fallbackOn(TreeEditError))
      return link?.cid === cid
    }
    async function linksToBlock(cid: CidString): Promise<FolderLink[] | undefined> {
      const links = isBlock(cid) ? undefined : await folderLinks(cid, await read(cid))
      const containing = await among(links?.map((link) => link.cid) ?? [])
      return links?.filter((link) => containing.has(link.cid))
    }
    const found: Found[] = []
    /** Adds the entries below one block of a folder to `found`. Returns false if it can only go as a whole. */
    async function visit(cid: CidString, folder: Found, level: number): Promise<boolean> {
      const isKnown = seen.has(cid)
      const links = isKnown ? seen.get(cid) : await linksToBlock(cid)
      // A later visit needs only a few of the links.
      seen.set(cid, links?.slice(0, MAX_REPEATS))
      if (links === undefined || level > MAX_SHARD_LEVELS) return false
      const isRepeat = isKnown || folder.isRepeat === true
      /** Beyond the limit, a block gets one more path to a known file, and one through a known folder. */
      const repeated = new Set<boolean>()
      for (const { name, cid: link } of links) {
        if (isKnown || seen.has(link)) {
          const isToFolder = isKnown || seen.get(link) !== undefined
          if (++repeats > MAX_REPEATS && repeated.has(isToFolder)) continue
          repeated.add(isToFolder)
        }
        if (++visits > MAX_VISITS) break
        const entry = { names: [...folder.names, name ?? ''], cid: link, isRepeat }
        if (name === undefined) {
          if (!(await visit(link, { ...folder, isRepeat }, level + 1))) return false
        } else if (await isNameable(entry)) await enter(entry)
        // If only this path to a folder is too long, the folder need not go.
        else if (!isKnown) return false
      }
      return true
    }
    async function enter(entry: Found): Promise<void> {
      const before = found.length
      if (await visit(entry.cid, entry, 0)) return
      seen.set(entry.cid, undefined)
      found.splice(before, Infinity, entry)
    }
    await enter({ names: [], cid: root })
    // If the list is cut off, it must still pass through the folders above the copies, so that the copies stay shared.
    const rank = ({ isRepeat }: Found): number => Number(isRepeat !== true)
    return repeats > MAX_REPEATS ? found.sort((a, b) => rank(a) - rank(b)) : found
  }

  async function* inTree(owner: string, root: CidString, outer: CidString | undefined): AsyncGenerator<TreeEntry> {
    for (const { names, cid } of await below(root, editorOf)) {
      const path = `/${names.join('/')}`
      yield { owner, path: path.toWellFormed(), cid, removed: false, place: escapeName(path) }
    }
    if (outer === undefined || (await among([outer])).size === 0) return
    using editor = editorOf(EMPTY_FOLDER)
    const removed = await removedRootOf(editor, outer)
    // The outer root itself disappears with the last removed file.
    const found = isBlock(outer)
      ? [{ names: [], cid: removed }]
      : await below(removed, (cid) => forkRemoved(editorOf(EMPTY_FOLDER), cid))
    for (const { names, cid } of found) {
      const [, escaped = '/', time, ...inside] = names
      const path = [unescapeName(escaped), ...inside].join('/').replace(/^\/\//, '/').toWellFormed()
      const place = escapeName(`/${names.join('/')}`)
      yield { owner, path, cid, removed: true, ...(time !== undefined && { removedAtMs: Number(time) }), place }
    }
  }

  const all = await trees.list({ signal })
  for (const { tree, root, outerRoot } of all) {
    let cost = 0
    for await (const entry of inTree(tree, root, outerRoot)) {
      cost += costOf(entry)
      if (cost > MAX_COST) break
      yield entry
    }
  }
}

/** Identifies an entry, which several holders may report. */
export const keyOfEntry = ({ owner, removed, place }: TreeEntry): string => `${owner} ${removed} ${place}`
