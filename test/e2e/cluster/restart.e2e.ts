/** What clients see while a peer starts, and how a member restarts: with the options of its first start, or without a majority. */

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { cp, readdir, rm, writeFile } from 'node:fs/promises'
import { Agent, type IncomingMessage, request } from 'node:http'
import { connect, type Socket } from 'node:net'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { after, before, describe, it } from '../../platform/suite.ts'
import { absentCid, untilStatus } from '../support/content.ts'
import { cleanUp, Daemon, freePort, READY, run, secret, until } from '../support/daemon.ts'
import { invitedSettings } from '../support/invited.ts'

const CONTENT = 'readable without a majority\n'
/** The empty file, which needs no block. */
const EMPTY = 'bafkqaaa'

const ports = { consul: 0, pinning: 0, proxy: 0, gateway: 0, clientGateway: 0 }
const at = (port: number): string => `/ip4/127.0.0.1/tcp/${port}`
const placeOf = (daemon: Daemon): string => `127.0.0.1:${daemon.swarmPort}`
const ask = (port: number, path: string, method = 'GET'): Promise<Response> =>
  fetch(`http://127.0.0.1:${port}${path}`, { method, headers: { Connection: 'close' } })
const logged = (daemon: Daemon, part: string): Promise<boolean> =>
  until(`${daemon.name} logs "${part}"`, () => daemon.log.includes(part)).catch(() => assert.fail(daemon.log))

/** `a` has every HTTP listener. */
let a: Daemon
let b: Daemon
let c: Daemon
let client: Daemon
const daemons: Daemon[] = []
let cid = ''

before(async () => {
  for (const name of Object.keys(ports)) ports[name as keyof typeof ports] = await freePort()
  const shared = { CLUSTER_SECRET: secret(), CLUSTER_RAFT_WAITFORLEADERTIMEOUT: '4s' }
  const init = (name: string, env = {}): Promise<Daemon> => Daemon.init({ name, env: { ...shared, ...env } })
  ;[a, b, c, client] = await Promise.all([
    init('a', {
      CLUSTER_CONSUL_HTTPLISTENMULTIADDRESS: at(ports.consul),
      CLUSTER_PINSVCAPI_HTTPLISTENMULTIADDRESS: at(ports.pinning),
      CLUSTER_IPFSPROXY_LISTENMULTIADDRESS: at(ports.proxy),
      CLUSTER_GATEWAY_HTTPLISTENMULTIADDRESS: at(ports.gateway)
    }),
    init('b'),
    init('c'),
    init('client', { CLUSTER_GATEWAY_HTTPLISTENMULTIADDRESS: at(ports.clientGateway) })
  ])
  daemons.push(a, b, c, client)
})
after(() => cleanUp(daemons))

/** Asks each HTTP listener of `a` again and again over one connection, until `a` is READY. @returns what went wrong */
async function askUntilReady(): Promise<string[]> {
  const targets = [
    [a.apiPort, 'GET', '/allocations'],
    [a.apiPort, 'GET', '/id'],
    [a.apiPort, 'GET', '/agent/members'],
    [ports.consul, 'GET', '/v1/agent/members'],
    [ports.pinning, 'GET', '/pins'],
    [ports.proxy, 'POST', '/api/v0/pin/ls'],
    [ports.gateway, 'GET', `/ipfs/${EMPTY}`]
  ] as const
  const faults = targets.map(async ([port, method, path]) => {
    const agent = new Agent({ keepAlive: true, maxSockets: 1 })
    const sockets = new Set<Socket>()
    let fault: string | undefined
    await until(`${path} is answered by a peer that is READY`, async () => {
      const isReady = a.log.includes(READY)
      try {
        const sent = request({ host: '127.0.0.1', port, method, path, agent }).end()
        const [response] = (await once(sent, 'response')) as [IncomingMessage]
        sockets.add(response.socket)
        const { statusCode, headers } = response
        const body = await text(response)
        const isPutOff = !isReady && statusCode === 503 && Number(headers['retry-after']) > 0
        if (statusCode! >= 300 && !(isPutOff && /not ready yet: \w/.test(body))) fault = `${statusCode} ${body}`
        if (sockets.size > 1) fault = 'the connection was closed'
      } catch (error) {
        fault = String(error)
      }
      return isReady || fault !== undefined
    })
    agent.destroy()
    return fault === undefined ? [] : [`${path}: ${fault}`]
  })
  return (await Promise.all(faults)).flat()
}

