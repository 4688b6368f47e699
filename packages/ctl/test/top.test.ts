import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { stripVTControlCharacters } from 'node:util'
import {
  type Alert,
  type EventMember,
  emptyOverview,
  type StatsEvent,
  summarize,
  updateOverview
} from '@quorate/client'
import { layoutOverview } from '../src/layout-overview.ts'
import { deadHost, FakePeer, run } from './harness.ts'

const nowMs = Date.UTC(2026, 10, 21, 12, 0, 0)
const screen = { columns: 100, answeredMs: nowMs, nowMs }
const peer = (at: number, fields: Partial<EventMember> = {}): EventMember => ({
  id: `12D3KooWpeer${at}`,
  peername: `peer${at}`,
  role: 'server',
  status: 'alive',
  datacenter: 'dc1',
  draining: false,
  ...fields
})
const stats = (copies: StatsEvent['copies'], isSecondSilent = false): StatsEvent => ({
  type: 'stats',
  timeMs: nowMs,
  pins: 2,
  pinsPerSecond: 1.5,
  unpinsPerSecond: 0,
  commitLatencyMs: 4,
  copies,
  peers: [
    { id: peer(1).id, peername: 'peer1', error: '', copies, lagEntries: 3, disk: { usedBytes: 5e9, totalBytes: 1e10 } },
    ...(isSecondSilent
      ? [{ id: peer(2).id, peername: 'peer2', error: 'no answer', copies: {}, lagEntries: undefined, disk: undefined }]
      : [])
  ]
})

/** The text without styles. */
function shown(members: readonly EventMember[], copies: StatsEvent['copies'], at = screen): string {
  const first = { type: 'state', pins: 2, leader: members[0]?.id, members, alerts: [] } as const
  const overview = [first, stats(copies, members[1]?.status === 'left')].reduce(updateOverview, emptyOverview)
  return stripVTControlCharacters(layoutOverview(overview, [stats(copies)], at).join('\n'))
}

describe('the overview of top', () => {
  it('says first how the cluster is', () => {
    assert.match(shown([peer(1), peer(2)], { pinned: 4 }), /^✓ All pins have all their copies\./)
    assert.match(shown([peer(1)], { pinned: 3, pinning: 1 }), /^… 1 copy is being made\./)
    assert.match(shown([peer(1)], { pinned: 3, pin_error: 2 }), /^! 2 copies have failed\./)
    assert.match(shown([peer(1), peer(2, { status: 'failed' })], { pinned: 4 }), /^! peer2 does not answer\./)
    assert.match(shown([peer(1), peer(2, { status: 'left' })], { pinned: 4 }), /^! peer2 is stopped\./)
  })

  it('does not call pins complete that have too few copies', () => {
    const alert = { name: 'missing_copies', peer: peer(1).id } as Alert
    const first = { type: 'state', pins: 2, leader: peer(1).id, members: [peer(1)], alerts: [alert] } as const
    const overview = [first, stats({ pinned: 2 })].reduce(updateOverview, emptyOverview)
    assert.deepEqual(summarize(overview), {
      level: 'warning',
      text: 'Some pins have fewer copies than they should.'
    })
  })

  it('shows the disk, the copies and the lag of each peer', () => {
    assert.match(shown([peer(1)], { pinned: 4 }), /peer1 {2}leader {3}healthy +█+░+ +5\.0 GB of 10 GB +4 +3/)
  })

  it('fits into 80 columns, and uses 160', () => {
    const members = [peer(1), peer(2, { peername: 'a-peer-with-a-name-that-is-much-too-long-for-a-terminal' })]
    const widest = (columns: number): number =>
      Math.max(
        ...shown(members, { pinned: 1_000_000 }, { ...screen, columns })
          .split('\n')
          .map((line) => line.length)
      )
    assert.equal(widest(80), 80)
    assert.ok(widest(160) > 120 && widest(160) <= 160, `${widest(160)} columns`)
  })

  it('says that the numbers are old when the peer is silent', () => {
    const late = { ...screen, nowMs: nowMs + 20_000 }
    assert.match(shown([peer(1)], { pinned: 4 }, late), /Last answer 20 seconds ago/)
  })

  it('escapes names that would control the terminal', () => {
    assert.match(shown([peer(1, { peername: 'a\x1b[2Jb' })], {}), /a\\x1b\[2Jb/)
  })
})

it('fails instead of waiting if the output is piped and no peer is running', async () => {
  const { code, out } = await run(undefined, ['--host', await deadHost(), 'top'])
  assert.equal(code, 1)
  assert.match(out, /ECONNREFUSED/)
})

it('ends top and status --watch at q, and gives the terminal back', async () => {
  for (const [words, restores] of [
    [['top'], /\[\?1049l$/],
    [['status', '--watch'], /^$/]
  ] as const) {
    let press = (): void => assert.fail('the keys are not read')
    const restored: string[] = []
    await using peer = await FakePeer.start({ 'GET /events': () => press(), 'GET /pins/count': () => press() })
    const onQuitKey = async (quit: () => void, restore: string): Promise<Disposable> => {
      press = quit
      return { [Symbol.dispose]: () => void restored.push(restore) }
    }
    const { code, err } = await run(peer, words, { tty: true, onQuitKey })
    assert.deepEqual([code, err, restored.length], [0, '', 1])
    assert.match(restored[0]!, restores)
  }
})
