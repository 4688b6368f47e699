import assert from 'node:assert/strict'
import { describe, it, type TestContext } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { CID } from 'multiformats/cid'
import { identity } from 'multiformats/hashes/identity'
import type { IpfsBlock } from '../../../src/connector.ts'
import { blockKey, parseCid } from '../../../src/dag/cids.ts'
import { CONCURRENT_VISITS } from '../../../src/dag/dag-walk.ts'
import type { BlockStore } from '../../../src/embedded/store/block-store.ts'
import { Marker, type MarkerComponents, type PinStage } from '../../../src/embedded/store/marker.ts'
import { Pace } from '../../../src/embedded/store/pace.ts'
import { Scratch } from '../../../src/embedded/store/scratch.ts'
import { SpillingSet } from '../../../src/embedded/store/spilling-set.ts'
import { SpillingStack } from '../../../src/embedded/store/spilling-stack.ts'
import { block, node } from '../../blocks.ts'

const leaf = node([])
const middle = node([leaf])
const root = node([middle])
const chain = [root, middle, leaf]
const find = (blocks: readonly IpfsBlock[], cid: CID) => blocks.find((one) => one.cid === cid.toString())?.bytes

/** A marker for a node that has the `stored` blocks, and can fetch all blocks of `chain`. */
function open(t: TestContext, stored: readonly IpfsBlock[], parts: Partial<MarkerComponents> = {}) {
  const scratch = new Scratch('unused', () => -1)
  const keys = new Set<string>()
  const leaves = { waiting: 0, isLeaf: () => false, note: () => leaves.waiting++ }
  const read = t.mock.fn(async (cid: CID) => find(stored, cid))
  const commit = t.mock.fn(async () => {
    leaves.waiting = 0
  })
  const components: MarkerComponents = {
    blocks: { pace: new Pace(), leaves, read, commit } as unknown as BlockStore,
    marks: { add: (key) => void keys.add(key), assertComplete: () => undefined },
    visited: new SpillingSet(scratch, 1 << 20),
    pending: new SpillingStack(scratch, 1 << 20),
    restore: async (cid) => find(chain, cid) ?? assert.fail('no provider'),
    isErased: () => false,
    salt: '',
    mayNote: () => true,
    ...parts
  }
  const marker = new Marker(components, t.signal)
  /** Returns the number of blocks that all walks so far have marked. */
  async function mark({ cid }: IpfsBlock, stage: PinStage, mode: 'recursive' | 'direct' = 'recursive') {
    await marker.mark({ cid: parseCid(cid), mode }, stage)
    return keys.size
  }
  return { mark, keys, read, commit, leaves, visited: components.visited }
}

