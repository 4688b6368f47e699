/**
 * Converts a scanned folder into blocks. It uses the same encoder as a peer does for `add`, and so computes the same
 * CIDs.
 *
 * `hash` computes the CIDs that the cache lacks, for the comparison with the previous version. `send` then reads the
 * files that differ once more. It computes all CIDs above them from the bytes that it has read, so the DAG is
 * consistent even if a file changes in between.
 */

import { constants, lstatSync, readlinkSync } from 'node:fs'
import { setImmediate } from 'node:timers/promises'
import { type loadEncoder, type Outline, outlineOf, PbNode, unpackCid } from '@quorate/backup/blocks'
import type { AddOptions } from '@quorate/client'
import { isRestoredTime } from '../content/attributes.ts'
import { decodeNode } from '../content/unixfs.ts'
import { CtlError } from '../io.ts'
import { isSettled, LocalFile, onDisk, orReadError, rereading } from '../local-file.ts'
import { isLastPiece, PieceReader } from '../piece-reader.ts'
import { goModeOf, splitTime } from '../sources.ts'
import { type Folder, folderOf, isUnusualMode, type Listing, readStamp, type Scan, setStamp } from './scan.ts'

export type Encoder = Awaited<ReturnType<typeof loadEncoder>>

export interface Block {
  /** In the encoding of `packCid`, like all CIDs in this folder. */
  readonly cid: string
  readonly bytes: Uint8Array
  /** The path within the source of the file that the block belongs to. */
  readonly file?: string
}

export interface Link {
  readonly cid: string
  readonly size: number
}

/** The blocks of one folder, children first. Only a sharded folder has more than one. */
export interface FolderBlocks extends Link {
  readonly blocks: ReadonlyMap<string, Uint8Array>
}

type Put = (block: Block) => Promise<void>

/** Reading is synchronous, so it pauses this often to let a signal or an answer of the peer arrive. */
const TURN_MS = 20
const UNKNOWN: Link = { cid: '', size: 0 }
const SECOND = 1_000_000_000n

export class LocalFolder {
  readonly scan: Scan
  /** The paths of the files that were read. */
  readonly read = new Set<string>()
  /** Whether `send` has passed on blocks of a reading that then failed. Nothing may link to them. */
  hasStrays = false
  /** What the destination has in the place of each changed file, by its path. It stays if `send` cannot read it. */
  readonly replaced = new Map<string, Link>()
  /** How many new and changed files `send` could not read. */
  readonly unsent = { added: 0, changed: 0 }
  /** Called with the number of further bytes of the source that `send` has dealt with. */
  onProgress: (bytes: number) => void = () => {}
  readonly #encoder: Encoder
  readonly #options: AddOptions
  readonly #writer: InstanceType<Encoder['UnixfsWriter']>
  readonly #plainWriter: InstanceType<Encoder['UnixfsWriter']> | undefined
  readonly #signal: AbortSignal
  readonly #encoded = new Map<Folder, FolderBlocks>()
  /** The paths of the files whose CIDs must not be cached. */
  readonly #unsettled = new Set<string>()
  /** The stored times that stand in for the times on the disk, by path. */
  readonly #times = new Map<string, bigint>()
  /** The files that stay without a mode and a time, by path, with the change time at which they were compared. */
  readonly #plain = new Map<string, bigint>()
  /** The CIDs that files have without a mode and a time, by path. */
  readonly #plainCids = new Map<string, string | undefined>()
  /** The outlines of files by their CIDs, and the paths of the files that were read only to get one. */
  readonly #outlines = new Map<string, Outline | undefined>()
  readonly #outlined = new Set<string>()
  readonly #reader = new PieceReader()
  #hasNews = false
  #turnAtMs = 0

  /** @throws if an option is invalid */
  constructor(scan: Scan, encoder: Encoder, options: AddOptions, signal: AbortSignal, plainOptions?: AddOptions) {
    this.scan = scan
    this.#encoder = encoder
    this.#options = options
    this.#writer = new encoder.UnixfsWriter(options)
    this.#plainWriter = plainOptions && new encoder.UnixfsWriter(plainOptions)
    this.#signal = signal
  }

  get root(): Folder {
    return this.scan.top.folders.get(0)!
  }

  /** The CID of the source. It is known after `hash` or `send`. */
  get cid(): string {
    return this.scan.top.cids[0]!
  }

  /** Whether each entry is stored with its own modification time. */
  get storesTimes(): boolean {
    return this.#options.preserveMtime === true && !this.#options.mtime
  }

  /** Returns the path of an entry within the source. */
  pathOf(folder: Folder, name: string): string {
    return (folder.path + name).slice(this.root.path.length)
  }

