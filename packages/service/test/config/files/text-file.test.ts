import assert from 'node:assert/strict'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { describe, it } from 'node:test'
import fc from 'fast-check'
import { defaultDocument } from '../../../src/config/document.ts'
import { jsonFault, plainJson } from '../../../src/config/files/text-file.ts'
import { loadConfig } from '../../../src/config/load.ts'
import { saveConfig } from '../../../src/data-folder/config-file.ts'
import { parsePeerstore } from '../../../src/data-folder/peerstore-file.ts'
import { temporaryFolder } from '../temporary-folder.ts'

describe('a configuration file', () => {
  it('means the same with comments, trailing commas and any line end', () => {
    const text = fc.string({ unit: fc.constantFrom(...'a /*#,]}"\\') })
    const comment = fc.constantFrom('', ' // a "', ' # }', ' /* ,\n" */')
    const document = fc.dictionary(text, fc.array(text, { maxLength: 3 }))
    fc.assert(
      fc.property(document, comment, fc.constantFrom('\n', '\r\n', '\r'), (value, note, end) => {
        const json = JSON.stringify(value, undefined, 2)
        const written = json.replace(/(?<!,)\n(?= *[}\]])/g, ',\n').replaceAll('\n', `${note}\n`)
        assert.deepEqual(JSON.parse(plainJson(written.replaceAll('\n', end))), JSON.parse(json))
      }),
      { seed: 8 }
    )
  })

  it('has its mistakes in the line in which they were written', () => {
    assert.match(jsonFault(plainJson('/* one\rtwo */ {\r"a": [,]}')), /line 3, column 7/)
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
