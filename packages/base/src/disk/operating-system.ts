/**
 * Handles the differences between operating systems in syncing data and measuring free space. `file-system.ts` and the
 * application's stores use these functions, so that each difference is handled in one place. Tests pass their own
 * `OperatingSystem`.
 */

import { execFileSync } from 'node:child_process'
import { statfsSync } from 'node:fs'
import { type FileHandle, open } from 'node:fs/promises'

export interface OperatingSystem {
  readonly platform: NodeJS.Platform
  open(path: string, flags: number | string, mode?: number): Promise<FileHandle>
  /** If `frsize` is missing, `askFrsize` is called. */
  statfs(path: string): {
    readonly bsize: number
    readonly frsize?: number
    readonly bavail: number
    readonly blocks: number
  }
  /** Runs the `stat` program to get the file system's block size (`frsize`). Returns undefined if that fails. */
  askFrsize(path: string): number | undefined
}

const askedFrsizes = new Map<string, number | undefined>()

function askFrsize(path: string): number | undefined {
  if (askedFrsizes.has(path)) return askedFrsizes.get(path)
  let frsize: number | undefined
  try {
    frsize = Number(execFileSync('stat', ['-f', '-c', '%S', '--', path], { stdio: 'pipe', timeout: 5000 })) || undefined
  } catch {
    // A small container image may lack the program.
  }
  askedFrsizes.set(path, frsize)
  return frsize
}

export const thisSystem: OperatingSystem = {
  get platform() {
    return process.platform
  },
  open: (path, flags, mode) => open(path, flags, mode),
  statfs: (path) => statfsSync(path),
  askFrsize
}

/** Size and free space of a volume in bytes, as available to this process. */
export interface DiskSpace {
  readonly freeBytes: number
  readonly totalBytes: number
}

const PAGE_BYTES = 4096

/**
 * Returns the total and free space of the volume that contains `path`. Returns undefined if the file system does not
 * report them, as with some network file systems.
 *
 * The block counts are in units of `frsize`. On Linux, `bsize` is only the preferred transfer size. For example, it is
 * 1 MiB for the shared folders of Docker Desktop, whose blocks are 4 KiB.
 *
 * @throws the operating system's error, for example if `path` does not exist
 */
export function spaceOf(path: string, system: OperatingSystem = thisSystem): DiskSpace | undefined {
  const { bsize, frsize, bavail, blocks } = system.statfs(path)
  if (blocks === 0) return undefined
  const mayDiffer = system.platform === 'linux' && bsize > PAGE_BYTES
  const blockBytes = frsize || (mayDiffer && system.askFrsize(path)) || bsize
  return { freeBytes: bavail * blockBytes, totalBytes: blocks * blockBytes }
}

/** Syncs a folder, so that the creation, renaming and removal of its files survive a crash. */
export async function syncFolder(folder: string, system: OperatingSystem = thisSystem): Promise<void> {
  // On Windows, syncing a folder fails with EPERM. NTFS records directory changes in its journal instead.
  if (system.platform === 'win32') return
  await sync(folder, 'r', system).catch((error: NodeJS.ErrnoException) => {
    // Some file systems cannot sync a folder. Nothing more can be done there, so the error is ignored.
    if (error.code !== 'EINVAL' && error.code !== 'ENOTSUP') throw error
  })
}

/** Syncs the content of a file that was written earlier without a sync. */
export function syncFile(path: string, system: OperatingSystem = thisSystem): Promise<void> {
  // Windows syncs only a file that is open for writing.
  return sync(path, system.platform === 'win32' ? 'r+' : 'r', system)
}

/**
 * Flushes the drive's write cache on macOS. Call this after native code, such as LevelDB, has synced files in `folder`
 * with `fsync`, which leaves the data in that cache. Node's own syncs use `F_FULLFSYNC` on macOS, which flushes the
 * whole cache.
 */
export async function flushDriveCache(folder: string, system: OperatingSystem = thisSystem): Promise<void> {
  if (system.platform === 'darwin') await syncFolder(folder, system)
}

async function sync(path: string, flags: string, system: OperatingSystem): Promise<void> {
  const handle = await system.open(path, flags)
  try {
    await handle.sync()
  } finally {
    await handle.close()
  }
}
