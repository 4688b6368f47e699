/** Requests to peers that cannot answer yet or do not answer at all. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { askAgain, listAgain } from '../../../src/pins/status/ask-again.ts'
import { named } from '../../cluster/consensus/fakes.ts'

describe('a request to a peer', () => {
  it('is retried while the peer is starting, does not know the caller, or loses the connection', async () => {
    const codes = ['unknown-method', 'forbidden', 'not-ready', 'connection-lost']
    const ask = async (): Promise<string> => {
      const code = codes.shift()
      if (code !== undefined) throw named('Error', { code })
      return 'pinned'
    }
    assert.equal(await askAgain(ask, 60_000), 'pinned')
  })

  it('is not retried if the peer is unreachable, or after the timeout', async () => {
    for (const [code, timeoutMs] of [
      ['dial-failed', 60_000],
      ['not-ready', 0]
    ] as const) {
      let asked = 0
      const ask = async (): Promise<never> => {
        asked++
        throw named('Error', { code })
      }
      await assert.rejects(askAgain(ask, timeoutMs), { code })
      assert.equal(asked, 1)
    }
  })

  it('for a list is retried only until the first item', async () => {
    let asked = 0
    const ask = async function* (): AsyncGenerator<number> {
      if (++asked === 1) throw named('Error', { code: 'forbidden' })
      yield asked
      throw named('Error', { code: 'connection-lost' })
    }
    const items: number[] = []
    await assert.rejects(
      async () => {
        for await (const item of listAgain(ask, 60_000)) items.push(item)
      },
      { code: 'connection-lost' }
    )
    assert.deepEqual([items, asked], [[2], 2])
  })
})
