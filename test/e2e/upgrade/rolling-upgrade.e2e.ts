/** Upgrades three servers and a client of the last release one at a time, under load. The release is built from the git history. */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { mkdir, mkdtempDisposable, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { it } from 'node:test'
import { allocationsOf, inlineCid, readContent } from '../support/content.ts'
import { cleanUp, type Daemon, defaultPrograms, initPeers, type Programs, run, until } from '../support/daemon.ts'
import { MixedWrites } from '../support/mixed-writes.ts'
import { assertOldClientIsLeftOut } from '../support/old-client.ts'
import { makeLeader } from '../support/released-folders.ts'
import { Gateways, levelOf, type MixedContent, storeMixedContent, whileServing } from '../support/released-privacy.ts'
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

/** `doctor` names the old snapshot, and its remedy withdraws it. */
async function withdrawSnapshot(peers: readonly Daemon[], gateways: Gateways, content: MixedContent): Promise<void> {
  const { site, snapshot } = content
  const peer = peers.at(-1)!
  const findings = async (): Promise<string[]> =>
    (await peer.ctl('doctor')).stdout.match(/^\w+ +privacy .*public pin.*$/gm) ?? []
  assert.deepEqual(await findings(), [
    `warning privacy  the public pin snapshot (${snapshot}) shares blocks with a private tree, so strangers can get them`
  ])
  const blocks = await gateways.assertServes(peer, snapshot)
  const { code, stderr } = await peer.ctl('pin', 'add', '--private', '--name', 'snapshot', snapshot)
  assert.equal(code, 0, stderr)
  for (const other of peers) await gateways.untilWithholds(other, blocks)
  await gateways.assertServes(peer, site)
  assert.deepEqual(await findings(), [])
}

it(`loses no acknowledged write while the peers of ${LAST_RELEASE} are upgraded one at a time`, async (t) => {
  await using parts = new AsyncDisposableStack()
  const folder = parts.use(await mkdtempDisposable(join(tmpdir(), 'quorate-release-'))).path
  const release = buildRelease(folder)
  const peers = await initPeers(4, { programs: release, env: { CLUSTER_KEEPREMOVED: '1h' } })
  parts.defer(() => cleanUp(peers))
  const [first, second, third, client] = peers as [Daemon, Daemon, Daemon, Daemon]
  const servers = [first, second, third]
  const gateways = new Gateways()
  const start = async (peer: Daemon, ...words: string[]) =>
    peer.start(peer === client ? ['--client', ...words] : words, await gateways.envOf(peer)).ready()
  await start(first)
  for (const peer of peers.slice(1)) await start(peer, '--bootstrap', first.address)
  const checkShared = await shareContent(first)
  await first.client.ownerCreate('ann')
  const { token } = await first.client.tokenCreate({ role: 'pin', owner: 'ann' })
  const content = await storeMixedContent(peers, gateways, token)
  const writes = new MixedWrites(peers, token)
  const restart = (peer: Daemon, programs: Programs) =>
    writes.during(async () => {
      assert.equal(await peer.stop(), 0)
      await whileServing(gateways, peer, content.published, () => start(Object.assign(peer, { programs })))
      for (const cid of [content.site, content.snapshot]) await gateways.assertServes(peer, cid)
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

  // The old release opens a folder that the new one has written to, as long as the level has not risen.
  assert.equal(await levelOf(first), 15)
  await restart(first, release)
  for (const server of [second, third, first]) await restart(server, defaultPrograms)
  await writes.demandEach([client])
  await assertOldClientIsLeftOut(client, first)
  const fromFiles = /^private: +on \(from .*\nclose-apis: +off \(from .*\nkeep-removed: +1h\w* \(from /
  await until('the files have decided the policy', async () => fromFiles.test((await first.ctl('policy')).stdout))
  await restart(client, defaultPrograms)

  for (const server of servers) await until('the cluster has level 19', async () => (await levelOf(server)) === 19)
  // Until now, a gateway has also passed on what a member of the old release gave it.
  for (const peer of peers) {
    await gateways.untilWithholds(peer, content.secrets)
    const { status } = await gateways.get(peer, content.link)
    assert.equal(status, 200, 'an existing link keeps working')
  }
  await withdrawSnapshot(peers, gateways, content)

  t.diagnostic(`${writes.acknowledged} writes were acknowledged during the restarts`)
  assert.ok(writes.acknowledged > 0)
  await writes.assertNothingLost()
  await checkShared(peers)
  await useCommandLine(release, first, folder)
})
