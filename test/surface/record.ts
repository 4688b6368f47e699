/**
 * Replaces `documented.txt` by the parts of this checkout's surface that its documentation for users names. Run it for
 * each release, once the test has passed with the old record:
 *
 *     npx node --conditions=quorate-source test/surface/record.ts
 */

import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { routes } from '@quorate/client/api'
import { formatFact, readSurface, recordFile, root } from './facts.ts'
import { identifiersOf, isNamed } from './user-docs.ts'

const internalRoutes = Object.values(routes).flatMap(({ method, path, isInternal }) =>
  isInternal ? `${method} ${path}` : []
)

/** The manual has generated lists of everything under the other headings. */
const IS_DOCUMENTED: Readonly<Record<string, (path: string) => boolean>> = {
  'REST API': (route) => !internalRoutes.includes(route),
  'service.json': (key) => isNamed(key.split('.').at(-1)!),
  Environment: isNamed,
  Metrics: (metric) => isNamed(metric.split(' ')[0]!)
}

const identifiers = new Map<string, Set<string>>()
const surface = await readSurface((entry, _, name) => identifiers.getOrInsertComputed(entry, identifiersOf).has(name))
const sections = [...surface].flatMap(([heading, facts]) => {
  const lines = [...facts]
    .filter(([path]) => IS_DOCUMENTED[heading]?.(path) ?? true)
    // An empty parameter or result says nothing that the lines below it do not.
    .filter(([path, all]) => all.size > 0 || !/\(\d*\)$/.test(path))
    .map(([path, all]) => formatFact(path, heading === 'REST API' ? new Set(all.values().filter(isNamed)) : all))
  return lines.length > 0 ? [`## ${heading}\n${lines.join('\n')}\n`] : []
})
const { version } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8')) as { version: string }
const title = `# What release ${version} documents for users. docs/design/testing.md explains the lines.\n`
writeFileSync(recordFile, [title, ...sections].join('\n'))
