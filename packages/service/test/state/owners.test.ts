/** The commands of owners on the real state: seeded sequences, damaged bytes, and the rules of the limits. */

import assert from 'node:assert/strict'
import { describe, it, type TestContext } from 'node:test'
import { MalformedError } from '@quorate/base'
import type { OwnerChanges, Pin } from '@quorate/client/api'
import * as fc from 'fast-check'
import { OwnerLog } from '../../src/features/owners/owner-log.ts'
import { Expiry } from '../../src/pins/placement/expiry.ts'
import { OldEntries } from '../../src/pins/trash/old-entries.ts'
import { decodeResult, encodeResult } from '../../src/state/log/op-results.ts'
import { encodeOperation, type Operation, type OpResult } from '../../src/state/log/ops.ts'
import { decodeOperation } from '../../src/state/log/read-op.ts'
import { claimantOf } from '../../src/state/names/series.ts'
import { decodeOwned, encodeOwned } from '../../src/state/owners/owned-content.ts'
import type { NewClaim } from '../../src/state/owners/owner-ops.ts'
import { decodeOwner, encodeOwner } from '../../src/state/owners/stored-owner.ts'
import { ownerClaimant } from '../../src/state/pins/claims.ts'
import type { PinsetState } from '../../src/state/pinset-state.ts'
import { silent, until } from '../cluster/consensus/fakes.ts'
import { HOUR_MS, openServer, openState } from '../pins/single-server.ts'
import { testCid, testPin } from './fixtures.ts'
import {
  authorOf,
  checkInvariants,
  checkOthers,
  DIRECT,
  drawMoves,
  type Move,
  NO_LIMITS,
  OWNERS,
  readContents
} from './owner-fixtures.ts'

const SEEDS = 3
const creations = OWNERS.map((owner): Operation => ({ kind: 'owner-create', owner, limits: NO_LIMITS, createdMs: 1 }))

function apply(state: PinsetState, payloads: readonly Uint8Array[]): Promise<readonly OpResult[]> {
  const first = state.appliedIndex() + 1
  const commands = payloads.map((payload, at) => ({ index: first + at, payload }))
  return state.apply(commands, first + payloads.length - 1)
}

async function snapshotOf(state: PinsetState, t: TestContext): Promise<Buffer> {
  const snapshot = await state.snapshot()
  const chunks = await Array.fromAsync(snapshot.chunks(t.signal))
  await snapshot.close()
  return Buffer.concat(chunks)
}

/** Applies random commands one at a time, and checks the state after each. */
async function play(state: PinsetState, seed: number, count: number) {
  const payloads = creations.map((operation) => encodeOperation(operation))
  const results = [...(await apply(state, payloads))]
  const records = new Map<string, Uint8Array>()
  let before = await readContents(state)
  // The owners are counted one after the other, while they have records.
  const moves = (await drawMoves(seed, count)).flatMap((move, at): Move[] =>
    at % 70 === 69 ? [move, () => ({ kind: 'owner-count', owner: OWNERS[at % OWNERS.length]! })] : [move]
  )
  for (const move of moves) {
    const operation = move(before)
    if (operation === undefined) continue
    const author = authorOf(operation)
    const former = state.owners.all.get(author ?? '')
    payloads.push(encodeOperation(operation))
    results.push(...(await apply(state, payloads.slice(-1))))
    const after = await readContents(state)
    try {
      await checkInvariants(state, after)
      checkOthers(author, before, after)
      for (const { owner, cid } of before.owned.filter(({ claims }) => claims.length > 0)) {
        const now = after.owned.find((content) => content.owner === owner && content.cid === cid)
        if (state.owners.all.get(owner)!.isCounted) assert.ok(now?.left ?? now?.claims.length, `nothing names ${cid}`)
      }
      const { bytes = 0, pins = 0 } = state.owners.all.get(author ?? '') ?? {}
      // A replaced version may come to count in full, without a request for more.
      const hasReplaced = before.owned.some(({ owner, newer }) => owner === author && (newer || former?.superseded))
      if (former?.quotaBytes && !hasReplaced) assert.ok(bytes <= Math.max(former.bytes, former.quotaBytes))
      if (former?.maxPins) assert.ok(pins <= Math.max(former.pins, former.maxPins + 1))
    } catch (cause) {
      throw new Error(`seed ${seed}, command ${payloads.length}: ${JSON.stringify(operation)}`, { cause })
    }
    for (const record of after.owned.map((content) => encodeOwned(content)!)) records.set(String(record), record)
    before = after
  }
  return { payloads, results, records: [...records.values()] }
}

/** Applies the same commands in batches of random sizes, with restores from a snapshot in between. */
async function checkReplay(t: TestContext, seed: number, original: PinsetState, payloads: readonly Uint8Array[]) {
  const state = await openState(t)
  const results: OpResult[] = []
  for (const size of await fc.sample(fc.noBias(fc.integer({ min: 1, max: 60 })), {
    seed,
    numRuns: payloads.length
  })) {
    if (results.length === payloads.length) break
    results.push(...(await apply(state, payloads.slice(results.length, results.length + size))))
    if (size % 4 !== 0) continue
    const snapshot = await state.snapshot()
    await state.restore(snapshot.index, snapshot.chunks(t.signal))
    await snapshot.close()
  }
  assert.equal(state.digest(), original.digest())
  assert.deepEqual(await snapshotOf(state, t), await snapshotOf(original, t))
  return { state, results }
}

