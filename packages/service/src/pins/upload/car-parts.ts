/**
 * Keeps the parts of a DAG that comes in several CAR files. The pin of the root protects only blocks that can be reached from it, and a part may come
 * before the blocks above it. So each part gets a pin of its own, on a list of its blocks, and has copies like other content. That pin is removed when
 * an upload to this peer completes the DAG, and otherwise expires. Called by `api/content.ts`.
 */

import { encode } from '@ipld/dag-cbor'
import type { AbortOptions } from '@quorate/base'
import type { CidString, PeerIdString, Shortfall } from '@quorate/client/api'
import { type IpfsBlock, type IpfsConnector, IpfsRequestError } from '@quorate/ipfs'
import {
  DAG_CBOR,
  hashFunctionOf,
  inlineBytes,
  isLeafCodec,
  MultihashSet,
  mayHaveLinks,
  NodeSet,
  parseCid,
  RAW,
  SHA2_256,
  walkDag
} from '@quorate/ipfs/dag'
import { AddError } from '@quorate/ipfs/import'
import { CID } from 'multiformats/cid'
import * as Digest from 'multiformats/hashes/digest'
import type { Pins } from '../../ports.ts'
import type { Copies, CopyPlan } from './copies.ts'

/** Documented in `docs/reference/http-api.md`. */
const KEEP_PART_MS = 7 * 24 * 3_600_000
/** The list of an upload takes 41 bytes of memory for each block. */
const MAX_PART_BLOCKS = 1_000_000
const LINKS_PER_PAGE = 4096
/** The pins of further parts are not remembered, and expire. */
const MAX_REMEMBERED_PARTS = 10_000
/** Tools that split a CAR file give this root to the parts after the first. */
const EMPTY_ROOT = 'bafkqaaa'

/** The blocks of one upload. */
export class CarBlocks {
  readonly all = new MultihashSet()
  /** Nodes without links, which need not be read again. */
  readonly leaves = new NodeSet()
  readonly #pages: IpfsBlock[] = []
  #page: CID[] = []

  add(block: IpfsBlock): void {
    const cid = parseCid(block.cid)
    if (inlineBytes(cid) !== undefined) return
    if (!isLeafCodec(cid) && !mayHaveLinks(cid, block.bytes)) this.leaves.add(cid)
    if (!this.all.add(cid) || this.all.size > MAX_PART_BLOCKS) return
    if (this.#page.push(CID.createV1(RAW, cid.multihash)) === LINKS_PER_PAGE) this.#closePage()
  }

  /** A DAG that links to each block as raw bytes. Its root is last. */
  list(name: string): IpfsBlock[] {
    if (this.all.size > MAX_PART_BLOCKS) {
      const message = `a CAR file with a part of a DAG may have ${MAX_PART_BLOCKS} blocks, not ${this.all.size}`
      throw new AddError('unacceptable-content', message)
    }
    this.#closePage()
    return [...this.#pages, blockOf({ name, pages: this.#pages.map(({ cid }) => parseCid(cid)) })]
  }

  #closePage(): void {
    this.#pages.push(blockOf(this.#page))
    this.#page = []
  }
}

function blockOf(value: unknown): IpfsBlock {
  const bytes = encode(value)
  const digest = Digest.create(SHA2_256, hashFunctionOf(SHA2_256)!.digest(bytes))
  return { cid: CID.createV1(DAG_CBOR, digest).toString(), bytes }
}

export interface CarPartsComponents {
  readonly connector: Pick<IpfsConnector, 'putBlocks' | 'getBlock' | 'embedded'>
  readonly pins: Pick<Pins, 'pin' | 'unpin'>
  readonly copies: Pick<Copies, 'wait'>
}

export class CarParts {
  readonly #parts: CarPartsComponents
  readonly #self: PeerIdString
  /** For the pin of each part, the root of its DAG. */
  readonly #roots = new Map<CidString, CidString>()

  constructor(components: CarPartsComponents, self: PeerIdString) {
    this.#self = self
    this.#parts = components
  }

  /** Why an upload is only a part. Undefined if this peer has all blocks below its roots. */
  async findGap(roots: readonly CidString[], blocks: CarBlocks, call: AbortOptions): Promise<string | undefined> {
    if (roots.every((root) => root === EMPTY_ROOT) && blocks.all.size > 0) return 'the CAR file has no root'
    const { connector } = this.#parts
    const read = async (cid: CID, signal: AbortSignal): Promise<Uint8Array> =>
      inlineBytes(cid) ?? (await connector.getBlock(cid.toString(), { signal, isLocal: true }))
    let missing: CID | undefined
    const visit = async (cid: CID, signal: AbortSignal): Promise<Uint8Array | undefined> => {
      if (missing !== undefined || blocks.leaves.has(cid)) return undefined
      if (isLeafCodec(cid) && (blocks.all.has(cid) || (await connector.embedded?.hasStored?.(cid, { signal }))))
        return undefined
      return await read(cid, signal).catch((error: unknown) => {
        if (!(error instanceof IpfsRequestError)) throw error
        missing ??= cid
        return undefined
      })
    }
    const seen = new NodeSet()
    for (const root of roots) {
      await walkDag({ root: parseCid(root), seen, visit, reread: read, signal: call.signal }).catch(
        (error: unknown) => {
          // The pin fails on a block whose links cannot be read, and tells why.
          if (!(error instanceof IpfsRequestError)) throw error
        }
      )
    }
    return missing && `the DAG lacks block ${missing} on this peer, and is \`pinning\` until the rest arrives`
  }

  /** Pins the blocks of a part, and waits for their copies. */
  async keep(
    roots: readonly CidString[],
    blocks: CarBlocks,
    { pinOptions, copyTo }: CopyPlan,
    call: AbortOptions
  ): Promise<Shortfall | undefined> {
    if (blocks.all.size === 0) return undefined
    const { connector, pins, copies } = this.#parts
    const [root, ...others] = roots.filter((some) => some !== EMPTY_ROOT)
    const name = `part of ${root?.slice(0, 128) ?? 'a DAG'}`
    const list = blocks.list(name)
    const { cid } = list.at(-1)!
    async function* listed(): AsyncGenerator<IpfsBlock> {
      yield* list
    }
    const stored = await connector.putBlocks(listed(), { ...call, copyTo })
    try {
      const options = { ...pinOptions, name, metadata: {}, protected: false, expireAtMs: Date.now() + KEEP_PART_MS }
      // This peer should keep a copy, because it looks only at its own blocks to tell whether the DAG is complete.
      const userAllocations = [...new Set([this.#self, ...pinOptions.userAllocations])]
      const pin = await pins.pin(cid, { ...options, userAllocations }, call)
      if (root !== undefined && others.length === 0) this.#roots.set(cid, root)
      if (this.#roots.size > MAX_REMEMBERED_PARTS) this.#roots.delete(this.#roots.keys().next().value!)
      return await copies.wait(pin, call)
    } finally {
      stored.release()
    }
  }

  /** Unpins the parts of DAGs that have their copies. */
  async drop(roots: readonly CidString[], call: AbortOptions): Promise<void> {
    const complete = new Set(roots)
    for (const [part, root] of this.#roots) {
      if (!complete.has(root)) continue
      this.#roots.delete(part)
      // If this fails, the pin expires.
      await this.#parts.pins.unpin(part, { ...call, by: 'upload' }).catch(() => undefined)
    }
  }
}
