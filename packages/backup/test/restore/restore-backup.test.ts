import assert from 'node:assert/strict'
import { beforeEach, describe, it } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { DAG_PB, matchesCid } from '@quorate/ipfs/dag'
import { base36 } from 'multiformats/bases/base36'
import type { CID } from 'multiformats/cid'
import { type CreateOptions, createBackup } from '../../src/create/create-backup.ts'
import type { Block, RestoreDestination } from '../../src/ports.ts'
import { type RestoreOptions, restoreBackup } from '../../src/restore/restore-backup.ts'
import { MemoryDestination } from '../support/memory-destination.ts'
import { MemorySource } from '../support/memory-source.ts'
import { MemoryTarget } from '../support/memory-target.ts'

const signal = new AbortController().signal
const PAST = '2001-01-01T00:00:00Z'

describe('restoreBackup', () => {
  let source: MemorySource
  let target: MemoryTarget
  let destination: MemoryDestination
  beforeEach(() => {
    source = new MemorySource()
    target = new MemoryTarget()
    destination = new MemoryDestination()
  })
  const backUp = (options: CreateOptions = {}) => createBackup({ source, target }, options, signal)
  const restore = (options: RestoreOptions = {}) => restoreBackup({ target, destination }, options, signal)
  const file = (name: string, fields = {}): CID =>
    source.pin(source.node(...[1, 2, 3].map((n) => source.leaf(`${name}/${n}`.padEnd(1000)))), { name, ...fields })
  const names = (): string[] => [...destination.pins.values()].map((line) => JSON.parse(line).name).sort()
  const carWith = (text: string): string =>
    target.paths('blocks').find((path) => target.files.get(path)!.bytes.includes(text))!
  const flipText = (text: string): string => {
    const path = carWith(text)
    target.flip(path, target.files.get(path)!.bytes.indexOf(text))
    return path
  }
  const sharded = (name: string, fields = {}): void => {
    const root = source.leaf(`${name} root`)
    let reference: string | null = null
    for (const n of [0, 1]) {
      const shard = source.node(source.leaf(`${name} part ${n}`))
      source.pin(shard, { name: `${name}-shard-${n}`, type: 'shard-pin', max_depth: 1, reference, ...fields })
      reference = shard.toString()
    }
    source.pin(root, { name, type: 'meta-pin', reference, ...fields })
  }

  it('restores every line in bounded requests, and reads each file about once', async () => {
    for (let n = 0; n < 300; n++) file(`file ${n}`, { metadata: { n: `ü${n}` }, protected: n % 2 === 0 })
    await backUp({ carBytes: 30_000 })
    for (const [at, path] of target.paths('blocks').entries()) target.files.get(path)!.modifiedMs = at
    const report = await restore({ batchBytes: 200_000, windowCharacters: 10_000 })
    assert.deepEqual(destination.pins, source.pins)
    assert.deepEqual([report.restored, report.failed, report.damage], [300, [], []])
    assert.ok(Math.max(...destination.requests) < 204_000)
    const reads = target.log.filter((line) => line.startsWith('get blocks/')).length
    assert.ok(reads < 1.4 * target.paths('blocks').length, `${reads} reads of ${target.paths('blocks').length} files`)
  })

  it('uses the memory of a file again only when all of its blocks were given back', async () => {
    for (let n = 0; n < 30; n++) file(`file ${n}`)
    await backUp({ carBytes: 3000 })
    const buffers = new Set<ArrayBufferLike>()
    const slow: RestoreDestination = {
      has: (lines) => destination.has(lines),
      restoreExtra: async () => [],
      isEmpty: async () => true,
      countLacking: async () => 0,
      async restore(lines, blocks, _signal, options) {
        const kept: Block[] = []
        let count = 0
        for await (const block of blocks) {
          buffers.add(block.bytes.buffer)
          if (count++ % 50 === 0) kept.push(block)
          // The second call must not count for another block.
          else for (const _ of [1, 2]) options?.onUnused?.(block.bytes)
        }
        assert.ok(kept.length > 1 && kept.every(({ cid, bytes }) => matchesCid(cid, bytes)))
        return lines.map(() => 'restored')
      }
    }
    assert.equal((await restoreBackup({ target, destination: slow }, {}, signal)).restored, 30)
    assert.ok(buffers.size < target.paths('blocks').length / 2, `${buffers.size} buffers`)
  })

  it('sends the blocks that versions of a large DAG share once', async () => {
    const shared = source.node(source.leaf('large'.padEnd(50_000)))
    source.pin(shared, { max_depth: 0 })
    for (let n = 0; n < 10; n++) source.pin(source.node(shared, source.leaf(`version ${n}`)))
    await backUp()
    const { restored, bytes } = await restore({ batchBytes: 60_000 })
    assert.equal(restored, 11)
    assert.ok(bytes < 52_000)
  })

  it('continues after a failure without sending what is complete', async () => {
    for (let n = 0; n < 10; n++) file(`file ${n}`)
    await backUp()
    destination.maxRequests = 4
    await assert.rejects(restore({ batchBytes: 1 }), /the peer is gone/)
    destination.maxRequests = Number.POSITIVE_INFINITY
    const { restored, present } = await restore({ batchBytes: 1 })
    assert.deepEqual([restored, present, destination.requests.length], [6, 4, 10])
    assert.deepEqual(target.paths('locks'), [])
  })

  it('selects by name, by pattern and by any spelling of a CID', async () => {
    for (const name of ['a.txt', 'b.txt', 'atxt', '[é]', 'a'.repeat(200)]) file(name)
    const old = source.pin(source.add(DAG_PB, Uint8Array.of(0x0a, 1, 7)).toV0(), { name: 'old' })
    await backUp()
    await assert.rejects(restore({ select: ['a.txt', `${'*a'.repeat(50)}b`] }), /no pin .* name or CID "\*a\*a/)
    assert.deepEqual(names(), [])
    await restore({ select: ['?.t*', '[é]'.normalize('NFD'), old.toV1().toString(base36)] })
    assert.deepEqual(names(), ['[é]', 'a.txt', 'b.txt', 'old'])
  })

  it('skips expired pins, or restores them without their expiry', async () => {
    const cid = file('gone', { expire_at: PAST }).toString()
    file('protected', { expire_at: PAST, protected: true })
    sharded('big', { expire_at: PAST })
    await backUp()
    const { expired } = await restore()
    assert.deepEqual([expired.map(({ name }) => name), names()], [['big', 'gone'], ['protected']])
    assert.equal((await restore({ expired: 'keep' })).restored, 4)
    assert.equal(destination.pins.get(cid), source.pins.get(cid)!.replace(PAST, '0001-01-01T00:00:00Z'))
  })

  it('restores the root of sharded content first, and names it if a shard fails', async () => {
    sharded('big')
    sharded('other')
    await backUp()
    flipText('big part 0')
    const { restored, failed } = await restore({ select: ['big'] })
    assert.equal(JSON.parse([...destination.pins.values()][0]!).name, 'big')
    assert.deepEqual(names(), ['big', 'big-shard-1'])
    assert.deepEqual([restored, failed.map(({ name }) => name)], [1, ['big-shard-0', 'big']])
  })

  it('loses only the pins that need a damaged or missing file, and names both', async () => {
    for (const name of ['flipped', 'deleted', 'intact']) file(name)
    await backUp({ carBytes: 1 })
    const paths = { deleted: carWith('deleted/2'), flipped: flipText('flipped/2') }
    target.files.delete(paths.deleted)
    target.flip('quorate-backup.json', 0)
    const { failed, damage } = await restore()
    assert.deepEqual(names(), ['intact'])
    assert.deepEqual(Object.fromEntries(failed.map(({ name, reason }) => [name, reason.split(' ').at(-1)])), paths)
    assert.deepEqual(
      damage.map(({ path }) => path),
      [...Object.values(paths).sort(), 'quorate-backup.json']
    )
  })

  it('takes another copy of a damaged block', async () => {
    file('twice')
    await backUp()
    const other = new MemoryTarget()
    await createBackup({ source, target: other }, {}, signal)
    for (const path of [...other.paths('blocks'), ...other.paths('index')])
      target.files.set(path, other.files.get(path)!)
    for (const [at, path] of target.paths('blocks').entries())
      target.flip(path, target.files.get(path)!.bytes.indexOf(`twice/${(at % 2) + 1}`))
    const { restored, damage } = await restore()
    assert.deepEqual([restored, damage.length], [1, 1])
  })

  it('pins what lacked content when the backup was made, and says so', async () => {
    source.pin(source.node(new MemorySource().leaf('absent')), { name: 'partial' })
    await backUp()
    const { failed } = await restore()
    assert.deepEqual(names(), ['partial'])
    assert.match(failed[0]!.reason, /it is pinned, but lacked content when the backup was made/)
  })

  it('restores tokens only on request, and those of the newest backup', async () => {
    file('one')
    const { backup } = await backUp({ extras: ['tokens'] })
    await delay(2)
    source.extra = async () => ['newer']
    await backUp({ extras: ['tokens'] })
    await assert.rejects(restore({ extras: ['services'] }), /was made without services/)
    await restore()
    assert.equal(destination.extras.size, 0)
    await restore({ backup: backup.id, extras: ['tokens'] })
    assert.deepEqual([...destination.extras], [['tokens', ['newer']]])
  })
})
