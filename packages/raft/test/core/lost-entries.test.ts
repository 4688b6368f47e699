/** A leader whose large entries do not reach its peers, and leaders that only look like one. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { Progress } from '../../src/core/progress.ts'
import type { Effect, Input, NodeId } from '../../src/core/types.ts'
import { Stage } from './interaction/stage.ts'

const LARGE_BYTES = 1400

/** Messages with large entries from the nodes in `narrow` do not arrive. */
class NarrowStage extends Stage {
  readonly narrow = new Set<NodeId>()

  override step(id: NodeId, input: Input): Effect[] {
    if (input.type === 'receive' && this.narrow.has(input.from) && input.message.type === 'append-entries-request')
      if (input.message.entries.some(({ record }) => record.length > LARGE_BYTES)) return []
    return super.step(id, input)
  }

  proposeLarge(id: NodeId): void {
    this.step(id, { type: 'propose', ticket: 1, payloads: [new Uint8Array(LARGE_BYTES)] })
  }

  /** Waits until `isDone` returns true, and returns the time that this took. */
  until(isDone: () => boolean, limitMs: number): number {
    const startMs = this.nowMs
    while (!isDone()) {
      assert.ok(this.nowMs - startMs < limitMs, `it has not happened within ${limitMs} ms`)
      this.wait(100)
      this.lines.length = 0
    }
    return this.nowMs - startMs
  }
}

/** `a` leads, and has the highest priority. */
function group(names: string): NarrowStage {
  const stage = new NarrowStage({ longestTimeoutMs: 30_000, leaderSilenceMs: 3000 })
  stage.own('a', 'priority', 4)
  stage.add([...names], { voters: [...names], outgoing: [], learners: [] })
  stage.campaign('a')
  stage.wait(100)
  assert.equal(stage.leader(), 'a')
  return stage
}

const leads = (stage: Stage, id: NodeId): boolean => stage.status(id).role === 'leader'

describe('a leader whose entries reach no majority', () => {
  it('gives way, and gets no leadership for its priority during a pause that doubles', () => {
    const stage = group('abc')
    stage.narrow.add('a')
    const pausesMs: number[] = []
    for (let round = 0; round < 3; round++) {
      stage.proposeLarge('a')
      stage.until(() => !leads(stage, 'a'), 4000)
      const pauseMs = stage.status('a').staysBackMs ?? 0
      pausesMs.push(pauseMs)
      stage.until(() => leads(stage, 'b') || leads(stage, 'c'), 1000)
      assert.ok(stage.until(() => leads(stage, 'a'), 120_000) > pauseMs)
      stage.wait(100)
    }
    assert.deepEqual(
      pausesMs.map((ms) => Math.round(ms / pausesMs[0]!)),
      [1, 2, 4]
    )
  })

  it('campaigns again within 30 s, however long its pause is', () => {
    const stage = group('abc')
    stage.narrow.add('a').add('b').add('c')
    stage.cut(['b>c', 'c>b'])
    stage.proposeLarge('a')
    for (let round = 0; round < 5; round++) {
      stage.until(() => !leads(stage, 'a'), 4000)
      assert.ok(stage.until(() => leads(stage, 'a'), 31_000) > 7000)
    }
  })

  it('does not delay its campaign if there are two voters', () => {
    const stage = group('ab')
    stage.narrow.add('a').add('b')
    stage.proposeLarge('a')
    for (let round = 0; round < 5; round++) {
      stage.until(() => !leads(stage, 'a'), 4000)
      stage.until(() => leads(stage, 'a'), 10_000)
    }
  })
})

describe('a leader stays', () => {
  it('if its entries reach one majority', () => {
    const stage = group('abc')
    stage.cut(['a>c'])
    stage.proposeLarge('a')
    stage.wait(20_000)
    assert.deepEqual([stage.leader(), stage.status('a').term], ['a', 1])
  })

  it('if the disks of all others are slow, even if their streams break once', () => {
    const stage = group('abc')
    for (const id of 'bc') stage.actor(id).diskHeld = true
    stage.proposeLarge('a')
    stage.wait(100)
    for (const peer of 'bc') for (const type of ['peer-down', 'peer-up'] as const) stage.step('a', { type, peer })
    stage.wait(20_000)
    assert.deepEqual([stage.leader(), stage.status('a').term], ['a', 1])
  })
})

describe('a follower that lacks entries and does not write them', () => {
  const breakStream = (stage: Stage): void => {
    for (const type of ['peer-down', 'peer-up'] as const) stage.step('a', { type, peer: 'b' })
  }

  /** `b` has missed an entry, so it refuses the first message of `a` in a new term. It then acknowledges no entry at all. */
  function afterRefusal(): NarrowStage {
    const stage = group('ab')
    stage.narrow.add('a')
    stage.proposeLarge('a')
    stage.cut(['b>a'])
    stage.until(() => !leads(stage, 'a'), 4000)
    stage.heal()
    stage.narrow.clear()
    const step = stage.step.bind(stage)
    stage.step = (id, input) => {
      if (input.type !== 'receive' || input.message.type !== 'append-entries-response' || !input.message.success)
        return step(id, input)
      return step(id, { ...input, message: { ...input.message, index: 0 } })
    }
    stage.until(() => leads(stage, 'a'), 31_000)
    stage.wait(200)
    assert.ok(stage.status('a').commitIndex < stage.status('a').lastIndex)
    return stage
  }

  function assertNoSetbackAfterSilence(stage: NarrowStage): void {
    stage.cut(['b>a'])
    stage.until(() => !leads(stage, 'a'), 10_000)
    assert.equal(stage.status('a').staysBackMs, undefined)
  }

  it('does not make a new leader stay back by stopping', () => {
    assertNoSetbackAfterSilence(afterRefusal())
  })

  it('does not depose a new leader with one broken stream', () => {
    const stage = afterRefusal()
    const { term } = stage.status('a')
    breakStream(stage)
    stage.wait(20_000)
    assert.deepEqual([stage.leader(), stage.status('a').term], ['a', term])
  })

  it('has its loss forgotten once the entries have arrived', () => {
    const stage = group('ab')
    stage.actor('b').diskHeld = true
    stage.proposeLarge('a')
    stage.wait(100)
    breakStream(stage)
    stage.wait(5000)
    assertNoSetbackAfterSilence(stage)
  })

  it('has lost nothing while it fetches a snapshot', () => {
    const peer = new Progress('b', 10, 0, 8, 1000)
    peer.sent(10, 100)
    peer.refused(9, 2)
    peer.sent(10, 100)
    peer.losses = 1
    peer.becomeSnapshot(0)
    peer.streamChanged()
    assert.deepEqual([peer.losses, peer.mayHaveLost, peer.hasJustRefused], [0, false, false])
  })
})
