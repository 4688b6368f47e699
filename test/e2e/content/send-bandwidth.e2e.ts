/** `send_bandwidth`, on a simulated cluster, where times do not depend on the machine's load. */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { it } from 'node:test'
import { simulate } from '../../platform/simulate.ts'
import { readContent, untilStatus } from '../support/content.ts'
import { bootstrapCluster, type Daemon, freePort, run } from '../support/daemon.ts'

async function secondsOf(work: Promise<unknown>): Promise<number> {
  const sinceMs = performance.now()
  await work
  return (performance.now() - sinceMs) / 1000
}

const assertAbout = (seconds: number, expected: number): void =>
  assert.ok(seconds > expected - 1.5 && seconds < expected + 2, `${seconds} s instead of ${expected} s`)

it('limits copies and downloads together, lets copies go first, and changes without a restart', async () => {
  await simulate(1, async () => {
    const [limited, other] = (await bootstrapCluster(2)) as [Daemon, Daemon]
    const port = await freePort()
    await limited.stop()
    await limited.start([], { CLUSTER_GATEWAY_HTTPLISTENMULTIADDRESS: `/ip4/127.0.0.1/tcp/${port}` }).ready()
    const setLimit = async (rate: string): Promise<void> => {
      const setting = `ipfs_connector.embedded.send_bandwidth=${rate}`
      await run(limited.programs.service, ['--config', limited.folder, 'config', 'set', setting])
      const { applied, needRestart } = await limited.client.reload()
      assert.deepEqual([applied, needRestart], [['ipfs_connector.send_bandwidth'], []])
    }
    const add = async (bytes: number): Promise<string> => {
      const { cid } = (await Array.fromAsync(limited.client.add([{ path: 'file', content: randomBytes(bytes) }])))[0]!
      await untilStatus([other], cid!, 'pinned')
      return cid!
    }
    const visit = async (cid: string) => (await fetch(`http://127.0.0.1:${port}/ipfs/${cid}`)).arrayBuffer()
    const [large, small] = [await add(3_000_000), await add(50_000)]

    await setLimit('500kB')
    assertAbout(await secondsOf(readContent(limited, large)), 6)
    assertAbout(await secondsOf(Promise.all(Array.from({ length: 60 }, () => visit(small)))), 6)
    assertAbout(await secondsOf(Promise.all(Array.from({ length: 30 }, () => add(50_000)))), 3)
    const [copy, download] = await Promise.all([secondsOf(add(3_000_000)), secondsOf(visit(large))])
    assertAbout(copy, 6)
    assertAbout(download, 12)

    const slow = secondsOf(visit(large))
    await setLimit('0')
    assert.ok((await slow) < 1)
  })
})
