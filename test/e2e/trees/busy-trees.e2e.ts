/** Backs up, drains and restores trees of files while they change. The tests build on each other. */

import assert from 'node:assert/strict'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createClient, type QuorateClient } from '@quorate/client'
import { machineOf } from '../../platform/simulate.ts'
import { after, before, describe, it } from '../../platform/suite.ts'
import { bootstrapCluster, cleanUp, type Daemon } from '../support/daemon.ts'

const env = { CLUSTER_KEEPREMOVED: '1h' }

const write = (client: QuorateClient, path: string, text: string) =>
  client.files.write(path, Buffer.from(text), { create: true, truncate: true })
const namesIn = async (client: QuorateClient): Promise<string[]> =>
  (await client.files.list('/')).entries.map(({ name }) => name).sort()
const removedIn = async (client: QuorateClient): Promise<string[]> =>
  await Array.fromAsync(client.files.removed(), ({ path }) => path)
const asOwner = ({ api }: Daemon): QuorateClient => createClient({ baseUrl: api, owner: 'alice' })

async function ctl(peer: Daemon, ...words: string[]): Promise<string> {
  const { code, stdout, stderr } = await peer.ctl(...words)
  assert.equal(code, 0, `${words.join(' ')}: ${stdout}${stderr}`)
  return stdout + stderr
}

/** Runs `work` while `step` is repeated without a pause. */
async function during<T>(step: (count: number) => Promise<unknown>, work: () => Promise<T>): Promise<T> {
  let isDone = false
  const repeat = async (): Promise<void> => {
    for (let count = 0; !isDone; count++) await step(count)
  }
  const working = work().finally(() => {
    isDone = true
  })
  return (await Promise.all([working, repeat()]))[0]
}

describe('a tree that keeps changing', () => {
  let peers: readonly Daemon[] = []
  let target: string
  const busy = (count: number) => write(peers[0]!.client, '/busy', `version ${count}`)

  before(async () => {
    target = await mkdtemp(join(tmpdir(), 'quorate-trees-'))
    peers = await bootstrapCluster(3, { env })
  })
  after(async () => {
    await cleanUp(peers)
    await rm(target, { recursive: true, force: true })
  })

  it('is saved whole while garbage is collected', async () => {
    const [peer] = peers as [Daemon]
    await ctl(peer, 'owner', 'create', 'alice', '--quota', '1MB')
    await peer.client.files.setCopies(1)
    for (const client of [peer.client, asOwner(peer)]) {
      for (const path of ['/kept', '/gone']) await write(client, path, `content of ${path}`)
      await client.files.rm('/gone')
    }
    await busy(0)
    const backUp = () => ctl(peer, 'backup', 'create', target)
    await during(busy, () => during(() => ctl(peer, 'ipfs', 'gc'), backUp))
    await ctl(peer, 'backup', 'verify', target)
  })

  it('leaves a peer that is drained', async () => {
    const { client } = peers[0]!
    const [holder] = (await client.files.status()).holders
    const drained = peers.find(({ id }) => id === holder)!
    await during(busy, () => ctl(drained, 'peers', 'drain', drained.id))
    assert.ok(!(await client.files.status()).holders.includes(drained.id))
    await ctl(drained, 'ipfs', 'gc')
    assert.equal(await ctl(drained, 'files', 'read', '/kept'), 'content of /kept')
  })

  for (const [copies, command] of [
    [1, 'drain'],
    [-1, 'rm']
  ] as const)
    it(`lets "peers ${command}" end although it changes faster than its holders answer (${copies} copies)`, async () => {
      const [{ client }, , leaving] = peers as [Daemon, Daemon, Daemon]
      for (const { id } of peers) await client.peerUndrain(id)
      // Only the leaving peer can take the tree while the others are drained.
      if (copies === 1) for (const { id } of peers.slice(0, 2)) await ctl(peers[0]!, 'peers', 'drain', id)
      for (const { id } of peers) await client.peerUndrain(id)
      await client.files.setCopies(copies)
      // A call of the leaving peer takes longer than a write to the other peers.
      for (const peer of peers) machineOf(peer).latencyMs = peer === leaving ? 60 : 5
      const signal = AbortSignal.timeout(30_000)
      const api = leaving.client
      if (command === 'rm') return await during(busy, () => api.peerRemove(leaving.id, { signal }))
      const steps = await during(busy, () => Array.fromAsync(api.peerDrain(leaving.id, { signal })))
      assert.deepEqual(steps.at(-1), { allocated: 0, kept: 0, stuck: 0 })
    })

  it('is restored into a new cluster, beside the files that are there, and only once', async () => {
    await cleanUp(peers)
    peers = await bootstrapCluster(1, { env })
    const [peer] = peers as [Daemon]
    await write(peer.client, '/own', 'text')
    const [folder] = /restored-\w+/.exec(await ctl(peer, 'backup', 'restore', target))!
    assert.deepEqual(await namesIn(peer.client), ['own', folder])
    assert.equal(await ctl(peer, 'files', 'read', `/${folder}/kept`), 'content of /kept')
    assert.ok((await removedIn(peer.client)).includes('/gone'))
    assert.deepEqual([await namesIn(asOwner(peer)), await removedIn(asOwner(peer))], [['kept'], ['/gone']])
    const state = async () =>
      [await peer.client.files.status(), await asOwner(peer).files.status()].map(({ revision }) => revision)
    const first = await state()
    await ctl(peer, 'backup', 'restore', target)
    assert.deepEqual(await state(), first)
    assert.equal((await Array.fromAsync(peer.client.allocations())).length, 4)
  })

  it('is not restored a second time after one of its files was erased', async () => {
    const [peer] = peers as [Daemon]
    const names = await namesIn(peer.client)
    await ctl(peer, 'erase', await peer.client.files.flush(`/${names[1]}/busy`), '--yes')
    assert.match(await ctl(peer, 'backup', 'restore', target), /^left out: \/busy \(files\): \w+ was erased$/m)
    assert.deepEqual(await namesIn(peer.client), names)
  })

  it('keeps its owner until it has no files, and is then deleted with it', async () => {
    const [peer] = peers as [Daemon]
    const refusal = async (...flags: string[]): Promise<string> => {
      const { code, stdout, stderr } = await peer.ctl('owner', 'rm', 'alice', ...flags)
      assert.notEqual(code, 0)
      return stdout + stderr
    }
    assert.match(await refusal('--purge-trash'), /still has files/)
    await asOwner(peer).files.rm('/kept')
    assert.match(await refusal(), /removed files/)
    await ctl(peer, 'owner', 'rm', 'alice', '--purge-trash')
    assert.equal((await Array.fromAsync(peer.client.allocations())).length, 2)
  })
})
