/** Compares the product with the reference on fixed seeds, and states the cases that users have met. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { historyLimits } from '../../packages/service/src/features/files/history-limits.ts'
import { Comparison, compare } from './comparison.ts'
import { textOf } from './nodes.ts'
import { drawSteps } from './steps.ts'

const SEED = Number(process.env.QUORATE_SEED ?? 1)
const KEEP = 'keep 28800000'

it('does what the reference does in 150 sequences', async () => {
  const kinds = new Set<string>()
  for (let seed = SEED; seed < SEED + 150; seed++) {
    const { steps, failure } = await compare(drawSteps(seed))
    assert.equal(failure?.message, undefined, `npm run test:history -- --seed ${seed} --minutes 0`)
    for (const step of steps) kinds.add(step.split(' ')[0]!)
  }
  assert.equal(kinds.size, 18, `only these steps have applied: ${[...kinds]}`)
})

/** Runs a script beside the reference, and returns what a user would see afterwards. */
async function after(script: string) {
  const comparison = new Comparison()
  const steps = `${KEEP}; ${script}`.split('; ')
  assert.deepEqual(await compare(steps, comparison), { steps })
  const { product, plan, purged } = comparison
  const saved = product.past().map(({ path, node }) => `${path} ${textOf(node)}`)
  const rows = await Array.fromAsync(product.files.removed('/'), ({ path }) => path)
  const [leftOut, doubtful] = [plan?.leftOut, plan?.doubtful].map((list) => list?.map(({ path }) => path))
  return {
    product,
    tree: textOf(product.nodeOf(product.current.root)),
    saved: saved.sort(),
    rows: rows.sort(),
    leftOut,
    doubtful,
    isUnrecorded: plan?.isUnrecorded,
    purged
  }
}

describe('a rollback', () => {
  const cases: Record<string, [script: string, leftOut: string[], doubtful: string[]]> = {
    'keeps the originals of a purged copy': ['sync /p /a=x /b=y; stop; cp /p /c; rm /c; purge /c; mkdir /m', [], []],
    'leaves out a purged file, but not its copy': ['write /a x; write /b x; stop; rm /a; purge /a', ['/a'], []],
    'leaves out a purged folder': ['sync /d /a=x /s/b=y; write /e z; stop; rm /d; purge /d', ['/d'], []],
    'leaves out only what a sync has deleted': [
      'sync /d /a=x /s/b=y /s/c=z; stop; sync /d /s/c=-; purge /d',
      ['/d/s/c'],
      []
    ],
    'keeps what was moved out of a purged folder': [
      'write /d/a x; write /d/b y; stop; mv /d/b /b; rm /d; purge /d',
      ['/d/a'],
      []
    ],
    'keeps a file that was written after the purged one': ['write /a x; write /a y; stop; purge /a; mkdir /m', [], []],
    'keeps other empty files': ['write /a ; stop; write /b ; rm /b; purge /b; mkdir /m', [], []],
    'asks about a file that may have been moved': [
      'write /a x; write /k y; stop; mv /a /b; rm /b; purge /b',
      [],
      ['/a']
    ],
    'asks about an earlier form of a purged file': [
      'write /a x; write /k y; stop; append /a; rm /a; purge /a',
      [],
      ['/a']
    ],
    'asks about the last copy of what a sync has renamed': [
      'write /d/a x; stop; sync /d /a=- /b=x; purge /d',
      [],
      ['/d/a']
    ]
  }
  for (const [name, [script, leftOut, doubtful]] of Object.entries(cases))
    it(name, async () => {
      const found = await after(`${script}; rollback keep`)
      assert.deepEqual([found.leftOut, found.doubtful], [leftOut, doubtful])
    })

  it('drops the doubtful files if the admin says so', async () => {
    const script = 'write /a x; write /k y; stop; mv /a /b; rm /b; purge /b'
    assert.equal((await after(`${script}; rollback keep`)).tree, '{a: "x", k: "y"}')
    assert.equal((await after(`${script}; rollback drop`)).tree, '{k: "y"}')
  })

  it('does not bring back a removed file that was restored, removed again and purged', async () => {
    const script = 'write /k y; write /a x; rm /a; stop; restore /a newest; rm /a; mkdir /m; purge /a; rollback keep'
    const { saved, doubtful } = await after(script)
    assert.deepEqual([saved, doubtful], [[], []])
  })

  it('takes a purged file out of a result that the lost version had dropped', async () => {
    const { saved } = await after('sync /a/a /f=x; sync /a /a/g=y; keep 0; stop; rm /a/a; purge /a; rollback keep')
    assert.deepEqual(
      saved.filter((entry) => entry.startsWith('/a ')),
      ['/a {a: {g: "y"}}']
    )
  })

  it('asks about a dropped result that shares files with a purged folder too large to record', async () => {
    const syncs = 'write /ab x; sync /a /a/a=z /b/a=(0); sync /a /a=- /ab/ab=y /ab=y'
    const { saved, doubtful } = await after(`limits 542; ${syncs}; stop; keep 0; rm /a; purge /; rollback drop`)
    assert.deepEqual([saved, doubtful], [[], ['/a']])
  })

  it('warns if a version that has given way may have a file of such a folder', async () => {
    const steps = 'keep default; write /d/a x; rm /d/a; write /d/a x; write /d/b z; rm /d; write /k w'
    const script = `limits 542; ${steps}; stop; free 1; purge /d; mkdir /m; rollback keep`
    const { saved, isUnrecorded } = await after(script)
    assert.deepEqual([saved, isUnrecorded], [['/d/a "x"'], true])
  })

  it('keeps the other files of a saved folder from which one was purged', async () => {
    const { saved } = await after('sync /d /a=x /b=y; sync /d /a=- /b=z; stop; purge /d/a; mkdir /m; rollback keep')
    assert.deepEqual(saved, ['/d {b: "y"}', '/d {b: "y"}', '/d {b: "z"}'])
  })
})

