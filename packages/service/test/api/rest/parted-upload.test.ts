/** The result of an upload in parts. */

import assert from 'node:assert/strict'
import { it } from 'node:test'
import { defaultAddOptions } from '@quorate/client/api'
import { PartedUpload } from '../../../src/api/rest/parted-upload.ts'
import { testCid } from '../../state/fixtures.ts'

it('fails with the CID if the root misses its minimum, unless that is allowed', async (t) => {
  const cid = testCid(1)
  const shortfall = { copies: 1, wanted: 2, minimum: 2, causes: ['a disk is full'] }
  const root = { name: '', cid, bytes: 0, size: 0, allocations: [], shortfall }
  const finish = (allowFewerCopies: boolean) =>
    new PartedUpload({
      content: {
        async *add(_entries, _options, call) {
          call?.encoded?.read([])
          yield root
        }
      },
      options: { ...defaultAddOptions, allowFewerCopies },
      defaultName: '',
      denyList: undefined,
      pace: () => undefined,
      signal: t.signal
    }).finish(cid)
  await assert.rejects(finish(false), { code: 'not-enough-allocations', message: new RegExp(cid) })
  assert.deepEqual(await finish(true), root)
})
