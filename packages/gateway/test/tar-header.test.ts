/** The system's `tar` reads the headers. */

import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { mkdtempDisposableSync, readlinkSync, statSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { it } from 'node:test'
import { tarHeader } from '../src/tar-header.ts'

it('keeps long names, other alphabets and the targets of links, and drops setuid', () => {
  using folder = mkdtempDisposableSync(join(tmpdir(), 'quorate-tar-'))
  const paths = [99, 100, 101, 155, 156, 200].flatMap((length) => [
    'a'.repeat(length),
    `${'b'.repeat(length)}/c`,
    `d/${'e'.repeat(length)}`,
    `${'f'.repeat(length)}/${'g'.repeat(length)}/h`,
    `${'ü'.repeat(length >> 1)}/日本語 ${length}`
  ])
  const input = Buffer.concat([
    ...paths.flatMap((path) => [
      ...tarHeader({ path, type: 'File', mode: 0o4700, mtimeSeconds: -1 }),
      ...tarHeader({ path: `${path}.link`, type: 'SymbolicLink', target: path, mtimeSeconds: 2 ** 62 })
    ]),
    new Uint8Array(1024)
  ])
  const { status, stderr } = spawnSync('tar', ['-xpf', '-'], { cwd: folder.path, input, encoding: 'utf8' })
  assert.equal(status, 0, stderr)
  for (const path of paths) {
    assert.equal(statSync(join(folder.path, path)).mode & 0o7777, 0o700, path)
    assert.equal(statSync(join(folder.path, path)).mtimeMs, -1000)
    assert.equal(readlinkSync(join(folder.path, `${path}.link`)), path)
  }
})

it('states the size of a file over 8 GiB', () => {
  const size = 9 * 2 ** 30
  // `tar` lists the entry, and then fails because the content is missing.
  const input = Buffer.concat([...tarHeader({ path: 'large', type: 'File', size, mtimeSeconds: 0 })])
  assert.match(spawnSync('tar', ['-tvf', '-'], { input, encoding: 'utf8' }).stdout, new RegExp(` ${size} .* large`))
})
