/**
 * Programs that were written for IPFS Cluster and Kubo, unchanged, against a peer: the npm clients, and the command lines `ipfs-cluster-ctl` and `ipfs` if
 * they are installed.
 */

import assert from 'node:assert/strict'
import { mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, describe, it } from 'node:test'
import { Cluster } from '@nftstorage/ipfs-cluster'
import { create as createKuboClient } from 'kubo-rpc-client'
import { ctlFlags, missingFlags } from '../../docs/compatibility-data.ts'
import { absentCid, untilStatus } from '../support/content.ts'
import { cleanUp, type Daemon, freePort, initPeers, run, until } from '../support/daemon.ts'
import { Kubo, withoutKubo } from '../support/kubo.ts'
import { outsideProgram } from '../support/outside-programs.ts'

const [proxyPort, pinningPort] = [await freePort(), await freePort()]
let daemon: Daemon
let daemons: readonly Daemon[] = []
let folder: string
before(async () => {
  folder = await mkdtemp(join(tmpdir(), 'quorate-e2e-clients-'))
  daemons = await initPeers(1, {
    env: {
      CLUSTER_IPFSPROXY_LISTENMULTIADDRESS: `/ip4/127.0.0.1/tcp/${proxyPort}`,
      CLUSTER_PINSVCAPI_HTTPLISTENMULTIADDRESS: `/ip4/127.0.0.1/tcp/${pinningPort}`
    }
  })
  daemon = await daemons[0]!.start().ready()
  await mkdir(join(folder, 'site', 'sub'), { recursive: true })
  await writeFile(join(folder, 'site', 'a.txt'), 'a')
  await writeFile(join(folder, 'site', 'sub', 'b.txt'), 'b')
})
after(async () => {
  await cleanUp(daemons)
  await rm(folder, { recursive: true, force: true })
})

async function all<T>(items: AsyncIterable<T>): Promise<T[]> {
  const found: T[] = []
  for await (const item of items) found.push(item)
  return found
}
const text = async (chunks: AsyncIterable<Uint8Array>): Promise<string> => Buffer.concat(await all(chunks)).toString()

describe('@nftstorage/ipfs-cluster', () => {
  it('works with every method', async () => {
    const cluster = new Cluster(daemon.api)
    assert.match(await cluster.version(), /^\d+\.\d+\.\d+$/)
    assert.equal((await cluster.info()).id, daemon.id)
    assert.deepEqual(
      (await cluster.peerList()).map(({ id }) => id),
      [daemon.id]
    )
    assert.ok((await cluster.metricNames()).includes('freespace'))

    const { cid } = await cluster.add(new File(['hello'], 'hello.txt'), { name: 'one', metadata: { a: 'b' } })
    assert.equal(cid, 'bafkreibm6jg3ux5qumhcn2b3flc3tyu6dmlb4xa7u5bf44yegnrjhc4yeq')
    const files = await cluster.addDirectory([new File(['1'], '1.txt'), new File(['2'], 'x/2.txt')])
    assert.deepEqual(
      files.map(({ name }) => name),
      ['1.txt', 'x/2.txt', 'x', '']
    )
    const car = await (
      await fetch(`http://127.0.0.1:${proxyPort}/api/v0/dag/export?arg=${cid}`, { method: 'POST' })
    ).blob()
    assert.equal((await cluster.addCAR(car)).cid, cid)

    const allocation = await cluster.allocation(cid)
    assert.deepEqual([allocation.cid, allocation.name], [cid, 'one'])
    const named = await cluster.pin(cid, {
      name: 'two',
      metadata: { c: 'd' },
      replicationFactorMin: 1,
      replicationFactorMax: 1
    })
    assert.deepEqual([named.name, named.metadata, named.allocations], ['two', { c: 'd' }, [daemon.id]])
    assert.equal((await cluster.pin(`/ipfs/${files.at(-1)!.cid}/x/2.txt`)).cid, files[1]!.cid)
    for (const pinned of [cid, files[1]!.cid]) await untilStatus([daemon], pinned, 'pinned')
    assert.equal((await cluster.status(cid)).peerMap[daemon.id]?.status, 'pinned')
    assert.deepEqual(
      (await cluster.statusAll({ cids: [cid] })).map((status) => status.cid),
      [cid]
    )
    assert.ok((await cluster.statusAll({ filter: ['pinned'] })).length >= 2)
    assert.equal((await cluster.recover(cid)).cid, cid)
    assert.equal((await cluster.unpin(cid)).cid, cid)
    await assert.rejects(cluster.allocation(cid), /404: Not Found/)
    assert.deepEqual(await cluster.statusAll({ filter: ['pin_error'] }), [])
  })
})

