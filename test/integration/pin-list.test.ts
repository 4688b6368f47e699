/** The forms in which people bring lists to `pin import`. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { defaultPinOptions, parseTime } from '@quorate/client'
import * as fc from 'fast-check'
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
      `•\u00a0“${a}”,\n- [x] <ipfs://${b}>`,
      `[1] example.org/ipfs/${a}.\n---\n(2) \u200e${b}.ipfs.example.org`,
      `CID\n${a}\n${b}`,
      `CIDs\n#;Hash;Size\n1;="${a}";2\n;;\n2;${b};3`,
      `[\n{"cid": {"/": "${a}"},},\n{"Hash": "${b}", "Size": 1, "files": []}, // new\n]`,
      `["${a}",\n"${b}"]`,
      JSON.stringify([{ cid: a }, { cid: b }], undefined, 2)
    ]) {
      assert.deepEqual(await pinsIn(text), [{ cid: a }, { cid: b }], text)
    }
  })

  it('may have names as people and programs write them', async () => {
    for (const [text, name] of [
      [`${a} – my site,`, 'my site'],
      [`${a}: “a #1, b”  # note`, 'a #1, b'],
      [`${a},„a, b“`, 'a, b'],
      [`my site: ${a}`, 'my site'],
      [`* [my site](https://example.org/ipfs/${a})`, 'my site'],
      [`added ${a} - a #1,`, '- a #1,'],
      [`"one\n\n# two",${a}`, 'one\n\n# two'],
      [`cid\tname\n${a}\t"big" file`, '"big" file'],
      [`sep=:\nname:cid\na,b;c:${a}`, 'a,b;c'],
      [`Inhalt;Name;Größe\n${a};my site;1`, 'my site'],
      [`CID   NAME     SIZE\n${a}  my site  1 MB`, 'my site'],
      [`{"data": {"files": [{"id": "1", "name": "my site", "cid": "${a}", "keyvalues": {}}]}}`, 'my site']
    ] as const) {
      assert.deepEqual(await pinsIn(text), [{ cid: a, name }], text)
    }
  })

  it('may be the export of a pinning service, without the rows that it marks as unpinned', async () => {
    const row = (cid: string, more: object): string => JSON.stringify({ ipfs_pin_hash: cid, ...more })
    for (const text of [
      `CID,Status\n${a},pinned\n${b},Unpinned`,
      `Pinned;Hash\nTRUE;${a}\nFALSE;${b}`,
      `ipfs_pin_hash,Date Unpinned\n${a},null\n${b},2024-05-06`,
      `cid,deleted_at\n${a},0001-01-01T00:00:00Z\n${b},1714953600`,
      `{"rows": [${row(a, { date_unpinned: null })}, ${row(b, { date_unpinned: '2024-05-06T07:08:09Z' })}]}`,
      `{"cid": "${a}", "deleted": false}\n{"cid": "${b}", "deleted": true}`,
      `{"results": [{"status": "failed", "pin": {"cid": "${a}"}}, {"status": "unpinned", "pin": {"cid": "${b}"}}]}`
    ]) {
      assert.deepEqual(await pinsIn(text), [{ cid: a }], text)
      const counted = (await read(text)).flatMap((entry) => ('note' in entry && entry.counted ? [entry.note] : []))
      assert.deepEqual(counted, ['pins left out, because the list marks them as unpinned'], text)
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

  it('never has half of a name with a line break', async () => {
    const [first, second, third] = await read(`${a} recursive one\ntwo\n${b} direct three\u2028four`)
    assert.deepEqual(first, { pin: { cid: a, mode: 'recursive' }, line: 1 })
    assert.match(JSON.stringify(second), /may continue the name in line 1.*"line":2/)
    assert.deepEqual(third, { pin: { cid: b, name: 'three\u2028four', mode: 'direct' }, line: 3 })
    const options = { type: 'pin', mode: 'recursive', replication_factor_min: -1, replication_factor_max: -1 }
    assert.deepEqual(
      await pinsIn(`${a} | one\n# two\n{three | PIN | Repl. Factor: -1 | Allocations: [everywhere] | Recursive`),
      [{ cid: a, name: 'one\n# two\n{three', ...options }]
    )
  })

  it('may be JSON in any layout, which is read while it arrives even if it is one line', async () => {
    const name = fc.string({ unit: fc.constantFrom(...'a ,:"\\#/{}[]\nü😀'), minLength: 1, maxLength: 8 })
    const forms = [
      (names: string[]) => names.map((name) => ({ name, cid: a })),
      (names: string[]) => ({ results: names.map((name) => ({ pin: { cid: a, name } })), count: names.length }),
      (names: string[]) => [{ rows: names.map((name) => ({ ipfs_pin_hash: a, metadata: { name }, regions: [{}] })) }]
    ]
    await fc.assert(
      fc.property(fc.array(name), fc.constantFrom(...forms), fc.nat(2), async (names, form, indent) => {
        const expected = names.map((name) => ({ cid: a, name }))
        assert.deepEqual(await pinsIn(JSON.stringify(form(names), null, indent)), expected)
      })
    )
    const names = await fc.sample(name, { numRuns: 4000 })
    let sent = 0
    async function* keys(): AsyncGenerator<Uint8Array> {
      const members = names.map((Name) => `"${a}":${JSON.stringify({ Type: 'direct', Name })}`)
      const bytes = Buffer.from(`{"Keys":{${members.join()}}}`)
      for (; sent < bytes.length; sent += 999) yield bytes.subarray(sent, sent + 999)
    }
    let count = 0
    for await (const entry of readPinList(keys())) {
      if (count === 0) assert.ok(sent < 150_000)
      assert.deepEqual(entry, { pin: { cid: a, name: names[count++], mode: 'direct' }, line: 1 })
    }
    assert.equal(count, names.length)
  })

  it('has a note for all that is left out', async () => {
    const page = JSON.stringify({ count: 3, results: [{ pin: { cid: a } }] })
    for (const [text, notes] of [
      [
        `My pins\n\ncid,size\n${a},1`,
        ['these lines above the header are not imported: 1', 'these columns are not imported: size']
      ],
      [`${page}\n${page}`, ['pages of the list are missing: the file has 2 of 3 pins']],
      [page.repeat(3), []]
    ] as const)
      assert.deepEqual(
        (await read(text)).flatMap((entry) => ('note' in entry ? entry.note : [])),
        notes
      )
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

  it('may have an expiry with a space, as a database writes it', async () => {
    const time = '2030-01-31 23:59:59Z'
    for (const text of [
      `cid,expire_at\n${a},${time}`,
      `cid  expire_at\n${a}  ${time}`,
      `{"cid":"${a}","expire_at":"${time}"}`
    ]) {
      const [pin] = (await pinsIn(text)) as { expire_at: string }[]
      assert.equal(parseTime(pin!.expire_at), Date.UTC(2030, 0, 31, 23, 59, 59), text)
    }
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
      (text: string) => Buffer.from(`\ufeff${text}`, 'utf16le'),
      (text: string) => Buffer.from(`\ufeff${text}`, 'utf16le').swap16()
    ]
    const layout = [
      fc.constantFrom(',', ';', '\t'),
      fc.constantFrom('\n', '\r\n', '\r'),
      fc.constantFrom(...encodings)
    ] as const
    await fc.assert(
      fc.property(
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
      { numRuns: 200 }
    )
  })

  it('has an error with the line for what is not clear, and goes on', async () => {
    for (const [text, message] of [
      [`${b}\n/ipfs/${a}/index.html\n${b}`, /is a path and not a CID/],
      [`${b}\n${a},12,report\n${b}`, /3 columns/],
      [`${b}\nsee ${a} and ${b}\n${b}`, /several CIDs/],
      [`${b}\n${b}, ${a.slice(0, -1)}\n${b}`, /looks like a mistyped CID/],
      [`${b}\n${a},"one\n${b}`, /quote is never closed/],
      [`cid,name\n${a},one, two\n${b},`, /3 cells, and the header has 2/]
    ] as const) {
      const [bad, last] = (await read(text)).slice(-2)
      assert.match(bad !== undefined && 'error' in bad && bad.line === 2 ? bad.error : '', message)
      assert.deepEqual(last, { pin: { cid: b }, line: 3 })
    }
    await assert.rejects(read(`cid,name\n${a},"one\n${b},two`), /the quote in line 2 is never closed/)
    assert.match(
      JSON.stringify(await read(`cid,name\n${a},"one\n${b},two"`)),
      /^\[\{"error":"the quote in line 2 ends only here/
    )
    assert.match(JSON.stringify((await read(`{"results": [\n{"cid": "${a}"}`)).at(-1)), /cut off.*"line":2/)
    await assert.rejects(read(Buffer.from(`\ufeff${a}\n\udc00`, 'utf16le')), /line 2: it is not valid UTF-16/)
    await assert.rejects(read('PK\x03\x04\0\0'), /not a text file/)
  })
})
