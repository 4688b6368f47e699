import assert from 'node:assert/strict'
import { it } from 'node:test'
import * as dagPb from '@ipld/dag-pb'
import { CID } from 'multiformats/cid'
import { sha256 } from 'multiformats/hashes/sha2'
import { type ProvideComponents, provide } from '../../../src/embedded/routing/provide.ts'

it('does not announce a raw leaf that the node lacks', async () => {
  const cidOf = async (code: number, bytes: Uint8Array) => CID.createV1(code, await sha256.digest(bytes))
  const [stored, missing] = [await cidOf(0x55, Uint8Array.of(1)), await cidOf(0x55, Uint8Array.of(2))]
  const bytes = dagPb.encode({ Links: [{ Hash: stored }, { Hash: missing }] })
  const root = await cidOf(dagPb.code, bytes)
  const announced: Uint8Array[] = []
  const components = {
    blocks: { read: async () => bytes, has: (cid: CID) => !cid.equals(missing), labels: { get: () => 'public' } },
    dht: {
      addresses: () => ['an address'],
      closestPeers: async () => ({ servers: ['a server'] }),
      addProvider: async (_: unknown, keys: Uint8Array[]) => announced.push(...keys)
    }
  }
  await provide(components as unknown as ProvideComponents, root, true, new AbortController().signal)
  const hex = (key: Uint8Array): string => Buffer.from(key).toString('hex')
  assert.deepEqual(announced.map(hex), [root.multihash.bytes, stored.multihash.bytes].map(hex))
})
