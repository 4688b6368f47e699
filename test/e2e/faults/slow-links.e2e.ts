/** Counts the round trips of a small write, and the bytes that leave a slow uplink. Time is simulated, so the machine's load does not matter. */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { it } from 'node:test'
import { createClient } from '@quorate/client'
import { machineOf, simulate } from '../../platform/simulate.ts'
import { readContent, untilStatus, whileFrozen } from '../support/content.ts'
import { bootstrapCluster, type Daemon, until } from '../support/daemon.ts'
import { leaderOf } from '../support/leader.ts'

const ROUND_TRIP_MS = 80
const UPLINK_BYTES_PER_MS = 5000
const FILE_BYTES = 20e6

/** The leader is first. */
async function startThree(): Promise<[Daemon, Daemon, Daemon]> {
  const daemons = await bootstrapCluster(3)
  for (const daemon of daemons) await untilStatus(daemons, await add(daemon, randomBytes(200_000)), 'pinned')
  const leader = await leaderOf(daemons)
  return [leader, ...daemons.filter((daemon) => daemon !== leader)] as [Daemon, Daemon, Daemon]
}

const add = async ({ client }: Daemon, content: Buffer): Promise<string> =>
  (await Array.fromAsync(client.add([{ path: 'file', content }]))).at(-1)!.cid!

it('a small write takes two round trips at the leader and three at a follower, and more for an owner', async (t) => {
  await simulate(1, async () => {
    const daemons = await startThree()
    const [leader, follower, third] = daemons
    await leader.client.ownerCreate('blog', { quotaBytes: 1e9 })
    const { token } = await leader.client.tokenCreate({ role: 'pin', owner: 'blog' })
    await leader.client.files.mkdir('/first')
    for (const daemon of daemons) machineOf(daemon).delayMs = ROUND_TRIP_MS / 4
    for (const [daemon, expected] of [
      [leader, 2],
      [follower, 3]
    ] as const)
      for (const [who, as] of Object.entries({ operator: {}, owner: { token } })) {
        const [writer, reader] = [daemon, third].map(({ api }) => createClient({ baseUrl: api, ...as }).files)
        const counts: number[] = []
        for (let count = 0; count < 5; count++) {
          // Directly after another request, a write with a token can take up to one round trip more.
          await new Promise((resolve) => setTimeout(resolve, 1.5 * ROUND_TRIP_MS))
          const [content, sinceMs] = [randomBytes(10_000), performance.now()]
          await writer!.write('/file', content, { create: true, truncate: true })
          counts.push((performance.now() - sinceMs) / ROUND_TRIP_MS)
          assert.deepEqual(Buffer.concat(await Array.fromAsync(reader!.read('/file'))), content)
        }
        t.diagnostic(`the ${who} at ${daemon.name}: ${counts.map((count) => count.toFixed(1)).join(', ')}`)
        // A read barrier confirms that the token is still valid.
        const ofOwner = who === 'operator' ? 0 : daemon === leader ? 1 : 2
        assert.equal(Math.floor(Math.min(...counts)), expected + ofOwner)
      }
  })
})

it('an upload leaves a slow uplink once, unless the holders cannot pass it on', async (t) => {
  await simulate(1, async () => {
    const daemons = await startThree()
    const [sender, ...others] = daemons
    const [uplink, first, second] = [machineOf(sender), machineOf(others[0]), machineOf(others[1])]
    uplink.bytesPerMs = UPLINK_BYTES_PER_MS
    /** Returns the bytes and the time, as multiples of what one copy needs. */
    async function upload(what: string, holders: readonly Daemon[] = others) {
      const [content, before, sinceMs] = [randomBytes(FILE_BYTES), uplink.sentBytes, performance.now()]
      const cid = await add(sender, content)
      await untilStatus(holders, cid, 'pinned')
      const bytes = (uplink.sentBytes - before) / FILE_BYTES
      const time = ((performance.now() - sinceMs) * UPLINK_BYTES_PER_MS) / FILE_BYTES
      t.diagnostic(`${what}: ${bytes.toFixed(2)} times the bytes, ${time.toFixed(2)} times the time`)
      for (const holder of holders) {
        const rest = daemons.filter((daemon) => daemon !== holder && daemon.pid !== undefined)
        assert.ok(content.equals(await whileFrozen(rest, () => readContent(holder, cid))))
      }
      return { bytes, time }
    }
    const fast = await upload('a fast link between the holders')
    assert.ok(fast.bytes < 1.25 && fast.time < 1.4)

    for (const machine of [first, second]) machine.bytesPerMs = UPLINK_BYTES_PER_MS / 10
    assert.ok((await upload('slower uplinks at the holders')).time < 3)

    for (const machine of [first, second]) machine.bytesPerMs = Infinity
    const sentBefore = others.map((daemon) => machineOf(daemon).sentBytes)
    const survivors = [...others]
    const killLead = async (): Promise<void> => {
      const passesOn = (daemon: Daemon, at: number): boolean => machineOf(daemon).sentBytes - sentBefore[at]! > 3e6
      const lead = await until('a holder passes blocks on', () => others.find(passesOn))
      await survivors.splice(survivors.indexOf(lead), 1)[0]!.stop('SIGKILL')
    }
    const [killed] = await Promise.all([upload('the holder that passes it on is killed', survivors), killLead()])
    assert.ok(killed.time < 3)
  })
})
