/** Completes command lines, also in a real bash. */

import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { describe, it } from 'node:test'
import { run } from './harness.ts'

const complete = async (...words: string[]): Promise<string[]> =>
  (await run(undefined, ['complete', '--', ...words])).out.split('\n').slice(0, -1)

describe('completion', () => {
  it('offers commands, the commands of a group, and options', async () => {
    assert.deepEqual(await complete('pee'), ['peers'])
    assert.deepEqual(await complete('--enc', 'json', 'pin', 'up'), ['update'])
    assert.ok((await complete('pin', '')).includes('import'))
    assert.deepEqual(await complete('pin', 'add', '--repli'), [
      '--replication',
      '--replication-max',
      '--replication-min'
    ])
    assert.deepEqual(await complete('--no'), ['--no-check-certificate'])
    // File names complete the arguments of a command.
    assert.deepEqual(await complete('add', ''), [])
    assert.ok(!(await complete('')).includes('complete'))
  })

  it('has a script for each shell, and names them for any other', async () => {
    for (const shell of ['bash', 'zsh', 'fish'])
      assert.match((await run(undefined, ['completion', shell])).out, /quorate-ctl complete -- /)
    const { code, err } = await run(undefined, ['completion', 'tcsh'])
    assert.equal(code, 1)
    assert.match(err, /bash, zsh, fish/)
  })

  it('works in bash', { skip: process.platform === 'win32' }, async () => {
    const { out } = await run(undefined, ['completion', 'bash'])
    const script = `quorate-ctl() { shift 2; printf '<%s>\\n' "$@"; }
${out}
COMP_WORDS=(quorate-ctl pin 'a b'); COMP_CWORD=2
_quorate_ctl
printf '%s|' "\${COMPREPLY[@]}"`
    assert.equal(execFileSync('bash', ['-c', script], { encoding: 'utf8' }), '<pin>|<a b>|')
  })
})
