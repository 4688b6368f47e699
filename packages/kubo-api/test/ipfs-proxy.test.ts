/** Calls the IPFS proxy as Kubo's clients do: with the embedded node, and in front of a fake Kubo. */

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer, request as httpRequest, type IncomingMessage } from 'node:http'
import type { AddressInfo } from 'node:net'
import { after, before, describe, it } from 'node:test'
import { encode } from '@ipld/dag-pb'
import { type AddOptions, type Pin, PinNotFoundError } from '@quorate/client/api'
import { type IpfsConnector, IpfsRequestError } from '@quorate/ipfs'
import { blockKey, DenyList, matchesCid } from '@quorate/ipfs/dag'
import type { AccessTokens, ClusterPeer, StoredToken } from '@quorate/ports'
import { importer } from 'ipfs-unixfs-importer'
import { CID } from 'multiformats/cid'
import * as Digest from 'multiformats/hashes/digest'
import { defaultDocument } from '../../config/src/document.ts'
import { readDocument } from '../../config/src/load.ts'
import { objectAt } from '../../config/src/schema.ts'
import { ipfsClusterSecret } from '../../config/test/ipfs-cluster-folder.ts'
import { clusterTokens } from '../../service/src/cluster/access/cluster-tokens.ts'
import { cidV0, cidV1, examplePin, fakePeer, peerA } from '../../service/test/api/rest/api-server.ts'
import { silent } from '../../service/test/cluster/consensus/fakes.ts'
import { testCid } from '../../service/test/state/fixtures.ts'
import { createIpfsProxy } from '../src/ipfs-proxy.ts'

function proxySection(settings: object) {
  const document = defaultDocument({ kind: 'embedded' })
  Object.assign(objectAt(document, ['cluster'])!, { secret: ipfsClusterSecret })
  Object.assign(objectAt(document, ['api', 'ipfsproxy'])!, { listen_multiaddress: '/ip4/127.0.0.1/tcp/0', ...settings })
  return readDocument(document, '/tmp/none', {}, 'a test').api.ipfsproxy!
}

const running: { stop(): Promise<void> }[] = []
after(() => Promise.all(running.map((proxy) => proxy.stop())))

async function serve(
  peer: ClusterPeer,
  connector: IpfsConnector,
  hasKubo: boolean,
  settings = {},
  tokens?: AccessTokens,
  kuboSecret = '',
  denyList = DenyList.empty
) {
  const parts = {
    peer,
    connector,
    hasKubo,
    kuboSecret,
    denyList: { get: () => denyList, watch: () => () => undefined },
    logger: silent,
    notReady: () => undefined,
    ...(tokens && { tokens })
  }
  const proxy = createIpfsProxy(parts, proxySection(settings))
  await proxy.start()
  running.push(proxy)
  const url = `http://127.0.0.1:${proxy.addresses()[0]!.split('/').at(-1)}/api/v0`
  const call = async (command: string, sent: RequestInit = {}) => {
    const response = await fetch(`${url}/${command}`, { method: 'POST', ...sent })
    const text = await response.text()
    return {
      status: response.status,
      headers: response.headers,
      text,
      lines: () =>
        text
          .trim()
          .split('\n')
          .map((line) => JSON.parse(line))
    }
  }
  return Object.assign(call, { url })
}

function tokensInMemory(): ReturnType<typeof clusterTokens> {
  const records = new Map<string, StoredToken>()
  return clusterTokens({
    records: () => records,
    create: async (record) => void records.set(record.id, record),
    revoke: async (id) => void records.delete(id)
  })
}

const upload = (name: string, content: string): RequestInit => {
  const body = new FormData()
  body.append('file', new Blob([content]), name)
  return { body }
}

