/** A client of three servers: it has no consensus, holds pins like any peer, and serves the whole API through one of the servers. */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { readdir, rename, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { after, before, describe, it } from '../../platform/suite.ts'
import { absentCid, allocationsOf, readContent, untilStatus } from '../support/content.ts'
import { bootstrapCluster, cleanUp, Daemon, secret, until } from '../support/daemon.ts'
import { statusOf } from '../support/leader.ts'

const STRANGER = '12D3KooWCryG7Mon9orvQxcS1rYZjotPgpwoJNHHKcLLfE4Hf5mV'
const WRITES = 40
/** The kill comes after so many answers, so that the others are at every stage of their way. */
const ANSWERS_BEFORE_KILL = 10

describe('a client of three servers', () => {
  let servers: readonly Daemon[] = []
  let client: Daemon
  before(async () => {
    const env = { CLUSTER_SECRET: secret() }
    servers = await bootstrapCluster(3, { env })
    client = await Daemon.init({ name: 'client', env })
    await client.start(['--client', '--bootstrap', servers[1]!.address]).ready()
  })
  after(() => cleanUp([...servers, client]))

  /** The server that the client uses now. */
  const serverInUse = (): Daemon => {
    const [last] = [...client.log.matchAll(/connected to a server.*?(12D3\w+)/g)].at(-1)?.slice(1) ?? []
    const server = servers.find(({ id }) => id === last)
    assert.ok(server, `the client does not say which server it uses: ${client.log}`)
    return server
  }

  it('stores a file that is allocated to it, and has neither the log nor the pinset', async () => {
    const bytes = randomBytes(300_000)
    const file = join(client.folder, 'upload')
    await writeFile(file, bytes)
    const options = ['--quieter', '--replication-min', '1', '--replication-max', '1', '--allocations', client.id]
    const added = await client.ctl('add', ...options, file)
    assert.equal(added.code, 0, added.stderr)
    const cid = added.stdout.trim()
    await untilStatus([client], cid, 'pinned')
    assert.deepEqual(await readContent(servers[0]!, cid), bytes)
    const { peerMap } = await servers[0]!.client.status(cid)
    assert.deepEqual(
      [client, ...servers].map(({ id }) => peerMap[id]?.status),
      ['pinned', 'remote', 'remote', 'remote']
    )
    for await (const { cid: listed, peerMap } of client.client.statusAll()) {
      assert.equal(listed, cid)
      assert.deepEqual(new Set(Object.values(peerMap).map(({ status }) => status)), new Set(['pinned', 'remote']))
      assert.equal(Object.keys(peerMap).length, 4)
    }
    const files = await readdir(client.folder)
    assert.deepEqual(
      files.filter((name) => ['raft', 'state', 'membership.json'].includes(name)),
      []
    )
  })

  it('shows all members and their health', async () => {
    const { stdout } = await client.ctl('peers', 'ls')
    for (const { id } of [client, ...servers]) assert.match(stdout, new RegExp(`^${id}`, 'm'))
    assert.equal((await statusOf(client)).length, 3)
    await until('all members have reported their free space', async () => {
      return (await client.client.metrics('freespace')).length === 4
    })
  })

  it('tells what happens to all pins, also after an interruption', async () => {
    const cids = [absentCid(), absentCid()]
    const name = 'followed'
    let last: number | undefined
    const seen: string[] = []
    const one = { replicationFactorMin: 1, replicationFactorMax: 1, userAllocations: [servers[0]!.id], name }
    for (const cid of cids) {
      const stop = new AbortController()
      const events = client.client.events({ signal: stop.signal, ...(last !== undefined && { after: last }) })
      for await (const { event, index } of events) {
        last = index ?? last
        if (event.type === 'state') {
          assert.equal(event.members.length, 4)
          // The client holds neither of them.
          await servers[0]!.client.pin(cid, one)
        }
        assert.notEqual(event.type, 'restored')
        if (event.type === 'pin') seen.push(event.pin.cid)
        if (event.type === 'pin' && event.pin.cid === cid) break
      }
      if (cid === cids[0]) await servers[0]!.client.unpin(cid)
    }
    assert.deepEqual(seen, cids)
    for (const cid of cids.slice(1)) await client.client.unpin(cid)
  })

  it('sends events to a reader that continues after an index of another cluster', async () => {
    const types: string[] = []
    const signal = AbortSignal.timeout(5_000)
    for await (const { event } of client.client.events({ after: 1_000_000, signal })) {
      types.push(event.type)
      if (event.type === 'state') break
    }
    assert.deepEqual(types, ['restored', 'state'])
  })

  it('finds pins, and protects them against everybody', async () => {
    const cid = absentCid()
    await client.client.pin(cid, { name: 'Annual Report', metadata: { year: '2026' } })
    assert.equal((await client.ctl('pin', 'protect', cid)).code, 0)
    for (const daemon of [client, servers[1]!]) {
      const { pins } = await daemon.client.searchPins({ name: 'report', prefix: 'ann', metadata: { year: '2026' } })
      assert.deepEqual(
        pins.map((pin) => [pin.cid, pin.protected]),
        [[cid, true]]
      )
      await assert.rejects(daemon.client.unpin(cid), { code: 'pin-protected' })
      await daemon.client.ready()
    }
    assert.match((await client.ctl('pin', 'search', 'REPORT')).stdout, new RegExp(`^${cid}.*Protected$`, 'm'))
    await client.client.unprotect(cid)
    await client.client.unpin(cid)
  })

  it('loses no write and applies none twice when its server is killed', async (t) => {
    /** One request, without any retry. */
    const ask = async (method: 'POST' | 'DELETE', cid: string): Promise<number> => {
      const answer = await fetch(`${client.api}/pins/${cid}`, { method })
      await answer.arrayBuffer()
      return answer.status
    }
    const before = await allocationsOf(client)
    const leaving = Array.from({ length: WRITES }, absentCid)
    const coming = Array.from({ length: WRITES }, absentCid)
    assert.deepEqual(new Set(await Promise.all(leaving.map((cid) => ask('POST', cid)))), new Set([200]))
    const server = serverInUse()
    let answers = 0
    const enough = Promise.withResolvers<void>()
    const write = async (method: 'POST' | 'DELETE', cid: string): Promise<number> => {
      const status = await ask(method, cid)
      if (++answers === ANSWERS_BEFORE_KILL) enough.resolve()
      return status
    }
    // An unpin that is applied twice is answered with 404.
    const sent = leaving.flatMap((cid, at) => [write('DELETE', cid), write('POST', coming[at]!)])
    await enough.promise
    const open = sent.length - answers
    await server.stop('SIGKILL')
    assert.ok(open > 0, 'the kill came too late to hit anything')
    assert.deepEqual(new Set(await Promise.all(sent)), new Set([200]))
    t.diagnostic(`${open} writes were under way when the server was killed`)
    const present = new Set([...before, ...coming])
    assert.deepEqual(await allocationsOf(client), present)
    for (const other of servers) if (other !== server) assert.deepEqual(await allocationsOf(other), present)
    await server.start().ready()
  })

  it('restarts without a command, and does not join again', async () => {
    const cid = absentCid()
    await client.stop('SIGKILL')
    await servers[0]!.client.pin(cid)
    await client.start().ready()
    assert.ok((await allocationsOf(client)).has(cid))
    assert.doesNotMatch(client.log, /joined the cluster/)
  })

  /** How the first server lists a node in `members`. */
  const listed = async ({ id }: Daemon): Promise<string> => {
    const node = (await Array.fromAsync(servers[0]!.client.members())).find((member) => member.id === id)
    return `${node?.status} ${node?.role}`
  }

  it('stays listed as a client after a refused start as a server', async () => {
    await client.stop()
    // The address has the wrong peer ID, so the join fails while gossip reaches the nodes that it remembers. A member's
    // ID would not do, because the join would use the connection that gossip has opened to that member.
    const wrong = servers[1]!.address.replace(servers[1]!.id, STRANGER)
    assert.equal(await client.start(['--server', '--bootstrap', wrong]).exited(), 1, client.log)
    assert.match(client.log, /cannot join a cluster/)
    assert.match(await listed(client), / client$/)
    await client.start().ready()
    await until('it is listed as running', async () => (await listed(client)) === 'alive client')
  })

  it('is not what a server is listed as after a refused start as a client', async () => {
    const server = servers[2]!
    const asClient = ['--client', '--join', servers[0]!.address]
    await server.stop()
    await until('it has left', async () => (await listed(server)) === 'left server')
    assert.equal(await server.start(asClient).exited(), 1)
    assert.match(server.log, /this peer is a server/)
    assert.equal(await listed(server), 'left server')

    // Without its consensus data, only the other servers can refuse it.
    await rename(join(server.folder, 'raft'), join(server.folder, 'lost'))
    assert.equal(await server.start(asClient).exited(), 1)
    assert.match(server.log, /cannot be a client too/)
    await until('it has left again', async () => (await listed(server)) === 'left server')
    await server.start().ready()
    await until('it is listed as running', async () => (await listed(server)) === 'alive server')
  })

  it('gives its pins to the servers before it deletes them, when it holds none any more', async () => {
    const bytes = randomBytes(300_000)
    const file = join(client.folder, 'moved')
    await writeFile(file, bytes)
    const options = ['--quieter', '--replication-min', '1', '--replication-max', '1', '--allocations', client.id]
    const cid = (await client.ctl('add', ...options, file)).stdout.trim()
    await client.stop()
    await client.start([], { CLUSTER_PINCONTENT: 'false' }).ready()
    await until('a server has the only copy', async () => {
      const { peerMap } = await servers[0]!.client.status(cid)
      return peerMap[client.id] === undefined && Object.values(peerMap).some(({ status }) => status === 'pinned')
    })
    assert.deepEqual(await readContent(servers[0]!, cid), bytes)
  })

  it('ends when it is removed, and does not come back by itself', async () => {
    const removed = await servers[0]!.ctl('peers', 'rm', client.id)
    assert.equal(removed.code, 0, removed.stderr)
    assert.equal(await client.exited(), 0, client.log)
    assert.match(client.log, /this peer is no longer a client of the cluster/)
    assert.doesNotMatch((await servers[1]!.ctl('peers', 'ls')).stdout, new RegExp(`^${client.id}`, 'm'))
    client.start()
    assert.equal(await client.exited(), 1)
    assert.match(client.log, /this peer was removed from cluster/)
  })

  it('is listed in its new role once the cluster has accepted it', async () => {
    await client.start(['--bootstrap', servers[0]!.address]).ready()
    await until('it is listed as a client again', async () => (await listed(client)) === 'alive client')
    await client.stop()
    await client.start(['--server', '--bootstrap', servers[0]!.address]).ready()
    await until('it is listed as a server', async () => (await listed(client)) === 'alive server')
  })
})
