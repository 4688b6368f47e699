import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { describe, it } from 'node:test'
import { ApiError, type ContentEntry, createClient, hideTokenSecrets, type ReadOptions } from '@quorate/client'
import type { RestApiSection } from '@quorate/config'
import { IpfsRequestError } from '@quorate/ipfs'
import { blockKey, DenyList, parseCid } from '@quorate/ipfs/dag'
import { clusterClock } from '@quorate/rules'
import { type ImportCandidate, type ImporterOptions, importer } from 'ipfs-unixfs-importer'
import type { CID } from 'multiformats/cid'
import { createRestApi } from '../../../src/api/rest/rest-api.ts'
import { silent } from '../../cluster/consensus/fakes.ts'
import { fakePeer, section } from './api-server.ts'
import { memoryTokens } from './memory-tokens.ts'

const png = Buffer.concat([Buffer.from('89504e470d0a1a0a', 'hex'), randomBytes(100)])
const large = randomBytes(700_000)
const files: ImportCandidate[] = [
  { path: 'top/a.txt', content: Buffer.from('hello'), mode: 0o600, mtime: { secs: 1_700_000_000n, nsecs: 5 } },
  { path: 'top/large', content: large },
  { path: 'top/page.html', content: Buffer.from('<script>alert(1)</script>') },
  { path: 'top/picture', content: png },
  { path: 'top/sub/image.svg', content: Buffer.from('<svg xmlns="http://www.w3.org/2000/svg"/>') },
  { path: 'top/sub/large', content: large }
]

/** Starts peers that share their tokens. Only the IPFS network has the blocks, until they are put on `members`. */
async function serve(entries = files, options: ImporterOptions = {}, config: Partial<RestApiSection> = {}) {
  const network = new Map<string, Uint8Array>()
  const members = new Map<string, Uint8Array>()
  const cids = new Map<string, CID>()
  const store = { put: async (cid: CID, bytes: Uint8Array) => network.set(blockKey(cid), bytes) && cid }
  for await (const { path = '', cid } of importer(structuredClone(entries), store as never, options))
    cids.set(path, cid)
  const root = cids.get('top')!.toString()
  const state = { fetches: 0, denied: DenyList.empty }
  const tokens = memoryTokens()
  const parts = {
    peer: fakePeer({
      blocks: {
        async *read(_purpose, asked) {
          for (const cid of asked) yield { cid, bytes: members.get(blockKey(cid)) }
        }
      }
    }),
    connector: {
      async getBlock(cid: string, { isLocal = false } = {}) {
        if (!isLocal) state.fetches++
        const bytes = isLocal ? undefined : network.get(blockKey(parseCid(cid)))
        if (bytes === undefined) throw new IpfsRequestError(`block ${cid} is missing`, 'not-found')
        return bytes
      }
    },
    names: {
      async resolve(name: string) {
        if (name !== 'example.org') throw new ApiError('content-not-found', `${name} has no value`)
        return { root, segments: ['sub'], ttlMs: 0 }
      }
    },
    denyList: { get: () => state.denied },
    tokens,
    agent: { datacenters: { local: 'dc1' } } as never,
    logger: silent,
    notReady: () => undefined
  }
  const apis = [0, 1].map(() => createRestApi(parts, { ...section, ...config }))
  for (const api of apis) await api.start()
  const [baseUrl = '', otherUrl = ''] = apis.map((api) => `http://127.0.0.1:${api.addresses()[0]!.split('/').at(-1)}`)
  const contentAs = (more: object = {}) => createClient({ baseUrl, ...more }).content
  return {
    ...{ root, cids, network, members, state, tokens, baseUrl, otherUrl, contentAs, content: contentAs() },
    read: (path: string, more?: ReadOptions) => bytesOf(contentAs().read(path, more)),
    deny(path: string) {
      state.denied = DenyList.of([{ cid: cids.get(path)!.toString(), erasedIndex: 0 }])
    },
    [Symbol.asyncDispose]: async () => void (await Promise.all(apis.map((api) => api.stop())))
  }
}

const bytesOf = async (pieces: AsyncIterable<Uint8Array>) => Buffer.concat(await Array.fromAsync(pieces))
const statusOf = async (url: string): Promise<number> => {
  const response = await fetch(url)
  await response.arrayBuffer()
  return response.status
}

