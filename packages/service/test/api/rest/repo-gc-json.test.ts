import assert from 'node:assert/strict'
import { it } from 'node:test'
import { encodeLine, globalRepoGcCodec } from '@quorate/client/api'
import * as fc from 'fast-check'
import { streamOf } from '../../../../ipfs/test/blocks.ts'
import { repoGcJson } from '../../../src/api/rest/repo-gc-json.ts'
import { cidV0, cidV1, peerA, peerB } from './api-server.ts'

const result = fc.record({
  peername: fc.string({ unit: 'binary' }),
  pages: fc.array(fc.array(fc.constantFrom(cidV0, cidV1), { maxLength: 3 }), { minLength: 1, maxLength: 3 }),
  error: fc.string()
})

it('writes the same JSON as the codec, however the keys arrive, and counts those beyond the limit', async () => {
  const limit = fc.option(fc.nat(8), { nil: undefined })
  const property = fc.property(fc.array(result, { maxLength: 2 }), limit, async (results, maxKeys) => {
    const peers = [peerA, peerB].sort()
    const parts = results.flatMap(({ peername, pages, error }, at) =>
      pages.map((keys, page) => ({ peer: peers[at]!, peername, keys, error: page === pages.length - 1 ? error : '' }))
    )
    let left = maxKeys ?? Number.POSITIVE_INFINITY
    const entries = results.map(({ peername, pages, error }, at) => {
      const omitted = pages.flat().map((key) => ({ key, error: '' }))
      const keys = omitted.splice(0, left)
      left -= keys.length
      const peer = peers[at]!
      return [peer, { peer, peername, keys, ...(omitted.length > 0 && { omittedKeys: omitted.length }), error }]
    })
    const expected = { peerMap: Object.fromEntries(entries) }
    const text = Buffer.concat(await Array.fromAsync(repoGcJson(streamOf(parts), maxKeys))).toString()
    assert.equal(text, encodeLine(globalRepoGcCodec, expected))
    assert.deepEqual(globalRepoGcCodec.decode(JSON.parse(text)), expected)
  })
  await fc.assert(property)
})
