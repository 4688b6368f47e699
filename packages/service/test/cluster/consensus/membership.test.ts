/** Tests how a leader adds, promotes and removes members. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import type { PeerStatus } from '@quorate/raft'
import { Membership } from '../../../src/cluster/consensus/membership.ts'
import type { DuplicateIdentity } from '../../../src/cluster/network/sessions.ts'
import type { PeerRecord } from '../../../src/state/access/peer-record.ts'
import { FakeRaft, named, noGrants, silent, turn, until } from './fakes.ts'

function setUp(config: { voters?: string[]; learners?: string[]; outgoing?: string[] } = { voters: ['a'] }) {
  const raft = new FakeRaft('a', config)
  raft.leader = 'a'
  const records: PeerRecord[] = [{ peerId: 'a', peername: 'alpha', addresses: ['/ip4/127.0.0.1/tcp/1'] }]
  const duplicates: DuplicateIdentity[] = []
  const asked: string[] = []
  const sessions = {
    duplicatesOf: async (peer: string, session: string) => {
      asked.push(`${peer} ${session}`)
      return duplicates
    }
  }
  const clusters = new Map([...'bcd'].map((peer) => [peer, 'cluster']))
  const clusterOf = async (peer: string): Promise<string> => clusters.get(peer) ?? Promise.reject(new Error('no route'))
  const membership = new Membership(
    { raft, grants: noGrants, logger: silent, records: () => records, sessions, clusterOf },
    'cluster'
  )
  return { raft, membership, records, duplicates, asked, clusters }
}

const incarnation = '2'.repeat(32)
/** The new node name of the joining peer. */
const b2 = `b#${incarnation}`
const joiner = { peer: 'b', peername: 'beta', addresses: ['/ip4/127.0.0.1/tcp/2'], session: 's', incarnation }

const progress = (id: string, more: Partial<PeerStatus> = {}): PeerStatus => ({
  id,
  voter: false,
  state: 'replicate',
  matchIndex: 10,
  nextIndex: 11,
  inflightMessages: 0,
  inflightBytes: 0,
  lastContactAgoMs: 5,
  health: 'good',
  priority: 0,
  supportedLevel: undefined,
  ...more
})

describe('a joining peer', () => {
  it('becomes a learner, and all members get its addresses', async () => {
    const { raft, membership } = setUp()
    const answer = await membership.join(joiner)
    assert.deepEqual(raft.done, ['peer-record', `a|${b2}`])
    assert.deepEqual(answer, {
      clusterId: 'cluster',
      alreadyMember: false,
      peers: [
        { id: 'a', peername: 'alpha', addresses: ['/ip4/127.0.0.1/tcp/1'] },
        { id: 'b', peername: '', addresses: [] }
      ],
      index: raft.status().commitIndex,
      proof: new Uint8Array(0)
    })
  })

  it('changes nothing if it is a member and has its data', async () => {
    for (const name of ['b', 'b#00000001']) {
      const { raft, membership } = setUp({ voters: ['a', name] })
      const current = { clusterId: 'cluster', name }
      assert.equal((await membership.join({ ...joiner, current })).alreadyMember, true)
      assert.deepEqual(raft.done, [])
    }
  })

  it('becomes a learner beside its old voter if it has lost its data', async () => {
    const others = [undefined, { clusterId: 'another', name: 'b' }, { clusterId: 'cluster', name: 'b#00000001' }]
    for (const current of others) {
      const { raft, membership } = setUp({ voters: ['a', 'b'] })
      const answer = await membership.join({ ...joiner, ...(current === undefined ? {} : { current }) })
      assert.equal(answer.alreadyMember, false)
      assert.deepEqual(raft.done, ['peer-record', `a,b|${b2}`])
      assert.deepEqual(
        answer.peers.map(({ id }) => id),
        ['a', 'b']
      )
    }
  })

  it('replaces its own learner, and may repeat the request', async () => {
    const { raft, membership } = setUp({ voters: ['a', 'b'], learners: ['b#00000001', 'c'] })
    await membership.join(joiner)
    await membership.join(joiner)
    assert.deepEqual(raft.config, { voters: ['a', 'b'], learners: [b2, 'c'], outgoing: [] })
    assert.equal(raft.done.filter((entry) => entry.includes('|')).length, 1)
  })

  it('may rejoin automatically if it is a member, but not if it was removed', async () => {
    const here = setUp({ voters: ['a', 'b'] })
    await here.membership.join({ ...joiner, returns: true })
    assert.deepEqual(here.raft.config.learners, [b2])
    const gone = setUp({ voters: ['a'] })
    await assert.rejects(gone.membership.join({ ...joiner, returns: true }), {
      code: 'bad-request',
      message: /^b was removed from cluster cluster/
    })
    assert.deepEqual(gone.raft.done, [])
  })

  it('is refused without any change if another process uses its identity', async () => {
    const { raft, membership, duplicates, asked } = setUp({ voters: ['a', 'b'] })
    duplicates.push({ session: 'other', address: '/ip4/127.0.0.1/tcp/9' })
    await assert.rejects(membership.join(joiner), {
      code: 'identity-in-use',
      message: /^another daemon runs with the identity of this peer, b, at \/ip4\/127.0.0.1\/tcp\/9: stop one of them/
    })
    assert.deepEqual([raft.done, asked], [[], ['b s']])
  })

  it('is not admitted by a peer that may no longer be the leader', async () => {
    const { raft, membership } = setUp()
    raft.onBarrier = () => Promise.reject(named('ReadUnavailableError'))
    await assert.rejects(membership.join(joiner), { name: 'ReadUnavailableError' })
    assert.deepEqual(raft.done, [])
  })
})