/** Changes a byte, cuts the end off, or puts in the largest number. */
const damaged = (samples: readonly Uint8Array[]): fc.Arbitrary<Uint8Array> =>
  fc.tuple(fc.constantFrom(...samples), fc.nat(), fc.nat(255), fc.nat(4)).map(([bytes, position, value, how]) => {
    const at = position % bytes.length
    const largest = Buffer.from('ffffffffffffff0f', 'hex')
    if (how === 0) return Buffer.concat([bytes.subarray(0, at), largest, bytes.subarray(at + 1)])
    return how === 1 ? bytes.subarray(0, at) : Uint8Array.from(bytes).with(at, how === 2 ? value % 32 : value)
  })

describe('random commands of owners and the operators', () => {
  it('keep usage and claims in step, with the same results for any batches and after a snapshot', async (t) => {
    const outcomes = new Set<string>()
    for (let seed = 1; seed <= SEEDS; seed++) {
      const state = await openState(t)
      const { payloads, results } = await play(state, seed, 400)
      const replay = await checkReplay(t, seed, state, payloads)
      assert.deepEqual(replay.results, results)
      await checkInvariants(replay.state, await readContents(replay.state))
      for (const result of results) {
        outcomes.add(result.ok ? result.kind : result.code)
        if (!result.ok || result.kind !== 'claims') continue
        assert.deepEqual(decodeResult(encodeResult(result, undefined)), result)
        for (const { code } of result.refusals) outcomes.add(code)
      }
    }
    for (const outcome of ['unpin', 'OVER_QUOTA', 'OWNER_IN_USE', 'OWNER_NOT_FOUND', 'PIN_NEEDED', 'PIN_PROTECTED'])
      assert.ok(outcomes.has(outcome), `no command ends with ${outcome}`)
  })

  it('get a result if they are damaged, which is the same for any batches', async (t) => {
    for (let seed = 1; seed <= SEEDS / 2; seed++) {
      const state = await openState(t)
      const { payloads } = await play(state, seed, 150)
      const odd = (await fc.sample(fc.noBias(damaged(payloads)), { seed, numRuns: 4000 })).filter(
        (payload) => decodeOperation(payload).kind !== 'error'
      )
      assert.ok(odd.length > 200)
      for (const payload of odd) await apply(state, [payload])
      await checkReplay(t, seed, state, [...payloads, ...odd])
    }
  })

  it('leave records that are read back, and refused as malformed if they are damaged', async (t) => {
    const state = await openState(t)
    const { records, payloads } = await play(state, 1, 150)
    for (const record of records) assert.deepEqual(encodeOwned(decodeOwned(record)), record)
    for (const payload of payloads) {
      const operation = decodeOperation(payload)
      if ('owner' in operation) assert.deepEqual(encodeOperation(operation), payload)
    }
    const owners = [...state.owners.all.values()]
    assert.deepEqual(owners.map(encodeOwner).map(decodeOwner), owners)
    for (const [decode, samples] of [
      [decodeOwned, records],
      [decodeOwner, owners.map(encodeOwner)]
    ] as const) {
      for (const sample of samples) assert.throws(() => decode(sample.subarray(0, -1)), MalformedError)
      for (const bytes of await fc.sample(fc.noBias(damaged(samples)), { numRuns: 2000 })) {
        try {
          decode(bytes)
        } catch (error) {
          assert.ok(error instanceof MalformedError, String(error))
        }
      }
    }
  })
})

/** A server with the owner `a`. Its trash keeps content for 72 hours. */
async function openOwner(t: TestContext, limits: OwnerChanges = {}) {
  const server = await openServer(t)
  const { state, consensus } = server
  const log = new OwnerLog(server)
  await log.create('a', { ...NO_LIMITS, ...limits }, 1)
  return {
    ...server,
    log,
    claim: async (pin: Pin, more: Partial<NewClaim> = {}) => (await log.claim('a', [{ pin, ...more }]))[0]?.message,
    release: (number: number) => consensus.logUnpin(testCid(number), { claimant: ownerClaimant('a') }),
    usage() {
      const { pins, bytes, pending, failed, unpinned, trashed } = state.owners.all.get('a')!
      return Object.fromEntries(
        Object.entries({ pins, bytes, pending, failed, unpinned, trashed }).filter(([, n]) => n)
      )
    }
  }
}

