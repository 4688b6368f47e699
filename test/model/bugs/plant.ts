/** Builds the programs with one changed line, to show that a test or a check of the product notices the change. */

import { spawnSync } from 'node:child_process'
import { cpSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { Patch } from './patches.ts'

const root = fileURLToPath(new URL('../../..', import.meta.url))

/**
 * Replaces the programs of the previous call with the same `name`.
 *
 * @param patch - undefined builds them with only the probes of `QUORATE_COVERAGE`
 * @returns their folder
 */
export function buildWith(patch: Patch | undefined, name = 'planted'): string {
  const folder = join(root, `node_modules/.cache/quorate-${name}`)
  const preload = new URL('./planting-build.ts', import.meta.url).href
  const build = join(root, 'packages/quorate/build.ts')
  const words = ['--conditions=quorate-source', '--import', preload, build, join(folder, 'dist')]
  const env = { ...process.env, QUORATE_PLANTED_BUG: JSON.stringify(patch) }
  if (spawnSync(process.execPath, words, { env, stdio: 'inherit' }).status !== 0)
    throw new Error(`The programs could not be built with ${patch ? `the bug in ${patch.file}` : 'probes'}`)
  cpSync(join(root, 'packages/quorate/package.json'), join(folder, 'package.json'))
  return join(folder, 'dist')
}
