/**
 * Sends the blocks of a folder that the previous version lacks.
 *
 * If there are many, their leaves travel ahead in *parts*. The peer keeps each part for a day, so a run that is killed
 * loses only the part that it was sending, even within one file. A part is a block that links to its leaves, and a
 * later run opens that block like a block of the previous version. The blocks that have links, which are few, travel in
 * the last request.
 */

import { DAG_PB, type loadEncoder, PbNode, unpackCid } from '@quorate/backup/blocks'
import {
  type BlockFrame,
  type DifferenceCalls,
  type DifferenceTarget,
  defaultAddOptions,
  parseCid,
  type StoredDifference,
  syncLimits
} from '@quorate/client'
import { CID } from 'multiformats/cid'
import { compare } from './compare.ts'
import type { Block, LocalFolder } from './local-folder.ts'
import { frameOf, noteFrame, PreviousVersion } from './previous-version.ts'

/** The size of the first parts. A later part has a quarter of the bytes before it, so that parts stay few. */
const PART_BYTES = 16 * 1024 * 1024
/** Keeps the block that links to the leaves of a part below the limit of a block, with any hash function. */
const PART_BLOCKS = 14_000

interface Parts {
  /** The parts that the peer keeps from earlier runs. */
  readonly cids: readonly string[]
  /** How many bytes further parts may have. */
  readonly roomBytes: number
  /** Records the list of parts for a later run. */
  save(cids: readonly string[]): Promise<void>
  /** @default 16 MiB */
  readonly partBytes?: number
}

export interface DifferenceInit {
  readonly calls: Pick<DifferenceCalls, 'open' | 'part' | 'send'>
  readonly target: DifferenceTarget
  readonly local: LocalFolder
  readonly encoder: Awaited<ReturnType<typeof loadEncoder>>
  /** Without this, everything is sent in one request. */
  readonly parts?: Parts | undefined
  readonly signal: AbortSignal
}

const packText = (cid: string): string => Buffer.from(CID.parse(parseCid(cid)).bytes).toString('latin1')
export const textOf = (cid: string): string => unpackCid(cid).toString()

export class Difference {
  readonly previous: PreviousVersion
  /** The CID of the previous version, in the encoding of `packCid`. */
  readonly base: string | undefined
  sentBlocks = 0
  sentBytes = 0
  readonly #init: DifferenceInit
  readonly #parts: string[]
  readonly #sent = new Set<string>()
  /** The blocks with links that the last request must have, children first. */
  readonly #inner: Block[] = []
  #file: string | undefined
  #isVerified = false

