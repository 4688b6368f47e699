/**
 * What differs between operating systems when data is made durable and free space is counted. `file-system.ts` and the stores of an application use
 * these functions, so that each difference is handled in one place. Tests pass another `OperatingSystem`.
 */

import { execFileSync } from 'node:child_process'
import { statfsSync } from 'node:fs'
import { type FileHandle, open } from 'node:fs/promises'

export interface OperatingSystem {
  readonly platform: NodeJS.Platform
  open(path: string, flags: number | string, mode?: number): Promise<FileHandle>
  /** Early versions of Node 24 do not report `frsize`. */
  statfs(path: string): {
    readonly bsize: number
    readonly frsize?: number
    readonly bavail: number
    readonly blocks: number
  }
  /** Asks a program of the system for `frsize`. Undefined if that is not possible. */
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
 * The space on the volume of `path`. Undefined if the file system does not report it, as some network file systems do.
 *
 * Blocks are counted in `frsize`. On Linux, `bsize` is only the best size of a transfer: 1 MiB for the shared folders of Docker Desktop, whose blocks
 * have 4 KiB.
 *
 * @throws the error of the system, for example if `path` does not exist
 */
export function spaceOf(path: string, system: OperatingSystem = thisSystem): DiskSpace | undefined {
  const { bsize, frsize, bavail, blocks } = system.statfs(path)
  if (blocks === 0) return undefined
  const mayDiffer = system.platform === 'linux' && bsize > PAGE_BYTES
  const blockBytes = frsize || (mayDiffer && system.askFrsize(path)) || bsize
  return { freeBytes: bavail * blockBytes, totalBytes: blocks * blockBytes }
}

/** Makes the names in a folder durable: those of files that were created, renamed or removed. */
export async function syncFolder(folder: string, system: OperatingSystem = thisSystem): Promise<void> {
  // Windows answers with EPERM. NTFS writes names to its journal.
  if (system.platform === 'win32') return
  await sync(folder, 'r', system).catch((error: NodeJS.ErrnoException) => {
    // Some file systems cannot sync a folder. A name cannot be made more durable there.
    if (error.code !== 'EINVAL' && error.code !== 'ENOTSUP') throw error
  })
}

/** Makes the content of a file durable that was written without a sync. */
export function syncFile(path: string, system: OperatingSystem = thisSystem): Promise<void> {
  // Windows syncs only a file that is open for writing.
  return sync(path, system.platform === 'win32' ? 'r+' : 'r', system)
}

/**
 * Call this after native code has synced files in `folder` with `fsync`, as LevelDB does. On macOS, that call leaves the data in the cache of the
 * drive. Every sync of Node uses `F_FULLFSYNC` there, which has the drive write its whole cache.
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
