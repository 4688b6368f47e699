/** Every peer obeys the policy of the cluster, whatever its own file says and however it has come into the cluster. */

import assert from 'node:assert/strict'
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { createClient, routes } from '@quorate/client'
import { after, describe, it } from '../../platform/suite.ts'
import { readContent } from '../support/content.ts'
import { cleanUp, Daemon, freePort, run, secret, until } from '../support/daemon.ts'
import { invitedSettings } from '../support/invited.ts'

/** A public node that knows no other node. */
const PUBLIC = {
  CLUSTER_EMBEDDED_NETWORK: 'public',
  CLUSTER_EMBEDDED_BOOTSTRAPMULTIADDRESS: '',
  CLUSTER_EMBEDDED_ROUTERS: '',
  CLUSTER_EMBEDDED_ANNOUNCE: 'none'
}
const SECRET = { CLUSTER_SECRET: secret() }
const all: Daemon[] = []
let token = ''
after(() => cleanUp(all))

async function init(name: string, env: NodeJS.ProcessEnv = {}, initArgs: string[] = []): Promise<Daemon> {
  all.push(await Daemon.init({ name, env: { ...SECRET, ...PUBLIC, ...env }, initArgs }))
  const { embedded } = JSON.parse(await readFile(join(all.at(-1)!.folder, 'service.json'), 'utf8')).ipfs_connector
  if (embedded !== undefined) assert.deepEqual([embedded.bootstrap_multiaddress, embedded.routers], [[], []])
  return all.at(-1)!
}

const service = (peer: Daemon, ...words: string[]) => run(peer.programs.service, ['--config', peer.folder, ...words])
const clientOf = ({ api }: Daemon) => createClient({ baseUrl: api, ...(token !== '' && { token }) })
const isClosed = async ({ api }: Daemon): Promise<boolean> => (await fetch(`${api}/version`)).status === 401

async function ctl(peer: Daemon, ...words: string[]): Promise<string> {
  const { code, stdout, stderr } = await peer.ctl(...(token === '' ? [] : ['--token', token]), ...words)
  assert.equal(code, 0, stdout + stderr)
  return stdout
}

/** Asks the thread of the IPFS node in which network it runs. */
async function networkOf(peer: Daemon): Promise<string> {
  const detail = /the network is private|announce is none/.exec(await ctl(peer, 'workers'))?.[0]
  return detail === undefined ? 'unknown' : detail.includes('private') ? 'private' : 'public'
}

