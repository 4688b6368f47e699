/**
 * An owner wastes disk space in each way that "Disk space" in docs/reference/owners.md lists, on a simulated cluster.
 * The constants of that bound would hide any fault at a small quota, so the blocks get six quotas without a constant,
 * and the records are judged separately.
 */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { dirname, join } from 'node:path'
import { it } from 'node:test'
import { createClient, type QuorateClient, textFrame } from '@quorate/client'
import { ApiError, defaultPinOptions } from '@quorate/client/api'
import { parseCid } from '@quorate/ipfs/dag'
import { DagMaker } from '../../../packages/ipfs/test/awkward-dags.ts'
import { archive, collect } from '../../../packages/ipfs/test/blocks.ts'
import { openLevelStore } from '../../../packages/service/src/state/store/level-store.ts'
import { real } from '../../platform/disk.ts'
import { machineOf, simulate, suspendAll } from '../../platform/simulate.ts'
import { bootstrapCluster, type Daemon, until } from '../support/daemon.ts'
import { tier } from '../support/tier.ts'

const MB = 1_000_000
const QUOTA = 4 * MB
const LARGE = 0.8 * QUOTA
/** Each way offers more than seven quotas, so a way that nothing limits exceeds the bound by itself. */
const ROUNDS = 9
const DAY_MS = 86_400_000
/** A second peer doubles the time of the test. */
const PEERS = tier === 'release' ? 2 : 1

const note = (json: object) => textFrame(JSON.stringify(json))

/** Returns a new file that nearly fills the quota, in the forms that the requests need. */
function largeFile() {
  const maker = new DagMaker('')
  maker.blocks.clear()
  const { cid } = maker.file(Array.from({ length: 16 }, () => maker.add(randomBytes(LARGE / 16), [], LARGE / 16, 0x55)))
  const blocks = [...maker.blocks.values()]
  const frames = blocks.map((block) => ({ cid: parseCid(block.cid).bytes, bytes: block.bytes }))
  return { cid, blocks, frames, whole: [...frames, note({ root: cid })] }
}

const add = (owner: QuorateClient, { cid, blocks } = largeFile()) =>
  collect(owner.add([{ path: 'car', content: archive([cid], blocks) }], { format: 'car' })).then(() => cid)

/** Accepts only a refusal by one of the owner's limits. */
function refused(error: unknown): undefined {
  if (!(error instanceof ApiError && ['over-quota', 'rate-limited'].includes(error.code))) throw error
}

async function repeat(send: () => Promise<unknown>, count = ROUNDS): Promise<void> {
  for (let at = 0; at < count; at++) await send().catch(refused)
}

const targetOf = async (owner: QuorateClient) => ({ path: '/a', base: (await owner.differences.base('/a', [])).cid })
const sync = async (owner: QuorateClient) => await owner.differences.send(await targetOf(owner), largeFile().whole)

/** Frees the quota for the next way. The blocks stay until the peers delete them. */
async function clear(owner: QuorateClient): Promise<void> {
  for (const { cid } of await collect(owner.allocations())) await owner.unpin(cid)
  for (const { name } of (await owner.files.list()).entries) await owner.files.rm(`/${name}`, { recursive: true })
  await owner.files.purge('/')
  await collect(owner.purgePins({ all: true }))
}

const WAYS: Record<string, (owner: QuorateClient) => Promise<unknown>> = {
  'pins beyond the quota': (owner) => repeat(() => add(owner)),
  'removed pins': (owner) => repeat(async () => await owner.unpin(await add(owner))),
  'replacements by sync': (owner) => repeat(() => sync(owner)),
  async 'old versions of the tree'(owner) {
    const write = () => owner.files.write('/a', randomBytes(LARGE), { create: true, truncate: true })
    await repeat(write)
    await repeat(() => owner.files.write('/small', randomBytes(1000), { create: true, truncate: true }), 50)
  },
  async 'failed writes'(owner) {
    await sync(owner)
    await repeat(() =>
      assert.rejects(owner.files.write('/a', randomBytes(LARGE), { ifCid: 'none' }), { code: 'file-changed' })
    )
  },
  async 'unfinished uploads'(owner) {
    const query = { pin: defaultPinOptions, local: false, noPin: false, defaultName: undefined }
    const ids: string[] = []
    await repeat(async () => {
      const { id } = await owner.uploads.begin(query)
      ids.push(id)
      await owner.uploads.send({ id, from: 0 }, largeFile().frames)
    })
    // The peer has ended the uploads that it refused.
    await Promise.allSettled(ids.map((id) => owner.uploads.cancel(id)))
  }
}

/** Tries to turn the allowance of a sync into pins, and then leaves as many parts as the peer accepts. */
async function keepParts(owner: QuorateClient): Promise<void> {
  const [direct, trashed] = [largeFile(), largeFile()]
  for (const file of [trashed, direct]) await owner.unpin(await add(owner, file))
  await owner.pin(direct.cid, { mode: 'direct' })
  await sync(owner)
  const target = await targetOf(owner)
  await repeat(async () => {
    await owner.differences.part(direct.whole, { target })
    await owner.pin(direct.cid)
  }, 1)
  await repeat(async () => {
    await owner.differences.part(trashed.whole, { target })
    await collect(owner.restorePins({ cids: [trashed.cid] }))
  }, 1)
  await repeat(() => owner.differences.part(largeFile().whole, { target }))
}