describe('the IPFS proxy with the embedded node', () => {
  const blocks = new Map<string, Uint8Array>()
  const pins = new Map<string, Pin>()
  let addOptions: AddOptions | undefined
  const find = (cid: string): Pin => {
    const pin = pins.get(cid)
    if (pin === undefined) throw new PinNotFoundError()
    return pin
  }
  const peer = fakePeer({
    pinPath: async (path, options) => {
      const pin = { ...examplePin, ...options, cid: path.replace('/ipfs/', '') }
      pins.set(pin.cid, pin)
      return pin
    },
    pin: async (cid, { pinUpdate = '' }, call) => {
      const pin = { ...find(pinUpdate), cid }
      pins.delete(call?.replaces ?? cid)
      pins.set(cid, pin)
      return pin
    },
    unpin: async (cid) => {
      const pin = find(cid)
      pins.delete(cid)
      return pin
    },
    unpinPath: async (path) => {
      const pin = find(path.replace('/ipfs/', ''))
      pins.delete(pin.cid)
      return pin
    },
    allocation: async (cid) => ({ pin: find(cid), stale: false }),
    allocations: async function* () {
      yield* pins.values()
    },
    add: async function* (entries, options) {
      addOptions = options
      for await (const { path, content } of entries) {
        let size = 0
        for await (const part of content) size += part.length
        yield { name: path, cid: path === 'two' ? folder.toString() : cidV0, bytes: 0, size, allocations: [] }
      }
    }
  })
  const connector = {
    id: async () => ({ id: peerA, addresses: ['/ip4/127.0.0.1/tcp/4001'], error: '' }),
    swarmPeers: async () => [peerA],
    resolve: async (path: string) => path.replace('/ipfs/', '').split('/')[0],
    getBlock: async (cid: string) => {
      const bytes = blocks.get(blockKey(CID.parse(cid)))
      if (bytes === undefined) throw new IpfsRequestError(`block ${cid} is not on this node`, 'not-found')
      return bytes
    },
    putBlocks: async (added: AsyncIterable<{ cid: string; bytes: Uint8Array }>) => {
      for await (const some of added)
        for (const { cid, bytes } of [some].flat()) blocks.set(blockKey(CID.parse(cid)), bytes)
      return { release: () => undefined }
    }
  } as unknown as IpfsConnector
  let call: Awaited<ReturnType<typeof serve>>
  let folder: CID
  before(async () => {
    call = await serve(peer, connector, false)
    const store = {
      put: async (cid: CID, bytes: Uint8Array) => {
        blocks.set(blockKey(cid), bytes)
        return cid
      }
    }
    const content = [Buffer.from('0123456789')]
    for await (const { cid } of importer([{ path: 'a/digits.txt', content }], store as never)) folder = cid
  })

  it('pins, lists and unpins in the cluster', async () => {
    assert.deepEqual((await call(`pin/add?arg=${cidV0}&name=one`)).lines(), [{ Pins: [cidV0] }])
    assert.deepEqual((await call('pin/ls')).lines(), [{ Keys: { [cidV0]: { Type: 'recursive', Name: 'one' } } }])
    assert.deepEqual((await call('pin/ls?stream=true')).lines(), [{ Cid: cidV0, Type: 'recursive', Name: 'one' }])
    assert.deepEqual((await call(`pin/update?arg=${cidV0}&arg=${cidV1}`)).lines(), [{ Pins: [cidV0, cidV1] }])
    // The fake node resolves every path to its root.
    assert.deepEqual((await call(`pin/update?arg=/ipfs/${cidV1}/a&arg=/ipfs/${cidV0}/b`)).lines(), [
      { Pins: [cidV1, cidV0] }
    ])
    assert.deepEqual((await call(`pin/ls?arg=/ipfs/${cidV0}/b`)).lines(), [
      { Keys: { [cidV0]: { Type: 'recursive', Name: 'one' } } }
    ])
    assert.deepEqual((await call(`pin/rm/${cidV0}`)).lines(), [{ Pins: [cidV0] }])
    assert.equal(pins.size, 0)
    assert.deepEqual((await call('pin/ls')).lines(), [{ Keys: {} }])
  })

  it('lists only pins of a type, and refuses an unknown one', async () => {
    pins.set(cidV0, { ...examplePin, cid: cidV0, name: '', mode: 'direct' })
    assert.deepEqual((await call(`pin/ls?arg=${cidV0}&type=direct`)).lines(), [
      { Keys: { [cidV0]: { Type: 'direct', Name: '' } } }
    ])
    assert.match((await call(`pin/ls?arg=${cidV0}&type=recursive`)).text, /is not pinned/)
    assert.deepEqual((await call('pin/ls?type=recursive')).lines(), [{ Keys: {} }])
    assert.match((await call('pin/ls?type=pinned')).text, /invalid type 'pinned', must be one of/)
    pins.clear()
  })

  it('lists only pins whose name contains a text, and all that the arguments name', async () => {
    pins.set(cidV0, { ...examplePin, cid: cidV0, name: 'Report 1' })
    pins.set(cidV1, { ...examplePin, cid: cidV1, name: 'photos' })
    const listed = async (query: string) => Object.keys((await call(`pin/ls?${query}`)).lines()[0].Keys)
    assert.deepEqual(await listed('name=port'), [cidV0])
    assert.deepEqual(await listed('name=report'), [])
    assert.deepEqual(await listed(`arg=${cidV0}&arg=${cidV1}`), [cidV0, cidV1])
    assert.match((await call(`pin/ls?arg=${cidV0}&arg=${testCid(1)}`)).text, /is not pinned/)
    pins.clear()
  })

  it('lists many pins in one object', async () => {
    const cids = Array.from({ length: 2_000 }, (_, at) => testCid(at))
    for (const cid of cids) pins.set(cid, { ...examplePin, cid, name: '' })
    const keys = Object.fromEntries(cids.map((cid) => [cid, { Type: 'recursive', Name: '' }]))
    assert.deepEqual((await call('pin/ls')).lines(), [{ Keys: keys }])
    pins.clear()
    const missing = await call(`pin/rm?arg=${cidV1}`)
    assert.equal(missing.status, 500)
    assert.deepEqual(missing.lines(), [{ Message: 'not pinned or pinned indirectly', Code: 0, Type: 'error' }])
  })

  it('adds files, and answers as Kubo does', async () => {
    const { lines, headers } = await call('add?progress=false', upload('hello.txt', 'hello'))
    assert.deepEqual(lines(), [{ Name: 'hello.txt', Hash: cidV0, Size: '5' }])
    assert.equal(headers.get('x-chunked-output'), '1')
    const other = await call('add?nocopy=true&inline=false', upload('hello.txt', 'hello'))
    assert.match(other.text, /nocopy=true is not supported/)
  })

  it('adds files with another hash function in raw blocks, as Kubo does', async () => {
    for (const [query, cidVersion, rawLeaves] of [
      ['hash=sha2-256', 0, false],
      ['hash=blake3', 1, true],
      ['hash=blake3&raw-leaves=false', 1, false]
    ]) {
      await call(`add?${query}`, upload('hello.txt', 'hello'))
      assert.deepEqual([addOptions?.cidVersion, addOptions?.rawLeaves], [cidVersion, rawLeaves], String(query))
    }
  })

  it('reads files, directories and blocks', async () => {
    assert.match((await call('repo/version')).lines()[0].Version, /^\d/)
    const [{ Objects }] = (await call(`ls?arg=${folder}`)).lines()
    const [link] = Objects[0].Links
    assert.deepEqual([link.Name, link.Type, link.Size], ['digits.txt', 2, 10])
    assert.match((await call(`get?arg=${folder}`)).text, /digits\.txt.*ustar.*0123456789/s)
    assert.equal((await call(`refs?arg=${folder}&format=<linkname>`)).lines()[0].Ref, 'digits.txt')
    assert.equal((await call(`cat?arg=${link.Hash}`)).text, '0123456789')
    assert.equal((await call(`cat?arg=${link.Hash}&offset=3&length=4`)).text, '3456')
    assert.equal((await call(`cat?arg=${link.Hash}&offset=10`)).text, '')
    assert.deepEqual((await call(`refs?arg=${folder}`)).lines(), [{ Ref: link.Hash, Err: '' }])
    const [put] = (await call('block/put', upload('block', 'a block'))).lines()
    assert.ok(matchesCid(CID.parse(put.Key), Buffer.from('a block')))
    assert.equal((await call(`block/get?arg=${put.Key}`)).text, 'a block')
    assert.deepEqual((await call(`block/stat?arg=${put.Key}`)).lines(), [{ Key: put.Key, Size: 7 }])
    assert.equal((await call('id')).lines()[0].ID, peerA)
  })

  it('answers for all arguments and all files of a request', async () => {
    const form = new FormData()
    for (const text of ['one', 'two']) form.append('file', new Blob([text]), text)
    const [one, two] = (await call('block/put', { body: form })).lines().map(({ Key }) => Key)
    const args = `arg=${one}&arg=${two}`
    const { text, headers } = await call(`cat?${args}`)
    assert.deepEqual([text, headers.get('x-content-length')], ['onetwo', '6'])
    assert.equal((await call(`cat?${args}&offset=2&length=2`)).text, 'et')
    const { Objects } = JSON.parse((await call(`ls?${args}&arg=${folder}`)).text)
    assert.deepEqual(
      Objects.map(({ Hash, Links }: { Hash: string; Links: object[] }) => [Hash, Links.length]),
      [
        [one, 0],
        [two, 0],
        [folder.toString(), 1]
      ]
    )
    assert.equal((await call(`refs?arg=${one}&arg=${folder}`)).lines().length, 1)
    assert.equal((await call('dag/import', { body: form })).lines().length, 2)
  })

  it('begins to list a directory before it has read all of it', async () => {
    // Only the first eight shards exist, so the whole directory cannot be read.
    const Data = Uint8Array.of(0x08, 5, 0x12, 1, 0, 0x28, 0x22, 0x30, 0x80, 2)
    const branches = Array.from({ length: 256 }, (_, at) => at.toString(16).toUpperCase().padStart(2, '0'))
    const shardAt = (at: number): CID => CID.createV1(0x70, Digest.create(0x12, Buffer.alloc(32, 0).fill(at, 1)))
    const files = branches.map((branch) => ({ Name: `${branch}file`, Hash: folder, Tsize: 1 }))
    for (let at = 0; at < 8; at++) blocks.set(blockKey(shardAt(at)), encode({ Data, Links: files }))
    const cid = CID.createV1(0x70, Digest.create(0x12, Buffer.alloc(32, 1)))
    const Links = branches.map((Name, at) => ({ Name, Hash: shardAt(at), Tsize: 1 }))
    blocks.set(blockKey(cid), encode({ Data, Links }))
    const response = await fetch(`${call.url}/ls?arg=${cid}&resolve-type=false&size=false`, { method: 'POST' })
    for await (const part of response.body!) {
      assert.match(Buffer.from(part).toString(), /^{"Objects":\[{"Hash":"bafy.*","Links":\[{"Name":"file"/)
      break
    }
  })

  it('refuses a format of refs that makes a line of any length from a long name', async () => {
    const cid = CID.createV1(0x70, Digest.create(0x12, Buffer.alloc(32, 9)))
    blocks.set(blockKey(cid), encode({ Links: [{ Name: 'n'.repeat(1_000_000), Hash: folder, Tsize: 1 }] }))
    const { status, text } = await call(`refs?arg=${cid}&format=${'<linkname>'.repeat(200)}`)
    assert.equal(status, 400)
    assert.match(text, /format has more than/)
  })

  it('refuses commands that it does not know, and those that a link in a web page runs', async () => {
    const unknown = await call('key/sign')
    assert.equal(unknown.status, 500)
    assert.match(unknown.lines()[0].Message, /does not support \/api\/v0\/key\/sign\. It supports key\/gen/)
    assert.match((await call('diag/sys')).lines()[0].Message, /It supports add, block\/get/)
    assert.equal((await call(`pin/rm?arg=${cidV0}`, { method: 'GET' })).status, 405)
    assert.equal((await call(`pin/rm?arg=${cidV0}`, { headers: { Origin: 'http://example.org' } })).status, 403)
    assert.equal((await call('pin/add')).status, 400)
  })

  it('serves the web pages and host names that its messages say to add to the configuration', async () => {
    const page = { headers: { Origin: 'https://app.example.org' } }
    // `fetch` sends no other Host than that of the URL.
    const askHost = async (url: string): Promise<IncomingMessage> => {
      const sent = httpRequest(`${url}/id`, { method: 'POST', headers: { Host: 'ipfs.example.org' } }).end()
      const [answer] = (await once(sent, 'response')) as [IncomingMessage]
      return answer
    }
    assert.match((await call('id', page)).text, /not in api\.ipfsproxy\.cors_allowed_origins/)
    const refused = await askHost(call.url)
    assert.equal(refused.statusCode, 403)
    assert.match(Buffer.concat(await refused.toArray()).toString(), /add it to api\.ipfsproxy\.allowed_hosts/)

    const open = await serve(peer, connector, false, {
      cors_allowed_origins: ['https://app.example.org'],
      allowed_hosts: ['ipfs.example.org']
    })
    const { status, headers } = await open('id', page)
    assert.deepEqual([status, headers.get('access-control-allow-origin')], [200, 'https://app.example.org'])
    assert.equal((await askHost(open.url)).resume().statusCode, 200)
  })
})

describe('the IPFS proxy in front of Kubo', () => {
  it('sends other commands on, with their bodies, and the answers back', async () => {
    const kubo = createServer((request, response) => {
      let body = ''
      request.on('data', (part) => {
        body += part
      })
      request.on('end', () =>
        response.writeHead(201, { 'X-From': 'kubo' }).end(`${request.method} ${request.url} ${body}`)
      )
    }).listen(0, '127.0.0.1')
    await once(kubo, 'listening')
    after(() => kubo.close())
    const { port } = kubo.address() as AddressInfo
    const call = await serve(fakePeer({}), {} as IpfsConnector, true, {
      node_multiaddress: `/ip4/127.0.0.1/tcp/${port}`
    })
    const { status, headers, text } = await call('key/list?l=true', { body: 'some text' })
    assert.deepEqual([status, headers.get('x-from'), text], [201, 'kubo', 'POST /api/v0/key/list?l=true some text'])
    assert.equal((await call('repo/stat')).lines()[0].RepoSize, 10)
  })

  it('keeps what Kubo answers to a caller with a token out of shared caches', async () => {
    const kubo = createServer((_request, response) =>
      response.writeHead(200, { 'Cache-Control': 'public, max-age=9' }).end()
    )
    await once(kubo.listen(0, '127.0.0.1'), 'listening')
    after(() => kubo.close())
    const tokens = tokensInMemory()
    const settings = { node_multiaddress: `/ip4/127.0.0.1/tcp/${(kubo.address() as AddressInfo).port}` }
    const call = await serve(fakePeer({}), {} as IpfsConnector, true, settings, tokens)
    const { token } = await tokens.create({ name: '', role: 'admin', expireAtMs: undefined })
    const { headers } = await call('cat', { method: 'GET', headers: { Authorization: `Bearer ${token}` } })
    assert.equal(headers.get('cache-control'), 'private, max-age=9')
  })

  it('ends an answer without an end when the access token is revoked', async () => {
    const revoked = Promise.withResolvers<void>()
    const kubo = createServer((_request, response) => {
      response.write('before')
      void revoked.promise.then(() => response.write('after'))
    }).listen(0, '127.0.0.1')
    await once(kubo, 'listening')
    after(() => kubo.close())
    const { port } = kubo.address() as AddressInfo
    const tokens = tokensInMemory()
    const settings = { node_multiaddress: `/ip4/127.0.0.1/tcp/${port}` }
    const { url } = await serve(fakePeer({}), {} as IpfsConnector, true, settings, tokens)
    const { id, token } = await tokens.create({ name: '', role: 'admin', expireAtMs: undefined })
    const headers = { Authorization: `Bearer ${token}` }
    const reader = (await fetch(`${url}/log/tail`, { method: 'POST', headers })).body!.getReader()
    assert.equal(Buffer.from((await reader.read()).value!).toString(), 'before')
    await tokens.revoke(id)
    revoked.resolve()
    await assert.rejects(reader.read())
  })

  it("adds Kubo's secret only for callers with a token, and only to commands that read or pin", async () => {
    const kubo = createServer((request, response) => response.end(request.headers.authorization ?? 'none'))
    await once(kubo.listen(0, '127.0.0.1'), 'listening')
    after(() => kubo.close())
    const tokens = tokensInMemory()
    const settings = { node_multiaddress: `/ip4/127.0.0.1/tcp/${(kubo.address() as AddressInfo).port}` }
    const call = await serve(fakePeer({}), {} as IpfsConnector, true, settings, tokens, 'bearer:of-kubo')
    const admin = `Bearer ${(await tokens.create({ name: '', role: 'admin', expireAtMs: undefined })).token}`
    for (const [command, sent, received] of [
      ['cat', admin, 'Bearer of-kubo'],
      ['config/show', admin, 'none'],
      ['pin/ls/x/..%2f..%2f..%2fconfig', admin, 'none'],
      ['cat', '', 'none'],
      ['cat', 'Bearer own', 'Bearer own'],
      ['version', '', 'Bearer of-kubo']
    ] as const) {
      const { text } = await call(command, { headers: sent === '' ? {} : { Authorization: sent } })
      assert.equal(text, received, `${command} with "${sent}"`)
    }
  })

  it('pins in the cluster what Kubo stores and is asked to pin', async () => {
    const answers: Readonly<Record<string, object>> = {
      'block/put': { Key: cidV0, Size: 3 },
      'dag/put': { Cid: { '/': cidV0 } },
      'dag/import': { Root: { Cid: { '/': cidV0 }, PinErrorMsg: '' } }
    }
    const kubo = createServer((request, response) => {
      const name = request.url!.split('?')[0]!.replace('/api/v0/', '')
      request.resume()
      const isRefused = request.url!.includes('format=wrong')
      response.statusCode = isRefused ? 500 : 200
      response.end(`${JSON.stringify(isRefused ? { Message: 'no such format' } : answers[name])}\n`)
    }).listen(0, '127.0.0.1')
    await once(kubo, 'listening')
    after(() => kubo.close())
    const pinned: string[] = []
    const peer = fakePeer({
      pin: async (cid) => {
        pinned.push(cid)
        return examplePin
      }
    })
    const { port } = kubo.address() as AddressInfo
    const call = await serve(peer, {} as IpfsConnector, true, { node_multiaddress: `/ip4/127.0.0.1/tcp/${port}` })
    for (const [command, isPinned] of [
      ['block/put?pin=true', true],
      ['block/put', false],
      ['dag/put?pin=true', true],
      ['dag/put', false],
      ['dag/import?allow-big-block=true', true],
      ['dag/import?pin-roots=false', false]
    ] as const) {
      pinned.length = 0
      assert.deepEqual((await call(command, upload('a', 'abc'))).lines(), [answers[command.split('?')[0]!]])
      assert.deepEqual(pinned, isPinned ? [cidV0] : [], command)
    }
    const refused = await call('block/put?pin=true&format=wrong', upload('a', 'abc'))
    assert.deepEqual([refused.status, refused.lines()[0].Message], [500, 'no such format'])
  })

  it('lets clients without a token only read, if the configuration says so', async () => {
    const call = await serve(fakePeer({}), {} as IpfsConnector, true, {
      node_multiaddress: '/ip4/127.0.0.1/tcp/1',
      anonymous_role: 'read'
    })
    assert.equal((await call('pin/ls')).status, 200)
    for (const [command, role] of Object.entries({
      'pin/add?arg=x': 'pin',
      'config?arg=x': 'admin',
      shutdown: 'admin'
    })) {
      const { status, text } = await call(command)
      assert.equal(status, 403, command)
      assert.match(text, new RegExp(`needs the role ${role}`))
    }
  })

  it('copies the configured headers of Kubo to its own answers, and keeps them for a while', async () => {
    let asked = 0
    const kubo = createServer((request, response) => {
      if (request.url === '/api/v0/id') asked++
      response.setHeader('X-Region', 'eu').setHeader('X-Other', 'x').end('{}')
    })
    await once(kubo.listen(0, '127.0.0.1'), 'listening')
    running.push({ stop: async () => void kubo.close() })
    const settings = {
      node_multiaddress: `/ip4/127.0.0.1/tcp/${(kubo.address() as AddressInfo).port}`,
      extract_headers_extra: ['X-Region', 'X-Missing'],
      extract_headers_path: '/api/v0/id'
    }
    const call = await serve(fakePeer({}), {} as IpfsConnector, true, settings)
    for (let time = 0; time < 2; time++) {
      const { headers } = await call('pin/ls')
      assert.deepEqual([headers.get('x-region'), headers.get('x-other')], ['eu', null])
    }
    assert.equal(asked, 1)
  })

  it('says that Kubo does not answer', async () => {
    const call = await serve(fakePeer({}), {} as IpfsConnector, true, { node_multiaddress: '/ip4/127.0.0.1/tcp/1' })
    const { status, lines } = await call('id')
    assert.equal(status, 500)
    assert.match(lines()[0].Message, /cannot reach Kubo at \/ip4\/127\.0\.0\.1\/tcp\/1/)
  })
})

it('answers in place of Kubo only the callers that Kubo admits', async (t) => {
  const kubo = createServer(({ headers }, response) =>
    response.writeHead(headers.authorization === 'Bearer key' ? 400 : 403).end()
  )
  await once(kubo.listen(0, '127.0.0.1'), 'listening')
  t.after(() => kubo.close())
  const settings = { node_multiaddress: `/ip4/127.0.0.1/tcp/${(kubo.address() as AddressInfo).port}` }
  const denyList = DenyList.of([{ cid: cidV0, erasedIndex: 0 }])
  const call = await serve({} as ClusterPeer, {} as IpfsConnector, true, settings, undefined, 'bearer:key', denyList)
  const inline = CID.createV1(0x55, Digest.create(0, Buffer.from('text')))
  assert.equal((await call(`block/get?arg=${inline}`)).status, 403)
  assert.equal((await call(`block/get?arg=${inline}`, { headers: { authorization: 'Bearer key' } })).text, 'text')
})
