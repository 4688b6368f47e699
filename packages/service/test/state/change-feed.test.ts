import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import type { PinsetChange } from '@quorate/ports'
import { ChangeFeed } from '../../src/state/pins/change-feed.ts'

const change = (cid: string): PinsetChange => ({ type: 'unpin', cid, pin: {} as never })

function follow(feed: ChangeFeed, after?: number): { seen: string[]; end: () => void } {
  const seen: string[] = []
  const end = feed.follow((next, index) => void seen.push(`${index} ${'cid' in next ? next.cid : next.type}`), after)
  return { seen, end }
}

describe('a follower of the pinset', () => {
  it('continues after the index at which it stopped', () => {
    const feed = new ChangeFeed(3)
    for (const index of [4, 5, 6]) feed.publish(change('c'), index)
    const { seen, end } = follow(feed, 4)
    feed.publish(change('d'), 7)
    end()
    feed.publish(change('e'), 8)
    assert.deepEqual(seen, ['5 c', '6 c', '7 d'])
  })

  it('gets only new changes without an index', () => {
    const feed = new ChangeFeed(0)
    feed.publish(change('a'), 1)
    const { seen } = follow(feed)
    feed.publish(change('b'), 2)
    assert.deepEqual(seen, ['2 b'])
  })

  it('must compare everything if changes are no longer in memory, or are older than the start', () => {
    const feed = new ChangeFeed(10, 2)
    assert.deepEqual(follow(feed, 9).seen, ['10 restored'])
    for (const index of [11, 12, 13, 14]) feed.publish(change('c'), index)
    assert.deepEqual(follow(feed, 11).seen, ['12 restored', '13 c', '14 c'])
    assert.deepEqual(follow(feed, 12).seen, ['13 c', '14 c'])
    feed.publish({ type: 'restored' }, 20)
    assert.deepEqual(follow(feed, 14).seen, ['20 restored'])
  })
  it('must compare everything if the changes after its index were too large to keep', () => {
    const feed = new ChangeFeed(0)
    const large: PinsetChange = { type: 'unpin', cid: 'c', pin: { name: 'x'.repeat(1_000_000) } as never }
    for (let index = 1; index <= 100; index++) feed.publish(large, index)
    const [first, ...others] = follow(feed, 1).seen
    assert.match(first!, /restored$/)
    assert.ok(others.length > 0 && others.length < 40, `${others.length} changes of 1 MB are kept`)
  })
})
