import assert from 'node:assert/strict'
import { it } from 'node:test'
import { queuedOperation, sameWork } from '../../../src/pins/tracker/operation.ts'
import { examplePin } from '../../api/rest/api-server.ts'

it('restarts the fetch of a pin that becomes private or public', () => {
  const pinning = (isPrivate: boolean) => queuedOperation('pin', { ...examplePin, private: isPrivate }, 0)
  assert.equal(sameWork(pinning(true), pinning(true)), true)
  assert.equal(sameWork(pinning(false), pinning(true)), false)
  assert.equal(sameWork(pinning(true), pinning(false)), false)
})
