import assert from 'node:assert/strict'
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
