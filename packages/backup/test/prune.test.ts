import assert from 'node:assert/strict'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { beforeEach, describe, it } from 'node:test'
import { RAW } from '@quorate/ipfs/dag'
import { CID } from 'multiformats/cid'
import { createBackup } from '../src/create/create-backup.ts'
import { reportDamage } from '../src/format/layout.ts'
import { chooseKept, type KeepRules } from '../src/prune/keep.ts'
import { type PruneOptions, pruneBackups } from '../src/prune/prune-backups.ts'
import { restoreBackup } from '../src/restore/restore-backup.ts'
import { openTarget } from '../src/targets/open-target.ts'
import { assertWhole, signal, storedBlocks } from './support/judge.ts'
import { MemoryDestination } from './support/memory-destination.ts'
import { MemorySource } from './support/memory-source.ts'
import { MemoryTarget } from './support/memory-target.ts'

describe('chooseKept', () => {
  /** An ID is a time of 2026. `!`: incomplete, `*`: of another cluster, `-`: no pins, `_`: no content, `.`: one tiny pin, `<`: its log began again, `k`: with the keys of names, `?`: without them. It is April 1. */
  const kept = (ids: string, rules: KeepRules): string => {
    const backups = ids.split(' ').map((id, at, all) => ({
      id,
      timeMs: Date.parse(`2026-${id.slice(0, 8)}:00Z`),
      index:
        at -
        Math.max(
          0,
          all.findLastIndex((other, where) => where <= at && other.endsWith('<'))
        ),
      pinCount: /-<?$/.test(id) ? 0 : id.endsWith('.') ? 1 : 10,
      bytes: /[-_][<!]?$/.test(id) ? 0 : id.endsWith('.') ? 1 : 1000,
      isComplete: !id.endsWith('!'),
      extraKinds: id.endsWith('k') ? (['names'] as const) : [],
      ...(id.endsWith('?') && { namesLeftOut: 1 }),
      cluster: `${id.endsWith('*')}`
    }))
    return [...chooseKept(backups, rules, Date.parse('2026-04-01'))].sort().join(' ')
  }

  it('keeps the newest backup of each period', () => {
    // The first of March is a Sunday.
    const ids = '01-31T00 02-27T00 02-28T23 03-01T00 03-01T23 03-02T00 03-02T01'
    assert.equal(kept(ids, { last: 0 }), ids)
    assert.equal(kept(ids, { last: 2 }), '03-02T00 03-02T01')
    assert.equal(kept(ids, { daily: 3 }), '02-28T23 03-01T23 03-02T01')
    assert.equal(kept(ids, { weekly: 3 }), '01-31T00 03-01T23 03-02T01')
    assert.equal(kept(ids, { last: 2, monthly: 2 }), '02-28T23 03-02T00 03-02T01')
    assert.throws(() => kept(ids, { daily: -1 }), { code: 'bad-request', message: /-1 daily/ })
  })

  it('accepts only whole numbers in each rule, and begins a week on Monday', () => {
    for (const name of ['last', 'daily', 'weekly', 'monthly'])
      for (const count of [-1, 1.5, Number.NaN])
        assert.throws(() => kept('03-01T00', { [name]: count }), { code: 'bad-request' })
    assert.equal(kept('02-22T23 02-23T00 02-28T23 03-01T23 03-02T00', { weekly: 9 }), '02-22T23 03-01T23 03-02T00')
  })

  it('tells backups without pins from backups without content', () => {
    assert.equal(kept('03-01T00 03-02T00_ 03-03T00-', { last: 1 }), '03-01T00 03-02T00_ 03-03T00-')
  })

  it('keeps no further backup for the keys of names if none has them, or if the newest has not left them out', () => {
    assert.equal(kept('03-01T00 03-02T00?', { last: 1 }), '03-02T00?')
    assert.equal(kept('03-01T00k 03-02T00? 03-03T00', { last: 1 }), '03-03T00')
  })

  it('keeps no backup before a loss unless that is asked for, even if it is dated in the future', () => {
    assert.equal(kept('11-01T00 11-02T00.', { last: 1 }), '11-02T00.')
  })

  it('lets neither incomplete backups nor those of another cluster displace a complete one', () => {
    assert.equal(kept('03-01T00! 03-02T00 03-03T00! 03-04T00! 03-05T00*', { last: 1 }), '03-02T00 03-04T00! 03-05T00*')
  })

  it('keeps incomplete backups beside the complete ones, and lets none without pins or content displace them', () => {
    assert.equal(kept('03-01T00! 03-02T00! 03-03T00-', { last: 10, daily: 7 }), '03-01T00! 03-02T00! 03-03T00-')
    assert.equal(kept('03-01T00! 03-02T00! 03-03T00.', { last: 1 }), '03-02T00! 03-03T00.')
    assert.equal(kept('03-01T00 03-01T01- 03-01T02-', { daily: 1 }), '03-01T00 03-01T02-')
    assert.equal(kept('03-01T00! 03-02T00_! 03-03T00_!', { last: 1 }), '03-01T00! 03-03T00_!')
  })

  it('keeps the last keys of names while later backups leave them out', () => {
    assert.equal(kept('03-01T00k 03-02T00k 03-03T00? 03-04T00?', { last: 1 }), '03-02T00k 03-04T00?')
    assert.equal(kept('03-01T00k 03-02T00', { last: 1 }), '03-02T00')
  })

  it('lets no backup from the future displace one of the present', () => {
    assert.equal(kept('03-30T00 03-31T00 11-01T00 12-01T00', { last: 1, daily: 1 }), '03-31T00 12-01T00')
  })

  it('tells a new cluster from a lost one with the same ID', () => {
    const left = '03-02T00 03-03T00-< 03-04T00- 03-06T00.'
    assert.equal(kept('03-01T00 03-02T00 03-03T00-< 03-04T00- 03-05T00. 03-06T00.', { last: 1 }), left)
  })

  it('keeps the backup before a loss for the days that are asked for', () => {
    const ids = '03-19T00 03-20T00 03-21T00. 03-22T00.'
    assert.equal(kept(ids, { last: 1, beforeLossDays: 14 }), '03-20T00 03-22T00.')
    assert.equal(kept(ids, { last: 1, beforeLossDays: 12 }), '03-22T00.')
    assert.equal(kept(ids, { beforeLossDays: 14 }), ids)
  })
})