describe('a rename', () => {
  const both = ['/doc "x"', '/doc "y"']
  const cases: Record<string, [script: string, saved: string[]]> = {
    'takes the versions along': ['mv /doc /new', ['/new "x"']],
    'of a folder takes the versions in it along': ['mkdir /d; mv /doc /d/doc; mv /d /e', ['/e/doc "x"']],
    'is a step of a save in Word': ['write /A z; mv /doc /B; mv /A /doc; rm /B', both],
    'is a step of a save in vim': ['mv /doc /doc~; write /doc z; rm /doc~', both],
    'is a step of a save whose upload is delayed': ['mv /doc /doc~; rm /doc~; write /doc z', both],
    'leaves the versions to a document whose backup stays': ['mv /doc /doc~; write /doc z', ['/doc "x"']],
    'is final after a minute': ['mv /doc /new; wait 60000; write /doc z; rm /new', ['/new "x"', '/new "y"']],
    'is final once the file has changed': ['mv /doc /new; write /new w; write /doc z', ['/new "x"', '/new "y"']],
    'leaves nothing after a purge of the new name': ['mv /doc /new; rm /new; purge /new; write /doc z', []]
  }
  for (const [name, [script, saved]] of Object.entries(cases))
    it(name, async () => assert.deepEqual((await after(`write /doc x; write /doc y; ${script}`)).saved, saved))

  it('finds the versions that syncs have saved', async () => {
    const { tree } = await after('sync /d /a=x; sync /d /a=y; mv /d/a /b; restore /b newest')
    assert.equal(tree, '{b: "x", d: {}}')
  })

  it('never gives a version the time of a saved folder that has its path', async () => {
    for (const [first, second] of [
      ['mv /a/a /b; rm /b; mkdir /b', 'mv /a/a /b/b'],
      ['mkdir /b; mv /a/a /b/b; rm /b', 'mv /a/a /b']
    ]) {
      const { product } = await after(`sync /a /a/b=x; sync /a /a=y; ${first}; write /a/a z; ${second}`)
      const times = await Array.fromAsync(product.files.removed('/b/b'), ({ removedAtMs }) => removedAtMs)
      assert.ok(times.length > 1)
      assert.equal(new Set(times).size, times.length)
    }
  })

  it('does not let saves exceed the limit of versions', async () => {
    const saves = Array.from({ length: 20 }, (_, n) => `mv /doc /${n}.tmp; write /doc (${n}); rm /${n}.tmp`)
    assert.deepEqual((await after(['write /doc x', ...saves].join('; '))).rows, Array(16).fill('/doc'))
  })

  it('into a folder takes the versions along, and so does one that replaces its destination first', async () => {
    const { product } = await after('write /doc x; write /doc y; mkdir /d; mkdir /e')
    const paths = () => product.past().map(({ path }) => path)
    await product.send({ edits: [{ op: 'mv', from: '/doc', path: '/d' }] })
    assert.deepEqual(paths(), ['/d/doc'])
    await product.send({
      edits: [
        { op: 'rm', path: '/e', force: true },
        { op: 'mv', from: '/d/doc', path: '/e' }
      ]
    })
    assert.deepEqual(paths(), ['/e'])
  })

  it('does not let a rollback bring back a version that was purged under the new name', async () => {
    const { saved } = await after('write /a x; write /a y; stop; mv /a /b; purge /b; rollback drop')
    assert.deepEqual(saved, [])
  })
})

