/** How a server turns requests into claims. `pin-request.test.ts` covers the rules for single options. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { errorCode } from '@quorate/base'
import { defaultPinOptions, type PinOptionName, type PinOptions } from '@quorate/client/api'
import { isExpired } from '../../../src/pins/requests/local-pins.ts'
import { claimOf } from '../../../src/state/pins/claims.ts'
import { MIRRORED_FROM, SHARD_OF } from '../../../src/state/pins/marks.ts'
import {
  A,
  addName,
  addOwner,
  B,
  C,
  claim,
  copies,
  D,
  erase,
  openWrites,
  ownerClaim,
  pinOf,
  protect,
  replace,
  unpin
} from '../../state/pins/write-fixtures.ts'
import { fileOf, PEERS } from '../single-server.ts'

const LATER_MS = 4e12
const failure = new Error('it fails')
const fail = () => Promise.reject(failure)
const options = (changes: Partial<PinOptions> = {}): PinOptions => ({ ...defaultPinOptions, ...changes })
/** A request that states exactly the given options. */
const request = (cid: string, changes: Partial<PinOptions> = {}) => ({
  cid,
  options: options(changes),
  stated: Object.keys(changes) as PinOptionName[]
})
const codesOf = (refusals: readonly (Error | undefined)[]) => refusals.map((error) => error && errorCode(error))
const heldBy = (at: number) => ({ ...copies(1), allocations: [PEERS[at]!] })

it('counts a pin as expired from its deadline on, unless it is protected', (t) => {
  t.mock.method(Date, 'now', () => 5000)
  const cases = [{}, { expireAtMs: 5001 }, { expireAtMs: 5000 }, { expireAtMs: 5000, protected: true }]
  assert.deepEqual(
    cases.map((changes) => isExpired(pinOf(A, changes))),
    [false, false, true, false]
  )
})

it('acknowledges no write whose command has failed', async (t) => {
  const { apply, pins, raft } = await openWrites(t)
  await apply(claim(B))
  t.mock.method(raft, 'propose', fail)
  for (const write of [
    () => pins.pin(A, options()),
    () => pins.pin(A, options(), { replaces: B }),
    () => pins.pinIfNew(A, options()),
    () => pins.pinMany([request(A)]),
    () => pins.protect(B, true),
    () => pins.unpin(B)
  ])
    await assert.rejects(write, failure)
})

it('refuses erased content without proposing it', async (t) => {
  const { apply, pins, log } = await openWrites(t)
  await apply(...erase(A))
  await assert.rejects(pins.pin(A, options()), { code: 'content-denied' })
  await assert.rejects(pins.pinIfNew(A, options()), { code: 'content-denied' })
  assert.deepEqual(codesOf(await pins.pinMany([request(A)])), ['content-denied'])
  assert.equal(log.length, 2)
})

it('refuses only the content that is erased while its command is on the way', async (t) => {
  const { apply, pins, consensus, pinned } = await openWrites(t)
  for (const [method, cid] of [
    ['logPin', A],
    ['logNewPin', B],
    ['logPins', C]
  ] as const) {
    const commit = consensus[method].bind(consensus) as (...all: unknown[]) => Promise<void>
    t.mock.method(consensus, method, (...all: unknown[]) => apply(...erase(cid)).then(() => commit(...all)))
  }
  await assert.rejects(pins.pin(A, options()), { code: 'content-denied' })
  await assert.rejects(pins.pinIfNew(B, options()), { code: 'content-denied' })
  assert.deepEqual(codesOf(await pins.pinMany([request(C), request(D)])), ['content-denied', undefined])
  assert.deepEqual(await pinned(), [D])
})

