/** Owners and tokens for some names at the IPFS proxy, the Pinning Service API, the gateway and Consul's API: on a server, on a client, and with Kubo. */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { createServer } from 'node:http'
import { connect } from 'node:net'
import { after, before, describe, it } from 'node:test'
import { promisify } from 'node:util'
import { createClient } from '@quorate/client'
import type { OwnerLimits } from '@quorate/client/api'
import { create } from 'kubo-rpc-client'
import { commandsOf } from '../../../packages/kubo-api/src/ipfs-proxy.ts'
import { pinningRoutes } from '../../../packages/service/src/api/pinning-service/pinning-api.ts'
import { linesOf, send } from '../../kubo/support/rpc.ts'
import { absentCid } from '../support/content.ts'
import { cleanUp, Daemon, freePort, run, secret, until } from '../support/daemon.ts'
import { Kubo, withoutKubo } from '../support/kubo.ts'
import { outsideProgram } from '../support/outside-programs.ts'
import {
  type Caller,
  commandCases,
  first,
  pinsOf,
  REFUSED,
  requestsOf,
  routeCases,
  type Scene,
  untilRequest
} from './apis-cases.ts'

interface Site {
  readonly daemon: Daemon
  readonly ports: Readonly<Record<'proxy' | 'pinning' | 'gateway' | 'consul', number>>
}

const local = (port: number): string => `/ip4/127.0.0.1/tcp/${port}`
const daemons: Daemon[] = []

async function initSite(name: string, more: NodeJS.ProcessEnv, initArgs: string[] = []): Promise<Site> {
  const [proxy, pinning, gateway, consul] = await Promise.all([freePort(), freePort(), freePort(), freePort()])
  const env = {
    CLUSTER_IPFSPROXY_LISTENMULTIADDRESS: local(proxy),
    CLUSTER_PINSVCAPI_HTTPLISTENMULTIADDRESS: local(pinning),
    CLUSTER_GATEWAY_HTTPLISTENMULTIADDRESS: local(gateway),
    CLUSTER_CONSUL_HTTPLISTENMULTIADDRESS: local(consul),
    ...more
  }
  const daemon = await Daemon.init({ name, env, initArgs })
  daemons.push(daemon)
  return { daemon, ports: { proxy, pinning, gateway, consul } }
}

/** The proxy in front of Kubo forwards to this server instead, which records the requests. */
const forwarded: string[] = []
const recorder = createServer((request, response) => {
  forwarded.push(request.url!)
  response.end('{}')
})

const sites = {} as Record<'server' | 'client' | 'kubo', Site>
/** The IPFS node of a peer, and that of a user. */
let [peersKubo, usersKubo]: (Kubo | undefined)[] = []

async function startEmbedded(): Promise<void> {
  const env = { CLUSTER_SECRET: secret() }
  ;[sites.server, sites.client] = await Promise.all([
    initSite('server', env),
    initSite('client', { ...env, CLUSTER_ROLE: 'client' })
  ])
  await sites.server.daemon.start().ready()
  await sites.client.daemon.start(['--bootstrap', sites.server.daemon.address]).ready()
}

async function startWithKubo(): Promise<void> {
  ;[peersKubo, usersKubo] = await Promise.all([Kubo.init(), Kubo.init()])
  await Promise.all([peersKubo.start(), usersKubo.start()])
  const port = await freePort()
  await once(recorder.listen(port, '127.0.0.1'), 'listening')
  sites.kubo = await initSite('kubo', { CLUSTER_IPFSPROXY_NODEMULTIADDRESS: local(port) }, ['--ipfs', peersKubo.api])
  await sites.kubo.daemon.start().ready()
}

before(() => Promise.all([startEmbedded(), withoutKubo ? undefined : startWithKubo()]))
after(async () => {
  await cleanUp(daemons)
  await Promise.all([peersKubo?.remove(), usersKubo?.remove()])
  recorder.close()
})

