/** A program that is written for a release works with every later one, so nothing in `releases/` may disappear. `docs/design/testing.md` says what to do if this fails. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { format, openSurface, readReleases, without } from './facts.ts'

const releases = readReleases()
const surfaceFor = await openSurface()

describe('the public surface', () => {
  it('is recorded for both releases of version 0.1.0', () => {
    assert.deepEqual(
      releases.slice(0, 2).map(({ file }) => file),
      ['1-50a6ae13.txt', '2-b79663d2.txt']
    )
  })

  for (const [i, { file, facts, exceptions }] of releases.entries()) {
    const lost = without(facts, surfaceFor(releases.slice(0, i + 1)))

    it(`has everything in ${file}`, () => {
      const text = format(without(lost, exceptions))
      assert.ok(text === '', `These facts of test/surface/releases/${file} do not hold:\n\n${text}`)
    })

    it(`has no needless exception in ${file}`, () => {
      assert.equal(format(without(exceptions, lost)), '')
    })
  }
})
