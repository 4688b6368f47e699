/**
 * Runs the transcripts in `interaction/*.txt`, and compares the result with their text, line by line. After an intended change, rewrite them with
 * `UPDATE_TRANSCRIPTS=1`, and review the difference. The expectations in a transcript must hold, and must fail with each bug that the transcript
 * names.
 */

import assert from 'node:assert/strict'
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { describe, it } from 'node:test'
import { CORE_PATCHES, type CoreBug } from '../../../simulator/src/raft/bugs/core-patches.ts'
import { brokenBy, play } from './interaction/transcript.ts'

const folder = new URL('./interaction/', import.meta.url)
const names = readdirSync(folder).filter((name) => name.endsWith('.txt'))

const bugs = Object.keys(CORE_PATCHES) as CoreBug[]

describe('transcripts', () => {
  it('cover every bug of the core', () => {
    const broken = new Set(names.flatMap((name) => brokenBy(readFileSync(new URL(name, folder), 'utf8'))))
    assert.deepEqual(
      bugs.filter((bug) => !broken.has(bug)),
      []
    )
  })

  it('are there', () => assert.ok(names.length >= 50, `${names.length} were found`))

  for (const name of names) {
    const file = new URL(name, folder)
    const written = readFileSync(file, 'utf8')

    it(name.replace('.txt', '').replaceAll('-', ' '), () => {
      const { text, failures } = play(written)
      assert.deepEqual(failures, [])
      if (process.env.UPDATE_TRANSCRIPTS === '1') writeFileSync(file, text)
      else assert.equal(text, written)
    })

    for (const mutation of brokenBy(written)) {
      it(`${name.replace('.txt', '').replaceAll('-', ' ')}, broken by ${mutation}`, (t) => {
        assert.ok(bugs.includes(mutation), `there is no bug ${mutation}`)
        const { failures } = play(written, new Set([mutation]))
        assert.notEqual(failures.length, 0, 'all expectations hold although the bug is planted')
        t.diagnostic(failures[0] ?? '')
      })
    }
  }
})