describe('the walk of a pin', () => {
  const isErased = (cid: CID) => cid.toString() === middle.cid
  const cases: Record<string, [IpfsBlock[], Partial<MarkerComponents>, Record<PinStage, number>]> = {
    missing: [[root, leaf], {}, { finished: 3, running: 2, unfinished: 2 }],
    erased: [chain, { isErased }, { finished: 3, running: 3, unfinished: 1 }],
    'erased and missing': [[root, leaf], { isErased }, { finished: 2, running: 2, unfinished: 1 }]
  }
  for (const [title, [stored, parts, counts]] of Object.entries(cases))
    it(`passes a block that is ${title} only if its stage requires that`, async (t) => {
      for (const [stage, count] of Object.entries(counts))
        assert.equal(await open(t, stored, parts).mark(root, stage as PinStage), count, stage)
    })

  it('fails at a malformed or unavailable block only if the pin is finished', async (t) => {
    const malformed = block(Uint8Array.of(0xff), 0x70)
    const top = node([malformed])
    for (const stored of [[top, malformed], [top]]) {
      const { mark } = open(t, stored)
      assert.deepEqual([await mark(top, 'running'), await mark(top, 'unfinished')], [2, 2])
      await assert.rejects(mark(top, 'finished'))
    }
    await assert.rejects(open(t, [], { restore: async () => malformed.bytes }).mark(malformed, 'finished'))
  })

  it('marks only the root of a direct pin, and follows the links of an inline root', async (t) => {
    const { mark, keys } = open(t, chain, { restore: () => assert.fail('nothing is missing') })
    await mark(root, 'finished', 'direct')
    assert.deepEqual([...keys], [blockKey(parseCid(root.cid))])
    const cid = CID.createV1(0x70, identity.digest(root.bytes)).toString()
    assert.equal(await mark({ ...root, cid }, 'finished'), 4)
  })

  it('skips the nodes that a finished walk or a walk of its own stage has visited', async (t) => {
    for (const [first, second, reads] of [
      ['finished', 'finished', 3],
      ['finished', 'running', 3],
      ['running', 'running', 3],
      ['unfinished', 'running', 6],
      ['running', 'finished', 6]
    ] as const) {
      const { mark, read } = open(t, chain)
      for (const stage of [first, second]) await mark(root, stage)
      assert.equal(read.mock.callCount(), reads, `${first}, ${second}`)
    }
  })

  it('ends as soon as a mark could not be stored', async (t) => {
    const { mark, read } = open(t, chain, { marks: { add() {}, assertComplete: () => assert.fail('no room') } })
    await assert.rejects(mark(root, 'running'), /no room/)
    assert.equal(read.mock.callCount(), 0)
  })

  it('forgets the visited nodes on a full disk, but at most a thousand times', async (t) => {
    const { mark, visited } = open(t, [leaf])
    t.mock.method(visited, 'add', () => 'no-room')
    const clear = t.mock.method(visited, 'clear', () => undefined)
    await assert.rejects(async () => {
      for (let count = 0; count < 2000; count++) await mark(leaf, 'finished')
    }, /no room/)
    assert.equal(clear.mock.callCount(), 1000)
  })

  it('fetches a limited number of blocks at a time, and cancels them when one fails', async (t) => {
    const children = Array.from({ length: CONCURRENT_VISITS + 1 }, () => node([]))
    const top = node(children)
    const cancelled: boolean[] = []
    let isFirst = true
    async function restore(_cid: CID, signal: AbortSignal): Promise<Uint8Array> {
      if (isFirst) {
        isFirst = false
        throw new Error('no provider')
      }
      await nextTurn()
      cancelled.push(signal.aborted)
      return leaf.bytes
    }
    await assert.rejects(open(t, [top], { restore }).mark(top, 'finished'), /no provider/)
    assert.deepEqual(cancelled, Array(CONCURRENT_VISITS - 1).fill(true))
  })
})

describe('the notes of leaves', () => {
  const children = [node([]), node([]), node([])]
  const top = node(children)

  it('are taken only of stored leaves, and only if the disk has room', async (t) => {
    const inline = { ...leaf, cid: CID.createV1(0x70, identity.digest(leaf.bytes)).toString() }
    for (const hasRoom of [true, false]) {
      const { mark, leaves } = open(t, chain, { mayNote: () => hasRoom })
      for (const pin of [root, inline]) await mark(pin, 'finished')
      assert.equal(leaves.waiting, hasRoom ? 1 : 0)
    }
  })

  it('are written in batches, until the disk is full or a write fails', async (t) => {
    for (const [fault, waiting] of [
      ['none', 1],
      ['full', 0],
      ['failure', 1024]
    ] as const) {
      let asked = 0
      const { mark, leaves, commit } = open(t, [top, ...children], { mayNote: () => fault !== 'full' || asked++ === 0 })
      if (fault === 'failure') commit.mock.mockImplementation(() => Promise.reject(new Error('the disk is full')))
      leaves.waiting = 1022
      assert.deepEqual([await mark(top, 'finished'), commit.mock.callCount(), leaves.waiting], [4, 1, waiting])
    }
  })
})
