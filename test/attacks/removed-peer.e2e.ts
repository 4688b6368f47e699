/**
 * A removed peer that still knows the secret tries to return. The list of trusted peers keeps it out, and so does a new secret, which three running
 * peers get one after the other.
 */

import assert from 'node:assert/strict'
import { absentCid, allocationsOf } from '../e2e/support/content.ts'
import { bootstrapCluster, cleanUp, Daemon, secret, until } from '../e2e/support/daemon.ts'
import { after, before, describe, it } from '../platform/suite.ts'

describe('a removed peer that still knows the secret', () => {
  const oldSecret = secret()
  const newSecret = secret()
  const daemons: Daemon[] = []
  let members: readonly Daemon[]
  let removed: Daemon

  before(async () => {
    members = await bootstrapCluster(3, { env: { CLUSTER_SECRET: oldSecret } })
    daemons.push(...members)
    removed = await Daemon.init({ name: 'removed', env: { CLUSTER_SECRET: oldSecret } })
    daemons.push(removed)
    await removed.start(['--bootstrap', members[0]!.address]).ready()
    await members[0]!.client.peerRemove(removed.id)
    assert.equal(await removed.exited(), 0)
  })
  after(() => cleanUp(daemons))

  /** Restarts the members one after the other. The other two must accept every write in the meantime. */
  async function restartEach(env: NodeJS.ProcessEnv): Promise<void> {
    const written: string[] = []
    for (const member of members) {
      const others = members.filter((other) => other !== member)
      let restarting = true
      const writing = (async () => {
        while (restarting) {
          for (const other of others) {
            const cid = absentCid()
            await other.client.pin(cid)
            written.push(cid)
          }
        }
      })()
      try {
        await member.stop()
        await member.start([], env).ready()
      } finally {
        restarting = false
        await writing
      }
    }
    for (const member of members) {
      await until(`${member.name} has all that was written`, async () => {
        const cids = await allocationsOf(member)
        return written.every((cid) => cids.has(cid))
      })
    }
  }

  it('is not made a member by POST /peers while it is down', async () => {
    const [first] = members as [Daemon]
    await assert.rejects(first.client.peerAdd(removed.id), { code: 'peer-unreachable', message: /it does not answer/ })
    const { clusterPeers } = await first.client.id()
    assert.deepEqual([...clusterPeers].sort(), members.map(({ id }) => id).sort())
  })

  it('cannot join if the list of trusted peers does not name it', async () => {
    await restartEach({
      CLUSTER_SECRET: newSecret,
      CLUSTER_PREVIOUSSECRET: oldSecret,
      CLUSTER_TRUSTEDPEERS: members[0]!.id
    })
    assert.equal(await removed.start(['--bootstrap', members[1]!.address]).exited(), 1)
    assert.match(removed.log, /cannot join a cluster.* This peer may be missing from cluster.trusted_peers/)
    assert.match(members[1]!.log, new RegExp(`Refused peer ${removed.id}: it is not a member and not in`))
  })

  it('cannot connect once the members have only the new secret', async () => {
    await restartEach({ CLUSTER_SECRET: newSecret })
    assert.equal(await removed.start(['--bootstrap', members[1]!.address]).exited(), 1)
    assert.match(removed.log, /its cluster.secret differs from ours/)
  })
})
