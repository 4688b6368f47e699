/** Compares the trees of the cluster with the model, and removes them at the end of a sequence. */

import type { Pin, QuorateClient } from '@quorate/client'
import { multihashOf } from '../../packages/ipfs/test/blocks.ts'
import { decodePlain } from '../../packages/ipfs/test/plain-unixfs.ts'
import { EMPTY_FOLDER } from './cluster.ts'
import { readCopies } from './copies.ts'
import { type Block, sampleOf } from './items.ts'
import { ALL, type Entry, ONE_COPY } from './model.ts'
import { usageOf } from './owners.ts'
import type { StoredFile, Tree } from './tree.ts'
import { demand, demandNow, Undecided, type World } from './world.ts'

/** More than the folders and the file roots that one change can add. */
export const FOLDER_BYTES = 5000

/** After a removal, a restore or a pin, the default history may exceed the model's small quotas by this much. */
const REMOVAL_SLACK_BYTES = 64_000

export const clientFor = ({ cluster }: World, { owner }: Tree, at?: string): QuorateClient => cluster.client(at, owner)

/** The copies that must exist when a change is acknowledged. */
export const minimumOf = ({ cluster }: World, copies = Infinity): number =>
  copies === Infinity ? Math.min(2, cluster.peers.length) : copies

export const isOwed = ({ roots }: Tree): boolean => roots.every(({ owed }) => owed === ALL)

/** Whether a change must succeed. It need not if a fault has destroyed a part of the tree, or has left too few peers. */
export function canChange(world: World, tree: Tree, copies = tree.copies): boolean {
  const { takers, peers } = world.cluster
  return isOwed(tree) && takers.length >= minimumOf(world, copies) && peers.every(({ missingDisk }) => !missingDisk)
}

/** Whether the running peers have every block of the tree. If they do not, a peer that is down has the only copy. */
export async function isOnRunningPeers(world: World, { roots, copies }: Tree): Promise<boolean> {
  if (world.cluster.isWhole || minimumOf(world, copies) > 1) return true
  const blocks = roots.flatMap(({ item }) => item.blocks)
  const copiesOf = await readCopies(world, blocks)
  return blocks.every((block) => copiesOf(block).length > 0)
}

/**
 * Reads the DAG below a root. Only blocks that the model has not seen are read from the peers, so that silent damage
 * stays silent. Each of those must have `copies` copies.
 */
async function readDag(world: World, root: string, copies: number, check: typeof demand) {
  const known = new Map(world.blocks.map(({ key, bytes }) => [key, bytes]))
  const blocks = new Map<string, Block>()
  const files = new Map<string, StoredFile>()
  const folders = new Set<string>()

  async function read(cid: string, key: string): Promise<Buffer> {
    const found = (await Promise.all(world.cluster.running.map((peer) => peer.read(cid)))).filter((it) => !!it)
    const message = `the new block ${cid} of an acknowledged tree has ${found.length} of ${copies} copies`
    check(found.length >= copies, 'few-copies', message)
    known.set(key, found[0]!)
    return found[0]!
  }

  /** @param path - undefined inside of a file @returns the content of a file */
  async function visit(cid: string, path: string | undefined, keys: Set<string>): Promise<Buffer> {
    const key = multihashOf(cid)
    // Every peer has the empty folder without storing it.
    if (key === multihashOf(EMPTY_FOLDER)) {
      folders.add(path!)
      return Buffer.alloc(0)
    }
    if (!blocks.has(key)) blocks.set(key, { cid, key, bytes: known.get(key) ?? (await read(cid, key)) })
    keys.add(key)
    const { isFolder, isShard, data, links } = decodePlain({ cid, bytes: blocks.get(key)!.bytes })
    const parts = [data]
    // In a sharded folder, two digits precede each name. A link that has only those leads to a further shard.
    const below = ({ name }: { name: string }): string =>
      isShard && name.length === 2 ? '' : `/${name.slice(isShard ? 2 : 0)}`
    for (const link of links)
      if (isFolder) await visit(link.cid, path + below(link), new Set(keys))
      else parts.push(await visit(link.cid, undefined, keys))
    const bytes = Buffer.concat(parts)
    if (isFolder) folders.add(path!)
    else if (path !== undefined) files.set(path, { bytes, keys })
    return bytes
  }

  await visit(root, '', new Set())
  return { blocks: [...blocks.values()], files, folders }
}

