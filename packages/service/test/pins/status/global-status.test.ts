/** Merging the lists of many peers, compared with a simple merge in memory, and the handling of failed peers. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import type { TrackerStatus } from '@quorate/client/api'
import type { CopyPage, ListedCopy, UnsettledCopy } from '@quorate/ports'
import * as fc from 'fast-check'
import {
  globalOf,
  type Listing,
  mergeListings,
  type PeerLabel,
  synthesize
} from '../../../src/pins/status/global-status.ts'
import { settledStatus } from '../../../src/pins/tracker/decide.ts'
import { nextOfSettled } from '../../../src/pins/tracker/next-step.ts'
import { encodePin } from '../../../src/state/pins/pin-codec.ts'
import { collect, stream, testCid, testPin } from '../../state/fixtures.ts'

/** In the order of the letters, which stand for the CIDs. */
const letters = [...'abcdefghij']

const listed = (letter: string, peer: string): ListedCopy => ({
  id: letter,
  record: encodePin(testPin(letters.indexOf(letter))),
  copy: {
    peername: `name of ${peer}`,
    ipfsPeerId: undefined,
    ipfsPeerAddresses: [],
    status: 'pinned',
    error: '',
    next: '',
    attemptCount: 0,
    priorityPin: false
  },
  timestampMs: 2
})

const letterOf = (cid: string): string => letters.find((_, at) => testCid(at) === cid) ?? cid

const compare = (a: string, b: string): number => (a < b ? -1 : a > b ? 1 : 0)

/** A simulated peer: its CIDs, and the number of items after which its list fails. */
interface Plan {
  readonly cids: readonly string[]
  readonly failAfter: number | undefined
}

async function* rows(peer: string, { cids, failAfter }: Plan, closed: () => void): AsyncGenerator<CopyPage> {
  try {
    for (const [index, cid] of cids.entries()) {
      if (index === failAfter) throw new Error(`${peer} failed`)
      yield { copies: [listed(cid, peer)] }
    }
    if (failAfter !== undefined && failAfter >= cids.length) throw new Error(`${peer} failed`)
  } finally {
    closed()
  }
}

function listings(plans: readonly Plan[], closed: () => void = () => undefined): Listing[] {
  return plans.map((plan, index) => ({
    label: { id: `peer${index}`, peername: `name of peer${index}` },
    pages: rows(`peer${index}`, plan, closed)
  }))
}

const describeFailure = (label: PeerLabel, error: unknown) =>
  synthesize(label, 'cluster_error', (error as Error).message, 7, '')

async function merge(plans: readonly Plan[]): Promise<{ items: [string, Record<string, string>][]; error: unknown }> {
  const items: [string, Record<string, string>][] = []
  try {
    for await (const page of mergeListings(listings(plans), { describeFailure })) {
      for (const { cid, peerMap } of page) {
        const copies = Object.entries(peerMap).map(([id, { status, error }]) => [
          id,
          `${status}${error && `: ${error}`}`
        ])
        items.push([letterOf(cid), Object.fromEntries(copies)])
      }
    }
    return { items, error: undefined }
  } catch (error) {
    return { items, error }
  }
}

/** The reference merge in memory: all items, and where the list of each peer failed. */
function naive(plans: readonly Plan[]): { items: [string, Record<string, string>][]; allFailed: boolean } {
  const given = plans.map(({ cids, failAfter }) => cids.slice(0, failAfter ?? cids.length))
  const failed = plans.map(({ failAfter }) => failAfter !== undefined)
  const cids = [...new Set(given.flat())].sort(compare)
  const items = cids.map((cid): [string, Record<string, string>] => {
    const copies: Record<string, string> = {}
    for (const [index, list] of given.entries()) {
      // An error is shown from the item after the last received one, because only then the next item is requested.
      if (list.includes(cid)) copies[`peer${index}`] = 'pinned'
      else if (failed[index] && list.every((other) => other < cid))
        copies[`peer${index}`] = `cluster_error: peer${index} failed`
    }
    return [cid, copies]
  })
  return { items, allFailed: plans.length > 0 && failed.every(Boolean) }
}

const plan: fc.Arbitrary<Plan> = fc.record({
  cids: fc.uniqueArray(fc.constantFrom(...letters), { maxLength: 10 }).map((cids) => cids.sort(compare)),
  failAfter: fc.option(fc.nat(10), { nil: undefined })
})