/** @param heard - gets each answer */
function callerAt({ ports }: Site, token: string, heard: string[] = []): Caller {
  return {
    token,
    async rpc(command, args = [], options = {}, content = undefined) {
      const parts = content === undefined ? {} : { parts: [{ path: 'a', content }] }
      const { body, error } = await send(ports.proxy, { command, args, options, token, ...parts })
      heard.push(`${body} ${error}`)
      if (error !== undefined) throw new Error(error)
      return body
    },
    async pinning(method, path, body) {
      const sent = {
        method,
        headers: { authorization: `Bearer ${token}` },
        ...(body && { body: JSON.stringify(body) })
      }
      const answer = await fetch(`http://127.0.0.1:${ports.pinning}${path}`, sent)
      const text = await answer.text()
      heard.push(text)
      return { status: answer.status, body: JSON.parse(text || '{}') }
    }
  }
}

let ownerCount = 0

async function newOwner(site: Site, limits: Partial<OwnerLimits> = {}, heard?: string[]) {
  const { client } = site.daemon
  const name = `owner-${++ownerCount}`
  await client.ownerCreate(name, { quotaBytes: 0, maxPins: 0, maxCopies: 0, ...limits })
  // Kubo holds only public trees.
  if (site === sites.kubo) await client.files.setPublic(true, { owner: name })
  const { token } = await client.tokenCreate({ role: 'pin', owner: name })
  return { name, ...callerAt(site, token, heard) }
}

const addFolder = async ({ rpc }: Caller, content: string | Uint8Array, name = ''): Promise<string> =>
  String(linesOf(await rpc('add', [], { 'wrap-with-directory': 'true', 'pin-name': name }, content)).at(-1)!.Hash)

const allCommands = [false, true].flatMap((hasKubo) => {
  const parts = { peer: { version: '1' }, connector: {}, names: {}, ownNames: {}, hasKubo }
  return Object.keys(commandsOf(parts as never, '', (hasKubo ? {} : undefined) as never).commands)
})

/** Those of the proxy, and all others that Kubo has. */
async function everyCommand(): Promise<Set<string>> {
  const kubos = (await usersKubo?.ipfs('commands'))?.split('\n') ?? []
  return new Set([...allCommands, ...kubos.map((line) => line.split(' ').slice(1).join('/'))])
}

it('has a case for each command and each route', () => {
  assert.deepEqual(new Set(Object.keys(commandCases)), new Set(allCommands))
  assert.deepEqual(Object.keys(routeCases), Object.keys(pinningRoutes))
})

/** The client has the embedded node, and the peer with Kubo is a server. */
const places = ['client', 'kubo'] as const

