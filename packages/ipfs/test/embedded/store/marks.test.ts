/** Tests collections whose marks do not fit into memory against a model, with room on the disk, without any, and with a disk that fails. */

import assert from 'node:assert/strict'
import { readdirSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { describe, it, type TestContext } from 'node:test'
import { LevelDatastore } from 'datastore-level'
import { CID } from 'multiformats/cid'
import type { IpfsBlock } from '../../../src/connector.ts'
import { blockKey } from '../../../src/dag/cids.ts'
import { BlockStore } from '../../../src/embedded/store/block-store.ts'
import { DeletionGate } from '../../../src/embedded/store/deletion-gate.ts'
import { Garbage, type GarbageInit } from '../../../src/embedded/store/garbage.ts'
import { PinStore } from '../../../src/embedded/store/pin-store.ts'
import { Scratch, ScratchFile } from '../../../src/embedded/store/scratch.ts'
import { SpillingStack } from '../../../src/embedded/store/spilling-stack.ts'
import type { PinRoot } from '../../../src/types.ts'
import { block, collect, node, streamOf } from '../../blocks.ts'
import { temporaryFolder } from '../embedded-node.ts'
import { randomOf } from './churn.ts'

const cidOf = ({ cid }: IpfsBlock): CID => CID.parse(cid)
const PLENTY = () => 2 ** 30

async function open(t: TestContext, init: Omit<GarbageInit, 'folder'>, elsewhere: readonly IpfsBlock[] = []) {
  const folder = await temporaryFolder()
  const database = new LevelDatastore(join(folder, 'index'))
  await database.open()
  const blocks = new BlockStore({ folder, database })
  blocks.open()
  t.after(async () => {
    await blocks.close()
    await database.close()
    await rm(folder, { recursive: true })
  })
  const pins = new PinStore({ database, blocks })
  const missingPins = t.mock.fn((): AsyncIterable<PinRoot> => streamOf([]))
  const restore = async (cid: CID) => elsewhere.find((other) => cid.equals(cidOf(other)))!.bytes
  const upkeep = { doubt: undefined, settledWithin: async () => undefined }
  const gate = new DeletionGate({ blocks, pins, upkeep, missingPins }, folder)
  const garbage = new Garbage({ blocks, gate, restore, isErased: () => false }, { folder, ...init })
  const fill = async (all: readonly IpfsBlock[], roots: readonly IpfsBlock[]) => {
    for (const each of all) await blocks.put(cidOf(each), each.bytes)
    await Promise.all(roots.map((root) => pins.put(cidOf(root), 'recursive', blocks.mark)))
  }
  const stored = (all: readonly IpfsBlock[]) => all.filter((each) => blocks.has(cidOf(each))).map(({ cid }) => cid)
  return { folder, blocks, pins, missingPins, garbage, fill, stored, passes: () => missingPins.mock.callCount() }
}

/** Random DAGs with shared nodes and both kinds of leaves. One pin has the bytes of a node as a raw block, which keeps nothing below it. */
function model(seed: number) {
  const random = randomOf(seed)
  const below = new Map<IpfsBlock, Set<IpfsBlock>>()
  const all: IpfsBlock[] = []
  const pick = (): IpfsBlock => all[Math.floor(random() * all.length)]!
  for (let at = 0; at < 300; at++) {
    const data = Buffer.from(`${seed}/${at}`)
    const children = at < 120 ? [] : Array.from({ length: 1 + random() * 6 }, pick)
    const made = at < 40 ? block(data) : node(children, data)
    below.set(made, new Set([made, ...children.flatMap((child) => [...below.get(child)!])]))
    all.push(made)
  }
  const roots = all.slice(-20)
  const asRaw = all.at(-21)!
  const needed = new Set([asRaw, ...roots.flatMap((root) => [...below.get(root)!])])
  const kept = all.filter((each) => needed.has(each))
  return { all, roots: [block(asRaw.bytes), ...roots], kept, unneeded: all.filter((each) => !needed.has(each)) }
}

describe('a collection', () => {
  for (const disk of ['large', 'full', 'filling up'] as const) {
    it(`deletes exactly the garbage with little memory and a disk that is ${disk}`, async (t) => {
      for (const seed of [1, 2]) {
        const { all, roots, kept, unneeded } = model(seed)
        const freeBytes = disk === 'full' ? () => -1 : PLENTY
        const { folder, garbage, fill, stored, passes } = await open(t, { markBytes: 512 * seed, freeBytes })
        await fill(all, roots)
        const { write } = ScratchFile.prototype
        let writes = 0
        const mock = t.mock.method(ScratchFile.prototype, 'write', function (this: ScratchFile, ...args: [Buffer, 0]) {
          return (++writes < 10 || disk !== 'filling up') && write.apply(this, args)
        })
        assert.equal((await collect(garbage.collect(t.signal))).length, unneeded.length)
        mock.mock.restore()
        assert.deepEqual(
          stored(all),
          kept.map(({ cid }) => cid)
        )
        assert.equal(writes > 0, disk !== 'full')
        assert.equal(passes() > 1, disk !== 'large')
        assert.deepEqual(readdirSync(folder).sort(), ['index', 'packs', 'packs.last'])
      }
    })
  }

  it('deletes no needed block if the disk loses or changes a write, and says so', async (t) => {
    const { all, roots, kept } = model(3)
    const { garbage, fill, stored } = await open(t, { markBytes: 256, freeBytes: PLENTY })
    await fill(all, roots)
    const { write } = ScratchFile.prototype
    let [writes, failAt] = [0, 0]
    t.mock.method(ScratchFile.prototype, 'write', function (this: ScratchFile, bytes: Uint8Array, offset: number) {
      if (++writes !== failAt) return write.call(this, bytes, offset)
      return failAt % 2 === 0 || write.call(this, Buffer.alloc(bytes.length, 1), offset)
    })
    for (failAt = 1; failAt < 60; failAt += 7) {
      writes = 0
      await assert.rejects(collect(garbage.collect(t.signal)), /the disk has lost or changed/)
      assert.equal(stored(kept).length, kept.length)
    }
  })

  it('keeps the blocks that are touched while it deletes', async (t) => {
    const { all, roots, unneeded } = model(4)
    const { garbage, fill, stored } = await open(t, { markBytes: 256, freeBytes: PLENTY })
    await fill(all, roots)
    let deleted = 0
    for await (const _cid of garbage.collect(t.signal)) {
      if (++deleted === 1) for (const each of unneeded) garbage.touch(cidOf(each))
    }
    assert.equal(stored(unneeded).length, unneeded.length - 1)
  })

  it('reads a leaf only if it has no note, notes it, and deletes the note with the block', async (t) => {
    const [noted, old, unneeded] = [node([]), node([]), node([])]
    const root = node([noted, old])
    const { blocks, garbage, fill } = await open(t, { freeBytes: PLENTY })
    await fill([noted, unneeded, root], [root])
    t.mock.method(blocks.leaves, 'noteNew', () => undefined, { times: 1 })
    await fill([old], [])
    const get = t.mock.method(blocks, 'get')
    await collect(garbage.collect(t.signal))
    await collect(garbage.collect(t.signal))
    assert.deepEqual(
      get.mock.calls.map((call) => String(call.arguments[0])),
      [root.cid, old.cid, root.cid]
    )
    assert.equal(blocks.leaves.codecOf(blockKey(cidOf(unneeded))), undefined)
  })

  it('keeps the blocks below a damaged node that a pin and a missing pin share', async (t) => {
    const leaf = node([])
    const shared = node([leaf])
    const [pinned, missing] = [node([shared]), node([shared])]
    const { garbage, fill, missingPins } = await open(t, {}, [shared])
    await fill([leaf, pinned, missing], [pinned])
    missingPins.mock.mockImplementation(() => streamOf([{ cid: missing.cid, mode: 'recursive' }]))
    assert.deepEqual(await collect(garbage.collect(t.signal)), [])
  })

  it('keeps the blocks of a pin that becomes incomplete after the embedder was asked', async (t) => {
    const leaf = node([])
    const lost = node([leaf])
    const pinned = node([lost])
    const { garbage, fill, pins, missingPins } = await open(t, {}, [lost])
    await fill([leaf, pinned], [pinned])
    missingPins.mock.mockImplementation(() => ({
      async *[Symbol.asyncIterator]() {
        await pins.markIncomplete(cidOf(pinned))
        yield* []
      }
    }))
    assert.deepEqual(await collect(garbage.collect(t.signal)), [])
    assert.equal((await collect(garbage.collect(t.signal))).length, 1, 'the embedder does not want it')
  })

  it('ends with an error rather than keep any number of waiting nodes in memory on a full disk', async () => {
    await using scratch = new Scratch('unused', () => -1)
    const stack = new SpillingStack(scratch, 1024 * 1024)
    const push = (count: number) => {
      for (let at = 0; at < count; at++) stack.push('n'.repeat(10_000))
    }
    for (const _ of [1, 2]) {
      push(1500)
      while (stack.pop() !== undefined);
    }
    assert.throws(() => push(2000), { code: 'no-space' })
  })

  it('keeps the blocks below a damaged node that a pin and an unfinished pin share', async (t) => {
    const leaf = node([])
    const shared = node([leaf])
    const [pinned, unfinished] = [node([shared]), node([shared])]
    const { garbage, fill } = await open(t, {}, [shared])
    await fill([leaf, pinned, unfinished], [pinned])
    const deleted = await garbage.whilePinning({ cid: cidOf(unfinished), mode: 'recursive' }, () =>
      collect(garbage.collect(t.signal))
    )
    assert.deepEqual(deleted, [])
  })
})
