/** When a cluster may get members that only store, and how their records change. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { Admissions, type AdmissionsComponents } from '../../../src/cluster/members/admissions.ts'
import { secretTag, sharedSecretProblem } from '../../../src/features/datacenters/shared-secret.ts'
import { nextPeerRecord } from '../../../src/state/access/peer-changes.ts'
import { decodePeerRecord, encodePeerRecord, type PeerRecord } from '../../../src/state/access/peer-record.ts'
import { INVITE_ONLY_ID } from '../../../src/state/log/ops.ts'
import { silent } from '../consensus/fakes.ts'
import { staticMembers } from './static-members.ts'

describe('the first member that only stores', () => {
  function setUp({ answer = async () => ({}) as object, shared = '' } = {}) {
    const committed: string[] = []
    const admissions = new Admissions({
      id: 'a',
      raft: {},
      consensus: {
        withLeader: async () => undefined,
        peers: () => ['a', 'b'],
        commit: async ({ record }: { record: PeerRecord }) => ({ result: { ok: committed.push(record.peerId) > 0 } })
      },
      records: { get: () => undefined },
      members: staticMembers('a', 'b'),
      trust: { isInviteOnly: () => false },
      rpc: { call: answer },
      sharedSecret: () => shared || undefined,
      logger: silent
    } as unknown as AdmissionsComponents)
    return { committed, admit: (peer = 's') => admissions.admit({ peer, storing: 'counted' }) }
  }

  it('makes the cluster admit by invitation only', async () => {
    const { admit, committed } = setUp()
    await admit()
    assert.deepEqual(committed, ['s', INVITE_ONLY_ID])
  })

  it('is refused while a member would not limit it, or the secret gives rights elsewhere', async () => {
    for (const [{ admit, committed }, message] of [
      [setUp({ answer: () => Promise.reject(new Error('down')) }), /b does not answer/],
      [setUp({ shared: 'dc2 has the same' }), /dc2 has the same/]
    ] as const) {
      await assert.rejects(admit(), message)
      assert.deepEqual(committed, [])
    }
    await assert.rejects(setUp().admit('b'), /b is a server/)
  })

  it('needs a secret that neither the wide-area pool nor another datacenter uses', () => {
    const key = (byte: number): Uint8Array => new Uint8Array(32).fill(byte)
    const cluster = (secret: number, wan?: number) => ({
      datacenter: 'dc1',
      secret: key(secret),
      previousSecret: key(9),
      wan: { secret: wan === undefined ? undefined : key(wan) }
    })
    const far = (secret: number) => [
      { datacenter: 'dc2', status: 'alive', tags: secretTag(cluster(secret, 3)) } as const
    ]
    assert.equal(sharedSecretProblem(cluster(1), []), undefined)
    for (const wan of [undefined, 1, 9])
      assert.match(sharedSecretProblem(cluster(1, wan), far(2)) ?? '', /key of the wide/)
    assert.match(sharedSecretProblem(cluster(1, 3), far(1)) ?? '', /'dc2' has the same/)
    assert.equal(sharedSecretProblem(cluster(1, 3), far(2)), undefined)
  })
})

describe('the record of a member that only stores', () => {
  const plain: PeerRecord = { peerId: 's', peername: 'n', addresses: [] }
  const storing: PeerRecord = { ...plain, session: 3, storing: 'uncounted' }

  it('keeps its role whatever a command says', () => {
    assert.deepEqual(nextPeerRecord('client-join', { ...plain, storing: 'counted' }, storing, 7), {
      ...storing,
      session: 7
    })
    assert.deepEqual(nextPeerRecord('client-join', plain, storing, 7), { ...storing, session: 7 })
    for (const kind of ['peer-record', 'peer-admit'] as const)
      assert.partialDeepStrictEqual(nextPeerRecord(kind, plain, storing, 7), { code: 'PEER_HAS_ROLE' })
  })

  it('does not return with a join that is committed after its removal', () => {
    const late = nextPeerRecord('client-join', { ...storing, admitted: true }, undefined, 7)
    assert.partialDeepStrictEqual(late, { code: 'PEER_NOT_FOUND' })
  })

  it('is read as it was written', () => {
    for (const record of [storing, { ...plain, admitted: true, storing: 'counted' } as const])
      assert.deepEqual(decodePeerRecord(encodePeerRecord(record)), record)
  })
})
