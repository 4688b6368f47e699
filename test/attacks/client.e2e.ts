/** What a client can do that says what it likes. It may read and write pins, and has no part in consensus. */

import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { defaultPinOptions } from '@quorate/client/api'
import { type RpcRequest, rpcMethods } from '../../packages/service/src/cluster/rpc/methods.ts'
import { writePayload } from '../../packages/service/src/cluster/rpc/payloads.ts'
import { RPC_PROTOCOL } from '../../packages/service/src/cluster/rpc/peer-rpc.ts'
import { encodeOperation } from '../../packages/service/src/state/log/ops.ts'
import { absentCid, allocationsOf } from '../e2e/support/content.ts'
import { cleanUp, Daemon, secret, until } from '../e2e/support/daemon.ts'
import { Attacker } from './support/attacker.ts'
import { readLog, sayHello } from './support/forged-consensus.ts'

const refused = { name: 'RpcRefusedError', code: 'forbidden' } as const

describe('a client that says what it likes', () => {
  const clusterSecret = secret()
  let server: Daemon
  let client: Attacker
  let victim: Attacker
  before(async () => {
    server = await Daemon.init({ name: 'server', env: { CLUSTER_SECRET: clusterSecret } })
    await server.start().ready()
    client = await Attacker.open({ secret: clusterSecret })
    victim = await Attacker.open({ secret: clusterSecret })
  })
  after(async () => {
    await client[Symbol.asyncDispose]()
    await victim[Symbol.asyncDispose]()
    await cleanUp([server])
  })

  const join = async (attacker: Attacker, returns = false, told: object = { hasKubo: false }): Promise<number> => {
    const request = {
      peername: 'c',
      datacenter: 'dc1',
      addresses: [],
      process: '1'.repeat(32),
      holdsPins: true,
      returns,
      ...told
    }
    return (await attacker.callRpc(server, rpcMethods.cluster.joinClient, request)).session
  }
  const pin = (cid: string, stamp: RpcRequest<typeof rpcMethods.pins.pin>['stamp']) =>
    ({ cid, options: defaultPinOptions, stamp, again: false, after: 0 }) as const

  it('gets no answers before it has joined', async () => {
    const cid = absentCid()
    const stamp = { session: 1, sequence: 1, answeredThrough: 0 }
    await assert.rejects(client.callRpc(server, rpcMethods.pins.get, { cid, after: 0 }), refused)
    await assert.rejects(client.callRpc(server, rpcMethods.pins.list, { after: 0, own: false }), refused)
    await assert.rejects(client.callRpc(server, rpcMethods.pins.pin, pin(cid, stamp)), refused)
    await assert.rejects(client.callRpc(server, rpcMethods.cluster.follow, {}), refused)
    await assert.rejects(client.callRpc(server, rpcMethods.servers.remove, { peer: server.id }), refused)
    await assert.rejects(client.callRpc(server, rpcMethods.health.report, {}), refused)
  })

  it('cannot join a private cluster without saying whether it uses Kubo, as a client of 0.26.0 would', async () => {
    await until('the cluster is private', async () => /^private: +on/.test((await server.ctl('policy')).stdout))
    await assert.rejects(join(client, false, {}), /the cluster is private, so c must be upgraded/)
  })

  it('can neither propose commands nor read the log', async () => {
    await join(client)
    await client.callRpc(server, rpcMethods.pins.get, { cid: absentCid(), after: 0 })
    const op = encodeOperation({ kind: 'peer-forget', peerId: server.id })
    await assert.rejects(client.callRpc(server, rpcMethods.consensus.propose, { ops: [op] }), refused)
    await assert.rejects(client.callRpc(server, rpcMethods.consensus.addPeer, { peer: client.id }), refused)
    await assert.rejects(client.callRpc(server, rpcMethods.consensus.status, null), refused)
    await sayHello(client, server)
    await assert.rejects(readLog(client, server), { name: 'RpcRefusedError' })
  })

  it('cannot write in the session of another client', async () => {
    const session = await join(victim)
    const [forged, own] = [absentCid(), absentCid()]
    // If it counted, the next writes of the victim would be taken for answered, and be lost.
    const stamp = { session, sequence: 1_000, answeredThrough: 999 }
    await assert.rejects(client.callRpc(server, rpcMethods.pins.pin, pin(forged, stamp)), { code: 'session-expired' })
    await victim.callRpc(server, rpcMethods.pins.pin, pin(own, { session, sequence: 1, answeredThrough: 0 }))
    const cids = await allocationsOf(server)
    assert.deepEqual([cids.has(forged), cids.has(own)], [false, true])
  })

  it('cannot make itself a server', async () => {
    await assert.rejects(client.callRpc(server, rpcMethods.servers.add, { peer: client.id }), {
      code: 'bad-request',
      message: /it runs as a client/
    })
  })

  it('gets no answers after it was removed, and does not return by itself', async () => {
    const { name } = rpcMethods.cluster.follow
    const following = client.call(server, RPC_PROTOCOL, name, writePayload({ takesTokenChanges: true }), 60_000)
    const ended = assert.rejects(following, { code: 'forbidden' })
    const { code, stderr } = await server.ctl('peers', 'rm', '--allow-loss', client.id)
    assert.equal(code, 0, stderr)
    await ended
    await assert.rejects(client.callRpc(server, rpcMethods.pins.get, { cid: absentCid(), after: 0 }), refused)
    await assert.rejects(join(client, true), { code: 'bad-request', message: /was removed from the cluster/ })
  })
})
