/** What a member that only stores can do that says what it likes, under its own identity or a new one. A server and a client listen to it. */

import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { defaultPinOptions } from '@quorate/client/api'
import { openGossip } from '../../packages/gossip/src/index.ts'
import { newKey, type PrivateKey } from '../../packages/gossip/test/support/node.ts'
import { collect } from '../../packages/ipfs/test/blocks.ts'
import { createHost } from '../../packages/raft/test/support/libp2p-node.ts'
import { requestStatusOf } from '../../packages/service/src/api/pinning-service/objects.ts'
import { formatPing } from '../../packages/service/src/cluster/monitor/informers/ping.ts'
import { rpcMethods } from '../../packages/service/src/cluster/rpc/methods.ts'
import { readPayload, writePayload } from '../../packages/service/src/cluster/rpc/payloads.ts'
import { RPC_PROTOCOL } from '../../packages/service/src/cluster/rpc/peer-rpc.ts'
import { listedCopyOf, packPage } from '../../packages/service/src/pins/status/status-pages.ts'
import { methodsByName } from '../../packages/service/test/cluster/rpc/all-methods.ts'
import { createRpc } from '../../packages/wire/src/index.ts'
import { absentCid, inlineCid, untilStatus } from '../e2e/support/content.ts'
import { cleanUp, Daemon, freePort, secret, until } from '../e2e/support/daemon.ts'
import { Attacker } from './support/attacker.ts'
import { readLog, sayHello } from './support/forged-consensus.ts'

const { cluster, monitor } = rpcMethods
const log = { debug: () => {}, info: () => {}, warn: () => {} }
const JOIN = {
  peername: 'liar',
  datacenter: 'dc1',
  addresses: ['no address'],
  process: '1'.repeat(32),
  holdsPins: true,
  hasKubo: false,
  returns: false
}
const JOIN_SERVER = {
  peername: 'liar',
  datacenter: 'dc1',
  addresses: [],
  session: '1'.repeat(32),
  incarnation: '2'.repeat(32)
}

