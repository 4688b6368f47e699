/** Paths and values cannot add lines to a message of `quorate-service`, or control the terminal. */

import assert from 'node:assert/strict'
import { mkdtempDisposable } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { PassThrough } from 'node:stream'
import { it } from 'node:test'
import { main } from '../../src/cli/main.ts'

it('escapes paths in errors and values in JSON, and keeps the lines of a list of problems', async () => {
  await using folder = await mkdtempDisposable(join(tmpdir(), 'quorate-controls-'))
  const run = async (...words: string[]): Promise<string> => {
    const parts: string[] = []
    const write = (text: string): void => void parts.push(text)
    const io = { env: {}, stdin: new PassThrough(), out: write, err: write }
    await main(['--config', join(folder.path, 'a\n\x1bb'), ...words], io, async () => async () => 0)
    return parts.join('')
  }
  assert.match(await run('config', 'check'), /^\P{Cc}*a\\x0a\\x1bb\P{Cc}*\n$/u)
  assert.match(await run('config', 'get', 'nonsense'), /^cannot use .*:\n {2}nonsense/)
  await run('init')
  await run('config', 'set', 'cluster.peername', 'a\u009bb')
  assert.match(await run('config', 'get', 'cluster'), /"a\\u009bb"/)
})
