import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { type FetchState, LookupPace } from '../../../src/embedded/routing/lookup-pace.ts'

const STEP_MS = 125

/** The lookups of a fetch, each as "kind@seconds". A lookup takes half a second. */
function lookupsOf(seconds: number, blockEveryMs: number, blockBytes: number, state: Partial<FetchState>): string[] {
  const pace = new LookupPace(0)
  const lookups: string[] = []
  const ends = new Map<number, () => void>()
  let bytes = 0
  for (let nowMs = STEP_MS; nowMs <= seconds * 1000; nowMs += STEP_MS) {
    ends.get(nowMs)?.()
    if (nowMs % blockEveryMs === 0) {
      bytes += blockBytes
      pace.onBlock(nowMs, false)
    }
    const lookup = pace.next(nowMs, {
      bytes,
      isStarved: false,
      hasOtherBlock: false,
      isAnswerExpected: false,
      ...state
    })
    if (lookup === undefined) continue
    lookups.push(`${lookup}@${nowMs / 1000}`)
    ends.set(nowMs + 500, () => pace.onEnded(nowMs + 500, lookup))
  }
  return lookups
}

describe('LookupPace', () => {
  const starved = { isStarved: true, hasOtherBlock: true }

  it('looks up nothing while blocks arrive, even if some are missing', () => {
    assert.deepEqual(lookupsOf(600, 500, 256 * 1024, { ...starved, isAnswerExpected: true }), [])
    assert.deepEqual(lookupsOf(600, 125, 100, starved), [])
  })

  it('looks up the root first, and then two blocks a minute at most', () => {
    const lookups = lookupsOf(600, Infinity, 0, starved)
    assert.deepEqual(lookups.slice(0, 2), ['root@0.25', 'block@1.25'])
    assert.ok(lookups.length <= 12 + 2 * 10, String(lookups))
  })

  it('gives an origin a second', () => {
    assert.deepEqual(lookupsOf(2, Infinity, 0, { isStarved: true, isAnswerExpected: true }), ['root@1'])
  })

  it('looks for a faster provider, ever more rarely, while blocks trickle', () => {
    assert.deepEqual(lookupsOf(200, 500, 1000, {}), ['faster@10', 'faster@30', 'faster@70', 'faster@150'])
  })
})
