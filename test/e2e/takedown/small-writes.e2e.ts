/** The leader imports small writes, but the denylist files of the peer that receives them apply too. */

import assert from 'node:assert/strict'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { it } from '../../platform/suite.ts'
import { rawCid } from '../support/content.ts'
import { bootstrapCluster, cleanUp, Daemon, secret } from '../support/daemon.ts'
import { succeed } from '../support/sharded.ts'

it("refuses a small write that the cluster denies, or only a follower's file", async (t) => {
  const [ofCluster, ofFile] = [Buffer.from('denied by the cluster'), Buffer.from('denied by a file')]
  const env = { CLUSTER_SECRET: secret() }
  const [leader] = (await bootstrapCluster(1, { env })) as [Daemon]
  const list = join(leader.folder, 'list.deny')
  await writeFile(list, `/ipfs/${rawCid(ofFile)}\n`)
  const follower = await Daemon.init({ name: 'follower', env: { ...env, CLUSTER_DENYLISTFILES: list } })
  t.after(() => cleanUp([leader, follower]))
  await follower.start(['--bootstrap', leader.address]).ready()
  await succeed(leader, 'deny', 'add', rawCid(ofCluster), '--reason', 'a test')

  const write = ({ client }: Daemon, content: Buffer) =>
    client.files.write('/file', content, { create: true, cidVersion: 1 })
  await assert.rejects(write(leader, ofCluster), { status: 410 })
  await assert.rejects(write(follower, ofFile), { status: 410 })
  await write(follower, Buffer.from('allowed'))
})