describe('an added peer', () => {
  it('becomes a learner, unless it is already a member', async () => {
    const { raft, membership } = setUp({ voters: ['a'], learners: ['c'] })
    await membership.addPeer('a')
    await membership.addPeer('c')
    await membership.addPeer('b')
    assert.deepEqual(raft.done, ['a|b,c'])
  })
})

describe('a peer that cannot catch up', () => {
  it('is not added, because it does not answer', async () => {
    const { raft, membership } = setUp()
    await assert.rejects(membership.addPeer('x'), {
      code: 'peer-unreachable',
      message: /^cannot add peer x, because it does not answer: no route\. The members are as before/
    })
    assert.deepEqual(raft.done, [])
  })

  it('is not added, because it belongs to another cluster', async () => {
    const { raft, membership, clusters } = setUp()
    clusters.set('b', 'other')
    await assert.rejects(membership.addPeer('b'), {
      code: 'bad-request',
      message: /^cannot add peer b, because it belongs to cluster other, and this is cluster cluster\./
    })
    assert.deepEqual(raft.done, [])
  })
})

describe('a removed peer', () => {
  it('is removed as a voter or a learner, together with its record', async () => {
    const { raft, membership } = setUp({ voters: ['a', 'b'], learners: ['c'] })
    await membership.removePeer('c')
    await membership.removePeer('b')
    assert.deepEqual(raft.done, ['a,b|', 'peer-forget', 'a|', 'peer-forget'])
  })

  it('is removed under all its names', async () => {
    const { raft, membership } = setUp({ voters: ['a', 'b'], learners: [b2, 'bb'] })
    await membership.removePeer('b')
    assert.deepEqual(raft.config, { voters: ['a'], learners: ['bb'], outgoing: [] })
  })

  it('does not change the membership if it was not a member', async () => {
    const { raft, membership } = setUp()
    await membership.removePeer('x')
    assert.ok(!raft.done.some((entry) => entry.includes('|')))
  })

  it('remains if it is the last one', async () => {
    const { raft, membership } = setUp({ voters: ['a'], learners: ['b'] })
    await assert.rejects(membership.removePeer('a'), { name: 'LastPeerError' })
    assert.deepEqual(raft.done, [])
  })

  it('remains if too few of the others answer, but not if it is silent itself', async () => {
    const { raft, membership } = setUp({ voters: ['a', 'b', 'c'] })
    raft.progress = [progress('b'), progress('c', { lastContactAgoMs: 5000 })]
    const refusals = ['a', 'b'].map((peer) =>
      assert.rejects(membership.removePeer(peer), {
        code: 'peer-needed',
        message: `cannot remove ${peer}: 1 of the 2 other voters answer, and 2 are needed. Start the missing ones or remove them first: c`
      })
    )
    await Promise.all(refusals)
    await membership.removePeer('c')
    assert.deepEqual(raft.config.voters, ['a', 'b'])
  })

  it('is removed as soon as a new leader hears from enough others', async () => {
    const { raft, membership } = setUp({ voters: ['a', 'b', 'c'] })
    const never = { lastContactAgoMs: Number.POSITIVE_INFINITY }
    raft.progress = [progress('b', never), progress('c', never)]
    const removal = membership.removePeer('c')
    await turn()
    assert.deepEqual(raft.done, [])
    raft.progress = [progress('b'), progress('c', never)]
    await removal
    assert.deepEqual(raft.config.voters, ['a', 'b'])
  })

  it('leaves the deletion of its record to the next leader if it was the leader', async () => {
    const { raft, membership } = setUp({ voters: ['a', 'b'] })
    raft.onChange = async () => raft.setLeader(undefined)
    await membership.removePeer('a')
    assert.deepEqual(raft.done, ['b|'])
  })

  it('is removed even if its record cannot be deleted', async () => {
    const { raft, membership } = setUp({ voters: ['a', 'b'] })
    raft.onPropose = () => Promise.reject(named('ProposalLostError'))
    await membership.removePeer('b')
    assert.deepEqual(raft.config.voters, ['a'])
  })
})

