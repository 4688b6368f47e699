/**
 * The few file operations that the storage needs. The implementation below uses Node's thread pool. The tests have another one, which stops at any
 * operation and loses what was not synced.
 *
 * What survives a power cut: a write, if the file was opened `durable` or after `sync`; a name (of a file created, renamed or removed) after
 * `syncFolder` of its folder. Syncing a file does not make its name durable. Unsynced writes may reach the disk in any order, in part, or not at all.
 *
 * On Linux, durable files use O_DSYNC, which takes one trip through the thread pool for a commit instead of two. Measured on ext4 and NVMe with one record of
 * 280 bytes per commit: 5,300 commits/s, against 4,900 with write and fdatasync. Other systems sync after each write: Windows has no O_DSYNC, and on
 * macOS it leaves the data in the cache of the drive, which Node's `datasync` flushes.
 */

import * as fs from 'node:fs'
import * as fsp from 'node:fs/promises'
import { dirname, resolve } from 'node:path'
import { StorageFailedError } from './errors.ts'
import { type DiskSpace, type OperatingSystem, spaceOf, syncFolder, thisSystem } from './operating-system.ts'

/** A file open for writing. One call at a time. */
export interface WritableFile {
  /** Writes all `buffers` one after the other from `position`. The bytes must not change until the promise resolves. */
  write(buffers: readonly Uint8Array[], position: number): Promise<void>
  truncate(bytes: number): Promise<void>
  sync(): Promise<void>
  close(): Promise<void>
}

/**
 * - `create`: must not exist yet.
 * - `update`: must exist; its content stays.
 */
export type OpenMode = 'create' | 'update'

export interface FileSystem {
  /** Creates a folder and its parents, and makes each name durable. Existing folders are not an error. */
  makeFolder(path: string): Promise<void>
  /** The names in a folder, sorted; undefined if there is no such folder. */
  list(path: string): Promise<string[] | undefined>
  /** A whole file; undefined if there is no such file. */
  readFile(path: string): Promise<Uint8Array | undefined>
  /** Up to `bytes` bytes from `position`, fewer at the end of the file; undefined if there is no such file. */
  readAt(path: string, position: number, bytes: number): Promise<Uint8Array | undefined>
  /** Size in bytes; undefined if there is no such file. */
  size(path: string): Promise<number | undefined>
  /** @param durable - each write is durable when it resolves */
  open(path: string, mode: OpenMode, durable: boolean): Promise<WritableFile>
  /** Replaces what is at `to`, atomically. */
  rename(from: string, to: string): Promise<void>
  /** Removes a file. Not an error if there is none. */
  remove(path: string): Promise<void>
  /** Removes an empty folder. Not an error if there is none. */
  removeFolder(path: string): Promise<void>
  syncFolder(path: string): Promise<void>
  /** Size and free space of the volume of a folder, in bytes, as available to this process; undefined if unknown. */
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
      // A device at its end may report no written bytes and no error. Trying again forever would hang the node.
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

/** `buffers` without their first `count` bytes; empty buffers at the front are dropped. */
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

/** Syncs after every write, for platforms on which the kernel cannot do it. */
class SyncingFile extends NodeWritableFile {
  override async write(buffers: readonly Uint8Array[], position: number): Promise<void> {
    await super.write(buffers, position)
    await this.sync()
  }
}

async function makeFolder(path: string, system: OperatingSystem): Promise<void> {
  const made = await fsp.mkdir(path, { recursive: true, mode: 0o700 })
  // Each new name is stored in its parent folder, so a crash could lose the whole branch. The last folder is synced even if it existed, because the
  // process that created it may have died before its sync.
  const top = made === undefined ? resolve(path) : resolve(made)
  for (let folder = resolve(path); ; folder = dirname(folder)) {
    await syncFolder(dirname(folder), system)
    if (folder === top || folder === dirname(folder)) return
  }
}

/**
 * Bad sectors are damage like any other, which the caller repairs from a copy or from other nodes. So each page that the disk cannot read becomes bytes
 * that no checksum accepts. They are not zeros, because zeros may also be a write that a crash cut short.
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
 * Writes a file so that after a crash it has either the old content or the new: writes under a temporary name, syncs, renames, syncs the folder.
 * Replaces a temporary file that an earlier crash or failure left.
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
  // In the same folder, because a rename cannot cross file systems.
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
