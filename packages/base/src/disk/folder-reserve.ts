/**
 * Keeps the databases and small files of a folder writable when another program has filled the disk, so that a peer can
 * still start, unpin and collect garbage. Space is reserved for the folder in a ballast file (see `disk-reserve.ts`).
 * Each thread has its own reserves.
 *
 * A writer's reserve is looked up by the path that it writes to. If no reserve covers the path, as in most commands and
 * tests, the write runs without one.
 */

import { mkdirSync, statSync } from 'node:fs'
import { isAbsolute, resolve, sep } from 'node:path'
import { BoundedMap } from '../bounded-map.ts'
import type { Logger } from '../types.ts'
import { type DiskReserve, openDiskReserve, type SpendOptions } from './disk-reserve.ts'
import { spaceOf } from './operating-system.ts'

const LARGEST_RESERVE_BYTES = 32 * 1024 * 1024
/** A reserve takes at most this fraction of its volume. */
const VOLUME_PART = 1 / 32

/** The reserves of this thread. The key is the absolute path of the folder, with a trailing separator. */
const reserves = new Map<string, { readonly reserve: DiskReserve; readonly bytes: number }>()

/**
 * Reserves disk space for writes in `folder`, in a file named `ballast`, until the result is disposed of. The file
 * remains on disk for the next start.
 *
 * @param stopping - once this signal aborts, writes fail instead of waiting for space
 * @param ballastFolder - where to put the ballast file. It must be on the same disk as `folder`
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

/**
 * Chooses the folder for the ballast file. Returns `beside` if that folder can be created on the same disk as `folder`,
 * so that the ballast does not add to the size of `folder`. Otherwise returns `folder`.
 */
export function ballastFolderFor(folder: string, beside: string): string {
  try {
    mkdirSync(beside, { recursive: true })
    return statSync(beside).dev === statSync(folder).dev ? beside : folder
  } catch {
    return folder
  }
}

/** The normalized form of the absolute paths that were written to lately. A database asks with each of its writes. */
const normalized = new BoundedMap<string, string>(64)

function reserveOf(path: string): ReturnType<typeof reserves.get> {
  let inside = normalized.get(path)
  if (inside === undefined) {
    inside = resolve(path) + sep
    if (isAbsolute(path)) normalized.set(path, inside)
  }
  for (const [folder, kept] of reserves) if (inside.startsWith(folder)) return kept
  return undefined
}

/** Returns the full size of the reserve that covers `path`, or undefined if no reserve covers it. */
export const reserveBytes = (path: string): number | undefined => reserveOf(path)?.bytes

/**
 * Calls `write`, which needs about `bytes` at `path`. If the disk is full, calls it again with space from the reserve
 * (`DiskReserve.spend`).
 */
export function withRoom<T>(path: string, bytes: number, write: () => Promise<T>, options?: SpendOptions): Promise<T> {
  return reserveOf(path)?.reserve.spend(bytes, write, options) ?? write()
}

/**
 * Checks the free space before work that would cause damage if it ran out of space.
 *
 * @throws {Error} with the code `ENOSPC` if less than `bytes` is free
 */
export function assertFree(folder: string, bytes: number): void {
  const space = spaceOf(folder)
  if (space === undefined || space.freeBytes >= bytes) return
  const message = `the disk of ${folder} is full: ${space.freeBytes} bytes are free, and ${bytes} are needed`
  throw Object.assign(new Error(message), { code: 'ENOSPC' })
}
