import assert from 'node:assert/strict'
import { it } from 'node:test'
import type { Discard } from '@quorate/ipfs'
import { connectDiscards } from '../../../src/features/owners/discard.ts'
import { ChangeFeed } from '../../../src/state/pins/change-feed.ts'
import { LINEAGE } from '../../../src/state/pins/marks.ts'
import { testCid, testPin } from '../../state/fixtures.ts'

const rootOf = (number: number) => ({ cid: testCid(number), mode: 'recursive' as const })

it('spares what was removed after the server has listed the trash, and deletes nothing if it cannot tell', async (t) => {
  const feed = new ChangeFeed(0)
  const discard = t.mock.fn(async (_content: Discard) => [])
  const discardAt = connectDiscards({
    id: 'self',
    rpc: { handle() {} },
    pins: { allFollowed() {}, follow: feed.follow.bind(feed) },
    connector: { embedded: { discard }, pinLsCid() {} }
  } as never)
  const metadata = { [LINEAGE]: 'files' }
  const pins = [testPin(1), testPin(2, { name: 'a user’s', metadata }), testPin(3, { name: 'files', metadata })]
  for (const [at, pin] of pins.entries()) feed.publish({ type: 'unpin', cid: pin.cid, pin }, at + 1)
  feed.publish({ type: 'pin', pin: testPin(4, { mode: 'direct' }), before: testPin(4) }, 4)
  const content = { roots: [1, 2].map(rootOf), blocks: [], spared: [rootOf(0)], listedAt: 1 }
  assert.deepEqual(await discardAt('self', content, t), { remaining: [1], canDelete: true })
  assert.deepEqual(discard.mock.calls[0]!.arguments[0].spared, [0, 2, 4].map(rootOf))

  feed.publish({ type: 'restored' }, 5)
  await assert.rejects(discardAt('self', content, t), { code: 'not-ready' })
  assert.equal(discard.mock.callCount(), 1)
})
