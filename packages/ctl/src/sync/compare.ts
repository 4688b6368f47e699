/**
 * Compares a folder with the previous version of its destination. It descends only where the CIDs differ, and on its
 * way opens the old blocks whose links the new version can reuse. It adds the entries that must stay to the folder.
 */

import { RAW } from '@quorate/backup/blocks'
import type { SyncReport } from '@quorate/client'
import type { UnixfsNode } from '../content/unixfs.ts'
import type { Difference } from './difference.ts'
import { type Link, type LocalFolder, namesIn } from './local-folder.ts'
import type { Folder } from './scan.ts'

type Change = NonNullable<SyncReport['changes']>[number]
/** Numbers of files and symbolic links. */
export type Counts = Record<Change['change'], number>

interface CompareOptions {
  /** Only a `list` has `changes`. For `blocks`, the counts are incomplete too, and the fewest blocks are opened. */
  readonly wants: 'blocks' | 'counts' | 'list'
  /** Whether the destination keeps a path that the source lacks. It always keeps the paths that were skipped. */
  readonly keeps?: ((path: string, isFolder: boolean) => boolean) | undefined
}

/** An old entry that the source lacks. `parent` returns the folder in which it can stay, if there can be one. */
interface Gone {
  readonly name: string
  readonly path: string
  readonly link: Link
  readonly parent: (() => Folder) | undefined
}

export async function compare(
  local: LocalFolder,
  destination: Pick<Difference, 'previous' | 'base'>,
  options: CompareOptions
): Promise<{ readonly counts: Counts; readonly changes: Change[] }> {
  const { previous, base } = destination
  const { skipped } = local.scan
  const lists = options.wants === 'list'
  const keeps = (path: string, isFolder: boolean) =>
    !/(?:^|\/)$/.test(path) && (skipped.has(path) || options.keeps?.(path, isFolder))
  const counts = { added: 0, changed: 0, deleted: 0 }
  const changes: Change[] = []
  /** The number of files in each new entry, by its CID. */
  const added = new Map<string, number>()
  const vanished: Gone[] = []
  const note = (change: Change['change'], path: string): void => {
    if (path === '') return
    if (!path.endsWith('/')) counts[change]++
    if (lists) changes.push({ change, path })
  }

  /** Lists an old folder, without the entries below the shards for which `skips` returns true. */
  async function entriesOf(
    node: UnixfsNode | undefined,
    skips: (shard: string) => boolean,
    into = new Map<string, Link>()
  ) {
    if (node?.type !== 'folder' || node.links === undefined) return into
    const shards: string[] = []
    node.links.dropRepeatedNames()
    for (let at = 0; at < node.links.linkCount; at++) {
      const [name, cid] = [node.entryName(at), node.links.link(at)]
      if (name !== undefined) into.set(name, { cid, size: node.links.size(at) })
      else if (!skips(cid)) shards.push(cid)
    }
    await Promise.all(shards.map(async (cid) => void (await entriesOf(await previous.open(cid), skips, into))))
    return into
  }

  function add(parent: Folder, at: number): void {
    const folder = parent.folders.get(at)
    note('added', folder === undefined ? local.pathOf(parent, parent.names[at]!) : local.pathOf(folder, ''))
    if (folder !== undefined) for (const entry of local.entriesOf(folder)) add(folder, entry)
  }

  async function remove({ name, path, link, parent }: Gone, seeksMoved: boolean): Promise<void> {
    const { cid } = link
    if (parent && keeps(path, false) && keeps(path, true)) return local.adopt(parent(), name, link)
    // A folder that was only renamed need not be read to count its files.
    if (!lists && options.keeps === undefined && added.has(cid)) {
      counts.deleted += added.get(cid)!
      return
    }
    const node = cid.charCodeAt(0) === 1 && cid.charCodeAt(1) === RAW ? undefined : await previous.open(cid)
    if (parent && keeps(path, node?.type === 'folder')) return local.adopt(parent(), name, link)
    note('deleted', node?.type === 'folder' ? `${path}/` : path)
    if (node?.type === 'file' && seeksMoved) await previous.openFile(node)
    let folder: Folder | undefined
    const own = parent && (() => (folder ??= local.adoptFolder(parent(), name)))
    const entries = await entriesOf(node, () => false)
    await Promise.all(
      Array.from(entries, ([name, link]) => remove({ name, path: `${path}/${name}`, link, parent: own }, seeksMoved))
    )
  }

  async function pair(parent: Folder, at: number, old: Link | undefined): Promise<void> {
    const cid = parent.cids[at]!
    if (cid === old?.cid) return
    const folder = parent.folders.get(at)
    const path = local.pathOf(parent, parent.names[at]!)
    const node = old && (await previous.open(old.cid))
    if (old !== undefined) local.replaced.set(path, old)
    if (old === undefined || (node?.type === 'folder') !== (folder !== undefined)) {
      if (old !== undefined) vanished.push({ name: parent.names[at]!, path, link: old, parent: undefined })
      const before = counts.added
      add(parent, at)
      return void added.set(cid, counts.added - before)
    }
    if (folder === undefined) {
      note('changed', path)
      return node && !lists ? await previous.openFile(node) : undefined
    }
    const encoded = await local.encode(parent, at)
    const shared = new Set<string>()
    const entries = await entriesOf(node, (shard) => encoded.blocks.has(shard) && Boolean(shared.add(shard)))
    const names = namesIn(encoded, (shard) => shared.has(shard))
    for (const [name, link] of entries)
      if (!names.has(name)) vanished.push({ name, path: local.pathOf(folder, name), link, parent: () => folder })
    const differing = local
      .entriesOf(folder)
      .filter(
        (entry) => names.has(folder.names[entry]!) && entries.get(folder.names[entry]!)?.cid !== folder.cids[entry]
      )
    // The entries are equal, so the folder's own mode, time or encoding differs.
    if (differing.length === 0 && entries.size === names.size) note('changed', local.pathOf(folder, '') || './')
    await Promise.all(differing.map((entry) => pair(folder, entry, entries.get(folder.names[entry]!))))
  }

  await local.hash()
  const { cid } = local
  await pair(local.scan.top, 0, base === undefined ? undefined : { cid: base, size: 0 })
  // What seems new may have been moved out of a folder that is gone.
  const seeksMoved = !lists && added.keys().some((one) => !previous.has(one))
  if (options.wants !== 'blocks' || seeksMoved) await Promise.all(vanished.map((gone) => remove(gone, seeksMoved)))
  // The entries that stay have changed the folders above them.
  if (local.cid !== cid) return await compare(local, destination, options)
  return { counts, changes: changes.sort((a, b) => (a.path < b.path ? -1 : 1)) }
}
