/** Which claims each pin command adds or removes, and when it is refused. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import type { Claimant, PinsetChange } from '@quorate/ports'
import type { Operation } from '../../../src/state/log/ops.ts'
import { cidToBytes, encodePin } from '../../../src/state/pins/pin-codec.ts'
import { PEERS } from '../../pins/single-server.ts'
import { DIRECT } from '../owner-fixtures.ts'
import {
  A,
  addOwner,
  B,
  C,
  claim,
  copies,
  D,
  erase,
  LARGE,
  largeClaims,
  openWrites,
  ownerClaim,
  pinOf,
  protect,
  REMOVAL,
  replace,
  unpin
} from './write-fixtures.ts'

const scope = { claimant: 'operators' } as const
const SUPERSEDED: Claimant = `superseded:${B}`

describe('an unpin', () => {
  it('by a mirror removes its own claim, and by the operators all but those of owners and replacements', async (t) => {
    const { apply, stored, entry } = await openWrites(t)
    await apply(addOwner(), ownerClaim(A), claim(A), replace(A, B), {
      kind: 'purge',
      entries: [{ cidBytes: cidToBytes(A), ...REMOVAL }]
    })
    await apply(
      claim(A, { name: 'mine', ...DIRECT }),
      claim(A, DIRECT, 'mirror:x'),
      claim(A, DIRECT, 'upload'),
      claim(A, DIRECT, 'mirror:y')
    )
    await apply(unpin(A, 'mirror:y'))
    assert.deepEqual(
      [await stored(A), await entry(A)],
      [[`operators mirror:x upload ${SUPERSEDED} owner:a`], undefined]
    )
    await apply(unpin(A))
    assert.deepEqual(await stored(A), [`${SUPERSEDED} owner:a`])
    assert.partialDeepStrictEqual(await entry(A), { ...REMOVAL, pin: { name: 'mine', mode: 'direct' } })
  })

  it('is refused for a missing, hidden or protected pin, and for a claim that does not exist', async (t) => {
    const { apply, attempt, stored } = await openWrites(t)
    await apply(claim(A), replace(A, B), claim(B, {}, 'mirror:x'), protect(B))
    assert.equal(await attempt(unpin(C), unpin(A), unpin(B, 'upload')), 'PIN_NOT_FOUND,PIN_NOT_FOUND,PIN_NOT_FOUND')
    assert.equal(await attempt(unpin(B), unpin(B, 'mirror:x')), 'PIN_PROTECTED,PIN_PROTECTED')
    assert.deepEqual(await stored(A, B), [SUPERSEDED, 'operators mirror:x'])
  })

  it('of an unchanged claim compares and removes only that claim', async (t) => {
    const { apply, attempt, stored } = await openWrites(t)
    const unchanged = (cid: string, name: string, more = {}): Operation => ({
      kind: 'unpin-unchanged',
      pin: pinOf(cid, { name }),
      ...more
    })
    await apply(claim(A, { name: 'new' }), claim(A, { timestampMs: 1.8e12 }, 'mirror:x'), claim(B, { name: 'new' }))
    assert.equal(await attempt(unchanged(A, 'old', { scope }), unchanged(B, 'old')), 'PIN_CHANGED,PIN_CHANGED')
    await apply(unchanged(A, 'new', { scope }), unchanged(B, 'new'))
    assert.deepEqual(await stored(A, B), ['mirror:x', ''])
  })

  it('of a shard needs its root to be gone, or to have the last shard that the command names', async (t) => {
    const { apply, attempt, stored } = await openWrites(t)
    const claimant: Claimant = `root:${A}`
    const release = (reference: string): Operation => ({ kind: 'unpin', cid: B, scope: { claimant, reference } })
    const shard = claim(B, { type: 'shard-pin', maxDepth: 1 }, claimant)
    await apply(claim(A, { type: 'meta-pin', reference: C }), shard)
    assert.equal(await attempt(unpin(B), release(D)), 'PIN_NEEDED,PIN_NEEDED')
    await apply(release(C), shard, claim(A), release(D))
    assert.deepEqual(await stored(B), [''])
  })
})

describe('a replacement', () => {
  it('changes neither pin if one of them is refused', async (t) => {
    const { apply, attempt, stored, entry } = await openWrites(t)
    await apply(claim(A), claim(C, { type: 'meta-pin', reference: A }), ...erase(D))
    const refused = [replace(A, D), replace(C, B), { ...replace(A, B), scope: undefined }, replace(A, B, 'mirror:x')]
    assert.equal(await attempt(...refused), 'CONTENT_ERASED,INVALID_CLAIM,INVALID_CLAIM,PIN_NOT_FOUND')
    assert.deepEqual([await stored(A, B, C), await entry(A)], [['operators', '', 'operators'], undefined])
  })

  it('by a mirror supersedes only its own claim, and a superseded claim cannot be replaced again', async (t) => {
    const { apply, attempt, stored } = await openWrites(t)
    await apply(claim(A), claim(A, {}, 'mirror:x'), { ...replace(A, B, 'mirror:x'), pin: undefined })
    assert.equal(await attempt(replace(A, C, SUPERSEDED)), 'INVALID_CLAIM')
    assert.deepEqual(await stored(A, B, C), [`operators ${SUPERSEDED}`, '', ''])
  })

  it('never shortens the retention period when it ends', async (t) => {
    const { apply, entry } = await openWrites(t)
    const kept: unknown[] = []
    for (const removal of [
      { ...REMOVAL, keptUntilMs: 5000 },
      { ...REMOVAL, keptUntilMs: undefined },
      undefined,
      { ...REMOVAL, removedAtMs: 2000, keptUntilMs: 9001 }
    ]) {
      await apply(claim(A), replace(A, B), { ...unpin(A, SUPERSEDED), removal })
      kept.push([(await entry(A))?.removedAtMs, (await entry(A))?.keptUntilMs])
    }
    assert.deepEqual(
      kept,
      [9000, 9000, 9000, 9001].map((untilMs) => [1000, untilMs])
    )
  })

  it('leaves protected content to the operators when it ends, unless another claim keeps all of it', async (t) => {
    const { apply, stored, state } = await openWrites(t)
    for (const [cid, options] of [
      [A, DIRECT],
      [C, {}]
    ] as const)
      await apply(claim(cid), replace(cid, B), claim(cid, options, 'mirror:x'), protect(cid), unpin(cid, SUPERSEDED))
    assert.deepEqual(
      [await stored(A, C), (await state.get(A))?.mode],
      [['operators mirror:x', 'mirror:x'], 'recursive']
    )
  })

  it('tells listeners when the old pin is hidden, and names its successor when it is removed', async (t) => {
    const { apply, changes } = await openWrites(t)
    await apply(
      claim(A),
      replace(A, B),
      { kind: 'reallocate', cid: A, from: [], to: [] },
      unpin(A, SUPERSEDED),
      unpin(B)
    )
    const seen: Partial<Record<'type' | 'hidden' | 'successor' | 'claims' | 'before', unknown>>[] = []
    changes.follow((change: PinsetChange) => void seen.push(change), 0)
    assert.deepEqual(
      seen.map(({ type, hidden, successor, claims, before }) => [type, hidden, successor, !!claims, !!before]),
      [
        ['pin', undefined, undefined, false, false],
        ['pin', undefined, undefined, false, false],
        ['pin', 'now', undefined, true, true],
        ['pin', 'already', undefined, true, true],
        ['unpin', 'already', B, false, false],
        ['unpin', undefined, undefined, false, false]
      ]
    )
  })
})

describe('a batch', () => {
  it('skips the pins that the operators have changed after its time, whatever owners have done', async (t) => {
    const { apply, stored, state } = await openWrites(t)
    const [older, newer] = [{ timestampMs: 2000 }, { timestampMs: 3000 }]
    await apply(
      addOwner(),
      claim(A, older),
      ownerClaim(A, newer),
      claim(B, newer),
      claim(C, newer),
      ownerClaim(D, newer)
    )
    const pins = [C, D].map((cid) => encodePin(pinOf(cid, { name: 'imported' })))
    await apply({ kind: 'batch', pins, unpins: [A, B].map(cidToBytes), untilMs: 2000, scope })
    assert.deepEqual(
      [await stored(A, B, D), (await state.get(C))?.name],
      [['owner:a', 'operators', 'operators owner:a'], '']
    )
  })

  it('reports an erased pin, and applies the others', async (t) => {
    const { apply, attempt, pinned } = await openWrites(t)
    await apply(...erase(A))
    const pins = [A, B].map((cid) => encodePin(pinOf(cid)))
    assert.equal(await attempt({ kind: 'batch', pins, unpins: [], scope }), 'CONTENT_ERASED')
    assert.deepEqual(await pinned(), [B])
  })
})

it('moves a pin only from its present holders, and protects only a listed pin', async (t) => {
  const { apply, attempt, state } = await openWrites(t)
  const [from, to] = [PEERS.slice(0, 1), PEERS.slice(1, 2)]
  const move = (cid: string): Operation => ({ kind: 'reallocate', cid, from, to })
  await apply(claim(A, { ...copies(1), allocations: from }), replace(A, B), move(A))
  assert.equal(
    await attempt(move(A), move(C), protect(A), protect(C)),
    'PIN_CHANGED,PIN_NOT_FOUND,PIN_NOT_FOUND,PIN_NOT_FOUND'
  )
  assert.deepEqual([(await state.get(A))?.allocations, await state.isHidden(A)], [to, true])
})

it('lets a command without a scope drop neither the protection nor the claims of a pin', async (t) => {
  const { apply, stored, state } = await openWrites(t)
  await apply(claim(A), protect(A), claim(B, {}, 'mirror:x'))
  for (const cid of [A, B]) await apply({ kind: 'pin', pin: pinOf(cid, { name: 'again' }) })
  assert.partialDeepStrictEqual(await state.get(A), { name: 'again', protected: true })
  assert.deepEqual([await stored(B), state.count()], [['operators mirror:x'], 2])
})

it('lets an owner only remove claims with the commands of the operators', async (t) => {
  const { apply, attempt, stored } = await openWrites(t)
  const batch = { kind: 'batch', pins: [], unpins: [cidToBytes(A)], scope: { claimant: 'owner:a' } } as const
  await apply(addOwner(), ownerClaim(A), claim(A))
  const refused = [claim(B, {}, 'owner:a'), replace(A, B, 'owner:a'), { ...batch, pins: [encodePin(pinOf(B))] }]
  assert.equal(await attempt(...refused), 'INVALID_CLAIM,INVALID_CLAIM,INVALID_CLAIM')
  assert.equal(
    await attempt({ kind: 'unpin-unchanged', pin: pinOf(A, { timestampMs: 1000 }), scope: batch.scope }),
    'PIN_CHANGED'
  )
  assert.deepEqual(await stored(A, B), ['operators owner:a', ''])
  await apply(batch)
  assert.deepEqual(await stored(A), ['operators'])
})

it('limits the growth of a stored pin first for owners, then for mirrors, and never for the operators', async (t) => {
  const { apply, attempt } = await openWrites(t)
  const large = largeClaims(A, 13)
  await apply(addOwner(), ...large.slice(0, 9), ownerClaim(A), large[9]!, ownerClaim(A), {
    ...unpin(A, 'owner:a'),
    removal: undefined
  })
  assert.equal(await attempt(ownerClaim(A)), 'TOO_MANY_CLAIMS')
  await apply(...large.slice(10, 12))
  assert.equal(await attempt(large[12]!), 'TOO_MANY_CLAIMS')
  await apply(claim(A, LARGE), large[0]!)
  // The name of a superseded claim is longer than the name of the mirror.
  assert.equal(await attempt(replace(A, B, 'mirror:0')), 'TOO_MANY_CLAIMS')
  await apply(replace(A, B))
})

it('erases only the claims that an ending selects, together with the trash entry', async (t) => {
  const { apply, stored, entry } = await openWrites(t)
  await apply(addOwner())
  for (const cid of [A, B, C])
    await apply(claim(cid), unpin(cid), claim(cid), claim(cid, {}, 'mirror:x'), ownerClaim(cid))
  await apply(...erase(D, [{ cid: A }, { cid: B, claimant: 'mirror:x' }, { cid: C, claimant: 'owner:a' }]))
  assert.deepEqual(await stored(A, B, C), ['owner:a', 'operators owner:a', 'operators mirror:x'])
  assert.deepEqual([await entry(A), await entry(B), (await entry(C))?.by], [undefined, undefined, 'x'])
})
