/** Pins that nothing explains, and retained content that lacks copies, on simulated machines. */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { cp, mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { it } from 'node:test'
import { simulate } from '../../platform/simulate.ts'
import { inlineCid, untilStatus } from '../support/content.ts'
import { bootstrap, bootstrapCluster, Daemon, initPeers, run, until } from '../support/daemon.ts'
import { invitedSettings } from '../support/invited.ts'

const KEEP = { env: { CLUSTER_KEEPREMOVED: '24h' } }

const add = async ({ client }: Daemon, options = {}): Promise<string> =>
  (await Array.fromAsync(client.add([{ path: 'file', content: randomBytes(50_000) }], options))).at(-1)!.cid!

async function restartWithout(peer: Daemon, ...folders: string[]): Promise<void> {
  await peer.stop()
  for (const folder of folders) await rm(join(peer.folder, folder), { recursive: true })
  await peer.start().ready()
}

const untilCollected = ({ client }: Daemon, cid: string) =>
  until(`${cid} is collected`, async () => {
    const { peerMap } = await client.repoGc({ local: true, collectUnknown: true })
    return Object.values(peerMap)[0]!.keys.length > 0
  })

it('frees purged content on peers that have lost their records of it', async () => {
  await simulate(1, async () => {
    const daemons = await bootstrapCluster(2, KEEP)
    const cid = await add(daemons[0]!)
    await untilStatus(daemons, cid, 'pinned')
    await daemons[0]!.client.unpin(cid)
    await new Promise((resolve) => setTimeout(resolve, 70_000))
    for (const one of daemons) await restartWithout(one, 'tracker')
    assert.deepEqual(await daemons[0]!.ctl('pin', 'unexplained'), { code: 0, stdout: '', stderr: '' })
    assert.equal((await daemons[0]!.ctl('pin', 'purge', cid)).code, 0)
    for (const one of daemons) await untilCollected(one, cid)
  })
})

it('reports, adopts and releases the pins of a lost cluster, and deletes none by itself', async () => {
  await simulate(1, async () => {
    const [peer] = (await bootstrapCluster(1)) as [Daemon]
    const [wanted, unwanted] = [await add(peer), await add(peer)]
    await peer.client.pin(wanted, { private: true })
    await new Promise((resolve) => setTimeout(resolve, 5000))
    await peer.stop()
    assert.equal((await run(peer.programs.service, ['--config', peer.folder, 'state', 'cleanup', '--force'])).code, 0)
    await peer.start().ready()
    const fresh = await add(peer)
    assert.match(
      (await peer.ctl('doctor')).stdout,
      /peer1 keeps 2 pins with 100(\.\d)? kB for which the cluster has no/
    )
    await peer.client.repoGc()
    const ctl = (...words: string[]) => peer.ctl('pin', 'unexplained', ...words)
    const listed = async () => (await ctl()).stdout.match(/^\w+/gm)?.sort() ?? []
    assert.deepEqual(await listed(), [wanted, unwanted].sort())

    assert.match((await ctl('--release')).stderr, /give either CIDs or --all/)
    assert.match((await ctl('--release', fresh)).stderr, /is not an unexplained pin/)
    assert.deepEqual(await peer.client.releaseUnexplained(peer.id, [fresh]), [])
    assert.equal((await ctl('--adopt', wanted)).code, 0)
    assert.equal((await peer.client.allocation(wanted)).pin.private, true)
    assert.match((await ctl('--release', '--all')).stdout, new RegExp(`^${unwanted} \\| peer1 \\| recursive \\| 50`))
    await untilCollected(peer, unwanted)
    assert.deepEqual(await listed(), [])
    for (const cid of [wanted, fresh]) await untilStatus([peer], cid, 'pinned')
    assert.doesNotMatch((await peer.ctl('doctor')).stdout, /no reason/)
  })
})

async function recover({ programs, folder, id }: Daemon): Promise<void> {
  const { code, stderr } = await run(programs.service, ['--config', folder, 'recover', '--yes', '--peers', id])
  assert.equal(code, 0, stderr)
}

const unexplainedAt = async ({ client }: Daemon, { id }: Daemon): Promise<string[]> =>
  (await Array.fromAsync(client.unexplainedPins())).flatMap(({ peer, pin }) => (peer === id && pin?.cid) || [])

it('keeps the roles and the lost writes of a client and a storing member through two recoveries', async () => {
  await simulate(1, async () => {
    const [first, second, behind, client] = (await initPeers(4)) as [Daemon, Daemon, Daemon, Daemon]
    await bootstrap([first, second, behind])
    await client.start(['--client', '--bootstrap', first.address]).ready()
    const [invitation] = /quorate-join_\S+/.exec((await first.ctl('peers', 'invite', '--store-only')).stdout)!
    const { env, ports } = await invitedSettings({ CLUSTER_PEERNAME: 'store' })
    const store = await Daemon.join('store', await mkdtemp(join(tmpdir(), 'quorate-e2e-')), invitation, env, ports)
    await store.ready()
    await first.client.admit(store.id, { storing: 'counted' })
    await first.client.files.write('/a', Buffer.from('old'), { create: true })
    await untilStatus([behind], await add(first), 'pinned')
    await behind.stop()
    const addAt = async (holder: Daemon, server: Daemon): Promise<string> => {
      const options = { replicationFactorMin: 1, replicationFactorMax: 1, userAllocations: [holder.id] }
      const cid = await until(`${holder.name} gets a pin`, async () => {
        const { pin } = await server.client.allocation(await add(server, options))
        return pin.allocations.includes(holder.id) && pin.cid
      })
      await untilStatus([holder], cid, 'pinned')
      return cid
    }
    const [ofClient, ofStore] = [await addAt(client, first), await addAt(store, first)]
    await first.client.files.write('/a', Buffer.from('new'), { truncate: true })
    const { root } = await first.client.files.status()
    await untilStatus([client], root, 'pinned')
    for (const one of [store, first, second]) await one.stop('SIGKILL')

    // The client keeps running, and the storing member starts without --bootstrap. Neither may follow the new cluster.
    await recover(behind)
    await behind.start().ready()
    // The new log must pass the index that the client has seen, or the server would refuse the client for that reason.
    for (let count = 0; count < 30; count++) await behind.client.pin(inlineCid(count))
    store.start()
    const advice = `quorate-service daemon --bootstrap ${behind.address}`
    for (const one of [client, store]) await until(`${one.name} names the command`, () => one.log.includes(advice))
    await assert.rejects(client.client.allocation(ofClient), { message: /has moved to cluster/ })
    const rejoin = async (): Promise<void> => {
      for (const one of [client, store]) {
        await one.stop()
        await one.start(['--bootstrap', behind.address]).ready()
      }
      await new Promise((resolve) => setTimeout(resolve, 5000))
      await behind.client.repoGc()
    }
    await rejoin()
    assert.match((await behind.ctl('members')).stdout, /^peer4 .* alive +client/m)
    assert.match(
      (await behind.ctl('doctor')).stdout,
      /peer4 keeps \d pins.*store keeps 1 pin|store keeps 1 pin.*peer4 keeps/s
    )

    await behind.stop()
    await cp(behind.folder, `${behind.folder}-copy`, { recursive: true })
    await behind.start().ready()
    const later = await addAt(client, behind)
    await behind.stop()
    await rm(behind.folder, { recursive: true })
    await cp(`${behind.folder}-copy`, behind.folder, { recursive: true })
    await rm(`${behind.folder}-copy`, { recursive: true })
    await recover(behind)
    await behind.start().ready()
    await rejoin()
    const kept = await unexplainedAt(behind, client)
    for (const cid of [ofClient, root, later]) assert.ok(kept.includes(cid), `${cid} is not among ${kept}`)
    assert.deepEqual(await unexplainedAt(behind, store), [ofStore])
    const adopted = await behind.ctl('pin', 'unexplained', '--adopt', '--all')
    assert.equal(adopted.code, 0, adopted.stderr)
    for (const cid of [ofClient, ofStore, root, later]) await untilStatus([behind], cid, 'pinned')
    assert.ok(!(await behind.client.allocation(ofClient)).pin.private)
    assert.equal((await behind.ctl('cat', `${root}/a`)).stdout, 'new')
  })
})

it('keeps the content of writes that the recovered server itself has lost', async () => {
  await simulate(1, async () => {
    const [peer] = (await bootstrapCluster(1)) as [Daemon]
    const [state, older] = [join(peer.folder, 'state'), join(peer.folder, 'older')]
    await add(peer)
    await peer.stop()
    await cp(state, older, { recursive: true })
    await peer.start().ready()
    const cid = await add(peer)
    await new Promise((resolve) => setTimeout(resolve, 5000))
    await peer.stop()
    for (const lost of [state, join(peer.folder, 'raft')]) await rm(lost, { recursive: true })
    await cp(older, state, { recursive: true })
    await recover(peer)
    await peer.start().ready()
    await new Promise((resolve) => setTimeout(resolve, 5000))
    assert.deepEqual(await unexplainedAt(peer, peer), [cid])
  })
})

it('reports retained content whose holder is lost', async () => {
  await simulate(1, async () => {
    const daemons = await bootstrapCluster(3, KEEP)
    const [peer, , lost] = daemons as [Daemon, Daemon, Daemon]
    const cid = await add(peer, {
      replicationFactorMin: 2,
      replicationFactorMax: 2,
      userAllocations: [peer.id, lost.id]
    })
    await peer.client.unpin(cid)
    assert.doesNotMatch((await peer.ctl('doctor')).stdout, /retained content/)
    await lost.stop('SIGKILL')
    const report = new RegExp(`retained content of 1 pin in the trash has too few copies, for example ${cid}`)
    await until('doctor reports it', async () => report.test((await peer.ctl('doctor')).stdout), 120_000)
  })
})
