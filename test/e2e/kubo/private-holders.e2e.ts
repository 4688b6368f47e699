/** Private content in a cluster of a Kubo peer and a peer with the embedded node. No private block enters the Kubo. */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { after, before, describe, it } from 'node:test'
import { readContent } from '../support/content.ts'
import { cleanUp, Daemon, freePort, secret, until } from '../support/daemon.ts'
import { Kubo, withoutKubo } from '../support/kubo.ts'
import { makeLeader } from '../support/released-folders.ts'
import { read } from '../support/released-trees.ts'

describe('private content beside Kubo', { skip: withoutKubo }, () => {
  let kubo: Kubo
  let withKubo: Daemon
  let embedded: Daemon
  let gateway = ''

  const kubosBlocks = async (): Promise<Set<string>> => new Set((await kubo.ipfs('refs', 'local')).split('\n'))
  const isInKubo = (cid: string) =>
    kubo.ipfs('block', 'stat', '--offline', cid).then(
      () => true,
      () => false
    )
  const cidOf = async (path: string): Promise<string> => (await withKubo.client.files.stat(path)).cid
  const statusAt = async (peer: Daemon, cid: string) => (await withKubo.client.status(cid)).peerMap[peer.id]?.status
  const untilStatus = (peer: Daemon, cid: string, status: string) =>
    until(`${cid} is ${status} at ${peer.name}`, async () => (await statusAt(peer, cid)) === status)
  const write = (peer: Daemon, path: string, content: Buffer) =>
    peer.client.files.write(path, content, { create: true, parents: true })
  const findings = async (): Promise<string> => (await withKubo.ctl('doctor')).stdout

  before(async () => {
    kubo = await (await Kubo.init()).start()
    const port = await freePort()
    gateway = `http://127.0.0.1:${port}`
    const env = { CLUSTER_SECRET: secret(), CLUSTER_KEEPREMOVED: '0s' }
    const own = {
      CLUSTER_GATEWAY_HTTPLISTENMULTIADDRESS: `/ip4/127.0.0.1/tcp/${port}`,
      CLUSTER_IPFSHTTP_CONNECTSWARMSDELAY: '0s'
    }
    ;[withKubo, embedded] = await Promise.all([
      Daemon.init({ name: 'kubo', env: { ...env, ...own }, initArgs: ['--ipfs', kubo.api] }),
      Daemon.init({ name: 'embedded', env })
    ])
    await withKubo.start().ready()
  })
  after(async () => {
    await cleanUp([withKubo, embedded].filter(Boolean))
    await kubo?.remove()
  })

  it('is refused with the remedy while no member can hold it', async () => {
    await assert.rejects(write(withKubo, '/a', Buffer.from('a')), /files public on/)
    await assert.rejects(withKubo.client.pin('bafkqaaa', { private: true }), /--public/)
    await withKubo.client.files.setPublic(true)
    await write(withKubo, '/old', Buffer.from('was public'))
    await assert.rejects(withKubo.client.files.setPublic(false), /no member can keep content private/)
  })

  it('leaves Kubo once the embedded node has a copy', async () => {
    await embedded.start(['--bootstrap', withKubo.address]).ready()
    await withKubo.client.files.setPublic(false)
    const root = await cidOf('/')
    await untilStatus(embedded, root, 'pinned')
    await untilStatus(withKubo, root, 'remote')
    await until(
      'Kubo has dropped the tree',
      async () => !(await kubo.ipfs('pin', 'ls', '-t', 'recursive')).includes(root)
    )
    assert.equal(await isInKubo(root), true)
    await until('the tree is withheld', async () => (await fetch(`${gateway}/ipfs/${root}/old`)).status === 404)
  })

  it('is written, read and removed while the peer with Kubo leads', async () => {
    await makeLeader(withKubo, [withKubo, embedded])
    const [known, large] = [await kubosBlocks(), randomBytes(600_000)]
    await write(embedded, '/secret/large', large)
    await write(withKubo, '/secret/small', Buffer.from('small'))
    await assert.rejects(write(withKubo, '/secret/refused', large), /files public on/)
    const adding = withKubo.client.add([{ path: 'file', content: large }], { private: true })
    await assert.rejects(Array.fromAsync(adding), /stores no private content/)

    assert.equal(await read(withKubo.client.files.read('/secret/small')), 'small')
    const [folder, file] = [await cidOf('/secret'), await cidOf('/secret/large')]
    assert.deepEqual(await readContent(withKubo, file), large)
    assert.equal((await withKubo.client.pin(`/ipfs/${folder}/small`)).private, true)
    assert.equal((await fetch(`${gateway}/ipfs/${file}`)).status, 404)
    await withKubo.client.files.rm('/old')

    await untilStatus(withKubo, await cidOf('/'), 'remote')
    assert.doesNotMatch(await findings(), /PROBLEM +(?:pins|private-holders)/)
    assert.deepEqual([...(await kubosBlocks()).difference(known)], [])
    assert.equal(await kubo.ipfs('bitswap', 'wantlist'), '')
  })

  it('reaches Kubo when it is published, and stays there while nobody can replace that copy', async () => {
    const file = await cidOf('/secret/large')
    const one = { replicationFactorMin: 1, replicationFactorMax: 1, userAllocations: [withKubo.id] }
    assert.deepEqual((await withKubo.client.pin(file, { ...one, private: false })).allocations, [withKubo.id])
    await untilStatus(withKubo, file, 'pinned')

    const two = { replicationFactorMin: 2, replicationFactorMax: 2, private: true }
    await assert.rejects(withKubo.client.pin(file, two), /it uses Kubo.*--public/)
    await withKubo.client.pin(file, { ...two, replicationFactorMin: 1 })
    await untilStatus(embedded, file, 'pinned')
    await untilStatus(withKubo, file, 'pinned')
    assert.match(await findings(), /PROBLEM +private-holders +private content stays in Kubo.*: kubo/)

    await withKubo.client.pin(file, { ...one, private: true })
    await untilStatus(withKubo, file, 'remote')
  })
})
