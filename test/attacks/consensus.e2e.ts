/** What a process that knows the secret can do to the consensus of a running cluster if it is not a member, or no longer one. */

import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { rpcMethods } from '../../packages/service/src/cluster/rpc/methods.ts'
import { loadIdentity } from '../../packages/service/src/node/data-folder/identity.ts'
import { encodeOperation } from '../../packages/service/src/state/log/ops.ts'
import { absentCid, allocationsOf } from '../e2e/support/content.ts'
import { bootstrapCluster, cleanUp, Daemon, secret, until } from '../e2e/support/daemon.ts'
import { leaderOf, statusOf } from '../e2e/support/leader.ts'
import { Attacker } from './support/attacker.ts'
import { forgedCommand, forgedHeartbeat, readLog, sayHello } from './support/forged-consensus.ts'

const clusterSecret = secret()
const env = { CLUSTER_SECRET: clusterSecret }

let daemons: readonly Daemon[] = []
before(async () => {
  daemons = await bootstrapCluster(3, { env })
})
after(() => cleanUp(daemons))

describe('a process that knows the secret and is not a member', () => {
  let attacker: Attacker
  const cid = absentCid()

  before(async () => {
    attacker = await Attacker.open({ secret: clusterSecret })
    await daemons[0]!.client.pin(cid)
  })
  after(() => attacker[Symbol.asyncDispose]())

  /** Waits until all peers run, agree on a leader and have the pin. Then adds another pin. */
  const assertUnharmed = async (): Promise<void> => {
    await leaderOf(daemons)
    const another = absentCid()
    await daemons[0]!.client.pin(another)
    for (const daemon of daemons) {
      await until(`${daemon.name} has both pins`, async () => {
        const cids = await allocationsOf(daemon)
        assert.ok(cids.has(cid), `${daemon.name} lost ${cid}`)
        return cids.has(another)
      })
    }
  }

  it('cannot read the log', async () => {
    for (const daemon of daemons) {
      await sayHello(attacker, daemon)
      await assert.rejects(readLog(attacker, daemon), { name: 'RpcRefusedError' })
      assert.match(daemon.log, new RegExp(`not-a-member: ${attacker.id} is refused`))
    }
  })

  it('cannot take a pin away', async () => {
    const unpin = encodeOperation({ kind: 'unpin', cid })
    for (const daemon of daemons) {
      const stream = await sayHello(attacker, daemon)
      const last = await readLog(attacker, daemon).then(
        (entries) => entries.at(-1)!,
        () => ({ index: 1, term: 1, chain: 0 })
      )
      await stream.send(forgedCommand(last, last.term + 1, unpin))
    }
    await assertUnharmed()
  })

  it('cannot stop a daemon by claiming to be the leader', async () => {
    const term = Math.max(...(await statusOf(daemons[0]!)).map((peer) => peer.term))
    for (const daemon of daemons) {
      const stream = await sayHello(attacker, daemon)
      await stream.send(forgedHeartbeat(term))
    }
    await assertUnharmed()
  })
})

/** Peers accept messages only from members, but a member that was away does not know which peers joined in the meantime. */
describe('a peer that took the place of another while a member was away', () => {
  before(async () => {
    daemons = [...daemons, await Daemon.init({ name: 'peer4', env })]
  })

  it('elects a leader with that member, although no peer that the member knows is running', async () => {
    const [a, b, c, d] = daemons as [Daemon, Daemon, Daemon, Daemon]
    await leaderOf([a, b, c])
    await c.stop()
    await d.start(['--bootstrap', a.address]).ready()
    await leaderOf([a, b, d])
    const { code, stderr } = await b.ctl('peers', 'rm', a.id)
    assert.equal(code, 0, stderr)
    assert.equal(await a.exited(), 0)
    await leaderOf([b, d])
    await b.stop('SIGKILL')
    await c.start().ready()
    await leaderOf([c, d])
    await c.client.pin(absentCid())
  })

  it('no longer accepts messages of the removed peer', async () => {
    const [a, , , d] = daemons as [Daemon, Daemon, Daemon, Daemon]
    const cid = absentCid()
    await d.client.pin(cid)
    await d.ctl('peers', 'transfer', d.id)
    await until(`${d.name} leads`, async () => (await statusOf(d)).find(({ id }) => id === d.id)?.role === 'leader')
    const { privateKey } = await loadIdentity(a.folder, {})
    await using attacker = await Attacker.open({ secret: clusterSecret, privateKey })
    assert.equal(attacker.id, a.id)
    const op = encodeOperation({ kind: 'unpin', cid })
    await assert.rejects(attacker.callRpc(d, rpcMethods.consensus.propose, { ops: [op] }), { name: 'RpcRefusedError' })
    await sayHello(attacker, d)
    await assert.rejects(readLog(attacker, d), { name: 'RpcRefusedError' })
    assert.ok((await allocationsOf(d)).has(cid))
  })
})
