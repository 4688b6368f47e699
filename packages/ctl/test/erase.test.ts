import assert from 'node:assert/strict'
import { it } from 'node:test'
import { FakePeer, run, stream } from './harness.ts'

const CID = 'QmYwAPJzv5CZsnA625s3Xf2nemtYgPpHdWEz79ojWnPbdG'
const outstanding = [{ peer: 'b', peername: 'two', why: 'down\u001b[2J' }]

const start = (report: object) =>
  FakePeer.start({
    'GET /agent/members': stream([]),
    [`GET /denials/${CID}/variants`]: stream([JSON.stringify({ cids: [] })]),
    [`GET /pins/${CID}/containing`]: stream([
      JSON.stringify({ found: [], searched: 1, total: 1, unasked: [], done: true })
    ]),
    'POST /erasures': stream([JSON.stringify({ removed: [], erased_at: ['a'], outstanding, ...report })])
  })

it('erases only after the answer yes', async () => {
  await using peer = await start({ done: true })
  for (const answer of ['', 'n', 'yesterday'])
    assert.match((await run(peer, ['erase', CID], { ask: async () => answer })).err, /nothing was erased/)
  assert.doesNotMatch(JSON.stringify(peer.requests), /erasures/)
  const { code, out } = await run(peer, ['erase', CID], { ask: async () => ' Y' })
  assert.equal(code, 4)
  assert.match(out, /^Erased on 1 of 2 peers: a\nOutstanding: two: down\\x1b\[2J$/m)
  assert.deepEqual(JSON.parse((await run(peer, ['--enc=json', 'erase', CID, '--yes'])).out).outstanding, outstanding)
})

it('fails if the answer ends before the last report', async () => {
  await using peer = await start({ done: false })
  assert.match((await run(peer, ['erase', CID, '--yes'])).err, /ended early/)
})
