/** The routes of backups with real peers: two servers and a client are read, and restored into one peer and into themselves. */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { readFile, writeFile } from 'node:fs/promises'
import { request } from 'node:http'
import { join } from 'node:path'
import { after, before, describe, it } from 'node:test'
import {
  blockFramesType,
  createClient,
  defaultPinOptions,
  encodeFrames,
  encodeLine,
  type Pin,
  pinCodec,
  textFrame
} from '@quorate/client'
import { clusterDestination } from '../../../packages/backup/src/cluster/destination.ts'
import { clusterSource } from '../../../packages/backup/src/cluster/source.ts'
import type { Block } from '../../../packages/backup/src/ports.ts'
import type { IpfsBlock } from '../../../packages/ipfs/src/connector.ts'
import { linksOf, parseCid } from '../../../packages/ipfs/src/dag/index.ts'
import { node, randomBlock, streamOf } from '../../../packages/ipfs/test/blocks.ts'
import { absentCid, localStatus, readContent, untilStatus, whileFrozen } from '../support/content.ts'
import { cleanUp, type Daemon, freePort, initPeers, until } from '../support/daemon.ts'
import { Kubo, withoutKubo } from '../support/kubo.ts'

const { signal } = new AbortController()
const [oldConsul, newConsul] = [await freePort(), await freePort()]
const consulAt = (port: number) => ({ CLUSTER_CONSUL_HTTPLISTENMULTIADDRESS: `/ip4/127.0.0.1/tcp/${port}` })
const daemons: Daemon[] = []
let [a, b, client, fresh] = daemons as [Daemon, Daemon, Daemon, Daemon]

before(async () => {
  daemons.push(...(await initPeers(3)), ...(await initPeers(1)))
  ;[a, b, client, fresh] = daemons as [Daemon, Daemon, Daemon, Daemon]
  await Promise.all([a.start([], consulAt(oldConsul)).ready(), fresh.start([], consulAt(newConsul)).ready()])
  await b.start(['--bootstrap', a.address]).ready()
  await client.start(['--client', '--bootstrap', a.address], { CLUSTER_PINCONTENT: 'false' }).ready()
  await canAllocate([a, b])
  await canAllocate([fresh])
})
after(() => cleanUp(daemons))

async function canAllocate(servers: readonly Daemon[]): Promise<void> {
  for (const server of servers)
    await until('all servers can get pins', async () => {
      const peers = (await server.client.metrics('freespace')).map(({ peer }) => peer)
      return servers.every(({ id }) => peers.includes(id))
    })
}

const asBlocks = (blocks: readonly IpfsBlock[]) =>
  streamOf(blocks.map(({ cid, bytes }) => ({ cid: parseCid(cid), bytes })))

function lineOf(cid: string, more: Partial<Pin> = {}): string {
  const factors = { replicationFactorMin: 1, replicationFactorMax: 1 }
  const rest = { type: 'pin', allocations: [], maxDepth: -1, reference: undefined, timestampMs: 1e12 } as const
  return encodeLine(pinCodec, { ...defaultPinOptions, ...factors, ...rest, cid, ...more }).trim()
}

async function pinsetOf(daemon: Daemon) {
  await using pinset = await clusterSource(daemon.client).pinset(signal)
  return { version: pinset.version, lines: (await Array.fromAsync(pinset.lines())).flat() }
}

/** All blocks below the roots. */
async function blocksOf(daemon: Daemon, roots: readonly string[]): Promise<Block[]> {
  const blocks: Block[] = []
  for (let level = roots.map(parseCid); level.length > 0; ) {
    const answers = await Array.fromAsync(clusterSource(daemon.client).blocks(level, signal))
    for (const { cid, bytes } of answers) blocks.push({ cid, bytes: bytes ?? assert.fail(`${cid} is missing`) })
    level = answers.flatMap(({ cid, bytes }) => linksOf(cid, bytes!))
  }
  return blocks
}

const withoutHolders = (line: string): unknown => ({ ...JSON.parse(line), allocations: [] })

