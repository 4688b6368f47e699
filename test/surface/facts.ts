/**
 * The public surface of this checkout, and the record of what the last release documents. Called by
 * `surface.slow.test.ts` and `record.ts`.
 *
 * The record has a heading for each program, API and package entry. Each line below it is a fact: `path`, or
 * `path: one | another`. The alternatives are flags, parameters, labels or types, and more may be added.
 */

import { globSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { programFacts } from './program-facts.ts'
import { exportFacts, type Facts, type IsWanted } from './type-facts.ts'

/** The facts by heading. */
export type Surface = Map<string, Facts>

interface Manifest {
  readonly name: string
  readonly private?: boolean
  readonly exports?: Readonly<Record<string, { readonly 'quorate-source': string; readonly default?: string }>>
}

export const root = fileURLToPath(new URL('../..', import.meta.url))
export const recordFile = fileURLToPath(new URL('documented.txt', import.meta.url))

export function readRecord(): Surface {
  const surface: Surface = new Map()
  let facts: Facts = new Map()
  for (const line of readFileSync(recordFile, 'utf8').split(/\r?\n/)) {
    if (line.startsWith('## ')) {
      facts = new Map()
      surface.set(line.slice(3), facts)
    } else if (line !== '' && !line.startsWith('#')) {
      const [, path = line, text] = /^(.*?): (.*)$/.exec(line) ?? []
      facts.set(path, new Set(text?.split(' | ')))
    }
  }
  return surface
}

export const formatFact = (path: string, all: ReadonlySet<string>): string =>
  all.size > 0 ? `${path}: ${[...all].join(' | ')}` : path

/** The source file of each entry of the published packages, such as `@quorate/client/api`. */
function publishedEntries(): Map<string, string> {
  const entries = new Map<string, string>()
  for (const file of globSync('packages/*/package.json', { cwd: root }).sort()) {
    const manifest = JSON.parse(readFileSync(join(root, file), 'utf8')) as Manifest
    for (const [path, target] of Object.entries(manifest.exports ?? {})) {
      // Only the checkout can use the entries of a private package, and those without built JavaScript.
      if (manifest.private === true || target.default === undefined) continue
      entries.set(manifest.name + path.slice(1), join(root, dirname(file), target['quorate-source']))
    }
  }
  return entries
}

/** @param isWanted - chooses the parts of the libraries */
export async function readSurface(isWanted: IsWanted): Promise<Surface> {
  const libraries = exportFacts(join(root, 'tsconfig.json'), publishedEntries(), isWanted)
  return new Map([...(await programFacts(root)), ...libraries])
}
