/** Upgrades three servers and a client of the last release one at a time, under load. The release is built from the git history. */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { mkdir, mkdtempDisposable, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { it } from 'node:test'
import { allocationsOf, inlineCid, readContent } from '../support/content.ts'
import {
  bootstrap,
  cleanUp,
  type Daemon,
  defaultPrograms,
  initPeers,
  type Programs,
  run,
  until
} from '../support/daemon.ts'
import { MixedWrites } from '../support/mixed-writes.ts'
import { makeLeader } from '../support/released-folders.ts'
import { read } from '../support/released-trees.ts'
import { buildRelease, LAST_RELEASE } from '../support/releases.ts'
import { addSharded, collectAll } from '../support/sharded.ts'

/** Lets the release share shards between two roots, and publish versions. @returns the check after the upgrade */
async function shareContent(peer: Daemon): Promise<(peers: readonly Daemon[]) => Promise<void>> {
  const { client } = peer
  const content = randomBytes(2_500_000)
  const old = await addSharded(peer, content)
  const grown = await addSharded(peer, Buffer.concat([content, randomBytes(1_000_000)]))
  await client.names.create('www')
  const publish = (number: number) => client.versions.publish('www', inlineCid(number), { keep: 2 })
  for (const number of [1, 2]) await publish(number)
  await client.pin(inlineCid(2))

  return async (peers) => {
    await client.unpin(grown)
    for (const number of [3, 4]) await publish(number)
    const pinned = await allocationsOf(peer, 'linearizable')
    assert.deepEqual([pinned.has(inlineCid(1)), pinned.has(inlineCid(2))], [false, true])
    await Array.fromAsync(client.purgePins({ cids: [grown] }))
    await collectAll(peers)
    assert.deepEqual(await readContent(peer, old), content)
  }
}

/** Runs the commands that have routes of their own: a sync, a publication, and a backup with its restore. */
async function useCommandLine({ ctl }: Programs, peer: Daemon, folder: string): Promise<void> {
  const [site, target] = [join(folder, 'site'), join(folder, 'backup')]
  await mkdir(site)
  await writeFile(join(site, 'index.html'), 'site')
  const commands = [
    ['sync', site, '/site'],
    ['publish', site, '--name', 'www'],
    ['backup', 'create', target],
    ['backup', 'restore', target, 'files']
  ]
  for (const words of commands) {
    const env = { XDG_CACHE_HOME: join(folder, 'cache') }
    const { code, stdout, stderr } = await run(ctl, ['--host', peer.api, ...words], { env })
    assert.equal(code, 0, `${words.join(' ')}: ${stdout}${stderr}`)
  }
  assert.equal(await read(peer.client.files.read('/site/index.html')), 'site')
}

it(`loses no acknowledged write while the peers of ${LAST_RELEASE} are upgraded one at a time`, async (t) => {
  await using parts = new AsyncDisposableStack()
  const folder = parts.use(await mkdtempDisposable(join(tmpdir(), 'quorate-release-'))).path
  const release = buildRelease(folder)
  const peers = await initPeers(4, { programs: release, env: { CLUSTER_KEEPREMOVED: '1h' } })
  parts.defer(() => cleanUp(peers))
  const [first, second, third, client] = peers as [Daemon, Daemon, Daemon, Daemon]
  const servers = await bootstrap([first, second, third])
  await client.start(['--client', '--bootstrap', first.address]).ready()
  const checkShared = await shareContent(first)
  await first.client.ownerCreate('ann')
  const { token } = await first.client.tokenCreate({ role: 'pin', owner: 'ann' })
  const writes = new MixedWrites(peers, token)
  const restart = (peer: Daemon, programs: Programs) =>
    writes.during(async () => {
      assert.equal(await peer.stop(), 0)
      await Object.assign(peer, { programs })
        .start(peer === client ? ['--client'] : [])
        .ready()
      const { version } = await peer.client.id()
      await until(`all peers know that ${peer.name} is back`, async () => {
        const lists = await Promise.all(peers.map((other) => Array.fromAsync(other.client.members())))
        const views = lists.flat().filter(({ name }) => name === peer.name)
        return views.every((view) => view.status === 'alive' && view.build === version)
      })
    })

  // A new client among old servers, and then back.
  await restart(client, defaultPrograms)
  await writes.demandEach([client])
  await restart(client, release)

  // A new server under an old leader, and then old peers under a new leader.
  await restart(first, defaultPrograms)
  await makeLeader(second, servers)
  await writes.demandEach([first])
  await makeLeader(first, servers)
  await writes.demandEach([second, client])

  // The old release opens a folder that the new one has written to.
  await restart(first, release)
  for (const server of [second, third, first]) await restart(server, defaultPrograms)
  await writes.demandEach([client])
  await restart(client, defaultPrograms)

  t.diagnostic(`${writes.acknowledged} writes were acknowledged during the restarts`)
  assert.ok(writes.acknowledged > 0)
  await writes.assertNothingLost()
  await checkShared(peers)
  await useCommandLine(release, first, folder)
})
