/** Which blocks of a pin each strategy announces. */

import assert from 'node:assert/strict'
import { it } from 'node:test'
import { encode, prepare } from '@ipld/dag-pb'
import { UnixFS, type UnixFSOptions } from 'ipfs-unixfs'
import { CID } from 'multiformats/cid'
import { identity } from 'multiformats/hashes/identity'
import { sha256 } from 'multiformats/hashes/sha2'
import { NodeSet } from '../../../src/dag/multihash-set.ts'
import { DenyList } from '../../../src/deny/deny-list.ts'
import { AnnouncedContent, type AnnouncedContentInit } from '../../../src/embedded/routing/announced-content.ts'
import type { StoredPin } from '../../../src/embedded/store/pin-store.ts'
import { streamOf } from '../../blocks.ts'
import { textOf } from './simulated-dht.ts'

const allPublic = { get: () => 'public' as const }
const stored = new Map<string, { name: string; bytes: Uint8Array }>()

async function store(name: string, bytes: Uint8Array = Buffer.from(name), codec = 0x55): Promise<CID> {
  const cid = CID.createV1(codec, await sha256.digest(bytes))
  stored.set(textOf(cid.multihash.bytes), { name, bytes })
  return cid
}

function node(name: string, options: UnixFSOptions, links: readonly CID[]): Promise<CID> {
  const Links = links.map((Hash, at) => ({ Hash, Name: options.type === 'file' ? '' : `0${at}` }))
  return store(name, encode(prepare({ Data: new UnixFS(options).marshal(), Links })), 0x70)
}

const sharded = { type: 'hamt-sharded-directory', fanout: 256n, hashType: 0x22n } as const
const large = await node('large', { type: 'file', blockSizes: [5n] }, [await store('chunk')])
const shard = await node('shard', sharded, [await store('small'), large])
const lost = CID.createV1(0x70, await sha256.digest(Buffer.from('lost')))
const inline = CID.createV1(0x55, identity.digest(Buffer.from('inline')))
const root = await node('root', { type: 'directory' }, [lost, inline, await node('sharded', sharded, [shard])])
const malformed = await store('malformed', Uint8Array.of(0xff), 0x70)

async function listed(
  strategy: AnnouncedContentInit['strategy'],
  pins: readonly StoredPin[],
  inside?: StoredPin,
  only?: NodeSet
) {
  const content = new AnnouncedContent({
    strategy,
    blocks: {
      read: async (cid) => stored.get(textOf(cid.multihash.bytes))?.bytes,
      multihashes: () => assert.fail(),
      labels: allPublic
    },
    pins: {
      isPublic: () => true,
      async *list() {
        yield* pins
      }
    }
  })
  const names: (string | undefined)[] = []
  const onBlock = (multihash: Uint8Array): void => void names.push(stored.get(textOf(multihash))?.name)
  const { signal } = new AbortController()
  await (inside === undefined
    ? content.listAll(onBlock, signal)
    : content.listInside(inside, onBlock, signal, { only }))
  return names
}

const recursive = (cid: CID): StoredPin => ({ cid, mode: 'recursive' })

it('lists only the new blocks of a version', async () => {
  const chunk = await store('new chunk')
  const file = await node('new file', { type: 'file', blockSizes: [9n, 5n] }, [chunk, await store('chunk')])
  const version = await node('version', { type: 'directory' }, [shard, file])
  const only = new NodeSet()
  for (const cid of [version, file, chunk]) only.add(cid)
  assert.deepEqual(await listed('all', [], recursive(version), only), ['new file', 'new chunk'])
  assert.deepEqual(await listed('entities', [], recursive(version), only), ['new file'])
  assert.deepEqual(await listed('roots', [], recursive(version), only), [])
})

it('lists each file and folder, also in shards, but no chunk and no block that is lost or inline', async () => {
  const names = await listed('entities', [recursive(malformed), recursive(root)])
  assert.deepEqual(names, ['malformed', 'root', 'sharded', 'shard', 'small', 'large'])
})

it('leaves a denied block out, and tells once that it is allowed again', async () => {
  const denying = (cid: CID): DenyList => DenyList.of([{ cid: cid.toString(), erasedIndex: 0 }])
  let list = denying(large)
  const content = new AnnouncedContent({
    strategy: 'all',
    blocks: {
      read: () => assert.fail(),
      multihashes: () => streamOf([large.multihash.bytes, root.multihash.bytes]),
      labels: allPublic
    },
    pins: { list: () => assert.fail(), isPublic: () => true },
    denyList: () => list
  })
  const offered: Uint8Array[] = []
  await content.listAll((multihash) => void offered.push(multihash), new AbortController().signal)
  assert.deepEqual([offered, content.takeAllowed()], [[root.multihash.bytes], false])
  list = denying(shard)
  assert.deepEqual([content.takeAllowed(), content.takeAllowed()], [true, false])
})

it('lists only the root of a direct pin, of a file, and for the strategy roots', async () => {
  assert.deepEqual(await listed('entities', [{ cid: root, mode: 'direct' }, recursive(large)]), ['root', 'large'])
  assert.deepEqual(await listed('roots', [recursive(root), recursive(inline)]), ['root'])
})

it('lists the chunks of a new pin for the strategy all', async () => {
  assert.deepEqual(await listed('all', [], recursive(shard)), ['small', 'large', 'chunk'])
})
