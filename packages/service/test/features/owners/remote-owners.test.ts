import assert from 'node:assert/strict'
import { it } from 'node:test'
import type { ServerCalls } from '../../../src/features/feature.ts'
import { remoteOwnerClaims } from '../../../src/features/owners/remote-owners.ts'

it('tells a reader of changes once that it is subscribed, and passes on no later heartbeat', async () => {
  const link = { stream: () => ReadableStream.from([{ index: 7 }, { index: 7 }]) }
  const claims = remoteOwnerClaims({ link, seen: { index: 7 } } as unknown as ServerCalls)
  assert.deepEqual(await Array.fromAsync(claims.changes('blog', undefined, new AbortController().signal)), [[]])
})
