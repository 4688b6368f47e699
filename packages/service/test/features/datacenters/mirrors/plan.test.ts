import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import type { Pin, PinOptions } from '@quorate/client/api'
import * as fc from 'fast-check'
import type { MirrorRule } from '../../../../../config/src/sections/mirror-rules.ts'
import {
  copyOf,
  followsSource,
  type MirrorSource,
  planSteps
} from '../../../../src/features/datacenters/mirrors/plan.ts'
import { preparePin } from '../../../../src/pins/requests/pin-request.ts'
import { LINEAGE, MANAGED_BY, MIRRORED_CLUSTER, MIRRORED_FROM } from '../../../../src/state/pins/marks.ts'
import { testCid, testPin } from '../../../state/fixtures.ts'

const everything: MirrorRule = { from: 'dc1', name: '', metadata: {} }
const dc1: MirrorSource = { name: 'dc1', clusterId: 'c1' }
const nowMs = 1_700_000_000_000

/** A datacenter in memory. It accepts and refuses what `LocalPins` does. */
class Datacenter {
  readonly pins = new Map<string, Pin>()
  /** What was pinned by users, not by mirrors. */
  readonly own = new Map<string, Pin>()

  userPins(pin: Pin): void {
    this.pins.set(pin.cid, pin)
    this.own.set(pin.cid, pin)
  }

  userUnpins(cid: string): void {
    this.pins.delete(cid)
    this.own.delete(cid)
  }

  /** @param their - the pin in the other datacenter, possibly an old version. @returns the number of changes */
  mirror(rules: readonly MirrorRule[], cid: string, their: Pin | undefined): number {
    const source = { name: rules[0]!.from, clusterId: `cluster of ${rules[0]!.from}` }
    const wanted = their && copyOf(their, source, rules, nowMs)
    const steps = planSteps(cid, source, wanted, this.pins.get(cid))
    for (const step of steps) {
      assert.ok(!this.own.has(step.cid), 'a mirror changes what a user has pinned')
      if (step.type === 'unpin') assert.ok(this.pins.delete(step.cid), 'a mirror removes what is not there')
      else this.pins.set(step.cid, this.#pin(step.cid, step.options))
    }
    return steps.length
  }

  #pin(cid: string, options: PinOptions): Pin {
    const defaults = { replicationFactorMin: 2, replicationFactorMax: 3 }
    return preparePin(cid, options, this.pins.get(cid), defaults, nowMs)
  }
}

