import assert from 'node:assert/strict'
import { it } from 'node:test'
import { acceptSealedUrls, SEALED_URLS_TAG } from '../../../src/cluster/members/sealed-urls.ts'

it('waits for every server and client that may answer a download URL', () => {
  const current = { id: 'a', status: 'alive', tags: SEALED_URLS_TAG } as const
  const old = { id: 'b', status: 'alive', tags: {} } as const
  assert.ok(acceptSealedUrls([current, { ...old, status: 'left' }], [current]))
  assert.ok(acceptSealedUrls([current], [{ ...old, storing: 'counted' }]))
  assert.ok(acceptSealedUrls([current], [{ ...old, status: 'failed' }]))
  assert.ok(!acceptSealedUrls([current, { ...old, status: 'failed' }], []))
  assert.ok(!acceptSealedUrls([current], [current, old]))
})