/** The tree's root, and its outer root if it has removed files. */
async function readRoots(world: World, tree: Tree): Promise<{ root: string; outer: string | undefined }> {
  const { root } = await world.eventually(() => clientFor(world, tree).files.status())
  // The mark has a hash of the owner's name. Only one owner of a sequence has a tree.
  const mark = tree.owner === undefined ? /^outer$/ : /^outer:/
  const isOuter = ({ metadata }: Pin): boolean => mark.test(metadata['quorate-tree'] ?? '')
  const outers = (await world.eventually(() => world.cluster.pins())).filter(isOuter)
  // After `state import`, the operators have a claim on the outer root too, and the pin shows their metadata.
  if (outers.length === 0 && tree.outer?.mayBePinned) {
    const { cid, claims } = await world.eventually(() => world.cluster.client().claims(tree.outer!.item.cid))
    if (claims.some(({ pin }) => isOuter(pin))) return { root, outer: cid }
  }
  demand(outers.length <= 1, 'surplus', `${tree.name} has ${outers.length} outer roots`)
  return { root, outer: outers[0]?.cid }
}

/** Whether an owner's quota may lack the room for these blocks beside all that its tree had before. */
function mayLackQuota(world: World, tree: Tree, blocks: readonly Block[]): boolean {
  const quotaBytes = world.owners.get(tree.owner ?? '')?.quotaBytes
  if (!quotaBytes) return false
  const all = new Map(
    [...(tree.roots.at(-1)?.item.blocks ?? []), ...blocks].map(({ key, bytes }) => [key, bytes.length])
  )
  const besideBytes = usageOf(world, tree.owner!).most - tree.counted.most
  return all.values().reduce((sum, bytes) => sum + bytes, besideBytes + FOLDER_BYTES) > quotaBytes
}

/**
 * Call it after each request for a change, also if that was refused. It checks that the tree has exactly the files of
 * the model, and moves the tree's claims to its new roots.
 *
 * @param isLate - set if faults may have come between the change and this call, so that the peers may still be finding their blocks
 * @param mayGiveWay - set if the default history may have given way for a reason that the sizes do not show
 */
