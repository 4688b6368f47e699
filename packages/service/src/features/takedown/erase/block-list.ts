/**
 * Lists the descendants of a block that is being erased. The list starts with the blocks recorded in the replicated
 * state, and a peer extends it by following the links of the blocks that it can read.
 */

import { type AbortOptions, orUndefined } from '@quorate/base'
import { BadRequestError, type CidString } from '@quorate/client/api'
import {
  DAG_CBOR,
  DAG_PB,
  inlineBytes,
  isLeafCodec,
  linksOf,
  NodeSet,
  packCid,
  parseCid,
  RAW,
  unpackCid
} from '@quorate/ipfs/dag'
import type { ErasureLog, ReadBlocks } from '@quorate/ports'
import { CID } from 'multiformats/cid'
import { listLimits } from '../../../state/takedown/erase-ops.ts'

/**
 * Maximum number of blocks in a list. That is about 500 GB in blocks of the default size, and their CIDs take about 150
 * MB of memory.
 */
export const MAX_LISTED_BLOCKS = 2_000_000
const READS_AT_ONCE = 256

export class BlockList {
  readonly cid: CidString
  /** The log index of the block's latest erasure, or 0 if it has not been erased. */
  erasedIndex = 0
  /** Whether the list is known to be complete, because one pass was able to read every block that has links. */
  isComplete = false
  /** The CIDs, encoded with `packCid`. The first `#storedCount` of them are already in the replicated state. */
  readonly #blocks: string[] = []
  #storedCount = 0

  private constructor(cid: CidString) {
    this.cid = cid
  }

  static async read(log: Pick<ErasureLog, 'listed'>, cid: CidString, call: AbortOptions): Promise<BlockList> {
    const list = new BlockList(cid)
    let isFirst = true
    for await (const { erasedIndex, isComplete, blocks } of log.listed(cid, call)) {
      // On a client, the stream may restart at another server, which may report a newer `erasedIndex` or `isComplete`.
      // Keep the values from the first page. With the newer values, the list might count as complete although not all
      // of its blocks have arrived.
      if (isFirst) Object.assign(list, { erasedIndex, isComplete })
      isFirst = false
      for (const bytes of blocks) list.#blocks.push(Buffer.from(bytes).toString('latin1'))
    }
    list.#storedCount = list.#blocks.length
    return list
  }

  get count(): number {
    return this.#blocks.length
  }

  get hasUnstored(): boolean {
    return this.#blocks.length > this.#storedCount
  }

  /**
   * Reads the listed blocks, and adds the blocks that they link to. A walk down from the root would not be enough,
   * because the parent of a listed block may already have been wiped.
   *
   * @throws {BadRequestError} if the list grows beyond `MAX_LISTED_BLOCKS`
   */
  async extend(read: ReadBlocks, signal: AbortSignal): Promise<void> {
    const root = parseCid(this.cid)
    const seen = new NodeSet()
    for (const packed of this.#blocks) seen.add(unpackCid(packed))
    seen.add(root)
    const add = (cid: CID): void => {
      if (!seen.add(cid)) return
      const inline = inlineBytes(cid)
      if (inline !== undefined) for (const link of readableLinks(cid, inline)) add(link)
      // Skip a CID that is longer than the limit. No hash function that an IPFS node supports produces such a CID, so
      // no node can have its block.
      else if (cid.bytes.length <= listLimits.cidBytes) this.#blocks.push(packCid(cid))
      if (this.count > MAX_LISTED_BLOCKS)
        throw new BadRequestError(`${this.cid} has more than ${MAX_LISTED_BLOCKS} blocks. Erase its parts first`)
    }
    let isWhole = true
    for (let [at, cids] = [0, [root]]; cids.length > 0; ) {
      for await (const { cid, bytes } of read(cids, signal)) {
        isWhole &&= bytes !== undefined
        // A CID with the `raw` codec may name a block that really has links. So try to decode such a block as dag-pb
        // and as dag-cbor.
        const codecs = cid.code === RAW ? [DAG_PB, DAG_CBOR] : [cid.code]
        for (const code of bytes === undefined ? [] : codecs)
          for (const link of readableLinks(CID.createV1(code, cid.multihash), bytes!)) add(link)
      }
      for (cids = []; at < this.count && cids.length < READS_AT_ONCE; at++) {
        const cid = unpackCid(this.#blocks[at]!)
        if (!isLeafCodec(cid)) cids.push(cid)
      }
    }
    this.isComplete ||= isWhole
  }

  /** Adds descendants that were computed instead of read. Their CIDs are encoded with `packCid`. */
  include(blocks: ReadonlySet<string>): void {
    const listed = new Set([packCid(parseCid(this.cid)), ...this.#blocks])
    for (const packed of blocks.difference(listed)) if (this.count < MAX_LISTED_BLOCKS) this.#blocks.push(packed)
  }

  /** Commits the blocks that `extend` and `include` have added. */
  async store(log: Pick<ErasureLog, 'addBlocks'>, call: AbortOptions): Promise<void> {
    while (this.hasUnstored) {
      const chunk = this.#blocks.slice(this.#storedCount, this.#storedCount + listLimits.blocks)
      await log.addBlocks(
        this.cid,
        chunk.map((packed) => Buffer.from(packed, 'latin1')),
        call
      )
      this.#storedCount += chunk.length
    }
  }

  /** Whether the erased block or a listed one has a hash (`hashOfCid`) that passes a test. */
  hasAny(test: (hash: string) => boolean): boolean {
    return this.multihashes().some((page) => page.some((bytes) => test(Buffer.from(bytes).toString('hex'))))
  }

  /** Yields the multihashes of the erased block and of all listed blocks, in pages. */
  *multihashes(): Generator<readonly Uint8Array[]> {
    yield [parseCid(this.cid).multihash.bytes]
    for (let at = 0; at < this.count; at += listLimits.blocks)
      yield this.#blocks.slice(at, at + listLimits.blocks).map((packed) => unpackCid(packed).multihash.bytes.slice())
  }
}

/**
 * Returns the links of a block, or an empty list if the block cannot be decoded with its codec. Ignoring such a block's
 * links is safe, because no pin can follow them either.
 */
const readableLinks = (cid: CID, bytes: Uint8Array): readonly CID[] => orUndefined(() => linksOf(cid, bytes)) ?? []
