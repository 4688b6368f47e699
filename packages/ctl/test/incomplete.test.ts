/** A command that has done only a part of what was asked does not exit with 0. */

import assert from 'node:assert/strict'
import { it } from 'node:test'
import { cid, FakePeer, json, pinText, run, stream } from './harness.ts'

const one = (item: object) => stream([JSON.stringify(item)])
const deny = `deny add --reason notice ${cid}`
const withdraw = `pin add --private --no-status ${cid}`

for (const [line, what, route, answer, code] of [
  [withdraw, 'the pin stays public', `POST /pins/ipfs/${cid}`, json(pinText()), 4],
  [withdraw, 'the pin is private', `POST /pins/ipfs/${cid}`, json(pinText({ private: true })), 0],
  [deny, 'variants are missed', 'POST /denials', one({ cid, variants_error: 'too slow', incomplete: true }), 4],
  [deny, 'nobody has the content', 'POST /denials', one({ cid, variants_error: 'no block' }), 0],
  ['files removed', 'the list is cut off', 'GET /files/removed', one({ path: '/a', cid, cut_off: true }), 4],
  ['pin restore --all', 'the content is unchecked', 'POST /trash/restore', one({ cid, content: 'unknown' }), 4],
  [`status --filter error ${cid}`, 'the filter cannot apply', `GET /pins/${cid}`, one({ cid }), 1]
] as const)
  it(`${line} exits with ${code} if ${what}`, async () => {
    await using peer = await FakePeer.start({ [route]: answer })
    const result = await run(peer, line.split(' '))
    assert.equal(result.code, code, `${peer.requests} ${result.out} ${result.err}`)
  })

it('add --private exits with 4 if another claim keeps the pin public', async () => {
  await using peer = await FakePeer.start({
    'POST /add': one({ name: 'a', cid, size: 1 }),
    [`GET /allocations/${cid}`]: [json(pinText()), json(pinText({ private: true }))]
  })
  const add = () => run(peer, ['add', '-q', '--private', import.meta.filename])
  assert.partialDeepStrictEqual(await add(), { code: 4, out: `${cid}\n` })
  assert.equal((await add()).code, 0)
})
