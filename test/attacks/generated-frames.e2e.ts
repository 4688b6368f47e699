/**
 * Sends generated frames on all protocols of the cluster network, except those of consensus. The daemon must keep running, and never keep its clients
 * waiting for more than a second.
 *
 * `QUORATE_GENERATED_FRAMES` sets the number of frames for each protocol, and `QUORATE_SEED` selects another series:
 *
 *     QUORATE_GENERATED_FRAMES=100000 node --conditions=quorate-source --test test/attacks/generated-frames.e2e.ts
 */

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { connect } from 'node:net'
import { after, before, describe, it } from 'node:test'
import { defaultPinOptions } from '@quorate/client/api'
import { encodeHello } from '../../packages/raft/src/transport/hello.ts'
import { RAFT_PROTOCOL } from '../../packages/raft/src/transport/libp2p-transport.ts'
import { SESSION_PROTOCOL } from '../../packages/service/src/cluster/network/sessions.ts'
import { type RpcRequest, rpcMethods } from '../../packages/service/src/cluster/rpc/methods.ts'
import { writePayload } from '../../packages/service/src/cluster/rpc/payloads.ts'
import { RPC_PROTOCOL } from '../../packages/service/src/cluster/rpc/peer-rpc.ts'
import { createToken, encodeTokenRecord } from '../../packages/service/src/state/access/access-token.ts'
import { encodeOperation } from '../../packages/service/src/state/log/ops.ts'
import { cidToBytes, encodePin } from '../../packages/service/src/state/pins/pin-codec.ts'
import type { AnyRpcMethod } from '../../packages/service/test/cluster/rpc/all-methods.ts'
import { creditFrame, frameHead, requestHead } from '../../packages/wire/src/rpc/rpc-frames.ts'
import { absentCid } from '../e2e/support/content.ts'
import { cleanUp, Daemon, secret } from '../e2e/support/daemon.ts'
import { Random } from '../nemesis/random.ts'
import { Attacker } from './support/attacker.ts'
import { noise, withFault, withOddValue } from './support/generated.ts'

const FRAMES = Number(process.env.QUORATE_GENERATED_FRAMES ?? 1_000)
const SEED = Number(process.env.QUORATE_SEED ?? 1)
const FRAMES_IN_BATCH = 200
const MAX_ANSWER_MS = 1_000

const clusterSecret = secret()

