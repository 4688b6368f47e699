import assert from 'node:assert/strict'
import { it } from 'node:test'
import * as fc from 'fast-check'
import {
  ApiError,
  cidFromBytes,
  cidToBytes,
  createShare,
  findShare,
  linkIdOf,
  listShares,
  newShareId,
  type Pin,
  type PinSearch,
  type QuorateClient,
  shareOf
} from '../src/index.ts'

const inline = (codec: number, bytes: Uint8Array): string =>
  cidFromBytes(Uint8Array.of(1, codec, 0, bytes.length, ...bytes))

/** A client whose one peer gives every pin this status, and whose caller may not purge the trash. */
function clientWith(status: string) {
  const pins = new Set<string>()
  const client = {
    pin: async (cid: string, options: object) => pins.add(cid) && { ...options, cid },
    status: async (cid: string) => ({ cid, peerMap: { one: { status, error: 'no room' } } }),
    unpin: async (cid: string) => pins.delete(cid) && { cid },
    purgePins() {
      throw new ApiError('forbidden', 'only for admins')
    }
  }
  return { pins, client: client as unknown as QuorateClient }
}

it('gives each share a pin of its own, from which it reads the content back', async () => {
  await fc.assert(
    fc.property(fc.uint8Array({ maxLength: 94, size: 'max' }), fc.nat(), async (bytes, cut) => {
      const { client, pins } = clientWith('pinned')
      const content = { cid: inline(0x55, bytes), path: '/a' }
      await createShare(client, content)
      const { id, pin, cid, path } = await createShare(client, content)
      assert.deepEqual([{ cid, path }, pins.size], [content, 2])
      const block = cidToBytes(pin).subarray(4)
      for (const other of [cid, id, inline(0x71, block.subarray(0, cut % block.length))])
        assert.equal(shareOf({ cid: other, metadata: {} } as Pin), undefined)
    })
  )
})

it('leaves no pin if a share gets no copy, or its CID is too long', async () => {
  const { client, pins } = clientWith('pin_error')
  await assert.rejects(createShare(client, { cid: inline(0x55, new Uint8Array(1)), path: '/a' }), /no room/)
  await assert.rejects(createShare(client, { cid: inline(0x55, new Uint8Array(95)), path: '/a' }), /too long/)
  assert.equal(pins.size, 0)
})

it('does not list an expired share whose pin is still there', async () => {
  const ids = [0, Date.now() + 60_000, Date.now() - 1000].map((atMs) => newShareId('bafkqaaa', atMs))
  const searchPins = async () => ({ pins: ids.map((cid) => ({ cid, metadata: {} }) as Pin), next: undefined })
  assert.deepEqual(await Array.fromAsync(listShares({ searchPins }), ({ id }) => id), ids.slice(0, 2))
})

it('finds a share by an ID that is the same for any content, among pins with its stamp that have ended', async () => {
  const pinOf = (byte: number, key = 1) =>
    newShareId(inline(0x55, Uint8Array.of(byte)), 0, new Uint8Array(32).fill(key))
  const [id, wanted] = [linkIdOf(pinOf(0)), pinOf(20)]
  const all = [pinOf(0, 0), ...Array.from({ length: 30 }, (_, at) => pinOf(at)), pinOf(0, 2)]
  const find = (ended: (cid: string) => boolean) =>
    findShare(id, {
      async search({ after, limit }: PinSearch) {
        const rest = all.filter((cid) => Buffer.compare(cidToBytes(cid), cidToBytes(after!)) > 0)
        return { pins: rest.slice(0, limit).map((cid) => ({ cid }) as Pin), next: rest[limit] && rest[limit - 1] }
      },
      listed: async (cid) => ({ cid, metadata: ended(cid) ? { 'quorate-share-ended': 'true' } : {} }) as Pin
    })
  assert.equal(linkIdOf(wanted), id)
  assert.equal((await find((cid) => cid !== wanted))?.cid, wanted)
  assert.equal(await find((cid) => linkIdOf(cid) === id), undefined)
})
