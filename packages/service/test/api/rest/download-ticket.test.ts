import assert from 'node:assert/strict'
import { it } from 'node:test'
import { contentFormats } from '@quorate/client/api'
import * as fc from 'fast-check'
import { Tickets } from '../../../src/api/rest/download-ticket.ts'
import { section } from './api-server.ts'

const config = { ...section, basicAuthCredentials: { ann: 'a', bob: 'b' } }
const ticketsWith = (secret: string): Tickets => new Tickets({ secret: Buffer.from(secret) }, config)
const tickets = ticketsWith('one')
const expireAtMs = Date.UTC(2099, 0)
const refused = { status: 401 }

const name = fc.string({ unit: 'binary' })
const ticket = fc.record({
  user: fc.constantFrom('ann', 'bob'),
  path: name,
  format: fc.constantFrom(...contentFormats),
  filename: name,
  entries: fc.array(name)
})

it('reads every ticket back, but not with another secret or after its expiry', async () => {
  const property = fc.asyncProperty(ticket, async (given) => {
    const text = tickets.seal(given, expireAtMs)
    assert.match(text, /^[\w.-]+$/)
    assert.deepEqual(await tickets.read(text), { ...given, expireAtMs })
    await assert.rejects(ticketsWith('two').read(text), refused)
    await assert.rejects(tickets.read(tickets.seal(given, 1000)), refused)
  })
  await fc.assert(property, { seed: 1 })
})

it('refuses a ticket with any change', async () => {
  const inserted = fc.oneof(fc.stringMatching(/^[\w.-]{0,2}$/), name)
  const property = fc.asyncProperty(ticket, fc.nat(), fc.nat(3), inserted, async (given, n, cut, added) => {
    const text = tickets.seal(given, expireAtMs)
    const at = n % (text.length + 1)
    const changed = text.slice(0, at) + added + text.slice(at + cut)
    if (changed !== text) await assert.rejects(tickets.read(changed), refused)
  })
  await fc.assert(property, { seed: 1, numRuns: 300 })
})

it('refuses any other text', async () => {
  const encoded = (text: string): string => Buffer.from(text).toString('base64url')
  const text = fc.oneof(
    name,
    fc
      .array(fc.string({ size: 'medium' }), { maxLength: 3 })
      .map((parts) => ['{"v":2}', ...parts].map(encoded).join('.'))
  )
  await fc.assert(
    fc.asyncProperty(text, (one) => assert.rejects(tickets.read(one), refused)),
    { seed: 1, numRuns: 300 }
  )
})
