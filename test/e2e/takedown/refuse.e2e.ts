/** Denied content at every endpoint: on a server that holds it, on a client that reads it from there, and on a client with Kubo. */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { readFile, writeFile } from 'node:fs/promises'
import { type IncomingMessage, request } from 'node:http'
import { buffer } from 'node:stream/consumers'
import { after, before, describe, it } from 'node:test'
import { createClient } from '@quorate/client'
import { parseCid, rawCidOf, unpackCid } from '../../../packages/ipfs/src/dag/cids.ts'
import { commandsOf } from '../../../packages/kubo-api/src/ipfs-proxy.ts'
import { type Call, linesOf, must, type Part, send } from '../../kubo/support/rpc.ts'
import { readContent, untilStatus } from '../support/content.ts'
import { cleanUp, Daemon, freePort, secret, until } from '../support/daemon.ts'
import { Bed, skipWithoutHosts } from '../support/hosts.ts'
import { Kubo, withoutKubo } from '../support/kubo.ts'
import { outsideProgram } from '../support/outside-programs.ts'
import { quote } from '../support/running.ts'

interface Peer {
  readonly daemon: Daemon
  readonly proxy: number
  readonly pinning: number
  readonly gateway: number
}

const REASON = 'notice 4711'
const DENIED = /is denied by the operators/
const [TEXT, PAGE] = ['the unlawful text', 'a page in the folder']
const LARGE = randomBytes(24 * 1024 * 1024)
const DOCUMENT = '{"field":"unlawful"}'
const SITE: Part[] = Object.entries({
  'bad.txt': TEXT,
  'bad.bin': randomBytes(600_000),
  'good.txt': 'lawful',
  'bad-folder/inner.txt': PAGE,
  'page/index.html': TEXT,
  _redirects: '/old /bad.txt 200\n/gone/* /bad.txt 404\n/fine /good.txt 200\n'
}).map(([name, content]) => ({ path: `site/${name}`, content }))

const env = { CLUSTER_SECRET: secret() }
const peers = {} as Record<'holder' | 'reader' | 'kubo', Peer>
const places = withoutKubo ? (['holder', 'reader'] as const) : (['holder', 'reader', 'kubo'] as const)
let kubo: Kubo | undefined
/** By their paths, and `document` and `large`. */
const cids: Record<string, string> = {}
let [site, text, binary, folder, car, name] = ['', '', '', '', Buffer.alloc(0) as Buffer, '']
const denied = (): string[] => [text, binary, folder, cids.document!]

async function initPeer(place: keyof typeof peers, initArgs: string[] = []): Promise<Daemon> {
  const [proxy, pinning, gateway] = await Promise.all([freePort(), freePort(), freePort()])
  const ports = {
    CLUSTER_IPFSPROXY_LISTENMULTIADDRESS: `/ip4/127.0.0.1/tcp/${proxy}`,
    CLUSTER_PINSVCAPI_HTTPLISTENMULTIADDRESS: `/ip4/127.0.0.1/tcp/${pinning}`,
    CLUSTER_GATEWAY_HTTPLISTENMULTIADDRESS: `/ip4/127.0.0.1/tcp/${gateway}`,
    ...(place === 'kubo' && {
      CLUSTER_IPFSHTTP_CONNECTSWARMSDELAY: '0s',
      CLUSTER_IPFSPROXY_NODEMULTIADDRESS: kubo!.api
    })
  }
  const daemon = await Daemon.init({ name: place, env: { ...env, ...ports }, initArgs })
  peers[place] = { daemon, proxy, pinning, gateway }
  return daemon
}

async function open(port: number, path: string, headers = {}, method = 'GET'): Promise<IncomingMessage> {
  const sent = request({ host: '127.0.0.1', port, path, method, headers, agent: false })
  return (await once(sent.end(), 'response').finally(() => sent.on('error', () => undefined)))[0]
}

