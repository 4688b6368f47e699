/** The parts of a sync or publish give an owner no lasting room, and a limited token no access to the parts of others. */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { createClient, type DifferenceTarget, type QuorateClient, textFrame } from '@quorate/client'
import { parseCid } from '@quorate/ipfs/dag'
import { rawCid } from '../e2e/support/content.ts'
import { bootstrapCluster, cleanUp, type Daemon } from '../e2e/support/daemon.ts'
import { after, before, it } from '../platform/suite.ts'

let peers: readonly Daemon[] = []
before(async () => {
  peers = await bootstrapCluster(2)
})
after(() => cleanUp(peers))

const note = (json: object) => textFrame(JSON.stringify(json))
const overQuota = { code: 'over-quota' }

function blockOf(size: number) {
  const bytes = randomBytes(size)
  return [{ cid: parseCid(rawCid(bytes)).bytes, bytes }, note({ root: rawCid(bytes) })]
}

const sendPart = async ({ differences }: QuorateClient, target: DifferenceTarget, size: number) =>
  (await differences.part(blockOf(size), { target })).cid

async function newOwner(owner: string): Promise<QuorateClient[]> {
  await peers[0]!.ctl('owner', 'create', owner, '--quota', '1MB')
  const clients = peers.map(({ api }) => createClient({ baseUrl: api, owner }))
  await clients[0]!.names.create('www')
  return clients
}

it('shares the allowance between the peers, and keeps such a part only in place of what it replaces', async () => {
  const clients = await newOwner('ann')
  const ann = clients[0]!
  await ann.files.write('/a', randomBytes(900_000), { create: true })
  const target = { path: '/a', base: await ann.files.flush('/a') }
  const results = await Promise.allSettled(clients.map((client) => sendPart(client, target, 900_000)))
  const parts = results.flatMap((result) => (result.status === 'fulfilled' ? result.value : []))
  assert.equal(parts.length, 1)
  const [root] = parts as [string]
  const frames = [note({ parts }), note({ root })]
  await assert.rejects(ann.pin(root), overQuota)
  await assert.rejects(ann.files.cp(`/ipfs/${root}`, '/b'), overQuota)
  await assert.rejects(ann.differences.send({ path: '/b', base: undefined }, frames), overQuota)
  await assert.rejects(ann.versions.publish('www', root), overQuota)
  assert.equal((await ann.differences.send(target, frames)).cid, root)
})

it('does not restore a pin from the trash with a part that is beyond the quota', async () => {
  const [eve] = (await newOwner('eve')) as [QuorateClient]
  const frames = blockOf(900_000)
  const { cid } = await eve.differences.part(frames, { target: { path: '/a', base: undefined } })
  await eve.pin(cid)
  await eve.unpin(cid)
  await eve.files.write('/a', randomBytes(900_000), { create: true })
  await eve.differences.part(frames, { target: { path: '/a', base: await eve.files.flush('/a') } })
  const [outcome] = await Array.fromAsync(eve.restorePins({ cids: [cid] }))
  assert.match(outcome!.error, /would use 1.8 MB of its quota of 1.0 MB/)
})

it('publishes a version beyond the quota only if the old one goes', async () => {
  const [bob] = (await newOwner('bob')) as [QuorateClient]
  const stage = async () =>
    (await bob.differences.send({ name: 'www', base: undefined, keep: 1 }, blockOf(900_000))).cid
  const first = await stage()
  await bob.versions.publish('www', first)
  await bob.names.create('old')
  await bob.names.publish('old', `/ipfs/${first}`)
  await assert.rejects(stage(), overQuota)
  await bob.names.remove('old')
  const second = await stage()
  await assert.rejects(stage(), overQuota)
  for (const cid of [first, second]) await assert.rejects(bob.pin(cid), overQuota)
  await bob.names.create('late')
  await assert.rejects(bob.names.publish('late', `/ipfs/${first}`), overQuota)
  await assert.rejects(bob.versions.publish('www', second, { keep: 2 }), overQuota)
  assert.equal((await bob.versions.publish('www', second, { keep: 1 })).versions.length, 1)
})

it('lets a token for one name neither use nor release other parts', async () => {
  const { client, api } = peers[0]!
  for (const name of ['mine', 'other']) await client.names.create(name)
  const limited = createClient({
    baseUrl: api,
    token: (await client.tokenCreate({ role: 'pin', names: ['mine'] })).token
  })
  const [target, other] = [
    { name: 'mine', base: undefined },
    { name: 'other', base: undefined }
  ]
  await assert.rejects(sendPart(limited, other, 10), { code: 'forbidden' })
  for (const theirs of [other, { path: '/a', base: undefined }]) {
    const root = await sendPart(client, theirs, 10)
    const frames = [note({ parts: [root] }), ...blockOf(10)]
    await assert.rejects(limited.differences.part(frames, { target }), { code: 'file-changed' })
    await assert.rejects(limited.differences.send(target, frames), { code: 'file-changed' })
    await client.allocation(root)
  }
})
