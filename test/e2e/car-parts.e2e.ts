/** A DAG that comes in several CAR files, and CAR files with any number of roots. */

import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import type { IpfsBlock } from '../../packages/ipfs/src/connector.ts'
import { parseCid } from '../../packages/ipfs/src/dag/index.ts'
import { archive, block, collect, node, randomBlock } from '../../packages/ipfs/test/blocks.ts'
import { Daemon, freePort, until } from './support/daemon.ts'

describe('CAR files', () => {
  let peer: Daemon
  let rpc: string
  before(async () => {
    const port = await freePort()
    rpc = `http://127.0.0.1:${port}/api/v0`
    const env = { CLUSTER_IPFSPROXY_LISTENMULTIADDRESS: `/ip4/127.0.0.1/tcp/${port}` }
    peer = await (await Daemon.init({ name: 'peer', env })).start().ready()
  })
  after(() => peer?.remove())

  const add = async (root: string, ...blocks: IpfsBlock[]) =>
    (await collect(peer.client.add([{ path: 'part.car', content: archive([root], blocks) }], { format: 'car' }))).at(
      -1
    )!
  const pins = async () => (await collect(peer.client.allocations())).map(({ cid, name }) => name || cid).sort()
  const becomes = (cid: string, status: string) =>
    until(`${cid} is ${status}`, async () => (await peer.client.status(cid)).peerMap[peer.id]?.status === status)
  async function call(command: string, ...files: Uint8Array[]): Promise<string> {
    const body = new FormData()
    for (const file of files) body.append('file', new Blob([Buffer.from(file)]), 'dag.car')
    const response = await fetch(`${rpc}/${command}`, { method: 'POST', ...(files.length > 0 && { body }) })
    const text = await response.text()
    assert.equal(response.status, 200, text)
    return text
  }

  it('with parts of a DAG are kept through a crash and a collection, until the DAG is complete', async () => {
    const [first, last] = [randomBlock(), randomBlock()]
    const middle = node([first])
    const root = node([middle, last])
    // Nothing leads from the root to this block before the last part.
    assert.match((await add(root.cid, first)).shortfall?.causes[0] ?? '', new RegExp(`lacks block ${root.cid}`))
    await peer.stop('SIGKILL')
    await peer.start().ready()
    assert.doesNotMatch(await call('repo/gc'), /Error/)
    assert.equal((await add(root.cid, root, last)).shortfall?.copies, 0)
    await becomes(root.cid, 'pinning')
    assert.equal((await add(root.cid, middle)).shortfall, undefined)
    await becomes(root.cid, 'pinned')
    // The pin of the part from before the crash waits for its expiry.
    assert.deepEqual(await pins(), [root.cid, `part of ${root.cid}`])
  })

  it('may have several roots or none in `dag import`, and their paths can be pinned', async () => {
    const [target, other] = [randomBlock(), randomBlock()]
    // The length of the key takes two bytes.
    const cbor = block(Buffer.concat([Buffer.from('a1780161d82a582500', 'hex'), parseCid(target.cid).bytes]), 0x71)
    assert.equal(await call('dag/import', archive([], [target])), '')
    assert.doesNotMatch(await call('repo/gc'), /Error/)
    const lines = await call('dag/import', archive([cbor.cid, other.cid], [cbor]), archive([other.cid], [other]))
    assert.deepEqual(lines.match(/baf\w+/g), [cbor.cid, other.cid])
    await becomes(cbor.cid, 'pinned')
    assert.equal((await peer.client.pin(`/ipld/${cbor.cid}/a`)).cid, target.cid)
  })
})
