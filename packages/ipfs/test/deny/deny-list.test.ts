import assert from 'node:assert/strict'
import { hash } from 'node:crypto'
import { describe, it } from 'node:test'
import * as fc from 'fast-check'
import { base36 } from 'multiformats/bases/base36'
import { base58btc } from 'multiformats/bases/base58'
import { CID } from 'multiformats/cid'
import * as Digest from 'multiformats/hashes/digest'
import { DAG_CBOR, DAG_PB, hashFunctionNamed, hashFunctions, RAW, SHA2_256 } from '../../src/dag/cids.ts'
import { DenyList, type NamedPath } from '../../src/deny/deny-list.ts'
import { readDoubleHash } from '../../src/deny/double-hashes.ts'
import { parseDenylist } from '../../src/deny/parse-denylist.ts'

const RUNS = { numRuns: 200 }

const cidOf = (text: string, codec = DAG_PB): CID =>
  CID.createV1(codec, Digest.create(SHA2_256, hash('sha256', text, 'buffer')))
const [A, B] = [cidOf('a'), cidOf('b')]
const KEY = CID.createV1(0x72, Digest.create(0, Buffer.from(`08011220${'ab'.repeat(32)}`, 'hex')))
const base58 = ({ multihash }: CID): string => base58btc.baseEncode(multihash.bytes)

const legacy = (text: string): string => `//${hash('sha256', text)}`
function modern(text: string, name = 'sha2-256'): string {
  const { code, digest } = hashFunctionNamed(name)!
  return `//${base58btc.baseEncode(Digest.create(code, digest(Buffer.from(text))).bytes)}`
}

const tablesOf = (files: readonly string[]) =>
  Promise.all(files.map(async (text) => (await parseDenylist([text])).table))
const listOf = async (...files: string[]): Promise<DenyList> => DenyList.of([], await tablesOf(files))

function denies(list: DenyList, path: string): boolean {
  const [, namespace, root = '', ...segments] = path.split('/')
  return list.path({ namespace: namespace as NamedPath['namespace'], root, segments }) !== 'allowed'
}

describe('the listed blocks', () => {
  it('are denied or erased in every spelling, also in a copy for another thread', async () => {
    const blocks = [A, B].map((cid, erasedIndex) => ({ cid: `${cid}`, erasedIndex }))
    const list = new DenyList(structuredClone(DenyList.of(blocks, await tablesOf([`/ipfs/${cidOf('c')}`])).data))
    assert.deepEqual(
      [A.toV0(), cidOf('b', RAW), cidOf('c'), cidOf('d')].map((cid) => list.block(cid)),
      ['denied', 'erased', 'denied', 'allowed']
    )
  })

  it('are not allowed by a file', async () => {
    const list = DenyList.of([{ cid: `${A}`, erasedIndex: 0 }], await tablesOf([`!/ipfs/${A}/*\n!/x`]))
    assert.deepEqual([list.block(A), denies(list, `/ipfs/${A}/x`)], ['denied', true])
  })

  it('are all blocks while the list is pending, and none of an empty one', async () => {
    assert.deepEqual([DenyList.pending.isEmpty, DenyList.pending.block(A)], [false, 'denied'])
    assert.equal((await listOf('# nothing\n')).isEmpty, true)
  })
})

