/** A cluster restores the number of copies by itself when peers fail, and removes surplus copies when one returns. */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { setTimeout as delay } from 'node:timers/promises'
import { after, before, describe, it } from '../../platform/suite.ts'
import { absentCid } from '../support/content.ts'
import { bootstrapCluster, cleanUp, Daemon, secret, until } from '../support/daemon.ts'
import { FileLoad } from '../support/file-load.ts'

const GRACE_MS = 2_000
const FILES = 15
/** The disks are small, so that a few files make a difference. */
const STORAGE_BYTES = 100_000_000

describe('five peers with three copies of each pin', () => {
  let daemons: readonly Daemon[] = []
  const cids: string[] = []
  const env = {
    CLUSTER_SECRET: secret(),
    CLUSTER_REPLICATIONFACTORMIN: '3',
    CLUSTER_REPLICATIONFACTORMAX: '3',
    CLUSTER_STATESYNCINTERVAL: '1s',
    CLUSTER_REPINGRACEPERIOD: `${GRACE_MS}ms`,
    CLUSTER_EMBEDDED_STORAGEMAX: `${STORAGE_BYTES}`
  }
  before(async () => {
    daemons = await bootstrapCluster(5, { env })
    for (const daemon of daemons) {
      await until(`${daemon.name} knows the free space of all`, async () => {
        return (await daemon.client.metrics('freespace')).length === daemons.length
      })
    }
    for (let number = 0; number < FILES; number++) {
      const content = [{ path: `file${number}`, content: Buffer.from(`content ${number}`) }]
      for await (const { cid } of daemons[number % 5]!.client.add(content)) if (cid !== undefined) cids.push(cid)
    }
  })
  after(() => cleanUp(daemons))

  /** The CIDs of which a peer has a copy, including copies that wait to be removed. */
  async function heldBy(daemon: Daemon): Promise<Set<string>> {
    const held = new Set<string>()
    for await (const { cid, peerMap } of daemon.client.statusAll({ local: true })) {
      const status = peerMap[daemon.id]?.status
      if (status !== 'remote' && status !== 'pinning' && status !== 'pin_queued') held.add(cid)
    }
    return held
  }

  /** For each CID, the number of copies on the peers in `at`. */
  async function copies(at: readonly Daemon[]): Promise<number[]> {
    const held = await Promise.all(at.map(heldBy))
    return cids.map((cid) => held.filter((those) => those.has(cid)).length)
  }

  it('have three copies of each again, on living peers, after two of them were killed under load', async (t) => {
    await until('all copies are there', async () => (await copies(daemons)).every((count) => count === 3))
    const living = daemons.slice(0, 3)
    const load = new FileLoad(living)
    await load.more(20)
    await Promise.all(daemons.slice(3).map((daemon) => daemon.stop('SIGKILL')))
    const killedMs = performance.now()
    const since = (): string =>
      `${((performance.now() - killedMs - GRACE_MS) / 1000).toFixed(1)} s after the grace period`
    await until('three copies of each are on living peers', async () =>
      (await copies(living)).every((count) => count === 3)
    )
    t.diagnostic(`the pins of before are complete ${since()}`)
    await load.more(10)
    t.diagnostic(`ten more files were added ${since()}`)
    await load.stop()
    t.diagnostic(`the clients have stopped ${since()}`)
    cids.push(...load.kept)
    await until('three copies of each file that was added under load are on living peers', async () =>
      (await copies(living)).every((count) => count === 3)
    )
    for (const daemon of living) {
      await until(`${daemon.name} has no file that has expired or was unpinned`, async () =>
        (await heldBy(daemon)).isDisjointFrom(load.gone)
      )
    }
    t.diagnostic(`${load.kept.size} new files are complete and ${load.gone.size} are gone ${since()}`)
    for await (const { allocations } of living[0]!.client.allocations()) {
      assert.ok(
        allocations.every((peer) => living.some(({ id }) => id === peer)),
        `${allocations} has a dead peer`
      )
    }
  })

  it('raise an alert for each dead peer, and draw the others as connected', async () => {
    const living = daemons.slice(0, 3)
    const dead = daemons.slice(3).map(({ id }) => id)
    for (const daemon of living) {
      await until(`${daemon.name} tells of the dead peers`, async () => {
        const alerts = await daemon.client.healthAlerts()
        return dead.every((id) => alerts.some(({ name, peer }) => name === 'ping' && peer === id))
      })
    }
    const { clusterLinks, clusterToIpfs } = await living[0]!.client.healthGraph()
    assert.deepEqual(
      living.map(({ id }) => clusterLinks[id]?.length),
      [2, 2, 2]
    )
    assert.deepEqual(
      dead.map((id) => [clusterLinks[id], clusterToIpfs[id]]),
      [
        [[], undefined],
        [[], undefined]
      ]
    )
    const { stdout } = await living[0]!.ctl('health', 'bandwidth')
    assert.match(stdout, /\/quorate\/raft\/1: In: +[\d.]+ [kM]B/)
  })

  it('have no surplus copies after one of them has returned', async () => {
    await daemons[3]!.start().ready()
    await until('its alert is cleared', async () => {
      const alerts = await daemons[0]!.client.healthAlerts()
      return !alerts.some(({ peer }) => peer === daemons[3]!.id)
    })
    await until('three copies of each are left', async () =>
      (await copies(daemons.slice(0, 4))).every((count) => count === 3)
    )
  })

  it('even out their disks, and keep a copy of each file', async () => {
    const living = daemons.slice(0, 4)
    const large: string[] = []
    const options = { replicationFactorMin: 1, replicationFactorMax: 1, userAllocations: [living[0]!.id] }
    for (let number = 0; number < 20; number++) {
      const content = [{ path: `large${number}`, content: randomBytes(500_000) }]
      for await (const { cid } of living[0]!.client.add(content, options)) if (cid !== undefined) large.push(cid)
    }
    /** Asks the peer that gives copies away first. If it has already removed a copy, another peer has one. */
    const withoutCopy = async (): Promise<Set<string>> => {
      const held = new Set<string>()
      for (const daemon of living) for (const cid of await heldBy(daemon)) held.add(cid)
      return new Set(large).difference(held)
    }
    await until('each new file has a copy', async () => (await withoutCopy()).size === 0)
    let rebalanced = false
    const watch = (async () => {
      // A peer that gives a copy away does not report it until its tracker has read the change. A copy that is lost stays away.
      for (; !rebalanced; await delay(500))
        await until('each file has a copy', async () => (await withoutCopy()).size === 0)
    })()
    const { code, stdout, stderr } = await living[1]!.ctl('peers', 'rebalance')
    rebalanced = true
    await watch
    assert.equal(code, 0, stderr)
    const inUse = [...stdout.matchAll(/: ([\d.]+) % of 100 MB in use/g)].map(([, percent]) => Number(percent))
    assert.equal(inUse.length, living.length)
    assert.ok(Math.max(...inUse) - Math.min(...inUse) <= 5, stdout)
    for (const cid of large) await living[0]!.client.unpin(cid)
  })

  it('empty one that is drained, and then let it hold pins again', async () => {
    const [first, drained] = [daemons[0]!, daemons[3]!]
    const { code, stdout, stderr } = await first.ctl('peers', 'drain', drained.id)
    assert.equal(code, 0, stderr)
    assert.match(stdout, /0 pins to move, 0 copies kept until others are confirmed\n$/)
    assert.ok((await copies([drained])).every((count) => count === 0))
    assert.ok((await copies(daemons.slice(0, 4))).every((count) => count === 3))
    assert.equal((await first.ctl('peers', 'drain', '--cancel', drained.id)).code, 0)
    await first.client.pin(cids[0]!, {
      userAllocations: [drained.id, first.id],
      replicationFactorMin: 4,
      replicationFactorMax: 4
    })
    await until('it holds a pin', async () => (await copies([drained]))[0] === 1)
  })

  it('move the pins of one that is removed before it leaves', async () => {
    const removed = daemons[3]!
    const { code, stderr } = await daemons[0]!.ctl('peers', 'rm', daemons[2]!.id)
    assert.equal(code, 0, stderr)
    const left = [daemons[0]!, daemons[1]!, removed]
    assert.ok((await copies(left)).every((count) => count >= 3))
  })

  it('retire a lost one that a new peer of its name replaces, once every pin has a checked copy', async () => {
    const [first, lost] = [daemons[0]!, daemons[4]!]
    const living = [first, daemons[1]!, daemons[3]!]
    // The lost peer may have the only copy of this.
    const absent = absentCid()
    await first.client.pin(absent)
    const replacement = await Daemon.init({ name: lost.name, env })
    daemons = [...daemons, replacement]
    living.push(await replacement.start(['--bootstrap', first.address]).ready())
    const memberIds = async () => (await Array.fromAsync(first.client.peers())).map(({ id }) => id).sort()

    await Promise.all([
      until('the leader says why the old ID stays', async () => {
        const workers = (await Promise.all(living.map(({ client }) => Array.fromAsync(client.workers())))).flat()
        const texts = workers.flatMap(({ name, detail, lastError }) =>
          name === 'retirement' ? [detail, lastError?.message ?? ''] : []
        )
        return texts.some((text) => text.includes(`stays a member: ${absent} has no checked copy`))
      }),
      until('doctor prints the command', async () =>
        (await first.ctl('doctor')).stdout.includes(`remove the old ID: quorate-ctl peers rm ${lost.id}`)
      )
    ])
    assert.ok((await memberIds()).includes(lost.id))

    await first.client.unpin(absent)
    await until('the old ID is gone', async () => !(await memberIds()).includes(lost.id))
    assert.match((await first.ctl('peers', 'rm', lost.name)).stderr, /has replaced it. Nothing was removed/)
    assert.deepEqual(await memberIds(), living.map(({ id }) => id).sort())

    await until('the replacement has recorded the removal', async () =>
      (await first.client.metrics('replaces')).some(({ peer, value }) => peer === replacement.id && value === '')
    )
    await Promise.all(living.map((daemon) => daemon.stop()))
    await Promise.all(living.map((daemon) => daemon.start().ready()))
    assert.match((await first.ctl('peers', 'rm', lost.name)).stderr, /Nothing was removed/)
    assert.deepEqual(await memberIds(), living.map(({ id }) => id).sort())
  })
})

describe('a peer that leaves when it stops', () => {
  let daemons: readonly Daemon[] = []
  after(() => cleanUp(daemons))

  it('moves its pins to others first', async () => {
    daemons = await bootstrapCluster(2, { env: { CLUSTER_LEAVEONSHUTDOWN: 'true' } })
    const [first, leaving] = [daemons[0]!, daemons[1]!]
    for (const metric of ['freespace', 'tag:group'])
      await until(`both have sent ${metric}`, async () => (await leaving.client.metrics(metric)).length === 2)
    const options = { replicationFactorMin: 1, replicationFactorMax: 1, userAllocations: [leaving.id] }
    let cid = ''
    for await (const added of leaving.client.add([{ path: 'f', content: randomBytes(1000) }], options))
      cid = added.cid ?? cid
    assert.equal(await leaving.stop(), 0)
    assert.deepEqual(
      Object.values((await first.client.status(cid)).peerMap).map(({ status }) => status),
      ['pinned']
    )
  })
})
