/** Tests that trusted nodes which cannot connect to each other exchange blocks through a relay, and that none of them can misuse it. */

import assert from 'node:assert/strict'
import { rm } from 'node:fs/promises'
import { describe, it, type TestContext } from 'node:test'
import type { RpcEndpoint, RpcHandler } from '@quorate/wire'
import * as fc from 'fast-check'
import { CID } from 'multiformats/cid'
import { turn, until } from '../../../../base/test/until.ts'
import { decodeRelayed, encodeRelayed, MAX_RELAYED_NODES } from '../../../src/embedded/exchange/block-frames.ts'
import { relayBlocks } from '../../../src/embedded/exchange/block-relay.ts'
import { EmbeddedNode } from '../../../src/embedded/node.ts'
import { randomBlock, randomDag, streamOf } from '../../blocks.ts'
import { quiet, temporaryFolder } from '../embedded-node.ts'

const never = new AbortController().signal

async function start(t: TestContext, listenMultiaddrs: readonly string[] = []): Promise<EmbeddedNode> {
  const folder = await temporaryFolder()
  const node = new EmbeddedNode({ folder, network: 'private', listenMultiaddrs, storageMaxBytes: 0 }, quiet, {
    missingPins: async function* () {},
    onPinsLost: () => undefined,
    onStuck: (error) => assert.ifError(error)
  })
  await node.start()
  t.after(async () => {
    await node.stop()
    await rm(folder, { recursive: true, force: true })
  })
  return node
}

describe('trusted nodes that can only dial out', { timeout: 60_000 }, () => {
  it('get the content of each other through a relay, which stores none of it', async (t) => {
    const [relay, a, b] = [await start(t, ['/ip4/127.0.0.1/tcp/0']), await start(t), await start(t)]
    const addresses = [...relay.id().addresses, ...[a, b].map((node) => `/p2p/${node.id().id}`)]
    const roles = { relays: [relay.id().id!], remotes: [], readers: [], isComplete: true }
    for (const node of [relay, a, b]) await node.network.connectSwarm(addresses, never, roles)
    const [ofA, ofB] = [randomDag(40, 200_000), randomDag(300)]
    await a.uploads.put(streamOf(ofA.blocks), 1, never)
    await b.uploads.put(streamOf(ofB.blocks), 1, never)
    const pin = (node: EmbeddedNode, cid: string) =>
      node.pinner.pin(cid, { mode: 'recursive' }, t.signal, () => undefined)
    await Promise.all([pin(b, ofA.root), pin(a, ofB.root)])
    assert.equal(relay.writer.repoStat().repoSizeBytes, 0)
    assert.deepEqual(a.network.peers(), [relay.id().id])
  })

  it('get only public blocks if their role says so, whether they ask, are relayed or are pushed to', async (t) => {
    const [relay, holder, barred] = [await start(t, ['/ip4/127.0.0.1/tcp/0']), await start(t), await start(t)]
    const addresses = [...relay.id().addresses, ...[holder, barred].map((node) => `/p2p/${node.id().id}`)]
    const onlyPublic = [barred.id().id!]
    const roles = { relays: [relay.id().id!], remotes: [], readers: [], onlyPublic, isComplete: true }
    for (const node of [relay, holder, barred]) await node.network.connectSwarm(addresses, never, roles)
    for (const node of [relay, holder]) {
      const [secret, published] = [randomBlock(), randomBlock()]
      await node.uploads.put(streamOf([secret]), 1, never, { copyTo: { nodes: onlyPublic, count: 1 } })
      await node.uploads.put(streamOf([published]), 2, never, { isPublic: true })
      await barred.loader.getBlock(published.cid, false, t.signal)
      await assert.rejects(barred.loader.getBlock(secret.cid, false, AbortSignal.timeout(300)), {
        name: 'TimeoutError'
      })
    }
  })
})

/** The handlers of a relay whose trusted nodes `m0`, `m1`, … answer with messages without end. */
function relay() {
  const handlers = new Map<string, RpcHandler>()
  const open: string[] = []
  let messages = 0
  const rpc = {
    handle: (method: string, handler: RpcHandler) => handlers.set(method, handler),
    async *stream(node: string) {
      open.push(node)
      try {
        for (;;) yield Uint8Array.of(++messages)
      } finally {
        open.splice(open.indexOf(node), 1)
      }
    }
  }
  relayBlocks(rpc as unknown as RpcEndpoint, (node) => node.startsWith('m'), { admit: async () => {} })
  const call = (method: string, nodes: readonly string[]) =>
    handlers.get(method)!(encodeRelayed(nodes, [CID.parse(randomBlock().cid)]), { peer: 'm', signal: never })
  const pass = (node: string) => call('pass', [node]) as AsyncGenerator<Uint8Array>
  return { call, pass, open, messages: () => messages }
}

describe('a relay that passes blocks on', () => {
  it('asks only trusted nodes, and reads one message of an answer to `has`', async () => {
    const { call, pass, messages } = relay()
    await assert.rejects(pass('stranger').next(), /not connected to 'stranger'/)
    assert.deepEqual([...((await call('find', ['stranger', 'm0'])) as Uint8Array)], [0, 1, 2, 0])
    assert.equal(messages(), 1)
  })

  it('limits its transfers, and ends those whose trusted node does not read', async (t) => {
    t.mock.timers.enable({ apis: ['setTimeout'] })
    const { pass, open, messages } = relay()
    for (let at = 0; at < 5; at++) void pass('m0').next()
    await turn()
    assert.equal(open.length, 3)
    for (let at = 1; at <= 20; at++) void pass(`m${at}`).next()
    await turn()
    assert.deepEqual([open.length, messages()], [16, 16])
    t.mock.timers.tick(60_000)
    await until(() => messages() === 25 && open.length === 9)
    t.mock.timers.tick(60_000)
    await until(() => open.length === 0)
  })

  it('refuses malformed requests, too many nodes, and a node that is named twice', async () => {
    const many = Array.from({ length: MAX_RELAYED_NODES + 1 }, (_, at) => `m${at}`)
    for (const nodes of [many, ['m0', 'm0']])
      assert.throws(() => decodeRelayed(encodeRelayed(nodes, [])), { code: 'bad-request' })
    const property = fc.property(fc.nat(12), fc.uint8Array(), (length, rest) => {
      for (const bytes of [rest, Uint8Array.of(length, 0, 0, 0, ...rest)]) {
        try {
          assert.ok(decodeRelayed(bytes).nodes.length <= bytes.length)
        } catch (error) {
          assert.equal((error as { code?: string }).code, 'bad-request')
        }
      }
    })
    await fc.assert(property, { numRuns: 300 })
  })
})
