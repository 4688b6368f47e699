/** The past of trees that are too large for the reference, with the default limits. */

import assert from 'node:assert/strict'
import { describe, it, type TestContext } from 'node:test'
import type { TreeEdit } from '@quorate/ipfs'
import { awkwardDag } from '../../packages/ipfs/test/awkward-dags.ts'
import { pack } from '../../packages/service/src/features/files/folders.ts'
import { historyLimits } from '../../packages/service/src/features/files/history-limits.ts'
import {
  decodePurgedFiles,
  keys,
  marksOf,
  versionMarks,
  withPurged
} from '../../packages/service/src/features/files/purged-files.ts'
import { placeOf } from '../../packages/service/src/features/files/removed-files.ts'
import { MAX_PURGED_BYTES } from '../../packages/service/src/state/trees/stored-tree.ts'
import { Product } from './product.ts'

const range = (length: number): number[] => Array.from({ length }, (_, at) => at)
/** With names of this length, a folder of 3,000 files is sharded. */
const nameOf = (at: number): string => `/${String(at).padStart(80, '0')}`

function open(t: TestContext) {
  t.mock.timers.enable({ apis: ['Date'], now: 1_800_000_000_000 })
  const product = Object.assign(new Product(), { keepMs: 8e9 })
  const put = (path: string, content = path): TreeEdit => ({
    op: 'put',
    path,
    ...product.leaf(content),
    parents: true,
    overwrite: 'file'
  })
  async function edit(...edits: TreeEdit[]): Promise<void> {
    t.mock.timers.tick(10)
    await product.send({ edits })
  }
  /** Syncs the folder that these edits make of the present one. */
  async function sync(path: string, edits: readonly TreeEdit[]): Promise<void> {
    t.mock.timers.tick(10)
    const cid = await product.edited(path, edits)
    await product.send({ edits: [{ op: 'put', path, cid, parents: true, overwrite: 'any' }], synced: path })
  }
  async function list(path: string) {
    product.readCount = 0
    const rows = await Array.fromAsync(product.files.removed(path))
    return { rows, paths: rows.map((row) => row.path), reads: product.readCount }
  }
  async function rollBack() {
    await edit({ op: 'mkdir', path: '/lost' })
    assert.ok(product.lose())
    const { leftOut, doubtful, isUnrecorded } = await product.rollBack({ to: product.older!.root, doubtful: 'keep' })
    return { leftOut: leftOut.map(({ path }) => path), doubtful: doubtful?.map(({ path }) => path), isUnrecorded }
  }
  function stop(): void {
    product.older = product.current
  }
  return { product, put, edit, sync, list, rollBack, stop }
}

describe('`files removed` reads', () => {
  it('a few blocks for one of 1,000 synced folders, and one more for each folder that it covers', async (t) => {
    const { product, put, edit, list } = open(t)
    await edit(...range(1000).map((at) => put(`/s/${at}/a`)))
    const results = range(1000).map((at): TreeEdit => {
      const path = placeOf({ path: `/s/${at}`, untilMs: 2e12 + 0.5, removedAtMs: Date.now() })
      return { op: 'put', path, cid: product.cidAt(product.current.root, `/s/${at}`)!, parents: true }
    })
    await product.send({ removed: results, isRewrite: true })
    // The outer root, the removed files, the bucket, the result's folder, and `/` and `/s` of the tree.
    assert.deepEqual(await list('/s/7'), { rows: [], paths: [], reads: 6 })
    assert.deepEqual(await list('/other'), { rows: [], paths: [], reads: 3 })
    assert.deepEqual(await list('/'), { rows: [], paths: [], reads: 5 + 1000 })
  })

  it('each folder above ten syncs at a depth of 250 once', async (t) => {
    const { put, sync, list } = open(t)
    const deep = '/d'.repeat(249)
    for (const at of range(10)) await sync(`${deep}/${at}`, [put('/a')])
    assert.deepEqual(await list('/'), { rows: [], paths: [], reads: 3 + 10 + 250 })
  })

  it('only the shards in which the versions of a large folder differ', async (t) => {
    const { put, sync, list } = open(t)
    await sync(
      '/m',
      range(4000).map((at) => put(nameOf(at)))
    )
    for (const at of range(10)) await sync('/m', [put(nameOf(at), 'changed')])
    const { paths, reads } = await list('/')
    assert.deepEqual(
      paths.filter((path) => path !== '/m').sort(),
      range(10).map((at) => `/m${nameOf(at)}`)
    )
    assert.ok(reads < 4 * paths.length, `${reads} blocks for ${paths.length} rows`)
  })
})

