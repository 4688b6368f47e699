/**
 * An owner's new version is measured with the reference counts of a real node. The size must be that of a whole walk,
 * few blocks may be read, and a false base must gain nothing.
 */

import assert from 'node:assert/strict'
import { rm } from 'node:fs/promises'
import { after, it } from 'node:test'
import type { IpfsBlock } from '../../packages/ipfs/src/connector.ts'
import { blockKey, parseCid, rawCidOf } from '../../packages/ipfs/src/dag/cids.ts'
import { block, node } from '../../packages/ipfs/test/blocks.ts'
import { temporaryFolder } from '../../packages/ipfs/test/embedded/embedded-node.ts'
import { randomOf, startNode } from '../../packages/ipfs/test/embedded/store/churn.ts'
import { BaseCounts, connectBaseCounts } from '../../packages/service/src/features/owners/base-counts.ts'
import { type MeasureInit, measureDag } from '../../packages/service/src/features/owners/measure.ts'
import { localPredecessors } from '../../packages/service/src/features/owners/predecessors.ts'

const never = new AbortController().signal
const home = await temporaryFolder()
const ipfs = await startNode(home, 0, {}, {}, undefined, { minBlocks: 1 })
after(async () => {
  await ipfs.stop()
  await rm(home, { recursive: true, force: true })
})

const made = new Map<string, Uint8Array>()
function bytesOf(cid: string): Uint8Array {
  const bytes = made.get(blockKey(parseCid(cid)))
  if (bytes === undefined) throw new Error(`nobody has ${cid}`)
  return new Uint8Array(bytes)
}
ipfs.network.exchange.want = async (cid, _signal, take) => take(bytesOf(cid.toString()))

function offer(one: IpfsBlock): IpfsBlock {
  made.set(blockKey(parseCid(one.cid)), one.bytes)
  return one
}
const file = (text: string): IpfsBlock => offer(block(Buffer.from(text)))
const folder = (children: readonly IpfsBlock[]): IpfsBlock => offer(node(children, Uint8Array.of(8, 1)))
const asRaw = ({ cid, bytes }: IpfsBlock): IpfsBlock => ({
  cid: rawCidOf(parseCid(cid).multihash.bytes).toString(),
  bytes
})
const folders = (name: string): IpfsBlock[] =>
  Array.from({ length: 10 }, (_, at) => folder(Array.from({ length: 30 }, (_, one) => file(`${name} ${at} ${one}`))))

/** Pins a DAG so that it gets a table, and opens its counts. They disappear after `calls` calls. */
async function countsOf({ cid }: IpfsBlock, calls = Infinity): Promise<BaseCounts> {
  await ipfs.pinner.unpin(cid)
  await ipfs.pinner.pin(cid, { mode: 'recursive', lineage: 'test' }, never, () => undefined)
  const ask = async (nodes: readonly string[]) =>
    calls-- > 0 ? ipfs.tables.linkCounts(parseCid(cid), nodes.map(parseCid)) : undefined
  return (await BaseCounts.open(cid, [ask]))!
}

async function measure({ cid }: IpfsBlock, older: IpfsBlock, init: Partial<MeasureInit> = {}) {
  const sizes = { bytes: 0, counted: 0, shared: 0 }
  let reads = 0
  const bytes = await measureDag(
    { cid, mode: 'recursive' },
    {
      older: { cid: older.cid, mode: 'recursive' },
      async getBlock(wanted) {
        reads++
        return bytesOf(wanted)
      },
      count(length, isShared) {
        sizes.counted += length
        if (isShared) sizes.shared += length
      },
      ...init
    }
  )
  return { sizes: { ...sizes, bytes }, reads }
}

it('reads only the blocks that have changed, also if a large folder was moved', async () => {
  const large = folder(folders('moved'))
  const [old, next] = [folder([large, file('a')]), folder([folder([large]), file('b')])]
  const [whole, difference] = [await measure(next, old), await measure(next, old, { base: await countsOf(old) })]
  assert.deepEqual(difference.sizes, whole.sizes)
  assert.deepEqual([difference.reads, whole.reads > 300], [4, true])
})

