/**
 * The public surface of this checkout, and the files in `releases/` that hold the surface of each release. Called by `surface.slow.test.ts` and `record.ts`.
 *
 * A file has a heading for each package entry, program and API. Each line below it is a fact: `path`, or `path: one | another`. A line that begins
 * with `- ` is a fact that is known not to hold, and the comment above it says why.
 */

import { globSync, readdirSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { programFacts } from './program-facts.ts'
import { type Facts, openExports } from './type-facts.ts'

/** The facts by heading. */
export type Surface = Map<string, Facts>

export interface Release {
  readonly file: string
  /** The facts that this release added to those before it. */
  readonly facts: Surface
  /** The facts that are known not to hold. */
  readonly exceptions: Surface
}

interface Manifest {
  readonly name: string
  readonly private?: boolean
  readonly bin?: Readonly<Record<string, string>>
  readonly exports?: Readonly<Record<string, { readonly 'quorate-source': string; readonly default?: string }>>
}

const root = fileURLToPath(new URL('../..', import.meta.url))
export const releasesFolder = fileURLToPath(new URL('releases', import.meta.url))

/** The releases, the oldest first. */
export function readReleases(): Release[] {
  return readdirSync(releasesFolder)
    .sort((a, b) => Number.parseInt(a, 10) - Number.parseInt(b, 10))
    .map((file) => {
      const lines = readFileSync(join(releasesFolder, file), 'utf8').split(/\r?\n/)
      const isHeading = (line: string): boolean => line.startsWith('## ')
      const excepted = lines.filter((line) => isHeading(line) || line.startsWith('- '))
      return {
        file,
        facts: parse(lines.map((line) => line.replace(/^- /, ''))),
        exceptions: parse(excepted.map((line) => line.replace(/^- /, '')))
      }
    })
}

function parse(lines: readonly string[]): Surface {
  const surface: Surface = new Map()
  let facts: Facts = new Map()
  for (const line of lines) {
    if (line.startsWith('## ')) {
      facts = new Map()
      surface.set(line.slice(3), facts)
    } else if (line !== '' && !line.startsWith('#')) {
      const [, path = line, text] = /^(.*?): (.*)$/.exec(line) ?? []
      facts.set(path, new Set([...(facts.get(path) ?? []), ...(text?.split(' | ') ?? [])]))
    }
  }
  return surface
}

export function format(surface: Surface): string {
  const line = ([path, all]: [string, Set<string>]): string =>
    all.size > 0 ? `${path}: ${[...all].join(' | ')}` : path
  return [...surface].map(([heading, facts]) => `## ${heading}\n${[...facts].map(line).join('\n')}\n`).join('\n')
}

/** The facts of `surface` that `other` lacks. */
export function without(surface: Surface, other: Surface): Surface {
  const rest: Surface = new Map()
  for (const [heading, facts] of surface) {
    for (const [path, all] of facts) {
      const known = other.get(heading)?.get(path)
      const missing = all.difference(known ?? new Set())
      if (known === undefined || missing.size > 0)
        rest.set(heading, (rest.get(heading) ?? new Map()).set(path, missing))
    }
  }
  return rest
}

/**
 * Reads this checkout. The result returns its surface, with only the exports that the given releases have. A type that was exported later is then
 * spelled out, as in the files of those releases.
 */
export async function openSurface(): Promise<(releases?: readonly Release[]) => Surface> {
  const entries = new Map<string, string>()
  const packages: Facts = new Map()
  for (const file of globSync('packages/*/package.json', { cwd: root }).sort()) {
    const manifest = JSON.parse(readFileSync(join(root, file), 'utf8')) as Manifest
    const offered = Object.keys(manifest.bin ?? {}).map((name) => `command ${name}`)
    for (const [path, target] of Object.entries(manifest.exports ?? {})) {
      // Only the checkout can use the entries of a private package, and those without built JavaScript.
      if (manifest.private === true || target.default === undefined) continue
      entries.set(manifest.name + path.slice(1), join(root, dirname(file), target['quorate-source']))
      offered.push(`entry ${path}`)
    }
    if (manifest.private !== true) offered.push('published')
    if (offered.length > 0) packages.set(manifest.name, new Set(offered))
  }
  const exports = openExports(join(root, 'tsconfig.json'), entries)
  const programs = await programFacts(root)
  return (releases) => {
    const names = releases?.flatMap(({ facts }) =>
      [...facts].flatMap(([entry, all]) =>
        [...all.keys()].map((path) => `${entry} ${/^(?:typeof )?(\w*)/.exec(path)?.[1]}`)
      )
    )
    return new Map([['Packages', packages], ...programs, ...exports.read(names && [...new Set(names)])])
  }
}
