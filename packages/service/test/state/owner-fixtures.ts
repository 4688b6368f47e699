/** Random commands of three owners and the operators on a few CIDs, and what must hold after each of them. */

import assert from 'node:assert/strict'
import type { Pin } from '@quorate/client/api'
import type { Claimant } from '@quorate/ports'
import { ownerIn, withOwner } from '@quorate/rules'
import * as fc from 'fast-check'
import type { Operation } from '../../src/state/log/ops.ts'
import { cidsOf, claimantOf, type Series } from '../../src/state/names/series.ts'
import { isListed, type OwnedContent } from '../../src/state/owners/owned-content.ts'
import { storedBytesOf } from '../../src/state/owners/owner-bounds.ts'
import type { NewClaim } from '../../src/state/owners/owner-ops.ts'
import {
  type ClaimedPin,
  claimOf,
  isOfOwner,
  isSuperseded,
  OPERATORS,
  ownerClaimant,
  ownerOf,
  successorOf
} from '../../src/state/pins/claims.ts'
import { cidToBytes, encodePin } from '../../src/state/pins/pin-codec.ts'
import type { PinsetState } from '../../src/state/pinset-state.ts'
import { PEERS } from '../pins/single-server.ts'
import { testCid, testPin } from './fixtures.ts'

/** One name begins with another, and one is also a word in holders. */
export const OWNERS = ['a', 'a0', 'trash']
export const CIDS = [1, 2, 3].map(testCid)
export const DIRECT = { mode: 'direct', maxDepth: 0 } as const
export const NO_LIMITS = { quotaBytes: 0, maxPins: 0, maxCopies: 0 }

/** All that the commands can change. */
export interface Contents {
  readonly pins: ReadonlyMap<string, ClaimedPin>
  readonly owned: readonly OwnedContent[]
  readonly series: ReadonlyMap<string, Series>
}

export async function readContents(state: PinsetState): Promise<Contents> {
  const view = await state.view()
  const owned = (await Array.fromAsync(view.ownedPages())).flat()
  await view.close()
  const pins = new Map(await Array.fromAsync(state.listClaims(), (claimed) => [claimed.pin.cid, claimed] as const))
  return { pins, owned, series: state.series() }
}

const maybe = <T>(arbitrary: fc.Arbitrary<T>, freq = 2) => fc.option(arbitrary, { nil: undefined, freq })
const rarely = fc.nat(4).map((number) => number === 4)
const cid = fc.constantFrom(...CIDS)
const time = fc.constantFrom(1000, 2000, 3000)

const pins = fc
  .record({ cid, peers: fc.shuffledSubarray(PEERS), isDirect: rarely, expireAtMs: maybe(time), timestampMs: time })
  .map(({ peers, isDirect, ...more }) =>
    testPin(1, {
      ...more,
      allocations: peers,
      replicationFactorMin: peers.length || -1,
      replicationFactorMax: peers.length || -1,
      ...(isDirect && DIRECT)
    })
  )

const choices = fc.record({
  owner: fc.constantFrom(...OWNERS),
  pin: pins,
  other: pins,
  isMeasured: fc.boolean(),
  isRare: rarely,
  replaces: maybe(cid),
  pick: fc.nat(100),
  limits: fc.record({ quotaBytes: fc.constantFrom(0, 150, 350), maxPins: fc.nat(2), maxCopies: fc.nat(2) }),
  removal: fc.record({ removedAtMs: time, keptUntilMs: maybe(fc.constantFrom(4500, 9000)), by: fc.constant('x') })
})
type Choices = typeof choices extends fc.Arbitrary<infer T> ? T : never

const sizeOf = ({ cid, mode }: Pin): number => (mode === 'direct' ? 10 : 100) * (1 + CIDS.indexOf(cid))
/** All CIDs have blocks of this size in common. */
const SHARED_BYTES = 8
const named = (pin: Pin, name: string): Pin => ({ ...pin, name, metadata: { by: name }, origins: [`/dns/${name}`] })
const pickOf = <T>(items: readonly T[], { pick }: Choices): T | undefined => items[pick % items.length]
const operators = { claimant: OPERATORS } as const

