import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { blockKey, DAG_PB, linksOf, parseCid } from '@quorate/ipfs/dag'
import { EMPTY_FOLDER, folderLinks, type TreeEdit, TreeEditor } from '@quorate/ipfs/edit'
import { createBackup } from '../../src/create/create-backup.ts'
import type { RestoreDestination } from '../../src/ports.ts'
import { restoreBackup } from '../../src/restore/restore-backup.ts'
import { MemoryDestination } from '../support/memory-destination.ts'
import { MemorySource } from '../support/memory-source.ts'
import { MemoryTarget } from '../support/memory-target.ts'

const signal = new AbortController().signal

/** The content of a cluster, from which one tree is backed up and restored. */
class Saved extends MemorySource {
  readonly good = String(this.leaf('good'))
  readonly bad = String(this.leaf('bad'))

  constructor() {
    super()
    this.add(DAG_PB, Buffer.from('0a020801', 'hex'))
  }

  bytesOf(cid: string): Uint8Array {
    return this.content.get(blockKey(parseCid(cid)))!
  }

  /** Returns the CID of a folder with these paths. */
  async folder(paths: Record<string, string>): Promise<string> {
    const editor = new TreeEditor(EMPTY_FOLDER, { read: async (cid) => this.bytesOf(cid), signal })
    const edits = Object.entries(paths).map(([path, cid]): TreeEdit => ({ op: 'put', path, cid, parents: true }))
    await editor.apply(edits)
    const { root, blocks } = editor.finish()
    for (const { bytes } of blocks) this.add(DAG_PB, bytes)
    return root.cid
  }

  /** Returns the CID of a block that has these links, and is a folder or a file. */
  withLinks(type: 'folder' | 'file', links: readonly (readonly [name: string, cid: string])[]): string {
    const field = (tag: number, bytes: Uint8Array): Buffer => Buffer.concat([Buffer.of(tag, bytes.length), bytes])
    const encoded = links.map(([name, cid]) =>
      field(0x12, Buffer.concat([field(0x0a, parseCid(cid).bytes), field(0x12, Buffer.from(name))]))
    )
    return String(this.add(DAG_PB, Buffer.concat([...encoded, field(0x0a, Buffer.of(8, type === 'file' ? 2 : 1))])))
  }

  /** Restores a tree into a cluster that has erased a CID. It checks that only the blocks of the new root are sent. */
  async restore(root: string, erased: string, lineage = 'files') {
    const target = new MemoryTarget()
    this.pins.clear()
    this.pin(parseCid(root), { name: 'files', metadata: { 'quorate-tree': lineage } })
    await createBackup({ source: this, target }, {}, signal)
    const memory = new MemoryDestination()
    const sent = new Map<string, Uint8Array>()
    const destination: RestoreDestination = {
      has: memory.has.bind(memory),
      restoreExtra: memory.restoreExtra.bind(memory),
      isEmpty: async () => true,
      countLacking: async () => 0,
      restoreDenials: async () => ({ erased: [erased], notes: [] }),
      async restore(lines, blocks) {
        for await (const { cid, bytes } of blocks) sent.set(blockKey(cid), Buffer.from(bytes))
        memory.pins.set(JSON.parse(lines[0]!).cid, lines[0]!)
        return ['restored']
      }
    }
    const report = await restoreBackup({ target, destination }, {}, signal)
    const reached = new Set(memory.pins.keys())
    const keys = new Set<string>()
    for (const cid of reached) {
      keys.add(blockKey(parseCid(cid)))
      const bytes = sent.get(blockKey(parseCid(cid)))
      for (const link of bytes === undefined ? [] : linksOf(parseCid(cid), bytes)) reached.add(String(link))
    }
    assert.ok(keys.isSupersetOf(sent) && !keys.has(blockKey(parseCid(erased))))
    if (report.failed.length === 0) assert.equal(sent.size, keys.size)
    return { ...report, root: [...memory.pins.keys()][0], paths: report.leftOut.map(({ path }) => path) }
  }
}