describe('a mirror', () => {
  it('copies the pins whose name and metadata match a rule, with their options', () => {
    const rules = [{ from: 'dc1', name: 'photos/', metadata: { tier: 'gold' } }]
    const pin = testPin(1, { name: 'photos/a', metadata: { tier: 'gold', size: 'big' }, mode: 'direct' })
    assert.deepEqual(copyOf(pin, dc1, rules, nowMs), {
      replicationFactorMin: 0,
      replicationFactorMax: 0,
      name: 'photos/a',
      mode: 'direct',
      shardSizeBytes: 0,
      userAllocations: [],
      expireAtMs: undefined,
      metadata: { tier: 'gold', size: 'big', [MIRRORED_FROM]: 'dc1', [MIRRORED_CLUSTER]: 'c1' },
      pinUpdate: undefined,
      origins: []
    })
    assert.equal(copyOf({ ...pin, name: 'videos/a' }, dc1, rules, nowMs), undefined)
    assert.equal(copyOf({ ...pin, metadata: { tier: 'silver' } }, dc1, rules, nowMs), undefined)
  })

  it('copies neither the parts of a sharded DAG, nor the copies of another mirror', () => {
    assert.equal(copyOf(testPin(1, { type: 'shard-pin' }), dc1, [everything], nowMs), undefined)
    assert.equal(copyOf(testPin(1, { metadata: { [MIRRORED_FROM]: 'dc3' } }), dc1, [everything], nowMs), undefined)
    assert.equal(copyOf(testPin(1, { type: 'meta-pin' }), dc1, [everything], nowMs)?.metadata[MIRRORED_FROM], 'dc1')
  })

  it('gives a copy the expiry of its pin, unless the pin is protected or the expiry has passed', () => {
    const expiryOfCopy = (more: Partial<Pin>) => copyOf(testPin(1, more), dc1, [everything], nowMs)!.expireAtMs
    assert.equal(expiryOfCopy({ expireAtMs: nowMs + 1 }), nowMs + 1)
    assert.equal(expiryOfCopy({ expireAtMs: nowMs + 1, protected: true }), undefined)
    assert.equal(expiryOfCopy({ expireAtMs: nowMs }), undefined)
  })

  it('leaves the expiry of a copy to its source, as long as a rule selects the copy', () => {
    const claim = { claimant: 'mirror:dc1', pin: testPin(1, { name: 'photos/a' }) } as const
    assert.equal(followsSource(claim, [{ ...everything, name: 'photos/' }]), true)
    assert.equal(followsSource(claim, [{ ...everything, metadata: { 'managed-by-quorate': 'x' } }]), true)
    assert.equal(followsSource(claim, [{ ...everything, name: 'videos/' }]), false)
    assert.equal(followsSource(claim, [{ ...everything, from: 'dc3' }]), false)
    assert.equal(followsSource({ ...claim, claimant: 'operators' }, [everything]), false)
  })

  it('adopts the copies of a datacenter that was set up again, and removes none that are missing there', () => {
    const recreated: MirrorSource = { name: 'dc1', clusterId: 'c2' }
    const held = testPin(1, { metadata: { [MIRRORED_FROM]: 'dc1', [MIRRORED_CLUSTER]: 'c1' } })
    assert.deepEqual(planSteps(held.cid, recreated, undefined, held), [])
    assert.deepEqual(planSteps(held.cid, dc1, undefined, held), [{ type: 'unpin', cid: held.cid }])
    const options = copyOf(testPin(1), recreated, [everything], nowMs)
    assert.deepEqual(planSteps(held.cid, recreated, options, held), [{ type: 'pin', cid: held.cid, options }])
  })

  it('copies a version without its mark, and no root of a tree', () => {
    const copy = (metadata: Pin['metadata']) => copyOf(testPin(1, { metadata }), dc1, [everything], nowMs)?.metadata
    assert.deepEqual(copy({ [MANAGED_BY]: 'publish' }), { [MIRRORED_FROM]: 'dc1', [MIRRORED_CLUSTER]: 'c1' })
    assert.equal(copy({ [LINEAGE]: 'files' }), undefined)
  })

  it('needs one matching rule, and all of its metadata', () => {
    const pin = testPin(1, { metadata: { a: '1' } })
    const stricter = { ...everything, metadata: { a: '1', b: '2' } }
    const isMirrored = (...rules: MirrorRule[]) => [
      copyOf(pin, dc1, rules, nowMs) !== undefined,
      followsSource({ claimant: 'mirror:dc1', pin }, rules)
    ]
    assert.deepEqual(isMirrored(stricter), [false, false])
    assert.deepEqual(isMirrored(stricter, everything), [true, true])
  })

  it('pins a copy again if any option differs, and unpins it first only to make it direct', () => {
    const metadata = { [MIRRORED_FROM]: 'dc1', [MIRRORED_CLUSTER]: 'c1' }
    const rebuilt = { ...dc1, clusterId: 'c2' }
    const releasing = { ...rebuilt, releasesOrphans: true }
    const direct = { mode: 'direct' } as const
    const cases: [source: MirrorSource, theirs: Partial<Pin> | undefined, held: Partial<Pin>, steps: string][] = [
      [dc1, {}, {}, ''],
      [dc1, { name: 'new' }, {}, 'pin'],
      [dc1, { expireAtMs: nowMs + 1 }, {}, 'pin'],
      [dc1, {}, { metadata: { ...metadata, a: '1' } }, 'pin'],
      [dc1, {}, direct, 'pin'],
      [dc1, { ...direct, name: 'new' }, direct, 'pin'],
      [dc1, direct, {}, 'unpin,pin'],
      [rebuilt, direct, {}, ''],
      [releasing, direct, {}, 'unpin,pin'],
      [releasing, undefined, {}, 'unpin'],
      [releasing, undefined, { metadata: { ...metadata, [MIRRORED_FROM]: 'dc3' } }, '']
    ]
    for (const [at, [source, theirs, held, expected]] of cases.entries()) {
      const wanted = theirs && copyOf(testPin(1, theirs), source, [everything], nowMs)
      const steps = planSteps(testCid(1), source, wanted, testPin(1, { metadata, ...held }))
      assert.equal(steps.map(({ type }) => type).join(), expected, `case ${at}`)
    }
    assert.deepEqual(planSteps(testCid(1), releasing, undefined, undefined), [])
  })

  it('makes the datacenters agree whatever the rules and the order of events, and never changes what a user has pinned', async () => {
    const names = ['dc0', 'dc1', 'dc2'] as const
    const place = fc.nat(names.length - 1)
    const number = fc.nat(3)
    const prefix = fc.constantFrom('', 'a', 'ab', 'b')
    const event = fc.oneof(
      fc.record({
        type: fc.constant('pin' as const),
        at: place,
        number,
        name: prefix,
        mode: fc.constantFrom('recursive' as const, 'direct' as const)
      }),
      fc.record({ type: fc.constant('unpin' as const), at: place, number }),
      /** A mirror hears of the pin as it was some events ago. */
      fc.record({ type: fc.constant('mirror' as const), from: place, at: place, number, age: fc.nat(5) })
    )
    const links = fc.array(fc.record({ from: place, to: place, name: prefix }), { maxLength: 6 })
    await fc.assert(
      fc.property(links, fc.array(event, { maxLength: 40 }), (links, events) => {
        const datacenters = names.map(() => new Datacenter())
        const rulesOf = (from: number, to: number): MirrorRule[] =>
          links.flatMap((link) =>
            from !== to && link.from === from && link.to === to
              ? [{ from: names[from]!, name: link.name, metadata: {} }]
              : []
          )
        const history = names.map(() => [new Map<string, Pin>()])
        for (const happened of events) {
          const cid = testCid(happened.number)
          const at = datacenters[happened.at]!
          if (happened.type === 'pin') {
            at.userPins(testPin(happened.number, { name: happened.name, mode: happened.mode }))
          } else if (happened.type === 'unpin') at.userUnpins(cid)
          else {
            const rules = rulesOf(happened.from, happened.at)
            const seen = history[happened.from]!.at(-1 - happened.age) ?? history[happened.from]![0]!
            if (rules.length > 0) at.mirror(rules, cid, seen.get(cid))
          }
          for (const [position, { pins }] of datacenters.entries()) history[position]!.push(new Map(pins))
        }

        const compareAll = (): number => {
          let changes = 0
          for (const [to, ours] of datacenters.entries())
            for (const [from, theirs] of datacenters.entries()) {
              const rules = rulesOf(from, to)
              for (const cid of new Set([...ours.pins.keys(), ...theirs.pins.keys()]))
                if (rules.length > 0) changes += ours.mirror(rules, cid, theirs.pins.get(cid))
            }
          return changes
        }
        // The second time, a mirror copies what another one had held until then.
        compareAll()
        compareAll()
        assert.equal(compareAll(), 0, 'the mirrors do not come to rest')

        for (const [to, { pins, own }] of datacenters.entries()) {
          for (let number = 0; number <= 3; number++) {
            const cid = testCid(number)
            const pin = pins.get(cid)
            if (own.has(cid)) {
              assert.deepEqual(pin, own.get(cid))
              continue
            }
            const offers = datacenters.flatMap((theirs, from) => {
              const offered = theirs.own.get(cid)
              const matches = rulesOf(from, to).some(({ name }) => offered?.name.startsWith(name))
              return matches ? [`${names[from]} ${offered!.name} ${offered!.mode}`] : []
            })
            if (offers.length === 0) assert.equal(pin, undefined)
            else assert.ok(pin && offers.includes(`${pin.metadata[MIRRORED_FROM]} ${pin.name} ${pin.mode}`))
          }
        }
      }),
      { numRuns: 500 }
    )
  })
})
