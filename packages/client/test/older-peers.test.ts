/** What current peers say in a field, and earlier releases only in words. The texts are those that the releases send. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { type ApiError, olderPeers, QuorateClient, type Transport } from '../src/index.ts'

const FEATURE_OFF = 'content cannot be denied yet: upgrade all servers, and start those that are down'

/** The error with which a list ends, if the peer answers with these fields as headers and as trailers. */
function failureOf(status: number, message: string, fields: Record<string, string>): Promise<ApiError> {
  const all: Record<string, string> = { 'X-Quorate-Error': 'not-ready', 'X-Stream-Error': message, ...fields }
  async function* body(): AsyncGenerator<Uint8Array> {
    if (status !== 200) yield Buffer.from(JSON.stringify({ code: status, message }))
  }
  const field = (name: string) => all[name]
  const transport: Transport = async () => ({ status, header: field, trailer: field, body: body() })
  const endpoints = [{ origin: 'http://peer', socketPath: undefined, verifyCertificate: true }]
  const client = new QuorateClient({ endpoints, transport, headers: {}, timeoutMs: 0, log: undefined })
  return Array.fromAsync(client.peers()).then(
    () => assert.fail('the list has not failed'),
    (error) => error
  )
}

for (const [place, status] of [
  ['an answer', 503],
  ['the trailers of a stream', 200]
] as const) {
  describe(`the reason of an error in ${place}`, () => {
    it('is what a current peer sends, whatever the message says', async () => {
      assert.equal(
        (await failureOf(status, 'other words', { 'X-Quorate-Reason': 'feature-off' })).reason,
        'feature-off'
      )
      assert.equal((await failureOf(status, FEATURE_OFF, { 'X-Quorate-Reason': 'starting' })).reason, 'starting')
    })

    it('comes from the message of an older peer', async () => {
      assert.equal((await failureOf(status, FEATURE_OFF, {})).reason, 'feature-off')
      assert.equal((await failureOf(status, 'this peer is not ready yet: it is starting', {})).reason, 'starting')
      assert.equal((await failureOf(status, 'there is no leader', {})).reason, undefined)
      assert.equal((await failureOf(status, FEATURE_OFF, { 'X-Quorate-Error': 'internal' })).reason, undefined)
    })
  })
}

it('takes the clock of a server from its field, or else from the note of an older server', () => {
  const notes = ['feature level: 9', 'clock: 2026-05-06T07:08:09.123Z']
  assert.equal(olderPeers.clockOf({ clockMs: 5, notes }), 5)
  assert.equal(olderPeers.clockOf({ notes }), Date.UTC(2026, 4, 6, 7, 8, 9, 123))
  assert.equal(olderPeers.clockOf({ notes: ['feature level: 9'] }), undefined)
})

it('reads the progress of a fetch from the sentence of an older peer', () => {
  const steps = ['looks for a peer that has the content', 'fetches the content: 12 blocks so far', 'waits in the queue']
  assert.deepEqual(steps.map(olderPeers.fetchedBlocksOf), [0, 12, undefined])
})

it('recognizes that an older peer refuses the newer options of an upload', () => {
  assert.ok(olderPeers.refusesNewerOptions('format parameter is invalid'))
  assert.ok(!olderPeers.refusesNewerOptions('layout parameter is invalid'))
})