describe('a rule', () => {
  const cases: readonly (readonly [rules: string, denied: readonly string[], allowed: readonly string[]])[] = [
    [`/ipfs/${A.toV0()}`, [`/ipfs/${cidOf('a', RAW)}`, `/ipld/${A}/x`], [`/ipfs/${B}`, `/ipns/${A}`]],
    [`/ipfs/${A}/x/`, [`/ipfs/${A}/x`, `/ipfs/${A}//x/`, `/ipfs/${A}/x/y`], [`/ipfs/${A}`, `/ipfs/${A}/xy`]],
    [`/ipfs/${A}/x*\n!/ipfs/${A}/x/y`, [`/ipfs/${A}/x/z`], [`/ipfs/${A}/x/y`]],
    [`/ipfs/${A}/*\n!/ipfs/${A}/d/x`, [`/ipfs/${A}`, `/ipfs/${A}/d`, `/ipfs/${A}/d/xy`], [`/ipfs/${A.toV0()}/d/x`]],
    [`${modern(base58(A))}\n!/ipfs/${A}/x*\n!/y`, [`/ipfs/${A}`, `/ipfs/${A}/y`], [`/ipfs/${A}/x/y`]],
    [`!/ipfs/${A}/x\n/ipfs/${A}/*`, [`/ipfs/${A}/x`], []],
    [`/ipfs/${A}/*\n!/ipfs/${A}/x`, [`/ipfs/${cidOf('a', DAG_CBOR)}/x`], []],
    [`/ipfs/${A}/x/*`, [`/ipfs/${A}/x`, `/ipfs/${A}/xy`, `/ipfs/${A}/x/y`], [`/ipfs/${A}/y`, `/ipfs/${B}/x`]],
    [`/ipfs/${A}/a%20b+%C3%A4%2A`, [`/ipfs/${A}/a b+ä*`], [`/ipfs/${A}/a b+äx`]],
    [`/ipfs/${A}/%E4`, [`/ipfs/${A}/\udce4`], [`/ipfs/${A}/\udce5`]],
    ['/.*', [`/ipfs/${A}/.git`, '/ipns/a.example/.env'], [`/ipfs/${A}/x`, `/ipfs/${A}`]],
    ['/ipns/A.Example.', ['/ipns/a.example', '/ipns/a.EXAMPLE./x'], ['/ipns/b.a.example']],
    ['/ipns/bücher.example', ['/ipns/xn--bcher-kva.example'], []],
    ['/ipns/a.example\n!/ipns/a.example/x', ['/ipns/a.example/y'], ['/ipns/a.example/x']],
    ['/ipns/a.example/x\n!/ipns/a.example', ['/ipns/a.example/x'], ['/ipns/a.example']],
    [`/ipns/${base58(KEY)}`, [`/ipns/${KEY}`, `/ipns/${KEY.toString(base36)}/x`], [`/ipfs/${KEY}`]],
    [legacy(`${A}/`), [`/ipfs/${A.toV0()}`, `/ipfs/${cidOf('a', RAW)}`], [`/ipfs/${B}`]],
    [legacy(`${cidOf('a', DAG_CBOR)}/`).toUpperCase(), [`/ipfs/${cidOf('a', RAW)}`], []],
    [legacy(`${A}/x`), [`/ipfs/${A.toV0()}/x`], [`/ipfs/${A}`, `/ipfs/${A}/xy`]],
    [`${legacy('a.example/')}\n${legacy(`${KEY}/`)}`, ['/ipns/a.example/x', `/ipns/${base58(KEY)}`], []],
    [modern(`${base58(A)}/x`, 'blake3'), [`/ipfs/${A}/x`], [`/ipfs/${A}`]],
    [
      `${modern('/ipns/a.example/x')}\n${modern(base58(KEY))}`,
      ['/ipns/a.example/x', `/ipns/${KEY}`],
      ['/ipns/a.example']
    ],
    [`${modern(base58(A))}\n!/ipfs/${A}\n/ipfs/${B}\n!${legacy(`${B}/`)}`, [], [`/ipfs/${A}`, `/ipfs/${B}`]],
    [`---\nversion: 1\nnote: |\n  /ipfs/${B}\n---\n /ipfs/${A}\ta:b c=d # x y`, [`/ipfs/${A}`], [`/ipfs/${B}`]],
    [`/ipfs/${A}\n---\n/ipfs/${B}`, [`/ipfs/${A}`, `/ipfs/${B}`], []]
  ]
  for (const [rules, denied, allowed] of cases) {
    it(`is obeyed: ${JSON.stringify(rules)}`, async () => {
      assert.deepEqual((await parseDenylist([rules])).problems, [])
      const list = await listOf(rules)
      assert.deepEqual(
        [...denied, ...allowed].filter((path) => denies(list, path)),
        denied
      )
    })
  }

  it('opens a denied folder only on the way to a path that it allows', async () => {
    const list = await listOf(`/ipfs/${A}/*\n!/ipfs/${A}/x\n/ipfs/${B}`)
    const along = (...segments: string[]) => list.along({ namespace: 'ipfs', root: A, segments })
    assert.deepEqual([list.block(A), along('x').block(A), along('x').block(B)], ['denied', 'allowed', 'denied'])
    for (const other of [along(), along(''), along('y')]) assert.equal(other, list)
  })

  it('denies no empty folder or file, in whatever form', async () => {
    const empty = ['\n\x02\b\x01', '\n\x04\b\x02\x18\0'].map((block) => cidOf(block))
    for (const cid of [...empty, cidOf('', RAW)]) {
      const list = await listOf([legacy(`${cid}/`), modern(base58(cid)), `/ipfs/${cid}/*`, `/ipfs/${A}`].join('\n'))
      assert.deepEqual([list.block(cid), denies(list, `/ipfs/${cid}`), list.block(A)], ['allowed', false, 'denied'])
    }
  })

  it('may be a double hash of any known function', async () => {
    for (const { name } of hashFunctions) {
      const list = await listOf(modern(base58(A), name))
      assert.deepEqual([list.block(A), list.block(B)], ['denied', 'allowed'], name)
    }
  })

  it('may be the hexadecimal double hash of any CID', async () => {
    const property = fc.property(
      fc.nat(300),
      fc.uint8Array({ minLength: 5, maxLength: 80, size: 'max' }),
      async (codec, bytes) => {
        const cid = CID.createV1(codec, Digest.create(0, bytes))
        assert.equal((await listOf(legacy(`${cid}/`))).block(cid), 'denied')
      }
    )
    await fc.assert(property, RUNS)
  })

  it('is found among many', async () => {
    const cids = Array.from({ length: 4000 }, (_, at) => cidOf(`${at}`))
    const list = await listOf(cids.map((cid, at) => (at % 2 === 0 ? modern(base58(cid)) : '')).join('\n'))
    assert.ok(cids.every((cid, at) => list.block(cid) === (at % 2 === 0 ? 'denied' : 'allowed')))
  })

  it('decides if it is the last that matches, in any form and file', async () => {
    const path = fc
      .array(fc.constantFrom('a', 'ab', 'b c', '😀'), { minLength: 1, maxLength: 2 })
      .map((names) => names.join('/'))
    const root = fc.constantFrom(A, B)
    const form = fc.constantFrom('exact', 'prefix', 'any', 'any prefix', 'legacy', 'modern')
    const files = fc.array(fc.array(fc.record({ root, path, form, allows: fc.boolean() })), { maxLength: 3 })
    const property = fc.property(files, fc.array(fc.record({ root, path })), async (files, requests) => {
      const texts = files.map((rules) =>
        rules.map(({ root, path, form, allows }) => {
          const start = form.startsWith('any') ? '' : `/ipfs/${root}`
          const clear = `${start}/${encodeURI(path)}${form.endsWith('prefix') ? '*' : ''}`
          const hashed = form === 'legacy' ? legacy(`${root}/${path}`) : modern(`${base58(root)}/${path}`)
          return `${allows ? '!' : ''}${form === 'legacy' || form === 'modern' ? hashed : clear}`
        })
      )
      const list = await listOf(...texts.map((lines) => lines.join('\n')))
      const rules = files.flat()
      for (const asked of requests) {
        const [ofFolder = -1, ofPath = -1] = [asked.path.split('/')[0]!, asked.path].map((part) =>
          rules.findLastIndex(({ root, path, form }) => {
            const isAtRoot = form.startsWith('any') || root === asked.root
            return isAtRoot && (form.endsWith('prefix') ? part.startsWith(path) : part === path)
          })
        )
        const last = rules[rules[ofFolder]?.allows === false ? Math.max(ofFolder, ofPath) : ofPath]
        assert.equal(denies(list, `/ipfs/${asked.root}/${asked.path}`), last?.allows === false)
      }
    })
    await fc.assert(property, RUNS)
  })
})

