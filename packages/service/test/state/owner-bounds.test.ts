/** The limit on an owner's records, the allowance beyond its quota, and the bound that follows from them. */

import assert from 'node:assert/strict'
import { describe, it, type TestContext } from 'node:test'
import { slicesOf } from '@quorate/base'
import type { Pin } from '@quorate/client/api'
import * as fc from 'fast-check'
import { emptySeries } from '../../src/features/names/versions/series-writer.ts'
import { LocalOwners } from '../../src/features/owners/local-owners.ts'
import { OwnerLog } from '../../src/features/owners/owner-log.ts'
import { isBehind, Rooms } from '../../src/features/owners/room.ts'
import { claimantOf, type Series } from '../../src/state/names/series.ts'
import { NO_ROOM_FOR_ERROR } from '../../src/state/owners/owner-bounds.ts'
import type { NewClaim } from '../../src/state/owners/owner-ops.ts'
import { encodeOwner } from '../../src/state/owners/stored-owner.ts'
import { ownerClaimant, successorOf, supersededClaimant } from '../../src/state/pins/claims.ts'
import { openWithSeries } from '../features/names/with-series.ts'
import { testCid, testPin } from './fixtures.ts'
import { DIRECT, NO_LIMITS, readContents } from './owner-fixtures.ts'

const MB = 1_000_000
const OVER = /^the quota is used up/
const range = (from: number, count: number): number[] => Array.from({ length: count }, (_, at) => from + at)
const removal = { removedAtMs: 1, keptUntilMs: undefined, by: '' }

/** A server with the owner `a`. */
async function open(t: TestContext, quotaBytes: number, isBounded = true) {
  const server = await openWithSeries(t)
  const { state, consensus } = server
  const log = new OwnerLog(server)
  const limits = { ...NO_LIMITS, quotaBytes }
  if (isBounded) await log.create('a', limits, 1)
  else await consensus.commit({ kind: 'owner-create', owner: 'a', limits, createdMs: 1 }).then(() => log.sweep('a', []))
  const claim = async (pin: Pin, more: Partial<NewClaim> = {}) =>
    (await log.claim('a', [{ pin, ...more }]))[0]?.message ?? 'ok'
  return {
    ...server,
    ...{ log, claim },
    owner: () => state.owners.all.get('a')!,
    part: (number: number, bytes: number, spareBytes = quotaBytes) =>
      claim(testPin(number, { expireAtMs: 1000 }), { bytes, isUnpinned: true, spareBytes }),
    /** Ends a claim without a retention period. */
    end: (number: number, claimant = ownerClaimant('a')) =>
      consensus.commit({ kind: 'unpin', cid: testCid(number), scope: { claimant }, removal }),
    /** Changes a series. With `staged`, that CID gets a claim. */
    async series(id: string, versions: number[], staged?: number, scope: object = {}) {
      const series: Series = {
        ...(state.series().get(id) ?? emptySeries(id, 1)),
        versions: versions.map((number) => ({ number, cid: testCid(number), atMs: 1, by: '' })),
        pending: staged === undefined || versions.includes(staged) ? [] : [{ cid: testCid(staged), atMs: 1 }]
      }
      const pin = staged === undefined ? undefined : testPin(staged)
      const command = { series, pin, scope: { claimant: claimantOf(series), ...scope }, removal }
      const { result } = await consensus.commit({ kind: 'series-write', ...command })
      return result.ok ? 'ok' : result.message
    },
    async snapshotBytes() {
      const snapshot = await state.snapshot()
      const chunks = await Array.fromAsync(snapshot.chunks(t.signal))
      await snapshot.close()
      return Buffer.concat(chunks).length
    }
  }
}
type Server = Awaited<ReturnType<typeof open>>

async function point({ state, consensus, names }: Server, label: string, number: number): Promise<string> {
  const { id } = await names.create(label)
  const times = { sequence: 0n, ttlMs: 1, lifetimeMs: 1, publishedMs: 1, expiresAtMs: 1 }
  const published = { value: `/ipfs/${testCid(number)}`, record: new Uint8Array(1), ...times }
  const { result } = await consensus.commit({ kind: 'name-update', name: { ...state.names().get(id)!, published } })
  return result.ok ? 'ok' : result.code
}

