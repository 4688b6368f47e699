import assert from 'node:assert/strict'
import { posix } from 'node:path'
import { it } from 'node:test'
import { TestTree } from './test-tree.ts'

const tooLong = { code: 'too-large', message: /a path inside the folder/ }

it('moves and copies a folder only as far as its paths can be read', async () => {
  for (const [inner, fits, beyond] of [
    ['/d'.repeat(254), '/b/c', '/b/c/e'],
    [`/${'ü'.repeat(2045)}`, '/abcd', '/abcde'],
    ['/d'.repeat(100), '/b'.repeat(156), '/b'.repeat(157)]
  ] as const) {
    const tree = new TestTree()
    await tree.apply({ op: 'mkdir', path: `/a${inner}`, parents: true })
    const cid = (await tree.cidAt('/a'))!
    const parent = (path: string) => ({ op: 'mkdir', path: posix.dirname(path), parents: true }) as const
    for (const op of ['mv', 'cp'] as const)
      await assert.rejects(tree.apply(parent(beyond), { op, from: '/a', path: beyond }), tooLong)
    if (beyond.length > 100) await assert.rejects(tree.apply({ op: 'put', cid, path: beyond, parents: true }), tooLong)
    await tree.apply(parent(fits), { op: 'mv', from: '/a', path: fits })
    assert.ok(await tree.cidAt(fits + inner))
  }
})

it('reads little of a large folder, but all of it for an unusual destination', async () => {
  const tree = new TestTree()
  const editor = tree.editor()
  await editor.apply([{ op: 'mkdir', path: `/a/0${'/d'.repeat(200)}`, parents: true }])
  await editor.apply([await tree.writeEdit('x'.repeat(9000), { path: '/file', create: true })])
  await editor.apply(Array.from({ length: 2000 }, (_, at) => ({ op: 'cp', from: '/file', path: `/a/file${at}` })))
  await tree.commit(editor)
  await tree.apply({ op: 'mv', from: '/a', path: '/longer' })
  assert.ok(tree.readCount < 600, String(tree.readCount))
  await assert.rejects(tree.apply({ op: 'cp', from: '/longer', path: '/b'.repeat(60), parents: true }), tooLong)
  await tree.apply({ op: 'mv', from: '/longer', path: '/short' })
  assert.equal(tree.readCount, 1)
})