export async function followTree(
  world: World,
  tree: Tree,
  isLate = false,
  mayGiveWay = world.isDiskFull
): Promise<void> {
  const cids = await world.eventually(() => readRoots(world, tree))
  const copies = minimumOf(world, tree.copies)
  const read = (cid: string) =>
    isLate ? world.eventually(() => readDag(world, cid, copies, demand)) : readDag(world, cid, copies, demandNow)
  const inner = await read(cids.root)
  const outer = cids.outer === undefined ? undefined : await read(cids.outer)
  const { files } = tree
  for (const path of new Set([...files.keys(), ...inner.files.keys()])) {
    const [found, expected] = [inner.files.get(path)?.bytes, files.get(path)]
    const message = `${path} of ${tree.name} has ${found?.length ?? 'no'} bytes, and not the ${expected?.length ?? 'no'} expected`
    demandNow(found !== undefined && expected?.equals(found) === true, 'tree-differs', message)
  }
  if (mayGiveWay || mayLackQuota(world, tree, (outer ?? inner).blocks)) tree.giveWay(outer?.files ?? new Map())
  const kept = [...(outer?.files ?? [])].flatMap(([path, { bytes }]) => (path.startsWith('/removed/') ? [bytes] : []))
  for (const [path, content] of tree.removed) {
    const isKept = content.values().every((bytes) => kept.some((other) => other.equals(bytes)))
    demandNow(isKept, 'lost-kept', `${tree.name} does not keep the removed ${path}`)
  }
  // An erasure may leave a folder empty, or remove it.
  for (const [path, { size }] of tree.contents) if (size === 0 && !inner.folders.has(path)) tree.contents.delete(path)

  const old = tree.roots
  const entryOf = (cid: string | undefined, dag: typeof outer): Entry | undefined =>
    dag?.blocks.length ? world.entryOfTree(cid!, dag.blocks, dag === inner ? files : new Map()) : undefined
  tree.root = entryOf(cids.root, inner)
  tree.outer = entryOf(cids.outer, outer)
  tree.stored = (outer ?? inner).files
  tree.folders = inner.folders
  for (const entry of tree.roots) {
    entry.claimForTree(tree, {
      ...ONE_COPY,
      copies: tree.copies ?? Infinity,
      privacy: tree.isPublic ? 'public' : 'private'
    })
    entry.store(ALL)
  }
  for (const entry of old) if (!tree.roots.includes(entry)) entry.claimForTree(tree, undefined)
  tree.lastVersions.clear()
}

/** Follows the trees whose default history may have given way without a request. */
export async function followHistories(world: World, trees: Iterable<Tree>, mayGiveWay?: boolean): Promise<void> {
  for (const tree of trees) {
    if (!tree.mayHave.soft || tree.outer === undefined || !isOwed(tree)) continue
    const { outer } = await world.eventually(() => readRoots(world, tree))
    if (outer !== tree.outer.item.cid) await followTree(world, tree, world.hadFault, mayGiveWay)
  }
}

/** Waits until each default history has made room for its owner's new pins or lower quota. */
export async function awaitGivingWay(world: World): Promise<void> {
  for (const [owner, { quotaBytes }] of world.owners) {
    const tree = world.trees.get(owner)
    if (quotaBytes === 0 || !tree?.mayHave.soft || tree.outer === undefined || world.takedown !== undefined) continue
    if (!canChange(world, tree) || !(await isOnRunningPeers(world, tree))) continue
    await checkRoom(world, tree, REMOVAL_SLACK_BYTES)
    await followHistories(world, [tree])
  }
}

/** The default history of an owner's tree must fit into what the quota leaves. Uploads without a pin do not displace it. */
export function checkRoom(world: World, { owner }: Tree, slackBytes: number): Promise<void> {
  const held = world.entries.flatMap(({ holdings }) => holdings.get(owner!) ?? [])
  const uploaded = held.filter(({ upload, claims }) => upload !== undefined && claims.length === 1)
  const uploadedBytes = uploaded.reduce((sum, { counted }) => sum + counted.most, 0)
  return world.eventually(async () => {
    const shown = await Array.fromAsync(world.cluster.client().owners())
    const { bytes, quotaBytes, softBytes = 0 } = shown.find(({ name }) => name === owner)!
    const fits = quotaBytes === 0 || softBytes === 0 || bytes - uploadedBytes + softBytes <= quotaBytes + slackBytes
    demand(fits, 'over-limit', `${owner} has a history of ${softBytes} bytes beside ${bytes} of ${quotaBytes} bytes`)
  })
}

/** Returns the entry of a folder in a tree, which has no claim of its own. */
export async function entryOfFolder(world: World, tree: Tree, path: string): Promise<Entry> {
  const { cid } = await world.eventually(() => clientFor(world, tree).files.stat(path))
  return world.entryOfTree(cid, (await readDag(world, cid, 1, demandNow)).blocks, new Map())
}

