/** What a purge records in the list of purged files, also at its limits. `test/history` checks what it deletes. */

import assert from 'node:assert/strict'
import { it, type TestContext } from 'node:test'
import type { Change } from '../../../src/features/files/change.ts'
import { pack } from '../../../src/features/files/folders.ts'
import { History } from '../../../src/features/files/history.ts'
import { historyLimits } from '../../../src/features/files/history-limits.ts'
import { purge } from '../../../src/features/files/purge.ts'
import { keys, type Marks, marksOf, type PurgedEntry, versionMarks } from '../../../src/features/files/purged-files.ts'
import { type Content, cidOf, MemoryFolders, pastOf, type SavedContent } from './memory-folders.ts'

const NOW_MS = 1000

interface Case {
  readonly files?: Content
  readonly past: readonly SavedContent[]
  readonly lost?: Content
  readonly limits?: Partial<Record<'recordedFiles' | 'purgedEntries' | 'stepBytes', number>>
  readonly memoryBytes?: number
}

/** Purges `/d`. */
async function run(t: TestContext, { files = {}, past, lost, limits = {}, memoryBytes = 1e6 }: Case) {
  t.mock.timers.enable({ apis: ['Date'], now: NOW_MS })
  for (const [name, value] of Object.entries(limits)) t.mock.property(historyLimits, name as 'stepBytes', value)
  const folders = new MemoryFolders()
  const record = { tree: '', root: cidOf(files), outerRoot: folders.add({ files, removed: pastOf(past) }) }
  if (lost !== undefined) folders.lose(lost)
  const sent: Change[] = []
  const parts = {
    open: (signal: AbortSignal) => new History(folders as never, record, signal),
    shares: () => ReadableStream.from([]),
    send: async (change: Change) => sent.push(change),
    memoryBytes
  }
  return { ...(await purge(parts, '/d', t.signal)), sent }
}

const markOf = (content: Content, mark: keyof Marks): number => marksOf(pack(cidOf(content)))[mark]
const version = (atMs: number): PurgedEntry => [
  keys.version({ path: '/d', removedAtMs: atMs }),
  versionMarks.version,
  atMs
]
const result: PurgedEntry = [version(5)[0], versionMarks.result, 6]
const removal = (path: string, content: Content, mark: keyof Marks = 'last', atMs = 5): PurgedEntry => [
  keys.removal(path),
  markOf(content, mark),
  atMs
]
const cut = (path: string, content: Content): PurgedEntry => [keys.cut(path), markOf(content, 'cut'), NOW_MS]
const unlisted = (content: Content, atMs = 5): PurgedEntry => [keys.unlisted, markOf(content, 'cut'), atMs]
const ANYTHING: PurgedEntry = [keys.unlisted, 0, NOW_MS]

const [TWO, OTHER] = [{ a: 'x', b: 'y' }, { c: 'z' }]
const FILE: SavedContent[] = [[9, '/d', 5, 'x']]
const FOLDER: SavedContent[] = [[9, '/d', 5, TWO]]
const RESULT: SavedContent[] = [[9.5, '/d', 5, { s: TWO }]]
const FEW = { recordedFiles: 1 }

const cases: Record<string, Case & { entries: PurgedEntry[]; purged?: number; isCutOff?: true }> = {
  'a file, whatever the limit for the files of folders': {
    past: FILE,
    limits: { recordedFiles: 0, purgedEntries: 2 },
    entries: [version(5), removal('/d', 'x')]
  },
  'a file of which the tree has a copy': {
    files: { k: 'x' },
    past: FILE,
    entries: [version(5), removal('/d', 'x', 'copy')]
  },
  'a file as unsure if the tree cannot be searched': {
    files: { k: OTHER },
    lost: OTHER,
    past: FILE,
    entries: [version(5), removal('/d', 'x', 'unsure')],
    isCutOff: true
  },
  'a file in a saved folder above the path': {
    past: [[9, '/', 5, { d: 'x', k: 'y' }]],
    entries: [cut('/d', 'x'), removal('/d', 'x')]
  },
  'the files of the newest folders up to the limit, and older folders as a whole': {
    past: [...FOLDER, [9, '/d', 4, OTHER]],
    limits: { recordedFiles: 2 },
    entries: [
      ...[version(5), cut('/d', TWO), removal('/d/a', 'x'), removal('/d/b', 'y')],
      ...[version(4), cut('/d', OTHER), removal('/d', OTHER, 'last', 4), unlisted(OTHER, 4)]
    ],
    purged: 2
  },
  'a large folder as unlisted if the tree has only some of its files': {
    files: { k: 'x' },
    past: FOLDER,
    limits: FEW,
    entries: [version(5), cut('/d', TWO), removal('/d', TWO, 'copy'), unlisted(TWO)]
  },
  'a large folder only as a copy if the tree has all of its files': {
    files: { k: 'x', l: 'y' },
    past: FOLDER,
    limits: FEW,
    entries: [version(5), cut('/d', TWO), removal('/d', TWO, 'copy')]
  },
  'a folder as unsure if its files do not fit into memory': {
    past: FOLDER,
    memoryBytes: 700,
    entries: [version(5), cut('/d', TWO), removal('/d', TWO, 'unsure'), unlisted(TWO)],
    isCutOff: true
  },
  'the files of a result as cut, and not as removed': {
    files: { d: OTHER },
    past: RESULT,
    entries: [result, cut('/d/s', TWO), cut('/d/s/a', 'x'), cut('/d/s/b', 'y')]
  },
  'a large folder of a result as unlisted up to now': {
    files: { d: OTHER },
    past: RESULT,
    limits: FEW,
    entries: [result, cut('/d/s', TWO), unlisted(TWO, NOW_MS)]
  },
  'a result whose files the tree has, without counting it': {
    files: { d: { s: TWO, ...OTHER } },
    past: RESULT,
    entries: [result],
    purged: 0
  },
  'nothing about a result that the tree still has': { files: { d: { s: TWO } }, past: RESULT, entries: [], purged: 0 },
  'its newest entries if the list is too short': {
    past: FOLDER,
    limits: { purgedEntries: 2 },
    entries: [ANYTHING, cut('/d', TWO)]
  },
  'that anything may be purged if its survey runs out of memory': {
    past: [[9, '/', 5, { d: 'x' }]],
    memoryBytes: 100,
    entries: [ANYTHING],
    isCutOff: true
  }
}
for (const [name, { entries, purged = 1, isCutOff, ...init }] of Object.entries(cases))
  it(`records ${name}`, async (t) => {
    const found = await run(t, init)
    assert.deepEqual(found.sent.flatMap((change) => change.purged ?? []).sort(), entries.sort())
    assert.deepEqual([found.purged, found.isCutOff], [purged, isCutOff])
  })

it('cuts the same entries out of equal saved folders, and sends its records only once', async (t) => {
  const saved = { d: { kept: OTHER, file: 'x', folder: OTHER, inner: TWO } }
  const files = { d: { kept: { ...OTHER, more: 'm' }, file: OTHER, folder: 'x', inner: { a: 'x' } } }
  const { sent, purged } = await run(t, {
    files,
    past: [
      [9, '/', 4, saved],
      [9, '/', 5, saved]
    ],
    limits: { stepBytes: 1 }
  })
  assert.deepEqual(
    sent.map(({ removed }) => removed![0]!.path).sort(),
    [4, 5].flatMap((atMs) => ['file', 'folder', 'inner/b'].map((name) => `/9/%2F/${atMs}/d/${name}`))
  )
  assert.deepEqual([purged, sent.findLastIndex((change) => change.purged!.length > 0)], [3, 0])
})
