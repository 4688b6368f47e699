/**
 * Turns the files, directories and URLs of `add` into the parts of an upload. A directory comes before its contents, names are in bytewise
 * order, and symbolic links are sent as links. Each file is read only when it is sent.
 *
 * Folders and small files are read with synchronous calls, which cost a fraction of a round trip to the thread pool. No list of all files is kept,
 * so the memory does not depend on the size of the tree.
 */

import {
  closeSync,
  createReadStream,
  type Dirent,
  lstatSync,
  openSync,
  readdirSync,
  readlinkSync,
  readSync,
  type Stats
} from 'node:fs'
import { basename, join, resolve, sep } from 'node:path'
import { setImmediate } from 'node:timers/promises'
import { bytesOfName, nameOfBytes, unescapeName } from '@quorate/base/byte-names'
import type { AddSource } from '@quorate/client'
import { CtlError } from './io.ts'

export interface WalkOptions {
  readonly recursive: boolean
  /** Include names that begin with a dot. Paths on the command line are always included. */
  readonly hidden: boolean
  /** Send the mode and the time of each entry, which costs a system call. */
  readonly withStats?: boolean
  readonly signal: AbortSignal
}

function isUrl(path: string): boolean {
  return /^https?:\/\//i.test(path)
}

/**
 * The standard input, and what a shell passes for `<(command)`. These are links that only this process can follow, so what they lead to is added.
 */
function isOpenFile(path: string): boolean {
  return /^\/dev\/(?:stdin|fd\/\d+)$/.test(path)
}

/** The form in which the file system takes a path. */
const onDisk = (path: string): string | Buffer => (path.isWellFormed() ? path : bytesOfName(path))

type Kind = Pick<Dirent, 'isFile' | 'isDirectory' | 'isSymbolicLink'>

/** Names are read as bytes only if one of them is not UTF-8, because that is slower. */
function listFolder(path: string): { name: string; kind: Kind }[] {
  const entries = path.isWellFormed() ? readdirSync(path, { withFileTypes: true }) : undefined
  if (entries?.every(({ name }) => !name.includes('\uFFFD'))) return entries.map((kind) => ({ name: kind.name, kind }))
  return readdirSync(bytesOfName(path), { withFileTypes: true, encoding: 'buffer' }).map((kind) => ({
    name: nameOfBytes(kind.name),
    kind
  }))
}

function statPath(path: string): Stats {
  let stats: Stats
  try {
    stats = lstatSync(onDisk(path))
  } catch (error) {
    // Node replaces the bytes of an argument that are not UTF-8, and then does not find the file.
    const reason = path.includes('\uFFFD') ? 'its name is not UTF-8' : (error as Error).message
    throw new CtlError(`cannot add ${JSON.stringify(path)}: ${reason}`, { cause: error })
  }
  if (stats.isFile() || stats.isDirectory() || stats.isSymbolicLink()) return stats
  throw new CtlError(`cannot add ${JSON.stringify(path)}: it is neither a file, a directory nor a symbolic link`)
}

/** While sources are checked, the event loop gets a turn after this many entries, so that a signal can abort the walk. */
const entriesPerTurn = 1024

interface Entry {
  readonly path: string
  /** Its path in the upload. */
  readonly name: string
  readonly kind: Kind
}

/** Yields a path and all that is below it. The listing of a folder tells the kind of each entry, so usually no entry is looked up. */
function* walk(top: string, options: WalkOptions): Generator<Entry> {
  const stack: Entry[] = [{ path: top, name: nameOf(top), kind: statPath(top) }]
  for (let entry = stack.pop(); entry !== undefined; entry = stack.pop()) {
    options.signal.throwIfAborted()
    yield entry
    if (!entry.kind.isDirectory()) continue
    if (!options.recursive) throw new CtlError(`${entry.path} is a directory, but Recursive option is not set`)
    const folder = join(entry.path, sep)
    const children = listFolder(entry.path)
      .filter(({ name }) => options.hidden || !name.startsWith('.'))
      .map(({ name, kind }) => ({
        name,
        kind,
        key: /^[ -~]*$/.test(name) ? name : bytesOfName(name).toString('latin1')
      }))
      .sort((a, b) => (a.key < b.key ? 1 : -1))
    for (const { name, kind } of children) {
      const path = folder + name
      const isUsual = kind.isFile() || kind.isDirectory() || kind.isSymbolicLink()
      stack.push({ path, name: `${entry.name}/${name}`, kind: isUsual ? kind : statPath(path) })
    }
  }
}

/**
 * Checks that all sources exist and have different names, because several sources are added to one directory.
 *
 * @param withSizes - false saves a system call for each file
 * @returns the total size of all files in bytes, without URLs and the standard input. 0 without `withSizes`
 * @throws {CtlError} if a path does not exist, is a directory without `recursive`, or is neither a file, a directory nor a link
 */