describe('the policy of a cluster', () => {
  let first: Daemon
  let client: Daemon
  let cid: string

  it('comes from the file of the first server, and a public cluster gets public members', async () => {
    first = await (await init('first', { CLUSTER_KEEPREMOVED: '72h' })).start().ready()
    assert.match(await ctl(first, 'policy'), /private: +off .*\nclose-apis: +off .*\nkeep-removed: +72h/)
    client = await (await init('client', { CLUSTER_ROLE: 'client' })).start(['--bootstrap', first.address]).ready()
    assert.deepEqual([await networkOf(first), await networkOf(client)], ['public', 'public'])
    assert.doesNotMatch(first.log + client.log, /restarting the embedded/)
  })

  it('changes on all running peers, which go on copying content', async () => {
    const created = await ctl(first, 'token', 'create', '--role', 'admin')
    assert.match(await ctl(client, 'policy', 'set', '--private', 'on'), /^private: +on \(chosen(?:.*\n){3}$/)
    assert.deepEqual([await networkOf(first), await networkOf(client)], ['private', 'private'])
    cid = (await Array.fromAsync(first.client.add([{ path: 'file', content: Buffer.from('text') }]))).at(-1)!.cid!
    assert.equal(String(await readContent(client, cid)), 'text')
    await ctl(first, 'policy', 'set', '--close-apis', 'on')
    token = created.trim()
    assert.deepEqual([await isClosed(first), await isClosed(client)], [true, true])
  })

  it('holds on a client that restarts without a leader', async () => {
    await Promise.all([first.stop('SIGKILL'), client.stop('SIGKILL')])
    const env = { CLUSTER_RESTAPI_BASICAUTHCREDENTIALS: 'a:b', CLUSTER_RESTAPI_ANONYMOUSROLE: 'admin' }
    client.start([], env)
    const headers = { authorization: `Basic ${btoa('a:b')}` }
    await until('the IPFS node of the client is private', async () =>
      (await (await fetch(`${client.api}${routes.workers.path}`, { headers })).text()).includes('network is private')
    )
    assert.equal(await isClosed(client), true)
    await first.start().ready()
    await client.ready()
  })

  it('holds on servers that join with a plain file or by invitation, also when they lead', async () => {
    const plain = await (await init('plain')).start(['--bootstrap', first.address]).ready()
    const invitation = JSON.parse(await ctl(first, '--enc', 'json', 'peers', 'invite')).token
    const { env, ports } = await invitedSettings(PUBLIC)
    const folder = join(await mkdtemp(join(tmpdir(), 'quorate-e2e-')), 'peer')
    const invited = await Daemon.join('invited', folder, invitation, env, ports)
    all.push(invited)
    await invited.ready()
    for (const peer of [plain, invited])
      assert.deepEqual([await networkOf(peer), await isClosed(peer)], ['private', true])
    await ctl(first, 'peers', 'transfer', invited.id)
    await ctl(invited, 'pin', 'rm', cid)
    assert.match(await ctl(invited, 'pin', 'why', cid), /trash/)
    await ctl(invited, 'pin', 'restore', cid)
    for (const peer of [plain, invited]) await ctl(first, 'peers', 'rm', peer.id)
  })

  it('refuses a member with Kubo until an admin admits it', async () => {
    const kubo = await init('kubo', { CLUSTER_ROLE: 'client' }, ['--ipfs', `/ip4/127.0.0.1/tcp/${await freePort()}`])
    for (const role of ['server', 'client']) {
      assert.equal(await kubo.start(['--bootstrap', first.address], { CLUSTER_ROLE: role }).exited(), 1)
      assert.ok(kubo.log.includes(`policy set --admit-kubo ${kubo.id}`), kubo.log)
    }
    await ctl(first, 'policy', 'set', '--admit-kubo', kubo.id)
    await kubo.start(['--bootstrap', first.address]).ready()
    assert.match((await first.ctl('--token', token, 'doctor')).stdout, /no effect on the Kubo of kubo/)
    await kubo.stop()
    await ctl(first, 'peers', 'rm', kubo.id)
  })

  it('is restored from a backup: private first, and closed after the caller has a token', async () => {
    const target = join(await mkdtemp(join(tmpdir(), 'quorate-e2e-')), 'backup')
    await ctl(first, 'backup', 'create', target)
    const fresh = await (await init('fresh', { CLUSTER_SECRET: secret(), CLUSTER_KEEPREMOVED: '100h' })).start().ready()
    const { code, stdout, stderr } = await fresh.ctl('backup', 'restore', target)
    assert.equal(code, 0, stdout + stderr)
    const [, admin] = /^admin token: (\S+)$/m.exec(stdout)!
    const shown = await fresh.ctl('--token', admin!, 'policy')
    assert.match(shown.stdout, /private: +on .*\nclose-apis: +on .*\nkeep-removed: +100h/)
    assert.match((await fresh.ctl('--token', admin!, 'workers')).stdout, /the network is private/)
    assert.equal(await isClosed(fresh), true)
    await rm(dirname(target), { recursive: true })
    await fresh.stop()
  })

  it('outlasts init --force and state import', async () => {
    await Promise.all([client.stop(), first.stop()])
    const file = join(first.folder, 'service.json')
    const text = await readFile(file, 'utf8')
    const exported = join(first.folder, 'export.json')
    await writeFile(exported, (await service(first, 'state', 'export')).stdout)
    assert.equal((await service(first, 'init', '--force')).code, 0)
    // The ports of the test must stay, but the file loses its retention period.
    await writeFile(file, text.replace(/"72h\w*"/, '"0s"'))
    assert.equal((await service(first, 'state', 'import', '--force', exported)).code, 0)
    await rm(exported)
    await first.start().ready()
    assert.equal(await isClosed(first), true)
    token = (await service(first, 'admin-token')).stdout.trim()
    assert.match(await ctl(first, 'policy'), /private: +on .*\nclose-apis: +on .*\nkeep-removed: +72h/)
    assert.equal(await networkOf(first), 'private')
    const { stderr } = await service(first, 'config', 'set', 'cluster.keep_removed', '1h')
    assert.match(stderr, /policy of the cluster is stricter.*--keep-removed 1h/)
  })

  it('is loosened by an admin', async () => {
    const body = { isPrivate: false, closeApis: false, keepRemovedMs: 0 }
    const { members } = await clientOf(first).call(routes.policySet, { body })
    assert.deepEqual(members.find(({ id }) => id === first.id)?.obeys, body, JSON.stringify(members))
    assert.deepEqual([await networkOf(first), await isClosed(first)], ['public', false])
  })
})
