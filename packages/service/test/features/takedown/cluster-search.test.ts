import assert from 'node:assert/strict'
import { it } from 'node:test'
import type { Member } from '@quorate/ports'
import { ClusterSearch, type ClusterSearchComponents } from '../../../src/features/takedown/search/cluster-search.ts'

const BLOCK = 'QmRE7SM5EgjXQyaXAn89duKaN8v23iKpBe6DMAGQ8h4iDX'

it('does not ask a member that only stores, and names each peer that has not searched to the end', async () => {
  const member = (id: string, more: Partial<Member> = {}) => ({
    id,
    peername: id,
    status: 'alive',
    holdsPins: true,
    ...more
  })
  const members = [
    member('broken'),
    member('down', { status: 'failed' }),
    member('empty', { holdsPins: false }),
    member('starting'),
    member('self'),
    member('storing', { storing: 'counted' })
  ]
  const asked: string[] = []
  async function* stream(peer: string) {
    asked.push(peer)
    if (peer === 'starting') throw Object.assign(new Error('refused'), { code: 'forbidden' })
    yield { found: [], searched: 1, total: 5 }
    throw new Error('the connection was lost')
  }
  const parts = { id: 'self', rpc: { stream }, members: { list: () => members }, pins: { refresh: async () => false } }
  const search = new ClusterSearch(parts as unknown as ClusterSearchComponents)
  const here = () => ReadableStream.from([{ found: [], searched: 2, total: 2 }])
  const { unasked, ...last } = (await Array.fromAsync(search.everywhere(BLOCK, here))).at(-1)!
  assert.deepEqual(asked, ['broken', 'starting'])
  assert.deepEqual(last, { found: [], searched: 3, total: 7, done: true })
  assert.deepEqual(
    unasked.map(({ peer, why }) => `${peer}: ${why}`),
    [
      'broken: the connection was lost',
      'down: it is down',
      'starting: it is starting',
      'storing: it only stores, and its answer cannot be checked'
    ]
  )
})
