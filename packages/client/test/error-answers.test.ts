import assert from 'node:assert/strict'
import { it } from 'node:test'
import { type ApiError, BadRequestError, QuorateClient, refusesExtendedOptions, type Transport } from '../src/index.ts'

/** The error with which a list ends, if the peer answers with these fields as headers and as trailers. */
function failureOf(status: number, message: string, fields: Record<string, string | undefined>): Promise<ApiError> {
  const all: Record<string, string | undefined> = {
    'X-Quorate-Error': 'not-ready',
    'X-Stream-Error': message,
    ...fields
  }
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

it('takes the reason of an error from its header or trailer, and never from its message', async () => {
  for (const status of [503, 200]) {
    assert.equal((await failureOf(status, 'other words', { 'X-Quorate-Reason': 'starting' })).reason, 'starting')
    assert.equal((await failureOf(status, 'this peer is not ready yet', {})).reason, undefined)
  }
})

it('names a route that the peer does not know, and keeps the code and the status', async () => {
  const advice = 'It may be IPFS Cluster, or an older Quorate that must be upgraded'
  // IPFS Cluster sends no code.
  for (const [status, code, said] of [
    [404, 'route-not-found', 'not found'],
    [405, 'method-not-allowed', 'method not allowed']
  ] as const)
    for (const sent of [code, undefined]) {
      const error = await failureOf(status, said, { 'X-Quorate-Error': sent })
      assert.deepEqual(
        [error.status, error.code, error.message],
        [status, code, `the peer has no route GET /peers (${said}). ${advice}`]
      )
    }
  const other = 'pin is not part of the pinset'
  assert.equal((await failureOf(404, other, { 'X-Quorate-Error': undefined })).message, other)
})

it('recognizes that IPFS Cluster refuses the extended options of an upload', () => {
  assert.ok(refusesExtendedOptions(new BadRequestError('format parameter is invalid')))
  assert.ok(!refusesExtendedOptions(new BadRequestError('layout parameter is invalid')))
})
