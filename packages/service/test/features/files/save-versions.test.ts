/** Which saved versions and results a change keeps, with the real editor. */

import assert from 'node:assert/strict'
import { describe, it, type TestContext } from 'node:test'
import { unescapeName } from '@quorate/base/byte-names'
import { historyLimits } from '../../../src/features/files/history-limits.ts'
import { dropResults, renewResults, saveResult, saveVersion } from '../../../src/features/files/save-versions.ts'
import { openEditor } from '../../../src/features/files/tree-reader.ts'
import { type Content, cidOf, MemoryFolders, pastOf, type SavedContent } from './memory-folders.ts'

/** Buckets are 2000 ms apart, so these times belong to the bucket 18000. */
const TIMES = { nowMs: 100, untilMs: 16_100, keepMs: 16_000 }
const [BUCKET, RESULTS] = [18_000, 18_000.5]

function open(t: TestContext, past: readonly SavedContent[]) {
  const folders = new MemoryFolders()
  const removed = openEditor(folders.connector, folders.add(pastOf(past)), new AbortController().signal)
  t.after(() => removed[Symbol.dispose]())
  const entry = (content: Content, path = '/d') => ({ path, cid: folders.add(content), dagBytes: 1 })
  /** Lists the places. An empty folder is listed too. */
  async function places(path = '', depth = 0): Promise<string[]> {
    const names = depth === 3 ? [] : await removed.namesAt(path || '/')
    if (names.length === 0) return depth === 0 ? [] : [path.split('/').slice(1).map(unescapeName).join(' ')]
    return (await Array.fromAsync(names.sort(), (name) => places(`${path}/${name}`, depth + 1))).flat()
  }
  return { folders, removed, entry, places }
}

it('saves a version in a bucket that ends after its retention period, and after the earlier versions', async (t) => {
  const { removed, entry, places } = open(t, [])
  for (const times of [TIMES, TIMES, { nowMs: 100.5, untilMs: 101, keepMs: 1 }])
    await saveVersion(removed, entry('x'), times)
  assert.deepEqual(await places(), ['1000 /d 100', '18000 /d 100', '18000 /d 101'])
})

describe('with a limit of two newest versions, the second version', () => {
  /** Saves the last of these versions, and returns what is dropped. */
  async function save(
    t: TestContext,
    versions: Content[],
    { results = [] as SavedContent[], lost = [] as Content[] } = {}
  ) {
    t.mock.property(historyLimits, 'newestVersions', 2)
    t.mock.property(historyLimits, 'judgedFiles', 2)
    const past = versions.slice(0, -1).map((content, at): SavedContent => [BUCKET, '/d', 10 * (at + 1), content])
    const { folders, removed, entry, places } = open(t, [...past, ...results])
    const last = entry(versions.at(-1)!)
    folders.lose(...lost)
    return { dropped: (await saveVersion(removed, last, TIMES)).map(({ cid }) => cid), places: await places() }
  }
  const four = (make: (text: string) => Content, texts = '1234'): Content[] => [...texts].map(make)
  const cases: Record<string, [versions: Content[], isDropped: boolean, lost?: Content[]]> = {
    'stays within the limit': [['1', '2', '3'], false],
    'of a file is dropped': [['1', '2', '3', '4'], true],
    'of a file is dropped although others are equal': [['2', '2', '3', '3'], true],
    'is dropped if the next one is equal': [four((a) => ({ a }), '1223'), true],
    'is dropped if its replaced files change in all versions': [four((a) => ({ a, b: a, same: 's' })), true],
    'stays if too many files would have to be judged': [four((a) => ({ a, b: a, c: a })), false],
    'stays if one of its files has too few versions': [four((a) => ({ a, b: a === '4' ? '3' : a })), false],
    'stays if it has the first version of a file': [[{ b: '1' }, ...four((a) => ({ a }), '234')], false],
    'stays if the next one only adds files': [[{ a: '1' }, { a: '2' }, { a: '2', b: '3' }, { a: '4' }], false],
    'stays if a file replaces its folder': [['1', { a: '2' }, '3', '4'], false],
    'stays if a file replaces an inner folder': [[{ a: '1' }, { a: { b: '2' } }, { a: '3' }, { a: '4' }], false],
    'stays if it cannot be compared': [four((a) => ({ a, s: { a } })), false, [{ a: '3' }]],
    'stays if another version cannot be read': [four((a) => ({ a })), false, [{ a: '1' }]]
  }
  for (const [name, [versions, isDropped, lost = []]] of Object.entries(cases))
    it(name, async (t) => {
      const { dropped, places } = await save(t, versions, { lost })
      assert.deepEqual([dropped, places.includes('18000 /d 20')], [isDropped ? [cidOf(versions[1]!)] : [], !isDropped])
    })

  for (const stored of ['2', 'other'])
    it(stored === '2' ? 'takes its own result with it' : 'leaves a result with other content', async (t) => {
      const results = [5, 10, 20].map((atMs): SavedContent => [RESULTS, '/d', atMs, stored])
      const { places } = await save(t, ['1', '2', '3', '4'], { results })
      const kept = stored === '2' ? [20, 5] : [10, 20, 5]
      assert.deepEqual(
        places.slice(3),
        kept.map((atMs) => `18000.5 /d ${atMs}`)
      )
    })
})

