/** A member that only stores, as docs/secure/storing-members.md describes it. */

import assert from 'node:assert/strict'
import { mkdtemp, readFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { collect } from '../../../packages/ipfs/test/blocks.ts'
import { it } from '../../platform/suite.ts'
import { allocationsOf, untilStatus } from '../support/content.ts'
import { cleanUp, Daemon, secret, until } from '../support/daemon.ts'
import { invitedSettings } from '../support/invited.ts'

async function add(daemon: Daemon, text: string): Promise<string> {
  const added = await collect(daemon.client.add([{ path: 'file', content: Buffer.from(text.repeat(100)) }]))
  return added.at(-1)!.cid!
}

async function joinWith(invitation: string, name: string): Promise<Daemon> {
  const folder = await mkdtemp(join(tmpdir(), 'quorate-e2e-'))
  const { env, ports } = await invitedSettings({ CLUSTER_PEERNAME: name })
  return await Daemon.join(name, folder, invitation, env, ports)
}

it('an invited member holds copies, cannot unpin, restarts, and is removed', async (context) => {
  const server = await Daemon.init({ name: 'server' })
  const daemons = [server]
  context.after(() => cleanUp(daemons))
  await server.start().ready()
  const before = await add(server, 'before')
  // Such a member copies denied content too.
  await server.client.denials.add(before, 'a notice')
  const invited = await server.ctl('peers', 'invite', '--store-only')
  assert.equal(invited.code, 0, invited.stderr)
  const store = await joinWith(/quorate-join_\S+/.exec(invited.stdout)![0], 'store')
  daemons.push(store)
  await store.ready()
  await untilStatus([store], before, 'pinned')
  await server.client.denials.remove(before)
  assert.match((await server.ctl('members')).stdout, /^store +127\.0\.0\.1:\d+ +alive +storing/m)
  for (const words of [['status'], ['status', before]])
    assert.match((await server.ctl(...words)).stdout, /> store +: PINNED .* Stores only, uncounted/)
  const checks = await collect(server.client.healthChecks())
  assert.equal(checks.find(({ id }) => id === store.id)?.error, '')
  assert.equal((await collect(server.client.peers())).find(({ id }) => id === store.id)?.error, '')

  assert.match((await store.ctl('status')).stdout, /Run the command on a full member/)
  assert.match((await store.ctl('top')).stdout, /403.*only stores/s)
  assert.match((await store.ctl('token', 'ls')).stdout, /403.*only stores/s)
  assert.match((await server.ctl('top')).stdout, /^ +store +storing/m)
  assert.doesNotMatch((await store.ctl('doctor')).stdout, /PROBLEM +quorum/)
  await assert.rejects(store.client.unpin(before), { code: 'forbidden', message: /only stores/ })
  assert.ok((await allocationsOf(server)).has(before))
  const twoCopies = { replicationFactorMin: 2, replicationFactorMax: 2 }
  await assert.rejects(server.client.pin(before, twoCopies), /whose copies do not count/)
  await server.client.admit(store.id, { storing: 'counted' })
  await until('its copies count', () => server.client.pin(before, twoCopies))

  // It gets private content, and learns its CIDs, only while an admin allows that.
  await server.client.files.write('/secret', Buffer.from('secret'), { create: true })
  const { root } = await server.client.files.status()
  const untilAtStore = (status: string) =>
    until(`the tree is ${status}`, async () => (await server.client.status(root)).peerMap[store.id]?.status === status)
  await untilAtStore('remote')
  assert.deepEqual([...(await allocationsOf(store))], [before])
  assert.equal((await server.ctl('peers', 'allow-private', 'store')).code, 0)
  await untilAtStore('pinned')
  assert.equal((await server.ctl('peers', 'allow-private', '--undo', 'store')).code, 0)
  await untilAtStore('remote')
  await until('it has dropped the tree', async () => !(await allocationsOf(store)).has(root))

  await Promise.all([server.stop('SIGKILL'), store.stop('SIGKILL')])
  await Promise.all([server.start().ready(), store.start().ready()])
  await untilStatus([store], await add(server, 'after'), 'pinned')
  await assert.rejects(store.client.unpin(before), { code: 'forbidden' })

  // Servers still join by invitation, and find the others by gossip.
  const second = await joinWith((await server.client.invite()).token, 'second')
  daemons.push(second)
  await second.ready()
  const isListed = async (): Promise<boolean> =>
    (await collect(second.client.members())).filter(({ status }) => status === 'alive').length === 3
  await until('the second server lists all', isListed)
  await until('the second server has saved the first as a member', async () =>
    (await readFile(join(second.folder, 'invite-only.json'), 'utf8')).includes(server.id)
  )

  const ended = store.exited()
  const removed = await server.ctl('peers', 'rm', 'store')
  assert.equal(removed.code, 0, removed.stderr)
  assert.equal(await ended, 0)
  assert.equal(await store.start(['--bootstrap', server.address]).exited(), 1)
  assert.match(store.log, /admits by invitation only/)
})

it('a peer in storing_peers waits for its server, and joins without an invitation', async (context) => {
  const env = { CLUSTER_SECRET: secret() }
  const [server, store] = await Promise.all([
    Daemon.init({ name: 'server', env }),
    Daemon.init({ name: 'store', env: { ...env, CLUSTER_ROLE: 'storing' } })
  ])
  context.after(() => cleanUp([server, store]))
  store.start([], { CLUSTER_TRUSTEDPEERS: server.id, CLUSTER_PEERADDRESSES: server.address })
  await until('it waits', () => store.log.includes('will keep trying'))
  server.start([], { CLUSTER_STORINGPEERS: store.id, CLUSTER_COUNTSTORINGPEERS: 'true' })
  await store.ready()
  const members = await collect(server.client.members())
  assert.equal(members.find(({ id }) => id === store.id)?.storing, 'counted')
  await until('the log has the setting', () => server.log.includes('admits by invitation only from now on'))
})

it('a peer in storing_peers becomes ready also if its own role is client', async (context) => {
  const env = { CLUSTER_SECRET: secret() }
  const [server, store] = await Promise.all([
    Daemon.init({ name: 'server', env }),
    Daemon.init({ name: 'store', env: { ...env, CLUSTER_ROLE: 'client' } })
  ])
  context.after(() => cleanUp([server, store]))
  await server.start([], { CLUSTER_STORINGPEERS: store.id }).ready()
  await store.start(['--bootstrap', server.address]).ready()
  await untilStatus([store], await add(server, 'content'), 'pinned')
})
