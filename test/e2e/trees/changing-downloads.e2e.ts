/** Downloads from a tree that changes and is collected meanwhile, and a drain that has to wait. */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { createClient } from '@quorate/client'
import { machineOf } from '../../platform/simulate.ts'
import { after, before, describe, it } from '../../platform/suite.ts'
import { cleanUp, Daemon, freePort, secret, until } from '../support/daemon.ts'
import { succeed } from '../support/sharded.ts'

const replace = { create: true, truncate: true, parents: true, rawLeaves: true }
const CHANGED = /the folder has changed since the download began/

describe('a tree whose only holder is another peer', () => {
  const peers: Daemon[] = []
  let [holder, reader] = [] as unknown as [Daemon, Daemon]
  let [proxy, gateway] = ['', '']

  before(async () => {
    const [proxyPort, gatewayPort] = [await freePort(), await freePort()]
    ;[proxy, gateway] = [`http://127.0.0.1:${proxyPort}/api/v0`, `http://127.0.0.1:${gatewayPort}`]
    const env = { CLUSTER_SECRET: secret() }
    const apis = {
      CLUSTER_IPFSPROXY_LISTENMULTIADDRESS: `/ip4/127.0.0.1/tcp/${proxyPort}`,
      CLUSTER_GATEWAY_HTTPLISTENMULTIADDRESS: `/ip4/127.0.0.1/tcp/${gatewayPort}`
    }
    holder = await Daemon.init({ name: 'holder', env })
    reader = await Daemon.init({ name: 'reader', env: { ...env, ...apis } })
    peers.push(holder, reader)
    await holder.start().ready()
    await holder.client.ownerCreate('alice', {})
    for (const owner of [[], ['--owner', 'alice']]) {
      await succeed(holder, 'files', 'keep', '0', ...owner)
      await succeed(holder, 'files', 'copies', '1', ...owner)
    }
    await reader.start(['--bootstrap', holder.address]).ready()
  })
  after(() => cleanUp(peers))

  it('ends the downloads of a version that is overwritten and collected', async () => {
    const { token } = await holder.client.tokenCreate({ role: 'pin', owner: 'alice' })
    const { token: admin } = await holder.client.tokenCreate({ role: 'admin' })
    const trees = [holder.client, createClient({ baseUrl: holder.api, token })]
    const alice = createClient({ baseUrl: reader.api, token })
    for (const [at, { files }] of trees.entries())
      await files.write('/folder/file', randomBytes(at === 0 ? 40_000_000 : 1000), replace)
    const [path, ofAlice] = await Promise.all(
      [reader.client, alice].map(async ({ files }) => (await files.list('/folder', { limit: 0 })).path)
    )
    const post = (command: string) => fetch(`${proxy}/${command}`, { method: 'POST', signal })
    const signal = AbortSignal.timeout(60_000)
    const { Hash } = (await (await post('files/stat?arg=/folder')).json()) as { Hash: string }

    // These downloads have begun, and then stall because nobody reads their bodies.
    const headers = { Authorization: `Bearer ${admin}` }
    const urls = [
      `${reader.api}/files/read?path=/folder&format=zip`,
      `${gateway}${path}?format=tar`,
      `${gateway}${path}/file`
    ]
    const begun = await Promise.all(urls.map((url) => fetch(url, { headers, signal })))
    assert.deepEqual(
      begun.map(({ status }) => status),
      [200, 200, 200]
    )
    for (const { files } of trees) await files.write('/folder/file', 'new', replace)
    await until('the old versions are unpinned', async () => {
      const { copies } = await holder.client.statusCount()
      return !copies.unpin_queued && !copies.unpinning
    })
    await succeed(holder, 'ipfs', 'gc', '--local')
    await Promise.all(begun.map((response) => assert.rejects(response.arrayBuffer())))
    assert.ok(!signal.aborted, 'a download has waited until its timeout')
    assert.match((await reader.ctl('cat', `${path}/file`)).stderr, CHANGED)
    await assert.rejects(Array.fromAsync(alice.content.read(`${ofAlice}/file`, { signal })), CHANGED)
    await succeed(reader, 'ipfs', 'gc', '--local')
    assert.match(await (await post(`cat?arg=${Hash}/file`)).text(), CHANGED)
  })

  it('says what the drain of that holder is waiting for', async () => {
    await holder.client.files.write('/large', randomBytes(40_000_000), replace)
    machineOf(holder).bytesPerMs = 2500
    const removal = holder.ctl('peers', 'rm', holder.id)
    const waiting = /the drain of holder is waiting. files.*kept until these peers have pinned theirs: reader/
    await until(
      'doctor reports the drain',
      async () => {
        assert.match((await holder.ctl('doctor')).stdout, waiting)
        return true
      },
      15_000
    )
    const { stderr } = await removal
    assert.match(stderr, /^waiting until the other peers have fetched and checked .*pinned theirs: reader$/m)
  })
})