async function get(...asked: Parameters<typeof open>) {
  const response = await open(...asked)
  return { status: response.statusCode, headers: response.headers, body: String(await buffer(response)) }
}

/** Waits until every peer answers with this status. */
async function untilAnswered(cid: string, status: number): Promise<void> {
  const path = `/ipfs/${cid}?format=raw`
  for (const { gateway } of Object.values(peers))
    await until(`${cid} has the status ${status}`, async () => (await get(gateway, path)).status === status)
}

async function deny(cid: string): Promise<void> {
  await peers.holder.daemon.client.denials.add(cid, REASON)
  await untilAnswered(cid, 410)
}

async function add(parts: Part[], more = {}): Promise<void> {
  const copies = { 'replication-min': '1', 'replication-max': '1', 'user-allocations': peers.holder.daemon.id }
  const added = await must(peers.holder.proxy, { command: 'add', parts, options: { ...copies, ...more } })
  for (const { Name, Hash } of linesOf(added)) cids[String(Name)] = String(Hash)
}

/** Each with the headers of its request. */
function gatewayRequests(): [string, Record<string, string>?][] {
  const [v0, host] = [parseCid(binary), { host: `${parseCid(site).toV1()}.ipfs.localhost` }]
  const block = Buffer.concat([
    Buffer.of(0x0a, 6 + TEXT.length, 8, 2, 0x12, TEXT.length),
    Buffer.from(TEXT),
    Buffer.of(0x18, TEXT.length)
  ])
  const paths = [
    text,
    binary,
    v0.toV1(),
    folder,
    `${folder}/inner.txt`,
    `${site}/bad.txt`,
    `${site}/bad-folder/inner.txt`
  ]
  return [
    ...paths.flatMap((path): [string, Record<string, string>?][] => [
      ...['', '?format=raw', '?format=car', '?format=tar'].map((query): [string] => [`/ipfs/${path}${query}`]),
      [`/ipfs/${path}`, { range: 'bytes=2-5' }],
      [`/ipfs/${path}`, { 'if-none-match': '*' }],
      [`/ipfs/${path}?format=raw`, { 'if-none-match': '*' }]
    ]),
    [`/ipfs/${binary}?format=car&entity-bytes=0:1`],
    [`/ipfs/${rawCidOf(v0.multihash.bytes)}?format=raw`],
    [`/ipfs/${unpackCid(String.fromCharCode(1, 0x70, 0, block.length, ...block))}`],
    [`/ipfs/${cids.document}?format=dag-json`],
    [`/ipfs/${site}/page/`],
    [`/ipfs/${site}/page/`, { 'if-none-match': '*' }],
    [`/ipns/${name}/bad.txt`],
    ['/', { host: `${v0.toV1()}.ipfs.localhost` }],
    ['/bad.txt', host],
    ['/old', host],
    ['/gone/page', host]
  ]
}

const upload = (content: string | Uint8Array): Pick<Call, 'parts'> => ({ parts: [{ path: 'again.txt', content }] })

