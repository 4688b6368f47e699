/** Copies that holders confirm before the write is committed (decision 0100), on simulated machines. */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { readdir, readFile } from 'node:fs/promises'
import { it } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { createClient } from '@quorate/client'
import { packBytes } from '../../model/peer.ts'
import { cutPower, machineOf, moveApart, simulate } from '../../platform/simulate.ts'
import { bootstrap, bootstrapCluster, type Daemon, initPeers, until } from '../support/daemon.ts'

const FILE_BYTES = 30_000
const write = ({ client }: Pick<Daemon, 'client'>, path: string, content = randomBytes(FILE_BYTES)) =>
  client.files.write(path, content, { create: true })
const collect = async ({ client }: Daemon) => Object.values((await client.repoGc({ local: true })).peerMap)[0]!
const storedBytes = ({ folder }: Daemon): Promise<number> => packBytes(`${folder}/ipfs/packs`)

/** Whether any pack of a peer contains the beginning of this content. */
async function isStored({ folder }: Daemon, content: Buffer): Promise<boolean> {
  const bytes = content.subarray(0, 64)
  const entries = await readdir(`${folder}/ipfs/packs`, { recursive: true, withFileTypes: true })
  for (const entry of entries.filter((one) => one.isFile()))
    if ((await readFile(`${entry.parentPath}/${entry.name}`).catch(() => Buffer.of())).includes(bytes)) return true
  return false
}

function setDeaf(peer: Daemon, daemons: readonly Daemon[], isDeaf: boolean): void {
  for (const one of daemons) if (one !== peer) machineOf(one).unreachable[isDeaf ? 'add' : 'delete'](machineOf(peer))
}

const untilFreed = (daemons: readonly Daemon[], content: Buffer) =>
  Promise.all(
    daemons.map((one) =>
      until(`${one.name} has freed the content`, () => collect(one).then(async () => !(await isStored(one, content))))
    )
  )

it('keeps a copy whose commit the holder has not seen, through a collection and a power failure', async () => {
  await simulate(1, async () => {
    const daemons = await bootstrapCluster(3)
    const [leader, other, holder] = daemons as [Daemon, Daemon, Daemon]
    const indexFormat = async () =>
      JSON.parse(await readFile(`${holder.folder}/ipfs/formats.json`, 'utf8')).content.index
    await moveApart(daemons)
    assert.equal(await indexFormat(), 2)
    await write(leader, '/first')
    await until('the holder has collected', async () => (await collect(holder)).error === '')
    assert.equal(await indexFormat(), 3)

    // The slow disks delay the commit, so that the lease is well ahead of it.
    for (const one of [leader, other]) machineOf(one).syncMs = 100
    const [before, content] = [await storedBytes(holder), randomBytes(FILE_BYTES)]
    const writing = write(leader, '/second', content)
    await until('the holder has the blocks', async () => (await storedBytes(holder)) > before + FILE_BYTES, 5000, 1)
    await delay(20)
    setDeaf(holder, daemons, true)
    await writing
    assert.equal((await collect(holder)).error, '')
    assert.ok(await isStored(holder, content))
    await cutPower([machineOf(holder)], true)
    setDeaf(holder, daemons, false)
    assert.ok(await isStored(holder, content))

    await holder.start().ready()
    await leader.client.files.rm('/second')
    await leader.client.files.purge('/second')
    await untilFreed([holder], content)
  })
})

it('ends the leases of a refused write on an idle tree, also on a client', async () => {
  await simulate(1, async () => {
    const daemons = await initPeers(3)
    const servers = await bootstrap(daemons.slice(0, 2))
    await daemons[2]!.start(['--client', '--bootstrap', servers[0]!.address]).ready()
    await servers[0]!.client.ownerCreate('blog', { quotaBytes: 1.5 * FILE_BYTES })
    const { token } = await servers[0]!.client.tokenCreate({ role: 'pin', owner: 'blog' })
    const owner = { client: createClient({ baseUrl: servers[0]!.api, token }) }
    const [kept, refused] = [randomBytes(FILE_BYTES), randomBytes(FILE_BYTES)]
    await write(owner, '/kept', kept)
    await assert.rejects(write(owner, '/refused', refused), { code: 'over-quota' })
    await untilFreed(daemons, refused)
    for (const one of daemons) assert.ok(await isStored(one, kept), one.name)
  })
})

it('ends the leases of a write whose leader has died before the commit', async () => {
  await simulate(1, async () => {
    const daemons = await bootstrapCluster(3)
    const [leader, ...others] = daemons as [Daemon, Daemon, Daemon]
    await moveApart(daemons)
    await write(leader, '/first')
    const content = randomBytes(FILE_BYTES)
    const writing = assert.rejects(write(leader, '/second', content))
    await until('a holder has the blocks', () => isStored(others[0], content), 5000, 1)
    await cutPower([machineOf(leader)])
    await writing
    await untilFreed(others, content)
    await assert.rejects(others[0].client.files.stat('/second'), { code: 'content-not-found' })
  })
})

it('keeps and then frees a leased write on a server that learns of it from a snapshot', async () => {
  await simulate(1, async () => {
    const daemons = await bootstrapCluster(3, { env: { CLUSTER_RAFT_TRAILINGLOGS: '0' } })
    const [leader, , holder] = daemons as [Daemon, Daemon, Daemon]
    const leaderStatus = async () =>
      (await Array.fromAsync(leader.client.peersRaft())).find(({ id }) => id === leader.id)!
    await moveApart(daemons)
    await write(leader, '/first')
    const content = randomBytes(FILE_BYTES)
    const writing = write(leader, '/second', content)
    await until('the holder has the blocks', () => isStored(holder, content), 5000, 1)
    await delay(20)
    await holder.stop('SIGKILL')
    await writing
    const committed = (await leaderStatus()).lastIndex
    await write(leader, '/third')
    // The servers shorten their logs at their next checkpoints.
    await delay(200_000)
    assert.ok((await leaderStatus()).baseIndex >= committed)
    await holder.start().ready()
    await until('the holder has collected', async () => (await collect(holder)).error === '')
    assert.ok(await isStored(holder, content))
    await leader.client.files.rm('/second')
    await leader.client.files.purge('/second')
    await untilFreed([holder], content)
  })
})
