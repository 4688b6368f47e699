/** Copies that distant holders confirm before they get the pin (decision 0092), on simulated machines. */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { it } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { packBytes } from '../model/peer.ts'
import { machineOf, moveApart, simulate } from '../platform/simulate.ts'
import { bootstrapCluster, type Daemon, until } from './support/daemon.ts'

it('keeps an early copy whose pin has not arrived, and collects without a leader once it has', async () => {
  await simulate(1, async () => {
    const daemons = await bootstrapCluster(3)
    const [leader, other, holder] = daemons as [Daemon, Daemon, Daemon]
    await moveApart(daemons)
    const write = (path: string) => leader.client.files.write(path, randomBytes(10_000), { create: true })
    const collect = async () => Object.values((await holder.client.repoGc({ local: true })).peerMap)[0]!.error
    const storedBytes = () => packBytes(`${holder.folder}/ipfs/packs`)
    function setDeaf(isDeaf: boolean): void {
      for (const one of [leader, other]) machineOf(one).unreachable[isDeaf ? 'add' : 'delete'](machineOf(holder))
    }
    await write('/first')
    await until('the holder has collected', async () => (await collect()) === '')

    // The slow disks delay the staging, so that the offer is well ahead of it.
    for (const one of [leader, other]) machineOf(one).syncMs = 100
    const before = await storedBytes()
    const writing = write('/second')
    await until('the holder has the blocks', async () => (await storedBytes()) > before + 10_000, 5000, 1)
    setDeaf(true)
    await writing
    assert.match(await collect(), /no leader has confirmed the pinset/)

    setDeaf(false)
    for (const one of [leader, other]) machineOf(one).syncMs = 1
    await until('the holder has collected', async () => (await collect()) === '')
    await write('/third')
    await delay(2000)
    setDeaf(true)
    assert.equal(await collect(), '')
  })
})
