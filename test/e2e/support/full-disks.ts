/**
 * Another program fills the disks of all peers, and keeps them full. `full-disk.e2e.ts` runs this in namespaces of its own. The arguments are the number
 * of peers, and the pause of the other program in ms.
 */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { cp, mkdtemp, readdir, rm, stat, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { keepFull, SmallDisk } from '../../nemesis/disk.ts'
import { bringLoopbackUp } from '../../nemesis/sandbox.ts'
import { readContent } from './content.ts'
import { type Daemon, initPeers, until } from './daemon.ts'

const MIB = 1024 * 1024
/** Of a disk of 64 MiB. */
const RESERVES = { ballast: 2 * MIB, 'ipfs-reserve/ballast': 2 * MIB, 'raft/ballast': 4 * MIB }
/** All share a pack, and those that stay are larger than the reserve. */
const FILE_BYTES = MIB
const FILES = 10
const NEW_CID = 'bafkqaa3omv3q'

const [count = 1, pauseMs = 200] = process.argv.slice(2).map(Number)
await bringLoopbackUp()
const peers = await initPeers(count)
const [first] = peers as [Daemon]
const disks = await Promise.all(peers.map(moveToSmallDisk))
const upload = join(await mkdtemp(join(tmpdir(), 'quorate-upload-')), 'file')
await writeFile(upload, randomBytes(FILE_BYTES))

/** Moves the folder of a stopped peer to a small disk at the same path. */
export async function moveToSmallDisk({ folder }: Daemon): Promise<SmallDisk> {
  const copy = `${folder}.copy`
  await cp(folder, copy, { recursive: true })
  const disk = await SmallDisk.mount(folder)
  await cp(copy, folder, { recursive: true })
  await rm(copy, { recursive: true })
  return disk
}

const note = (step: string): void => console.error(`${(performance.now() / 1000).toFixed(1)} s: ${step}`)

async function ctl(peer: Daemon, ...args: string[]): Promise<string> {
  note(args.join(' '))
  const { code, stdout, stderr } = await peer.ctl(...args)
  assert.equal(code, 0, `${args.join(' ')} at ${peer.name}: ${stdout}${stderr}`)
  return stdout.trim()
}

async function refusal(peer: Daemon, ...args: string[]): Promise<string> {
  const { code, stdout, stderr } = await peer.ctl(...args)
  assert.notEqual(code, 0, `${args.join(' ')} at ${peer.name}: ${stdout}`)
  return stdout + stderr
}

const newText = (): string => randomBytes(FILE_BYTES / 2).toString('hex')

const sizeOf = async (...path: string[]): Promise<number> => (await stat(join(...path))).size

async function packBytes({ folder }: Daemon): Promise<number> {
  const names = await readdir(join(folder, 'ipfs/packs'))
  const sizes = await Promise.all(names.map((name) => sizeOf(folder, 'ipfs/packs', name)))
  return sizes.reduce((sum, size) => sum + size, 0)
}

async function untilReservesAreWhole(): Promise<void> {
  note('waiting for the reserves')
  for (const { name, folder } of peers) {
    for (const [file, bytes] of Object.entries(RESERVES))
      await until(`${file} of ${name} is whole`, async () => (await sizeOf(folder, file)) === bytes, 20_000)
  }
}

const kept = new Map<string, string>()

async function add(): Promise<void> {
  const text = newText()
  const body = new FormData()
  body.append('file', new Blob([text]), 'file')
  const answer = await (await fetch(`${first.api}/add`, { method: 'POST', body })).text()
  const { cid } = JSON.parse(answer) as { cid?: string }
  assert.ok(cid !== undefined, answer)
  kept.set(cid, text)
}

async function unpinAndCollect(pins: number): Promise<void> {
  const cids = [...kept.keys()].filter((_cid, at) => at % 2 === 0).slice(0, pins)
  for (const [at, cid] of cids.entries()) {
    await ctl(peers[at % count]!, 'pin', 'rm', '--wait', cid)
    kept.delete(cid)
  }
  const collected = await ctl(first, 'ipfs', 'gc')
  for (const peer of peers)
    assert.ok(
      (await packBytes(peer)) < (kept.size + 0.5) * FILE_BYTES,
      `${peer.name} frees the space: ${collected.slice(0, 300)}`
    )
}

async function restart(some: readonly Daemon[]): Promise<void> {
  note(`kill -9 of ${some.length}`)
  await Promise.all(some.map((peer) => peer.stop('SIGKILL')))
  await Promise.all(some.map((peer) => peer.start().ready()))
}

try {
  await first.start().ready()
  for (const peer of peers.slice(1)) await peer.start(['--bootstrap', first.address]).ready()
  while (kept.size < FILES) await add()
  for (const path of ['/videos/a', '/videos/b', '/stays'])
    await first.client.files.write(path, path === '/stays' ? path : newText(), { create: true, parents: true })
  for (const peer of peers)
    await until(`${peer.name} has the files`, async () => (await packBytes(peer)) > FILES * FILE_BYTES)
  await untilReservesAreWhole()
  {
    await using _full = await keepFull(disks, pauseMs)
    for (const peer of peers) await until(`${peer.name} notices`, () => peer.log.includes('raft: none'), 20_000)
    for (const peer of peers) {
      assert.match(await refusal(peer, 'pin', 'add', NEW_CID), /the disk is full.*new pins are refused/)
      assert.match(await refusal(peer, 'add', upload), /the disk is (nearly )?full/)
      await assert.rejects(peer.client.files.write('/new', 'text', { create: true }), { status: 507 })
    }
    await ctl(peers.at(-1)!, 'files', 'rm', '/videos/a')
    await ctl(first, 'files', 'rm', '-r', '/videos')
    await ctl(first, 'files', 'purge', '/')
    await unpinAndCollect(3)
    await restart([first])
    await restart(peers)
    await unpinAndCollect(3)
    assert.match(await refusal(first, 'pin', 'add', NEW_CID), /the disk is full/)
    for (const { name, folder } of peers)
      console.log(name, 'has reserves of', await Promise.all(Object.keys(RESERVES).map((file) => sizeOf(folder, file))))
  }
  await untilReservesAreWhole()
  await until('a pin is accepted', async () => (await first.ctl('pin', 'add', NEW_CID)).code === 0, 20_000)
  await until('an upload is accepted', () => add().then(() => true), 20_000)
  await restart(peers)
  for (const peer of peers) {
    assert.equal((await ctl(peer, 'pin', 'ls')).split('\n').length, kept.size + 2)
    assert.equal(await ctl(peer, 'cat', '/stays'), '/stays')
    for (const [cid, text] of kept) assert.ok(`${await readContent(peer, cid)}` === text, `${peer.name} reads ${cid}`)
    assert.doesNotMatch(peer.log, /damaged/)
  }
} catch (error) {
  for (const { name, log } of peers) console.error(`--- ${name}\n${log}`)
  throw error
} finally {
  await Promise.all(peers.map((peer) => peer.stop('SIGKILL')))
}