describe('membership changes', () => {
  it('run one after the other, each based on the result of the previous one', async () => {
    const { raft, membership } = setUp()
    await Promise.all(['d', 'b', 'c'].map((peer) => membership.addPeer(peer)))
    assert.deepEqual(raft.done, ['a|d', 'a|b,d', 'a|b,c,d'])
  })

  it('continue after one that failed or was aborted', async () => {
    const { raft, membership } = setUp()
    raft.onChange = async () => {
      raft.onChange = async () => undefined
      throw named('ProposalLostError')
    }
    const failing = membership.addPeer('b')
    const abandoned = membership.addPeer('c', { signal: AbortSignal.abort(new Error('enough')) })
    const last = membership.addPeer('d')
    const outcomes = await Promise.allSettled([failing, abandoned, last])
    assert.deepEqual(
      outcomes.map(({ status }) => status),
      ['rejected', 'rejected', 'fulfilled']
    )
    assert.deepEqual(raft.done, ['a|d'])
  })
})

describe('a learner', () => {
  it('becomes a voter once it has caught up', async () => {
    const { raft, membership } = setUp({ voters: ['a'], learners: ['b', 'c'] })
    raft.lastIndex = 10
    raft.progress = [progress('b', { state: 'snapshot' }), progress('c')]
    membership.start()
    await until(() => raft.config.voters.length > 1)
    membership.stop()
    assert.deepEqual(raft.done, ['a,c|b'])
  })

  it('replaces its old voter in one change, so that the number of voters never drops', async () => {
    const { raft, membership } = setUp({ voters: ['a', 'b', 'c'], learners: [b2, 'd'] })
    raft.lastIndex = 10
    raft.progress = [progress('b', { voter: true, state: 'probe' }), progress(b2)]
    membership.start()
    await until(() => raft.done.length > 0)
    membership.stop()
    assert.deepEqual(raft.done, [`a,${b2},c|d`])
  })

  it('is not promoted if it is behind, silent or fetching a snapshot, or if this peer is not the leader', async (context) => {
    context.mock.timers.enable({ apis: ['setInterval'] })
    const rows: [string, (raft: FakeRaft) => void][] = [
      ['behind', (raft) => (raft.progress = [progress('b', { matchIndex: 1 })])],
      ['silent', (raft) => (raft.progress = [progress('b', { lastContactAgoMs: 5_000 })])],
      ['never heard of', (raft) => (raft.progress = [progress('b', { lastContactAgoMs: Number.POSITIVE_INFINITY })])],
      ['probed', (raft) => (raft.progress = [progress('b', { state: 'probe' })])],
      ['sent a snapshot', (raft) => (raft.progress = [progress('b', { state: 'snapshot' })])],
      ['of a follower', (raft) => (raft.leader = 'z')],
      ['while the membership changes', (raft) => (raft.config = { ...raft.config, outgoing: ['a'] })]
    ]
    for (const [how, change] of rows) {
      const { raft, membership } = setUp({ voters: ['a'], learners: ['b'] })
      raft.lastIndex = 5_000
      raft.progress = [progress('b', { matchIndex: 5_000 })]
      change(raft)
      membership.start()
      for (let i = 0; i < 3; i++) {
        context.mock.timers.tick(100)
        await turn()
      }
      membership.stop()
      assert.deepEqual(raft.done, [], how)
    }
  })

  it('is promoted later if the first attempt fails, but not after stop', async (context) => {
    context.mock.timers.enable({ apis: ['setInterval'] })
    const { raft, membership } = setUp({ voters: ['a'], learners: ['b'] })
    raft.progress = [progress('b', { matchIndex: 0 })]
    let triedCount = 0
    raft.onChange = () => {
      triedCount++
      return Promise.reject(named('ProposalRefusedError', { reason: 'change-in-progress' }))
    }
    membership.start()
    for (let i = 1; i <= 3; i++) {
      context.mock.timers.tick(100)
      await turn()
      assert.equal(triedCount, i)
    }
    membership.stop()
    context.mock.timers.tick(1_000)
    await turn()
    assert.equal(triedCount, 3)
  })
})