describe('kubo-rpc-client', () => {
  it('adds, reads and pins through the IPFS proxy', async () => {
    const kubo = createKuboClient({ url: `http://127.0.0.1:${proxyPort}/api/v0` })
    const { id } = await kubo.id()
    assert.equal(id.toString(), (await daemon.client.id()).ipfs.id)
    assert.match((await kubo.version()).version, /^\d+\.\d+\.\d+$/)
    const entries = await all(
      kubo.addAll([
        { path: 'd/a.txt', content: 'a' },
        { path: 'd/s/b.txt', content: 'b' }
      ])
    )
    const { cid } = entries.at(-1)!
    assert.equal(await text(kubo.cat(`${cid}/s/b.txt`)), 'b')
    assert.match(await text(kubo.get(cid)), /a\.txt.*b\.txt/s)
    assert.deepEqual(
      (await all(kubo.ls(cid))).map(({ name, type, size }) => [name, type, size]),
      [
        ['a.txt', 'file', 1],
        ['s', 'dir', 0]
      ]
    )
    assert.equal((await all(kubo.refs(cid, { recursive: true }))).length, 3)
    assert.deepEqual(await kubo.swarm.peers(), [])

    const block = await kubo.block.put(Buffer.from('a block'))
    assert.equal(Buffer.from(await kubo.block.get(block)).toString(), 'a block')
    assert.equal((await kubo.block.stat(block)).size, 7)

    assert.ok((await all(kubo.pin.ls())).some((pin) => pin.cid.equals(cid)))
    await kubo.pin.rm(cid)
    await assert.rejects(all(kubo.pin.ls({ paths: [cid] })), /is not pinned/)
    const [imported] = await all(kubo.dag.import([kubo.dag.export(cid)]))
    assert.ok(imported?.root.cid.equals(cid))
    assert.equal((await all(kubo.pin.ls({ paths: [cid] }))).length, 1)
    await kubo.pin.rm(cid)

    assert.ok((await kubo.repo.stat()).repoSize > 0n)
    await all(kubo.repo.gc())
    await assert.rejects(kubo.config.getAll(), /does not support .*service\.json/)
  })
})

const clusterCtl = outsideProgram('ipfs-cluster-ctl')

/** Without times, and without the lines that only `quorate-ctl` prints. */
const plain = (text: string): string =>
  text.replace(/\d{4}-\d\d-\d\d[T ][\d:.]+Z?/g, '<time>').replace(/^ +Next: .*\n/gm, '')

/**
 * Each flag of `ipfs-cluster-ctl`, except those that each line has. A key is a command, or empty for the flags that stand before it. Both programs get the
 * same content, so each line can run twice.
 */
const flagLines: Readonly<Record<string, readonly string[]>> = {
  '': ['--timeout 30 --debug --encoding json id', '--version', '--help'],
  add: [
    '--quiet --recursive --hidden SITE',
    '--quieter --local --name n --rmin 1 --rmax 1 --expire-in 2h --metadata a=b --allocations PEER --wait --wait-timeout 30s FILE',
    '--no-pin --no-stream --layout trickle --chunker size-1024 --raw-leaves FILE',
    '-w --cid-version 1 --hash sha2-512 FILE',
    '--format car CAR'
  ],
  'pin add': [
    '-r 1 --name x --expire-in 3h --metadata k=v --allocations PEER --wait --wait-limit 1 --wait-timeout 30s CID',
    '--rmin 1 --rmax 1 --mode recursive --no-status CID'
  ],
  'pin ls': ['--filter pin CID'],
  'pin update': ['--name y --expire-in 2h --no-status CID OTHER', '--wait --wait-limit 1 --wait-timeout 30s CID OTHER'],
  status: ['--local CID', '--filter pinned,error'],
  recover: ['--local CID'],
  'health graph': ['--all-ipfs-peers --file GRAPH'],
  'ipfs gc': ['--local'],
  'pin rm': ['--wait --wait-limit 1 --wait-timeout 30s CID', '--no-status CID']
}

