import assert from 'node:assert/strict'
import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { describe, it } from 'node:test'
import * as fc from 'fast-check'
import { findRule } from '../../../gateway/src/redirects-file.ts'
import { saveConfig } from '../../../service/src/node/data-folder/config-file.ts'
import { createIdentity, loadIdentity, saveIdentity } from '../../../service/src/node/data-folder/identity.ts'
import { PeerstoreFile, parsePeerstore } from '../../../service/src/node/data-folder/peerstore-file.ts'
import { Questions } from '../../../service/src/node/terminal/io.ts'
import { defaultDocument } from '../../src/document.ts'
import { jsonFault, plainJson } from '../../src/files/text-file.ts'
import { loadConfig } from '../../src/load.ts'
import { temporaryFolder } from '../temporary-folder.ts'

describe('a configuration file', () => {
  it('means the same with comments, trailing commas and any line end', async () => {
    const text = fc.string({ unit: fc.constantFrom(...'a /*#,]}"\\') })
    const comment = fc.constantFrom('', ' // a "', ' # }', ' /* ,\n" */')
    const document = fc.dictionary(text, fc.array(text, { maxLength: 3 }))
    await fc.assert(
      fc.property(document, comment, fc.constantFrom('\n', '\r\n', '\r'), (value, note, end) => {
        const json = JSON.stringify(value, undefined, 2)
        const written = json.replace(/(?<!,)\n(?= *[}\]])/g, ',\n').replaceAll('\n', `${note}\n`)
        assert.deepEqual(JSON.parse(plainJson(written.replaceAll('\n', end))), JSON.parse(json))
      })
    )
  })

  it('has its mistakes in the line in which they were written', () => {
    assert.match(jsonFault(plainJson('/* one\rtwo */ {\r"a": [,]}')), /line 3, column 7/)
    for (const [text, fault] of [
      ['{"a": 1\r\n"b": 2}', /line 2, column 1: a comma is missing/],
      ['{\n“a”: 1}', /line 2, column 1: this is a typographic quote/],
      ['{"a": "C:\\data"}', /line 1, column 7: the text has an invalid escape/],
      ['{}\n/* open /* open', /line 2, column 1: the comment is not closed/],
      ['{}\n#\0 \0\n\0', /line 3, column 1: the file is damaged, or mixes encodings/],
      ['['.repeat(100_000), /more than 500 objects and lists/]
    ] as const)
      assert.match(jsonFault(plainJson(text)), fault)
  })

  it('may have the spaces of a web page between its values', () => {
    assert.deepEqual(JSON.parse(plainJson('{\u00a0"a":\u200b"\u00a0",\u2003}')), { a: '\u00a0' })
  })

  it('keeps its comments and line ends when it is saved', async (t) => {
    const file = join(await temporaryFolder(t), 'service.json')
    await writeFile(file, '\ufeff// Büro\r\n{"source": "a",}', 'utf16le')
    await saveConfig(join(file, '..'), { source: 'b' })
    assert.equal(await readFile(file, 'utf8'), '// Büro\r\n{"source": "b",}')
  })

  it('may have the retired keys of earlier releases', async (t) => {
    const folder = await temporaryFolder(t)
    await saveConfig(folder, {
      ...defaultDocument({ kind: 'embedded' }),
      consensus: { raft: { lease: '200ms' } },
      ipfs_connector: { embedded: { informer_trigger_interval: '5s' } }
    })
    assert.doesNotMatch((await loadConfig(folder, {})).warnings.join(), /lease|informer/)
  })

  it('may be in Windows-1252, with a warning', async (t) => {
    const folder = await temporaryFolder(t)
    await saveConfig(folder, defaultDocument({ kind: 'embedded' }))
    const file = join(folder, 'name.json')
    await writeFile(file, '// the name\n{"cluster": {"peername": "K\xfcche \x80",},}', 'latin1')
    const { cluster, warnings } = await loadConfig(folder, {}, { files: [file] })
    assert.equal(cluster.peername, 'Küche €')
    assert.match(warnings[0]!, /name\.json is not UTF-8 or UTF-16, and was read as Windows-1252/)
  })
})

it('a peerstore may have any line end, and comments after its addresses', () => {
  const addresses = ['/dnsaddr/one.example.org', '/dnsaddr/two.example.org']
  for (const end of ['\n', '\r\n', '\r']) {
    const text = ['# attic', addresses[0], '// garage', `${addresses[1]} # new`].join(end)
    assert.deepEqual(parsePeerstore(text), { addresses, problems: [] })
  }
})

it('a peerstore keeps its line ends, and reports a line that was appended in another encoding', async (t) => {
  const file = new PeerstoreFile(join(await temporaryFolder(t), 'peerstore'))
  await writeFile(file.path, '# attic\r\n')
  await file.add(['/dnsaddr/one.example.org'])
  assert.equal(await readFile(file.path, 'utf8'), '# attic\r\n/dnsaddr/one.example.org\r\n')
  await writeFile(file.path, '/dnsaddr/two.example.org', { encoding: 'utf16le', flag: 'a' })
  assert.deepEqual((await file.read()).problems, [
    { line: 3, text: '/dnsaddr/two.example.org', reason: 'the file mixes encodings. Save it as UTF-8' }
  ])
  await writeFile(file.path, '\ufeff# attic\r\n', 'utf16le')
  await writeFile(file.path, '/dnsaddr/two.example.org', { flag: 'a' })
  assert.match((await file.read()).problems[0]?.reason ?? '', /mixes encodings/)
})

it('an identity may have comments', async (t) => {
  const [folder, identity] = [await temporaryFolder(t), await createIdentity()]
  await saveIdentity(folder, identity)
  const file = join(folder, 'identity.json')
  await writeFile(file, `\ufeff# attic\r${(await readFile(file, 'utf8')).replace('\n}', ',}')}`, 'utf16le')
  assert.ok((await loadIdentity(folder, {})).peerId.equals(identity.peerId))
})

it('answers may come from a file in UTF-16', async () => {
  const stdin = Readable.from([Buffer.from('\ufeffy\r\nsecret', 'utf16le')])
  using questions = new Questions({ env: {}, stdin, out: () => {}, err: () => {} })
  assert.deepEqual(
    [await questions.confirm(''), await questions.ask(''), await questions.ask('')],
    [true, 'secret', undefined]
  )
})

it('the rules of a site may end with CR', () => {
  assert.deepEqual(findRule('# moved\r/old /new 302\r', ['old']), { status: 302, to: '/new', values: new Map() })
})
