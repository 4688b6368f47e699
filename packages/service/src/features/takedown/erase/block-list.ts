/** The blocks below an erased one: those that the log has, and those that a peer finds by reading them. */

import type { AbortOptions } from '@quorate/base'
import { orUndefined } from '@quorate/base'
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
import { listLimits } from '../../../state/erase-ops.ts'

/** 500 GB in blocks of the default size. Their CIDs take about 150 MB of memory. */
export const MAX_LISTED_BLOCKS = 2_000_000
const READS_AT_ONCE = 256

export class BlockList {
  readonly cid: CidString
  /** 0 if the block is not erased. */
  erasedIndex = 0
  /** Whether all blocks with links have been read at one time. */
  isComplete = false
  /** As `packCid` makes them. The log has the first `#storedCount`. */
  readonly #blocks: string[] = []
  #storedCount = 0

  private constructor(cid: CidString) {
    this.cid = cid
  }

  static async read(log: Pick<ErasureLog, 'listed'>, cid: CidString, call: AbortOptions): Promise<BlockList> {
    const list = new BlockList(cid)
    let isFirst = true
    for await (const { erasedIndex, isComplete, blocks } of log.listed(cid, call)) {
      // A client may begin again at another server. The first page is the one that all blocks are known for.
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

  /** Adds the links of all blocks that can be read. It begins at every listed block, because the ones above may be wiped. @throws {BadRequestError} */
  async extend(read: ReadBlocks, signal: AbortSignal): Promise<void> {
    const root = parseCid(this.cid)
    const seen = new NodeSet()
    for (const packed of this.#blocks) seen.add(unpackCid(packed))
    seen.add(root)
    const add = (cid: CID): void => {
      if (!seen.add(cid)) return
      const inline = inlineBytes(cid)
      if (inline !== undefined) for (const link of readableLinks(cid, inline)) add(link)
      // A longer one has no hash that a node knows.
      else if (cid.bytes.length <= listLimits.cidBytes) this.#blocks.push(packCid(cid))
      if (this.count > MAX_LISTED_BLOCKS)
        throw new BadRequestError(`${this.cid} has more than ${MAX_LISTED_BLOCKS} blocks. Erase its parts first`)
    }
    let isWhole = true
    for (let [at, cids] = [0, [root]]; cids.length > 0; ) {
      for await (const { cid, bytes } of read(cids, signal)) {
        isWhole &&= bytes !== undefined
        // A raw CID may stand for a block with links.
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

  /** Commits what `extend` has added. */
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

  /** With that of the erased block, a page at a time. */
  *multihashes(): Generator<readonly Uint8Array[]> {
    yield [parseCid(this.cid).multihash.bytes]
    for (let at = 0; at < this.count; at += listLimits.blocks)
      yield this.#blocks.slice(at, at + listLimits.blocks).map((packed) => unpackCid(packed).multihash.bytes.slice())
  }
}

/** No pin needs what is below a block that does not match its codec. */
const readableLinks = (cid: CID, bytes: Uint8Array): readonly CID[] => orUndefined(() => linksOf(cid, bytes)) ?? []
