/** Upgrades two datacenters one peer at a time, although their release is too old for that. */

import assert from 'node:assert/strict'
import { mkdtempDisposable } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { it } from 'node:test'
import { createClient } from '@quorate/client'
import { inlineCid, untilStatus } from '../support/content.ts'
import { Daemon, defaultPrograms, type Programs, run, until } from '../support/daemon.ts'
import { addFile, assertStored, isPinned, joinWan, startDatacenter } from '../support/datacenters.ts'
import { buildRelease } from '../support/releases.ts'
import { succeed } from '../support/sharded.ts'
import { tier } from '../support/tier.ts'

/** It has the feature level of the oldest supported release, so only its version tells the two apart. */
const NEWEST_REFUSED = 'a005dbe9'
const LAST_WITHOUT_OWNERS = '6b8fab1f'
const HANDED_OVER = ['aa158102', '14112792']

const untilLogged = (peer: Daemon, who: string): Promise<unknown> =>
  until(`${peer.name} logs that ${who} is too old`, () => {
    if (new RegExp(`${who}\\S* runs .* work only with 0\\.16\\.1 and later\\. Upgrade it too`).test(peer.log))
      return true
    throw new Error(peer.log)
  })

/** A command line that knows no owners must give none of their pins to the operators, and no rights to their tokens. */
async function checkOwners(server: Daemon, { ctl }: Programs, folder: string, ofOperators: string): Promise<void> {
  const old = (...words: string[]) => run(ctl, ['--host', `/ip4/${server.host}/tcp/${server.apiPort}`, ...words])
  await until('there are owners', async () => (await server.ctl('owner', 'create', 'blog')).code === 0)
  const { token } = await server.client.tokenCreate({ role: 'pin', owner: 'blog' })
  const blog = createClient({ baseUrl: server.api, token })
  const file = { path: 'file', content: Buffer.from('of the blog') }
  const cid = (await Array.fromAsync(blog.add([file], { name: 'of blog' }))).at(-1)!.cid!

  const target = join(folder, 'owners')
  await succeed(server, 'backup', 'create', target, '--include', 'tokens')
  await blog.unpin(cid)
  await old('backup', 'restore', target, '--include', 'tokens')
  await old('backup', 'restore', target, 'of blog')
  await assert.rejects(blog.unpin(ofOperators), { status: 404 })
  await assert.rejects(server.client.unpin(cid))
  assert.equal((await old('backup', 'prune', target)).code, 0)
  await succeed(server, 'backup', 'verify', target)
}

for (const commit of tier === 'release' ? HANDED_OVER : [NEWEST_REFUSED, LAST_WITHOUT_OWNERS])
  it(`refuses the servers, clients, storing members and mirrors of ${commit}, and loses nothing`, async () => {
    await using parts = new AsyncDisposableStack()
    const folder = parts.use(await mkdtempDisposable(join(tmpdir(), 'quorate-release-'))).path
    const programs = buildRelease(folder, commit)
    const dc1 = await startDatacenter(parts, 'dc1', 3, { programs })
    const dc2 = await startDatacenter(parts, 'dc2', 1, { programs, mirrors: ['dc1'] })
    const [first, second, third] = dc1.servers as [Daemon, Daemon, Daemon]
    const mirror = dc2.servers[0]!
    const [client, storing] = [
      await Daemon.init({ name: 'client', programs, env: dc1.env }),
      await Daemon.init({ name: 'storing', programs, env: { ...dc1.env, CLUSTER_ROLE: 'storing' } })
    ]
    for (const peer of [client, storing]) parts.defer(() => peer.remove())
    await client.start(['--client', '--bootstrap', first.address]).ready()
    await until(
      'the storing member is admitted',
      async () => (await first.ctl('peers', 'invite', '--store-only', '--peer', storing.id)).code === 0
    )
    await storing.start(['--bootstrap', first.address]).ready()
    await joinWan(dc1, dc2)
    const all = [...dc1.servers, client, storing, mirror]
    const before = await addFile(first)
    await untilStatus(all, before.cid, 'pinned')
    const upgrade = async (peer: Daemon): Promise<void> => {
      assert.equal(await peer.stop(), 0)
      Object.assign(peer, { programs: defaultPrograms }).start(peer === client ? ['--client'] : [])
    }

    // The old servers are the majority, and go on alone.
    await upgrade(first)
    await untilLogged(first, 'dc1-2')
    await untilLogged(second, 'dc1-2')
    const amongOld = await until('the old servers take a file', () => addFile(second))

    await upgrade(second)
    await Promise.all([first.ready(), second.ready()])
    await until('the new servers take a pin', () => first.client.pin(inlineCid(1)))
    await upgrade(third)
    await third.ready()
    for (const who of ['client', 'storing', 'dc2-1'])
      await Promise.any(dc1.servers.map((server) => untilLogged(server, who)))
    await first.client.unpin(inlineCid(1))
    const amongNew = await addFile(first)
    // A server that has just started serves the client until it knows its version. The client tries every server.
    await until(
      'all servers refuse',
      async () => (await client.ctl('pin', 'add', '--no-status', inlineCid(2))).code !== 0
    )
    const refusal = await client.ctl('pin', 'rm', before.cid)
    assert.notEqual(refusal.code, 0)
    assert.match(refusal.stdout + refusal.stderr + client.log, /Upgrade it too/)
    assert.equal(await isPinned(mirror, amongNew), false)
    for (const peer of [client, storing, mirror]) {
      await peer.ctl('ipfs', 'gc', '--local')
      await assertStored(peer, all, [before])
    }

    await Promise.all([client, storing, mirror].map((peer) => upgrade(peer).then(() => peer.ready())))
    const files = [before, amongOld, amongNew]
    for (const { cid } of files) await untilStatus(all, cid, 'pinned')
    for (const peer of all) await assertStored(peer, all, files)
    if (commit === LAST_WITHOUT_OWNERS) await checkOwners(first, programs, folder, before.cid)
  })
