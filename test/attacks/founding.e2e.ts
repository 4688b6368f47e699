/** A process that knows the secret proposes clusters to a server that waits for others. It can neither draw it into one nor keep it from its own. */

import assert from 'node:assert/strict'
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { after, it } from 'node:test'
import { rpcMethods } from '../../packages/service/src/cluster/rpc/methods.ts'
import { cleanUp, type Daemon, initPeers, secret, until } from '../e2e/support/daemon.ts'
import { Attacker } from './support/attacker.ts'

const clusterSecret = secret()
let daemons: readonly Daemon[] = []
after(() => cleanUp(daemons))

it('a stranger cannot make a waiting server promise anything, and the server forms its cluster afterwards', async () => {
  daemons = await initPeers(2, { env: { CLUSTER_SECRET: clusterSecret } })
  const [a, b] = daemons as [Daemon, Daemon]
  a.start(['--server', '--bootstrap-expect', '2'])
  await until('the server waits', () => a.log.includes('waiting for 1 more server'))
  await using attacker = await Attacker.open({ secret: clusterSecret })
  const propose = (round: number, voters: string[]) =>
    attacker.callRpc(a, rpcMethods.cluster.found, { clusterId: '6'.repeat(32), round, voters })
  const lists = [[attacker.id, a.id], [a.id, b.id], [attacker.id, b.id], [attacker.id], [a.id]]
  for (const voters of lists) {
    for (const round of [1, 1_000, 1e9, Number.MAX_SAFE_INTEGER])
      assert.deepEqual(await propose(round, voters), { answer: 'undecided', round: 0 })
  }
  await assert.rejects(propose(-1, [attacker.id, a.id]))
  assert.ok(!existsSync(join(a.folder, 'raft', 'promise.json')))

  const place = `127.0.0.1:${a.swarmPort}`
  b.start(['--server', '--bootstrap-expect', '2', '--retry-join', place, '--retry-interval', '500ms'])
  for (const daemon of [a, b]) await daemon.ready()
  const { clusterId } = await a.client.agent()
  assert.equal((await propose(5, [attacker.id, a.id])).answer, 'refused')
  assert.equal((await a.client.agent()).clusterId, clusterId)
})
