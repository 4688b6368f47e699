import assert from 'node:assert/strict'
import { it } from 'node:test'
import { encode } from '@ipld/dag-cbor'
import type { Pin } from '@quorate/client/api'
import { DenyList } from '@quorate/ipfs/dag'
import type { RefusedUpload } from '@quorate/ports'
import { CID } from 'multiformats/cid'
import { sha256 } from 'multiformats/hashes/sha2'
import { type RestorePinsComponents, restorePins } from '../../../src/features/backups/restore-pins.ts'
import { lineOf } from '../../../src/features/backups/saved-pins.ts'
import { encodePin } from '../../../src/state/pins/pin-codec.ts'
import { testPin } from '../../state/fixtures.ts'

it('restores the pins of a request that contain no erased block, and stores no such block', async (t) => {
  const blockOf = async (value: unknown) => {
    const bytes = encode(value)
    return { cid: CID.createV1(0x71, await sha256.digest(bytes)), bytes }
  }
  const [bad, good] = [await blockOf('bad'), await blockOf('good')]
  const blocks = [bad, await blockOf([bad.cid]), good]
  const stored = new Map<string, Uint8Array>()
  const refusals: RefusedUpload[] = []
  const denyList = DenyList.of([
    { cid: String(bad.cid), erasedIndex: 3 },
    { cid: String(good.cid), erasedIndex: 0 }
  ])
  const connector: RestorePinsComponents['connector'] = {
    getBlock: async (cid) => stored.get(cid)!,
    async putBlocks(given) {
      for await (const some of given) for (const { cid, bytes } of [some].flat()) stored.set(cid, bytes)
      return { release: () => assert.deepEqual(refusals, []) }
    }
  }
  const parts = {
    backupState: {
      pins: async (cids: string[]) => cids.map(() => undefined),
      restorePins: async (pins: Pin[]) => pins.map((pin) => ({ pin, isNew: true }))
    },
    pins: { get: async () => undefined },
    members: { list: () => [] },
    manyCopies: { wait: async (pins: Pin[]) => pins.map((pin) => ({ pin, copies: 1, wanted: 1 })) },
    connector,
    denyList: { get: () => denyList },
    onRefused: (refusal: RefusedUpload) => refusals.push(refusal)
  } as unknown as RestorePinsComponents
  const everywhere = { allocations: [], replicationFactorMin: -1, replicationFactorMax: -1 }
  const lines = blocks.map(({ cid }) => lineOf(encodePin(testPin(1, { ...everywhere, cid: String(cid) }))))
  const request = { lines, blocks: ReadableStream.from(blocks) }
  const results = await restorePins(
    parts,
    request,
    { allowIncomplete: true, statesPrivacy: true, withShares: false },
    t.signal
  )
  assert.deepEqual(
    results.map(({ outcome, note }) => [outcome, note.includes('erased')]),
    [
      ['refused', true],
      ['refused', true],
      ['restored', false]
    ]
  )
  assert.deepEqual([...stored.values()], [blocks[1]!.bytes, good.bytes])
  assert.deepEqual(refusals, [{ cid: String(bad.cid), bytes: Uint8Array.from(bad.bytes) }])
})