  constructor(init: DifferenceInit) {
    const { calls, target, parts, signal } = init
    this.#init = init
    this.#parts = [...(parts?.cids ?? [])]
    this.base = target.base && packText(target.base)
    const roots = [...(this.base === undefined ? [] : [this.base]), ...this.#parts.map(packText)]
    this.previous = new PreviousVersion(roots, (frames) => {
      const cids = new Set(frames.map(({ cid }) => Buffer.from(cid).toString('latin1')))
      const used = this.#parts.filter((part) => cids.has(packText(part)))
      return calls.open(target, [noteFrame({ parts: used }), ...frames], { signal })
    })
  }

  /** Finds out what the destination has in common with the source, which must have been hashed. */
  async compare(lists = false): ReturnType<typeof compare> {
    return await compare(this.#init.local, this.previous, this.base, lists)
  }

  /** Makes the peer read the whole previous version, so that `send` also sends the blocks that are lost. */
  async verify(): Promise<void> {
    for (const root of [this.base, ...this.#parts.map(packText)]) if (root) await this.previous.verify(root)
    this.#isVerified = true
  }

  async send(): Promise<StoredDifference> {
    const { calls, target, parts, signal } = this.#init
    await Promise.all(this.#parts.map((cid) => this.previous.open(packText(cid))))
    const leaves = this.#leaves()
    /** Leaves that have been read, and that the next request must send first. */
    const ahead: Block[] = []
    let failure: { readonly error: unknown } | undefined
    const next = async (): Promise<Block | undefined> => {
      const step = await leaves.next().catch((error: unknown) => {
        failure = { error }
        throw error
      })
      return step.done === true ? undefined : step.value
    }
    try {
      const partBytes = parts?.partBytes ?? PART_BYTES
      let roomBytes = parts?.roomBytes ?? 0
      let isAllRead = false
      for (;;) {
        // Other changes of the tree wait for the copies of the last request, so only a small remainder goes with it.
        for (let bytes = 0; !isAllRead && bytes < partBytes / 4 && ahead.length < PART_BLOCKS; ) {
          const leaf = await next()
          if (leaf === undefined) isAllRead = true
          else bytes += ahead[ahead.push(leaf) - 1]!.bytes.length
        }
        // A part may exceed its limit by one leaf, and has a block of links.
        const limit = Math.min(Math.max(partBytes, this.sentBytes / 4), roomBytes - partBytes / 4)
        if (isAllRead || limit < partBytes || this.#parts.length >= syncLimits.parts) break
        const before = this.sentBytes
        await calls.part(this.#partFrames(ahead.splice(0), next, limit), { signal })
        roomBytes -= this.sentBytes - before
      }
      // A body that is complete can be sent again, for example after the peer has asked to slow down.
      const frames = this.#lastFrames(ahead, next)
      return await calls.send(target, isAllRead ? await Array.fromAsync(frames) : frames, { signal })
    } catch (error) {
      // If a file cannot be read, the request only reports that it was cut off.
      throw failure === undefined ? error : failure.error
    } finally {
      await leaves.return()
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

  *#framesOf({ cid, bytes, file = '' }: Block): Generator<BlockFrame> {
    if (file !== this.#file) yield noteFrame({ file: file.toWellFormed() })
    this.#file = file
    this.sentBlocks++
    this.sentBytes += bytes.length
    yield frameOf(cid, bytes)
  }

  async *#partFrames(
    ahead: Block[],
    next: () => Promise<Block | undefined>,
    limit: number
  ): AsyncGenerator<BlockFrame> {
    const { encoder, parts } = this.#init
    const links: { name: string; packedCid: string; dagBytes: number }[] = []
    const endBytes = this.sentBytes + limit
    this.#file = undefined
    while (links.length < ahead.length || (this.sentBytes < endBytes && links.length < PART_BLOCKS)) {
      const leaf = ahead[links.length] ?? (await next())
      if (leaf === undefined) break
      yield* this.#framesOf(leaf)
      links.push({ name: String(links.length).padStart(5, '0'), packedCid: leaf.cid, dagBytes: leaf.bytes.length })
    }
    const { packedCid, bytes, cid: root } = new encoder.UnixfsWriter(defaultAddOptions).listOf(links)
    this.previous.addPart(
      packedCid!,
      links.map((link) => link.packedCid)
    )
    this.#parts.push(root)
    // Record the part before the peer can accept it, so that a kill leaves no part that the next run does not know.
    await parts!.save(this.#parts)
    yield* this.#framesOf({ cid: packedCid!, bytes })
    yield noteFrame({ root })
  }

  async *#lastFrames(ahead: Block[], next: () => Promise<Block | undefined>): AsyncGenerator<BlockFrame> {
    const { local } = this.#init
    this.#file = undefined
    yield noteFrame({ parts: this.#parts })
    for (const leaf of ahead.splice(0)) yield* this.#framesOf(leaf)
    for (let leaf = await next(); leaf !== undefined; leaf = await next()) yield* this.#framesOf(leaf)
    for (const cid of this.previous.pathsTo([local.cid, ...this.#inner.flatMap(linksOf)])) yield frameOf(cid)
    for (const block of this.#inner) yield* this.#framesOf(block)
    yield noteFrame({ root: textOf(local.cid) })
  }
}

/** The importer creates only raw and DAG-PB blocks. A CID of version 0 is always DAG-PB. */
const linksOf = ({ cid, bytes }: Block): string[] =>
  cid.charCodeAt(0) !== 1 || cid.charCodeAt(1) === DAG_PB ? new PbNode(bytes).links() : []
