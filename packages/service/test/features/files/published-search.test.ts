/** Which public pins share blocks with a private tree. The state, the blocks and their labels are given by the test. */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { it, type TestContext } from 'node:test'
import * as dagPb from '@ipld/dag-pb'
import { defaultPinOptions, type Pin } from '@quorate/client/api'
import { CID } from 'multiformats/cid'
import { sha256 } from 'multiformats/hashes/sha2'
import { PublishedSearches, publishedLimits } from '../../../src/features/files/published-search.ts'

const [BEFORE, BEGAN, AFTER] = [1000, 2000, 3000]

function open(t: TestContext) {
  const blocks = new Map<string, Uint8Array>()
  const pins = new Map<string, { claimant: string; pin: Pin }>()
  const labelled = new Set<string>()
  const world = { root: '', isPublic: false, answered: ['a', 'b'], reads: 0, gate: Promise.resolve() }
  const put = async (code: number, bytes: Uint8Array): Promise<string> => {
    const cid = CID.createV1(code, await sha256.digest(bytes)).toString()
    blocks.set(cid, bytes)
    return cid
  }
  const label = (cid: string): void => {
    labelled.add(cid)
    if (CID.parse(cid).code === dagPb.code)
      for (const { Hash } of dagPb.decode(blocks.get(cid)!).Links) label(`${Hash}`)
  }
  const searches = new PublishedSearches({
    state: {
      policy: () => ({ beganAtMs: BEGAN }),
      trees: () => new Map([['', { current: { root: world.root }, isPublic: world.isPublic }]]),
      list: () => ReadableStream.from([...pins.values()].map(({ pin }) => pin)),
      get: async (cid: string) => pins.get(cid)?.pin,
      claims: async (cid: string) => ({ claims: [pins.get(cid)] }),
      owners: { pin: async () => ({ pin: { name: 'of ann' } }) }
    } as never,
    blocks: {
      async *read(_purpose, cids) {
        await world.gate
        world.reads += cids.length
        for (const cid of cids) yield { cid, bytes: blocks.get(cid.toString()) }
      }
    },
    members: { list: () => [{ holdsPins: true }, { holdsPins: true }] as never },
    survey: {
      of: async (cid) => {
        const turnout = { answered: new Set(world.answered), silent: new Set<string>(), privateAt: [] }
        return { ...turnout, visibility: labelled.has(cid) ? 'public' : 'private' }
      }
    }
  })
  t.after(() => searches.stop())
  const limits = { ...publishedLimits }
  t.after(() => Object.assign(publishedLimits, limits))
  return {
    world,
    blocks,
    labelled,
    searches,
    file: () => put(0x55, randomBytes(8)),
    folder(...entries: string[]): Promise<string> {
      const Links = entries.map((cid, at) => ({ Name: `${at}`, Hash: CID.parse(cid) }))
      return put(dagPb.code, dagPb.encode({ Data: Uint8Array.of(8, 1), Links }))
    },
    pin(cid: string, name: string, timestampMs: number, more: Partial<Pin> = {}, claimant = 'operators'): void {
      pins.set(cid, { claimant, pin: { ...defaultPinOptions, type: 'pin', cid, name, timestampMs, ...more } as Pin })
      if (more.private !== true) label(cid)
    },
    names: async () => (await searches.published()).pins.map(({ name, isOld }) => (isOld ? name : `new ${name}`))
  }
}

it('names each old pin that shares a block, and a newer one only if it is a folder of the tree', async (t) => {
  const { world, file, folder, pin, names } = open(t)
  const [kept, added, empty] = [await file(), await file(), await folder()]
  const [inner, renewed] = [await folder(kept), await folder(await file())]
  world.root = await folder(inner, added, renewed, empty)
  pin(await folder(inner, await file()), 'monday', BEFORE)
  pin(await folder(await folder(inner)), 'tuesday', BEFORE)
  pin(await folder(kept, await file()), '', BEFORE, {}, 'owner:ann')
  pin(renewed, 'renewed', AFTER)
  pin(await folder(await file(), empty), 'unrelated', BEFORE)
  pin(await folder(inner, await file()), 'withdrawn', BEFORE, { private: true })
  pin(await folder(inner, await file()), 'direct', BEFORE, { mode: 'direct' })
  pin(await folder(inner, await file()), 'version', BEFORE, {}, 'series:1')
  pin(added, 'added', AFTER)
  pin(await folder(added), 'confirmed', AFTER)
  assert.deepEqual(await names(), ['monday', 'tuesday', 'of ann', 'new renewed'])
  world.isPublic = true
  assert.deepEqual(await names(), [])
})

it('reads no pin if the labels show that nothing is shared, and does not trust them while a member is silent', async (t) => {
  const { world, file, folder, pin, names, labelled } = open(t)
  const kept = await file()
  world.root = await folder(kept)
  pin(await folder(kept, await file()), 'snapshot', BEFORE)
  labelled.clear()
  assert.deepEqual([await names(), world.reads], [[], 1])
  world.answered = ['a']
  assert.deepEqual(await names(), ['snapshot'])
})

it('says why it is incomplete, and gives the result of a slow search to the next request', async (t) => {
  const { world, file, folder, pin, searches, blocks } = open(t)
  const inner = await folder(await file())
  world.root = await folder(inner)
  pin(inner, 'snapshot', BEFORE)
  const gate = Promise.withResolvers<void>()
  world.gate = gate.promise
  publishedLimits.waitMs = 10
  assert.match((await searches.published()).unfinished, /continues/)
  publishedLimits.waitMs = 60_000
  gate.resolve()
  const { pins, unfinished } = await searches.published()
  assert.deepEqual([pins.length, unfinished, world.reads], [1, '', 2])

  blocks.delete(inner)
  assert.equal((await searches.published()).unfinished, `no member has sent the block ${inner}`)
  publishedLimits.blocks = 1
  assert.match((await searches.published()).unfinished, /only the first 1 blocks/)
})
