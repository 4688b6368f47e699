/** Commands take the name of a member for its peer ID. */

import assert from 'node:assert/strict'
import { it } from 'node:test'
import { assertRun, FakePeer, ipfsPeer, json, nothing, peerA, peerB, run, stream } from './harness.ts'

const metrics = (name: string, ...peers: string[]) => ({
  [`GET /monitor/metrics/${name}`]: json(JSON.stringify(peers.map((peer) => ({ name, peer, value: '' }))))
})

const start = (...names: [string, string]): Promise<FakePeer> =>
  FakePeer.start({
    'GET /peers': stream([peerA, peerB].map((id, at) => JSON.stringify({ id, peername: names[at] }))),
    'GET /agent/members': stream([]),
    'GET /peers/raft': stream([]),
    ...metrics('ping', peerA, peerB),
    ...metrics('replaces'),
    [`DELETE /peers/${peerB}`]: nothing
  })

it('removes the member with that name', async () => {
  await using peer = await start('alpha', 'beta')
  assert.equal((await run(peer, ['peers', 'rm', 'beta'])).code, 0)
  assert.equal(peer.requests.at(-1), `DELETE /peers/${peerB}`)
})

it('removes nothing if no member or several have the name', async () => {
  await using peer = await start('same', 'same')
  assert.match(
    (await run(peer, ['peers', 'rm', 'same'])).err,
    new RegExp(`2 members are named "same".*${peerA} .*alive.*, ${peerB} .*alive`)
  )
  assert.match((await run(peer, ['peers', 'rm', 'other'])).err, /"other".*No member has this name/)
  assert.ok(peer.requests.every((request) => request.startsWith('GET ')))
})

interface Node {
  readonly id: string
  readonly isDown?: boolean
  /** In the list of members of the cluster. A member that is down may have none. */
  readonly peername?: string
  /** What gossip says. False if it does not list the node. */
  readonly gossip?: false | Record<string, string>
}

const live: Node = { id: peerA, peername: 'b' }
const lost: Node = { id: peerB, isDown: true, peername: 'b' }

function cluster(...nodes: Node[]): Promise<FakePeer> {
  const listed = nodes.flatMap(({ id, isDown, gossip }) => {
    const own = isDown ? { name: `b~${id.slice(-6)}`, status: 'failed' } : { name: 'b', status: 'alive' }
    return gossip === false ? [] : [JSON.stringify({ id, role: 'server', ...own, ...gossip })]
  })
  return FakePeer.start({
    'GET /peers': stream(
      nodes.map(({ id, isDown, peername }) => JSON.stringify({ id, peername, error: isDown ? 'no answer' : '' }))
    ),
    'GET /agent/members': stream(listed),
    'GET /peers/raft': stream([peerA, peerB].map((id) => JSON.stringify({ id, role: '', voice: 'voter' }))),
    'GET /pins': stream([]),
    'POST /peers/transfer': json(JSON.stringify({ leader: peerA })),
    [`DELETE /peers/${peerB}`]: nothing
  })
}

it('removes the lost member and not its replacement, and says which on stderr', async () => {
  for (const old of [
    lost,
    { ...lost, peername: '' },
    { ...lost, peername: 'B' },
    { ...lost, gossip: false as const }
  ]) {
    await using peer = await cluster(live, old)
    assertRun(await run(peer, ['peers', 'rm', 'b']), { err: `removed b (${peerB}), which did not answer\n` })
    assert.equal(peer.requests.at(-1), `DELETE /peers/${peerB}`)
  }
})

it('transfers leadership to the replacement, and drains neither by name', async () => {
  await using peer = await cluster(live, lost)
  assert.match((await run(peer, ['peers', 'drain', 'b'])).err, /2 members are named "b"/)
  await run(peer, ['peers', 'transfer', 'b'])
  assert.deepEqual(
    peer.requests.filter((request) => !request.startsWith('GET ')),
    [`POST /peers/transfer?to=${peerA}`]
  )
})

it('refuses a name unless exactly one lost member has a replacement of its role', async () => {
  const cases: Record<string, Node[]> = {
    'both are down': [{ ...live, isDown: true }, lost],
    'one is only slow': [live, { ...lost, gossip: { status: 'alive' } }],
    'a server has the name of a client that gossip does not list': [live, { ...lost, id: ipfsPeer, gossip: false }],
    'two are lost': [live, lost, { ...lost, id: ipfsPeer }],
    'two are alive': [live, lost, { ...live, id: ipfsPeer }],
    'a client has the name of a server': [{ ...live, gossip: { role: 'client' } }, lost],
    'a storing member has the name of a client': [
      { ...live, gossip: { role: 'client', storing: 'counted' } },
      { ...lost, gossip: { role: 'client' } }
    ]
  }
  for (const [why, nodes] of Object.entries(cases)) {
    await using peer = await cluster(...nodes)
    const { code, err } = await run(peer, ['peers', 'rm', 'b'])
    assert.ok(code !== 0 && nodes.every(({ id }) => err.includes(id)), `${why}: ${err}`)
    assert.ok(peer.requests.every((request) => request.startsWith('GET ')))
  }
})

it('does not remove a replacement by its name after the lost member is gone', async () => {
  const old = { id: peerA, name: `b~${peerA.slice(-6)}`, role: 'server', status: 'failed' }
  for (const [gossiped, replacing, isRemoved] of [
    [[], peerB, false],
    [[old], ipfsPeer, false],
    [[], ipfsPeer, true]
  ] as const) {
    await using peer = await FakePeer.start({
      'GET /peers': stream([JSON.stringify({ id: peerB, peername: 'b' })]),
      'GET /agent/members': stream(gossiped.map((node) => JSON.stringify(node))),
      ...metrics('ping', peerB),
      ...metrics('replaces', replacing),
      [`DELETE /peers/${peerB}`]: nothing
    })
    const { code, err } = await run(peer, ['peers', 'rm', 'b'])
    assert.deepEqual([code, peer.requests.includes(`DELETE /peers/${peerB}`)], [isRemoved ? 0 : 1, isRemoved], err)
    if (!isRemoved) assert.match(err, new RegExp(`${peerB} has replaced it. Nothing was removed`))
    assert.equal((await run(peer, ['peers', 'rm', peerB])).code, 0)
  }
})

it('does not remove a running member by its name before its metrics have arrived', async () => {
  for (const [pinging, isRemoved] of [
    [ipfsPeer, false],
    [peerB, true]
  ] as const) {
    await using peer = await FakePeer.start({
      'GET /peers': stream([JSON.stringify({ id: peerB, peername: 'b' })]),
      'GET /agent/members': stream([]),
      ...metrics('ping', pinging),
      ...metrics('replaces'),
      [`DELETE /peers/${peerB}`]: nothing
    })
    const { code, err } = await run(peer, ['peers', 'rm', 'b'])
    assert.deepEqual([code, peer.requests.includes(`DELETE /peers/${peerB}`)], [isRemoved ? 0 : 1, isRemoved], err)
    if (!isRemoved) assert.match(err, new RegExp(`${peerB} has not reported yet`))
  }
})
