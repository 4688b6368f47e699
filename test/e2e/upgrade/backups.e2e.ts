/** Restores the backups that releases have written into one new cluster, of whose three servers one has never run. */

import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { mkdtempDisposable, readFile, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, describe, it } from 'node:test'
import { createClient, listShares, type QuorateClient } from '@quorate/client'
import { cleanUp, type Daemon, freePort, initPeers, until } from '../support/daemon.ts'
import { editConfig } from '../support/datacenters.ts'
import { type BackupManifest, labelOf, OWNER_QUOTA_BYTES, textOf } from '../support/released-backups.ts'
import { archiveOf } from '../support/released-folders.ts'
import { KEEP_REMOVED, read } from '../support/released-trees.ts'

/** The files that were replaced and removed can still be recovered. */
async function checkTree({ files, content }: QuorateClient, version: string): Promise<void> {
  const label = labelOf(version)
  // Only the first restored tree becomes the root. Each later one is a folder in it.
  const folders = (await files.list('/')).entries.flatMap(({ name }) =>
    name.startsWith('restored-') ? `/${name}` : []
  )
  const kept = await Promise.any(['', ...folders].map((folder) => read(files.read(`${folder}/${label}/kept`))))
  assert.equal(kept, textOf(version, 'kept'))
  const removed = (await Array.fromAsync(files.removed())).filter(({ path }) => path.includes(`/${label}/`))
  const texts = await Array.fromAsync(removed, ({ cid }) => read(content.read(cid)))
  assert.deepEqual(texts.sort(), [textOf(version, 'removed'), textOf(version, 'replaced')])
}

describe('the backup of a release', () => {
  let peers: readonly Daemon[] = []
  let consulPort = 0
  before(async () => {
    peers = await initPeers(3, { env: { CLUSTER_KEEPREMOVED: KEEP_REMOVED } })
    for (const peer of peers) {
      await editConfig(peer, (config) => {
        config.consensus.raft.init_peerset = peers.map(({ id }) => id)
      })
      await writeFile(join(peer.folder, 'peerstore'), peers.map(({ address }) => `${address}\n`).join(''))
    }
    consulPort = await freePort()
    const consul = { CLUSTER_CONSUL_HTTPLISTENMULTIADDRESS: `/ip4/127.0.0.1/tcp/${consulPort}` }
    await Promise.all([peers[0]!.start([], consul).ready(), peers[1]!.start().ready()])
  })
  after(() => cleanUp(peers))

  for (const version of ['0.12.2', '0.16.1', '0.21.1', '0.26.0']) {
    it(`is restored whole while a server is absent: ${version}`, async () => {
      await using work = await mkdtempDisposable(join(tmpdir(), 'quorate-e2e-'))
      execFileSync('tar', ['-xzf', archiveOf(`backup-${version}`), '-C', work.path])
      const manifest = JSON.parse(await readFile(join(work.path, 'manifest.json'), 'utf8')) as BackupManifest
      const target = [join(work.path, 'target'), '--identity-file', join(work.path, 'identity')]
      const restore = async (...flags: string[]): Promise<string> => {
        const { code, stdout, stderr } = await peers[0]!.ctl(
          'backup',
          'restore',
          ...target,
          '--include',
          'all',
          ...flags
        )
        assert.equal(code, 0, stdout + stderr)
        return stdout
      }
      const isPublic = version === '0.16.1'
      assert.match(await restore(...(isPublic ? ['--public'] : [])), /does not say which pins are public/)

      const [{ client, api }, label] = [peers[0]!, labelOf(version)]
      const owner = createClient({ baseUrl: api, token: manifest.token })
      for (const [kind, cid] of Object.entries(manifest.pins)) {
        const holder = kind === 'owned' ? owner : client
        const { name, metadata, mode, type, private: isPrivate = false } = (await holder.allocation(cid)).pin
        assert.equal(isPrivate, !isPublic, kind)
        assert.deepEqual([name, metadata.release], [kind, version])
        assert.deepEqual([mode === 'direct', type === 'meta-pin'], [kind === 'direct', kind === 'sharded'], kind)
        assert.equal(await read(holder.content.read(cid)), textOf(version, kind))
      }
      await assert.rejects(client.unpin(manifest.pins.protected), { code: 'pin-protected' })
      assert.equal((await client.owner(label)).quotaBytes, OWNER_QUOTA_BYTES)

      const denials = await Array.fromAsync(client.denials.list({ eachCid: true }))
      for (const kind of ['denied', 'erased'] as const) {
        assert.equal(denials.find(({ cid }) => cid === manifest[kind])?.reason, kind)
        await assert.rejects(read(client.content.read(manifest[kind])), { status: 410 })
      }

      const site = `/ipns/${manifest.name}`
      assert.equal(await read(client.content.read(`${site}/index.html`)), textOf(version, 'second site'))
      assert.ok((await Array.fromAsync(client.follows.list())).some((follow) => follow.path === site))
      const privateVersions = async (): Promise<boolean[]> =>
        await Array.fromAsync((await client.versions.list(label)).versions, async ({ cid }) =>
          Boolean((await client.allocation(cid)).pin.private)
        )
      assert.deepEqual(await privateVersions(), [!isPublic, !isPublic])
      await client.versions.rollBack(label)
      assert.deepEqual(await privateVersions(), [!isPublic, false])
      const first = textOf(version, 'first site')
      await until(
        'the site is rolled back',
        async () => (await read(client.content.read(`${site}/index.html`))) === first
      )

      const services = await fetch(`http://127.0.0.1:${consulPort}/v1/agent/services`)
      assert.equal(((await services.json()) as Record<string, { Port: number }>)[label]?.Port, 3000)
      for (const tree of manifest.hasTrees ? [client, owner] : []) await checkTree(tree, version)
      if (manifest.share !== undefined) {
        const share = (await Array.fromAsync(listShares(client))).find(({ id }) => id === manifest.share)
        assert.equal(await read(client.content.read(share!.cid)), textOf(version, 'kept'))
      }
      if (version !== '0.26.0') return

      // A second restore with --public publishes what the first has left private, but no pin that was withdrawn since.
      await client.pin(manifest.pins.direct, { mode: 'direct', private: true })
      const privateCids = async (): Promise<string[]> =>
        (await Array.fromAsync(client.allocations())).flatMap((pin) => (pin.private ? pin.cid : []))
      const before = await privateCids()
      assert.match(await restore('--public'), /published pins that an earlier restore had made private/)
      const left = await privateCids()
      const { root } = await client.files.status()
      for (const cid of [manifest.pins.direct, manifest.share!, root]) assert.ok(left.includes(cid), cid)
      assert.ok(left.length < before.length)
    })
  }
})
