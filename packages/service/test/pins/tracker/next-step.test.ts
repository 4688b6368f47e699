/** Tests the description of the next step for every status of a copy. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { type TrackerStatus, trackerStatuses } from '@quorate/client/api'
import { nextOfOperation, nextOfSettled, nextOfSilentPeer } from '../../../src/pins/tracker/next-step.ts'
import { type Operation, queuedOperation } from '../../../src/pins/tracker/operation.ts'
import { testPin } from '../../state/fixtures.ts'

const nowMs = Date.UTC(2026, 4, 6, 7, 8, 0)
const config = { pinTimeoutMs: 120_000, concurrentPins: 10 }
const situation = { attempt: undefined, waitingCount: 12, ipfsUnavailable: false, config, nowMs }
const pin = queuedOperation('pin', testPin(1), nowMs)
const failed: Operation = { ...pin, phase: 'error', attempts: 1, error: 'no provider found', dueAtMs: nowMs + 5_000 }
const attempt = { beganAtMs: nowMs, lastProgressAtMs: nowMs, blocks: 0, bytes: 0 }

describe('the next step of a copy', () => {
  it('is its turn, the next attempt or the IPFS node, if it waits', () => {
    assert.equal(
      nextOfOperation(pin, situation),
      'The pin is waiting in the queue. The peer has 12 pending pins, and works on 10 at a time.'
    )
    assert.equal(
      nextOfOperation(failed, situation),
      'The peer will try again at 2026-05-06T07:08:05Z. Run "recover" to retry now.'
    )
    assert.equal(
      nextOfOperation(failed, { ...situation, ipfsUnavailable: true }),
      'The peer will start as soon as its IPFS node responds. Check that the IPFS node is running.'
    )
  })

  it('is the end of the attempt, if the content is being fetched', () => {
    assert.equal(
      nextOfOperation(pin, { ...situation, attempt }),
      'The peer is searching for a node that has the content. If there is no progress by 2026-05-06T07:10:00Z, this attempt times out and the peer tries again.'
    )
    const noLimit = { ...situation, config: { ...config, pinTimeoutMs: 0 } }
    assert.equal(
      nextOfOperation(pin, { ...noLimit, attempt: { ...attempt, blocks: 3, bytes: 70_000 } }),
      'The peer is fetching the content: 3 blocks, 70000 bytes so far.'
    )
  })

  it('exists for every status without an operation, except for a pinned copy', () => {
    const settled: TrackerStatus[] = ['cluster_error', 'remote', 'sharded', 'unpinned', 'unexpectedly_unpinned']
    for (const status of trackerStatuses) assert.equal(nextOfSettled(status) !== '', settled.includes(status), status)
  })

  it('is the move of the pin to another peer, if its peer does not answer and the pin may move', () => {
    assert.match(nextOfSilentPeer(300_000, false), /down for 5m, another peer will take over this copy/)
    assert.match(
      nextOfSilentPeer(undefined, false),
      /No other peer will take over this copy, because cluster.disable_repinning is true/
    )
    assert.doesNotMatch(nextOfSilentPeer(300_000, true), /another peer will take over|has a copy/)
  })
})
