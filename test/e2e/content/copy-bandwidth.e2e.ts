/** `copy_bandwidth`, at a peer that is filled. */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { it } from '../../platform/suite.ts'
import { readContent, untilStatus } from '../support/content.ts'
import { cleanUp, Daemon, secret } from '../support/daemon.ts'

it('a peer fetches a pin no faster than its limit', async (context) => {
  const env = { CLUSTER_SECRET: secret() }
  const [holder, limited] = await Promise.all([
    Daemon.init({ name: 'holder', env }),
    Daemon.init({ name: 'limited', env: { ...env, CLUSTER_EMBEDDED_COPYBANDWIDTH: '1MB' } })
  ])
  context.after(() => cleanUp([holder, limited]))
  await holder.start().ready()
  const content = randomBytes(4_000_000)
  const oneCopy = { replicationFactorMin: 1, replicationFactorMax: 1 }
  const cid = (await Array.fromAsync(holder.client.add([{ path: 'file', content }], oneCopy)))[0]!.cid!
  await limited.start(['--bootstrap', holder.address]).ready()
  const startMs = performance.now()
  await limited.client.pin(cid)
  await untilStatus([limited], cid, 'pinned')
  // A slow machine only makes this longer.
  assert.ok(performance.now() - startMs > 3500)
  await holder.stop()
  assert.deepEqual(await readContent(limited, cid), content)
})
