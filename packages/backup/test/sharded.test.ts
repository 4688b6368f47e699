/** Create, verify and restore agree on whether sharded content is whole. */

import assert from 'node:assert/strict'
import { beforeEach, describe, it } from 'node:test'
import { blockKey } from '@quorate/ipfs/dag'
import type { CID } from 'multiformats/cid'
import { createBackup } from '../src/create/create-backup.ts'
import { sha256 } from '../src/format/layout.ts'
import { encodeManifest, findBackup, manifestPath } from '../src/format/manifest.ts'
import { restoreBackup } from '../src/restore/restore-backup.ts'
import { verifyBackups } from '../src/verify/verify-backups.ts'
import { signal } from './support/judge.ts'
import { MemoryDestination } from './support/memory-destination.ts'
import { MemorySource } from './support/memory-source.ts'
import { MemoryTarget } from './support/memory-target.ts'

describe('sharded content in a backup', () => {
  let source: MemorySource
  let target: MemoryTarget
  let destination: MemoryDestination
  beforeEach(() => {
    source = new MemorySource()
    target = new MemoryTarget()
    destination = new MemoryDestination()
  })
  const create = () => createBackup({ source, target }, {}, signal)
  const restore = () => restoreBackup({ target, destination }, {}, signal)
  const namesOf = (pins: readonly { name: string }[]): string[] => pins.map(({ name }) => name).sort()
  const shard = (name: string, before?: CID, fields = {}): CID =>
    source.pin(source.node(source.leaf(name)), { name, type: 'shard-pin', reference: before?.toString(), ...fields })
  const root = (name: string, last?: CID): CID =>
    source.pin(source.leaf(name), { name, type: 'meta-pin', reference: last?.toString() })
  const list = (...shards: CID[]): CID => source.pin(source.node(...shards), { type: 'clusterdag-pin', max_depth: 0 })
  const unpinned = (cid: CID): CID => {
    source.pins.delete(cid.toString())
    return cid
  }
  const broken = ['no first', 'no last', 'no reference', 'old without list', 'old without shard']
  const pinAll = (): void => {
    root('whole', shard('a2', shard('a1')))
    root('old whole', list(shard('b1'), shard('b2')))
    root('no first', shard('c2', unpinned(shard('c1'))))
    root('no last', unpinned(shard('d1')))
    root('no reference')
    root('old without list', unpinned(list(shard('e1'))))
    root('old without shard', list(shard('f1'), unpinned(shard('f2'))))
  }

  it('is missing, and fails at a restore, if the pinset lacks a part', async () => {
    pinAll()
    const { backup, missing } = await create()
    assert.deepEqual([backup.isComplete, namesOf(missing)], [false, broken])
    assert.match((await verifyBackups(target, {}, signal)).notes.join(), /^5 of the .* lacked content/)
    assert.deepEqual(namesOf((await restore()).failed), broken)
  })

  it('is missing if a shard has lost a block', async () => {
    root('film', shard('lost'))
    source.content.delete(blockKey(source.leaf('lost')))
    assert.deepEqual(namesOf((await create()).missing), ['film', 'lost'])
  })

  it('is not whole because release 0.7.0 has said so', async () => {
    pinAll()
    await create()
    const { id, ...made } = await findBackup(target, undefined, signal)
    target.files.delete(manifestPath(id))
    const carsChecksum = sha256(target.paths('blocks').toSorted().join('\n'))
    const { manifest, file } = encodeManifest({ ...made, missing: [], missingCount: 0, carsChecksum })
    await target.put(manifestPath(manifest.id), [file])
    assert.deepEqual(namesOf((await verifyBackups(target, {}, signal)).affected), broken)
    assert.deepEqual(namesOf((await create()).missing), broken)
  })

  it('gets back a shard that has expired before its root', async () => {
    const expired = shard('expired', undefined, { expire_at: '2001-01-01T00:00:00Z' })
    root('film', expired)
    await create()
    assert.deepEqual((await restore()).failed, [])
    assert.ok(destination.pins.has(expired.toString()))
  })

  it('fails at a restore if the cluster keeps a root that lacks other shards', async () => {
    root('film', shard('one'))
    await create()
    destination.has = async (lines) => lines.map(() => false)
    assert.match((await restore()).failed[0]!.reason, /with other shards/)
  })
})
