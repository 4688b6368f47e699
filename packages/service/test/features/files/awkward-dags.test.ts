/** The work on awkward DAGs follows their distinct blocks. The benchmark `awkward` measures the time of the same shapes. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { EMPTY_FOLDER, type TreeEdit } from '@quorate/ipfs'
import { builtInBytes, leastEntries, packedLinksOf, parseCid, unpackCid } from '@quorate/ipfs/dag'
import { editInThread } from '@quorate/ipfs/edit'
import type { TreesApi } from '@quorate/ports'
import { type AwkwardDag, awkwardDag, DagMaker, shapes } from '../../../../ipfs/test/awkward-dags.ts'
import { measureDag } from '../../../src/features/owners/measure.ts'
import { computeVariants } from '../../../src/features/takedown/deny/variants.ts'
import { removeFromTrees } from '../../../src/features/takedown/erase/tree-removal.ts'
import { entriesContaining } from '../../../src/features/takedown/search/tree-entries.ts'

const SEED = Number(process.env.QUORATE_SEED ?? 1)
const { signal } = new AbortController()

class Tree {
  root: string
  reads = 0
  made = 0
  readonly #blocks: Map<string, Uint8Array>

  constructor({ root, blocks }: Pick<AwkwardDag, 'root' | 'blocks'>) {
    this.root = root
    this.#blocks = new Map(blocks.map(({ cid, bytes }) => [cid, bytes]))
  }

  readonly read = async (cid: unknown): Promise<Uint8Array> => {
    this.reads++
    return builtInBytes(parseCid(String(cid))) ?? this.#blocks.get(String(cid))!
  }

  async apply(edits: readonly TreeEdit[]): Promise<void> {
    using editor = editInThread(this.root, { read: this.read, signal }, 'owner')
    await editor.apply(edits)
    const { root, blocks } = await editor.finish()
    for (const { cid, bytes } of blocks) this.#blocks.set(cid, bytes)
    this.made += blocks.length
    this.root = root.cid
  }

  /** Returns a function that counts the paths from a CID to a block. */
  pathsTo(block: string): (cid: string) => bigint {
    const known = new Map([
      [block, 1n],
      [EMPTY_FOLDER, 0n]
    ])
    const count = (cid: string): bigint => {
      if (known.has(cid)) return known.get(cid)!
      const links = Map.groupBy(packedLinksOf(parseCid(cid), this.#blocks.get(cid)!), (link) => link)
      known.set(
        cid,
        [...links].reduce((sum, [link, all]) => sum + BigInt(all.length) * count(String(unpackCid(link))), 0n)
      )
      return known.get(cid)!
    }
    return count
  }

  /** One search, and one removal of what it has found. */
  async erase(block: string): Promise<void> {
    const paths = this.pathsTo(block)
    const trees = {
      list: async () => [{ tree: '', root: this.root }],
      rewrite: (_tree: string, { files }: { files: TreeEdit[] }) => this.apply(files)
    } as unknown as TreesApi
    const search = { among: async (roots: readonly { cid: string }[]) => roots.map(({ cid }) => cid).filter(paths) }
    const found = await Array.fromAsync(
      entriesContaining({ trees, connector: { getBlock: this.read }, search, block, signal })
    )
    assert.deepEqual((await removeFromTrees(trees, found, { signal })).failures, new Map())
  }
}

for (const shape of shapes)
  describe(`a ${shape}`, () => {
    const dag = awkwardDag(shape, SEED, 1000)
    const [distinct, depth] = [dag.blocks.length, dag.file.split('/').length]

    it('is measured with one read of each block', async () => {
      const tree = new Tree(dag)
      const bytes = await measureDag({ cid: dag.root, mode: 'recursive' }, { getBlock: tree.read, count() {} })
      assert.deepEqual([bytes, tree.reads], [dag.blocks.reduce((sum, block) => sum + block.bytes.length, 0), distinct])
    })

    it('is edited within the budget, and with few blocks beside the path', async () => {
      const [path, fileBytes] = [dag.file, dag.blocks[0]!.bytes.length]
      const write = { op: 'write', path, data: { cid: dag.chunk, dagBytes: fileBytes, fileBytes } } as const
      const edits: TreeEdit[] = [
        { op: 'touch', path },
        { ...write, offset: 1 },
        { ...write, truncate: true },
        { op: 'mv', from: path, path: '/moved' }
      ]
      for (const edit of edits) {
        const tree = new Tree(dag)
        await tree.apply([edit])
        assert.ok(Math.max(tree.reads, tree.made) <= depth + 70, `${edit.op}: ${tree.reads} read, ${tree.made} made`)
      }
    })

    it('loses an erased block in one round, and keeps its other files', async () => {
      const tree = new Tree(dag)
      const others = tree.pathsTo(new DagMaker('other').chunk.cid)
      await tree.erase(dag.chunk)
      assert.deepEqual([tree.pathsTo(dag.chunk)(tree.root), others(tree.root)], [0n, others(dag.root)])
      // A search opens the folders along one path for each distinct folder.
      assert.ok(
        tree.made <= distinct && tree.reads <= distinct * (depth + 3) + 1000,
        `${tree.reads} read, ${tree.made} made`
      )
    })
  })

it('hashes and counts folders with billions of paths from their distinct blocks', async () => {
  for (const shape of ['folder copied into itself', 'ladder of folders'] as const) {
    const dag = awkwardDag(shape, SEED)
    const tree = new Tree(dag)
    const blocks = (cids: readonly ReturnType<typeof parseCid>[]) =>
      ReadableStream.from(cids.map(async (cid) => ({ cid, bytes: await tree.read(cid) })))
    const { cids, error } = await computeVariants(blocks as never, dag.top, 60_000, signal)
    assert.deepEqual([cids.length > 0, error], [true, undefined])
    assert.ok((await leastEntries(parseCid(dag.root), tree.read, signal)) > 2 ** 30)
    assert.ok(tree.reads <= 4 * dag.blocks.length, `${tree.reads} read`)
  }
})

it('erases from all copies of a sharded folder', async () => {
  const maker = new DagMaker('sharded')
  const other = maker.leaf('other').cid
  const tree = new Tree({ root: EMPTY_FOLDER, blocks: [...maker.blocks.values()] })
  const name = (at: number): string => `/d/${String(at).padEnd(700, '-')}`
  await tree.apply(
    Array.from({ length: 500 }, (_, at) => ({
      op: 'put',
      path: name(at),
      cid: at % 100 ? other : maker.chunk.cid,
      parents: true
    }))
  )
  await tree.apply(Array.from({ length: 20 }, (_, at) => ({ op: 'cp', from: '/d', path: `/d/copy${at}` })))
  await tree.erase(maker.chunk.cid)
  assert.deepEqual(
    [maker.chunk.cid, other].map((cid) => tree.pathsTo(cid)(tree.root)),
    [0n, 495n * 2n ** 20n]
  )
})

it('refuses edits that exhaust their budget, while another lane goes on', async () => {
  const dag = awkwardDag('uneven file', SEED)
  const tree = new Tree(dag)
  const touch: TreeEdit[] = [
    { op: 'cp', from: '/top', path: '/copy', overwrite: 'file' },
    { op: 'touch', path: '/copy' }
  ]
  const refused = assert.rejects(tree.apply(Array(1000).fill(touch).flat()), { code: 'too-large' })
  using other = editInThread(dag.root, { read: tree.read, signal }, 'other')
  assert.equal((await other.linkAt('/top'))?.cid, dag.top)
  await refused
  assert.ok(tree.reads < 100, `${tree.reads} read`)
})
