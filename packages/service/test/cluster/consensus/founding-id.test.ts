import assert from 'node:assert/strict'
import { describe, it, type TestContext } from 'node:test'
import type { Founding } from '@quorate/client/api'
import { FoundingIdRecorder, type FoundingIdRecorderComponents } from '../../../src/cluster/consensus/founding-id.ts'
import type { PeerRecord } from '../../../src/state/access/peer-record.ts'
import { decodeOperation } from '../../../src/state/log/read-op.ts'
import { silent, until } from './fakes.ts'

function server(t: TestContext, isFounder: boolean, given: object = {}) {
  const status = { role: 'leader', term: 1, level: 9, peers: [] as object[], ...given }
  const records = new Map<string, PeerRecord>()
  const seen = { checks: 0, proposals: 0, noted: undefined as Founding | undefined, onBarrier: (): unknown => 0 }
  const raft = {
    status: () => {
      seen.checks++
      return { ...status }
    },
    on: () => () => undefined,
    readBarrier: async () => seen.onBarrier(),
    propose: async (command: Uint8Array) => {
      const { record } = decodeOperation(command) as { record: PeerRecord }
      seen.proposals++
      records.set(record.peerId, record)
    }
  } as unknown as FoundingIdRecorderComponents['raft']
  const onKnown = async (noted: Founding) => void Object.assign(seen, { noted })
  const consensus = { readBarrier: async () => undefined }
  const recorder = new FoundingIdRecorder({ raft, consensus, records, onKnown, logger: silent }, isFounder)
  recorder.start()
  t.after(() => recorder.stop())
  return { recorder, status, records, seen }
}

describe('the founding ID', () => {
  it('is committed in an existing cluster once all servers know it', async (t) => {
    const { recorder, status, seen } = server(t, false)
    await until(() => seen.checks > 2)
    assert.equal(await recorder.confirmed(), undefined)
    status.level = 10
    await assert.rejects(recorder.confirmed(), { code: 'not-ready' })
    await until(() => seen.noted !== undefined)
    assert.deepEqual(await recorder.confirmed(), { id: seen.noted!.id })
  })

  it('is committed at once in a new cluster, unless a server is known to run an older release', async (t) => {
    const mixed = server(t, true, { level: 1, peers: [{ supportedLevel: 9 }] })
    const incomplete = server(t, true, { level: 1, peers: [{ supportedLevel: 10 }, { supportedLevel: undefined }] })
    await until(() => incomplete.seen.noted?.foundedAtMs !== undefined && mixed.seen.checks > 4)
    assert.equal(mixed.seen.proposals, 0)
  })

  it('is not replaced by a new leader that has not applied it yet', async (t) => {
    const { records, seen } = server(t, false, { level: 10 })
    seen.onBarrier = () => records.set('founding', { peerId: 'founding', peername: 'first', addresses: [] })
    await until(() => seen.noted !== undefined)
    assert.deepEqual([seen.noted, seen.proposals], [{ id: 'first' }, 0])
  })
})
