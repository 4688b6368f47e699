/**
 * Sends the blocks of a folder that the previous version lacks, in requests that fit through a proxy.
 *
 * If there are many, their leaves travel ahead in *parts*. The peer keeps each part for a day, so a run that is killed
 * loses only the part that it was sending, even within one file. A part is a block that links to its leaves, and a
 * later run opens that block like a block of the previous version. If there are too many parts, a new part takes the
 * place of some, and links to them.
 *
 * The blocks that have links travel in the last request. If that is too large, it is *spooled*: its frames are cut into
 * pieces, which travel ahead like leaves.
 */

import { hash } from 'node:crypto'
import { DAG_PB, PbNode, RAW, unpackCid } from '@quorate/backup/blocks'
import { errorCode } from '@quorate/base'
import { formatBytes } from '@quorate/base/format-bytes'
import {
  ApiError,
  type BlockFrame,
  type DifferenceOptions,
  type DifferenceTarget,
  defaultAddOptions,
  encodeFrames,
  parseCid,
  type StoredDifference,
  syncLimits
} from '@quorate/client'
import { CID } from 'multiformats/cid'
import { errorMessage } from '../io.ts'
import type { Block, Encoder, LocalFolder } from './local-folder.ts'
import { frameOf, noteFrame, PreviousVersion } from './previous-version.ts'
import { isTooLarge, type Requests } from './requests.ts'
import { type Item, type Part, Uploader } from './uploader.ts'

/** The size of the first parts. A later part has a quarter of the bytes before it, up to the limit of a request. */
const PART_BYTES = 16 * 1024 * 1024
const REQUEST_BYTES = { first: 64 * 1024 * 1024, most: 64 * 1024 * 1024 } as const
/** Keeps the block that links to the leaves of a part below the limit of a block, with any hash function. */
const PART_BLOCKS = 14_000
/** The size of a link from a part to a leaf, in addition to its CID. */
const LINK_BYTES = 24
/** Begins the name of a link from a part to another part. */
const MERGED = 'part'
/** After these refusals of a part, the rest goes into the last request. */
const NO_PARTS: readonly unknown[] = ['over-quota', 'not-enough-allocations', 'disk-full']

export interface DifferenceInit {
  readonly requests: Requests
  readonly target: DifferenceTarget
  readonly local: LocalFolder
  readonly encoder: Encoder
  /** The parts that the peer keeps from earlier runs. */
  readonly parts?: readonly string[]
  /** Records the list of parts for a later run. */
  readonly save?: (parts: readonly string[]) => Promise<void>
  /** @default 16 MiB */
  readonly partBytes?: number | undefined
  /** Less than this goes with the last request, whose copies other changes of a tree wait for. @default 4 MiB */
  readonly lastBytes?: number
  /** Called before the last frame is sent. It may throw to cancel the request. */
  readonly beforeSwitch?: () => Promise<void>
}

const packText = (cid: string): string => Buffer.from(CID.parse(parseCid(cid)).bytes).toString('latin1')
export const textOf = (cid: string): string => unpackCid(cid).toString()

/** What remains of a leaf once it is encoded. `isNamed` is true if the name of its file precedes it. */
type Leaf = Omit<Block, 'bytes'> & { readonly size: number; readonly isNamed: boolean }
type Frames = AsyncIterable<BlockFrame | Uint8Array>

const nameOf = (file = ''): BlockFrame => noteFrame({ file: file.toWellFormed() })
const lengthOf = ({ cid, bytes }: BlockFrame): number => 6 + cid.length + (bytes?.length ?? 0)

export class Difference {
  readonly previous: PreviousVersion
  /** The CID of the previous version, in the encoding of `packCid`. */
  readonly base: string | undefined
  sentBlocks = 0
  sentBytes = 0
  readonly #init: DifferenceInit
  #parts: readonly string[]
  /** The parts whose place another part has taken. */
  readonly #merged: string[] = []
  readonly #sent = new Set<string>()
  readonly #source = this.#leaves()
  readonly #uploader = new Uploader(this.#source, REQUEST_BYTES)
  /** The blocks with links that the last request must have, children first. */
  readonly #inner: Block[] = []
  /** The CIDs of the pieces of the last request, if it is spooled. */
  #spool: readonly string[] | undefined
  /** Why the peer takes no further parts. */
  #refusal: unknown
  /** The parts that the first complete last request has listed. */
  #listed: readonly string[] | undefined
  #canRepeat = true
  #isVerified = false