for (const where of places) {
  describe(`at the peer "${where}"`, { skip: where === 'kubo' && withoutKubo }, () => {
    const heard: string[] = []
    let site: Site
    let scene: Scene
    let other: Awaited<ReturnType<typeof newOwner>>
    let othersBefore: unknown

    /** All that the other owner and the operators have. */
    const ofOthers = async () => ({
      pins: await Promise.all([scene.shared, scene.theirs].map((cid) => othersClient().allocation(cid))),
      names: (await othersClient().names.list()).map(({ label, id, published }) => [label, id, published?.value]),
      trees: [await first(other.rpc('files/flush')), await site.daemon.client.files.flush()],
      usage: await site.daemon.client.owner(other.name),
      // The cluster's pin has the time of its latest claim.
      operators: { ...(await site.daemon.client.allocation(scene.shared)).pin, timestampMs: 0 }
    })
    const othersClient = () => createClient({ baseUrl: site.daemon.api, token: other.token })

    before(async () => {
      site = sites[where]
      const { client } = site.daemon
      other = await newOwner(site)
      const shared = await addFolder(other, `shared ${where}`)
      const theirs = await addFolder(other, `theirs ${where}`, 'hidden')
      await other.pinning('POST', `/pins/${shared}`, { cid: shared, name: 'hidden', meta: { hidden: 'yes' } })
      await client.pin(shared, { name: 'hidden too', protected: true })
      const theirKey = String((await first(other.rpc('key/gen', ['www']))).Id)
      await other.rpc('key/gen', ['taken'])
      await other.rpc('files/mkdir', ['/hidden'])
      await other.rpc('name/publish', [theirs], { key: 'www' })
      await client.names.create(`of-${where}`)
      const foreignKeys = [theirKey, `${other.name}/www`, 'taken', `of-${where}`]
      scene = { ...(await newOwner(site, {}, heard)), shared, theirs, theirKey, foreignKeys }
      await scene.rpc('key/gen', ['www'])
      othersBefore = await ofOthers()
    })

    const routes = Object.entries(pinningRoutes).map(
      ([name, { method, url }]) => [`${method} ${url}`, routeCases[name as keyof typeof routeCases]] as const
    )
    for (const [name, walk] of [...Object.entries(commandCases), ...routes]) {
      if (walk === REFUSED) continue
      it(`keeps two owners apart in ${name}`, async () => {
        const { body } = await scene.pinning('GET', `/pins/${scene.shared}`)
        if (body.pin === undefined) await scene.rpc('pin/add', [scene.shared], { name: 'mine' })
        else if (body.pin.name !== 'mine')
          await scene.pinning('POST', `/pins/${scene.shared}`, { cid: scene.shared, name: 'mine' })
        await walk(scene)
        assert.doesNotMatch(heard.splice(0).join('\n'), /hidden/)
        assert.deepEqual(await ofOthers(), othersBefore)
      })
    }

    it('refuses an owner all other commands', async () => {
      for (const command of await everyCommand()) {
        if ((commandCases[command] ?? REFUSED) === REFUSED)
          await assert.rejects(scene.rpc(command), /for the operators of the cluster/, command)
      }
    })

    it('lets a token with the role read change nothing', async () => {
      const { token } = await site.daemon.client.tokenCreate({ role: 'read', owner: other.name })
      const reader = callerAt(site, token)
      assert.equal((await pinsOf(reader)).length, 2)
      const writes =
        /^(?:add|\w+\/(?:put|import|add|rm|update|gen|rename|sign|publish|patch\/.*|mkdir|cp|mv|write|chmod|touch))$/
      for (const command of allCommands.filter((name) => writes.test(name)))
        await assert.rejects(reader.rpc(command), /needs the role pin|for the operators/, command)
      for (const { method, url } of Object.values(pinningRoutes)) {
        const { status } = await reader.pinning(method, url.replace(':requestid', scene.shared))
        assert.equal(status, method === 'GET' ? 200 : 403, url)
      }
    })

    it('lets a token for some names publish only those', async () => {
      const { client } = site.daemon
      const [www, docs] = [await client.names.create(`www-${where}`), await client.names.create(`docs-${where}`)]
      const limited = callerAt(site, (await client.tokenCreate({ role: 'pin', names: [www.label] })).token)
      for (const key of [www.label, www.id]) await limited.rpc('name/publish', [scene.shared], { key })
      for (const key of [docs.label, docs.id, 'self', 'unknown', ...scene.foreignKeys])
        await assert.rejects(limited.rpc('name/publish', [scene.shared], { key }), /may only publish/, key)
      assert.deepEqual((await first(limited.rpc('key/ls'))).Keys, [{ Name: www.label, Id: www.name }])
      const allowed = ['name/publish', 'key/ls', 'key/list', 'version']
      for (const command of await everyCommand())
        if (!allowed.includes(command)) await assert.rejects(limited.rpc(command), /may only publish/, command)
      for (const { method, url } of Object.values(pinningRoutes))
        assert.equal((await limited.pinning(method, url)).status, 403, url)

      const owner = await newOwner(site)
      for (const label of ['www', 'docs']) await owner.rpc('key/gen', [label])
      const both = callerAt(site, (await client.tokenCreate({ role: 'pin', owner: owner.name, names: ['www'] })).token)
      await both.rpc('name/publish', [scene.shared], { key: 'www' })
      for (const key of ['docs', scene.theirKey])
        await assert.rejects(both.rpc('name/publish', [scene.shared], { key }), /may only publish/, key)
      assert.deepEqual(await ofOthers(), othersBefore)
    })

    it('holds the quota in each command and route that stores', async () => {
      const owner = await newOwner(site, { quotaBytes: 10_000 })
      const small = await addFolder(owner, 'small')
      const large = await addFolder(await newOwner(site), randomBytes(20_000))
      const car = await owner.rpc('dag/export', [large])
      const document = JSON.stringify(randomBytes(10_000).toString('hex'))
      const tooMuch: Parameters<Caller['rpc']>[] = [
        ...['true', 'false'].flatMap((pin): Parameters<Caller['rpc']>[] => [
          ['add', [], { pin }, randomBytes(20_000)],
          ['block/put', [], { pin }, randomBytes(20_000)],
          ['dag/put', [], { pin }, document],
          ['dag/import', [], { 'pin-roots': pin }, car]
        ]),
        ['dag/put', [], { pin: 'true' }, JSON.stringify({ link: { '/': large } })],
        ['object/patch/add-link', [small, 'n'.repeat(10_000), small]],
        ['pin/add', [large]],
        ['pin/update', [small, large]]
      ]
      for (const call of tooMuch) await assert.rejects(owner.rpc(...call), /quota.*10(?:\.0)? ?kB/i, call[0])
      for (const path of ['/pins', `/pins/${small}`]) {
        const { status, body } = await owner.pinning('POST', path, { cid: large })
        // The answer does not wait for a slow measurement.
        if (status === 202) await untilRequest(owner, large, 'failed')
        else assert.deepEqual([status, body.error?.reason], [409, 'INSUFFICIENT_FUNDS'])
      }
      assert.deepEqual(await pinsOf(owner), [small])

      // Blocks without a pin add up.
      const put = () => owner.rpc('block/put', [], {}, randomBytes(4_000))
      await put()
      await put()
      await assert.rejects(put(), /quota/)
      assert.ok((await site.daemon.client.owner(owner.name)).bytes <= 10_000)
    })

    it('replaces a pin at the limit of pins, and keeps it while the new one is pending', async () => {
      const owner = await newOwner(site, { maxPins: 1 })
      await owner.rpc('pin/add', [scene.shared])
      await assert.rejects(owner.rpc('pin/add', [scene.theirs]), /1 pin/)
      await owner.rpc('pin/update', [scene.shared, scene.theirs])
      const absent = absentCid()
      // On a busy machine the deadline can pass before the request is committed, which cancels it.
      let ms = 150
      await until('the request has outlived its deadline', async () => {
        ms *= 2
        const update = owner.rpc('pin/update', [scene.theirs, absent], { timeout: `${ms}ms` })
        await assert.rejects(update, /deadline exceeded/)
        return (await owner.pinning('GET', `/pins/${absent}`)).body.status === 'queued'
      })
      assert.deepEqual(await pinsOf(owner), [scene.theirs])
      await owner.rpc('pin/rm', [absent])
      assert.deepEqual(await requestsOf(owner), [scene.theirs])
    })

    it('lets an owner only read at the gateway, and refuses it Consul’s API', async () => {
      const statusOf = async (port: number, path: string, method = 'GET'): Promise<number> => {
        const headers = { authorization: `Bearer ${scene.token}`, 'content-type': 'application/vnd.ipfs.ipns-record' }
        return (await fetch(`http://127.0.0.1:${port}${path}`, { method, headers })).status
      }
      const { gateway, consul } = site.ports
      assert.equal(await statusOf(gateway, `/ipfs/${scene.theirs}/a`), 200)
      assert.equal(await statusOf(gateway, `/routing/v1/providers/${scene.theirs}`), 200)
      assert.equal(await statusOf(gateway, `/routing/v1/ipns/${scene.theirKey}`, 'PUT'), 403)
      assert.equal(await statusOf(consul, '/v1/catalog/nodes'), 403)
      assert.equal(await statusOf(consul, '/v1/agent/service/register', 'PUT'), 403)
    })

    it('works with kubo-rpc-client', async () => {
      const { token } = await newOwner(site)
      const url = `http://127.0.0.1:${site.ports.proxy}/api/v0`
      const kubo = create({ url, headers: { authorization: `Bearer ${token}` } })
      const pins = async () => (await Array.fromAsync(kubo.pin.ls({ type: 'recursive' }))).map(({ cid }) => String(cid))
      const file = await kubo.add(`file ${where}`, { pin: false })
      const root = await kubo.dag.put({ file: file.cid }, { pin: true })
      assert.deepEqual(await pins(), [String(root)])
      await kubo.pin.add(file.cid)
      await kubo.pin.rm(root)
      assert.deepEqual(await pins(), [String(file.cid)])
      await kubo.key.gen('site', { type: 'ed25519' })
      const { name } = await kubo.name.publish(`/ipfs/${file.cid}`, { key: 'site' })
      assert.equal(String(Buffer.concat(await Array.fromAsync(kubo.cat(`/ipns/${name}`)))), `file ${where}`)
      await assert.rejects(Array.fromAsync(kubo.repo.gc()), /for the operators/)
    })

    it('works with ipfs pin remote and ipfs --api', { skip: withoutKubo }, async () => {
      const owner = await newOwner(site, { quotaBytes: 10_000 })
      const ipfs = (input: string, ...words: string[]) =>
        run(outsideProgram('ipfs').command, words, { env: usersKubo!.env, input })
      const remote = (...words: string[]) => usersKubo!.ipfs('pin', 'remote', ...words, `--service=${where}`)
      await usersKubo!.ipfs(
        'pin',
        'remote',
        'service',
        'add',
        where,
        `http://127.0.0.1:${site.ports.pinning}`,
        owner.token
      )
      // Only the user's node has it.
      const cid = (await ipfs(`remote ${where}`, 'add', '-Q')).stdout.trim()
      await remote('add', '--name=report', cid)
      assert.match(await remote('ls'), new RegExp(`^${cid}\\s+pinned\\s+report$`))
      const api = ['--api', local(site.ports.proxy), `--api-auth=bearer:${owner.token}`]
      assert.equal(await usersKubo!.ipfs(...api, 'pin', 'ls', '-q'), cid)
      assert.match((await ipfs('x'.repeat(20_000), ...api, 'add')).stderr, /quota/)
      await remote('rm', '--name=report')
      assert.deepEqual(await requestsOf(owner), [])
    })
  })
}

