import assert from 'node:assert/strict'
import { it } from 'node:test'
import { openSeenFile } from '../../src/transport/seen-file.ts'

it('the file of seen peers does not count as empty if it cannot be read', async () => {
  await assert.rejects(openSeenFile(import.meta.dirname), { code: 'EISDIR' })
})
