import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { MalformedError } from '@quorate/base'
import * as fc from 'fast-check'
import { decodeMessage, encodeMessage } from '../src/codec.ts'
import { BUCKETS } from '../src/core/table.ts'
import type { Message, MessageBody } from '../src/core/types.ts'
import { readRecord, type Statement, signRecord } from '../src/signed-record.ts'
import { newKey } from './support/node.ts'

const statement: Statement = {
  incarnation: 1_800_000_000_000,
  processId: 0xffff_ffff,
  name: 'node-ü',
  role: 'client',
  datacenter: 'dc1',
  addresses: ['/ip4/127.0.0.1/tcp/9096'],
  tags: { expect: '3', empty: '' },
  departure: 'temporary'
}
const record = await signRecord(statement, await newKey())
const accusation = {
  peerId: record.peerId,
  incarnation: 7,
  accusers: ['a', 'b'],
  closed: true,
  forced: 'pruned' as const
}

const bodies: readonly MessageBody[] = [
  { type: 'ping', sequence: 1 },
  { type: 'ack', sequence: 2 ** 32 - 1 },
  { type: 'news' },
  { type: 'probe-request', target: record.peerId },
  { type: 'probe-result', target: record.peerId, reached: true },
  { type: 'summary', buckets: Array.from({ length: BUCKETS }, (_, i) => i) },
  { type: 'digest', buckets: [0, 63], entries: [{ peerId: record.peerId, incarnation: 2 ** 48 - 1, claim: 2 }] },
  { type: 'want', peerIds: [record.peerId, 'b'] }
]
const messages = bodies.map(
  (body): Message => ({
    body,
    tableHash: 0xdead_beef,
    updates: [
      { type: 'record', record, ageSeconds: 3 },
      { type: 'accusation', accusation, ageSeconds: 0 }
    ]
  })
)

describe('the bytes of messages', () => {
  it('have everything that the message has', () => {
    for (const message of messages)
      assert.deepEqual(
        decodeMessage(encodeMessage(message), () => true),
        message
      )
  })

  it('are refused with an error of this package, whatever they are', async () => {
    const damaged = fc.record({
      bytes: fc.constantFrom(...messages.map(encodeMessage)),
      at: fc.nat(),
      value: fc.nat(255),
      cut: fc.nat(40)
    })
    const tryDecode = (bytes: Uint8Array): void => {
      try {
        decodeMessage(bytes, ({ isGenuine }) => isGenuine())
      } catch (error) {
        if (!(error instanceof MalformedError)) throw error
      }
    }
    await fc.assert(fc.property(fc.uint8Array({ maxLength: 600 }), tryDecode))
    await fc.assert(
      fc.property(damaged, ({ bytes, at, value, cut }) => {
        const copy = Uint8Array.from(bytes)
        copy[at % copy.length] = value
        tryDecode(copy.subarray(0, copy.length - cut))
      }),
      { numRuns: 500 }
    )
  })
})

describe('a signed record', () => {
  it('is not genuine once any byte was changed', () => {
    assert.ok(readRecord(record.signed).isGenuine())
    for (let at = 0; at < record.signed.length; at++) {
      const forged = Uint8Array.from(record.signed)
      forged[at]! ^= 1
      let accepted = false
      try {
        const received = readRecord(forged)
        // A changed key gives another peer ID, which has not signed this either.
        accepted = received.isGenuine()
      } catch (error) {
        assert.ok(error instanceof MalformedError, `byte ${at}: ${error}`)
      }
      assert.equal(accepted, false, `byte ${at}`)
    }
  })

  it('is not made from values that are too long or have control characters', async () => {
    const key = await newKey()
    const sign = (changes: Partial<Statement>) => signRecord({ ...statement, ...changes }, key)
    await assert.rejects(sign({ name: '' }), { name: 'GossipInputError', message: /the name is empty/ })
    await assert.rejects(sign({ name: 'x'.repeat(129) }), /more than 128 bytes/)
    await assert.rejects(
      sign({ tags: { a: 'x'.repeat(1024) } }),
      /the tags have 1025 bytes, and at most 1024 are allowed/
    )
    await assert.rejects(sign({ tags: { a: '\u001b[2J' } }), /a text has a control character: "\\u001b\[2J"/)
    await assert.rejects(sign({ addresses: Array(17).fill('/ip4/1.2.3.4') }), /there are 17 addresses/)
  })
})