describe('the allowance beyond a quota', () => {
  it('is not given to content that a direct pin or a name would keep', async (t) => {
    const server = await open(t, 200)
    const { claim, part, series } = server
    await claim(testPin(1), { bytes: 180 })
    await claim(testPin(2, DIRECT), { bytes: 10 })
    assert.match(await part(2, 180), OVER)
    await point(server, 'a/early', 3)
    assert.match(await series('a/key', [], 3, { bytes: 180, spareBytes: 200 }), OVER)
    assert.equal(await part(4, 180), 'ok')
  })

  it('does not become a pin, however that is asked for, except in place of other content', async (t) => {
    const { claim, part, end, log, state, owner } = await open(t, 200)
    await claim(testPin(2), { bytes: 180 })
    await end(2)
    await claim(testPin(2))
    await claim(testPin(1), { bytes: 180 })
    assert.equal(await part(2, 180), 'ok')
    await log.settle('a', testPin(2), { bytes: 180 })
    assert.match((await state.owners.pin('a', testCid(2)))!.error, OVER)
    // A restore from the trash states the size, and a pin by CID does not.
    for (const bytes of [180, undefined])
      for (const pin of [testPin(2), testPin(2, DIRECT)]) assert.match(await claim(pin, { bytes }), OVER)
    assert.equal(await claim(testPin(1, { name: 'renamed' })), 'ok')
    await end(1)
    assert.equal(await claim(testPin(2)), 'ok')
    assert.partialDeepStrictEqual(owner(), { bytes: 180, borrowedBytes: 0 })
  })

  it('lets nothing else keep either version of a follow', async (t) => {
    const server = await open(t, 200)
    const { claim, series } = server
    await series('a/key', [1], 1, { bytes: 180 })
    assert.equal(await series('a/key', [1], 2, { bytes: 180, sharedBytes: 0 }), 'ok')
    for (const number of [1, 2]) {
      assert.match(await claim(testPin(number)), OVER)
      assert.match(await series('a/other', [number], number, { bytes: 180 }), OVER)
      assert.equal(await point(server, `a/to${number}`, number), 'OVER_QUOTA')
    }
  })

  it('is not given for a version that another name keeps', async (t) => {
    const server = await open(t, 200)
    await server.series('a/key', [1], 1, { bytes: 180 })
    assert.equal(await point(server, 'a/old', 1), 'ok')
    assert.match(await server.series('a/key', [1], 2, { bytes: 180, sharedBytes: 0 }), OVER)
  })

  it('is shared with the old content of replaced pins', async (t) => {
    const { consensus, claim, part, end } = await open(t, 200)
    const replace = async (old: number, number: number) => {
      const claims = [{ pin: testPin(number), bytes: 190, replaces: testCid(old), sharedBytes: 0 }]
      const { result } = await consensus.commit({ kind: 'owner-claim', owner: 'a', claims, isUnlimited: false })
      return (result.ok && result.kind === 'claims' && result.refusals[0]?.code) || 'ok'
    }
    await claim(testPin(1), { bytes: 190 })
    assert.equal(await replace(1, 2), 'ok')
    assert.match(await part(3, 190), OVER)
    await end(1, supersededClaimant(testCid(2), 'a'))
    assert.equal(await part(3, 190), 'ok')
    assert.equal(await replace(2, 4), 'REPLACEMENTS_WAITING')
  })

  it('does not concern an owner whose quota was lowered', async (t) => {
    const { claim, consensus, log } = await open(t, 200)
    await claim(testPin(1), { bytes: 180 })
    await consensus.logUnpin(testCid(1), { claimant: ownerClaimant('a') })
    await log.set('a', { quotaBytes: 10 })
    assert.equal(await claim(testPin(1), { bytes: 180 }), 'ok')
  })
})

/** Its content is large enough that the limit on names and metadata ignores the pin. */
const wordy = (number: number): NewClaim => ({ pin: testPin(number, { name: 'x'.repeat(1800) }), bytes: 128 })

/** Claims 5,000 pins with about 11 MB of records. @returns the refusals */
async function fill({ log }: Server, isUnlimited = false): Promise<Error[]> {
  const refusals: Error[] = []
  for (const numbers of slicesOf(range(100, 5000), 250))
    refusals.push(...(await log.claim('a', numbers.map(wordy), { isUnlimited })).filter((error) => error !== undefined))
  return refusals
}

