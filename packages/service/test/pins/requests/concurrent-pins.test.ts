/** Requests that change the claims of one CID at the same time. */

import assert from 'node:assert/strict'
import { describe, it, type TestContext } from 'node:test'
import { defaultPinOptions, type PinOptionName, type PinOptions } from '@quorate/client/api'
import { beginAttempt } from '../../../src/pins/requests/pin-attempt.ts'
import { PIN_REQUESTS_LEVEL } from '../../../src/state/feature-levels.ts'
import { A, addOwner, copies, openWrites, pinOf } from '../../state/pins/write-fixtures.ts'

const LATER_MS = 4e12
const request = (changes: Partial<PinOptions> = {}) => ({
  cid: A,
  options: { ...defaultPinOptions, ...changes },
  stated: Object.keys(changes) as PinOptionName[]
})
async function open(t: TestContext) {
  const server = await openWrites(t)
  server.raft.level = PIN_REQUESTS_LEVEL
  return server
}
type Pins = Awaited<ReturnType<typeof openWrites>>['pins']
const add = (pins: Pins, changes: Partial<PinOptions> = {}) => {
  const { options, stated } = request(changes)
  return pins.pin(A, options, { stated })
}

describe('merging requests', () => {
  const senders = { pin: add, pinMany: (pins: Pins, changes: Partial<PinOptions>) => pins.pinMany([request(changes)]) }
  for (const [name, send] of Object.entries(senders))
    for (const isNew of [true, false])
      it(`all take effect with ${name} on ${isNew ? 'a new' : 'an existing'} pin`, async (t) => {
        const { pins } = await open(t)
        if (!isNew) await add(pins, { name: 'old', metadata: { a: 'old', b: 'old' } })
        const changes = [{ name: 'new' }, { expireAtMs: LATER_MS }, { metadata: { a: '1' } }, { metadata: { b: '2' } }]
        await Promise.all([copies(2), ...changes].map((one) => send(pins, one as Partial<PinOptions>)))
        const pin = (await pins.get(A))!
        assert.deepEqual(
          [pin.name, pin.expireAtMs, { ...pin.metadata }, pin.replicationFactorMax, pin.allocations.length],
          ['new', LATER_MS, { a: '1', b: '2' }, 2, 2]
        )
      })

  it('leave valid replication factors', async (t) => {
    const { pins } = await open(t)
    await add(pins, { replicationFactorMin: 1, replicationFactorMax: 3 })
    await Promise.all([add(pins, { replicationFactorMin: 3 }), add(pins, { replicationFactorMax: 2 })])
    const { replicationFactorMin, replicationFactorMax, allocations } = (await pins.get(A))!
    assert.ok(replicationFactorMin <= allocations.length && allocations.length <= replicationFactorMax)
  })

  it('change only their own options in the pin of an owner', async (t) => {
    const { apply, state } = await open(t)
    const claims = [
      { pin: pinOf(A, { name: 'new' }), bytes: 1, changes: ['name'] },
      { pin: pinOf(A, { expireAtMs: LATER_MS }), bytes: 1, changes: ['expireAtMs'] }
    ]
    await apply(addOwner(), { kind: 'owner-claim', owner: 'a', isUnlimited: false, claims })
    const { pin } = (await state.owners.pin('a', A))!
    assert.deepEqual([pin.name, pin.expireAtMs], ['new', LATER_MS])
  })
})

describe('the claim of a waiting request', () => {
  const begin = async (pins: Pins) => (await beginAttempt(pins.attempt.bind(pins), A, defaultPinOptions, {}))!

  it('ends with the last request, and leaves nothing in the trash', async (t) => {
    const { pins, entry } = await open(t)
    const [first, second] = [await begin(pins), await begin(pins)]
    await first[Symbol.asyncDispose]()
    assert.equal((await pins.get(A))?.mode, 'recursive')
    await second[Symbol.asyncDispose]()
    assert.deepEqual([await pins.get(A), await entry(A)], [undefined, undefined])
  })

  it('leaves a direct pin as it was', async (t) => {
    const { pins } = await open(t)
    await add(pins, { mode: 'direct', name: 'mine' })
    const before = await pins.get(A)
    await (await begin(pins))[Symbol.asyncDispose]()
    assert.deepEqual(await pins.get(A), before)
  })

  it('ends although the pin is protected, if another claim keeps that pin', async (t) => {
    const { pins, stored } = await open(t)
    await add(pins, { mode: 'direct', protected: true })
    await (await begin(pins))[Symbol.asyncDispose]()
    assert.deepEqual([await stored(A), (await pins.get(A))?.protected], [['operators'], true])
  })

  it('leaves a pin that was made meanwhile', async (t) => {
    const { pins, consensus, stored } = await open(t)
    const onlyNew = () => consensus.logNewPin(pinOf(A))
    for (const make of [() => add(pins), () => pins.pinMany([request()]), onlyNew]) {
      const attempt = await begin(pins)
      await make()
      await attempt[Symbol.asyncDispose]()
      assert.deepEqual([await stored(A), (await pins.get(A))?.expireAtMs], [['operators'], undefined])
      await pins.unpin(A)
    }
  })

  it('does not keep another claim out of the trash', async (t) => {
    const { pins, entry } = await open(t)
    const claimant = 'mirror:dc2'
    await pins.pinMany([request({ name: 'theirs' })], { claimant })
    await using _attempt = await begin(pins)
    await pins.unpin(A, { claimant })
    assert.equal((await entry(A))?.pin.name, 'theirs')
  })
})
