/** What a WebDAV client gets, and what its tree keeps, when something fails. The tests share a simulated cluster. */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { type IncomingMessage, request } from 'node:http'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { createClient } from '@quorate/client'
import { machineOf } from '../../platform/simulate.ts'
import { after, before, describe, it } from '../../platform/suite.ts'
import { folderBytes } from '../support/content.ts'
import { bootstrapCluster, cleanUp, Daemon, secret, until } from '../support/daemon.ts'
import { leaderOf } from '../support/leader.ts'
import { basic, createOwner, send } from './owner.ts'

const QUOTA = 20e6
const LOCK = '<lockinfo xmlns="DAV:"><lockscope><exclusive/></lockscope><locktype><write/></locktype></lockinfo>'

const randomText = (length: number): string => randomBytes(length / 2).toString('hex')

describe('WebDAV under faults', () => {
  let servers: readonly Daemon[] = []
  let client: Daemon
  let token: string
  /** The content of each file whose PUT was acknowledged. */
  const acknowledged = new Map<string, string>()

  before(async () => {
    const env = { CLUSTER_SECRET: secret() }
    servers = await bootstrapCluster(3, { env })
    client = await Daemon.init({ name: 'client', env: { ...env, CLUSTER_ROLE: 'client' } })
    await client.start(['--bootstrap', servers[0]!.address]).ready()
    token = await createOwner([...servers, client], QUOTA)
    assert.equal(await put(servers[0]!, '/file', 'first version'), 201)
  })
  after(() => cleanUp([...servers, client]))

  async function put(at: Daemon, path: string, body: string, headers = {}): Promise<number> {
    const { status } = await send(at, token, 'PUT', path, { body, headers })
    if (status < 300) acknowledged.set(path, body)
    return status
  }

  /** Sends most of a PUT, and waits until the peer has stored some of it. `finish` sends the rest. */
  async function beginPut(at: Daemon, path: string, hasLength: boolean) {
    const body = randomText(3e6)
    const stored = () => folderBytes(join(at.folder, 'ipfs/packs'))
    const storedBefore = await stored()
    const headers = { Authorization: basic(token), ...(hasLength && { 'Content-Length': body.length }) }
    const sending = request(`${at.api}/dav${path}`, { method: 'PUT', headers, agent: false })
    const outcome = once(sending, 'response').then(
      async ([response]: IncomingMessage[]) => {
        await text(response!)
        if (response!.statusCode! < 300) acknowledged.set(path, body)
        return response!.statusCode
      },
      () => 'disconnected'
    )
    sending.on('error', () => undefined).write(body.slice(0, -1000))
    await until(`${at.name} stores a part`, async () => (await stored()) > storedBefore + 5e5)
    const finish = () => {
      sending.end(body.slice(-1000))
      return outcome
    }
    return { sending, outcome, finish }
  }

  async function lock(at: Daemon, path: string): Promise<{ If: string }> {
    const { status, headers, text } = await send(at, token, 'LOCK', path, { body: LOCK })
    assert.equal(status, 200, text)
    return { If: `(${headers.get('lock-token')})` }
  }

  async function unlock(at: Daemon, path: string, held: { If: string }): Promise<void> {
    const headers = { 'Lock-Token': held.If.slice(1, -1) }
    assert.equal((await send(at, token, 'UNLOCK', path, { headers })).status, 204)
  }

  async function assertOnlyAcknowledged(daemons = servers): Promise<void> {
    for (const daemon of daemons) {
      const { entries } = await createClient({ baseUrl: daemon.api, token }).files.list('/')
      assert.deepEqual(entries.map(({ name }) => `/${name}`).sort(), [...acknowledged.keys()].sort())
      for (const [path, content] of acknowledged)
        assert.ok((await send(daemon, token, 'GET', path)).text === content, `${daemon.name} reads ${path}`)
    }
  }

  it('writes and locks through a peer with the client role', async () => {
    assert.equal(await put(client, '/relayed', 'first'), 201)
    const held = await lock(client, '/relayed')
    for (const at of [client, ...servers]) assert.equal(await put(at, '/relayed', 'without the token'), 423)
    assert.equal(await put(client, '/relayed', 'second', held), 204)
    await unlock(client, '/relayed', held)
    assert.equal(await put(servers[1]!, '/relayed', 'third'), 204)
    await assertOnlyAcknowledged([client, ...servers])
  })

  it('keeps a lock through a transfer of leadership and a restart of all peers, against every API', async () => {
    const held = await lock(servers[1]!, '/file')
    async function assertLocked(text: string): Promise<void> {
      for (const at of [client, ...servers]) {
        const { files } = createClient({ baseUrl: at.api, token })
        await assert.rejects(files.rm('/file'), { code: 'file-locked', status: 423 })
        assert.equal(await put(at, '/file', 'without the token'), 423)
        assert.equal(await put(at, '/file', `${text} at ${at.name}`, held), 204)
      }
    }
    const leader = await leaderOf(servers)
    await leader.client.peersTransfer()
    assert.notEqual(await leaderOf(servers), leader)
    await assertLocked('after the transfer')
    await Promise.all([client, ...servers].map((peer) => peer.stop()))
    await Promise.all([client, ...servers].map((peer) => peer.start().ready()))
    await leaderOf(servers)
    await assertLocked('after the restart')
    await unlock(servers[0]!, '/file', held)
    await assertOnlyAcknowledged()
  })

  it('refuses a PUT whose file is locked while its body arrives', async () => {
    const sending = await beginPut(servers[2]!, '/file', true)
    const held = await lock(servers[1]!, '/file')
    assert.equal(await sending.finish(), 423)
    await unlock(servers[1]!, '/file', held)
    await assertOnlyAcknowledged()
  })

  it('changes nothing if the sender dies in the middle of a PUT', async () => {
    for (const hasLength of [true, false]) {
      const { sending, outcome } = await beginPut(servers[1]!, hasLength ? '/file' : '/new', hasLength)
      await assertOnlyAcknowledged()
      // The kernel ends the connection of a killed process in either of these ways.
      if (hasLength) sending.socket!.end()
      else sending.socket!.resetAndDestroy()
      assert.ok([400, 'disconnected'].includes((await outcome)!))
    }
    assert.equal(await put(servers[1]!, '/afterwards', 'text'), 201)
    await assertOnlyAcknowledged()
  })

  it('finishes a PUT at a follower if the leader is killed, and keeps the locks', async () => {
    const leader = await leaderOf(servers)
    const others = servers.filter((server) => server !== leader)
    const held = await lock(others[0]!, '/file')
    const atLeader = await beginPut(leader, '/relayed', true)
    const atFollower = await beginPut(others[0]!, '/large', false)
    await leader.stop('SIGKILL')
    assert.equal(await atFollower.finish(), 201)
    assert.equal(await atLeader.outcome, 'disconnected')
    assert.equal(await put(others[0]!, '/file', 'without the token'), 423)
    assert.equal((await send(others[0]!, token, 'LOCK', '/file', { headers: held })).status, 200)
    assert.equal(await put(others[1]!, '/file', 'second version', held), 204)
    await unlock(others[1]!, '/file', held)
    await assertOnlyAcknowledged(others)

    await others[1]!.stop('SIGKILL')
    assert.equal(await put(others[0]!, '/file', 'without a quorum'), 503)
    await Promise.all([leader, others[1]!].map((server) => server.start().ready()))
    await leaderOf(servers)
    await assertOnlyAcknowledged()
  })

  it('answers 507 if the quota is full, and still deletes', async () => {
    await servers[0]!.client.ownerSet('alice', { quotaBytes: 4e6 })
    for (const path of ['/file', '/new']) assert.equal(await put(servers[1]!, path, randomText(2e6)), 507)
    assert.equal(await put(client, '/new', randomText(2e6)), 507)
    await assertOnlyAcknowledged()
    assert.equal((await send(servers[1]!, token, 'DELETE', '/large')).status, 204)
    acknowledged.delete('/large')
    await servers[0]!.client.ownerSet('alice', { quotaBytes: 10 * QUOTA })
    assert.equal(await put(servers[1]!, '/new', randomText(2e6)), 201)
  })

  it('answers 507 while the disks are full', async () => {
    // Without its reserve, a server could not apply the entries that follow the last write, and would answer 503.
    let last = ''
    const isIdle = async (): Promise<boolean> => {
      const previous = last
      last = (await Array.fromAsync(servers[0]!.client.peersRaft())).map((peer) => peer.appliedIndex).join()
      return last === previous
    }
    await until('the log is idle', isIdle, 60_000, 5000)
    const machines = servers.map(machineOf)
    const { freeBytes } = machines[0]!
    const fill = (bytes: number): void => {
      for (const machine of machines) machine.freeBytes = bytes
    }
    fill(0)
    {
      // Another program also takes the space that the peers release from their reserves.
      using _filling = setInterval(fill, 1, 0)
      for (const at of [...servers, client])
        for (const path of ['/file', '/other']) assert.equal(await put(at, path, randomText(1e5)), 507, at.name)
      await assertOnlyAcknowledged()
    }
    fill(freeBytes)
    await until('a PUT is accepted', async () => (await put(servers[1]!, '/file', 'third version')) === 204)
    await assertOnlyAcknowledged()
  })
})
