import assert from 'node:assert/strict'
import { it } from 'node:test'
import { errorMessage } from '../src/thrown.ts'

it('names the first cause too if a disposal fails after it', () => {
  const write = () => {
    using _file = { [Symbol.dispose]: () => assert.fail('cannot close') }
    throw new Error('no space left')
  }
  assert.throws(write, (error) => errorMessage(error) === 'no space left; cannot close')
})
