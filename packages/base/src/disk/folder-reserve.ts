/**
 * Keeps the databases and small files of a folder writable when another program has filled the disk, so that a peer can still start, unpin and collect
 * garbage. Each thread keeps its own reserves.
 *
 * A writer finds the reserve by the path that it writes to. Without one, as in most commands and tests, it simply writes.
 */

import { mkdirSync, statSync } from 'node:fs'
import { resolve, sep } from 'node:path'
import type { Logger } from '../types.ts'
import { type DiskReserve, openDiskReserve, type SpendOptions } from './disk-reserve.ts'
import { spaceOf } from './operating-system.ts'

const LARGEST_RESERVE_BYTES = 32 * 1024 * 1024
/** On a small volume the reserve is this part of it. */
const VOLUME_PART = 1 / 32

/** The reserves of this thread, by their folders with a separator at the end. */
const reserves = new Map<string, { readonly reserve: DiskReserve; readonly bytes: number }>()

/**
 * Keeps the file `ballast` in `folder`, until the result is disposed. The file stays for the next start.
 *
 * @param stopping - from then on, no write waits for space
 * @param ballastFolder - another folder for the file, on the same disk
 */
export function keepReserve(
  folder: string,
  logger: Logger,
  stopping: AbortSignal,
  ballastFolder = folder
): AsyncDisposable {
  const totalBytes = spaceOf(folder)?.totalBytes ?? Number.POSITIVE_INFINITY
  const bytes = Math.min(LARGEST_RESERVE_BYTES, Math.floor(totalBytes * VOLUME_PART))
  const reserve = openDiskReserve({ folder: ballastFolder, ballastBytes: bytes, releasesEarly: false, logger })
  const key = resolve(folder) + sep
  const stop = (): void => void reserve.stop()
  reserves.set(key, { reserve, bytes })
  reserve.start(() => undefined)
  stopping.addEventListener('abort', stop)
  if (stopping.aborted) stop()
  return {
    [Symbol.asyncDispose]: async () => {
      stopping.removeEventListener('abort', stop)
      reserves.delete(key)
      await reserve.stop()
    }
  }
}

/** Returns `beside` if it can be made on the disk of `folder`, so that the reserve does not count in the size of `folder`. Otherwise returns `folder`. */
export function ballastFolderFor(folder: string, beside: string): string {
  try {
    mkdirSync(beside, { recursive: true })
    return statSync(beside).dev === statSync(folder).dev ? beside : folder
  } catch {
    return folder
  }
}

function reserveOf(path: string): ReturnType<typeof reserves.get> {
  const inside = resolve(path) + sep
  for (const [folder, kept] of reserves) if (inside.startsWith(folder)) return kept
  return undefined
}

/** The full size of the reserve for `path`. Undefined if there is none. */
export const reserveBytes = (path: string): number | undefined => reserveOf(path)?.bytes

/** Calls `write`, which needs about `bytes` at `path`. If the disk is full, calls it again with space from the reserve (`DiskReserve.spend`). */
export function withRoom<T>(path: string, bytes: number, write: () => Promise<T>, options?: SpendOptions): Promise<T> {
  return reserveOf(path)?.reserve.spend(bytes, write, options) ?? write()
}

/** For work that does harm if it runs out of space. @throws {Error} with the code `ENOSPC` if less than `bytes` is free */
export function assertFree(folder: string, bytes: number): void {
  const space = spaceOf(folder)
  if (space === undefined || space.freeBytes >= bytes) return
  const message = `the disk of ${folder} is full: ${space.freeBytes} bytes are free, and ${bytes} are needed`
  throw Object.assign(new Error(message), { code: 'ENOSPC' })
}
