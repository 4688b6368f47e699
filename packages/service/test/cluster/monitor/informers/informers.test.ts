import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import type { StatusCounts } from '@quorate/client/api'
import * as fc from 'fast-check'
import { createDiskInformer } from '../../../../src/cluster/monitor/informers/disk.ts'
import { createPingInformer, formatPing, parsePing } from '../../../../src/cluster/monitor/informers/ping.ts'
import { createPinqueueInformer } from '../../../../src/cluster/monitor/informers/pinqueue.ts'
import { createTagsInformer } from '../../../../src/cluster/monitor/informers/tags.ts'

const repo = (repoSizeBytes: number, storageMaxBytes: number) => ({
  repoStat: async () => ({ repoSizeBytes, storageMaxBytes })
})

async function measureDisk(repoSize: number, counts: StatusCounts) {
  const init = { metricTtlMs: 30_000, metricType: 'freespace' } as const
  const metrics = await createDiskInformer(repo(repoSize, 100), () => counts, init).measure()
  return metrics.map(({ name, value, weight }) => [name, value, weight])
}

describe('the disk informer', () => {
  it('reports the free space, also if there is none, and the size of the repository', async () => {
    assert.deepEqual(await measureDisk(30, { pinned: 3 }), [
      ['freespace', '70', 70],
      ['reposize', '30', -30],
      ['copysize', '10', 0]
    ])
    assert.deepEqual(await measureDisk(130, { pinned: 13 }), [
      ['freespace', '0', 0],
      ['reposize', '130', -130],
      ['copysize', '10', 0]
    ])
  })

  it('lowers the weights by the pins in progress, and not by those that fail', async () => {
    const counts = { pinned: 3, pinning: 1, pin_queued: 2, pin_error: 100 }
    const weights = (await measureDisk(30, counts)).map(([, , weight]) => weight)
    assert.deepEqual(weights, [40, -60, 0])
  })
})

describe('the other informers', () => {
  it('report each tag as a partitionable metric', async () => {
    const informer = createTagsInformer({ metricTtlMs: 1, tags: { group: 'default', region: 'eu' } })
    assert.deepEqual(
      (await informer.measure()).map(({ name, value, partitionable }) => [name, value, partitionable]),
      [
        ['tag:group', 'default', true],
        ['tag:region', 'eu', true]
      ]
    )
  })

  it('give queues of similar length the same weight', async () => {
    const weigh = async (count: number, weightBucketSize: number): Promise<number | undefined> => {
      const informer = createPinqueueInformer({ queuedPinCount: () => count }, { metricTtlMs: 1, weightBucketSize })
      return (await informer.measure())[0]?.weight
    }
    assert.deepEqual(
      [await weigh(0, 100), await weigh(99, 100), await weigh(250, 100), await weigh(7, 0)],
      [0, 0, -2, -7]
    )
  })

  it('read a valid ping, and ignore invalid values', async () => {
    const informer = createPingInformer({
      peername: 'one',
      ipfsId: () => ({ id: '12D3Koo', addresses: ['/ip4/1.2.3.4/tcp/4001'], error: '' }),
      ttlMs: 30_000
    })
    const [metric] = await informer.measure()
    assert.equal(metric?.value, '{"peer_name":"one","ipfs_id":"12D3Koo","ipfs_addresses":["/ip4/1.2.3.4/tcp/4001"]}')
    assert.deepEqual(parsePing(metric?.value ?? ''), {
      peername: 'one',
      ipfsId: '12D3Koo',
      ipfsAddresses: ['/ip4/1.2.3.4/tcp/4001']
    })
    const silent = { peername: 'one', ipfsId: undefined, ipfsAddresses: [] }
    assert.deepEqual(parsePing(formatPing(silent)), silent)
    assert.equal(parsePing('not json'), undefined)
    await fc.assert(fc.property(fc.json(), (text) => assert.doesNotThrow(() => parsePing(text))))
  })
})
