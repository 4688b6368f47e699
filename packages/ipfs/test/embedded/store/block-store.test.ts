/** Tests the block store, and that changes become durable together with their blocks. */

import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import {
  closeSync,
  existsSync,
  openSync,
  readdirSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  truncateSync,
  writeSync
} from 'node:fs'
import { cp, rename, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, it, type TestContext } from 'node:test'
import { LevelDatastore } from 'datastore-level'
import { CID } from 'multiformats/cid'
import type { IpfsBlock } from '../../../src/connector.ts'
import { BlockStore } from '../../../src/embedded/store/block-store.ts'
import { checkStore } from '../../../src/embedded/store/store-check.ts'
import { collect, multihashOf, randomBlock } from '../../blocks.ts'
import { temporaryFolder } from '../embedded-node.ts'
import { permitExcept } from './test-store.ts'

const never = new AbortController().signal
/** Linux answers reads at the beginning of this file with an I/O error, like a disk with a bad sector. */
const UNREADABLE = '/proc/self/mem'
const PRLIMIT = '/usr/bin/prlimit'
/** Writes of this process fail if a file would become larger. */
const limitFileSize = (bytes: number | 'unlimited') =>
  execFileSync(PRLIMIT, ['--pid', String(process.pid), `--fsize=${bytes}:`])

