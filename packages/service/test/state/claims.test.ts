/** The rules of claims as properties, and their commands on the real state. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { MalformedError } from '@quorate/base'
import { defaultPinOptions, isPrivate, isWithheld, type Pin } from '@quorate/client/api'
import type { Claimant } from '@quorate/ports'
import * as fc from 'fast-check'
import { claimsOfMirror } from '../../src/features/datacenters/mirrors/mirror-claims.ts'
import { encodeOperation } from '../../src/state/log/ops.ts'
import { decodeOperation } from '../../src/state/log/read-op.ts'
import { type ClaimedPin, claimOf, withClaim, withoutClaim } from '../../src/state/pins/claims.ts'
import { decodePin, encodePin } from '../../src/state/pins/pin-codec.ts'
import { decodeClaims, encodeClaims } from '../../src/state/pins/stored-claims.ts'
import { HOUR_MS, openServer, openState, PEERS } from '../pins/single-server.ts'
import { testCid, testPin } from './fixtures.ts'

const cid = testCid(1)
const claimants = fc.constantFrom<Claimant>('operators', 'upload', 'series:a', 'series:b', 'mirror:dc1')
const claimedPins = fc
  .record({
    peers: fc.shuffledSubarray(PEERS),
    isDirect: fc.boolean(),
    expireAtMs: fc.constantFrom(undefined, 1000, 2000),
    metadata: fc.constantFrom({}, { 'mirrored-from': 'dc1' }, { 'managed-by-quorate': 'x' }, { 'car-part-of': 'x' })
  })
  .map(({ peers, isDirect, ...more }) =>
    testPin(1, {
      ...more,
      allocations: peers,
      replicationFactorMin: peers.length || -1,
      replicationFactorMax: peers.length || -1,
      ...(isDirect && { mode: 'direct', maxDepth: 0 })
    })
  )
const copies = ({ allocations }: Pin): number => allocations.length || PEERS.length

describe('the pin of some claims', () => {
  it('publishes nothing for the trash of an owner, but stays public for its placement', () => {
    const removed = withClaim(undefined, { claimant: 'owner:x/trash', pin: testPin(1, { isRemoved: true }) })
    const beside = (options: Partial<Pin>): ClaimedPin =>
      decodeClaims(encodeClaims(withClaim(removed, { claimant: 'operators', pin: testPin(1, options) })), new Map())
    const flagsOf = ({ pin }: ClaimedPin) => [isPrivate(pin), isWithheld(pin)]
    assert.deepEqual(flagsOf(beside({})), [false, false])
    assert.deepEqual(flagsOf(beside({ private: true })), [true, true])
    assert.deepEqual(flagsOf(beside({ mode: 'direct', maxDepth: 0 })), [false, true])
    assert.deepEqual(flagsOf(withoutClaim(beside({}), 'operators')!), [false, true])
  })

  it('keeps as much as the latest claim of each holder asks for, and no more than one of them does', async () => {
    const steps = fc.array(fc.tuple(claimants, fc.option(claimedPins, { nil: undefined })), { maxLength: 12 })
    const property = fc.property(steps, (changes) => {
      const model = new Map<Claimant, Pin>()
      let claimed: ClaimedPin | undefined
      for (const [claimant, claim] of changes) {
        if (claim === undefined) model.delete(claimant)
        else model.set(claimant, claim)
        claimed = claim ? withClaim(claimed, { claimant, pin: claim }) : claimed && withoutClaim(claimed, claimant)
        assert.deepEqual(new Set(claimed?.claims.map((one) => one.claimant)), new Set(model.keys()))
        if (claimed === undefined) continue
        const [{ pin }, asked] = [claimed, [...model.values()]]
        const most = Math.max(...asked.map(copies))
        assert.equal(pin.mode, asked.some(({ mode }) => mode === 'recursive') ? 'recursive' : 'direct')
        assert.equal(pin.expireAtMs ?? Infinity, Math.max(...asked.map(({ expireAtMs }) => expireAtMs ?? Infinity)))
        assert.equal(pin.replicationFactorMin === -1 ? PEERS.length : pin.replicationFactorMin, most)
        assert.ok(pin.allocations.length === 0 || pin.allocations.length === most)
        if (model.has('operators')) assert.deepEqual(pin.metadata, model.get('operators')!.metadata)
        // Also with a mark, a claim is read as that of its holder.
        assert.deepEqual(
          JSON.stringify(sorted(decodeClaims(encodeClaims(claimed), new Map()))),
          JSON.stringify(sorted(claimed))
        )
      }
    })
    await fc.assert(property, { numRuns: 300 })
  })

  it('is stored as its record alone if only the operators have one', () => {
    const pin = testPin(1, { name: 'plain', metadata: { a: 'b' } })
    assert.deepEqual(encodeClaims({ pin, claims: [{ claimant: 'operators', pin }] }), encodePin(pin))
  })
})

const sorted = ({ pin, claims }: ClaimedPin) => [
  encodePin(pin),
  claims.map((one) => [one.claimant, encodePin(one.pin)])
]

describe('damaged bytes', () => {
  const stored = encodeClaims(
    withClaim(withClaim(undefined, { claimant: 'upload', pin: testPin(1) }), { claimant: 'series:a', pin: testPin(1) })
  )
  const command = encodeOperation({
    kind: 'unpin',
    cid,
    scope: { claimant: `root:${cid}`, replaces: 'upload', reference: cid }
  })
  const damaged = (bytes: Uint8Array) =>
    fc
      .tuple(fc.nat(bytes.length - 1), fc.nat(255), fc.nat(8))
      .map(([at, value, cut]) => bytes.with(at, value).subarray(0, bytes.length - cut))

  it('of stored claims are read, or refused as malformed', async () => {
    await fc.assert(
      fc.property(damaged(stored), (bytes) => {
        try {
          assert.ok(decodeClaims(bytes, new Map()).claims.length > 0)
        } catch (error) {
          assert.ok(error instanceof MalformedError, String(error))
        }
      }),
      { numRuns: 1000 }
    )
  })

  it('of a command with a scope get a result, and do not stop the state', async (t) => {
    const state = await openState(t)
    const payloads = await fc.sample(damaged(command), { numRuns: 1000 })
    assert.ok(payloads.some((payload) => decodeOperation(payload).kind === 'error'))
    const results = await state.apply(
      payloads.map((payload, at) => ({ index: at + 1, payload })),
      payloads.length
    )
    assert.equal(results.length, payloads.length)
  })
})

describe('the claims in the state', () => {
  it('reach readers as the record of an ordinary pin, and survive a snapshot', async (t) => {
    const { state, pins } = await openServer(t)
    await pins.pin(cid, { ...defaultPinOptions, name: 'mine' })
    await pins.pinMany([{ cid, options: defaultPinOptions }], { claimant: 'mirror:dc1' })
    const view = await state.view()
    const pages = [await Array.fromAsync(state.pages()), await Array.fromAsync(view.pages())]
    await view.close()
    for (const [page] of pages) assert.equal(decodePin(page![0]!.record).pin.name, 'mine')
    const [copy, snapshot] = [await openState(t), await state.snapshot()]
    await copy.restore(snapshot.index, snapshot.chunks(t.signal))
    await snapshot.close()
    assert.deepEqual([await copy.claims(cid), copy.count()], [await state.claims(cid), 1])
  })

  it('have a limit, which does not hold for the operators', async (t) => {
    const { pins } = await openServer(t)
    const options = { ...defaultPinOptions, metadata: { large: 'x'.repeat(60_000) } }
    const claimAll = async () => {
      for (let at = 0; at < 20; at++) await pins.pinMany([{ cid, options }], { claimant: `series:${at}` })
    }
    await assert.rejects(claimAll, { name: 'InvalidPinError', message: /would have \d+ bytes/ })
    await pins.pin(cid, options)
    assert.equal((await pins.claims(cid)).claims[0]?.holder, 'operators')
  })

  it('expire one by one, and the trash keeps what a removed claim has kept', async (t) => {
    const { pins, state, sweep, claimants: claimantsOf } = await openServer(t)
    await pins.pinMany([{ cid, options: { ...defaultPinOptions, mode: 'direct' } }], { claimant: 'mirror:dc1' })
    await pins.pin(cid, { ...defaultPinOptions, expireAtMs: Date.now() + HOUR_MS })
    await sweep(0)
    assert.deepEqual(await claimantsOf(cid), ['operators', 'mirror dc1'])
    await sweep(2 * HOUR_MS)
    assert.deepEqual([(await state.get(cid))?.mode, await claimantsOf(cid)], ['direct', ['mirror dc1', 'trash expiry']])
  })

  it('keep a pin of the operators that has the marks of a mirror or an upload', async (t) => {
    const server = await openServer(t)
    const metadata = { 'mirrored-from': 'dc1', 'car-part-of': 'x' }
    await server.pins.pin(cid, { ...defaultPinOptions, metadata, expireAtMs: Date.now() + HOUR_MS })
    const { ours, unpinUnchanged } = claimsOfMirror('dc1', server)
    assert.equal(await ours.get(cid), undefined)
    assert.equal(await unpinUnchanged((await server.state.get(cid))!, {}), false)
    await assert.rejects(server.pins.unpin(cid, { claimant: 'upload' }), { name: 'PinNotFoundError' })
    assert.deepEqual(await server.claimants(cid), ['operators'])
  })

  it('let a mirror remove a copy from before claims existed, and not the pin that the operators have added', async (t) => {
    const server = await openServer(t)
    const { ours, unpinUnchanged } = claimsOfMirror('dc1', server)
    for (const number of [1, 2])
      await server.consensus.commit({ kind: 'pin', pin: testPin(number, { metadata: { 'mirrored-from': 'dc1' } }) })
    await server.pins.pinMany([{ cid, options: defaultPinOptions, stated: [] }])
    for await (const copy of ours.list()) assert.equal(await unpinUnchanged(copy, {}), true)
    assert.deepEqual([await server.pinned(), await server.claimants(cid)], [[cid], ['operators']])
  })

  it('get one of the operators from a backup or the trash, although a mirror has pinned the content since', async (t) => {
    for (const from of ['backup', 'trash']) {
      const { pins, state, backups, trash } = await openServer(t)
      await pins.pin(cid, { ...defaultPinOptions, name: 'mine' })
      const saved = await pins.unpin(cid)
      await pins.pinMany([{ cid, options: defaultPinOptions }], { claimant: 'mirror:dc1' })
      assert.deepEqual(await backups.pins([cid], { signal: t.signal }), [undefined])
      if (from === 'backup') await backups.restorePins([saved], { signal: t.signal })
      else await Array.fromAsync(trash.restore({ cids: [cid] }))
      assert.equal(claimOf(await state.claims(cid), 'operators')?.name, 'mine')
    }
  })
})
