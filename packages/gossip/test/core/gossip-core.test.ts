/** What one node does with what it is told. Groups of nodes are in `packages/simulator/test/gossip`. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { GossipCore } from '../../src/core/gossip-core.ts'
import { DEFAULT_OPTIONS, type GossipOptions } from '../../src/core/options.ts'
import type { Accusation, Effects, MemberRecord, Update } from '../../src/core/types.ts'

const record = (peerId: string, changes: Partial<MemberRecord> = {}): MemberRecord => ({
  peerId,
  incarnation: 1,
  processId: 1,
  name: peerId,
  role: 'server',
  datacenter: 'dc1',
  addresses: [],
  tags: {},
  departure: 'none',
  signed: new Uint8Array(0),
  ...changes
})

class Node {
  readonly core: GossipCore
  nowMs = 0

  constructor(options: Partial<GossipOptions> = {}) {
    this.core = new GossipCore(record('self'), 1, 0, { ...DEFAULT_OPTIONS, ...options })
  }

  hear(from: string, ...updates: Update[]): Effects {
    return this.core.step(this.nowMs, {
      type: 'message',
      from,
      message: { body: { type: 'news' }, tableHash: 0, updates }
    })
  }

  wait(ms: number): void {
    for (const endMs = this.nowMs + ms; this.nowMs < endMs; ) {
      this.nowMs += DEFAULT_OPTIONS.tickMs
      this.core.step(this.nowMs, { type: 'tick' })
    }
  }

  status(peerId: string): string | undefined {
    return this.core.entry(peerId)?.status
  }
}

const says = (about: MemberRecord, ageSeconds = 0): Update => ({ type: 'record', record: about, ageSeconds })
const accuses = (peerId: string, changes: Partial<Accusation> = {}): Update => ({
  type: 'accusation',
  accusation: { peerId, incarnation: 1, accusers: ['a', 'b', 'c'], closed: true, forced: false, ...changes },
  ageSeconds: 1_000_000
})

describe('a node', () => {
  it('needs no tick until a neighbour is due for a ping, and does not take the missing ticks for a stall', () => {
    const node = new Node()
    node.hear('a', says(record('a')))
    node.core.step(0, { type: 'up', peerId: 'a' })
    node.wait(100)
    node.hear('a')
    node.wait(100)
    assert.equal(node.core.dueMs, 100 + DEFAULT_OPTIONS.probeIntervalMs)
    const { messages } = node.core.step(node.core.dueMs, { type: 'tick' })
    assert.deepEqual(
      messages.map(({ message }) => message.body.type),
      ['ping']
    )
    assert.deepEqual([node.core.health, node.core.dueMs], [0, 0])
  })

  it('gives an accused member time to contradict, whatever it is told', () => {
    const node = new Node()
    node.hear('a', says(record('b')), accuses('b'), accuses('b', { forced: 'left' }))
    assert.equal(node.status('b'), 'suspect')
    node.hear('a', says(record('b', { incarnation: 2 })))
    assert.equal(node.status('b'), 'alive')
    node.hear('a', accuses('b'))
    node.wait(20_000)
    assert.equal(node.core.entry('b')?.record.incarnation, 2, 'an old accusation does not count')
  })

  it('does not believe that a member failed long ago that it knows to be alive', () => {
    const node = new Node()
    node.hear('a', says(record('b')))
    node.wait(1000)
    node.hear('a', accuses('b'), says(record('c')), accuses('c'))
    node.wait(10_000)
    assert.deepEqual([node.status('b'), node.status('c')], ['failed', 'failed'])
    assert.equal(node.core.entry('b')?.sinceMs, 1000)
    assert.equal(node.core.entry('c')?.sinceMs, 1000 - DEFAULT_OPTIONS.forgetAfterMs, 'of c it knows nothing better')
  })

  it('lists an accused member that does not contradict as failed, or as left if an administrator says so', () => {
    const node = new Node()
    node.hear('a', says(record('b')), says(record('c')), accuses('b'), accuses('c', { forced: 'left' }))
    node.wait(20_000)
    assert.deepEqual([node.status('b'), node.status('c')], ['failed', 'left'])
  })

  it('contradicts what others say about it, and believes only its own records', () => {
    const node = new Node()
    assert.equal(node.hear('a', accuses('self')).refute, true)
    assert.equal(node.hear('a', accuses('self', { incarnation: 1000 })).refute, false, 'there is no such record')
    const { refute } = node.hear('a', says(record('self', { incarnation: 500, processId: 2, name: 'other' })))
    assert.equal(refute, true, 'an earlier process had this identity')
    assert.equal(node.core.entry('self')?.record.name, 'self')
    assert.equal(node.core.nextIncarnation, 501)
  })

  it('tells that another process uses its identity once that one goes on to contradict', () => {
    const node = new Node()
    const duplicate = (incarnation: number) =>
      node.hear('a', says(record('self', { incarnation, processId: 2 }))).duplicate
    assert.deepEqual([duplicate(10), duplicate(20)], [undefined, undefined])
    assert.equal(duplicate(30)?.processId, 2)
  })

  it('knows no more members than it may, and forgets those that are gone first', () => {
    const node = new Node({ maxMembers: 10 })
    for (let i = 0; i < 1000; i++) node.hear('a', says(record(`peer-${i}`)))
    assert.equal([...node.core.entries()].length, 10)
    assert.equal(node.core.isNews('new', 1), false)
    node.hear('a', says(record('peer-3', { incarnation: 2, departure: 'temporary' })))
    node.hear('a', says(record('new')))
    assert.deepEqual([node.status('peer-3'), node.status('new')], [undefined, 'alive'])
    assert.equal([...node.core.entries()].length, 10)
  })

  it('forgets a member that left three days ago, and does not hear of it again', () => {
    const node = new Node({ forgetAfterMs: 100_000 })
    const left = record('b', { departure: 'temporary' })
    node.hear('a', says(left, 50))
    assert.equal(node.status('b'), 'left')
    node.wait(120_000)
    assert.equal(node.status('b'), undefined)
    node.hear('a', says(left, 100))
    assert.equal(node.status('b'), undefined)
  })
})