describe('the records of an owner', () => {
  it('are counted if an earlier release has stored them, and can then be removed, replaced and restored', async (t) => {
    const server = await open(t, MB, false)
    const { log, owner, claim, end, state } = server
    assert.deepEqual([await fill(server), encodeOwner(owner())[0]], [[], 2])
    await log.count('a')
    assert.ok(owner().storedBytes > 11 * MB)
    assert.match(await claim(testPin(1), { bytes: 1 }), /has 11.* MB of pin records, its limit for these is 10.* MB/)
    assert.equal(await claim(wordy(1).pin, { replaces: testCid(100) }), 'ok')
    await log.settle('a', wordy(1).pin, { bytes: 128 })
    assert.equal((await state.owners.pin('a', testCid(1)))?.state, 'pinned')
    await end(101)
    assert.equal((await state.owners.content('a', testCid(101)))?.removed, undefined)
    assert.deepEqual(
      await log.claim('a', range(10_000, 500).map(wordy), { isUnlimited: true }).then((all) => all.filter(Boolean)),
      []
    )
    await log.set('a', { quotaBytes: 0 })
    assert.equal(await claim(testPin(2), { bytes: 1 }), 'ok')
  })

  it('do not grow much through errors or replacements, and not at all through removals', async (t) => {
    const server = await open(t, MB)
    const { log, owner, claim, state, consensus } = server
    await claim(testPin(1))
    assert.ok((await fill(server)).length > 0)
    const before = owner().storedBytes
    await consensus.logUnpin(testCid(100), { claimant: ownerClaimant('a'), by: 'x'.repeat(60) })
    assert.ok(owner().storedBytes <= before)
    const replacements = range(101, 600).map((number) => ({ ...wordy(10_000 + number), replaces: testCid(number) }))
    for (const some of slicesOf(replacements, 200)) await log.claim('a', some)
    await log.settle('a', testPin(1), { error: '€'.repeat(1000) })
    assert.equal((await state.owners.pin('a', testCid(1)))!.error, NO_ROOM_FOR_ERROR)
    assert.ok(owner().storedBytes <= 11 * MB && (await server.snapshotBytes()) <= owner().storedBytes)
  })
})

it('keeps a wasteful owner within its bound, although the members never delete or copy anything', async (t) => {
  const quota = 1000 * MB
  const moves = fc.tuple(fc.nat(5), fc.integer({ min: 1, max: 12 }), fc.nat(11), fc.constantFrom(0.1, 0.5, 0.95))
  let peak = 0
  for (let seed = 1; seed <= 4; seed++) {
    const server = await open(t, quota)
    const { claim, part, end, state, owner } = server
    const owners = new LocalOwners({ ...server, sweeper: { discard: async () => false } })
    // Time passes quickly only while a block waits, so that it is refused at once.
    let [nowMs, reads] = [0, 0]
    const get: typeof owners.get = async (...given) => {
      if (++reads > 1) nowMs += 20_000
      return await owners.get(...given)
    }
    const rooms = new Rooms({ get, discard: async () => false }, { canDiscard: true, now: () => nowMs })
    const disk = new Map<number, number>()
    for (const [move, number, other, share] of await fc.sample(fc.noBias(moves), { seed, numRuns: 60 })) {
      const bytes = disk.get(number) ?? share * quota
      const store = async (commit: () => Promise<string>): Promise<void> => {
        // Opening a room would wait in real time.
        if (isBehind(quota, owner().leftoverBytes)) return
        reads = 0
        using room = await rooms.open('a', {})
        room.replacedBytes = Math.min(quota, owner().bytes)
        for (const _block of disk.has(number) ? [] : range(0, 10)) {
          await room.take(bytes / 10)
          disk.set(number, (disk.get(number) ?? 0) + bytes / 10)
        }
        await room.commit(bytes, async () => assert.equal(await commit(), 'ok'))
      }
      await [
        () => store(() => claim(testPin(number), { bytes })),
        () => store(() => claim(testPin(number), { bytes, replaces: testCid(other) })),
        () => store(() => part(number, bytes)),
        () => claim(testPin(number, DIRECT), { bytes: 1 }),
        () => end(number),
        () => end(number, ownerClaimant('a', 'upload'))
      ][move]!().catch(() => undefined)
      const lasting = (await readContents(state)).owned.filter(({ claims }) =>
        claims.some((one) => one.claimant === ownerClaimant('a') && !successorOf(one))
      )
      assert.ok(lasting.reduce((sum, content) => sum + content.bytes, 0) <= quota, `seed ${seed}`)
      assert.ok(owner().bytes + owner().supersededBytes <= 2 * quota, `seed ${seed}`)
      const stored = disk.values().reduce((sum, size) => sum + size, 0)
      assert.ok(stored <= 3 * quota + 32 * MB + (quota * nowMs) / 3_600_000, `seed ${seed}: ${stored}`)
      peak = Math.max(peak, stored)
    }
  }
  assert.ok(peak > 2.5 * quota)
})