/** A valid request of a member for each method. None of them names a peer that the cluster needs. */
const requestsOf = (id: string): { readonly [M in AnyRpcMethod as M['name']]: RpcRequest<M> } => {
  const joiner = {
    peername: 'generated',
    datacenter: 'dc1',
    addresses: ['/ip4/127.0.0.1/tcp/1'],
    session: '1'.repeat(32),
    incarnation: '2'.repeat(32)
  }
  const cid = absentCid()
  const pin = { ...defaultPinOptions, cid, type: 'pin', allocations: [], maxDepth: -1, timestampMs: 1 } as const
  const everywhere = { replicationFactorMin: -1, replicationFactorMax: -1 }
  const token = encodeTokenRecord(createToken({ name: '', role: 'read', expireAtMs: undefined }, 1).record)
  const stamp = { session: 1, sequence: 1, answeredThrough: 0 }
  const record = encodePin({ ...pin, ...everywhere, reference: undefined })
  const ofOwner = { owner: 'blog', after: 1 }
  return {
    'Peer.info': null,
    'Mirrors.identity': null,
    'Mirrors.decide': { from: 'dc2', decision: 'keep' },
    'Peer.passOn': { to: 'no peer', method: 'Tracker.count', payload: Uint8Array.of(0xf6), timeoutMs: 1000 },
    'Peer.duplicates': { session: joiner.session },
    'Cluster.membership': { name: id, life: { boot: 1, bootId: '3'.repeat(16), term: 1, lastIndex: 1 } },
    'Peer.storedIpfsId': null,
    'Cluster.ipfsKeyUser': { ipfsId: id },
    'Cluster.firstMembers': { voters: ['x'] },
    'Cluster.found': { clusterId: '4'.repeat(32), round: 1, voters: [id] },
    'Cluster.join': joiner,
    'Cluster.joinClient': {
      peername: 'generated',
      datacenter: 'dc1',
      addresses: [],
      process: joiner.session,
      holdsPins: true,
      hasKubo: false,
      returns: false
    },
    'Cluster.follow': { after: 1, takesTokenChanges: true },
    'Pins.changes': { after: 1 },
    'Pins.get': { cid, after: 1 },
    'Pins.list': { after: 1, own: true },
    'Pins.replacements': { after: 1 },
    'Pins.search': { query: { name: 'a', prefix: '', metadata: {}, limit: 1 }, after: 1 },
    'Pins.refresh': { consistency: 'linearizable', after: 1 },
    'Pins.plan': { options: defaultPinOptions, after: 1 },
    'Pins.pin': { cid, options: defaultPinOptions, stamp, again: true, after: 1 },
    'Pins.pinMany': { requests: [{ cid, options: defaultPinOptions }], stamp, after: 1 },
    'Pins.switchShards': { cid, from: cid, to: cid, stamp, after: 1 },
    'Pins.protect': { cid, protected: true, stamp, after: 1 },
    'Pins.claims': { cid, after: 1 },
    'Pins.mayReveal': { cid, after: 1 },
    'Fences.passed': { after: 1 },
    'Fences.pass': { fence: 1, after: 1 },
    'Pins.attempt': { cid, id: '00000000-0000-4000-8000-000000000000', stamp, after: 1 },
    'Pins.unpin': { cid, stamp, after: 1 },
    'Servers.add': { peer: id },
    'Servers.admit': { peer: 'generated' },
    'Servers.remove': { peer: 'generated' },
    'Servers.drain': { peer: 'generated', draining: true },
    'Servers.allowPrivate': { peer: 'generated', isAllowed: true },
    'Ipfs.publish': { cid: 'bafkqaaa' },
    'Trees.store': { blocks: [], placement: { holders: [], minimum: 1 }, isRemoval: false },
    'Servers.transfer': { to: id },
    'Servers.status': null,
    'Servers.rebalance': null,
    'Tokens.create': { record: token },
    'Tokens.createLimited': { record: token },
    'Tokens.spend': { text: `quorate_123456789abc_${'a'.repeat(43)}` },
    'Tokens.revoke': { id: '123456789abc' },
    'Names.list': null,
    'Names.get': { which: 'blog' },
    'Names.create': { label: 'blog', keyType: 'ed25519' },
    'Names.publish': { which: 'blog', value: cid, ttlMs: 1_000, lifetimeMs: 60_000 },
    'Names.sign': { which: 'blog', message: Uint8Array.of(1, 2, 3) },
    'Names.publicKey': { which: 'blog' },
    'Names.rename': { which: 'blog', label: 'site' },
    'Names.remove': { which: 'site' },
    'Names.importKey': { label: 'old', key: Uint8Array.of(8, 1, 18, 64, ...new Uint8Array(64)) },
    'Names.restore': { label: 'old', key: Uint8Array.of(8, 0, 18, 2, 48, 0), sequence: 1n },
    'Names.announcements': null,
    'Consensus.join': { peer: id, ...joiner },
    'Consensus.propose': { ops: [encodeOperation({ kind: 'unpin', cid })] },
    'Consensus.addPeer': { peer: id },
    'Consensus.removePeer': { peer: 'generated' },
    'Consensus.transfer': { to: id },
    'Consensus.hasImport': null,
    'Consensus.status': null,
    'Tracker.status': { cid },
    'Tracker.count': null,
    'Tracker.releaseKept': null,
    'Series.list': { which: 'blog' },
    'Series.stage': { which: 'blog', cid, options: defaultPinOptions, by: 'a' },
    'Series.switchTo': { which: 'blog', cid, keep: 1, isRollback: false, by: 'a' },
    'Series.follows': null,
    'Series.follow': { path: '/ipns/nokey', options: defaultPinOptions, by: 'a' },
    'Series.unfollow': { path: '/ipns/nokey', by: 'a' },
    'Trash.list': { selection: { cids: [cid] }, after: 1, last: '' },
    'Trash.restore': { selection: { cids: [cid], sinceMs: 1, by: 'a' }, after: 1 },
    'Trash.purge': { selection: { cids: [cid] }, after: 1 },
    'Trash.kept': null,
    'Search.forms': { cids: [cid] },
    'Search.here': { cid },
    'Search.everywhere': { cid },
    'Search.unlisted': null,
    'Policy.get': null,
    'Policy.set': { change: '{"keep_removed_ms":0,"only_stricter":true}' },
    'Policy.read': null,
    'Policy.report': null,
    'Denials.list': { after: 1 },
    'Denials.add': { request: { cid, path: '', reason: 'a', by: 'a' }, stamp, after: 1 },
    'Denials.remove': { cid, stamp, after: 1 },
    'Erasures.begin': { request: { cid, path: '', reason: 'a', by: 'a' }, roots: [cid], after: 1 },
    'Erasures.addBlocks': { cid, blocks: [Uint8Array.of(1, 85, 0, 0)], after: 1 },
    'Erasures.end': { cid, roots: [cid], isComplete: false, isRepeat: true, shards: [cid], after: 1 },
    'Erasures.listed': { cid, after: 1 },
    'Erasures.progress': { cid, index: 1 },
    'Trees.read': { tree: '', isLinearizable: true, after: 1 },
    'Trees.list': { after: 1 },
    'Trees.published': { after: 1 },
    'Trees.plan': { tree: '', after: 1 },
    'Trees.claim': { claim: { tree: 'nobody', cid, bytes: 1, durationMs: 1000, placed: [] }, after: 1 },
    'Trees.release': { tree: '', cid, after: 1 },
    'Trees.keep': { tree: 'nobody', keepMs: 1000, after: 1 },
    'Trees.setPublic': { tree: 'nobody', isPublic: false, after: 1 },
    'Trees.incomplete': { root: cid },
    'Trees.lacking': { blocks: [cid] },
    'Trees.locks': { tree: '', request: { op: 'list' as const, paths: ['/a'] } },
    'Trees.purged': { tree: '', after: 0 },
    'Trees.versions': null,
    'Trees.leftOut': { root: cid, outer: cid, timestampMs: 1, purged: new Uint8Array(24) },
    'Trees.change': {
      tree: 'nobody',
      id: 'a',
      since: 0,
      isRepeat: true,
      change: '{"edits":[{"op":"mkdir","path":"/a"}]}',
      isForwarded: false
    },
    'Owners.list': { after: 1 },
    'Owners.get': ofOwner,
    'Owners.create': { ...ofOwner, limits: { quotaBytes: 1000, maxPins: 10, maxCopies: 1 }, stamp },
    'Owners.set': { ...ofOwner, changes: { maxPins: 20 }, stamp },
    'Owners.remove': { ...ofOwner, stamp },
    'Owners.discard': { blocks: [Uint8Array.of(18, 1, 0)] },
    'Owners.linkCounts': { root: cid, nodes: [cid] },
    'Owners.predecessor': { cid, after: 1 },
    'Owners.pin': { ...ofOwner, cid },
    'Owners.pins': { ...ofOwner, last: '', consistency: 'local' },
    'Owners.claim': { ...ofOwner, requests: [{ cid, options: defaultPinOptions, bytes: 1, replaces: cid }], stamp },
    'Owners.release': { ...ofOwner, cid, by: 'a', stamp },
    'Owners.trashed': { ...ofOwner, selection: { cids: [cid] }, last: '' },
    'Owners.restore': { ...ofOwner, selection: { cids: [cid], sinceMs: 1, by: 'a' } },
    'Owners.purge': { ...ofOwner, selection: { cids: [cid] } },
    'Owners.changes': ofOwner,
    'Ipfs.checkContent': { roots: [{ cid, mode: 'recursive' }] },
    'Ipfs.discard': { roots: [{ cid, mode: 'recursive' }], blocks: [Uint8Array.of(18, 1, 0)], spared: [], listedAt: 1 },
    'Tracker.removals': null,
    'Tracker.unexplained': null,
    'Tracker.release': { cids: [cid] },
    'Tracker.statuses': { cids: [cid] },
    'Tracker.statusPages': { filter: ['pinned'] },
    'Tracker.check': { cid, mode: 'recursive', reason: 'move', withinMs: 1 },
    'Tracker.recover': { cid },
    'Tracker.recoverAll': null,
    'Monitor.push': {
      metrics: [{ name: 'ping', value: '{}', weight: 0, partitionable: false, valid: true, ttlMs: 1_000 }]
    },
    'Health.links': null,
    'Health.activity': null,
    'Health.check': { peers: [id], withDatacenters: true },
    'Health.report': { metric: 'ping' },
    'Ipfs.repoGc': null,
    'Ipfs.freeSpace': null,
    'Ipfs.repoStat': null,
    'Migration.exchange': { peers: [], hasJoined: false },
    'Migration.unite': { pins: [] },
    'Backup.pinset': null,
    'Backup.pins': { cids: [cid] },
    'Backup.restorePins': { pins: [record] },
    'Backup.preparePrivacy': null,
    'Backup.publish': { stamps: [{ cid, owner: 'blog', timestampMs: 1 }] },
    'Backup.claimed': { asked: [{ owner: 'blog', cid }] },
    'Backup.restoreClaims': { claims: [{ owner: 'blog', pin: record, bytes: 1 }] },
    'Backup.owners': null,
    'Backup.restoreOwners': { json: '[{"version":1,"owner":"blog"}]' },
    'Backup.tokens': null,
    'Backup.restoreToken': { record: token },
    'Backup.series': null,
    'Backup.restoreSeries': { json: '{"version":1,"series":{},"pinned":[]}', isPartial: false },
    'Backup.services': null,
    'Backup.restoreServices': { services: [{ name: 'web', port: 1 }], checks: [] },
    'Ipfs.blocks': { cids: [cidToBytes(cid)] },
    'Ipfs.visibility': { cids: [cid] },
    'Ipfs.pinned': { cids: [cid], retry: true },
    'Ipfs.sizes': { pins: [{ cid, mode: 'recursive' }] },
    'Ipfs.largest': { limit: 10, after: { cid, mode: 'recursive', bytes: 1 } },
    'Ipfs.pinSizes': { cids: [cid] }
  }
}

