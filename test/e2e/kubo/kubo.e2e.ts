/** The tests for all IPFS connectors, with the connector for Kubo and a real Kubo. */

import assert from 'node:assert/strict'
import { readdir, readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { it } from 'node:test'
import { Breaker } from '../../../packages/ipfs/src/kubo/breaker.ts'
import { parseEndpoint } from '../../../packages/ipfs/src/kubo/endpoint.ts'
import { createKuboConnector } from '../../../packages/ipfs/src/kubo/kubo-connector.ts'
import { KuboRpc } from '../../../packages/ipfs/src/kubo/rpc.ts'
import { SharedPins } from '../../../packages/ipfs/src/kubo/shared-pins.ts'
import { node, randomBlock, randomDag, streamOf } from '../../../packages/ipfs/test/blocks.ts'
import { ipfsConnectorSuite } from '../../../packages/ipfs/test/connector-suite.ts'
import { embeddedNode, quiet } from '../../../packages/ipfs/test/embedded/embedded-node.ts'
import { Kubo, withoutKubo } from '../support/kubo.ts'

ipfsConnectorSuite('Kubo', {
  skip: withoutKubo || undefined,
  create: async () => {
    const kubo = await Kubo.init()
    try {
      const connector = createKuboConnector({ nodeMultiaddress: (await kubo.start()).api, logger: quiet })
      await connector.start()
      const remove = async (): Promise<void> => {
        try {
          await connector.stop()
        } finally {
          await kubo.remove()
        }
      }
      return { connector, remove }
    } catch (error) {
      await kubo.remove()
      throw error
    }
  },
  createOther: () => embeddedNode(),
  keepsRecursivePins: true
})

it('shares calls between pins, and does not wait for a missing block', { skip: withoutKubo }, async (test) => {
  const kubo = await Kubo.init()
  test.after(() => kubo.remove())
  const { api } = await kubo.start()
  const connector = createKuboConnector({ nodeMultiaddress: api, logger: quiet })
  const rpc = new KuboRpc(parseEndpoint(api), new Breaker(api), { authorization: undefined, setting: '' })
  test.after(() => connector.stop())
  test.after(() => rpc.close())
  const shared = new SharedPins(rpc, 0)
  const [first, second, missing] = [randomBlock(), node([]), randomBlock()]
  const parent = node([missing])
  await connector.putBlocks(streamOf([first, second, parent]))
  const lacking = [missing, first, node([]), parent].map(({ cid }) => shared.lacks(cid, undefined))
  assert.deepEqual(await Promise.all(lacking), [true, false, true, false])
  const pin = (blocks: { cid: string }[]) => Promise.all(blocks.map(({ cid }) => shared.pinLeaf(cid, undefined)))
  assert.deepEqual(await pin([missing, first]), [false, false])
  assert.deepEqual(await pin([first, second]), [true, true])
  for (const { cid } of [first, second]) assert.equal(await connector.pinLsCid(cid), 'recursive')
})

it('finds a damaged block that Kubo serves without an error', { skip: withoutKubo }, async (test) => {
  const kubo = await Kubo.init()
  test.after(() => kubo.remove())
  const connector = createKuboConnector({ nodeMultiaddress: (await kubo.start()).api, logger: quiet })
  test.after(() => connector.stop())
  const { root, blocks } = randomDag(3)
  const verify = () => connector.verifyPin!({ cid: root, mode: 'recursive' })
  await connector.putBlocks(streamOf(blocks))
  await connector.pin(root, { mode: 'recursive' })
  const leaf = blocks.find(({ cid }) => cid !== root)!
  for (const name of await readdir(join(kubo.folder, 'blocks'), { recursive: true })) {
    const path = join(kubo.folder, 'blocks', name)
    if (name.endsWith('.data') && (await readFile(path)).equals(leaf.bytes)) await writeFile(path, 'damaged')
  }
  assert.deepEqual(await verify(), { isWhole: false, detail: `block ${leaf.cid} is missing or damaged` })
})
