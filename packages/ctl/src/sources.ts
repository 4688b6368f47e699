/**
 * Turns the files, directories and URLs given to `add` into the parts of an upload. A directory precedes its contents,
 * names are in bytewise order, and symbolic links are sent as links. Each file is read only when it is sent.
 *
 * Directories and small files are read with synchronous calls, which are much cheaper than a round trip to the thread
 * pool. No list of all files is kept, so memory use does not grow with the size of the tree.
 */

import {
  type BigIntStats,
  createReadStream,
  type Dirent,
  lstatSync,
  readdirSync,
  readlinkSync,
  type Stats,
  statSync
} from 'node:fs'
import { basename, join, resolve, sep } from 'node:path'
import { setImmediate } from 'node:timers/promises'
import { bytesOfName, nameOfBytes, unescapeName } from '@quorate/base/byte-names'
import { isSecret } from '@quorate/base/secret-names'
import type { AddSource } from '@quorate/client'
import { CtlError } from './io.ts'
import {
  FileChangedError,
  LocalFile,
  onDisk,
  orReadError,
  type ReadOptions,
  readError,
  rereading
} from './local-file.ts'
import { isLastPiece, PieceReader } from './piece-reader.ts'

export interface WalkOptions {
  readonly recursive: boolean
  /** Include names that begin with a dot. Paths on the command line are always included. */
  readonly hidden: boolean
  /** Receives the path within the upload of each hidden file or directory that is left out. */
  readonly skipped?: { add(path: string): void }
  /** Whether to leave out a path, which is relative to the folder on the command line. */
  readonly excludes?: ((path: string, isFolder: boolean) => boolean) | undefined
  /** Receives the path of each entry whose name suggests a secret. */
  readonly secrets?: string[]
  /** Send each entry's permissions and modification time, which costs an extra system call per entry. */
  readonly withStats?: boolean
  readonly signal: AbortSignal
}

export interface OpenOptions extends Pick<ReadOptions, 'isRepeat'> {
  /** True for a consumer that copies the content as the importer does. */
  readonly reusesBuffers?: boolean
}

export function isUrl(path: string): boolean {
  return /^https?:\/\//i.test(path)
}

/**
 * True for `/dev/stdin`, and for the `/dev/fd/N` paths that a shell passes for `<(command)`. These are symbolic links
 * that only this process can follow, so their content is added instead of the link.
 */
export function isOpenFile(path: string): boolean {
  return /^\/dev\/(?:stdin|fd\/\d+)$/.test(path)
}

type Kind = Pick<Dirent, 'isFile' | 'isDirectory' | 'isSymbolicLink'>

/** Lists a directory. Reading names as raw bytes is slower, so it is done only if a name is not valid UTF-8. */
export function listFolder(path: string): { name: string; kind: Kind }[] {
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
    // Node replaces invalid UTF-8 in command-line arguments with U+FFFD, and then cannot find the file.
    const reason = path.includes('\uFFFD') ? 'its name is not UTF-8' : (error as Error).message
    throw new CtlError(`cannot add ${JSON.stringify(path)}: ${reason}`, { cause: error })
  }
  if (stats.isFile() || stats.isDirectory() || stats.isSymbolicLink()) return stats
  throw new CtlError(`cannot add ${JSON.stringify(path)}: it is neither a file, a directory nor a symbolic link`)
}

/**
 * While the paths are being checked, yield to the event loop after this many entries, so that a signal can abort the
 * walk.
 */
const entriesPerTurn = 1024

interface Entry {
  readonly path: string
  /** The path of the entry within the upload. */
  readonly name: string
  readonly kind: Kind
}

/**
 * Yields a path and everything below it. A directory listing includes the type of each entry, so entries usually need
 * no `lstat` call.
 */
function* walk(top: string, options: WalkOptions): Generator<Entry> {
  const stack: Entry[] = [{ path: top, name: nameOf(top), kind: statPath(top) }]
  const start = stack[0]!.name.length + 1
  for (let entry = stack.pop(); entry !== undefined; entry = stack.pop()) {
    options.signal.throwIfAborted()
    if (options.secrets && isSecret(basename(entry.name))) options.secrets.push(entry.name)
    yield entry
    if (!entry.kind.isDirectory()) continue
    if (!options.recursive) throw new CtlError(`${entry.path} is a directory, but Recursive option is not set`)
    const folder = join(entry.path, sep)
    const children = listFolder(entry.path)
      .filter(({ name, kind }) => {
        if (options.excludes?.(`${entry.name}/${name}`.slice(start), kind.isDirectory())) return false
        const isSkipped = !options.hidden && name.startsWith('.')
        if (isSkipped) options.skipped?.add(`${entry.name}/${name}`)
        return !isSkipped
      })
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
 * Checks that all paths exist, and adds up their sizes. It also checks that their names differ, because several paths
 * are added to a single directory.
 *
 * @param enoughBytes - once the sum exceeds this, further sizes are skipped, which saves a system call per file
 * @returns the total size of the files in bytes, excluding URLs and standard input
 * @throws {CtlError} if a path does not exist, is a directory without `recursive`, or is neither a file, a directory
 *   nor a link
 */
export async function measureSources(
  paths: readonly string[],
  options: WalkOptions,
  enoughBytes = Number.POSITIVE_INFINITY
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
      if (bytes <= enoughBytes && entry.kind.isFile()) bytes += statPath(entry.path).size
      if (++count % entriesPerTurn === 0) await setImmediate()
    }
  }
  return bytes
}

