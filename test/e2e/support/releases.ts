/** Builds the programs of an earlier release from the git history. */

import { execFileSync } from 'node:child_process'
import { copyFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { Programs } from './daemon.ts'

const root = fileURLToPath(new URL('../../..', import.meta.url))

/** The release from which a cluster can be upgraded one peer at a time. It is the only one that tests build. */
export const LAST_RELEASE = 'b4a61ff6'

/** Builds the sources of the release with the libraries of its own lock file. */
export function buildRelease(folder: string, commit = LAST_RELEASE): Programs {
  const archive = join(folder, 'release.tar')
  execFileSync('git', ['-C', root, 'archive', '-o', archive, commit])
  execFileSync('tar', ['-xf', archive, '-C', folder])
  // The root has only the tools of the tests.
  const options = ['--workspaces', '--include=dev', '--ignore-scripts', '--prefer-offline', '--no-audit', '--no-fund']
  execFileSync('npm', ['ci', ...options, '--loglevel=error'], { cwd: folder })
  const dist = join(folder, 'built/dist')
  execFileSync(process.execPath, ['--conditions=quorate-source', join(folder, 'packages/quorate/build.ts'), dist])
  copyFileSync(join(folder, 'packages/quorate/package.json'), join(folder, 'built/package.json'))
  const program = (name: string): string[] => [process.execPath, join(dist, `quorate-${name}.js`)]
  return { service: program('service'), ctl: program('ctl') }
}
