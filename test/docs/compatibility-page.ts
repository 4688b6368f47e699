/** Generates the tables of `docs/reference/compatibility.md`. Called by `compatibility-page.test.ts`. */

import { table } from '../../packages/client/test/api/printed-page.ts'
import type { JsonObject } from '../../packages/config/src/field.ts'
import { jsonKey, type Shape } from '../../packages/config/src/field.ts'
import { type SectionSpec, sections } from '../../packages/config/src/schema.ts'
import { ipfsClusterDocument } from '../../packages/config/test/ipfs-cluster-folder.ts'
import * as data from './compatibility-data.ts'
import { ctlHelp, serviceHelp } from './help-text.ts'
import { testsTable } from './named-tests.ts'

/** The row of a command or flag that Quorate has. It is "same" only if a test uses it. */
function knownFlag(program: 'ctl' | 'service', name: string): data.Entry {
  const shown = data.flagsShownBy[program](name)
  const refused = data.refusedValues[`${program} ${name}`]
  const note = refused === undefined ? {} : { note: `except that Quorate refuses the value ${refused}` }
  return { name, verdict: shown === 'flags' ? 'offered' : 'same', ...note, shown }
}

/** One row for each flag of a program. */
async function flagRows(
  program: 'ctl' | 'service',
  flags: Readonly<Record<string, readonly string[]>>,
  help: (command: string) => Promise<string>
): Promise<data.Entry[]> {
  const rows: data.Entry[] = []
  for (const [command, names] of Object.entries(flags)) {
    const text = await help(command)
    if (names.length === 0) rows.push(knownFlag(program, command))
    for (const name of names) {
      const missing = name.split(' ').filter((form) => !new RegExp(`(?:^|[\\s,])${form}(?![\\w-])`, 'm').test(text))
      const full = `${command} ${name}`.trim()
      const [verdict, reason] = data.missingFlags[`${program} ${full}`] ?? []
      if (missing.length > 0 && reason === undefined)
        throw new Error(`quorate-${program} ${command} has no ${missing.join(', ')}, and there is no reason for it`)
      if (missing.length === 0 && reason !== undefined) throw new Error(`quorate-${program} ${full} is there after all`)
      const row = knownFlag(program, full)
      rows.push(verdict === undefined || reason === undefined ? row : { ...row, verdict, note: reason })
    }
  }
  return rows
}

/** The keys of a `service.json` that have an effect, and those that have none, with the reason. */
function keyRows(): data.Entry[] {
  const document = ipfsClusterDocument()
  return Object.values<SectionSpec>(sections).flatMap(({ path, shape, status, meaning }) => {
    let written: unknown = document
    for (const key of path) written = (written as JsonObject | undefined)?.[key]
    if (written === undefined) return []
    return keysOf(shape, written as JsonObject, `${path.join('.')}.`, status === 'accepted' ? meaning : undefined)
  })
}

function ignoredKeyNote(key: string): string | undefined {
  return Object.entries(data.ignoredKeyNotes).find(([start]) => key.startsWith(start))?.[1]
}

function keysOf(shape: Shape, written: JsonObject, prefix: string, unused: string | undefined): data.Entry[] {
  return Object.entries(shape).flatMap(([name, entry]): data.Entry[] => {
    const key = jsonKey(name, entry)
    if (written[key] === undefined) return []
    if (entry.kind === 'group') return keysOf(entry.members, written[key] as JsonObject, `${prefix}${key}.`, unused)
    if (unused === undefined && entry.options.inert !== true) {
      const note = data.keyNotes[`${prefix}${key}`]
      return [{ name: `${prefix}${key}`, verdict: 'offered', ...(note === undefined ? {} : { note }), shown: 'keys' }]
    }
    return [
      {
        name: `${prefix}${key}`,
        verdict: 'ignored',
        note: ignoredKeyNote(`${prefix}${key}`) ?? unused ?? entry.meaning,
        shown: 'folder'
      }
    ]
  })
}

/** Entries with the same verdict, note and test share a row. */
function entries(rows: readonly data.Entry[]): string {
  const groups = Map.groupBy(rows, ({ verdict, note, shown }) => JSON.stringify([verdict, note, shown]))
  return table(
    ['IPFS Cluster', 'Quorate', 'Tested by'],
    [...groups.values()].map((group) => {
      const { verdict, note, shown } = group[0]!
      return [
        group.map(({ name }) => `\`${name}\``).join(', '),
        note === undefined ? verdict : `**${verdict}**: ${note.replace(/\.$/, '')}`,
        `[${shown}](../../${data.shownBy[shown][0]})`
      ]
    })
  )
}

export async function compatibilityTables(): Promise<string> {
  const ctlRows = await flagRows('ctl', data.ctlFlags, ctlHelp)
  const serviceRows = await flagRows('service', data.serviceFlags, serviceHelp)
  const parts: [string, string][] = [
    ['REST API', entries(data.restRoutes)],
    ['Pinning Service API', entries(data.pinningRoutes)],
    ['IPFS proxy', entries(data.proxyRoutes)],
    ['Metrics', entries(data.otherRoutes)],
    ['ipfs-cluster-ctl', entries(ctlRows)],
    ['ipfs-cluster-service', entries(serviceRows)],
    ['service.json', entries(keyRows())],
    ['The tests', testsTable(data.shownBy, data.testLimits)]
  ]
  return parts.map(([title, text]) => `## ${title}\n\n${text}`).join('\n')
}
