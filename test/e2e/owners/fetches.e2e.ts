/** An owner's pins by CID, which the leader fetches, on a server and a distant client. */

import assert from 'node:assert/strict'
import { it } from 'node:test'
import { createClient } from '@quorate/client'
import { machineOf, simulate } from '../../platform/simulate.ts'
import { inlineCid } from '../support/content.ts'
import { Daemon, secret, until } from '../support/daemon.ts'

it('does not let a pin wait for the copies of pins that have been removed', async () => {
  await simulate(1, async () => {
    const env = { CLUSTER_SECRET: secret() }
    const [server, client] = await Promise.all([
      Daemon.init({ name: 'server', env }),
      Daemon.init({ name: 'client', env: { ...env, CLUSTER_ROLE: 'client' } })
    ])
    await server.start().ready()
    await client.start(['--bootstrap', server.address]).ready()
    const twice = { replicationFactorMin: 2, replicationFactorMax: 2 }
    await until('both peers take pins', () => server.client.pin(inlineCid(0), twice))
    await server.client.ownerCreate('blog')
    const { token } = await server.client.tokenCreate({ role: 'pin', owner: 'blog' })
    const owner = createClient({ baseUrl: server.api, token })
    // Each pin is gone before the client hears of it.
    machineOf(client).latencyMs = 200
    // The leader waits for the copies of at most 16 pins of an owner.
    for (let number = 1; number <= 40; number++) {
      const cids = [inlineCid(number)]
      await owner.pin(cids[0]!, twice)
      const [sized] = await Array.fromAsync(owner.sizes.list({ cids }))
      assert.notEqual(sized?.bytes, undefined, `pin ${number} is still pending`)
      await owner.unpin(cids[0]!)
      await Array.fromAsync(owner.purgePins({ cids }))
    }
  })
})
