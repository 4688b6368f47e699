/** Sums up a run, and decides whether it has passed. Called by `run-tests.ts`. */

import type { FileResult } from './run-file.ts'

/** The only reasons for a skip in CI. `.ci/run` installs all other programs, but conda-forge and Debian do not have these. */
const ALLOWED_SKIPS: readonly string[] = ['ipfs-cluster-ctl is not installed', 'ipfs-cluster-service is not installed']

const SLOWEST_COUNT = 10
const MESSAGE_LINES = 20

export interface Run {
  /** The last result of each file. */
  readonly results: readonly FileResult[]
  /** The first result of each file that ran twice. */
  readonly repeated: readonly FileResult[]
  /** Decides which skips fail the run. Undefined if none does. */
  readonly strictness: 'ci' | 'release' | undefined
  readonly durationMs: number
}

export const seconds = (ms: number): string => `${(ms / 1000).toFixed(1)} s`

/** The lines after the first one show how two values differ. */
const firstLines = (text: string): string => text.trim().split('\n', MESSAGE_LINES).join('\n    ')

/** @returns the text, whose last line is `N passed, N failed, N skipped` */
export function sumUp({ results, repeated, strictness, durationMs }: Run): { text: string; hasPassed: boolean } {
  const failuresOf = ({ file, failures }: FileResult): string[] =>
    failures.map(({ name, message }) => `${file}: ${name}: ${firstLines(message)}`)
  const failed = results.flatMap(failuresOf)
  const skipped: string[] = []
  for (const { file, skips } of results) {
    for (const { name, reason } of skips) {
      if (strictness === 'release') failed.push(`${file}: ${name}: a skip needs --allow-skips: ${reason}`)
      else if (strictness === 'ci' && !ALLOWED_SKIPS.includes(reason))
        failed.push(`${file}: ${name}: CI allows no such skip: ${reason}`)
      else skipped.push(`${file}: ${name}: ${reason}`)
    }
  }
  const passed = results.reduce((sum, result) => sum + result.passed, 0)
  const slowest = results
    .toSorted((a, b) => b.durationMs - a.durationMs)
    .slice(0, SLOWEST_COUNT)
    .map(({ file, durationMs }) => `${seconds(durationMs).padStart(8)}  ${file}`)
  const sections = { 'slowest files': slowest, skipped, repeated: repeated.flatMap(failuresOf), failed }
  const lines = Object.entries(sections).flatMap(([title, items]) =>
    items.length === 0 ? [] : ['', `── ${title}`, ...items]
  )
  lines.push(
    '',
    `${results.length} ${results.length === 1 ? 'process' : 'processes'} in ${seconds(durationMs)}, ${repeated.length} repeated`,
    `${passed} passed, ${failed.length} failed, ${skipped.length} skipped`
  )
  return { text: lines.join('\n'), hasPassed: failed.length === 0 && passed > 0 }
}
