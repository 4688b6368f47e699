/** Finding, removing and restoring the lost and removed files of a tree, with the real editor and blocks in memory. */

import assert from 'node:assert/strict'
import { it, type TestContext } from 'node:test'
import { setImmediate as turn } from 'node:timers/promises'
import { code as DAG_PB, encode } from '@ipld/dag-pb'
import { untilAborted } from '@quorate/base'
import { EMPTY_FOLDER, type IpfsBlock, type IpfsConnector, IpfsRequestError } from '@quorate/ipfs'
import { DenyList, PbNode, unpackCid } from '@quorate/ipfs/dag'
import { importWriteData } from '@quorate/ipfs/edit'
import { clusterClock } from '@quorate/rules'
import { CID } from 'multiformats/cid'
import { block as blockOf, randomBlock } from '../../../../ipfs/test/blocks.ts'
import { MAX_LOST_FILES } from '../../../src/features/files/calls.ts'
import type { Change, ChangeRequest } from '../../../src/features/files/change.ts'
import { openDraft } from '../../../src/features/files/draft.ts'
import { TreeHolders } from '../../../src/features/files/holders.ts'
import { findLost, listIncomplete } from '../../../src/features/files/lost-files.ts'
import { TreeQueue } from '../../../src/features/files/queue.ts'
import { RemovedFiles } from '../../../src/features/files/removed-files.ts'
import { restoreTree } from '../../../src/features/files/restore-tree.ts'
import { Rollbacks } from '../../../src/features/files/rollback.ts'
import { TreeFiles, type TreeFilesComponents } from '../../../src/features/files/tree-files.ts'
import { openEditor, readFolders } from '../../../src/features/files/tree-reader.ts'
import { TreeSpace } from '../../../src/features/files/tree-space.ts'
import { type StoredTree, treeIn } from '../../../src/state/trees/stored-tree.ts'

const signal = new AbortController().signal

/** The only holder of a tree, which is also the leader. */
class Holder {
  readonly blocks = new Map<string, Uint8Array>()
  readonly trees = new Map<string, StoredTree>()
  readonly connector = {
    getBlock: async (cid: string) =>
      this.blocks.get(cid) ??
      (cid === EMPTY_FOLDER ? Uint8Array.of(10, 2, 8, 1) : Promise.reject(new IpfsRequestError(cid, 'not-found')))
  } as IpfsConnector
  readonly parts = {
    id: 'self',
    isAlive: () => true,
    connector: this.connector,
    members: { list: () => [{ id: 'self', status: 'alive' }] },
    tracker: { status: async () => ({ status: 'pinning' }), versions: { complete: () => [] } },
    rpc: { call: async (_peer: string, _method: unknown) => ({ status: 'pinning', blocks: [] }) }
  } as unknown as Parameters<typeof findLost>[0]
  readonly queue = new TreeQueue({
    recordsPast: () => false,
    recordsJobs: () => true,
    trees: () => this.trees,
    isLeader: () => true,
    space: new TreeSpace({
      add() {},
      async whenSwept() {},
      quotaOf: () => 0,
      bytesBeside: () => 0,
      lastingBytesBeside: async () => 0,
      claimedBytes: async () => 0,
      refuseExcess() {}
    }),
    consensus: {
      readBarrier: async () => undefined,
      logFence: async () => undefined,
      logTree: async (operation) => {
        const { staged, ...tree } = this.tree
        if (operation.kind === 'tree-stage') this.trees.set('', { ...tree, staged: operation.staged })
        else this.trees.set('', { ...tree, revision: tree.revision + 1, current: staged })
        return true
      }
    },
    holders: {
      copiesOf: () => ({ replicationFactorMin: 1, replicationFactorMax: 1 }),
      place: async () => ({ holders: ['self'], minimum: 1, from: [] }),
      measure: async () => 0,
      findLost: (...call) => new TreeHolders(this.parts as never).findLost(...call)
    },
    draft: (...draft) =>
      openDraft({ connector: this.connector, denyList: { get: () => DenyList.empty }, keepMs: 8e12 }, ...draft),
    refuseDenied: () => undefined,
    logPurged: async () => undefined,
    lease: async () => undefined,
    store: async (blocks) => {
      for (const block of blocks) await this.put(block)
      return { release: () => undefined }
    },
    awaitCopies: async (root, _placement, call) => {
      const lost = await listIncomplete(this.connector, { root }, { signal })
      if (lost.length > 0) await untilAborted(new Promise(() => undefined), call.signal)
    }
  })

