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
import { errorCode, freeBytes } from '@quorate/base'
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
  syncLimits,
  TransportError
} from '@quorate/client'
import { CID } from 'multiformats/cid'
import { errorMessage } from '../io.ts'
import type { Block, Encoder, LocalFolder } from './local-folder.ts'
import { frameOf, noteFrame, PreviousVersion } from './previous-version.ts'
import { isTooLarge, type Requests } from './requests.ts'

/** The size of the first parts. A later part has a quarter of the bytes before it, up to the limit of a request. */
const PART_BYTES = 16 * 1024 * 1024
/** The limit of a request at first, after connections that were cut, and after any number of refusals. */
const REQUEST_BYTES = { first: 64 * 1024 * 1024, cut: 600 * 1024, least: 64 * 1024 } as const
/** Keeps the block that links to the leaves of a part below the limit of a block, with any hash function. */
const PART_BLOCKS = 14_000
/** Begins the name of a link from a part to another part. */
const MERGED = 'part'
/** After these refusals of a part, the rest goes into the last request. Older peers cause most of them. */
const NO_PARTS: readonly unknown[] = [
  'over-quota',
  'bad-request',
  'route-not-found',
  'forbidden',
  'not-ready',
  'not-enough-allocations',
  'disk-full'
]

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
  readonly beforeSwitch?: () => void
}

const packText = (cid: string): string => Buffer.from(CID.parse(parseCid(cid)).bytes).toString('latin1')
export const textOf = (cid: string): string => unpackCid(cid).toString()

