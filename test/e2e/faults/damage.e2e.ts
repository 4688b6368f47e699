/** Damaged disks: a peer with a damaged log, without term and vote, or with a damaged state recovers by itself and has all pins. */

import assert from 'node:assert/strict'
import { readdir, readFile, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { after, before, describe, it } from '../../platform/suite.ts'
import { absentCid, allocationsOf } from '../support/content.ts'
import { bootstrapCluster, cleanUp, type Daemon, initPeers, secret, until } from '../support/daemon.ts'
import { PinLoad } from '../support/pin-load.ts'

const PINS = 60

async function spoil(path: string, from: number, to: number): Promise<void> {
  const bytes = await readFile(path)
  for (let at = Math.floor(bytes.length * from); at < bytes.length * to; at++) bytes[at]! ^= 0x55
  await writeFile(path, bytes)
}

async function spoilLog(folder: string): Promise<void> {
  for (const name of await readdir(join(folder, 'raft'))) {
    if (name.endsWith('.seg') || name.startsWith('base')) await spoil(join(folder, 'raft', name), 0, 1)
  }
}

describe('damage on disk', () => {
  let daemons: readonly Daemon[] = []
  const load = new PinLoad()
  const env = { CLUSTER_SECRET: secret() }
  before(async () => {
    daemons = await bootstrapCluster(3, { env })
    await load.send(daemons, PINS)
  })
  after(() => cleanUp(daemons))

  /** Kills a peer, damages its disk, restarts it, and waits until it has all pins. Another pin is added in the meantime. */
  async function survives(victim: Daemon, damage: (folder: string) => Promise<void>): Promise<void> {
    await victim.stop('SIGKILL')
    await damage(victim.folder)
    victim.start()
    const others = daemons.filter((daemon) => daemon !== victim)
    await load.send(others, 5)
    await victim.ready()
    await until(`${victim.name} has every acknowledged pin`, async () => {
      const cids = await allocationsOf(victim)
      const missing = [...load.acknowledged].filter((cid) => !cids.has(cid))
      if (missing.length > 0) throw new Error(`${missing.length} of ${load.acknowledged.size} are missing`)
      return true
    })
    await load.send([victim], 5)
  }

  it('in the middle of the log is repaired from the peers', async () => {
    await survives(daemons[0]!, async (folder) => {
      const segment = (await readdir(join(folder, 'raft'))).find((name) => name.endsWith('.seg'))
      await spoil(join(folder, 'raft', segment!), 0.3, 0.5)
    })
  })

  it('in all of the log is repaired from the peers', async () => {
    await survives(daemons[1]!, spoilLog)
  })

  it('in both copies of term and vote gives the peer a new name', async () => {
    await survives(daemons[2]!, (folder) => spoil(join(folder, 'raft', 'hard-state'), 0, 1))
  })

  it('in the database of the state has it rebuilt', async () => {
    await survives(daemons[0]!, async (folder) => {
      const state = join(folder, 'state')
      for (const generation of (await readdir(state)).filter((name) => name.startsWith('gen-'))) {
        await rm(join(state, generation, 'CURRENT'))
        for (const name of await readdir(join(state, generation))) {
          if (name.startsWith('MANIFEST')) await spoil(join(state, generation, name), 0, 1)
        }
      }
    })
    assert((await readdir(join(daemons[0]!.folder, 'state'))).includes('damaged'))
  })

  it('in all of the log is repaired also if all members that the peer knew have been replaced', async () => {
    const [first, second, victim] = daemons as [Daemon, Daemon, Daemon]
    const added = await initPeers(2, { env })
    daemons = [...daemons, ...added]
    await survives(victim, async (folder) => {
      for (const peer of added) await peer.start(['--bootstrap', first.address]).ready()
      for (const peer of [first, second]) {
        await added[0]!.client.peerRemove(peer.id)
        await peer.stop()
      }
      await spoilLog(folder)
    })
  })

  it('is reported with what to do while no other peer answers', async () => {
    await Promise.all(daemons.map((daemon) => daemon.stop()))
    const victim = daemons.at(-1)!
    await spoilLog(victim.folder)
    victim.start()
    const advice = /damaged.*--bootstrap.*quorate-service recover/
    await until('the API says so', async () => advice.test((await victim.client.agent()).waitingFor))
    await assert.rejects(victim.client.pin(absentCid()), advice)
    assert.match(victim.log, advice)
  })
})
