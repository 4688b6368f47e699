/**
 * Collects the names and CIDs of the entries in each directory until the upload is complete. Called by
 * `import-files.ts`.
 */

import { deserialize, serialize } from 'node:v8'
import { packCid } from '../dag/cids.ts'
import type { FileStat } from '../types.ts'
import { type NamedNode, utf8Of } from './dag-pb.ts'
import { AddError } from './errors.ts'
import type { DagNode } from './unixfs.ts'

/**
 * Maximum number of files and directories below one directory, at any depth. Each takes memory until the upload is
 * complete: about 250 bytes, or 50 bytes and its name if it is a file in a packed directory.
 */
const MAX_ENTRIES = 1_000_000
/** Once an upload has this many entries, the files of each directory that it leaves are packed into one buffer. */
const PACK_FROM_ENTRIES = 10_000
/** Packing fewer files than this would save less memory than the buffer costs. */
const MIN_PACKED_FILES = 4

type FileEntry = Omit<NamedNode, 'name'>

/**
 * A function that encodes one directory and returns its DAG node. While it works, it yields events such as the encoded
 * blocks.
 */
type MakeDirectory<T> = (
  entries: readonly NamedNode[],
  path: string,
  stat: FileStat | undefined
) => AsyncGenerator<T, DagNode>

export class Directory {
  /** The mode and modification time that the caller sent for this directory. */
  stat: FileStat | undefined
  /** The subdirectories, and the files unless they are in `#packed`. */
  #entries = new Map<string, FileEntry | Directory>()
  /** The name, CID and size of each file, outside the JavaScript heap. */
  #packed: Uint8Array | undefined
  /** A directory is packed only once. An upload that alternates between directories would otherwise be very slow. */
  #wasPacked = false
  /** The directories on the path that `directoryAt` of this object has last returned, from the top down. */
  #current: Directory[] | undefined
  /** Number of files and directories that `addFile` and `directoryAt` of this object have created, at any depth. */
  #count = 0

  /** Adds a file below this directory, and creates missing parents. @throws {AddError} if the path already exists */
  addFile(path: readonly string[], { cid, dagBytes }: DagNode): void {
    const parent = this.directoryAt(path.slice(0, -1))
    const name = path.at(-1) as string
    if (parent.#entries.has(name))
      throw new AddError('invalid-content', `the upload has more than one entry "${path.join('/')}"`)
    this.#countOne()
    parent.#entries.set(name, { packedCid: packCid(cid), dagBytes })
  }

  /** Returns the directory at a path, and creates it if missing. @throws {AddError} if part of the path is a file */
  directoryAt(path: readonly string[]): Directory {
    let directory: Directory = this
    this.#current ??= []
    for (const [depth, name] of path.entries()) {
      let next = directory.#entries.get(name)
      if (next === undefined) {
        this.#countOne()
        next = new Directory()
        directory.#entries.set(name, next)
      }
      if (!(next instanceof Directory))
        throw new AddError('invalid-content', `the upload has "${path.join('/')}" below a file`)
      directory = next
      if (this.#current[depth] === next) continue
      this.#leave(depth)
      this.#current.push(next)
      next.#unpack()
    }
    this.#leave(path.length)
    return directory
  }

  /** Shortens the current path to `depth` directories. */
  #leave(depth: number): void {
    while (this.#current!.length > depth) {
      const left = this.#current!.pop()!
      if (this.#count >= PACK_FROM_ENTRIES) left.#pack()
    }
  }

  #pack(): void {
    if (this.#wasPacked || this.#entries.size < MIN_PACKED_FILES) return
    this.#wasPacked = true
    const files: (string | number)[] = []
    const directories = new Map<string, Directory>()
    for (const [name, entry] of this.#entries) {
      if (entry instanceof Directory) directories.set(name, entry)
      else files.push(name, entry.packedCid, entry.dagBytes)
    }
    if (files.length === 0) return
    // The bytes are copied, because the serializer allocates up to twice as many as it needs.
    this.#packed = new Uint8Array(serialize(files))
    this.#entries = directories
  }

  #unpack(): void {
    if (this.#packed === undefined) return
    const files = deserialize(this.#packed)
    for (let at = 0; at < files.length; at += 3)
      this.#entries.set(files[at], { packedCid: files[at + 1], dagBytes: files[at + 2] })
    this.#packed = undefined
  }

  #countOne(): void {
    if (++this.#count > MAX_ENTRIES) {
      throw new AddError(
        'unacceptable-content',
        `the upload has more than ${MAX_ENTRIES} files and directories in one: add it in parts, or as a CAR file`
      )
    }
  }

  /**
   * Creates the DAG nodes of this directory and all its subdirectories. Children are created before their parents, and
   * siblings in the order of their names. It can be called only once, because it empties each directory to free memory.
   *
   * The method uses a stack instead of recursion. With recursive generators, each event would pass through one
   * generator for every level of the path, which is slow for deep paths.
   *
   * @param keepsEmpty - if false, empty subdirectories are left out
   */
  async *make<T>(path: string, make: MakeDirectory<T>, keepsEmpty: boolean): AsyncGenerator<T, DagNode> {
    const open = [this.#open('', path)]
    for (;;) {
      const current = open.at(-1) as OpenDirectory
      const next = current.rest.next()
      if (next.done === true) {
        const node = yield* make(current.made, current.path, current.stat)
        open.pop()
        const parent = open.at(-1)
        if (parent === undefined) return node
        parent.made.push({ name: current.name, packedCid: packCid(node.cid), dagBytes: node.dagBytes })
        continue
      }
      const [name, entry] = next.value
      if (!(entry instanceof Directory))
        current.made.push({ name, packedCid: entry.packedCid, dagBytes: entry.dagBytes })
      else if (keepsEmpty || entry.#entries.size > 0 || entry.#packed !== undefined)
        open.push(entry.#open(name, current.path === '' ? name : `${current.path}/${name}`))
    }
  }

  #open(name: string, path: string): OpenDirectory {
    this.#unpack()
    const rest = sortedByName(this.#entries).values()
    this.#entries.clear()
    return { name, path, stat: this.stat, rest, made: [] }
  }
}

/**
 * A directory that `make` has entered but not finished. `rest` has the entries that remain to be visited, and `made`
 * has the links to the finished entries.
 */
interface OpenDirectory {
  readonly name: string
  readonly path: string
  readonly stat: FileStat | undefined
  readonly rest: Iterator<readonly [string, FileEntry | Directory]>
  readonly made: NamedNode[]
}

/** Sorts by UTF-8 bytes, the order of entries in UnixFS directories. */
function sortedByName<T>(entries: ReadonlyMap<string, T>): (readonly [string, T])[] {
  return Array.from(entries, (entry) => ({ entry, key: utf8Of(entry[0]) }))
    .sort((a, b) => (a.key < b.key ? -1 : 1))
    .map(({ entry }) => entry)
}
