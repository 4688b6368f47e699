/** Changes of the operators' tree and of an owner's tree, and snapshots of the former. */

import { mkdir, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import { ApiError, createShare, type QuorateClient } from '@quorate/client'
import { run, until } from '../../e2e/support/daemon.ts'
import { EMPTY_FOLDER } from '../cluster.ts'
import { isObtainable } from '../copies.ts'
import type { Item } from '../items.ts'
import { ALL, ONE_COPY } from '../model.ts'
import { checkOwners, usageOf } from '../owners.ts'
import { removeFolder } from '../peer.ts'
import type { Args } from '../script.ts'
import type { Content, Tree } from '../tree.ts'
import {
  canChange,
  checkRoom,
  clientFor,
  entryOfFolder,
  FOLDER_BYTES,
  followTree,
  isOnRunningPeers,
  isOwed,
  minimumOf
} from '../trees.ts'
import { Dav, tokenFor } from '../webdav.ts'
import { demandNow, type World } from '../world.ts'
import { faultOperations } from './faults.ts'
import {
  allEnded,
  COPIES,
  FLAG,
  FULL,
  ITEM,
  type Operation,
  type Operations,
  PEER,
  PRIVACY,
  UNDER_GC,
  WRITER
} from './operation.ts'
import { setLimits } from './owners.ts'
import { pinOperations } from './pins.ts'

const PATH = ['/p', '/p', '/q', '/d/r']
const SYNC = { checksum: FLAG, refused: FLAG }
const SNAPSHOT = { copies: COPIES.copies, ...PRIVACY }

interface Change {
  /** The most bytes of content that it adds. Undefined if it only removes, which no quota may refuse. */
  readonly bytes: number | undefined
  /** The minimum number of copies afterwards, if it sets that. */
  readonly copies?: number
  /** Like a removal, a restore may leave the history a little beyond the quota, so that further restores succeed. */
  readonly isRestore?: boolean
  /** A folder that must exist afterwards. */
  readonly folder?: string
  /** @param dav - set if the step has the option `dav` */
  send(files: QuorateClient['files'], dav?: Dav): Promise<unknown>
  /** Changes the model. Undefined if the request must change nothing. */
  readonly apply: ((dav?: Dav) => unknown) | undefined
}

/** Chooses the change of a step. @returns undefined if none applies */
type Plan = (world: World, tree: Tree, args: Args) => Promise<Change | undefined> | Change | undefined

const overQuota = (): ApiError => new ApiError('over-quota', 'the quota is exceeded')

function ofTree({ args, options, ...more }: Partial<Operation>, plan: Plan): Operation {
  return {
    usesClaims: true,
    ...more,
    args: { ...args, at: PEER },
    options: { ...options, 'tree-of': ['x'], ...UNDER_GC },
    async run(world, args) {
      const { 'tree-of': owner } = args
      if (owner !== undefined && !world.owners.has(owner)) await setLimits(world, { owner })
      const tree = world.tree(owner)
      const { quotaBytes = 0, maxCopies = 0 } = world.owners.get(owner ?? '') ?? {}
      const change = await plan(world, tree, args)
      const copies = change?.copies ?? tree.copies ?? (maxCopies > 0 ? Math.min(maxCopies, minimumOf(world)) : Infinity)
      if (change === undefined || !canChange(world, tree, copies)) return false
      if (!(await isOnRunningPeers(world, tree))) {
        // No change can succeed, and nothing may be given up, because the peer will return.
        const isMoved = async () => {
          const { pin } = await world.cluster.client().allocation(tree.roots.at(-1)!.item.cid)
          return world.cluster.running.some(({ daemon }) => pin.allocations.includes(daemon.id))
        }
        if (world.cluster.setup['quick-repin']) await Promise.allSettled([until('the tree is moved', isMoved, 20_000)])
        await Promise.allSettled([clientFor(world, tree, args.at).files.repair({ removeLost: true })])
        await followTree(world, tree)
        return true
      }
      const before = usageOf(world, owner ?? '').most
      const mayExceed = quotaBytes > 0 && before + (change.bytes ?? -Infinity) + FOLDER_BYTES > quotaBytes
      const { root, outer } = tree
      // What is sent to a public tree may be public, even if the tree does not get all of it.
      if (tree.isPublic && args.item) (await world.entry(args.item)).expose()
      const dav = args.dav && more.dav ? new Dav(world.cluster, args.at, await tokenFor(world, owner)) : undefined
      const isAccepted = await world.request(false, () =>
        change.send(clientFor(world, tree, args.at).files, dav).then(
          () => true,
          (error: unknown) => {
            if (!(error instanceof ApiError && error.code === 'over-quota')) throw error
            demandNow(mayExceed, 'refused', `the change fits: ${error.message}`)
            return false
          }
        )
      )
      if (isAccepted && change.apply) {
        change.apply(dav)
        tree.copies = copies
      }
      await followTree(world, tree)
      // A refused write costs no history, but a full disk may.
      if (change.apply === undefined || !isAccepted)
        demandNow(
          tree.root === root && (tree.outer === outer || (world.isDiskFull && tree.mayHave.soft)),
          'tree-differs',
          `a failed request has changed ${tree.name}`
        )
      if (isAccepted && change.folder !== undefined)
        demandNow(tree.folders.has(change.folder), 'tree-differs', `${tree.name} lacks the folder ${change.folder}`)
      if (owner === undefined) return true
      const { least } = usageOf(world, owner)
      const isWithin = quotaBytes === 0 || change.bytes === undefined || least <= Math.max(before, quotaBytes)
      demandNow(isWithin, 'over-limit', `${tree.name} has grown to ${tree.bytes} bytes`)
      await world.eventually(() => checkOwners(world))
      if (change.bytes !== undefined && !change.isRestore && tree.root !== root) await checkRoom(world, tree, 0)
      return true
    }
  }
}

const contentOf = ({ cid, files }: Item): Content =>
  new Map([...files].map(([path, bytes]) => [path.slice(cid.length), bytes]))

const sizeOf = (content: Content): number => content.values().reduce((sum, { length }) => sum + length, 0)

/** Bytes that no earlier step has written. */
const fresh = (world: World): Buffer => Buffer.from(`change ${++world.treeChanges}`)

/** A step names a path only roughly, so that most steps apply. */
const existing = (among: ReadonlyMap<string, Content>, path = '/p'): string | undefined =>
  among.has(path) ? path : among.keys().next().value

const pathWhere = ({ path = '/p' }: Args, fits: (path: string) => boolean): string | undefined =>
  [path, ...PATH].find(fits)

/** Runs an operation on the root of the operators' tree, or on the latest snapshot of it. */
function onRoot(which: 'root' | 'snapshot', operation: Operation, more: Partial<Operation>): Operation {
  return {
    usesClaims: true,
    ...more,
    async run(world, args) {
      const snapshot = world.entries.findLast(({ isOfTree, claims }) => isOfTree && claims.size > 0)
      const entry = which === 'root' ? world.trees.get(undefined)?.root : snapshot
      return entry !== undefined && (await operation.run(world, { ...args, item: entry.item.name }))
    }
  }
}

/** Creates the folder `path`. It is a change of its own, because the PUT that needs it may fail. */
const makeFolder = ofTree({ dav: FLAG }, (_world, _tree, { path = '' }) => ({
  bytes: 0,
  folder: path,
  send: (_files, dav) => dav!.send('MKCOL', path, 201),
  apply: () => undefined
}))

/**
 * The ways to send a PUT. `if-match` gives the current ETag, and `stale` another one. `if-none-match` must not replace a
 * file. With `cut` and `cut-chunked`, the client stops in the middle of a body with or without a length.
 */
const PUTS = ['yes', 'yes', 'if-match', 'if-match', 'if-none-match', 'stale', 'cut', 'cut-chunked']

async function planPut(world: World, tree: Tree, args: Args, path: string, bytes: Buffer): Promise<Change> {
  const { dav: kind } = args
  const parent = dirname(path)
  const hasParent = () => parent === '/' || tree.folders.has(parent)
  if (!hasParent()) await makeFolder.run(world, { ...args, path: parent })
  if (kind === 'cut' || kind === 'cut-chunked')
    return { bytes: bytes.length, send: (_files, dav) => dav!.cut(path, bytes, kind === 'cut'), apply: undefined }
  const exists = tree.contents.has(path)
  const fails = kind === 'stale' || (kind === 'if-none-match' && exists)
  // A quota may have refused the folder.
  const status = hasParent() ? (fails ? 412 : exists ? 204 : 201) : 409
  async function conditionOf(dav: Dav): Promise<Record<string, string>> {
    if (kind === 'stale') return { 'if-match': `"${EMPTY_FOLDER}"` }
    if (kind === 'if-match' && exists) return { 'if-match': await dav.etag(path) }
    return kind === 'yes' ? {} : { 'if-none-match': '*' }
  }
  return {
    bytes: 2 * bytes.length,
    send: async (_files, dav) => dav!.send('PUT', path, status, await conditionOf(dav!), bytes),
    apply: status < 300 ? () => tree.put(path, new Map([['', bytes]])) : undefined
  }
}

export const treeOperations: Operations = {
  /** Writes a few new bytes, or the first file of an item. With `offset`, the rest of an existing file stays. */
  'tree-write': ofTree(
    { args: { path: PATH }, options: { item: ITEM, offset: ['0', '3', '262140', 'end'], ...FULL }, dav: PUTS },
    async (world, tree, args) => {
      const path = pathWhere(args, (it) => tree.contents.get(it)?.has('') !== false)
      if (path === undefined) return undefined
      const { item, offset } = args
      const old = tree.contents.get(path)
      const data = item === undefined ? fresh(world) : [...(await world.entry(item)).item.files.values()][0]!
      const base = (offset === undefined ? undefined : old?.get('')) ?? Buffer.alloc(0)
      const at = offset === 'end' ? base.length : Math.min(Number(offset ?? 0), base.length)
      const bytes = Buffer.concat([base.subarray(0, at), data, base.subarray(at + data.length)])
      if (args.dav) return await planPut(world, tree, args, path, bytes)
      return {
        // The data may count once as it has arrived, and once as a part of the file.
        bytes: data.length + bytes.length,
        send: (files) => files.write(path, data, { create: true, parents: true, truncate: !offset, offset: at }),
        apply: () => tree.put(path, new Map([['', bytes]]))
      }
    }
  ),

  /** Writes that share a batch. Most of them create a file, and one in their middle may overwrite one. */
  'tree-write-together': ofTree({ args: { path: PATH } }, (world, tree, { path = '/p' }) => {
    // A quota could refuse only some of the writes.
    if (tree.contents.get(path)?.has('') === false || world.owners.get(tree.owner ?? '')?.quotaBytes) return undefined
    const writes = Array.from({ length: 6 }, (_, at) => ({
      to: at === 3 ? path : `/many/${world.treeChanges}`,
      data: fresh(world)
    }))
    const options = { create: true, parents: true, truncate: true }
    return {
      bytes: writes.reduce((sum, { data }) => sum + data.length, 0),
      send: (files) => allEnded(writes.map(({ to, data }) => files.write(to, data, options))),
      apply() {
        for (const { to, data } of writes) tree.put(to, new Map([['', data]]))
      }
    }
  }),

  /** Copies an item that the cluster has, usually as a pin. */
  'tree-cp': ofTree({ args: { item: ITEM, path: PATH } }, async (world, tree, args) => {
    const [entry, path] = [await world.entry(args.item), pathWhere(args, (it) => !tree.contents.has(it))]
    if (path === undefined || !(await isObtainable(world, entry, ALL))) return undefined
    return {
      bytes: entry.bytes(ALL),
      send: (files) => files.cp(`/ipfs/${entry.item.cid}`, path, { parents: true }),
      apply: () => tree.put(path, contentOf(entry.item))
    }
  }),

  /**
   * With `keep`, it copies within the tree, so that two paths share their blocks. With `dav=overwrite` and
   * `dav=no-overwrite`, it prefers a destination that exists.
   */
  'tree-mv': ofTree(
    { args: { path: PATH }, options: { keep: FLAG, ...FULL }, dav: ['yes', 'overwrite', 'overwrite', 'no-overwrite'] },
    (_world, tree, { path, keep, dav: kind }) => {
      const from = existing(tree.contents, path)
      const overwrite = { overwrite: 'T', 'no-overwrite': 'F' }[kind ?? '']
      const taken = overwrite && PATH.find((other) => other !== from && tree.contents.has(other))
      const to = taken ?? ['/q', '/p'].find((other) => !tree.contents.has(other))
      if (from === undefined || to === undefined) return undefined
      const status = taken ? (overwrite === 'F' ? 412 : 204) : 201
      const transfer = (dav: Dav) =>
        dav.send(keep ? 'COPY' : 'MOVE', from, status, { destination: dav.url(to), ...(overwrite && { overwrite }) })
      if (status === 412) return { bytes: 0, send: (_files, dav) => transfer(dav!), apply: undefined }
      return {
        bytes: 0,
        send: (files, dav) => (dav ? transfer(dav) : keep ? files.cp(from, to) : files.mv(from, to)),
        apply(dav) {
          if (!keep) return tree.move(from, to)
          tree.put(to, tree.contents.get(from))
          // A second COPY may have put the first copy into the history.
          if (dav?.isRepeated) tree.removed.delete(to)
        }
      }
    }
  ),

  'tree-rm': ofTree({ args: { path: PATH }, options: FULL, dav: FLAG }, (_world, tree, args) => {
    const path = existing(tree.contents, args.path)
    if (path === undefined) return undefined
    return {
      bytes: undefined,
      send: (files, dav) => (dav ? dav.send('DELETE', path, 204) : files.rm(path, { recursive: true })),
      apply: () => tree.put(path, undefined)
    }
  }),

  /** Removes a path while the tree has its own retention period. Neither change of the period affects earlier removals. */
  'tree-keep': ofTree({ args: { path: PATH, hours: ['0', '1'] } }, (world, tree, args) => {
    const path = existing(tree.contents, args.path)
    if (path === undefined) return undefined
    const periodMs = Number(args.hours ?? 1) * 3_600_000
    const admin = world.cluster.client(args.at).files
    return {
      bytes: undefined,
      async send(files) {
        await admin.keep(periodMs, { owner: tree.owner })
        await files.rm(path, { recursive: true })
        await admin.keep('default', { owner: tree.owner })
      },
      apply: () => tree.put(path, undefined, periodMs > 0 ? 'firm' : 'none')
    }
  }),

  /** Brings back the newest removed version of a path. With `since`, it undoes the removal of a missing path. */
  'tree-restore': ofTree({ args: { path: PATH }, options: { since: FLAG } }, (_world, tree, args) => {
    const path = existing(tree.removed, args.path)
    // The model knows only the newest version, and a restore passes over that if it equals the present one.
    if (path === undefined || isDeepStrictEqual(tree.removed.get(path), tree.contents.get(path))) return undefined
    const isUndo = args.since && !tree.contents.has(path)
    return {
      bytes: 0,
      isRestore: true,
      async send(files) {
        const rows = isUndo ? await Array.fromAsync(files.removed(path)) : []
        const sinceMs = rows.length === 0 ? undefined : Math.max(...rows.map(({ removedAtMs }) => removedAtMs))
        await files.restore(path, { force: true, sinceMs })
      },
      apply() {
        const content = tree.removed.get(path)
        tree.removed.delete(path)
        tree.put(path, content)
      }
    }
  }),

  /** Restores one file out of a folder that a sync has replaced. With `purge`, it purges only that file. */
  'tree-history': ofTree({ args: { path: PATH }, options: { purge: FLAG } }, (_world, tree, args) => {
    const path = pathWhere(args, (it) => tree.removed.get(it)?.has('/.hidden') === true) ?? ''
    const [saved, file] = [tree.removed.get(path), `${path}/.hidden`]
    const bytes = saved?.get('/.hidden')
    if (bytes === undefined || tree.files.get(file)?.equals(bytes)) return undefined
    if (!args.purge)
      return {
        bytes: 0,
        send: (files) => files.restore(file, { to: '/restored', force: true }),
        apply: () => tree.put('/restored', new Map([['', bytes]]))
      }
    return {
      bytes: undefined,
      async send(files) {
        await files.purge(file)
        for (const top of [file, '/']) {
          const listed = await Array.fromAsync(files.removed(top), ({ path }) => path)
          demandNow(!listed.includes(file), 'surplus', `${file} is listed in ${top} after its purge`)
        }
      },
      apply: () => tree.removed.set(path, new Map([...saved!].filter(([rest]) => rest !== '/.hidden')))
    }
  }),

  'tree-purge': ofTree({ options: FULL }, (_world, tree) =>
    tree.outer === undefined
      ? undefined
      : { bytes: undefined, send: (files) => files.purge('/'), apply: () => tree.removed.clear() }
  ),

  'tree-copies': ofTree({ args: { copies: [...COPIES.copies, 'all'] } }, (world, tree, { copies = '1' }) => {
    const [min = -1, max = min] = copies === 'all' ? [] : copies.split('-').map(Number)
    const limit = world.owners.get(tree.owner ?? '')?.maxCopies || Infinity
    if ((max < 0 ? Infinity : max) > limit) return undefined
    return {
      bytes: 0,
      copies: min < 0 ? Infinity : min,
      send: (files) => files.setCopies(min, max),
      apply: () => undefined
    }
  }),

  /** Makes a private tree public, or a public tree private. */
  'tree-public': ofTree({}, (world, tree, { at }) => {
    const isPublic = !tree.isPublic
    if (tree.root === undefined) return undefined
    return {
      bytes: undefined,
      send: () => world.cluster.client(at).files.setPublic(isPublic, { owner: tree.owner, withRemoved: true }),
      apply: () => Object.assign(tree, { isPublic })
    }
  }),

  /**
   * Syncs a folder that has the files of an item, and a hidden file that differs each time. With `refused`, the result
   * of an earlier sync is the destination, and the folder lacks the hidden file, whose deletion is not allowed.
   */
  sync: ofTree({ args: { item: ITEM, path: PATH }, options: SYNC }, async (world, tree, args) => {
    const { item, checksum, at } = args
    const path = pathWhere(args, (it) => !tree.contents.get(it)?.has(''))
    if (path === undefined) return undefined
    const { item: source } = await world.entry(item)
    const content = new Map([...contentOf(source)].map(([rest, bytes]) => [rest || '/file', bytes]))
    const isRefused = args.refused !== undefined && tree.contents.get(path)?.has('/.hidden') === true
    if (!isRefused) content.set('/.hidden', fresh(world))
    const folder = join(world.folder, 'source')
    async function send(): Promise<void> {
      await removeFolder(folder)
      for (const [rest, bytes] of content) {
        await mkdir(dirname(folder + rest), { recursive: true })
        await writeFile(folder + rest, bytes)
      }
      const { daemon } = world.cluster.peer(at, world.cluster.running)
      const owner = tree.owner === undefined ? [] : ['--owner', tree.owner]
      // The model replaces whatever the path has.
      const consent = ['--overwrite-conflicts', '--max-delete', isRefused ? '0' : '1000000']
      // Without times, the files have the blocks of their item, which the model follows.
      const options = ['--preserve=false', ...consent, ...(checksum ? ['--checksum'] : [])]
      const words = [...owner, 'sync', ...options, folder, path!]
      const host = `/ip4/${daemon.host}/tcp/${daemon.apiPort}`
      const env = { XDG_CACHE_HOME: join(world.folder, 'cache') }
      const { code, stdout, stderr } = await run(daemon.programs.ctl, ['--host', host, ...words], { env })
      const said = stdout + stderr
      if (isRefused && said.includes('--max-delete allows 0')) return demandNow(code !== 0, 'tree-differs', said)
      if (code !== 0 && said.includes('Code: 507')) throw new ApiError('disk-full', said)
      if (code !== 0) throw said.includes('quota') ? overQuota() : new Error(`sync ends with ${code}: ${said}`)
    }
    return { bytes: sizeOf(content), send, apply: isRefused ? undefined : () => tree.put(path, content) }
  }),

  /** Lets the holders read a tree that is whole. They must find nothing. */
  'tree-repair': {
    args: { at: PEER },
    options: WRITER,
    async run(world, args) {
      const { cluster, harmed, trees } = world
      const tree = trees.get(undefined)
      if (tree?.root === undefined || !isOwed(tree) || !cluster.isWhole || harmed.size > 0) return false
      const repair = await world.request(false, () => cluster.client(args.at).files.repair())
      demandNow(
        repair!.problems.length === 0,
        'false-loss',
        `the repair of ${tree.name} finds ${JSON.stringify(repair)}`
      )
      return true
    }
  },

  snapshot: onRoot('root', pinOperations.pin!, { args: { at: PEER }, options: SNAPSHOT }),
  /** Pins a synced folder or the folder `/d`. Neither has the CID of an item. */
  'snapshot-folder': {
    usesClaims: true,
    args: { path: PATH, at: PEER },
    options: SNAPSHOT,
    async run(world, args) {
      const tree = world.trees.get(undefined)
      if (tree === undefined || !world.cluster.isWhole || world.harmed.size > 0 || !isOwed(tree)) return false
      const synced = pathWhere(args, (it) => tree.contents.get(it)?.has('/.hidden') === true)
      const path = synced ?? (tree.contents.has('/d/r') ? '/d' : undefined)
      if (path === undefined) return false
      return await pinOperations.pin!.run(world, { ...args, item: (await entryOfFolder(world, tree, path)).item.name })
    }
  },
  /** Shares the current root. The share is a pin of the same blocks under a CID of its own, which `snapshot-rm` ends. */
  share: {
    usesClaims: true,
    args: { at: PEER, copies: ['1', '2', '2', '3', '2-3'] },
    options: UNDER_GC,
    async run(world, { at, copies: range = '1' }) {
      const tree = world.trees.get(undefined)
      const root = tree?.root
      if (!root || !world.cluster.isWhole || !canChange(world, tree) || world.takedown) return false
      const { cid, blocks } = root.item
      const [min = 1, max = min] = range.split('-').map(Number)
      if (min > world.cluster.takers.length) return false
      const copies = { replicationFactorMin: min, replicationFactorMax: max }
      const send = () => createShare(world.cluster.client(at), { cid, path: '/' }, copies)
      const share = await world.request(false, send)
      const entry = world.entryOfTree(share!.pin, blocks, new Map())
      entry.claim('operator', { ...ONE_COPY, copies: min, privacy: 'private' })
      entry.store(ALL)
      return true
    }
  },
  'snapshot-rm': onRoot('snapshot', pinOperations.rm!, { args: { at: PEER } }),
  /** `pin rm` of the current root ends a snapshot of it, and never the tree's own claim. */
  'tree-unpin': onRoot('root', pinOperations.rm!, { args: { at: PEER } }),
  'tree-damage': onRoot('root', faultOperations.damage!, { args: { peer: PEER, block: ['leaf', 'last', 'root'] } })
}