describe('the restore of a folder', () => {
  const emptied = 'write /d/a x; write /d/s/b y; write /d/c z; write /d/c w; rm /d/a; rm /d/s/b; rm /d/s'
  const cases: Record<string, [script: string, tree: string, rows: string[]]> = {
    'adds the removed files, and overwrites none': ['undo /d all', '{a: "x", c: "w", s: {b: "y"}}', ['/d/c']],
    'brings back a folder that is gone': ['rm /d/c; rm /d; undo /d all', '{a: "x", c: "w", s: {b: "y"}}', ['/d/c']],
    'leaves out earlier removals': ['undo /d 2', '{c: "w", s: {b: "y"}}', ['/d/a', '/d/c']],
    'undoes overwrites if it is forced': ['undo /d 0 force', '{a: "x", c: "z", s: {b: "y"}}', ['/d/c', '/d/c']],
    'takes a folder that was deleted at once as it was': ['rm /d; undo /d all', '{c: "w"}', ['/d/a', '/d/c', '/d/s/b']]
  }
  for (const [name, [script, tree, rows]] of Object.entries(cases))
    it(name, async () => {
      const found = await after(`${emptied}; ${script}`)
      assert.deepEqual([found.tree, found.rows], [`{d: ${tree}}`, rows])
    })

  it('replaces nothing that the tree would not keep', async () => {
    const { product } = await after('write /d/a x; write /d/a y; keep 0; write /d/a z')
    await assert.rejects(
      product.files.restore('/d', { sinceMs: 1, overwrite: true }),
      /no retention period.*files keep/
    )
  })

  it('does not go on to later versions if it is repeated', async () => {
    const { product } = await after('write /d/a x; write /d/a y; write /d/a z; rm /d/a; undo /d 0 force')
    await assert.rejects(product.files.restore('/d', { sinceMs: 1, overwrite: true }), { code: 'not-found' })
  })
})

it('finds removed files by their names, also inside deleted folders', async () => {
  const script = 'write /d/s/Tax x; write /d/b y; rm /d; write /tax z; rm /tax; sync /m /tax=x /k/tax=y; sync /m /tax=-'
  const { product } = await after(script)
  const find = (search: string) => Array.fromAsync(product.files.removed('/', { search }))
  const rows = await find('tax')
  assert.deepEqual(rows.map(({ path }) => path).sort(), ['/d/s/Tax', '/m/tax', '/tax'])
  assert.deepEqual(
    (await find('d/s')).map(({ path }) => path),
    ['/d/s']
  )
  for (const { path, cid, removedAtMs } of rows)
    assert.equal((await product.files.restore(path, { removedAtMs })).restored.cid, cid)
})

