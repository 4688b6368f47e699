/** What a backup and a restore do with the names, services and tokens if no option says so. */

import assert from 'node:assert/strict'
import { beforeEach, describe, it } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { ApiError } from '@quorate/client/api'
import { type CreateOptions, createBackup } from '../src/create/create-backup.ts'
import type { ExtraKind } from '../src/ports.ts'
import { type RestoreOptions, restoreBackup } from '../src/restore/restore-backup.ts'
import { signal } from './support/judge.ts'
import { MemoryDestination } from './support/memory-destination.ts'
import { MemorySource } from './support/memory-source.ts'
import { MemoryTarget } from './support/memory-target.ts'

const token = { name: '', role: 'read', created: '2001-01-01T00:00:00Z', expire_at: '0001-01-01T00:00:00Z' }
const saved = {
  names: { names: [{ label: 'www', key: 'a2V5' }] },
  services: { nodes: [{ name: 'one', services: [{ id: 'web' }], checks: [] }] },
  tokens: {
    tokens: [
      { ...token, id: 'valid' },
      { ...token, id: 'expired', expire_at: '2002-01-01T00:00:00Z' }
    ]
  }
}

describe('the names, services and tokens', () => {
  let source: MemorySource & { nameCount(): Promise<number> }
  let target: MemoryTarget & { isEncrypted: boolean }
  let destination: MemoryDestination
  beforeEach(() => {
    source = Object.assign(new MemorySource(), {
      extra: async (kind: ExtraKind) => saved[kind],
      nameCount: async () => 1
    })
    for (const text of 'ab') source.pin(source.leaf(text), { name: text })
    target = Object.assign(new MemoryTarget(), { isEncrypted: true })
    destination = new MemoryDestination()
  })
  /** Returns what the backup has, and what it reports as omitted. */
  async function backUp(options: CreateOptions = {}): Promise<string> {
    const { backup, omitted } = await createBackup({ source, target }, options, signal)
    return `${backup.extraKinds}; ${omitted.map(({ kind }) => kind)}`
  }
  /** Returns what the cluster has afterwards, and what the restore reports as omitted. */
  async function restore(options: RestoreOptions = {}): Promise<string> {
    const { omitted } = await restoreBackup({ target, destination }, options, signal)
    return `${[...destination.extras.keys()]}; ${omitted.map(({ kind, count }) => `${count} ${kind}`)}`
  }

  it('are all saved in an encrypted target, unless they are omitted', async () => {
    assert.equal(await backUp(), 'names,services,tokens; ')
    assert.equal(await backUp({ omit: ['names', 'tokens'] }), 'services; ')
    await assert.rejects(backUp({ extras: ['names'], omit: ['names'] }), { code: 'bad-request' })
  })

  it('are reported if an unencrypted target lacks keys or services that exist', async () => {
    target.isEncrypted = false
    assert.equal(await backUp(), '; names,services')
    assert.equal(await backUp({ extras: ['tokens'], omit: ['names', 'services'] }), 'tokens; ')
    source.nameCount = async () => 0
    assert.equal(await backUp({ extras: ['services'] }), 'services; ')
    source.extra = async (kind) => (kind === 'tokens' ? saved.tokens : {})
    const { omitted, warnings } = await createBackup({ source, target }, {}, signal)
    assert.deepEqual([omitted, warnings.length], [[], 1])
  })

  it('are reported if a node that is down has services', async () => {
    const down = { name: 'two', services: [], checks: [], error: 'no route', unsaved: 0 }
    source.extra = async (kind) => (kind === 'services' ? { nodes: [down] } : saved[kind])
    assert.equal(await backUp(), 'names,services,tokens; ')
    down.unsaved = 2
    assert.equal(await backUp(), 'names,services,tokens; services')
    assert.equal(await backUp({ omit: ['services'] }), 'names,tokens; ')
    target.isEncrypted = false
    assert.equal(await backUp({ omit: ['names'] }), '; services')
  })

  it('do not cost the content its backup if the caller may not read them', async () => {
    source.extra = () => Promise.reject(new ApiError('role-missing', 'it needs the role admin'))
    assert.equal(await backUp(), '; names')
    Object.assign(source, { serviceCount: async () => 1 })
    assert.equal(await backUp(), '; names,services')
    await assert.rejects(backUp({ extras: ['tokens'] }), { code: 'role-missing' })
  })

  it('come back into an empty cluster, except for the tokens', async () => {
    await backUp()
    assert.equal(await restore(), 'names,services; 1 tokens')
    assert.equal(await restore({ omit: ['tokens'] }), 'names,services; ')
    assert.equal(await restore({ extras: ['tokens'] }), 'names,services,tokens; ')
    assert.equal(await restore(), 'names,services,tokens; ')
  })

  it('come back although the restore is interrupted', async () => {
    await backUp()
    destination.maxRequests = 1
    await assert.rejects(restore({ batchBytes: 0 }), /the peer is gone/)
    destination.maxRequests = Number.POSITIVE_INFINITY
    assert.equal(await restore({ omit: ['tokens'] }), 'names,services; ')
  })

  it('come back into a cluster with content only on request', async () => {
    await backUp()
    assert.equal(await restore({ select: ['a'] }), '; ')
    assert.equal(await restore(), '; 1 names,1 services,1 tokens')
    assert.equal(await restore({ extras: ['names'], omit: ['services', 'tokens'] }), 'names; ')
  })

  it('are reported if the cluster refuses them, and the pins are still restored', async () => {
    await backUp()
    destination.restoreExtra = () => Promise.reject(new ApiError('forbidden', 'not here'))
    assert.equal(await restore({ omit: ['tokens'] }), '; 1 names,1 services')
    assert.equal(destination.pins.size, 2)
  })

  it('make the user choose if only the backup of another cluster has a key', async () => {
    await backUp()
    Object.assign(source, { cluster: 'new', extra: async () => ({}) }).pin(source.leaf('c'))
    await delay(2)
    await backUp()
    await assert.rejects(restore(), /has backups of 2 clusters/)
    assert.equal(await restore({ omit: ['names'] }), '; ')
  })
})