describe('quorate-ctl', () => {
  let secure: Daemon | undefined
  after(async () => secure?.remove())

  it('has each flag of ipfs-cluster-ctl with the same effect', async (t) => {
    const [cert, key] = [join(folder, 'cert.pem'), join(folder, 'key.pem')]
    const made = await run(
      ['openssl', 'req', '-x509', '-newkey', 'ed25519', '-nodes'],
      ['-subj', '/CN=localhost', '-days', '2', '-out', cert, '-keyout', key]
    ).catch(() => undefined)
    if (made?.code !== 0) return t.skip('there is no openssl to make a certificate')
    const [peer] = await initPeers(1, {
      env: {
        CLUSTER_RESTAPI_SSLCERTFILE: cert,
        CLUSTER_RESTAPI_SSLKEYFILE: key,
        CLUSTER_RESTAPI_BASICAUTHCREDENTIALS: 'user:password'
      }
    })
    secure = await peer!.start().ready()
    const access = [
      ...['--host', `/ip4/127.0.0.1/tcp/${secure.apiPort}`, '--https', '--no-check-certificate'],
      ...['--basic-auth', 'user:password']
    ]
    const ours = (words: readonly string[]) => run(secure!.programs.ctl, [...access, ...words])

    const file = join(folder, 'site', 'a.txt')
    const add = async (...words: string[]) => (await ours(['add', '-Q', ...words])).stdout.trim()
    const names: Readonly<Record<string, string>> = {
      SITE: join(folder, 'site'),
      FILE: file,
      CAR: join(folder, 'a.car'),
      GRAPH: join(folder, 'graph.dot'),
      PEER: secure.id,
      CID: await add('--raw-leaves', file),
      OTHER: await add(join(folder, 'site', 'sub', 'b.txt'))
    }
    const cid = (await daemon.ctl('add', '-Q', file)).stdout.trim()
    const car = await fetch(`http://127.0.0.1:${proxyPort}/api/v0/dag/export?arg=${cid}`, { method: 'POST' })
    await writeFile(names.CAR!, await car.bytes())

    const comparable: { line: string; filled: string[]; prepare: () => Promise<void> }[] = []
    const used = new Set(['--host', '--https', '--no-check-certificate', '--basic-auth'])
    for (const [command, lines] of Object.entries(flagLines)) {
      for (const line of lines) {
        const words = [...command.split(' '), ...line.split(' ')].filter((word) => word !== '')
        for (const word of words) if (word.startsWith('-')) used.add(`${command} ${word}`.trim())
        const filled = words.map((word) => names[word] ?? word)
        // Both must find the same.
        const prepare = async (): Promise<void> => {
          if (command === 'pin add') await ours(['pin', 'add', '--replace', '--no-status', names.CID!])
          if (command === 'pin rm') await ours(['pin', 'add', '--no-status', names.CID!])
          if (command === 'ipfs gc') await ours(['ipfs', 'gc'])
        }
        await prepare()
        const answer = await ours(filled)
        assert.equal(answer.code, 0, `${line}: ${answer.stderr}`)
        if (!line.startsWith('--help') && !line.startsWith('--version')) comparable.push({ line, filled, prepare })
      }
    }
    // Only an API without HTTPS can show it.
    assert.equal((await daemon.ctl('--force-http', '--basic-auth', 'a:b', 'version')).code, 0)
    used.add('--force-http')
    for (const [command, flags] of Object.entries(ctlFlags)) {
      for (const forms of flags) {
        const full = `${command} ${forms}`.trim()
        const isUsed = forms.split(' ').some((form) => used.has(`${command} ${form}`.trim()))
        assert.equal(isUsed, missingFlags[`ctl ${full}`] === undefined, `${full} is not in the test`)
      }
    }

    await t.test('and prints what ipfs-cluster-ctl prints for it', { skip: clusterCtl.skip }, async () => {
      for (const { line, filled, prepare } of comparable) {
        await prepare()
        const answer = await ours(filled)
        await prepare()
        const reference = await run(clusterCtl.command, [...access, ...filled])
        assert.deepEqual([answer.code, plain(answer.stdout)], [reference.code, plain(reference.stdout)], line)
      }
    })
  })
})

