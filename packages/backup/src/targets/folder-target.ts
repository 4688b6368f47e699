/**
 * Stores backups in a folder. Each file is written in `.tmp/`, synced to disk, and then renamed. Only the system user
 * that owns the files can read them.
 */

import { randomBytes } from 'node:crypto'
import type { Stats } from 'node:fs'
import { lchown, mkdir, open, readdir, readFile, rename, rm, stat, unlink } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { errorMessage, fallbackOn, slicesOf } from '@quorate/base'
import { isDiskFull, syncFolder } from '@quorate/base/disk'
import type { Target, TargetEntry } from '../ports.ts'
import { isListed, splitFolder, splitPath } from './location.ts'
import { TargetError, type TargetErrorCode } from './target-error.ts'

const TEMPORARY = '.tmp'
/**
 * Age after which a temporary file is deleted as abandoned. A younger file may still be in use by another machine. If
 * an older file is still in use, its `put` fails with an error, so no data is silently lost.
 */
const ABANDONED_AFTER_MS = 3_600_000
/**
 * `deleteLeftovers` keeps recent temporary files up to this size. They may be lock files, which are all that other
 * commands write while they wait for a prune.
 */
const MAX_LOCK_BYTES = 4096
const STATS_AT_ONCE = 64

const codeOf = (error: unknown): string => (error as NodeJS.ErrnoException | undefined)?.code ?? ''

const unlessMissing = fallbackOn('ENOENT')

/** Some file systems have no owners, or do not let root change them. */
function unlessForbidden(error: unknown): undefined {
  if (!['EPERM', 'ENOTSUP', 'EINVAL'].includes(codeOf(error))) throw error
}

const CAUSES: Readonly<Record<string, readonly [TargetErrorCode, string]>> = {
  EACCES: ['denied', 'this user has no permission'],
  EPERM: ['denied', 'this user has no permission'],
  EROFS: ['denied', 'the disk is mounted read-only'],
  ENOTDIR: ['invalid', 'a part of the path is not a folder'],
  EEXIST: ['invalid', 'it is not a folder']
}

function explain(doing: string, cause: unknown): TargetError {
  if (cause instanceof TargetError) return cause
  const [code, reason] = isDiskFull(cause)
    ? (['full', 'the disk is full. Free some space, and run the command again'] as const)
    : (CAUSES[codeOf(cause)] ?? ['failed', errorMessage(cause)])
  return new TargetError(code, `cannot ${doing}: ${reason}`, { cause })
}

export class FolderTarget implements Target {
  /** The absolute path of the folder. */
  readonly name: string
  readonly #opened: Stats
  /** The subfolders that this object has created and synced, or is in the process of creating, by path. */
  readonly #folders = new Map<string, Promise<void>>()

  private constructor(root: string, opened: Stats) {
    this.name = root
    this.#opened = opened
  }

  /**
   * Opens the folder `root` as a target.
   *
   * @param create - whether to create the folder if it does not exist. Its parent must exist
   */
  static async open(root: string, create: boolean): Promise<FolderTarget> {
    try {
      if (create) await makeRoot(root)
      const stats = await stat(root).catch(unlessMissing)
      if (stats === undefined) {
        throw new TargetError(
          'missing',
          `the folder ${root} does not exist. Check the path, and that its disk is mounted`
        )
      }
      if (!stats.isDirectory()) throw new TargetError('invalid', `cannot open the target ${root}: it is not a folder`)
      return new FolderTarget(root, stats)
    } catch (error) {
      throw explain(`open the target ${root}`, error)
    }
  }