export async function measureSources(
  paths: readonly string[],
  options: WalkOptions,
  withSizes = true
): Promise<number> {
  const byName = new Map<string, string>()
  let [bytes, count] = [0, 0]
  for (const path of paths) {
    const name = nameOf(path)
    const other = byName.get(name)
    if (other !== undefined) {
      throw new CtlError(
        `cannot add ${JSON.stringify(other)} and ${JSON.stringify(path)} together, because both would be ${JSON.stringify(name)} in one directory`
      )
    }
    byName.set(name, path)
    if (isUrl(path) || isOpenFile(path)) continue
    for (const entry of walk(path, options)) {
      if (withSizes && entry.kind.isFile()) bytes += statPath(entry.path).size
      if (++count % entriesPerTurn === 0) await setImmediate()
    }
  }
  return bytes
}

/** @throws {CtlError} as {@link measureSources}, and when something cannot be read */
export function* openSources(paths: readonly string[], options: WalkOptions): Generator<AddSource> {
  const small = new SmallFiles()
  for (const top of paths) {
    if (isUrl(top)) yield { path: nameOf(top), content: download(top, options.signal) }
    else if (isOpenFile(top)) yield { path: nameOf(top), content: read(top) }
    else {
      for (const { path, name, kind } of walk(top, options)) {
        const entry = options.withStats === true ? { path: name, ...statOf(path) } : { path: name }
        if (kind.isFile()) yield { ...entry, content: small.read(path) ?? read(path) }
        else if (kind.isDirectory()) yield { ...entry, type: 'directory' }
        else yield { ...entry, type: 'symlink', content: readlinkSync(onDisk(path), 'buffer') }
      }
    }
  }
}

function statOf(path: string): Pick<AddSource, 'mode' | 'mtime' | 'mtimeNsecs'> {
  try {
    const { mode, mtimeNs } = lstatSync(onDisk(path), { bigint: true })
    const second = 1_000_000_000n
    // The fraction is positive also before 1970.
    const fraction = ((mtimeNs % second) + second) % second
    return { mode: Number(mode), mtime: Number((mtimeNs - fraction) / second), mtimeNsecs: Number(fraction) }
  } catch (error) {
    throw readError(path, error)
  }
}

const smallFileBytes = 256 * 1024
const readBytes = 1024 * 1024

/** Reads many files into one buffer. It does not ask for their sizes, which are also wrong for the files of `/proc`. */
class SmallFiles {
  #free = Buffer.alloc(0)

  /** Returns undefined if the file is not small. */
  read(path: string): Uint8Array | undefined {
    if (this.#free.length < smallFileBytes) this.#free = Buffer.allocUnsafe(readBytes)
    const buffer = this.#free
    let file: number | undefined
    try {
      file = openSync(onDisk(path), 'r')
      for (let bytes = 0; bytes < smallFileBytes; ) {
        const count = readSync(file, buffer, bytes, smallFileBytes - bytes, null)
        bytes += count
        if (count > 0) continue
        this.#free = buffer.subarray(bytes)
        return buffer.subarray(0, bytes)
      }
      return undefined
    } catch (error) {
      throw readError(path, error)
    } finally {
      if (file !== undefined) closeSync(file)
    }
  }
}

/** Opens the file only when it is sent, so that no file stays open if the upload ends early. */
async function* read(path: string): AsyncGenerator<Uint8Array> {
  try {
    yield* createReadStream(onDisk(path), { highWaterMark: readBytes })
  } catch (error) {
    throw readError(path, error)
  }
}

const readError = (path: string, cause: unknown): CtlError =>
  new CtlError(`cannot read ${JSON.stringify(path)}: ${(cause as Error).message}`, { cause })

/** The name in the upload of a path or URL of the command line. */
function nameOf(path: string): string {
  // Resolved, because `.` and `a/..` have names too.
  if (!isUrl(path)) {
    const name = basename(resolve(path))
    // Node also replaces bytes in the path of the current folder.
    if (name.includes('\uFFFD')) statPath(resolve(path))
    return name || 'root'
  }
  const { pathname, hostname } = new URL(path)
  return unescapeName(pathname.split('/').findLast((segment) => segment !== '') ?? hostname)
}

async function* download(url: string, signal: AbortSignal): AsyncGenerator<Uint8Array> {
  const response = await fetch(url, { signal }).catch((error: Error) => {
    throw new CtlError(
      `cannot download ${url}: ${error.cause instanceof Error ? error.cause.message : error.message}`,
      {
        cause: error
      }
    )
  })
  if (!response.ok || response.body === null) {
    throw new CtlError(`cannot download ${url}: it answered ${response.status} ${response.statusText}`)
  }
  yield* response.body
}
