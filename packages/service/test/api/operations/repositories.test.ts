/** Tests the collection on all peers while one of them is silent. */

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { syncBuiltinESMExports } from 'node:module'
import { describe, it } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import type { AbortOptions } from '@quorate/base'
import { repositoryOperations } from '../../../src/api/operations/repositories.ts'

async function hang({ signal }: AbortOptions): Promise<never> {
  if (!signal!.aborted) await once(signal!, 'abort')
  throw signal!.reason
}

/** Each peer deletes its number of blocks. Then `silent` answers nothing, and `slow` does not end. */
function repositoriesOf(counts: Record<string, number>) {
  const deleted: Record<string, number> = {}
  const repositories = repositoryOperations({
    status: { holders: () => Object.keys(counts).map((id) => ({ id, peername: id })) },
    holders: {
      async *collectGarbage(peer, call) {
        for (deleted[peer] = 0; deleted[peer] < counts[peer]!; deleted[peer]++) yield { cid: 'cid' }
        if (peer === 'silent' || peer === 'slow') await hang(call)
      },
      repoStat: async (peer, call) => (peer === 'silent' ? hang(call) : { repoSizeBytes: 0, storageMaxBytes: 0 })
    }
  })
  return { repositories, deleted }
}

describe('repositoryOperations.repoGc', () => {
  it('reports the other peers first, gives up a silent one, and waits for one that works', async (t) => {
    t.mock.timers.enable({ apis: ['setTimeout'] })
    syncBuiltinESMExports()
    t.after(() => {
      t.mock.timers.reset()
      syncBuiltinESMExports()
    })
    const { repositories } = repositoriesOf({ slow: 0, silent: 1500, other: 2500 })
    const stop = new AbortController()
    const seen: string[] = []
    const reading = (async () => {
      for await (const { peer, keys, error } of repositories.repoGc({ local: false }, { signal: stop.signal }))
        seen.push(`${peer} ${keys.length} ${error}`.trim())
    })()
    while (seen.length < 3) await nextTurn()
    assert.deepEqual(seen.splice(0), ['other 1000', 'other 1000', 'other 500'])
    for (let seconds = 0; seconds < 120; seconds++) {
      t.mock.timers.tick(1000)
      await nextTurn()
    }
    assert.deepEqual(seen, ['silent 1000', 'silent 500 its IPFS node has not answered for 20 s'])
    stop.abort()
    await reading
  })

  it('keeps the parts of a peer together, and only a limited number in memory', async () => {
    const { repositories, deleted } = repositoriesOf({ a: 200_000, b: 200_000 })
    const order: string[] = []
    let count = 0
    for await (const { peer, keys } of repositories.repoGc({ local: false })) {
      if (order.at(-1) !== peer) order.push(peer)
      count += keys.length
      await nextTurn()
      assert.ok(deleted.a! + deleted.b! - count <= 253_000)
    }
    assert.deepEqual([order.toSorted(), count], [['a', 'b'], 400_000])
  })

  it('refuses the word of the operator for all peers at once', async () => {
    const { repositories, deleted } = repositoriesOf({ a: 1 })
    await assert.rejects(Array.fromAsync(repositories.repoGc({ local: false, collectUnknown: true })), /with local/)
    assert.deepEqual(deleted, {})
  })
})