/** The calls that must be refused, by their command. */
function refusedCalls(): Record<string, Omit<Call, 'command'>[]> {
  const through = `/ipfs/${site}/bad-folder/inner.txt`
  const reads = [`/ipfs/${binary}`, `/ipfs/${site}/bad.bin`, through, `/ipns/${name}/bad.txt`]
  const each = (paths: string[]) => paths.map((path) => ({ args: [path] }))
  const [all, immutable] = [each(reads), each(reads.slice(0, 3))]
  return {
    ...Object.fromEntries(['cat', 'ls', 'resolve', 'block/get', 'block/stat', 'dag/resolve'].map((one) => [one, all])),
    ...Object.fromEntries(['files/ls', 'files/read', 'files/stat'].map((one) => [one, immutable])),
    ...Object.fromEntries(['get', 'dag/export', 'dag/stat'].map((one) => [one, [...all, { args: [site] }]])),
    refs: all,
    'files/cp': immutable.map(({ args }) => ({ args: [...args, '/denied'] })),
    'files/write': [{ ...upload(DOCUMENT), args: ['/denied'], options: { create: 'true', 'raw-leaves': 'true' } }],
    'dag/get': [...all, { args: [`${cids.document}/field`] }],
    'object/diff': [{ args: [site, folder] }],
    'object/patch/add-link': [{ args: [site, 'new', text] }],
    'object/patch/rm-link': [{ args: [folder, 'inner.txt'] }],
    'pin/add': [...all, { args: [site, text] }],
    'pin/update': [{ args: [site, binary] }],
    'pin/ls': each([through]),
    'pin/rm': each([through]),
    add: [upload(TEXT), { ...upload(TEXT), options: { pin: 'false' } }],
    'block/put': [{ ...upload(DOCUMENT), options: { pin: 'true' } }, upload(DOCUMENT)],
    'dag/put': [{ ...upload(DOCUMENT), options: { 'store-codec': 'dag-json' } }],
    'dag/import': [upload(car), { ...upload(car), options: { 'pin-roots': 'false' } }]
  }
}

/** The commands that neither give nor take what is in a block. */
const WITHOUT_CONTENT =
  /^(?:(?:cid|key|name|repo|routing|stats|swarm)\/.*|files\/(?:mkdir|mv|rm|flush|chmod|touch)|id|version|diag\/healthy|provide\/once|block\/rm|refs\/local|pin\/verify)$/

before(async () => {
  kubo = withoutKubo ? undefined : await (await Kubo.init()).start()
  const [holder, ...clients] = await Promise.all(
    places.map((place) => initPeer(place, place === 'kubo' ? ['--ipfs', kubo!.api] : []))
  )
  await holder!.start().ready()
  for (const client of clients) await holder!.admitKubo(client)
  await Promise.all(clients.map((client) => client.start(['--client', '--bootstrap', holder!.address]).ready()))
  await add(SITE, { 'cid-version': '0' })
  await add([{ path: 'large', content: LARGE }])
  const put = { command: 'dag/put', ...upload(DOCUMENT), options: { 'store-codec': 'dag-json' } }
  cids.document = (linesOf(await must(peers.holder.proxy, put))[0]!.Cid as { '/': string })['/']
  ;[site, text, binary, folder] = [cids.site!, cids['site/bad.txt']!, cids['site/bad.bin']!, cids['site/bad-folder']!]
  car = await must(peers.holder.proxy, { command: 'dag/export', args: [site] })
  await holder!.client.names.create('www')
  name = (await holder!.client.names.publish('www', `/ipfs/${site}`)).name
  // This fills the caches, and shows that only the denial is the reason of each refusal.
  for (const { gateway } of Object.values(peers)) {
    await until('the name is known', async () => (await get(gateway, `/ipns/${name}/good.txt`)).status === 200)
    for (const [path, headers] of gatewayRequests())
      assert.match(String((await get(gateway, path, headers)).status), path === '/gone/page' ? /404/ : /^[23]/, path)
  }
})

after(async () => {
  await cleanUp(Object.values(peers).map(({ daemon }) => daemon))
  await kubo?.remove()
})

it('ends the downloads that are running, and no others', async () => {
  const path = `/ipfs/${cids.large}`
  // The gateway remembers the file of the first address, and has to resolve the second.
  for (const { gateway } of Object.values(peers)) await get(gateway, path, {}, 'HEAD')
  const running = Object.values(peers).flatMap(({ daemon, gateway, proxy }) => [
    open(gateway, path),
    open(gateway, `${path}?filename=new`),
    open(gateway, `${path}?format=car`),
    open(daemon.apiPort, path),
    open(proxy, `/api/v0/cat?arg=${path}`, {}, 'POST')
  ])
  const responses = await Promise.all(running)
  // An error before the body is read would be unhandled.
  for (const response of responses) response.on('error', () => undefined)
  const others = await Promise.all(Object.values(peers).map(({ daemon }) => open(daemon.apiPort, path)))
  await deny(text)
  for (const other of others) assert.ok((await buffer(other)).equals(LARGE))
  await deny(cids.large!)
  for (const [at, response] of responses.entries()) await assert.rejects(buffer(response), `download ${at}`)
})

