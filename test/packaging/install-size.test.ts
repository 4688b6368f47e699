/** The number of packages in the lock file must not grow unnoticed. `test/e2e/install/readme.scaled.e2e.ts` checks the published package in the same way. */

import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { it } from 'node:test'
import { fileURLToPath } from 'node:url'
import { assertAccepted } from '../tools/accepted-size.ts'

it('the lock file has no more packages than were accepted', () => {
  const path = fileURLToPath(new URL('../../package-lock.json', import.meta.url))
  const { packages } = JSON.parse(readFileSync(path, 'utf8')) as { packages: object }
  assertAccepted('packagesInLockFile', Object.keys(packages).length)
  assert.ok(Object.keys(packages).length > 100, 'the lock file was read')
})
