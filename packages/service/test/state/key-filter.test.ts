/** The filter must never deny a key that the database has. */

import assert from 'node:assert/strict'
import { hash } from 'node:crypto'
import { describe, it } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { KeyFilter } from '../../src/state/store/key-filter.ts'

const keysOf = (name: string): string[] => Array.from({ length: 20_000 }, (_, at) => `/p/${hash('sha256', name + at)}`)
const [stored, written, missing] = [keysOf('stored'), keysOf('written'), keysOf('missing')]
const denied = (filter: KeyFilter, keys: readonly string[]): number => keys.filter((key) => !filter.mayHave(key)).length

/** A filter whose database lists the stored keys, and then waits for `end`. */
const filterUntil = (end: Promise<void>): KeyFilter =>
  new KeyFilter('/p/', async function* () {
    yield stored.map((key) => [key, undefined] as const)
    await end
  })

describe('KeyFilter', () => {
  it('denies nearly all missing keys once it has read the database, and no others', async () => {
    const listed = Promise.withResolvers<void>()
    const filter = filterUntil(listed.promise)
    assert.equal(denied(filter, missing), 0)
    await nextTurn()
    for (const key of written) filter.add(key)
    assert.equal(denied(filter, missing), 0)
    listed.resolve()
    await nextTurn()
    assert.ok(denied(filter, missing) > 0.99 * missing.length)
    assert.equal(denied(filter, [...stored, ...written, '/other/prefix']), 0)
  })

  it('reads a small database at the first question, and a large one only after many', async () => {
    const small = new KeyFilter('/p/', async function* () {
      yield [[stored[0]!, undefined] as const]
    })
    const large = filterUntil(Promise.resolve())
    for (const filter of [small, large]) assert.ok(filter.mayHave(missing[0]!))
    await nextTurn()
    assert.deepEqual([small.mayHave(stored[0]!), small.mayHave(missing[0]!)], [true, false])
    assert.equal(denied(large, missing.slice(0, 100)), 0)
  })

  it('denies nothing if the database cannot be read to its end', async () => {
    const filter = filterUntil(Promise.reject(new Error('damaged')))
    denied(filter, missing)
    await nextTurn()
    assert.equal(denied(filter, missing), 0)
  })
})
