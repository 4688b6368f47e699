/**
 * Checks the manual against the repository: every relative link must lead to a file, every anchor to a heading, and every path in code type must
 * exist.
 */

import assert from 'node:assert/strict'
import { existsSync, globSync, readFileSync, statSync } from 'node:fs'
import { dirname, join, relative } from 'node:path'
import { describe, it } from 'node:test'
import { fileURLToPath } from 'node:url'

const root = fileURLToPath(new URL('../..', import.meta.url))
const pages = [
  'README.md',
  'CONTRIBUTING.md',
  'CHANGELOG.md',
  'SECURITY.md',
  'docs/**/*.md',
  'packages/*/README.md',
  'config/*/README.md',
  'test/**/README.md'
]
  .flatMap((pattern) => globSync(pattern, { cwd: root }))
  .filter((page) => !page.includes('node_modules'))
  .sort()

/** The text without code blocks, in which `[a](b)` is not a link. */
const prose = (text: string): string => text.replace(/^( *)```[\s\S]*?^\1```/gm, '')

interface Link {
  readonly target: string
  readonly path: string
  readonly anchor: string
}

function linksOf(text: string): readonly Link[] {
  return [...prose(text).matchAll(/\]\(([^)\s]+)\)/g)]
    .map((match) => match[1] ?? '')
    .filter((target) => !/^[a-z][a-z+.-]*:/i.test(target))
    .map((target) => ({ target, path: target.split('#')[0] ?? '', anchor: target.split('#')[1] ?? '' }))
}

/** The anchors that GitHub generates for the headings. */
function anchorsOf(text: string): ReadonlySet<string> {
  const headings = [...prose(text).matchAll(/^#+ (.+)$/gm)].map((match) => match[1] ?? '')
  return new Set(
    headings.map((heading) =>
      heading
        .toLowerCase()
        .replaceAll(/[^\p{L}\p{N}\- _]/gu, '')
        .replaceAll(' ', '-')
    )
  )
}

/** Functions and classes in code type directly after a link to a source file. */
const functionsOf = (text: string): readonly { readonly path: string; readonly name: string }[] =>
  [...text.matchAll(/\]\(([^)\s]+\.ts)\)\s+`([\w.]+)`/g)].map((match) => ({
    path: match[1] ?? '',
    name: match[2] ?? ''
  }))

/** Paths in code type that begin with a folder of this repository. `*` and `<name>` match anything. */
function namedPaths(text: string): readonly string[] {
  return [...prose(text).matchAll(/`((?:packages|config|test|docs|\.ci)\/[^`\s]+)`/g)]
    .map((match) => match[1] ?? '')
    .map((path) => path.replaceAll(/<[^>]+>/g, '*'))
}

const exists = (path: string): boolean =>
  path.includes('*') ? globSync(path, { cwd: root }).length > 0 : existsSync(join(root, path))

describe('the manual', () => {
  it('has all its pages', () => {
    for (const page of [
      'README.md',
      'CONTRIBUTING.md',
      'docs/design/architecture.md',
      'docs/reference/configuration.md'
    ]) {
      assert.ok(pages.includes(page), `${page} is missing`)
    }
  })

  it('lists each page in its index', () => {
    const listed = linksOf(readFileSync(join(root, 'docs/README.md'), 'utf8')).map(({ path }) => join('docs', path))
    const unlisted = pages.filter((page) => /^docs\/(?!decisions\/\d|README)/.test(page) && !listed.includes(page))
    assert.deepEqual(unlisted, [])
  })

  for (const page of pages) {
    const text = readFileSync(join(root, page), 'utf8')

    it(`${page} has no broken links`, () => {
      for (const { target, path, anchor } of linksOf(text)) {
        const file = path === '' ? join(root, page) : join(root, dirname(page), decodeURIComponent(path))
        assert.ok(existsSync(file), `${page} links to ${target}, and there is no ${relative(root, file)}`)
        assert.ok(!relative(root, file).startsWith('..'), `${page} links to ${target}, outside of the repository`)
        if (anchor === '' || !statSync(file).isFile()) continue
        assert.ok(
          anchorsOf(readFileSync(file, 'utf8')).has(anchor),
          `${page} links to ${target}, and there is no such heading`
        )
      }
    })

    it(`${page} mentions only existing paths`, () => {
      for (const path of namedPaths(text)) assert.ok(exists(path), `${page} names ${path}, which is not there`)
    })
  }
})

describe('docs/design/architecture.md', () => {
  const page = join(root, 'docs/design/architecture.md')

  it('mentions only functions that the linked file contains', () => {
    const named = functionsOf(readFileSync(page, 'utf8'))
    assert.ok(named.length >= 5)
    for (const { path, name } of named) {
      const code = readFileSync(join(dirname(page), path), 'utf8')
      for (const word of name.split('.')) {
        assert.match(code, new RegExp(`\\b${word}\\b`), `the page names ${name} in ${path}, which has no such thing`)
      }
    }
  })
})

describe('the check of the manual', () => {
  it('finds links in text, but not in code', () => {
    assert.deepEqual(
      linksOf('[a](b.md#c) and\n```\n[d](e.md)\n```\n[f](https://example.org) [g](#h)').map(({ target }) => target),
      ['b.md#c', '#h']
    )
  })

  it('names headings as GitHub does', () => {
    assert.deepEqual([...anchorsOf('# A: b, c\n## `init` and *x*\n')], ['a-b-c', 'init-and-x'])
  })

  it('matches <name> and * in a path with anything', () => {
    assert.deepEqual(namedPaths('`packages/<p>/src/index.ts` and `npm test`'), ['packages/*/src/index.ts'])
    assert.ok(exists('packages/*/src/index.ts'))
    assert.ok(!exists('packages/raft/src/nothing.ts'))
  })
})
