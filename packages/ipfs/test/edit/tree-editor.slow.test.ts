import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import * as fc from 'fast-check'
import { packCid, parseCid } from '../../src/dag/cids.ts'
import { UnixFsBlock } from '../../src/dag/unixfs-block.ts'
import { EMPTY_FOLDER, type TreeEdit, TreeEditError } from '../../src/edit/edits.ts'
import { shardPatcher } from '../../src/edit/index.ts'
import { encodeDirectory, encodeFile, encodeShard } from '../../src/import/dag-pb.ts'
import { hashOfName, labelOf, slotOf } from '../../src/import/shards.ts'
import { block } from '../blocks.ts'
import { bytesOf, directory, file } from '../import/uploads.ts'
import { TestTree } from './test-tree.ts'

const put = (path: string, cid: string, more = {}): TreeEdit => ({ op: 'put', path, cid, ...more })
const MIB = 1024 * 1024

/** Maps each path to the content of its file, or to null for a folder. */
type Model = Map<string, string | null>

/** Applies an edit to the model. Returns false if the edit must fail. */
function applyToModel(model: Model, edit: TreeEdit, contentOf: (cid: string) => string): boolean {
  const parentOf = (path: string) => path.slice(0, path.lastIndexOf('/'))
  const isFolder = (path: string) => path === '' || model.get(path) === null
  const below = (top: string) => [...model].filter(([path]) => `${path}/`.startsWith(`${top}/`))
  const makeFolders = (path: string): boolean =>
    isFolder(path) || (!model.has(path) && makeFolders(parentOf(path)) && model.set(path, null).size > 0)
  let { path } = edit
  if (edit.op === 'mkdir') return (edit.parents || (!model.has(path) && isFolder(parentOf(path)))) && makeFolders(path)
  if (edit.op === 'rm') {
    if (!model.has(path) || (isFolder(path) && !edit.recursive)) return false
    return below(path).every(([gone]) => model.delete(gone))
  }
  if (edit.op !== 'put' && edit.op !== 'cp' && edit.op !== 'mv') throw new Error('not in the model')
  const from = edit.op === 'put' ? '' : edit.from
  const entries: [string, string | null][] = edit.op === 'put' ? [['', contentOf(edit.cid)]] : below(from)
  if (entries.length === 0) return false
  if (edit.op === 'mv') {
    const isInto = isFolder(path)
    if (isInto) path += from.slice(from.lastIndexOf('/'))
    if ((isInto && model.has(path)) || path.startsWith(`${from}/`)) return false
    for (const [gone] of entries) model.delete(gone)
  } else if ((edit.parents && !makeFolders(parentOf(path))) || (model.has(path) && (!edit.overwrite || isFolder(path))))
    return false
  if (!isFolder(parentOf(path))) return false
  for (const [old, content] of entries) model.set(path + old.slice(from.length), content)
  return true
}

const addModel = (tree: TestTree, model: Model): Promise<string> =>
  tree.add([
    directory('top'),
    ...[...model].map(([path, content]) => (content === null ? directory(`top${path}`) : file(`top${path}`, content)))
  ])

