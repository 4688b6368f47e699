/** What a daemon finds in its folder, and what it makes of the decision how to start. On real files, without a network. */

import assert from 'node:assert/strict'
import { mkdir, readdir, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { describe, it, type TestContext } from 'node:test'
import { openSegmentLog } from '@quorate/raft'
import type { ServiceConfig } from '../../../../config/src/schema.ts'
import { temporaryFolder } from '../../../../config/test/temporary-folder.ts'
import type { BootstrapExpect } from '../../../src/cluster/bootstrap/bootstrap-expect.ts'
import { refuseClientStart } from '../../../src/cluster/bootstrap/client.ts'
import type { BootstrapContext } from '../../../src/cluster/bootstrap/context.ts'
import { makePlan, refuseServerStart } from '../../../src/cluster/bootstrap/read-folder.ts'
import { carryOut } from '../../../src/cluster/bootstrap/server.ts'
import type { Pool } from '../../../src/cluster/members/pool.ts'
import type { Network } from '../../../src/cluster/network/network.ts'
import {
  bootstrapGroup,
  clusterIdOfPeerset,
  type Group,
  newGroup,
  readGroup,
  readMembership,
  seedOf,
  writeGroup,
  writeMembership
} from '../../../src/node/data-folder/group-file.ts'
import { PeerstoreFile } from '../../../src/node/data-folder/peerstore-file.ts'
import { FakeRpc, silent } from '../consensus/fakes.ts'

interface World extends BootstrapContext {
  readonly rpc: FakeRpc
  readonly raftFolder: string
}

async function world(
  context: TestContext,
  { initPeerset = [] as string[], connected = [] as string[], bootstrap = [] as string[] } = {}
): Promise<World> {
  const folder = await temporaryFolder(context)
  const raftFolder = join(folder, 'raft')
  const rpc = new FakeRpc()
  const network = {
    id: 'me',
    rpc: rpc.asPeerRpc,
    connected: () => new Set(['me', ...connected]),
    sessions: { session: '0'.repeat(32) },
    libp2p: { getMultiaddrs: () => ['/ip4/127.0.0.1/tcp/7'] },
    addressBook: { learn: async () => undefined, addressesOf: async () => [] }
  } as unknown as Network
  const config = {
    folder,
    ipfsConnector: { kind: 'embedded' },
    cluster: { peername: 'n', startJoin: [], retryJoin: [], dialPeerTimeoutMs: 1_000 },
    consensus: {
      raft: { dataFolder: raftFolder, initPeerset, bootstrapExpect: 0, backupsRotate: 3, waitForLeaderTimeoutMs: 1_000 }
    }
  } as unknown as ServiceConfig
  const options = { bootstrap, bootstrapSingle: false, server: false }
  return {
    config,
    options,
    network,
    peerstore: new PeerstoreFile(join(folder, 'peerstore')),
    peerstorePeers: connected,
    pool: { setWaitingFor: () => undefined } as unknown as Pool,
    bootstrapExpect: { accepted: () => undefined } as BootstrapExpect,
    setStep: () => undefined,
    announceWaiting: () => undefined,
    logger: () => silent,
    lost: undefined,
    stop: new AbortController().signal,
    rpc,
    raftFolder
  }
}

/** Consensus data of a peer that took part in term 3. */
async function writeData(raftFolder: string, group: Group): Promise<void> {
  await writeGroup(raftFolder, group)
  const log = openSegmentLog({ folder: raftFolder, seedContext: seedOf(group) })
  await log.load()
  const config = { voters: [group.name ?? 'me'], outgoing: [], learners: [] }
  await log.reset({ index: 9, term: 3, chain: 1, config })
  await log.persist({ hardState: { term: 3, votedFor: undefined }, truncateFrom: undefined, entries: [] })
  await log.close()
}

/** What a leader answers to a peer that it lets in. */
const joined = { clusterId: 'c', alreadyMember: false, peers: [], index: 7, proof: new Uint8Array(0) }

describe('a look at the folder', () => {
  it('finds the data, and how far the disk reaches', async (context) => {
    const here = await world(context)
    const group = newGroup('c', 'me')
    await writeData(here.raftFolder, group)
    const { plan, position } = await makePlan(here)
    assert.deepEqual([plan.type, position], ['restart', { term: 3, lastIndex: 9 }])
  })

  it('tells a server that is started as a client how to start it as a server', async (context) => {
    const here = await world(context)
    await writeData(here.raftFolder, newGroup('c', 'me'))
    const start = refuseClientStart(here)
    await assert.rejects(start, /this peer is a server: .* Start it as a server: with --server/)
  })

  it('refuses a removed server and the data of another peer before gossip opens', async (context) => {
    const here = await world(context)
    await refuseServerStart(here, false)
    await writeMembership(here.config.folder, { clusterId: 'c', state: 'removed' })
    await assert.rejects(refuseServerStart(here, false), /was removed from cluster c/)
    await refuseServerStart({ ...here, options: { ...here.options, bootstrap: ['x'] } }, false)
    await writeData(here.raftFolder, newGroup('c', 'another'))
    await assert.rejects(refuseServerStart(here, true), /is that of peer another/)
  })

  it('refuses the data of another peer', async (context) => {
    const here = await world(context)
    await writeData(here.raftFolder, newGroup('c', 'another'))
    await assert.rejects(makePlan(here), {
      name: 'StartError',
      message: /is that of peer another, and this peer is me/
    })
  })

  it('finds that nobody can tell how this peer voted: it is to come back', async (context) => {
    const here = await world(context)
    await writeData(here.raftFolder, newGroup('c', 'me'))
    for (const name of (await readdir(here.raftFolder)).filter((name) => name.startsWith('hard-state'))) {
      await writeFile(join(here.raftFolder, name), Buffer.alloc(4096))
    }
    const { plan } = await makePlan(here)
    assert.equal(plan.type, 'rejoin')
  })

  it('leaves the length of a damaged log to its repair', async (context) => {
    const here = await world(context)
    await writeData(here.raftFolder, newGroup('c', 'me'))
    for (const name of (await readdir(here.raftFolder)).filter((name) => name.startsWith('base'))) {
      await writeFile(join(here.raftFolder, name), 'nonsense')
    }
    const { plan, position } = await makePlan(here)
    assert.deepEqual([plan.type, position], ['restart', { term: 3, lastIndex: undefined }])
  })
})

describe('a look at a folder whose small files are damaged', () => {
  const spoil = async (folder: string, ...names: string[]): Promise<void> => {
    for (const name of names) await writeFile(join(folder, name), 'nonsense')
  }
  const group = newGroup('c', 'me')

  it('finds the data when one of group.json and its copy is sound, and mends the other', async (context) => {
    const here = await world(context)
    await writeData(here.raftFolder, group)
    await spoil(here.raftFolder, 'group.json')
    assert.equal((await makePlan(here)).plan.type, 'restart')
    await spoil(here.raftFolder, 'group-copy.json')
    assert.equal((await makePlan(here)).plan.type, 'restart')
  })

  it("finds that the data is nobody's when both are not: it is to come back to the cluster of membership.json", async (context) => {
    const here = await world(context)
    await writeData(here.raftFolder, group)
    await writeMembership(here.config.folder, { clusterId: 'c', state: 'member' })
    await spoil(here.raftFolder, 'group.json', 'group-copy.json')
    const { plan } = await makePlan(here)
    assert.ok(plan.type === 'rejoin')
    assert.equal(plan.clusterId, 'c')
    assert.match(plan.why, /group\.json/)
  })

  it('without a sound file of either kind forms nothing, and says so; --bootstrap lets it in', async (context) => {
    const here = await world(context, { initPeerset: ['a', 'b'] })
    await spoil(here.config.folder, 'membership.json')
    const { plan } = await makePlan(here)
    assert.ok(plan.type === 'refuse')
    assert.match(plan.reason, /cannot determine which cluster this peer belongs to: .*membership\.json.*--bootstrap/)
    const joining = { ...here, options: { ...here.options, bootstrap: ['x'] } }
    assert.deepEqual((await makePlan(joining)).plan, { type: 'join', addresses: ['x'], current: undefined })
  })

  it('takes a damaged membership.json beside the data for that of a member, which may have lost its log', async (context) => {
    const here = await world(context, { initPeerset: ['a', 'b'] })
    await writeGroup(here.raftFolder, bootstrapGroup('c'))
    await spoil(here.config.folder, 'membership.json')
    const { plan } = await makePlan(here)
    assert.equal(plan.type, 'rejoin')
  })
})

describe('a start', () => {
  it('that forms a cluster alone gives this peer a name of its own', async (context) => {
    const here = await world(context)
    const start = await carryOut({ type: 'form', voters: ['me'], asks: true }, here)
    assert.ok(start !== 'removed')
    const group = await readGroup(here.raftFolder)
    assert.deepEqual(start.group, group)
    assert.match(group?.name ?? '', /^me#[0-9a-f]{32}$/)
    assert.deepEqual([start.bootstrap?.voters, start.forming, start.fresh], [[group?.name], false, true])
    // As after a crash before anything was written into the log.
    const { plan } = await makePlan(here)
    assert.ok(plan.type === 'restart')
    const again = await carryOut(plan, here)
    assert.ok(again !== 'removed')
    assert.deepEqual(again.bootstrap, start.bootstrap)
  })

  it('that would form a cluster alone does not while no address in the peerstore is valid', async (context) => {
    const here = await world(context)
    await writeFile(here.peerstore.path, '/ip4/10.0.0.1/tcp/9096\n')
    const { plan } = await makePlan(here)
    assert.ok(plan.type === 'form')
    await assert.rejects(carryOut(plan, here), { name: 'StartError', message: /line 1 of .* does not end in \/p2p\// })
    assert.notEqual(await carryOut({ ...plan, asks: false }, here), 'removed')
  })

  it('that forms a cluster with others names all by their peer IDs', async (context) => {
    const here = await world(context, { initPeerset: ['b', 'me'] })
    here.rpc.onCall = async () => ({ ...member, clusterId: clusterIdOfPeerset(['b', 'me']), tookPart: false })
    const start = await carryOut({ type: 'form', voters: ['b', 'me'], asks: true }, here)
    assert.ok(start !== 'removed')
    assert.equal(start.group.clusterId, clusterIdOfPeerset(['me', 'b']))
    assert.deepEqual([start.group.name, start.bootstrap?.voters, start.forming], [undefined, ['b', 'me'], true])
  })

  it('that forms a cluster backs up data of an unknown cluster', async (context) => {
    const here = await world(context)
    await writeData(here.raftFolder, newGroup('c', 'me'))
    for (const name of ['group.json', 'group-copy.json']) await rm(join(here.raftFolder, name))
    const { plan } = await makePlan(here)
    assert.ok(plan.type === 'form')
    await carryOut(plan, here)
    assert.ok((await readdir(`${here.raftFolder}.old.0`)).some((name) => name.startsWith('hard-state')))
    assert.equal((await makePlan(here)).position.lastIndex, 0)
  })

  it('that forms a cluster on a disk of its own leaves what the disk came with', async (context) => {
    const here = await world(context)
    await mkdir(join(here.raftFolder, 'lost+found'), { recursive: true })
    await carryOut({ type: 'form', voters: ['me'], asks: true }, here)
    assert.deepEqual(await readdir(here.config.folder), ['raft'])
  })

  it('that asks to join remembers whom it asks, until it is refused', async (context) => {
    const here = await world(context)
    const libp2p = {
      ...here.network.libp2p,
      peerId: 'me',
      dial: async () => ({ remotePeer: 'b', status: 'open' })
    } as unknown as Network['libp2p']
    const remembered: unknown[] = []
    here.rpc.onCall = async () => {
      remembered.push((await here.peerstore.read()).addresses)
      throw new Error('it has no leader')
    }
    const address = '/ip4/127.0.0.1/tcp/8/p2p/12D3KooWJb7EpamPJ4kyLNBqfsQTZ4Xy2gAmoiypRJwgykqtoEFs'
    const plan = { type: 'join', addresses: [address], current: undefined } as const
    await assert.rejects(carryOut(plan, { ...here, network: { ...here.network, libp2p } }), { name: 'StartError' })
    remembered.push((await here.peerstore.read()).addresses)
    assert.deepEqual(remembered, [[address], []])
  })

  const member = { clusterId: 'c', confirmed: true, member: true, names: ['me'], tookPart: true, peers: [] }

  it('that would form a cluster comes back to the one that it took part in, under another name', async (context) => {
    const here = await world(context, { initPeerset: ['b', 'me'], connected: ['b'] })
    const asked: unknown[] = []
    here.rpc.onCall = async (_peer, method, request) => {
      if (method === 'Cluster.membership') return member
      asked.push(request)
      return { ...joined, peers: [{ id: 'b', peername: '', addresses: [] }] }
    }
    const start = await carryOut({ type: 'form', voters: ['b', 'me'], asks: true }, here)
    assert.ok(start !== 'removed')
    const [request] = asked as [{ incarnation: string; returns: boolean; current?: unknown }]
    assert.deepEqual([request.returns, request.current], [true, undefined])
    assert.equal(start.group.name, `me#${request.incarnation}`)
    assert.deepEqual([start.bootstrap, start.knownPeers, start.fresh], [undefined, ['b'], true])
    assert.deepEqual(await readMembership(here.config.folder), { clusterId: 'c', state: 'member' })
  })

  it('of a peer that comes back backs up its old data, and touches nothing before it is let in', async (context) => {
    const here = await world(context, { connected: ['b'] })
    const old = bootstrapGroup('c')
    await writeData(here.raftFolder, old)
    await mkdir(join(here.config.folder, 'state'))
    await writeMembership(here.config.folder, { clusterId: 'c', state: 'member' })
    let before: string[] = []
    here.rpc.onCall = async (_peer, method) => {
      if (method === 'Cluster.membership') return member
      before = (await readdir(here.config.folder)).sort()
      return joined
    }
    const { plan } = await makePlan({ ...here, lost: 'it is an older copy' })
    assert.ok(plan.type === 'rejoin')
    await carryOut(plan, here)
    assert.deepEqual(before, ['membership.json', 'raft', 'state'])
    assert.deepEqual((await readdir(here.config.folder)).sort(), ['membership.json', 'raft', 'raft.old.0'])
    assert.deepEqual(await readGroup(`${here.raftFolder}.old.0`), old)
    assert.ok((await readdir(`${here.raftFolder}.old.0`)).includes('state'))
  })

  it('of a peer that was removed while it was away says so, and changes nothing', async (context) => {
    const here = await world(context, { connected: ['b'] })
    here.rpc.onCall = async () => ({ ...member, member: false, names: [] })
    assert.equal(await carryOut({ type: 'rejoin', clusterId: 'c', why: 'it is gone' }, here), 'removed')
    assert.deepEqual(await readdir(here.config.folder), [])
  })
})
