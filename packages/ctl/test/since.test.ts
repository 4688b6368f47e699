import assert from 'node:assert/strict'
import { it } from 'node:test'
import { FakePeer, run, stream } from './harness.ts'

it('reads --since with every form of a zone, and names an invalid time', async () => {
  await using peer = await FakePeer.start({ 'GET /trash': stream([]) })
  for (const time of ['2026-01-31 14:00Z', '2026-01-31t14:00:00z', '2026-01-31 15:00:00.0 +0100']) {
    const { code, err } = await run(peer, ['pin', 'ls', '--removed', '--since', time])
    assert.equal(code, 0, err)
    assert.match(decodeURIComponent(peer.requests.at(-1)!), /since=2026-01-31T14:00:00Z/)
  }
  assert.match((await run(peer, ['pin', 'ls', '--removed', '--since', '2026-02-30 14:00Z'])).err, /"2026-02-30 14:00Z"/)
})
