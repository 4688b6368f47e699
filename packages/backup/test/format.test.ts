import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import { describe, it } from 'node:test'
import * as fc from 'fast-check'
import { createBackup } from '../src/create/create-backup.ts'
import { BlockGraph, NONE } from '../src/format/block-graph.ts'
import { decodeIndex } from '../src/format/block-index.ts'
import { readCar } from '../src/format/car-file.ts'
import { sha256 } from '../src/format/layout.ts'
import { lockTarget } from '../src/format/lock.ts'
import { readManifest } from '../src/format/manifest.ts'
import { readPinFile } from '../src/format/pin-list.ts'
import { signal } from './support/judge.ts'
import { MemorySource } from './support/memory-source.ts'
import { MemoryTarget } from './support/memory-target.ts'

async function smallBackup(): Promise<MemoryTarget> {
  const [source, target] = [new MemorySource(), new MemoryTarget()]
  source.pin(source.node(source.leaf('a'), source.leaf('')))
  await createBackup({ source, target }, {}, signal)
  return target
}

describe('the files of a backup', () => {
  it('show a change of any byte', async () => {
    const target = await smallBackup()
    const car = target.paths('blocks')[0]!
    const checks: Record<string, (path: string) => Promise<void>> = {
      blocks: async (path) => assert.ok((await readCar(target, path, signal)).damage),
      index: async (path) => assert.ok(!decodeIndex(car, (await target.get(path))!, () => assert.fail())),
      pins: (path) => assert.rejects(readPinFile(target, path, signal), { code: 'damaged' }),
      backups: (path) => assert.rejects(readManifest(target, path, signal), { code: 'damaged' })
    }
    for (const [folder, check] of Object.entries(checks)) {
      const path = target.paths(folder)[0]!
      await assert.rejects(check(path))
      for (let at = 0; at < target.files.get(path)!.bytes.length; at++) {
        target.flip(path, at)
        await check(path)
        target.flip(path, at)
      }
    }
  })

  it('cannot name a path outside the target', async () => {
    const target = await smallBackup()
    const json = JSON.parse(target.files.get(target.paths('backups')[0]!)!.bytes.toString())
    const file = JSON.stringify({ ...json, pin_files: ['pins/../../secret'] })
    const path = `backups/20260101-000000-${sha256(file).slice(0, 16)}.json`
    await target.put(path, [Buffer.from(file)])
    await assert.rejects(readManifest(target, path, signal), { code: 'damaged', message: /pin_files/ })
  })

  it('give a usable graph or none, for any index with a valid checksum', async () => {
    const target = await smallBackup()
    const valid = target.files.get(target.paths('index')[0]!)!.bytes.subarray(0, -32)
    const changes = fc.array(fc.tuple(fc.nat(valid.length - 1), fc.nat(255)), { maxLength: 3 })
    const property = fc.property(changes, (bytes) => {
      const body = Buffer.from(valid)
      for (const [at, byte] of bytes) body[at] = byte
      const file = Buffer.concat([body, createHash('sha256').update('car').update(body).digest()])
      const graph = new BlockGraph()
      const isValid = decodeIndex('car', file, (entry) => graph.add(0, entry))
      assert.equal(graph.size > 0, isValid)
      const findGap = graph.gapFinder()
      for (let node = 0; node < graph.size; node++) assert.ok(findGap(node) < graph.size)
    })
    await fc.assert(property, { numRuns: 500 })
  })

  it('may contain a forged cycle', () => {
    const graph = new BlockGraph()
    const cid = new MemorySource().node().bytes
    graph.add(0, { cid, offset: 0, length: 1, links: [cid] })
    assert.equal(graph.gapFinder()(graph.node(cid)), NONE)
  })
})

describe('lockTarget', () => {
  const now = { lockWaitMs: 0 }

  it('keeps only prune apart from the others, and waits for the holder', async () => {
    const target = new MemoryTarget()
    const others = new AsyncDisposableStack()
    for (const kind of ['create', 'create', 'read'] as const) others.use(await lockTarget(target, kind, now, signal))
    await assert.rejects(lockTarget(target, 'prune', now, signal), { code: 'locked', message: /a backup \(process/ })
    await using _prune = await lockTarget(target, 'prune', { onWait: () => void others.disposeAsync() }, signal)
    for (const kind of ['create', 'read', 'prune'] as const)
      await assert.rejects(lockTarget(target, kind, now, signal), { code: 'locked' })
  })

  it('removes the lock of an ended process at once, unless it is from another machine', async () => {
    const target = new MemoryTarget()
    await using lock = await lockTarget(target, 'create', now, signal)
    const path = target.paths('locks')[0]!
    const ended = { ...JSON.parse(target.files.get(path)!.bytes.toString()), pid: spawnSync('true').pid }
    await target.put(path, [Buffer.from(JSON.stringify({ ...ended, host: 'other' }))])
    await assert.rejects(lockTarget(target, 'prune', now, signal), { message: /on other/ })
    await target.put(path, [Buffer.from(JSON.stringify(ended))])
    await using _prune = await lockTarget(target, 'prune', now, signal)
    await assert.rejects(lock.confirm(signal), { code: 'locked' })
  })

  it('renews its lease', async (t) => {
    t.mock.timers.enable({ apis: ['setInterval'] })
    const target = new MemoryTarget()
    await using _lock = await lockTarget(target, 'read', now, signal)
    target.expireLocks()
    t.mock.timers.tick(20_000)
    await assert.rejects(lockTarget(target, 'prune', now, signal), { code: 'locked' })
  })

  it('lets only a reader go on in a read-only target', async () => {
    const target = new MemoryTarget()
    target.before = (operation) => assert.ok(operation === 'get' || operation === 'list', 'read-only')
    await using _lock = await lockTarget(target, 'read', now, signal)
    await assert.rejects(lockTarget(target, 'create', now, signal), /read-only/)
  })
})
