/** Uploads that are spread over several peers, with a pinset and an IPFS node in memory. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import type { AbortOptions } from '@quorate/base'
import type { Shortfall } from '@quorate/client/api'
import { type AddedOutput, type AddOptions, defaultAddOptions, type Pin } from '@quorate/client/api'
import type { IpfsBlock } from '@quorate/ipfs'
import { DAG_CBOR, DAG_PB, linksOf, parseCid, RAW } from '@quorate/ipfs/dag'
import { CID } from 'multiformats/cid'
import { archiveOf } from '../../../../ipfs/src/kubo/car-batch.ts'
import { node, randomBlock, streamOf } from '../../../../ipfs/test/blocks.ts'
import { preparePin } from '../../../src/pins/requests/pin-request.ts'
import { ShardedUploads } from '../../../src/pins/upload/sharded-uploads.ts'
import type { PinsetRequest } from '../../../src/ports.ts'

const MiB = 1024 * 1024
const options: AddOptions = { ...defaultAddOptions, name: 'big', rawLeaves: true, shard: true, shardSizeBytes: MiB }

class Cluster {
  readonly pins = new Map<string, Pin>()
  readonly blocks = new Map<string, Uint8Array>()
  held = 0
  waitForCopies = async (): Promise<Shortfall | undefined> => undefined
  readonly uploads = new ShardedUploads(
    {
      connector: {
        putBlocks: async (source: AsyncIterable<IpfsBlock>) => {
          this.held++
          for await (const { cid, bytes } of source) this.blocks.set(cid, bytes)
          return { release: () => void this.held-- }
        },
        getBlock: async (cid) => this.blocks.get(cid)!
      },
      pins: {
        get: async (cid) => this.pins.get(cid),
        list: () => streamOf(this.pins.values()),
        pinMany: async (requests) => requests.map((request) => this.#pin(request)),
        unpin: async (cid) => {
          const pin = this.pins.get(cid)!
          this.pins.delete(cid)
          return pin
        }
      },
      copies: { wait: () => this.waitForCopies() }
    },
    'self'
  )

  #pin({ cid, options: wanted, part }: PinsetRequest): undefined {
    const defaults = { replicationFactorMin: 1, replicationFactorMax: 1 }
    this.pins.set(cid, preparePin(cid, wanted, this.pins.get(cid), defaults, Date.now(), part))
  }

  async add(
    content: AsyncIterable<Uint8Array>,
    call: AbortOptions = {},
    more: Partial<AddOptions> = {}
  ): Promise<AddedOutput> {
    async function* upload() {
      yield { path: 'file', type: 'file' as const, content }
    }
    const outputs: AddedOutput[] = []
    for await (const output of this.uploads.add(upload(), { ...options, ...more }, call)) outputs.push(output)
    return outputs.at(-1)!
  }

  get shards(): readonly Pin[] {
    return [...this.pins.values()].filter(({ type }) => type === 'shard-pin')
  }
}

/** Different bytes in each part. */
async function* file(parts: number, failure?: Error): AsyncGenerator<Uint8Array> {
  for (let part = 0; part < parts; part++) yield Buffer.alloc(MiB / 4, part + 1)
  if (failure !== undefined) throw failure
}

