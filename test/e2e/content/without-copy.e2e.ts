/** Downloads from a peer that has no copy. Its blocks move between threads, and their memory is freed or used again. */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { after, before, it } from 'node:test'
import { untilStatus, whileFrozen } from '../support/content.ts'
import { cleanUp, Daemon, freePort, secret, until } from '../support/daemon.ts'

const port = await freePort()
let one: Daemon
let two: Daemon
/** It has the gateway, and no copy. */
let other: Daemon

before(async () => {
  const env = { CLUSTER_SECRET: secret() }
  const gateway = { CLUSTER_GATEWAY_HTTPLISTENMULTIADDRESS: `/ip4/127.0.0.1/tcp/${port}` }
  ;[one, two, other] = await Promise.all([
    Daemon.init({ name: 'one', env }),
    Daemon.init({ name: 'two', env }),
    Daemon.init({ name: 'other', env: { ...env, ...gateway } })
  ])
  await one.start().ready()
  for (const peer of [two, other]) await peer.start(['--bootstrap', one.address]).ready()
})
after(() => cleanUp([one, two, other]))

it('sends the right bytes to many readers at once, by a pin and by a CID inside of it', async () => {
  const oneCopy = { replicationFactorMin: 1, replicationFactorMax: 1, userAllocations: [one.id] }

  for (const options of [{}, { cidVersion: 1, chunker: 'size-1048576' }, { chunker: 'size-50000' }] as const) {
    // The zeros are one block many times.
    const content = Buffer.concat([randomBytes(9_000_000), Buffer.alloc(5_000_000), randomBytes(6_000_000)])
    const adding = one.client.add([{ path: 'file', content }], { ...oneCopy, ...options, wrapWithDirectory: true })
    const [file, folder] = (await Array.fromAsync(adding)).map(({ cid }) => cid!)
    await untilStatus([one], folder!, 'pinned')
    const ask = (path: string, init: RequestInit) => fetch(`http://127.0.0.1:${port}/ipfs/${path}`, init)
    await until('the holder is reached', async () => (await ask(file!, { method: 'HEAD' })).ok)
    // Only a download by the pin stores the blocks, so it comes last.
    for (const path of [file!, `${folder}/file`, file!]) {
      const starts = [0, 0, 300_001, 12_000_000]
      const reads = starts.map(async (start) => {
        const answer = await ask(path, { headers: { range: `bytes=${start}-` } })
        return Buffer.from(await answer.arrayBuffer()).equals(content.subarray(start))
      })
      assert.deepEqual(
        await Promise.all(reads),
        starts.map(() => true),
        `${path} with ${JSON.stringify(options)}`
      )
    }
  }
})

it('continues a download by an inner CID from another holder when the one that sends hangs', async () => {
  // More than the buffers on the way hold.
  const content = randomBytes(40_000_000)
  const twoCopies = { replicationFactorMin: 2, replicationFactorMax: 2, userAllocations: [one.id, two.id] }
  const adding = one.client.add([{ path: 'file', content }], { ...twoCopies, wrapWithDirectory: true })
  const [file, folder] = (await Array.fromAsync(adding)).map(({ cid }) => cid!)
  await untilStatus([one, two], folder!, 'pinned')
  // Whichever sends first, the second one to hang is the one that has sent last.
  for (const frozen of [one, two]) {
    await until('all are alive', async () =>
      (await Array.fromAsync(other.client.members())).every(({ status }) => status === 'alive')
    )
    const answer = await fetch(`http://127.0.0.1:${port}/ipfs/${file}`)
    const body = await whileFrozen([frozen], () => answer.arrayBuffer()).catch((error: unknown) =>
      assert.fail(`${error} while ${frozen.name} hung:\n${other.log}`)
    )
    assert.ok(Buffer.from(body).equals(content), frozen.name)
  }
})
