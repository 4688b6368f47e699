/** What each kind of deletion keeps, and what it reports, on a real store. */

import assert from 'node:assert/strict'
import { describe, it, type TestContext } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import type { Discard, IpfsBlock } from '../../../src/connector.ts'
import { blockKey, parseCid } from '../../../src/dag/cids.ts'
import { DeletionGate } from '../../../src/embedded/store/deletion-gate.ts'
import { Garbage, type GarbageComponents, type GarbageInit } from '../../../src/embedded/store/garbage.ts'
import { Marker } from '../../../src/embedded/store/marker.ts'
import { NoRoomForMarksError } from '../../../src/embedded/store/marks.ts'
import { PinStore } from '../../../src/embedded/store/pin-store.ts'
import { IpfsRequestError } from '../../../src/errors.ts'
import type { PinRoot } from '../../../src/types.ts'
import { collect, node, randomBlock, streamOf } from '../../blocks.ts'
import { TestStore } from './test-store.ts'

const leaf = randomBlock()
const root = node([leaf])
const rootOf = ({ cid }: IpfsBlock) => ({ cid, mode: 'recursive' }) as const
const pinOf = ({ cid }: IpfsBlock) => ({ cid: parseCid(cid), mode: 'recursive' }) as const
const KINDS = ['collect', 'remove', 'discard', 'wipe'] as const

/** A store that has `root` and `leaf`, and no pins. `run` has each kind of deletion, aimed at `leaf`. */
async function open(t: TestContext, parts: Partial<GarbageComponents> = {}, init: Partial<GarbageInit> = {}) {
  const store = await TestStore.open()
  t.after(() => store[Symbol.asyncDispose]())
  const { blocks, database, folder } = store
  const put = async (...all: IpfsBlock[]) => {
    for (const { cid, bytes } of all) await blocks.put(parseCid(cid), bytes)
    await blocks.commit()
  }
  await put(leaf, root)
  const pins = new PinStore({ database, blocks })
  const missingPins = t.mock.fn((): AsyncIterable<PinRoot> => streamOf([]))
  const upkeep = { doubt: undefined, settledWithin: async () => undefined }
  const gate = new DeletionGate({ blocks, pins, upkeep, missingPins }, folder)
  const restore = () => assert.fail('nothing is fetched')
  const garbage = new Garbage(
    { blocks, gate, restore, isErased: () => false, ...parts },
    { folder, markBytes: 4096, ...init }
  )
  const discard = (content: Partial<Discard> = {}, signal = t.signal) =>
    garbage.discard({ roots: [rootOf(leaf)], blocks: [], spared: [], ...content }, signal)
  const run = {
    collect: (signal = t.signal) => collect(garbage.collect(signal)),
    remove: (signal = t.signal) => garbage.remove([parseCid(leaf.cid)], signal),
    discard: (signal = t.signal) => discard({}, signal),
    wipe: (signal = t.signal) => garbage.wipe(streamOf([blockKey(parseCid(leaf.cid))]), true, signal)
  }
  /** Runs `work` during each later pass. */
  const during = (work: () => unknown) =>
    missingPins.mock.mockImplementation(async function* () {
      await work()
      yield* []
    })
  const pin = (block: IpfsBlock) => pins.put(parseCid(block.cid), 'recursive', blocks.mark)
  return { has: store.has, blocks, gate, garbage, missingPins, put, pin, discard, run, during }
}

for (const kind of KINDS)
  it(`${kind} deletes a block only when nothing protects it any more`, async (t) => {
    const reliedOn = [pinOf(root)]
    const { has, garbage, gate, run, during } = await open(t, { beforeDeletion: () => reliedOn.splice(0) })
    const isKept = () => run[kind]().then(() => has(leaf))
    assert.ok(await isKept(), 'a root that the node relies on')
    await assert.rejects(
      garbage.whilePinning(pinOf(root), async () => {
        assert.ok(await isKept(), 'a running pin')
        throw new Error('the pin has failed')
      }),
      /the pin has failed/
    )
    const holds = [garbage.hold(), garbage.hold()]
    holds[1]!.blocks.add(parseCid(leaf.cid))
    assert.ok(await isKept(), 'an upload')
    for (const hold of holds) garbage.release(hold)
    during(() => garbage.touch(parseCid(leaf.cid)))
    assert.ok(await isKept(), 'a touch')
    during(() => undefined)
    await assert.rejects(run[kind](AbortSignal.abort()), { name: 'AbortError' })
    const blocker = t.mock.getter(gate, 'blocker', () => 'unknown packs')
    await assert.rejects(run[kind](), { code: 'failed' })
    blocker.mock.restore()
    assert.deepEqual([has(leaf), await isKept()], [true, false])
  })

