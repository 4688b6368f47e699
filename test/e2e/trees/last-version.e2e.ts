/** Trees whose holders are full, or have missed changes: what they keep, and the way back to it. */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { createClient, type QuorateClient } from '@quorate/client'
import { after, describe, it } from '../../platform/suite.ts'
import { rawCid } from '../support/content.ts'
import { cleanUp, Daemon, freePort, secret, until } from '../support/daemon.ts'
import { succeed } from '../support/sharded.ts'

const MB = 1_000_000
const replace = { create: true, truncate: true, parents: true, rawLeaves: true }
const started: Daemon[] = []
after(() => cleanUp(started))

/** Starts three servers. The first one leads. */
async function cluster(envOf: (at: number) => NodeJS.ProcessEnv): Promise<[Daemon, Daemon, Daemon]> {
  const shared = { CLUSTER_SECRET: secret(), CLUSTER_KEEPREMOVED: '1h' }
  const peers = await Promise.all(
    [0, 1, 2].map((at) => Daemon.init({ name: `peer${at}`, env: { ...shared, ...envOf(at) } }))
  )
  started.push(...peers)
  await peers[0]!.start().ready()
  for (const peer of peers.slice(1)) await peer.start(['--bootstrap', peers[0]!.address]).ready()
  await peers[0]!.client.files.mkdir('/first', { parents: true })
  return peers as [Daemon, Daemon, Daemon]
}

const read = async ({ files }: QuorateClient, path: string): Promise<Buffer> =>
  Buffer.concat(await Array.fromAsync(files.read(path)))
const namesIn = async ({ files }: QuorateClient, path: string): Promise<string[]> =>
  (await files.list(path)).entries.map(({ name }) => name).sort()
const statusAt = async (peer: Daemon, cid: string) => (await peer.client.status(cid, { local: true })).peerMap[peer.id]!
const untilStatus = (peer: Daemon, cid: string, status: string) =>
  until(`${cid} is ${status} on ${peer.name}`, async () => (await statusAt(peer, cid)).status === status)
const untilKept = (peer: Daemon, cid: string) =>
  until(`${peer.name} keeps ${cid}`, async () => /is kept until/.test((await statusAt(peer, cid)).error))

describe('a tree whose current version is lost', () => {
  it('goes back to the version of a holder that was down, without purged and erased files', async () => {
    const proxyPort = await freePort()
    const proxy = { CLUSTER_IPFSPROXY_LISTENMULTIADDRESS: `/ip4/127.0.0.1/tcp/${proxyPort}` }
    const [lost, behind, other] = await cluster((at) => (at === 2 ? proxy : {}))
    const admin = lost.client
    await admin.ownerCreate('alice', {})
    const { token } = await admin.tokenCreate({ role: 'pin', owner: 'alice' })
    const aliceAt = ({ api }: Daemon) => createClient({ baseUrl: api, token })
    const erased = randomBytes(1000)
    for (const tree of [admin, aliceAt(lost)]) {
      await tree.files.setCopies(1, 3)
      for (const name of ['kept', 'moved', 'purged', 'removed']) await tree.files.write(`/docs/${name}`, name, replace)
      await tree.files.write('/docs/erased', erased, replace)
      await tree.files.rm('/docs/removed')
    }
    const roots = [(await admin.files.status()).root, (await aliceAt(lost).files.status()).root]
    await until('all copies are made', async () => (await admin.statusCount()).copies.pinned === 12)

    await Promise.all([behind.stop('SIGKILL'), other.stop('SIGKILL')])
    // This server keeps the majority, but its store has no room for any further block.
    await other.start([], { CLUSTER_EMBEDDED_STORAGEMAX: '1kB' }).ready()
    for (const tree of [admin, aliceAt(lost)]) {
      await until('a write succeeds', () => tree.files.write('/docs/new', 'latest', replace))
      await tree.files.mv('/docs/moved', '/moved')
      for (const path of ['/moved', '/docs/purged']) {
        await tree.files.rm(path)
        await tree.files.purge(path)
      }
    }
    await lost.ctl('erase', rawCid(erased), '--reason', 'test', '--yes')
    await lost.stop('SIGKILL')
    await other.stop('SIGKILL')
    await Promise.all([behind, other].map((peer) => peer.start().ready()))
    for (const root of roots) await untilKept(behind, root)
    await behind.stop('SIGKILL')
    await behind.start().ready()
    await until('a collection runs', () => succeed(behind, 'ipfs', 'gc', '--local'))

    const advice = /doctor.*files rollback/
    const [doctor, ofProxy] = await Promise.all([
      other.ctl('doctor'),
      fetch(`http://127.0.0.1:${proxyPort}/api/v0/files/read?arg=/docs/new`, { method: 'POST' }),
      assert.rejects(read(other.client, '/docs/new'), advice),
      assert.rejects(read(aliceAt(behind), '/docs/new'), advice),
      assert.rejects(other.client.files.mkdir('/later'), advice)
    ])
    assert.match(await ofProxy.text(), advice)
    assert.match(
      doctor.stdout,
      new RegExp(`PROBLEM files .*still exists is ${roots[0]}.*\\n.*start peer0.*files rollback\\n`)
    )
    assert.match(doctor.stdout, new RegExp(`still exists is ${roots[1]}.*\\n.*files rollback --owner alice`))

    await assert.rejects(aliceAt(other).files.rollback({ to: roots[1] }), { code: 'forbidden' })
    await assert.rejects(other.client.files.rollback({ to: rawCid(erased) }), { code: 'file-changed' })
    assert.match((await other.ctl('files', 'rollback')).stderr, /nothing was changed.*--yes/)
    for (const [tree, ...flags] of [[other.client], [aliceAt(other), '--owner', 'alice']] as const) {
      // The file was moved before it was purged, and it could be a copy of the purged one.
      const undecided = await other.ctl('files', 'rollback', '--yes', ...flags)
      assert.match(undecided.stdout + undecided.stderr, /whether these were purged: "\/docs\/moved".*--doubtful keep/)
      const { stderr } = await succeed(other, 'files', 'rollback', '--yes', '--doubtful', 'drop', ...flags)
      assert.match(stderr, /it is erased: \/docs\/erased\n.*it is purged: \/docs\/purged\n.*purged: \/docs\/moved\n/)
      assert.deepEqual(await namesIn(tree, '/docs'), ['kept'])
      await tree.files.restore('/docs/removed')
      assert.deepEqual([await read(tree, '/docs/kept'), await read(tree, '/docs/removed')].map(String), [
        'kept',
        'removed'
      ])
    }
    await assert.rejects(other.client.files.rollback(), /is not lost/)
    for (const root of roots) await untilStatus(behind, root, 'unpinned')
    await cleanUp([behind, other])
  })
})

