/** The search for files that have lost a block on every holder, with the real editor and block stores in memory. */

import assert from 'node:assert/strict'
import { it } from 'node:test'
import { untilAborted } from '@quorate/base'
import { EMPTY_FOLDER, type IpfsBlock, type IpfsConnector, IpfsRequestError } from '@quorate/ipfs'
import { DenyList, PbNode, unpackCid } from '@quorate/ipfs/dag'
import { importWriteData } from '@quorate/ipfs/edit'
import type { Change } from '../../../src/features/files/change.ts'
import { openDraft } from '../../../src/features/files/draft.ts'
import { findLost, listIncomplete } from '../../../src/features/files/lost-files.ts'
import { TreeQueue } from '../../../src/features/files/queue.ts'
import { RemovedFiles } from '../../../src/features/files/removed-files.ts'
import { openEditor } from '../../../src/features/files/tree-reader.ts'
import { type StoredTree, treeIn } from '../../../src/state/stored-tree.ts'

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
    connector: this.connector,
    members: { list: () => [{ id: 'self' }] },
    tracker: { status: async () => ({ status: 'pinning' }) },
    rpc: { call: async (_peer: string, _method: unknown) => ({ status: 'pinning', blocks: [] }) }
  } as unknown as Parameters<typeof findLost>[0]
  readonly queue = new TreeQueue({
    trees: () => this.trees,
    isLeader: () => true,
    consensus: {
      readBarrier: async () => undefined,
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
      findLost: (search, own) => findLost(this.parts, search, own)
    },
    draft: (...draft) =>
      openDraft({ connector: this.connector, denyList: { get: () => DenyList.empty }, keepMs: 8e12 }, ...draft),
    refuseDenied: () => undefined,
    store: async (blocks) => {
      for (const block of blocks) await this.put(block)
      return { release: () => undefined }
    },
    awaitCopies: async (root, _placement, call) => {
      const lost = await listIncomplete(this.connector, { root }, { signal })
      if (lost.length > 0) await untilAborted(new Promise(() => undefined), call.signal)
    }
  })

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
  const [saved] = await new RemovedFiles(holder.connector, holder.tree.current?.outer, signal).of('/folder')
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