/** One replacement in four is made as below feature level 10. */
const sharedIn = ({ pick }: Choices): number | undefined => (pick % 4 === 0 ? undefined : SHARED_BYTES)

function claimBy(chosen: Choices, pin: Pin): NewClaim {
  const { owner, isMeasured, replaces } = chosen
  return {
    pin: named(pin, owner),
    bytes: isMeasured ? sizeOf(pin) : undefined,
    replaces,
    sharedBytes: (replaces && sharedIn(chosen)) || undefined
  }
}

/** Publishes a version and keeps two, or ends the series. */
function seriesWrite(owner: string | undefined, { pin, isRare, removal }: Choices, { series }: Contents): Operation {
  const id = withOwner(owner, 'key')
  const { revision = 0, versions: former = [] } = series.get(id) ?? {}
  const all = [{ number: 1, cid: pin.cid, atMs: 1, by: '' }, ...former.filter((version) => version.cid !== pin.cid)]
  const [versions, retired] = isRare ? [[], []] : [all.slice(0, 2), all.slice(2).map((version) => version.cid)]
  return {
    kind: 'series-write',
    series: { id, revision, keep: 2, lastNumber: 1, versions, pending: [], retired },
    pin: isRare ? undefined : named(pin, owner ?? OPERATORS),
    scope: { claimant: claimantOf({ id }), ...(owner !== undefined && { bytes: sizeOf(pin) }) },
    removal
  }
}

/** Each makes a command that fits the present state, so that most of them have an effect. */
const MAKERS: Readonly<Record<string, (chosen: Choices, contents: Contents) => Operation | undefined>> = {
  create: ({ owner }) => ({ kind: 'owner-create', owner, limits: NO_LIMITS, createdMs: 5 }),
  set: ({ owner, limits }) => ({ kind: 'owner-set', owner, limits }),
  remove: ({ owner }) => ({ kind: 'owner-remove', owner }),
  claim(chosen) {
    const { owner, pin, other, isRare, removal } = chosen
    const claims = (isRare ? [pin, other] : [pin]).map((each) => claimBy(chosen, each))
    return { kind: 'owner-claim', owner, claims, isUnlimited: false, removal }
  },
  upload({ owner, pin }) {
    const claims = [{ pin, bytes: sizeOf(pin), isUnpinned: true }]
    return { kind: 'owner-claim', owner, claims, isUnlimited: false }
  },
  settle(chosen, { owned }) {
    const requests = owned.flatMap(({ owner, request }) => (request === undefined ? [] : { owner, ...request }))
    const { owner, pin, replaces } = pickOf(requests, chosen) ?? { ...chosen, replaces: undefined }
    const claim = { pin, replaces, sharedBytes: sharedIn(chosen), bytes: chosen.isRare ? undefined : sizeOf(pin) }
    return { kind: 'owner-settle', owner, claim, error: chosen.isRare ? 'not found' : '', removal: chosen.removal }
  },
  release: ({ owner, pin, removal }) => ({
    kind: 'unpin',
    cid: pin.cid,
    scope: { claimant: ownerClaimant(owner) },
    removal
  }),
  expire(chosen, { pins: all, owned }) {
    const requests = owned.flatMap(({ owner, request }) =>
      request ? { claimant: ownerClaimant(owner), ...request } : []
    )
    const claim = pickOf([...[...all.values()].flatMap(({ claims }) => claims), ...requests], chosen)
    return (
      claim && { kind: 'unpin-unchanged', pin: claim.pin, scope: { claimant: claim.claimant }, removal: chosen.removal }
    )
  },
  purge: ({ owner }, { owned }) => ({
    kind: 'purge',
    scope: { claimant: ownerClaimant(owner, 'trash') },
    entries: owned.flatMap(({ cid, removed }) => (removed ? { ...removed, cidBytes: cidToBytes(cid) } : []))
  }),
  sweep: ({ owner, isRare }, { owned }) => ({
    kind: 'owner-sweep',
    owner,
    swept: owned.flatMap(({ cid, left }) => (left ? { cid, index: left.index, remains: isRare } : []))
  }),
  endUploads: ({ owner }) => ({
    kind: 'batch',
    pins: [],
    unpins: CIDS.map(cidToBytes),
    scope: { claimant: ownerClaimant(owner, 'upload') }
  }),
  ownerSeries: (chosen, contents) => seriesWrite(chosen.owner, chosen, contents),
  series: (chosen, contents) => seriesWrite(undefined, chosen, contents),
  pin: ({ pin, isRare }) => ({ kind: 'pin', pin: named(pin, OPERATORS), scope: isRare ? undefined : operators }),
  shard: ({ pin }) => ({
    kind: 'pin',
    pin: { ...pin, type: 'meta-pin', mode: 'recursive', maxDepth: -1, reference: testCid(9), allocations: [] },
    scope: operators
  }),
  unpin: ({ pin, removal, isRare }) => ({
    kind: 'unpin',
    cid: pin.cid,
    removal,
    scope: isRare ? undefined : operators
  }),
  replace: ({ pin, other, removal }) =>
    pin.cid === other.cid
      ? undefined
      : { kind: 'replace', old: other.cid, successor: pin.cid, pin: named(pin, OPERATORS), scope: operators, removal },
  import: ({ pin, other, removal }) => ({
    kind: 'batch',
    pins: [encodePin(pin)],
    unpins: [cidToBytes(other.cid)],
    untilMs: 2000,
    scope: operators,
    removal
  }),
  protect: ({ pin, isRare }) => ({ kind: 'protect', cid: pin.cid, protected: isRare }),
  move: ({ pin }, { pins: all }) => ({
    kind: 'reallocate',
    cid: pin.cid,
    from: all.get(pin.cid)?.pin.allocations ?? [],
    to: pin.allocations
  })
}

