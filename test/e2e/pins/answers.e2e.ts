/** The status and the advice that a caller gets from a peer that is behind, full or has erased something. */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { it } from 'node:test'
import { createClient } from '@quorate/client'
import { machineOf, simulate } from '../../platform/simulate.ts'
import { bootstrapCluster, Daemon, secret, until } from '../support/daemon.ts'

it('accepts a token that was just created through another peer, and refuses a wrong one without a quorum', async () => {
  await simulate(1, async () => {
    const env = { CLUSTER_SECRET: secret() }
    const [leader, other, slow] = (await bootstrapCluster(3, { env })) as [Daemon, Daemon, Daemon]
    const client = await Daemon.init({ name: 'client', env: { ...env, CLUSTER_ROLE: 'client' } })
    await client.start(['--bootstrap', slow.address]).ready()
    machineOf(slow).syncMs = 200
    const use = (token: string) => [slow, client].map(({ api }) => createClient({ baseUrl: api, token }).id())
    let created = await leader.client.tokenCreate({ role: 'read' })
    await Promise.all(use(created.token))
    created = await leader.client.tokenCreate({ role: 'read' })
    await slow.client.tokenRevoke(created.id)
    await until('the client refuses it', async () =>
      (await Promise.allSettled(use(created.token))).every(({ status }) => status === 'rejected')
    )

    await Promise.all([leader.stop('SIGKILL'), other.stop('SIGKILL')])
    await Promise.all(use(created.token).map((request) => assert.rejects(request, { status: 401 })))
  })
})

it('gives 410 for a denied folder and 507 for a full disk, and does not advise pinning an erased site', async () => {
  await simulate(1, async () => {
    const daemon = await Daemon.init({ name: 'peer', env: { CLUSTER_EMBEDDED_STORAGEMAX: '4MB' } })
    const { client } = await daemon.start().ready()
    const add = (content: Uint8Array, options = {}) =>
      Array.fromAsync(
        client.add(
          [
            { path: 'site/a', content: Buffer.from('a') },
            { path: 'site/b', content }
          ],
          options
        )
      )
    const [, file, site] = await add(Buffer.from('b'))
    await client.names.create('www')
    await client.names.publish('www', site!.cid!)
    await Array.fromAsync(client.denials.erase(file!.cid!, { reason: 'a notice' }))
    assert.match((await client.names.list())[0]!.content!.advice, /^publish other content/)
    await assert.rejects(add(Buffer.from('b')), { status: 410, code: 'content-denied' })

    const full = { status: 507, code: 'disk-full' }
    await assert.rejects(add(randomBytes(5e6)), full)
    await daemon.stop()
    await daemon.start([], { CLUSTER_EMBEDDED_STORAGEMAX: '1kB' }).ready()
    await assert.rejects(add(randomBytes(5000), { replicationFactorMin: 1, replicationFactorMax: 1 }), full)
  })
})
