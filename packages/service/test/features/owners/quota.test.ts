import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { describe, it } from 'node:test'
import { encode as encodeCbor } from '@ipld/dag-cbor'
import { encode as encodePb } from '@ipld/dag-pb'
import { pause } from '@quorate/base'
import { ApiError, defaultPinOptions, type Owner, type Pin } from '@quorate/client/api'
import { DAG_CBOR, DAG_PB, IDENTITY, RAW, SHA2_256 } from '@quorate/ipfs/dag'
import { CID } from 'multiformats/cid'
import * as Digest from 'multiformats/hashes/digest'
import { FetchWorker } from '../../../src/features/owners/fetch-worker.ts'
import { type MeasureInit, measureDag } from '../../../src/features/owners/measure.ts'
import { Rooms } from '../../../src/features/owners/room.ts'

const blocks = new Map<string, Uint8Array>()
function put(code: number, bytes: Uint8Array): CID {
  const cid = CID.createV1(code, Digest.create(SHA2_256, createHash('sha256').update(bytes).digest()))
  blocks.set(cid.toString(), bytes)
  return cid
}
const lengthOf = (cid: CID): number => blocks.get(cid.toString())!.length
const never = (signal: AbortSignal | undefined): Promise<never> =>
  new Promise((_resolve, reject) => signal?.addEventListener('abort', () => reject(signal.reason)))
const measure = (root: CID, init: Partial<MeasureInit> = {}, mode: Pin['mode'] = 'recursive'): Promise<number> =>
  measureDag(
    { cid: root.toString(), mode },
    { getBlock: async (cid, { signal }) => blocks.get(cid) ?? never(signal), count: () => undefined, ...init }
  )

describe('measureDag', () => {
  const leaf = put(RAW, new Uint8Array(5000))
  const liar = put(DAG_PB, encodePb({ Links: ['a', 'b'].map((Name) => ({ Name, Hash: leaf, Tsize: 1 })) }))

  it('counts each block once, whatever its links say', async () => {
    assert.equal(await measure(liar), lengthOf(liar) + 5000)
    assert.equal(await measure(liar, {}, 'direct'), lengthOf(liar))
  })

  it('ends when no block arrives', async () => {
    const absent = CID.createV1(RAW, Digest.create(SHA2_256, new Uint8Array(32)))
    await assert.rejects(measure(absent, { stallMs: 10 }), { code: 'ipfs-timeout' })
  })

  it('refuses too many blocks, and too many links for the size', async () => {
    const leaves = Array.from({ length: 100 }, (_, at) => put(RAW, Uint8Array.of(at)))
    await assert.rejects(measure(put(DAG_CBOR, encodeCbor(leaves)), { maxBlocks: 50 }), /more than 50 blocks/)
    const empty = CID.createV1(RAW, Digest.create(IDENTITY, new Uint8Array(0)))
    await assert.rejects(measure(put(DAG_CBOR, encodeCbor(Array(100_000).fill(empty)))), /too many links/)
  })
})

describe('Rooms', () => {
  const owner = { name: 'blog', quotaBytes: 10e9, bytes: 2e9 } as Owner
  const owners = { get: async () => owner, discard: async () => true }

  it('shares what is left, and frees the share of an upload that fails', async () => {
    const rooms = new Rooms(owners, { canDiscard: false })
    using first = await rooms.open('blog', {})
    using second = await rooms.open('blog', {})
    await first.take(4e9)
    await second.take(4e9)
    await assert.rejects(second.take(1), { code: 'over-quota', isShared: true, message: /2000000000.*10000000000/ })
    await first.take(4e9)
    await assert.rejects(first.take(1), { isShared: false })
  })

  it('makes an owner wait after more than two quotas without a claim', async () => {
    let nowMs = 0
    const rooms = new Rooms(owners, { canDiscard: false, now: () => nowMs })
    const waste = async (): Promise<void> => {
      using room = await rooms.open('blog', {})
      await room.take(8e9)
    }
    for (let count = 0; count < 3; count++) await waste()
    await assert.rejects(waste(), { code: 'rate-limited', retryAfterMs: 1_440_000 })
    nowMs = 1_440_000
    await waste()
  })
})

describe('FetchWorker', () => {
  it('serves an owner while others hang, fails an unfindable pin, and stops without the role', async (t) => {
    const pinOf = (cid: string): Pin => ({ ...defaultPinOptions, cid, timestampMs: 1 }) as Pin
    const hanging = Array.from({ length: 100 }, (_, at) => pinOf(`hangs${at}`))
    const queues = new Map<string, Pin[]>(['a', 'b', 'c', 'd'].map((name) => [name, hanging]))
    const results = new Map<string, object>()
    let isLeader = true
    let running = 0
    const worker = new FetchWorker(
      {
        isLeader: () => isLeader,
        pendingPin: async () => undefined,
        pending: {
          owners: () => [...queues.keys()],
          of: async (name) => queues.get(name)!.filter(({ cid }) => !results.has(cid)),
          settle: async (_name, { cid }, result) => void results.set(cid, result),
          replacedBy: async () => undefined,
          onChange: () => () => undefined
        },
        contentOf: () => ({
          awaitCopy: async () => undefined,
          async measure({ cid }, claim, call) {
            if (cid === 'lost') throw new ApiError('ipfs-timeout', 'no provider found')
            if (cid === 'found') return { value: await claim(7, 0), [Symbol.dispose]: () => undefined }
            running++
            return await never(call?.signal).finally(() => running--)
          }
        })
      },
      { pinTimeoutMs: 1 }
    )
    const until = async (isTrue: () => boolean): Promise<void> => {
      while (!isTrue()) assert.ok(await pause(5, t.signal))
    }
    worker.start()
    t.after(() => worker.stop())
    await until(() => running === 16)
    queues.set('e', [pinOf('lost'), pinOf('found')])
    await until(() => results.size === 2)
    assert.deepEqual(results.get('found'), { bytes: 7, sharedBytes: 0 })
    assert.deepEqual(results.get('lost'), { error: 'the content was not found within 5ms: no provider found' })
    isLeader = false
    await until(() => running === 0)
  })
})