  /** Returns the positions of a folder's entries, without the empty folders if the options leave them out. */
  entriesOf(folder: Folder): number[] {
    const { names, cids, unread } = folder
    const all = [...names.keys()].filter((at) => unread === undefined || cids[at] !== '' || !unread.has(at))
    return this.#options.emptyDirs === false ? all.filter((at) => folder.folders.get(at)?.names.length !== 0) : all
  }

  /** Returns what to cache, or undefined if nothing is new. */
  takeListings(): Map<string, Listing> | undefined {
    if (!this.#hasNews) return undefined
    this.#hasNews = false
    const settled = ({ path, names, cids }: Folder): string[] =>
      this.#unsettled.size === 0 ? cids : cids.map((cid, at) => (this.#unsettled.has(path + names[at]) ? '' : cid))
    return new Map(
      this.scan.folders.map((folder) => {
        const { path, names, stamps, sizes } = folder
        return [path, { names, stamps, cids: settled(folder), sizes }]
      })
    )
  }

  /** Computes every CID that is not known yet. */
  async hash(folder: Folder = this.scan.top): Promise<void> {
    for (let at = 0; at < folder.names.length; at++) {
      if (folder.cids[at] !== '' || folder.unread?.has(at)) continue
      const inner = folder.folders.get(at)
      if (inner === undefined) await this.#readFile(folder, at).catch((error: unknown) => this.#skip(folder, at, error))
      else {
        await this.hash(inner)
        this.#setCid(folder, at, await this.encode(folder, at))
      }
    }
  }

  /**
   * Passes the blocks of the source to `put`, children first.
   *
   * @param has - whether the destination has a CID. Nothing below such a CID is read
   */
  async send(has: (cid: string) => boolean, put: Put, parent: Folder = this.scan.top, at = 0): Promise<void> {
    if (parent.unread?.has(at)) return
    if (has(parent.cids[at]!)) return this.onProgress(parent.sizes[at]!)
    const folder = parent.folders.get(at)
    if (folder === undefined)
      return await this.#readFile(parent, at, put).catch((error: unknown) => {
        const old = this.replaced.get(this.pathOf(parent, parent.names[at]!))
        this.#skip(parent, at, error, old)
        this.unsent[old === undefined ? 'added' : 'changed']++
      })
    /** The shards of this folder that the destination has. */
    const kept = new Set<string>()
    let entries = this.entriesOf(folder)
    if (parent.cids[at] !== '') {
      const names = namesIn(await this.encode(parent, at), (shard) => has(shard) && Boolean(kept.add(shard)))
      entries = entries.filter((entry) => names.has(folder.names[entry]!))
    }
    for (const entry of entries) await this.send(has, put, folder, entry)
    const encoded = await this.encode(parent, at)
    this.#setCid(parent, at, encoded)
    const putShards = async (cid: string): Promise<void> => {
      const bytes = encoded.blocks.get(cid)
      if (bytes === undefined || kept.has(cid)) return
      if (encoded.blocks.size > 1) for (const link of new PbNode(bytes).links()) await putShards(link)
      await put({ cid, bytes })
    }
    await putShards(encoded.cid)
  }

  /** Encodes the folder at a position of its parent. The CIDs of its entries must be known. */
  async encode(parent: Folder, at: number): Promise<FolderBlocks> {
    const folder = parent.folders.get(at)!
    const known = this.#encoded.get(folder)
    if (known !== undefined) return known
    const links = this.entriesOf(folder)
      .map((entry) => {
        const name = folder.names[entry]!
        return { name, key: this.#encoder.utf8Of(name), packedCid: folder.cids[entry]!, dagBytes: folder.sizes[entry]! }
      })
      .sort((a, b) => (a.key < b.key ? -1 : 1))
    const stat = this.#statOf(parent, at)
    const blocks = new Map<string, Uint8Array>()
    let cid = ''
    const keep = async ({ packedCid, bytes }: { packedCid?: string | undefined; bytes: Uint8Array }): Promise<void> => {
      cid = packedCid!
      blocks.set(cid, bytes)
    }
    const flat = this.#writer.flatDirectory(links, stat)
    if (flat !== undefined) await keep(flat.block)
    const node = flat?.node ?? (await this.#writer.shardedDirectory(links, keep, this.#signal, stat))
    const encoded = { cid, size: node.dagBytes, blocks }
    this.#encoded.set(folder, encoded)
    return encoded
  }

  /** Returns the outline of a file. It may read the file, so only one call may run at a time. */
  async outlineOf(folder: Folder, at: number): Promise<Outline | undefined> {
    const path = folder.path + folder.names[at]
    if (folder.unread?.has(at)) return undefined
    if (!this.#outlines.has(folder.cids[at]!) && !this.#outlined.has(path)) {
      this.#outlined.add(path)
      await this.#readFile(folder, at).catch((error: unknown) => this.#skip(folder, at, error))
    }
    return this.#outlines.get(folder.cids[at]!)
  }

  /**
   * Returns the CID that a file has without its mode and time, or undefined if that is unknown or of no use. It may
   * read the file, so only one call may run at a time.
   */
  async plainCidOf(folder: Folder, at: number): Promise<string | undefined> {
    const path = folder.path + folder.names[at]
    if (this.#plainWriter === undefined || folder.unread?.has(at)) return undefined
    if (this.#plainCids.has(path)) return this.#plainCids.get(path)
    this.#plainCids.set(path, undefined)
    this.#plain.set(path, readStamp(folder.stamps, at).ctimeNs)
    const own = { cid: folder.cids[at]!, size: folder.sizes[at]! }
    await this.#readFile(folder, at).catch((error: unknown) => this.#skip(folder, at, error))
    // A file that has changed meanwhile was read with its mode and time, and keeps that CID.
    if (this.#isPlain(folder, at) && !folder.unread?.has(at)) {
      this.#plainCids.set(path, folder.cids[at])
      this.#setCid(folder, at, own)
    }
    this.#plain.delete(path)
    return this.#plainCids.get(path)
  }

  /** Lets a file stay as it is stored, without a mode and a time. Returns false if it needs its mode. */
  keepPlain(folder: Folder, at: number, stored: Link): boolean {
    const { mode, ctimeNs } = readStamp(folder.stamps, at)
    if (isUnusualMode(mode)) return false
    this.#plain.set(folder.path + folder.names[at], ctimeNs)
    this.#setCid(folder, at, stored)
    return true
  }

  #isPlain({ path, names, stamps }: Folder, at: number): boolean {
    return this.#plain.size > 0 && this.#plain.get(path + names[at]) === readStamp(stamps, at).ctimeNs
  }

  secondOf({ stamps }: Folder, at: number): number {
    return splitTime(readStamp(stamps, at).mtimeNs).mtime
  }

  /**
   * Gives an entry a stored time instead of its own, if its own is what `get` makes of that time.
   *
   * @param link - for a file, the stored file, which must differ in nothing but the time
   */
  keepTime(parent: Folder, at: number, time: Pick<Outline, 'mtime' | 'mtimeNsecs'>, link?: Link): void {
    const [path, stamp] = [parent.path + parent.names[at], readStamp(parent.stamps, at)]
    const storedNs = BigInt(time.mtime) * SECOND + BigInt(time.mtimeNsecs)
    if (!this.storesTimes || !isRestoredTime(storedNs, stamp)) return
    const isNew = storedNs !== (this.#times.get(path) ?? stamp.mtimeNs)
    if (isNew) this.#times.set(path, storedNs)
    if (link !== undefined) this.#setCid(parent, at, link)
    else if (isNew) this.#forget(parent.folders.get(at)!)
  }

  /** Adds an entry of the destination that must stay. */
  adopt(folder: Folder, name: string, link: Link): void {
    this.#setUnread(folder, this.#append(folder, name), link)
  }

  /** Replaces an entry of the source with the destination's, or leaves it out if the destination has none. */
  yieldTo(folder: Folder, at: number, link: Link = UNKNOWN): void {
    folder.folders.delete(at)
    this.#setUnread(folder, at, link)
  }

  /** Adds a folder that the source lacks, for entries that must stay. */
  adoptFolder(parent: Folder, name: string): Folder {
    const at = this.#append(parent, name)
    const folder = folderOf(`${parent.path}${name}/`, [], [parent, at])
    parent.folders.set(at, folder)
    return folder
  }

  #append(folder: Folder, name: string): number {
    this.#forget(folder)
    folder.cids.push('')
    folder.sizes.push(0)
    return folder.names.push(name) - 1
  }

  #skip(folder: Folder, at: number, error: unknown, instead: Link = UNKNOWN): void {
    this.scan.skip(folder.path + folder.names[at], error)
    this.#setUnread(folder, at, instead)
  }

  #setUnread(folder: Folder, at: number, link: Link): void {
    folder.unread = (folder.unread ?? new Set()).add(at)
    this.#unsettled.add(folder.path + folder.names[at])
    this.#setCid(folder, at, link)
  }

  #setCid(folder: Folder, at: number, { cid, size }: Link): void {
    if (folder.cids[at] === cid) return
    folder.cids[at] = cid
    folder.sizes[at] = size
    this.#forget(folder)
  }

  #forget(folder: Folder): void {
    this.#encoded.delete(folder)
    this.#hasNews = true
    // The CIDs above are unknown until they are computed again, also if this run fails and a new attempt begins.
    if (folder.above !== undefined) this.#setCid(...folder.above, UNKNOWN)
  }

  /** Returns the mode and time to store with an entry. The mode has the format of Go, as in an upload. */
  #statOf({ stamps, path, names }: Folder, at: number) {
    const stamp = readStamp(stamps, at)
    const kept = this.#times.size > 0 ? this.#times.get(path + names[at]) : undefined
    const [mode, mtimeNs] = [stamp.mode, kept !== undefined && isRestoredTime(kept, stamp) ? kept : stamp.mtimeNs]
    return this.#encoder.storedStat(this.#options, mode === 0 ? {} : { mode: goModeOf(mode), ...splitTime(mtimeNs) })
  }

  async #giveWay(): Promise<void> {
    if (performance.now() < this.#turnAtMs) return
    await setImmediate()
    this.#signal.throwIfAborted()
    this.#turnAtMs = performance.now() + TURN_MS
  }

  #readFile(folder: Folder, at: number, put?: Put): Promise<void> {
    return rereading((isRepeat) => this.#readOnce(folder, at, isRepeat, put), this.#signal)
  }

  /** Imports a file or a symbolic link, and records its CID together with the stamp that it had before it was read. */
  async #readOnce(folder: Folder, at: number, isRepeat: boolean, put?: Put): Promise<void> {
    await this.#giveWay()
    const path = folder.path + folder.names[at]
    const file = this.pathOf(folder, folder.names[at]!)
    const attempt = <T>(call: () => T): T => orReadError(path, call)
    let cid = ''
    let last: Uint8Array | undefined
    const emit = async ({ packedCid, bytes }: { packedCid?: string | undefined; bytes: Uint8Array }): Promise<void> => {
      cid = packedCid!
      last = bytes
      await put?.({ cid, bytes, file })
    }
    const isLink = (readStamp(folder.stamps, at).mode & constants.S_IFMT) === constants.S_IFLNK
    // The flags matter if the file was replaced after the scan: a link is not followed, and a pipe does not block.
    const flags = constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK
    using handle = isLink ? undefined : new LocalFile(path, { signal: this.#signal, isRepeat }, flags)
    try {
      const readAtMs = handle?.openedAtMs ?? Date.now()
      const before = handle?.stats ?? attempt(() => lstatSync(onDisk(path), { bigint: true }))
      if (!isLink && !before.isFile()) throw new CtlError(`cannot read ${JSON.stringify(path)}: it is no longer a file`)
      // If reading fails, the earlier CID must not be cached with the new stamp.
      this.#unsettled.add(path)
      setStamp(folder.stamps, at, before)
      const isPlain = this.#isPlain(folder, at)
      const [writer, stat] = isPlain ? [this.#plainWriter!, undefined] : [this.#writer, this.#statOf(folder, at)]
      let size: number
      if (handle === undefined) {
        const { node, block } = writer.symlink(
          attempt(() => readlinkSync(onDisk(path), 'buffer')),
          stat
        )
        await emit(block)
        size = node.dagBytes
      } else {
        const pieces = this.#reader.pieces((buffer) => {
          const count = handle.read(buffer)
          if (put !== undefined) this.onProgress(count)
          return count
        })
        const first = pieces.next().value!
        const isWhole = isLastPiece(first)
        if (isWhole && !handle.isUntouched()) await handle.verify()
        const small = isWhole ? writer.smallFile(first, stat) : undefined
        if (small !== undefined) await emit(small.block)
        const node = small?.node ?? (await writer.file(this.#inTurns(first, pieces), emit, () => {}, stat))
        if (!isWhole) await handle.verify()
        size = node.dagBytes
      }
      // If the file has changed since, its stamp differs from the cached one.
      if (isSettled(before, readAtMs)) this.#unsettled.delete(path)
      // The outline of a file with several blocks costs little now, and another reading of the file later.
      if (put === undefined && this.storesTimes && (size > last!.length || this.#outlined.has(path)))
        this.#outlines.set(cid, outlineOf(unpackCid(cid), last!))
      this.read.add(file)
      this.#hasNews = true
      this.#setCid(folder, at, { cid, size })
    } catch (error) {
      this.hasStrays ||= put !== undefined && last !== undefined
      throw error
    }
  }

  async *#inTurns(first: Uint8Array, rest: Iterable<Uint8Array>): AsyncGenerator<Uint8Array> {
    yield first
    for (const piece of rest) {
      yield piece
      await this.#giveWay()
    }
  }
}

/** Returns the names in a folder, without those below the shards for which `skips` returns true. */
export function namesIn({ cid, blocks }: FolderBlocks, skips: (shard: string) => boolean): Set<string> {
  const names = new Set<string>()
  for (const shards = [cid]; shards.length > 0; ) {
    const shard = shards.pop()!
    const { links, entryName } = decodeNode(unpackCid(shard), blocks.get(shard)!)
    for (let at = 0; links !== undefined && at < links.linkCount; at++) {
      const name = entryName(at)
      if (name !== undefined) names.add(name)
      else if (!skips(links.link(at))) shards.push(links.link(at))
    }
  }
  return names
}