describe('a collection', () => {
  it('keeps a block that is read, also after a discard', async (t) => {
    const { has, garbage, discard, run, during } = await open(t)
    during(() => garbage.touchForRead(parseCid(leaf.cid)))
    await discard({ roots: [{ cid: root.cid, mode: 'direct' }] })
    await run.collect()
    assert.deepEqual([has(root), has(leaf)], [false, true])
  })

  it('lets every other deletion wait', async (t) => {
    const { garbage, gate, run } = await open(t)
    const permit = t.mock.method(gate, 'permit')
    const running = garbage.collect(t.signal)
    await running.next()
    let ended = 0
    const others = KINDS.map((kind) => run[kind](AbortSignal.abort()).catch(() => ended++))
    await nextTurn()
    assert.deepEqual([ended, permit.mock.callCount(), garbage.status().state], [0, 1, 'working'])
    await running.return(undefined)
    await Promise.all(others)
    assert.deepEqual([ended, garbage.status().state, garbage.status().lastError], [4, 'idle', undefined])
  })

  it('shows its failure, and a blocker unless it runs with the consent of the operator', async (t) => {
    const { garbage, gate, run, during } = await open(t)
    const blocker = t.mock.getter(gate, 'blocker', () => 'unknown packs')
    const states = [garbage.status().state]
    during(() => states.push(garbage.status().state))
    assert.equal((await collect(garbage.collect(t.signal, true))).length, 2)
    blocker.mock.restore()
    assert.deepEqual([...states, garbage.status().state], ['failing', 'working', 'idle'])
    assert.ok(garbage.status().finishedAtMs)
    during(() => assert.fail('no leader'))
    await assert.rejects(run.collect())
    assert.match(garbage.status().lastError!.message, /no leader/)
  })

  it('deletes nothing if a pinned node cannot be fetched, and keeps the code of that error', async (t) => {
    const failures = [new IpfsRequestError('', 'no-space'), new IpfsRequestError('', 'not-found'), new TypeError()]
    const restore = t.mock.fn(async (): Promise<Uint8Array> => assert.fail())
    const { has, put, pin, run } = await open(t, { restore })
    const top = node([node([leaf])])
    await put(top)
    await pin(top)
    for (const failure of failures) {
      restore.mock.mockImplementation(() => Promise.reject(failure))
      await assert.rejects(run.collect(), 'code' in failure ? { code: failure.code, cause: failure } : failure)
    }
    assert.ok(has(leaf))
  })

  it('fails its internal check if the root of a pin is not marked, except in an erasure', async (t) => {
    let isErased = false
    const { has, pin, run } = await open(t, { isErased: () => isErased })
    await pin(root)
    t.mock.method(Marker.prototype, 'mark', async () => undefined)
    await assert.rejects(run.collect(), /an internal check has failed/)
    assert.deepEqual([has(root), (await run.wipe()).wiped], [true, 1])
    isErased = true
    assert.equal((await run.collect()).length, 1)
  })

  it('halves its range only for lack of room, and at most twelve times', async (t) => {
    const { gate, run } = await open(t)
    for (const [failure, passes] of [
      [new NoRoomForMarksError(), 13],
      [new Error(), 1]
    ] as const) {
      const permit = t.mock.method(gate, 'permit', () => Promise.reject(failure))
      await assert.rejects(run.collect(), failure)
      assert.equal(permit.mock.callCount(), passes)
      permit.mock.restore()
    }
  })
})

describe('a removal of blocks', () => {
  it('deletes a buffered block, reports it once, and fails if the deletion is not written', async (t) => {
    const { blocks, garbage, run } = await open(t)
    const { cid, bytes } = randomBlock()
    await blocks.put(parseCid(cid), bytes)
    const removals = await garbage.remove([parseCid(cid), parseCid(cid)], t.signal)
    assert.deepEqual(
      removals.map(({ state }) => state),
      ['removed', 'absent']
    )
    const commit = t.mock.method(blocks, 'commit')
    commit.mock.mockImplementationOnce(() => Promise.reject(new Error('the disk is full')), 1)
    await assert.rejects(run.remove(), /the disk is full/)
  })
})

describe('a discard', () => {
  it('needs no permit if none of the content is here', async (t) => {
    const { has, discard, missingPins } = await open(t)
    assert.deepEqual([await discard({ roots: [rootOf(node([]))] }), missingPins.mock.callCount()], [[], 0])
    await discard({ roots: [leaf, node([])].map(rootOf) })
    assert.equal(has(leaf), false)
  })

  it('reports a root that only a running pin needs, but not one that is spared', async (t) => {
    const { has, garbage, discard } = await open(t)
    assert.deepEqual(await garbage.whilePinning(pinOf(root), discard), [0])
    assert.deepEqual([await discard({ spared: [rootOf(root)] }), has(leaf)], [[], true])
  })

  it('keeps the blocks of a pin that ends while it waits', async (t) => {
    const { has, garbage, discard } = await open(t)
    const waiting = discard()
    garbage.beforeUnpin(pinOf(root))
    assert.deepEqual([await waiting, has(leaf)], [[0], true])
  })

  it('fails if the list of its blocks does not fit on the disk', async (t) => {
    const { has, discard } = await open(t, {}, { markBytes: 256, freeBytes: () => -1 })
    const blocks = Array.from({ length: 100 }, () => parseCid(randomBlock().cid).multihash.bytes)
    await assert.rejects(discard({ blocks }), { code: 'no-space' })
    assert.ok(has(leaf))
  })
})
