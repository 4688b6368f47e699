/**
 * Compares a hashed folder with the previous version of its destination. It descends only where the CIDs differ, and
 * on its way opens the old blocks whose links the new version can reuse.
 */

import type { SyncReport } from '@quorate/client'
import type { UnixfsNode } from '../content/unixfs.ts'
import { type LocalFolder, namesIn } from './local-folder.ts'
import type { PreviousVersion } from './previous-version.ts'
import type { Folder } from './scan.ts'

type Change = NonNullable<SyncReport['changes']>[number]

/**
 * @param base - the CID of the previous version, if there is one
 * @param lists - whether the result must have every change. Otherwise it is incomplete, and fewer blocks are opened
 */
export async function compare(
  local: LocalFolder,
  previous: PreviousVersion,
  base: string | undefined,
  lists: boolean
): Promise<Change[]> {
  const changes: Change[] = []
  const added: string[] = []
  const vanished: (readonly [string, string])[] = []
  const note = (change: Change['change'], path: string): void => {
    if (lists && path !== '') changes.push({ change, path })
  }

  /** Lists an old folder, without the entries below the shards for which `skips` returns true. */
  async function entriesOf(
    node: UnixfsNode | undefined,
    skips: (shard: string) => boolean,
    into = new Map<string, string>()
  ) {
    if (node?.type !== 'folder' || node.links === undefined) return into
    const shards: string[] = []
    for (let at = 0; at < node.links.linkCount; at++) {
      const [name, cid] = [(node.links.name(at) ?? '').slice(node.digits), node.links.link(at)]
      if (name !== '' || node.digits === 0) into.set(name, cid)
      else if (!skips(cid)) shards.push(cid)
    }
    await Promise.all(shards.map(async (cid) => void (await entriesOf(await previous.open(cid), skips, into))))
    return into
  }

  function add(parent: Folder, at: number): void {
    const folder = parent.folders.get(at)
    note('added', folder === undefined ? local.pathOf(parent, parent.names[at]!) : local.pathOf(folder, ''))
    if (lists && folder !== undefined) for (const entry of local.entriesOf(folder)) add(folder, entry)
  }

  async function remove(cid: string, path: string): Promise<void> {
    const node = await previous.open(cid)
    note('deleted', node?.type === 'folder' ? `${path}/` : path)
    if (node?.type === 'file' && !lists) await previous.openFile(node)
    const entries = await entriesOf(node, () => false)
    await Promise.all(Array.from(entries, ([name, entry]) => remove(entry, `${path}/${name}`)))
  }

  async function pair(parent: Folder, at: number, old: string | undefined): Promise<void> {
    const cid = parent.cids[at]!
    if (cid === old) return
    const folder = parent.folders.get(at)
    const path = local.pathOf(parent, parent.names[at]!)
    const node = old === undefined ? undefined : await previous.open(old)
    if (old === undefined || (node?.type === 'folder') !== (folder !== undefined)) {
      if (old !== undefined) vanished.push([old, path])
      added.push(cid)
      return add(parent, at)
    }
    if (folder === undefined) {
      note('changed', path)
      return node && !lists ? await previous.openFile(node) : undefined
    }
    const encoded = await local.encode(parent, at)
    const shared = new Set<string>()
    const entries = await entriesOf(node, (shard) => encoded.blocks.has(shard) && Boolean(shared.add(shard)))
    const names = namesIn(encoded, (shard) => shared.has(shard))
    for (const [name, entry] of entries) if (!names.has(name)) vanished.push([entry, local.pathOf(folder, name)])
    const differing = local
      .entriesOf(folder)
      .filter((entry) => names.has(folder.names[entry]!) && entries.get(folder.names[entry]!) !== folder.cids[entry])
    // The entries are equal, so the folder's own mode, time or encoding differs.
    if (differing.length === 0 && entries.size === names.size) note('changed', local.pathOf(folder, '') || './')
    await Promise.all(differing.map((entry) => pair(folder, entry, entries.get(folder.names[entry]!))))
  }

  await pair(local.scan.top, 0, base)
  // What seems new may have been moved out of a folder that is gone.
  if (lists || added.some((cid) => !previous.has(cid)))
    await Promise.all(vanished.map(([entry, path]) => remove(entry, path)))
  return changes.sort((a, b) => (a.path < b.path ? -1 : 1))
}
