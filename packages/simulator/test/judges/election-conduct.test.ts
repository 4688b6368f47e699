import assert from 'node:assert/strict'
import { it } from 'node:test'
import { simulate } from '../../src/index.ts'

it('a node that grants a pre-vote right after a long pause may postpone its campaign', () => {
  assert.equal(simulate({ seed: 1176, nodes: 3 }).violation, undefined)
})
