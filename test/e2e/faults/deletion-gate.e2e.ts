/** A peer with two disks loses its index and a disk, and then its data folder. No collection deletes its content. */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { mkdir, mkdtemp, readdir, readFile, rename, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, it } from '../../platform/suite.ts'
import { folderBytes, readContent, untilStatus } from '../support/content.ts'
import { cleanUp, Daemon, until } from '../support/daemon.ts'

const mounts = await mkdtemp(join(tmpdir(), 'quorate-disks-'))
const peers: Daemon[] = []
after(async () => {
  await cleanUp(peers)
  await rm(mounts, { recursive: true, force: true })
})

async function newDisk(name: string): Promise<string> {
  const folder = join(mounts, name)
  await mkdir(folder, { recursive: true })
  await writeFile(join(folder, 'quorate-disk'), '')
  return folder
}

async function startPeer(...disks: object[]): Promise<Daemon> {
  const peer = await Daemon.init({ name: `peer${peers.length}` })
  peers.push(peer)
  const path = join(peer.folder, 'service.json')
  const config = JSON.parse(await readFile(path, 'utf8'))
  config.ipfs_connector.embedded.disks = disks
  await writeFile(path, JSON.stringify(config))
  return await peer.start().ready()
}

async function add(peer: Daemon, content: Buffer): Promise<string> {
  return (await Array.fromAsync(peer.client.add([{ path: 'file', content }]))).at(-1)!.cid!
}

const content = randomBytes(12_000_000)

it('keeps a file whose root is on a missing disk when the index is lost', async () => {
  const disks = [await newDisk('a'), await newDisk('b')]
  const peer = await startPeer(...disks.map((folder) => ({ folder, capacity: '30MB' })))
  const cid = await add(peer, content)
  await peer.stop()
  await rm(join(peer.folder, 'ipfs/index'), { recursive: true })
  // The root is written last.
  const [a, b] = await Promise.all(disks.map(async (disk) => (await readdir(disk)).sort().at(-2)!))
  const away = disks[a! > b! ? 0 : 1]!
  for (const disk of disks) assert.ok((await folderBytes(disk)) > 200_000, `${disk} has no block`)
  await rename(away, `${away}.away`)
  await peer.start().ready()
  assert.match((await peer.client.repoGc()).peerMap[peer.id]!.error, /may have parts of pins/)
  await rename(`${away}.away`, away)
  await untilStatus([peer], cid, 'pinned')
  assert.ok((await readContent(peer, cid)).equals(content))
  await peer.stop()
})

it('collects the full disk of a lost node only after the word of an operator', async () => {
  const folder = await newDisk('c')
  const lost = await startPeer({ folder, capacity: '14MB' })
  const [cid] = [await add(lost, content), await add(lost, randomBytes(800_000))]
  await lost.stop()
  const peer = await startPeer({ folder: await newDisk('c'), capacity: '14MB' })
  await add(peer, Buffer.from('6bytes'))
  await until('the automatic collection has ended', () => /cannot collect garbage|collected garbage/.test(peer.log))
  assert.ok((await folderBytes(folder)) > 12_800_000, 'the content is gone')
  assert.match((await peer.ctl('ipfs', 'gc')).stdout, /unknown origin.*ipfs gc --local --collect-unknown/)
  await assert.rejects(peer.client.repoGc({ collectUnknown: true }), { name: 'BadRequestError', message: /one peer/ })
  await peer.client.pin(cid)
  const { stdout } = await peer.ctl('ipfs', 'gc', '--local', '--collect-unknown')
  assert.equal(stdout.match(/^ {4}- \w+$/gm)?.length, 5, stdout)
  assert.ok((await readContent(peer, cid)).equals(content))
  assert.equal((await peer.client.repoGc()).peerMap[peer.id]!.error, '')
})