describe('a purge', () => {
  it('leaves the unchanged files of a folder in the saved syncs', async () => {
    const { saved, purged } = await after('sync /data /docs/a=x /docs/b=y; sync /data /docs/a=z; purge /data/docs')
    assert.deepEqual(saved, ['/data {docs: {a: "z", b: "y"}}', '/data {docs: {b: "y"}}', '/data {docs: {b: "y"}}'])
    assert.equal(purged?.purged, 1)
  })

  it('names the earlier path of a moved file, where it is listed and can be purged', async () => {
    const script = 'sync /b /.env=x /a=y; mv /b /archive; rm /archive/.env; purge /archive/.env'
    const first = await after(script)
    assert.deepEqual([first.purged?.elsewhere, first.rows], [[{ where: 'past', path: '/b/.env' }], ['/b']])
    const second = await after(`${script}; purge /b/.env`)
    assert.deepEqual([second.purged, second.saved], [{ purged: 1, elsewhere: [] }, ['/b {a: "y"}']])
  })

  it('names copies in the tree and in shares', async () => {
    const { purged } = await after('write /d/a x; share /d; cp /d/a /b; rm /d/a; purge /d/a')
    assert.deepEqual(
      purged?.elsewhere?.map(({ where, path }) => `${where} ${path}`),
      ['tree /b', 'share /d/a']
    )
  })
})

describe('the default history', () => {
  const cases: Record<string, [script: string, saved: string[]]> = {
    'gives way oldest first, whatever the names': ['write /b x; write /a y; rm /b; rm /a; free 1', ['/a "y"']],
    'gives way across its buckets': [
      'write /b x; rm /b; wait 400000000; write /a y; rm /a; write /a z; rm /a; free 2',
      ['/a "z"']
    ],
    'gives way, and an older firm version stays': [
      `${KEEP}; write /a x; rm /a; keep default; write /a y; rm /a; free 99`,
      ['/a "x"']
    ],
    'is firm if an admin has set the same period': ['keep 2592000000; write /a x; rm /a; free 99', ['/a "x"']],
    'gives way after an admin has set a period': [`write /a x; rm /a; ${KEEP}; write /b y; rm /b; free 99`, ['/b "y"']],
    'keeps the result of a sync that the tree still has': ['sync /d /a=x; write /b y; rm /b; free 1', ['/d {a: "x"}']],
    'lasts 30 days': ['write /a x; rm /a; wait 2591999000', ['/a "x"']],
    'expires within 34 days': ['write /a x; rm /a; wait 2937600000', []]
  }
  for (const [name, [script, saved]] of Object.entries(cases))
    it(name, async () => assert.deepEqual((await after(`keep default; ${script}`)).saved, saved))

  it('gives way only as far as needed in a bucket that is too large to sort', async (t) => {
    t.mock.property(historyLimits, 'sortedVersions', 1)
    const { rows } = await after('keep default; write /a x; write /b y; write /c z; rm /a; rm /b; rm /c; free 2')
    assert.deepEqual(rows, ['/c'])
  })
})

describe('without a retention period', () => {
  it('no result of a sync keeps a deleted file', async () => {
    for (const step of ['sync /d /a=-', 'rm /d/a', 'write /d/a z', 'rm /d'])
      assert.deepEqual((await after(`sync /d /a=x /b=y; keep 0; ${step}`)).saved, [], step)
  })

  it('what was saved before stays, and its deleted files are listed', async () => {
    const { saved, rows } = await after('sync /d /a=x /b=y; sync /d /b=z; keep 0; sync /d /a=-; sync /d /b=w')
    assert.deepEqual([saved, rows], [Array(2).fill('/d {a: "x", b: "y"}'), ['/d', '/d/a', '/d/b']])
  })
})
