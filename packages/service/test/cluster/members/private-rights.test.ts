import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { defaultPinOptions, type Pin } from '@quorate/client/api'
import { ClientView } from '../../../src/client-role/client-view.ts'
import { RaftMembers } from '../../../src/cluster/members/raft-members.ts'
import { readableByOld } from '../../../src/cluster/rpc/old-callers.ts'
import { holdersOf, leastCopies, requirePrivateHolder } from '../../../src/pins/holders.ts'
import { preparePin } from '../../../src/pins/requests/pin-request.ts'
import { decodePeerRecord, encodePeerRecord, type PeerRecord } from '../../../src/state/access/peer-record.ts'
import { encodePin } from '../../../src/state/pins/pin-codec.ts'

const everywhere = { replicationFactorMin: -1, replicationFactorMax: -1 }
const published = preparePin('bafkqaaa', defaultPinOptions, undefined, everywhere, 0)
const secret: Pin = { ...published, private: true }

const clients: Readonly<Record<string, Partial<PeerRecord>>> = {
  allowed: { storing: 'counted', node: 'embedded', allowsPrivate: true },
  embedded: { node: 'embedded' },
  old: { node: 'old-release' },
  storing: { storing: 'counted', node: 'embedded' }
}
const recordOf = (peerId: string): PeerRecord => ({
  peerId,
  peername: '',
  addresses: [],
  session: 1,
  ...clients[peerId]
})

/** A server with Kubo, whose clients are all down. */
function membersWith(ids: readonly string[], hasPrivacy = true): RaftMembers {
  const [servers, records, connected, gossiped] = [['kubo'], ids.map(recordOf), new Set(['kubo']), []]
  const sources = { records: () => records, connected: () => connected, gossiped: () => gossiped }
  return new RaftMembers(
    { ...sources, consensus: { peers: () => servers }, hasPrivacy: () => hasPrivacy },
    { id: 'kubo', peername: '', node: 'kubo' }
  )
}
const all = Object.keys(clients)

describe('the right to private content', () => {
  it('follows from the records, and changes with a ping', () => {
    const members = membersWith(all)
    for (const id of all) assert.deepEqual(decodePeerRecord(encodePeerRecord(recordOf(id))), recordOf(id))
    const reasons = members.list().map(({ noPrivate }) => noPrivate)
    assert.deepEqual(reasons, [undefined, undefined, 'kubo', 'old-release', 'storing'])
    assert.deepEqual([holdersOf(secret, members), leastCopies(secret, members)], [['allowed', 'embedded'], 2])
    assert.deepEqual([holdersOf(published, members).length, leastCopies(published, members)], [5, 3])
    members.noteNode('old', 'embedded')
    members.noteNode('allowed', 'kubo')
    assert.deepEqual(holdersOf(secret, members), ['embedded', 'old'])
  })

  it('is not withheld before the cluster has the level', () => {
    assert.equal(holdersOf(secret, membersWith(all, false)).length, 5)
  })

  it('leaves Kubo its copies while no full member can take them, but allows no new pin', () => {
    const members = membersWith(['old', 'storing'])
    assert.deepEqual(holdersOf(secret, members), ['kubo'])
    assert.throws(() => requirePrivateHolder(members), /--public.*files public on/)
  })

  it('decides which pins a client sees', () => {
    const parts = { members: membersWith(all), state: { policy: () => ({}) as never } }
    const viewOf = (peer: string, isOld = false) => new ClientView(parts, { peer, isOld })
    assert.deepEqual(
      all.map((peer) => viewOf(peer).sees(secret)),
      [true, true, false, false]
    )
    assert.equal(viewOf('storing').sees({ ...secret, allocations: ['storing'] }), true)
    assert.equal(viewOf('embedded', true).holds(secret), false)
    assert.deepEqual(viewOf('old', true).shown(secret).allocations, ['allowed', 'embedded'])
  })

  it('is no reason for a record that 0.26.0 cannot read, and no block is changed', () => {
    const [record, plain] = [encodePin(secret), Uint8Array.from(encodePin(published))]
    assert.deepEqual(readableByOld({ name: 'Pins.search' }, { pins: [record] }), { pins: [plain] })
    assert.deepEqual(readableByOld({ name: 'Ipfs.blocks' }, [0, record]), [0, record])
  })
})