it('leaves only the purged one of 10,102 files out of a rollback', async (t) => {
  const { product, put, sync, stop, rollBack } = open(t)
  await sync(
    '/mail',
    range(10_102).map((at) => put(nameOf(at)))
  )
  stop()
  await sync('/mail', [{ op: 'rm', path: nameOf(5) }])
  assert.deepEqual(await product.files.purge('/mail'), { purged: 1, elsewhere: [] })
  assert.deepEqual(await rollBack(), { leftOut: [`/mail${nameOf(5)}`], doubtful: [], isUnrecorded: false })
})

it('records a large purged folder as a whole, and asks if it has changed before', async (t) => {
  for (const hasChanged of [false, true]) {
    t.mock.timers.reset()
    const { product, put, edit, stop, rollBack } = open(t)
    await edit(put('/kept'), ...range(2100).map((at) => put(`/d/${at}`)))
    stop()
    if (hasChanged) await edit({ op: 'mv', from: '/kept', path: '/d/kept' })
    await edit({ op: 'rm', path: '/d', recursive: true })
    await product.files.purge('/d')
    const [leftOut, doubtful] = hasChanged ? [[], ['/d']] : [['/d'], []]
    assert.deepEqual(await rollBack(), { leftOut, doubtful, isUnrecorded: hasChanged })
  }
})

it('keeps the originals of a large purged copy, without a question', async (t) => {
  const { product, put, edit, stop, rollBack } = open(t)
  await edit(...range(2100).map((at) => put(`/photos/${at}`)))
  stop()
  await edit({ op: 'cp', from: '/photos', path: '/copy' })
  await edit({ op: 'rm', path: '/copy', recursive: true })
  assert.deepEqual((await product.files.purge('/copy')).elsewhere, [{ where: 'tree', path: '/photos' }])
  assert.deepEqual(await rollBack(), { leftOut: [], doubtful: [], isUnrecorded: false })
})

it('only asks about what releases up to 0.21.1 have recorded', async (t) => {
  const { product, put, edit, stop, rollBack } = open(t)
  await edit(put('/photos/a', 'photo'), put('/mail/a'), put('/other'), put('/gone'))
  stop()
  // These numbers are what 0.21.1 has recorded for a purged copy of the photo, and for the living folder `/mail`.
  const entries = [
    [259625718878088, 132138006889356, Date.now() + 1],
    [118212329800795, 1234, Date.now() + 1]
  ] as const
  product.purged = withPurged(undefined, entries)
  await edit({ op: 'rm', path: '/gone' })
  const [row] = await Array.fromAsync(product.files.removed('/gone'))
  // That release has also recorded each purged version as unsure.
  const purged = [
    [keys.version(row!), versionMarks.unsure, row!.removedAtMs],
    [keys.removal('/gone'), marksOf(pack(row!.cid)).unsure, row!.removedAtMs]
  ] as const
  await product.send({ removed: [{ op: 'rm', path: placeOf(row!), force: true }], purged })
  assert.deepEqual(await rollBack(), { leftOut: [], doubtful: ['/gone', '/mail', '/photos/a'], isUnrecorded: false })
})

