/** Power failures on simulated machines. */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { join } from 'node:path'
import { it } from 'node:test'
import { createClient } from '@quorate/client'
import { packBytes } from '../../model/peer.ts'
import { cutPower, machineOf, simulate } from '../../platform/simulate.ts'
import { readContent } from '../support/content.ts'
import { bootstrapCluster, type Daemon, until } from '../support/daemon.ts'

it('keeps an upload whose blocks a killed process had written without syncing them', async () => {
  await simulate(1, async () => {
    const [daemon] = (await bootstrapCluster(1)) as [Daemon]
    const machine = machineOf(daemon)
    const content = Buffer.alloc(100_000, 'text')
    const add = () => Array.fromAsync(daemon.client.add([{ path: 'file', content }]))
    const isWritten = async () => (await packBytes(join(daemon.folder, 'ipfs/packs'))) > content.length
    const { syncMs } = machine
    machine.syncMs = 1000
    const interrupted = assert.rejects(add())
    await until('the block is written', isWritten)
    await daemon.stop('SIGKILL')
    await interrupted
    machine.syncMs = syncMs
    await daemon.start().ready()
    await until('the block is found', () => daemon.log.includes('only in the packs'))
    const { cid } = (await add()).at(-1)!
    await cutPower([machine], true)
    await daemon.start().ready()
    assert.ok(await isWritten(), 'the pack has lost the block')
    assert.deepEqual(await readContent(daemon, cid!), content)
  })
})

it('concurrent small uploads share their syncs, fail alone, and have a second copy when they are acknowledged', async (t) => {
  await simulate(1, async () => {
    const daemons = await bootstrapCluster(3)
    const [sender, ...others] = daemons as [Daemon, Daemon, Daemon]
    await sender.client.ownerCreate('full', { quotaBytes: 1000 })
    const { token } = await sender.client.tokenCreate({ role: 'pin', owner: 'full' })
    const acknowledged = new Map<string, Buffer>()
    async function add(content = randomBytes(10_000), client = sender.client): Promise<void> {
      const { cid, shortfall } = (await Array.fromAsync(client.add([{ path: 'file', content }]))).at(-1)!
      assert.equal(shortfall, undefined)
      acknowledged.set(cid!, content)
    }
    const addMany = (length: number) => Array.from({ length }, () => add())
    async function msFor(count: number): Promise<number> {
      const sinceMs = performance.now()
      await Promise.all(addMany(count))
      return Math.round(performance.now() - sinceMs)
    }
    for (const daemon of daemons) machineOf(daemon).syncMs = 30
    await add()
    const [oneMs, manyMs] = [await msFor(1), await msFor(48)]
    t.diagnostic(`one upload takes ${oneMs} ms, and 48 take ${manyMs} ms`)
    assert.ok(manyMs < 3 * oneMs)

    const twice = randomBytes(10_000)
    const refused = assert.rejects(add(twice, createClient({ baseUrl: sender.api, token })), { code: 'over-quota' })
    await Promise.all([...addMany(8), refused, add(twice), add(twice)])

    const last = addMany(100)
    const ended = Promise.allSettled(last)
    await last[40]
    await cutPower(daemons.map(machineOf), true)
    await ended
    await Promise.all(others.map((daemon) => daemon.start().ready()))
    for (const [cid, content] of acknowledged) assert.deepEqual(await readContent(others[0], cid), content)
  })
})
