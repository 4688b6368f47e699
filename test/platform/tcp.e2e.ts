/** The faults of the simulated TCP, between two plain sockets. */

import assert from 'node:assert/strict'
import net from 'node:net'
import { it } from 'node:test'
import { kernel, Thread } from './scheduler.ts'
import { loseLargePackets, simulate } from './simulate.ts'

const sleep = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms))

it('stalls one direction of a connection at its first large packet, until the link is repaired', async () => {
  await simulate(1, async () => {
    const [here, there] = [kernel.current.machine, kernel.machine('server')]
    const accepted: net.Socket[] = []
    const listen = () => net.createServer((socket) => accepted.push(socket.on('error', () => undefined).resume()))
    kernel.after(0, 'listen', () => void listen().listen(7000), new Thread(there))
    const repair = loseLargePackets(here, [there], 'out')
    const connect = async (...writes: number[]) => {
      await sleep(10)
      const socket = net.connect(7000).resume()
      for (const bytes of writes) {
        await sleep(10)
        socket.write(Buffer.alloc(bytes))
      }
      return socket
    }
    const received = () => accepted.map(({ bytesRead }) => bytesRead)

    const stalled = await connect(100, 1500, 100)
    await connect(1000, 1000)
    const reset = await connect(1500)
    accepted[0]!.write(Buffer.alloc(5000))
    reset.resetAndDestroy()
    await sleep(60_000)
    assert.deepEqual(received(), [100, 2000, 0])
    assert.equal(stalled.bytesRead, 5000)
    assert.ok(accepted[2]!.destroyed)
    repair()
    await sleep(1000)
    assert.deepEqual(received(), [1700, 2000, 0])
  })
})
