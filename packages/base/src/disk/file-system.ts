/**
 * The few file operations that the storage code needs. The implementation in this file uses Node's thread pool. Tests
 * use another implementation, which can simulate a crash at any operation and loses unsynced data.
 *
 * A write survives a power failure if the file was opened as `durable`, or once `sync` has completed. The creation,
 * renaming or removal of a file survives once `syncFolder` has completed for its folder. Syncing a file does not make
 * its name durable. Unsynced writes may reach the disk in any order, in part, or not at all.
 *
 * On Linux, durable files use O_DSYNC, so a commit takes one trip through the thread pool instead of two. On ext4 and
 * NVMe, with one record of 280 bytes per commit, this gave 5,300 commits/s, compared with 4,900 for write and
 * fdatasync. Other systems sync after each write. Windows has no O_DSYNC. On macOS, O_DSYNC leaves the data in the
 * drive's cache, whereas Node's `datasync` flushes that cache.
 */

import * as fs from 'node:fs'
import * as fsp from 'node:fs/promises'
import { dirname, resolve } from 'node:path'
import { StorageFailedError } from './errors.ts'
import { type DiskSpace, type OperatingSystem, spaceOf, syncFolder, thisSystem } from './operating-system.ts'

/** A file that is open for writing. Calls must not overlap. */
export interface WritableFile {
  /** Writes all `buffers` one after the other from `position`. The bytes must not change until the promise resolves. */
  write(buffers: readonly Uint8Array[], position: number): Promise<void>
  truncate(bytes: number): Promise<void>
  sync(): Promise<void>
  close(): Promise<void>
}

/**
 * How a file is opened for writing:
 *
 * - `create`: the file must not exist yet.
 * - `update`: the file must exist, and keeps its content.
 */
export type OpenMode = 'create' | 'update'

export interface FileSystem {
  /** Creates a folder and its parents, and syncs each new directory entry. It is not an error if the folder exists. */
  makeFolder(path: string): Promise<void>
  /** Returns the sorted names in a folder, or undefined if the folder does not exist. */
  list(path: string): Promise<string[] | undefined>
  /** Reads a whole file. Returns undefined if the file does not exist. */
  readFile(path: string): Promise<Uint8Array | undefined>
  /**
   * Reads `bytes` bytes starting at `position`, or fewer if the file ends earlier. Returns undefined if the file does
   * not exist.
   */
  readAt(path: string, position: number, bytes: number): Promise<Uint8Array | undefined>
  /** Returns the size of a file in bytes, or undefined if the file does not exist. */
  size(path: string): Promise<number | undefined>
  /** @param durable - if true, each write resolves only when its data is safely on disk */
  open(path: string, mode: OpenMode, durable: boolean): Promise<WritableFile>
  /** Renames a file, and atomically replaces any file at `to`. */
  rename(from: string, to: string): Promise<void>
  /** Removes a file. It is not an error if the file does not exist. */
  remove(path: string): Promise<void>
  /** Removes an empty folder. It is not an error if the folder does not exist. */
  removeFolder(path: string): Promise<void>
  syncFolder(path: string): Promise<void>
  /**
   * Returns the total and free space of the folder's volume, as available to this process, or undefined if they are
   * unknown.
   */
  space?(path: string): Promise<DiskSpace | undefined>
}

const isMissing = (error: unknown): boolean =>
  error instanceof Error && 'code' in error && (error.code === 'ENOENT' || error.code === 'ENOTDIR')

/** Whether the disk could not read a part of a file, for example because of a bad sector. */
const isReadFailure = (error: unknown): boolean => error instanceof Error && 'code' in error && error.code === 'EIO'

const PAGE_BYTES = 4096

async function unlessMissing<T>(task: Promise<T>): Promise<T | undefined> {
  try {
    return await task
  } catch (error) {
    if (isMissing(error)) return undefined
    throw error
  }
}

const writev = (fd: number, buffers: readonly Uint8Array[], position: number): Promise<number> =>
  new Promise((resolve, reject) => {
    fs.writev(fd, buffers, position, (error, written) => (error === null ? resolve(written) : reject(error)))
  })

class NodeWritableFile implements WritableFile {
  readonly #handle: fsp.FileHandle

  constructor(handle: fsp.FileHandle) {
    this.#handle = handle
  }

