/** `test/e2e/kubo/kubo.e2e.ts` tests these calls with a real Kubo. */

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { describe, it } from 'node:test'
import { SharedPins } from '../../src/kubo/shared-pins.ts'
import { randomBlock } from '../blocks.ts'

describe('SharedPins', () => {
  it('ends a shared call when one pin is cancelled, without failing the others', async () => {
    const caller = new AbortController()
    const shared = new SharedPins(
      {
        async run(_command, { args, signal } = {}) {
          assert.equal(args?.length, 2)
          setImmediate(() => caller.abort())
          await once(signal!, 'abort')
          throw signal?.reason
        }
      },
      0
    )
    const cancelled = assert.rejects(shared.pinLeaf(randomBlock().cid, caller.signal), { name: 'AbortError' })
    assert.equal(await shared.pinLeaf(randomBlock().cid, undefined), false)
    await cancelled
  })
})
