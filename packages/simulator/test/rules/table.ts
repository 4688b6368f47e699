/**
 * Writes the table of rules into `docs/design/raft.md`, between two marks. `rules.test.ts` checks that the page is up to date.
 *
 *   npx node --conditions=quorate-source packages/simulator/test/simulation/write-tables.ts
 */

import { readFileSync, writeFileSync } from 'node:fs'
import { RULES } from './rules.ts'

const page = new URL('../../../../docs/design/raft.md', import.meta.url)
const MARKED = /(?<=<!-- rules: begin -->\n\n).*(?=\n\n<!-- rules: end -->)/s

const code = (text: string): string => `\`${text}\``

/** Formats `file name name` as the file and its names. */
const place = (text: string): string => text.split(' ').map(code).join(' ')

/** Formats `file "test"` as the file and the test. */
function scenario(text: string): string {
  const [file = '', name] = text.split(' "')
  return name === undefined ? code(file) : `${code(file)} "${name}`
}

export function rulesTable(): string {
  const rows = RULES.map(({ rule, places, scenarios, bugs, withoutBugs }) => {
    const broken = bugs.length > 0 ? bugs.map(code).join(', ') : `none: ${withoutBugs}`
    return `| ${rule} | ${places.map(place).join(', ')} | ${scenarios.map(scenario).join(', ')} | ${broken} |`
  })
  return ['| Rule | Code | Scenario | Planted bugs |', '| --- | --- | --- | --- |', ...rows].join('\n')
}

export const writtenTable = (): string | undefined => MARKED.exec(readFileSync(page, 'utf8'))?.[0]

export const writeTable = (): void => writeFileSync(page, readFileSync(page, 'utf8').replace(MARKED, rulesTable))
