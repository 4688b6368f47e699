import assert from 'node:assert/strict'
import { describe, it, type TestContext } from 'node:test'
import type { Founding } from '@quorate/client/api'
import { FoundingIdRecorder, type FoundingIdRecorderComponents } from '../../../src/cluster/consensus/founding-id.ts'
import type { PeerRecord } from '../../../src/state/access/peer-record.ts'
import { decodeOperation } from '../../../src/state/log/read-op.ts'
import { silent, until } from './fakes.ts'

function server(t: TestContext, isFounder: boolean, given: object = {}) {
  const status = { role: 'leader', term: 1, ...given }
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
  it('is committed in an existing cluster by its next leader, and is never reported as missing', async (t) => {
    const { recorder, status, seen } = server(t, false, { role: 'follower' })
    await until(() => seen.checks > 1)
    await assert.rejects(recorder.confirmed(), { code: 'not-ready' })
    status.role = 'leader'
    await until(() => seen.noted !== undefined)
    assert.deepEqual(await recorder.confirmed(), { id: seen.noted!.id })
  })

  it('has the time of the bootstrap in a new cluster', async (t) => {
    const { seen } = server(t, true)
    await until(() => seen.noted !== undefined)
    assert.ok(Math.abs(seen.noted!.foundedAtMs! - Date.now()) < 60_000)
  })

  it('is not replaced by a new leader that has not applied it yet', async (t) => {
    const { records, seen } = server(t, false)
    seen.onBarrier = () => records.set('founding', { peerId: 'founding', peername: 'first', addresses: [] })
    await until(() => seen.noted !== undefined)
    assert.deepEqual([seen.noted, seen.proposals], [{ id: 'first' }, 0])
  })
})
