/** The blocks that an owner brings without claiming them: those of refused uploads, and the folders along a path. */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { it } from 'node:test'
import type { Owner } from '@quorate/client/api'
import { type IpfsConnector, IpfsRequestError } from '@quorate/ipfs'
import { parseCid } from '@quorate/ipfs/dag'
import { block, randomBlock } from '../../../../ipfs/test/blocks.ts'
import { ArrivedBlocks, MAX_LISTED_BLOCKS } from '../../../src/features/owners/arrived-blocks.ts'
import { resolveCounting } from '../../../src/features/owners/resolve-counting.ts'
import { Rooms } from '../../../src/features/owners/room.ts'

const DAG_JSON = 0x0129
const owner = { name: 'blog', quotaBytes: 1e6, bytes: 0 } as Owner

it('remembers a large block among many small ones', () => {
  const arrived = new ArrivedBlocks(true)
  const [first, last] = [randomBlock().cid, randomBlock().cid]
  const small = parseCid(randomBlock().cid)
  arrived.add(parseCid(first), 1e6)
  for (let at = 0; at < MAX_LISTED_BLOCKS; at++) arrived.add(small, 1)
  arrived.add(parseCid(last), 2e6)
  arrived.reach(parseCid(last))
  assert.ok(arrived.unclaimed(false).blocks.length < MAX_LISTED_BLOCKS)
  assert.deepEqual(
    [false, true].map((mayBeClaimed) => Math.floor(arrived.unclaimed(mayBeClaimed).bytes / 1e6)),
    [3, 1]
  )
})

it('lets the next upload wait for the deletion of refused ones, and limits an owner whose blocks stay', async () => {
  let deleting = Promise.withResolvers<boolean>()
  const rooms = new Rooms({ get: async () => owner, discard: () => deleting.promise }, { canDiscard: true })
  const refuse = async (): Promise<void> => {
    using room = await rooms.open('blog', {})
    room.unclaimed = () => ({ blocks: [randomBytes(34)], bytes: 40e6, unlisted: 0 })
  }
  await refuse()
  await assert.rejects(rooms.open('blog', { signal: AbortSignal.timeout(20) }), { name: 'TimeoutError' })
  deleting.resolve(true)
  deleting = Promise.withResolvers()
  await refuse()
  deleting.resolve(false)
  await assert.rejects(refuse(), { code: 'rate-limited', message: /more than twice its quota/ })
})

it('limits the folders that a peer fetches along a path', async () => {
  const far = new Map<string, Uint8Array>()
  let { cid } = randomBlock()
  for (let depth = 0; depth < 20; depth++) {
    const folder = block(Buffer.from(JSON.stringify({ a: { '/': cid }, b: 'b'.repeat(1e6) })), DAG_JSON)
    far.set(folder.cid, folder.bytes)
    ;({ cid } = folder)
  }
  const connector = {
    embedded: {},
    resolve: async () => 'resolved',
    async getBlock(wanted: string, { isLocal = false }) {
      if (isLocal) throw new IpfsRequestError('not here', 'not-found')
      return far.get(wanted)
    }
  } as unknown as IpfsConnector
  const rooms = new Rooms({ get: async () => owner, discard: async () => true }, { canDiscard: true })
  const resolve = (depth: number) =>
    resolveCounting({ connector, rooms }, 'blog', `/ipfs/${cid}${'/a'.repeat(depth)}`, {})
  await assert.rejects(resolve(20), { code: 'too-large', message: /along a path/ })
  for (const depth of [10, 10]) assert.equal(await resolve(depth), 'resolved')
  await assert.rejects(resolve(1), { code: 'rate-limited' })
})