  /** The blocks that a check of the copy can fetch, such as those that a restore has brought. */
  readonly offered = new Map<string, Uint8Array>()
  readonly fileParts = {
    ...this.parts,
    denyList: { get: () => DenyList.empty },
    refuseIfReadOnly: () => undefined,
    pins: { get: async () => ({ allocations: ['self'], replicationFactorMin: 1, replicationFactorMax: 1 }) },
    link: {
      read: async () => ({ ...this.tree.current, outerRoot: this.tree.current?.outer, revision: this.tree.revision }),
      change: (request: ChangeRequest) => this.queue.submit(request, signal),
      claim: async () => ({ holders: ['self'], minimum: 1 })
    },
    copies: {
      wait: async () => undefined,
      repairer: async () => async () => {
        for (const [cid, bytes] of this.offered) this.blocks.set(cid, bytes)
        const lost = await listIncomplete(this.connector, this.tree.current!, { signal })
        return { causes: lost.map(() => 'a block is missing') }
      }
    }
  } as unknown as TreeFilesComponents
  readonly files = new TreeFiles(this.fileParts, '')

  restore(cid: string): ReturnType<typeof restoreTree> {
    const { files, fileParts } = this
    const parts = { ...fileParts, repair: () => files.repair(), send: (change: Change) => files.send(change, {}) }
    const copies = { replicationFactorMin: 1, replicationFactorMax: 1 }
    return restoreTree(parts, { tree: '', cid, isOuter: false, copies }, signal)
  }

  names(path: string): Promise<string[]> {
    return openEditor(this.connector, this.tree.current!.root, signal).namesAt(path)
  }

  async cidAt(path: string, root = this.tree.current!.root): Promise<string> {
    return (await openEditor(this.connector, root, signal).linkAt(path))!.cid
  }

  /** Removes a path, and waits until a further removal would get a later time. */
  async remove(path: string): Promise<void> {
    await this.files.edit([{ op: 'rm', path, recursive: true }])
    for (const nowMs = clusterClock.now(); clusterClock.now() < nowMs + 1; ) await turn()
  }

  get tree(): StoredTree {
    return treeIn(this.trees, '')
  }

  readonly put = async ({ cid, bytes }: IpfsBlock): Promise<void> => void this.blocks.set(cid, bytes)

  async send(change: Change): Promise<string> {
    const request = { tree: '', id: crypto.randomUUID(), since: 0, isRepeat: false, change: JSON.stringify(change) }
    const verdict = await this.queue.submit(request, signal)
    return 'message' in verdict ? JSON.parse(verdict.message) : 'ok'
  }

  /** Writes a file of two chunks. @returns the CID of the second chunk */
  async write(path: string, byte: number): Promise<string> {
    const options = { path, create: true, parents: true }
    const format = await openEditor(this.connector, EMPTY_FOLDER, signal).writeFormat(options)
    const data = await importWriteData(ReadableStream.from([Buffer.alloc(300_000, byte)]), format, this.put)
    assert.equal(await this.send({ edits: [{ op: 'write', ...options, data }] }), 'ok')
    return unpackCid(new PbNode(this.blocks.get(data.cid)!).link(1)).toString()
  }
}

