/** Tests the transfer of leadership, and the consensus status of the members. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { ApiError } from '@quorate/client/api'
import { type PeerStatus, peerOf } from '@quorate/raft'
import { Leadership } from '../../../src/cluster/consensus/leadership.ts'
import { Membership } from '../../../src/cluster/consensus/membership.ts'
import { RaftConsensus } from '../../../src/cluster/consensus/raft-consensus.ts'
import { FakeRaft, FakeRpc, named, noGrants, silent } from './fakes.ts'

class TransferringRaft extends FakeRaft {
  readonly asked: (string | undefined)[] = []
  onTransfer: (to: string | undefined) => Promise<void> = async (to) => this.setLeader(to ?? 'b')

  override async transferLeadership(to?: string): Promise<void> {
    this.asked.push(to)
    await this.onTransfer(to)
  }
}

function setUp(leader: string | undefined, waitMs = 60_000, name = 'a') {
  const id = peerOf(name)
  const raft = new TransferringRaft(name, { voters: ['a', 'b', 'c'], learners: ['d'] })
  raft.leader = leader
  const rpc = new FakeRpc()
  const membership = new Membership(
    {
      raft,
      grants: noGrants,
      logger: silent,
      records: () => [],
      sessions: { duplicatesOf: async () => [] },
      clusterOf: async () => 'cluster'
    },
    'cluster'
  )
  const consensus = new RaftConsensus(
    { raft, rpc: rpc.asPeerRpc, membership, logger: silent, connected: () => new Set(['a', 'b']) },
    { id, waitForLeaderTimeoutMs: waitMs }
  )
  const leadership = new Leadership(
    {
      raft,
      rpc: rpc.asPeerRpc,
      consensus,
      peernameOf: (peer) => `${peer}-name`,
      allowPrivate: async () => undefined,
      admit: () => assert.fail('not used')
    },
    id
  )
  return { raft, rpc, leadership }
}

const apiError = (code: string, message: RegExp) => (error: unknown) =>
  error instanceof ApiError && error.code === code && message.test(error.message)

async function collect<T>(items: AsyncIterable<T>): Promise<T[]> {
  const all: T[] = []
  for await (const item of items) all.push(item)
  return all
}

describe('a transfer of leadership', () => {
  it('runs on this peer if it is the leader, to the given or any other peer, and returns the new leader', async () => {
    const { raft, leadership } = setUp('a')
    assert.equal(await leadership.transfer('c'), 'c')
    raft.setLeader('a')
    assert.equal(await leadership.transfer(undefined), 'b')
    assert.deepEqual(raft.asked, ['c', undefined])
  })

  it('is sent to the leader, which returns the new leader', async () => {
    const { raft, rpc, leadership } = setUp('b')
    const requests: unknown[] = []
    rpc.onCall = async (_peer, _method, request) => {
      requests.push(request)
      return { leader: 'c' }
    }
    assert.equal(await leadership.transfer('c'), 'c')
    assert.equal(await leadership.transfer(undefined), 'c')
    assert.deepEqual(rpc.calls, ['b Consensus.transfer', 'b Consensus.transfer'])
    assert.deepEqual(requests, [{ to: 'c' }, {}])
    assert.deepEqual(raft.asked, [])
  })

  it('runs on this peer if another peer requests it', async () => {
    const { rpc } = setUp('a')
    assert.deepEqual(await rpc.receive('b', 'Consensus.transfer', { to: 'b' }), { leader: 'b' })
  })

  it('is refused if the peer is already the leader, a learner or not a member', async () => {
    const { raft, leadership } = setUp('a')
    await assert.rejects(
      leadership.transfer('a'),
      apiError('transfer-refused', /^cannot .* to a: it is already the leader$/)
    )
    await assert.rejects(leadership.transfer('d'), apiError('transfer-refused', /^cannot .* to d: it is a learner$/))
    await assert.rejects(leadership.transfer('x'), apiError('transfer-refused', /^cannot .* to x: it is not a member$/))
    assert.deepEqual(raft.asked, [])
  })

  it('is refused if the peer is rejoining without a vote, or is leaving', async () => {
    const { raft, leadership } = setUp('a')
    raft.config = { voters: ['a', 'b'], outgoing: ['a', 'b', 'c'], learners: ['b#00000002'] }
    await assert.rejects(leadership.transfer('b'), apiError('transfer-refused', /^cannot .* to b: it is a learner$/))
    await assert.rejects(leadership.transfer('c'), apiError('transfer-refused', /^cannot .* to c: it is leaving$/))
    raft.config = { voters: ['a', 'b#00000002', 'c'], outgoing: [], learners: [] }
    assert.equal(await leadership.transfer('b'), 'b')
    assert.deepEqual(raft.asked, ['b#00000002'])
  })

  it('is retried while the peer answers, because it may need longer for the rest of the log', async (t) => {
    const { raft, leadership } = setUp('a')
    const late = named('ProposalRefusedError', { reason: 'transfer-failed' })
    raft.progress = [{ id: 'c', lastContactAgoMs: 10 } as PeerStatus]
    raft.onTransfer = async (to) => {
      if (raft.asked.length < 3) throw late
      raft.setLeader(to!)
    }
    assert.equal(await leadership.transfer('c'), 'c')
    raft.setLeader('a')
    raft.onTransfer = () => Promise.reject(late)
    let attemptMs = 3000
    t.mock.method(performance, 'now', () => raft.asked.length * attemptMs)
    await assert.rejects(leadership.transfer('c'), { code: 'transfer-failed' })
    assert.equal(raft.asked.length, 3 + 5)
    attemptMs = 500
    await assert.rejects(leadership.transfer('c'), { code: 'transfer-failed' })
    assert.equal(raft.asked.length, 3 + 5 + 16)
  })

  it('begins when a peer that is behind has caught up, so that writes go on until then', async () => {
    const { raft, rpc, leadership } = setUp('a')
    raft.progress = [{ id: 'c', matchIndex: -1, lastContactAgoMs: 4000 } as PeerStatus]
    rpc.onCall = async () => {
      assert.deepEqual(raft.asked, [])
      if (rpc.calls.length === 2) raft.progress = [{ id: 'c', matchIndex: raft.status().lastIndex } as PeerStatus]
      return { error: '' }
    }
    assert.equal(await leadership.transfer('c'), 'c')
    assert.equal(rpc.calls.length, 2)
  })

  it('is retried while a peer that waits for its disk still reports its status', async () => {
    const { raft, rpc, leadership } = setUp('a')
    raft.progress = [{ id: 'c', lastContactAgoMs: 4000 } as PeerStatus]
    raft.onTransfer = () => Promise.reject(named('ProposalRefusedError', { reason: 'transfer-failed' }))
    rpc.onCall = async () => {
      if (raft.asked.length === 3) throw new Error('the connection was lost')
      return { error: '' }
    }
    await assert.rejects(leadership.transfer('c'), { code: 'transfer-failed' })
    assert.equal(raft.asked.length, 3)
  })

  it('is repeated when a successor has written its vote too late, and ends if it has won all the same', async (t) => {
    for (const [role, attempts] of [
      ['follower', 5 + 1],
      ['leader', 5]
    ] as const) {
      const { raft, rpc, leadership } = setUp('a')
      raft.progress = [{ id: 'c', lastContactAgoMs: 10 } as PeerStatus]
      t.mock.method(performance, 'now', () => raft.asked.length * 3000)
      raft.onTransfer = async (to) => {
        if (rpc.calls.length < 2) throw named('ProposalRefusedError', { reason: 'transfer-failed' })
        raft.setLeader(to!)
      }
      rpc.onCall = async () => ({ error: '', term: 9, role: rpc.calls.length < 2 ? 'candidate' : role })
      assert.equal(await leadership.transfer('c'), 'c')
      assert.equal(raft.asked.length, attempts)
      t.mock.reset()
    }
  })

  it('waits for the result of the election that it has begun', async () => {
    const { raft, leadership } = setUp('a')
    raft.onTransfer = async () => {
      raft.setLeader(undefined)
      setTimeout(() => raft.setLeader('c'), 5)
      throw named('ProposalRefusedError', { reason: 'transfer-failed' })
    }
    assert.equal(await leadership.transfer('c'), 'c')
    assert.equal(raft.asked.length, 1)
  })

  it('fails if the peer is silent, and is not retried', async () => {
    const { raft, leadership } = setUp('a')
    raft.onTransfer = () => Promise.reject(named('ProposalRefusedError', { reason: 'transfer-failed' }))
    await assert.rejects(leadership.transfer('c'), apiError('transfer-failed', /not handed to c: /))
    raft.onTransfer = () => Promise.reject(named('ProposalRefusedError', { reason: 'illegal-change' }))
    await assert.rejects(leadership.transfer(undefined), apiError('transfer-refused', /not handed to another peer: /))
    raft.onTransfer = () => Promise.reject(named('OutcomeUnknownError'))
    await assert.rejects(leadership.transfer('c'), apiError('transfer-failed', /^it is not known whether c leads/))
    assert.equal(raft.asked.length, 3)
  })

  it('names the new leader if a third peer has taken over', async () => {
    const { raft, leadership } = setUp('a')
    raft.onTransfer = async () => raft.setLeader('b')
    await assert.rejects(leadership.transfer('c'), apiError('transfer-failed', /not handed to c: b leads now$/))
  })

  it('succeeds if the old leader does not answer, but the given peer is the leader', async () => {
    const { raft, rpc, leadership } = setUp('b')
    rpc.onCall = () => {
      raft.setLeader('c')
      return Promise.reject(named('RpcTimeoutError'))
    }
    assert.equal(await leadership.transfer('c'), 'c')
    assert.equal(rpc.calls.length, 1)
  })

  it('fails in time if there is no leader', async () => {
    const { leadership } = setUp(undefined, 20)
    await assert.rejects(leadership.transfer('c'), apiError('no-leader', /cannot hand leadership over/))
  })
})

describe('the consensus status', () => {
  it('contains the answer of each member, or the reason why there is none', async () => {
    const { raft, rpc, leadership } = setUp('a')
    raft.lastIndex = 9
    const b: PeerStatus = {
      id: 'b',
      voter: true,
      state: 'replicate',
      matchIndex: 7,
      nextIndex: 10,
      inflightMessages: 1,
      inflightBytes: 100,
      lastContactAgoMs: 12.4,
      health: 'good',
      priority: 0,
      supportedLevel: 1
    }
    raft.progress = [b, { ...b, id: 'd', voter: false, lastContactAgoMs: Number.POSITIVE_INFINITY }]
    const other = setUp('a')
    rpc.onCall = async (peer, method) => {
      if (peer !== 'b') throw new Error('no answer')
      return { ...((await other.rpc.receive('a', method, null)) as object), id: 'somebody', role: 'follower' }
    }
    const [a, ...rest] = await collect(leadership.status())
    assert.ok(Math.abs(a!.clockMs! - Date.now()) < 60_000)
    assert.deepEqual(
      {
        ...a,
        voters: 0,
        baseIndex: 0,
        clockMs: 0
      },
      {
        id: 'a',
        peername: 'a-name',
        error: '',
        role: 'leader',
        voice: 'voter',
        term: 1,
        leader: 'a',
        baseIndex: 0,
        lastIndex: 9,
        durableIndex: 9,
        commitIndex: 9,
        appliedIndex: 9,
        voters: 0,
        learners: ['d'],
        outgoing: [],
        followers: [
          { id: 'b', state: 'replicate', matchIndex: 7, nextIndex: 10, inflightMessages: 1, lastContactMs: 12 },
          { id: 'd', state: 'replicate', matchIndex: 7, nextIndex: 10, inflightMessages: 1, lastContactMs: undefined }
        ],
        notes: ['feature level: 15; its version knows 16'],
        level: 15,
        supportedLevel: 16,
        clockMs: 0,
        removalWaitMs: 0,
        commits: { count: 3, totalMs: 12 }
      }
    )
    assert.deepEqual(
      rest.map(({ id, role, voice, error, peername }) => [id, role, voice, error, peername]),
      [
        ['b', 'follower', 'voter', '', 'a-name'],
        ['c', '', 'voter', 'no answer', 'c-name'],
        ['d', '', 'learner', 'no answer', 'd-name']
      ]
    )
  })

  it('shows a rejoining peer as a learner until it votes under its new name', async () => {
    const name = 'b#00000002'
    const back = { voters: ['a', 'b', 'c'], outgoing: [], learners: [name] }
    const suffrages = async ({ leadership }: ReturnType<typeof setUp>) =>
      (await collect(leadership.status())).map(({ id, voice }) => `${id} ${voice}`)

    const leader = setUp('a')
    leader.raft.config = back
    assert.deepEqual(await suffrages(leader), ['a voter', 'b learner', 'c voter'])
    leader.raft.config = { voters: ['a', name, 'c'], outgoing: ['a', 'b', 'c'], learners: [] }
    assert.deepEqual(await suffrages(leader), ['a voter', 'b voter', 'c voter'])

    const itself = setUp('a', undefined, name)
    itself.raft.config = back
    assert.equal((await suffrages(itself))[1], 'b learner')
    // Its own configuration is outdated: the voter under its old name had the data that is lost now.
    itself.raft.config = { ...back, learners: [] }
    assert.equal((await suffrages(itself))[1], 'b ')
  })
})

it('refuses a feature above the level of the cluster, and names the servers that are missing or old', async () => {
  const { rpc, leadership } = setUp('a')
  await leadership.requireLevel(15, 'nothing is possible')
  const statuses: Record<string, object> = {
    b: { level: 15, supportedLevel: 15 },
    d: { level: 15, supportedLevel: 16 }
  }
  rpc.onCall = async (peer) => ({ peername: peer, error: '', ...(statuses[peer] ?? assert.fail('no answer')) })
  await assert.rejects(leadership.requireLevel(16, 'notes cannot be written'), {
    reason: 'feature-off',
    message:
      'notes cannot be written until the cluster has feature level 16: b runs an older release, so upgrade it; c-name does not answer, so start it or remove it'
  })
  // This server has not learned of the new level yet.
  statuses.b = { level: 16, supportedLevel: 16 }
  await leadership.requireLevel(16, 'notes cannot be written')
})
