/** What the peers that a new one knows of have to say before it starts a cluster. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { agreeOnPeerset, type InitPeersetInit } from '../../../src/cluster/bootstrap/init-peerset.ts'
import type { Answer } from '../../../src/cluster/bootstrap/init-peerset-blockers.ts'
import type { Network } from '../../../src/cluster/network/network.ts'
import { FakeRpc, hang, named, silent } from '../consensus/fakes.ts'

const stranger = { clusterId: 'x', confirmed: true, member: false, tookPart: false, names: [], peers: [] }
const cluster = (more: object = {}): Answer => ({ type: 'cluster', ...stranger, ...more })
const starting = (...voters: string[]): Answer => ({ type: 'starting', voters })

/** A peer that knows some others; each answers as given, or never. */
function start(
  answers: Record<string, Answer | undefined>,
  init: Partial<InitPeersetInit> = {}
): { rpc: FakeRpc; outcome: ReturnType<typeof agreeOnPeerset>; warnings: string[] } {
  const warnings: string[] = []
  const rpc = new FakeRpc(async (peer, method, _request, signal) => {
    const answer = answers[peer]
    if (answer === undefined) return hang(signal)
    if (method === 'Cluster.membership' && answer.type === 'starting')
      throw named('refusal', { code: 'unknown-method' })
    return answer
  })
  const addressBook = { addressesOf: async (peer: string) => [`/ip4/1.2.3.4/tcp/9096/p2p/${peer}`] }
  const outcome = agreeOnPeerset({ id: 'me', rpc: rpc.asPeerRpc, addressBook } as unknown as Network, {
    voters: ['b', 'c', 'me'],
    peerstorePeers: [],
    hasData: false,
    timeoutMs: 60_000,
    logger: {
      ...silent,
      warn: (...words: unknown[]) => void warnings.push(words.map((word) => JSON.stringify(word)).join(' '))
    },
    signal: new AbortController().signal,
    ...init
  })
  return { rpc, outcome, warnings }
}

describe('a peer that is about to start a cluster', () => {
  it('asks nobody when it knows of nobody', async () => {
    const { rpc, outcome } = start({}, { voters: ['me'], peerstorePeers: ['me'] })
    assert.deepEqual(await outcome, { type: 'agreed' })
    assert.deepEqual(rpc.calls, [])
  })

  it('goes on when all of init_peerset have the same list', async () => {
    const { outcome } = start({ b: starting('b', 'c', 'me'), c: starting('b', 'c', 'me') })
    assert.deepEqual(await outcome, { type: 'agreed' })
  })

  it('goes on with a majority when the rest says nothing', async () => {
    const { outcome } = start({ b: starting('b', 'c', 'me'), c: undefined })
    assert.deepEqual(await outcome, { type: 'agreed' })
  })

  it('fails without a majority, and names the peers that are missing', async () => {
    const { outcome } = start({}, { timeoutMs: 5 })
    await assert.rejects(outcome, {
      name: 'StartError',
      message: /1 of 3 voters reachable, 2 needed\. Missing: b, c\./
    })
  })

  it('goes on with a majority when one list differs, and says so', async () => {
    const { outcome, warnings } = start({ b: starting('b', 'c', 'me'), c: starting('c') })
    assert.deepEqual(await outcome, { type: 'agreed' })
    assert.match(
      warnings.join(),
      /differs from that of peer c\. Missing here: none\. Missing there: b, me\..*without that peer/
    )
  })

  it('refuses when the lists that differ leave no majority, and names a difference', async () => {
    const { outcome } = start({ b: starting('b'), c: starting('c', 'd') })
    await assert.rejects(outcome, /differs from that of peer b\. Missing here: none\. Missing there: c, me\./)
  })

  it('names the address to join at when a cluster runs already', async () => {
    const { outcome } = start({ b: cluster(), c: starting('b', 'c', 'me') })
    await assert.rejects(outcome, /peer b is already in cluster x.* --bootstrap \/ip4\/1\.2\.3\.4\/tcp\/9096\/p2p\/b$/)
  })

  it('returns to its cluster, whatever else is wrong', async () => {
    const { outcome } = start({ b: starting('b'), c: cluster({ member: true, tookPart: true }) })
    const found = await outcome
    assert.ok(found.type === 'returns')
    assert.deepEqual([found.clusterId, /^according to peer c, /.test(found.why)], ['x', true])
  })

  it('learns of a difference also from the question of the other', async () => {
    const { rpc, outcome } = start({}, { voters: ['me'], peerstorePeers: ['b'] })
    const answer = await rpc.receive('b', 'Cluster.firstMembers', { voters: ['b', 'me'] })
    assert.deepEqual(answer, { voters: ['me'] })
    await assert.rejects(outcome, /Missing here: b\. Missing there: none\./)
  })

  it('takes no answer from a peer that it does not know of', async () => {
    const { rpc, outcome } = start({ b: starting('b', 'c', 'me'), c: starting('b', 'c', 'me') })
    await rpc.receive('z', 'Cluster.firstMembers', { voters: ['z'] })
    assert.deepEqual(await outcome, { type: 'agreed' })
  })

  it('without init_peerset never concludes from silence that it is alone, and says how to go on', async () => {
    const stopping = new AbortController()
    const { outcome, warnings } = start(
      { b: undefined },
      { voters: ['me'], peerstorePeers: ['b'], timeoutMs: 5, signal: stopping.signal }
    )
    const ended = assert.rejects(outcome, { name: 'AbortError' })
    while (warnings.length === 0) await new Promise((resolve) => setTimeout(resolve, 20))
    stopping.abort()
    await ended
    assert.match(warnings[0]!, /"missing":\["b"\].*same init_peerset on all.*--bootstrap-single/)
  })
})
