/** A majority of `init_peerset` is enough for every feature, as `docs/start/cluster.md` says. So is a recovered server. */

import assert from 'node:assert/strict'
import { mkdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { it } from 'node:test'
import { cleanUp, type Daemon, initPeers, run } from '../support/daemon.ts'
import { editConfig } from '../support/datacenters.ts'
import { collectAll, succeed } from '../support/sharded.ts'

/** Uses features of all levels. No command is tried twice, because each must work as soon as the peer is ready. */
async function useFeatures(peers: readonly Daemon[], name: string): Promise<void> {
  const peer = peers.at(-1)!
  const ctl = async (...words: string[]) => (await succeed(peer, ...words)).stdout.trim()
  const folder = join(peer.folder, name)
  await mkdir(folder)
  await writeFile(join(folder, 'index.html'), name)
  const env = { XDG_CACHE_HOME: join(peer.folder, 'cache') }
  const synced = await run(peer.programs.ctl, ['--host', peer.api, 'sync', '-a', folder, `/${name}`], { env })
  assert.equal(synced.code, 0, synced.stderr)
  await peer.client.files.keep(86_400_000)

  const body = '<lockinfo xmlns="DAV:"><lockscope><exclusive/></lockscope><locktype><write/></locktype></lockinfo>'
  const headers = { authorization: `Bearer ${(await peer.client.tokenCreate({ role: 'pin' })).token}` }
  assert.equal((await fetch(`${peer.api}/dav/${name}/index.html`, { method: 'LOCK', headers, body })).status, 200)
  await ctl('upload-url')
  await ctl('owner', 'create', name, '--quota', '10MB')
  await peer.client.tokenCreate({ role: 'pin', owner: name })
  await ctl('name', 'create', name)

  const content = Buffer.from(`removed in ${name}`)
  const cid = (await Array.fromAsync(peer.client.add([{ path: 'file', content }]))).at(-1)!.cid!
  await peer.client.protect(cid)
  await peer.client.unprotect(cid)
  await peer.client.unpin(cid)
  await collectAll(peers, peers.length > 1)
  await ctl('pin', 'restore', cid)
  assert.equal(await ctl('cat', cid), content.toString())
}

it('two of three servers of a fixed list have all features, and so has one of them after a recovery', async (t) => {
  const all = await initPeers(3, { env: { CLUSTER_KEEPREMOVED: '72h' } })
  t.after(() => cleanUp(all))
  const peers = all.slice(0, 2)
  for (const peer of peers) {
    await editConfig(peer, ({ consensus }) => Object.assign(consensus.raft, { init_peerset: all.map(({ id }) => id) }))
    await writeFile(join(peer.folder, 'peerstore'), all.map(({ address }) => `${address}\n`).join(''))
  }
  await Promise.all(peers.map((peer) => peer.start().ready()))
  await useFeatures(peers, 'first')

  await Promise.all(peers.map((peer) => peer.stop('SIGKILL')))
  const survivor = peers[1]!
  const recovery = ['--config', survivor.folder, 'recover', '--peers', peers.map(({ id }) => id).join(), '--yes']
  assert.equal((await run(survivor.programs.service, recovery)).code, 0)
  await survivor.start().ready()
  assert.equal((await succeed(survivor, 'cat', '/first/index.html')).stdout, 'first')
  await useFeatures([survivor], 'second')
})
