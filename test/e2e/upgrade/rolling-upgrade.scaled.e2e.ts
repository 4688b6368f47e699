/**
 * Upgrades clusters of earlier releases under load: one peer at a time where the manual allows that, and otherwise with
 * all peers stopped. The releases are built from the git history.
 */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { it, type TestContext } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { SUPPORTED_LEVEL } from '../../../packages/service/src/state/feature-levels.ts'
import { allocationsOf, inlineCid, readContent, untilStatus, whileFrozen } from '../support/content.ts'
import { bootstrap, cleanUp, Daemon, defaultPrograms, type Programs, secret, until } from '../support/daemon.ts'
import { Section } from '../support/manual.ts'
import { makeLeader } from '../support/released-folders.ts'
import { buildRelease } from '../support/releases.ts'
import { addSharded, collectAll, succeed } from '../support/sharded.ts'
import { tier } from '../support/tier.ts'

interface Release {
  readonly commit: string
  /** 0 if the manual does not name it. */
  readonly level: number
}

const RELEASES: readonly Release[] = Array.from(
  new Section('docs/operate/upgrade.md', 'Releases').text.matchAll(/`([\da-f]{8})`(?: \| (\d+))?/g),
  ([, commit, level = 0]) => ({ commit: commit!, level: Number(level) })
)
const [LEVEL_OF_NAMES, LEVEL_OF_TREES] = [7, 11]
/** The releases that were handed over. The first two can share a cluster with the current one. */
const HANDED_OVER = ['2aa9cc8a', 'eeab3a66', 'aa158102', '14112792', 'b79663d2', '50a6ae13']
const MIXABLE = HANDED_OVER.slice(0, 2)
/** Limits the load, so that the test can read every file from every peer. It is highest when a peer stops. */
const PAUSE_MS = { busy: 100, calm: 1000 }

/** Lets the release share shards between two roots, publish versions and make a backup. @returns the check after the upgrade */
async function shareContent(peer: Daemon, folder: string): Promise<(peers: readonly Daemon[]) => Promise<void>> {
  const content = randomBytes(2_500_000)
  const old = await addSharded(peer, content)
  await peer.client.unpin(old)
  const grown = await addSharded(peer, Buffer.concat([content, randomBytes(1_000_000)]))
  await succeed(peer, 'pin', 'restore', old)
  await succeed(peer, 'name', 'create', 'www')
  const publish = (number: number) => peer.client.versions.publish('www', inlineCid(number), { keep: 2 })
  for (const number of [1, 2]) await publish(number)
  await peer.client.pin(inlineCid(2))
  const target = join(folder, 'backup')
  // The files that are added meanwhile may be incomplete in it.
  await peer.ctl('backup', 'create', target)

  return async (peers) => {
    await until('the cluster has its new feature level', async () =>
      new RegExp(`level\\D*${SUPPORTED_LEVEL}`, 'i').test((await peer.ctl('peers', 'raft')).stdout)
    )
    await peer.client.unpin(grown)
    for (const number of [3, 4]) await publish(number)
    const pinned = await allocationsOf(peer, 'linearizable')
    assert.deepEqual([pinned.has(inlineCid(1)), pinned.has(inlineCid(2))], [false, true])
    await collectAll(peers)
    assert.deepEqual(await readContent(peer, old), content)

    await peer.client.unpin(old)
    await collectAll(peers)
    await peer.ctl('backup', 'restore', target)
    await peer.client.unpin(grown)
    await collectAll(peers)
    assert.deepEqual(await readContent(peer, old), content)
  }
}

