/** The drill of `docs/operate/after-total-loss.md`, with the commands of that page and the first example of `scheduled-backups.md`. */

import assert from 'node:assert/strict'
import { copyFile, mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { it, type TestContext } from 'node:test'
import { backupScheduleIn, backupsMetric } from '@quorate/client'
import { serveDns } from '../../../packages/service/test/features/names/fixtures.ts'
import { cleanUp, Daemon, defaultPrograms, freePort, run, secret, until } from '../support/daemon.ts'
import { Section } from '../support/manual.ts'

const PAGE = 'docs/operate/after-total-loss.md'
const LOOPBACK = '/ip4/127.0.0.1/tcp'

async function ctl(peer: Daemon, ...words: string[]): Promise<string> {
  const { code, stdout, stderr } = await peer.ctl(...words)
  assert.equal(code, 0, `${words.join(' ')}: ${stdout}${stderr}`)
  return stdout.trim()
}

async function editConfig({ folder }: Daemon, change: (config: Config) => void): Promise<void> {
  const config = JSON.parse(await readFile(join(folder, 'service.json'), 'utf8')) as Config
  change(config)
  await writeFile(join(folder, 'service.json'), JSON.stringify(config))
}

interface Config {
  consensus: { raft: { init_peerset: string[] } }
}

/** Resolves when a backup that began after this call has ended, together with its prune. */
async function nextBackup({ client }: Daemon): Promise<void> {
  const nowMs = Date.now()
  await until('there is a new backup', async () => {
    const schedule = backupScheduleIn(await client.metrics(backupsMetric), Date.now())
    assert.deepEqual(schedule?.failures, [])
    return (schedule?.good?.atMs ?? 0) > nowMs
  })
}

/** @param isFixed - with a fixed list of peers, whose new cluster has the ID of the lost one */
async function drill(t: TestContext, isFixed: boolean): Promise<void> {
  const root = await mkdtemp(join(tmpdir(), 'quorate-drill-'))
  const all: Daemon[] = []
  t.after(async () => {
    await cleanUp(all)
    await rm(root, { recursive: true, force: true })
  })
  const here = (text: string): string => text.replaceAll(/\/(?:mnt|etc)\//g, `${root}$&`)
  const wordsOf = (command: string): string[] => here(command).split(' ').slice(1)
  const zone: Parameters<typeof serveDns>[0] = {}
  using dns = await serveDns(zone)
  const env = { CLUSTER_SECRET: secret(), CLUSTER_DNSSERVERS: dns.address }
  const [consulPort, gatewayPort] = [await freePort(), await freePort()]
  const listeners = {
    CLUSTER_CONSUL_HTTPLISTENMULTIADDRESS: `${LOOPBACK}/${consulPort}`,
    CLUSTER_GATEWAY_HTTPLISTENMULTIADDRESS: `${LOOPBACK}/${gatewayPort}`
  }
  const consul = `http://127.0.0.1:${consulPort}/v1/agent`
  const read = async (path: string): Promise<string> => (await fetch(`http://127.0.0.1:${gatewayPort}${path}`)).text()
  const old = await Promise.all(
    [1, 2].map((at) => Daemon.init({ name: `peer${at}`, env: { ...env, ...(at === 2 && listeners) } }))
  )
  all.push(...old)

  const schedule = wordsOf(new Section('docs/operate/scheduled-backups.md').take('quorate-service config set'))
  const scheduled = await run(defaultPrograms.service, ['--config', old[0]!.folder, ...schedule])
  assert.equal(scheduled.code, 0, scheduled.stderr)
  const { backup } = JSON.parse(await readFile(join(old[0]!.folder, 'service.json'), 'utf8')) as {
    backup: { target: string; password_file: string }
  }
  await mkdir(backup.target, { recursive: true })
  await mkdir(join(backup.password_file, '..'), { recursive: true })
  await writeFile(backup.password_file, `${secret()}\n`)
  for (const peer of old) {
    await editConfig(peer, (config) => {
      if (isFixed) config.consensus.raft.init_peerset = old.map(({ id }) => id)
    })
    if (isFixed) await writeFile(join(peer.folder, 'peerstore'), old.map(({ address }) => `${address}\n`).join(''))
  }
  /** The hours of the example become seconds, and fewer runs fill its first rule. */
  const faster = { CLUSTER_BACKUP_INTERVAL: '8s', CLUSTER_BACKUP_KEEPLAST: '1' }
  async function start(peers: readonly Daemon[], section: Section, closed?: Daemon): Promise<void> {
    const [alone, joining] = [section.take('quorate-service daemon'), section.take('quorate-service daemon --boot')]
    const begin = (peer: Daemon, command: string): Promise<Daemon> => {
      const [verb, ...words] = wordsOf(command.replace(/\/ip4\/\S+/, peers[0]!.address))
      return peer
        .start(words, { ...faster, ...(peer === closed && { CLUSTER_RESTAPI_ANONYMOUSROLE: 'none' }) }, verb)
        .ready()
    }
    if (isFixed) return void (await Promise.all(peers.map((peer) => begin(peer, alone))))
    for (const peer of peers) await begin(peer, peer === peers[0] ? alone : joining)
  }
  await start(old, new Section(PAGE, 'Start a new cluster'))

  const { client } = old[0]!
  const add = async (text: string): Promise<string> =>
    (await Array.fromAsync(client.add([{ path: 'file', content: Buffer.from(text) }]))).at(-1)!.cid!
  const large = 'several blocks '.repeat(100_000)
  const file = await add(large)
  const { name } = await client.names.create('www')
  const site = join(root, 'site')
  await mkdir(site)
  for (const version of [1, 2, 3]) {
    await writeFile(join(site, 'index.html'), `version ${version}`)
    await ctl(old[0]!, 'publish', site, '--name', 'www')
  }
  const followed = await add('followed')
  zone['_dnslink.example.org'] = [[`dnslink=/ipfs/${followed}`]]
  await ctl(old[0]!, 'pin', 'add', '/ipns/example.org', '--follow')
  const token = await client.tokenCreate({ role: 'read', name: 'reader' })
  const body = JSON.stringify({ name: 'web', port: 3000 })
  assert.ok((await fetch(`${consul}/service/register`, { method: 'PUT', body })).ok)
  const pinsOf = async (peer: Daemon): Promise<string[]> =>
    (await Array.fromAsync(peer.client.allocations({ consistency: 'linearizable' }))).map(({ cid }) => cid).sort()
  const [pins, versions] = [await pinsOf(old[0]!), await ctl(old[0]!, '--enc', 'json', 'name', 'versions', 'www')]
  await nextBackup(old[0]!)
  assert.match((await old[0]!.ctl('doctor')).stdout, /^ok +backups +the last good backup/m)

  const saved = (peer: Daemon): string => join(root, 'saved', peer.name)
  for (const peer of old) {
    await mkdir(saved(peer), { recursive: true })
    for (const kept of isFixed ? ['service.json', 'identity.json', 'peerstore'] : ['service.json'])
      await copyFile(join(peer.folder, kept), join(saved(peer), kept))
  }
  await cleanUp(old)

  const restore = new Section(PAGE, 'Restore')
  const list = wordsOf(restore.take('quorate-ctl backup ls'))
  const backupIds = async (): Promise<string[]> => (await ctl(old[0]!, ...list)).match(/\d{8}-\d{6}-[0-9a-f]{16}/g)!
  const lastOfOld = (await backupIds()).at(-1)!
  const startNew = new Section(PAGE, 'Start a new cluster')
  const [init, copy] = [startNew.take('quorate-service init'), startNew.take('cp ')]
  const peers = await Promise.all(
    old.map(async (lost) => {
      const { folder, swarmPort, apiPort } = lost
      const made = await run(defaultPrograms.service, ['--config', folder, ...wordsOf(init)])
      const copied = await run(['sh', '-c'], [copy.replace('/mnt/saved', saved(lost)).replace('~/.quorate', folder)])
      assert.deepEqual([made.code, copied.code], [0, 0], made.stderr + copied.stderr)
      const { id } = JSON.parse(await readFile(join(folder, 'identity.json'), 'utf8')) as { id: string }
      return Daemon.ofFolder(lost.name, folder, { id, swarmPort, apiPort })
    })
  )
  all.push(...peers)
  const closed = peers[1]!
  await start(peers, startNew, closed)
  const peer = peers[0]!
  await nextBackup(peer)
  assert.notEqual((await backupIds()).at(-1), lastOfOld)
  assert.deepEqual(await pinsOf(peer), [])

  assert.match((await closed.ctl('peers', 'ls')).stdout, /401/)
  const [, getToken] = /\$\((.*)\)/.exec(startNew.take('export QUORATE_TOKEN'))!
  const admin = (await run(defaultPrograms.service, ['--config', closed.folder, ...wordsOf(getToken!)])).stdout.trim()
  await ctl(closed, '--token', admin, ...wordsOf(restore.take('quorate-ctl peers ls')))
  await ctl(closed, '--token', admin, ...wordsOf(restore.take('quorate-ctl backup restore')))
  assert.deepEqual(await pinsOf(peer), pins)
  assert.ok((await read(`/ipfs/${file}`)) === large)
  assert.equal(await read(`/ipfs/${followed}`), 'followed')
  assert.equal(await read(`/ipns/${name}/`), 'version 3')
  assert.equal(await ctl(peer, '--enc', 'json', 'name', 'versions', 'www'), versions)
  await ctl(peer, 'name', 'rollback', 'www')
  await until('the site is rolled back', async () => (await read(`/ipns/${name}/`)) === 'version 2')
  const headers = { authorization: `Bearer ${token.token}` }
  assert.equal((await fetch(`${peer.api}/id`, { headers })).status, 200)
  assert.equal((await fetch(`${peer.api}/pins/${file}`, { method: 'DELETE', headers })).status, 403)
  assert.equal(((await (await fetch(`${consul}/services`)).json()) as { web?: { Port: number } }).web?.Port, 3000)

  await nextBackup(peer)
  const check = new Section(PAGE, 'Check')
  const doctor = wordsOf(check.take('quorate-ctl doctor'))
  assert.doesNotMatch(await until('doctor finds no problem', () => ctl(peer, ...doctor)), /^(?!ok).*backups/m)
  assert.match(await ctl(peer, ...wordsOf(check.take('quorate-ctl name ls'))), new RegExp(name))
  assert.match(await ctl(peer, ...wordsOf(check.take('quorate-ctl pin follows'))), /\/ipns\/example\.org/)
  assert.match(await ctl(peer, ...wordsOf(check.take('quorate-ctl token ls'))), /reader/)
  assert.ok((await backupIds()).includes(lastOfOld), 'the last backup of the lost cluster is kept')
  assert.deepEqual([...startNew.left, ...restore.left, ...check.left], [])
}

it('a cluster comes back whole from its scheduled backups and service.json', (t) => drill(t, false))

it('so does one with a fixed list of peers', (t) => drill(t, true))
