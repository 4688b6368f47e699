/** Opens the data folders of earlier releases, and refuses those of newer ones. */

import assert from 'node:assert/strict'
import { existsSync } from 'node:fs'
import { readFile, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { describe, it } from 'node:test'
import { createClient, listShares, type QuorateClient } from '@quorate/client'
import { decodeCheckedJson, encodeCheckedJson } from '../../../packages/raft/src/storage/checked-json.ts'
import { openPinsetState } from '../../../packages/service/src/state/pinset-state.ts'
import { openLevelStore } from '../../../packages/service/src/state/store/level-store.ts'
import { inlineCid, readContent, untilStatus } from '../support/content.ts'
import { type Daemon, run, until } from '../support/daemon.ts'
import { assertStored } from '../support/datacenters.ts'
import { collectGarbage, contentOf, hashesOf, LAST_WRITES, makeLeader, unpack } from '../support/released-folders.ts'
import { Gateways, levelOf } from '../support/released-privacy.ts'
import { checkTrees, read, type TreeManifest } from '../support/released-trees.ts'

const command = (peer: Daemon, ...args: string[]) => run(peer.programs.service, ['--config', peer.folder, ...args])

async function assertHolds(peer: Daemon, cids: readonly string[]): Promise<void> {
  for (const [number, cid] of cids.entries()) {
    assert.deepEqual(await readContent(peer, cid), contentOf(number))
    const { name, metadata } = (await peer.client.allocation(cid)).pin
    assert.deepEqual([name, { ...metadata }], [`file ${number}`, { number: `${number}` }])
  }
}

/** Owners, trees and WebDAV locks need feature levels up to 15, which the cluster must reach without its absent server. */
async function assertHasFeatures({ client, api }: Daemon): Promise<void> {
  await client.ownerCreate('bob')
  const { token } = await client.tokenCreate({ role: 'pin', owner: 'bob' })
  const headers = { authorization: `Basic ${btoa(`bob:${token}`)}` }
  const body = '<lockinfo xmlns="DAV:"><lockscope><exclusive/></lockscope><locktype><write/></locktype></lockinfo>'
  const locked = await fetch(`${api}/dav/locked`, { method: 'LOCK', headers, body })
  assert.ok(locked.ok, await locked.text())
  for (const { files } of [client, createClient({ baseUrl: api, token })]) {
    await files.write('/after', 'the upgrade', { create: true })
    assert.equal(await read(files.read('/after')), 'the upgrade')
  }
}

async function assertHasDefaultHistory({ files }: QuorateClient): Promise<void> {
  assert.partialDeepStrictEqual(await files.status(), { keepMs: 30 * 86_400_000, givesWay: true })
  await files.rm('/moved')
  await files.restore('/moved')
  assert.equal(await read(files.read('/moved')), 'moved')
}

/** The trees and shares have become private, and all other pins are still public. */
async function assertPrivacy(peer: Daemon, gateways: Gateways, cids: readonly string[], trees?: TreeManifest) {
  if (trees !== undefined) {
    const shared = await Array.fromAsync(listShares(peer.client), ({ cid }) => cid)
    await gateways.untilWithholds(peer, [...trees.roots, (await peer.client.files.stat('/moved')).cid, ...shared])
    await gateways.assertServes(peer, trees.name.site)
  }
  for (const cid of cids) await gateways.assertServes(peer, cid)
}

const untilNewestLevel = (peer: Daemon) => until('the cluster has level 19', async () => (await levelOf(peer)) === 19)

/** Reads the files from each peer while the others cannot send them. */
async function assertEachHolds(peers: readonly Daemon[], cids: readonly string[]): Promise<void> {
  for (const cid of cids) await untilStatus(peers, cid, 'pinned')
  const files = cids.map((cid, number) => ({ cid, content: contentOf(number) }))
  for (const peer of peers) await assertStored(peer, peers, files)
}

describe('the folder of a release', () => {
  for (const archive of [1, 2, 3, 4, 5, 6, 7].map((format) => `format-${format}-one-peer`)) {
    it(`opens whole: ${archive}`, async (t) => {
      const { peers, cids, ipfsId, trees } = await unpack(t, archive)
      const peer = peers[0]!
      const exported = await command(peer, 'state', 'export', ...(trees ? ['--without-owners'] : []))
      for (const cid of cids) assert.ok(exported.stdout.includes(cid), exported.stderr)
      const gateways = new Gateways()
      await peer.start([], await gateways.envOf(peer)).ready()
      for (const cid of cids) await gateways.assertServes(peer, cid)
      for (const cid of cids) await untilStatus(peers, cid, 'pinned')
      assert.equal((await peer.client.id()).ipfs.id, ipfsId)
      await collectGarbage(peer)
      await assertHolds(peer, cids)
      assert.equal(trees !== undefined, archive >= 'format-5')
      await untilNewestLevel(peer)
      await assertPrivacy(peer, gateways, cids, trees)
      if (trees !== undefined) await checkTrees(peer, trees)
      assert.equal(await peer.stop(), 0)
      for (const old of ['blocks', 'pins', 'incomplete']) assert.ok(!existsSync(join(peer.folder, 'ipfs', old)), old)
      const marker = decodeCheckedJson(await readFile(join(peer.folder, 'ipfs/formats.json')))
      // Only the checks of the trees write under leases.
      assert.deepEqual(marker, { packs: 2, index: trees ? 3 : 2 })
    })
  }

  it('opens on killed peers of format 1, of which one is absent, one lags and one applies the whole log again', async (t) => {
    const { peers, cids } = await unpack(t, 'format-1-three-peers')
    const [absent, replaying, lagging] = peers as [Daemon, Daemon, Daemon]
    await rm(join(replaying.folder, 'state'), { recursive: true })
    await Promise.all([replaying, lagging].map((peer) => peer.start().ready()))
    await assertHolds(lagging, cids)
    await assertHasFeatures(lagging)
    await absent.start().ready()
    // Only a leader without a digest begins a new one.
    await makeLeader(absent, peers)
    await absent.client.pin(inlineCid(1))
    await untilStatus(peers, inlineCid(1), 'pinned')
    await assertEachHolds(peers, cids)
    await Promise.all(peers.map((peer) => peer.stop('SIGKILL')))
    const digests = new Set<number | undefined>()
    for (const peer of peers) {
      const state = await openPinsetState({ folder: join(peer.folder, 'state') })
      digests.add(state.digest?.())
      await state.close()
    }
    assert.deepEqual(
      [...digests].map((digest) => typeof digest),
      ['number']
    )
  })

  it('opens on killed peers of 0.26.0 with leases, of which one is absent and one restores its snapshot', async (t) => {
    const { peers, cids, trees, leased } = await unpack(t, '0.26.0-three-peers')
    const [absent, ...running] = peers as [Daemon, Daemon, Daemon]
    const restoring = running[1]
    await rm(join(restoring.folder, 'state'), { recursive: true })
    const gateways = new Gateways()
    const start = async (peer: Daemon) =>
      peer.start([], { ...(await gateways.envOf(peer)), CLUSTER_KEEPREMOVED: '0s' }).ready()
    await Promise.all(running.map(start))
    for (const cid of [leased!, ...trees!.roots]) await untilStatus(running, cid, 'pinned')
    for (const peer of running) await collectGarbage(peer)
    async function assertHasLastWrites({ client, api }: Daemon): Promise<void> {
      const ann = createClient({ baseUrl: api, token: trees!.token })
      const reads = [client.content.read(leased!), client.files.read('/last'), ann.files.read('/last')]
      assert.deepEqual(await Promise.all(reads.map(read)), Object.values(LAST_WRITES))
    }
    await assertHolds(restoring, cids)
    await assertHasLastWrites(restoring)
    // The absent server may still have the old release, so the level must not rise yet.
    assert.equal(await levelOf(restoring), 15)
    await assertPrivacy(restoring, gateways, [...cids, leased!], trees)
    await checkTrees(restoring, trees!)
    await assertHasFeatures(restoring)
    assert.equal((await restoring.client.files.status()).keepMs, 0)
    await start(absent)
    await untilNewestLevel(absent)
    await assertPrivacy(absent, gateways, [...cids, leased!], trees)
    await assertHasLastWrites(absent)
    assert.equal(await read(absent.client.files.read('/after')), 'the upgrade')
    for (const client of [absent.client, createClient({ baseUrl: absent.api, token: trees!.token })])
      await assertHasDefaultHistory(client)
    await assertEachHolds(peers, cids)
  })
})

describe('a folder of a newer release', () => {
  const changes: Record<string, (folder: string) => Promise<void>> = {
    'packs has format 3': (folder) => writeFile(join(folder, 'ipfs/formats.json'), encodeCheckedJson({ packs: 3 })),
    'state has format 3': async (folder) => {
      const store = await openLevelStore(join(folder, 'state/gen-1'))
      await store.db.put('/m/books', Uint8Array.of(3, 1, 0, 0))
      await store.close()
    },
    'it has version 2': async (folder) => {
      const file = join(folder, 'raft/base.json')
      await writeFile(file, encodeCheckedJson({ ...(decodeCheckedJson(await readFile(file)) as object), version: 2 }))
    }
  }
  for (const [message, change] of Object.entries(changes)) {
    it(`is refused before anything is changed: ${message}`, async (t) => {
      const peer = (await unpack(t, 'format-1-one-peer')).peers[0]!
      await change(peer.folder)
      const before = await hashesOf(peer.folder)
      for (const args of [['daemon'], ['state', 'cleanup', '--force']]) {
        const { code, stdout, stderr } = await command(peer, ...args)
        assert.equal(code, 1)
        assert.match(stdout + stderr, new RegExp(`a newer release .*${message}`))
      }
      assert.deepEqual(await hashesOf(peer.folder), before)
    })
  }
})