describe('denied content', () => {
  before(async () => {
    for (const cid of denied()) await deny(cid)
  })

  for (const place of places) {
    it(`is gone at the gateway of the ${place}`, async () => {
      const { gateway } = peers[place]
      const cached: [string, object] = [`/ipfs/${text}`, { 'cache-control': 'only-if-cached' }]
      for (const [path, headers] of [...gatewayRequests(), cached])
        for (const method of ['GET', 'HEAD']) {
          const answer = await get(gateway, path, headers, method)
          assert.deepEqual([answer.status, answer.headers['cache-control']], [410, 'no-store'], `${method} ${path}`)
          assert.doesNotMatch(answer.body, /unlawful|4711/)
        }
      for (const format of ['car', 'tar']) await assert.rejects(get(gateway, `/ipfs/${site}?format=${format}`))
      assert.deepEqual(JSON.parse((await get(gateway, `/routing/v1/providers/${text}`)).body), { Providers: [] })
      assert.notDeepEqual(JSON.parse((await get(gateway, `/routing/v1/providers/${site}`)).body), { Providers: [] })
      assert.match((await get(gateway, `/ipfs/${site}/`)).body, /bad\.txt.*good\.txt/s)
      assert.equal((await get(gateway, '/fine', { host: `${parseCid(site).toV1()}.ipfs.localhost` })).body, 'lawful')
      assert.equal((await get(gateway, `/ipfs/${cids['site/bad-folder/inner.txt']}`)).body, PAGE)
    })

    it(`is refused by the proxy of the ${place}`, async () => {
      const { proxy } = peers[place]
      // Kubo changes its own files, and does not know the deny list. The proxy refuses to read them.
      for (const [command, calls] of Object.entries(refusedCalls()))
        for (const call of place === 'kubo' && /^files\/(?:cp|write)$/.test(command) ? [] : calls) {
          // A stream of bytes has no place for an error.
          const isCut = call.args?.[0] === site && /^(?:get|dag\/export)$/.test(command)
          if (isCut) await assert.rejects(send(proxy, { command, ...call }))
          else assert.match((await send(proxy, { command, ...call })).error ?? '', DENIED, `${command} ${call.args}`)
        }
      const answer = (command: string, arg: string, options = {}) => must(proxy, { command, args: [arg], options })
      assert.equal(String(await answer('cat', `${site}/good.txt`)), 'lawful')
      for (const command of ['ls', 'files/ls'])
        assert.match(String(await answer(command, `/ipfs/${site}`, { long: 'true' })), /bad\.bin.*good\.txt/)
      const inner = cids['site/bad-folder/inner.txt']!
      const listed = String(await must(proxy, { command: 'pin/ls', options: { type: 'indirect' } }))
      assert.deepEqual([listed.includes(folder), listed.includes(inner)], [true, false])
      assert.ok(!String(await answer('refs', site, { recursive: 'true' })).includes(inner))
      assert.equal(String(await must(proxy, { command: 'pin/verify' })), '')
    })

    it(`is refused by the REST API and the Pinning Service API of the ${place}`, async () => {
      const { daemon, pinning } = peers[place]
      const { client } = daemon
      for (const path of [binary, `${site}/bad.txt`, `${folder}/inner.txt`]) {
        const answer = await get(daemon.apiPort, `/ipfs/${path}`)
        assert.deepEqual([answer.status, answer.headers['cache-control']], [410, 'no-store'])
        await assert.rejects(client.pin(`/ipfs/${path}`), { code: 'content-denied' })
      }
      assert.equal(String(await readContent(daemon, `${site}/good.txt`)), 'lawful')
      await assert.rejects(client.versions.publish('www', folder), { code: 'content-denied' })
      const pinned = await fetch(`http://127.0.0.1:${pinning}/pins`, { method: 'POST', body: `{"cid":"${text}"}` })
      assert.equal(pinned.status, 410)
    })
  }

  it('has a refusal for each command of the proxy that has to do with content', () => {
    const parts = { peer: { version: '1' }, connector: {}, names: {}, ownNames: {}, hasKubo: false }
    const all = Object.keys(commandsOf(parts as never, '', undefined).commands)
    assert.deepEqual(new Set(all.filter((one) => !WITHOUT_CONTENT.test(one))), new Set(Object.keys(refusedCalls())))
  })

  it('does not come out of Kubo by its mutable files, or by another spelling of a command', {
    skip: withoutKubo
  }, async () => {
    const { proxy } = peers.kubo
    await must(proxy, { command: 'files/cp', args: [`/ipfs/${site}`, '/copy'] })
    const read = (path: string) => send(proxy, { command: 'files/read', args: [path] })
    assert.match((await read('/copy/bad.txt')).error!, DENIED)
    assert.equal(String((await read('/copy/good.txt')).body), 'lawful')
    assert.equal((await read('/copy/absent')).error, 'file does not exist')
    assert.match(String(await must(proxy, { command: 'files/ls' })), /"copy"/)
    for (const command of ['%63at', '/cat', `cat/${text}`])
      assert.match((await send(proxy, { command, args: [text] })).error!, /denied/)
  })

  // A reader can make a backup only until the next test creates an owner.
  it('is in the backup of an admin, and missing for a reader', async () => {
    const { client, api } = peers.holder.daemon
    const { token } = await client.tokenCreate({ role: 'read' })
    const given = async ({ backup }: typeof client): Promise<number> => {
      const frames = await Array.fromAsync(backup.blocks([text, site].map((cid) => parseCid(cid).bytes)))
      return frames.flat().filter(({ bytes }) => bytes !== undefined).length
    }
    const { daemon } = peers.holder
    const partial = await daemon.ctl('--token', token, 'backup', 'create', '--omit=names', `${daemon.folder}/saved`)
    assert.match(partial.stdout + partial.stderr, /it is denied and the backup lacks the role admin/)
    assert.notEqual(partial.code, 0)
    assert.equal((await daemon.ctl('backup', 'create', '--omit=names', `${daemon.folder}/saved`)).code, 0)
    assert.deepEqual([await given(client), await given(createClient({ baseUrl: api, token }))], [2, 1])
  })

  it('cannot be uploaded again, and the error names the file but not the reason', async () => {
    const { client, api, apiPort } = peers.holder.daemon
    await client.ownerCreate('tenant')
    const { token } = await client.tokenCreate({ role: 'pin', owner: 'tenant' })
    const { url } = await client.uploadUrl()
    const post = async (path: string, content: string | Buffer, headers = {}): Promise<string> => {
      const body = new FormData()
      body.append('file', new Blob([content as string]), 'again.txt')
      const answer = await fetch(new URL(path, `http://127.0.0.1:${apiPort}`), { method: 'POST', body, headers })
      assert.equal(answer.status, 410, path)
      return ((await answer.json()) as { message: string }).message
    }
    const expected = `the block ${text} of "again.txt" is denied by the operators of this cluster`
    for (const path of ['/add', '/add?shard=true', '/versions/www/upload', url])
      assert.equal(await post(path, TEXT), expected)
    assert.equal(await post('/add', TEXT, { authorization: `Bearer ${token}` }), expected)
    assert.match(await post('/add?format=car', car), DENIED)
    const lines = await Array.fromAsync(client.pinMany([{ cid: text }, { cid: cids['site/good.txt']! }]))
    assert.deepEqual(
      lines.map(({ error }) => DENIED.test(error)),
      [true, false]
    )

    const owner = createClient({ baseUrl: api, token })
    await assert.rejects(owner.pin(text), { code: 'content-denied' })
    await owner.pin(site)
    await until('the pin has failed', async () => DENIED.test(JSON.stringify(await owner.status(site))))
    assert.match((await send(peers.holder.proxy, { command: 'block/put', ...upload(DOCUMENT), token })).error!, DENIED)
  })

  it('is copied by members and survives collections, so that removing the denial undoes everything', async () => {
    const { client } = peers.holder.daemon
    const daemons = Object.values(peers).map(({ daemon }) => daemon)
    if (kubo !== undefined) await kubo.ipfs('files', 'rm', '-r', '/copy')
    await client.unpin(site)
    assert.equal((await Array.fromAsync(client.restorePins({ cids: [site] })))[0]?.error, '')
    await untilStatus([peers.holder.daemon], site, 'pinned')
    await client.repoGc()
    for (const place of places.slice(1))
      assert.equal(
        (await get(peers[place].gateway, `/ipfs/${site}/`, { 'cache-control': 'only-if-cached' })).status,
        412
      )
    await client.pin(site, { replicationFactorMin: -1, replicationFactorMax: -1 })
    await untilStatus(daemons, site, 'pinned')
    await client.repoGc()
    for (const cid of denied()) await client.denials.remove(cid)
    for (const cid of [text, binary, folder]) await untilAnswered(cid, 200)
    await peers.holder.daemon.stop('SIGKILL')
    for (const place of places.slice(1)) {
      const exported = await must(peers[place].proxy, {
        command: 'dag/export',
        args: [site],
        options: { offline: 'true' }
      })
      assert.ok(exported.equals(car))
    }
  })
})

