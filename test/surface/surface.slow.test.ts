/** A program that follows the documentation of the last release keeps working, so nothing in `documented.txt` may disappear. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { formatFact, readRecord, readSurface } from './facts.ts'

const record = readRecord()
const surface = await readSurface((entry, path) => record.get(entry)?.has(path) === true)

describe('the public surface', () => {
  for (const [heading, facts] of record) {
    it(`has everything that the last release documents: ${heading}`, () => {
      const lost = [...facts].flatMap(([path, all]) => {
        const present = surface.get(heading)?.get(path)
        const missing = all.difference(present ?? new Set())
        return present === undefined || missing.size > 0 ? [formatFact(path, missing)] : []
      })
      assert.deepEqual(lost, [])
    })
  }
})
