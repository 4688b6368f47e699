/** A mirror keeps what its source keeps, and what its source has lost. So do the clients and servers that outlive a cluster. */

import assert from 'node:assert/strict'
import { readdir, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { createClient, createShare, deleteShare } from '@quorate/client'
import { it } from '../../platform/suite.ts'
import { inlineCid, untilStatus } from '../support/content.ts'
import { Daemon, freePort, run, until } from '../support/daemon.ts'
import {
  addFile,
  assertStored,
  editConfig,
  isPinned,
  joinWan,
  startDatacenter,
  untilMirror
} from '../support/datacenters.ts'
import { makeLeader } from '../support/released-folders.ts'
import { collectAll, succeed } from '../support/sharded.ts'

/** What `docs/operate/after-total-loss.md` tells the operator to keep. */
const SAVED = ['service.json', 'identity.json', 'peerstore']

async function loseData({ folder }: Daemon): Promise<void> {
  for (const name of await readdir(folder))
    if (!SAVED.includes(name)) await rm(join(folder, name), { recursive: true, force: true })
}

const hasAlert = async ({ client }: Daemon): Promise<boolean> =>
  (await client.healthAlerts()).some(({ name }) => name === 'mirror')

it('nobody drops the last copies when a datacenter with a fixed list of peers is rebuilt', async () => {
  await using parts = new AsyncDisposableStack()
  const dc1 = await startDatacenter(parts, 'dc1', 3)
  const dc2 = await startDatacenter(parts, 'dc2', 2, { mirrors: ['dc1'] })
  const [first, second, survivor] = dc1.servers as [Daemon, Daemon, Daemon]
  const [mirror, nextLeader] = dc2.servers as [Daemon, Daemon]
  const client = await Daemon.init({ name: 'client', env: dc1.env })
  parts.defer(() => client.remove())
  await client.start(['--client', '--bootstrap', first.address]).ready()
  await joinWan(dc1, dc2)
  const all = [...dc1.servers, ...dc2.servers, client]
  const [restored, lost] = [await addFile(first), await addFile(first)]
  for (const { cid } of [restored, lost]) await untilStatus(all, cid, 'pinned')
  const before = await first.client.identity()
  assert.deepEqual(await client.client.identity(), before)
  assert.match((await nextLeader.ctl('mirrors', '--release', 'dc1')).stdout, /Code: 400.*has no orphaned copies/s)

  // The third server stays down, and keeps the data of the old cluster.
  await Promise.all(dc1.servers.map((server) => server.stop('SIGKILL')))
  const clientEnds = client.exited(180_000)
  for (const server of [first, second]) await loseData(server)
  await Promise.all([first, second].map((server) => server.start().ready()))
  await joinWan(dc1, dc2)
  const after = await first.client.identity()
  assert.equal(after.clusterId, before.clusterId)
  assert.notEqual(after.founding!.id, before.founding!.id)
  await untilMirror(mirror, 'the mirror has two orphaned copies', ({ orphaned }) => orphaned === 2)
  await until('there is an alert', () => hasAlert(nextLeader))
  assert.match((await mirror.ctl('mirrors')).stdout, /dc1 was rebuilt or recovered, and has lost 2 pins/)
  assert.match((await nextLeader.ctl('doctor')).stdout, /^PROBLEM mirrors +datacenter dc1 was rebuilt/m)

  assert.equal(await clientEnds, 1)
  assert.match(client.log, /the cluster was rebuilt, and does not know this client/)
  await client.start(['--client', '--bootstrap', first.address]).ready()

  assert.equal(await survivor.start().exited(), 1)
  assert.match(survivor.log, /this server has the data of an earlier cluster/)
  const cleanup = await run(survivor.programs.service, ['--config', survivor.folder, 'state', 'cleanup', '--force'])
  assert.equal(cleanup.code, 0, cleanup.stderr)
  await survivor.start().ready()

  await first.client.pin(restored.cid)
  await untilStatus([first], restored.cid, 'pinned')
  await untilMirror(mirror, 'one orphaned copy is left', ({ orphaned }) => orphaned === 1)
  for (const server of dc2.servers) await makeLeader(server, dc2.servers)
  await untilMirror(mirror, 'the next leader knows it', ({ orphaned, copied }) => orphaned === 1 && copied === 0)
  await Promise.all(dc2.servers.map((server) => server.stop('SIGKILL')))
  await Promise.all(dc2.servers.map((server) => server.start().ready()))
  await until('the alert is back', () => hasAlert(mirror))

  await first.client.pin(inlineCid(1))
  await until('the mirror copies a new pin', () => isPinned(mirror, { cid: inlineCid(1) }))
  await first.client.unpin(inlineCid(1))
  await until('the mirror removes it', async () => !(await isPinned(mirror, { cid: inlineCid(1) })))
  await collectAll([...dc1.servers, client])
  await collectAll(dc2.servers)
  for (const peer of [mirror, nextLeader, client, survivor]) await assertStored(peer, all, [restored, lost])

  assert.match((await mirror.ctl('mirrors', '--keep', 'dc3')).stdout, /no rule for datacenter "dc3"/)
  await succeed(mirror, 'mirrors', '--keep', 'dc1')
  await until('the alert has ended', async () => !(await hasAlert(mirror)))
  await untilMirror(mirror, 'the copy is kept', ({ orphaned, decision }) => orphaned === 1 && decision === 'keep')
  assert.ok(await isPinned(mirror, lost))
  await succeed(nextLeader, 'mirrors', '--release', 'dc1')
  await until('the copy is released', async () => !(await isPinned(mirror, lost)))
  assert.ok(await isPinned(mirror, restored))

  // What the client has kept is deleted once the new cluster has pinned and unpinned it.
  await first.client.unpin(restored.cid)
  await untilStatus([client], restored.cid, 'unpinned')
  await until('the client deletes the content', async () =>
    /^ +- \w+$/m.test((await succeed(client, 'ipfs', 'gc', '--local')).stdout)
  )
})

it('a mirror keeps pins past their expiry while their source does, and the copies of a removed rule', async () => {
  await using parts = new AsyncDisposableStack()
  const rules = ['photos/', 'videos/'].map((name) => ({ from: 'dc1', name }))
  const [dc1, dc2] = [
    await startDatacenter(parts, 'dc1', 1),
    await startDatacenter(parts, 'dc2', 1, { mirrors: rules })
  ]
  const [source, mirror] = [dc1.servers[0]!, dc2.servers[0]!]
  await joinWan(dc1, dc2)
  const video = await addFile(source, { name: 'videos/a' })
  await untilStatus([mirror], video.cid, 'pinned')
  const expireAtMs = Date.now() + 15_000
  const add = (name: string) => addFile(source, { name, expireAtMs })
  const [guarded, extended, expiring] = [await add('photos/a'), await add('photos/b'), await add('photos/c')]
  for (const { cid } of [guarded, extended, expiring]) await untilStatus([mirror], cid, 'pinned')
  await mirror.client.pin(inlineCid(1), { expireAtMs })

  // The mirror learns of these changes only after the expiry.
  await mirror.stop()
  await succeed(source, 'pin', 'protect', guarded.cid)
  await source.client.pin(extended.cid, { name: 'photos/b', expireAtMs: expireAtMs + 3_600_000 })
  await source.stop()
  await editConfig(mirror, ({ cluster }) => Object.assign(cluster, { mirrors: [rules[0]] }))
  await mirror.start().ready()
  await until('an own pin of the mirror has expired', async () => !(await isPinned(mirror, { cid: inlineCid(1) })))
  await collectAll([mirror])
  await assertStored(mirror, [], [video, guarded, extended, expiring])

  await source.start().ready()
  await source.client.unpin(video.cid)
  await until('the expired pin is removed', async () => !(await isPinned(mirror, expiring)))
  await untilMirror(mirror, 'the mirror has caught up', ({ lagMs }) => lagMs === 0)
  await collectAll([mirror])
  await assertStored(mirror, [source], [video, guarded, extended])
  await succeed(source, 'pin', 'unprotect', guarded.cid)
  await until('the unprotected pin is removed', async () => !(await isPinned(mirror, guarded)))
  assert.ok(await isPinned(mirror, video))
})

it('recover keeps the founding ID, and a cluster that is made from an export gets a new one', async () => {
  await using parts = new AsyncDisposableStack()
  const [dc1, dc2] = [
    await startDatacenter(parts, 'dc1', 1),
    await startDatacenter(parts, 'dc2', 1, { mirrors: ['dc1'] })
  ]
  const [source, mirror] = [dc1.servers[0]!, dc2.servers[0]!]
  async function service(...words: string[]): Promise<void> {
    const { code, stderr } = await run(source.programs.service, ['--config', source.folder, ...words])
    assert.equal(code, 0, stderr)
  }
  await joinWan(dc1, dc2)
  const [saved, unpinned] = [await addFile(source), await addFile(source)]
  await untilStatus([mirror], unpinned.cid, 'pinned')
  const { clusterId, founding } = await source.client.identity()

  await source.stop()
  await service('recover', '--peers', source.id, '--yes')
  await source.start().ready()
  const recovered = await source.client.identity()
  assert.deepEqual([recovered.clusterId === clusterId, recovered.founding], [false, founding])
  await untilMirror(mirror, 'the mirror has taken its copies over', ({ copied }) => copied === 4)
  await source.client.unpin(unpinned.cid)
  await until('the mirror follows', async () => !(await isPinned(mirror, unpinned)))

  const file = join(source.folder, 'pins.json')
  await service('state', 'export', '-f', file)
  const unsaved = await addFile(source)
  await untilStatus([mirror], unsaved.cid, 'pinned')
  await source.stop()
  await service('state', 'cleanup', '--force')
  await service('state', 'import', '--force', file)
  await source.start().ready()
  assert.notEqual((await source.client.identity()).founding!.id, founding!.id)
  await untilMirror(mirror, 'only the pin that the export lacks is orphaned', ({ orphaned }) => orphaned === 1)
  assert.deepEqual([await isPinned(mirror, saved), await isPinned(mirror, unsaved)], [true, true])
})

it('a share ends at a mirror and at a storing member, although another owner has pinned its ID', async () => {
  await using parts = new AsyncDisposableStack()
  const [dc1, dc2] = await Promise.all([
    startDatacenter(parts, 'dc1', 1),
    startDatacenter(parts, 'dc2', 1, { mirrors: ['dc1'] })
  ])
  const [source, mirror] = [dc1.servers[0]!, dc2.servers[0]!]
  const store = await Daemon.init({ name: 'store', env: { ...dc1.env, CLUSTER_ROLE: 'client' } })
  parts.defer(() => store.remove())
  const ports = [await freePort(), await freePort()] as const
  const gatewayAt = (port: number) => ({ CLUSTER_GATEWAY_HTTPLISTENMULTIADDRESS: `/ip4/127.0.0.1/tcp/${port}` })
  await Promise.all([source.stop(), mirror.stop()])
  await source.start([], { CLUSTER_STORINGPEERS: store.id }).ready()
  await store.start(['--bootstrap', source.address], gatewayAt(ports[0])).ready()
  await mirror.start([], gatewayAt(ports[1])).ready()
  await joinWan(dc1, dc2)
  await succeed(source, 'peers', 'allow-private', 'store')
  for (const name of ['ann', 'bob']) await source.client.ownerCreate(name)
  const [ann, bob] = ['ann', 'bob'].map((owner) => createClient({ baseUrl: source.api, owner }))
  const { id, pin } = await createShare(ann!, { cid: inlineCid(1), path: '/a' })
  const { metadata } = (await ann!.allocation(pin)).pin
  async function untilAnswer(status: number): Promise<void> {
    const ask = (port: number) => fetch(`http://127.0.0.1:${port}/share/${id}`, { method: 'HEAD', redirect: 'manual' })
    for (const port of ports) await until(`${port} answers ${status}`, async () => (await ask(port)).status === status)
  }
  await bob!.pin(pin)
  await untilAnswer(200)
  await ann!.unpin(id)
  await untilAnswer(410)
  // Only the creator has the key.
  await ann!.pin(pin, { metadata })
  await untilAnswer(200)
  // The mirror learns of this end when it compares the pinsets.
  await mirror.stop()
  await deleteShare(ann!, id)
  await mirror.start([], gatewayAt(ports[1])).ready()
  await untilAnswer(410)
  assert.ok(await isPinned(mirror, { cid: pin }))
})

it('a user’s pin with the mark of a tree is mirrored, exported and restored as an ordinary pin', async () => {
  await using parts = new AsyncDisposableStack()
  const [dc1, dc2] = await Promise.all([
    startDatacenter(parts, 'dc1', 1),
    startDatacenter(parts, 'dc2', 1, { mirrors: ['dc1'] })
  ])
  const [source, mirror] = [dc1.servers[0]!, dc2.servers[0]!]
  await joinWan(dc1, dc2)
  await source.client.files.write('/a', Buffer.from('text'), { create: true })
  const { root } = await source.client.files.status()
  const [cid, metadata] = [inlineCid(1), { 'quorate-tree': 'files' }]
  await succeed(source, 'pin', 'add', '--name', 'files', '--metadata', 'quorate-tree=files', cid)
  await until('the mirror copies the pin', () => isPinned(mirror, { cid }))
  assert.ok(!(await isPinned(mirror, { cid: root })))

  const target = join(mirror.folder, 'saved')
  await succeed(source, 'backup', 'create', target)
  await succeed(mirror, 'backup', 'restore', target)
  assert.equal((await mirror.client.files.status()).root, root)
  assert.deepEqual((await mirror.client.allocation(cid)).pin.metadata, metadata)

  for (const isRunning of [true, false]) {
    if (!isRunning) await source.stop()
    const { stdout, stderr } = await run(source.programs.service, ['--config', source.folder, 'state', 'export'])
    const pins = stdout
      .trim()
      .split('\n')
      .map((line) => JSON.parse(line))
    const marks = Object.fromEntries(pins.map((pin) => [pin.cid, pin.metadata?.['quorate-tree']]))
    assert.deepEqual(marks, { [cid]: 'files', [root]: undefined })
    assert.equal(stderr.match(/the tree of files/g)?.length, 1)
  }
})
