/** Decides which test files run, in which tier and in which order. Called by `run-tests.ts`. */

import { globSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { TIERS, type Tier } from '../../e2e/support/tier.ts'

export interface Group {
  readonly name: string
  /** Patterns of all its files. */
  readonly files: readonly string[]
  /** The tier of each file whose name does not choose one. So no file can be left out by mistake. */
  readonly tier: Tier
  /** The most milliseconds for one test, outside of the tier `release`. */
  readonly timeoutMs: number
}

/** In the order in which they begin. The short files are last, so that no processor is idle at the end. */
export const GROUPS: readonly Group[] = [
  { name: 'e2e', files: ['test/**/*.e2e.ts', 'packages/*/test/**/*.e2e.ts'], tier: 'long', timeoutMs: 600_000 },
  { name: 'simulation', files: ['packages/*/test/**/*.sim.ts', 'test/**/*.sim.ts'], tier: 'long', timeoutMs: 900_000 },
  { name: 'unit', files: ['packages/*/test/**/*.test.ts', 'test/**/*.test.ts'], tier: 'quick', timeoutMs: 180_000 }
]

const RELEASE_TIMEOUT_MS = 2 * 3_600_000

/** A file's name can override the tier of its group. For example, `slow` puts `garbage.slow.test.ts` into `long`. */
const TIERS_BY_WORD: Readonly<Record<string, readonly Tier[]>> = {
  quick: ['quick'],
  slow: ['long'],
  // It runs again with larger counts, which it chooses by `QUORATE_TESTS`.
  scaled: ['long', 'release'],
  release: ['release']
}

/** What one process runs. */
export interface Job {
  /** Relative to the root, with slashes. With `members`, it is their folder. */
  readonly file: string
  /** The files that share the process, in their order. */
  readonly members?: readonly string[]
  readonly tier: Tier
  readonly timeoutMs: number
}

export interface Selection {
  /** If it is undefined, each file runs once, in `long` if it has that tier and else in its first one. */
  readonly tier: Tier | undefined
  /** Parts of paths. Without a word and a tier, the files that are only in `release` are left out. */
  readonly words: readonly string[]
}

export function jobsOf(root: string, group: Group, { tier, words }: Selection): Job[] {
  const files = globSync([...group.files], { cwd: root, exclude: (path) => path.endsWith('node_modules') })
    .map((file) => file.replaceAll('\\', '/'))
    .filter((file) => words.length === 0 || words.some((word) => file.includes(word)))
    .sort()
  return files.flatMap((file) => {
    const tiers = TIERS_BY_WORD[file.split('.').at(-3)!] ?? [group.tier]
    const chosen = tier ?? (tiers.includes('long') ? 'long' : TIERS.find((each) => tiers.includes(each))!)
    if (!tiers.includes(chosen) || (chosen === 'release' && tier === undefined && words.length === 0)) return []
    return [{ file, tier: chosen, timeoutMs: chosen === 'release' ? RELEASE_TIMEOUT_MS : group.timeoutMs }]
  })
}

/** The folder whose unit tests share a process: `test` of a package, or a folder in it. The named ones are too large for one. */
const SHARED_FOLDER = /^packages\/[^/]+\/test\/((?:embedded|cluster|features)\/)?([^/]+\/)?(?=.*\.test\.ts$)/
/** Signs that a file changes or measures its whole process. `t.mock` is not one, because it ends with its test. */
const NEEDS_OWN_PROCESS =
  /(?<!\.)\bmock\.|syncBuiltinESMExports|node:v8|process\.(on\(|memoryUsage|cpuUsage|getActiveResourcesInfo)|self\/fd/

/** Merges the jobs of the unit tests in each folder, because loading the libraries takes longer than most of these files run. */
export function shareProcesses(root: string, jobs: readonly Job[]): Job[] {
  const byProcess = Map.groupBy(jobs, ({ file }) => {
    const folder = SHARED_FOLDER.exec(file)?.[0]
    const isAlone = folder === undefined || NEEDS_OWN_PROCESS.test(readFileSync(join(root, file), 'utf8'))
    return isAlone ? file : folder
  })
  return [...byProcess].map(([folder, shared]) =>
    shared.length === 1 ? shared[0]! : { ...shared[0]!, file: folder, members: shared.map(({ file }) => file) }
  )
}

/** The jobs of a lane run one after the other. The tests of packages and beds share one, because they build in the checkout. */
export function inLanes(jobs: readonly Job[]): Job[][] {
  return [...Map.groupBy(jobs, ({ file }) => /(\.release|readme\.scaled)\.e2e\.ts$/.test(file) || file).values()]
}
