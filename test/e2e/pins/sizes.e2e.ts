/** `pin ls --size` and `--largest`, on a server with the embedded node and a client with Kubo. */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { it } from 'node:test'
import { absentCid, untilStatus } from '../support/content.ts'
import { cleanUp, Daemon, secret, until } from '../support/daemon.ts'
import { Kubo, withoutKubo } from '../support/kubo.ts'

it('shows the same sizes through each peer, whichever node has measured them', { skip: withoutKubo }, async (test) => {
  const peers: Daemon[] = []
  const kubo = await Kubo.init()
  test.after(async () => {
    await cleanUp(peers)
    await kubo.remove()
  })
  const { api } = await kubo.start()
  const env = { CLUSTER_SECRET: secret() }
  const server = await Daemon.init({ name: 'server', env })
  const client = await Daemon.init({
    name: 'client',
    env: { ...env, CLUSTER_ROLE: 'client' },
    initArgs: ['--ipfs', api]
  })
  peers.push(server, client)
  await server.start().ready()
  await server.admitKubo(client)
  await client.start(['--bootstrap', server.address]).ready()
  // An earlier pin would go to the other peer, and stay there when it is made again.
  for (const name of ['tag:group', 'freespace'])
    await until(`the server has ${name} of both`, async () => (await server.client.metrics(name)).length === 2)

  const add = async (holder: Daemon, name: string, chunk: Buffer): Promise<string> => {
    const options = { name, replicationFactorMin: 1, replicationFactorMax: 1, userAllocations: [holder.id] }
    const content = Buffer.concat([chunk, chunk, chunk])
    const chunker = `size-${chunk.length}`
    const { cid } = await until(`${name} is added`, async () => {
      const added = await Array.fromAsync(holder.client.add([{ path: 'file', content }], { ...options, chunker }))
      return added.at(-1)?.allocations.includes(holder.id) === true && added.at(-1)
    })
    await untilStatus([holder], cid!, 'pinned')
    return cid!
  }
  const small = await add(server, 'small', randomBytes(100_000))
  const large = await add(client, 'large', randomBytes(200_000))
  const { cid: absent } = await server.client.pin(absentCid(), { name: 'absent' })
  const measured = (peer: Daemon) =>
    until(`${peer.name} lists both sizes`, async () => {
      const { pins, gaps } = await peer.client.sizes.largest(5)
      assert.deepEqual([pins.map(({ pin }) => pin.cid), gaps], [[large, small], []])
      return pins.map(({ bytes }) => bytes)
    })
  const sizes = await measured(server)
  assert.deepEqual(await measured(client), sizes)
  for (const peer of peers) {
    const rows = await until(`${peer.name} has all sizes`, async () => {
      const { stdout } = await peer.ctl('pin', 'ls', '--size')
      return stdout.match(/ kB \|/g)?.length === 2 && stdout.includes(absent) && stdout
    })
    for (const row of [`100 kB | ${small}`, `200 kB | ${large}`, `unknown | ${absent}`])
      assert.ok(rows.includes(row), rows)
  }
  assert.match((await client.ctl('pin', 'ls', '--largest', '0')).stderr, /--largest must be from 1 to 1000, not "0"/)

  await client.stop('SIGKILL')
  const { code, stdout, stderr } = await server.ctl('pin', 'ls', '--largest', '1')
  assert.equal(code, 4)
  assert.match(stdout, new RegExp(`^ +100 kB \\| ${small} \\| small \\|.*\\n$`))
  assert.match(stderr, /^warning: pins of .* may be missing: /)
  await rm(join(client.folder, 'sizes'), { recursive: true })
  await client.start(['--bootstrap', server.address]).ready()
  assert.deepEqual(await measured(server), sizes)
})
