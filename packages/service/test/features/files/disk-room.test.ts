import assert from 'node:assert/strict'
import { it } from 'node:test'
import { bytesToFree, DiskRoom } from '../../../src/features/files/disk-room.ts'
import { type HeldTree, type HolderParts, heldTrees } from '../../../src/features/files/held-history.ts'

const GB = 1e9

it('frees history only if that makes room on a disk of 100 GB, and only about as much as is needed', () => {
  const cases: Record<string, [used: number, soft: number, freed: number, deficit?: number]> = {
    'there is room': [89, 50, 0],
    'history has filled the disk': [91, 50, 4],
    'other content has nearly filled it': [95, 5, 0],
    'that disk is full': [100, 5, 4],
    'there is less history than is needed': [100, 1, 1],
    'the current version does not fit without its history': [150, 40, 0],
    'the current version fits without it': [150, 70, 63],
    'another program has taken more than the history': [100, 1, 0, 2]
  }
  for (const [name, [used, soft, freed, deficit = 0]] of Object.entries(cases)) {
    const stat = { repoSizeBytes: used * GB, storageMaxBytes: 100 * GB, deficitBytes: deficit * GB }
    assert.equal(bytesToFree(stat, soft * GB), freed * GB, name)
  }
})

it('frees no history for an upload that is only relayed', () => {
  assert.equal(bytesToFree({ repoSizeBytes: 100 * GB, storageMaxBytes: 100 * GB, relayedBytes: 20 * GB }, 50 * GB), 0)
})

const { signal } = new AbortController()
const loggerFor = () => ({ debug() {}, info() {} })

/** A holder with a disk of 100 GB and one tree with 50 GB of history. A drop frees nothing by itself. */
function holder(usedBytes: number) {
  const disk = { usedBytes, drops: 0, keepsOldTops: false, onSurvey: async (): Promise<void> => undefined }
  const parts = {
    onlyStores: () => false,
    features: { hooks: { pausedFor: () => undefined } },
    loggerFor,
    pins: { get: async () => undefined },
    tracker: { count: () => ({}), versions: { list: () => [] } },
    connector: {
      repoStat: async () => ({ repoSizeBytes: disk.usedBytes, storageMaxBytes: 100 * GB }),
      pinLsCid: async (top: string) => (disk.keepsOldTops || top === `top${disk.drops}` ? 'recursive' : 'unpinned')
    }
  } as unknown as HolderParts
  const room = new DiskRoom(parts, {
    async heldTrees() {
      await disk.onSurvey()
      const bytes = (50 - 4 * disk.drops) * GB
      return [{ tree: 'a', top: `top${disk.drops}`, timestampMs: 0, removedBytes: bytes, softBytes: bytes } as HeldTree]
    },
    async dropHeldHistory(_parts, trees) {
      disk.drops++
      return trees
    }
  })
  /** Asks as the node does after a collection, but at most four times. */
  const collect = async (): Promise<void> => {
    for (let round = 0; round < 4 && (await room.make(signal, round > 0)); round++);
  }
  return { disk, collect }
}

it('drops more after a drop that has freed nothing only when the disk is full', async () => {
  const { disk, collect } = holder(91 * GB)
  await collect()
  await collect()
  assert.equal(disk.drops, 1)
  disk.usedBytes = 100 * GB
  await collect()
  assert.ok(disk.drops > 1)
})

it('drops no more while the replaced root is pinned', async (context) => {
  let nowMs = 0
  context.mock.method(performance, 'now', () => (nowMs += 200))
  const { disk, collect } = holder(100 * GB)
  disk.keepsOldTops = true
  await collect()
  assert.equal(disk.drops, 1)
  disk.keepsOldTops = false
  await collect()
  assert.ok(disk.drops > 1)
})

it('drops history although the node stops waiting for every survey', async (context) => {
  let nowMs = 0
  context.mock.method(performance, 'now', () => nowMs)
  const { disk, collect } = holder(100 * GB)
  for (const _collection of [1, 2]) {
    const survey = Promise.withResolvers<void>()
    disk.onSurvey = () => {
      nowMs += 6000
      return survey.promise
    }
    await collect()
    survey.resolve()
    await new Promise(setImmediate)
  }
  assert.equal(disk.drops, 1)
})

it("lists the other trees if the operators' tree cannot be measured", async () => {
  const records = ['', 'alice'].map((tree) => ({ tree, root: 'root', outerRoot: 'outer', bytes: 1, softBytes: 1 }))
  const parts = {
    id: 'peer',
    loggerFor,
    members: { list: () => [{ id: 'peer', status: 'alive' }] },
    link: { list: async () => records, read: () => Promise.reject(new Error('unreadable')) },
    pins: {
      get: async (cid: string) => ({ cid, allocations: ['peer'], replicationFactorMin: 1, replicationFactorMax: 1 })
    }
  } as unknown as HolderParts
  assert.deepEqual(
    (await heldTrees(parts, signal)).map(({ tree }) => tree),
    ['alice']
  )
})
