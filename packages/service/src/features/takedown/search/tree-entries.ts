/**
 * Finds the entries of trees that contain a block. An erasure never ends the claim of a tree, so it removes these
 * entries instead (`erase/tree-removal.ts`). Only blocks that this peer has are read.
 */

import { escapeName, unescapeName } from '@quorate/base/byte-names'
import { type CidString, maxCidLength, type TreeEntry } from '@quorate/client/api'
import { type BlockSearch, EMPTY_FOLDER, type IpfsConnector, TreeEditError } from '@quorate/ipfs'
import { blockKey, builtInBytes, parseCid } from '@quorate/ipfs/dag'
import { folderLinks, TreeEditor } from '@quorate/ipfs/edit'
import type { TreesApi } from '@quorate/ports'
import { FeatureOffError } from '../../../state/feature-levels.ts'
import { forkRemoved, removedRootOf } from '../../files/index.ts'

/**
 * One search lists only as many entries of a tree as a single change can remove, and the next search finds the rest.
 * The cost of an entry is an upper bound on the length of the edit that removes it.
 */
const MAX_COST = 900_000
const costOf = ({ place, cid }: TreeEntry): number => 64 + cid.length + 2 * place.length
/** Limits for hostile folders, whose shards may be nested to any depth and linked any number of times. */
const MAX_SHARD_LEVELS = 32
const MAX_VISITS = 100_000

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
}

export async function* entriesContaining(init: TreeSearchInit): AsyncGenerator<TreeEntry> {
  const { trees, connector, search, block, signal } = init
  const read = async (cid: CidString): Promise<Uint8Array> =>
    builtInBytes(parseCid(cid)) ?? (await connector.getBlock(cid, { signal, isLocal: true }))
  const editorOf = (root: CidString) => new TreeEditor(root, { read, signal })
  const isBlock = (cid: CidString): boolean => blockKey(parseCid(cid)) === blockKey(parseCid(block))
  const among = async (cids: readonly CidString[]): Promise<ReadonlySet<CidString>> => {
    const roots = cids.map((cid) => ({ cid, mode: 'recursive' }) as const)
    return new Set(await search.among(roots, { signal }))
  }

  /** Yields the smallest entries below a root that contain the block, and that an edit can name. */
  async function* below(root: CidString, open: (root: CidString) => TreeEditor): AsyncGenerator<Found> {
    let editor = open(root)
    let visits = 0
    const isNameable = async ({ names, cid }: Found): Promise<boolean> => {
      // An inline CID can be too long for an edit.
      if (cid.length > maxCidLength) return false
      if (editor.isFull) editor = open(root)
      try {
        return (await editor.linkAt(`/${names.join('/')}`))?.cid === cid
      } catch (error) {
        if (error instanceof TreeEditError) return false
        throw error
      }
    }
    /** Lists the entries of a folder that contain the block. Returns false if the folder can only go as a whole. */
    async function list(cid: CidString, names: readonly string[], found: Found[], level = 0): Promise<boolean> {
      if (isBlock(cid) || level > MAX_SHARD_LEVELS) return false
      if (++visits > MAX_VISITS) return true
      const links = folderLinks(cid, await read(cid))
      if (links === undefined) return false
      const containing = await among(links.map((link) => link.cid))
      for (const { name, cid: link } of links) {
        if (!containing.has(link) || ++visits > MAX_VISITS) continue
        const entry = { names: [...names, name ?? ''], cid: link }
        if (name === undefined) {
          if (!(await list(link, names, found, level + 1))) return false
        } else if (await isNameable(entry)) found.push(entry)
        else return false
      }
      return true
    }
    const stack: Found[] = (await among([root])).size > 0 ? [{ names: [], cid: root }] : []
    for (let entry = stack.pop(); entry !== undefined; entry = stack.pop()) {
      const found: Found[] = []
      if (await list(entry.cid, entry.names, found)) for (const child of found.reverse()) stack.push(child)
      else yield entry
    }
  }

  async function* inTree(owner: string, root: CidString, outer: CidString | undefined): AsyncGenerator<TreeEntry> {
    for await (const { names, cid } of below(root, editorOf)) {
      const path = `/${names.join('/')}`
      yield { owner, path: path.toWellFormed(), cid, removed: false, place: escapeName(path) }
    }
    if (outer === undefined || (await among([outer])).size === 0) return
    const removed = await removedRootOf(editorOf(EMPTY_FOLDER), outer)
    // The outer root itself disappears with the last removed file.
    const found = isBlock(outer)
      ? [{ names: [], cid: removed }]
      : below(removed, (cid) => forkRemoved(editorOf(EMPTY_FOLDER), cid))
    for await (const { names, cid } of found) {
      const [, escaped = '/', time, ...inside] = names
      const path = [unescapeName(escaped), ...inside].join('/').replace(/^\/\//, '/').toWellFormed()
      const place = escapeName(`/${names.join('/')}`)
      yield { owner, path, cid, removed: true, ...(time !== undefined && { removedAtMs: Number(time) }), place }
    }
  }

  const all = await trees.list({ signal }).catch((error: unknown) => {
    if (error instanceof FeatureOffError) return []
    throw error
  })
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
