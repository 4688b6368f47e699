import assert from 'node:assert/strict'
import { readFile, writeFile } from 'node:fs/promises'
import { it } from 'node:test'
import { ignoredKeys, type KeyRule, movedKeys, optionKeys, refusedKeys } from '../src/consul/consul-keys.ts'

const page = new URL('../../../docs/move-in/consul.md', import.meta.url)

const ruleRows = (rules: readonly KeyRule[]): string[] =>
  rules.map(({ keys, advice }) => `| ${keys.map((key) => `\`${key}\``).join(', ')} | ${advice}. |`)

/** The rows of each table, by its header. */
const tables = {
  '| Key | Same as |': [
    ...[...optionKeys].map(([key, [option]]) => `| \`${key}\` | \`--${option}\` |`),
    ...[...movedKeys].map(([key, path]) => `| \`${key}\` | \`${path}\` |`)
  ],
  '| Refused | Replacement |': ruleRows(refusedKeys),
  '| Ignored | Reason |': ruleRows(ignoredKeys)
}

it('docs/move-in/consul.md is in step with the tables of keys', async () => {
  const text = await readFile(page, 'utf8')
  const parts = text.split('\n\n')
  for (const [header, rows] of Object.entries(tables)) {
    const at = parts.findIndex((part) => part.startsWith(header))
    assert.ok(at >= 0, header)
    parts[at] = [header, '| --- | --- |', ...rows].join('\n')
  }
  if (process.env.QUORATE_UPDATE_DOCS === '1') await writeFile(page, parts.join('\n\n'))
  else assert.equal(text, parts.join('\n\n'), 'print it again with QUORATE_UPDATE_DOCS=1')
})