  constructor(init: DifferenceInit) {
    const { requests, target, parts = [] } = init
    this.#init = init
    this.#parts = parts
    this.base = target.base && packText(target.base)
    const roots = [...(this.base === undefined ? [] : [this.base]), ...parts.map(packText)]
    this.previous = new PreviousVersion(roots, (frames) => {
      const cids = new Set(frames.map(({ cid }) => Buffer.from(cid).toString('latin1')))
      const used = this.#parts.filter((part) => cids.has(packText(part)))
      const note = noteFrame({ parts: used, ...(init.local.storesTimes && { outlines: true }) })
      return requests.run((options) => requests.calls.open(target, [note, ...frames], options))
    })
  }

  /** Makes the peer read the whole previous version, so that `send` also sends the blocks that are lost. */
  async verify(): Promise<void> {
    for (const root of [this.base, ...this.#parts.map(packText)]) if (root) await this.previous.verify(root)
    this.#isVerified = true
  }

  /** @param onProgress - called with the number of further bytes of the source that have been dealt with */
  async send(onProgress: (bytes: number) => void): Promise<StoredDifference> {
    const { requests, local } = this.#init
    local.onProgress = (bytes) => {
      requests.onProgress()
      onProgress(bytes)
    }
    await this.#openParts(this.#parts.map(packText))
    const lower = (error: unknown): boolean => this.#uploader.lower(error) && this.#refusal === undefined
    try {
      for (;;) {
        const stored = await requests.run((options) => this.#sendNext(options), undefined, lower)
        if (stored !== undefined) return stored
      }
    } catch (error) {
      // If only the answer to the last request was lost, nothing else releases the parts that were sent after it.
      if (errorCode(error) === 'file-changed' && this.#listed !== undefined) await this.releaseParts(this.#listed)
      throw isTooLarge(error) ? this.#whyTooLarge(error) : error
    } finally {
      await this.#source.return()
    }
  }

  /** Gives up the parts, so that they do not take up a quota until they expire. */
  async releaseParts(except: readonly string[] = []): Promise<void> {
    const parts = this.#parts.filter((part) => !except.includes(part))
    if (parts.length === 0) return
    await this.#init.requests.run((options) => this.#replace(parts, [], options), 1).catch(() => undefined)
  }

  async #openParts(parts: readonly string[]): Promise<void> {
    const nodes = await Promise.all(parts.map((cid) => this.previous.open(cid)))
    const merged = nodes.flatMap((node) => (node?.links?.name(0)?.startsWith(MERGED) ? node.links.links() : []))
    this.#merged.push(...merged)
    if (merged.length > 0) await this.#openParts(merged)
  }

  /** Returns the error for a request that was refused for its size, and cannot become smaller. */
  #whyTooLarge(error: unknown): unknown {
    const { part } = this.#uploader
    if (errorCode(this.#refusal) === 'over-quota') return this.#refusal
    const why = this.#refusal ? `the peer takes no smaller parts: ${errorMessage(this.#refusal)}` : 'it cannot be split'
    const size = formatBytes(part.bytes + part.otherBytes, 'si')
    return new ApiError('too-large', `a request of ${size} was refused (${errorMessage(error)}), and ${why}`)
  }

  /** Sends one request. Returns the answer if it was the last one. */
  async #sendNext(options: DifferenceOptions): Promise<StoredDifference | undefined> {
    const { requests, target, partBytes = PART_BYTES, lastBytes = partBytes / 4 } = this.#init
    if (!this.#canRepeat) throw new ApiError('file-changed', 'the upload was interrupted, and must start over')
    const uploader = this.#uploader
    const fewBytes = Math.min(lastBytes, uploader.limit)
    await uploader.readBeyond(fewBytes)
    const takesParts = this.#refusal === undefined
    const isAllRead = uploader.isAllRead && (!takesParts || uploader.items.length < 2 || uploader.bytes <= fewBytes)
    if (this.#spool !== undefined && !takesParts) {
      // The failure that led to the spool may have been an accident, so the whole request gets another chance.
      uploader.keep(() => false)
      this.#spool = undefined
    }
    if (takesParts && (!isAllRead || (this.#spool && uploader.bytes > 0))) return await this.#sendPart(options)
    if (isAllRead) this.#dropUnlinked()
    if (takesParts && this.#spool === undefined) {
      const closing = await Array.fromAsync(this.#closingFrames())
      const bytes = closing.reduce((sum, frame) => sum + lengthOf(frame), uploader.bytes)
      if (bytes > (uploader.bytes > 0 ? uploader.limit : Math.max(uploader.limit, syncLimits.spoolBytes))) {
        if (uploader.bytes > 0) return await this.#sendPart(options)
        const pieces = await spoolOf(closing)
        this.#spool = pieces.map(({ cid }) => cid)
        uploader.append(pieces.map((piece) => itemOf(piece, false)))
        return undefined
      }
    }
    this.#canRepeat = isAllRead
    return await this.#request(this.#lastFrames.bind(this), (frames) => requests.calls.send(target, frames, options))
  }

  async #sendPart(options: DifferenceOptions): Promise<undefined> {
    const { partBytes = PART_BYTES } = this.#init
    try {
      // One place in the list stays free for the part that is on its way.
      if (this.#parts.length >= syncLimits.parts - 1) {
        const some = this.#parts.slice(-syncLimits.parts / 2)
        await this.#replace(some, some.map(packText), options)
      } else {
        const most = Math.min(this.#uploader.limit, Math.max(partBytes, this.sentBytes / 4))
        await this.#replace([], [], options, most)
      }
    } catch (error) {
      if (!(error instanceof ApiError && NO_PARTS.includes(error.code))) throw error
      this.#refusal = error
    }
  }

  /** Sends a part in place of `old`. It has links to the parts `merged`, or leaves of up to `leafBytes`. */
  async #replace(old: readonly string[], merged: readonly string[], options: DifferenceOptions, leafBytes = 0) {
    const { requests, target, encoder, save } = this.#init
    const parts = this.#parts
    const numbered = (at: number): string => String(at).padStart(5, '0')
    const links = merged.map((packedCid, at) => ({ name: MERGED + numbered(at), packedCid, dagBytes: 0 }))
    const uploader = this.#uploader
    const linkBytes = LINK_BYTES + (uploader.items[0]?.value.cid.length ?? 0)
    const fits = (bytes: number, count: number) => count <= PART_BLOCKS && bytes + count * linkBytes <= leafBytes
    async function* frames(part: Part): Frames {
      if (old.length > 0) yield noteFrame({ parts: old })
      if (leafBytes > 0) yield* leafFrames(uploader, part, fits)
      // A request that has failed must not overwrite the record of the next one.
      if (part.isOver) return
      for (const { value } of uploader.items.slice(0, part.count))
        links.push({ name: numbered(links.length), packedCid: value.cid, dagBytes: value.size })
      const { packedCid, bytes, cid: root } = new encoder.UnixfsWriter(defaultAddOptions).listOf(links)
      // Record the part before the peer can accept it, so that a kill leaves no part that the next run does not know.
      await save?.([...parts, root])
      yield* framesOf([{ cid: packedCid!, bytes }])
      yield noteFrame({ root })
    }
    const { cid } = await this.#request(frames, (body) => requests.calls.part(body, { ...options, target }))
    this.previous.addPart(
      packText(cid),
      links.map((link) => link.packedCid)
    )
    this.#merged.push(...merged)
    this.#parts = old.length === 0 ? [...parts, cid] : [cid, ...parts.filter((part) => !old.includes(part))]
  }

  /** Sends one request, and counts its blocks if it succeeds. */
  async #request<T>(frames: (part: Part) => Frames, send: (frames: Frames) => Promise<T>): Promise<T> {
    const { onProgress } = this.#init.requests
    const sizes: number[] = []
    async function* counting(part: Part): Frames {
      for await (const frame of frames(part)) {
        onProgress()
        if ('cid' in frame) part.otherBytes += lengthOf(frame)
        if ('cid' in frame && frame.cid.length > 0 && frame.bytes !== undefined) sizes.push(frame.bytes.length)
        yield frame
      }
    }
    const { answer, values } = await this.#uploader.send((part) => send(counting(part)))
    this.#count([...sizes, ...values.map(({ size }) => size)])
    return answer
  }

  #count(sizes: readonly number[]): void {
    this.sentBlocks += sizes.length
    for (const size of sizes) this.sentBytes += size
  }

  /** Yields the leaves that must be sent, and collects the other such blocks in `#inner`. */
  async *#leaves(): AsyncGenerator<Item<Leaf>, void> {
    const { local, encoder } = this.#init
    const { previous } = this
    // Any folder may contain a block that `verify` has found to be lost, so then nothing can be skipped.
    const skips = !this.#isVerified || previous.lost.size === 0
    const has = (cid: string): boolean => this.#sent.has(cid) || (skips && previous.has(cid))
    let named: string | undefined
    yield* encoder.handOff<Item<Leaf>, void>((emit) =>
      local.send(has, async (block) => {
        const links = linksOf(block)
        // The peer refuses a block to which no other new block links. So the parent of a new block is always sent.
        if (this.#sent.has(block.cid) || (previous.has(block.cid) && !links.some((link) => this.#sent.has(link))))
          return
        this.#sent.add(block.cid)
        if (links.length > 0) return void this.#inner.push(block)
        const item = itemOf(block, block.file !== named)
        named = block.file
        await emit(item)
      })
    )
  }

  /**
   * Drops the first blocks of files that could not be read to their end, or that changed meanwhile. The peer would
   * refuse them.
   */
  #dropUnlinked(): void {
    const { local } = this.#init
    if (!local.hasStrays) return
    const linked = new Set([local.cid])
    for (const block of this.#inner.toReversed())
      if (linked.has(block.cid)) for (const link of linksOf(block)) linked.add(link)
    for (const block of this.#inner.splice(0)) if (linked.has(block.cid)) this.#inner.push(block)
    this.#uploader.keep(({ cid }) => linked.has(cid))
  }

  async *#lastFrames(part: Part): Frames {
    const uploader = this.#uploader
    yield noteFrame({ parts: this.#parts })
    if (this.#canRepeat) yield* leafFrames(uploader, part, () => true, false)
    // The peer takes no parts, so the leaves pass through the buffer while this request is running.
    for (
      const some = { ...part };
      !this.#canRepeat && !part.isOver && uploader.bytes > 0;
      some.count = some.bytes = 0
    ) {
      for await (const bytes of uploader.frames(some, (total) => total <= PART_BYTES, false)) yield Buffer.from(bytes)
      part.otherBytes += some.bytes
      this.#count(uploader.items.slice(0, some.count).map(({ value }) => value.size))
      uploader.keep((_leaf, at) => at >= some.count)
    }
    if (!this.#canRepeat && this.#init.local.hasStrays)
      throw new ApiError(
        'file-changed',
        'a file has changed or failed while it was sent, so the upload must start over'
      )
    if (this.#spool === undefined) yield* this.#closingFrames()
    else {
      for (const cid of this.previous.pathsTo([...this.#merged, ...this.#spool])) yield frameOf(cid)
      yield noteFrame({ spooled: true })
      for (const cid of this.#spool) yield frameOf(cid)
    }
    // The peer acts only on a body that has ended.
    await this.#init.beforeSwitch?.()
    this.#listed ??= this.#parts
  }

  async *#closingFrames(): AsyncGenerator<BlockFrame> {
    const { local } = this.#init
    for (const cid of this.previous.pathsTo([local.cid, ...this.#inner.flatMap(linksOf)])) yield frameOf(cid)
    yield* framesOf(this.#inner)
    yield noteFrame({ root: textOf(local.cid) })
  }
}

function* framesOf(blocks: Iterable<Block>): Generator<BlockFrame> {
  let named: string | undefined
  for (const { cid, bytes, file = '' } of blocks) {
    if (file !== named) yield nameOf(file)
    named = file
    yield frameOf(cid, bytes)
  }
}

function itemOf({ bytes, ...leaf }: Block, isNamed: boolean): Item<Leaf> {
  const text = isNamed ? nameOf(leaf.file).bytes : undefined
  return { cid: leaf.cid, bytes, text, value: { ...leaf, size: bytes.length, isNamed } }
}

/** A request that begins within a file names it again, for the message about a denied block. */
async function* leafFrames(uploader: Uploader<Leaf>, ...some: Parameters<Uploader<Leaf>['frames']>): Frames {
  const first = uploader.items[0]?.value
  if (first?.isNamed === false) yield nameOf(first.file)
  yield* uploader.frames(...some)
}

/** Cuts encoded frames into raw blocks, each of which begins with its number. */
async function spoolOf(frames: readonly BlockFrame[]): Promise<Block[]> {
  const all = Buffer.concat(await Array.fromAsync(encodeFrames(frames)))
  const { spoolBytes } = syncLimits
  return Array.from({ length: Math.ceil(all.length / spoolBytes) }, (_, at) => {
    const bytes = Buffer.concat([Buffer.alloc(4), all.subarray(at * spoolBytes, (at + 1) * spoolBytes)])
    bytes.writeUInt32BE(at)
    // A CID of version 1, with a SHA2-256 digest of 32 bytes.
    return { cid: String.fromCharCode(1, RAW, 0x12, 32, ...hash('sha256', bytes, 'buffer')), bytes }
  })
}

/** The importer creates only raw and DAG-PB blocks. A CID of version 0 is always DAG-PB. */
const linksOf = ({ cid, bytes }: Block): string[] =>
  cid.charCodeAt(0) !== 1 || cid.charCodeAt(1) === DAG_PB ? new PbNode(bytes).links() : []
