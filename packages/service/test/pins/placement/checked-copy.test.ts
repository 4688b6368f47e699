/** Whose word lets a copy go. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import type { ContentState, Pin } from '@quorate/client/api'
import type { CheckAnswer } from '../../../src/cluster/rpc/methods.ts'
import type { CopyCalls } from '../../../src/pins/copies/checked-copy.ts'
import { reasonToAwaitCheck } from '../../../src/pins/placement/copies-confirmed.ts'
import { HandOver } from '../../../src/pins/placement/hand-over.ts'
import { staticMembers } from '../../cluster/members/static-members.ts'
import { testPin } from '../../state/fixtures.ts'
import { FakeLogger } from '../tracker/fakes.ts'

/** `fresh`: it has just fetched the pin. `refusing`: it refuses to check its copy. */
type Holder = CheckAnswer['state'] | 'fresh' | 'refusing'

/** Peer `a` drops its copy, and `store` only stores. */
function cluster(holders: Readonly<Record<string, Holder>>) {
  const refusal = Object.assign(new Error('it may not call this'), { code: 'forbidden' })
  const readers: string[] = []
  const all = staticMembers('a', ...Object.keys(holders))
  const members = {
    ...all,
    list: () => all.list().map((one) => (one.id === 'store' ? { ...one, storing: 'counted' as const } : one))
  }
  const calls: CopyCalls = {
    async checkAt(peer, { reason }) {
      const state = holders[peer] ?? 'intact'
      if (state === 'refusing') throw refusal
      if (state === 'fresh') return { state: 'intact', detail: '' }
      if (reason === 'peek') return { state: 'unread', detail: '' }
      readers.push(peer)
      return { state, detail: '' }
    },
    statusAt: async () => ({ status: 'pinned' })
  }
  return { ...calls, id: 'a', members, readers }
}

describe('a moved copy', () => {
  async function drop(
    holders: Readonly<Record<string, Holder>>,
    allocations = Object.keys(holders),
    own: ContentState = 'present'
  ) {
    const parts = { ...cluster(holders), contentAt: async () => [own] }
    const reason = await reasonToAwaitCheck(parts, testPin(1, { allocations }), 0, new AbortController().signal)
    return { goes: reason === undefined, reads: parts.readers.length }
  }

  it('goes when one holder has read its own, or without a read after a fresh fetch', async () => {
    assert.deepEqual(await drop({ b: 'intact', c: 'intact' }), { goes: true, reads: 1 })
    assert.deepEqual(await drop({ b: 'intact', c: 'fresh', d: 'intact' }), { goes: true, reads: 0 })
  })

  it('stays while a holder reads, and no other one begins to', async () => {
    assert.deepEqual(await drop({ b: 'checking', c: 'checking' }), { goes: false, reads: 1 })
  })

  it('stays whatever a storing member says', async () => {
    for (const b of ['fetching', 'failed'] as const) assert.equal((await drop({ b, store: 'fresh' })).goes, false)
  })

  it('stays if the holder refuses the check, even though it reports the status pinned', async () => {
    assert.equal((await drop({ b: 'refusing' })).goes, false)
    assert.equal((await drop({ b: 'refusing', c: 'intact' })).goes, true)
  })

  it('needs a check too if every peer holds the pin, and this client holds none any more', async () => {
    assert.deepEqual([(await drop({ b: 'failed' }, [])).goes, (await drop({ b: 'intact' }, [])).goes], [false, true])
    assert.equal((await drop({ b: 'fetching' }, [], 'collected')).goes, true)
  })
})

describe('the last step of a drain', () => {
  /** @param pin - undefined: the content is in the trash */
  async function finish(holders: Readonly<Record<string, Holder>>, pin: Pin | undefined, isMoved = false) {
    const { cid, mode } = testPin(1)
    const handOver = new HandOver(
      {
        ...cluster(holders),
        pins: {
          async *list() {
            if (pin !== undefined) yield pin
          }
        },
        lookUp: async () => ({ pin, kept: pin === undefined ? { untilMs: 1, mode } : undefined }),
        async *keptRoots() {
          if (pin === undefined) yield [{ cid, mode }]
        },
        contentAt: async () => ['present'],
        pinnedAt: async () => [false],
        logger: new FakeLogger()
      },
      'a',
      false
    )
    const results: boolean[] = []
    await handOver.confirmPins(new Set(isMoved ? [cid] : []), (isSafe) => results.push(isSafe), {})
    await handOver.passRemoved((isSafe) => results.push(isSafe), {})
    return results
  }

  it('fails for a pin that has moved or could not, if no other holder has an intact copy', async () => {
    assert.deepEqual(await finish({ b: 'failed' }, testPin(1, { allocations: ['b'] }), true), [false])
    assert.deepEqual(await finish({ b: 'failed' }, testPin(1, { allocations: ['a', 'b'] })), [false])
    assert.deepEqual(await finish({ b: 'failed' }, testPin(1, { allocations: ['b'] })), [])
  })

  it('gives kept content only to a full member that confirms it', async () => {
    assert.deepEqual(await finish({ b: 'refusing', c: 'failed', store: 'intact' }, undefined), [false])
    assert.deepEqual(await finish({ b: 'refusing', c: 'failed', d: 'intact' }, undefined), [true])
  })
})
