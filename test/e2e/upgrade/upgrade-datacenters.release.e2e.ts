/** Upgrades a datacenter of the last release with a client, and then the datacenter that mirrors it, one peer at a time. */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { it } from 'node:test'
import { CID } from 'multiformats/cid'
import * as raw from 'multiformats/codecs/raw'
import { sha256 } from 'multiformats/hashes/sha2'
import { untilStatus } from '../support/content.ts'
import { Daemon, defaultPrograms, freePort, until } from '../support/daemon.ts'
import {
  type AddedFile,
  addFile,
  assertStored,
  isPinned,
  joinWan,
  startDatacenter,
  untilMirror
} from '../support/datacenters.ts'
import { makeLeader } from '../support/released-folders.ts'
import { buildRelease, LAST_RELEASE } from '../support/releases.ts'
import { succeed } from '../support/sharded.ts'

it(`mirrors and clients of ${LAST_RELEASE} keep following and lose nothing while all peers are upgraded`, async () => {
  await using parts = new AsyncDisposableStack()
  const folder = await mkdtemp(join(tmpdir(), 'quorate-release-'))
  parts.defer(() => rm(folder, { recursive: true, force: true }))
  const programs = buildRelease(folder)
  const dc1 = await startDatacenter(parts, 'dc1', 3, { programs })
  const dc2 = await startDatacenter(parts, 'dc2', 2, { programs, mirrors: ['dc1'] })
  const source = dc1.servers[0]!
  const [mirror, oldMirror] = dc2.servers as [Daemon, Daemon]
  const client = await Daemon.init({ name: 'client', programs, env: dc1.env })
  parts.defer(() => client.remove())
  await client.start(['--client', '--bootstrap', source.address]).ready()
  await joinWan(dc1, dc2)
  const followers = [client, ...dc2.servers]

  const files: AddedFile[] = []
  /** Adds two files through the client and removes one. The client and the mirror must follow both changes. */
  async function assertFollowed(): Promise<void> {
    const [kept, removed] = [await addFile(client), await addFile(client)]
    for (const { cid } of [kept, removed])
      await untilStatus(followers, cid, 'pinned').catch((error: unknown) =>
        assert.fail([error, ...[...dc1.servers, ...followers].map(({ name, log }) => `--- ${name}\n${log}`)].join('\n'))
      )
    await client.client.unpin(removed.cid)
    await untilStatus(followers, removed.cid, 'unpinned')
    files.push(kept)
  }
  async function assertNothingLost(): Promise<void> {
    // Afterwards, each peer has also followed all earlier changes.
    await assertFollowed()
    for (const peer of [source, mirror]) await succeed(peer, 'ipfs', 'gc')
    for (const peer of followers) await assertStored(peer, [...dc1.servers, ...followers], files)
  }
  /** Waits until each server of dc2 can fetch content from dc1. */
  async function untilConnected(): Promise<void> {
    for (const { name, api } of dc2.servers) {
      const { cid, content } = await addFile(source, { noPin: true })
      await until(`${name} reads from dc1`, async () => {
        const response = await fetch(`${api}/ipfs/${cid}`, { signal: AbortSignal.timeout(1000) })
        return content.equals(await response.bytes())
      })
    }
  }
  async function upgrade(peer: Daemon, args: readonly string[] = [], env = {}): Promise<void> {
    assert.equal(await peer.stop(), 0)
    await Object.assign(peer, { programs: defaultPrograms }).start(args, env).ready()
    await assertFollowed()
  }
  const copiesOfFiles = () => Promise.all(files.slice(0, 3).map(({ cid }) => mirror.client.allocation(cid)))

  await untilConnected()
  await assertFollowed()
  const pinningPort = await freePort()
  await upgrade(source, [], { CLUSTER_PINSVCAPI_HTTPLISTENMULTIADDRESS: `/ip4/127.0.0.1/tcp/${pinningPort}` })
  await makeLeader(source, dc1.servers)
  await upgrade(dc1.servers[1]!)
  const copies = await copiesOfFiles()

  // A new mirror follows a mixed source, and then hands over to the old one.
  await upgrade(mirror)
  await makeLeader(mirror, dc2.servers)
  await assertFollowed()
  await makeLeader(oldMirror, dc2.servers)

  await upgrade(dc1.servers[2]!)

  // The client and the leader of the mirror must keep the old version while nobody has the new one.
  const old = await addFile(source)
  await untilStatus(followers, old.cid, 'pinned')
  files.push(old)
  const next = randomBytes(1_000)
  const nextCid = CID.createV1(raw.code, await sha256.digest(next)).toString()
  const url = `http://127.0.0.1:${pinningPort}/pins/${old.cid}`
  const updated = await fetch(url, { method: 'POST', body: JSON.stringify({ cid: nextCid }) })
  assert.equal(updated.status, 202, await updated.text())
  await assertNothingLost()
  // After a restart, both compare all pins. One server of the mirror goes back for this, so that the old release leads.
  await Promise.all(followers.map((peer) => peer.stop()))
  Object.assign(mirror, { programs })
  await Promise.all(followers.map((peer) => peer.start(peer === client ? ['--client'] : []).ready()))
  await untilConnected()
  await assertNothingLost()
  await upgrade(mirror)

  // The mirror misses this removal.
  const missed = files.pop()!
  assert.equal(await oldMirror.stop(), 0)
  await source.client.unpin(missed.cid)
  await Object.assign(oldMirror, { programs: defaultPrograms }).start().ready()
  await until('the mirror has removed the copy', async () => !(await isPinned(mirror, missed)))
  await upgrade(client, ['--client'])
  await assertNothingLost()
  const status = await untilMirror(mirror, 'the mirror has caught up', ({ lagMs }) => lagMs === 0)
  assert.deepEqual([status.orphaned, status.error], [undefined, ''])
  assert.deepEqual(await copiesOfFiles(), copies, 'the upgrade has rewritten copies')

  await Array.fromAsync(source.client.add([{ path: 'file', content: next }], { cidVersion: 1 }))
  await untilStatus(followers, nextCid, 'pinned')
  await untilStatus(followers, old.cid, 'unpinned')
})
