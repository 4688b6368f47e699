/** Tests how writes find the leader: which errors are retried, which end the write, and the message at the deadline. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { defaultPinOptions, type Pin } from '@quorate/client/api'
import { SessionTable } from '@quorate/raft'
import { classifyFailure } from '../../../src/cluster/consensus/failures.ts'
import { Membership } from '../../../src/cluster/consensus/membership.ts'
import { RaftConsensus } from '../../../src/cluster/consensus/raft-consensus.ts'
import { encodeOperation, type OpResult } from '../../../src/state/log/ops.ts'
import { decodeOperation } from '../../../src/state/log/read-op.ts'
import { FakeRaft, FakeRpc, hang, named, noGrants, silent, turn, until } from './fakes.ts'

const cid = 'bafkreigh2akiscaildcqabsyg3dfr6chu3fgpregiymsck7e7aqa4s52zy'
const pin: Pin = {
  ...defaultPinOptions,
  cid,
  type: 'pin',
  allocations: [],
  maxDepth: -1,
  reference: undefined,
  timestampMs: 1
}
const voters = ['a', 'b', 'c']

function setUp({ leader, waitMs = 60_000 }: { leader?: string; waitMs?: number } = {}) {
  const raft = new FakeRaft('a', { voters })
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
    { id: 'a', waitForLeaderTimeoutMs: waitMs }
  )
  return { raft, rpc, consensus }
}

describe('a write', () => {
  it('is proposed on this peer if it is the leader', async () => {
    const { raft, rpc, consensus } = setUp({ leader: 'a' })
    await consensus.logPin(pin)
    assert.deepEqual(raft.done, ['batch'])
    assert.deepEqual(rpc.calls, [])
  })

  it('shares its command with concurrent pins', async () => {
    const { raft, consensus } = setUp({ leader: 'a' })
    await Promise.all([pin, pin, pin].map((each) => consensus.logPin(each)))
    assert.equal(raft.done.length, 1)
  })

  it('is sent to the leader, and completes once it is applied on this peer', async () => {
    const { raft, rpc, consensus } = setUp({ leader: 'b' })
    const applied = Promise.withResolvers<void>()
    const asked: number[] = []
    rpc.onCall = async () => ({ index: 41, result: { ok: true, kind: 'pin' } })
    raft.onApplied = async (index) => {
      // Opening the session is a write of its own.
      if (index < 41) return
      asked.push(index)
      await applied.promise
    }
    let done = false
    const writing = consensus.logPin(pin).then(() => (done = true))
    await until(() => asked.length > 0)
    await turn()
    assert.deepEqual([asked, done], [[41], false])
    applied.resolve()
    await writing
  })

  it('returns the removed pin for an unpin, and an error if there is none', async () => {
    const { raft, consensus } = setUp({ leader: 'a' })
    raft.onPropose = async () => ({ ok: true, kind: 'unpin', pin })
    assert.equal(await consensus.logUnpin(cid), pin)
    raft.onPropose = async () => ({ ok: false, code: 'PIN_NOT_FOUND', message: 'none' })
    await assert.rejects(consensus.logUnpin(cid), { name: 'PinNotFoundError' })
    raft.onPropose = async () => ({ ok: false, code: 'UNSUPPORTED', message: 'too new' })
    await assert.rejects(consensus.logUnpin(cid), { message: `Cannot unpin ${cid}: too new` })
    await assert.rejects(consensus.logPin(pin), { message: `Cannot pin ${cid}: too new` })
  })

  it('is not sent to a leader below the floor of feature levels, from which this server takes over', async () => {
    const { raft, rpc, consensus } = setUp({ leader: 'b' })
    Object.assign(raft, { level: 13, lastIndex: 9 })
    const asked: unknown[] = []
    rpc.onCall = async (peer, name, request) => {
      asked.push([peer, name, request])
      if (asked.length === 1) throw new Error('it is a learner')
      raft.level = 15
      raft.setLeader('a')
      return { leader: 'a' }
    }
    await consensus.logPin(pin)
    assert.deepEqual(asked, Array(2).fill(['b', 'Consensus.transfer', { to: 'a' }]))
    assert.deepEqual(raft.done, ['batch'])
  })

  it('is sent to the leader if this server has only not applied the floor yet', async () => {
    const { raft, rpc, consensus } = setUp({ leader: 'b' })
    Object.assign(raft, { level: 1, lastIndex: 9 })
    raft.onBarrier = async () => Object.assign(raft, { level: 15 }).lastIndex
    rpc.onCall = async (_peer, name) => {
      assert.notEqual(name, 'Consensus.transfer')
      return { index: 1, result: { ok: true, kind: 'pin' } }
    }
    await consensus.logPin(pin)
    assert.deepEqual(raft.done, [])
  })

  it('waits for a leader', async () => {
    const { raft, rpc, consensus } = setUp()
    rpc.onCall = async () => ({ index: 1, result: { ok: true, kind: 'pin' } })
    const writing = consensus.logPin(pin)
    await turn()
    assert.deepEqual(rpc.calls, [])
    raft.setLeader('c')
    await writing
    assert.deepEqual(rpc.calls, ['c Consensus.propose'])
    assert.equal(raft.listenerCount, 0)
  })

  it('follows a change of leader', async () => {
    const { raft, rpc, consensus } = setUp({ leader: 'b' })
    rpc.onCall = async (peer) => {
      if (peer === 'b') throw named('RpcRemoteError', { remoteName: 'NotLeaderError', code: 'not-leader' })
      return { index: 1, result: { ok: true, kind: 'pin' } }
    }
    const writing = consensus.logPin(pin)
    await until(() => rpc.calls.length > 1)
    raft.setLeader('c')
    await writing
    assert.equal(rpc.calls.at(-1), 'c Consensus.propose')
  })

  it('does not wait for a leader that hangs if there is a new one', async () => {
    const { raft, rpc, consensus } = setUp({ leader: 'b' })
    rpc.onCall = (peer, _method, _request, signal) =>
      peer === 'b' ? hang(signal) : Promise.resolve({ index: 1, result: { ok: true, kind: 'pin' } })
    const writing = consensus.logPin(pin)
    await until(() => rpc.calls.length === 1)
    raft.setLeader(undefined)
    await turn()
    assert.deepEqual(rpc.calls, ['b Consensus.propose'])
    raft.setLeader('c')
    await writing
    assert.deepEqual(rpc.calls, ['b Consensus.propose', 'c Consensus.propose'])
    assert.equal(raft.listenerCount, 0)
  })

  it('is sent only to the new leader if it waited while the old one was asked', async () => {
    const { raft, rpc, consensus } = setUp({ leader: 'b' })
    rpc.onCall = (peer, _method, _request, signal) =>
      peer === 'b' ? hang(signal) : Promise.resolve({ index: 1, result: { ok: true, kind: 'pin' } })
    const writing = Promise.all([pin, pin, pin].map((each) => consensus.commit({ kind: 'pin', pin: each })))
    await until(() => rpc.calls.length === 2)
    raft.setLeader('c')
    await writing
    assert.deepEqual(rpc.calls, [...Array(2).fill('b Consensus.propose'), ...Array(3).fill('c Consensus.propose')])
  })

  it('succeeds if it is committed, even if the leader changes before it is applied on this peer', async () => {
    const { raft, rpc, consensus } = setUp({ leader: 'b' })
    const applied = Promise.withResolvers<void>()
    rpc.onCall = async () => ({ index: 41, result: { ok: true, kind: 'pin' } })
    let waiting = false
    raft.onApplied = async (index) => {
      // Opening the session is a write of its own.
      if (index < 41) return
      waiting = true
      await applied.promise
    }
    const writing = consensus.logPin(pin)
    await until(() => waiting)
    raft.setLeader('c')
    await turn()
    applied.resolve()
    await writing
    assert.deepEqual(rpc.calls, ['b Consensus.propose'])
  })

  it('fails immediately if a retry would not help', async () => {
    const { raft, rpc, consensus } = setUp({ leader: 'a' })
    raft.onPropose = () => Promise.reject(named('ProposalRefusedError', { code: 'too-large', reason: 'too-large' }))
    await assert.rejects(consensus.logPin(pin), { name: 'ProposalRefusedError' })
    assert.equal(raft.done.length, 1)
    raft.leader = 'b'
    rpc.onCall = () => Promise.reject(named('RpcRemoteError', { remoteName: 'LastPeerError', code: 'last-peer' }))
    await assert.rejects(consensus.removePeer('b'), { code: 'last-peer' })
    assert.deepEqual(rpc.calls, ['b Consensus.removePeer'])
  })

  it('fails at the deadline if there is no leader, with the quorum, and was certainly not applied', async () => {
    const { raft, consensus } = setUp({ waitMs: 30 })
    await assert.rejects(consensus.logPin(pin), {
      name: 'NoLeaderError',
      message: 'timed out waiting for leader after 30 ms, cannot commit. 2 of 3 voters reachable, 2 needed. Missing: c.'
    })
    assert.equal(raft.listenerCount, 0)
  })

  it('says at the deadline if it may have been applied', async () => {
    const { raft, rpc, consensus } = setUp({ leader: 'b', waitMs: 30 })
    for (const onCall of [
      // The leader does not answer at all.
      (_peer: string, _method: string, _request: unknown, signal?: AbortSignal) => hang(signal),
      () => Promise.reject(named('RpcTimeoutError')),
      () => Promise.reject(named('RpcUnreachableError', { code: 'connection-lost' }))
    ]) {
      rpc.onCall = onCall
      await assert.rejects(consensus.logPin(pin), (error: Error) => {
        assert.equal(error.name, 'NoLeaderError')
        assert.match(error.message, /The operation may have been applied anyway\. The last attempt failed with: /)
        return true
      })
    }
    // The entry is committed, but this peer never applies it.
    rpc.onCall = async () => ({ index: 1, result: { ok: true, kind: 'pin' } })
    raft.onApplied = (_index, signal) => hang(signal).catch(() => Promise.reject(named('ReadUnavailableError')))
    await assert.rejects(consensus.logPin(pin), /The operation may have been applied anyway/)
  })

  it('fails with the reason of its signal', async () => {
    const { raft, rpc, consensus } = setUp()
    const stopping = new AbortController()
    const writing = consensus.logPin(pin, { signal: stopping.signal })
    await turn()
    stopping.abort(new Error('enough'))
    await assert.rejects(writing, { message: 'enough' })
    raft.leader = 'b'
    rpc.onCall = (_peer, _method, _request, signal) => hang(signal)
    await assert.rejects(consensus.logPin(pin, { signal: AbortSignal.timeout(5) }), { name: 'TimeoutError' })
    await turn()
    assert.equal(raft.listenerCount, 0)
  })

  it('of another member is proposed on this peer, and refused if this peer is not the leader', async () => {
    const { raft, rpc } = setUp({ leader: 'a' })
    const request = { ops: [new Uint8Array([9]), new Uint8Array([8])] }
    const result = { ok: true, kind: 'pin' }
    assert.deepEqual(await rpc.receive('b', 'Consensus.propose', request), {
      outcomes: [
        { index: 1, result },
        { index: 2, result }
      ]
    })
    raft.onPropose = async ([first]) => {
      if (first === 9) throw named('NotLeaderError')
      return { ok: true, kind: 'pin' }
    }
    assert.deepEqual(await rpc.receive('b', 'Consensus.propose', request), {
      outcomes: [{ error: { name: 'NotLeaderError', code: '', message: 'a NotLeaderError' } }, { index: 3, result }]
    })
  })
})

describe('a linearizable read', () => {
  it('fails with the quorum if no majority confirms it', async () => {
    const { raft, consensus } = setUp()
    await consensus.readBarrier()
    raft.onBarrier = () => Promise.reject(named('ReadUnavailableError'))
    await assert.rejects(consensus.readBarrier(), {
      name: 'ConsensusUnavailableError',
      message: 'no quorum could be reached in time: 2 of 3 voters reachable, 2 needed. Missing: c.'
    })
  })
})

describe('a failed attempt', () => {
  const remote = (remoteName: string, code = ''): Error => named('RpcRemoteError', { remoteName, code })
  const rows: [Error | string, ReturnType<typeof classifyFailure>][] = [
    [named('NotLeaderError'), 'try-again'],
    [named('ProposalLostError'), 'try-again'],
    [named('NoLeaderError'), 'try-again'],
    [named('ConsensusUnavailableError'), 'try-again'],
    [remote('NotLeaderError'), 'try-again'],
    [named('ProposalRefusedError', { reason: 'busy' }), 'try-again'],
    [named('ProposalRefusedError', { reason: 'change-in-progress' }), 'try-again'],
    [named('ProposalRefusedError', { reason: 'leadership-lost' }), 'try-again'],
    [named('ProposalRefusedError', { reason: 'too-large' }), 'final'],
    [named('ProposalRefusedError', { reason: 'illegal-change' }), 'final'],
    [remote('ProposalRefusedError', 'busy'), 'try-again'],
    [remote('ProposalRefusedError', 'too-large'), 'final'],
    [remote('ProposalRefusedError', 'illegal-change'), 'final'],
    [named('RpcUnreachableError', { code: 'dial-failed' }), 'try-again'],
    [named('RpcUnreachableError', { code: 'connection-lost' }), 'outcome-unknown'],
    [named('RpcRefusedError', { code: 'busy' }), 'try-again'],
    [named('RpcRefusedError', { code: 'forbidden' }), 'try-again'],
    [named('RpcRefusedError', { code: 'too-large' }), 'final'],
    [named('RpcTimeoutError'), 'outcome-unknown'],
    [named('OutcomeUnknownError'), 'outcome-unknown'],
    [remote('OutcomeUnknownError'), 'outcome-unknown'],
    [named('ReadUnavailableError'), 'outcome-unknown'],
    [remote('LastPeerError', 'last-peer'), 'final'],
    [named('MalformedRpcError'), 'final'],
    [named('TypeError'), 'final'],
    ['not even an error', 'final']
  ]
  it('is classified by the name and the code of its error', () => {
    for (const [error, verdict] of rows) assert.equal(classifyFailure(error), verdict, JSON.stringify(error))
  })
})

describe('a repeated write', () => {
  /** Creates a group that applies commands like the real state, and loses the answers that the test selects. */
  function setUpGroup() {
    const parts = setUp({ leader: 'b' })
    let table = new SessionTable()
    let index = 0
    /** The numbers of the applied writes, in order. */
    const applied: number[] = []
    const answer = { ok: true, kind: 'unpin', pin } as const
    const commit = (op: Uint8Array): { index: number; result: OpResult } => {
      const operation = decodeOperation(op)
      index++
      if (operation.kind === 'session-open') {
        table.open(index)
        return { index, result: { ok: true, kind: 'session-open' } }
      }
      const admission = table.admit(index, operation.stamp!)
      if (admission.type === 'refused')
        return { index, result: { ok: false, code: 'SESSION_EXPIRED', message: 'it has ended' } }
      if (admission.type === 'new') {
        table.record(operation.stamp!, Uint8Array.of(1))
        applied.push(operation.stamp!.sequence)
      }
      return { index, result: answer }
    }
    parts.rpc.onOpen = async () => commit(encodeOperation({ kind: 'session-open' }))
    parts.raft.onPropose = async (op) => commit(op).result
    return {
      ...parts,
      applied,
      commit,
      forgetSessions: () => {
        table = new SessionTable()
      }
    }
  }
  const op = (request: unknown): Uint8Array => (request as { op: Uint8Array }).op
  const lostAnswer = () => named('RpcUnreachableError', { code: 'stream-reset' })

  it('is applied once if the answer to the first attempt was lost', async () => {
    const { rpc, raft, consensus, applied, commit } = setUpGroup()
    let tries = 0
    rpc.onCall = async (_peer, _method, request) => {
      const answer = commit(op(request))
      if (++tries === 1) {
        raft.setLeader('c')
        throw lostAnswer()
      }
      return answer
    }
    assert.equal(await consensus.logUnpin(cid), pin)
    assert.deepEqual(rpc.calls, ['b Consensus.propose', 'c Consensus.propose'])
    assert.deepEqual(applied, [1])
  })

  it('keeps its number if this peer becomes the leader', async () => {
    const { rpc, raft, consensus, applied, commit } = setUpGroup()
    rpc.onCall = async (_peer, _method, request) => {
      commit(op(request))
      raft.setLeader('a')
      throw lostAnswer()
    }
    assert.equal(await consensus.logUnpin(cid), pin)
    assert.deepEqual(raft.done, ['unpin'])
    assert.deepEqual(applied, [1])
  })

  it('uses a new session if the old one expired before anything was sent', async () => {
    const { rpc, consensus, applied, commit, forgetSessions } = setUpGroup()
    rpc.onCall = async (_peer, _method, request) => commit(op(request))
    await consensus.logPin(pin)
    forgetSessions()
    await consensus.logPin(pin)
    assert.deepEqual(applied, [1, 1])
    assert.equal(rpc.calls.length, 3)
  })

  it('is not repeated if the session of the first attempt has expired', async () => {
    const { rpc, consensus, applied, commit, forgetSessions } = setUpGroup()
    let tries = 0
    rpc.onCall = async (_peer, _method, request) => {
      const answer = commit(op(request))
      if (++tries > 1) return answer
      forgetSessions()
      throw lostAnswer()
    }
    await assert.rejects(consensus.logPin(pin), { name: 'ConsensusUnavailableError', message: /is unknown whether/ })
    assert.deepEqual(applied, [1])
    await consensus.logPin(pin)
    assert.deepEqual(applied, [1, 1])
  })

  it('reports which results have arrived with the next write', async () => {
    const { rpc, consensus, commit } = setUpGroup()
    const answered: (number | undefined)[] = []
    rpc.onCall = async (_peer, _method, request) => {
      answered.push(decodeOperation(op(request)).stamp?.answeredThrough)
      return commit(op(request))
    }
    for (let write = 0; write < 3; write++) await consensus.logPin(pin)
    assert.deepEqual(answered, [0, 1, 2])
  })
})
