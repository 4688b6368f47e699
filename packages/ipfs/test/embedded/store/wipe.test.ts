/** After a wipe no file has the bytes of its blocks, and an erased block does not come back. */

import assert from 'node:assert/strict'
import { appendFile, copyFile, mkdir, readdir, rename, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { describe, it, type TestContext } from 'node:test'
import type { IpfsBlock } from '../../../src/connector.ts'
import { blockKey, parseCid, rawCidOf } from '../../../src/dag/cids.ts'
import { DenyList } from '../../../src/deny/deny-list.ts'
import type { EmbeddedNodeInit } from '../../../src/embedded/init.ts'
import { checksumOf } from '../../../src/embedded/store/checksum.ts'
import { DeletionGate } from '../../../src/embedded/store/deletion-gate.ts'
import { Garbage } from '../../../src/embedded/store/garbage.ts'
import { PackFiles, packPath } from '../../../src/embedded/store/pack-files.ts'
import { encodeHeader } from '../../../src/embedded/store/pack-format.ts'
import { PinStore } from '../../../src/embedded/store/pin-store.ts'
import type { PinRoot } from '../../../src/types.ts'
import { collect, node, randomBlock, streamOf } from '../../blocks.ts'
import { embeddedNode, temporaryFolder } from '../embedded-node.ts'
import { startNode } from './churn.ts'
import { TestStore, until } from './test-store.ts'
import { never, onDisk, store, wipe } from './wiping.ts'

const keyOf = ({ cid }: IpfsBlock): string => blockKey(parseCid(cid))
const recordOf = (block: IpfsBlock): Buffer =>
  Buffer.concat([encodeHeader(keyOf(block), block.bytes.length, checksumOf(block.bytes)), block.bytes])
const erasing = ({ cid }: IpfsBlock): DenyList => DenyList.of([{ cid, erasedIndex: 1 }])
const ERASED = { name: 'IpfsRequestError', code: 'denied', message: /is erased/ }

/** @param disks - the names of listed disks, which are in the folder of the node */
async function open(t: TestContext, disks: readonly string[] = []) {
  const folder = await temporaryFolder()
  const init: Partial<EmbeddedNodeInit> = {
    disks: disks.map((name) => ({ folder: join(folder, name), capacityBytes: 0 }))
  }
  for (const name of disks) {
    await mkdir(join(folder, name))
    await writeFile(join(folder, name, 'quorate-disk'), '')
  }
  const wanted: PinRoot[] = []
  const start = () => startNode(folder, 0, { missingPins: () => streamOf(wanted) }, init)
  const test = {
    folder,
    wanted,
    ipfs: await start(),
    pack: (number: number) => packPath(join(folder, 'packs'), number),
    pin: ({ cid }: IpfsBlock) => test.ipfs.pinner.pin(cid, { mode: 'recursive' }, never, () => undefined),
    async restart(meanwhile?: () => Promise<unknown>) {
      await test.ipfs.stop()
      await meanwhile?.()
      test.ipfs = await start()
    }
  }
  t.after(async () => {
    await test.ipfs.stop()
    await rm(folder, { recursive: true, force: true })
  })
  return test
}

describe('a wipe', () => {
  it('deletes only the listed blocks that nothing needs, and says why it keeps the others', async (t) => {
    const { connector, folder, remove } = await embeddedNode()
    t.after(remove)
    const [secret, shared, held, loose] = [randomBlock(), randomBlock(), randomBlock(), randomBlock(100_000)]
    const root = node([shared])
    ;(await connector.putBlocks(streamOf([secret, shared, loose, root]))).release()
    const upload = await connector.putBlocks(streamOf([held]))
    await connector.pin(root.cid, { mode: 'recursive' })
    const multihashes = [secret, shared, held, randomBlock(), secret].map(({ cid }) => parseCid(cid).multihash.bytes)
    const run = (pages = [multihashes]) => connector.embedded!.wipe!(streamOf(pages), { isComplete: true })

    const kept = [{ cid: held.cid }, { cid: shared.cid, via: root.cid }]
    assert.deepEqual(await run(), { wiped: 1, pinned: 1, busy: 1, kept })
    assert.deepEqual(await onDisk(folder, [secret, shared, held, loose]), [false, true, true, true])
    upload.release()
    assert.deepEqual(await run(), { wiped: 1, pinned: 1, busy: 0, kept: kept.slice(1) })
    assert.deepEqual(await onDisk(folder, [held]), [false])
    for (const { cid, bytes } of [shared, loose])
      assert.equal(Buffer.compare(await connector.getBlock(cid, { isLocal: true }), bytes), 0)
    await assert.rejects(run([[Uint8Array.of(0x12, 0x20, 1)]]), /block 122001: it is no multihash/)
    connector.embedded!.setEmbedder({ missingPins: () => assert.fail('no leader'), onPinsLost() {} })
    await assert.rejects(run(), /no leader/)
  })

  it('destroys what a collection has left, and of unlisted blocks only if the list is incomplete', async (t) => {
    const test = await open(t)
    const collected = [randomBlock(), randomBlock()]
    for (const block of collected) {
      const large = randomBlock(10_000)
      await store(test.ipfs, [block, large])
      await test.pin(large)
      await test.restart()
    }
    // An automatic collection spares packs with little garbage.
    await collect(test.ipfs.collector.collect(never, false, false))
    assert.deepEqual(await onDisk(test.folder, collected), [true, true])
    assert.equal((await wipe(test.ipfs, collected.slice(0, 1))).wiped, 0)
    assert.deepEqual(await onDisk(test.folder, collected), [false, true])
    await wipe(test.ipfs, [], false)
    assert.deepEqual(await onDisk(test.folder, collected), [false, false])
  })

  it('destroys second copies, records without a location and torn ends, and a new index lacks them', async (t) => {
    const test = await open(t)
    const secret = [randomBlock(), randomBlock(), randomBlock()] as const
    const others = [randomBlock(), randomBlock(), randomBlock()]
    await store(test.ipfs, [secret[0]])
    for (const other of others) {
      await test.restart()
      await store(test.ipfs, [other])
    }
    await test.restart(async () => {
      await appendFile(test.pack(2), recordOf(secret[0]))
      await appendFile(test.pack(3), recordOf(secret[1]))
      await appendFile(test.pack(4), recordOf(secret[2]).subarray(0, -10))
    })
    await wipe(test.ipfs, secret)
    assert.deepEqual(await onDisk(test.folder, secret), [false, false, false])
    await test.restart(() => rm(join(test.folder, 'index'), { recursive: true }))
    await wipe(test.ipfs, [])
    const listed = (await collect(test.ipfs.blocks.multihashes())).map((multihash) => rawCidOf(multihash).toString())
    assert.deepEqual(listed.sort(), others.map(({ cid }) => cid).sort())
  })

  it('fails once for a pack that a failed write has made longer, and then wipes its end', async (t) => {
    const test = await open(t)
    const secret = randomBlock()
    await store(test.ipfs, [randomBlock()])
    await appendFile(test.pack(1), recordOf(secret))
    await assert.rejects(wipe(test.ipfs, [secret]), /cannot rewrite .*00000001\.pack: it has grown/)
    assert.equal((await wipe(test.ipfs, [secret])).wiped, 1)
    assert.deepEqual(await onDisk(test.folder, [secret]), [false])
  })

  it('deletes an unfinished copy, and fails for a spare pack, a read-only disk and a missing one', async (t) => {
    const test = await open(t, ['disk'])
    const [secret, other] = [randomBlock(), randomBlock()]
    const disk = join(test.folder, 'disk')
    await store(test.ipfs, [secret, other])
    await copyFile(packPath(disk, 1), join(test.folder, 'packs/copy.tmp'))

    const removal = t.mock.method(PackFiles.prototype, 'remove', () => {
      throw Object.assign(new Error('read-only file system'), { code: 'EROFS' })
    })
    await assert.rejects(wipe(test.ipfs, [secret]), /cannot rewrite .*read-only file system/)
    removal.mock.restore()
    await copyFile(packPath(disk, 1), test.pack(1))
    await assert.rejects(wipe(test.ipfs, [secret]), /packs.00000001\.pack is not in use.*Restart/)
    await test.restart(() => rename(disk, `${disk}.away`))
    await assert.rejects(wipe(test.ipfs, [secret]), /the disk .*disk .*Mount it/)
    await test.restart(() => rename(`${disk}.away`, disk))
    await wipe(test.ipfs, [secret])
    assert.deepEqual(await onDisk(test.folder, [secret, other]), [false, true])
  })

  it('leaves no copy of a pack that is being moved', async (t) => {
    const test = await open(t, ['old'])
    const secret = Array.from({ length: 4 }, () => randomBlock())
    for (const block of secret) {
      await store(test.ipfs, [block, randomBlock(1_500_000)])
      await test.restart()
    }
    const [old, fresh] = [join(test.folder, 'old'), join(test.folder, 'new')]
    await mkdir(fresh)
    await writeFile(join(fresh, 'quorate-disk'), '')
    await test.ipfs.disks.set([
      { folder: old, capacityBytes: 0, drain: true },
      { folder: fresh, capacityBytes: 0 }
    ])
    await wipe(test.ipfs, secret)
    assert.deepEqual(await onDisk(test.folder, secret), [false, false, false, false])
    await until(() => test.ipfs.disks.statuses()[0]?.state === 'drained')
    assert.equal(await test.ipfs.blocks.index.count(never), 4)
  })

  it('takes a list that is larger than its memory, rewrites only its packs, and fails for a kept pack', async () => {
    await using test = await TestStore.open()
    const secret = Array.from({ length: 1500 }, () => randomBlock(40))
    const large = () => [randomBlock(2_000_000), randomBlock(2_000_000), randomBlock(2_000_000)]
    await test.addPack(large())
    await test.addPack([...secret, ...large()])
    await test.seal()
    const run = () => {
      const { blocks, database, folder } = test
      const upkeep = { doubt: undefined, settledWithin: async () => undefined }
      const pins = new PinStore({ database, blocks })
      const gate = new DeletionGate({ blocks, pins, upkeep, missingPins: () => streamOf([]) }, folder)
      const parts = { blocks, gate, restore: () => assert.fail('no pin'), isErased: () => false }
      const garbage = new Garbage(parts, { folder, markBytes: 4096, freeBytes: () => 2 ** 30 })
      return garbage.wipe(streamOf(secret.map(keyOf)), true, never)
    }
    test.blocks.keepPack(2)
    await assert.rejects(run(), /cannot rewrite .*00000002\.pack: it may have blocks that the index lacks/)
    await test.restart()
    assert.deepEqual(await run(), { wiped: 0, pinned: 0, busy: 0, kept: [] })
    assert.deepEqual((await readdir(join(test.folder, 'packs'))).sort(), ['00000001.pack', '00000003.pack'])
    assert.equal((await collect(test.blocks.multihashes())).length, 6)
  })
})

describe('an erased block', () => {
  it('is neither stored nor fetched, and fails a pin even if it is here', async (t) => {
    const test = await open(t)
    const secret = randomBlock()
    const root = node([secret])
    await store(test.ipfs, [root])
    const waiting = assert.rejects(test.pin(root), ERASED)
    const reading = assert.rejects(test.ipfs.loader.getBlock(secret.cid, false, never), ERASED)
    // Both wait for the block by the time that this is written.
    await store(test.ipfs, [randomBlock()])
    test.ipfs.setDenyList(erasing(secret))
    await Promise.all([waiting, reading])
    await assert.rejects(store(test.ipfs, [secret]), ERASED)
    await assert.rejects(test.ipfs.loader.getBlock(secret.cid, false, never), ERASED)
    assert.deepEqual(await onDisk(test.folder, [secret]), [false])

    test.ipfs.setDenyList(DenyList.of([{ cid: secret.cid, erasedIndex: 0 }]))
    await store(test.ipfs, [secret])
    test.ipfs.setDenyList(erasing(secret))
    await assert.rejects(test.pin(root), ERASED)
    assert.equal((await test.ipfs.loader.getBlock(secret.cid, true, never)).length, 100)
  })

  it('is kept for a pin of the node, and not for one that is only wanted', async (t) => {
    const test = await open(t)
    const [leaf, sibling] = [randomBlock(), randomBlock()]
    const file = node([leaf])
    const site = node([file, sibling])
    await store(test.ipfs, [leaf, sibling, file, site])
    await test.pin(site)
    test.ipfs.setDenyList(erasing(file))
    assert.equal((await wipe(test.ipfs, [file, leaf])).pinned, 2)
    await test.ipfs.pinner.unpin(site.cid)
    test.wanted.push({ cid: site.cid, mode: 'recursive' })
    assert.deepEqual(await wipe(test.ipfs, [file, leaf, sibling]), {
      wiped: 2,
      pinned: 1,
      busy: 0,
      kept: [{ cid: sibling.cid, via: site.cid }]
    })

    // After the loss of its pins, the node must read all blocks of a wanted one.
    await test.restart(() => rm(join(test.folder, 'index'), { recursive: true }))
    test.ipfs.setDenyList(erasing(file))
    assert.deepEqual(await collect(test.ipfs.collector.collect(never)), [])
  })

  it('stays while a pin runs that has passed it', async (t) => {
    const test = await open(t)
    const [secret, late] = [randomBlock(), randomBlock()]
    const root = node([secret, late])
    await store(test.ipfs, [secret, root])
    test.wanted.push({ cid: root.cid, mode: 'recursive' })
    let blocks = 0
    const pinning = test.ipfs.pinner.pin(root.cid, { mode: 'recursive' }, never, (progress) => {
      blocks = progress.blocks
    })
    await until(() => blocks === 2)
    test.ipfs.setDenyList(erasing(secret))
    assert.deepEqual(await wipe(test.ipfs, [secret]), { wiped: 0, pinned: 0, busy: 1, kept: [{ cid: secret.cid }] })
    await store(test.ipfs, [late])
    await pinning
    assert.equal((await test.ipfs.pinner.verify({ cid: root.cid, mode: 'recursive' }, never)).isWhole, true)
  })
})
