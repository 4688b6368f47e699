/**
 * Turns the files, directories and URLs of `add` into the parts of an upload. A directory comes before its contents, names are in bytewise
 * order, and symbolic links are sent as links. Each file is read only when it is sent.
 *
 * Folders and small files are read with synchronous calls, which cost a fraction of a round trip to the thread pool. No list of all files is kept,
 * so the memory does not depend on the size of the tree.
 */

import { createReadStream, lstatSync, readdirSync, readFileSync, readlinkSync, type Stats } from 'node:fs'
import { basename, join, resolve } from 'node:path'
import { setImmediate } from 'node:timers/promises'
import type { AddSource } from '@quorate/client'
import { CtlError } from './io.ts'

export interface WalkOptions {
  readonly recursive: boolean
  /** Include names that begin with a dot. Paths on the command line are always included. */
  readonly hidden: boolean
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

function statPath(path: string): Stats {
  let stats: Stats
  try {
    stats = lstatSync(path)
  } catch (error) {
    // Node replaces the bytes of a name that are not UTF-8, and then does not find the file.
    const reason = path.includes('\uFFFD') ? 'its name is not UTF-8' : (error as Error).message
    throw new CtlError(`cannot add ${JSON.stringify(path)}: ${reason}`, { cause: error })
  }
  if (stats.isFile() || stats.isDirectory() || stats.isSymbolicLink()) return stats
  throw new CtlError(`cannot add ${JSON.stringify(path)}: it is neither a file, a directory nor a symbolic link`)
}

/** The event loop gets a turn after this many entries of a folder, so that a signal can abort the walk. */
const entriesPerTurn = 256

async function* children(
  path: string,
  options: WalkOptions
): AsyncGenerator<{ path: string; stats: Stats; name: string }> {
  const names = readdirSync(path)
    .filter((name) => options.hidden || !name.startsWith('.'))
    .map((name) => ({ name, bytes: Buffer.from(name) }))
    .sort((a, b) => Buffer.compare(a.bytes, b.bytes))
  for (const [at, { name }] of names.entries()) {
    if (at % entriesPerTurn === 0) await setImmediate()
    options.signal.throwIfAborted()
    const child = join(path, name)
    yield { path: child, name, stats: statPath(child) }
  }
}

/**
 * Checks that all sources exist and have different names, because several sources are added to one directory.
 *
 * @returns the total size of all files in bytes, without URLs and the standard input
 * @throws {CtlError} if a path does not exist, is a directory without `recursive`, or is neither a file, a directory nor a link
 */
export async function measureSources(paths: readonly string[], options: WalkOptions): Promise<number> {
  const byName = new Map<string, string>()
  let bytes = 0
  for (const path of paths) {
    const name = nameOf(path)
    const other = byName.get(name)
    if (other !== undefined) {
      throw new CtlError(
        `cannot add ${JSON.stringify(other)} and ${JSON.stringify(path)} together, because both would be ${JSON.stringify(name)} in one directory`
      )
    }
    byName.set(name, path)
    if (!isUrl(path) && !isOpenFile(path)) bytes += await measure(path, statPath(path), options)
  }
  return bytes
}

async function measure(path: string, stats: Stats, options: WalkOptions): Promise<number> {
  if (stats.isFile()) return stats.size
  if (stats.isSymbolicLink()) return 0
  if (!options.recursive) throw new CtlError(`${path} is a directory, but Recursive option is not set`)
  let bytes = 0
  for await (const child of children(path, options)) bytes += await measure(child.path, child.stats, options)
  return bytes
}

/** @throws {CtlError} as {@link measureSources}, and when something cannot be read */
export async function* openSources(paths: readonly string[], options: WalkOptions): AsyncGenerator<AddSource> {
  for (const path of paths) {
    if (isUrl(path)) yield { path: nameOf(path), content: download(path, options.signal) }
    else if (isOpenFile(path)) yield { path: nameOf(path), content: read(path) }
    else yield* open(path, nameOf(path), statPath(path), options)
  }
}

async function* open(path: string, name: string, stats: Stats, options: WalkOptions): AsyncGenerator<AddSource> {
  if (stats.isSymbolicLink()) yield { path: name, type: 'symlink', content: readlinkSync(path) }
  else if (stats.isFile()) yield { path: name, content: read(path, stats.size) }
  else {
    yield { path: name, type: 'directory' }
    for await (const child of children(path, options))
      yield* open(child.path, `${name}/${child.name}`, child.stats, options)
  }
}

/** Opens the file only when it is sent, so that no file stays open if the upload ends early. */
async function* read(path: string, sizeBytes = Number.POSITIVE_INFINITY): AsyncGenerator<Uint8Array> {
  try {
    // The files of `/proc` have the size 0, whatever they contain.
    if (sizeBytes > 0 && sizeBytes <= readBytes) yield readFileSync(path)
    else yield* createReadStream(path, { highWaterMark: readBytes })
  } catch (error) {
    throw new CtlError(`cannot read ${JSON.stringify(path)}: ${(error as Error).message}`, { cause: error })
  }
}

/** The size of a chunk of the default chunker. */
const readBytes = 256 * 1024

/** The name in the upload of a path or URL of the command line. */
function nameOf(path: string): string {
  // Resolved, because `.` and `a/..` have names too.
  if (!isUrl(path)) return basename(resolve(path)) || 'root'
  const { pathname, hostname } = new URL(path)
  return decodeURIComponent(pathname.split('/').findLast((segment) => segment !== '') ?? hostname)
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
