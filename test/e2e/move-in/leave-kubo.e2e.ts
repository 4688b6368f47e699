/** `quorate-service migrate leave-kubo` with a real Kubo in a private swarm, which a variable has chosen. The cases are the steps of one switch. */

import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { createHash, randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { mkdir, readdir, readFile, rm, stat, writeFile } from 'node:fs/promises'
import { createServer } from 'node:net'
import { dirname, join } from 'node:path'
import { after, before, describe, it } from 'node:test'
import { Daemon, defaultPrograms, freePort, run, until } from '../support/daemon.ts'
import { Kubo, withoutKubo } from '../support/kubo.ts'

const SEQUENCE = 2n ** 60n

describe('a peer that leaves Kubo', { skip: withoutKubo }, () => {
  const video = randomBytes(3_000_000)
  const cids = { video: '', direct: '', trash: '', dropped: '', own: '' }
  const ports = { swarm: 0, gateway: 0 }
  let kubo: Kubo
  let peer: Daemon
  let env: NodeJS.ProcessEnv
  let name = ''
  let written = ''
  let filesNote = Buffer.alloc(0)

  const words = (...more: string[]) => ['--config', peer.folder, 'migrate', 'leave-kubo', ...more]
  const leave = (more: string[], variables: NodeJS.ProcessEnv = {}) =>
    run(defaultPrograms.service, words(...more), { env: { ...env, ...variables }, input: 'n\n', timeoutMs: 120_000 })
  const configText = (file = 'service.json') => readFile(join(peer.folder, file), 'utf8')
  const filesOfKubo = async (): Promise<Map<string, string>> => {
    const entries = await readdir(kubo.folder, { recursive: true, withFileTypes: true })
    const paths = entries.filter((entry) => entry.isFile()).map((entry) => join(entry.parentPath, entry.name))
    const stable = paths.filter((path) => /\.data$|keystore|\/config$|swarm\.key$/.test(path))
    const digest = async (path: string) =>
      createHash('sha256')
        .update(await readFile(path))
        .digest('hex')
    return new Map(await Promise.all(stable.map(async (path) => [path, await digest(path)] as const)))
  }

  before(async () => {
    kubo = await Kubo.init()
    Object.assign(ports, { swarm: await freePort(), gateway: await freePort() })
    const config = JSON.parse(await readFile(join(kubo.folder, 'config'), 'utf8'))
    config.Addresses.Swarm = [`/ip4/127.0.0.1/tcp/${ports.swarm}`]
    config.Addresses.Gateway = `/ip4/127.0.0.1/tcp/${ports.gateway}`
    // Without bootstrap nodes, it has a DHT of its own.
    config.Routing.Type = 'dht'
    config.Gateway.NoDNSLink = true
    // In Kubo the first file decides, so the user's list overrides the exception in that of the repository.
    const lists = {
      'user/ipfs/denylists/a.deny': '/ipns/user.test\n',
      'denylists/more/b.deny': '/ipns/repo.test\n!/ipns/user.test\n'
    }
    for (const [path, rules] of Object.entries(lists)) {
      await mkdir(dirname(join(kubo.folder, path)), { recursive: true })
      await writeFile(join(kubo.folder, path), rules)
    }
    await writeFile(join(kubo.folder, 'config'), JSON.stringify(config))
    await writeFile(
      join(kubo.folder, 'swarm.key'),
      `/key/swarm/psk/1.0.0/\n/base16/\n${randomBytes(32).toString('hex')}`
    )
    await kubo.start()
    env = {
      CLUSTER_IPFSHTTP_NODEMULTIADDRESS: kubo.api,
      IPFS_PATH: join(kubo.folder, 'elsewhere'),
      XDG_CONFIG_HOME: join(kubo.folder, 'user')
    }
    for (const key of Object.keys(cids) as (keyof typeof cids)[]) {
      await writeFile(join(kubo.folder, key), key === 'video' ? video : `content of ${key}`)
      cids[key] = await kubo.ipfs('add', '-Q', '--raw-leaves', `--pin=${key === 'own'}`, join(kubo.folder, key))
    }
    await kubo.ipfs('files', 'cp', `/ipfs/${cids.own}`, '/notes')
    await writeFile(join(kubo.folder, 'draft'), 'only in the files')
    await kubo.ipfs('files', 'write', '-e', '-p', '/docs/draft', join(kubo.folder, 'draft'))
    name = await kubo.ipfs('key', 'gen', 'my site')
    await kubo.ipfs(
      'name',
      'publish',
      '--offline',
      '--allow-offline',
      '--key=my site',
      `--sequence=${SEQUENCE}`,
      cids.video
    )
    // The file says `public`, as after a plain `init`. No bootstrap node or router is left, in case the switch keeps that.
    const isolated = { CLUSTER_EMBEDDED_BOOTSTRAPMULTIADDRESS: '', CLUSTER_EMBEDDED_ROUTERS: '' }
    const defaults = { CLUSTER_EMBEDDED_NETWORK: 'public', CLUSTER_EMBEDDED_LISTENMULTIADDRESS: undefined }
    peer = await Daemon.init({ name: 'leaver', env: { ...isolated, ...defaults, CLUSTER_KEEPREMOVED: '1h' } })
    written = await configText()
    await peer.start(['--leave'], env).ready()
    for (const key of ['video', 'direct', 'trash', 'dropped'] as const)
      await peer.client.pin(cids[key], { mode: key === 'direct' ? 'direct' : 'recursive' })
    await untilPinned(4)
    await peer.client.unpin(cids.trash)
    await until(
      'the unpin has ended',
      async () => (await peer.client.status(cids.trash)).peerMap[peer.id]?.status === 'unpinned'
    )
  })
  after(() => Promise.all([peer?.remove(), kubo?.remove()]))

  const untilPinned = (count: number) =>
    until(`${count} pins are pinned`, async () => {
      const all = await Array.fromAsync(peer.client.statusAll())
      return all.filter(({ peerMap }) => peerMap[peer.id]?.status === 'pinned').length === count
    })

  it('shows its plan, and only copies while the peer runs', async () => {
    const plan = await leave([])
    assert.equal(plan.code, 1)
    assert.match(plan.stdout, /Pins: +4 are copied and verified \(1 direct, 1 in the trash\)/, plan.stderr)
    assert.match(plan.stdout, /Network: private, because Kubo has a swarm.key/)
    assert.match(
      plan.stdout,
      new RegExp(`"my site" -> /ipfs/${cids.video}.*mutable files.*/kubo-leaver.*1 pins that.*${cids.own}`, 's')
    )
    assert.doesNotMatch(plan.stdout, /pin add/)
    assert.match(plan.stdout, /Denies: .*b\.deny, copied to .*\n.*a\.deny, which the peer reads there/)
    assert.match(plan.stdout, /NOT taken over:.*Gateway\.NoDNSLink = true/s)
    assert.match((await leave([], { CLUSTER_DENYLISTFILES: 'own.deny' })).stderr, /would hide the denylists of Kubo/)
    await assert.rejects(stat(join(peer.folder, 'ipfs')))
    const small = await leave(['--yes'], { CLUSTER_EMBEDDED_STORAGEMAX: '1MB' })
    assert.match(small.stderr, /too little room/)

    const [program, ...rest] = defaultPrograms.service
    const killed = spawn(program!, [...rest, ...words('--yes')], { env: { ...process.env, ...env }, stdio: 'ignore' })
    const exited = once(killed, 'exit')
    await until(
      'the copy has begun',
      async () => (await readdir(join(peer.folder, 'ipfs', 'packs'))).length > 0
    ).finally(() => killed.kill('SIGKILL'))
    await exited
    const copied = await leave(['--yes'])
    assert.equal(copied.code, 2, copied.stdout + copied.stderr)
    assert.equal(await configText(), written)
  })

  it('switches nothing if a block is damaged or missing, and then switches without changing Kubo', async () => {
    await peer.client.unpin(cids.dropped)
    assert.equal((await peer.ctl('pin', 'purge', cids.dropped)).code, 0)
    await until(
      'Kubo has lost the pin',
      async () => !(await kubo.ipfs('pin', 'ls', '--type=recursive')).includes(cids.dropped)
    )
    await writeFile(join(kubo.folder, 'late'), 'content of late')
    const late = await kubo.ipfs('add', '-Q', '--raw-leaves', '--pin=false', join(kubo.folder, 'late'))
    await peer.client.pin(late)
    await untilPinned(3)
    await peer.stop()
    assert.match(peer.log, /stays in its cluster this time/)
    await assert.rejects(stat(join(peer.folder, 'stay-once')))
    const files = await filesOfKubo()
    const digest = createHash('sha256').update('content of late').digest('hex')
    const [block] = [...files].find(([, each]) => each === digest)!
    for (const harm of [() => writeFile(block, 'content of LATE'), () => rm(block)]) {
      await harm()
      const refused = await leave(['--yes'])
      assert.match(refused.stdout, new RegExp(`^${late}: .*(not hash|not found|mismatch)`, 'm'))
      assert.match(refused.stderr, /Nothing is switched, because 1 of 4 pins/)
      assert.deepEqual([refused.code, await configText()], [1, written])
    }

    await kubo.ipfs('block', 'put', join(kubo.folder, 'late'))
    const switched = await leave(['--yes'])
    assert.equal(switched.code, 0, switched.stderr)
    filesNote = await readFile(join(peer.folder, 'kubo-files.json'))
    assert.match(switched.stdout, new RegExp(`needs its ports \\(${ports.swarm}, ${ports.gateway}\\)`))
    assert.deepEqual(await filesOfKubo(), files)
    const { ipfs_connector: connectors, api } = JSON.parse(await configText())
    assert.deepEqual([connectors.embedded.network, api.ipfsproxy.node_multiaddress], ['private', undefined])
    assert.equal(JSON.parse(await configText('service.kubo.json')).ipfs_connector.ipfshttp.node_multiaddress, kubo.api)
    assert.match((await leave(['--yes'])).stdout, /embedded IPFS node already/)
  })

  it("serves the only copies and the name at the address of Kubo's gateway", async () => {
    await kubo.remove()
    const squatter = createServer().listen(ports.swarm, '127.0.0.1')
    try {
      await peer.start([], env).ready()
      assert.match(
        peer.log,
        new RegExp(`another program listens on 127.0.0.1:${ports.swarm}. If that is Kubo, stop it`)
      )
      assert.doesNotMatch(peer.log, /faultTolerance/)
    } finally {
      squatter.close()
    }
    await until('the node listens', async () => (await peer.client.id()).ipfs.error === '')
    // The fourth pin is the root of the tree.
    await untilPinned(4)
    await until('the names are added', async () => !(await readdir(peer.folder)).includes('kubo-names.json'))
    const [taken, ...others] = await peer.client.names.list()
    assert.deepEqual([taken?.name, others], [name, []])
    assert.match(taken!.label, /^my_site-\w{8}$/)
    assert.equal(BigInt(taken!.published!.sequence), SEQUENCE + 1n)
    const get = async (path: string) =>
      Buffer.from(await (await fetch(`http://127.0.0.1:${ports.gateway}${path}`)).arrayBuffer())
    assert.ok((await get(`/ipns/${name}`)).equals(video))
    // Both files went with the folder of Kubo.
    for (const domain of ['user.test', 'repo.test']) assert.match(String(await get(`/ipns/${domain}`)), /is denied/)

    const isAdded = async () => !(await readdir(peer.folder)).includes('kubo-files.json')
    await until('the files are added', isAdded)
    const read = async (path: string) => String(Buffer.concat(await Array.fromAsync(peer.client.files.read(path))))
    assert.equal(await read('/docs/draft'), 'only in the files')
    const { cid: draft } = await peer.client.files.stat('/docs/draft')
    assert.notEqual(String(await get(`/ipfs/${draft}`)), 'only in the files', 'the mutable files are private')

    const collected = (await peer.ctl('ipfs', 'gc', '--local')).stdout
    assert.match(collected, new RegExp(cids.dropped))
    assert.equal((await peer.ctl('pin', 'restore', cids.trash)).code, 0)
    await untilPinned(5)
    for (const key of ['direct', 'trash'] as const)
      assert.equal(String(await get(`/ipfs/${cids[key]}`)), `content of ${key}`)

    // A tree that has changed gets the files in a subfolder, and a repetition adds nothing.
    await peer.client.files.mkdir('/new')
    for (let count = 0; count < 2; count++) {
      await peer.stop()
      await writeFile(join(peer.folder, 'kubo-files.json'), filesNote)
      await peer.start([], env).ready()
      await until('the files are added again', isAdded)
    }
    assert.equal(await read('/kubo-leaver/notes'), 'content of own')
    const names = (await peer.client.files.list('/')).entries.map((entry) => entry.name)
    assert.deepEqual(names, ['docs', 'kubo-leaver', 'new', 'notes'])
  })
})
