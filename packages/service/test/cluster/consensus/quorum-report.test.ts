import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import {
  describeFailedQuorum,
  describeQuorum,
  hasQuorum,
  linkHandicap
} from '../../../src/cluster/consensus/quorum-report.ts'

const config = (voters: string[], outgoing: string[] = [], learners: string[] = []) => ({ voters, outgoing, learners })

describe('the description of a quorum', () => {
  it('contains the reachable, the required and the missing voters', () => {
    for (const [voters, here, text, enough] of [
      ['a', 'a', '1 of 1 voters reachable, 1 needed.', true],
      ['ab', 'a', '1 of 2 voters reachable, 2 needed. Missing: b.', false],
      ['abc', 'ab', '2 of 3 voters reachable, 2 needed. Missing: c.', true],
      ['abcd', 'ad', '2 of 4 voters reachable, 3 needed. Missing: b, c.', false],
      ['abc', 'xyz', '0 of 3 voters reachable, 2 needed. Missing: a, b, c.', false],
      ['', 'a', 'This peer is not a member of a cluster yet.', false]
    ] as const) {
      assert.equal(describeQuorum(config([...voters]), new Set(here)), text)
      assert.equal(hasQuorum(config([...voters]), new Set(here)), enough)
    }
  })

  it('does not call all voters reachable after a failure', () => {
    const describeWith = (narrow: string): string =>
      describeFailedQuorum(config([...'abc']), new Set('abc'), new Set(narrow))
    assert.match(describeWith(''), /^All 3 voters answer pings, but .* run quorate-ctl doctor\.$/)
    assert.match(describeWith('b'), /^2 of 3 voters reachable, 2 needed\. Missing: b\. Only small packets pass .* b:/)
  })

  it('makes a server unfit only if it has no majority without its narrow links', () => {
    assert.equal(linkHandicap(config([...'abc']), new Set('b')), undefined)
    assert.equal(linkHandicap(config([...'abc'], [], ['x']), new Set('bx')), undefined)
    assert.match(linkHandicap(config([...'abc']), new Set('bc')) ?? '', /only small packets pass between it and b, c/)
  })

  it('covers both configurations during a membership change, and no learners', () => {
    const joint = config(['b', 'c', 'd'], ['a', 'b', 'c'], ['x'])
    assert.equal(
      describeQuorum(joint, new Set(['c', 'd', 'x'])),
      '2 of 3 voters reachable, 2 needed. Missing: b. Until the membership change is complete, the old voters are needed too: ' +
        '1 of 3 voters reachable, 2 needed. Missing: a, b.'
    )
    assert.equal(hasQuorum(joint, new Set(['c', 'd', 'x'])), false)
    assert.equal(hasQuorum(joint, new Set(['b', 'c'])), true)
  })
})
