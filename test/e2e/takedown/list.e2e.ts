/** The list of denied content. The tests follow each other: a server with a client is saved, and another server is restored. */

import assert from 'node:assert/strict'
import { appendFile, mkdir, mkdtemp, readdir, readFile, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { cidToBytes, createClient, type Denial, linesOfDenials } from '@quorate/client'
import { after, before, it } from '../../platform/suite.ts'
import { absentCid } from '../support/content.ts'
import { cleanUp, Daemon, freePort, run, secret, until } from '../support/daemon.ts'
import { succeed } from '../support/sharded.ts'

let server: Daemon
let client: Daemon
let other: Daemon
let gateway = ''
let folder = ''
let saved: Denial[] = []
const cids = { site: '', bad: '', good: '', erased: absentCid() }
const REASON = 'notice "7" | <b>ü\u001b[2J\nsecond line'

const listOf = (peer: Daemon): Promise<Denial[]> => Array.fromAsync(peer.client.denials.list())
const offline = (peer: Daemon, ...args: string[]) => run(peer.programs.service, ['--config', peer.folder, ...args])
const statusOf = (cid: string): Promise<number> =>
  fetch(`${gateway}/ipfs/${cid}`, { method: 'HEAD' }).then(
    ({ status }) => status,
    () => 0
  )
const restoreErased = (peer: Daemon, cid: string): Promise<readonly string[]> =>
  peer.client.backup.restoreSeries(
    linesOfDenials([{ cid, path: '', reason: 'erased', by: '', deniedAtMs: 1000, erased: true }])[0]
  )

before(async () => {
  folder = await mkdtemp(join(tmpdir(), 'quorate-denials-'))
  const [env, port] = [{ CLUSTER_SECRET: secret() }, await freePort()]
  const ofClient = { CLUSTER_ROLE: 'client', CLUSTER_GATEWAY_HTTPLISTENMULTIADDRESS: `/ip4/127.0.0.1/tcp/${port}` }
  gateway = `http://127.0.0.1:${port}`
  ;[server, client, other] = await Promise.all([
    Daemon.init({ name: 'server', env }),
    Daemon.init({ name: 'client', env: { ...env, ...ofClient } }),
    Daemon.init({ name: 'other', env })
  ])
  await Promise.all([server.start().ready(), other.start().ready()])
  await client.start(['--bootstrap', server.address]).ready()
  const files = ['bad one', 'good'].map((path) => ({ path, content: Buffer.from(`the text of ${path}`) }))
  const added = await Array.fromAsync(client.client.add(files, { wrapWithDirectory: true }))
  ;[cids.bad = '', cids.good = '', cids.site = ''] = added.map(({ cid }) => cid)
})
after(async () => {
  await cleanUp([server, client, other])
  await rm(folder, { recursive: true, force: true })
})

it('denies and allows by a path or any spelling of the CID, through a client and a server', async () => {
  const path = `/ipfs/${cids.site}/bad one`
  const spelling = `f0155${Buffer.from(cidToBytes(cids.bad)).toString('hex')}`
  const { stdout, stderr } = await succeed(client, 'deny', 'add', path, '--reason', REASON)
  assert.match(
    stdout,
    /^Qm\w+ \| denied \| .* Path: .*bad one \| Reason: notice "7" \| <b>ü\\x1b\[2J\\x0asecond line\n$/
  )
  assert.equal(await statusOf(/Same content: (bafk\w+)/.exec(stdout)![1]!), 410)
  assert.deepEqual([stderr, await statusOf(cids.bad), await statusOf(cids.good)], ['', 410, 200])
  await server.client.denials.add(spelling, 'another')
  await client.client.denials.add(`${cids.site}/./bad one`, REASON)
  assert.partialDeepStrictEqual(await listOf(client), [{ cid: cids.bad, path, reason: REASON, erased: false }])
  assert.equal((await listOf(server)).length, 1)

  assert.match((await succeed(server, 'deny', 'rm', path)).stdout, /allowed again/)
  await until('the client serves it', async () => (await statusOf(cids.bad)) === 200)
  // These paths lead through a denied folder, and the list does not have them.
  await server.client.denials.add(cids.site, 'folder')
  await server.client.denials.add(spelling, 'file')
  await until('the client refuses it', async () => (await statusOf(cids.bad)) === 410)
  await client.client.denials.remove(path)
  assert.equal((await client.client.denials.add(path, REASON)).cid, cids.bad)
  await client.client.denials.remove(`/ipfs/${cids.site}`)
  assert.equal((await succeed(client, 'deny', 'ls')).stdout.split('\n').length, 2)
})

it('refuses wrong input, and changes nothing', async () => {
  const before = await listOf(server)
  for (const { client: api } of [server, client]) {
    await assert.rejects(api.denials.add(cids.good, ' '), /needs a reason/)
    await assert.rejects(api.denials.add(cids.good, 'x'.repeat(1001)), /1001 characters, and the limit is 1000/)
    await assert.rejects(api.denials.add(`/ipfs/${cids.site}/none`, 'x'), /none/)
    await assert.rejects(api.denials.remove(cids.good), { code: 'denial-not-found' })
    await assert.rejects(api.backup.restoreSeries({ version: 'denied content', denials: [{ cid: 'x' }] }), {
      code: 'bad-request'
    })
  }
  const both = { cid: cids.good, path: `/ipfs/${cids.site}` }
  for (const body of [{}, both, { cid: 'x' }, { path: 'x' }, { cid: cids.good, reason: '\ud800' }]) {
    const request = { method: 'POST', body: JSON.stringify({ reason: 'x', ...body }) }
    assert.equal((await fetch(`${server.api}/denials`, request)).status, 400, request.body)
  }
  assert.equal((await fetch(`${server.api}/denials`, { method: 'DELETE' })).status, 400)
  assert.match((await server.ctl('deny', 'add', cids.good)).stderr, /needs --reason/)
  assert.match((await server.ctl('deny', 'rm', 'nonsense')).stderr, /nonsense/)
  assert.deepEqual(await listOf(server), before)
})

it('restores an erasure only if no member has the block', async () => {
  await restoreErased(client, cids.erased)
  assert.match((await restoreErased(client, cids.good)).join(), /It is only denied: run quorate-ctl erase/)
  assert.equal((await server.client.denials.remove(cids.good)).erased, false)
  assert.partialDeepStrictEqual(await listOf(server), [{ cid: cids.erased, erased: true }, { cid: cids.bad }])
})

it('survives kill -9, and a client that restarts never serves denied content', async () => {
  saved = await listOf(server)
  const restart = async (cid: string): Promise<void> => {
    client.start()
    const status = await until('the client answers', async () => {
      const status = await statusOf(cid)
      return status !== 0 && status !== 503 && status
    })
    assert.equal(status, 410)
  }
  await client.stop('SIGKILL')
  await server.client.denials.add(cids.good, 'while the client is down')
  await restart(cids.good)
  await client.client.denials.remove(cids.good)
  await until('it is stored', async () => !(await readFile(join(client.folder, 'denied.json'))).includes(cids.good))
  await Promise.all([client.stop('SIGKILL'), server.stop('SIGKILL')])
  await restart(cids.bad)
  assert.equal(await statusOf(cids.good), 200)

  await client.stop()
})

it('stays through recover and state import, and an export says that it lacks it', async () => {
  const file = join(folder, 'pins.json')
  const warning = /not have the list of denied content \(2\)/
  assert.match((await offline(server, 'state', 'export', '-f', file)).stderr, warning)
  await appendFile(file, JSON.stringify({ cid: cids.erased }))
  assert.equal((await offline(server, 'recover', '--peers', server.id, '--yes')).code, 0)
  const imported = await offline(server, 'state', 'import', '--force', file)
  assert.deepEqual([imported.code, imported.stderr.includes(`${cids.erased} is left out`)], [4, true], imported.stderr)
  await mkdir(join(folder, 'backup'))
  await server.start([], { CLUSTER_BACKUP_TARGET: join(folder, 'backup'), CLUSTER_BACKUP_INTERVAL: '1h' }).ready()
  assert.deepEqual(await listOf(server), saved)
  assert.match(server.log, /leaves out this pin, because its content was erased/)
  const { stdout, stderr } = await offline(server, 'state', 'export')
  assert.match(stderr, warning)
  assert.deepEqual([stdout.includes(cids.site), stdout.includes(cids.erased)], [true, false])
})

it('comes back from a scheduled backup, together with the denied content', async () => {
  await until('there is a backup', async () =>
    (await readdir(join(folder, 'backup/backups')).catch(() => [])).some((name) => name.endsWith('.json'))
  )
  assert.match((await succeed(other, 'backup', 'restore', join(folder, 'backup'))).stdout, /denied again/)
  assert.deepEqual(await listOf(other), await listOf(server))
  await other.client.denials.remove(cids.bad)
  assert.deepEqual(await other.client.backup.stored([cidToBytes(cids.site)]), [true])
})

it('is only for admins. A backup with the role read lacks the reasons', async () => {
  for (const role of ['pin', 'read'] as const) {
    const { token } = await server.client.tokenCreate({ role })
    const { denials, backup } = createClient({ baseUrl: server.api, token })
    await assert.rejects(Array.fromAsync(denials.list()), { status: 403 })
    await assert.rejects(denials.add(cids.good, 'x'), { status: 403 })
    for (const content of [cids.bad, `/ipfs/${cids.bad}`])
      await assert.rejects(denials.remove(content), { status: 403 })
    assert.doesNotMatch(JSON.stringify(await Array.fromAsync(backup.series())), /notice|bad one/)
    if (role === 'pin') continue
    const create = ['--token', token, 'backup', 'create', join(folder, 'read')]
    assert.match((await server.ctl(...create)).stderr, /incomplete.*leaves out the reasons for \d+ denial/)
    assert.doesNotMatch((await server.ctl(...create, '--omit=reasons')).stderr, /the reasons for/)
  }
  await succeed(other, 'backup', 'restore', join(folder, 'read'))
  const { reason, variants } = await other.client.denials.remove(cids.bad)
  assert.match(reason, /made without the reasons/)
  assert.equal(variants?.length, 3)
})

it('is written to a file when a server joins another cluster', async () => {
  await server.stop()
  await server.start(['--bootstrap', other.address]).ready()
  const file = join(server.folder, 'raft.old.0', 'denied.txt')
  assert.ok(server.log.includes(file))
  assert.ok((await readFile(file, 'utf8')).includes(`--reason=erased ${cids.erased}\n`))
})