describe('the routes of backups', () => {
  it('carry every pin, option and byte from a client to a smaller cluster', async () => {
    const add = async (content: Buffer, options: object) =>
      (await Array.fromAsync(a.client.add([{ path: 'file', content }], options))).at(-1)!.cid!
    const [plain, large] = [randomBytes(700_000), randomBytes(2_500_000)]
    const one = { replicationFactorMin: 1, replicationFactorMax: 1 }
    const options = { replicationFactorMin: 2, replicationFactorMax: 2, protected: true, metadata: { k: 'v' } }
    const cids = [await add(plain, options), await add(large, { ...one, shard: true, shardSizeBytes: 1 << 20 })]

    const { version, lines } = await pinsetOf(client)
    assert.deepEqual(await pinsetOf(b), { version, lines })
    assert.notEqual((await pinsetOf(fresh)).version, version)
    const roots = lines.map((line) => JSON.parse(line)).filter(({ type }) => type !== 'meta-pin')
    assert.equal(roots.length, 4)
    const blocks = await blocksOf(
      client,
      roots.map(({ cid }) => cid)
    )
    assert.deepEqual((await client.client.repoGc({ local: true })).peerMap[client.id]?.keys ?? [], [])

    const destination = clusterDestination(fresh.client)
    const notes: string[] = []
    assert.deepEqual(
      await destination.has(lines, signal),
      lines.map(() => false)
    )
    const outcomes = await destination.restore(lines, streamOf(blocks), signal, { onNote: (note) => notes.push(note) })
    assert.deepEqual(
      outcomes,
      lines.map(() => 'restored')
    )
    assert.deepEqual(notes, ['pinned with 1 of the 2 copies that it asks for, because no more peers can hold it'])
    assert.deepEqual(
      await destination.has(lines, signal),
      lines.map(() => true)
    )
    assert.deepEqual((await pinsetOf(fresh)).lines.map(withoutHolders), lines.map(withoutHolders))
    await fresh.client.repoGc()
    assert.ok((await readContent(fresh, cids[0]!)).equals(plain))
    assert.ok((await readContent(fresh, cids[1]!)).equals(large))
  })

  it('report thousands of missing blocks, and wait for a holder that restarts', async () => {
    const absent = Array.from({ length: 5000 }, () => parseCid(absentCid()))
    const answers = await Array.fromAsync(clusterSource(client.client).blocks(absent, signal))
    assert.deepEqual([answers.length, answers.some(({ bytes }) => bytes)], [5000, false])

    const block = randomBlock()
    await clusterDestination(a.client).restore([lineOf(block.cid, { allocations: [a.id] })], asBlocks([block]), signal)
    await a.stop('SIGKILL')
    const [[read]] = await Promise.all([blocksOf(b, [block.cid]), a.start([], consulAt(oldConsul)).ready()])
    assert.ok(Buffer.from(read!.bytes).equals(block.bytes))
    await canAllocate([a, b])
    await until('the client writes again', () => client.client.pin(block.cid))
  })

  it('restore through a client, refuse single pins, and complete a pin that exists', async () => {
    const [leaf, lost, waiting, expired] = [randomBlock(), randomBlock(), randomBlock(), randomBlock()]
    const [whole, broken] = [node([leaf]), node([lost])]
    await a.client.pin(waiting.cid, { name: 'kept' })
    const lines = [
      lineOf(whole.cid, { allocations: [fresh.id, b.id] }),
      lineOf(broken.cid),
      lineOf(waiting.cid, { name: 'old' }),
      lineOf(expired.cid, { expireAtMs: 1e12 }),
      '{"cid":'
    ]
    const destination = clusterDestination(client.client)
    assert.deepEqual(await destination.has(lines, signal), [false, false, false, false, false])
    const outcomes = await destination.restore(lines, asBlocks([leaf, whole, broken, waiting, expired]), signal)
    const texts = outcomes.map((outcome) => (typeof outcome === 'string' ? outcome : outcome.refused))
    assert.deepEqual(texts.slice(0, 4), [
      'restored',
      `its content is not complete: block ${lost.cid} is missing`,
      'present',
      'it has expired at 2001-09-09T01:46:40.000Z'
    ])
    assert.match(texts[4]!, /JSON/)
    assert.deepEqual(await destination.has(lines, signal), [true, false, true, false, false])
    assert.equal((await a.client.allocation(waiting.cid)).pin.name, 'kept')
    await untilStatus([a, b], waiting.cid, 'pinned')
    const again = await destination.restore([lines[1]!], asBlocks([broken]), signal, { allowIncomplete: true })
    assert.deepEqual(again, ['restored'])
  })

  it('restore what is below a direct pin, at every holder, and keep it', async () => {
    const leaves = [randomBlock(), randomBlock()]
    const root = node(leaves)
    const two = { replicationFactorMin: 2, replicationFactorMax: 2 }
    const destination = clusterDestination(client.client)
    await destination.restore([lineOf(root.cid, { ...two, mode: 'direct', maxDepth: 0 })], asBlocks([root]), signal)
    const lines = [lineOf(root.cid)]
    assert.deepEqual(await destination.has(lines, signal), [false])
    assert.deepEqual(await destination.restore(lines, asBlocks([root, ...leaves]), signal), ['restored'])
    await a.client.repoGc()
    await whileFrozen([a], async () => assert.equal((await blocksOf(b, [root.cid])).length, 3))
    await whileFrozen([b], async () => assert.equal((await blocksOf(a, [root.cid])).length, 3))
    await until('the client reads the pins again', async () => (await destination.has(lines, signal))[0])
  })

  it('carry the versions of a name through a client', async () => {
    const blocks = [randomBlock(), randomBlock()]
    const cids = blocks.map(({ cid }) => cid)
    const [source, destination] = [clusterSource(client.client), clusterDestination(client.client)]
    await destination.restore(
      cids.map((cid) => lineOf(cid)),
      asBlocks(blocks),
      signal
    )
    await a.client.names.create('www')
    for (const cid of cids) await a.client.versions.publish('www', cid)
    const [before, series] = [await a.client.versions.list('www'), await source.series!(signal)]
    await a.client.unpin(cids[0]!)
    await destination.restore([lineOf(cids[0]!)], asBlocks(blocks), signal)
    const notes = await destination.restoreSeries!([{ version: 2 }, ...series!], false, signal)
    assert.match(notes.join('\n'), /^versions or follows stay ordinary pins: .*format 2.*$/)
    assert.deepEqual(await client.client.versions.list('www'), before)
  })

  it('carry services and tokens, and revive no revoked token', async () => {
    const body = JSON.stringify({ name: 'web', port: 80 })
    assert.ok((await fetch(`http://127.0.0.1:${oldConsul}/v1/agent/service/register`, { method: 'PUT', body })).ok)
    const [kept, revoked] = [await a.client.tokenCreate({ role: 'read' }), await a.client.tokenCreate({ role: 'pin' })]
    const counter = clusterSource(createClient({ baseUrl: a.api, token: kept.token }))
    assert.equal(await counter.serviceCount!(signal), 1)
    const source = clusterSource(client.client)
    const tokens = await source.extra('tokens', signal)
    assert.ok(!JSON.stringify(tokens).includes(kept.token.slice(-43)))
    await a.client.tokenRevoke(revoked.id)
    const left = [`token ${revoked.id} "" is left out, because it was revoked`]
    assert.deepEqual(await clusterDestination(client.client).restoreExtra('tokens', tokens, signal), left)

    const destination = clusterDestination(fresh.client)
    const notes = await destination.restoreExtra('tokens', tokens, signal)
    assert.match(notes.join(), /valid again/)
    const reader = createClient({ baseUrl: fresh.api, token: kept.token })
    assert.equal((await reader.id()).id, fresh.id)
    await assert.rejects(reader.backup.extra('tokens'), { code: 'role-missing' })
    await fresh.client.tokenRevoke(revoked.id)
    assert.deepEqual(await destination.restoreExtra('tokens', tokens, signal), left)

    assert.deepEqual(await destination.restoreExtra('services', await source.extra('services', signal), signal), [])
    const web = await fetch(`http://127.0.0.1:${newConsul}/v1/agent/service/web`)
    assert.equal(((await web.json()) as { Port: number }).Port, 80)
  })

  it('refuse bad, huge and cut requests, and pin nothing of them', async () => {
    const block = randomBlock()
    const cid = parseCid(block.cid).bytes
    const line = textFrame(lineOf(block.cid))
    const encode = async (frames: Parameters<typeof encodeFrames>[0]) =>
      Buffer.concat(await Array.fromAsync(encodeFrames(frames)))
    const good = await encode([line, { cid, bytes: block.bytes }])
    const cases: [string, Buffer, number, RegExp][] = [
      ['pins', await encode([line, { cid, bytes: randomBytes(9) }]), 400, /do not hash/],
      ['pins', good.subarray(0, -1), 400, /ends in the middle/],
      ['pins', Buffer.concat([good, await encode([line])]), 400, /must have a CID/],
      ['pins', Buffer.concat([good, Buffer.from('0024ffffffff', 'hex')]), 400, /at most 2097152/],
      ['pins', await encode(Array(10_001).fill(textFrame(''))), 413, /10000 pins/],
      ['blocks', await encode(Array(4097).fill({ cid, bytes: undefined })), 413, /4096 CIDs/],
      ['blocks', await encode([{ cid: Buffer.from('no'), bytes: undefined }]), 400, /not a CID/],
      ['stored', good, 400, /only CIDs/],
      ['extras/tokens', Buffer.from('{"version":3}'), 400, /cannot read the tokens.*version/],
      ['extras/secrets', Buffer.from('{}'), 400, /neither/]
    ]
    for (const [path, body, status, message] of cases) {
      const headers = { 'Content-Type': path.startsWith('extras') ? 'application/json' : blockFramesType }
      const response = await fetch(`${fresh.api}/backup/${path}`, { method: 'POST', headers, body })
      assert.match(await response.text(), message)
      assert.equal(response.status, status, String(message))
    }
    // More than the peer runs at a time, so that a slot that is not freed shows.
    for (let count = 0; count < 10; count++) {
      const cut = request(`${fresh.api}/backup/pins`, { method: 'POST', headers: { 'Content-Type': blockFramesType } })
      cut.on('error', () => undefined)
      await new Promise((resolve) => cut.write(good, resolve))
      await fresh.client.id()
      cut.destroy()
    }
    const destination = clusterDestination(fresh.client)
    async function* failing(): AsyncGenerator<Block> {
      yield* asBlocks([block])
      throw new Error('the target is gone')
    }
    await assert.rejects(destination.restore([lineOf(block.cid)], failing(), signal), /the target is gone/)
    const restore = () => destination.restore([lineOf(block.cid)], asBlocks([block]), signal)
    assert.deepEqual(await until('a restore is accepted', restore), ['restored'])
  })

  it('work with Kubo', { skip: withoutKubo }, async (test) => {
    const kubo = await Kubo.init()
    test.after(() => kubo.remove())
    const daemon = (await initPeers(1))[0]!
    test.after(() => daemon.remove())
    const file = join(daemon.folder, 'service.json')
    const ipfshttp = { node_multiaddress: (await kubo.start()).api }
    await writeFile(file, JSON.stringify({ ...JSON.parse(await readFile(file, 'utf8')), ipfs_connector: { ipfshttp } }))
    await daemon.start().ready()
    const leaves = [randomBlock(), randomBlock(300_000)]
    const root = node(leaves)
    const line = lineOf(root.cid, { replicationFactorMin: -1, replicationFactorMax: -1 })
    assert.deepEqual(await clusterDestination(daemon.client).restore([line], asBlocks([...leaves, root]), signal), [
      'restored'
    ])
    await until('the tracker knows the copy', async () => (await localStatus(daemon, root.cid)).status === 'pinned')
    assert.equal((await blocksOf(daemon, [root.cid])).length, 3)
    const cid = parseCid(absentCid())
    assert.deepEqual(await Array.fromAsync(clusterSource(daemon.client).blocks([cid], signal)), [
      { cid, bytes: undefined }
    ])
  })
})