/** What a leaf adds to a part, with its frame, its link and the name of its file. */
const costOf = ({ cid, bytes, file = '' }: Block): number => bytes.length + 2 * cid.length + file.length + 48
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
  /** The leaves that have been read, until the peer has accepted them. */
  #ahead: Block[] = []
  /** The blocks with links that the last request must have, children first. */
  readonly #inner: Block[] = []
  #spool: readonly Block[] | undefined
  #limit: number = REQUEST_BYTES.first
  /** How much of the current request has left. */
  #requestBytes = 0
  /** Why the peer takes no further parts. */
  #refusal: unknown
  #readFailure: unknown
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
      return requests.run((options) => requests.calls.open(target, [noteFrame({ parts: used }), ...frames], options))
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
    try {
      for (;;) {
        const stored = await requests.run((options, failures) =>
          this.#sendNext(options).catch((error: unknown) => this.#adapt(error, failures))
        )
        if (stored !== undefined) return stored
      }
    } finally {
      await this.#source.return()
    }
  }

  /** Gives up the parts, so that they do not take up a quota until they expire. */
  async releaseParts(): Promise<void> {
    if (this.#parts.length === 0) return
    await this.#init.requests.run((options) => this.#replace(this.#parts, [], options), 1).catch(() => undefined)
  }

  async #openParts(parts: readonly string[]): Promise<void> {
    const nodes = await Promise.all(parts.map((cid) => this.previous.open(cid)))
    const merged = nodes.flatMap((node) => (node?.links?.name(0)?.startsWith(MERGED) ? node.links.links() : []))
    this.#merged.push(...merged)
    if (merged.length > 0) await this.#openParts(merged)
  }

  /** Lowers the limit after a request that was too large. It throws any other error. */
  #adapt(error: unknown, failures: number): undefined {
    // If a file cannot be read, the request only reports that it was cut off.
    if (this.#readFailure !== undefined) throw this.#readFailure
    const tried = Math.min(this.#limit, this.#requestBytes)
    // A proxy may close the connection before its refusal has arrived.
    if (failures > 0 && error instanceof TransportError && tried > REQUEST_BYTES.cut)
      this.#limit = Math.max(tried / 3, REQUEST_BYTES.cut)
    if (!isTooLarge(error)) throw error
    if (errorCode(this.#refusal) === 'over-quota') throw this.#refusal
    if (this.#refusal === undefined && this.#limit > REQUEST_BYTES.least) {
      this.#limit = Math.max(0.7 * tried, REQUEST_BYTES.least)
      return
    }
    const why = this.#refusal ? `the peer takes no smaller parts: ${errorMessage(this.#refusal)}` : 'it cannot be split'
    const size = formatBytes(this.#requestBytes, 'si')
    throw new ApiError('too-large', `a request of ${size} was refused (${errorMessage(error)}), and ${why}`)
  }

  /** Sends one request. Returns the answer if it was the last one. */
  async #sendNext(options: DifferenceOptions): Promise<StoredDifference | undefined> {
    const { requests, target, partBytes = PART_BYTES, lastBytes = partBytes / 4 } = this.#init
    if (!this.#canRepeat) throw new ApiError('file-changed', 'the upload was interrupted, and must start over')
    const few = await Array.fromAsync(this.#upTo(Math.min(lastBytes, this.#limit)))
    const isAllRead = (await this.#leafAt(few.length)) === undefined
    const takesParts = this.#refusal === undefined
    if (this.#spool !== undefined && !takesParts) throw this.#refusal
    if (takesParts && (!isAllRead || (this.#spool && few.length > 0))) return await this.#sendPart(options)
    if (isAllRead) this.#dropUnlinked()
    if (takesParts && this.#spool === undefined) {
      const closing = await Array.fromAsync(this.#closingFrames())
      const bytes = [...this.#ahead.map(costOf), ...closing.map(lengthOf)].reduce((sum, one) => sum + one, 0)
      if (bytes > this.#limit) {
        if (this.#ahead.length > 0) return await this.#sendPart(options)
        this.#spool = await spoolOf(closing)
        this.#ahead = [...this.#spool]
        return undefined
      }
    }
    this.#canRepeat = isAllRead
    return await this.#counted(this.#lastFrames(), (frames) => requests.calls.send(target, frames, options))
  }

  async #sendPart(options: DifferenceOptions): Promise<undefined> {
    const { partBytes = PART_BYTES } = this.#init
    try {
      // One place in the list stays free for the part that is on its way.
      if (this.#parts.length >= syncLimits.parts - 1) {
        const some = this.#parts.slice(-syncLimits.parts / 2)
        await this.#replace(some, some.map(packText), options)
      } else {
        const leaves = this.#upTo(Math.min(this.#limit, Math.max(partBytes, this.sentBytes / 4)))
        const count = await this.#replace([], [], options, leaves)
        for (const { bytes } of this.#ahead.splice(0, count)) freeBytes(bytes)
      }
    } catch (error) {
      if (!(error instanceof ApiError && NO_PARTS.includes(error.code)) || error.reason === 'starting') throw error
      this.#refusal = error
    }
  }

  /** Sends a part with `leaves`, or with links to the parts `merged`, in place of `old`. Counts its links. */
  async #replace(
    old: readonly string[],
    merged: readonly string[],
    options: DifferenceOptions,
    leaves?: AsyncIterable<Block>
  ): Promise<number> {
    const { requests, target, encoder, save } = this.#init
    const parts = this.#parts
    const numbered = (at: number): string => String(at).padStart(5, '0')
    const links = merged.map((packedCid, at) => ({ name: MERGED + numbered(at), packedCid, dagBytes: 0 }))
    async function* frames(): AsyncGenerator<BlockFrame> {
      if (old.length > 0) yield noteFrame({ parts: old })
      yield* framesOf(leaves ?? [], ({ cid, bytes }) =>
        links.push({ name: numbered(links.length), packedCid: cid, dagBytes: bytes.length })
      )
      const { packedCid, bytes, cid: root } = new encoder.UnixfsWriter(defaultAddOptions).listOf(links)
      // Record the part before the peer can accept it, so that a kill leaves no part that the next run does not know.
      await save?.([...parts, root])
      yield* framesOf([{ cid: packedCid!, bytes }])
      yield noteFrame({ root })
    }
    const { cid } = await this.#counted(frames(), (body) => requests.calls.part(body, { ...options, target }))
    this.previous.addPart(
      packText(cid),
      links.map((link) => link.packedCid)
    )
    this.#merged.push(...merged)
    this.#parts = old.length === 0 ? [...parts, cid] : [cid, ...parts.filter((part) => !old.includes(part))]
    return links.length
  }

  async #counted<T>(
    frames: AsyncIterable<BlockFrame>,
    send: (frames: AsyncIterable<BlockFrame>) => Promise<T>
  ): Promise<T> {
    let [length, blocks, bytes] = [0, 0, 0]
    const { onProgress } = this.#init.requests
    async function* counting(): AsyncGenerator<BlockFrame> {
      for await (const frame of frames) {
        onProgress()
        length += lengthOf(frame)
        if (frame.cid.length > 0 && frame.bytes !== undefined)
          [blocks, bytes] = [blocks + 1, bytes + frame.bytes.length]
        yield frame
      }
    }
    const answer = await send(counting()).finally(() => (this.#requestBytes = length))
    this.sentBlocks += blocks
    this.sentBytes += bytes
    return answer
  }

  /** Returns a leaf of `#ahead`, and reads it if it is the next one. */
  async #leafAt(at: number): Promise<Block | undefined> {
    if (at < this.#ahead.length) return this.#ahead[at]
    try {
      const { value } = await this.#source.next()
      if (value) this.#ahead.push(value)
    } catch (error) {
      this.#readFailure = error
    }
    if (this.#readFailure !== undefined) throw this.#readFailure
    return this.#ahead[at]
  }

  /** Yields the next leaves that fit into a size, and at least one. */
  async *#upTo(limit: number): AsyncGenerator<Block> {
    for (let [at, bytes] = [0, 0]; at < PART_BLOCKS; at++) {
      const leaf = await this.#leafAt(at)
      if (leaf === undefined || (at > 0 && bytes + costOf(leaf) > limit)) return
      bytes += costOf(leaf)
      yield leaf
    }
  }

  /** Yields the leaves that must be sent, and collects the other such blocks in `#inner`. */
  async *#leaves(): AsyncGenerator<Block, void> {
    const { local, encoder } = this.#init
    const { previous } = this
    // Any folder may contain a block that `verify` has found to be lost, so then nothing can be skipped.
    const skips = !this.#isVerified || previous.lost.size === 0
    const has = (cid: string): boolean => this.#sent.has(cid) || (skips && previous.has(cid))
    yield* encoder.handOff<Block, void>((emit) =>
      local.send(has, async (block) => {
        const links = linksOf(block)
        // The peer refuses a block to which no other new block links. So the parent of a new block is always sent.
        if (this.#sent.has(block.cid) || (previous.has(block.cid) && !links.some((link) => this.#sent.has(link))))
          return
        this.#sent.add(block.cid)
        if (links.length > 0) this.#inner.push(block)
        else await emit(block)
      })
    )
  }

  /** Drops the first blocks of files that could not be read to their end. The peer would refuse them. */
  #dropUnlinked(): void {
    const { local } = this.#init
    if (local.scan.skipped.size === 0) return
    const linked = new Set([local.cid])
    for (const block of this.#inner.toReversed())
      if (linked.has(block.cid)) for (const link of linksOf(block)) linked.add(link)
    for (const block of this.#inner.splice(0)) if (linked.has(block.cid)) this.#inner.push(block)
    this.#ahead = this.#ahead.filter(({ cid }) => linked.has(cid))
  }

  async *#lastFrames(): AsyncGenerator<BlockFrame> {
    yield noteFrame({ parts: this.#parts })
    if (this.#canRepeat) yield* framesOf([...this.#ahead])
    else while (await this.#leafAt(0)) yield* framesOf(this.#ahead.splice(0))
    if (this.#spool === undefined) yield* this.#closingFrames()
    else {
      const pieces = this.#spool.map(({ cid }) => cid)
      for (const cid of this.previous.pathsTo([...this.#merged, ...pieces])) yield frameOf(cid)
      yield noteFrame({ spooled: true })
      for (const cid of pieces) yield frameOf(cid)
    }
    // The peer acts only on a body that has ended.
    this.#init.beforeSwitch?.()
  }

  async *#closingFrames(): AsyncGenerator<BlockFrame> {
    const { local } = this.#init
    for (const cid of this.previous.pathsTo([local.cid, ...this.#inner.flatMap(linksOf)])) yield frameOf(cid)
    yield* framesOf(this.#inner)
    yield noteFrame({ root: textOf(local.cid) })
  }
}

async function* framesOf(
  blocks: Iterable<Block> | AsyncIterable<Block>,
  onBlock?: (block: Block) => void
): AsyncGenerator<BlockFrame> {
  let named: string | undefined
  for await (const block of blocks) {
    const { cid, bytes, file = '' } = block
    if (file !== named) yield noteFrame({ file: file.toWellFormed() })
    named = file
    onBlock?.(block)
    yield frameOf(cid, bytes)
  }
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