describe('a saved tree with erased content', () => {
  it('comes back without the file, at each of its paths', async () => {
    const saved = new Saved()
    const { good, bad } = saved
    const root = await saved.folder({ '/a/bad': bad, '/a/b/good': good, '/copy': bad })
    const result = await saved.restore(root, bad)
    assert.deepEqual([result.root, result.failed], [await saved.folder({ '/a/b/good': good }), []])
    assert.deepEqual(result.leftOut, [
      { tree: 'files', path: '/a/bad', removed: false, erased: bad },
      { tree: 'files', path: '/copy', removed: false, erased: bad }
    ])
  })

  it('loses the whole file for one chunk, and the whole folder for its block or a name that no path has', async () => {
    const saved = new Saved()
    const { good, bad } = saved
    const other = String(saved.leaf('only in what is left out'))
    const file = saved.withLinks(
      'file',
      [other, good, bad].map((cid) => ['', cid] as const)
    )
    const folder = await saved.folder({ '/other': other })
    const odd = ['..', 'x/y', ''].map(
      (name) =>
        [
          saved.withLinks('folder', [
            [name, bad],
            ['z', other]
          ]),
          bad
        ] as const
    )
    for (const [entry, erased] of [[file, bad], [file, file], [folder, folder], ...odd] as const) {
      const { root, paths } = await saved.restore(await saved.folder({ '/in/it': entry, '/in/good': good }), erased)
      assert.deepEqual([root, paths], [await saved.folder({ '/in/good': good }), ['/in/it']])
    }
  })

  it('loses one entry of a large folder for a file, and the whole folder for a shard', async () => {
    const saved = new Saved()
    const { good, bad } = saved
    const many = Object.fromEntries(Array.from({ length: 300 }, (_, at) => [`/${String(at).padEnd(900, '-')}`, good]))
    const large = await saved.folder({ ...many, '/bad': bad })
    const root = await saved.folder({ '/large': large, '/good': good })
    const rest = await saved.folder({ '/large': await saved.folder(many), '/good': good })
    assert.partialDeepStrictEqual(await saved.restore(root, bad), { root: rest, paths: ['/large/bad'] })
    const shard = (await folderLinks(large, saved.bytesOf(large)))!.find(({ name }) => name === undefined)!.cid
    const without = { root: await saved.folder({ '/good': good }), paths: ['/large'] }
    assert.partialDeepStrictEqual(await saved.restore(root, shard), without)
  })

  it('sends nothing if its root is erased', async () => {
    const saved = new Saved()
    const root = await saved.folder({ '/good': saved.good })
    assert.partialDeepStrictEqual(await saved.restore(root, root), { root: undefined, paths: ['/'], failed: [] })
  })

  it('keeps its other removed files, and no empty folder of versions', async () => {
    const saved = new Saved()
    const { good, bad } = saved
    const files = await saved.folder({ '/good': good })
    const rest = { '/files': files, '/removed/8/%2Fkept/1': good, '/removed/8/%2Fdir/2/sub': EMPTY_FOLDER }
    const { '/removed/8/%2Fdir/2/sub': _emptied, ...others } = rest
    const lost = { '/removed/8/%2Fdir/2/sub/bad': bad, '/removed/9/%2Fa%2Fold/3': bad }
    const outer = await saved.folder({ ...others, ...lost })
    const { root, leftOut } = await saved.restore(outer, bad, 'outer')
    assert.equal(root, await saved.folder(rest))
    assert.partialDeepStrictEqual(leftOut, [
      { path: '/dir/sub/bad', removed: true },
      { path: '/a/old', removed: true }
    ])
    const withoutRemoved = await saved.folder({ '/files': files, '/removed': EMPTY_FOLDER })
    assert.equal((await saved.restore(outer, outer, 'outer')).root, withoutRemoved)
    const withoutFiles = await saved.folder({ ...others, ...lost, '/files': EMPTY_FOLDER })
    assert.partialDeepStrictEqual(await saved.restore(outer, files, 'outer'), { root: withoutFiles, paths: ['/'] })
  })

  it('edits a folder once however many paths lead to it, and lists a thousand of them', async () => {
    const saved = new Saved()
    let [root, rest] = [{ '/bad': saved.bad }, {}].map((more) => saved.folder({ '/good': saved.good, ...more }))
    const doubled = async (cid: string): Promise<string> => await saved.folder({ '/a': cid, '/b': cid })
    for (let level = 0; level < 40; level++) [root, rest] = [root!.then(doubled), rest!.then(doubled)]
    const result = await saved.restore(await root!, saved.bad)
    assert.deepEqual([result.root, result.paths.length], [await rest, 1000])
    assert.deepEqual(result.notes, ['more paths were left out of the tree "files" than the 1000 listed'])
  })

  it('is pinned without the file if the backup lacks other blocks', async () => {
    const saved = new Saved()
    const { good, bad } = saved
    const [root, rest] = [await saved.folder({ '/good': good, '/bad': bad }), await saved.folder({ '/good': good })]
    saved.content.delete(blockKey(parseCid(good)))
    const result = await saved.restore(root, bad)
    assert.deepEqual([result.root, result.paths], [rest, ['/bad']])
    assert.match(result.failed[0]!.reason, /lacked content when the backup was made/)
  })
})
