import assert from 'node:assert/strict'
import { hash } from 'node:crypto'
import { it } from 'node:test'
import { newShareId } from '@quorate/client/api'
import { serveFiles } from './gateway-server.ts'

it('follows the link of a share only while it is pinned and has not expired', async (t) => {
  const served = await serveFiles([{ path: 'top/a.txt', content: 'a' }])
  t.after(() => served.stop())
  const { root, pinned, committed, get } = served
  const [live, expired] = [newShareId(root, Date.now() + 3_600_000), newShareId(root, Date.now() - 1000)]
  committed.add(live)
  pinned.add(expired)
  const { status, headers } = await get(`/share/${live}/a.txt?download=true`)
  assert.deepEqual(
    [status, headers.location, headers['cache-control']],
    [302, `/ipfs/${root}/a.txt?download=true`, 'no-store']
  )
  for (const id of [expired, newShareId(root)]) {
    const answer = await get(`/share/${id}`)
    assert.equal(answer.status, 410)
    assert.ok(!`${answer.body}${JSON.stringify(answer.headers)}`.includes(root))
  }
  for (const id of ['', root, live.slice(0, -3), `${live}%2Fa`, 'z'.repeat(5000)])
    assert.equal((await get(`/share/${id}`)).status, 404, id)
})

it('follows a link only for the claim with which the share was created', async (t) => {
  const { root, pinned, owned, get, stop } = await serveFiles([{ path: 'top/a.txt', content: 'a' }])
  t.after(stop)
  const [keyed, plain] = [newShareId(root, 0, hash('sha256', 'key', 'buffer')), newShareId(root)]
  const mark = { 'quorate-share': '/top/' }
  const withKey = { ...mark, 'quorate-share-key': 'key' }
  const cases: [id: string, holder: string, metadata: Record<string, string>, status: number][] = [
    [keyed, 'owner', withKey, 302],
    [keyed, 'owner', mark, 410],
    [keyed, 'owner', { ...mark, 'quorate-share-key': 'guess' }, 410],
    [keyed, 'owner-trash', withKey, 410],
    [keyed, 'operators', {}, 302],
    [plain, 'owner', mark, 302],
    [plain, 'owner', {}, 410],
    [plain, 'owner-upload', mark, 410],
    [plain, 'owner-series', mark, 410]
  ]
  for (const [id, holder, metadata, status] of cases) {
    pinned.add(id)
    owned.set(id, [
      { holder: 'owner', id: 'recipient', metadata: {} },
      { holder, id: 'ann', metadata }
    ])
    assert.equal((await get(`/share/${id}`)).status, status, `${holder} ${JSON.stringify(metadata)}`)
  }
})