describe('the editor of trees', () => {
  it('agrees with a model and with a fresh upload, and drops a failed list as a whole', async () => {
    const tree = new TestTree()
    const contents = new Map<string, string>()
    for (const text of ['', 'one', 'two']) contents.set(await tree.add([file('f', text)]), text)
    const path = fc
      .array(fc.constantFrom('a', 'b', 'é'), { minLength: 1, maxLength: 3 })
      .map((names) => `/${names.join('/')}`)
    const placement = { path, parents: fc.boolean(), overwrite: fc.constantFrom(undefined, 'file' as const) }
    const edit: fc.Arbitrary<TreeEdit> = fc.oneof(
      fc.record({ op: fc.constant('mkdir' as const), path, parents: fc.boolean() }),
      fc.record({ op: fc.constant('put' as const), cid: fc.constantFrom(...contents.keys()), ...placement }),
      fc.record({ op: fc.constant('cp' as const), from: path, ...placement }),
      fc.record({ op: fc.constant('mv' as const), from: path, path }),
      fc.record({ op: fc.constant('rm' as const), path, recursive: fc.boolean() })
    )
    const batch = fc.array(fc.array(edit, { minLength: 1, maxLength: 3 }), { minLength: 10, maxLength: 20 })
    const property = fc.property(fc.array(batch, { minLength: 3, maxLength: 3 }), async (batches) => {
      let model: Model = new Map()
      tree.root = EMPTY_FOLDER
      for (const lists of batches) {
        const editor = tree.editor()
        for (const edits of lists) {
          const next = new Map(model)
          const isValid = edits.every((one) => applyToModel(next, one, (cid) => contents.get(cid)!))
          if (isValid) model = next
          await (isValid ? editor.apply(edits) : assert.rejects(editor.apply(edits), TreeEditError))
        }
        await tree.commit(editor)
        // This fails if the editor has not yielded a block that the root needs.
        tree.depthOf(tree.root)
        assert.equal(tree.root, await addModel(new TestTree(), model))
      }
    })
    await fc.assert(property, { seed: 71, numRuns: 60 })
  })

  it('shards a folder and merges it again at the same size as an upload', async () => {
    const tree = new TestTree()
    const cid = await tree.add([file('f', 'x')])
    // Each entry has 1,024 bytes, so the 257th passes the threshold.
    const pathOf = (number: number) => `/${String(number).padEnd(990, '-')}`
    const model: Model = new Map()
    let next = 0
    for (const count of [256, 257, 900, 400, 257, 256, 300, 0]) {
      const editor = tree.editor()
      while (model.size !== count) {
        const path = model.size < count ? pathOf(next++) : model.keys().next().value!
        const edit: TreeEdit = model.size < count ? put(path, cid) : { op: 'rm', path }
        if (model.size % 64 < 2) await assert.rejects(editor.apply([edit, { op: 'rm', path: '/none' }]))
        await editor.apply([edit])
        applyToModel(model, edit, () => 'x')
      }
      await tree.commit(editor)
      assert.equal(new UnixFsBlock(parseCid(tree.root), tree.get(tree.root)).fanout, count > 256 ? 256 : 0)
      assert.equal(tree.root, await addModel(new TestTree(), model))
    }
  })

  it('shards and merges a folder of the profile unixfs-v1-2025 as an upload with that profile does', async () => {
    const tree = new TestTree()
    const options = { profile: 'unixfs-v1-2025', cidVersion: 1, rawLeaves: true } as const
    const cid = await tree.add([file('f', 'x')], options)
    // The names and CIDs of 256 entries fit into one block, but with their tags and sizes only 253 do.
    const paths = Array.from({ length: 258 }, (_, at) => `/${String(at).padEnd(988, '-')}`)
    const upload = (count: number, to = new TestTree()) =>
      to.add([directory('top'), ...paths.slice(0, count).map((path) => file(`top${path}`, 'x'))], options)
    tree.root = await upload(258, tree)
    for (let count = 257; count >= 252; count--) {
      await tree.apply({ op: 'rm', path: paths[count]! })
      assert.equal(tree.root, await upload(count), `down to ${count}`)
    }
    for (let count = 253; count <= 258; count++) {
      await tree.apply(put(paths[count - 1]!, cid))
      assert.equal(tree.root, await upload(count), `up to ${count}`)
    }
  })

  it('reads and writes only a few shards of a large folder', async () => {
    const tree = new TestTree()
    const cid = await tree.add([file('f', 'x')])
    await tree.apply(...Array.from({ length: 35_000 }, (_, at) => put(`/${at}`, cid, { dagBytes: 9 })))
    const before = tree.root
    for (const edit of [put('/new', cid), put('/7', EMPTY_FOLDER, { overwrite: 'file' }), { op: 'rm', path: '/new' }]) {
      await tree.apply(edit as TreeEdit)
      assert.ok(tree.readCount <= 5 && tree.madeCount <= 5, `${tree.readCount} read, ${tree.madeCount} made`)
    }
    const open = shardPatcher({ read: async (text) => tree.get(text), signal: new AbortController().signal })
    const made = await (await open(parseCid(tree.root))).set('7', { cid: parseCid(cid), dagBytes: 9 })
    assert.equal(made.at(-1)!.cid, before)
  })

  it('gives the CIDs of Kubo 0.40.1, where Kubo removes and creates a file instead of truncating it', async () => {
    const tree = new TestTree()
    const roots: string[] = []
    const note = (_removed: unknown) => roots.push(tree.root)
    const [long, create] = ['0123456789'.repeat(60_000), { create: true, parents: true }]
    note(await tree.write('hello', { path: '/a', ...create }))
    note(await tree.write(long, { path: '/a', truncate: true }))
    note(await tree.write('again', { path: '/a', truncate: true }))
    note(await tree.write('longer than before', { path: '/a' }))
    note(await tree.write('raw', { path: '/v1/b', cidVersion: 1, ...create }))
    note(await tree.write(long, { path: '/v1/b' }))
    note(await tree.write('', { path: '/v1/b', truncate: true }))
    note(await tree.write('short', { path: '/v1/c', hash: 'sha2-512', ...create }))
    note(await tree.write('new', { path: '/v1/c', truncate: true }))
    note(await tree.write('leaf', { path: '/d', rawLeaves: true, ...create }))
    note(await tree.apply({ op: 'chmod', path: '/d', mode: 0o640 }))
    note(await tree.apply({ op: 'touch', path: '/v1', mtime: { seconds: 1000, nanoseconds: 5 } }))
    note(await tree.apply({ op: 'chmod', path: '/v1/c', mode: 0o600 }))
    note(await tree.apply({ op: 'mkdir', path: '/v1/x/../y/z/', parents: true, hash: 'blake3' }))
    assert.deepEqual(roots, [
      'QmTS4U5vLGNMasVZisQpcLnoErhZ2oSsDXbLEZGPKMpxKY',
      'QmWzHxrkg3GeozeGL2epj59565dP22yovMdMnjtW7Fewz2',
      'QmZWW41c35GzMfCPJyQXcXnTiXViK1pLkmGHEci2Uw9nwm',
      'QmXbXGJaXAmUB9PKXFKwt357ioA1KABEAkNRxLp45bniSk',
      'QmY3F53iKVXEc9aXog2t33AsuamSJP3fdbaezpJU6CBR8N',
      'QmcpVbSkt4VETX5ynR1jGEYbQo7amFwGcdhY3fmiLAgzjK',
      'QmZC5FYzEegTvsw3cWgqpoQzCP8i4j5CD68keCokz8UY8Q',
      'QmcVnkoqAW5moyg1n3cUcJpxvvQ9jYorsoggxheXMBXQhq',
      'QmRZrS3CxZcqYvYMnp8iST4YgLaNbrTuvEAVxku6vEMMLC',
      'QmSWQ7F8dUSZBQsbNFXz1fzStot7CUABPdWL4H4b1RcwPd',
      'QmTr4mCqW5k85KJ8LRoQjVFUNCwyZsJWTtMgDWVPfmvhEt',
      'QmPHB3kSnftV8Lev1vh4DkZxS3zNctCfTLwDsaNN4s53dp',
      'QmenKWj4VhAycygwBJMDyz2cub95jNkv4qZqhLmzryyNVU',
      'QmdbgP5MxmBY6fkKmyGRXRYnd59iefPj2Vm4cwkLXF5HkR'
    ])
  })

  it('gives a replaced file the CID of a new one, and keeps its mode', async () => {
    const size = fc.constantFrom(0, 5, 300_000, 2 * MIB + 1)
    const format = fc.constantFrom({}, { cidVersion: 1 as const }, { rawLeaves: true }, { hash: 'blake3' })
    const property = fc.property(size, format, size, format, async (oldSize, oldFormat, size, format) => {
      const [tree, bytes] = [new TestTree(), bytesOf(size, 'new')]
      await tree.write(bytesOf(oldSize, 'old'), { path: '/written', create: true, ...oldFormat })
      await tree.apply(put('/added', await tree.add([file('f', bytesOf(oldSize, 'old'))])))
      await tree.apply({ op: 'cp', from: '/written', path: '/private' }, { op: 'chmod', path: '/private', mode: 0o600 })
      for (const path of ['/new', '/written', '/added', '/private'])
        await tree.write(bytes, { path, create: true, truncate: true, ...format })
      for (const path of ['/written', '/added']) assert.equal(await tree.cidAt(path), await tree.cidAt('/new'))
      const cid = (await tree.cidAt('/private'))!
      assert.equal(new UnixFsBlock(parseCid(cid), tree.get(cid)).mode, 0o600)
      assert.ok((await tree.read('/private')).equals(bytes))
    })
    await fc.assert(property, { seed: 85, numRuns: 20 })
  })

  it('writes at any offset like a buffer, and reports only writes that lose bytes', async () => {
    const size = fc.oneof(fc.nat(40), fc.nat(600_000), fc.constant(2 * MIB + 1))
    const write = fc.record({ length: size, offset: size, truncate: fc.nat(5).map((n) => n === 0) })
    const source = bytesOf(3 * MIB, 'writes')
    const property = fc.property(size, fc.boolean(), fc.array(write, { maxLength: 4 }), async (first, v1, writes) => {
      const tree = new TestTree()
      let model = Buffer.from(source.subarray(0, first))
      await tree.apply(put('/f', await tree.add([file('f', model)], { cidVersion: v1 ? 1 : 0, rawLeaves: v1 })))
      for (const [at, { length, offset, truncate }] of writes.entries()) {
        const data = source.subarray(at + 1, at + 1 + length)
        const removed = await tree.write(data, { path: '/f', offset, truncate })
        const next = Buffer.alloc(Math.max(truncate ? 0 : model.length, offset + length))
        if (!truncate) model.copy(next)
        next.set(data, offset)
        if (!next.subarray(0, model.length).equals(model)) assert.equal(removed.length, 1)
        if (!truncate && offset >= model.length) assert.equal(removed.length, 0)
        model = next
        assert.ok((await tree.read('/f')).equals(model))
      }
    })
    await fc.assert(property, { seed: 71, numRuns: 25 })
  })

  it('keeps a file shallow after many appends, and makes a gap from a few blocks', async () => {
    const tree = new TestTree()
    await tree.write('.', { path: '/log', create: true })
    const append = await tree.writeEdit('line\n', { path: '/log' })
    for (let at = 0; at < 1500; at += 100)
      await tree.apply(...Array.from({ length: 100 }, (_, more) => ({ ...append, offset: 1 + 5 * (at + more) })))
    assert.equal(String(await tree.read('/log')), `.${'line\n'.repeat(1500)}`)
    assert.equal(tree.depthOf((await tree.cidAt('/log'))!), 3)
    await tree.write('a'.repeat(2000), { path: '/log', offset: 3 })
    assert.equal(String(await tree.read('/log', { offset: 2000, length: 6 })), 'aaane\n')

    await tree.write('end', { path: '/log', offset: 10_000 * MIB })
    assert.ok(tree.madeCount < 10)
    assert.equal(String(await tree.read('/log', { offset: 10_000 * MIB - 1, length: 4 })), '\0end')
    await assert.rejects(tree.write('x', { path: '/log', offset: 2 ** 40 }), { code: 'too-large' })
  })

  it('keeps the content of a file whose mode or time changes', async () => {
    const tree = new TestTree()
    await tree.write('content', { path: '/f', create: true })
    await tree.apply({ op: 'chmod', path: '/f', mode: 0o4750 }, { op: 'touch', path: '/f' })
    const cid = (await tree.cidAt('/f'))!
    const { mode, mtime } = new UnixFsBlock(parseCid(cid), tree.get(cid))
    assert.deepEqual([mode, mtime], [0o4750, { seconds: 1_700_000_000, nanoseconds: 250e6 }])
    assert.equal(String(await tree.read('/f')), 'content')
  })

  it('moves, replaces and removes denied and missing files, and reports what it removes', async () => {
    const tree = new TestTree()
    const [denied, missing] = [await tree.add([file('f', 'denied')]), await new TestTree().add([file('f', 'gone')])]
    await tree.apply(put('/d/a', denied, { parents: true }), put('/d/b', denied), put('/m', missing, { dagBytes: 12 }))
    tree.denied.add(denied)
    const removed = await tree.apply(
      await tree.writeEdit('new', { path: '/d/b', truncate: true }),
      { op: 'mv', from: '/d/a', path: '/' },
      { op: 'rm', path: '/a' },
      { op: 'mv', from: '/m', path: '/d' },
      { op: 'rm', path: '/d/m', force: true }
    )
    assert.deepEqual(
      removed.map(({ path, cid }) => `${path} ${cid}`),
      [`/d/b ${denied}`, `/a ${denied}`, `/d/m ${missing}`]
    )
  })

  it('refuses impossible edits and hostile blocks with a code', async () => {
    const tree = new TestTree()
    const store = (bytes: Uint8Array) => {
      const made = block(bytes, 0x70)
      void tree.put(made)
      return { cid: made.cid, name: '', packedCid: packCid(parseCid(made.cid)), dagBytes: 2 ** 63, fileBytes: 2 }
    }
    const leaf = await tree.add([file('f', 'xx')])
    let deepFile = store(tree.get(leaf))
    for (let depth = 0; depth < 100; depth++) deepFile = store(encodeFile([deepFile], 2))
    let deepShard = deepFile
    for (let depth = 8; depth >= 0; depth--) {
      const slot = slotOf(await hashOfName('x'), depth % 8, 256)
      deepShard = store(encodeShard([{ ...deepShard, name: labelOf(slot, 256) }], [slot], 256))
    }
    const twice = store(encodeDirectory([deepFile, deepFile]))
    await tree.apply(put('/d/f', leaf, { parents: true }), put('/deep', deepFile.cid), put('/shard', deepShard.cid))
    await tree.apply(put('/twice', twice.cid))
    const cases: [TreeEdit, string][] = [
      [{ op: 'mv', from: '/d', path: '/d' }, 'invalid'],
      [{ op: 'mv', from: '/d/f', path: '/d' }, 'exists'],
      [{ op: 'rm', path: '/d/..', force: true }, 'invalid'],
      [{ op: 'rm', path: '/d' }, 'is-a-directory'],
      [{ op: 'rm', path: '/d/f', ifCid: EMPTY_FOLDER }, 'changed'],
      [{ op: 'mkdir', path: 'relative' }, 'invalid'],
      [{ op: 'mkdir', path: '/d/f/g', parents: true }, 'not-a-directory'],
      [{ op: 'mkdir', path: `/${'é'.repeat(2048)}` }, 'too-large'],
      [{ op: 'mkdir', path: '/a'.repeat(257), parents: true }, 'too-large'],
      [put('/', leaf, { overwrite: 'any' }), 'not-a-directory'],
      [put('/d/f', leaf, { overwrite: 'file', ifCid: '' }), 'changed'],
      [put('/x', store(Uint8Array.of(1, 2, 3)).cid), 'malformed'],
      [put('/shard/x', leaf), 'malformed'],
      [await tree.writeEdit('y', { path: '/deep' }), 'malformed']
    ]
    for (const [edit, code] of cases) await assert.rejects(tree.apply(edit), { code }, JSON.stringify(edit))
    await tree.apply(...['/d', '/deep', '/shard', '/twice'].map((path) => ({ op: 'rm', path, force: true }) as const))
    assert.equal(tree.root, EMPTY_FOLDER)
  })
})
