/** Data folders that releases have written, from the archives in `../folders/`. */

import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import { mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { TestContext } from 'node:test'
import { fileURLToPath } from 'node:url'
import { cleanUp, Daemon, freePort, until } from './daemon.ts'
import { leaderOf } from './leader.ts'
import type { TreeManifest } from './released-trees.ts'

export const FILE_COUNT = 4

export interface Manifest {
  readonly peers: readonly { readonly name: string; readonly id: string }[]
  /** The ID of the IPFS node of the first peer. */
  readonly ipfsId: string
  /** Of the files, by their number. */
  readonly cids: readonly string[]
  readonly trees?: TreeManifest
  /** The CID of an upload that was acknowledged just before the peers were killed. */
  readonly leased?: string
}

/** The content of that upload, and of the files `/last` that were written to the trees at the same time. */
export const LAST_WRITES = { upload: 'last upload', ofOperators: 'last of the operators', ofOwner: 'last of ann' }

export const archiveOf = (name: string): string => fileURLToPath(new URL(`../folders/${name}.tar.gz`, import.meta.url))

/** Files with an odd number have several blocks. */
export const contentOf = (number: number): Buffer => Buffer.alloc(number % 2 === 0 ? 100 : 600_000, `file ${number}\n`)

/** Unpacks the folders of an archive, and gives the peers free ports. They are removed when the test ends. */
export async function unpack(t: TestContext, name: string): Promise<Omit<Manifest, 'peers'> & { peers: Daemon[] }> {
  const work = await mkdtemp(join(tmpdir(), 'quorate-e2e-'))
  const peers: Daemon[] = []
  t.after(async () => {
    await cleanUp(peers)
    await rm(work, { recursive: true, force: true })
  })
  execFileSync('tar', ['-xzf', archiveOf(name), '-C', work])
  const manifest = JSON.parse(await readFile(join(work, 'manifest.json'), 'utf8')) as Manifest
  for (const { name, id } of manifest.peers) {
    const at = { id, swarmPort: await freePort(), apiPort: await freePort() }
    const file = join(work, name, 'service.json')
    const config = JSON.parse(await readFile(file, 'utf8'))
    config.cluster.listen_multiaddress = [`/ip4/127.0.0.1/tcp/${at.swarmPort}`]
    config.api.restapi.http_listen_multiaddress = [`/ip4/127.0.0.1/tcp/${at.apiPort}`]
    // With this section, the environment can turn the gateway on.
    config.api.gateway ??= { http_listen_multiaddress: [] }
    await writeFile(file, JSON.stringify(config))
    peers.push(Daemon.ofFolder(name, join(work, name), at))
  }
  for (const peer of peers) {
    const others = peers.filter((other) => other !== peer)
    await writeFile(join(peer.folder, 'peerstore'), others.map(({ address }) => `${address}\n`).join(''))
  }
  return { ...manifest, peers }
}

/** Deletes the blocks that a peer does not need, so that a later read shows what it has kept. */
export async function collectGarbage(peer: Daemon): Promise<void> {
  await until(`${peer.name} has no copy waiting`, async () => {
    const { pinned: _pinned, ...others } = (await peer.client.statusCount({ local: true })).copies
    return Object.values(others).every((count) => count === 0)
  })
  const { peerMap } = await peer.client.repoGc({ local: true })
  assert.equal(peerMap[peer.id]?.error, '')
}

/** The hash of each file in a folder, by its path. Folders have an empty text. */
export async function hashesOf(folder: string): Promise<Record<string, string>> {
  const hashes: Record<string, string> = {}
  for (const entry of await readdir(folder, { recursive: true, withFileTypes: true })) {
    const path = join(entry.parentPath, entry.name)
    hashes[path] = entry.isFile()
      ? createHash('sha256')
          .update(await readFile(path))
          .digest('hex')
      : ''
  }
  return hashes
}

/** Hands the leadership to a peer, unless it leads already. */
export async function makeLeader(peer: Daemon, peers: readonly Daemon[]): Promise<void> {
  await until(`${peer.name} leads`, async () => {
    if ((await leaderOf(peers)) === peer) return true
    const { code, stderr } = await peer.ctl('peers', 'transfer', peer.id)
    if (code !== 0) throw new Error(stderr)
    return false
  })
}
