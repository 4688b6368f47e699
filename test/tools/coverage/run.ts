/** `npm run test:coverage -- COMMAND` runs tests with probes in the sources, and prints how many lines of each package ran. */

import { spawnSync } from 'node:child_process'
import { globSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import { buildWith } from '../../model/bugs/plant.ts'
import { type Probed, withProbes } from './probes.ts'

process.chdir(resolve(import.meta.dirname, '../../..'))
const folder = resolve('node_modules/.cache/coverage')
const [command = '.ci/run', ...words] = process.argv.slice(2)

rmSync(folder, { recursive: true, force: true })
const sources = new Map<string, Probed['lines']>()
let probeCount = 0
// The web page runs in the browser.
for (const file of globSync('packages/*/src/**/*.ts', { exclude: ['packages/dashboard', '**/*.d.ts'] }).sort()) {
  const { text, lines } = withProbes(readFileSync(file, 'utf8'), () => probeCount++)
  mkdirSync(dirname(join(folder, file)), { recursive: true })
  writeFileSync(join(folder, file), text)
  sources.set(file, lines)
}
const hits = new Uint8Array(probeCount)
mkdirSync(join(folder, 'hits'))
writeFileSync(join(folder, 'no-hits'), hits)
writeFileSync(join(folder, 'lines.json'), JSON.stringify(Object.fromEntries(sources)))

process.env.QUORATE_COVERAGE = folder
process.env.QUORATE_TEST_PROGRAMS = buildWith(undefined, 'probed')
const { status, error } = spawnSync(command, words, { stdio: 'inherit' })
if (error !== undefined) throw error
process.exitCode = status ?? 1

for (const file of globSync(join(folder, 'hits/*')))
  for (const [probe, hit] of readFileSync(file).entries()) hits[probe]! |= hit
const all = [...sources].flatMap(([file, lines]) =>
  Object.entries(lines).map(([line, probe]) => ({ place: `${file}:${line}`, hasRun: hits[probe] === 1 }))
)
for (const [name, lines] of Map.groupBy(all, ({ place }) => place.split('/')[1]).set('total', all)) {
  const run = lines.filter(({ hasRun }) => hasRun).length
  console.log(`${name}: ${run} of ${lines.length} lines, ${((100 * run) / lines.length).toFixed(2)} %`)
}
writeFileSync(join(folder, 'missed.txt'), all.map(({ place, hasRun }) => (hasRun ? '' : `${place}\n`)).join(''))
console.log(`The other lines are listed in ${join(folder, 'missed.txt')}`)
