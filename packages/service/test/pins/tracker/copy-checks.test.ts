/** When a peer reads its copy for another one, and how often. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import type { IpfsConnector, PinCheck } from '@quorate/ipfs'
import { CID } from 'multiformats/cid'
import * as raw from 'multiformats/codecs/raw'
import { sha256 } from 'multiformats/hashes/sha2'
import type { CheckAnswer, CheckRequest } from '../../../src/cluster/rpc/methods.ts'
import { CopyChecks } from '../../../src/pins/tracker/copy-checks.ts'
import { createKuboRepair } from '../../../src/pins/tracker/kubo-repair.ts'
import { decodeOperation, encodeOperation, queuedOperation } from '../../../src/pins/tracker/operation.ts'
import { testPin } from '../../state/fixtures.ts'
import { FakeClock } from './fakes.ts'

const HOUR_MS = 3_600_000

function setUp({ knowsFetches = true } = {}) {
  const clock = new FakeClock()
  clock.settle = () => nextTurn()
  const reads: { cid: string; end: (isWhole: boolean) => void }[] = []
  const holder: { state?: CheckAnswer } = {}
  const checks = new CopyChecks({
    unsettled: async () => holder.state,
    lineageOf: async ({ cid }) => (cid.startsWith('version') ? 'files' : undefined),
    verify: ({ cid }) =>
      new Promise<PinCheck>((resolve) => reads.push({ cid, end: (isWhole) => resolve({ isWhole, detail: '' }) })),
    keep: () => assert.fail('nothing is taken over'),
    knowsFetches,
    clock,
    stopping: new AbortController().signal
  })
  const beganMs = clock.elapsed()
  /** By default, the reason to ask is as old as the test. */
  const ask = async (changes: Partial<CheckRequest> = {}, isStoring = false): Promise<string> => {
    const request = { cid: 'one', mode: 'recursive', reason: 'move', withinMs: clock.elapsed() - beganMs } as const
    const answer = checks.check({ ...request, ...changes }, isStoring, {})
    await nextTurn()
    await clock.advance(2000)
    return (await answer).state
  }
  const end = async (at: number, isWhole = true): Promise<void> => {
    reads[at]!.end(isWhole)
    await nextTurn()
  }
  return { checks, clock, reads, holder, ask, end }
}

describe('the check of a copy', () => {
  it('is shared by all versions of a tree', async () => {
    const { reads, ask, end } = setUp()
    assert.deepEqual([await ask({ cid: 'version 1' }), await ask({ cid: 'version 2' })], ['checking', 'checking'])
    await end(0)
    assert.deepEqual([await ask({ cid: 'version 3' }), reads.length], ['intact', 1])
  })

  it('outlasts the calls that ask for it, and reads once for all callers', async () => {
    const { clock, reads, ask, end } = setUp()
    assert.equal(await ask(), 'checking')
    await clock.advance(10 * HOUR_MS)
    assert.equal(await ask({ withinMs: 0 }), 'checking')
    await end(0)
    assert.deepEqual([await ask(), await ask(), reads.length], ['intact', 'intact', 1])
  })

  it('does not count if it is older than the reason to ask, or has covered only the root', async () => {
    const { checks, clock, ask } = setUp()
    checks.fetched({ cid: 'one', mode: 'recursive' })
    checks.fetched({ cid: 'two', mode: 'direct' })
    await clock.advance(10)
    assert.deepEqual([await ask({ withinMs: 9 }), await ask({ cid: 'two' })], ['checking', 'checking'])
  })

  it('is replaced by a fresh fetch', async () => {
    const { checks, reads, ask } = setUp()
    assert.equal(await ask({ reason: 'peek' }), 'unread')
    checks.fetched({ cid: 'one', mode: 'recursive' })
    assert.deepEqual([await ask(), await ask({ reason: 'shard' }), reads.length], ['intact', 'intact', 0])
  })

  it('does not delay a new shard on a node that cannot tell a fresh fetch', async () => {
    const { reads, ask } = setUp({ knowsFetches: false })
    assert.deepEqual([await ask({ reason: 'shard' }), reads.length], ['unread', 0])
  })

  it('confirms nothing if the pin has moved away meanwhile', async () => {
    const { checks, holder, end } = setUp()
    const answer = checks.check({ cid: 'one', mode: 'recursive', reason: 'move', withinMs: 0 }, false, {})
    await nextTurn()
    holder.state = { state: 'failed', detail: 'the pin is not allocated to it' }
    await end(0)
    assert.deepEqual(await answer, holder.state)
  })

  it('follows a repair at once, and pauses if it fails again', async () => {
    const { clock, reads, ask, end } = setUp()
    for (const at of [0, 1]) {
      await ask()
      await end(at, false)
    }
    assert.deepEqual([await ask(), reads.length], ['failed', 2])
    await clock.advance(HOUR_MS)
    assert.deepEqual([await ask(), reads.length], ['checking', 3])
  })

  it('leaves no work behind for callers beyond its slots, and has other slots for uploads', async () => {
    const { reads, ask, end } = setUp()
    for (let at = 0; at < 50; at++) await ask({ cid: `pin ${at}` })
    await ask({ reason: 'upload' })
    await end(0)
    assert.deepEqual(
      reads.map(({ cid }) => cid),
      ['pin 0', 'pin 1', 'pin 2', 'pin 3', 'one']
    )
  })

  it('takes one slot and a fifth of the time for storing members, whatever they ask', async () => {
    const { clock, reads, ask, end } = setUp()
    for (const reason of ['removed', 'upload', 'move'] as const) await ask({ cid: reason, reason }, true)
    await end(0)
    await clock.advance(20_000)
    await ask({ withinMs: 0 }, true)
    assert.equal(reads.length, 1)
    await clock.advance(2000)
    await ask({ withinMs: 0 }, true)
    assert.equal(reads.length, 2)
  })
})

describe('a repair in Kubo', () => {
  it('fails with the remedy until the block is healed', async () => {
    const good = Uint8Array.of(1)
    let stored = Uint8Array.of(2)
    const root = { cid: CID.createV1(raw.code, await sha256.digest(good)).toString(), mode: 'recursive' } as const
    const repair = createKuboRepair({ getBlock: async () => stored } as unknown as IpfsConnector)
    const attempt = () => repair(root, new AbortController().signal, () => undefined)
    await assert.rejects(attempt(), /is damaged in Kubo. Run "ipfs repo verify --heal"/)
    stored = good
    await attempt()
  })

  it('stays one after a restart, and when the content is pinned again', () => {
    const stored = decodeOperation(encodeOperation({ ...queuedOperation('pin', testPin(1), 0), isRepair: true }))
    assert.equal(queuedOperation('pin', testPin(1), 1, stored).isRepair, true)
  })
})