it('lets a client that closes its connection send on until it has read the error of the quota', async (t) => {
  const { token } = await newOwner(sites.server, { quotaBytes: 10_000 })
  const socket = connect({ port: sites.server.ports.proxy, host: '127.0.0.1', allowHalfOpen: true })
  t.after(() => socket.destroy())
  let answer = ''
  socket.on('error', () => undefined).on('data', (part) => (answer += part))
  const write = promisify<string | Uint8Array, void>((part, done) => socket.write(part, done))
  const ended = once(socket, 'end')
  await write(
    `POST /api/v0/add HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer ${token}\r\nConnection: close\r\nContent-Length: 1000000000\r\n` +
      'Content-Type: multipart/form-data; boundary=boundary\r\n\r\n--boundary\r\nContent-Disposition: form-data; name="file"; filename="a"\r\n\r\n'
  )
  while (answer === '') await write(randomBytes(100_000))
  await ended
  // Of two writes to a closed socket, the second fails.
  for (let count = 0; count < 10; count++) await write(randomBytes(100_000))
  assert.match(answer, /the quota is used up/)
})

describe('with Kubo as the connector', { skip: withoutKubo }, () => {
  it('fetches nothing for an owner that only reads', async () => {
    const owner = await newOwner(sites.kubo)
    const { Addresses } = await first(owner.rpc('id'))
    await usersKubo!.ipfs('swarm', 'connect', (Addresses as string[])[0]!)
    const words = ['add', '-Qw', '--stdin-name=a']
    const cid = (await run(outsideProgram('ipfs').command, words, { env: usersKubo!.env, input: 'far' })).stdout.trim()
    await owner.rpc('key/gen', ['www'])
    const { Name } = await first(owner.rpc('name/publish', [`${cid}/a`], { key: 'www', resolve: 'false' }))
    for (const path of [`${cid}/a`, `/ipns/${Name}`]) await assert.rejects(owner.rpc('cat', [path]), /not found/)
    await assert.rejects(owner.rpc('name/publish', [`${cid}/a`], { key: 'www' }), /not found/)
    await assert.rejects(peersKubo!.ipfs('block', 'stat', '--offline', cid))
    assert.equal(await peersKubo!.ipfs('cat', `${cid}/a`), 'far')
  })

  it('names the owner of removed content that Kubo still has', async () => {
    const { daemon } = sites.kubo
    const owner = await newOwner(sites.kubo)
    const cid = await addFolder(owner, randomBytes(100))
    await owner.rpc('pin/rm', [cid])
    await Array.fromAsync(createClient({ baseUrl: daemon.api, token: owner.token }).purgePins({ all: true }))
    await until('the leader has asked Kubo', async () => !(await daemon.client.owner(owner.name)).leftoverBytes)
    const { stdout } = await daemon.ctl('pin', 'search', '--contains', cid)
    assert.match(stdout, new RegExp(`that the owner ${owner.name} has removed`))
  })

  it('has forwarded nothing for the tokens with limits', async () => {
    assert.deepEqual(forwarded, [])
    await send(sites.kubo.ports.proxy, { command: 'swarm/peers' })
    await until('the command of the operators is forwarded', () => forwarded.length > 0)
  })
})