it('names a damaged file, and keeps only its intact neighbours when its folder is removed', async (context) => {
  const holder = new Holder()
  context.after(() => holder.queue.stop())
  await holder.write('/folder/good', 1)
  const block = await holder.write('/folder/bad', 2)
  holder.blocks.delete(block)
  const refusal = await holder.send({ edits: [{ op: 'mkdir', path: '/new' }] })
  assert.match(refusal, new RegExp(`${block} of "/folder/bad".*files repair --remove-lost`))

  const version = holder.tree.current!
  // The other holder answers that it lacks nothing.
  assert.deepEqual(await findLost(holder.parts, { current: version, version, holders: ['self', 'other'] }, signal), [])

  assert.equal(await holder.send({ edits: [{ op: 'rm', path: '/folder', recursive: true }] }), 'ok')
  const [saved] = await new RemovedFiles(readFolders(holder.connector, signal), holder.tree.current?.outer).above(
    '/folder'
  )
  assert.deepEqual(await openEditor(holder.connector, saved!.cid, signal).namesAt('/'), ['good'])
})

it('finds a damaged file in a sharded folder, and tells a lost shard from it', async (context) => {
  const holder = new Holder()
  context.after(() => holder.queue.stop())
  const block = await holder.write('/large/bad', 1)
  const edits = Array.from({ length: 1200 }, (_, at) => ({
    op: 'mkdir' as const,
    path: `/large/${'n'.repeat(200)}${at}`
  }))
  assert.equal(await holder.send({ edits }), 'ok')
  const version = holder.tree.current!
  const list = async () =>
    (await listIncomplete(holder.connector, version, { signal })).map(({ path, isPartial }) => [path, isPartial])
  const chunk = holder.blocks.get(block)!
  holder.blocks.delete(block)
  assert.deepEqual(await list(), [['/large/bad', false]])

  holder.blocks.set(block, chunk)
  const { cid } = (await openEditor(holder.connector, version.root, signal).linkAt('/large'))!
  const top = new PbNode(holder.blocks.get(cid)!)
  const shard = top.links().find((_link, at) => top.name(at)?.length === 2)!
  holder.blocks.delete(unpackCid(shard).toString())
  assert.deepEqual(await list(), [['/large', true]])
})

function holderFor(context: TestContext): Holder {
  const holder = new Holder()
  context.after(() => holder.queue.stop())
  return holder
}

it('restores the newest removal of a file, whether it was removed alone or with a folder above it', async (context) => {
  const path = '/a/b/file'
  for (const order of [
    [path, '/a/b', '/a'],
    ['/a', path, '/a/b'],
    ['/a/b', '/a', path]
  ]) {
    const holder = holderFor(context)
    const versions: string[] = []
    for (const [at, removed] of order.entries()) {
      await holder.write(path, at)
      versions.push(await holder.cidAt(path))
      await holder.remove(removed)
    }
    // The newest removal of all does not contain the file.
    await holder.write('/a/other', 9)
    await holder.remove('/a')
    await holder.files.restore(path, {})
    assert.equal(await holder.cidAt(path), versions.at(-1), order.join())
  }
})

it('repairs a tree that is present but has lost blocks when its backup is restored', async (context) => {
  const holder = holderFor(context)
  const block = await holder.write('/file', 1)
  const { current, revision } = holder.tree
  const bytes = holder.blocks.get(block)!
  holder.blocks.delete(block)
  assert.match((await holder.restore(current!.root)).note, /not all of its copies are whole: .* of "\/file"/)
  holder.offered.set(block, bytes)
  assert.deepEqual(await holder.restore(current!.root), { outcome: 'present', note: '' })
  assert.deepEqual([holder.blocks.has(block), holder.tree.revision], [true, revision])
})

it('says where the saved tree is if the present one is not empty', async (context) => {
  const holder = holderFor(context)
  await holder.write('/saved', 1)
  const saved = holder.tree.current!.root
  await holder.write('/later', 2)
  const [, path] = /is not empty, so the saved one is in (\S+)/.exec((await holder.restore(saved)).note) ?? []
  assert.equal(await holder.cidAt(path!), saved)
})

