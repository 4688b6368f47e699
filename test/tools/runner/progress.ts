/** Notes which files of the release tier have passed on a commit, so that an interrupted run can continue. Called by `run-tests.ts`. */

import { spawnSync } from 'node:child_process'
import { appendFileSync, existsSync, mkdirSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { orUndefined } from '@quorate/base'
import type { FileResult } from './run-file.ts'

export interface Progress {
  /** Returns the last result of a file on this commit, if it has passed without a skip. */
  passed(file: string): FileResult | undefined
  note(result: FileResult): void
}

/** Returns undefined if the working tree differs from every commit. */
function commitOf(root: string): string | undefined {
  const git = (...args: string[]) => spawnSync('git', args, { cwd: root, encoding: 'utf8' })
  const head = git('rev-parse', 'HEAD')
  return head.status === 0 && git('status', '--porcelain').stdout === '' ? head.stdout.trim() : undefined
}

/** Returns undefined if there are uncommitted changes. */
export function openProgress(root: string): Progress | undefined {
  const commit = commitOf(root)
  if (commit === undefined) return undefined
  const path = join(root, 'node_modules/.cache/quorate-release', commit)
  // An interruption can leave half a line.
  const earlier = (existsSync(path) ? readFileSync(path, 'utf8') : '')
    .split('\n')
    .flatMap((line) => orUndefined(() => JSON.parse(line) as FileResult) ?? [])
  return {
    passed(file) {
      const last = earlier.findLast((result) => result.file === file)
      return last?.failures.length === 0 && last.skips.length === 0 ? last : undefined
    },
    note(result) {
      if (commitOf(root) !== commit) return
      mkdirSync(dirname(path), { recursive: true })
      appendFileSync(path, `\n${JSON.stringify({ ...result, output: `It has already passed on ${commit}.` })}`)
    }
  }
}
