/** A public cluster with private and public content, and an unchanged Kubo as the stranger. The tests build on each other. */

import assert from 'node:assert/strict'
import { randomBytes, randomUUID } from 'node:crypto'
import { mkdir, rm, writeFile } from 'node:fs/promises'
import { dirname } from 'node:path'
import { after, afterEach, before, beforeEach, describe, it } from 'node:test'
import { until } from '../support/daemon.ts'
import { Bed, type Host } from '../support/hosts.ts'
import { keyOf, keysInKubo, Stranger, skipWithoutStranger, startKubo } from '../support/stranger.ts'
import {
  blocksOf,
  call,
  ctl,
  idOf,
  joinAddressOf,
  onlyAt,
  PROXY,
  REST,
  request,
  untilSettled,
  useToken,
  WatchedCluster
} from '../support/watched-cluster.ts'

describe('a stranger', { skip: skipWithoutStranger }, () => {
  const secret = randomBytes(32).toString('hex')
  let bed: Bed
  let stranger: Stranger
  let cluster: WatchedCluster
  /** `one` is the only server, so that the others can stop. */
  let one: Host
  let two: Host
  let site: { root: string; blocks: string[] }

  /** Writes random text into a file of the host. A text of more than 262,144 characters has several blocks. */
  async function write(host: Host, path: string, length = 100): Promise<string> {
    const text = randomBytes(length / 2).toString('hex')
    await mkdir(dirname(host.file(path)), { recursive: true })
    await writeFile(host.file(path), text)
    return text
  }
  const cidAt = async (path: string): Promise<string> =>
    (JSON.parse(await call(one, 'POST', `${PROXY}/files/stat?arg=${path}`)) as { Hash: string }).Hash
  /** Puts a folder with two new files into the tree. */
  async function newFolder(path: string): Promise<{ root: string; blocks: string[] }> {
    await call(one, 'MKCOL', `${REST}/dav${path}`)
    for (const name of ['a', 'b']) await call(one, 'PUT', `${REST}/dav${path}/${name}`, ['--data', randomUUID()])
    const root = await cidAt(path)
    await cluster.keepSecret(one, path, root)
    return { root, blocks: await blocksOf(one, root) }
  }
  async function noteAllPrivatePins(): Promise<void> {
    for (const [line] of (await call(one, 'GET', `${REST}/allocations`)).matchAll(/^{.*/gm)) {
      const pin = JSON.parse(line) as { cid: string; name: string; private?: boolean }
      if (pin.private === true) await cluster.keepSecret(one, `the pin "${pin.name}"`, pin.cid)
    }
  }
  const start = (peer: Host, announce: string) =>
    peer
      .start(`quorate-service daemon ${peer === two ? `--client --join ${one.address}` : ''}`, {
        env: { CLUSTER_EMBEDDED_ANNOUNCE: announce }
      })
      .ready()
  /** The stranger finds a provider of the root, and fetches each block again. */
  async function assertFetches({ root, blocks }: typeof site): Promise<void> {
    await stranger.call('repo/gc')
    assert.match(await stranger.call(`routing/findprovs?arg=${root}&num-providers=1`), /"Type":4/)
    await stranger.call(`refs?arg=${root}&recursive=true`)
    const stored = await keysInKubo(stranger.host)
    assert.deepEqual(
      blocks.filter((cid) => !stored.has(keyOf(cid))),
      []
    )
  }
  async function untilNotServed(cids: readonly string[]): Promise<void> {
    const paths = cids.map((cid) => `/ipfs/${cid}?format=raw`)
    for (const peer of [one, two])
      await until(`${peer.name} withholds the blocks again`, async () =>
        (await stranger.get(peer, paths)).every(({ status }) => status === 404)
      )
  }

  before(async () => {
    bed = await Bed.create()
    stranger = await Stranger.start(bed)
    cluster = new WatchedCluster(stranger)
    one = await stranger.peerHost('one', { CLUSTER_SECRET: secret, CLUSTER_KEEPREMOVED: '1h' })
    two = await stranger.peerHost('two', { CLUSTER_SECRET: secret })
    for (const peer of [one, two]) await peer.run('quorate-service init')
    await start(one, 'all')
    await start(two, 'roots')
    await useToken(one, two)
    for (const peer of [one, two]) await cluster.connect(peer)
  })
  after(() => bed?.close())

  let hasFailed = false
  beforeEach(() => assert.ok(!hasFailed, 'an earlier step has failed'))
  afterEach((t) => {
    hasFailed ||= 'passed' in t && !t.passed
  })

  it('finds and fetches what was added', async () => {
    await write(one, 'site/index.html')
    await write(one, 'site/inner/large', 600_000)
    const root = await ctl(one, 'add -rQ site')
    site = { root, blocks: await blocksOf(one, root) }
    cluster.allow(site.blocks)
    await stranger.untilHeard('ADD_PROVIDER', one, site.blocks)
    await stranger.untilHeard('ADD_PROVIDER', two, [root])
    await assertFetches(site)
  })

  it('hears of no block of a tree, its past, a snapshot or a share, and gets none', async () => {
    for (const path of ['photos/.ssh/key', 'photos/changed', 'photos/purged']) await write(one, path)
    await write(one, 'photos/large', 600_000)
    await ctl(one, 'sync -a photos /photos')
    await cluster.keepSecret(one, 'a synced folder', await cidAt('/photos'))
    await write(one, 'photos/changed')
    await rm(one.file('photos/purged'))
    await ctl(one, 'sync -a photos /photos')
    await ctl(one, 'files purge /photos/purged')
    await call(two, 'PUT', `${REST}/dav/letter`, ['--data', randomUUID()])
    await cluster.keepSecret(one, 'a file from WebDAV', await cidAt('/letter'))
    await ctl(one, 'owner create ann')
    await write(two, 'diary')
    await ctl(two, '--owner ann files write --create /diary diary')
    await cluster.keepSecret(one, 'the files of an owner', await ctl(two, '--owner ann files stat --hash /'))

    const [snapshot] = [await newFolder('/notes'), await newFolder('/shared')]
    const pinned = await two.run(`quorate-ctl pin add --wait --name snapshot ${snapshot.root} 2>&1`)
    assert.match(pinned, /is pinned privately/)
    const link = new URL(await ctl(one, 'link --keep /shared'))
    // Only the snapshot and the share keep these folders now.
    for (const path of ['/notes', '/shared']) {
      await call(one, 'DELETE', `${REST}/dav${path}`)
      await call(one, 'DELETE', `${REST}/files/removed?path=${path}`)
    }
    const [shared] = await stranger.get(two, [`${link.pathname.replace(/\/$/, '')}/a`])
    assert.equal(shared!.status, 200)

    await noteAllPrivatePins()
    for (const peer of [one, two]) await untilSettled(peer)
    await cluster.assertWithheld([one, two])
    for (const peer of [one, two]) await cluster.assertNotAsked(peer)
  })

  it('supplies its own content to a pin and to `files cp`', async () => {
    const add = async (): Promise<{ cid: string; text: string }> => {
      const text = await write(stranger.host, 'own', 600_000)
      const [cid, ...below] = (await stranger.host.run('C=$(ipfs add -Q own) && echo $C && ipfs refs -r $C')).split(
        '\n'
      )
      cluster.allow([cid!, ...below.filter(Boolean)])
      return { cid: cid!, text }
    }
    const [pinned, copied] = [await add(), await add()]
    await ctl(one, `pin add --wait ${pinned.cid}`)
    await stranger.untilHeard('ADD_PROVIDER', one, [pinned.cid])
    assert.equal((await stranger.get(two, [`/ipfs/${pinned.cid}`]))[0]!.body, pinned.text)
    await ctl(two, `files cp /ipfs/${copied.cid} /copied`)
    assert.equal(await call(one, 'GET', `${REST}/dav/copied`), copied.text)
    assert.equal((await stranger.get(one, [`/ipfs/${copied.cid}`]))[0]!.status, 404)
    cluster.assertNotHeard()
  })

  it('hears of none when the peers announce everything again after a restart', async () => {
    const before = stranger.heard()
    await Promise.all([one.daemon.stop('SIGKILL'), two.daemon.stop()])
    // A new strategy makes a peer announce all its content.
    await start(one, 'roots')
    await start(two, 'all')
    await stranger.untilHeard('ADD_PROVIDER', one, [site.root], before)
    await stranger.untilHeard('ADD_PROVIDER', two, site.blocks, before)
    await cluster.assertWithheld([one, two])
  })

  it('gets only public blocks after the loss of the indexes', async () => {
    const before = stranger.heard()
    for (const peer of [one, two]) {
      await peer.daemon.stop()
      await rm(peer.file('.quorate/ipfs/index'), { recursive: true })
    }
    await start(one, 'roots')
    await start(two, 'all')
    await stranger.untilHeard('ADD_PROVIDER', one, [site.root], before)
    await stranger.untilHeard('ADD_PROVIDER', two, site.blocks, before)
    for (const peer of [one, two]) await untilSettled(peer)
    await assertFetches(site)
    await cluster.assertWithheld([one, two])
  })

  it('gets a folder that is pinned with --public, until that pin is gone and a collection has run', async () => {
    const folder = await newFolder('/album')
    await ctl(one, `pin add --wait ${folder.root}`)
    await cluster.assertWithheld([two])
    cluster.allow(folder.blocks)
    await ctl(one, `pin add --wait --public ${folder.root}`)
    // The requests of the last check are still open. So that check would have noticed a block that was sent.
    await until('the stranger gets the blocks that it has asked for', async () => {
      const stored = await keysInKubo(stranger.host)
      return folder.blocks.every((cid) => stored.has(keyOf(cid)))
    })
    await stranger.untilHeard('ADD_PROVIDER', two, folder.blocks)

    await ctl(one, `pin rm --wait ${folder.root}`)
    await ctl(one, `pin purge ${folder.root}`)
    await until('a collection has made it private', async () => {
      await call(one, 'POST', `${REST}/ipfs/gc`)
      return (await stranger.get(one, [`/ipfs/${folder.root}`]))[0]!.status === 404
    })
    await untilNotServed(folder.blocks)
    await cluster.withdraw('a folder that was public', folder.blocks)
    await cluster.assertWithheld([one, two])
  })

  it('loses a withdrawn pin at a peer that has only cached it, when a collection has run', async () => {
    await write(one, 'withdrawn')
    const onOne = `--rmin 1 --rmax 1 --allocations ${await idOf(one)}`
    const cid = await ctl(one, `add -Q --wait ${onOne} withdrawn`)
    cluster.allow([cid])
    assert.equal((await stranger.get(two, [`/ipfs/${cid}`]))[0]!.status, 200)
    await ctl(one, `pin add --wait --private ${onOne} ${cid}`)
    await call(one, 'POST', `${REST}/ipfs/gc`)
    await untilNotServed([cid])
  })

  it('hears of no private pin whose bytes are uploaded again, unless the upload has --public', async () => {
    const cids: string[] = []
    for (const [name, owner, length] of [
      ['small', '', 100],
      ['large', '', 3_000_000],
      ['owned', '--owner ann', 100]
    ] as const) {
      const text = await write(one, name, length)
      await writeFile(two.file(name), text)
      const cid = await ctl(one, `${owner} add -Q --private ${name}`)
      cids.push(cid)
      await cluster.keepSecret(one, `the private upload ${name}`, cid)
      for (const peer of [one, two])
        assert.match(await peer.run(`quorate-ctl ${owner} add -Q ${name} 2>&1`), /stays private/)
    }
    await call(one, 'POST', `${PROXY}/add`, ['--form', `file=@${one.file('small')}`])
    await cluster.assertWithheld([one, two])
    cluster.allow([cids[0]!])
    await ctl(one, 'add -Q --public small')
    assert.equal((await stranger.get(one, [`/ipfs/${cids[0]}`]))[0]!.status, 200)
  })

  it('gets nothing through a patched copy of a private folder', async () => {
    const { root } = await newFolder('/patched')
    const { Hash } = JSON.parse(await call(one, 'POST', `${PROXY}/object/patch/rm-link?arg=${root}&arg=a`))
    assert.match(await two.run(`quorate-ctl pin add --wait ${Hash} 2>&1`), /is pinned privately/)
    await cluster.assertWithheld([two])
  })

  it('gets a private pin to which an IPNS name points', async () => {
    const folder = await newFolder('/blog')
    await ctl(one, `pin add --wait ${folder.root}`)
    await ctl(one, 'name create blog')
    cluster.allow(folder.blocks)
    await ctl(one, `name publish blog ${folder.root}`)
    await stranger.untilHeard('ADD_PROVIDER', two, folder.blocks)
    await assertFetches(folder)
    await cluster.assertWithheld([two])
  })

  it('gets a tree while it is public, and no other tree', async () => {
    await ctl(one, 'owner create bob')
    await write(one, 'poem')
    await ctl(one, '--owner bob files write --create /poem poem')
    const root = await ctl(one, '--owner bob files stat --hash /')
    const tree = { root, blocks: await blocksOf(one, root) }
    cluster.assertNotHeard()
    cluster.allow(tree.blocks)
    await ctl(one, 'files public on --owner bob')
    await stranger.untilHeard('ADD_PROVIDER', two, tree.blocks)
    await assertFetches(tree)

    await ctl(one, 'files public off --owner bob')
    await untilNotServed(tree.blocks)
    await cluster.withdraw('a tree that was public', tree.blocks)
    await cluster.assertWithheld([one, two])
  })

  it('gets only what was public from a cluster that has restored a backup', async () => {
    await noteAllPrivatePins()
    await ctl(one, 'backup create --omit names backup')
    const restored = await stranger.peerHost('restored')
    await restored.run('quorate-service init')
    await start(restored, 'all')
    await useToken(restored)
    await cluster.connect(restored)
    await ctl(restored, `backup restore --include shares ${one.file('backup')}`)
    await untilSettled(restored)
    assert.equal(await call(restored, 'GET', `${REST}/dav/letter`), await call(one, 'GET', `${REST}/dav/letter`))
    await stranger.untilHeard('ADD_PROVIDER', restored, site.blocks)
    await cluster.assertWithheld([restored])
    await restored.daemon.stop()
  })

  it('finds no private block in the Kubo of a member, whatever is done through that member', async () => {
    const member = await stranger.peerHost('member', { CLUSTER_SECRET: secret, QUORATE_TOKEN: one.env.QUORATE_TOKEN })
    await startKubo(member, { Bootstrap: [stranger.address], Routing: { Type: 'dhtclient', DelegatedRouters: [] } })
    await member.run('quorate-service init --ipfs 127.0.0.1:5001')
    await member.start(`quorate-service daemon --client --bootstrap ${await joinAddressOf(one)}`).ready()
    await untilSettled(member)
    assert.ok((await keysInKubo(member)).has(keyOf(site.root)), 'the member holds public content')

    // The member may forward each request or refuse it.
    const letter = await cidAt('/letter')
    await write(member, 'folder/file')
    const upload = await member.attempt('quorate-ctl sync folder /member')
    const commands = ['block/get', 'dag/export', 'ls', 'refs', 'files/stat']
    const reads = [`${REST}/dav/letter`, `http://127.0.0.1:8080/ipfs/${letter}`]
    await Promise.all([
      request(member, 'PUT', `${REST}/dav/through`, ['--data', randomUUID()]),
      request(member, 'POST', `${REST}/pins/${letter}?${await onlyAt(member)}`),
      ...reads.map((url) => request(member, 'GET', url)),
      ...commands.map((path) => request(member, 'POST', `${PROXY}/${path}?arg=/ipfs/${letter}&timeout=2s`)),
      request(member, 'POST', `${PROXY}/files/cp?arg=/ipfs/${letter}&arg=/copy&timeout=2s`),
      request(member, 'POST', `${PROXY}/routing/findprovs?arg=${letter}&timeout=2s`)
    ])
    if (upload.code !== 0) assert.match(upload.stdout + upload.stderr, /files public on/)
    assert.equal(await call(member, 'POST', `${PROXY}/cat?arg=${letter}`), await call(one, 'GET', `${REST}/dav/letter`))
    await call(member, 'DELETE', `${REST}/dav/copied`)
    await noteAllPrivatePins()

    await stranger.untilHeard('ADD_PROVIDER', one, [await cluster.addControl(one)])
    await untilSettled(member)
    await cluster.assertNotIn(member)
    await cluster.assertWithheld([one])
    await ctl(one, `peers rm ${await idOf(member)}`)
  })

  describe('is not asked for a private pin with one copy', () => {
    let folder: typeof site

    it('while its holder is down, and somebody reads or pins it', async () => {
      folder = await newFolder('/single')
      await call(one, 'POST', `${REST}/pins/${folder.root}?${await onlyAt(two)}`)
      await call(one, 'DELETE', `${REST}/dav/single`)
      await call(one, 'DELETE', `${REST}/files/removed?path=/single`)
      await untilSettled(two)
      await until('only its holder has it', async () => {
        await call(one, 'POST', `${REST}/ipfs/gc?local=true`)
        const stored = await call(one, 'POST', `${PROXY}/refs/local`)
        const keys = Array.from(stored.matchAll(/"Ref":"(\w+)"/g), ([, cid]) => keyOf(cid!))
        return folder.blocks.every((cid) => !keys.includes(keyOf(cid)))
      })
      await two.daemon.stop('SIGKILL')

      const [root, inner] = folder.blocks
      const commands = ['cat?', 'block/get?', 'dag/get?', 'ls?', 'refs?', 'routing/findprovs?', 'dag/export?']
      const urls = [root, inner, `${root}/a`].flatMap((path) => [
        ...commands.map((command) => `-X POST '${PROXY}/${command}arg=/ipfs/${path}'`),
        `-X POST '${REST}/files/cp?from=/ipfs/${path}&to=/again'`,
        `'${REST}/ipfs/${path}'`,
        `'http://127.0.0.1:8080/ipfs/${path}'`
      ])
      await one.run(
        `${urls.map((url) => `curl --silent --max-time 4 -o /dev/null -H "Authorization: Bearer $QUORATE_TOKEN" ${url} &`).join(' ')} wait`
      )
      assert.notEqual((await one.attempt(`quorate-ctl pin add ${inner}`)).code, 0)
      await cluster.assertNotAsked(one)
    })

    it('when its holder has lost all blocks, and repairs its copies', async () => {
      await rm(two.file('.quorate/ipfs/packs'), { recursive: true })
      await start(two, 'all')
      const statusOf = (cid: string): Promise<string> => call(two, 'GET', `${REST}/pins/${cid}?local=true`)
      await until('it has the public content again', async () => (await statusOf(site.root)).includes('"pinned"'))
      await until('it fetches the lost pin', async () => /"(pinning|pin_error)"/.test(await statusOf(folder.root)))
      await ctl(one, 'files repair')
      await request(two, 'POST', `${PROXY}/cat?arg=${folder.blocks[1]}&timeout=2s`)
      await cluster.assertNotAsked(two)
      await cluster.assertWithheld([two])
    })
  })
})
