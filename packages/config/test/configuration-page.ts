/** Generates the tables of `docs/reference/configuration.md` from the schema. A test checks that the page is current, and can update it. */

import { variablesOf } from '../src/environment.ts'
import { type Field, fallbackOf, jsonKey, type Shape } from '../src/field.ts'
import { type SectionSpec, sections } from '../src/schema.ts'

interface Row {
  readonly key: string
  readonly field: Field<unknown>
}

function rowsOf(shape: Shape, prefix = ''): readonly Row[] {
  return Object.entries(shape).flatMap(([name, entry]) => {
    const key = `${prefix}${jsonKey(name, entry)}`
    return entry.kind === 'group' ? rowsOf(entry.members, `${key}.`) : [{ key, field: entry }]
  })
}

export function configurationTables(): string {
  return Object.values<SectionSpec>(sections).map(sectionText).join('\n')
}

function sectionText(section: SectionSpec): string {
  const rows = rowsOf(section.shape)
  const variables = new Map(variablesOf(section).map(({ keys, name }) => [keys.join('.'), name]))
  const lines = [`### ${section.path.join('.')}`, '', section.meaning, '']
  if (section.status === 'accepted') {
    const keys = rows.map(({ key }) => `\`${key}\``).join(', ')
    lines.push(`Read and checked, and without effect in this version. Keys: ${keys}.`, '')
    return lines.join('\n')
  }
  lines.push('| Key | Default | Variable | Meaning |', '| --- | --- | --- | --- |')
  const shared = rows.filter((row) => isAsInRestApi(section, row))
  for (const row of rows) {
    const { key, field } = row
    if (field.options.inert === true || shared.includes(row)) continue
    const variable = variables.get(key)
    const cells = [
      `\`${key}\``,
      fallbackText(field),
      variable === undefined ? 'none' : `\`${variable}\``,
      meaning(field)
    ]
    lines.push(`| ${cells.map((cell) => cell.replaceAll('|', '\\|')).join(' | ')} |`)
  }
  lines.push('')
  if (shared.length > 0) {
    const keys = shared.map(({ key }) => `\`${key}\``).join(', ')
    lines.push(`As in [api.restapi](#apirestapi), with the name of this section in the variables: ${keys}.`, '')
  }
  const inert = rows.filter(({ field }) => field.options.inert === true).map(({ key }) => `\`${key}\``)
  if (inert.length > 0) lines.push(`Accepted and without effect: ${inert.join(', ')}.`, '')
  return lines.join('\n')
}

const fallbackText = (field: Field<unknown>): string =>
  field.options.fallbackText ?? `\`${JSON.stringify(fallbackOf(field))}\``

const meaning = (field: Field<unknown>): string => `${field.meaning}${limits(field)}`

/** Whether another HTTP API has a key with the same default and meaning as the REST API. The page explains it only once. */
function isAsInRestApi(section: SectionSpec, { key, field }: Row): boolean {
  if (section.path[0] !== 'api' || section === sections.restapi || field.options.inert === true) return false
  const same = rowsOf(sections.restapi.shape).find((row) => row.key === key)?.field
  return same !== undefined && fallbackText(same) === fallbackText(field) && meaning(same) === meaning(field)
}

/** Returns the allowed values if the default does not show them. The page explains the format of each type above the tables. */
function limits({ allowed }: Field<unknown>): string {
  const short = allowed.replace(/a duration such as \S+ or \S+ /, '')
  return /^(?:a text|true or false|a path.*|a list of texts|a multiaddress.*them|more than 0s|0s or more)$/.test(short)
    ? ''
    : ` Allowed: ${short}.`
}

const begin = '<!-- Printed from the schema: begin -->'
const end = '<!-- Printed from the schema: end -->'

/** Returns the page with updated tables. @throws {Error} if the markers around them are missing */
export function withTables(page: string): string {
  const [from, to] = [page.indexOf(begin), page.indexOf(end)]
  if (from < 0 || to < from) throw new Error(`the page must have the marks ${begin} and ${end}`)
  return `${page.slice(0, from + begin.length)}\n\n${configurationTables()}\n${page.slice(to)}`
}