describe('the lists of all peers', () => {
  it('are merged like the reference merge in memory', async () => {
    await fc.assert(
      fc.property(fc.array(plan, { maxLength: 5 }), async (plans) => {
        const merged = await merge(plans)
        const expected = naive(plans)
        assert.deepEqual(merged.items, expected.items)
        assert.equal(merged.error !== undefined, expected.allFailed)
      }),
      { numRuns: 300 }
    )
  })

  it('end with an error if every peer has failed', async () => {
    const { items, error } = await merge([
      { cids: ['a'], failAfter: 1 },
      { cids: [], failAfter: 0 }
    ])
    assert.deepEqual(items, [['a', { peer0: 'pinned', peer1: 'cluster_error: peer1 failed' }]])
    assert.equal((error as Error).message, 'peer0 failed')
  })

  it('are all closed if the reader stops early', async () => {
    let closedCount = 0
    const plans = Array.from({ length: 3 }, () => ({ cids: ['a', 'b', 'c'], failAfter: undefined }))
    for await (const _item of mergeListings(
      listings(plans, () => closedCount++),
      { describeFailure }
    ))
      break
    assert.equal(closedCount, 3)
  })

  it('include the data of the pin from any peer that has it', async () => {
    const { value: page } = await mergeListings(listings([{ cids: ['a'], failAfter: undefined }]), {
      describeFailure
    }).next()
    const { cid, name, allocations, origins, timestampMs: createdMs, metadata } = testPin(0)
    const { copy, timestampMs } = listed('a', 'peer0')
    assert.deepEqual(page, [
      { cid, name, allocations, origins, createdMs, metadata, peerMap: { peer0: { ...copy, timestampMs } } }
    ])
  })
})

describe('lists without the settled copies', () => {
  const peers = ['peer0', 'peer1', 'peer2']
  const statuses = ['pinned', 'remote', 'sharded', 'pinning', 'pin_error'] as const
  const pins = fc
    .uniqueArray(
      fc.record({
        at: fc.nat(9),
        type: fc.constantFrom('pin' as const, 'meta-pin' as const),
        allocations: fc.subarray(peers),
        /** By peer; undefined if it is settled. */
        work: fc.tuple(...peers.map(() => fc.constantFrom(undefined, 'pinning' as const, 'pin_error' as const)))
      }),
      { selector: ({ at }) => at }
    )
    .map((pins) =>
      pins
        .sort((a, b) => a.at - b.at)
        .map(({ at, work, ...changes }) => ({ id: letters[at]!, work, pin: testPin(at, changes) }))
    )

  it('give the same status as whole lists, of which only the wanted copies remain', async () => {
    await fc.assert(
      fc.property(pins, fc.option(fc.subarray([...statuses], { minLength: 1 })), async (pins, wanted) => {
        const filter = wanted === null ? undefined : new Set<TrackerStatus>(wanted)
        const listingsOf = (isWhole: boolean): Listing[] =>
          peers.map((peer, which) => {
            const { status: _, ...copy } = listed('a', peer).copy
            const copies = pins.flatMap(({ id, work, pin }): UnsettledCopy[] => {
              const status = work[which] ?? settledStatus(pin, peer)
              const next = work[which] === undefined ? nextOfSettled(settledStatus(pin, peer)) : ''
              const unsettled = { id, copy: { ...copy, status, next }, timestampMs: pin.timestampMs }
              if (isWhole) return [{ ...unsettled, record: encodePin(pin) }]
              return work[which] === undefined ? [] : [unsettled]
            })
            return {
              label: { id: peer, peername: copy.peername },
              pages: stream([{ copies: [], others: isWhole ? undefined : copy }, { copies }])
            }
          })
        const pinset = stream([pins.map(({ id, pin }) => ({ id, record: encodePin(pin) }))])
        const whole = (await collect(mergeListings(listingsOf(true), { describeFailure }))).flat()
        const short = (await collect(mergeListings(listingsOf(false), { describeFailure, filter, pinset }))).flat()
        const expected = whole.map(({ peerMap, ...pin }) => {
          const copies = Object.entries(peerMap).filter(([, { status }]) => filter?.has(status) ?? true)
          return { ...pin, peerMap: Object.fromEntries(copies) }
        })
        assert.deepEqual(
          short,
          expected.filter(({ peerMap }) => Object.keys(peerMap).length > 0)
        )
      }),
      { numRuns: 300 }
    )
  })
})

it('a pin that is newer than the pinset is not listed', async () => {
  const { record: _, ...copy } = listed('a', 'peer0')
  const [listing] = listings([{ cids: [], failAfter: undefined }])
  const pages = stream([{ copies: [copy] }])
  const merged = mergeListings([{ ...listing!, pages }], { describeFailure, pinset: stream([]) })
  assert.deepEqual((await collect(merged)).flat(), [])
})

describe('the status of a CID that is not pinned', () => {
  it('has no pin data and the current time', () => {
    const copy = synthesize({ peername: 'n' }, 'unpinned', '', 5, '')
    assert.deepEqual(globalOf('a', undefined, { p: copy }, 5), {
      cid: 'a',
      name: '',
      allocations: [],
      origins: [],
      createdMs: 5,
      metadata: {},
      peerMap: { p: copy }
    })
  })
})