describe('BlockStore', () => {
  let folder: string
  let database: LevelDatastore
  let store: BlockStore

  let stuck: unknown

  const open = async () => {
    database = new LevelDatastore(join(folder, 'index'))
    await database.open()
    store = new BlockStore({
      folder,
      database,
      maxBytes: 2_500_000,
      onStuck: (error) => {
        stuck = error
      }
    })
    store.open()
  }
  const mockBatches = (t: TestContext, write: () => Promise<void>) =>
    t.mock.method(database.db, 'batch', (list?: unknown) => (list ? write() : { put: () => {}, del: () => {}, write }))
  const close = async () => {
    await store.close()
    await database.close()
  }
  const put = (block: IpfsBlock) => store.put(CID.parse(block.cid), block.bytes)
  const has = ({ cid }: IpfsBlock) => store.has(CID.parse(cid))
  const assertHas = ({ cid, bytes }: IpfsBlock) =>
    assert.deepEqual(Buffer.from(store.get(CID.parse(cid)) ?? []), Buffer.from(bytes))
  const packs = () => readdirSync(join(folder, 'packs')).map((name) => join(folder, 'packs', name))
  /** Deletes these; returns how many were deleted. */
  const sweep = async (garbage: readonly IpfsBlock[]) => {
    const unwanted = new Set(garbage.map(({ cid }) => multihashOf(cid)))
    return (
      await collect(
        store.sweep(
          permitExcept((multihash) => !unwanted.has(Buffer.from(multihash).toString('hex'))),
          never
        )
      )
    ).length
  }

  beforeEach(async () => {
    folder = await temporaryFolder()
    await open()
  })

  afterEach(async () => {
    await close()
    await rm(folder, { recursive: true, force: true })
  })

  it('begins no pack whose number a failing disk has not saved', async (t) => {
    const claim = t.mock.method(store.origin, 'claimUpTo', async () => Object.assign(new Error('I/O'), { code: 'EIO' }))
    await put(randomBlock())
    await assert.rejects(store.commit(), /cannot store blocks: I\/O/)
    assert.deepEqual(packs(), [])
    claim.mock.restore()
    await put(randomBlock())
    await store.commit()
    assert.equal(packs().length, 1)
  })

  it('fails the check before an acknowledgement only while an earlier block is not synced', async () => {
    await put(randomBlock())
    const check = store.syncCheck('the test')
    assert.throws(check, /1 blocks are not synced before the test/)
    await store.commit()
    await put(randomBlock())
    check()
  })

  it('counts a block once while it is being written', async () => {
    await put(randomBlock())
    const sizes = new Set([store.bytes])
    database.db.once('write', () => sizes.add(store.bytes))
    await store.commit()
    assert.deepEqual([...sizes], [store.bytes])
  })

  it('returns blocks of all sizes, before and after they are on disk, and after a restart', async () => {
    const blocks = [0, 1, 100, 70_000, 2 * 1024 * 1024].map((length) => randomBlock(length))
    for (const block of blocks) assert.equal(await put(block), true)
    for (const block of blocks) assertHas(block)
    await store.commit()
    for (const block of blocks) assertHas(block)
    await close()
    await open()
    for (const block of blocks) assertHas(block)
    assert.equal(await put(blocks[0]!), false)
  })

  it('shares no memory with its callers', async () => {
    const block = randomBlock(100_000)
    const given = Buffer.from(block.bytes)
    await put({ ...block, bytes: given })
    given.fill(0)
    store.get(CID.parse(block.cid))!.fill(0)
    await store.commit()
    assertHas(block)
  })

  it('does not confirm a large block of which only a part fits on the disk', {
    skip: !existsSync(PRLIMIT)
  }, async () => {
    const [small, large] = [randomBlock(), randomBlock(2_000_000)]
    await put(small)
    await store.commit()
    limitFileSize(1024 * 1024)
    await put(large)
    await assert.rejects(store.commit(), { name: 'IpfsRequestError' }).finally(() => limitFileSize('unlimited'))
    assert.equal(has(large), false)
    assert.equal(statSync(packs()[0]!).size, store.bytes)
    await put(large)
    await store.commit()
    for (const block of [small, large]) assertHas(block)
  })

  it('finds a block by its multihash, with any version and codec of the CID', async () => {
    const block = randomBlock()
    await put(block)
    const { multihash } = CID.parse(block.cid)
    assert.ok(store.has(CID.createV0(multihash as never)))
    assert.ok(store.has(CID.createV1(0x71, multihash)))
  })

  it('stores many blocks in one pack', async () => {
    const blocks = Array.from({ length: 3000 }, () => randomBlock(50))
    await Promise.all(blocks.map(put))
    await store.commit()
    assert.equal(packs().length, 1)
    for (const block of blocks) assertHas(block)
  })

  it('deletes unneeded blocks and frees their space', async () => {
    const [garbage, needed] = [0, 1].map(() => Array.from({ length: 200 }, () => randomBlock(5000)))
    for (let i = 0; i < 200; i++) await Promise.all([put(garbage![i]!), put(needed![i]!)])
    assert.equal(await sweep(garbage!), 200)
    assert.ok(garbage!.every((block) => !has(block)))
    for (const block of needed!) assertHas(block)
    assert.ok(store.bytes < 1_100_000, `${store.bytes} bytes are left`)
    assert.equal(
      packs().reduce((sum, path) => sum + statSync(path).size, 0),
      store.bytes
    )
    await close()
    await open()
    for (const block of needed!) assertHas(block)
    assert.ok(garbage!.every((block) => !has(block)))
  })

  it('needs little space to free space', async () => {
    const blocks = Array.from({ length: 40 }, () => Array.from({ length: 10 }, () => randomBlock(5000)))
    for (const group of blocks) {
      await Promise.all(group.map(put))
      await store.commit()
    }
    const { bytes } = store
    let mostBytes = 0
    const watch = setInterval(() => {
      mostBytes = Math.max(mostBytes, store.bytes)
    })
    await sweep(blocks.flatMap((group) => group.slice(5)))
    clearInterval(watch)
    assert.ok(store.bytes < bytes * 0.6, `${store.bytes} bytes are left`)
    assert.ok(mostBytes < bytes * 1.2, `needed ${mostBytes} instead of ${bytes} bytes`)
  })

  it('finds all intact blocks again if the database has lost them', async () => {
    const [first, damaged, last, incomplete] = [5000, 6000, 0, 7000].map((length) => randomBlock(length))
    for (const block of [first!, damaged!]) await put(block)
    await close()
    await open()
    for (const block of [last!, incomplete!]) {
      await put(block)
      await store.commit()
    }
    await close()
    const [older, newer] = packs()
    const file = openSync(older!, 'r+')
    writeSync(file, 'x', statSync(older!).size - 1)
    closeSync(file)
    truncateSync(newer!, statSync(newer!).size - 1)
    rmSync(join(folder, 'index'), { recursive: true })

    await open()
    assert.deepEqual(await checkStore(store, {}, never), { found: 2, lost: 0 })
    for (const block of [first!, last!]) assertHas(block)
    for (const block of [damaged!, incomplete!]) assert.equal(has(block), false)
    assert.deepEqual(await checkStore(store, {}, never), { found: 0, lost: 0 })
  })

  it('keeps a block that is stored again during its deletion', async () => {
    const block = randomBlock()
    await put(block)
    await store.commit()
    for await (const _deleted of store.sweep(
      permitExcept(() => false),
      never
    ))
      assert.equal(await put(block), true)
    await store.commit()
    assertHas(block)
    await close()
    await open()
    assertHas(block)
  })

  it('deletes blocks although another block could not be written at the same time', async () => {
    const block = randomBlock()
    await put(block)
    await store.commit()
    const hidden = join(folder, 'hidden')
    for await (const _deleted of store.sweep(
      permitExcept(() => false),
      never
    )) {
      // The next group contains the deletion and a block that has no place.
      renameSync(join(folder, 'packs'), hidden)
      await put(randomBlock())
      await assert.rejects(store.commit())
      renameSync(hidden, join(folder, 'packs'))
    }
    assert.deepEqual([has(block), packs().length], [false, 0])
    assert.equal(await put(block), true)
    assertHas(block)
  })

  it('does not have a deleted block that was stored again while two writes failed', async (t) => {
    const block = randomBlock()
    await put(block)
    await store.commit()
    for await (const _deleted of store.sweep(
      permitExcept(() => false),
      never
    )) {
      const batch = mockBatches(t, async () => {
        await put(block)
        throw new Error('the disk is full')
      })
      await assert.rejects(store.commit())
      await assert.rejects(store.commit())
      batch.mock.restore()
    }
    assert.deepEqual([has(block), packs().length], [false, 0])
    assert.equal(await put(block), true)
    assertHas(block)
  })

  it('does not return a damaged block, and accepts it again', async () => {
    const block = randomBlock(1000)
    await put(block)
    await store.commit()
    const file = openSync(packs()[0]!, 'r+')
    writeSync(file, Buffer.from('damage'), 0, 6, 500)
    closeSync(file)
    assert.equal(store.get(CID.parse(block.cid)), undefined)
    assert.equal(has(block), false)
    assert.equal(await put(block), true)
    assertHas(block)
  })

  it('accepts a block again that the disk cannot read, and collects garbage', {
    skip: !existsSync(UNREADABLE)
  }, async () => {
    const [lost, restored, garbage] = [0, 1, 2].map(() => randomBlock(1000))
    for (const block of [lost!, restored!, garbage!]) await put(block)
    await close()
    await open()
    const [pack] = packs()
    renameSync(pack!, `${folder}/readable`)
    symlinkSync(UNREADABLE, pack!)
    assert.equal(store.get(CID.parse(restored!.cid)), undefined)
    assert.equal(has(restored!), false)
    assert.equal(await put(restored!), true)
    assert.equal(await sweep([garbage!]), 1)
    assert.ok(packs().includes(pack!))
    await close()
    renameSync(`${folder}/readable`, pack!)
    await open()
    for (const block of [lost!, restored!]) assertHas(block)
  })

  it('does not have a block that was written without its bytes, and accepts it again', async () => {
    const block = randomBlock()
    await put({ ...block, bytes: new Uint8Array() })
    await store.commit()
    assert.equal(has(block), false)
    assert.equal(store.get(CID.parse(block.cid)), undefined)
    assert.equal(await put(block), true)
    await store.commit()
    assertHas(block)
  })

  it('does not commit changes that rely on blocks that could not be written', async () => {
    const { mark } = store
    rmSync(join(folder, 'packs'), { recursive: true })
    const block = randomBlock()
    await put(block)
    const change = { type: 'put', key: '/pin/x', value: Uint8Array.of(1) } as const
    await assert.rejects(store.commit([change], mark), { name: 'IpfsRequestError', code: 'failed' })
    assert.equal(has(block), false)
    store.open()
    await assert.rejects(store.commit([change], mark), { code: 'failed' })
    assert.equal(database.db.getSync('/pin/x'), undefined)
    await put(block)
    await store.commit([change], store.mark)
    assertHas(block)
    assert.deepEqual([...database.db.getSync('/pin/x')!], [1])
  })

  it('keeps what is stored after a write that failed in the middle', { skip: !existsSync(PRLIMIT) }, async () => {
    const [first, second] = [randomBlock(), randomBlock()]
    await put(first)
    await store.commit()
    const [log] = readdirSync(join(folder, 'index')).filter((name) => name.endsWith('.log'))
    limitFileSize(statSync(join(folder, 'index', log!)).size + 10)
    const change = { type: 'put', key: '/pin/a', value: Uint8Array.of(1) } as const
    await assert.rejects(store.commit([change]), { name: 'IpfsRequestError' }).finally(() => limitFileSize('unlimited'))
    await put(second)
    await store.commit([change])

    // The files of a process that is killed now.
    const killed = `${folder}-killed`
    await cp(folder, killed, { recursive: true })
    await close()
    await rm(folder, { recursive: true })
    await rename(killed, folder)
    await open()
    assertHas(first)
    assertHas(second)
    assert.ok(database.db.getSync(change.key))
  })

  it('says that the database must be opened again if it remains unusable after the disk was full', async (t) => {
    const full = new Error('IO error: 000005.ldb: No space left on device')
    mockBatches(t, () => Promise.reject(full))
    t.mock.method(database.db, 'open', () => Promise.reject(full))
    await put(randomBlock())
    await assert.rejects(store.commit(), { code: 'no-space' })
    assert.equal(stuck, undefined)
    await put(randomBlock())
    await assert.rejects(store.commit(), { code: 'no-space' })
    assert.equal(stuck, full)
  })
})
