/** Keeps `docs/reference/promises.md` current: every promise has a test that exists, or a reason why Quorate differs. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { assertPrinted, table } from '../../packages/client/test/api/printed-page.ts'
import { assertTestsExist } from './named-tests.ts'
import { type Guide, guides, privacy } from './promises-data.ts'
import { shownBy } from './promises-tests.ts'

function section({ id, title, promises }: Guide): string {
  const rows = promises.map(([promise, tests, difference = ''], at) => [
    `${id}-${at + 1}`,
    promise,
    tests.map((name) => `[${name}](../../${shownBy[name][0]})`).join(', '),
    difference
  ])
  return `## ${title}\n\n${table(['', 'Promise', 'Shown by', 'How Quorate differs'], rows)}`
}

describe('docs/reference/promises.md', () => {
  const promises = guides.flatMap((guide) => guide.promises)

  it('is generated from the data', async () => {
    await assertPrinted('reference/promises.md', [...guides, privacy].map(section).join('\n'))
  })

  it('has a test or a difference for each of the 100 promises', () => {
    assert.equal(promises.length, 100)
    for (const [promise, tests, difference] of promises)
      assert.ok(tests.length > 0 || difference, `"${promise}" has neither a test nor a difference`)
  })

  it('names only tests that exist, and that a promise needs', () => {
    assertTestsExist(shownBy)
    assert.deepEqual(
      new Set([...promises, ...privacy.promises].flatMap(([, tests]) => tests)),
      new Set(Object.keys(shownBy))
    )
  })

  it('would notice a test that is gone', () => {
    assert.throws(() => assertTestsExist({ gone: ['test/e2e/gone.e2e.ts', 'works'] }), { code: 'ENOENT' })
    const [file, title] = shownBy.grows
    assert.throws(() => assertTestsExist({ renamed: [file, title.slice(0, -1)] }), /has no test/)
  })
})