/** Below the number of streams of one protocol that a daemon accepts from one connection. */
const PARALLEL = 6

async function inParallel(times: number, action: () => Promise<void>): Promise<void> {
  let left = times
  const runOn = async (): Promise<void> => {
    while (left-- > 0) await action()
  }
  await Promise.all(Array.from({ length: PARALLEL }, runOn))
}

describe('a daemon that gets generated frames', () => {
  let daemon: Daemon
  let attacker: Attacker
  before(async () => {
    daemon = await Daemon.init({ name: 'attacked', env: { CLUSTER_SECRET: clusterSecret } })
    await daemon.start().ready()
    attacker = await Attacker.open({ secret: clusterSecret })
  })
  after(async () => {
    await attacker[Symbol.asyncDispose]()
    await cleanUp([daemon])
  })

  /** Sends batches of frames, each with its own seed. After each batch, checks that the daemon answers in time. */
  async function sendAll(name: string, sendBatch: (random: Random, frames: number) => Promise<void>): Promise<void> {
    for (let sent = 0; sent < FRAMES; sent += FRAMES_IN_BATCH) {
      // A busy machine is sometimes slow. A frame that costs too much is slow every time.
      const answerMs: number[] = []
      do {
        await sendBatch(new Random(SEED * 1_000_003 + sent), FRAMES_IN_BATCH)
        const startMs = performance.now()
        await daemon.client.version()
        answerMs.push(performance.now() - startMs)
      } while (answerMs.at(-1)! > MAX_ANSWER_MS && answerMs.length < 4)
      assert.ok(
        answerMs.at(-1)! <= MAX_ANSWER_MS,
        `after frame ${sent} of ${name}, the daemon took ${answerMs.map(Math.round).join(', ')} ms to answer`
      )
    }
    await daemon.client.pin(absentCid())
  }

  async function sendCalls(random: Random, frames: number): Promise<void> {
    const requests = Object.entries(requestsOf(attacker.id))
    let stream = await attacker.openStream(daemon, RPC_PROTOCOL)
    for (let i = 0; i < frames; i++) {
      if (stream.closed) stream = await attacker.openStream(daemon, RPC_PROTOCOL)
      const id = random.below(1_000)
      const [method, valid] = random.pick(requests)
      const request = random.below(4) === 0 ? valid : withOddValue(random, valid)
      const payload = random.below(4) === 0 ? withFault(random, writePayload(request)) : writePayload(request)
      const frame = Buffer.concat([requestHead(id, random.pick([0, 1, 65_536, 2 ** 32 - 1]), method), payload])
      const kind = random.below(20)
      if (kind === 0) await stream.send(noise(random))
      else if (kind === 1) await stream.send(withFault(random, frame))
      else if (kind === 2) await stream.send(creditFrame(id, random.pick([0, 1, 2 ** 32 - 1])))
      else if (kind === 3) await stream.send(frameHead(random.below(9), id))
      else if (kind === 4) await stream.sendBytes(noise(random, 64))
      else await stream.send(frame)
    }
    stream.abort()
  }

  it('goes on after calls of a stranger', () => sendAll(RPC_PROTOCOL, sendCalls))

  it('goes on after calls of a member', async () => {
    await attacker.callRpc(daemon, rpcMethods.cluster.join, requestsOf(attacker.id)['Cluster.join'])
    await sendAll(RPC_PROTOCOL, sendCalls)
  })

  it('goes on after streams that ask for its session', () =>
    sendAll(SESSION_PROTOCOL, async (random, frames) => {
      await inParallel(frames, async () => {
        const bytes = noise(random)
        const stream = await attacker.openStream(daemon, SESSION_PROTOCOL)
        await stream.sendBytes(bytes)
        stream.abort()
      })
    }))

  it('goes on after hellos', async () => {
    const { clusterId } = await attacker.callRpc(daemon, rpcMethods.cluster.membership, null)
    await sendAll(`the hello of ${RAFT_PROTOCOL}`, async (random, frames) => {
      await inParallel(frames, async () => {
        const nodeStart = {
          boot: random.below(3),
          bootId: '4'.repeat(16),
          term: random.below(9),
          lastIndex: random.below(9)
        }
        const hello = encodeHello({
          clusterId,
          memberId: random.pick([attacker.id, daemon.id, `${attacker.id}#1`, '']),
          incarnation: random.pick(['', '5'.repeat(32)]),
          featureLevel: random.below(256),
          nodeStart: random.pick([nodeStart, undefined])
        })
        const frame = Buffer.concat([Uint8Array.of(random.below(3)), hello])
        const sent = random.below(2) === 0 ? withFault(random, frame) : frame
        const stream = await attacker.openStream(daemon, RAFT_PROTOCOL)
        await stream.send(sent)
        stream.abort()
      })
    })
  })

  it('goes on after greetings', () =>
    sendAll('the greeting of the private network', async (random, frames) => {
      await inParallel(frames, async () => {
        const socket = connect(daemon.swarmPort, daemon.host)
        // A daemon resets the connection when it has read enough.
        socket.on('error', () => undefined)
        const [greeting] = (await once(socket, 'data')) as [Buffer]
        socket.end(random.below(4) === 0 ? noise(random) : withFault(random, greeting))
      })
    }))
})
