/** Backups in buckets with versions, a retention, or cold storage. */

import assert from 'node:assert/strict'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { describe, it } from 'node:test'
import { generateIdentity } from 'age-encryption'
import { createBackup } from '../../src/create/create-backup.ts'
import { listBackups } from '../../src/list.ts'
import { pruneBackups } from '../../src/prune/prune-backups.ts'
import { restoreBackup } from '../../src/restore/restore-backup.ts'
import { openTarget } from '../../src/targets/open-target.ts'
import { MemoryDestination } from '../support/memory-destination.ts'
import { MemorySource } from '../support/memory-source.ts'
import { credentials, MockBucket } from '../support/mock-bucket.ts'
import { pathsOf, signal, temporaryFolder } from './target-suite.ts'

const options = { ...credentials, create: true, unencrypted: true, retryForMs: 0 }

function sourceOf(...texts: string[]): MemorySource {
  const source = new MemorySource()
  for (const text of texts) source.pin(source.leaf(text.repeat(10_000)))
  return source
}

describe('a bucket with a default retention', () => {
  for (const crc32 of ['checked', 'ignored', 'refused'] as const) {
    it(`takes backups if CRC-32 is ${crc32}, and is never asked to delete a version`, async (t) => {
      const bucket = Object.assign(new MockBucket(), { hasObjectLock: true, crc32 })
      await using target = await openTarget(await bucket.start(t), options)
      const { backup } = await createBackup({ source: sourceOf('old content'), target }, {}, signal)
      await createBackup({ source: sourceOf('new content'), target }, {}, signal)
      const pruned = await pruneBackups(target, { remove: [backup.id] }, signal)
      assert.deepEqual([pruned.deletedFileCount, pruned.freedBytes], [1, 0])
      assert.ok(pruned.hiddenBytes > 100_000)
      assert.equal((await listBackups(target, signal)).backups.length, 1)

      for (const { url, headers } of bucket.requests)
        assert.doesNotMatch(`${url} ${Object.keys(headers)}`, /versionId|bypass/i)
      const puts = bucket.requests.filter(({ method }) => method === 'PUT')
      const withoutMd5 = puts.filter(({ headers }) => headers['content-md5'] === undefined)
      assert.equal(withoutMd5.length, crc32 === 'checked' ? puts.length : 1)
    })
  }

  it('tells whether it hides deleted files, also encrypted and without the right to ask', async (t) => {
    const identityFile = join(await temporaryFolder(t), 'identity')
    await writeFile(identityFile, await generateIdentity())
    for (const hasObjectLock of [true, false]) {
      const bucket = Object.assign(new MockBucket(), { hasObjectLock })
      await using target = await openTarget(await bucket.start(t), { ...options, unencrypted: false, identityFile })
      assert.equal(await target.hidesDeleted?.(signal), hasObjectLock)
      bucket.mayReadVersioning = false
      assert.equal(await target.hidesDeleted?.(signal), undefined)
      await target.delete('a', signal)
      assert.equal(await target.hidesDeleted?.(signal), hasObjectLock)
    }
  })

  it('points to the versions when all files are hidden', async (t) => {
    const text = await Object.assign(new MockBucket(), { hasObjectLock: true }).start(t)
    await assert.rejects(openTarget(text, credentials), /is empty.*The bucket keeps versions/)
  })
})

describe('a bucket with its blocks in cold storage', () => {
  it('takes backups, and a restore names the cause and marks no file as damaged', async (t) => {
    const bucket = new MockBucket()
    await using target = await openTarget(await bucket.start(t), options)
    await createBackup({ source: sourceOf('first'), target }, {}, signal)
    bucket.isArchived = (key) => key.startsWith('prefix/blocks/')
    await createBackup({ source: sourceOf('first', 'second'), target }, {}, signal)
    const restore = () => restoreBackup({ target, destination: new MemoryDestination() }, {}, signal)
    await assert.rejects(restore(), { code: 'archived', message: /blocks\/.* is in cold storage \(GLACIER\)/ })
    assert.deepEqual(await pathsOf(target, 'retired'), [])
    bucket.isArchived = () => false
    await restore()
  })

  it('is pruned without the files that cannot be repacked', async (t) => {
    const bucket = new MockBucket()
    await using target = await openTarget(await bucket.start(t), options)
    const { backup } = await createBackup({ source: sourceOf('kept', 'much more that is removed'), target }, {}, signal)
    await createBackup({ source: sourceOf('kept'), target }, {}, signal)
    const cars = await pathsOf(target, 'blocks')
    bucket.isArchived = (key) => key.startsWith('prefix/blocks/')
    const { removed, warnings } = await pruneBackups(target, { remove: [backup.id] }, signal)
    assert.match(warnings.join(), /cold storage/)
    assert.deepEqual(
      [removed, await pathsOf(target, 'blocks'), await pathsOf(target, 'retired')],
      [[backup.id], cars, []]
    )
  })
})

it('starts a target in a bucket without a key only on request, and continues one that exists', async (t) => {
  const bucket = new MockBucket()
  const [text, byDefault] = [await bucket.start(t), { ...options, unencrypted: false }]
  await assert.rejects(openTarget(text, byDefault), { code: 'key', message: /new target in a bucket/ })
  await assert.rejects(openTarget(text, { ...options, env: { QUORATE_BACKUP_PASSWORD: 'a' } }), /gives a key/)
  assert.equal(bucket.versions.size, 0)
  await using target = await openTarget(text, options)
  await target.put('a', [Buffer.from('a')], signal)
  await using again = await openTarget(text, byDefault)
  assert.equal(String(await again.get('a', signal)), 'a')
})
