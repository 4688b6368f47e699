/** What readers of the events get: the state, changes, and what they have missed. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import type { ClusterEvent, EventsQuery } from '@quorate/client/api'
import type { Member, SentEvent } from '@quorate/ports'
import { EventHub, type EventHubComponents } from '../../../src/api/events/event-hub.ts'
import { EventLog } from '../../../src/api/events/event-log.ts'
import { ChangeFeed } from '../../../src/state/pins/change-feed.ts'
import { silent } from '../../cluster/consensus/fakes.ts'
import { examplePin, fakePeer, peerA } from '../rest/api-server.ts'

const member: Member = {
  id: peerA,
  peername: 'alpha',
  addresses: [],
  role: 'server',
  datacenter: 'dc1',
  tags: {},
  status: 'alive',
  draining: false,
  holdsPins: true
}

function setUp(components: Partial<EventHubComponents> = {}) {
  const feed = new ChangeFeed(10)
  const members: Member[] = [member]
  const hub = new EventHub(
    {
      peer: fakePeer({}),
      ownerEvents: () => assert.fail('not used'),
      members: { ids: () => members.map(({ id }) => id), list: () => members },
      pins: { count: () => 2 },
      leader: () => peerA,
      tracker: { follow: () => () => undefined },
      followPins: async (listener) => feed.follow(listener, 0),
      logger: silent,
      ...components
    },
    peerA
  )
  return { feed, members, hub }
}

/** Reads events until there are `count`, and closes the stream. */
async function read(
  hub: EventHub,
  query: Partial<EventsQuery>,
  count: number,
  onFirst = () => {}
): Promise<SentEvent[]> {
  const stop = new AbortController()
  const events: SentEvent[] = []
  let isFirst = true
  for await (const block of hub.follow({ types: undefined, after: undefined, ...query }, stop.signal)) {
    events.push(...block)
    if (events.length >= count) break
    if (isFirst) onFirst()
    isFirst = false
  }
  return events
}

const pinned = (name: string) => ({ type: 'pin', pin: { ...examplePin, name } }) as const
const changesOnly: Partial<EventsQuery> = { types: new Set(['pin', 'unpin']) }
const describeEvent = ({ type, index, data }: SentEvent): string =>
  `${type} ${index ?? '-'}${type === 'pin' ? ` ${(JSON.parse(data) as { pin: { name: string } }).pin.name}` : ''}`

describe('a reader of the events', () => {
  it('gets the state first, then what changes', async () => {
    const { feed, members, hub } = setUp()
    const events = await read(hub, { types: new Set(['state', 'pin', 'member']) }, 3, () => {
      feed.publish(pinned('new'), 11)
      members[0] = { ...member, status: 'failed' }
    })
    assert.deepEqual(events.map(describeEvent), ['state 10', 'pin 11 new', 'member -'])
    const state = JSON.parse(events[0]!.data) as ClusterEvent & { members: unknown[] }
    assert.equal(state.members.length, 1)
    assert.match(events[2]!.data, /"status":"failed"/)
  })

  it('continues after an index, and gets all changes of the next ones', async () => {
    const { feed, hub } = setUp()
    for (const [name, index] of [
      ['a', 11],
      ['b', 12],
      ['c', 12],
      ['d', 13]
    ] as const)
      feed.publish(pinned(name), index)
    const events = await read(hub, { ...changesOnly, after: 11 }, 3)
    assert.deepEqual(events.map(describeEvent), ['pin - b', 'pin 12 c', 'pin 13 d'])
  })

  it('is told when changes are missing, also for an index that this peer does not know', async () => {
    const { feed, hub } = setUp()
    feed.publish(pinned('a'), 11)
    for (const after of [3, 99]) {
      assert.deepEqual((await read(hub, { ...changesOnly, after }, 1)).map(describeEvent), ['restored 11'])
    }
  })

  it('is refused beyond the limit, and costs nothing afterwards', async () => {
    let followers = 0
    const { hub } = setUp({
      followPins: async () => {
        followers++
        return () => void followers--
      }
    })
    const stop = new AbortController()
    const query = { types: undefined, after: undefined }
    const streams = Array.from({ length: 256 }, () => hub.follow(query, stop.signal))
    await Promise.all(streams.map((stream) => stream.next()))
    assert.equal(followers, 1)
    await assert.rejects(hub.follow(query, stop.signal).next(), { code: 'too-many-streams' })
    await Promise.all(streams.map((stream) => stream.return(undefined)))
    await new Promise((resolve) => setImmediate(resolve))
    assert.equal(followers, 0)
    assert.equal((await read(hub, {}, 1)).length, 1)
  })
})

it('the log of events forgets old ones, and says so to a reader that has not read them', () => {
  const log = new EventLog(10)
  for (let index = 1; index <= 25; index++) log.push(pinned(`${index}`), index)
  assert.equal(log.read(0, 100), undefined)
  assert.equal(log.positionAfter(9), undefined)
  assert.equal(log.read(log.positionAfter(15)!, 100)?.length, 10)
  assert.equal(log.positionAfter(25), log.end)
})
