/** A DAG that comes in several CAR files, and CAR files with any number of roots. */

import assert from 'node:assert/strict'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { after, before, describe, it } from 'node:test'
import type { IpfsBlock } from '../../../packages/ipfs/src/connector.ts'
import { parseCid } from '../../../packages/ipfs/src/dag/index.ts'
import { archive, block, collect, node, randomBlock } from '../../../packages/ipfs/test/blocks.ts'
import { bootstrapCluster, cleanUp, Daemon, freePort, until } from '../support/daemon.ts'
import { Kubo, withoutKubo } from '../support/kubo.ts'

const namesOfPins = async ({ client }: Daemon) =>
  (await collect(client.allocations())).map(({ cid, name }) => name || cid).sort()

for (const hasKubo of [false, true])
  describe(`CAR files ${hasKubo ? 'with Kubo' : 'with the embedded node'}`, { skip: hasKubo && withoutKubo }, () => {
    let kubo: Kubo | undefined
    let peer: Daemon
    let rpc: string
    before(async () => {
      const port = await freePort()
      rpc = `http://127.0.0.1:${port}/api/v0`
      if (hasKubo) kubo = await (await Kubo.init()).start()
      const env = {
        CLUSTER_IPFSPROXY_LISTENMULTIADDRESS: `/ip4/127.0.0.1/tcp/${port}`,
        // A collection in Kubo waits for the running pins.
        ...(kubo && { CLUSTER_IPFSPROXY_NODEMULTIADDRESS: kubo.api, CLUSTER_IPFSHTTP_PINTIMEOUT: '2s' })
      }
      peer = await (await Daemon.init({ name: 'peer', env, initArgs: kubo ? ['--ipfs', kubo.api] : [] }))
        .start()
        .ready()
    })
    after(async () => {
      await peer?.remove()
      await kubo?.remove()
    })

    const add = async (root: string, ...blocks: IpfsBlock[]) =>
      (await collect(peer.client.add([{ path: 'part.car', content: archive([root], blocks) }], { format: 'car' }))).at(
        -1
      )!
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
      const lines = await call('dag/import?stats=true', archive([root.cid], [first]))
      assert.match(lines, new RegExp(`"PinErrorMsg":"the DAG lacks block ${root.cid}.*"BlockCount":1,`, 's'))
      await peer.stop('SIGKILL')
      await peer.start().ready()
      assert.doesNotMatch(await call('repo/gc'), /Error/)
      assert.match(
        (await add(root.cid, root, last)).shortfall?.causes[0] ?? '',
        new RegExp(`lacks block ${middle.cid}`)
      )
      await becomes(root.cid, 'pinning')
      assert.equal((await add(root.cid, middle)).shortfall, undefined)
      await becomes(root.cid, 'pinned')
      assert.deepEqual(await namesOfPins(peer), [root.cid])
    })

    it('may have several roots or none in `dag import`, and their paths can be pinned', async () => {
      const [target, other] = [randomBlock(), randomBlock()]
      // The length of the key takes two bytes.
      const cbor = block(Buffer.concat([Buffer.from('a1780161d82a582500', 'hex'), parseCid(target.cid).bytes]), 0x71)
      assert.equal(await call('dag/import', archive([], [target])), '')
      assert.doesNotMatch(await call('repo/gc'), /Error/)
      const lines = await call('dag/import', archive([cbor.cid, other.cid], [cbor]), archive([other.cid], [other]))
      assert.deepEqual(lines.match(/baf\w+/g), [cbor.cid, other.cid])
      assert.doesNotMatch(lines, /lacks/)
      await becomes(cbor.cid, 'pinned')
      if (!hasKubo) assert.equal((await peer.client.pin(`/ipld/${cbor.cid}/a`)).cid, target.cid)
    })

    it('that lack blocks make `quorate-ctl add` exit with 4, unless it has --partial', async () => {
      const leaf = randomBlock()
      const root = node([leaf])
      const file = join(peer.folder, 'part.car')
      await writeFile(file, archive([root.cid], [root]))
      const { code, stdout, stderr } = await peer.ctl('add', '-Q', '--format', 'car', file)
      assert.deepEqual([code, stdout], [4, `${root.cid}\n`])
      assert.match(stderr, new RegExp(`lacks block ${leaf.cid}.*--partial`))
      const expected = await peer.ctl('add', '-Q', '--format', 'car', '--partial', '--wait', file)
      assert.deepEqual([expected.code, expected.stderr], [0, ''])
      assert.match(await call('dag/import', archive([root.cid], [leaf])), /"PinErrorMsg":""/)
      await becomes(root.cid, 'pinned')
    })
  })

it('takes the parts of a DAG at different peers, and is pinning beyond pin_timeout', async (t) => {
  const peers = await bootstrapCluster(2, { env: { CLUSTER_EMBEDDED_PINTIMEOUT: '2s' } })
  t.after(() => cleanUp(peers))
  const [a, b] = peers as [Daemon, Daemon]
  const [first, last] = [randomBlock(), randomBlock()]
  const middle = node([first])
  const root = node([middle, last])
  const add = async (to: Daemon, ...blocks: IpfsBlock[]) => {
    const options = { format: 'car', local: true, replicationFactorMin: 1, replicationFactorMax: 1 } as const
    return (await collect(to.client.add([{ path: 'part.car', content: archive([root.cid], blocks) }], options))).at(-1)!
  }
  assert.equal((await add(a, middle, first)).shortfall?.copies, 0)
  const statuses = new Set<string>()
  const timestamps = new Set<number>()
  // An attempt shows when it began, and a pause shows the earlier time of the pin. In a pause, no attempt can time out during the last upload.
  await until('the pin pauses after a second attempt', async () => {
    const { status, timestampMs } = (await a.client.status(root.cid)).peerMap[a.id]!
    statuses.add(status)
    if (status !== 'pinning') return false
    const hasGoneBack = timestampMs < Math.max(...timestamps)
    return timestamps.add(timestampMs).size >= 3 && hasGoneBack
  })
  assert.ok(!statuses.has('pin_error'))
  assert.equal((await add(b, root, last)).shortfall, undefined)
  assert.deepEqual(await namesOfPins(b), [root.cid])
  assert.deepEqual((await b.client.allocation(root.cid)).pin.metadata, {})

  // A file lacks nothing if another peer has the rest.
  const stored = randomBlock()
  const above = node([stored])
  const carOf = (only: IpfsBlock) => [{ path: 'part.car', content: archive([only.cid], [only]) }]
  await collect(
    a.client.add(carOf(stored), { format: 'car', local: true, replicationFactorMin: 1, replicationFactorMax: 1 })
  )
  assert.equal((await collect(b.client.add(carOf(above), { format: 'car' }))).at(-1)!.shortfall, undefined)
})