it('offers no version for a rollback whose damaged files cannot all be listed', async (context) => {
  const holder = holderFor(context)
  const { cid } = randomBlock()
  const Links = Array.from({ length: MAX_LOST_FILES + 1 }, (_, at) => ({ Name: `${1e4 + at}`, Hash: CID.parse(cid) }))
  const folder = blockOf(encode({ Data: Uint8Array.of(8, 1), Links }), DAG_PB)
  await holder.put(folder)
  let leftOut: (request: object, call: object) => Promise<unknown>
  const rpc = {
    handleStream: () => undefined,
    handle: (_method: unknown, handler: typeof leftOut) => (leftOut = handler)
  }
  new Rollbacks({ ...holder.fileParts, rpc } as never).answer()
  await assert.rejects(leftOut!({ root: folder.cid, timestampMs: 1 }, { signal }), /more than 4000 damaged files/)
})

it('gives up no file while a peer that is up has not said which older version it has', async (context) => {
  const members = { list: () => [{ id: 'other', status: 'alive' }] }
  const rpc = { stream: () => ReadableStream.from([Promise.reject(new Error('failed'))]) }
  const rollbacks = new Rollbacks({ ...holderFor(context).fileParts, members, rpc } as never)
  const refusing = rollbacks.refuseToGiveUp({ tree: '', root: EMPTY_FOLDER }, [], signal)
  await assert.rejects(refusing, /other may have an older version/)
})

it('removes lost files and lost removed files only on request, and keeps all others', async (context) => {
  const holder = holderFor(context)
  const lost = [await holder.write('/folder/bad', 1), await holder.write('/old-bad', 2)]
  await holder.write('/folder/good', 3)
  await holder.write('/old-good', 4)
  for (const path of ['/old-bad', '/old-good']) await holder.remove(path)
  for (const block of lost) holder.blocks.delete(block)
  assert.equal((await holder.files.repair()).length, 2)
  assert.deepEqual((await holder.names('/folder')).sort(), ['bad', 'good'])
  const [first, second] = await holder.files.repair({ removeLost: true })
  assert.match(first!, /"\/folder\/bad", so it was removed/)
  assert.match(second!, /the removed file .*old-bad.*, so it was removed/)
  assert.deepEqual(await holder.names('/folder'), ['good'])
  assert.deepEqual(await Array.fromAsync(holder.files.removed('/'), ({ path }) => path), ['/old-good'])
  assert.deepEqual(await holder.files.repair({ removeLost: true }), [])
})

for (const lost of [['/'], ['/files'], ['/removed'], ['/', '/files'], ['/files', '/removed']])
  it(`gives up only ${lost.join(' and ')} of the outer root if that is lost, and accepts a backup again`, async (context) => {
    const holder = holderFor(context)
    await holder.write('/saved', 1)
    const saved = holder.tree.current!.root
    await holder.write('/later', 2)
    await holder.write('/old', 3)
    await holder.remove('/old')
    const lostRoots = await Promise.all(lost.map((path) => holder.cidAt(path, holder.tree.current!.outer)))
    const edits = lostRoots.map((ifCid) => ({ op: 'rm' as const, path: '/', ifCid, force: true }))
    assert.match(await holder.send({ edits, isRewrite: true }), /nothing was removed, because a peer still has/)
    for (const cid of lostRoots) holder.blocks.delete(cid)
    assert.equal((await holder.files.repair({ removeLost: true })).length, lost.length)
    assert.deepEqual((await holder.names('/')).sort(), lost.includes('/files') ? [] : ['later', 'saved'])
    assert.equal((await Array.fromAsync(holder.files.removed('/'))).length, lost.join() === '/files' ? 1 : 0)
    assert.equal((await holder.restore(saved)).outcome, 'restored')
  })
