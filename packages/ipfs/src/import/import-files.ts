/**
 * Converts an upload into UnixFS blocks, with the same CIDs as Kubo produces for the same options. Memory use does not
 * depend on the size of a file. Called by `add-files.ts`.
 *
 * The import yields two kinds of events:
 *
 * - Blocks, with children before their parents.
 * - Outputs, which are the lines of the response to the caller. Their order is the same as in IPFS Cluster: first the
 *   files as they arrive, with optional progress reports, then the directories, and the root last.
 */

import { type AbortOptions, readUpTo, threadTurns } from '@quorate/base'
import { cidText } from '../dag/cid-text.ts'
import type { DenyListSource } from '../deny/read-guard.ts'
import type { AddEntry, FileStat, ImportOptions, ImportOutput, ImportPlace } from '../types.ts'
import { importCar } from './car.ts'
import type { NamedNode } from './dag-pb.ts'
import { Directory } from './directory.ts'
import { AddError } from './errors.ts'
import { handOff } from './hand-off.ts'
import { type ImportEvent, refuseBlocks } from './refuse-blocks.ts'
import { type DagNode, storedStat, UnixfsWriter } from './unixfs.ts'

/** Progress is reported after this many bytes. */
const PROGRESS_BYTES = 256 * 1024
const MAX_SYMLINK_BYTES = 64 * 1024
/**
 * Maximum depth of a path, far more than file systems have in practice. It is limited because each level creates a
 * block and a line of output with the whole path.
 */
const MAX_PATH_LEVELS = 256
/** The import lets other requests run (`threadTurns`) after this many small files or directories. */
const STEPS_PER_TURN = 32

export type { ImportEvent }

export interface ImportCall extends AbortOptions {
  readonly denyList?: DenyListSource | undefined
}

/**
 * Yields the blocks of an upload and the lines of its response. The last line describes the root. If the upload has
 * several top-level entries and `wrapWithDirectory` is off, that is the root of the last entry.
 *
 * If the upload has a directory entry with an empty name, all later entries are put into that directory, as in Kubo.
 * Kubo's Go client sends every folder this way.
 *
 * @throws {AddError} `invalid-parameter` before anything is read, or `invalid-content` if the upload cannot be encoded
 * @throws {DeniedBlockError} if `denyList` denies a block of the upload
 */
export function importFiles(
  entries: AsyncIterable<AddEntry>,
  options: ImportOptions,
  call: ImportCall = {}
): AsyncGenerator<ImportEvent, void> {
  const isCar = options.format === 'car'
  const events = isCar ? importCar(entries, options, call) : Importer.run(entries, options, call.signal)
  return call.denyList === undefined ? events : refuseBlocks(events, call.denyList, !isCar)
}

/**
 * Whether an output describes a finished top-level entry of the upload, as opposed to a nested entry or a progress
 * report.
 */
export const isTopEntry = ({ cid, place }: ImportOutput): boolean => cid !== undefined && (place?.isTop ?? true)

class Importer {
  readonly #options: ImportOptions
  readonly #signal: AbortSignal | undefined
  readonly #writer: UnixfsWriter
  /** Number of files and directories whose import has begun. */
  #steps = 0
  /**
   * True if the upload is wrapped, which means that all further entries are put into one directory without a name. The
   * option `wrapWithDirectory` causes this, and so does a directory entry with an empty name.
   */
  #isWrapped: boolean
  /**
   * The top-level directory that is being imported. An upload that is not wrapped in one directory may have several
   * top-level directories. Each of them is completed before the next one starts.
   */
  #tree: { readonly name: string; readonly directory: Directory } | undefined

  constructor(options: ImportOptions, signal: AbortSignal | undefined) {
    this.#options = options
    this.#signal = signal
    this.#isWrapped = options.wrapWithDirectory
    this.#writer = new UnixfsWriter(options)
  }

