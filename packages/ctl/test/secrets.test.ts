/** `add` and `publish` publish neither secrets nor the files of a private tree by accident. */

import assert from 'node:assert/strict'
import { mkdtempDisposable, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { it } from 'node:test'
import { cid, FakePeer, json, run } from './harness.ts'

const add = ['add', '-q', '-r']
const intoTree = [...add, '--no-pin', '--to-files=/a']
const publish = ['publish', '-q', '--name=blog']
const privateTree = { public: true, tree_private: true }

for (const [words, status, isRefused] of [
  [add, privateTree, true],
  [add, undefined, true],
  [add, { public: false }, false],
  [[...add, '--private'], privateTree, false],
  [[...add, '--only-hash'], privateTree, false],
  [[...add, '--allow-secrets'], privateTree, false],
  [[...add, '--exclude=*.key'], privateTree, false],
  [intoTree, privateTree, false],
  [intoTree, { public: true, tree_private: false }, true],
  [publish, { public: false }, true],
  [[...publish, '--allow-secrets'], privateTree, false]
] as const)
  it(`${words.join(' ')} ${isRefused ? 'refuses' : 'goes on with'} a key at ${JSON.stringify(status)}`, async () => {
    await using folder = await mkdtempDisposable(join(tmpdir(), 'quorate-secrets-'))
    await using peer = await FakePeer.start(
      status ? { 'GET /sync/status': json(JSON.stringify({ ...status, working: false })) } : {}
    )
    for (const name of ['index.html', 'tls.key']) await writeFile(join(folder.path, name), name)
    const { code, err } = await run(peer, [...words, folder.path])
    const others = peer.requests.filter((request) => !request.startsWith('GET /sync/status'))
    assert.equal(others.length === 0, isRefused, err)
    if (!isRefused) return
    assert.equal(code, 1)
    assert.match(err, /nothing was stored.*\/tls\.key\. Use --exclude.*--allow-secrets/)
  })

it('add --to-files does not publish what it puts into a private tree, unless it is told to', async () => {
  await using peer = await FakePeer.start({ 'GET /files': json(`{"root":"${cid}","public":false}`) })
  const words = ['add', '-q', '--to-files=/a', import.meta.filename]
  assert.match((await run(peer, words)).err, /would publish it\. Add --no-pin, --private or --public/)
  assert.equal(peer.requests.length, 1)
  await run(peer, [...words, '--public'])
  assert.match(peer.requests.at(-1)!, /^POST \/files\/add/)
})
