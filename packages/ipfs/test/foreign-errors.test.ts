import assert from 'node:assert/strict'
import { it } from 'node:test'
import { IpfsRequestError, IpfsUnavailableError, isKuboRefusal } from '../src/index.ts'

it('tells a block that Kubo lacks from a damaged one, and both from a node that is down', () => {
  const kinds = (error: Error) => [isKuboRefusal(error, 'missing'), isKuboRefusal(error, 'missing-or-damaged')]
  assert.deepEqual(kinds(new IpfsRequestError('ipld: could not find bafkqaaa')), [true, true])
  assert.deepEqual(kinds(new IpfsRequestError('block in storage has different hash than requested')), [false, true])
  assert.deepEqual(kinds(new IpfsRequestError('context canceled')), [false, false])
  assert.deepEqual(kinds(new IpfsUnavailableError('could not find the host')), [false, false])
})
