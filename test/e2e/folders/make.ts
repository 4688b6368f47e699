/**
 * Makes an archive of the data folders of three servers with the programs of a release. `upgrade.e2e.ts` opens it.
 *
 *   npx node --conditions=quorate-source test/e2e/folders/make.ts <commit of the release> <name of the archive>
 *
 * The cluster has files, an owner, trees with a past, a name and a share. The last server misses most of that, and gets
 * it in a Raft snapshot. A few more writes follow, and all servers are killed while these writes still have leases.
 */

import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { cp, mkdir, mkdtempDisposable, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createClient } from '@quorate/client'
import { inspectGroup, openSnapshotStore, type StoredGroup } from '@quorate/raft'
import { readGroup, seedOf } from '../../../packages/service/src/node/data-folder/group-file.ts'
import { openLevelStore } from '../../../packages/service/src/state/store/level-store.ts'
import { untilStatus } from '../support/content.ts'
import { bootstrapCluster, cleanUp, type Daemon, until } from '../support/daemon.ts'
import { leaderOf } from '../support/leader.ts'
import { archiveOf, contentOf, FILE_COUNT, LAST_WRITES, type Manifest } from '../support/released-folders.ts'
import { KEEP_REMOVED, makeTrees } from '../support/released-trees.ts'
import { buildRelease } from '../support/releases.ts'
import { succeed } from '../support/sharded.ts'

/** A server compacts its log once a minute. */
const COMPACTION_TIMEOUT_MS = 180_000

async function logOf(peer: Daemon): Promise<StoredGroup> {
  const folder = join(peer.folder, 'raft')
  return (await inspectGroup(folder, { seedContext: seedOf((await readGroup(folder))!) }))!
}

/** Opening the index changes its files, so call this after the folder was copied. */
async function leasesOf(peer: Daemon): Promise<string[]> {
  const index = await openLevelStore(join(peer.folder, 'ipfs/index'))
  const keys = await index.db.keys({ gt: '/lease/', lt: '/lease0' }).all()
  await index.close()
  return keys.map((key) => key.slice('/lease/'.length))
}

const [commit = '', name = ''] = process.argv.slice(2)
await using parts = new AsyncDisposableStack()
const work = parts.use(await mkdtempDisposable(join(tmpdir(), 'quorate-folders-'))).path
await mkdir(join(work, 'release'))
const programs = buildRelease(join(work, 'release'), commit)
const env = { CLUSTER_KEEPREMOVED: KEEP_REMOVED, CLUSTER_RAFT_TRAILINGLOGS: '0' }
const peers = await bootstrapCluster(3, { programs, env })
parts.defer(() => cleanUp(peers))
const [first, second, last] = peers as [Daemon, Daemon, Daemon]

await leaderOf(peers)
await last.stop('SIGKILL')
const cids: string[] = []
for (let number = 0; number < FILE_COUNT; number++) {
  const file = join(work, 'file')
  await writeFile(file, contentOf(number))
  const added = await succeed(first, 'add', '-Q', '--name', `file ${number}`, '--metadata', `number=${number}`, file)
  cids.push(added.stdout.trim())
}
const trees = await makeTrees(first, work)
const { lastIndex } = await logOf(last)
const hasCompacted = async (peer: Daemon): Promise<boolean> => (await logOf(peer)).base.index > lastIndex
for (const peer of [first, second]) await until('the log is compacted', () => hasCompacted(peer), COMPACTION_TIMEOUT_MS)
await last.start().ready()
for (const cid of [...cids, ...trees.roots]) await untilStatus(peers, cid, 'pinned')

const { client } = first
const { ipfs } = await client.id()
const ann = createClient({ baseUrl: first.api, token: trees.token })
const ofOwner = await ann.files.write('/last', LAST_WRITES.ofOwner, { create: true })
const usedBytes = (await client.owner('ann')).bytes
const [ofOperators, [upload]] = await Promise.all([
  client.files.write('/last', LAST_WRITES.ofOperators, { create: true }),
  Array.fromAsync(client.add([{ path: 'file', content: LAST_WRITES.upload }]))
])
await Promise.all(peers.map((peer) => peer.stop('SIGKILL')))
for (const peer of peers) await cp(peer.folder, join(work, peer.name), { recursive: true })

const leased = upload!.cid!
const leases = (await Promise.all(peers.map(leasesOf))).flat()
assert.ok(leases.includes(leased) && leases.includes(ofOperators.root), 'the leases had ended: run this again')
const snapshot = await openSnapshotStore({ folder: join(last.folder, 'raft') }).latest()
const log = await logOf(last)
assert.ok(snapshot?.base.index === log.base.index, 'the log does not begin at a snapshot: run this again')
assert.ok(log.lastIndex > log.base.index, 'no entry follows the snapshot: run this again')
console.log(`level ${log.level}, snapshot at ${log.base.index}, log up to ${log.lastIndex}, ${leases.length} leases`)

const manifest: Manifest = {
  peers: peers.map(({ name, id }) => ({ name, id })),
  ipfsId: ipfs.id!,
  cids,
  trees: { ...trees, roots: [ofOperators.root, ofOwner.root], usedBytes },
  leased
}
await writeFile(join(work, 'manifest.json'), JSON.stringify(manifest))
// The disk reserve is large, and the text logs of LevelDB describe the machine.
const options = ['--exclude=ballast', '--exclude=LOG*', '--owner=0', '--group=0', '--numeric-owner']
execFileSync('tar', [
  '-czf',
  archiveOf(name),
  ...options,
  '-C',
  work,
  'manifest.json',
  ...peers.map(({ name }) => name)
])