const makers = fc.constantFrom(
  ...Object.keys(MAKERS),
  'claim',
  'claim',
  'claim',
  'settle',
  'release',
  'release',
  'purge'
)

export type Move = (contents: Contents) => Operation | undefined

export const drawMoves = async (seed: number, count: number): Promise<Move[]> =>
  (await fc.sample(fc.noBias(fc.tuple(makers, choices)), { seed, numRuns: count })).map(
    ([name, chosen]): Move =>
      (contents) =>
        MAKERS[name]!(chosen, contents)
  )

/** The owner whose command it is; undefined for the operators. */
export const authorOf = (operation: Operation): string | undefined =>
  'owner' in operation ? operation.owner : ownerOf(('scope' in operation && operation.scope?.claimant) || '')

const needOf = (pin: Pin | undefined) =>
  pin && [pin.replicationFactorMin, pin.replicationFactorMax, pin.expireAtMs, pin.timestampMs]

export async function checkInvariants(state: PinsetState, { pins: all, owned, series }: Contents): Promise<void> {
  assert.equal(state.count(), all.size)
  for (const { owner } of owned) assert.ok(state.owners.all.has(owner), `${owner} was removed with a record`)
  const superseded = [...all.values()].filter(({ claims }) => claims.some(successorOf))
  assert.deepEqual((await Array.fromAsync(state.supersededPages())).flat(), superseded)
  for (const { pin, claims } of all.values()) assert.equal(await state.isHidden(pin.cid), claims.every(isSuperseded))
  for (const [name, { pins: count, bytes, supersededBytes, pending, failed, unpinned, trashed }] of state.owners.all) {
    const own = owned.filter(({ owner }) => owner === name)
    const kept = own.filter(({ claims }) => claims.length > 0)
    assert.ok(kept.length === 0 || kept.some(({ newer }) => newer === undefined), 'the shared blocks count for no CID')
    for (const { cid, newer } of own)
      assert.ok(
        !newer || kept.some((one) => one.cid === newer.cid && one.older?.includes(cid)),
        `${cid} counts too little`
      )
    const waiting = own.filter(({ request }) => request?.error === '')
    assert.deepEqual(
      { count, bytes: bytes + supersededBytes, pending, failed, unpinned, trashed },
      {
        count: own.filter(({ request, claims }) => request !== undefined || claims.some(isListed)).length,
        bytes: own.reduce((sum, content) => sum + content.bytes - (content.newer?.sharedBytes ?? 0), 0),
        pending: waiting.length,
        failed: own.filter(({ request }) => request?.error).length,
        unpinned: own.filter(({ claims }) => claims.some(({ claimant }) => claimant.endsWith('/upload'))).length,
        trashed: own.filter(({ removed }) => removed).length
      }
    )
    const { isBounded, storedBytes } = state.owners.all.get(name)!
    assert.equal(storedBytes, isBounded * own.reduce((sum, content) => sum + storedBytesOf(content), 0))
    const { leftovers, leftoverBytes, abandoned } = state.owners.all.get(name)!
    assert.deepEqual(
      { leftovers, leftoverBytes, abandoned },
      {
        leftovers: own.filter(({ left }) => left).length,
        leftoverBytes: own.reduce((sum, { left }) => sum + (left?.bytes ?? 0), 0),
        abandoned: own.filter(({ left, removed, request }) => left?.bytes && !removed && request?.error !== '').length
      }
    )
    assert.deepEqual(await state.owners.pending(name, 10), waiting)
    assert.equal(state.owners.withPending().includes(name), waiting.length > 0)
  }
  const shared = [...all.values()].flatMap(({ claims }) => claims.filter(isOfOwner))
  assert.equal(shared.length, owned.flatMap(({ claims }) => claims).length)
  for (const { pin } of shared) assert.deepEqual([pin.name, pin.metadata, pin.origins], ['', {}, []])
  for (const { owner, cid, claims, bytes, removed } of owned) {
    assert.equal(bytes > 0, claims.length > 0)
    for (const { claimant, pin } of claims) {
      const copy = claimOf(all.get(cid), claimant)
      assert.deepEqual(needOf(copy), needOf(pin))
      assert.ok(pin.mode === 'direct' || all.get(cid)!.pin.mode === 'recursive', `${claimant} has lost its depth`)
      assert.ok(bytes >= sizeOf(pin), `${claimant} keeps more than it pays for`)
      assert.ok(claimant !== ownerClaimant(owner, 'trash') || removed !== undefined, 'kept content has no entry')
    }
  }
  for (const one of series.values())
    for (const listed of ownerIn(one.id) === undefined ? [] : cidsOf(one))
      assert.ok(claimOf(all.get(listed), claimantOf(one)), `${one.id} lists a version without a claim`)
}