it('keeps the list of purged files within its limit, and says up to when it has forgotten', () => {
  const entries = range(10_000).map(
    (at) => [keys.removal(`/${at}`), marksOf(pack('bafkqaaa')).last, 10_000 - at] as const
  )
  const bytes = withPurged(withPurged(undefined, entries.slice(5000)), entries.slice(0, 5000))
  assert.ok(bytes.length <= MAX_PURGED_BYTES && bytes.length + 18 > MAX_PURGED_BYTES)
  const { forgottenMs, entries: kept } = decodePurgedFiles(bytes)
  assert.deepEqual([kept, forgottenMs], [entries.slice(0, historyLimits.purgedEntries), 10_000 - kept.length])
})

it('says that the list is cut off if a saved folder has lost a block', async (t) => {
  const { product, put, sync, list } = open(t)
  await sync('/m', [put('/d/a'), put('/b')])
  const lost = product.cidAt(product.current.root, '/m/d')!
  await sync('/m', [put('/d/a', 'changed')])
  product.blocks.delete(lost)
  assert.ok((await list('/')).rows.some(({ path, isCutOff }) => path === '/m' && isCutOff))
  assert.deepEqual(await product.files.purge('/m'), { purged: 1, elsewhere: [], isCutOff: true })
  assert.deepEqual((await list('/')).rows, [])
})

it('never follows a name such as `..` out of a saved folder', async (t) => {
  const { product, put, edit, sync, list } = open(t)
  await edit(put('/a'), put('/a', 'changed'))
  await sync('/m', [put('/d/ok'), { op: 'put', path: '/d/odd', cid: product.folderOf({ '..': 'x', '../..': 'y' }) }])
  await sync('/m', [{ op: 'rm', path: '/d/odd', force: true }, put('/d/odd/new')])
  assert.ok((await list('/m/d')).rows.some(({ isCutOff }) => isCutOff))
  await product.files.purge('/m/d')
  assert.deepEqual((await list('/')).paths.sort(), ['/a', '/m'])
  assert.ok(
    product
      .past()
      .every(({ path, node }) => path !== '/m' || (node as Map<string, Map<string, unknown>>).get('d')!.has('ok'))
  )
})

it('lists, purges and rolls back a folder with billions of paths', async (t) => {
  const { product, put, edit, sync, list, stop, rollBack } = open(t)
  t.mock.property(historyLimits, 'memoryBytes', { operators: 1e6, owner: 0 })
  t.mock.property(historyLimits, 'repeatedEntries', 2000)
  const dag = awkwardDag('folder copied into itself', 1)
  for (const { cid, bytes } of dag.blocks) product.blocks.set(cid, bytes)
  await sync('/m', [{ op: 'put', path: '/all', cid: dag.top }])
  await edit(put('/a'), { op: 'cp', from: '/m', path: '/copy' })
  stop()
  await sync('/m', [{ op: 'rm', path: '/all', force: true }, put('/b')])
  assert.deepEqual((await list('/')).paths, ['/m', '/m/all'])
  assert.equal((await product.files.purge('/m/all')).isCutOff, true)
  assert.deepEqual((await list('/')).paths, ['/m'])
  assert.equal((await rollBack()).isUnrecorded, true)
})

it('restores a thousand files in one change without reading them, and refuses more than it can compare', async (t) => {
  const { product, put, edit, list } = open(t)
  const paths = range(1000).map((at) => `/d/photo-${at}.jpg`)
  await edit(...paths.map((path) => put(path)))
  const { root } = product.current
  await edit(...paths.map((path): TreeEdit => ({ op: 'rm', path })))
  const limit = t.mock.property(historyLimits, 'memoryBytes', { operators: 100_000, owner: 0 })
  await assert.rejects(product.files.restore('/d', {}), {
    code: 'too-large',
    message: /the limit is about 4\d\d paths/
  })
  limit.mock.restore()
  for (const path of paths) product.blocks.delete(product.leaf(path).cid)
  const { revision } = await product.files.version()
  const { entries } = await product.files.restore('/d', {})
  assert.deepEqual([entries?.restoredCount, (await list('/')).rows], [paths.length, []])
  assert.deepEqual(await product.files.version(), { root, revision: revision + 1 })
})