it('a public node gives a Kubo no denied block, until the denial is removed', {
  skip: skipWithoutHosts || withoutKubo
}, async (t) => {
  const bed = await Bed.of(t)
  const host = await bed.host('peer', { lan: '10.0.0.1/24' })
  const stranger = await Kubo.init()
  t.after(() => stranger.remove())
  Object.assign(host.env, stranger.env, { CLUSTER_EMBEDDED_NETWORK: 'public' })
  const ipfs = outsideProgram('ipfs').command.map(quote).join(' ')
  await host.run('quorate-service init')
  const file = host.file('.quorate', 'service.json')
  const settings = JSON.parse(await readFile(file, 'utf8'))
  Object.assign(settings.ipfs_connector.embedded, { bootstrap_multiaddress: [], routers: [] })
  await writeFile(file, JSON.stringify(settings))
  await Promise.all([
    host.start('quorate-service daemon').ready(),
    host.start(`${ipfs} daemon`).logged('Daemon is ready')
  ])
  const add = async (bytes: number): Promise<string> => {
    await writeFile(host.file('data'), randomBytes(bytes))
    return (await host.run('quorate-ctl add -Q data')).trim()
  }
  // Bitswap answers the question for a small block with the block, and for a large one with an offer.
  const [small, large, allowed] = [await add(100), await add(100_000), await add(100_000)]
  for (const cid of [small, large]) await host.run(`quorate-ctl deny add ${cid} --reason test`)
  const { ipfs: node } = await host.json<{ ipfs: { id: string } }>('http://127.0.0.1:9094/id')
  await host.run(`${ipfs} swarm connect /ip4/127.0.0.1/tcp/4001/p2p/${node.id}`)
  await host.run(`${ipfs} --timeout 30s block stat ${allowed}`)
  for (const { stderr } of await Promise.all(
    [small, large].map((cid) => host.attempt(`${ipfs} --timeout 2s block stat ${cid}`))
  ))
    assert.match(stderr, /deadline exceeded/)
  await host.run(`quorate-ctl deny rm ${large}`)
  await until(
    'Kubo gets the block',
    async () => (await host.attempt(`${ipfs} --timeout 2s block stat ${large}`)).code === 0
  )
})