it('decodes a double hash as the library does', async () => {
  const property = fc.property(fc.constantFrom(...hashFunctions), fc.uint8Array(), ({ code, digest }, bytes) => {
    const multihash = Digest.create(code, digest(bytes))
    const expected = { code, digest: Buffer.from(multihash.digest).toString('latin1') }
    assert.deepEqual(readDoubleHash(base58btc.baseEncode(multihash.bytes)), expected)
    assert.equal(readDoubleHash(base58btc.baseEncode(multihash.bytes.subarray(0, -1))), undefined)
  })
  await fc.assert(property, RUNS)
})

describe('a wrong line', () => {
  const cases: readonly (readonly [string, RegExp])[] = [
    [`${B}`, /is not a rule: write \/ipfs\/CID/],
    [`+/ipfs/${A}`, /is not a rule/],
    ['/ipfs/Qm123', /"Qm123" is not a CID/],
    ['/ipfs', /"" is not a CID/],
    ['/ipns/nothing', /neither an IPNS key nor a domain/],
    ['/ipns/*.example', /neither an IPNS key nor a domain/],
    [legacy('x').slice(0, -1), /is not a double hash/],
    [modern('x').slice(0, -1), /is not a double hash/],
    ['/100%.txt', /write %25/],
    ['/a/../b', /contains \. or \.\./],
    ['/*.exe', /matches only itself/],
    ['/my file.txt', /"file.txt" is not a hint.*%20/],
    ['/ipfs/bafkqaaa', /is empty content/],
    ['/\0i\0p\0f\0s', /mixes encodings/],
    [`/${'x'.repeat(2 ** 21)}`, /longer than 2 MiB/]
  ]
  for (const [line, reason] of cases) {
    it(`is reported with its number, and the others apply: ${JSON.stringify(line.slice(0, 30))}`, async () => {
      const { table, problems } = await parseDenylist([`name: x\n---\n/ipfs/${A}\n\n${line}\n/ipfs/${B}`])
      assert.deepEqual(
        problems.map((problem) => problem.line),
        [5]
      )
      assert.match(problems[0]!.reason, reason)
      assert.deepEqual(
        [A, B].map((cid) => DenyList.of([], [table]).block(cid)),
        ['denied', 'denied']
      )
    })
  }

  it('is only counted after the first twenty', async () => {
    const { problems, problemCount } = await parseDenylist(['x\n'.repeat(1000)])
    assert.deepEqual([problems.length, problemCount], [20, 1000])
  })

  it('stops the file if it names another version', async () => {
    await assert.rejects(parseDenylist(['# x\nversion: 2\n---\n']), /line 2 has the version "2"/)
  })

  it('never hides the next rule, whatever it contains and wherever the pieces end', async () => {
    const words = fc.constantFrom('/ipfs/', '/ipns/', '//', '/', '!', '*', '%', ' ', '\n', '---', '#', ':', '1', `${B}`)
    const noise = fc.array(fc.oneof(words, words, fc.string({ unit: 'binary' })), { maxLength: 30 })
    const property = fc.property(noise, async (pieces) => {
      // Before its first rule, a file may turn out to be a web page.
      const all = ['/x\n', ...pieces, `\n/ipfs/${A}`]
      const [cut, whole] = await Promise.all([parseDenylist(all), parseDenylist([all.join('')])])
      assert.deepEqual([cut.problems, cut.table.count], [whole.problems, whole.table.count])
      assert.equal(DenyList.of([], [cut.table]).block(A), 'denied')
    })
    await fc.assert(property, RUNS)
  })
})