/** Returns the CIDs of the blocks in a CAR file, which must all be of version 1 with SHA-256. */
function blocksIn(car: Buffer): string[] {
  const cids: string[] = []
  for (let at = 0, isHeader = true; at < car.length; isHeader = false) {
    let length = 0
    for (let shift = 0, byte = 0x80; byte >= 0x80; shift += 7) {
      byte = car[at++]!
      length += (byte & 0x7f) << shift
    }
    if (!isHeader) cids.push(car.toString('hex', at, at + 36))
    at += length
  }
  return cids
}

describe('a listing', () => {
  it('describes a folder and its entries, also behind an IPNS name', async () => {
    await using peer = await serve()
    const { entry, entries, next } = await peer.content.list(peer.root)
    assert.deepEqual([entry.type, entry.cid, next], ['directory', peer.root, undefined])
    const cid = peer.cids.get('top/a.txt')!.toString()
    const text = { name: 'a.txt', cid, type: 'file', size: 5, mode: 0o600, mtime: 1_700_000_000, mtimeNsecs: 5 }
    assert.deepEqual(entries[0], text)
    assert.deepEqual([entries[1]!.size, entries[4]!.type], [large.length, 'directory'])
    assert.deepEqual((await peer.content.list(`${peer.root}/a.txt`)).entry, text)
    const named = await peer.content.list('/ipns/example.org')
    assert.deepEqual([named.path, named.entries.length], [`/ipfs/${peer.root}/sub`, 2])
    await assert.rejects(peer.content.list(`${peer.root}/absent`), { code: 'content-not-found' })
  })

  it('pages through a sharded folder, and reads as few blocks for a late page as for the first', async () => {
    const many = Array.from({ length: 1500 }, (_, at) => ({ path: `top/${at}`, content: Buffer.from(`${at}`) }))
    await using peer = await serve(many, { shardSplitThresholdBytes: 1000, shardFanoutBits: 4 })
    const all: ContentEntry[] = []
    const cursors: string[] = []
    for (let after: string | undefined; all.length === 0 || after !== undefined; ) {
      peer.state.fetches = 0
      const page = await peer.content.list(peer.root, { after, limit: 50 })
      assert.ok(peer.state.fetches < 50, `${peer.state.fetches} blocks after ${all.length} entries`)
      all.push(...page.entries)
      after = page.next
      if (after !== undefined) cursors.push(after)
    }
    assert.deepEqual(all.map(({ name }) => `top/${name}`).sort(), many.map(({ path }) => path).sort())
    const tag = cursors[0]!.split('.')[0]
    for (const after of ['x', tag, `${tag}.0`, `${tag}.99`, `${tag}.1`, `${cursors[0]}.1`, `0${cursors[0]}`])
      await assert.rejects(peer.content.list(peer.root, { after }), { code: 'bad-request' }, after)
  })

  it('marks a missing entry and a denied entry, and lists the others', async () => {
    await using peer = await serve()
    peer.network.delete(blockKey(peer.cids.get('top/sub')!))
    peer.deny('top/picture')
    const { entries } = await peer.content.list(peer.root)
    assert.deepEqual(
      entries.map(({ type, errorCode }) => errorCode ?? type),
      ['file', 'file', 'file', 'content-denied', 'content-not-found']
    )
  })
})

