/** Names cannot add lines to a message, or control the terminal. */

import assert from 'node:assert/strict'
import { it } from 'node:test'
import { cid, FakePeer, json, pinText, refuse, run } from './harness.ts'

const name = 'a\n\r\x1b\x7f\u0085\u009b\u2028b'
const ONE_LINE = /^[^\p{Cc}\u2028]*\n$/u

it('prints an error about such a name on one line', async () => {
  await using peer = await FakePeer.start({
    [`GET /allocations/${cid}`]: refuse(500, name),
    'GET /agent/members': refuse(500, name)
  })
  for (const words of [['add', name], ['pin', 'import', name], ['version', name], ['members'], [`--${name}`]])
    assert.match((await run(peer, words)).err, ONE_LINE)
  assert.match((await run(peer, ['pin', 'ls', cid])).out.split('Message: ')[1]!, ONE_LINE)
})

it('escapes the name in JSON without changing its value', async () => {
  await using peer = await FakePeer.start({ [`GET /allocations/${cid}`]: json(pinText({ name })) })
  const { out } = await run(peer, ['--enc=json', 'pin', 'ls', cid])
  assert.doesNotMatch(out.replaceAll('\n', ''), /[\p{Cc}\u2028]/u)
  assert.equal(JSON.parse(out).name, name)
})