describe('the result of a sync', () => {
  const cases: Record<string, [past: SavedContent[], replaced: string | undefined, places: string[]]> = {
    'is saved for a new destination': [[], undefined, ['18000.5 /d 100']],
    'is not saved twice': [[[4000.5, '/d', 7, 'new']], 'new', ['4000.5 /d 7']],
    'renews the result that it replaces': [[[4000.5, '/d', 7, 'old']], 'old', ['18000.5 /d 100', '18000.5 /d 7']],
    'leaves a result that was replaced earlier': [
      [[4000.5, '/d', 7, 'old']],
      'edited',
      ['18000.5 /d 100', '4000.5 /d 7']
    ],
    'follows a result of the same time': [[[RESULTS, '/d', 100, 'old']], 'old', ['18000.5 /d 100', '18000.5 /d 101']],
    'is compared with the newest result, in whichever bucket': [
      [
        [2000.5, '/d', 8, 'new'],
        [4000.5, '/d', 7, 'old'],
        [6000, '/d', 9, 'old']
      ],
      'old',
      ['2000.5 /d 8', '4000.5 /d 7', '6000 /d 9']
    ]
  }
  for (const [name, [past, replaced, expected]] of Object.entries(cases))
    it(name, async (t) => {
      const { removed, entry, places } = open(t, past)
      await saveResult(removed, entry('new'), replaced && cidOf(replaced), TIMES)
      assert.deepEqual(await places(), expected)
    })

  it('leaves an expiring bucket only if it is the newest one, and the tree still has it', async (t) => {
    const old = ['/changed', '/gone', '/later', '/same'].map((path): SavedContent => [2000.5, path, 7, 'x'])
    const { folders, removed, places } = open(t, [...old, [4000.5, '/later', 8, 'x']])
    await renewResults(removed, removed.fork(folders.add({ changed: 'y', later: 'x', same: 'x' })), '/2000.5', TIMES)
    assert.deepEqual(await places(), [
      '18000.5 /same 7',
      '2000.5 /changed 7',
      '2000.5 /gone 7',
      '2000.5 /later 7',
      '4000.5 /later 8'
    ])
  })

  it('is dropped with an entry in or above it, unless it was replaced earlier', async (t) => {
    const results = ['/a', '/b/c', '/b/old', '/other'].map((path): SavedContent => [2000.5, path, 7, 'x'])
    const { removed, entry, places } = open(t, [...results, [2000, '/a', 7, 'y'], [2000, '/b/old', 8, 'x']])
    await dropResults(removed, [entry('x', '/a/file'), entry('x', '/b')])
    assert.deepEqual(await places(), ['2000 /a 7', '2000 /b/old 8', '2000.5 /b/old 7', '2000.5 /other 7'])
  })
})

it('neither drops the version of a folder nor renews a result once the editor is full', async (t) => {
  t.mock.property(historyLimits, 'newestVersions', 1)
  const { folders, removed, entry, places } = open(t, [
    [BUCKET, '/d', 1, { a: '1' }],
    [BUCKET, '/d', 2, { a: '2' }],
    [2000.5, '/r', 7, 'x']
  ])
  const files = removed.fork(folders.add({ r: 'x' }))
  t.mock.getter(removed, 'isFull', () => true)
  await saveVersion(removed, entry({ a: '3' }), TIMES)
  await renewResults(removed, files, '/2000.5', TIMES)
  assert.deepEqual(await places(), ['18000 /d 1', '18000 /d 100', '18000 /d 2', '2000.5 /r 7'])
})
