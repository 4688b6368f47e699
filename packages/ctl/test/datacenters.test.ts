/** A command in several datacenters: `--dc dc1,dc2` and `--dc all`. */

import assert from 'node:assert/strict'
import { it } from 'node:test'
import { type Answer, assertRun, cid, FakePeer, json, peerA, refuse, run, stream } from './harness.ts'

const pin = json(
  `{"cid":"${cid}","type":"pin","allocations":[],"replication_factor_min":-1,"replication_factor_max":-1}`
)

/** Answers for each datacenter. */
const by =
  (answers: Readonly<Record<string, Answer>>): Answer =>
  (request, response) =>
    answers[new URL(request.url!, 'http://peer').searchParams.get('dc') ?? '']!(request, response)

it('the results stand under the names, and a datacenter that fails does not keep the others from theirs', async () => {
  const unreachable = refuse(503, "no server of datacenter 'dc2' answers")
  await using peer = await FakePeer.start({
    [`POST /pins/ipfs/${cid}`]: by({ dc1: pin, dc2: unreachable, dc3: pin })
  })
  const { out, code } = await run(peer, ['--dc', 'dc1, dc2,dc3', 'pin', 'add', '--no-status', cid])
  assert.equal(code, 2)
  const shown = out.replaceAll(/^ {2}Qm.*\n/gm, '  (the pin)\n')
  assert.equal(
    shown,
    `dc1:
  (the pin)
dc2:
  An error occurred:
    Code: 503
    Message: no server of datacenter 'dc2' answers
dc3:
  (the pin)
`
  )
})

it('all means those that the peer knows, and each result names its datacenter in JSON too', async () => {
  const known = ['dc1', 'dc2'].map((name) => `{"name":"${name}","reachable":true,"servers":1}`)
  await using peer = await FakePeer.start({
    'GET /agent/members': stream([JSON.stringify({ id: peerA, role: 'server', status: 'alive', datacenter: 'dc1' })]),
    'GET /datacenters': stream(known),
    [`DELETE /pins/ipfs/${cid}`]: by({ dc1: pin, dc2: pin })
  })
  const { out, code } = await run(peer, ['--enc', 'json', '--dc', 'all', 'pin', 'rm', '--no-status', cid])
  assert.equal(code, 0)
  const results = JSON.parse(`[${out.replaceAll('}\n{', '},{')}]`) as {
    datacenter: string
    results: { cid: string }[]
  }[]
  assert.deepEqual(
    results.map(({ datacenter, results }) => [datacenter, results.map((result) => result.cid)]),
    [
      ['dc1', [cid]],
      ['dc2', [cid]]
    ]
  )
})

it('commands that never end or print much take one datacenter at a time', async () => {
  await using peer = await FakePeer.start({})
  assertRun(await run(peer, ['--dc', 'all', 'pin', 'ls']), {
    err: 'error : "pin ls" works in one datacenter at a time, and --dc is all\n',
    code: 1
  })
  assert.deepEqual(peer.requests, [])
})

it('mirrors shows how far the pins of other datacenters are copied', async () => {
  const mirror = '{"from":"dc1","state":"following","lag_ms":120,"copied":7,"removed":2,"refused":0}'
  await using peer = await FakePeer.start({ 'GET /mirrors': stream([mirror]) })
  assertRun(await run(peer, ['mirrors']), {
    err: 'warning: mirrors copy only pins, so trees of files and synced folders are not covered. To copy one, pin a snapshot of it in its datacenter, as docs/start/sync.md shows\n',
    out: `From  State      Lag   Copied  Removed  Refused  Error
dc1   following  0.1s  7       2        0        ${''}
`
  })
})

it('a server that another one cannot reach is shown with the reason, and the command fails', async () => {
  await using peer = await FakePeer.start({
    'GET /health/reachability': stream([
      '{"name":"a.dc1","datacenter":"dc1","address":"10.1.0.1:9196","round_trip_ms":2}',
      '{"name":"b.dc2","datacenter":"dc2","address":"10.2.0.1:9196","error":"connection refused"}'
    ])
  })
  assertRun(await run(peer, ['health', 'reachability']), {
    out: `Server  Address        Reached  Result
a.dc1   10.1.0.1:9196  yes      2 ms
b.dc2   10.2.0.1:9196  no       connection refused
`,
    code: 1
  })
})

it('all names a stopped datacenter, and exits with 4 after it has run in the others', async () => {
  const server = (datacenter: string, status: string) =>
    JSON.stringify({ id: peerA, name: `a.${datacenter}`, role: 'server', status, datacenter })
  const running = [server('dc1', 'alive'), server('dc2', 'alive'), server('dc2', 'left')]
  const pool = stream([...running, server('dc3', 'left')])
  const skipped = /^error : --dc all skipped dc3, whose servers are all stopped. .* --dc dc1,dc2\n$/
  for (const [members, error, exitCode] of [
    [stream(running), /^$/, 0],
    [pool, skipped, 4],
    [by({ '': stream([]), dc2: pool }), skipped, 4],
    [by({ '': stream([]), dc2: refuse(403, 'not allowed') }), /cannot tell whether .*: not allowed/, 4]
  ] as const) {
    await using peer = await FakePeer.start({
      'GET /datacenters': stream(['dc1', 'dc2'].map((name) => `{"name":"${name}","reachable":true,"servers":1}`)),
      'GET /agent': json(JSON.stringify({ id: peerA, role: 'client' })),
      'GET /agent/members': members,
      [`POST /pins/ipfs/${cid}`]: pin
    })
    const { out, err, code } = await run(peer, ['--dc', 'all', 'pin', 'add', '--no-status', cid])
    assert.match(err, error)
    assert.match(out, /^dc1:\n.*\ndc2:\n.*\n$/)
    assert.equal(code, exitCode)
  }
})