  static async *run(
    entries: AsyncIterable<AddEntry>,
    options: ImportOptions,
    signal: AbortSignal | undefined
  ): AsyncGenerator<ImportEvent, void> {
    const importer = new Importer(options, signal)
    for await (const entry of entries) {
      if (importer.#mustGiveWay()) await importer.#giveWay()
      const path = splitPath(entry.path)
      const top = importer.#takeTop(path)
      if (importer.#tree !== undefined && importer.#tree.name !== top) yield* importer.#finishTree()
      if (entry.type === 'directory') {
        const directory = importer.#treeOf(top).directoryAt(path)
        if (path.length > 0 || !importer.#isWrapped) directory.stat = entry.stat
        importer.#isWrapped ||= top === ''
        if (entry.bytes === undefined) await importer.#discard(entry)
        continue
      }
      const isTop = path.length === 0 && !importer.#isWrapped
      const place = { isDirectory: false, isTop, topStat: isTop ? entry.stat : importer.#tree?.directory.stat }
      const small = importer.#smallFile(entry, place)
      for (const event of small?.events ?? []) yield event
      const node = small?.node ?? (yield* importer.#streamed(entry, place))
      yield { output: outputOf(entry.path, node, place, small?.cid) }
      importer.#addFile(entry, top, path, node)
    }
    if (options.wrapWithDirectory || importer.#tree !== undefined) yield* importer.#finishTree()
    if (importer.#steps === 0) throw new AddError('invalid-content', 'the upload has no files')
  }

  /**
   * Returns the name of the top-level entry to which a path belongs, and removes that first segment from `path`. If the
   * whole upload is wrapped in one unnamed directory, returns an empty string and leaves `path` unchanged.
   */
  #takeTop(path: string[]): string {
    return this.#isWrapped ? '' : (path.shift() ?? '')
  }

  #treeOf(name: string): Directory {
    this.#tree ??= { name, directory: new Directory() }
    return this.#tree.directory
  }

  #addFile(entry: AddEntry, top: string, path: string[], node: DagNode): void {
    if (path.length > 0) this.#treeOf(top).addFile(path, node)
    // A file without a name gets its CID as its name, as in Kubo.
    else if (this.#isWrapped) this.#treeOf('').addFile([node.cid.toString()], node)
    else if (this.#tree !== undefined)
      throw new AddError('invalid-content', `the upload has "${entry.path}" as a file and as a directory`)
  }

  async #discard({ content }: AddEntry): Promise<void> {
    for await (const _piece of content) this.#signal?.throwIfAborted()
  }

  /**
   * Fast path for a file that fits into one block and is already in memory. Returns undefined for any other entry. This
   * method is not a generator, because running a generator would take longer than importing such a small file.
   */
  #smallFile({ type, path, bytes, stat }: AddEntry, place: ImportPlace) {
    if (type !== 'file' || bytes === undefined) return undefined
    const small = this.#writer.smallFile(bytes, storedStat(this.#options, stat))
    if (small === undefined) return undefined
    const { node, block } = small
    const events: ImportEvent[] = [{ block }]
    if (this.#options.progress && bytes.length > 0) events.push({ output: progressOf(path, bytes.length, place) })
    return { node, events, cid: block.cid }
  }

  #streamed(entry: AddEntry, place: ImportPlace): AsyncGenerator<ImportEvent, DagNode> {
    if (entry.type !== 'file') return this.#symlink(entry)
    return handOff<ImportEvent, DagNode>(async (emit) => {
      let bytes = 0
      let reportedBytes = 0
      const report = async () => {
        reportedBytes = bytes
        await emit({ output: progressOf(entry.path, bytes, place) })
      }
      const onRead = (readBytes: number) => {
        bytes = readBytes
        // This callback is synchronous, so it cannot await the progress report. A slow consumer still slows the import
        // down, because the writer awaits `emit` for each block.
        if (this.#options.progress && bytes - reportedBytes >= PROGRESS_BYTES) report().catch(() => undefined)
      }
      const node = await this.#writer.file(
        this.#abortable(entry.content),
        (block) => emit({ block }),
        onRead,
        storedStat(this.#options, entry.stat)
      )
      if (this.#options.progress && bytes !== reportedBytes) await report()
      return node
    })
  }

  async *#symlink(entry: AddEntry): AsyncGenerator<ImportEvent, DagNode> {
    const target = await readUpTo(this.#abortable(entry.content), MAX_SYMLINK_BYTES)
    if (target === undefined)
      throw new AddError('invalid-content', `the target of symbolic link "${entry.path}" is too long`)
    const { node, block } = this.#writer.symlink(target, storedStat(this.#options, entry.stat))
    yield { block }
    return node
  }

  /**
   * Encodes the top-level directory that is being imported, with all its subdirectories. If no such directory was
   * begun, an empty directory is encoded.
   */
  async *#finishTree(): AsyncGenerator<ImportEvent> {
    const name = this.#tree?.name ?? ''
    const top = this.#treeOf(name)
    const make = (entries: readonly NamedNode[], path: string, stat: FileStat | undefined) =>
      this.#directory(entries, path, storedStat(this.#options, stat), {
        isDirectory: true,
        isTop: path === name,
        topStat: top.stat
      })
    yield* top.make<ImportEvent>(name, make, this.#options.emptyDirs ?? true)
    this.#tree = undefined
  }

  async *#directory(
    entries: readonly NamedNode[],
    path: string,
    stat: FileStat | undefined,
    place: ImportPlace
  ): AsyncGenerator<ImportEvent, DagNode> {
    if (this.#mustGiveWay(entries.length)) await this.#giveWay()
    const flat = this.#writer.flatDirectory(entries, stat)
    if (flat !== undefined) yield { block: flat.block }
    const node =
      flat?.node ??
      (yield* handOff<ImportEvent, DagNode>((emit) =>
        this.#writer.shardedDirectory(entries, (block) => emit({ block }), this.#signal, stat)
      ))
    yield { output: outputOf(path, node, place) }
    return node
  }

  /**
   * Whether the import should pause now so that other requests can run. Importing small files and directories involves
   * no I/O, so without these pauses it would block the event loop. Throws if the upload was aborted.
   */
  #mustGiveWay(links = 0): boolean {
    this.#signal?.throwIfAborted()
    return this.#steps++ % STEPS_PER_TURN === 0 || links > STEPS_PER_TURN
  }

  async #giveWay(): Promise<void> {
    await threadTurns.next()
    this.#signal?.throwIfAborted()
  }

  async *#abortable(content: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
    for await (const piece of content) {
      this.#signal?.throwIfAborted()
      yield piece
    }
  }
}

const progressOf = (name: string, bytes: number, place: ImportPlace): ImportOutput => ({
  name,
  cid: undefined,
  bytes,
  size: 0,
  place
})

function outputOf(name: string, node: DagNode, place: ImportPlace, cid = cidText(node.cid)): ImportOutput {
  return { name, cid, bytes: 0, size: node.dagBytes, place }
}

/**
 * Splits a path into its segments.
 *
 * @throws {AddError} if the path contains `..` or is too deep
 */
function splitPath(path: string): string[] {
  const parts = path.split('/').filter((part) => part !== '' && part !== '.')
  if (parts.includes('..')) throw new AddError('invalid-content', `"${path}" leads out of the upload`)
  if (parts.length > MAX_PATH_LEVELS) {
    throw new AddError(
      'unacceptable-content',
      `"${path.slice(0, 80)}…" is ${parts.length} levels deep, at most ${MAX_PATH_LEVELS} are allowed`
    )
  }
  return parts
}
