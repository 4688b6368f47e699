/** Finds what the documentation for users names. Called by `record.ts`. */

import { globSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { root } from './facts.ts'

const read = (file: string): string => readFileSync(join(root, file), 'utf8')
const pages = globSync(['README.md', 'docs/**/*.md', 'config/**/README.md'], {
  cwd: root,
  exclude: ['docs/design/**', 'docs/decisions/**', 'docs/benchmarks.md', 'docs/operate/upgrade.md']
}).map(read)

const manual = pages.join('\n')

/** Whether the manual has a name, and not only as a part of a longer one. */
export const isNamed = (name: string): boolean => new RegExp(`(?<![\\w-])${RegExp.escape(name)}(?![\\w-])`).test(manual)

/**
 * The identifiers in the code of a package's README, and in the sections of the manual that name the package. It is
 * empty if none of these names the entry.
 *
 * @param entry - such as `@quorate/client/api`
 */
export function identifiersOf(entry: string): Set<string> {
  const name = entry.split('/')[1]
  const sections = pages.flatMap((page) => page.split(/^#+ /m)).filter((text) => text.includes(`@quorate/${name}`))
  const text = [read(`packages/${name}/README.md`), ...sections].join('\n')
  const code =
    text.match(/```(?:ts|js)\b.*?```|```.*?```|`[^`\n]+`/gs)?.filter((part) => !/^```(?!ts|js\b)/.test(part)) ?? []
  const withoutComments = code.join('\n').replaceAll(/(?<!:)\/\/.*/g, '')
  return new Set(text.includes(entry) ? withoutComments.match(/\w+/g) : [])
}