it('gives the sizes of a whole walk, with repeated links and with one block under two codecs', async () => {
  const random = randomOf(Number(process.env.QUORATE_SEED ?? 1))
  const pool = Array.from({ length: 8 }, (_, at) => file('x'.repeat(at + 1)))
  const pick = (): IpfsBlock => {
    const one = pool[Math.floor(random() * pool.length)]!
    return random() < 0.2 ? asRaw(one) : one
  }
  const grow = (): IpfsBlock => pool[pool.push(folder(Array.from({ length: 1 + Math.floor(random() * 5) }, pick))) - 1]!
  for (let round = 0; round < 100; round++) {
    const [old, next] = [grow(), grow()]
    // Without `older`, a fall back to the whole walk would report no shared bytes.
    const { sizes } = await measure(next, old, { base: await countsOf(old), older: undefined })
    assert.deepEqual(sizes, (await measure(next, old)).sizes, `round ${round}`)
  }
})

it('counts each block once if the counts disappear at any point', async () => {
  const kept = folders('kept')
  const [old, next] = [folder([...kept, folder(folders('gone'))]), folder([...kept, folder(folders('new'))])]
  const { sizes } = await measure(next, old)
  for (const calls of [1, 2, 5, 12, 16, 20, 25])
    assert.deepEqual((await measure(next, old, { base: await countsOf(old, calls) })).sizes, sizes)
})

it('gains nothing from an unrelated base, or from links to blocks that the base lacks', async () => {
  const [old, other] = [folder(folders('own')), folder(folders('of another'))]
  await countsOf(other)
  const base = await countsOf(old)
  assert.deepEqual((await measure(other, old, { base })).sizes, (await measure(other, old)).sizes)
  await assert.rejects(measure(folder([old, block(Buffer.from('never sent'))]), old, { base }), /nobody has/)
  await assert.rejects(measure(folder([old, file('more')]), old, { base, maxBlocks: 311 }), /more than 311 blocks/)
  await ipfs.pinner.unpin(old.cid)
  assert.equal(ipfs.tables.linkCounts(parseCid(old.cid), []), undefined)
})

it('uses only a base that the owner has pinned whole, and asks no storing member', async () => {
  const asked: string[] = []
  const members = [{ id: 'full' }, { id: 'storing', storing: 'counted' }].map((one) => ({ ...one, status: 'alive' }))
  const call = async (peer: string) => {
    asked.push(peer)
    return { counts: { blocks: 1, bytes: 7, nodes: [] } }
  }
  const owned: Record<string, unknown> = {
    whole: { state: 'pinned', pin: { mode: 'recursive' } },
    direct: { state: 'pinned', pin: { mode: 'direct' } },
    pending: { state: 'pending', pin: { mode: 'recursive' } }
  }
  const parts = {
    id: 'self',
    connector: {},
    rpc: { handle: () => undefined, call },
    members: { list: () => members },
    pins: { get: async () => ({ allocations: ['storing', 'full'] }) }
  }
  const baseCountsOf = connectBaseCounts(parts as never, { get: async (owner) => owned[owner] as never })
  for (const owner of ['direct', 'pending', 'stranger']) assert.equal(await baseCountsOf(owner, 'base', {}), undefined)
  assert.deepEqual([(await baseCountsOf('whole', 'base', {}))?.bytes, asked], [7, ['full']])
})

it("finds the previous version in the owner's own record", async () => {
  const pin = { cid: folder([]).cid, mode: 'recursive', name: '', metadata: {} } as never
  const find = (content: unknown) =>
    localPredecessors({
      claims: async () => ({ claims: [{ claimant: 'owner:ann', pin }] }),
      owners: { all: new Map([['ann', {}]]), content: async () => content }
    } as never)(pin, never)
  assert.equal(await find({ claims: [{ pin: { pinUpdate: 'updated' } }] }), 'updated')
  assert.equal(await find({ claims: [{ pin: {} }], older: ['first', 'replaced'] }), 'replaced')
  assert.equal(await find({ claims: [{ pin: {} }] }), undefined)
})
