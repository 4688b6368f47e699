/** Patterns of `--exclude` that cannot match. */

import assert from 'node:assert/strict'
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join, relative } from 'node:path'
import { after, describe, it } from 'node:test'
import * as fc from 'fast-check'
import ignore from 'ignore'
import { faultOf } from '../src/pattern-faults.ts'
import { FakePeer, run } from './harness.ts'

const top = mkdtempSync(join(tmpdir(), 'quorate-exclusions-'))
after(() => rmSync(top, { recursive: true }))
const source = join(top, 'data')
for (const path of ['payroll/2026.csv', 'docs/a.txt', '#draft#', '!urgent', 'photo [1].jpg', 'notes']) {
  mkdirSync(dirname(join(source, path)), { recursive: true })
  writeFileSync(join(source, path), path)
}
symlinkSync(source, join(top, 'link'))

const matches = (pattern: string, path: string) => ignore({ allowRelativePaths: true }).add(pattern).ignores(path)
const check = (pattern: string, followsOthers = false) =>
  faultOf(pattern, { sources: [source], followsOthers, matches })

describe('a pattern on the command line', () => {
  it('gets a spelling that matches, if it cannot match as it is', () => {
    const cases = [
      ['./payroll', '/payroll', 'payroll/'],
      ['./payroll/', '/payroll/', 'payroll/'],
      ['./*.csv', '/*.csv', 'a.csv'],
      ['docs//a.txt', 'docs/a.txt', 'docs/a.txt'],
      [join(source, 'payroll'), '/payroll', 'payroll/'],
      [join(source, 'payroll/*.csv'), '/payroll/*.csv', 'payroll/2026.csv'],
      [join(source, 'later'), '/later', 'later'],
      [join(top, 'link/payroll'), '/payroll', 'payroll/'],
      [relative('', join(source, 'payroll')), '/payroll', 'payroll/'],
      ['./photo [1].jpg', '/photo \\[1\\].jpg', 'photo [1].jpg'],
      ['#draft#', '\\#draft#', '#draft#'],
      ['!urgent', '\\!urgent', '!urgent'],
      ['photo [1].jpg', 'photo \\[1\\].jpg', 'photo [1].jpg'],
      ['notes/', 'notes', 'notes'],
      ['data/payroll', '/payroll', 'payroll/'],
      ['/data/payroll/*.csv', '/payroll/*.csv', 'payroll/2026.csv'],
      ['**/data/payroll', '/payroll', 'payroll/'],
      ['.\\payroll', '/payroll', 'payroll/'],
      ['payroll\\2026.csv', 'payroll/2026.csv', 'payroll/2026.csv'],
      ['payroll\\*.csv', 'payroll/*.csv', 'payroll/2026.csv']
    ] as const
    for (const [pattern, instead, path] of cases) {
      assert.deepEqual(check(pattern)?.instead, [instead], pattern)
      assert.equal(matches(pattern, path), false, pattern)
      assert.equal(matches(instead, path), true, instead)
      assert.equal(check(instead), undefined, instead)
    }
    assert.deepEqual(check('*.{jpg,png}')?.instead, ['*.jpg', '*.png'])
    assert.deepEqual(check('payroll/, *.tmp')?.instead, ['payroll/', '*.tmp'])
    assert.deepEqual(check('later,docs')?.instead, ['later', 'docs'])
    assert.deepEqual(check(' payroll')?.instead, ['payroll'])
    for (const pattern of ['*,v', 'Doe, John', 'docs/a,b', ',', ' other'])
      assert.equal(check(pattern), undefined, pattern)
    assert.deepEqual(check('!./docs', true)?.instead, ['!/docs'])
    for (const pattern of ['', '.', '../other', '~/other']) assert.deepEqual(check(pattern)?.instead, [], pattern)
  })

  it('is accepted if it can match', () => {
    const patterns = ['payroll', '/payroll', 'payroll/', 'docs/*.txt', '**/cache', '*.tmp', '.git', '/tmp', '/var/log']
    for (const pattern of [...patterns, '*.[oa]', '.*', '*', '/*', 'a..b', 'data', '/data', 'a\\*', 'a\\ b'])
      assert.equal(check(pattern), undefined, pattern)
    assert.equal(check('!docs', true), undefined)
  })

  it('is checked without an error, whatever its characters', async () => {
    const text = fc.string({ unit: fc.constantFrom(...'./\\*?[]{},!#~ a\0', 'docs', source), maxLength: 8 })
    await fc.assert(
      fc.property(text, (pattern) => !check(pattern, true)?.instead.includes(pattern)),
      { seed: 1, numRuns: 500 }
    )
  })

  for (const words of [
    ['add', '-r', source],
    ['sync', source, '/data'],
    ['publish', '--name', 'site', source]
  ])
    it(`makes ${words[0]} fail before it sends anything, also if it is in a file`, async () => {
      await using peer = await FakePeer.start({})
      const typed = await run(peer, [...words, '--exclude', './payroll'])
      assert.match(typed.err, /--exclude '.\/payroll' cannot match: .* Write --exclude '\/payroll'\n/)
      const list = join(top, 'list')
      writeFileSync(list, '# ./comment\n\n!docs\nnotes/\n*.tmp\ndata/payroll\n')
      const listed = await run(peer, [...words, '--exclude-from', list])
      assert.match(listed.err, /^[^']*'data\/payroll' in line 6 of .*list" cannot match: .* Write '\/payroll'\n/)
      assert.deepEqual([typed.code, listed.code, peer.requests], [1, 1, []])
    })

  it('is refused if it excludes one of the paths to add', async () => {
    await using peer = await FakePeer.start({})
    const paths = ['docs', 'payroll'].map((name) => join(source, name))
    const { code, err } = await run(peer, ['add', '-r', ...paths, '--exclude', 'payroll/'])
    assert.deepEqual([code, peer.requests], [1, []])
    assert.match(err, /payroll" is excluded, but it is also a path to add/)
    const list = join(top, 'private')
    writeFileSync(list, 'payroll\n')
    const listed = await run(peer, ['add', '-r', ...paths, '--exclude-from', list])
    assert.deepEqual([listed.err, peer.requests], [err, []])
  })
})

it('refuses a file of patterns that is not Unicode, because a misread pattern would exclude nothing', async () => {
  const patterns = join(top, 'patterns')
  writeFileSync(patterns, Buffer.concat([Buffer.from('# Gerät\n', 'latin1'), Buffer.from('Gehälter/\n')]))
  await using peer = await FakePeer.start({})
  const { code, err } = await run(peer, ['add', '-r', '--exclude-from', patterns, source])
  assert.deepEqual([code, peer.requests], [1, []])
  assert.match(err, /cannot read the patterns in .*patterns": it is not valid UTF-8\. Save it as UTF-8/)
})
