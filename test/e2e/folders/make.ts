/**
 * Makes the archives in this folder with the programs of a release. `upgrade.e2e.ts` opens them. For a new format, run:
 *
 *   npx node --conditions=quorate-source test/e2e/folders/make.ts <commit of the release> <name of the archive> <number of peers>
 *
 * The name begins with `format-N`. From format 5 on, the archive also has trees, an owner and a name.
 * One peer is stopped in order. Of three, the last misses the second half of the files, and all are killed.
 */

import { execFileSync } from 'node:child_process'
import { cp, mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { untilStatus } from '../support/content.ts'
import { bootstrapCluster, cleanUp } from '../support/daemon.ts'
import { archiveOf, contentOf, FILE_COUNT, type Manifest } from '../support/released-folders.ts'
import { KEEP_REMOVED, makeTrees } from '../support/released-trees.ts'
import { buildRelease } from '../support/releases.ts'

const [commit = '', name = '', count = '1'] = process.argv.slice(2)
const format = Number(name.split('-')[1])
const work = await mkdtemp(join(tmpdir(), 'quorate-folders-'))
await mkdir(join(work, 'release'))
const programs = buildRelease(join(work, 'release'), commit)
const env = format >= 5 ? { CLUSTER_KEEPREMOVED: KEEP_REMOVED } : {}
const peers = await bootstrapCluster(Number(count), { programs, env })
try {
  const [first] = peers
  const cids: string[] = []
  let running = peers
  for (let number = 0; number < FILE_COUNT; number++) {
    if (number === FILE_COUNT / 2 && peers.length > 1) {
      await peers.at(-1)!.stop('SIGKILL')
      running = peers.slice(0, -1)
    }
    const file = join(work, 'file')
    await writeFile(file, contentOf(number))
    const added = await first!.ctl('add', '-Q', '--name', `file ${number}`, '--metadata', `number=${number}`, file)
    if (added.code !== 0) throw new Error(added.stderr)
    cids.push(added.stdout.trim())
    await untilStatus(running, cids.at(-1)!, 'pinned')
  }
  const trees = format >= 5 ? await makeTrees(first!, work, format) : undefined
  const { ipfs } = await first!.client.id()
  await Promise.all(running.map((peer) => peer.stop(peers.length > 1 ? 'SIGKILL' : 'SIGTERM')))
  const manifest: Manifest = {
    peers: peers.map(({ name, id }) => ({ name, id })),
    ipfsId: ipfs.id!,
    cids,
    ...(trees && { trees })
  }
  await writeFile(join(work, 'manifest.json'), JSON.stringify(manifest))
  for (const peer of peers) await cp(peer.folder, join(work, peer.name), { recursive: true })
  // The disk reserve is large, and the text logs of LevelDB describe the machine.
  const options = ['--exclude=ballast', '--exclude=LOG*', '--owner=0', '--group=0', '--numeric-owner']
  const names = ['manifest.json', ...peers.map((peer) => peer.name)]
  execFileSync('tar', ['-czf', archiveOf(name), ...options, '-C', work, ...names])
} finally {
  await cleanUp(peers)
  await rm(work, { recursive: true })
}
