import assert from 'node:assert/strict'
import { it } from 'node:test'
import { delegatesOf } from '../../../src/api/pinning-service/delegates.ts'

it('names at most 20 delegates: each holder once before any twice, and loopback last', () => {
  const of = (node: number) => ['127.0.0.1', `10.0.0.${node}`, `10.1.0.${node}`].map((ip) => `/ip4/${ip}/tcp/${node}`)
  const addresses = new Map(Array.from({ length: 15 }, (_, node) => [`peer${node}`, of(node)]))
  const all = delegatesOf([], addresses)
  assert.equal(all.length, 20)
  assert.deepEqual(
    all.slice(0, 15),
    [...addresses.values()].map(([, first]) => first)
  )
  assert.deepEqual(delegatesOf(['peer3', 'gone'], addresses), [of(3)[1], of(3)[2], of(3)[0]])
})
