import assert from 'node:assert/strict'
import { once } from 'node:events'
import { describe, it } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { Semaphore } from '@quorate/base'
import { IpfsRequestError } from '@quorate/ipfs'
import { MAX_BLOCK_BYTES, RAW } from '@quorate/ipfs/dag'
import type { Member, ReadPurpose } from '@quorate/ports'
import { CID } from 'multiformats/cid'
import { sha256 } from 'multiformats/hashes/sha2'
import { ClusterBlocks, type ClusterBlocksComponents } from '../../../src/content/blocks/cluster-blocks.ts'
import { readPolicies } from '../../../src/content/blocks/read-policies.ts'

const bytes = Buffer.from('content')
const cid = CID.createV1(RAW, await sha256.digest(bytes))
const many = Array.from({ length: 300 }, () => cid)
const { signal } = new AbortController()
const nothing = (): void => undefined
const lacks = () => Promise.reject(new IpfsRequestError('block not found', 'not-found'))

interface Setup {
  /** The IPFS node of peer `a`. By default, it has no blocks. */
  readonly connector?: object
  /** How the other member, `b`, answers through the cluster network. */
  readonly stream?: (call: { signal: AbortSignal }) => AsyncIterable<unknown>
  readonly status?: Member['status']
  readonly absenceMs?: number
}

function readerOf({ connector, stream = () => assert.fail('away'), status = 'alive', absenceMs }: Setup) {
  const warnings: string[] = []
  const members = [
    { id: 'a', status: 'alive', holdsPins: true },
    { id: 'b', status, holdsPins: true }
  ]
  const parts = {
    members: { list: () => members },
    connector: { getBlock: lacks, ...connector },
    rpc: { handleStream: nothing, stream: (...call: [never, never, never, never]) => stream(call[3]) },
    ipfsNodeOf: () => 'node',
    logger: { warn: (_fields: unknown, message: string) => warnings.push(message) }
  }
  const blocks = new ClusterBlocks(parts as unknown as ClusterBlocksComponents, 'a', absenceMs)
  return {
    warnings,
    read: (purpose: ReadPurpose, cids = [cid]) => Array.fromAsync(blocks.read(purpose, cids, signal)),
    /** Starts reads whose callers take one block and then stop reading. @returns a function that ends them */
    async stall(purpose: ReadPurpose, count: number) {
      const reads = Array.from({ length: count }, () => blocks.read(purpose, many, signal))
      await Promise.all(reads.map((read) => read.next()))
      return () => Promise.all(reads.map((read) => read.return(undefined)))
    }
  }
}

describe('the policies of the block reader', { timeout: 20_000 }, () => {
  for (const [busy, other] of [
    ['backup', 'download'],
    ['download', 'backup']
  ] as const) {
    it(`refuse a 17th read for a ${busy}, but not a ${other} at that time`, async () => {
      const { read, stall } = readerOf({ connector: { getBlock: async () => bytes } })
      const end = await stall(busy, 16)
      await assert.rejects(read(busy), { code: 'too-many-streams' })
      assert.deepEqual(await read(other), [{ cid, bytes }])
      await end()
      assert.deepEqual(await read(busy), [{ cid, bytes }])
    })

    it(`leave a ${other} a call of the embedded node while a ${busy} wants them all`, async () => {
      // As in `block-requests.ts`.
      const calls = new Semaphore(5)
      const answered = Promise.withResolvers<void>()
      async function* readFrom(_node: string, cids: readonly CID[]) {
        await calls.run(async () => (cids.length > 1 ? await answered.promise : undefined))
        for (const at of cids.keys()) yield { at, bytes }
      }
      const { read } = readerOf({ connector: { embedded: { readFrom } } })
      const waiting = Array.from({ length: 8 }, () => read(busy, [cid, cid]))
      assert.deepEqual(await read(other), [{ cid, bytes }])
      answered.resolve()
      await Promise.all(waiting)
    })
  }

  it('limit the blocks that stalled reads hold, and let later reads load ahead again', async () => {
    let loadCount = 0
    async function getBlock(): Promise<Uint8Array> {
      loadCount++
      return bytes
    }
    const { read, stall } = readerOf({ connector: { getBlock } })
    const { maxReads, readAhead } = readPolicies.backup
    for (let round = 0; round < 2; round++) {
      loadCount = 0
      const end = await stall('backup', maxReads)
      assert.equal(loadCount, maxReads + readAhead)
      await end()
      assert.equal((await read('backup', many)).filter((answer) => answer.bytes === bytes).length, many.length)
    }
  })

  it('add up to the documented 512 MiB', () => {
    const blockCount = Object.values(readPolicies).reduce((sum, one) => sum + one.maxReads + one.readAhead, 0)
    assert.ok(blockCount * MAX_BLOCK_BYTES <= 512 * 2 ** 20)
  })

  it('name the caller that gives up on a member in the log, once for each caller', async () => {
    const { read, warnings } = readerOf({ absenceMs: 500 })
    for (const purpose of ['download', 'download', 'backup'] as const)
      assert.deepEqual(await read(purpose), [{ cid, bytes: undefined }])
    assert.deepEqual(warnings, [
      'a download continues without the blocks of a peer that does not send them',
      'a backup continues without the blocks of a peer that does not send them'
    ])
  })

  it('do not let a takedown wait for a member that is down or fails', async () => {
    for (const status of ['failed', 'alive'] as const)
      assert.deepEqual(await readerOf({ status, absenceMs: 3_600_000 }).read('takedown'), [{ cid, bytes: undefined }])
  })

  it('end a download after five seconds without a block, but not a backup', async (t) => {
    const calls: AbortSignal[] = []
    const answered = Promise.withResolvers<void>()
    async function* stream(call: { signal: AbortSignal }) {
      calls.push(call.signal)
      await Promise.race([answered.promise, once(call.signal, 'abort')])
      yield [0, bytes]
    }
    const { read } = readerOf({ stream })
    t.mock.timers.enable({ apis: ['setTimeout'] })
    const [download, backup] = [read('download'), read('backup')]
    while (calls.length < 2) await setImmediate()
    t.mock.timers.tick(5000)
    await assert.rejects(download, { code: 'ipfs-timeout', message: 'a member has not answered within 5 seconds' })
    answered.resolve()
    assert.deepEqual(await backup, [{ cid, bytes }])
    assert.equal(calls.filter(({ aborted }) => aborted).length, 1)
  })
})
