import assert from 'node:assert/strict'
import { it } from 'node:test'
import { cid, FakePeer, json, pinText, run } from './harness.ts'

const name = 'a\u061c\u200e\u200f\u202a\u202b\u202c\u202d\u202e\u2066\u2067\u2068\u2069 שלום'

it('escapes the characters that change the direction of text, in layouts, JSON and errors', async () => {
  await using peer = await FakePeer.start({ [`GET /allocations/${cid}`]: json(pinText({ name })) })
  const runs = [['pin', 'ls', cid], ['--enc=json', 'pin', 'ls', cid], ['pin', 'ls', name], [name]]
  const outputs = await Promise.all(runs.map((words) => run(peer, words)))
  for (const { out, err } of outputs) {
    assert.doesNotMatch(out + err, /\p{Bidi_Control}/u)
    assert.match(out + err, /a\\u061c.*\\u2069 שלום/)
  }
  assert.equal(JSON.parse(outputs[1]!.out).name, name)
})
