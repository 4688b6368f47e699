/**
 * Restarts the daemon process with settings that keep its memory use low and make later starts fast.
 * `docs/decisions/0024-a-small-heap.md` has the reasons and the measurements.
 *
 * V8 and the C library read these settings only when a process starts, and a script's `#!` line cannot set them on all
 * systems. So the process replaces itself, keeping its process ID, before it opens or loads anything. Called by
 * `bin.ts`.
 */

import { isAbsolute, join } from 'node:path'

const OPTIONS = [
  // Size in MiB of each of the two halves of the young generation. The default is up to 64.
  '--max-semi-space-size=16',
  // Collects the old generation when it has grown to three times its size after the previous collection.
  '--heap-growing-percent=200',
  // `idle-memory.ts` in `@quorate/base` calls the garbage collector directly.
  '--expose-gc'
]
const KEPT = ['--max-semi-space-size', '--heap-growing-percent', '--inspect']

type Start = Pick<NodeJS.Process, 'execPath' | 'execArgv' | 'argv' | 'env'>

/** Whether a command line starts a peer. This is a guess, because the arguments have not been parsed yet. */
export const runsPeer = (argv: readonly string[]): boolean =>
  ['daemon', 'join', 'agent'].some((command) => argv.includes(command))

/** Returns the command line for the restart, or undefined if the process must not be restarted. */
export function argvWithSmallHeap({ execPath, execArgv, argv, env }: Start): readonly string[] | undefined {
  const given = [...execArgv, ...(env.NODE_OPTIONS ?? '').split(/\s+/)].map((word) => word.replaceAll('_', '-'))
  // Heap options that are already set take precedence. With `--inspect`, a restart would disconnect the debugger.
  if (given.some((word) => KEPT.some((option) => word.startsWith(option)))) return undefined
  return [execPath, ...execArgv, ...OPTIONS, ...argv.slice(1)]
}

/**
 * Replaces the process, and normally does not return. It returns if no restart is needed, or if the process cannot be
 * replaced, as on Windows and under Node's permission model.
 */
export function restartWithSmallHeap(): void {
  const argv = argvWithSmallHeap(process)
  if (argv === undefined) return
  try {
    process.execve?.(process.execPath, argv, { ...environment(process), ...process.env })
  } catch {
    // The daemon also works without the settings. It only uses more memory.
  }
}

function environment({ argv, env: { XDG_CACHE_HOME, HOME = '' } }: Start): NodeJS.ProcessEnv {
  // `-dev` must leave nothing on disk, so it gets no compile cache.
  const isDev = argv.some((word) => /^--?dev(?:=|$)/.test(word))
  const cache = XDG_CACHE_HOME ?? join(HOME, '.cache')
  return {
    // By default, glibc has up to eight memory arenas per processor, and free memory in one arena is unavailable to the
    // threads that use another.
    MALLOC_ARENA_MAX: '2',
    // Node caches compiled code here. Its default location in the temporary folder is avoided, because other users
    // could plant code there.
    ...(isAbsolute(cache) && !isDev ? { NODE_COMPILE_CACHE: join(cache, 'quorate') } : {})
  }
}