  async write(buffers: readonly Uint8Array[], position: number): Promise<void> {
    let rest = buffers
    let at = position
    while (rest.length > 0) {
      const written = await writev(this.#handle.fd, rest, at)
      at += written
      const next = skipBytes(rest, written)
      // A device that has no room left may write zero bytes without reporting an error. Retrying forever would hang the
      // node.
      if (written === 0 && next.length > 0) throw new StorageFailedError(`Could not write any data at ${at}`)
      rest = next
    }
  }

  truncate(bytes: number): Promise<void> {
    return this.#handle.truncate(bytes)
  }

  sync(): Promise<void> {
    return this.#handle.datasync()
  }

  close(): Promise<void> {
    return this.#handle.close()
  }
}

/** Returns `buffers` without their first `count` bytes. Empty buffers at the front are dropped. */
function skipBytes(buffers: readonly Uint8Array[], count: number): readonly Uint8Array[] {
  let left = count
  let first = 0
  while (first < buffers.length && buffers[first]!.length <= left) left -= buffers[first++]!.length
  if (first === buffers.length) return []
  return [buffers[first]!.subarray(left), ...buffers.slice(first + 1)]
}

const openFlags = (mode: OpenMode, kernelSyncs: boolean): number =>
  fs.constants.O_RDWR |
  (mode === 'create' ? fs.constants.O_CREAT | fs.constants.O_EXCL : 0) |
  (kernelSyncs ? fs.constants.O_DSYNC : 0)

/** A file that is synced after every write, for platforms on which O_DSYNC cannot be used. */
class SyncingFile extends NodeWritableFile {
  override async write(buffers: readonly Uint8Array[], position: number): Promise<void> {
    await super.write(buffers, position)
    await this.sync()
  }
}

async function makeFolder(path: string, system: OperatingSystem): Promise<void> {
  const made = await fsp.mkdir(path, { recursive: true, mode: 0o700 })
  // A folder's name is stored in its parent, so every parent must be synced, or a crash could lose the whole new
  // branch. The name of the innermost folder is synced even if it already existed, because the process that created it
  // may have died before syncing it.
  const top = made === undefined ? resolve(path) : resolve(made)
  for (let folder = resolve(path); ; folder = dirname(folder)) {
    await syncFolder(dirname(folder), system)
    if (folder === top || folder === dirname(folder)) return
  }
}

/**
 * Reads part of a file, and tolerates bad sectors. Each page that the disk cannot read is filled with 0xff, so that its
 * checksum fails. The caller then repairs it like any other corruption, from a copy or from other nodes. Zeros are not
 * used, because they can also result from a write that a crash interrupted.
 */
async function readAt(path: string, position: number, bytes: number): Promise<Uint8Array | undefined> {
  const handle = await unlessMissing(fsp.open(path, fs.constants.O_RDONLY))
  if (handle === undefined) return undefined
  try {
    const buffer = Buffer.allocUnsafeSlow(bytes)
    let filled = 0
    let atOnce = bytes
    while (filled < bytes) {
      const length = Math.min(atOnce, bytes - filled)
      try {
        const { bytesRead } = await handle.read(buffer, filled, length, position + filled)
        if (bytesRead === 0) break
        filled += bytesRead
      } catch (error) {
        if (!isReadFailure(error)) throw error
        if (length <= PAGE_BYTES) {
          buffer.fill(0xff, filled, filled + length)
          filled += length
        }
        atOnce = PAGE_BYTES
      }
    }
    return buffer.subarray(0, filled)
  } finally {
    await handle.close()
  }
}

/** Creates a `FileSystem` that opens, syncs and measures through the given operating system. */
export const fileSystemOf = (system: OperatingSystem): FileSystem => ({
  makeFolder: (path) => makeFolder(path, system),
  list: async (path) => (await unlessMissing(fsp.readdir(path)))?.sort(),
  readFile: (path) =>
    unlessMissing(
      fsp.readFile(path).catch(async (error: unknown) => {
        if (!isReadFailure(error)) throw error
        return readAt(path, 0, (await fsp.stat(path)).size)
      })
    ),
  readAt,
  size: async (path) => (await unlessMissing(fsp.stat(path)))?.size,
  async open(path, mode, durable) {
    const kernelSyncs = durable && system.platform === 'linux'
    const handle = await system.open(path, openFlags(mode, kernelSyncs), 0o600)
    return durable && !kernelSyncs ? new SyncingFile(handle) : new NodeWritableFile(handle)
  },
  rename: (from, to) => fsp.rename(from, to),
  remove: async (path) => void (await unlessMissing(fsp.unlink(path))),
  removeFolder: async (path) => void (await unlessMissing(fsp.rmdir(path))),
  syncFolder: (path) => syncFolder(path, system),
  space: (path) => unlessMissing((async () => spaceOf(path, system))())
})

/** The file system of the machine. */
export const nodeFileSystem: FileSystem = fileSystemOf(thisSystem)

/**
 * Writes a file so that it has either the old or the new content after a crash. The content is written under a
 * temporary name and synced. Then the file is renamed and the folder is synced. A temporary file left by an earlier
 * crash or failure is replaced.
 *
 * @param content - the bytes, or their parts in order
 */
export async function writeFileAtomically(
  fileSystem: FileSystem,
  folder: string,
  name: string,
  content: Uint8Array | Iterable<Uint8Array> | AsyncIterable<Uint8Array>,
  temporaryName = `${name}.tmp`
): Promise<void> {
  // The temporary file is in the same folder, because a rename cannot cross file systems.
  const temporary = `${folder}/${temporaryName}`
  await fileSystem.remove(temporary)
  const file = await fileSystem.open(temporary, 'create', false)
  try {
    if (content instanceof Uint8Array) await file.write([content], 0)
    else await writeParts(file, content)
    await file.sync()
  } finally {
    await file.close()
  }
  await fileSystem.rename(temporary, `${folder}/${name}`)
  await fileSystem.syncFolder(folder)
}

async function writeParts(file: WritableFile, parts: Iterable<Uint8Array> | AsyncIterable<Uint8Array>): Promise<void> {
  let position = 0
  for await (const part of parts) {
    await file.write([part], position)
    position += part.length
  }
}
