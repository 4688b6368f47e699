/** Generates the tables of `docs/reference/configuration.md` from the schema. A test checks that the page is current, and can update it. */

import { type Field, fallbackOf, jsonKey, type Shape } from '../src/field.ts'
import { keysOf } from '../src/keys.ts'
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
  const variables = new Map(
    keysOf(section).map(({ path, variable }) => [path.slice(section.path.length).join('.'), variable])
  )
  const lines = [`### ${section.path.join('.')}`, '', section.meaning, '']
  if (section.status === 'accepted') {
    const keys = rows.map(({ key }) => `\`${key}\``).join(', ')
    lines.push(`Quorate validates the keys of this section, but they have no effect: ${keys}.`, '')
    return lines.join('\n')
  }
  const hasTable = rows.some(({ field }) => field.options.inert !== true)
  if (hasTable) lines.push('| Key | Default | Variable | Meaning |', '| --- | --- | --- | --- |')
  const model = section.path[0] === 'ipfs_connector' ? sections.embedded : sections.restapi
  const shared = section === model ? [] : rows.filter((row) => isAsIn(model, row))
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
  if (hasTable) lines.push('')
  if (shared.length > 0) {
    const name = model.path.join('.')
    const keys = shared.map(({ key }) => `\`${key}\``).join(', ')
    lines.push(
      `The section \`${section.path.join('.')}\` also has these keys, with the same defaults and meanings as in [${name}](#${name.replaceAll('.', '')}): ${keys}. Their environment variables begin with \`${section.prefix}\`.`,
      ''
    )
  }
  const inert = rows.filter(({ field }) => field.options.inert === true).map(({ key }) => `\`${key}\``)
  if (inert.length > 0)
    lines.push(
      `Quorate accepts the following keys for compatibility, but they have no effect: ${inert.join(', ')}.`,
      ''
    )
  return lines.join('\n')
}

const fallbackText = (field: Field<unknown>): string =>
  field.options.fallbackText ?? `\`${JSON.stringify(fallbackOf(field))}\``

const meaning = (field: Field<unknown>): string => `${field.meaning}${limits(field)}`

/** Whether the section `model` has this key with the same default and meaning. The page explains it only once. */
function isAsIn(model: SectionSpec, { key, field }: Row): boolean {
  if (field.options.inert === true) return false
  const same = rowsOf(model.shape).find((row) => row.key === key)?.field
  return same !== undefined && fallbackText(same) === fallbackText(field) && meaning(same) === meaning(field)
}

/** Fuller wording for allowed values that error messages give in a short form. */
const FOR_THE_PAGE: Readonly<Record<string, string>> = {
  'texts by name, {"name": "text"}': 'a map of strings, such as `{"rack": "7"}`',
  'lists of texts by name, {"name": ["text"]}':
    'a map from header names to lists of values, such as `{"X-Team": ["ops"]}`',
  'null, or passwords by user name, {"user": "password"}, at least one':
    '`null`, or a map with at least one user, such as `{"alice": "password"}`',
  'roles by user name, {"user": "read"}, each read, pin, admin':
    'a map from user names to roles, such as `{"alice": "read"}`',
  'a list of texts, not empty': 'a list of at least one string',
  'a multiaddress or a list of them, not empty': 'one or more multiaddresses',
  'a size such as "10GB" or "512MiB", or a number of bytes, at least 1': 'a size greater than 0'
}

/** Returns the allowed values if the default does not show them. The page explains the format of each type above the tables. */
function limits({ allowed }: Field<unknown>): string {
  const short = allowed.replace(/a duration such as \S+ or \S+ /, '')
  return /^(?:a text|true or false|a path.*|a list of texts|a multiaddress.*them|more than 0s|0s or more)$/.test(short)
    ? ''
    : ` Allowed: ${FOR_THE_PAGE[short] ?? inPlainWords(short)}.`
}

/** Rewrites a range as "from 0 to 64", and a choice as "a, b or c". */
const inPlainWords = (allowed: string): string =>
  allowed.replace(/, (-?\d+) or more, at most (\d+)/, ' from $1 to $2').replace(/" or (?="\w+" or )/g, '", ')

const begin = '<!-- Printed from the schema: begin -->'
const end = '<!-- Printed from the schema: end -->'

/** Returns the page with updated tables. @throws {Error} if the markers around them are missing */
export function withTables(page: string): string {
  const [from, to] = [page.indexOf(begin), page.indexOf(end)]
  if (from < 0 || to < from) throw new Error(`the page must have the marks ${begin} and ${end}`)
  return `${page.slice(0, from + begin.length)}\n\n${configurationTables()}\n${page.slice(to)}`
}