async function upgrade(t: TestContext, from: Release): Promise<void> {
  const isRolling = MIXABLE.includes(from.commit)
  await using parts = new AsyncDisposableStack()
  const folder = await mkdtemp(join(tmpdir(), 'quorate-release-'))
  parts.defer(() => rm(folder, { recursive: true, force: true }))
  const release = buildRelease(folder, from.commit)
  const env = { CLUSTER_SECRET: secret(), ...(from.level >= LEVEL_OF_TREES && { CLUSTER_KEEPREMOVED: '1h' }) }
  const peers = await bootstrap(
    await Promise.all([0, 1, 2].map((at) => Daemon.init({ name: `peer${at + 1}`, programs: release, env })))
  )
  parts.defer(() => cleanUp(peers))

  const acknowledged = new Map<string, Buffer>()
  let isLoaded = true
  let pauseMs = PAUSE_MS.busy
  const inTree = new Map<string, Buffer>()
  const hasTrees = from.level >= LEVEL_OF_TREES
  async function changeTree({ client: { files }, name }: Daemon, number: number, content: Buffer): Promise<void> {
    await files.write(`/${name}/${number}`, content, { create: true, parents: true })
    if (number % 3 > 0) return void inTree.set(`/${name}/${number}`, content)
    await files.rm(`/${name}/${number}`)
    if (number % 2 > 0) await files.purge(`/${name}/${number}`)
  }
  const load = peers.map(async (peer) => {
    const { client } = peer
    for (let number = 0; isLoaded; number++) {
      const content = randomBytes(number % 10 === 0 ? 600_000 : 1_000)
      try {
        if (hasTrees) await changeTree(peer, number, Buffer.from(content).reverse())
        let added: string | undefined
        for await (const { cid } of client.add([{ path: 'file', content }])) added = cid
        if (added !== undefined) acknowledged.set(added, content)
      } catch {
        // The peer is being restarted, and has not acknowledged the file.
      }
      await delay(pauseMs)
    }
  })
  const stopLoad = async (): Promise<void> => {
    isLoaded = false
    await Promise.all(load)
  }
  parts.defer(stopLoad)
  const moreFiles = async (): Promise<void> => {
    pauseMs = PAUSE_MS.busy
    const goal = acknowledged.size + 9
    await until('more files are acknowledged', () => acknowledged.size >= goal)
  }
  const restart = async (peer: Daemon, programs: Programs): Promise<void> => {
    assert.equal(await peer.stop(), 0)
    pauseMs = PAUSE_MS.calm
    await Object.assign(peer, { programs }).start().ready()
    await moreFiles()
  }
  const [first, second, third] = peers as [Daemon, Daemon, Daemon]

  await moreFiles()
  pauseMs = PAUSE_MS.calm
  const checkShared = from.level >= LEVEL_OF_NAMES ? await shareContent(first, folder) : undefined
  await moreFiles()
  if (!isRolling) {
    assert.deepEqual(await Promise.all(peers.map((peer) => peer.stop())), [0, 0, 0])
    await Promise.all(peers.map((peer) => Object.assign(peer, { programs: defaultPrograms }).start().ready()))
  } else {
    await restart(first, defaultPrograms)
    const { version } = await first.client.id()
    const oldVersion = JSON.parse(readFileSync(join(folder, 'built/package.json'), 'utf8')).version
    await until('`members` shows both versions', async () => {
      const { stdout } = await first.ctl('members')
      return stdout.includes(` ${oldVersion}`) && stdout.includes(` ${version}`) && version !== oldVersion
    })
    // The load ignores failures, but a write through an older leader must succeed.
    await makeLeader(second, peers)
    await changeTree(first, 1_000_000, randomBytes(1000))
    await restart(second, defaultPrograms)
  }
  await makeLeader(first, peers)
  const large = randomBytes(1_500_000)
  const sharded = await addSharded(first, large)
  await moreFiles()
  if (isRolling) {
    await succeed(first, 'owner', 'create', 'early')
    await restart(first, release)
    await restart(first, defaultPrograms)
    await restart(third, defaultPrograms)
  }
  await stopLoad()

  await checkShared?.(peers)
  assert.deepEqual(await readContent(third, sharded), large)
  t.diagnostic(`${acknowledged.size} files were acknowledged`)
  for (const peer of peers) {
    const pinned = await allocationsOf(peer, 'linearizable')
    assert.deepEqual(
      [...acknowledged.keys()].filter((cid) => !pinned.has(cid)),
      []
    )
  }
  for (const cid of acknowledged.keys()) await untilStatus(peers, cid, 'pinned')
  if (hasTrees) {
    t.diagnostic(`${inTree.size} files are in the tree`)
    assert.ok(inTree.size > 0)
    for (const [path, content] of inTree) acknowledged.set((await first.client.files.stat(path)).cid, content)
    await untilStatus(peers, (await first.client.files.status()).root, 'pinned')
    await until('no peer keeps an older version', async () => !(await first.client.statusCount()).copies.unpin_queued)
    await collectAll(peers)
  }
  for (const peer of peers) {
    const others = peers.filter((other) => other !== peer)
    await whileFrozen(others, async () => {
      for (const [cid, content] of acknowledged) assert.deepEqual(await readContent(peer, cid), content)
    })
  }
}

for (const commit of tier === 'release' ? HANDED_OVER.slice(MIXABLE.length) : MIXABLE)
  it(`loses no acknowledged file while the peers of ${commit} are upgraded`, (t) =>
    upgrade(t, RELEASES.find((release) => release.commit === commit)!))
