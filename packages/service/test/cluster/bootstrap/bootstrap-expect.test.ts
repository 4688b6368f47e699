/** New servers form one cluster: the decisions of a server, and thousands of schedules with lost messages and crashes. */

import assert from 'node:assert/strict'
import { describe, it, type TestContext } from 'node:test'
import { temporaryFolder } from '../../../../config/test/temporary-folder.ts'
import { BootstrapExpect, decide } from '../../../src/cluster/bootstrap/bootstrap-expect.ts'
import type { Opinion } from '../../../src/cluster/bootstrap/bootstrap-expect-plan.ts'
import type { BootstrapPromise, Proposal } from '../../../src/node/data-folder/group-file.ts'
import { FakeRpc, silent } from '../consensus/fakes.ts'

const proposal: Proposal = { clusterId: 'a'.repeat(32), round: 3, voters: ['a', 'b', 'me'] }
const other: Proposal = { ...proposal, clusterId: 'b'.repeat(32), round: 2 }

describe('a server that is asked to form a cluster', () => {
  const rows: [fact: string, BootstrapPromise, Opinion, ReturnType<typeof decide>][] = [
    ['accepts', { round: 2 }, 'agrees', { answer: 'accepted', promise: { round: 3, accepted: proposal } }],
    ['says so again', { round: 3, accepted: proposal }, 'never', { answer: 'accepted' }],
    [
      'refuses permanently while it has accepted another',
      { round: 2, accepted: other },
      'agrees',
      { answer: 'refused', promise: { round: 3, accepted: other } }
    ],
    ['refuses a round that it has refused before', { round: 3 }, 'agrees', { answer: 'refused' }],
    [
      'refuses permanently when there is a cluster',
      { round: 0 },
      'never',
      { answer: 'refused', promise: { round: 3 } }
    ],
    ['decides nothing while it does not know all servers', { round: 0 }, 'later', { answer: 'undecided' }]
  ]
  for (const [fact, promise, opinion, expected] of rows)
    it(fact, () => assert.deepEqual(decide(promise, proposal, opinion), expected))

  it('does not follow a jump over many rounds', () => {
    assert.deepEqual(decide({ round: 0 }, { ...proposal, round: 1e9 }, 'agrees'), { answer: 'undecided' })
  })
})

describe('a promise', () => {
  const open = async (context: TestContext, folder?: string) => {
    const rpc = new FakeRpc()
    const place = folder ?? (await temporaryFolder(context))
    return {
      bootstrapExpect: await BootstrapExpect.open({ id: 'me', rpc: rpc.asPeerRpc, logger: silent }, place),
      rpc,
      place
    }
  }

  it('outlives a restart, and is answered in the same way', async (context) => {
    const { bootstrapExpect, rpc, place } = await open(context)
    bootstrapExpect.setOpinion(() => 'agrees')
    assert.deepEqual(await rpc.receive('a', 'Cluster.found', proposal), { answer: 'accepted', round: 3 })
    const again = await open(context, place)
    assert.deepEqual(again.bootstrapExpect.accepted(), proposal)
    assert.deepEqual(await again.rpc.receive('b', 'Cluster.found', proposal), { answer: 'accepted', round: 3 })
    assert.deepEqual(await again.rpc.receive('b', 'Cluster.found', { ...other, round: 4 }), {
      answer: 'refused',
      round: 4
    })
  })

  it('is given only to servers of the list', async (context) => {
    const { bootstrapExpect, rpc } = await open(context)
    bootstrapExpect.setOpinion(() => 'agrees')
    assert.equal(((await rpc.receive('x', 'Cluster.found', proposal)) as { answer: string }).answer, 'undecided')
    assert.equal(bootstrapExpect.accepted(), undefined)
  })
})

/** Numbers from 0 to 1, the same for each seed. */
function randomOf(seed: number): () => number {
  let state = seed >>> 0
  return () => {
    state = (Math.imul(state, 1664525) + 1013904223) >>> 0
    return state / 2 ** 32
  }
}

it('two clusters never share a first member, in 1000 schedules of six servers that expect three', () => {
  let formed = 0
  for (let seed = 1; seed <= 1000; seed++) {
    const random = randomOf(seed * 7919)
    const ids = ['a', 'b', 'c', 'd', 'e', 'f'].slice(0, 3 + Math.floor(random() * 4))
    const promises = new Map<string, BootstrapPromise>(ids.map((id) => [id, { round: 0 }]))
    const started = new Map<string, Proposal>()
    /** What each server has heard about its accepted proposal. */
    const heard = new Map<string, Set<string>>()
    const pick = (): string => ids[Math.floor(random() * ids.length)]!
    // A view changes at any time, and need not be that of the others.
    const opinion = (): Opinion => (random() < 0.6 ? 'agrees' : random() < 0.5 ? 'later' : 'never')
    const ask = (id: string, asked: Proposal): 'accepted' | 'refused' | 'undecided' => {
      const cluster = started.get(id)
      if (cluster !== undefined) return cluster.clusterId === asked.clusterId ? 'accepted' : 'refused'
      const { answer, promise } = decide(promises.get(id)!, asked, opinion())
      if (promise !== undefined) promises.set(id, promise)
      return answer
    }
    for (let step = 0; step < 400; step++) {
      const id = pick()
      if (started.has(id)) continue
      const { accepted, round } = promises.get(id)!
      if (accepted === undefined) {
        const voters = [...ids].sort(() => random() - 0.5).slice(0, 3)
        if (!voters.includes(id)) continue
        ask(id, { clusterId: `${seed}-${step}`, round: round + 1, voters: voters.sort() })
        heard.set(id, new Set())
        continue
      }
      // A restart forgets what was heard, and a lost message says nothing.
      if (random() < 0.05) heard.set(id, new Set())
      const others = accepted.voters.filter((voter) => voter !== id)
      const answers = others.map((voter) => (random() < 0.3 ? 'undecided' : ask(voter, accepted)))
      if (answers.includes('refused')) promises.set(id, { round: promises.get(id)!.round })
      else if (answers.every((answer) => answer === 'accepted')) started.set(id, accepted)
    }
    const clusters = new Map([...started.values()].map((cluster) => [cluster.clusterId, cluster]))
    formed += clusters.size
    const members = [...clusters.values()].flatMap(({ voters }) => voters)
    assert.equal(new Set(members).size, members.length, `seed ${seed}: ${JSON.stringify([...clusters.values()])}`)
  }
  assert.ok(formed > 500, `only ${formed} clusters were formed`)
})
