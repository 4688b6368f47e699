/** Pins that nothing explains, and retained content that lacks copies, on simulated machines. */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { it } from 'node:test'
import { simulate } from '../../platform/simulate.ts'
import { untilStatus } from '../support/content.ts'
import { bootstrapCluster, type Daemon, run, until } from '../support/daemon.ts'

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
    assert.match((await ctl('--release', '--all')).stdout, new RegExp(`^${unwanted} \\| peer1 \\| recursive \\| 50`))
    await untilCollected(peer, unwanted)
    assert.deepEqual(await listed(), [])
    for (const cid of [wanted, fresh]) await untilStatus([peer], cid, 'pinned')
    assert.doesNotMatch((await peer.ctl('doctor')).stdout, /no reason/)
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
