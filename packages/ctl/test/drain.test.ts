/** An interrupted `peers drain`. */

import assert from 'node:assert/strict'
import { it } from 'node:test'
import { FakePeer, peerB, run } from './harness.ts'

it('says that the drain is not finished, and how to continue it', async () => {
  const cancel = new AbortController()
  await using peer = await FakePeer.start({
    [`POST /peers/${peerB}/drain`]: () => cancel.abort(new Error('cancelled'))
  })
  const { code, err } = await run(peer, ['peers', 'drain', peerB], { signal: cancel.signal })
  assert.equal(code, 125)
  assert.match(err, new RegExp(`^warning: the drain is not finished. .* "peers drain ${peerB}" again\n`))
})