describe('pruneBackups', () => {
  let source: MemorySource
  let target: MemoryTarget
  beforeEach(() => {
    source = new MemorySource()
    target = new MemoryTarget()
  })
  const create = async (carBytes?: number) => (await createBackup({ source, target }, { carBytes }, signal)).backup.id
  const prune = (options: PruneOptions = {}) => pruneBackups(target, options, signal)

  it('repacks a mostly unused file, and writes nothing in a dry run', async () => {
    source.pin(source.node(source.leaf('a')))
    const large = source.pin(source.leaf('x'.repeat(5000)))
    const old = await create()
    source.pins.delete(large.toString())
    const id = await create()
    const before = target.copy().files
    const dry = await prune({ remove: [old.slice(-16, -6)], dryRun: true })
    assert.deepEqual(target.files, before)
    const real = await prune({ remove: [old] })
    assert.deepEqual({ ...dry, freedBytes: 0 }, { ...real, freedBytes: 0 })
    assert.deepEqual([real.removed, real.repackedFileCount, real.freedBytes > 5000], [[old], 1, true])
    assert.deepEqual([await assertWhole(target), storedBlocks(target).length, target.files.size], [[id], 2, 5])
    await assert.rejects(prune({ remove: [old] }), { code: 'no-such-backup' })
  })

  it('keeps the content of incomplete backups in a folder after all pins were removed', async (t) => {
    const root = await mkdtemp(join(tmpdir(), 'quorate-prune-'))
    t.after(() => rm(root, { recursive: true }))
    await using folder = await openTarget(root, { create: true, env: {} })
    source.pin(new MemorySource().leaf('absent'))
    source.pin(source.leaf('a'), { name: 'a' })
    await createBackup({ source, target: folder }, {}, signal)
    source.pins.clear()
    await createBackup({ source, target: folder }, {}, signal)
    assert.deepEqual((await pruneBackups(folder, { keep: { last: 1, daily: 7 } }, signal)).removed, [])
    const destination = new MemoryDestination()
    const { failed } = await restoreBackup({ target: folder, destination }, { select: ['a'] }, signal)
    assert.deepEqual([destination.pins.size, failed], [1, []])
  })

  it('keeps a block that is stored under another codec, but not its links', async () => {
    const node = source.pin(source.node(source.leaf('a')))
    const old = await create(1)
    source.pins.clear()
    source.pin(CID.createV1(RAW, node.multihash))
    await create(1)
    await prune({ remove: [old] })
    assert.deepEqual([(await assertWhole(target)).length, storedBlocks(target).length], [1, 1])
  })

  it('deletes a damaged file only when its blocks are stored again', async () => {
    source.pin(source.node(source.leaf('a')))
    await create()
    const path = target.paths('blocks')[0]!
    target.flip(path, -1)
    await reportDamage(target, [path], signal)
    assert.match((await prune()).warnings.join(), /does not match its CID/)
    assert.ok(target.files.has(path))
    await create()
    assert.deepEqual((await prune()).warnings, [])
    assert.deepEqual([target.files.has(path), target.paths('retired')], [false, []])
    assert.equal((await assertWhole(target)).length, 2)
  })

  it('never deletes the intact one of two copies', async () => {
    source.pin(source.leaf('a'))
    await create()
    const other = new MemoryTarget()
    await createBackup({ source, target: other }, {}, signal)
    const both = new Map([...target.files, ...other.files])
    for (const path of new MemoryTarget(both).paths('blocks')) {
      target = new MemoryTarget(both).copy()
      target.flip(path, -1)
      await prune()
      await prune()
      assert.deepEqual([(await assertWhole(target)).length, storedBlocks(target).length], [2, 1])
    }
  })

  it('removes nothing while it is unknown what a kept backup needs', async () => {
    source.pin(source.node(source.leaf('a')))
    const id = await create(1)
    const intact = target.copy()
    for (const folder of ['blocks', 'pins', 'backups']) {
      target = intact.copy()
      const path = target.paths(folder)[0]!
      if (folder === 'blocks') target.files.delete(path)
      else target.flip(path, 20)
      const before = target.copy().files
      await assert.rejects(prune(), { code: 'damaged', message: new RegExp(`need: ${id}`) })
      assert.deepEqual(target.files, before)
      await prune({ remove: [id] })
      assert.equal(target.files.size, 1)
    }
  })
})