/** Follows the log of `a`, as `quorate-ctl monitor` does. @returns whether READY came before the stream ended */
async function monitorSeesReady(): Promise<boolean> {
  try {
    for await (const { line } of a.client.log()) if (line.includes(READY)) return true
  } catch {
    // The stream was broken off.
  }
  return false
}

describe('the listeners', () => {
  it('keep their connections and streams while a waiting server forms its cluster', async () => {
    await logged(a.start(['--bootstrap-expect=3']), 'listening, but not ready yet')
    const [faults, monitored] = [askUntilReady(), monitorSeesReady()]
    for (const daemon of [b, c]) daemon.start(['--bootstrap-expect=3', '--retry-join', placeOf(a)])
    for (const daemon of [a, b, c]) await daemon.ready()
    assert.deepEqual(await faults, [])
    assert.equal(await monitored, true)
  })

  it('stay open while a peer finds that its data is an older copy, and copies the state again', async () => {
    const copy = `${a.folder}-copy`
    await a.stop()
    await cp(a.folder, copy, { recursive: true })
    await a.start().ready()
    await a.client.pin(EMPTY, {})
    await a.stop()
    await rm(a.folder, { recursive: true })
    await cp(copy, a.folder, { recursive: true })
    await rm(copy, { recursive: true })
    a.start()
    await until('the last listener is open', async () => {
      const socket = connect(ports.consul, '127.0.0.1')
      await once(socket, 'connect')
      return socket.destroy()
    })
    const [faults, monitored] = [askUntilReady(), monitorSeesReady()]
    await a.ready()
    assert.match(a.log, /rejoining the cluster as a learner/)
    assert.deepEqual(await faults, [])
    assert.equal(await monitored, true)
  })
})

describe('members that are restarted with the options of their first start', () => {
  it('start while the named peer is down, or starts at the same time', async () => {
    await client.start(['--client', '--bootstrap', a.address]).ready()
    await writeFile(join(a.folder, 'file'), CONTENT)
    cid = (await a.ctl('add', '-Q', join(a.folder, 'file'))).stdout.trim()
    await a.client.files.write('/note', CONTENT, { create: true })
    await untilStatus([a, b, c, client], cid, 'pinned')
    await Promise.all(daemons.map((daemon) => daemon.stop()))
    b.start(['--bootstrap', a.address])
    c.start(['--server', '--join', placeOf(a)])
    client.start(['--client', '--bootstrap', a.address])
    for (const daemon of [b, c, client]) await daemon.ready()
    await Promise.all([b.stop(), c.stop()])
    a.start(['--bootstrap', b.address])
    for (const daemon of [b, c]) daemon.start(['--bootstrap', a.address])
    for (const daemon of [a, b, c]) await daemon.ready()
    assert.ok(!(await readdir(b.folder)).some((name) => name.startsWith('raft.old')))
  })

  it('start with an invitation that is used up, but not with one of another cluster', async () => {
    const invitationOf = async (daemon: Daemon): Promise<string> =>
      /quorate-join_\S+/.exec((await daemon.ctl('peers', 'invite')).stdout)![0]
    const invitation = await invitationOf(a)
    const other = await Daemon.init({ name: 'other' })
    daemons.push(other.start())
    const { env, ports } = await invitedSettings({ CLUSTER_PEERNAME: 'invited' })
    const invited = await Daemon.join('invited', `${a.folder}-invited`, invitation, env, ports)
    daemons.push(invited)
    await invited.ready()
    await invited.stop()

    const words = ['--config', invited.folder, 'join', await invitationOf(await other.ready())]
    const refused = await run(invited.programs.service, words, { env })
    await other.stop()
    assert.equal(refused.code, 1)
    assert.match(refused.stderr, /this machine is configured already/)

    await invited.start([invitation], env, 'join').ready()
    const exited = invited.exited()
    assert.deepEqual(await invited.ctl('leave'), { code: 0, stdout: 'Graceful leave complete\n', stderr: '' })
    assert.equal(await exited, 0)
    // A member that has missed the leave would contact it, and it would join again.
    await Promise.all(daemons.map((daemon) => daemon.stop('SIGKILL')))
    await logged(invited.start(['--server'], env), 'no known peers')
    assert.match(invited.log, /this server has left its cluster, or was removed/)
    assert.doesNotMatch(invited.log, /lost its data/)
    await invited.stop()
  })
})