/** Pins files of 128 bytes until that is refused. The limit on metadata alone would allow over 12 MB of records. */
async function fillRecords(owner: QuorateClient): Promise<void> {
  const options = { cidVersion: 1, rawLeaves: true, metadata: { a: 'x'.repeat(4000) } } as const
  await assert.rejects(
    async () => {
      for (let batch = 0; batch < 40; batch++) {
        const files = Array.from({ length: 100 }, (_, at) => ({ path: `${at}`, content: randomBytes(128) }))
        await collect(owner.add(files, options))
      }
    },
    { code: 'over-quota' }
  )
}

/** Returns the size of the keys and values in the state of a stopped server, without LevelDB's outdated entries. */
async function recordBytes({ folder }: Daemon): Promise<number> {
  const state = join(folder, 'state')
  const current = real
    .readdirSync(state, { recursive: true, encoding: 'utf8' })
    .find((path) => path.endsWith('CURRENT'))
  const store = await openLevelStore(join(state, dirname(current!)))
  const entries = await store.db.iterator().all()
  await store.close()
  return entries.reduce((sum, [key, value]) => sum + key.length + value.length, 0)
}

/** Unlike `folderBytes`, this takes no simulated time, so it sees the folder as it is between two events. */
function bytesIn(folder: string): number {
  const files = real.readdirSync(folder, { recursive: true, withFileTypes: true }).filter((entry) => entry.isFile())
  const sizes = files.map(({ parentPath, name }) => real.statSync(join(parentPath, name), { throwIfNoEntry: false }))
  return sizes.reduce((sum, stats) => sum + (stats?.size ?? 0), 0)
}

it('keeps a wasteful owner within the bound on disk space', async (t) => {
  let onEvent = (): void => undefined
  async function run(): Promise<void> {
    const peers = await bootstrapCluster(PEERS, { env: { CLUSTER_KEEPREMOVED: '1h' } })
    const peer = peers[0]!
    await peer.client.ownerCreate('eve', { quotaBytes: QUOTA })
    const { token } = await peer.client.tokenCreate({ role: 'pin', owner: 'eve' })
    const owner = createClient({ baseUrl: peer.api, token })
    const blockBytes = () => Math.max(...peers.map(({ folder }) => bytesIn(join(folder, 'ipfs'))))
    const disks = peers.map(({ folder }) => ({
      folder,
      machine: machineOf({ folder }),
      emptyBytes: bytesIn(folder),
      freeBytes: 0
    }))
    let [peak, grownBytes] = [0, 0]
    function measure(): void {
      peak = Math.max(peak, blockBytes())
      for (const disk of disks) {
        disk.freeBytes = disk.machine.freeBytes
        grownBytes = Math.max(grownBytes, bytesIn(disk.folder) - disk.emptyBytes)
      }
    }
    onEvent = () => {
      if (disks.some(({ machine, freeBytes }) => Math.abs(machine.freeBytes - freeBytes) > 400_000)) measure()
    }

    async function watch(name: string, work: () => Promise<unknown>): Promise<void> {
      peak = 0
      await work()
      measure()
      t.diagnostic(`${name}: ${peak} bytes of blocks at the peak`)
      assert.ok(peak <= 6 * QUOTA, `${name}: ${peak} bytes`)
    }

    for (const name of ['removed pins', 'old versions of the tree']) {
      await watch(`${name} with retention`, () => WAYS[name]!(owner))
      await clear(owner)
    }
    for (const one of peers) await one.stop()
    await Promise.all(peers.map((one) => one.start([], { CLUSTER_KEEPREMOVED: '0s' }).ready()))
    assert.equal((await peer.ctl('policy', 'set', '--keep-removed', '0s')).code, 0)
    // A restart forgets the unused blocks of a tree, which then stay until a garbage collection.
    await peer.client.repoGc()
    for (const name of ['replacements by sync', 'old versions of the tree']) {
      await watch(`${name} with the default history`, () => WAYS[name]!(owner))
      assert.equal((await owner.files.status()).givesWay, true)
      await clear(owner)
    }
    await peer.client.files.keep(0, { owner: 'eve' })
    for (const [name, way] of Object.entries(WAYS)) {
      await watch(name, () => way(owner))
      await clear(owner)
    }
    await watch('parts', () => keepParts(owner))
    await watch('expiry', async () => {
      // Content that has turned its allowance into a pin would stay.
      suspendAll(2 * DAY_MS)
      await until('only the quota is left', () => blockBytes() <= 1.25 * QUOTA, 120_000, 1000)
    })
    await until('the tree can be changed', () => owner.files.rm('/a'))
    await owner.files.write('/a', randomBytes(0.7 * QUOTA), { create: true })
    await watch('records', () => fillRecords(owner))
    const { pins } = await owner.ownOwner()
    for (const one of peers) await one.stop()
    const records = await recordBytes(peer)
    t.diagnostic(`${pins} pins have ${records} bytes of records, and the data folder grew by ${grownBytes} bytes`)
    assert.ok(records > 9 * MB && records <= 11 * MB, `${records} bytes of records`)
    assert.ok(grownBytes <= 6 * QUOTA + 67 * MB, `${grownBytes} bytes`)
  }
  await simulate(Number(process.env.QUORATE_SEED ?? 1), run, () => onEvent())
})
