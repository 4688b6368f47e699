/** Calls of `kubo-rpc-client` and of the command `ipfs` for folders, pins, DAGs and names. The CIDs in it are those that Kubo 0.40.1 gives. */

import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { create, type KuboRPCClient } from 'kubo-rpc-client'
import { Daemon, freePort, run } from '../e2e/support/daemon.ts'
import { Kubo, withoutKubo } from '../e2e/support/kubo.ts'
import { outsideProgram } from '../e2e/support/outside-programs.ts'
import { linesOf, must } from './support/rpc.ts'

const port = await freePort()
const address = `/ip4/127.0.0.1/tcp/${port}`
let daemon: Daemon | undefined
before(async () => {
  daemon = await Daemon.init({ name: 'peer', env: { CLUSTER_IPFSPROXY_LISTENMULTIADDRESS: address } })
  await daemon.start().ready()
})
after(() => daemon?.remove())

describe('kubo-rpc-client', () => {
  const client: KuboRPCClient = create({ url: `http://127.0.0.1:${port}/api/v0` })
  const read = async (path: string): Promise<string> =>
    Buffer.concat(await Array.fromAsync(client.cat(path))).toString()
  const typeOf = async (path: string) => (await Array.fromAsync(client.pin.ls({ paths: [path] })))[0]?.type

  it('adds a folder, and lists its files as indirect pins', async () => {
    const files = [
      { path: 'a.txt', content: 'alpha' },
      { path: 'b.txt', content: 'beta' }
    ]
    const { cid } = (await Array.fromAsync(client.addAll(files, { wrapWithDirectory: true }))).at(-1)!
    assert.equal(cid.toString(), 'QmTceQgFLgRUX1kZYoHZ8GWs6tBT67PLfXr3iDAv13QyzA')
    assert.equal((await client.files.stat(`/ipfs/${cid}/b.txt`)).size, 4)
    assert.match(String(await typeOf(`/ipfs/${cid}/b.txt`)), /^indirect/)
  })

  it('keeps the blocks that a pinned node links to in a collection', async () => {
    const file = await client.add('linked', { pin: false })
    const inner = await client.dag.put({ file: file.cid, list: [1, 2] })
    const outer = await client.dag.put({ inner }, { pin: true })
    assert.match(outer.toString(), /^bafyrei/)
    await Array.fromAsync(client.repo.gc())
    assert.deepEqual((await client.dag.get(outer, { path: '/inner/list' })).value, [1, 2])
    assert.ok((await client.dag.resolve(`/ipfs/${outer}/inner/file`)).cid.equals(file.cid))
    assert.equal(await read(`/ipfs/${outer}/inner/file`), 'linked')
    assert.ok((await client.block.put(await client.block.get(inner), { format: 'dag-cbor', pin: true })).equals(inner))
    assert.equal(await typeOf(inner.toString()), 'recursive')
  })

  it('changes and reads the tree', async () => {
    await client.files.mkdir('/js/inner', { parents: true })
    await client.files.write('/js/a', 'alpha', { create: true })
    await client.files.write('/js/a', 'beta', { offset: 5, length: 2 })
    await client.files.cp((await client.add('linked')).cid, '/js/b')
    await client.files.mv('/js/a', '/js/inner')
    assert.equal(Buffer.concat(await Array.fromAsync(client.files.read('/js/inner/a'))).toString(), 'alphabe')
    const entries = await Array.fromAsync(client.files.ls('/js'))
    assert.deepEqual(
      entries.map(({ name, type, size }) => `${name} ${type} ${size}`),
      ['b file 6', 'inner directory 0']
    )
    assert.equal(await read(`/ipfs/${await client.files.flush('/js')}/b`), 'linked')
    await assert.rejects(client.files.rm('/js'), /use -r to remove directories/)
    await client.files.rm('/js', { recursive: true })
    await assert.rejects(client.files.stat('/js'), { message: 'file does not exist' })
  })

  it('pins privately what add puts into a private tree, and withdraws no public pin', async () => {
    // The client declares `URLSearchParams`, but reads the parameters from a plain object.
    const searchParams = { 'to-files': '/' } as unknown as URLSearchParams
    const addToFiles = async (content: string, path: string): Promise<string> =>
      String((await client.add({ path, content }, { searchParams })).cid)
    const privacyOf = async (cid: string) => (await daemon!.client.allocation(cid)).pin.private === true
    await client.add('published before')
    assert.equal(await privacyOf(await addToFiles('published before', 'old')), false)
    const cid = await addToFiles('for the tree', 'new')
    assert.equal(await privacyOf(cid), true)
    assert.equal(String((await client.files.stat('/new')).cid), cid)
    await client.files.rm(['/old', '/new'])
  })

  it('publishes under a new key and under self', async () => {
    await client.key.gen('site', { type: 'ed25519' })
    for (const key of ['site', 'self']) {
      const { cid } = await client.add(`for ${key}`)
      const { name } = await client.name.publish(`/ipfs/${cid}`, { key })
      assert.deepEqual(await Array.fromAsync(client.name.resolve(name)), [`/ipfs/${cid}`])
      assert.equal(await read(`/ipns/${name}`), `for ${key}`)
    }
  })
})

