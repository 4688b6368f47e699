/** Commands take the name of a member for its peer ID. */

import assert from 'node:assert/strict'
import { it } from 'node:test'
import { FakePeer, nothing, peerA, peerB, run, stream } from './harness.ts'

const start = (...names: [string, string]): Promise<FakePeer> =>
  FakePeer.start({
    'GET /peers': stream([peerA, peerB].map((id, at) => JSON.stringify({ id, peername: names[at] }))),
    'GET /agent/members': stream([]),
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
    new RegExp(`2 members are named "same".*${peerA}, ${peerB}`)
  )
  assert.match((await run(peer, ['peers', 'rm', 'other'])).err, /"other".*No member has this name/)
  assert.ok(peer.requests.every((request) => request.startsWith('GET ')))
})
