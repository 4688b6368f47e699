import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import type { CheckAnswer } from '../../../src/cluster/rpc/methods.ts'
import {
  askCheck,
  type CopyCalls,
  confirmCopy,
  confirmMovedCopy,
  inOrderFor
} from '../../../src/pins/copies/checked-copy.ts'

/** The character code of this CID is 60, so up to six holders are asked in alphabetical order. */
const question = { cid: '<', mode: 'recursive', reason: 'move', sinceMs: 0 } as const
const callsOf = (checkAt: CopyCalls['checkAt']): CopyCalls => ({ checkAt, statusAt: () => assert.fail('not used') })

describe('a request to verify a copy', () => {
  it('accepts only checks since it became necessary', async (t) => {
    t.mock.method(performance, 'now', () => 1000.5)
    const calls = callsOf(async (_peer, { withinMs }) => ({ state: 'intact', detail: `${withinMs}` }))
    const within = async (sinceMs: number) => (await askCheck(calls, 'a', { ...question, sinceMs }, {})).detail
    assert.deepEqual([await within(400), await within(2000)], ['601', '0'])
  })

  it('returns an error as a failed check, unless it was aborted', async () => {
    const calls = callsOf(() => Promise.reject(new Error('refused')))
    assert.deepEqual(await askCheck(calls, 'a', question, {}), { state: 'failed', detail: 'refused' })
    await assert.rejects(askCheck(calls, 'a', question, { signal: AbortSignal.abort() }), { name: 'AbortError' })
  })

  it('goes to the holders in an order that depends only on the CID', () => {
    const orders = ['00', '01', '11'].map((cid) => inOrderFor(cid, ['c', 'a', 'b']).join(''))
    assert.deepEqual(orders, ['abc', 'bca', 'cab'])
  })
})

describe('the search for a verified copy', () => {
  const cases: [states: CheckAnswer['state'][], isPending: boolean | undefined, asked: string][] = [
    [[], false, ''],
    [['intact', 'failed'], undefined, 'a'],
    [['fetching', 'failed', 'intact'], undefined, 'abc'],
    [['failed', 'checking', 'intact'], true, 'ab'],
    [['fetching', 'failed'], true, 'ab'],
    [['failed', 'unread'], false, 'ab']
  ]
  for (const [states, ...expected] of cases)
    it(`asks as few holders as it needs if they answer [${states}]`, async () => {
      const holders = [...'abc'].slice(0, states.length)
      let asked = ''
      const calls = callsOf(async (peer) => {
        asked += peer
        return { state: states[holders.indexOf(peer)]!, detail: '' }
      })
      assert.deepEqual([(await confirmCopy(calls, holders, question, {}))?.isPending, asked], expected)
    })

  it('asks for known results first only if there are several holders', async () => {
    const reasons: string[] = []
    const calls = callsOf(async (peer, { reason }) => {
      reasons.push(`${reason} ${peer}`)
      return { state: 'checking', detail: '' }
    })
    for (const holders of [['c'], ['a', 'b']]) assert.ok(await confirmMovedCopy(calls, holders, question, {}))
    assert.deepEqual(reasons, ['move c', 'peek a', 'peek b', 'move a'])
  })
})