describe('a download', () => {
  it('sends ranges of a file', async () => {
    await using peer = await serve()
    const path = `${peer.root}/large`
    assert.deepEqual(await peer.read(path, { offset: 262_000, length: 1000 }), large.subarray(262_000, 263_000))
    assert.deepEqual(await peer.read('/ipns/example.org/large', { offset: 1 }), large.subarray(1))
    await assert.rejects(peer.read(path, { offset: large.length }), { status: 416 })
    await assert.rejects(peer.read(peer.root, { offset: 1 }), /it is a directory/)
    await assert.rejects(peer.read(path, { dups: true }), /need format=car/)
  })

  it('sends a folder as a TAR file, a CAR file or a block', async () => {
    await using peer = await serve()
    const tar = await peer.read(`${peer.root}/sub`, { format: 'tar' })
    assert.ok(tar.includes('sub/image.svg') && tar.includes(large))
    const root = parseCid(peer.root)
    assert.deepEqual(await peer.read(peer.root, { format: 'raw' }), Buffer.from(peer.network.get(blockKey(root))!))
    const once = blocksIn(await peer.read(peer.root, { format: 'car' }))
    const repeated = blocksIn(await peer.read(peer.root, { format: 'car', dups: true }))
    // Two folders, four small files, and the four blocks of the large file, which appears twice.
    assert.deepEqual([once.length, repeated.length], [10, 14])
    assert.deepEqual([...new Set(repeated)], once)
    const hex = (path: string) => Buffer.from(peer.cids.get(path)!.bytes).toString('hex')
    const inOrder = ['top', 'top/a.txt', 'top/large', 'top/page.html', 'top/picture', 'top/sub'].map(hex)
    assert.deepEqual(
      once.filter((cid) => inOrder.includes(cid)),
      inOrder
    )
    const part = await peer.read(`${peer.root}/large`, { format: 'car', entityBytes: '0:9' })
    assert.equal(blocksIn(part).length, 3)
  })

  it('continues a CAR file at one of its blocks', async () => {
    await using peer = await serve()
    const whole = blocksIn(await peer.read(peer.root, { format: 'car', dups: true }))
    // The folder, `a.txt`, and the root and the first leaf of `large` come before this block.
    assert.deepEqual(blocksIn(await peer.read(peer.root, { format: 'car', dups: true, from: [1, 1] })), whole.slice(4))
    await assert.rejects(peer.read(peer.root, { format: 'car', from: [1] }), { code: 'bad-request' })
  })

  it('refuses denied content, and breaks off if the answer has begun', async () => {
    await using peer = await serve()
    peer.deny('top/picture')
    for (const format of ['tar', 'car'] as const)
      await assert.rejects(peer.read(peer.root, { format }), { code: 'broken-off' })
    for (const more of [{ format: 'tar' }, { format: 'car' }, { format: 'raw' }, { offset: 1 }] as const)
      await assert.rejects(peer.read(`${peer.root}/picture`, more), { code: 'content-denied' })
  })

  it('gives an owner what the members have, and fetches nothing from the network', async () => {
    await using peer = await serve()
    const { token } = await peer.tokens.create({ name: '', role: 'read', owner: 'alice', expireAtMs: undefined })
    const content = peer.contentAs({ token })
    await assert.rejects(content.list(peer.root), { code: 'content-not-found' })
    await assert.rejects(bytesOf(content.read(peer.root, { format: 'car' })), { code: 'content-not-found' })
    for (const [key, bytes] of peer.network) peer.members.set(key, bytes)
    assert.equal((await content.list(peer.root)).entries.length, 5)
    const { url } = await content.url(peer.root)
    assert.equal(await statusOf(url), 200)
    peer.members.clear()
    assert.equal(await statusOf(url), 404)
    assert.equal(peer.state.fetches, 0)
  })
})