describe('a tree on full peers', () => {
  let peers: [Daemon, Daemon, Daemon]
  const untilComplete = async (some: readonly Daemon[]): Promise<string> => {
    const { root } = await peers[1].client.files.status()
    for (const peer of some) await untilStatus(peer, root, 'pinned')
    return root
  }

  it('keeps changing while the leader is full, and the leader keeps one complete version', async () => {
    peers = await cluster((at) => ({ CLUSTER_EMBEDDED_STORAGEMAX: at === 0 ? '3MB' : '12MB' }))
    const [small, large] = peers
    await large.client.files.write('/old', randomBytes(2 * MB), replace)
    const complete = await untilComplete(peers)
    const video = randomBytes(5 * MB)
    await small.client.files.write('/videos/a', video, replace)
    for (const { client, name } of peers) await client.files.write(`/by-${name}`, name, replace)
    assert.ok(video.equals(await read(small.client, '/videos/a')))
    await untilKept(small, complete)
    await until(
      'no other version is kept',
      async () => (await small.client.statusCount({ local: true })).copies.unpin_queued === 1
    )
  })

  it('refuses writes with 507 when all are full, and still removes and purges', async () => {
    const { files } = peers[1].client
    const refusal = { status: 507, code: 'disk-full', message: /peer1.*storage_max.*files rm/ }
    await assert.rejects(files.write('/more', randomBytes(8 * MB), replace), refusal)
    // With a limit below its content, a peer has no room for the smallest block.
    await Promise.all(peers.map((peer) => peer.stop()))
    await Promise.all(peers.map((peer) => peer.start([], { CLUSTER_EMBEDDED_STORAGEMAX: '3MB' }).ready()))
    await until('a removal succeeds', () => files.rm('/videos', { recursive: true }))
    await assert.rejects(files.mkdir('/folder'), refusal)
    await assert.rejects(
      peers[1].client
        .ownerCreate('bob', { maxCopies: 2 })
        .then(() => createClient({ baseUrl: peers[1].api, owner: 'bob' }).files.mkdir('/a')),
      { status: 507 }
    )
    await files.purge('/')
    await files.write('/again', 'room', replace)
    await untilComplete(peers)
  })

  it('lets a holder without room for both versions drop the older one, once another has verified the current', async () => {
    const [small, ...others] = peers
    for (const peer of others) {
      await peer.stop()
      await peer.start().ready()
    }
    const older = await untilComplete(peers)
    await small.stop()
    const { files } = others[0].client
    await until('a write succeeds', () => files.write('/old', randomBytes(2.2 * MB), replace))
    await files.purge('/')
    await small.start().ready()
    await untilStatus(small, older, 'unpinned')
    await until('the small peer has the current version', async () => {
      const { root } = await files.status()
      return (await small.client.recover(root, { local: true })).peerMap[small.id]!.status === 'pinned'
    })
  })
})
