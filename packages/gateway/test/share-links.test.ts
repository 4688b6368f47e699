import assert from 'node:assert/strict'
import { hash } from 'node:crypto'
import { it } from 'node:test'
import { cidFromBytes, cidToBytes, linkIdOf, newShareId } from '@quorate/client/api'
import { serveFiles } from './gateway-server.ts'

const KEY_HASH = hash('sha256', 'key', 'buffer')
const mark = { 'quorate-share': '/top/' }
const withKey = { ...mark, 'quorate-share-key': 'key' }

/** Returns the ID that 0.26.0 would have given a share. Its stamp has the version 1. */
const asReleased = (pin: string): string => cidFromBytes(cidToBytes(pin).with(19, 1))

it('serves a share only while it is pinned and has not expired', async (t) => {
  const { root, cids, pinned, committed, owned, get, stop } = await serveFiles([{ path: 'top/a.txt', content: 'a' }])
  t.after(stop)
  const [live, expired, removed] = [3_600_000, -1000, 60_000].map((ms) => newShareId(root, Date.now() + ms, KEY_HASH))
  const old = asReleased(newShareId(root, 0, KEY_HASH))
  for (const pin of [live!, expired!, old]) owned.set(pin, [{ holder: 'operators', id: '', metadata: withKey }])
  committed.add(live!)
  pinned.add(expired!).add(old)
  assert.equal(linkIdOf(old), old)
  for (const id of [linkIdOf(live!), old]) {
    const { status, body } = await get(`/share/${id}/a.txt`)
    assert.deepEqual([status, String(body)], [200, 'a'])
  }
  for (const id of [linkIdOf(expired!), linkIdOf(removed!), expired, newShareId(root)]) {
    const answer = await get(`/share/${id}`)
    assert.equal(answer.status, 410)
    assert.ok(!`${answer.body}${JSON.stringify(answer.headers)}`.includes(root))
  }
  for (const id of ['', root, linkIdOf(live!).slice(0, -3), 'z'.repeat(5000)])
    assert.equal((await get(`/share/${id}`)).status, 404, id)

  // The pin of a share opens nothing for a stranger.
  pinned.delete(root)
  for (const path of [old, `${old}/2`, `${old}/2/a.txt`, `${old}?format=car`, root, cids.get('top/a.txt')])
    assert.equal((await get(`/ipfs/${path}`)).status, 404, String(path))
})

it('follows a link only for the claim with which the share was created', async (t) => {
  const { root, pinned, owned, get, stop } = await serveFiles([{ path: 'top/a.txt', content: 'a' }])
  t.after(stop)
  const [keyed, plain] = [newShareId(root, 0, KEY_HASH), newShareId(root)]
  const cases: [id: string, holder: string, metadata: Record<string, string>, status: number][] = [
    [keyed, 'owner', withKey, 200],
    [keyed, 'owner', mark, 410],
    [keyed, 'owner', { ...mark, 'quorate-share-key': 'guess' }, 410],
    [keyed, 'owner-trash', withKey, 410],
    [keyed, 'operators', withKey, 200],
    [keyed, 'operators', mark, 410],
    [keyed, 'mirror', {}, 200],
    [plain, 'operators', {}, 410],
    [plain, 'owner', mark, 200],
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
    assert.equal((await get(`/share/${linkIdOf(id)}/`)).status, status, `${holder} ${JSON.stringify(metadata)}`)
  }
})
