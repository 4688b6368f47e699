/**
 * Compares a folder with the previous version of its destination. It descends only where the CIDs differ, and on its
 * way opens the old blocks whose links the new version can reuse. It adds the entries that must stay to the folder.
 */

import { RAW, unpackCid } from '@quorate/backup/blocks'
import type { SyncReport } from '@quorate/client'
import { decodeNode, type UnixfsNode } from '../content/unixfs.ts'
import type { Difference } from './difference.ts'
import { type Link, type LocalFolder, namesIn } from './local-folder.ts'
import { type FileChange, matchFiles } from './match-files.ts'
import type { Folder } from './scan.ts'

type Change = NonNullable<SyncReport['changes']>[number]
/** Numbers of files and symbolic links. */
export type Counts = Record<Change['change'] | 'moved' | 'touched', number>

export interface Comparison {
  readonly counts: Counts
  readonly changes: Change[]
  readonly files: readonly FileChange[]
  /** The paths that must stay, but cannot, because the source has an entry of another type in their way. */
  readonly blocked: readonly string[]
}

interface CompareOptions {
  /** Only a `list` has `changes`. For `blocks`, the counts are incomplete too, and the fewest blocks are opened. */
  readonly wants: 'blocks' | 'counts' | 'list'
  /** Whether the destination keeps a path that the source lacks. It always keeps the paths that were skipped. */
  readonly keeps?: ((path: string, isFolder: boolean) => boolean) | undefined
  /** The `paths` that must not change. Those that differ from the source stay, and are added to `kept`. */
  readonly locked?: { readonly paths: readonly string[]; readonly kept: Set<string> } | undefined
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
): Promise<Comparison> {
  const { previous, base } = destination
  const { skipped } = local.scan
  const lists = options.wants === 'list'
  const keeps = (path: string, isFolder: boolean) =>
    !/(?:^|\/)$/.test(path) && (skipped.has(path) || options.keeps?.(path, isFolder))
  const { locked } = options
  const isLocked = (path: string) => locked?.paths.includes(path)
  const hasLocked = (path: string) => locked?.paths.some((one) => path === '' || one.startsWith(`${path}/`))
  const files: FileChange[] = []
  const folders: Change[] = []
  const blocked: string[] = []
  /** The new entries by their CIDs. A file has no value. */
  const added = new Map<string, Folder | undefined>()
  /** The CIDs of the new entries that are not inside another new entry. */
  const addedTops: string[] = []
  const vanished: Gone[] = []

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
    added.set(parent.cids[at]!, folder)
    if (folder === undefined)
      return void files.push({ path: local.pathOf(parent, parent.names[at]!), entry: [parent, at] })
    if (folder !== local.root) folders.push({ change: 'added', path: local.pathOf(folder, '') })
    for (const entry of local.entriesOf(folder)) add(folder, entry)
  }

  /** Deletes an old entry that is equal to a new one, and so need not be read. */
  function removeLike(path: string, old: Link, like: Folder | undefined): void {
    if (like === undefined) return void files.push({ path, old })
    folders.push({ change: 'deleted', path: `${path}/` })
    for (const at of local.entriesOf(like))
      removeLike(`${path}/${like.names[at]}`, { cid: like.cids[at]!, size: like.sizes[at]! }, like.folders.get(at))
  }

  async function remove({ name, path, link, parent }: Gone, seeksMoved: boolean): Promise<void> {
    const { cid } = link
    const keep = (): void => (parent ? local.adopt(parent(), name, link) : void blocked.push(path))
    if (keeps(path, false) && keeps(path, true)) return keep()
    if (isLocked(path) && !keeps(path, false)) {
      locked!.kept.add(path)
      return keep()
    }
    if (added.has(cid) && !hasLocked(path) && (added.get(cid) ? options.keeps === undefined : !keeps(path, false)))
      return removeLike(path, link, added.get(cid))
    const node = cid.charCodeAt(0) === 1 && cid.charCodeAt(1) === RAW ? undefined : await previous.open(cid)
    if (keeps(path, node?.type === 'folder')) return keep()
    if (node?.type === 'folder') folders.push({ change: 'deleted', path: `${path}/` })
    else if (path !== '') files.push({ path, old: link })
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
    const isOther = old === undefined || (node?.type === 'folder') !== (folder !== undefined)
    if (isLocked(path) || (isOther && path !== '' && hasLocked(path))) {
      locked!.kept.add(path)
      return local.yieldTo(parent, at, old)
    }
    if (old !== undefined) local.replaced.set(path, old)
    if (isOther) {
      if (old !== undefined) vanished.push({ name: parent.names[at]!, path, link: old, parent: undefined })
      addedTops.push(cid)
      return add(parent, at)
    }
    if (folder === undefined) {
      files.push({ path, entry: [parent, at], old })
      return node && !lists ? await previous.openFile(node) : undefined
    }
    if (Number.isSafeInteger(node!.mtime?.seconds))
      local.keepTime(parent, at, { mtime: node!.mtime!.seconds, mtimeNsecs: node!.mtime!.nanoseconds })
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
    if (lists && differing.length === 0 && entries.size === names.size) {
      const { mode, mtimeSeconds } = decodeNode(unpackCid(encoded.cid), encoded.blocks.get(encoded.cid)!)
      const onlyTime = mode === node!.mode && mtimeSeconds !== node!.mtimeSeconds
      folders.push({ change: 'changed', path: local.pathOf(folder, '') || './', ...(onlyTime && { onlyTime }) })
    }
    await Promise.all(differing.map((entry) => pair(folder, entry, entries.get(folder.names[entry]!))))
  }

  await local.hash()
  const { cid } = local
  await pair(local.scan.top, 0, base === undefined ? undefined : { cid: base, size: 0 })
  // What seems new may have been moved out of a folder that is gone.
  const seeksMoved = !lists && addedTops.some((one) => !previous.has(one))
  if (options.wants !== 'blocks' || seeksMoved) await Promise.all(vanished.map((gone) => remove(gone, seeksMoved)))
  files.sort(byPath)
  if (options.wants !== 'blocks') await matchFiles(local, previous, files)
  // The entries that stay, and those that keep their stored times, have changed the folders above them.
  if (local.cid !== cid) return await compare(local, destination, options)
  const counts = { added: 0, changed: 0, deleted: 0, moved: 0, touched: 0 }
  const changes = files.map(changeOf)
  for (const { change, from, onlyTime } of changes) {
    counts[change]++
    if (from !== undefined) counts.moved++
    if (onlyTime) counts.touched++
  }
  return { counts, files, blocked: blocked.sort(), changes: lists ? [...changes, ...folders].sort(byPath) : [] }
}

const byPath = (a: { readonly path: string }, b: { readonly path: string }): number => (a.path < b.path ? -1 : 1)

function changeOf({ path, entry, old, twin, onlyTime }: FileChange): Change {
  if (old === undefined) return { change: 'added', path, ...(twin && { from: twin.path }) }
  if (entry === undefined) return { change: 'deleted', path, ...(twin && { to: twin.path }) }
  return { change: 'changed', path, ...(onlyTime && { onlyTime }) }
}