/** Finds out which of its candidates a backup had. Call it after the restore, and before the model follows that. */
async function restoredVersion(world: World, saved: Tree): Promise<Tree> {
  if (saved.candidates.length === 0) return saved
  const tree = world.tree(saved.owner)
  const { files } = clientFor(world, tree)
  const [{ root }, { entries }] = [await files.status(), await files.list()]
  const folderOf = (version: Tree): string => `restored-${version.root!.item.cid.slice(-8)}`
  const listed = saved.candidates.filter((it) => entries.some(({ name }) => name === folderOf(it)))
  const version =
    saved.candidates.find((it) => it.root!.item.cid === root) ??
    listed.find((it) => !tree.contents.has(`/${folderOf(it)}`)) ??
    listed[0]
  demandNow(version !== undefined, 'not-restored', `the backup has no version that ${tree.name} had while it was made`)
  return version
}

/** Call it after a backup with these trees was restored. */
export async function restoreTrees(world: World, trees: readonly Tree[]): Promise<void> {
  for (const each of trees) {
    const saved = await restoredVersion(world, each)
    const tree = world.tree(saved.owner)
    const { replicationFactorMin: min, isPublic = false } = await clientFor(world, tree).files.status()
    const copies = min < 0 ? Infinity : min
    const isLimited = Boolean(world.owners.get(saved.owner ?? '')?.maxCopies) || !canChange(world, tree, saved.copies)
    const mayDiffer = tree.root !== undefined || saved.root === undefined || isLimited
    demandNow(mayDiffer || copies === saved.copies, 'weakened', `${tree.name} has come back with ${copies} copies`)
    // A restore into a tree that has files does not publish them.
    const mayBePublic = tree.isPublic || (saved.isPublic && tree.root === undefined)
    demandNow(mayBePublic || !isPublic, 'leaked', `${tree.name} has become public by a restore`)
    tree.isPublic = isPublic
    tree.copies = copies
    tree.restore(saved)
    await followTree(world, tree, false, mayLackQuota(world, tree, saved.roots.at(-1)?.item.blocks ?? []))
  }
}

/** Every peer has the acknowledged root of each tree, and serves each of its files by its path. */
export async function checkTrees(world: World): Promise<void> {
  const { cluster, trees } = world
  for (const tree of trees.values())
    for (const at of cluster.running.keys()) {
      const { files } = clientFor(world, tree, String(at + 1))
      const { root } = await files.status()
      const message = `${tree.name} has the root ${root}, which was not acknowledged`
      demandNow(root === (tree.root?.item.cid ?? EMPTY_FOLDER), 'tree-differs', message)
      if (!isOwed(tree)) continue
      for (const [path, bytes] of sampleOf(tree.files)) {
        const found = Buffer.concat(await Array.fromAsync(files.read(path)))
        demand(found.equals(bytes), 'wrong-bytes', `${path} of ${tree.name}`)
      }
    }
}

/** Empties all trees permanently, and leaves the operators' tree with its default copies. */
export async function emptyTrees(world: World): Promise<void> {
  for (const tree of world.trees.values()) {
    const { files } = clientFor(world, tree)
    if (tree.isPublic)
      await world.request(false, () => world.cluster.client().files.setPublic(false, { owner: tree.owner }))
    if (!isOwed(tree))
      await world
        .eventually(() => files.repair({ removeLost: true }))
        .catch((error: unknown) => {
          throw new Undecided(`a fault has destroyed a part of ${tree.name}, and it cannot be repaired: ${error}`)
        })
    if (tree.copies === undefined) continue
    const needsReset = tree.owner === undefined ? tree.copies !== Infinity : !canChange(world, tree)
    const copies = tree.owner === undefined ? -1 : 1
    if (needsReset) await world.request(false, () => files.setCopies(copies))
    for (const { name } of (await files.list()).entries)
      await world.request(false, () => files.rm(`/${name}`, { recursive: true }))
    await world.request(false, () => files.purge('/'))
    for (const entry of tree.roots) entry.claimForTree(tree, undefined)
  }
  world.trees.clear()
}