describe('a single pin', () => {
  it('does not replace itself, or a pin to which a name has just been published', async (t) => {
    const { apply, pins, raft, stored } = await openWrites(t)
    const warn = t.mock.fn()
    await apply(claim(A, heldBy(0)))
    await pins.pin(A, options(), { replaces: A, warn })
    assert.equal(warn.mock.callCount(), 0)
    raft.onBarrier = () => apply(addName('www', A)).then(() => 0)
    await pins.pin(B, options(), { replaces: A, warn })
    assert.deepEqual([await stored(A, B), warn.mock.callCount()], [['operators', 'operators'], 1])
  })

  it('that updates another takes its holders, unless it has its own or asks for others', async (t) => {
    const { apply, pins, raft, world } = await openWrites(t)
    const update = async (cid: string, changes = {}) =>
      (await pins.pin(cid, options({ pinUpdate: A, ...changes }))).allocations
    raft.onBarrier = () => apply(claim(A, heldBy(2)), claim(C, heldBy(3))).then(() => 0)
    world.hasRoom = false
    assert.deepEqual([await update(B), await update(C)], [[PEERS[2]], [PEERS[3]]])
    world.hasRoom = true
    assert.deepEqual(await update(B, { userAllocations: [PEERS[1]] }), [PEERS[1]])
    assert.deepEqual(await update(D, copies(2)), [PEERS[2], PEERS[0]])
  })

  it('cannot update a replaced pin, but can name itself as its source', async (t) => {
    const { apply, pins } = await openWrites(t)
    await apply(claim(A), replace(A, B))
    await assert.rejects(pins.pin(C, options({ pinUpdate: A })), { name: 'PinNotFoundError' })
    assert.deepEqual(codesOf(await pins.pinMany([request(C, { pinUpdate: A })])), ['pin-not-found'])
    assert.equal((await pins.pin(C, options({ pinUpdate: C }))).cid, C)
  })

  it('ignores the options of an owner, but keeps the holders', async (t) => {
    const { apply, pins, state } = await openWrites(t)
    await apply(addOwner(), ownerClaim(A, heldBy(2)))
    assert.partialDeepStrictEqual(await pins.pin(A, options({ mode: 'direct' })), { mode: 'recursive', ...heldBy(2) })
    assert.equal(claimOf(await state.claims(A), 'operators')?.mode, 'direct')
  })

  it('stays sharded only if a replacement alone keeps the sharded content', async (t) => {
    const { apply, pins } = await openWrites(t)
    const sharded = { type: 'meta-pin', reference: D } as const
    await apply(claim(A, sharded, `superseded:${B}`), claim(C, sharded))
    const { type, reference, allocations } = await pins.pin(A, options())
    assert.deepEqual({ type, reference, allocations }, { ...sharded, allocations: [] })
    await assert.rejects(pins.pin(C, options()), { name: 'InvalidPinError' })
  })
})

it('pins new content only if it is neither pinned nor in the trash', async (t) => {
  const { apply, pins, consensus, pinned, state } = await openWrites(t)
  await apply(claim(A), claim(B), unpin(B))
  assert.deepEqual(
    [await pins.pinIfNew(A, options()), await pins.pinIfNew(B, options()), await pinned()],
    [undefined, undefined, [A]]
  )
  assert.equal((await pins.pinIfNew(C, options()))?.cid, C)
  const commit = consensus.logNewPin.bind(consensus)
  t.mock.method(consensus, 'logNewPin', (pin: never) => apply(claim(D, { name: 'first' })).then(() => commit(pin)))
  assert.deepEqual([await pins.pinIfNew(D, options()), (await state.get(D))?.name], [undefined, 'first'])
})

describe('many pins', () => {
  it('catch up with the leader only if they are merged with existing pins', async (t) => {
    const { pins, raft } = await openWrites(t)
    raft.onBarrier = fail
    const plain = { cid: A, options: options() }
    await assert.rejects(pins.pinMany([plain, request(B)]), { name: 'ConsensusUnavailableError' })
    assert.deepEqual(await pins.pinMany([plain]), [undefined])
  })

  it('commit nothing if they change nothing, and keep the holders unless the copies change', async (t) => {
    const { apply, pins, log, state, world } = await openWrites(t)
    await apply(claim(A, { name: 'a', ...heldBy(2) }))
    world.hasRoom = false
    assert.deepEqual(
      [await pins.pinMany([request(A), request(A, { name: 'a' })]), log.length],
      [[undefined, undefined], 1]
    )
    await pins.pinMany([request(A, { name: 'b' })])
    assert.partialDeepStrictEqual(await state.get(A), { name: 'b', ...heldBy(2) })
    world.hasRoom = true
    await pins.pinMany([request(A, { userAllocations: [PEERS[1]!] })])
    assert.deepEqual((await state.get(A))?.allocations, [PEERS[1]])
    await apply(claim(B, heldBy(2)))
    await pins.pinMany([request(B, copies(2))])
    assert.deepEqual((await state.get(B))?.allocations, [PEERS[2], PEERS[0]])
  })

  it("start from a mirror's options without its expiry and marks, and never from an expired claim", async (t) => {
    const { apply, pins, state } = await openWrites(t)
    const expired = { name: 'expired', expireAtMs: 1000 }
    const copy = { name: 'copy', expireAtMs: LATER_MS, metadata: { [MIRRORED_FROM]: 'x' } }
    await apply(
      claim(A, copy, 'mirror:x'),
      claim(B, copy, 'mirror:x'),
      claim(C, expired),
      claim(D, expired),
      claim(D, {}, 'mirror:x')
    )
    await pins.pinMany([request(A), request(B, { name: 'mine' }), request(C), request(D)])
    const own = await Promise.all([A, B, C, D].map(async (cid) => claimOf(await state.claims(cid), 'operators')!))
    assert.deepEqual(
      own.slice(0, 3).map(({ name }) => name),
      ['copy', 'mine', '']
    )
    for (const { expireAtMs, metadata } of own) assert.deepEqual([expireAtMs, metadata], [undefined, {}])
  })

  it('overwrite a pin that is committed just before them only if they state an option', async (t) => {
    const { apply, pins, consensus, state } = await openWrites(t)
    const commit = consensus.logPins.bind(consensus)
    t.mock.method(consensus, 'logPins', async (...all: Parameters<typeof commit>) => {
      await apply(claim(A, { name: 'first' }), claim(B, { name: 'first' }))
      await commit(...all)
    })
    await pins.pinMany([request(A)])
    assert.equal((await state.get(A))?.name, 'first')
    await apply(unpin(B))
    await pins.pinMany([request(B, { name: 'second' }), request(C)])
    assert.equal((await state.get(B))?.name, 'second')
  })

  it('are refused one by one, and warn of an option of an upload that the pin overrules', async (t) => {
    const { apply, pins, stored } = await openWrites(t)
    const warned: unknown[] = []
    const warn = (_text: string, cid?: string) => void warned.push(cid)
    await apply(claim(A), claim(A, {}, 'mirror:x'), claim(D))
    const weaker = request(A, { expireAtMs: LATER_MS })
    await pins.pinMany([weaker], { claimant: 'mirror:x', warn })
    const refusals = await pins.pinMany([request(B, { origins: ['no address'] }), weaker, request(C)], {
      warn,
      upload: 'keep-name'
    })
    await pins.pin(D, weaker.options, { warn, upload: 'keep-name' })
    assert.deepEqual(
      [refusals.map(Boolean), warned, await stored(B, C)],
      [
        [true, false, false],
        [A, D],
        ['', 'operators']
      ]
    )
  })

  it('give a shard to its root, or to the upload while it has no root', async (t) => {
    const { pins, stored } = await openWrites(t)
    const shard = (cid: string, metadata = {}) => ({
      cid,
      options: options({ metadata }),
      part: { type: 'shard-pin', reference: undefined } as const
    })
    await pins.pinMany([shard(A), shard(B)])
    const refusals = await pins.pinMany([shard(B, { [SHARD_OF]: D }), shard(C, { [SHARD_OF]: A })])
    assert.deepEqual(codesOf(refusals), [undefined, 'invalid-pin'])
    assert.deepEqual(await stored(A, B, C), ['upload', `root:${D}`, ''])
  })
})

