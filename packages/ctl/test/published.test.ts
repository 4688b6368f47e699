/** How `doctor` reports public pins that share blocks with a private tree. */

import assert from 'node:assert/strict'
import { it } from 'node:test'
import type { Facts } from '../src/doctor/facts.ts'
import { publishedPins } from '../src/doctor/published.ts'

const findings = (facts: Partial<Facts>) => publishedPins({ agent: { clusterId: 'c' }, ...facts } as Facts)

it('gives the command that withdraws a pin and keeps its name, with the old pins first', () => {
  const pins = [
    { cid: 'new', name: '', owner: '', isOld: false },
    { cid: 'old', name: "Ann's $notes", owner: 'ann', isOld: true }
  ]
  const [first, second] = findings({ published: { pins, unfinished: '' } })
  assert.ok(first!.warning && second!.note)
  assert.ok(first!.advice.includes(String.raw`quorate-ctl --owner ann pin add --private --name='Ann'\''s $notes' old.`))
  assert.match(second!.advice, /quorate-ctl pin add --private new$/)
})

it('is silent if all is well, and says what it has not checked or listed', () => {
  assert.deepEqual(findings({ published: { pins: [], unfinished: '' } }), [])
  for (const facts of [{ published: { pins: [], unfinished: 'why' } }, { failures: { published: 'why' } }])
    assert.deepEqual(
      findings(facts).map(({ unknown, message }) => [unknown, message.endsWith(': why')]),
      [[true, true]]
    )
  const pins = Array.from({ length: 12 }, (_, at) => ({ cid: `${at}`, name: '', owner: '', isOld: true }))
  assert.match(findings({ published: { pins, unfinished: '' } }).at(-1)!.message, /^2 more public pins/)
})
