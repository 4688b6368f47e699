/** The default history gives way when a disk needs the room. */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { createClient, type QuorateClient } from '@quorate/client'
import { machineOf } from '../../platform/simulate.ts'
import { after, describe, it } from '../../platform/suite.ts'
import { cleanUp, Daemon, secret, until } from '../support/daemon.ts'

const MB = 1_000_000
const SECRET = secret()
const replace = { create: true, truncate: true, parents: true, rawLeaves: true }
const started: Daemon[] = []
after(() => cleanUp(started))

async function cluster(envs: readonly NodeJS.ProcessEnv[]): Promise<Daemon[]> {
  await cleanUp(started.splice(0))
  const shared = { CLUSTER_SECRET: SECRET }
  const peers = await Promise.all(envs.map((env, at) => Daemon.init({ name: `peer${at}`, env: { ...shared, ...env } })))
  started.push(...peers)
  await peers[0]!.start().ready()
  for (const peer of peers.slice(1)) await peer.start(['--bootstrap', peers[0]!.address]).ready()
  return peers
}

const limit = (megabytes: number) => ({ CLUSTER_EMBEDDED_STORAGEMAX: `${megabytes}MB` })
const write = ({ files }: QuorateClient, path: string, megabytes: number) =>
  files.write(path, randomBytes(megabytes * MB), replace)
const removedIn = async (...trees: QuorateClient[]): Promise<string[]> =>
  (await Promise.all(trees.map(({ files }) => Array.fromAsync(files.removed('/')))))
    .flat()
    .map(({ path }) => path)
    .sort()

async function writeAndRemove(tree: QuorateClient, path: string, megabytes: number): Promise<void> {
  await write(tree, path, megabytes)
  await tree.files.rm(path)
}

describe('the default history on a full disk', () => {
  it('gives way on three peers, oldest first across the trees, and only as far as is needed', async () => {
    const [first, second] = (await cluster([limit(24), limit(24), limit(24)])) as [Daemon, Daemon]
    const admin = first.client
    await admin.ownerCreate('alice', {})
    const alice = createClient({ baseUrl: second.api, owner: 'alice' })
    await admin.files.keep(3_600_000)
    await writeAndRemove(admin, '/firm', 3)
    await admin.files.keep('default')
    for (const at of [1, 2, 3, 4, 5]) await writeAndRemove(at % 2 === 0 ? admin : alice, `/${at}`, 3)
    // A collection makes the room for these.
    for (const _round of [1, 2, 3]) {
      await writeAndRemove(admin, '/purged', 2)
      await admin.files.purge('/purged')
    }
    assert.deepEqual(await removedIn(admin, alice), ['/1', '/2', '/3', '/4', '/5', '/firm'])
    await write(admin, '/new', 7.5)
    for (const peer of started) await peer.ctl('ipfs', 'gc', '--local')
    assert.deepEqual(await removedIn(admin, alice), ['/3', '/4', '/5', '/firm'])
    // Ordinary writes go on, however much history they make.
    for (let at = 0; at < 12; at++) await write(alice, '/changing', 1)
    assert.deepEqual(await removedIn(admin), ['/firm'])
  })

  for (const isOfMachine of [false, true])
    it(`lets a removal make room on one peer, ${isOfMachine ? 'on a full file system' : 'at storage_max'}`, async () => {
      const [peer] = (await cluster([isOfMachine ? {} : limit(16)])) as [Daemon]
      const { client } = peer
      if (isOfMachine) {
        const machine = machineOf(peer)
        // The node leaves a quarter of a small disk free. The peer first fills its reserves.
        await until(
          'the peer notices',
          async () => {
            machine.freeBytes = machine.totalBytes / 4 + 16 * MB
            return Number((await client.metrics('freespace'))[0]!.value) < 17 * MB
          },
          120_000
        )
      }
      await write(client, '/large', 10)
      await assert.rejects(write(client, '/other', 10), { code: 'disk-full' })
      await client.files.rm('/large')
      await write(client, '/other', 10)
      // These fill the disk completely.
      let count = 0
      await assert.rejects(async () => {
        for (const size of [1, 0.05]) while (await write(client, `/small-${count++}`, size).catch(() => undefined));
        await write(client, '/last', 0.05)
      })
      await client.files.rm('/other')
      await write(client, '/last', 0.05)
      await write(client, '/again', 8)
      // A pin gets the room of a removed file too.
      await client.files.rm('/again')
      const [added] = await Array.fromAsync(client.add([{ path: 'pinned', content: randomBytes(8 * MB) }]))
      await client.unpin(added!.cid!)
      await until('the room of the pin is free', () => write(client, '/again', 8))
      if (isOfMachine) return
      // A promise does not give way, and `doctor` names the step that ends it.
      await client.files.keep(3_600_000)
      await client.files.rm('/again')
      await write(client, '/more', 1.2)
      await assert.rejects(write(client, '/other', 8), { code: 'disk-full' })
      await peer.ctl('ipfs', 'gc')
      const { stdout } = await peer.ctl('doctor')
      assert.match(
        stdout,
        /operators' tree has .* present and .* removed\n.*?delete [^;]* with quorate-ctl files purge \/;/
      )
    })

  it('lets a client catch up, but stays for a holder that can never fit the tree', async () => {
    const [server, client, tiny] = (await cluster([
      {},
      { ...limit(12), CLUSTER_ROLE: 'client' },
      { ...limit(3), CLUSTER_ROLE: 'client' }
    ])) as [Daemon, Daemon, Daemon]
    const admin = server.client
    await admin.files.setCopies(1, 3)
    await write(admin, '/present', 4)
    await client.stop()
    for (const at of [1, 2, 3]) await writeAndRemove(admin, `/${at}`, 4)
    await tiny.ctl('ipfs', 'gc', '--local')
    assert.deepEqual(await removedIn(admin), ['/1', '/2', '/3'])
    await client.start().ready()
    await until(
      'the client has every root',
      async () => {
        const { copies } = await client.client.statusCount({ local: true })
        return (await removedIn(admin)).length < 3 && copies.pinned === 2 && !copies.pin_error && !copies.unpin_queued
      },
      120_000,
      2000
    )
    assert.deepEqual(await removedIn(admin), ['/3'])
  })

  it('stays for a full storing member', async () => {
    const [server] = (await cluster([{}])) as [Daemon]
    const env = { CLUSTER_SECRET: SECRET, CLUSTER_ROLE: 'storing', ...limit(6) }
    const store = await Daemon.init({ name: 'store', env })
    started.push(store)
    await server.stop()
    await server.start([], { CLUSTER_STORINGPEERS: store.id }).ready()
    await store.start([], { CLUSTER_TRUSTEDPEERS: server.id, CLUSTER_PEERADDRESSES: server.address }).ready()
    const admin = server.client
    assert.equal((await server.ctl('peers', 'allow-private', 'store')).code, 0)
    for (const at of [1, 2, 3]) await writeAndRemove(admin, `/${at}`, 2.5)
    await until('the storing member has run out of room', async () => {
      const statuses = await Array.fromAsync(admin.statusAll())
      return statuses.some(({ peerMap }) => peerMap[store.id]?.status === 'pin_error')
    })
    assert.deepEqual(await removedIn(admin), ['/1', '/2', '/3'])
  })
})
