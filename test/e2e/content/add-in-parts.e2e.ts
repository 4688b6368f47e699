/** `quorate-ctl add` with enough content to build the blocks itself, the routes that take its parts, and the size of parts behind proxies. */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import * as fs from 'node:fs'
import { createServer, type IncomingMessage, request, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import { after, before, describe, it } from 'node:test'
import { type BlockFrame, createClient, defaultPinOptions, encodeFrames, type QuorateClient } from '@quorate/client'
import { CID } from 'multiformats/cid'
import { collect, randomBlock } from '../../../packages/ipfs/test/blocks.ts'
import { bootstrapCluster, cleanUp, type Daemon, defaultPrograms, run, until } from '../support/daemon.ts'
import { startSlowTraefik, withoutTraefik } from '../support/traefik.ts'

/** A status refuses the request. `cut` breaks the connection halfway, and `lose` after the peer has answered. */
type Fate = number | 'cut' | 'lose' | Daemon | undefined

describe('an upload in parts', () => {
  const open = new AsyncDisposableStack()
  let peers: readonly Daemon[] = []
  let [folder, proxy] = ['', '']
  let fateOf: (url: string, bytes: number) => Fate | Promise<Fate> = () => undefined
  const urls: string[] = []

  async function pass(incoming: IncomingMessage): Promise<IncomingMessage | number | undefined> {
    const { url = '', method, headers } = incoming
    const body = await buffer(incoming)
    const fate = await fateOf(url, body.length)
    urls.push(url)
    if (typeof fate === 'number') return fate
    const outgoing = request((typeof fate === 'object' ? fate : peers[0]!).api + url, { method, headers, agent: false })
    // The peer's end of this connection stays open, as it does when a network drops it.
    if (fate === 'cut')
      return void open
        .adopt(
          outgoing.on('error', () => {}),
          (one) => void one.destroy()
        )
        .write(body.subarray(0, body.length >> 1))
    const [answer] = (await once(outgoing.end(body), 'response')) as [IncomingMessage]
    return fate === 'lose' ? void answer.resume() : answer
  }

  before(async () => {
    folder = open.use(fs.mkdtempDisposableSync(join(tmpdir(), 'quorate-parts-'))).path
    peers = open.adopt(await bootstrapCluster(2), cleanUp)
    const serve = async (incoming: IncomingMessage, response: ServerResponse) => {
      const answer = await pass(incoming).catch(() => undefined)
      if (typeof answer === 'object') answer.pipe(response.writeHead(answer.statusCode!, answer.headers))
      else if (answer === undefined) response.destroy()
      else response.writeHead(answer).end('refused')
    }
    const server = createServer((incoming, response) => void serve(incoming, response))
    await once(open.use(server).listen(0, '127.0.0.1'), 'listening')
    proxy = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  })
  after(() => open.disposeAsync())

  /** Creates a folder with new content, in which one name is not UTF-8 and two files are equal. */
  function makeFolder(largeBytes = 3_000_000): string {
    const top = fs.mkdtempSync(join(folder, 'in-'))
    fs.mkdirSync(join(top, 'sub/empty'), { recursive: true })
    for (let at = 0; at < 40; at++) fs.writeFileSync(join(top, `sub/${at}`), randomBytes(at * at * 10))
    fs.copyFileSync(join(top, 'sub/9'), join(top, 'copy'))
    fs.writeFileSync(Buffer.from(`${top}/caf\xe9`, 'latin1'), 'x', { mode: 0o4751 })
    fs.writeFileSync(join(top, 'large'), randomBytes(largeBytes))
    fs.writeFileSync(join(top, 'exact'), randomBytes(2 ** 20))
    fs.symlinkSync('large', join(top, 'link'))
    return top
  }
  const ctlAt = (host: string, ...words: string[]) =>
    run(defaultPrograms.ctl, ['--host', host, ...words], { timeoutMs: 120_000, env: { XDG_CACHE_HOME: folder } })
  const ctl = (...words: string[]) => ctlAt(proxy, ...words)
  async function add(fate: typeof fateOf, ...words: string[]): Promise<string> {
    ;[fateOf, urls.length] = [fate, 0]
    const { code, stdout, stderr } = await ctl(...words)
    assert.equal(code, 0, stdout + stderr)
    return stdout
  }
  const asIs = () => undefined
  const partUrls = () => urls.filter((url) => url.startsWith('/add/uploads/'))
  const usedOneRequest = () => urls.some((url) => url.startsWith('/add?'))
  /** Checks the output against the CIDs that the peer computes, and the copies against their hashes. */
  async function assertAdded(output: string, top: string): Promise<void> {
    assert.equal(output, await add(asIs, 'add', '-r', '--only-hash', top))
    const root = output.trim().split('\n').at(-1)!.split(' ')[1]!
    assert.ok(
      Buffer.from(await (await fetch(`${peers[1]!.api}/ipfs/${root}/large`)).bytes()).equals(
        fs.readFileSync(join(top, 'large'))
      )
    )
  }
  const collects = async (cid: string) => JSON.stringify(await peers[0]!.client.repoGc()).includes(cid)

  it('prints what one request prints, with any options, and names the pin', async () => {
    const top = makeFolder(13_000_000)
    for (const options of [
      [],
      ['-a', '-w'],
      ['--cid-version', '1', '--inline', '--layout', 'trickle', '--max-directory-links', '8'],
      ['--chunker', 'size-2096896', '--hash', 'sha2-512', '--empty-dirs=false']
    ]) {
      const inParts = await add(asIs, '--enc', 'json', 'add', '-r', ...options, top)
      assert.ok(partUrls().length > 2 && !usedOneRequest(), String(urls))
      const { pin } = await peers[0]!.client.allocation(/"cid": "(\w+)"[^{]*$/.exec(inParts)![1]!)
      assert.equal(pin.name, top.split('/').at(-1))
      assert.equal(await add(asIs, '--enc', 'json', '--timeout', '100', 'add', '-r', ...options, top), inParts)
      assert.deepEqual(partUrls(), [])
    }
  })

  it('passes a proxy that takes 400 KB', async () => {
    const top = makeFolder()
    await assertAdded(await add((_url, bytes) => (bytes > 400_000 ? 413 : undefined), 'add', '-r', top), top)
  })

  it('passes a Traefik with a short timeout on a slow link, as sync and publish do', {
    skip: withoutTraefik
  }, async () => {
    await using traefik = await startSlowTraefik(folder, peers[0]!.api)
    await peers[0]!.client.names.create('slow')
    const { token } = await peers[0]!.client.tokenCreate({ role: 'admin' })
    const commands = [
      (top: string) => ['add', '-rQ', '--cid-version=1', top],
      (top: string) => ['sync', '-q', '--cid-version=1', top, '/slow'],
      (top: string) => ['sync', '-q', '--cid-version=1', '--limit-rate=400kB', top, '/limited'],
      (top: string) => ['publish', '-q', '--name', 'slow', top]
    ]
    const passes = commands.map(async (words) => {
      const top = fs.mkdtempSync(join(folder, 'slow-'))
      fs.writeFileSync(join(top, 'large'), randomBytes(1_500_000))
      const { code, stdout, stderr } = await ctlAt(traefik.url, '--token', token, ...words(top))
      assert.equal(code, 0, stdout + stderr)
      const stored = await (await fetch(`${peers[1]!.api}/ipfs/${stdout.trim()}/large`)).bytes()
      assert.ok(fs.readFileSync(join(top, 'large')).equals(stored), stdout)
    })
    for (const result of await Promise.allSettled(passes))
      assert.ifError(result.status === 'rejected' ? result.reason : null)
  })

  it('splits a small upload, and the folders of a sync, after the statuses of proxies', async () => {
    const top = fs.mkdtempSync(join(folder, 'small-'))
    for (let at = 0; at < 900; at++) {
      fs.mkdirSync(join(top, String(at % 9)), { recursive: true })
      fs.writeFileSync(join(top, String(at % 9), String(at).padEnd(200, 'x')), randomBytes(300))
    }
    const statuses = [524, 499, 408, 504, 502]
    let count = 0
    const fate = (_url: string, bytes: number) => (bytes > 180_000 ? statuses[count++ % statuses.length] : undefined)
    const expected = await add(asIs, 'add', '-r', '--only-hash', top)
    assert.equal(await add(fate, 'add', '-r', top), expected)
    assert.ok(usedOneRequest() && partUrls().length > 2)
    assert.ok(
      expected.includes(`added ${(await add(fate, 'sync', '-q', '--preserve=false', top, '/small')).trim()} small-`)
    )
  })

  it('leaves no parts behind if the last answer of a sync is lost', async () => {
    const fates: Fate[] = ['lose']
    await add((url) => (url.startsWith('/sync?') ? fates.shift() : undefined), 'sync', makeFolder(1000), '/lost')
    assert.ok(urls.some((url) => url.startsWith('/sync/part')))
    assert.doesNotMatch((await peers[0]!.ctl('pin', 'ls')).stdout, /upload/)
  })

  it('continues after a cut request, a lost answer, and a lost last answer', async () => {
    const top = makeFolder()
    const [fates, last]: Fate[][] = [[undefined, undefined, 'cut', undefined, 'lose'], ['lose']]
    const output = await add((url) => (url.includes('root=') ? last! : fates!).shift(), 'add', '-r', top)
    assert.deepEqual(
      [fates, last, usedOneRequest(), urls.filter((url) => url.includes('from=0')).length],
      [[], [], false, 1]
    )
    await assertAdded(output, top)
  })

  it('uses one request with IPFS Cluster, and behind a load balancer', async () => {
    let count = 0
    for (const fate of [
      (url: string) => (url.startsWith('/add/') ? 404 : undefined),
      () => peers[count++ < 3 ? 0 : 1]
    ]) {
      const top = makeFolder(6_000_000)
      const output = await add(fate, 'add', '-r', top)
      assert.ok(usedOneRequest())
      await assertAdded(output, top)
    }
  })

  it('begins again after the peer was killed', async () => {
    const top = makeFolder()
    let count = 0
    const kill = async () => {
      if (++count !== 3) return undefined
      await peers[0]!.stop('SIGKILL')
      await peers[0]!.start().ready()
      return 'cut' as const
    }
    const output = await add(kill, 'add', '-r', top)
    assert.ok(!usedOneRequest())
    await assertAdded(output, top)
  })

  it('names a denied file, prints no line for it, and pins nothing', async () => {
    const top = makeFolder()
    const denied = (await add(asIs, 'add', '-Q', '--only-hash', join(top, 'sub/20'))).trim()
    await add(asIs, 'deny', 'add', '--reason', 'a test', denied)
    const pins = await collect(peers[0]!.client.allocations())
    const { code, stdout } = await ctl('add', '-r', top)
    assert.equal(code, 2)
    assert.match(stdout, new RegExp(`the block ${denied} of ".*/sub/20" is denied`))
    assert.doesNotMatch(stdout, new RegExp(`added ${denied}`))
    assert.deepEqual(await collect(peers[0]!.client.allocations()), pins)
  })

  describe('at its routes', () => {
    const query = { pin: defaultPinOptions, local: false, noPin: false, defaultName: undefined }
    const frameOf = ({ cid, bytes }: { cid: string; bytes: Uint8Array }): BlockFrame => ({
      cid: CID.parse(cid).bytes,
      bytes
    })
    const send = (client: QuorateClient, id: string, frames: BlockFrame[], from = 0, root?: string) =>
      client.uploads.send({ id, from, root }, encodeFrames(frames))
    async function ownerClient(owner: string, ...limits: string[]): Promise<QuorateClient> {
      await peers[0]!.ctl('owner', 'create', owner, ...limits)
      const { token } = await peers[0]!.client.tokenCreate({ role: 'pin', owner })
      return createClient({ baseUrl: peers[0]!.api, token })
    }

    it('keeps its blocks from a collection until it is cancelled, and is no pin', async () => {
      const { client } = peers[0]!
      const [block, pins] = [randomBlock(200_000), await collect(client.allocations())]
      const { id } = await client.uploads.begin(query)
      await send(client, id, [frameOf(block)])
      assert.ok(!(await collects(block.cid)))
      assert.deepEqual(await collect(client.allocations()), pins)
      await client.uploads.cancel(id)
      await until('the block is gone', () => collects(block.cid))
      await assert.rejects(send(client, id, [], 1, block.cid), { code: 'upload-not-found' })
    })

    it('refuses wrong bytes, a gap, frames without a CID, and options that it cannot obey', async () => {
      const { client, api } = peers[0]!
      const block = randomBlock(100)
      const first = async (frame: BlockFrame, from = 0) =>
        send(client, (await client.uploads.begin(query)).id, [frame], from, block.cid)
      await assert.rejects(first({ ...frameOf(block), bytes: randomBytes(100) }), /do not hash to it/)
      await assert.rejects(first(frameOf(block), 3), /begins after frame 3, but the upload has only 0/)
      await assert.rejects(first({ cid: Uint8Array.of(9, 9), bytes: block.bytes }), /"0909", which are not a CID/)
      const long = Uint8Array.of(0x12, 100, ...randomBytes(100))
      await assert.rejects(first({ cid: long, bytes: block.bytes }), /which are not a CID/)
      await assert.rejects(first({ ...frameOf(block), bytes: undefined }), /frame 1 has no content/)
      await assert.rejects(client.allocation(block.cid), { code: 'pin-not-found' })
      const answer = await fetch(`${api}/add/uploads?shard=true`, { method: 'POST' })
      assert.match(await answer.text(), /does not take the parameter shard/)
    })

    it('lets only its sender continue, and holds an owner to its quota and to its own blocks', async () => {
      const [ann, bob] = [await ownerClient('ann', '--quota', '1MB', '--max-pins', '1'), await ownerClient('bob')]
      const block = randomBlock(600_000)
      const { id } = await ann.uploads.begin(query)
      for (const other of [bob, peers[0]!.client]) {
        await assert.rejects(send(other, id, [frameOf(block)]), { code: 'upload-not-found' })
        await assert.rejects(other.uploads.cancel(id), { code: 'upload-not-found' })
      }
      assert.equal((await send(ann, id, [frameOf(block)], 0, block.cid)).root?.cid, block.cid)
      assert.equal((await ann.allocation(block.cid)).pin.cid, block.cid)
      const large = randomBlock(900_000)
      const overQuota = async () => send(ann, (await ann.uploads.begin(query)).id, [frameOf(large)], 0, large.cid)
      await assert.rejects(overQuota(), { code: 'over-quota' })
      await assert.rejects(send(bob, (await bob.uploads.begin(query)).id, [], 0, large.cid), { code: 'invalid-pin' })
    })

    it('limits the uploads of one owner, and not those of the others', async () => {
      const eve = await ownerClient('eve')
      for (let count = 0; count < 32; count++) await eve.uploads.begin(query)
      await assert.rejects(eve.uploads.begin(query), { code: 'too-many-streams' })
      const { client } = peers[0]!
      await client.uploads.cancel((await client.uploads.begin(query)).id)
    })
  })
})
