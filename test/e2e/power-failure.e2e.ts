/** Power failures after earlier faults, on a simulated machine. */

import assert from 'node:assert/strict'
import { join } from 'node:path'
import { it } from 'node:test'
import { packBytes } from '../model/peer.ts'
import { cutPower, machineOf, simulate } from '../platform/simulate.ts'
import { readContent } from './support/content.ts'
import { bootstrapCluster, type Daemon, until } from './support/daemon.ts'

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