describe('an unpin', () => {
  it('for a claimant without a claim removes nothing', async (t) => {
    const { apply, pins, pinned } = await openWrites(t)
    await apply(claim(A))
    await assert.rejects(pins.unpin(A, { claimant: 'upload' }), { name: 'PinNotFoundError' })
    assert.deepEqual(await pinned(), [A])
  })

  it('of a shard whose root is gone removes all its claims', async (t) => {
    const { apply, pins, pinned } = await openWrites(t)
    const shard = { type: 'shard-pin', maxDepth: 1 } as const
    await apply(claim(A, shard, `root:${D}`), claim(B, shard, `root:${D}`), claim(B, shard, 'upload'))
    assert.deepEqual([(await pins.unpin(A)).cid, (await pins.unpin(B)).cid, await pinned()], [A, B, []])
  })

  it('of a root leaves the shards if it is refused, and otherwise moves them to the trash in the name of the caller', async (t) => {
    const { apply, pins, addSharded, pinned, entry } = await openWrites(t)
    const root = await addSharded(fileOf(2))
    const all = await pinned()
    await apply(protect(root))
    await assert.rejects(pins.unpin(root), { code: 'pin-protected' })
    assert.deepEqual(await pinned(), all)
    await apply(protect(root, false))
    await pins.unpin(root, { by: 'alice' })
    assert.deepEqual(await Promise.all(all.map(async (cid) => (await entry(cid))?.by)), ['alice', 'alice'])
  })
})

it('answers a change of the protection with the pin, unless that is removed meanwhile', async (t) => {
  const { apply, pins, consensus } = await openWrites(t)
  await apply(claim(A))
  assert.equal((await pins.protect(A, true)).protected, true)
  t.mock.method(consensus, 'logProtection', () => apply(protect(A, false), unpin(A)))
  await assert.rejects(pins.protect(A, false), { name: 'PinNotFoundError' })
})

it('falls back to the local state only for a default read without a quorum', async (t) => {
  const { pins, raft, consensus } = await openWrites(t)
  assert.equal(await pins.refresh('default'), false)
  raft.onBarrier = fail
  assert.deepEqual([await pins.refresh('local'), await pins.refresh('default')], [false, true])
  await assert.rejects(pins.allFollowed(), { name: 'ConsensusUnavailableError' })
  raft.onBarrier = async (signal) => (signal?.aborted ? fail() : 0)
  await assert.rejects(pins.refresh('default', { signal: AbortSignal.abort() }), { name: 'AbortError' })
  t.mock.method(consensus, 'readBarrier', fail)
  await assert.rejects(pins.refresh('default'), failure)
})
