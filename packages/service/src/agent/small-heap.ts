/**
 * Restarts the daemon process with settings that keep its memory small and its later starts fast. `docs/decisions/0024-a-small-heap.md` has the reasons
 * and the measurements.
 *
 * V8 and the C library read these settings only when a process begins, and a script cannot set them in its first line on all systems. So the process
 * replaces itself, with the same process ID, before it opens or loads anything. Called by `bin.ts`.
 */

import { isAbsolute, join } from 'node:path'

const OPTIONS = [
  // MiB of one of the two halves of the young generation. The default is up to 64.
  '--max-semi-space-size=16',
  // The old generation is collected when it is three times as large as after the last collection.
  '--heap-growing-percent=200',
  // For `idle-memory.ts`.
  '--expose-gc'
]
const KEPT = ['--max-semi-space-size', '--heap-growing-percent', '--inspect']

type Start = Pick<NodeJS.Process, 'execPath' | 'execArgv' | 'argv' | 'env'>

/** The command line for the restart, or undefined if the process has to go on as it is. */
export function argvWithSmallHeap({ execPath, execArgv, argv, env }: Start): readonly string[] | undefined {
  const given = [...execArgv, ...(env.NODE_OPTIONS ?? '').split(/\s+/)].map((word) => word.replaceAll('_', '-'))
  // The operator's own value counts. A debugger would lose its connection.
  if (given.some((word) => KEPT.some((option) => word.startsWith(option)))) return undefined
  return [execPath, ...execArgv, ...OPTIONS, ...argv.slice(1)]
}

/** Returns if the process has restarted already, or cannot be replaced: on Windows, and under Node's permission model. */
export function restartWithSmallHeap(): void {
  const argv = argvWithSmallHeap(process)
  if (argv === undefined) return
  try {
    process.execve?.(process.execPath, argv, { ...environment(process), ...process.env })
  } catch {
    // The daemon works without the settings, and takes more memory.
  }
}

function environment({ argv, env: { XDG_CACHE_HOME, HOME = '' } }: Start): NodeJS.ProcessEnv {
  // `-dev` leaves nothing on disk.
  const isDev = argv.some((word) => /^--?dev(?:=|$)/.test(word))
  const cache = XDG_CACHE_HOME ?? join(HOME, '.cache')
  return {
    // With the default, eight for each processor, threads keep free memory from each other.
    MALLOC_ARENA_MAX: '2',
    // Node keeps compiled code here. Not in its default folder, which is among the temporary files, because other users could put code there.
    ...(isAbsolute(cache) && !isDev ? { NODE_COMPILE_CACHE: join(cache, 'quorate') } : {})
  }
}