describe('ipfs-cluster-ctl', { skip: clusterCtl.skip }, () => {
  const ctl = async (...words: string[]) =>
    run(clusterCtl.command, ['--host', `/ip4/127.0.0.1/tcp/${daemon.apiPort}`, ...words])
  /** Runs both command lines, which must print the same. */
  async function same(...words: string[]): Promise<string> {
    const [theirs, ours] = [await ctl(...words), await daemon.ctl(...words)]
    assert.deepEqual([ours.code, plain(ours.stdout)], [theirs.code, plain(theirs.stdout)], words.join(' '))
    return theirs.stdout
  }

  it('prints what quorate-ctl prints, for every command', async () => {
    const site = join(folder, 'site')
    const root = (await same('add', '-r', '-Q', site)).trim()
    await same('add', '-r', '--name', 'site', '--metadata', 'a=b', site)
    await same('--enc', 'json', 'add', '-r', '--cid-version', '1', '--hash', 'blake2b-256', site)
    await same('add', '--no-stream', '-w', '--wait', join(site, 'a.txt'))
    await same('add', site)
    for (const format of ['text', 'json'])
      for (const words of [
        ['id'],
        ['version'],
        ['peers', 'ls'],
        ['pin', 'ls', root],
        ['status', root],
        ['health', 'alerts']
      ])
        await same('--enc', format, ...words)
    const cid = absentCid()
    // Both collections of garbage below must find the same.
    await daemon.ctl('ipfs', 'gc')
    for (const words of [
      ['pin', 'add', '--no-status', '--rmin', '2', '--rmax', '1', cid],
      ['pin', 'ls', cid],
      ['pin', 'rm', cid],
      ['pin', 'rm', 'nonsense'],
      ['peers', 'rm', 'nonsense'],
      ['status', cid],
      ['status', '--filter', 'pinned'],
      ['recover'],
      ['recover', root],
      ['pin', 'ls', '--filter', 'pin'],
      ['health', 'metrics'],
      ['health', 'metrics', 'nonsense'],
      ['ipfs', 'gc'],
      ['nonsense']
    ])
      await same(...words)
    // Their output is never the same twice, or names the program.
    for (const words of [['health', 'bandwidth'], ['commands']])
      assert.deepEqual([(await ctl(...words)).code, (await daemon.ctl(...words)).code], [0, 0], words.join(' '))
    assert.equal((await ctl('pin', 'update', '--no-status', root, cid)).code, 0)
    assert.equal((await ctl('pin', 'rm', '--wait', cid)).code, 0)
  })
})

describe('ipfs', { skip: withoutKubo }, () => {
  let kubo: Kubo | undefined
  const ipfs = (...words: string[]): Promise<string> => kubo!.ipfs(...words)
  before(async () => {
    kubo = await Kubo.init()
  })
  after(() => kubo?.remove())

  it('--api uses the cluster as its node', async () => {
    const cluster = (...words: string[]) => ipfs('--api', `/ip4/127.0.0.1/tcp/${proxyPort}`, ...words)
    const root = await cluster('add', '-r', '-Q', join(folder, 'site'))
    assert.equal(await cluster('cat', `${root}/sub/b.txt`), 'b')
    assert.match(await cluster('ls', root), /^\w+ 1 a\.txt\n\w+ - +sub\/$/)
    await cluster('get', '-o', join(folder, 'copy'), root)
    assert.equal(await readFile(join(folder, 'copy', 'sub', 'b.txt'), 'utf8'), 'b')
    assert.equal((await cluster('refs', '-r', root)).split('\n').length, 3)
    assert.match(await cluster('block', 'stat', root), new RegExp(`Key: ${root}\nSize: \\d+`))
    assert.match(await cluster('repo', 'stat'), /RepoSize: +\d+/)
    assert.equal(
      await cluster('resolve', `/ipfs/${root}/a.txt`),
      `/ipfs/${await cluster('add', '-Q', join(folder, 'site', 'a.txt'))}`
    )
    assert.equal(await cluster('pin', 'ls', '--type=recursive', root), `${root} recursive`)
    const named = await cluster('add', '-Q', '--pin-name=named', join(folder, 'site', 'sub', 'b.txt'))
    assert.match(await cluster('pin', 'ls', '--names'), new RegExp(`${named} recursive named`))
    const car = join(folder, 'site.car')
    await cluster('dag', 'export', '--progress=false', root).then((text) => assert.match(text, /a\.txt/))
    const exported = await fetch(`http://127.0.0.1:${proxyPort}/api/v0/dag/export?arg=${root}`, { method: 'POST' })
    await writeFile(car, await exported.bytes())
    assert.equal(await cluster('pin', 'rm', root), `unpinned ${root}`)
    assert.match(await cluster('dag', 'import', car), new RegExp(`Pinned root\\s+${root}\\s+success`))
    assert.equal(await cluster('pin', 'rm', root), `unpinned ${root}`)
    await assert.rejects(cluster('config', 'show'), /does not support/)
  })

  it('pin remote lists more than 25 pins', async () => {
    await ipfs('pin', 'remote', 'service', 'add', 'quorate', `http://127.0.0.1:${pinningPort}`, 'any-key')
    const cids = Array.from({ length: 30 }, absentCid)
    for (const [at, cid] of cids.entries()) await daemon.client.pin(cid, { name: `remote ${at}` })
    const remote = (...words: string[]) => ipfs('pin', 'remote', ...words, '--service=quorate')
    const states = '--status=queued,pinning,pinned,failed'
    await until('all are listed', async () => {
      const listed = await remote('ls', states)
      return cids.every((cid) => listed.includes(cid))
    })
    assert.match(await remote('ls', states, '--name=remote 29'), new RegExp(`^${cids[29]}\\s`))
    await remote('rm', states, '--name=remote 29')
    assert.equal(await remote('ls', states, '--name=remote 29'), '')
  })
})