describe('the limits of an owner', () => {
  it('count a CID once, also in the trash, and make a pending pin fail', async (t) => {
    const { claim, release, log, usage, state } = await openOwner(t, { quotaBytes: 150 })
    await claim(testPin(1, { expireAtMs: 1000 }), { bytes: 100, isUnpinned: true })
    await claim(testPin(1))
    await release(1)
    assert.match((await claim(testPin(2), { bytes: 51 }))!, /uses 100 B of its quota of 150 B/)
    await claim(testPin(2))
    await log.settle('a', testPin(2), { bytes: 51 })
    assert.match((await state.owners.pin('a', testCid(2)))!.error, /^the quota is used up/)
    assert.deepEqual(usage(), { pins: 1, bytes: 100, failed: 1, trashed: 1 })
  })

  it('allow the replacement of a pin, also when they were lowered', async (t) => {
    const { claim, log, usage } = await openOwner(t, { maxPins: 3 })
    for (const number of [1, 2, 3]) await claim(testPin(number), { bytes: 1 })
    assert.equal(await claim(testPin(4), { replaces: testCid(1) }), undefined)
    assert.match((await claim(testPin(5), { replaces: testCid(1) }))!, /has 4 pins, and its limit is 3/)
    await log.settle('a', testPin(4), { bytes: 1 })
    await log.set('a', { maxPins: 1 })
    assert.equal(await claim(testPin(5), { bytes: 1, replaces: testCid(2) }), undefined)
    assert.deepEqual(usage(), { pins: 3, bytes: 5, trashed: 2 })
  })

  it('are not passed by a pin whose depth was not measured', async (t) => {
    const { claim } = await openOwner(t)
    assert.match((await claim(testPin(1, { maxDepth: 1 }), { bytes: 1 }))!, /direct or recursive/)
  })
})

describe('what an owner has', () => {
  it('expires: pins, requests, uploads and kept trash', async (t) => {
    const { claim, log, sweep, usage, pinned } = await openOwner(t)
    const expiring = (number: number): Pin => testPin(number, { expireAtMs: Date.now() + HOUR_MS })
    const [failing, lasting] = [expiring(4), testPin(5, DIRECT)]
    await claim(expiring(1), { bytes: 1 })
    await claim(expiring(2), { bytes: 10, isUnpinned: true })
    await claim(lasting, { bytes: 100 })
    for (const pin of [expiring(3), failing, expiring(5), testPin(6)]) await claim(pin)
    await log.settle('a', failing, { error: 'not found' })
    await sweep(0)
    assert.deepEqual(usage(), { pins: 5, bytes: 111, pending: 3, failed: 1, unpinned: 1 })
    await sweep(2 * HOUR_MS)
    assert.deepEqual(usage(), { pins: 2, bytes: 101, pending: 1, trashed: 1 })
    await sweep(73 * HOUR_MS)
    assert.deepEqual([usage(), await pinned()], [{ pins: 2, bytes: 100, pending: 1, trashed: 1 }, [lasting.cid]])
  })

  it('expires as a request that is made after the last sweep', async (t) => {
    const { claim, usage, state, ...server } = await openOwner(t)
    let nowMs = 1000
    const clock = { now: () => nowMs, commonTime: async () => nowMs }
    const expiry = new Expiry({ ...server, ...clock, pinset: state, logger: silent, follow: () => () => {} }, 1)
    expiry.start()
    try {
      await until(() => expiry.status().finishedAtMs !== undefined)
      await claim(testPin(1, { expireAtMs: 2000 }))
      nowMs = 2000
      await until(() => usage().pending === undefined)
    } finally {
      await expiry.stop()
    }
  })

  it('leaves its trash after seven days, also if a pin hides the entry', async (t) => {
    const { claim, release, usage, state, consensus } = await openOwner(t)
    for (const number of [1, 2]) await claim(testPin(number), { bytes: 10 }).then(() => release(number))
    await claim(testPin(2))
    for (const [days, trashed] of [
      [6, 2],
      [8, undefined]
    ] as const) {
      const commonTime = async (): Promise<number> => Date.now() + days * 24 * HOUR_MS
      const worker = new OldEntries({ state, consensus, isLeader: () => true, commonTime, logger: silent }, 1)
      worker.start()
      t.after(() => worker.stop())
      await until(() => worker.status().finishedAtMs !== undefined)
      await worker.stop()
      assert.equal(usage().trashed, trashed)
    }
    assert.deepEqual(usage(), { pins: 1, bytes: 10 })
  })

  it('must be only trash and uploads for its removal, and no series comes after that', async (t) => {
    const { claim, release, log, state, consensus, pinned } = await openOwner(t)
    for (const number of [1, 2]) await claim(testPin(number), { bytes: 1 })
    await claim(testPin(3, { expireAtMs: 1000 }), { bytes: 1, isUnpinned: true })
    await release(1)
    await assert.rejects(log.remove('a'), { code: 'owner-in-use' })
    assert.equal((await pinned()).length, 3)
    await release(2)
    await assert.rejects(log.remove('a'), { code: 'owner-in-use', message: /its trash keeps/ })
    assert.equal((await pinned()).length, 3)
    await log.remove('a', { purgeTrash: true })
    const pending = [{ cid: testCid(1), atMs: 1 }]
    const series = { id: 'a/key', revision: 0, keep: 1, lastNumber: 0, versions: [], pending, retired: [] }
    await consensus.commit({ kind: 'series-write', series, scope: { claimant: claimantOf(series) } })
    assert.deepEqual([await pinned(), state.owners.names(), state.series().size], [[], [], 0])
  })
})
