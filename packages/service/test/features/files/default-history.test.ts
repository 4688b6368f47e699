import assert from 'node:assert/strict'
import { it } from 'node:test'
import * as fc from 'fast-check'
import { nextShortage, type Shortage } from '../../../src/features/files/default-history.ts'

it('finds nearly the least history that must go, in few rounds, however little each version frees', async () => {
  const version = fc.record({ freed: fc.constantFrom(0, 1, 1000), shared: fc.constantFrom(0, 1e6) })
  const past = fc.array(version, { minLength: 1, maxLength: 500, size: 'max' })
  const property = fc.property(past, fc.integer({ min: 1, max: 100_000 }), (versions, needed) => {
    const sumOf = (count: number, isLink = false) =>
      versions.slice(0, count).reduce((sum, { freed, shared }) => sum + freed + (isLink ? shared : 0), 0)
    const firstWith = (isEnough: (count: number) => boolean) => versions.keys().find(isEnough) ?? versions.length
    let [shortage, droppedCount, rounds] = [undefined as Shortage | undefined, 0, 0]
    do {
      const { bytes = 0, count = 0 } = shortage ?? {}
      droppedCount = firstWith((at) => at >= count && sumOf(at, true) >= bytes)
      const excessBytes = droppedCount === versions.length ? 0 : Math.max(0, needed - sumOf(droppedCount))
      shortage = nextShortage(shortage, { changes: '', totalBytes: 0, droppedCount, excessBytes })
      assert.ok(++rounds <= 18)
    } while (shortage !== undefined)
    const least = firstWith((at) => sumOf(at) >= needed)
    assert.ok(least <= droppedCount && droppedCount <= (least * 16) / 15, `${droppedCount} for ${least}`)
  })
  await fc.assert(property, { seed: 1, numRuns: 100 })
})
