/** The forms in which people bring lists to `pin import`. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { defaultPinOptions } from '@quorate/client'
import fc from 'fast-check'
import { layoutPin } from '../../packages/ctl/src/layout.ts'
import { type ListEntry, readPinList } from '../../packages/ctl/src/pin-list/read-pin-list.ts'

const a = 'QmYwAPJzv5CZsnA625s3Xf2nemtYgPpHdWEz79ojWnPbdG'
const b = 'bafkreigh2akiscaildcqabsyg3dfr6chu3fgpregiymsck7e7aqa4s52zy'

async function read(text: string | Uint8Array, pieceBytes = 1_000): Promise<ListEntry[]> {
  const bytes = typeof text === 'string' ? Buffer.from(text) : text
  async function* pieces(): AsyncGenerator<Uint8Array> {
    for (let at = 0; at < bytes.length; at += pieceBytes) yield bytes.subarray(at, at + pieceBytes)
  }
  const entries: ListEntry[] = []
  for await (const entry of readPinList(pieces())) entries.push(entry)
  return entries
}

/** The pins, and the entries that are errors. */
const pinsIn = async (...source: Parameters<typeof read>): Promise<unknown[]> =>
  (await read(...source)).filter((entry) => !('note' in entry)).map((entry) => ('pin' in entry ? entry.pin : entry))

describe('a list of pins', () => {
  it('may have CIDs as people type them', async () => {
    for (const text of [
      `# videos\n${a}\n\n  ${b}  # from May`,
      `/ipfs/${a}/\nipfs://${b}`,
      `https://example.org/ipfs/${a}?download=true\nhttps://${b}.ipfs.example.org/`,
      `- ${a}\n2. "${b}",`,
      `${a}, ${b}`,
      `CID\n${a}\n${b}`,
      `["${a}",\n"${b}"]`,
      JSON.stringify([{ cid: a }, { cid: b }], undefined, 2)
    ]) {
      assert.deepEqual(await pinsIn(text), [{ cid: a }, { cid: b }], text)
    }
  })

  it('may be the output of `ipfs pin ls`, without its indirect pins', async () => {
    const pins = [
      { Cid: a, Type: 'recursive', Name: 'draft #2, final' },
      { Cid: 'bafkqaaa', Type: 'indirect', Name: '' },
      { Cid: b, Type: 'direct', Name: '' }
    ]
    for (const text of [
      pins.map(({ Cid, Type, Name }) => `${Cid} ${Type} ${Name}`).join('\n'),
      pins.map((pin) => JSON.stringify(pin)).join('\n'),
      JSON.stringify({ Keys: Object.fromEntries(pins.map(({ Cid, ...pin }) => [Cid, pin])) })
    ]) {
      assert.deepEqual(await pinsIn(text), [
        { cid: a, name: 'draft #2, final', mode: 'recursive' },
        { cid: b, mode: 'direct' }
      ])
    }
  })

  it('may be the text of `pin ls`', async () => {
    const options = {
      name: 'a | b',
      replicationFactorMin: 2,
      replicationFactorMax: 3,
      expireAtMs: 4e12,
      protected: true
    }
    const rest = { cid: a, type: 'pin', allocations: [], maxDepth: 0, reference: undefined, timestampMs: 1 } as const
    assert.deepEqual(await pinsIn(layoutPin({ ...defaultPinOptions, ...options, ...rest, mode: 'direct' })), [
      {
        cid: a,
        name: 'a | b',
        type: 'pin',
        mode: 'direct',
        replication_factor_min: 2,
        replication_factor_max: 3,
        expire_at: '2096-10-02T07:06:40Z',
        protected: true
      }
    ])
  })

  it('may be an answer of a pinning service', async () => {
    const pin = { cid: a, name: 'site', meta: { app: 'blog' } }
    assert.deepEqual(await pinsIn(JSON.stringify({ count: 1, results: [{ status: 'pinned', pin }] })), [
      { cid: a, name: 'site', metadata: { app: 'blog' } }
    ])
  })

  it('may be CSV with any names, delimiter, line end and encoding, in chunks of any size', async () => {
    const name = fc.string({ unit: fc.constantFrom(...'ab ü,;"#|\t\n'), maxLength: 8 }).map((text) => `#${text}.`)
    const encodings = [
      (text: string) => Buffer.from(text),
      (text: string) => Buffer.from(`\ufeff${text}`),
      (text: string) => Buffer.from(text, 'latin1'),
      (text: string) => Buffer.from(text, 'utf16le'),
      (text: string) => Buffer.from(`\ufeff${text}`, 'utf16le').swap16()
    ]
    const layout = [
      fc.constantFrom(',', ';', '\t'),
      fc.constantFrom('\n', '\r\n', '\r'),
      fc.constantFrom(...encodings)
    ] as const
    await fc.assert(
      fc.asyncProperty(
        fc.array(name),
        ...layout,
        fc.integer({ min: 1, max: 200 }),
        async (names, comma, end, encode, size) => {
          const rows = names.map((text) => [`"${text.replaceAll('"', '""')}"`, '12', a])
          const text = [['My pins'], ['Name', 'Size', 'IPFS hash'], ['', '', ''], ...rows]
            .map((row) => row.join(comma))
            .join('\n')
          const expected = names.map((some) => ({ cid: a, name: some }))
          assert.deepEqual(await pinsIn(encode(text.replaceAll('\n', end)), size), expected)
        }
      ),
      { seed: 7, numRuns: 200 }
    )
  })

  it('has an error with the line for what is not clear, and goes on', async () => {
    for (const [text, message] of [
      [`${b}\n/ipfs/${a}/index.html\n${b}`, /is a path and not a CID/],
      [`${b}\n${a},12,report\n${b}`, /3 columns/],
      [`${b}\nsee ${a} and ${b}\n${b}`, /several CIDs/],
      [`cid,name\n${a},one, two\n${b},`, /3 cells, and the header has 2/]
    ] as const) {
      const [bad, last] = (await read(text)).slice(-2)
      assert.match(bad !== undefined && 'error' in bad && bad.line === 2 ? bad.error : '', message)
      assert.deepEqual(last, { pin: { cid: b }, line: 3 })
    }
    await assert.rejects(read(`cid,name\n${a},"one\n${b},two`), /the quote in line 2 is never closed/)
    await assert.rejects(read('PK\x03\x04\0\0'), /not a text file/)
  })
})
