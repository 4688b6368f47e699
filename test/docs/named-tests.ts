/** The tests that a page of the manual names as its evidence. Used for `docs/reference/compatibility.md` and `docs/reference/promises.md`. */

import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { table } from '../../packages/client/test/api/printed-page.ts'

/** By the short name that the page uses: a file, and the title of a test in it. */
export type NamedTests = Readonly<Record<string, readonly [file: string, title: string]>>

/** @throws if a file is missing, or has no test with that title */
export function assertTestsExist(tests: NamedTests): void {
  for (const [file, title] of Object.values(tests)) {
    const text = readFileSync(new URL(`../../${file}`, import.meta.url), 'utf8')
    // The title is the first argument of a test, or the first cell of a row of cases.
    const quoted = `(['"])${RegExp.escape(title)}\\1`
    assert.ok(new RegExp(`(?:\\b(?:it|test|each)\\(|\\[)\\s*${quoted},`).test(text), `${file} has no test "${title}"`)
  }
}

/** @param limits - by name, what a test checks */
export const testsTable = (tests: NamedTests, limits: Readonly<Record<string, string>>): string =>
  table(
    ['Name', 'File', 'Test', 'What it checks'],
    Object.entries(tests).map(([name, [file, title]]) => [
      name,
      `[${file.split('/').at(-1)}](../../${file})`,
      title,
      limits[name] ?? ''
    ])
  )
