/** What every target must do. */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { it, type TestContext } from 'node:test'
import type { Target } from '../../src/ports.ts'

export const { signal } = new AbortController()

export async function temporaryFolder(t: TestContext): Promise<string> {
  const folder = await mkdtemp(join(tmpdir(), 'quorate-target-'))
  t.after(() => rm(folder, { recursive: true, force: true }))
  return folder
}

export const pathsOf = async (target: Target, folder = ''): Promise<string[]> =>
  (await Array.fromAsync(target.list(folder, signal), ({ path }) => path)).sort()

export const textIn = async (target: Target, path: string): Promise<string> =>
  Buffer.from((await target.get(path, signal))!).toString()

/** @param open - returns an empty target */
export function targetSuite(open: (t: TestContext) => Promise<Target>): void {
  it('stores, replaces, lists and deletes files', async (t) => {
    await using target = await open(t)
    const odd = "a/b/é +%41&<'(*)=#?.txt"
    const parts = [randomBytes(200_000), Buffer.alloc(0), ...Array.from({ length: 2000 }, () => randomBytes(3))]
    await Promise.all([target.put(odd, parts, signal), target.put('a/empty', [], signal)])
    for (const text of ['old', 'new']) await target.put('ab', [Buffer.from(text)], signal)
    assert.ok(Buffer.concat(parts).equals((await target.get(odd, signal))!))
    assert.deepEqual([await textIn(target, 'a/empty'), await textIn(target, 'ab')], ['', 'new'])
    assert.deepEqual(await pathsOf(target), [odd, 'a/empty', 'ab'])
    assert.deepEqual(await pathsOf(target, 'a'), [odd, 'a/empty'])
    assert.deepEqual(await pathsOf(target, 'none'), [])
    for (const _ of [1, 2]) await target.delete(odd, signal)
    assert.equal(await target.get(odd, signal), undefined)
    assert.deepEqual(await pathsOf(target), ['a/empty', 'ab'])
  })

  it('reads a file whole, whether or not it fits the memory that is offered', async (t) => {
    await using target = await open(t)
    const bytes = randomBytes(100_000)
    await target.put('a', [bytes], signal)
    for (const length of [0, 99_999, 100_000, 100_001, 200_000]) {
      const room = Buffer.alloc(length)
      const read = (await target.get('a', signal, room))!
      assert.ok(bytes.equals(read))
      if (length === 200_000) assert.ok(read.buffer === room.buffer)
    }
    assert.equal(await target.get('none', signal, Buffer.alloc(10)), undefined)
  })

  it('writes nothing outside, and nothing after an abort', async (t) => {
    await using target = await open(t)
    for (const path of ['../a', '/a', 'a/../../b'])
      await assert.rejects(target.put(path, [], signal), { code: 'invalid' })
    await assert.rejects(target.put('a', [], AbortSignal.abort(new Error('stop'))), { message: 'stop' })
    assert.deepEqual(await pathsOf(target), [])
  })
}
