import assert from 'node:assert/strict'
import { it } from 'node:test'
import * as fc from 'fast-check'
import { findRule, locationOf, pagesOf } from '../src/redirects-file.ts'

const text = fc.string({ unit: fc.constantFrom(...'a.\\%2F@:?#&= \r\n\té', '\udce9'), minLength: 1 })

it('never lets a request lead a rule to another host, or a page out of the site', async () => {
  const targets = fc.constantFrom('/:splat', '/:splat/:a', '/:a', '/?to=:a#:splat', 'https://site.test/:splat/:a')
  await fc.assert(
    fc.property(targets, fc.array(text, { minLength: 1, maxLength: 3 }), text, (to, names, query) => {
      const rule = findRule(`/:a/* ${to}`, names)!
      const location = locationOf(rule, `?${query}`)
      assert.match(location, /^[\x21-\x7e]+$/)
      assert.equal(new URL(location, 'https://site.test/').host, 'site.test')
      if (to.startsWith('/')) for (const page of pagesOf(rule)) assert.ok(!page.split('/').includes('..'))
    }),
    { numRuns: 500 }
  )
})

it('adds the query of the request to that of the rule, before the fragment', () => {
  const rule = findRule('/native ipfs://bafkqaaa\n/was /is?z=1#top', ['was'])!
  assert.equal(locationOf(rule, ''), '/is?z=1#top')
  assert.equal(locationOf(rule, '?id=7&z=a%20%26'), '/is?id=7&z=1&z=a+%26#top')
})

it('refuses a target that repeats a long placeholder many times', () => {
  const rule = findRule(`/* /${':splat'.repeat(10_000)}`, ['a'.repeat(8000)])!
  assert.throws(() => locationOf(rule, ''), /too long/)
})
