/** `quorate-service migrate` on a recorded cluster of IPFS Cluster in crdt mode, whose peers disagree (`../support/recorded-ipfs-cluster.ts`). */

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { readdir, readFile, writeFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { describe, it, type TestContext } from 'node:test'
import { createClient } from '@quorate/client'
import { encodeLine, type Pin, pinCodec } from '@quorate/client/api'
import { loadConfig } from '../../../packages/config/src/load.ts'
import { main } from '../../../packages/service/src/cli/main.ts'
import { collect } from '../../../packages/service/test/state/fixtures.ts'
import { until } from '../support/daemon.ts'
import { Kubo, withoutKubo } from '../support/kubo.ts'
import { callKubo, RecordedPeer } from '../support/recorded-ipfs-cluster.ts'

const OLD_FILES = ['identity.json', 'peerstore', 'service.json']

async function oldCluster(t: TestContext): ReturnType<typeof RecordedPeer.start> {
  const peers = await RecordedPeer.start()
  t.after(() => Promise.all(Object.values(peers).map((peer) => peer.remove())))
  return peers
}

/** Runs the command in this process, with the variables of the old peer. */
async function migrate(
  { env }: Pick<RecordedPeer, 'env'>,
  ...words: string[]
): Promise<{ code: number; text: string }> {
  let text = ''
  const write = (more: string): void => {
    text += more
  }
  const io = { env, stdin: Readable.from([]), out: write, err: write }
  const code = await main(['migrate', ...words], io, () => assert.fail('no daemon is started'))
  return { code, text }
}

async function succeeds(peer: Pick<RecordedPeer, 'env'>, ...words: string[]): Promise<string> {
  const { code, text } = await migrate(peer, ...words)
  assert.equal(code, 0, text)
  return text
}

const clientOf = ({ daemon }: RecordedPeer) => createClient({ baseUrl: daemon.api, basicAuth: 'admin:password' })
const byCid = (pins: readonly Pin[]): Pin[] => pins.toSorted((a, b) => (a.cid < b.cid ? -1 : 1))
const named = (peer: RecordedPeer, name: string): Pin => peer.pins.find((pin) => pin.name === name)!
const hasJoined = async (at: RecordedPeer, peer: RecordedPeer): Promise<boolean> =>
  new RegExp(`^joined .*${peer.id}`, 'm').test(await succeeds(at, 'status'))
const stateOf = async (peer: RecordedPeer, worker: string): Promise<string | undefined> =>
  (await collect(clientOf(peer).workers())).find(({ name }) => name === worker)?.state

describe('migrate from IPFS Cluster', () => {
  it('shows the roles and the differences, and writes nothing without consent', async (t) => {
    const { one, three, follower } = await oldCluster(t)
    const plan = await succeeds(one, '--dry-run')
    assert.equal(plan.match(/^ {2}server /gm)?.length, 3)
    assert.match(plan, new RegExp(`^ {2}follower +follower \\(${follower.id}\\), allocated`, 'm'))
    assert.match(plan, /^ {2}two .*: the same CIDs$/m)
    const [missed, extra] = [named(one, 'missed-by-three').cid, named(three, 'only-three').cid]
    assert.ok(plan.includes(`(${three.id}): lacks 1 (${missed}); also has 1 (${extra}), which are kept`), plan)
    assert.match(plan, /^ {2}follower .*: also has 1 .* not taken from a follower$/m)
    assert.equal((await migrate(one)).code, 1)
    assert.match((await migrate(one, '--yes', '--servers', 'x')).text, /cannot use --servers: .*x/)
    assert.deepEqual((await readdir(one.folder)).sort(), OLD_FILES)
  })

  it('writes a separate folder for a raft peer, and for a follower whose configuration has a source', async (t) => {
    const { one, two, follower } = await oldCluster(t)
    const fileOf = ({ folder }: RecordedPeer): string => join(folder, 'service.json')
    const newConfig = async (peer: RecordedPeer, ...words: string[]) => {
      const folder = join(peer.folder, 'new')
      await succeeds(peer, '--yes', '--config', folder, ...words)
      return await loadConfig(folder, {})
    }
    const raft = { raft: { data_folder: join(one.folder, 'raft') } }
    await writeFile(
      fileOf(one),
      JSON.stringify({ ...JSON.parse(await readFile(fileOf(one), 'utf8')), consensus: raft })
    )
    const { consensus, api, folder } = await newConfig(one, '--servers', `${one.id},${two.id}`)
    assert.equal(consensus.raft.dataFolder, join(folder, 'raft'))
    assert.deepEqual(consensus.raft.initPeerset, [one.id, two.id].sort())
    assert.deepEqual({ ...api.restapi?.basicAuthCredentials }, { admin: 'password' })
    assert.match((await migrate(two, '--yes', '--from', two.folder, '--config', one.folder)).text, /exists already/)

    const published = await readFile(fileOf(follower))
    const source = createServer((_, response) => response.end(published)).listen(0, '127.0.0.1')
    t.after(() => source.close())
    await once(source, 'listening')
    await writeFile(
      fileOf(follower),
      JSON.stringify({ source: `http://127.0.0.1:${(source.address() as AddressInfo).port}/` })
    )
    follower.env.CLUSTER_CRDT_TRUSTEDPEERS = two.id
    const config = await newConfig(follower, '--follower')
    assert.deepEqual([config.cluster.role, config.cluster.trustedPeers], ['storing', [two.id]])
    assert.deepEqual([config.source, config.api.restapi, config.api.ipfsproxy], [undefined, undefined, undefined])
  })

  it('takes no incomplete list for the pinset', async (t) => {
    const { one } = await oldCluster(t)
    const faults: [RecordedPeer['onPins'], RegExp][] = [
      [
        (response, lines) => {
          response.writeHead(200, { Trailer: 'X-Stream-Error' }).write(lines[0])
          response.addTrailers({ 'X-Stream-Error': 'full pinset listing aborted' })
          response.end()
        },
        /incomplete after 1 pins.*listing aborted/
      ],
      [(response, lines) => response.write(lines[0], () => response.destroy()), /list of pins is incomplete/],
      [(response) => response.writeHead(204).end(), /lists no pins/]
    ]
    for (const [onPins, message] of faults) {
      one.onPins = onPins
      const { code, text } = await migrate(one, '--yes')
      assert.equal(code, 1)
      assert.match(text, message)
    }
    const { CLUSTER_RESTAPI_BASICAUTHCREDENTIALS: _, ...env } = one.env
    assert.match((await migrate({ env }, '--yes')).text, /unauthorized.*\n.*the same CLUSTER_\* variables/)
    assert.deepEqual((await readdir(one.folder)).sort(), OLD_FILES)
  })

  it('is repeated after kill -9 with an export of the stopped peer, and goes on without peers that never come', async (t) => {
    const { one } = await oldCluster(t)
    let reads = 0
    // The second read is the one that is saved.
    one.onPins = (response, lines) => void (++reads === 1 ? response.end(lines.join('')) : response.write(lines[0]))
    one.daemon.start(['--yes'], one.env, 'migrate')
    await until('the pins are being saved', () => reads === 2)
    await one.daemon.stop('SIGKILL')
    await one.stop()
    assert.equal(await one.daemon.start([], one.env).exited(), 1)
    assert.match(one.daemon.log, /run `quorate-service migrate`/)

    const file = join(one.folder, 'export.json')
    await writeFile(file, one.pins.map((pin) => encodeLine(pinCodec, pin)).join(''))
    assert.match((await migrate(one, '--yes', '--pins', file)).text, /name them with --servers/)
    await succeeds(one, '--yes', '--pins', file, '--servers', one.id)
    await one.daemon.start([], one.env).ready()
    await until('its pins are in the pinset', () => hasJoined(one, one))
    assert.deepEqual(byCid(await collect(clientOf(one).allocations())), byCid(one.pins))
    assert.match(await succeeds(one, '--yes'), /nothing is changed/)
    assert.equal(await stateOf(one, 'repair'), 'off')
    await succeeds(one, 'finish', '--yes')
    await until('repair runs', async () => (await stateOf(one, 'repair')) !== 'off')
    assert.match(await succeeds(one, 'status'), /awaited.*\nThe migration is finished/)
  })

  it('unites the trusted pinsets, moves no content, and leaves the old files alone', {
    skip: withoutKubo
  }, async (t) => {
    const cluster = await oldCluster(t)
    const { one, two, three, follower } = cluster
    const peers = Object.values(cluster)
    const kubos = await Promise.all(
      peers.map(async (peer) => {
        const kubo = await Kubo.init()
        t.after(() => kubo.remove())
        await peer.fill(await kubo.start())
        return kubo
      })
    )
    const blocks = (): Promise<unknown> => Promise.all(kubos.map((kubo) => callKubo(kubo, 'refs/local')))
    const copies = (): Promise<unknown> => Promise.all(kubos.map((kubo) => callKubo(kubo, 'pin/ls?stream=true')))
    const files = (): Promise<unknown> =>
      Promise.all(peers.flatMap(({ folder }) => OLD_FILES.map((file) => readFile(join(folder, file), 'utf8'))))
    const before = { blocks: await blocks(), copies: await copies(), files: await files() }

    for (const peer of [one, two, three]) await succeeds(peer, '--yes', '--servers', `${one.id},${two.id}`)
    await succeeds(follower, '--yes', '--follower')
    await Promise.all(peers.map((peer) => peer.stop()))
    await Promise.all([one, two].map(({ daemon, env }) => daemon.start([], env).ready()))
    await until('the servers have joined', async () => (await hasJoined(one, one)) && (await hasJoined(one, two)))
    await assert.rejects(collect(clientOf(two).peersRebalance()), /cannot rebalance: the migration .* waits for/)
    // The late peer still has this pin, and must not bring it back.
    const removed = named(one, 'pin-0-0')
    await clientOf(one).unpin(removed.cid)

    await three.daemon.start([], three.env).ready()
    await until('the client has joined', () => hasJoined(one, three))
    assert.deepEqual(await copies(), before.copies)
    await follower.daemon.start([], follower.env).ready()
    await until('the client knows the end', async () => /all peers have joined/.test(await succeeds(three, 'status')))

    const renamed = named(three, 'renamed-at-three')
    const kept = one.pins.filter(({ cid }) => cid !== removed.cid && cid !== renamed.cid)
    const united = byCid([...kept, renamed, named(three, 'only-three')])
    assert.equal(new Set(united.map(({ type }) => type)).size, 4)
    for (const peer of [one, two, three])
      assert.deepEqual(byCid(await collect(clientOf(peer).allocations({ consistency: 'linearizable' }))), united)
    await assert.rejects(clientOf(follower).unpin(renamed.cid))
    await until('every copy is pinned', async () => {
      const statuses = (await collect(clientOf(one).statusAll())).filter(({ cid }) => cid !== removed.cid)
      const held = statuses.flatMap(({ peerMap }) => Object.values(peerMap))
      return statuses.length === united.length && held.every(({ status }) => /^(pinned|remote|sharded)$/.test(status))
    })
    assert.deepEqual(await blocks(), before.blocks)
    assert.deepEqual(await files(), before.files)
  })
})
