/**
 * Keeps the source small enough in each place that a newcomer can find their way. `import-rules.mjs` has the rules for
 * imports.
 */

import assert from 'node:assert/strict'
import { globSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { it } from 'node:test'
import { fileURLToPath } from 'node:url'

const MAX_SHARE = 0.4
const MAX_ENTRIES = 12
/** The line width of the formatter, which does not wrap comments. */
const WIDTH = 120

const packages = fileURLToPath(new URL('../../packages', import.meta.url))
const sources = globSync('*/src/**/*.{ts,tsx}', { cwd: packages }).map((path) => ({
  path,
  lines: readFileSync(join(packages, path), 'utf8').split('\n')
}))
const countLines = (files: typeof sources): number => files.reduce((sum, { lines }) => sum + lines.length, 0)

it('has no package with more than 40 % of the source', () => {
  const byPackage = Map.groupBy(sources, ({ path }) => path.split('/')[0])
  assert.ok(byPackage.has('service'))
  for (const [name, files] of byPackage) {
    const share = countLines(files) / countLines(sources)
    assert.ok(share <= MAX_SHARE, `${name} has ${(100 * share).toFixed(1)} %. Give one of its subjects a package`)
  }
})

it('has at most twelve entries in the source of the service', () => {
  const entries = readdirSync(join(packages, 'service/src'))
  assert.ok(entries.length <= MAX_ENTRIES, `there are ${entries.length}: ${entries.join(', ')}`)
})

it('has every end-to-end test in the folder of a subject', () => {
  const root = join(packages, '../test/e2e')
  assert.notDeepEqual(globSync('*/*.e2e.ts', { cwd: root }), [])
  assert.deepEqual(globSync('*.ts', { cwd: root }), [])
})

it('wraps comments at the width of the code', () => {
  // A link, a row of a table or an instruction for a linter cannot be wrapped.
  const isTooLong = (line: string): boolean =>
    line.length > WIDTH &&
    /^\s*(?:\/\*\*|\*|\/\/)/.test(line) &&
    !/https?:\/\/|\* \| |biome-ignore|oxlint-disable/.test(line)
  assert.ok(isTooLong(`  // ${'word '.repeat(24)}`))
  const found = sources
    .filter(({ path }) => !path.startsWith('raft/src/core/'))
    .flatMap(({ path, lines }) => lines.flatMap((line, at) => (isTooLong(line) ? `${path}:${at + 1}` : [])))
  assert.deepEqual(found, [])
})
