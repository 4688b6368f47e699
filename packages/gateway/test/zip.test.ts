import assert from 'node:assert/strict'
import { execFileSync, spawnSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { mkdtempDisposableSync, readdirSync, readFileSync, readlinkSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, describe, it } from 'node:test'
import { encode } from '@ipld/dag-pb'
import { type BlockSource, DAG_PB, openEntry } from '@quorate/ipfs/dag'
import { UnixFS } from 'ipfs-unixfs'
import type { CID } from 'multiformats/cid'
import { zipFile } from '../src/zip.ts'
import { Dags } from './hostile-dags.ts'

describe('a ZIP file', { skip: spawnSync('unzip', ['-v']).status !== 0 && 'unzip is not installed' }, () => {
  const folder = mkdtempDisposableSync(join(tmpdir(), 'quorate-zip-'))
  after(() => folder.remove())
  const archive = join(folder.path, 'a.zip')
  const dags = new Dags()
  let readCount = 0
  const blocks: BlockSource = {
    async read(cid) {
      readCount++
      return dags.blocks.get(cid.toString())?.bytes ?? Promise.reject(new Error('missing'))
    }
  }
  const node = (options: ConstructorParameters<typeof UnixFS>[0]): CID =>
    dags.block(encode({ Data: new UnixFS(options).marshal(), Links: [] }), DAG_PB)
  const small = dags.block(Buffer.from('small'))
  async function* zipOf(root: CID, name = 'top'): AsyncGenerator<Uint8Array> {
    yield* zipFile(await openEntry(root, blocks), name, blocks, new AbortController().signal)
  }
  async function unzip(root: CID, name: string, option: string, ...more: string[]): Promise<string> {
    writeFileSync(archive, Buffer.concat(await Array.fromAsync(zipOf(root, name))))
    const env = { ...process.env, LC_ALL: 'C.UTF-8' }
    return execFileSync('unzip', [option, archive, ...more], { env, encoding: 'utf8' })
  }

  it('has files, empty folders, symbolic links, modes and times', async () => {
    const leaf = randomBytes(200_000)
    const root = dags.folder([
      ['Grüße 🙂', small],
      ['early', node({ type: 'file', mtime: { secs: -5n } })],
      ['empty', dags.folder([])],
      ['large', dags.repeatedFile(leaf, 3, 1)],
      ['late', node({ type: 'file', mtime: { secs: 2n ** 50n } })],
      ['link', node({ type: 'symlink', data: Buffer.from('large') })],
      ['run', node({ type: 'file', data: Buffer.from('#!'), mode: 0o4755, mtime: { secs: 1_700_000_002n } })]
    ])
    await unzip(root, 'top', '-qK', '-d', folder.path)
    const at = (name: string): string => join(folder.path, 'top', name)
    assert.equal(readFileSync(at('Grüße 🙂'), 'utf8'), 'small')
    assert.deepEqual(readdirSync(at('empty')), [])
    assert.deepEqual(readFileSync(at('large')), Buffer.concat([leaf, leaf, leaf]))
    assert.equal(readlinkSync(at('link')), 'large')
    assert.partialDeepStrictEqual({ ...statSync(at('run')) }, { mode: 0o100755, mtimeMs: 1_700_000_002_000 })
  })

  it('has no name that leads out of its folder, or into another entry', async () => {
    const root = dags.folder([['a\\b%', small]])
    assert.equal(await unzip(root, 'C:\udcff', '-Z1'), 'C_%FF/\nC_%FF/a%5Cb%25\n')
    assert.ok((await unzip(root, '..', '-Z1')).startsWith(`${root}/`))
    for (const names of [['..'], ['a/b'], ['a\\..\\b'], ['a%5Cb', 'a\\b']]) {
      const inner = dags.folder(names.map((name) => [name, small]))
      await assert.rejects(Array.fromAsync(zipOf(dags.folder([['inner', inner]]))), /a ZIP file cannot have/)
    }
  })

  it('has the limits of a TAR file', async () => {
    await assert.rejects(zipOf(dags.repeatedFolder(small, 100, 5)).next(), { code: 'too-large' })
    await assert.rejects(zipOf(dags.folder([['x'.repeat(5000), small]])).next(), /more than 4096 characters/)
  })

  it('is refused by unzip if a block is missing', async () => {
    const lost = dags.block(randomBytes(10))
    dags.blocks.delete(lost.toString())
    const sent: Uint8Array[] = []
    await assert.rejects(async () => {
      for await (const piece of zipOf(dags.folder([['a', dags.file([small, lost], 5)]]))) sent.push(piece)
    }, /missing/)
    writeFileSync(archive, Buffer.concat(sent))
    assert.equal(spawnSync('unzip', ['-t', archive]).status, 9)
  })

  it('is read only as fast as it is taken', async () => {
    readCount = 0
    let bytes = 0
    for await (const piece of zipOf(dags.repeatedFile(randomBytes(1 << 20), 100, 2))) {
      bytes += piece.length
      if (bytes > 5e6) break
    }
    assert.ok(readCount < 50, `${readCount} blocks were read`)
  })
})
