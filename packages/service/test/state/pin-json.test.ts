import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import type { Pin } from '@quorate/client/api'
import * as fc from 'fast-check'
import { readPins, writePinLine } from '../../src/state/import/pin-json.ts'
import { decodePin, encodePin } from '../../src/state/pins/pin-codec.ts'
import { testPin } from './fixtures.ts'

/** Reads a text in pieces of this size. */
async function read(text: string | Uint8Array, pieceBytes = 1_000): Promise<Pin[]> {
  const bytes = typeof text === 'string' ? Buffer.from(text) : text
  async function* pieces(): AsyncGenerator<Uint8Array> {
    for (let at = 0; at < bytes.length; at += pieceBytes) yield bytes.subarray(at, at + pieceBytes)
  }
  const pins: Pin[] = []
  for await (const some of readPins(pieces(), 'pins.json')) pins.push(...some)
  return pins
}

const pins = [testPin(1, { name: 'a } and a "{', metadata: { é: '\\"}{' } }), testPin(2), testPin(3)]
const lines = pins.map(writePinLine)

describe('a file of pins', () => {
  it('has one pin per line, and can be read in chunks of any size', async () => {
    assert.equal(lines.join('').split('\n').length, pins.length + 1)
    await fc.assert(
      fc.property(fc.integer({ min: 1, max: 900 }), async (pieceBytes) =>
        assert.deepEqual(await read(lines.join(''), pieceBytes), pins)
      ),
      { numRuns: 50 }
    )
  })

  it('may have a time with a space', async () => {
    const [pin] = await read(JSON.stringify({ cid: pins[0]!.cid, expire_at: '2030-01-31 23:59:59Z' }))
    assert.equal(pin?.expireAtMs, Date.UTC(2030, 0, 31, 23, 59, 59))
  })

  it('may have any JSON layout, or an array as in old releases of IPFS Cluster', async () => {
    const objects = lines.map((line) => JSON.parse(line) as unknown)
    for (const text of [
      lines.join('').replaceAll('\n', ''),
      lines.join('\r\n\n'),
      lines.join('').trimEnd(),
      objects.map((object) => JSON.stringify(object, null, 2)).join('\n'),
      JSON.stringify(objects),
      JSON.stringify(objects, null, '\t')
    ]) {
      assert.deepEqual(await read(text, 100), pins)
      assert.deepEqual(await read(Buffer.from(`\ufeff${text}`, 'utf16le'), 100), pins)
    }
    // This is what an export that failed leaves. Its import would unpin everything.
    for (const text of ['', '\n', '[]'])
      await assert.rejects(read(text), /^PinFileError: There are no pins in pins\.json/)
  })

  it('may contain pins from ipfs-cluster-service 1.1', async () => {
    const line =
      '{"replication_factor_min":-1,"replication_factor_max":-1,"name":"","mode":"recursive","shard_size":0,"user_allocations":null,' +
      '"expire_at":"0001-01-01T00:00:00Z","metadata":null,"pin_update":null,"origins":[],' +
      `"cid":"${pins[0]!.cid}","type":"pin","allocations":[],"max_depth":-1,"reference":null,"timestamp":"2023-11-14T23:13:20+01:00"}\n`
    assert.deepEqual(await read(line), [testPin(1)])
  })

  it('is refused with the number of the invalid pin', async () => {
    const bad = writePinLine(testPin(4)).replace(testPin(4).cid, 'nonsense')
    const long = writePinLine(testPin(4, { name: 'x'.repeat(10_000) }))
    for (const [text, message] of [
      [lines.join('') + bad, /^Pin 4 of pins\.json cannot be imported: cannot decode pin\.cid: invalid CID "nonsense"/],
      [lines[0] + long, /^Pin 2 .* name has 10000 characters/],
      [lines.join('').slice(0, -40), /^pins\.json ends in the middle of a pin/],
      ['{}', /^Pin 1 .* cannot decode pin\.cid/],
      ['cid,name\nQm,x', /^pins\.json does not hold pins: "cid,name/],
      [Uint8Array.of(0x7b, 0xff, 0xfe), /^cannot read pins\.json at line 1: it is not valid UTF-8/]
    ] as const) {
      await assert.rejects(read(text), { name: 'PinFileError', message })
    }
  })
})

describe('a pin that lacks fields', () => {
  const { cid } = testPin(1)
  const peers = [
    '12D3KooWCryG7Mon9orvQxcS1rYZjotPgpwoJNHHKcLLfE4Hf5mV',
    '12D3KooWADahPq7bjc7pecLCkUty32uce3eGfqejLqf3FLJXpUjM'
  ]
  /** The pin as a peer stores it. */
  async function stored(fields: object): Promise<Pin> {
    const [pin] = await read(JSON.stringify({ cid, ...fields }))
    return decodePin(encodePin(pin!)).pin
  }

  it('is direct only if it says so, or is the list of the shards of IPFS Cluster', async () => {
    for (const [fields, depth] of [
      [{ type: 'pin', mode: 'recursive' }, -1],
      [{ type: 'pin', mode: 'recursive', max_depth: null }, -1],
      [{}, -1],
      [{ mode: 'direct' }, 0],
      [{ Mode: 'direct', Type: 'pin' }, 0],
      [{ max_depth: 0 }, 0],
      [{ type: 'shard-pin' }, 1],
      [{ type: 'clusterdag-pin' }, 0],
      [{ type: 'clusterdag-pin', mode: 'recursive', max_depth: 0 }, 0]
    ] as const) {
      assert.equal((await stored(fields)).maxDepth, depth, JSON.stringify(fields))
    }
  })

  it('keeps all of its copies', async () => {
    for (const [fields, factors] of [
      [{}, [-1, -1]],
      [{ allocations: peers }, [2, 2]],
      [{ replication_factor_min: -1 }, [-1, -1]],
      [{ replication_factor_max: -1 }, [-1, -1]],
      [{ replication_factor_min: 3 }, [3, 3]],
      [{ replication_factor_min: 1, allocations: peers }, [1, 2]],
      [{ replication_factor_max: 3, allocations: peers }, [2, 3]],
      [{ replication_factor_max: 3 }, [3, 3]]
    ] as const) {
      const pin = await stored(fields)
      assert.deepEqual([pin.replicationFactorMin, pin.replicationFactorMax], factors, JSON.stringify(fields))
    }
  })

  it('stays recursive and keeps the fields that it has, whichever are left out', async () => {
    const whole = JSON.parse(lines[0]!) as Record<string, unknown>
    const optional = Object.keys(whole).filter((key) => key !== 'cid')
    await fc.assert(
      fc.property(fc.subarray(optional), async (keys) => {
        const pin = await stored(Object.fromEntries(keys.map((key) => [key, whole[key]])))
        const written = JSON.parse(writePinLine(pin)) as Record<string, unknown>
        for (const key of [...keys, 'mode', 'max_depth']) assert.deepEqual(written[key], whole[key], key)
      }),
      { numRuns: 200 }
    )
  })
})

describe('a file of pins that cannot be trusted', () => {
  it('is refused with the line and the values that contradict each other', async () => {
    const { cid } = testPin(9)
    for (const [fields, message] of [
      [{ mode: 'recursive', max_depth: 0 }, /mode is "recursive", but max_depth is 0/],
      [{ mode: 'direct', max_depth: -1 }, /mode is "direct", but max_depth is -1/],
      [{ mode: 'drect' }, /"drect" is neither "recursive" nor "direct"/],
      [{ max_depth: -2 }, /max_depth: -2 is less than -1/],
      [{ type: 'shard-pin', max_depth: 0 }, /a shard-pin cannot be direct/],
      [{ replication_factor_min: 3, replication_factor_max: 2 }, /larger than max: 3 > 2/],
      [{ replication_factor_min: -1, replication_factor_max: 2 }, /min is -1, max is 2/],
      [{ type: undefined, reference: cid }, /has a reference, but no type/],
      [{ meta: { a: 'b' } }, /pin\.meta: a pin has no such field/]
    ] as const) {
      const bad = JSON.stringify({ cid, type: 'pin', ...fields })
      const pretty = JSON.stringify(JSON.parse(lines[1]!), undefined, 1)
      for (const end of ['\n', '\r\n', '\r']) {
        const text = `${lines[0]}\n${pretty}\n${bad}\n`.replaceAll('\n', end)
        const line = new RegExp(`\\(line ${3 + pretty.split('\n').length}\\)$`)
        for (const pieceBytes of [1, 7, 10_000]) {
          await assert.rejects(read(text, pieceBytes), ({ message: actual }: Error) => {
            assert.match(actual, message)
            assert.match(actual, line)
            return true
          })
        }
      }
    }
  })

  it('is refused if its array is cut off after a pin', async () => {
    await assert.rejects(read(`[${lines[0]},${lines[1]}`), /ends in the middle of its array/)
  })
})
