/**
 * Writes two tables into the documentation: the rules into `docs/design/raft.md`, and the bugs with the seeds that find them into `docs/design/testing.md`. Each
 * table is between two marks. `rules.test.ts` checks that the pages are up to date.
 *
 *   npx node --conditions=quorate-source packages/simulator/test/simulation/write-tables.ts
 */

import { readFileSync, writeFileSync } from 'node:fs'
import { DRIVER_BUGS } from '../../src/raft/full/bugs.ts'
import { type Finding, type KnownSeeds, readKnownSeeds } from './known-seeds.ts'
import { RULES } from './rules.ts'

const root = new URL('../../../../', import.meta.url)

const code = (text: string): string => `\`${text}\``

/** Formats `file name name` as the file and its names. */
const place = (text: string): string => text.split(' ').map(code).join(' ')

/** Formats `file "test"` as the file and the test. */
function scenario(text: string): string {
  const [file = '', name] = text.split(' "')
  return name === undefined ? code(file) : `${code(file)} "${name}`
}

const isOfFullSimulator = (bug: string): boolean => (DRIVER_BUGS as readonly string[]).includes(bug)

function rulesTable(): string {
  const rows = RULES.map(({ rule, places, scenarios, bugs, withoutBugs }) => {
    const broken = bugs.length > 0 ? bugs.map(code).join(', ') : `none: ${withoutBugs}`
    return `| ${rule} | ${places.map(place).join(', ')} | ${scenarios.map(scenario).join(', ')} | ${broken} |`
  })
  return ['| Rule | Code | Scenario | Planted bugs |', '| --- | --- | --- | --- |', ...rows].join('\n')
}

const findingCell = (finding: Finding | undefined): string =>
  finding === undefined ? '–' : `${finding.seed}: ${code(finding.judge)}`

function bugsTable(seeds: KnownSeeds): string {
  const rows = RULES.flatMap(({ bugs }) =>
    bugs.map((bug) => {
      const { rule, harm } = seeds[bug] ?? {}
      const full = isOfFullSimulator(bug) ? ' (full)' : ''
      return `| ${code(bug)}${full} | ${findingCell(rule)} | ${findingCell(harm)} |`
    })
  )
  const found = rows.filter((row) => !row.endsWith('| – | – |')).length
  return [
    `${found} of ${rows.length} are found.`,
    '',
    '| Bug | Seed and judge | Seed and judge for harm |',
    '| --- | --- | --- |',
    ...rows
  ].join('\n')
}

export interface GeneratedPart {
  /** The path of the document from the root. */
  readonly path: string
  /** The table as it should be. */
  readonly wanted: string
  /** The table as it is. */
  readonly written: string
}

/** Returns both tables, as they are and as they should be. */
export function generatedParts(): GeneratedPart[] {
  const seeds = readKnownSeeds()
  return [part('docs/design/raft.md', 'rules', rulesTable()), part('docs/design/testing.md', 'bugs', bugsTable(seeds))]
}

function part(path: string, mark: string, table: string): GeneratedPart {
  const text = readFileSync(new URL(path, root), 'utf8')
  const [begin, end] = [`<!-- ${mark}: begin -->`, `<!-- ${mark}: end -->`]
  const from = text.indexOf(begin)
  const to = text.indexOf(end)
  if (from < 0 || to < from) throw new Error(`${path} does not contain the marks ${begin} and ${end}`)
  return { path, wanted: `${begin}\n\n${table}\n\n${end}`, written: text.slice(from, to + end.length) }
}

/** Writes both tables. */
export function writeTables(): void {
  for (const { path, wanted, written } of generatedParts()) {
    const file = new URL(path, root)
    writeFileSync(
      file,
      readFileSync(file, 'utf8').replace(written, () => wanted)
    )
  }
}
