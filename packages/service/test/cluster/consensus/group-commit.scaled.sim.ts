/**
 * Simulates the code above Raft that commits pins in groups: gathering, forwarding, retries, sessions, and the effect of a command. Leaders change, answers
 * get lost, old attempts arrive late, and clients give up. Raft is replaced by a single log, because `packages/simulator` shows that it behaves like one.
 * `QUORATE_SEED` repeats one seed, `QUORATE_SEEDS` changes their number.
 *
 *   npm test -- --only=simulation group-commit
 */

import assert from 'node:assert/strict'
import { syncBuiltinESMExports } from 'node:module'
import { before, describe, it, mock } from 'node:test'
import { type Committed, SessionTable } from '@quorate/raft'
import { Prng } from '../../../../simulator/src/prng.ts'
import type { Membership } from '../../../src/cluster/consensus/membership.ts'
import { RaftConsensus } from '../../../src/cluster/consensus/raft-consensus.ts'
import { TokenTable } from '../../../src/state/access/token-table.ts'
import type { OpResult } from '../../../src/state/log/ops.ts'
import { PinBatch } from '../../../src/state/log/pin-batch.ts'
import { decodeOperation } from '../../../src/state/log/read-op.ts'
import { testPin } from '../../state/fixtures.ts'
import { FakeRaft, FakeRpc, hang, named, silent, turn } from './fakes.ts'

/** Only the tier `release`, and a start without the test runner, take all seeds. */
const SHARE = process.env.QUORATE_TESTS === 'long' ? 0.4 : 1
const FIRST_SEED = Number(process.env.QUORATE_SEED ?? 1)
const SEEDS = Number(process.env.QUORATE_SEEDS ?? (process.env.QUORATE_SEED === undefined ? 200 * SHARE : 1))
const STEPS = 300
const voters = ['a', 'b', 'c']

interface Server {
  readonly raft: FakeRaft
  readonly rpc: FakeRpc
  readonly consensus: RaftConsensus
  appliedIndex: number
}

