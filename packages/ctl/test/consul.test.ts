/** The commands with names of `consul` have its output and its exit codes. */

import assert from 'node:assert/strict'
import { it } from 'node:test'
import { assertRun, FakePeer, ipfsPeer, json, nothing, peerA, peerB, refuse, run, stream } from './harness.ts'

const member = { status: 'alive', build: '0.1.0', protocol: '1', datacenter: 'dc1', tags: { cluster: 'c1' } }
const one = { ...member, name: 'agent-one', id: peerA, address: '172.20.20.10:9096', role: 'server' }
const two = { ...member, name: 'agent-two', id: peerB, address: '172.20.20.11:9096', role: 'client' }

it('members lists servers first, in columns', async () => {
  const left = { ...two, name: 'a', status: 'left' }
  await using peer = await FakePeer.start({
    'GET /agent/members': stream([JSON.stringify(left), JSON.stringify(two), JSON.stringify(one)])
  })
  assertRun(await run(peer, ['members']), {
    out: `Node       Address            Status  Type    Build  Protocol  DC
agent-one  172.20.20.10:9096  alive   server  0.1.0  1         dc1
a          172.20.20.11:9096  left    client  0.1.0  1         dc1
agent-two  172.20.20.11:9096  alive   client  0.1.0  1         dc1
`
  })
  assertRun(await run(peer, ['members', '--status', 'le', '--detailed']), {
    out: `Node  Address            Status  Tags
a     172.20.20.11:9096  left    build=0.1.0,cluster=c1,dc=dc1,id=${peerB},role=client
`
  })
  assertRun(await run(peer, ['members', '--status', 'failed']), { code: 2 })
})

it('join says how many nodes it has reached, and why not the others', async () => {
  await using peer = await FakePeer.start({
    'POST /agent/join': [
      json('{"joined":2,"errors":[]}'),
      json('{"joined":1,"errors":[{"address":"b","error":"refused"}]}'),
      json('{"joined":0,"errors":[{"address":"a","error":"refused"}]}')
    ]
  })
  assertRun(await run(peer, ['join', 'a', 'b']), { out: 'Successfully joined cluster by contacting 2 nodes.\n' })
  assertRun(await run(peer, ['join', 'a', 'b']), {
    out: 'Successfully joined cluster by contacting 1 nodes.\n',
    err: "Error joining address 'b': refused\n"
  })
  assertRun(await run(peer, ['join', 'a']), {
    err: "Error joining address 'a': refused\nFailed to join any nodes.\n",
    code: 1
  })
  assert.equal(peer.requests[0], 'POST /agent/join?addresses=a%2Cb')
})

it('long options work with one dash', async () => {
  await using peer = await FakePeer.start({
    'GET /agent/members': stream([JSON.stringify(one)]),
    'POST /agent/join': json('{"joined":1,"errors":[]}')
  })
  assertRun(await run(peer, ['members', '-wan', '-status=failed']), { code: 2 })
  assertRun(await run(peer, ['join', '-wan', '--', '-wan']), {
    out: 'Successfully joined cluster by contacting 1 nodes.\n'
  })
  assert.deepEqual(peer.requests, ['GET /agent/members?wan=true', 'POST /agent/join?addresses=-wan&wan=true'])
})

it('leave, force-leave and reload', async () => {
  await using peer = await FakePeer.start({
    'POST /agent/leave': nothing,
    'POST /agent/force-leave/agent-two': nothing,
    'POST /agent/force-leave/x': refuse(404, "No node found with name 'x'"),
    'POST /agent/reload': json('{"applied":["cluster.retry_join"],"need_restart":["cluster.peername"]}')
  })
  assertRun(await run(peer, ['leave']), { out: 'Graceful leave complete\n' })
  assertRun(await run(peer, ['force-leave', 'agent-two']), {})
  assertRun(await run(peer, ['force-leave', 'x']), {
    err: "Error force leaving: No node found with name 'x'\n",
    code: 1
  })
  assertRun(await run(peer, ['reload']), {
    out: `Configuration reload triggered
cluster.retry_join has its new value now
cluster.peername has its new value after a restart
`
  })
})

it('monitor prints the lines of the log', async () => {
  await using peer = await FakePeer.start({ 'GET /agent/log': stream(['{"line":"one"}', '{"line":"two"}']) })
  assertRun(await run(peer, ['monitor', '--log-level', 'DEBUG']), { out: 'one\ntwo\n' })
  assert.deepEqual(peer.requests, ['GET /agent/log?level=debug'])
})

it('peers health says how many more servers may fail', async () => {
  const follower = (id: string, lastContactMs: number) => ({
    ...{ id, state: 'replicate', match_index: 9, next_index: 10, last_contact_ms: lastContactMs }
  })
  const leader = {
    ...{ id: peerA, peername: 'one', role: 'leader', voice: 'voter', last_index: 10 },
    followers: [follower(peerB, 30), follower(ipfsPeer, 5000)]
  }
  const well = { id: peerB, peername: 'two', role: 'follower', voice: 'voter' }
  const silent = { id: ipfsPeer, peername: 'three', voice: 'voter', error: 'no answer' }
  const found = (servers: object[]) => stream(servers.map((server) => JSON.stringify(server)))
  await using peer = await FakePeer.start({
    'GET /peers/raft': [found([leader, well, silent]), found([leader, well]), found([well]), found([well, silent])]
  })
  assertRun(await run(peer, ['peers', 'health']), {
    out: `Node   ID${' '.repeat(52)}State     Votes  Health
one    ${peerA}  leader    yes    healthy
two    ${peerB}  follower  yes    healthy
three  ${ipfsPeer}        unknown   yes    no answer
No server may fail now
`
  })
  assert.match((await run(peer, ['peers', 'health'])).out, /No server may fail now/)
  assert.match((await run(peer, ['peers', 'health'])).out, /Writes have stopped: the servers are choosing/)
  assert.match((await run(peer, ['peers', 'health'])).out, /Writes have stopped: start the servers/)
})
