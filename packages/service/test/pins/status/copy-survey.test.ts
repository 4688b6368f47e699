/** Whether sharded content is whole, for each form of its parts and each answer of their holders. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { encode } from '@ipld/dag-cbor'
import { defaultPinOptions, type Pin, type StatusCounts, type TrackerStatus } from '@quorate/client/api'
import { DAG_CBOR, RAW, SHA2_256 } from '@quorate/ipfs/dag'
import { CID } from 'multiformats/cid'
import { create } from 'multiformats/hashes/digest'
import { CopySurvey } from '../../../src/pins/copies/copy-survey.ts'
import { ownCount } from '../../../src/pins/status/own-count.ts'

const cidOf = (number: number, codec = DAG_CBOR): string =>
  CID.createV1(codec, create(SHA2_256, Buffer.from(String(number).padStart(32)))).toString()
const pin = (number: number, type: Pin['type'], reference?: number): Pin => ({
  ...defaultPinOptions,
  ...{ cid: cidOf(number), type, allocations: [], maxDepth: -1, timestampMs: 0 },
  reference: reference === undefined ? undefined : cidOf(reference)
})
const root = pin(0, 'meta-pin', 2)
const chain = [root, pin(2, 'shard-pin', 1), pin(1, 'shard-pin')]

/** @param copies - the status of each shard at the peers a and b. `silent`: the peer does not answer */
async function survey(
  pins: readonly Pin[],
  copies: readonly (TrackerStatus | 'silent')[] = ['pinned', 'pinned'],
  list?: Uint8Array
) {
  const asked: string[] = []
  const byCid = new Map(pins.map((one) => [one.cid, one]))
  const found = new CopySurvey(
    {
      pins: { get: async (cid) => byCid.get(cid) },
      connector: { getBlock: async () => list ?? Promise.reject(new Error('not found')) },
      holders: ['a', 'b'],
      async statusAt(peer) {
        asked.push(peer)
        const status = copies[peer === 'a' ? 0 : 1]!
        if (status === 'silent') throw new Error('no answer')
        return { status, error: status === 'pin_error' ? 'lost' : '' }
      },
      countAt: async (peer) => ({ [copies[peer === 'a' ? 0 : 1]!]: 1 })
    },
    {}
  )
  const gap = await found.gapOf(pins[0]!)
  return { text: gap === undefined ? 'whole' : `${gap.status} ${gap.reason}`, asked }
}

describe('sharded content', () => {
  const list = encode({ 0: CID.parse(cidOf(1)) })
  const ofIpfsCluster = [root, pin(2, 'clusterdag-pin', 0)]
  const inline = { ...pin(0, 'meta-pin'), cid: CID.createV1(RAW, create(0, Uint8Array.of(1))).toString() }
  const rows: [fact: string, given: Parameters<typeof survey>, expected: RegExp][] = [
    ['is whole with one copy of each shard', [chain, ['silent', 'pinned']], /^whole/],
    ['is whole without shards if it is in its CID', [[inline]], /^whole/],
    ['fails without a reference', [[pin(0, 'meta-pin')]], /^pin_error .*names no shard/],
    ['fails without its first shard', [chain.slice(0, 2)], new RegExp(`^pin_error .*${cidOf(1)} is not pinned`)],
    ['fails if a plain pin has replaced a shard', [[root, pin(2, 'pin')]], /^pin_error .*not pinned as a shard/],
    ['fails if its shards form a circle', [[root, pin(2, 'shard-pin', 2)]], /^pin_error .*lead back/],
    ['fails if all copies of a shard do', [chain, ['pin_error', 'pin_error']], /^pin_error no peer has a copy/],
    ['is unknown if the only possible holder is silent', [chain, ['pin_error', 'silent']], /^cluster_error/],
    ['is being pinned while a shard is', [chain, ['pin_error', 'pinning']], /^pinning/],
    ['of IPFS Cluster is whole with its shards', [[...ofIpfsCluster, pin(1, 'shard-pin')], undefined, list], /^whole/],
    ['of IPFS Cluster fails without a shard', [ofIpfsCluster, undefined, list], /^pin_error/],
    ['of IPFS Cluster is unknown without its list', [ofIpfsCluster], /^cluster_error cannot read the list/]
  ]
  for (const [fact, given, expected] of rows)
    it(fact, async () => assert.match((await survey(...given)).text, expected))

  it('with many shards costs a limited number of questions', async () => {
    const shards = Array.from({ length: 3000 }, (_, at) => pin(at + 2, 'shard-pin', at < 2999 ? at + 3 : undefined))
    const { text, asked } = await survey([root, ...shards], ['silent', 'pinned'])
    assert.equal(text, 'whole')
    assert.ok(asked.filter((peer) => peer === 'a').length <= 16 && asked.length <= 1000, `${asked.length}`)
  })
})

it('no copy counts as pinned while the IPFS node is away, also before the tracker has noticed it', async () => {
  const tracker = { count: (): StatusCounts => ({ pinned: 3, pin_queued: 1 }) }
  const connector = { id: () => Promise.reject(new Error('connection refused')) }
  assert.deepEqual(await ownCount({ tracker, connector, roots: undefined }, {}), {
    pinned: 0,
    pin_queued: 1,
    cluster_error: 3
  })
})
