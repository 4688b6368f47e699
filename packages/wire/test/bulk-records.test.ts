/** Tests the records with a stand-in for Noise that only appends a tag. `bulk-noise.test.ts` tests them with the real one. */

import assert from 'node:assert/strict'
import { createDecipheriv, randomBytes } from 'node:crypto'
import { describe, it } from 'node:test'
import fc from 'fast-check'
import { Uint8ArrayList } from 'uint8arraylist'
import {
  MAX_RECORD_TEXT_BYTES,
  type NoiseCiphers,
  RECORDS_PER_KEY,
  RecordReader,
  RecordWriter
} from '../src/bulk-records.ts'

function connect() {
  const keys: Uint8Array[] = []
  const noise: NoiseCiphers = {
    encrypt(key) {
      keys.push(key.subarray())
      return new Uint8ArrayList(key, Buffer.alloc(16))
    },
    decrypt: (sealed) => sealed.subarray(0, sealed.byteLength - 16)
  }
  const writer = new RecordWriter(noise)
  const reader = new RecordReader(noise)
  return {
    keys,
    seal: (text: string | Uint8Array) => writer.seal(typeof text === 'string' ? Buffer.from(text) : text),
    open: (bytes: Uint8Array) => Buffer.concat([...reader.open(bytes)])
  }
}

function frame(announced: number, bytes = announced): Buffer {
  const made = Buffer.alloc(4 + bytes)
  made.writeUInt32LE(announced)
  return made
}

describe('bulk records', () => {
  it('carry texts of any size, however the network divides them', () => {
    const size = fc.oneof(
      fc.integer({ min: 1, max: 200_000 }),
      fc.constantFrom(MAX_RECORD_TEXT_BYTES, MAX_RECORD_TEXT_BYTES + 1, 2_500_000)
    )
    const cuts = fc.array(fc.integer({ min: 1, max: 100_000 }))
    const property = fc.property(fc.array(size, { maxLength: 4 }), cuts, (sizes, first) => {
      const { seal, open } = connect()
      const texts = sizes.map((bytes) => randomBytes(bytes))
      let rest = Buffer.concat(texts.map(seal))
      const received: Buffer[] = []
      while (rest.length > 0) {
        const bytes = first[received.length] ?? 65_536
        // A copy, because each chunk of a socket has a buffer of its own, which the reader frees.
        received.push(open(new Uint8Array(rest.subarray(0, bytes))))
        rest = rest.subarray(bytes)
      }
      assert.ok(Buffer.concat(received).equals(Buffer.concat(texts)))
    })
    fc.assert(property, { numRuns: 50 })
  })

  it('are AES-256-GCM, with their number as the nonce', () => {
    const { seal, keys } = connect()
    seal('first')
    const second = seal('second')
    const decipher = createDecipheriv('aes-256-gcm', keys[0]!, Buffer.from('000000000000000000000001', 'hex'))
    decipher.setAuthTag(second.subarray(-16))
    assert.equal(`${decipher.update(second.subarray(4, -16))}${decipher.final()}`, 'second')
  })

  it('get a new key when one is used up', () => {
    const { seal, open, keys } = connect()
    for (let count = 0; count <= RECORDS_PER_KEY; count++) assert.equal(String(open(seal(`${count}`))), `${count}`)
    assert.equal(keys.length, 2)
    assert.notDeepEqual(keys[0], keys[1])
  })

  it('are refused if a byte was changed', () => {
    for (let at = 4; at < 4 + 'text'.length + 16; at++) {
      const { seal, open } = connect()
      open(seal('first'))
      const record = seal('text')
      record[at]! ^= 1
      assert.throws(() => open(record), /authenticate/)
    }
  })

  it('are refused if one is repeated or left out', () => {
    for (const next of [1, 3]) {
      const { seal, open } = connect()
      const records = ['a', 'b', 'c', 'd'].map(seal)
      assert.equal(String(open(Buffer.concat(records.slice(0, 2)))), 'ab')
      assert.throws(() => open(records[next]!), /authenticate/)
    }
  })

  it('are refused if a length is impossible', () => {
    assert.throws(() => connect().open(frame(MAX_RECORD_TEXT_BYTES + 17, 0)), /was announced/)
    assert.throws(() => connect().open(frame(16)), /only 16 bytes/)
    assert.throws(() => connect().open(frame(32)), /key has 16 bytes/)
  })
})