describe('a sharded upload', () => {
  it('has a pin for each shard, which lists its blocks, and a root that references them', async () => {
    const cluster = new Cluster()
    const { cid } = await cluster.add(file(10))
    const root = cluster.pins.get(cid!)!
    assert.equal(root.type, 'meta-pin')
    const shards = cluster.shards
    assert.deepEqual(
      shards.map(({ name }) => name),
      ['big-shard-0', 'big-shard-1', 'big-shard-2']
    )
    assert.deepEqual(
      [root.reference, ...shards.map(({ reference }) => reference)],
      [shards[2]!.cid, undefined, shards[0]!.cid, shards[1]!.cid]
    )
    const listed = shards.flatMap((shard) => linksOf(parseCid(shard.cid), cluster.blocks.get(shard.cid)!))
    const stored = [...cluster.blocks.keys()].map(parseCid).filter(({ code }) => code !== DAG_CBOR)
    // The links are raw, also those to a block with links: a peer that pins a shard must not fetch the others.
    assert.ok(stored.some(({ code }) => code === DAG_PB))
    assert.deepEqual(
      listed.map(String).sort(),
      stored.map(({ multihash }) => CID.createV1(RAW, multihash).toString()).sort()
    )
    assert.equal(cluster.held, 0)
  })

  it('expires with its root, which has no shards left when it is removed', async () => {
    const cluster = new Cluster()
    const { cid } = await cluster.add(file(10))
    assert.deepEqual(new Set(cluster.shards.map(({ expireAtMs }) => expireAtMs)), new Set([undefined]))
    const root = cluster.pins.get(cid!)!
    cluster.pins.delete(root.cid)
    await cluster.uploads.removeShards(root, {})
    assert.equal(cluster.pins.size, 0)
  })

  it('that fails leaves shards that expire, and continues with them when it is repeated', async () => {
    const cluster = new Cluster()
    await assert.rejects(cluster.add(file(9, new Error('connection lost'))), /connection lost/)
    const kept = cluster.shards.map(({ cid }) => cid)
    assert.equal(kept.length, 2)
    assert.ok(cluster.shards.every(({ expireAtMs }) => expireAtMs! > Date.now()))
    assert.equal(cluster.held, 0)
    await cluster.add(file(10))
    assert.deepEqual(cluster.shards.map(({ cid }) => cid).slice(0, 2), kept)
    assert.equal(cluster.shards.length, 3)
  })

  it('shares no shard with another root, so that each can be removed alone', async () => {
    const cluster = new Cluster()
    const [one, other] = [await cluster.add(file(10)), await cluster.add(file(9))]
    assert.equal(cluster.shards.length, 6)
    const root = cluster.pins.get(one.cid!)!
    cluster.pins.delete(root.cid)
    await cluster.uploads.removeShards(root, {})
    assert.ok(cluster.shards.every(({ metadata }) => metadata['shard-of'] === other.cid))
    assert.equal(cluster.shards.length, 3)
  })

  it('of the same content again replaces the shards', async () => {
    const cluster = new Cluster()
    const { cid } = await cluster.add(file(8))
    const old = cluster.shards
    await cluster.add(file(8))
    assert.ok(old.every((shard) => !cluster.pins.has(shard.cid)))
    assert.deepEqual(
      cluster.shards.map(({ metadata }) => metadata['shard-of']),
      old.map(() => cid)
    )
  })

  it('of a CAR file has a root only if all blocks below the root are in the file', async () => {
    const [present, missing] = [randomBlock(), randomBlock()]
    const complete = node([present])
    const incomplete = node([complete, missing])
    const cluster = new Cluster()
    // The first block is the root.
    const add = (...blocks: IpfsBlock[]) => cluster.add(streamOf([archiveOf(blocks)]), {}, { format: 'car' })
    await assert.rejects(add(incomplete, complete, present), {
      message: `the CAR file is not complete: it lacks block ${missing.cid}`
    })
    assert.equal(cluster.pins.has(incomplete.cid), false)
    // Blocks that do not belong to the root may lack others.
    assert.equal((await add(complete, incomplete, present)).cid, complete.cid)
  })

  it('has a single root, because the shards are removed with it', async () => {
    const cluster = new Cluster()
    async function* upload() {
      for (const path of ['a', 'b']) yield { path, type: 'file' as const, content: file(2) }
    }
    const added = async () => {
      for await (const _output of cluster.uploads.add(upload(), options, {}));
    }
    await assert.rejects(added(), { message: /^shard=true needs a single file or directory/ })
    assert.equal(cluster.pins.size, 0)
  })

  it('fails if no peer has a copy of a shard', async () => {
    const cluster = new Cluster()
    cluster.waitForCopies = () => Promise.reject(new Error('no peer has it'))
    await assert.rejects(cluster.add(file(5)), { message: 'no peer has it' })
    assert.equal(cluster.held, 0)
  })
})