  async put(path: string, parts: readonly Uint8Array[], signal: AbortSignal): Promise<void> {
    const names = splitPath(path)
    const temporary = join(this.name, TEMPORARY, randomBytes(12).toString('hex'))
    await this.#attempt(`write ${path} to`, signal, async () => {
      await this.#assertPresent()
      await this.#makeFolder([TEMPORARY])
      await this.#makeFolder(names.slice(0, -1))
      try {
        await writeSynced(temporary, parts, this.#owner)
        signal.throwIfAborted()
        await rename(temporary, join(this.name, ...names))
      } catch (error) {
        await rm(temporary, { force: true }).catch(() => undefined)
        throw error
      }
      await syncFolder(join(this.name, ...names.slice(0, -1)))
    })
  }

  get(path: string, signal: AbortSignal, buffer?: Buffer): Promise<Uint8Array | undefined> {
    return this.#attempt(`read ${path} from`, signal, () =>
      readInto(join(this.name, ...splitPath(path)), buffer).catch((error) => this.#unlessMissing(error))
    )
  }

  async *list(folder: string, signal: AbortSignal): AsyncGenerator<TargetEntry> {
    const names = splitFolder(folder)
    const doing = folder === '' ? 'list' : `list ${folder} in`
    const full = join(this.name, ...names)
    const missing = (error: unknown): Promise<undefined> => this.#unlessMissing(error)
    const children = (await this.#attempt(doing, signal, () => readdir(full).catch(missing)))?.filter(isListed) ?? []
    for (const group of slicesOf(children, STATS_AT_ONCE)) {
      const all = await this.#attempt(doing, signal, () =>
        Promise.all(group.map((child) => stat(join(full, child)).catch(missing)))
      )
      for (const [at, stats] of all.entries()) {
        const path = [...names, group[at]].join('/')
        if (stats?.isDirectory() === true) yield* this.list(path, signal)
        else if (stats !== undefined) yield { path, bytes: stats.size, modifiedMs: stats.mtimeMs }
      }
    }
  }

  delete(path: string, signal: AbortSignal): Promise<void> {
    return this.#attempt(`delete ${path} from`, signal, async () => {
      const file = join(this.name, ...splitPath(path))
      // Syncing the folder preserves the order of deletions across a power failure.
      await unlink(file).then(
        () => syncFolder(dirname(file)),
        (error) => this.#unlessMissing(error)
      )
    })
  }

  deleteLeftovers(signal: AbortSignal): Promise<number> {
    return this.#attempt(`clear ${TEMPORARY} in`, signal, () =>
      removeAbandoned(join(this.name, TEMPORARY), MAX_LOCK_BYTES)
    )
  }

  async [Symbol.asyncDispose](): Promise<void> {}

  /**
   * The owner of the folder, if root writes into another user's target. New files get that owner, or they would stop
   * that user's later backups.
   */
  get #owner(): Stats | undefined {
    return process.getuid?.() === 0 && this.#opened.uid !== 0 ? this.#opened : undefined
  }

  async #attempt<T>(doing: string, signal: AbortSignal, work: () => Promise<T>): Promise<T> {
    signal.throwIfAborted()
    try {
      return await work()
    } catch (error) {
      signal.throwIfAborted()
      throw explain(`${doing} ${this.name}`, error)
    }
  }

  /**
   * Ignores a "file not found" error, but only if the target folder is still there. The files on an unmounted disk must
   * not be treated as deleted.
   */
  async #unlessMissing(error: unknown): Promise<undefined> {
    unlessMissing(error)
    await this.#assertPresent()
  }

  async #assertPresent(): Promise<void> {
    const stats = await stat(this.name).catch(unlessMissing)
    if (stats?.dev === this.#opened.dev) return
    throw new TargetError('missing', `the folder ${this.name} has disappeared. Check that its disk is mounted`)
  }

  #makeFolder(names: readonly string[]): Promise<void> {
    if (names.length === 0) return Promise.resolve()
    const folder = join(this.name, ...names)
    const make = async (): Promise<void> => {
      await this.#makeFolder(names.slice(0, -1))
      const isNew = (await mkdir(folder, { recursive: true, mode: 0o700 })) !== undefined
      if (isNew && this.#owner !== undefined)
        await lchown(folder, this.#owner.uid, this.#owner.gid).catch(unlessForbidden)
      // Sync even if the folder already existed, because a killed command may have created it without syncing.
      await syncFolder(dirname(folder))
      if (names[0] === TEMPORARY) await removeAbandoned(folder)
    }
    return this.#folders.getOrInsertComputed(folder, () =>
      make().catch((error: unknown) => {
        this.#folders.delete(folder)
        throw error
      })
    )
  }
}

/** A missing parent may be on a disk that is not mounted, so it is never created. */
async function makeRoot(root: string): Promise<void> {
  try {
    await mkdir(root, { mode: 0o700 })
    await syncFolder(dirname(root))
  } catch (error) {
    if (codeOf(error) === 'EEXIST') return
    if (codeOf(error) !== 'ENOENT') throw error
    const message = `cannot create the target ${root}: the folder ${dirname(root)} does not exist. Check the path, and that its disk is mounted`
    throw new TargetError('missing', message, { cause: error })
  }
}

async function readInto(path: string, buffer: Buffer | undefined): Promise<Buffer> {
  if (buffer === undefined) return await readFile(path)
  await using file = await open(path)
  for (let length = 0; length < buffer.length; ) {
    const { bytesRead } = await file.read(buffer, length, buffer.length - length, length)
    if (bytesRead === 0) return buffer.subarray(0, length)
    length += bytesRead
  }
  return await file.readFile()
}

async function writeSynced(path: string, parts: readonly Uint8Array[], owner: Stats | undefined): Promise<void> {
  await using file = await open(path, 'wx', 0o600)
  if (owner !== undefined) await file.chown(owner.uid, owner.gid).catch(unlessForbidden)
  const bytes = parts.reduce((sum, part) => sum + part.length, 0)
  const { bytesWritten } = await file.writev(parts as Uint8Array[])
  // When the disk fills up, a write can be partial without reporting an error. Writing the remainder then reports the
  // error.
  if (bytesWritten < bytes) await file.writeFile(Buffer.concat(parts).subarray(bytesWritten))
  await file.sync()
}

/**
 * Removes the temporary files that are abandoned or larger than `maxBytes`.
 *
 * @returns the total size of the removed files
 */
async function removeAbandoned(folder: string, maxBytes = Number.POSITIVE_INFINITY): Promise<number> {
  let bytes = 0
  for (const name of (await readdir(folder).catch(unlessMissing)) ?? []) {
    if (!/^[\da-f]{24}$/.test(name)) continue
    const stats = await stat(join(folder, name)).catch(unlessMissing)
    if (stats === undefined || (Date.now() - stats.mtimeMs <= ABANDONED_AFTER_MS && stats.size <= maxBytes)) continue
    await rm(join(folder, name), { force: true })
    bytes += stats.size
  }
  return bytes
}