describe('a download URL', () => {
  it('shows only safe types, and keeps the file name as text', async () => {
    await using peer = await serve()
    const headersOf = async (path: string, more: object) => {
      const response = await fetch((await peer.content.url(`${peer.root}/${path}`, more)).url)
      await response.arrayBuffer()
      const { headers } = response
      assert.equal(headers.get('x-content-type-options'), 'nosniff')
      assert.match(headers.get('content-security-policy')!, /^sandbox/)
      return `${headers.get('content-type')} ${headers.get('content-disposition')}`
    }
    assert.match(await headersOf('picture', { inline: true }), /^image\/png inline;/)
    assert.match(await headersOf('picture', {}), /^application\/octet-stream attachment;/)
    for (const path of ['page.html', 'sub/image.svg'])
      assert.match(await headersOf(path, { inline: true }), /^application\/octet-stream attachment;/)
    assert.match(await headersOf('sub', { inline: true }), /^application\/x-tar attachment; filename="sub.tar"/)
    assert.match(await headersOf('a.txt', { filename: 'a"\r\nb: é' }), /filename="a___b: _"; filename\*=UTF-8''a%22%0D/)
  })

  it('puts only the chosen entries into a TAR file, and refuses a choice that it cannot obey', async () => {
    await using peer = await serve()
    const { url } = await peer.content.url(peer.root, { filename: 'top.tar', entries: ['sub', 'a.txt', 'sub'] })
    const names = (await (await fetch(url)).text()).match(/top\/[\w.]+\/?(?=\0)/g)
    assert.deepEqual(
      names?.map((name) => name.split('/')[1]),
      ['sub', 'a.txt']
    )
    const refuses = (options: object, code: string, path = peer.root) =>
      assert.rejects(peer.content.url(path, options), { code })
    await refuses({ entries: ['absent'] }, 'content-not-found')
    await refuses({ entries: ['a.txt'], format: 'car' }, 'bad-request')
    await refuses({ entries: ['a.txt'], format: 'tar' }, 'content-not-found', `${peer.root}/a.txt`)
    for (const entries of [[], [''], ['..'], ['sub/image.svg'], Array(2000).fill('a.txt')])
      await refuses({ entries }, 'bad-request')
  })

  it('works on every peer, for one path, until it expires or its token is revoked', async (t) => {
    await using peer = await serve(files, {}, { anonymousRole: 'none' })
    const { id, token } = await peer.tokens.create({ name: '', role: 'read', expireAtMs: undefined })
    const { url, path, expireAtMs } = await peer.contentAs({ token }).url(`${peer.root}/a.txt`)
    const part = await fetch(peer.otherUrl + path, { headers: { Range: 'bytes=1-3' } })
    assert.deepEqual([part.status, await part.text()], [206, 'ell'])
    const [version, issuer = '', sealed = ''] = path.slice('/download/'.length).split('.')
    assert.ok(!hideTokenSecrets(url).includes(sealed.slice(0, 8)))
    const flipped = (text: string): string => text.slice(0, 30) + (text[30] === 'A' ? 'B' : 'A') + text.slice(31)
    const changed = [`${flipped(issuer)}.${sealed}`, `${issuer}.${flipped(sealed)}`, `${sealed}.${issuer}`, issuer, '.']
    for (const text of [...changed, `${issuer}.${sealed.slice(0, 40)}`])
      assert.equal(await statusOf(`${peer.baseUrl}/download/${version}.${text}`), 401, text)
    const later = t.mock.method(clusterClock, 'now', () => expireAtMs)
    assert.equal(await statusOf(url), 401)
    later.mock.restore()
    peer.deny('top')
    assert.equal(await statusOf(url), 410)
    await peer.tokens.revoke(id)
    assert.equal(await statusOf(url), 401)
  })

  it('reveals nothing but its item, in the URL, in an answer or in an error', async () => {
    await using peer = await serve(files, { cidVersion: 1 })
    for (const [key, bytes] of peer.network) peer.members.set(key, bytes)
    const { id, token } = await peer.tokens.create({ name: '', role: 'read', owner: 'alice', expireAtMs: undefined })
    const content = peer.contentAs({ token })
    const folders = ['top', 'top/sub'].map((path) => peer.cids.get(path)!)
    const secrets = [
      ...folders.flatMap(({ bytes }, at) => [String(folders[at]), Buffer.from(bytes)]),
      'alice',
      id,
      'image.svg'
    ]
    const urls = await Promise.all([
      ...(['file', 'tar', 'car', 'raw'] as const).map((format) => content.url(`${peer.root}/sub/large`, { format })),
      content.url(`${peer.root}/sub`, { entries: ['large'] }),
      content.url(peer.root, { entries: ['large'] }),
      content.url(peer.root, { entries: ['large'], filename: '.tar' })
    ])
    const check = async (status: number): Promise<void> => {
      for (const { url, path } of urls) {
        const answer = await fetch(url)
        const decoded = path.split(/[/.]/).map((part) => Buffer.from(part, 'base64url'))
        const seen = Buffer.concat([...decoded, Buffer.from(path + [...answer.headers].join()), await answer.bytes()])
        assert.deepEqual([answer.status, secrets.filter((secret) => seen.includes(secret))], [status, []])
      }
    }
    await check(200)
    peer.members.clear()
    await check(404)
    peer.deny('top')
    await check(410)
  })

  it('can have the format zip', async () => {
    await using peer = await serve()
    const { url, mediaType } = await peer.content.url(peer.root, { format: 'zip' })
    assert.deepEqual([mediaType, await statusOf(url)], ['application/zip', 200])
  })

  it('works for a user with a password', async () => {
    await using peer = await serve(files, {}, { basicAuthCredentials: { bob: 'secret', ann: 'secret' } })
    const headers = { Authorization: `Basic ${btoa('ann:secret')}`, 'Content-Type': 'application/json' }
    const body = JSON.stringify({ path: `/ipfs/${peer.root}/a.txt` })
    const created = await fetch(`${peer.baseUrl}/download-urls`, { method: 'POST', headers, body })
    const { path } = (await created.json()) as { path: string }
    assert.equal(await (await fetch(peer.otherUrl + path)).text(), 'hello')
  })
})
