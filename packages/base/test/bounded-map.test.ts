import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { BoundedMap } from '../src/bounded-map.ts'

describe('BoundedMap', () => {
  it('keeps its limit when entries are inserted on first use', () => {
    const map = new BoundedMap<string, number>(2)
    assert.equal(map.getOrInsert('a', 1), 1)
    assert.equal(map.getOrInsert('a', 2), 1)
    for (const key of ['bb', 'ccc']) map.getOrInsertComputed(key, ({ length }) => length)
    map.getOrInsert('d', 4)
    assert.deepEqual(Object.fromEntries(map), { ccc: 3, d: 4 })
  })
})
