/** Which items share a call, and what their callers learn. The example is pins that share a commit. */

import assert from 'node:assert/strict'
import { afterEach, beforeEach, describe, it, mock } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { CallGroups } from '../src/call-groups.ts'

const limits = { maxItems: 10, maxBytes: 100, bytesOf: ({ length }: Uint8Array) => length }

interface Commit extends PromiseWithResolvers<void> {
  readonly pins: () => number[]
  readonly signal: AbortSignal
}

describe('CallGroups', () => {
  let commits: Commit[]
  let groups: CallGroups<Uint8Array>
  const add = (pin: number, signal?: AbortSignal) => groups.add(Uint8Array.of(pin), signal)
  const sent = async (): Promise<number[][]> => {
    await nextTurn()
    return commits.map(({ pins }) => pins())
  }

  beforeEach(() => {
    mock.timers.enable({ apis: ['setTimeout'] })
    commits = []
    groups = new CallGroups((records, signal) => {
      commits.push({ ...Promise.withResolvers<void>(), pins: () => records().map(([pin]) => pin!), signal })
      return commits.at(-1)!.promise
    }, limits)
  })
  afterEach(() => mock.timers.reset())

  it('commits the pins of one turn together, and answers only after the commit', async () => {
    const answered: number[] = []
    const all = Promise.all([1, 2, 3].map((pin) => add(pin).then(() => answered.push(pin))))
    assert.deepEqual(await sent(), [[1, 2, 3]])
    assert.equal(answered.length, 0)
    commits[0]!.resolve()
    await all
  })

  for (const [count, answer] of [
    [4, 'until half of them are back'],
    [1, 'for at most returnMs']
  ] as const)
    it(`waits for the callers of a large batch ${answer}`, async () => {
      const sizes: number[] = []
      groups = new CallGroups(async (records) => void sizes.push(records().length), { ...limits, returnMs: 5 })
      await Promise.all(Array.from({ length: 8 }, (_, pin) => add(pin)))
      for (let pin = 0; pin < count; pin++) {
        void add(pin)
        await nextTurn()
      }
      if (count === 1) {
        assert.deepEqual(sizes, [8])
        mock.timers.tick(5)
        await nextTurn()
      }
      assert.deepEqual(sizes, [8, count])
    })

  it('gathers pins until they are as many as those in progress, or for 25 ms', async () => {
    for (const pin of [1, 2, 3, 4, 5]) {
      void add(pin)
      await nextTurn()
    }
    assert.deepEqual(await sent(), [[1], [2], [3, 4]])
    mock.timers.tick(25)
    assert.deepEqual((await sent()).at(-1), [5])
  })

  it('also gathers while callers are busy after their calls', async () => {
    const sizes: number[] = []
    groups = new CallGroups(async (records) => void sizes.push(records().length), { ...limits, busyCount: () => 2 })
    const first = add(1)
    await nextTurn()
    await Promise.all([first, add(2)])
    assert.deepEqual(sizes, [2])
  })

  it('reports a failure to all callers of the group, and continues with the next one', async () => {
    const failed = [add(1), add(2)].map((adding) => assert.rejects(adding, /no leader/))
    await nextTurn()
    void add(3)
    commits[0]!.reject(new Error('no leader'))
    await Promise.all(failed)
    assert.deepEqual(await sent(), [[1, 2], [3]])
  })

  it('leaves out cancelled pins, and ends the commit when no caller waits', async () => {
    const callers = [0, 1, 2].map(() => new AbortController())
    const cancelled = callers.map(({ signal }, pin) => assert.rejects(add(pin, signal), { name: 'AbortError' }))
    callers[0]!.abort()
    assert.deepEqual(await sent(), [[1, 2]])
    callers[1]!.abort()
    assert.deepEqual(await sent(), [[2]])
    assert.equal(commits[0]!.signal.aborted, false)
    callers[2]!.abort()
    assert.equal(commits[0]!.signal.aborted, true)
    await Promise.all(cancelled)
  })

  it('keeps each group within its limits, and sends a full one at once', async () => {
    for (let count = 0; count <= limits.maxItems; count++) void add(1)
    void groups.add(new Uint8Array(limits.maxBytes), undefined)
    assert.deepEqual(
      (await sent()).map(({ length }) => length),
      [limits.maxItems, 1, 1]
    )
  })
})