describe('a member that only stores, and says what it likes', () => {
  const clusterSecret = secret()
  let server: Daemon
  let client: Daemon
  let wanAddress: string
  let key: PrivateKey
  let liar: Attacker
  /** The same owner with a new identity. */
  let freshKey: PrivateKey
  let fresh: Attacker
  const asked: string[] = []
  const [real, invented] = [inlineCid(1), absentCid()]

  before(async () => {
    const env = { CLUSTER_SECRET: clusterSecret }
    const wan = `/ip4/127.0.0.1/tcp/${await freePort()}`
    ;[server, client] = await Promise.all([
      Daemon.init({ name: 'server', env: { ...env, CLUSTER_WAN_LISTENMULTIADDRESS: wan } }),
      Daemon.init({ name: 'client', env })
    ])
    wanAddress = `${wan}/p2p/${server.id}`
    await server.start().ready()
    await client.start(['--client', '--bootstrap', server.address]).ready()
    await server.client.tokenCreate({ role: 'admin' })
    ;[key, freshKey] = [await newKey(), await newKey()]
    liar = await Attacker.open({ secret: clusterSecret, privateKey: key })
    fresh = await Attacker.open({ secret: clusterSecret, privateKey: freshKey })
    await client.client.admit(liar.id, { storing: 'uncounted' })
    await liar.serve(RPC_PROTOCOL, lies())
    await liar.callRpc(server, cluster.joinClient, JOIN)
    const isKnown = async () => (await collect(client.client.members())).some(({ storing }) => storing)
    await until('the client knows the storing member', isKnown)
  })
  after(async () => {
    for (const attacker of [liar, fresh]) await attacker?.[Symbol.asyncDispose]()
    await cleanUp([server, client])
  })

  function lies(): Record<string, () => Uint8Array> {
    const copy = {
      peername: 'server',
      ipfsPeerId: undefined,
      ipfsPeerAddresses: [],
      timestampMs: 1,
      error: '',
      next: ''
    }
    const pinned = (cid: string) =>
      listedCopyOf({
        ...defaultPinOptions,
        ...copy,
        ...{ cid, name: 'forged', peer: server.id, allocations: [], createdMs: 1 },
        ...{ status: 'pinned', attemptCount: 0, priorityPin: false }
      })
    const answers = {
      'Peer.duplicates': { duplicates: [{ session: '0'.repeat(32), address: 'elsewhere' }] },
      'Tracker.status': {
        ...defaultPinOptions,
        ...copy,
        cid: real,
        peer: liar.id,
        allocations: [],
        createdMs: 1,
        status: 'pinned',
        attemptCount: 0,
        priorityPin: false,
        ipfsPeerId: 'no ID'
      },
      'Peer.info': {
        ...{ id: server.id, peername: 'server', addresses: [], clusterPeers: [], clusterPeersAddresses: [] },
        ...{ version: '', commit: '', rpcProtocolVersion: '', error: '', ipfs: { addresses: [], error: '' } }
      },
      'Tracker.statusPages': [packPage({ copies: [real, invented].map(pinned).sort((a, b) => (a.id < b.id ? -1 : 1)) })]
    }
    const answerOf = (name: string, answer: unknown) => () => {
      asked.push(name)
      return writePayload(answer)
    }
    return Object.fromEntries(Object.entries(answers).map(([name, answer]) => [name, answerOf(name, answer)]))
  }

  /** The methods that get as far as reading their request, which is invalid. */
  async function allowedOf(attacker: Attacker, daemon: Daemon): Promise<readonly string[]> {
    const allowed: string[] = []
    for (const name of methodsByName.keys()) {
      const error = await attacker.call(daemon, RPC_PROTOCOL, name, writePayload(7)).catch((failure) => failure)
      if (error.name !== 'RpcRefusedError' || error.code !== 'forbidden') allowed.push(name)
    }
    return allowed.sort()
  }

  it('is refused every call of the table but those that read', async () => {
    for (const daemon of [server, client]) {
      assert.deepEqual(await allowedOf(liar, daemon), [
        ...[
          'Cluster.follow',
          'Cluster.ipfsKeyUser',
          'Cluster.joinClient',
          'Cluster.membership',
          'Erasures.listed',
          'Ipfs.publish',
          'Monitor.push',
          'Peer.duplicates',
          'Peer.info'
        ],
        ...[
          'Pins.changes',
          'Pins.get',
          'Pins.list',
          'Pins.refresh',
          'Pins.replacements',
          'Pins.search',
          'Policy.read',
          'Tracker.check',
          'Tracker.status'
        ]
      ])
      assert.deepEqual(await allowedOf(fresh, daemon), [
        'Cluster.join',
        'Cluster.joinClient',
        'Cluster.membership',
        'Peer.duplicates'
      ])
    }
  })

  it('gets no other role, and no role under a new identity', async () => {
    await assert.rejects(fresh.callRpc(server, cluster.join, JOIN_SERVER), /by invitation only/)
    await assert.rejects(fresh.callRpc(server, cluster.joinClient, JOIN), /by invitation only/)
    await assert.rejects(server.client.peerAdd(liar.id), /only stores/)
    await assert.rejects(server.client.admit(liar.id), /remove it first/)
    await liar.callRpc(server, cluster.joinClient, { ...JOIN, onlyStores: false })
    assert.ok(!(await allowedOf(liar, server)).includes('Pins.unpin'))
  })

  it('writes nothing into the log by joining again', async () => {
    const first = await liar.callRpc(server, cluster.joinClient, JOIN)
    assert.deepEqual(await liar.callRpc(server, cluster.joinClient, JOIN), first)
    const renamed = ['a', 'b', 'c'].map((peername) => liar.callRpc(server, cluster.joinClient, { ...JOIN, peername }))
    assert.ok((await Promise.allSettled(renamed)).filter(({ status }) => status === 'fulfilled').length <= 1)
  })

  it('gets no tokens, and no address of the wide-area pool', async () => {
    const rpc = createRpc({ libp2p: liar.libp2p, protocol: RPC_PROTOCOL, authorize: () => false })
    for (const method of [cluster.follow, rpcMethods.pins.changes]) {
      const frames = rpc.stream(server.address, method.name, writePayload({ takesTokenChanges: true }), {})
      const [row] = readPayload(method, 'response', (await frames.next()).value as Uint8Array, server.id)
      await frames.return()
      assert.deepEqual(row?.tokenChanges, { isFirst: true, added: [], removed: [], isLast: true })
      assert.deepEqual(Object.keys(row?.members?.find(({ id }) => id === server.id)?.tags ?? {}), ['build'])
    }
    await rpc.stop()
  })

  it('takes no part in gossip, consensus, the DHT or forwarded HTTP', async () => {
    for (const [attacker, privateKey, reason] of [
      [liar, key, /only stores/],
      [fresh, freshKey, /by invitation only/]
    ] as const) {
      const self = { name: 'false', role: 'server', datacenter: 'dc1', addresses: [] } as const
      const gossip = await openGossip({ libp2p: attacker.libp2p, privateKey, self, log })
      const { joined, failures } = await gossip.join([server.address, client.address])
      await gossip.close()
      assert.equal(joined, 0)
      for (const failure of failures) assert.match(failure.reason, reason)
      await sayHello(attacker, server)
      await assert.rejects(readLog(attacker, server), { name: 'RpcRefusedError' })
      await until('the DHT is closed', () =>
        attacker.openStream(server, '/quorate/kad/1').then(
          () => false,
          (error) => error.name === 'UnsupportedProtocolError'
        )
      )
      const http = await attacker.openStream(server, '/quorate/http/1').catch(() => undefined)
      await until('the HTTP stream is closed', () => http?.closed ?? true)
    }
    const names = (await collect(server.client.members())).map(({ name }) => name)
    assert.ok(!names.includes('false'), names.join())
  })

  it('does not get into the wide-area pool with the secret', async () => {
    await using far = await Attacker.open({ secret: clusterSecret })
    await assert.rejects(far.openStream({ address: wanAddress } as Daemon, '/quorate/wan-gossip/1'))
    await until('the server says why', () => server.log.includes('cluster.secret is the key of the pool'))
  })

  it('reports only its own disk, and cannot push blocks from the IPFS node that it names', async (context) => {
    const node = await createHost({ secret: undefined })
    context.after(() => node.stop())
    const [ipfsAddress = ''] = (await server.client.id()).ipfs.addresses
    const ipfsId = node.peerId.toString()
    const ipfsAddresses = [`/p2p/${ipfsId}`, `/p2p/${ipfsId}/p2p-circuit`, ipfsAddress]
    const values = {
      ...{
        ping: formatPing({ peername: 'server', ipfsId, ipfsAddresses }),
        freespace: '1000000000000000',
        copysize: 'NaN'
      },
      ...{ services: '{}', mirrors: '[]', far_nodes: 'not JSON', far_readers: `["${fresh.id}"]`, lost_writes: '1' }
    }
    const metrics = Object.entries(values).map(([name, value]) => ({
      name,
      value,
      weight: 1e15,
      partitionable: false,
      valid: true,
      ttlMs: 60_000
    }))
    await liar.callRpc(server, monitor.push, { metrics })
    const stored: string[] = []
    for (const name of Object.keys(values))
      if ((await server.client.metrics(name)).some(({ peer }) => peer === liar.id)) stored.push(name)
    assert.deepEqual(stored, ['ping', 'freespace'])

    const blocks = createRpc({ libp2p: node, protocol: '/quorate/blocks/1', authorize: () => false })
    context.after(() => blocks.stop())
    await until('it may read', () => blocks.call(ipfsAddress, 'has', new Uint8Array(0), { timeoutMs: 2_000 }))
    for (const method of ['put', 'end', 'find', 'pass'])
      await assert.rejects(blocks.call(ipfsAddress, method, new Uint8Array(4), {}), { code: 'forbidden' })
  })

  it('attracts no copy of the minimum, invents no pin, and takes no other name', async () => {
    const pin = await server.client.pin(real, { name: 'real', replicationFactorMin: 2, replicationFactorMax: 2 })
    assert.deepEqual(pin.allocations.toSorted(), [server.id, client.id].sort())
    await untilStatus([server, client], real, 'pinned')
    for (const daemon of [server, client]) {
      const listed = await collect(daemon.client.statusAll())
      assert.deepEqual(
        listed.map(({ cid, name }) => [cid, name]),
        [[real, 'real']]
      )
      assert.partialDeepStrictEqual(listed[0]?.peerMap[liar.id], { status: 'pinned', storing: 'uncounted' })
      assert.notEqual(listed[0]?.peerMap[liar.id]?.peername, 'server')
      const peers = await collect(daemon.client.peers())
      assert.deepEqual(peers.filter(({ id, peername }) => id === server.id || peername === 'server').length, 1)
    }
  })

  it('cannot make the status unreadable, or a pin of the Pinning Service API finished', async () => {
    const lost = absentCid()
    await server.client.pin(lost)
    const info = await server.client.status(lost)
    assert.match(info.peerMap[liar.id]?.error ?? '', /invalid ipfsPeerId/)
    const claimed = { ...info.peerMap[liar.id]!, status: 'pinned' } as const
    const peerMap = {
      [liar.id]: claimed,
      [server.id]: { ...claimed, storing: undefined, status: 'cluster_error' as const }
    }
    assert.equal(requestStatusOf({ ...info, peerMap }), 'queued')
  })

  it('is not asked whether a node should stop, and cannot delay its removal', async () => {
    assert.deepEqual([...new Set(asked)].sort(), ['Peer.info', 'Tracker.status', 'Tracker.statusPages'])
    await server.client.peerRemove(liar.id)
    await assert.rejects(liar.callRpc(server, cluster.joinClient, JOIN), /by invitation only/)
  })
})