describe('the requests of ipfshttpclient', () => {
  it('verify the pins although they name a path', async () => {
    const port = Number(address.split('/').at(-1))
    await must(port, { command: 'pin/verify', args: ['bafkqaaa'], options: { verbose: 'True' } })
  })
})

describe('the requests of Kubo 0.42 and later', () => {
  const json = async (command: string, args: string[], options = {}, content?: string | Buffer) =>
    linesOf(await must(port, { command, args, options, ...(content && { parts: [{ path: 'a', content }] }) }))[0]!

  it('name content by URIs', async () => {
    const cid = String((await json('add', [], {}, 'by URI')).Hash)
    for (const uri of [`ipfs://${cid}`, `IPFS:${cid}`, `ipld://${cid}/`]) {
      assert.equal(String(await must(port, { command: 'cat', args: [uri] })), 'by URI')
      assert.deepEqual((await json('pin/add', [uri])).Pins, [cid])
    }
    assert.equal((await json('resolve', [`ipfs://${cid}`])).Path, `/ipfs/${cid}`)
    assert.equal((await json('files/stat', [`ipfs://${cid}`])).Hash, cid)
    await assert.rejects(json('provide/once', [`ipfs://${cid}/below`]), /expected a single CID/)
  })

  it('export a part of a DAG, and import it without a pin', async () => {
    const present = String((await json('block/put', [], {}, 'present')).Key)
    const links = ['bafkreiaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa', present].map((cid) => ({ '/': cid }))
    const root = ((await json('dag/put', [], {}, JSON.stringify(links))).Cid as { '/': string })['/']
    const local = { 'local-only': 'true' }
    await assert.rejects(must(port, { command: 'dag/export', args: [root], options: { offline: 'true' } }))
    await assert.rejects(json('dag/export', [root], { ...local, offline: 'false' }), /cannot be combined/)
    const car = await must(port, { command: 'dag/export', args: [root], options: local })
    await assert.rejects(json('dag/import', [], { ...local, 'pin-roots': 'true' }, car), /cannot be combined/)
    assert.match(JSON.stringify(await json('dag/import', [], { ...local, stats: 'true' }, car)), /"BlockCount":2,/)
    await assert.rejects(json('pin/ls', [root]), /not pinned/)
  })

  it('check the health, and inspect a CID', async () => {
    assert.equal(await json('diag/healthy', []), 'ok')
    assert.deepEqual((await json('cid/inspect', ['bafkqaaa'])).multicodec, { code: 0x55, name: 'raw' })
    assert.match(String((await json('cid/inspect', ['nonsense'])).errorMsg), /^invalid CID/)
  })

  it('are refused if ipfs sends an unknown option. For other clients, the answer names that option', async () => {
    const ask = (query: string, agent: string) =>
      fetch(`http://127.0.0.1:${port}/api/v0/pin/ls?${query}`, { method: 'POST', headers: { 'user-agent': agent } })
    assert.match(await (await ask('later=true', 'go-ipfs-cmds/http')).text(), /option \\"later\\" is not supported/)
    for (const answer of [await ask('later=false', 'go-ipfs-cmds/http'), await ask('later=true&t=direct', 'curl')])
      assert.deepEqual([answer.status, answer.headers.get('x-ignored-options')], [200, 'later'])
  })
})

