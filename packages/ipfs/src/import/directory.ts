/**
 * Collects the names and CIDs of the entries in each directory until the upload is complete. Called by
 * `import-files.ts`.
 */

import { packCid } from '../dag/cids.ts'
import type { FileStat } from '../types.ts'
import { type NamedNode, utf8Of } from './dag-pb.ts'
import { AddError } from './errors.ts'
import type { DagNode } from './unixfs.ts'

/**
 * Maximum number of files and directories below one directory, at any depth. Each takes about 250 bytes of memory until
 * the upload is complete.
 */
const MAX_ENTRIES = 1_000_000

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
  readonly #entries = new Map<string, FileEntry | Directory>()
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
    for (const name of path) {
      let next = directory.#entries.get(name)
      if (next === undefined) {
        this.#countOne()
        next = new Directory()
        directory.#entries.set(name, next)
      }
      if (!(next instanceof Directory))
        throw new AddError('invalid-content', `the upload has "${path.join('/')}" below a file`)
      directory = next
    }
    return directory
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
   * siblings in the order of their names.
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
      else if (keepsEmpty || entry.#entries.size > 0)
        open.push(entry.#open(name, current.path === '' ? name : `${current.path}/${name}`))
    }
  }

  #open(name: string, path: string): OpenDirectory {
    return { name, path, stat: this.stat, rest: sortedByName(this.#entries).values(), made: [] }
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
