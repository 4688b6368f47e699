/** The default history of an owner's tree, and how it gives way to the quota, on simulated clusters. */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import * as fs from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { it } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { createClient } from '@quorate/client'
import { simulate } from '../../platform/simulate.ts'
import { folderBytes } from '../support/content.ts'
import { bootstrapCluster, run, until } from '../support/daemon.ts'

const MB = 1e6

/** Starts two peers with the owner `ann`, who uses the second one. */
async function withOwner(quotaBytes: number) {
  const daemons = await bootstrapCluster(2)
  const [admin, { api, programs }] = [daemons[0]!.client, daemons[1]!]
  for (const { client } of daemons)
    await until('all metrics have arrived', async () => (await client.metrics('freespace')).length === 2)
  await admin.ownerCreate('ann', { quotaBytes })
  const { token } = await admin.tokenCreate({ role: 'pin', owner: 'ann' })
  const client = createClient({ baseUrl: api, token })
  const { files } = client
  await until('the tree has a history', () =>
    files.status().then(
      ({ givesWay }) => givesWay,
      () => false
    )
  )
  return {
    ...{ daemons, admin, client, files },
    write: (path: string, bytes: number) => files.write(path, randomBytes(bytes), { create: true, truncate: true }),
    removed: async () => (await Array.fromAsync(files.removed('/'), ({ path }) => path)).sort().join(' '),
    async sync(source: string, path: string): Promise<void> {
      const env = { XDG_CACHE_HOME: join(tmpdir(), 'cache'), QUORATE_TOKEN: token }
      const { code, stdout, stderr } = await run(programs.ctl, ['--host', api, 'sync', '-q', source, path], { env })
      assert.equal(code, 0, stdout + stderr)
    },
    async assertFits(): Promise<void> {
      const { bytes, softBytes = 0 } = await admin.owner('ann')
      assert.ok(bytes + softBytes <= quotaBytes, `${bytes} + ${softBytes} bytes`)
    }
  }
}

it('gives way to writes and pins, oldest first, and not to uploads that fail', async () => {
  await simulate(1, async () => {
    const { admin, client, files, write, removed } = await withOwner(10 * MB)
    // The order of the removals is not the order of the names.
    for (const name of 'cadb') await write(`/${name}`, 2 * MB)
    for (const name of 'cadb') await files.rm(`/${name}`)
    const { bytes, removedBytes, softBytes } = await admin.owner('ann')
    assert.deepEqual([bytes, Math.round(removedBytes! / MB), softBytes], [0, 8, removedBytes])

    await assert.rejects(write('/large', 11 * MB), { code: 'over-quota', message: /^(?!.*purge)/ })
    await assert.rejects(files.write('/x', randomBytes(5 * MB), { create: true, ifCid: (await files.stat('/')).cid }))
    // This upload has its claim while another write commits, and is never linked.
    await Array.fromAsync(client.add([{ path: 'loose', content: randomBytes(3 * MB) }], { noPin: true }))
    await write('/small', 100)
    await delay(3000)
    assert.equal(await removed(), '/a /b /c /d')

    const { revision } = await files.status()
    await write('/new', 3 * MB)
    assert.deepEqual([await removed(), (await files.status()).revision], ['/a /b /d', revision + 1])

    await Array.fromAsync(client.add([{ path: 'pin', content: randomBytes(2 * MB) }]))
    await until('the pin has taken the room', async () => (await removed()) === '/b /d')
    await admin.ownerSet('ann', { quotaBytes: 8 * MB })
    await until('the lower quota has taken the room', async () => (await removed()) === '/b')
    await admin.ownerSet('ann', { quotaBytes: 20 * MB })
    await files.restore('/b')
    assert.equal((await files.stat('/b')).size, 2 * MB)
  })
})

it('replaces nine tenths of the quota again and again, and frees the disks', async () => {
  await simulate(1, async () => {
    const { daemons, files, write, sync, removed, assertFits } = await withOwner(6 * MB)
    for (let count = 0; count < 4; count++) await write('/big', 5.4 * MB).then(assertFits)
    for (const path of ['/big', '/']) {
      const sources = [{ path: 'big', content: randomBytes(5.4 * MB) }]
      await Array.fromAsync(files.add(path, sources, { overwrite: 'file' })).then(assertFits)
    }
    await files.rm('/big')
    assert.equal(await removed(), '/big')
    const source = join(tmpdir(), 'source')
    fs.mkdirSync(source)
    for (let count = 0; count < 3; count++) {
      fs.writeFileSync(join(source, 'big'), randomBytes(5.4 * MB))
      await sync(source, '/synced').then(assertFits)
    }
    assert.equal(await removed(), '')
    for (const { folder } of daemons)
      await until('the old versions are deleted', async () => (await folderBytes(join(folder, 'ipfs'))) < 12 * MB)
  })
})

it('drops only as many versions of a sync as it must, although they share most of their blocks', async () => {
  await simulate(1, async () => {
    const { write, sync, files, assertFits } = await withOwner(3 * MB)
    const source = join(tmpdir(), 'source')
    fs.mkdirSync(source)
    fs.writeFileSync(join(source, 'fixed'), randomBytes(MB))
    for (let count = 0; count < 11; count++) {
      fs.writeFileSync(join(source, 'daily'), randomBytes(100_000))
      await sync(source, '/synced')
    }
    const versions = () => Array.fromAsync(files.removed('/synced/daily'), ({ cid }) => cid)
    const before = await versions()
    await write('/other', 1_150_000).then(assertFits)
    assert.deepEqual(await versions(), before.slice(0, 7))
  })
})

it('keeps what was removed under a period of an admin, and a removal at a full quota', async () => {
  await simulate(1, async () => {
    const { admin, files, write, removed } = await withOwner(MB)
    for (const name of ['firm', 'soft']) await write(`/${name}`, 400_000)
    await admin.files.keep(86_400_000, { owner: 'ann' })
    await files.rm('/firm')
    await admin.files.keep('default', { owner: 'ann' })
    await files.rm('/soft')
    await assert.rejects(write('/new', 700_000), { code: 'over-quota', message: /files purge/ })
    const kinds = await Array.fromAsync(files.removed('/'), ({ path, givesWay = false }) => `${path} ${givesWay}`)
    assert.deepEqual(kinds.sort(), ['/firm false', '/soft true'])
    assert.equal((await Array.fromAsync(files.versions('/soft')))[0]!.givesWay, true)
    assert.equal(await removed(), '/firm /soft')
    await write('/new', 500_000)
    assert.equal(await removed(), '/firm')

    await files.purge('/')
    await write('/rest', MB - (await files.status()).bytes! - 200)
    for (const path of ['/rest', '/new']) await files.rm(path)
    await delay(3000)
    assert.ok((await files.status()).bytes! > MB)
    for (const path of ['/new', '/rest']) await files.restore(path)

    await admin.files.keep(0, { owner: 'ann' })
    await files.rm('/new')
    assert.equal(await removed(), '')
    await admin.files.keep('default', { owner: 'ann' })
    await files.rm('/rest')
    await assert.rejects(admin.files.setPublic(true, { owner: 'ann' }), /"\/rest" would become public.*--owner ann/)
    assert.ok((await admin.files.setPublic(true, { owner: 'ann', withRemoved: true })).isPublic)
    await admin.ownerRemove('ann')
  })
})
