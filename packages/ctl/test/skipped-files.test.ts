/** The warning about hidden files that `add` and `publish` leave out. */

import assert from 'node:assert/strict'
import { mkdir, mkdtempDisposable, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { it } from 'node:test'
import { FakePeer, run } from './harness.ts'

it('names skipped hidden files, but not all of them, and the option that includes them', async () => {
  await using folder = await mkdtempDisposable(join(tmpdir(), 'quorate-hidden-'))
  await using peer = await FakePeer.start({})
  const site = join(folder.path, 'site')
  await mkdir(join(site, 'docs', '.well-known'), { recursive: true })
  for (let at = 0; at < 30; at++) await writeFile(join(site, `.a\x1b${at}`), '')
  for (const words of [
    ['publish', '-q', '--name=blog'],
    ['add', '-q', '-r']
  ]) {
    const { err } = await run(peer, [...words, site])
    assert.match(
      err,
      /^warning: skipped hidden files: site\/\.a\\x1b.*site\/docs\/\.well-known and 20 more\. Use --hidden .*\n$/
    )
    assert.doesNotMatch((await run(peer, [...words, '--hidden', site], { tty: true })).err, /skipped/)
  }
})