describe('a peer that is restarted without a majority', () => {
  it('serves its content as a client that has no server', async () => {
    await Promise.all(daemons.map((daemon) => daemon.stop('SIGKILL')))
    await logged(client.start(), 'listening')
    for (const port of [client.apiPort, ports.clientGateway])
      assert.equal(await (await ask(port, `/ipfs/${cid}`)).text(), CONTENT)
    assert.equal((await ask(client.apiPort, '/health/ready')).status, 503)
  })

  it('serves content, pinset and status as a server, and says that they may be stale', async () => {
    await logged(a.start(), 'listening')
    const reads = [
      [a.apiPort, '/allocations?consistency=local'],
      [a.apiPort, `/allocations/${cid}`],
      [a.apiPort, '/pins'],
      [a.apiPort, `/pins/${cid}`],
      [ports.pinning, `/pins/${cid}`],
      [ports.proxy, '/api/v0/pin/ls?offline=true', 'POST'],
      [client.apiPort, `/allocations/${cid}`]
    ] as const
    const checks = reads.map(async ([port, path, method]) => {
      const response = await ask(port, path, method)
      assert.match(`${response.status} ${await response.text()}`, new RegExp(`^200 .*${cid}`, 's'))
      assert.equal(response.headers.get('X-Quorate-Stale'), 'true', path)
    })
    await Promise.all(checks)
    assert.equal(await (await ask(a.apiPort, `/ipfs/${cid}`)).text(), CONTENT)
    assert.equal(await (await ask(ports.gateway, `/ipfs/${cid}`)).text(), CONTENT)
    assert.equal(await (await ask(ports.proxy, `/api/v0/cat?arg=${cid}`, 'POST')).text(), CONTENT)
  })

  it('prints lists, but fails unless the caller accepts that they may be stale', async () => {
    const lists = [a.ctl('pin', 'ls'), client.ctl('pin', 'ls'), a.ctl('status', cid), a.ctl('token', 'ls')]
    const unconfirmed = [a, client].map(({ apiPort }) => ask(apiPort, '/allocations'))
    const [accepted, proxied] = [a.ctl('pin', 'ls', '--stale'), ask(ports.proxy, '/api/v0/pin/ls', 'POST')]
    for (const { code, stderr } of await Promise.all(lists)) assert.match(`${code} ${stderr}`, /^4 .*--stale/)
    for (const { status } of await Promise.all(unconfirmed)) assert.equal(status, 503)
    const { code, stdout } = await accepted
    assert.match(stdout, new RegExp(cid))
    assert.deepEqual([code, (await lists[0]!).stdout], [0, stdout])
    assert.match(await (await proxied).text(), /no majority.*--offline/)
  })

  it('names the missing peers to writers and to a health check', async () => {
    const missing = /1 of 3 voters reachable, 2 needed\. Missing: [bc], [bc]\./
    await Promise.all([a, client].map((peer) => assert.rejects(peer.client.pin(absentCid(), {}), { message: missing })))
    await assert.rejects(a.client.ready(), { status: 503, message: missing })
    assert.equal((await ask(a.apiPort, '/health')).status, 204)
  })

  it('says how to read the last known version of a path in the tree', async () => {
    const reads = [a.ctl('ls', '/note'), a.ctl('get', '/note', '-o', join(a.folder, 'got')), client.ctl('cat', '/note')]
    for (const { code, stdout, stderr } of await Promise.all(reads)) {
      assert.equal(code, 2, stdout + stderr)
      const [, path] =
        /last known version.* (\/ipfs\/\w+\/note)$/m.exec(stdout + stderr) ?? assert.fail(stdout + stderr)
      assert.equal((await a.ctl('cat', path!)).stdout, CONTENT)
    }
  })

  it('is READY when a majority is back', async () => {
    b.start()
    await a.ready()
    assert.equal((await ask(a.apiPort, '/allocations')).headers.get('X-Quorate-Stale'), null)
  })
})
