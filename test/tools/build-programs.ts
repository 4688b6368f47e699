/** Builds the programs as users install them. Tests and benchmarks start dozens of daemons, and these start in a third of the time of the sources. */

import { spawnSync } from 'node:child_process'
import { cpSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'

const ownRoot = fileURLToPath(new URL('../..', import.meta.url))

/**
 * Builds them, unless `QUORATE_TEST_PROGRAMS` names a folder already, and sets it for all processes that this one starts.
 *
 * @param root - the checkout, with its dependencies installed
 */
export function buildPrograms(root = ownRoot): void {
  if (process.env.QUORATE_TEST_PROGRAMS !== undefined) return
  // Below `node_modules`, so that the programs find the native code that they need.
  const folder = join(root, 'node_modules/.cache/quorate')
  const programs = join(folder, 'dist')
  const build = join(root, 'packages/quorate/build.ts')
  const { status } = spawnSync(process.execPath, ['--conditions=quorate-source', build, programs], { stdio: 'inherit' })
  if (status !== 0) throw new Error('The programs could not be built')
  // They read their version from the manifest.
  cpSync(join(root, 'packages/quorate/package.json'), join(folder, 'package.json'))
  process.env.QUORATE_TEST_PROGRAMS = programs
}
