/** A client that may wait for a peer that is starting. */

import assert from 'node:assert/strict'
import { it } from 'node:test'
import { createClient } from '../src/index.ts'

/** The peer refuses the first request, and answers the second. */
function clientOfStartingPeer(retryAfter: string, startWaitMs = 5_000) {
  let count = 0
  const headers = { 'Retry-After': retryAfter, 'X-Quorate-Error': 'not-ready', 'X-Quorate-Reason': 'starting' }
  const fetch = async (): Promise<Response> =>
    count++ === 0 ? new Response('not yet', { status: 503, headers }) : new Response('{"version":"1","ready":true}')
  return createClient({ baseUrl: 'http://127.0.0.1:1', fetch, startWaitMs })
}

it('tries again while the peer is starting', async () => {
  assert.match(JSON.stringify(await clientOfStartingPeer('1').version()), /"1"/)
})

it('reports at once a peer that waits for longer, a health check, and any refusal if it may not wait', async () => {
  await assert.rejects(clientOfStartingPeer('5').version(), { code: 'not-ready' })
  await assert.rejects(clientOfStartingPeer('1').ready(), { code: 'not-ready' })
  await assert.rejects(clientOfStartingPeer('1', 0).version(), { code: 'not-ready' })
})
