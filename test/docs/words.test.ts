/**
 * Keeps private words out of the manual, the comments, the messages and the titles of tests, because a new reader knows only the standard ones.
 * Identifiers and text in code type are not checked: names on the wire, on disk and in released exports cannot change.
 */

import assert from 'node:assert/strict'
import { globSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, it } from 'node:test'
import { fileURLToPath } from 'node:url'

const root = fileURLToPath(new URL('../..', import.meta.url))

/** Each private word as a regular expression, with the standard word. */
const STANDARD_WORDS: Readonly<Record<string, string>> = {
  '(?<!half[- ])life(?![- ]cycle|[- ]of[- ]a[- ]pin)': 'incarnation, or start',
  'twins?': 'duplicate identity',
  'obstacles?': 'reason, or blocker',
  // The glossary defines the founding ID.
  'found(?:ing(?![- ]IDs?\\b)|ers?|ed)': 'bootstrap',
  'voices?': 'suffrage',
  'far nodes?': 'remote IPFS node',
  'scouts?': 'availability probe',
  'rot(?:s|ted|ten)?': 'corruption',
  anew: 'again',
  'for good': 'permanently',
  aside: 'back up',
  'encipher\\w*': 'encrypt',
  'heirs?': 'successor',
  'ghosts?': 'stale, or forged',
  'platters?': 'disk'
}
const PRIVATE_WORD = new RegExp(`\\b(?:(${Object.keys(STANDARD_WORDS).join(')|(')}))\\b`, 'gi')

const COMMENT_OR_STRING = /\/\*[\s\S]*?\*\/|\/\/.*|(['"`])(?:(?!\1)[^\\\n]|\\.)*\1/g

/** The parts of a file that are written for people. A string counts if it has at least three words. */
function proseOf(path: string, text: string): string[] {
  if (path.endsWith('.md')) return [text.replace(/^( *)```[\s\S]*?^\1```/gm, '')]
  if (path.endsWith('.txt')) return text.match(/^#.*/gm) ?? []
  return [...text.matchAll(COMMENT_OR_STRING)].flatMap(([part, quote]) => {
    if (quote === undefined) return [part]
    const words = part.slice(1, -1).replace(/\$\{[^}]*\}/g, '')
    return /\S +\S+ +\S/.test(words) ? [words] : []
  })
}

function privateWords(path: string, text: string): string[] {
  return proseOf(path, text).flatMap((prose) =>
    [...prose.replace(/`[^`\n]*`/g, '').matchAll(PRIVATE_WORD)].map(([word, ...groups]) => {
      const standard = Object.values(STANDARD_WORDS)[groups.indexOf(word)]
      return `${path}: "${word}". Use: ${standard}`
    })
  )
}

describe('private words', () => {
  it('are in no page, comment, message or title of a test', () => {
    const files = globSync(['*.md', '{docs,config,packages,test}/**/*.{md,ts,tsx}', 'packages/raft/test/**/*.txt'], {
      cwd: root,
      exclude: ['**/node_modules', '**/dist', 'test/docs/words.test.ts']
    })
    assert.ok(files.includes('docs/reference/glossary.md') && files.includes('packages/raft/src/index.ts'))
    assert.deepEqual(
      files.flatMap((path) => privateWords(path, readFileSync(join(root, path), 'utf8'))),
      []
    )
  })

  it('are found in prose, and not in names', () => {
    assert.deepEqual(privateWords('a.md', 'It stops for good. The field `voice`, and a life cycle.'), [
      'a.md: "for good". Use: permanently'
    ])
    assert.deepEqual(privateWords('a.ts', "const voice = 'rot' // A twin.\nit('builds it anew', f)"), [
      'a.ts: "twin". Use: duplicate identity',
      'a.ts: "anew". Use: again'
    ])
  })
})
