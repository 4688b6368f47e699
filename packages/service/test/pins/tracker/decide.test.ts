import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import type { Pin } from '@quorate/client/api'
import {
  concerns,
  covers,
  decideOnChange,
  decideOnCompare,
  type IpfsPinState,
  mergeChanges,
  type PinChange,
  settledStatus
} from '../../../src/pins/tracker/decide.ts'
import { type OperationKind, queuedOperation } from '../../../src/pins/tracker/operation.ts'
import type { Entry } from '../../../src/pins/tracker/operation-store.ts'
import { testPin } from '../../state/fixtures.ts'

const NOW_MS = 5000
const here = testPin(1, { allocations: ['self', 'other'], timestampMs: 1000 })
const away = { ...here, allocations: ['other'] }
const earlier = { ...here, name: 'earlier' }
const placeholder = testPin(1, { name: 'placeholder' })
const none: Entry = { operation: undefined, held: false }
const held: Entry = { operation: undefined, held: true }

const queued = (kind: OperationKind, pin: Pin, more = {}): Entry => ({
  operation: { ...queuedOperation(kind, pin, NOW_MS), ...more },
  held: true
})
const pinning = queued('pin', earlier, { attempts: 2 })
const unpinning = queued('unpin', earlier, { attempts: 3 })
const added = (pin: Pin, before?: Pin): PinChange => ({ type: 'pin', pin, ...(before && { before }) })
const removed = (pin: Pin): PinChange => ({ type: 'unpin', cid: pin.cid, pin })

it('a peer holds the pins that are allocated to it or to every peer, but no sharded root', () => {
  const pins = [here, testPin(1), away, testPin(1, { type: 'meta-pin' })]
  assert.deepEqual(
    pins.map((pin) => `${concerns(pin, 'self')} ${settledStatus(pin, 'self')}`),
    ['true pinned', 'true pinned', 'false remote', 'false sharded']
  )
})

it('a recursive pin of the node covers both modes, and a direct pin only its own', () => {
  const states = ['recursive', 'direct', 'absent', 'unknown'] as const
  const covering = (mode: Pin['mode']) => states.filter((state) => covers(state, { mode }))
  assert.deepEqual([covering('recursive'), covering('direct')], [['recursive'], ['recursive', 'direct']])
})

it('two merged changes lead from the state before the first to the state after the second', () => {
  assert.deepEqual(mergeChanges(undefined, added(here, away)), added(here, away))
  assert.deepEqual(mergeChanges(added(away), removed(away)), removed(away))
  assert.deepEqual(mergeChanges(added(away, earlier), added(here, away)), added(here, earlier))
  assert.deepEqual(mergeChanges(added(away), added(here, away)), added(here))
  assert.deepEqual(mergeChanges(removed(away), added(here, away)), added(here))
})

describe('a change of the pinset', () => {
  const pin = queued('pin', here)
  const cases: Record<string, [Entry, PinChange, Entry]> = {
    'queues nothing for the same request if the copy is complete': [held, added(here, earlier), held],
    'pins again without a previous pin': [held, added(here), pin],
    'pins again for a new request': [held, added(here, { ...here, timestampMs: 999 }), pin],
    'pins again for another mode': [held, added(here, { ...here, mode: 'direct' }), pin],
    'pins again if the pin has moved here': [held, added(here, away), pin],
    'pins for the same request if there is no copy': [none, added(here, earlier), pin],
    'replaces a pending unpin': [unpinning, added(here, earlier), pin],
    'keeps the attempts of a pending pin': [pinning, added(here, earlier), queued('pin', here, { attempts: 2 })],
    'keeps the attempts of a pending unpin': [unpinning, removed(away), queued('unpin', away, { attempts: 3 })],
    'unpins a copy that has moved away': [held, added(away, here), queued('unpin', away)],
    'unpins what has only an operation': [{ ...pinning, held: false }, added(away), queued('unpin', away)],
    'unpins a removed pin of this peer without an entry': [none, removed(here), queued('unpin', here)],
    'ignores a new pin of other peers': [none, added(away), none],
    'ignores a removed pin of other peers': [none, removed(away), none]
  }
  for (const [title, [entry, change, expected]] of Object.entries(cases))
    it(title, () => assert.deepEqual(decideOnChange(entry, change, 'self', NOW_MS), expected))
})

describe('a comparison with the IPFS node', () => {
  const missed = queued('pin', here, { dueAtMs: here.timestampMs })
  const future = { ...here, timestampMs: NOW_MS + 1 }
  const cases: Record<string, [Entry, Pin | undefined, IpfsPinState, Entry]> = {
    'leaves a pending pin': [pinning, here, 'recursive', pinning],
    'pins nothing if the node was not asked': [none, here, 'unknown', none],
    'leaves a complete copy': [held, here, 'recursive', held],
    'adopts a copy that the node has': [none, here, 'recursive', held],
    'queues a missed pin at its creation time': [none, here, 'absent', missed],
    'does not queue a missed pin in the future': [none, future, 'absent', queued('pin', future)],
    'completes a direct copy without reporting a loss': [held, here, 'direct', missed],
    'cancels the unpin of a copy that the node has': [unpinning, here, 'recursive', missed],
    'cancels the unpin of a copy that the node lacks': [unpinning, here, 'absent', missed],
    'cancels an unpin if the node was not asked': [unpinning, here, 'unknown', missed],
    'leaves a pending unpin': [unpinning, away, 'absent', unpinning],
    'leaves a pin that someone else has made': [none, undefined, 'recursive', none],
    'unpins nothing if the node was not asked': [held, undefined, 'unknown', held],
    'unpins a removed pin even if the node reports none': [held, undefined, 'absent', queued('unpin', placeholder)],
    'cancels the pending pin of a moved pin': [pinning, away, 'recursive', queued('unpin', away)],
    'cancels the pending pin of a removed pin': [pinning, undefined, 'unknown', queued('unpin', earlier)]
  }
  for (const [title, [entry, pin, ipfs, expected]] of Object.entries(cases))
    it(title, () =>
      assert.deepEqual(
        decideOnCompare(entry, pin, ipfs, 'self', NOW_MS, () => placeholder),
        expected
      )
    )

  it('reports a lost copy as failed, unless the node has lost its index', () => {
    const compare = (hasLostIndex?: boolean) =>
      decideOnCompare(held, here, 'absent', 'self', NOW_MS, () => placeholder, hasLostIndex)
    const lost = compare()
    assert.deepEqual([lost.held, lost.operation?.kind, lost.operation?.phase], [true, 'pin', 'error'])
    assert.deepEqual(compare(true), missed)
  })
})