class Cluster {
  readonly #prng: Prng
  readonly #servers = new Map(voters.map((id) => [id, this.#createServer(id)]))
  readonly #state = new PinBatch(
    { appliedIndex: 0, pinCount: 0, digest: 0 },
    new Map(),
    TokenTable.empty,
    new SessionTable()
  )
  /** Messages and disk writes in progress. They end in any order. */
  readonly #pending: (() => void)[] = []
  readonly #clients = new Set<AbortController>()
  /** For each acknowledged CID, the index that its server had applied at that moment. */
  readonly #acknowledged = new Map<string, number>()
  readonly #errors: unknown[] = []
  #lastIndex = 0
  #pinCount = 0
  #hasFaults = true

  constructor(seed: number) {
    this.#prng = new Prng(seed)
  }

  /** @returns the index and the CID of each pin, in the order of the log */
  async run(): Promise<(readonly [index: number, cid: string])[]> {
    for (let step = 0; step < STEPS; step++) await this.#step()
    this.#hasFaults = false
    for (const { raft } of this.#servers.values()) raft.setLeader('a')
    for (let step = 0; step < STEPS && this.#clients.size + this.#pending.length > 0; step++) {
      for (const end of this.#prng.shuffle(this.#pending.splice(0))) end()
      mock.timers.tick(100)
      await turn()
    }
    assert.equal(this.#clients.size, 0, 'clients still wait after the last fault')
    assert.deepEqual(this.#errors, [])
    const log = this.#state.pins.changes.flatMap(({ change, index }) =>
      change.type === 'pin' ? [[index, change.pin.cid] as const] : []
    )
    const indexes = new Map(log.map(([index, cid]) => [cid, index]))
    assert.equal(indexes.size, log.length, 'a pin was applied twice, which could undo a later unpin')
    assert.ok(new Set(indexes.values()).size < this.#acknowledged.size, 'the pins shared no commands')
    for (const [cid, appliedIndex] of this.#acknowledged) {
      assert.ok(indexes.has(cid), `${cid} was acknowledged, but is not in the log`)
      assert.ok(indexes.get(cid)! <= appliedIndex, `${cid} was acknowledged before its server had applied it`)
    }
    return log
  }

  async #step(): Promise<void> {
    const prng = this.#prng
    const server = this.#servers.get(prng.pick(voters))!
    const percent = prng.below(100)
    if (percent < 15) for (let count = prng.between(1, 6); count > 0; count--) void this.#pin(server)
    else if (percent < 25) server.raft.setLeader(prng.pick([...voters, server.raft.id, undefined]))
    else if (percent < 35) mock.timers.tick(prng.between(1, 200))
    else if (percent < 42 && this.#clients.size > 0) prng.pick([...this.#clients]).abort()
    else if (this.#pending.length > 0) this.#pending.splice(prng.below(this.#pending.length), 1)[0]!()
    await turn()
  }

  async #pin(server: Server): Promise<void> {
    const pin = testPin(this.#pinCount++)
    const client = new AbortController()
    this.#clients.add(client)
    try {
      await server.consensus.logPin(pin, client)
      this.#acknowledged.set(pin.cid, server.appliedIndex)
    } catch (error) {
      if (!client.signal.aborted) this.#errors.push(error)
    }
    this.#clients.delete(client)
  }

  #createServer(id: string): Server {
    const [raft, rpc] = [new FakeRaft(id, { voters }), new FakeRpc()]
    raft.leader = 'a'
    raft.onApplied = async (index) => {
      await this.#later()
      server.appliedIndex = Math.max(server.appliedIndex, index)
    }
    raft.propose = async (command, options) => {
      if (raft.leader !== id) throw named('NotLeaderError')
      return await this.#unreliably(() => this.#commit(raft, command), 'OutcomeUnknownError', options?.signal)
    }
    rpc.call = (peer, { name }, request, options) =>
      this.#unreliably(
        () => this.#servers.get(peer)!.rpc.receive(id, name, request),
        'RpcTimeoutError',
        options?.signal
      )
    const consensus = new RaftConsensus(
      { raft, rpc: rpc.asPeerRpc, membership: {} as Membership, logger: silent, connected: () => new Set(voters) },
      { id, waitForLeaderTimeoutMs: 3_600_000 }
    )
    const server = { raft, rpc, consensus, appliedIndex: 0 }
    return server
  }

  async #commit(leader: FakeRaft, command: Uint8Array): Promise<Committed<OpResult>> {
    const index = ++this.#lastIndex
    const result = this.#state.apply(index, decodeOperation(command))
    await leader.waitApplied(index)
    return { index, term: 1, result }
  }

  /** If the caller gets an error, the work may happen before that, afterwards, or never. */
  async #unreliably<T>(work: () => Promise<T>, errorName: string, signal: AbortSignal | undefined): Promise<T> {
    const fate = this.#hasFaults ? this.#prng.pick(['lost', 'unanswered', 'done', 'done', 'done']) : 'done'
    if (fate === 'done') return await Promise.race([this.#later().then(work), hang(signal)])
    if (fate === 'unanswered') void this.#later().then(work)
    await this.#later()
    throw named(errorName)
  }

  #later(): Promise<void> {
    return new Promise((resolve) => this.#pending.push(resolve))
  }
}

describe('pins that are committed in groups', () => {
  before(() => {
    mock.timers.enable({ apis: ['setTimeout', 'Date'] })
    // The leader's pace depends on how long its commits take.
    performance.now = () => Date.now()
    // Imports from `node:timers/promises` follow the virtual time only after this.
    syncBuiltinESMExports()
  })

  it('are applied once, and on the server that was asked before it answers', async () => {
    for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS; seed++) {
      await new Cluster(seed).run().catch((cause: Error) => {
        throw new Error(`seed ${seed}: ${cause.message}`, { cause })
      })
    }
  })

  it('give the same log for the same seed', async () => {
    assert.deepEqual(await new Cluster(FIRST_SEED).run(), await new Cluster(FIRST_SEED).run())
  })
})
