/** What the codec returns, and what it refuses. `hostile-bytes.test.ts` checks that no bytes make any decoder throw. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import * as fc from 'fast-check'
import type { Message } from '../../src/core/messages.ts'
import { checksum } from '../../src/storage/checksum.ts'
import { decodeBase, decodeMessage, encodeBase, encodeMessage } from '../../src/transport/codec.ts'
import { decodeHello, encodeHello } from '../../src/transport/hello.ts'
import {
  decodeChunkRequest,
  decodeManifest,
  encodeChunkRequest,
  encodeManifest
} from '../../src/transport/manifest-codec.ts'
import { decodeReport, encodeReport } from '../../src/transport/repair-codec.ts'
import { append, base, id, message, u32 } from './arbitraries.ts'

/** A Buffer and a plain array with the same bytes would otherwise count as different. */
const plain = (value: unknown): unknown =>
  JSON.parse(
    JSON.stringify(value, (_key, part) => (part instanceof Uint8Array ? Buffer.from(part).toString('hex') : part))
  )

describe('the message codec', () => {
  it('decodes every message that it encodes', async () => {
    await fc.assert(
      fc.property(message, (original) => {
        const decoded = decodeMessage(Buffer.concat(encodeMessage(original)), checksum)
        // `toJSON` of Buffer runs before the replacer.
        const strip = (m: Message) =>
          m.type === 'append-entries-request'
            ? { ...m, entries: m.entries.map((e) => ({ ...e, record: [...e.record] })) }
            : m
        assert.ok(typeof decoded !== 'string', String(decoded))
        assert.deepEqual(plain(strip(decoded)), plain(strip(original)))
      })
    )
  })

  it('accepts any bytes without throwing', async () => {
    await fc.assert(
      fc.property(fc.nat(12), fc.uint8Array({ maxLength: 200 }), (kind, rest) => {
        decodeMessage(Buffer.concat([Uint8Array.of(kind), rest]), checksum)
      }),
      { numRuns: 2000 }
    )
  })

  it('refuses every message that is too short or too long', async () => {
    await fc.assert(
      fc.property(message, fc.nat(), (original, cut) => {
        const bytes = Buffer.concat(encodeMessage(original))
        const short = decodeMessage(bytes.subarray(0, cut % bytes.length), checksum)
        // An append that is cut between two entries is a valid append with fewer entries. All others are invalid.
        if (original.type !== 'append-entries-request') assert.equal(typeof short, 'string')
        assert.equal(typeof decodeMessage(Buffer.concat([bytes, Uint8Array.of(1)]), checksum), 'string')
      })
    )
  })

  it('refuses an append if one bit of an entry was flipped', async () => {
    await fc.assert(
      fc.property(append, fc.nat(), fc.nat(7), (original, at, bit) => {
        const bytes = Buffer.concat(encodeMessage(original))
        const start = 35
        if (bytes.length === start) return
        const place = start + (at % (bytes.length - start))
        bytes[place]! ^= 1 << bit
        assert.equal(typeof decodeMessage(bytes, checksum), 'string')
      })
    )
  })

  it('decodes manifests, requests and hellos', async () => {
    const chunk = fc.record({ bytes: fc.nat(1024 * 1024), crc32: u32 }, { noNullPrototype: true })
    await fc.assert(
      fc.property(base, fc.array(chunk, { maxLength: 20 }), id, u32, (at, chunks, name, number) => {
        const totalBytes = chunks.reduce((sum, { bytes }) => sum + bytes, 0)
        const manifest = { version: 1 as const, id: name, base: at, chunks, totalBytes }
        assert.deepEqual(decodeManifest(encodeManifest(manifest)), manifest)
        const request = { snapshotId: name, chunk: number }
        assert.deepEqual(decodeChunkRequest(encodeChunkRequest(request)), request)
        const nodeStart = {
          boot: number,
          bootId: '0123456789abcdef',
          term: at.term,
          lastIndex: Math.min(at.index, 2 ** 48 - 2)
        }
        const hello = { clusterId: name, memberId: `${name}x`, incarnation: '', featureLevel: number & 0xff, nodeStart }
        assert.deepEqual(decodeHello(encodeHello(hello)), hello)
        assert.deepEqual(decodeHello(encodeHello({ ...hello, nodeStart: undefined })), {
          ...hello,
          nodeStart: undefined
        })
        const damaged = { ...hello, nodeStart: { ...nodeStart, lastIndex: undefined } }
        assert.deepEqual(decodeHello(encodeHello(damaged)), damaged)
      })
    )
  })

  it('refuses a manifest that contains a path, or a chunk beyond the limit', () => {
    const sound = {
      version: 1 as const,
      id: 'ab',
      base: { index: 1, term: 1, chain: 0, config: { voters: ['a'], outgoing: [], learners: [] } },
      chunks: [{ bytes: 10, crc32: 0 }],
      totalBytes: 10
    }
    assert.notEqual(decodeManifest(encodeManifest(sound)), undefined)
    assert.equal(decodeManifest(encodeManifest({ ...sound, id: '../b' })), undefined)
    assert.equal(
      decodeManifest(encodeManifest({ ...sound, chunks: [{ bytes: 1024 * 1024 + 1, crc32: 0 }] })),
      undefined
    )
  })

  it('refuses a term that leaves no room for further elections', async () => {
    await fc.assert(
      fc.property(message, fc.integer({ min: 2 ** 47, max: 2 ** 48 - 1 }), (original, large) => {
        const bytes = Buffer.concat(encodeMessage({ ...original, term: large }))
        assert.match(String(decodeMessage(bytes, checksum)), /beyond any/)
        const at = { index: 1, chain: 0, config: { voters: ['a'], outgoing: [], learners: [] } }
        assert.equal(decodeBase(encodeBase({ ...at, term: large })), undefined)
        assert.notEqual(decodeBase(encodeBase({ ...at, term: 2 ** 47 - 1 })), undefined)
        assert.throws(
          () => decodeReport(encodeReport({ term: large, leads: true, base: undefined, last: undefined })),
          {
            name: 'SnapshotTransferError'
          }
        )
      })
    )
  })

  it('never throws for a message with a few changes, and returns nothing larger than it', async () => {
    await fc.assert(
      fc.property(message, fc.array(fc.tuple(fc.nat(), fc.nat(255)), { minLength: 1, maxLength: 4 }), (m, changes) => {
        const bytes = Buffer.concat(encodeMessage(m))
        for (const [at, value] of changes) bytes[at % bytes.length] = value
        const decoded = decodeMessage(bytes, checksum)
        if (typeof decoded !== 'string' && decoded.type === 'append-entries-request') {
          const taken = decoded.entries.reduce((sum, { record }) => sum + record.length, 0)
          assert.ok(taken <= bytes.length)
        }
      }),
      { numRuns: 2000 }
    )
  })
})