/**
 * Yields the parts of the upload for the given paths and URLs. A small file that changes is read again here. For a
 * large one, the caller repeats the upload.
 *
 * @throws {CtlError} for the invalid paths that {@link measureSources} rejects, and if something cannot be read
 * @throws {FileChangedError} from the content of a file that is rewritten, before that content ends
 */
export function* openSources(
  paths: readonly string[],
  options: WalkOptions,
  how: OpenOptions = {}
): Generator<AddSource> {
  const reader = new PieceReader()
  for (const top of paths) {
    if (isUrl(top)) yield { path: nameOf(top), content: download(top, options.signal) }
    else if (isOpenFile(top)) yield { path: nameOf(top), content: readFile(top) }
    else {
      for (const { path, name, kind } of walk(top, options)) {
        if (kind.isFile()) {
          // The file stays open until the next source is requested.
          using file = new LocalFile(path, { signal: options.signal, isRepeat: how.isRepeat })
          const content = contentOf(file, reader, options, how)
          yield options.withStats ? { path: name, ...statOf(file.stats), content } : { path: name, content }
          continue
        }
        const stats = options.withStats && statOf(orReadError(path, () => lstatSync(onDisk(path), { bigint: true })))
        const entry = { path: name, ...stats }
        if (kind.isDirectory()) yield { ...entry, type: 'directory' }
        else yield { ...entry, type: 'symlink', content: readlinkSync(onDisk(path), 'buffer') }
      }
    }
  }
}

function contentOf(
  file: LocalFile,
  reader: PieceReader,
  { signal, withStats }: WalkOptions,
  { reusesBuffers }: OpenOptions
): Uint8Array | AsyncGenerator<Uint8Array> {
  const kept = (piece: Uint8Array): Uint8Array => (reusesBuffers ? piece : Buffer.from(piece))
  const pieces = reader.pieces((buffer) => file.read(buffer))
  const first = pieces.next().value!
  const isSmall = isLastPiece(first)
  if (isSmall && file.isUntouched()) return kept(first)
  async function* all(): AsyncGenerator<Uint8Array> {
    yield kept(first)
    for (const piece of pieces) yield kept(piece)
    await file.verify()
  }
  async function* afterRereading(): AsyncGenerator<Uint8Array> {
    yield await rereading(async (isRepeat) => {
      using again = isRepeat ? new LocalFile(file.path, { signal, isRepeat }) : undefined
      const bytes = again === undefined ? first : reader.pieces((buffer) => again.read(buffer)).next().value!
      if (!isLastPiece(bytes)) throw new FileChangedError(file.path)
      await (again ?? file).verify()
      return kept(bytes)
    }, signal)
  }
  // A modification time that has been sent belongs to the first reading only.
  return isSmall && !withStats ? afterRereading() : all()
}

/** Splits nanoseconds since 1970 into seconds and a fraction, which is not negative even for times before 1970. */
export function splitTime(mtimeNs: bigint): { mtime: number; mtimeNsecs: number } {
  const second = 1_000_000_000n
  const fraction = ((mtimeNs % second) + second) % second
  return { mtime: Number((mtimeNs - fraction) / second), mtimeNsecs: Number(fraction) }
}

/** Converts a mode to the format of Go, which the importer takes. Go has setuid, setgid and sticky in other bits. */
export const goModeOf = (mode: number): number => (mode & 0o777) | ((mode & 0o6000) << 12) | ((mode & 0o1000) << 11)

const statOf = ({ mode, mtimeNs }: BigIntStats): Pick<AddSource, 'mode' | 'mtime' | 'mtimeNsecs'> => ({
  mode: Number(mode),
  ...splitTime(mtimeNs)
})

const readBytes = 1024 * 1024

/** Streams a file. The file is opened only when it is sent, so that no file is left open if the upload stops early. */
export async function* readFile(path: string): AsyncGenerator<Uint8Array> {
  try {
    yield* createReadStream(onDisk(path), { highWaterMark: readBytes })
  } catch (error) {
    throw readError(path, error)
  }
}

/** Whether a path leads to a regular file, which unlike a pipe can be read again. */
export const isRegularFile = (path: string): boolean =>
  !isOpenFile(path) && orReadError(path, () => statSync(onDisk(path))).isFile()

/**
 * Streams a regular file that is to be stored.
 *
 * @throws {FileChangedError} in place of the end, if the file was rewritten
 */
export async function* readVerified(path: string, options: ReadOptions): AsyncGenerator<Uint8Array> {
  using file = new LocalFile(path, options)
  for (const piece of new PieceReader().pieces((buffer) => file.read(buffer))) yield Buffer.from(piece)
  await file.verify()
}

/** Returns the name that a path or URL from the command line gets in the upload. */
export function nameOf(path: string): string {
  // Resolve a path first, so that `.` and `a/..` get the name of the directory that they refer to.
  if (!isUrl(path)) {
    const name = basename(resolve(path))
    // Node also replaces invalid UTF-8 in the path of the current directory. `statPath` throws a clear error in that
    // case.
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
