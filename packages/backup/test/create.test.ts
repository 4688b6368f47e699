import assert from 'node:assert/strict'
import { beforeEach, describe, it } from 'node:test'
import { encode } from '@ipld/dag-cbor'
import { blockKey, DAG_CBOR, DAG_PB, RAW } from '@quorate/ipfs/dag'
import { CID } from 'multiformats/cid'
import { identity } from 'multiformats/hashes/identity'
import { type CreateOptions, createBackup } from '../src/create/create-backup.ts'
import { reportDamage } from '../src/format/layout.ts'
import { findBackup } from '../src/format/manifest.ts'
import { listBackups } from '../src/list.ts'
import { assertWhole, signal, storedBlocks } from './support/judge.ts'
import { MemorySource } from './support/memory-source.ts'
import { MemoryTarget } from './support/memory-target.ts'

describe('createBackup', () => {
  let source: MemorySource
  let target: MemoryTarget
  beforeEach(() => {
    source = new MemorySource()
    target = new MemoryTarget()
  })
  /** Each block gets a CAR file of its own. */
  const create = (options: CreateOptions = { carBytes: 1 }) => {
    source.requests.length = source.linesRead = target.log.length = 0
    return createBackup({ source, target }, options, signal)
  }
  const fetched = (): string[] => source.requests.flat()
  const carWith = (text: string): string =>
    target.paths('blocks').find((path) => target.files.get(path)!.bytes.includes(text))!

  it('stores each block once, and later fetches only new ones', async () => {
    const shared = source.node(source.leaf('a'), source.leaf('b'), source.leaf('a'))
    source.pin(source.node(shared, source.leaf('c')))
    source.pin(shared)
    const first = await create({ extras: ['tokens'] })
    assert.deepEqual([first.newBlockCount, first.backup.blockCount, first.backup.bytes], [5, 5, first.newBytes])
    assert.deepEqual((await findBackup(target, first.backup.id, signal)).extras, { tokens: ['tokens'] })
    const root = source.pin(source.node(shared, source.leaf('d')))
    const second = await create()
    assert.deepEqual(fetched(), [root, source.leaf('d')].map(String))
    assert.ok(!target.log.some((line) => line.startsWith('get blocks/')))
    assert.equal(storedBlocks(target).length, 7)
    assert.deepEqual(new Set(await assertWhole(target)), new Set([first.backup.id, second.backup.id]))
  })

  it('saves a later version of a tree whose blocks are collected meanwhile, and gives up on a damaged one', async () => {
    const big = source.leaf('unchanged')
    const write = (text: string): void => {
      source.pins.clear()
      source.pin(source.node(big, source.leaf(text)), { metadata: { 'quorate-tree': 'files' } })
    }
    const pinset = source.pinset.bind(source)
    write('1')
    source.pinset = async () => {
      const snapshot = await pinset()
      if (snapshot.index > 2) return snapshot
      source.content.delete(blockKey(source.leaf(`${snapshot.index}`)))
      write(`${snapshot.index + 1}`)
      return snapshot
    }
    const { backup } = await create()
    assert.deepEqual([backup.isComplete, backup.blockCount], [true, 3])
    assert.equal(fetched().filter((cid) => cid === `${big}`).length, 1)
    await assertWhole(target)
    write('lost')
    source.content.delete(blockKey(source.leaf('lost')))
    assert.deepEqual([(await create()).backup.isComplete, source.index], [false, 5])
  })

  it('fetches many pins in few requests, and does not read or write them again', async () => {
    for (let number = 0; number < 10_000; number++) source.pin(source.leaf(`${number}`))
    await create({})
    assert.equal(source.requests.length, 5)
    const { isUnchanged, backup } = await create()
    assert.deepEqual([isUnchanged, backup.blockCount, source.linesRead, fetched()], [true, 10_000, 0, []])
    assert.ok(!target.log.some((line) => /^(get|put) (blocks|index|pins)/.test(line)))
    const before = target.paths('pins').length
    source.pin(source.leaf('new'))
    await create()
    assert.ok(before > 2)
    assert.equal(target.paths('pins').length, before + 1)
  })

  it('follows the links of a block that it has as raw bytes or for a direct pin', async () => {
    const [first, second] = [source.node(source.leaf('a')), source.node(source.leaf('b'))]
    source.pin(CID.createV1(RAW, first.multihash))
    source.pin(second, { max_depth: 0 })
    assert.equal((await create()).newBlockCount, 2)
    source.pin(first)
    source.pin(second)
    source.pin(CID.createV1(RAW, second.multihash))
    await create()
    assert.deepEqual(fetched().sort(), [first, source.leaf('a'), source.leaf('b')].map(String).sort())
    assert.equal((await assertWhole(target)).length, 2)
  })

  it('stores one block for both versions of a CID, none for a meta pin, and what identity CIDs link to', async () => {
    const inline = (...links: CID[]): CID => CID.createV1(DAG_CBOR, identity.digest(encode(links)))
    source.pin(source.pin(source.add(DAG_PB, Uint8Array.of(0x0a, 1, 7))).toV0())
    const shard = source.pin(inline(), { type: 'shard-pin' })
    source.pin(source.leaf('in shards'), { type: 'meta-pin', reference: shard.toString() })
    source.pin(inline(inline(source.leaf('a'))))
    source.pin(source.node(inline(source.leaf('b'))))
    assert.equal((await create()).newBlockCount, 4)
    assert.equal((await assertWhole(target)).length, 1)
  })

  it('names each pin that lacks content, and fetches that content the next time', async () => {
    const [lost, wrong] = [source.leaf('lost'), source.leaf('wrong')]
    const shared = source.node(source.leaf('a'), lost)
    source.pin(shared, { name: '1' })
    source.pin(source.node(shared), { name: '2' })
    source.pin(wrong, { name: '3', max_depth: 0 })
    const malformed = source.pin(source.add(DAG_CBOR, Uint8Array.of(0xff)), { name: '4' })
    source.pin(source.leaf('fine'))
    source.content.delete(blockKey(lost))
    source.content.set(blockKey(wrong), Buffer.from('other'))
    const { backup, missing } = await create()
    assert.deepEqual(
      missing.map(({ name, block, reason }) => `${name} ${block} ${reason.slice(0, 9)}`),
      [`1 ${lost} no peer t`, `2 ${lost} no peer t`, `3 ${wrong} the copy `, `4 ${malformed} its links`]
    )
    assert.deepEqual((await findBackup(target, undefined, signal)).missing, missing)
    assert.deepEqual((await listBackups(target, signal)).backups, [{ ...backup, isComplete: false }])
    source.leaf('lost')
    source.leaf('wrong')
    assert.equal((await create()).backup.missingCount, 1)
    assert.deepEqual(fetched(), [lost, wrong].map(String))
  })

  it('stores the blocks of a deleted or damaged file again, although the pins are the same', async () => {
    source.pin(source.node(source.node(source.leaf('deleted'), source.leaf('flipped'), source.leaf('fine'))))
    await create()
    target.files.delete(carWith('deleted'))
    await create()
    assert.deepEqual(fetched(), [source.leaf('deleted').toString()])
    const path = carWith('flipped')
    target.flip(path, -1)
    await reportDamage(target, [path], signal)
    await create()
    assert.deepEqual(fetched(), [source.leaf('flipped').toString()])
    assert.equal((await assertWhole(target)).length, 3)
  })

  it('rebuilds missing and damaged indexes from the CAR files', async () => {
    source.pin(source.node(source.leaf('a')))
    await create()
    const before = target.copy()
    const [first, second] = target.paths('index') as [string, string]
    target.files.delete(first)
    target.flip(second, 3)
    source.pin(source.leaf('a'))
    assert.equal((await create()).newBlockCount, 0)
    for (const path of [first, second]) assert.deepEqual(target.files.get(path)?.bytes, before.files.get(path)?.bytes)
  })

  it('ends a CAR file at 16 MiB, whatever size is asked for', async () => {
    for (let number = 0; number < 17; number++) source.pin(source.add(RAW, Buffer.alloc(2 ** 20, number)))
    await create({ carBytes: 2 ** 30 })
    const sizes = target.paths('blocks').map((path) => Math.ceil(target.files.get(path)!.bytes.length / 2 ** 20))
    assert.deepEqual(sizes, [16, 3])
    await assertWhole(target)
  })

  it('writes nothing into a folder with other files or a newer format', async () => {
    await target.put('photos/cat.jpg', [])
    await assert.rejects(create(), { code: 'not-a-target', message: /photos\/cat\.jpg/ })
    await assert.rejects(listBackups(target, signal), { code: 'not-a-target' })
    await target.put('quorate-backup.json', [Buffer.from('{"format":"quorate-backup","version":3}')])
    await assert.rejects(create(), { code: 'newer-format', message: /version 3/ })
    assert.equal(target.files.size, 2)
  })
})
