/** Leases between two embedded nodes (`connector/leases.ts`). */

import assert from 'node:assert/strict'
import { it, type TestContext } from 'node:test'
import { ByteWriter } from '@quorate/base'
import { Leasing, type LeasingComponents } from '../../src/embedded/pinning/leasing.ts'
import { writeLease } from '../../src/embedded/store/lease-store.ts'
import { collect, type Dag, randomBlock, randomDag } from '../blocks.ts'
import { embeddedNode, type TestNode } from './embedded-node.ts'

async function start(t: TestContext, folder?: string): Promise<TestNode> {
  const node = await embeddedNode(folder === undefined ? {} : { folder })
  t.after(node.remove)
  node.connector.embedded!.setEmbedder({ async *missingPins() {}, onPinsLost() {}, onLease: async () => 'tracker' })
  return node
}

async function startTwo(t: TestContext, isTrusted = true) {
  const [writer, holder] = await Promise.all([start(t), start(t)])
  const [own, other] = await Promise.all([writer.connector.id(), holder.connector.id()])
  const roles = { relays: [], remotes: [own.id!], readers: [own.id!], isComplete: true }
  await holder.connector.connectSwarm(own.addresses, isTrusted ? {} : { roles })
  await writer.connector.connectSwarm(other.addresses)
  const ask = ({ root, blocks }: Dag, fence = 7) => {
    const leases = [{ cid: root, fence, lineage: '', timestampMs: 0 }]
    return writer.connector.embedded!.leases!.request({ leases, blocks, nodes: [other.id!], count: 1 })
  }
  return { holder, ask, leases: holder.connector.embedded!.leases! }
}

const has = ({ connector }: TestNode, cid: string): Promise<boolean> =>
  connector.getBlock(cid, { isLocal: true }).then(Boolean, () => false)

it('keeps leased content through an unpin, a restart and a collection, until the lease ends', async (t) => {
  const { holder, ask } = await startTwo(t)
  const dag = randomDag(3)
  const bytes = dag.blocks.reduce((sum, block) => sum + block.bytes.length, 0)
  assert.deepEqual((await ask(dag))?.sizes, [bytes])
  await holder.connector.unpin(dag.root)
  await holder.connector.stop()
  const again = await start(t, holder.folder)
  await collect(again.connector.repoGc())
  for (const { cid } of dag.blocks) assert.ok(await has(again, cid))
  const [lease] = await again.connector.embedded!.leases!.list()
  assert.deepEqual([lease?.cid, lease?.fence, lease?.pinnedFor, lease?.isPinned], [dag.root, 7, 'tracker', false])
  await again.connector.embedded!.leases!.end([{ ...lease!, unpins: true }])
  await collect(again.connector.repoGc())
  assert.equal(await has(again, dag.root), false)
  await again.connector.stop()
})

it('does not end a lease that was renewed after it was listed, and keeps its later fence', async (t) => {
  const { ask, leases } = await startTwo(t)
  const dag = randomDag(1)
  await ask(dag, 9)
  const [listed] = await leases.list()
  await ask(dag, 8)
  await leases.end([{ ...listed!, unpins: true }])
  assert.deepEqual(
    (await leases.list()).map(({ fence, isPinned }) => [fence, isPinned]),
    [[9, true]]
  )
})

it('grants no lease on content that is incomplete or forged', async (t) => {
  const { holder, ask, leases } = await startTwo(t)
  const [dag, { cid }] = [randomDag(3), randomBlock()]
  const partial = { ...dag, blocks: dag.blocks.filter((block) => block.cid === dag.root) }
  const forged = { root: cid, blocks: [{ cid, bytes: randomBlock().bytes, isHashed: true }] }
  assert.deepEqual(await Promise.all([ask(partial), ask(forged)]), [undefined, undefined])
  assert.deepEqual([await leases.list(), await has(holder, cid)], [[], false])
})

it('grants no lease to a node that may only read', async (t) => {
  const { holder, ask } = await startTwo(t, false)
  const dag = randomDag(1)
  assert.deepEqual([await ask(dag), await has(holder, dag.root)], [undefined, false])
})

it('refuses a request that is cut short or has too many leases, before it stores anything', async () => {
  const leasing = new Leasing({} as LeasingComponents)
  const lease = { cid: randomBlock().cid, fence: 300, lineage: 'files', timestampMs: 2 ** 40 }
  const whole = writeLease(new ByteWriter().varint(1), lease).finish()
  const isOfFormat = (error: Error): boolean => !(error instanceof TypeError)
  for (const length of whole.keys()) await assert.rejects(leasing.answer(whole.subarray(0, length)), isOfFormat)
  await assert.rejects(leasing.answer(new ByteWriter().varint(2 ** 40).finish()), /may have 128 leases/)
  const long = writeLease(new ByteWriter().varint(1), { ...lease, lineage: 'x'.repeat(65) })
  await assert.rejects(leasing.answer(long.finish()), /too long/)
})