/** Checks that a command has changed only the claims of its author. */
export function checkOthers(author: string | undefined, before: Contents, after: Contents): void {
  const othersIn = ({ owned }: Contents) => owned.filter(({ owner }) => owner !== author)
  assert.deepEqual(othersIn(after), othersIn(before))
  const seriesIn = ({ series }: Contents) => [...series.values()].filter(({ id }) => ownerIn(id) !== author)
  assert.deepEqual(seriesIn(after), seriesIn(before))
  for (const cid of CIDS) {
    const [old, present] = [before.pins.get(cid), after.pins.get(cid)]
    const isProtected = old?.pin.protected === true
    // A protection becomes a claim of the operators when an owner leaves.
    const isOther = (claimant: Claimant): boolean =>
      ownerOf(claimant) !== author && !(isProtected && claimant === OPERATORS)
    const claimsIn = (claimed: ClaimedPin | undefined) =>
      (claimed?.claims ?? []).flatMap(({ claimant, pin }) =>
        isOther(claimant) ? [[claimant, pin.name, needOf(pin)]] : []
      )
    assert.deepEqual(claimsIn(present), claimsIn(old))
    if (author !== undefined && isProtected)
      assert.ok(present?.pin.protected && (present.pin.mode === 'recursive' || old.pin.mode === 'direct'))
    const stays = ({ claimant, pin }: { claimant: Claimant; pin: Pin }): boolean =>
      ownerOf(claimant) !== author && isOfOwner({ claimant }) && pin.mode === 'recursive'
    // Peers release the blocks of a pin that becomes sharded, and its shards when it becomes plain.
    if (old?.claims.some(stays)) assert.equal(present?.pin.type, old.pin.type)
  }
}