describe('ipfs --api', { skip: withoutKubo }, () => {
  let kubo: Kubo | undefined
  before(async () => {
    kubo = await Kubo.init()
  })
  after(() => kubo?.remove())

  async function ipfs(line: string, input = ''): Promise<string> {
    const words = ['--api', address, ...line.split(' ')]
    const { code, stdout, stderr } = await run(outsideProgram('ipfs').command, words, { env: kubo!.env, input })
    assert.equal(code, 0, `ipfs ${line}: ${stderr}`)
    return stdout.trim()
  }

  it('pins all CIDs of its standard input', async () => {
    const cids = await Promise.all(['1', '2', '3'].map((text) => ipfs('add -Q --pin=false', text)))
    await ipfs('pin add', cids.join('\n'))
    assert.deepEqual((await ipfs(`pin ls -q -t recursive ${cids.join(' ')}`)).split('\n').sort(), cids.sort())
  })

  it('waits for the content of a pin, and lists the same pins as Kubo', async () => {
    const own = (line: string, input = '') =>
      run(outsideProgram('ipfs').command, line.split(' '), { env: kubo!.env, input })
    const fails = async (line: string) => {
      const { code, stdout, stderr } = await own(`--api ${address} --timeout 1500ms ${line}`)
      assert.match(`${code} ${stdout}${stderr}`, /^1 (?!.*pinned ).*(?:deadline exceeded|timed out)/s)
    }
    const leaf = (await own('block put', 'arrives late')).stdout.trim()
    const document = JSON.stringify([{ '/': leaf }])
    const [root, old] = [await ipfs('dag put', document), await ipfs('add -Q', 'old')]
    await Promise.all([`pin add ${old} ${leaf}`, `pin update ${old} ${leaf}`, `pin add --progress ${root}`].map(fails))
    const roots = await ipfs('pin ls -q -t recursive')
    assert.ok(roots.includes(old) && !roots.includes(leaf))

    const waiting = ipfs(`pin add --progress --name late ${root}`)
    await ipfs('block put', 'arrives late')
    assert.equal(await waiting, `pinned ${root} recursively`)
    await own('pin rm QmUNLLsPACCz1vLxQVkXqqLX5R1X345qqfHbsf67hvA3Nn')
    await own('dag put', document)
    await own(`pin add --name late ${root}`)
    for (const line of ['pin ls', 'pin ls --type=all --stream --names', 'pin ls --type=indirect']) {
      const ours = (await ipfs(line)).split('\n').filter((pin) => pin.startsWith(root) || pin.startsWith(leaf))
      assert.deepEqual(ours.sort(), (await own(line)).stdout.trim().split('\n').sort())
    }
  })

  it('changes and reads the tree', async () => {
    await ipfs('files write -e -p /cli/a', 'alpha')
    await ipfs('add -Q --pin=false --stdin-name=b --to-files=/cli/', 'beta')
    await ipfs('files mkdir /cli/inner')
    await ipfs('files cp /cli/a /cli/inner/')
    await ipfs('files mv /cli/a /cli/c')
    await ipfs('files chmod 640 /cli/c')
    await ipfs('files touch --mtime=100 /cli/c')
    assert.equal(await ipfs('files ls /cli'), 'b\nc\ninner')
    assert.equal(await ipfs('files stat --format=<size>,<mode-octal>,<mtime-secs> /cli/c'), '5,0640,100')
    assert.equal(await ipfs('files read /cli/c'), 'alpha')
    assert.equal(await ipfs('files flush /cli').then(() => ipfs('files read -o 1 -n 2 /cli/b')), 'et')
    await assert.rejects(ipfs('files rm /cli/b /cli/missing'), /can't remove some files/)
    await assert.rejects(ipfs('files chcid --cid-version=1 /cli'), /does not support .*files\/mkdir/)
    assert.equal(await ipfs('files ls /cli'), 'c\ninner')
  })

  it('stores, reads and publishes a DAG', async () => {
    const file = await ipfs('add -Q --pin=false', 'alpha')
    const root = await ipfs('dag put --pin', JSON.stringify({ file: { '/': file }, n: 7 }))
    assert.equal(await ipfs(`dag get ${root}/n`), '7')
    assert.match(await ipfs(`dag stat --progress=false ${root}`), /Unique Blocks: 2\n/)
    const name = await ipfs(`name publish -Q ${root}`)
    assert.equal(await ipfs(`name resolve ${name}`), `/ipfs/${root}`)
    assert.equal(await ipfs(`cat /ipns/${name}/file`), 'alpha')
  })
})
