/** The steps of `several-disks.e2e.ts`, which runs this in namespaces of its own. */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { mkdtemp, readdir, readFile, stat, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { SmallDisk } from '../../nemesis/disk.ts'
import { bringLoopbackUp } from '../../nemesis/sandbox.ts'
import { readContent, untilStatus, whileFrozen } from './content.ts'
import { type Daemon, initPeers, run, until } from './daemon.ts'

const FILE_BYTES = 600_000
const FIRST_FILES = 15
const MOST_FILES = 30

await bringLoopbackUp()
const peers = await initPeers(2)
const [other, peer] = peers as [Daemon, Daemon]
const mounts = await mkdtemp(join(tmpdir(), 'mnt-'))
const [a, b, c] = ['a', 'b', 'c'].map((name) => join(mounts, name)) as [string, string, string]
const files = new Map<string, Buffer>()

const note = (step: string): void => console.error(`${(performance.now() / 1000).toFixed(1)} s: ${step}`)

async function mountNew(folder: string): Promise<void> {
  await SmallDisk.mount(folder)
  await writeFile(join(folder, 'quorate-disk'), '')
}

async function listDisks(...disks: object[]): Promise<void> {
  const path = join(peer.folder, 'service.json')
  const config = JSON.parse(await readFile(path, 'utf8'))
  config.ipfs_connector.embedded.disks = disks
  await writeFile(path, JSON.stringify(config))
}

async function packBytes(...folders: string[]): Promise<number> {
  let bytes = 0
  for (const folder of folders) {
    for (const name of await readdir(folder)) if (name.endsWith('.pack')) bytes += (await stat(join(folder, name))).size
  }
  return bytes
}

async function addFile(): Promise<string> {
  const content = randomBytes(FILE_BYTES)
  let root = ''
  for await (const { cid } of other.client.add([{ path: 'file', content }])) root = cid ?? root
  files.set(root, content)
  return root
}

async function assertReadable(at: Daemon): Promise<void> {
  for (const [cid, content] of [...files]) assert.ok((await readContent(at, cid)).equals(content), `${cid} differs`)
}

async function untilPinned(): Promise<void> {
  for (const cid of files.keys()) await untilStatus(peers, cid, 'pinned')
}

const untilOutput = (command: string, pattern: RegExp): Promise<unknown> =>
  until(`${command} shows ${pattern}`, async () => pattern.test((await peer.ctl(...command.split(' '))).stdout))

const hasAlert = async (): Promise<boolean> =>
  (await other.client.healthAlerts()).some(({ name }) => name === 'failed_disks')

try {
  for (const folder of [a, b, c]) await mountNew(folder)
  await listDisks(...[a, b, c].map((folder) => ({ folder, capacity: '30MB' })))
  await other.start().ready()
  await peer.start(['--bootstrap', other.address]).ready()
  note('filling the disks')
  // One at a time, because blocks that arrive together go to one pack, however many they are.
  while (files.size < FIRST_FILES) await untilStatus(peers, await addFile(), 'pinned')
  for (const folder of [a, b, c]) assert.ok((await packBytes(folder)) > 0, `${folder} has no content`)

  note('removing a disk under load')
  const uploads = async (): Promise<void> => {
    while (files.size < MOST_FILES) await addFile().then(() => delay(100))
  }
  const removal = async (): Promise<void> => {
    await until('uploads are running', () => files.size > FIRST_FILES + 1)
    assert.equal((await run(['umount', '--lazy', b], [])).code, 0)
  }
  // Reading at the peer would repair these files.
  const someFiles = [...files].slice(0, 5)
  const reads = async (): Promise<void> => {
    while (files.size < MOST_FILES) {
      for (const [cid, content] of someFiles) assert.ok((await readContent(peer, cid)).equals(content))
      await delay(100)
    }
  }
  await Promise.all([uploads(), removal(), reads()])
  await assertReadable(other)

  note('waiting for the repair')
  await until('the other peer has the alert', hasAlert)
  await until('the other disks have all content', async () => (await packBytes(a, c)) >= files.size * FILE_BYTES)
  await untilPinned()
  await whileFrozen([other], () => assertReadable(peer))
  assert.ok((await packBytes(a, c)) < 1.1 * files.size * FILE_BYTES, 'blocks of the other disks were fetched again')
  await untilOutput('workers', /^disk \S+\/b +failing .*missing: it is not mounted/m)
  await untilOutput('doctor', /1 of its disks is missing or failing/)
  assert.deepEqual([await readdir(b), await readdir(join(peer.folder, 'ipfs/packs'))], [[], []])

  note('replacing the disk, and draining another')
  await listDisks({ folder: b }, { folder: c })
  const refusal = await peer.ctl('reload')
  assert.notEqual(refusal.code, 0)
  assert.match(refusal.stdout + refusal.stderr, /the disk \S+\/a still has content/)
  await mountNew(b)
  await listDisks({ folder: a, drain: true }, { folder: b }, { folder: c })
  await until('the reload succeeds', async () => (await peer.ctl('reload')).code === 0)
  await untilOutput('workers', /^disk \S+\/a +idle .*drained/m)
  await listDisks({ folder: b }, { folder: c })
  assert.equal((await peer.ctl('reload')).code, 0)
  assert.equal(await packBytes(a), 0)
  await until('the alert is cleared', async () => !(await hasAlert()))
  await whileFrozen([other], () => assertReadable(peer))
} catch (error) {
  console.error(peer.log, (await peer.ctl('workers')).stdout)
  throw error
} finally {
  await Promise.all(peers.map((each) => each.stop('SIGKILL')))
}
