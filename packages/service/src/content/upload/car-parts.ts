/**
 * A large DAG can be uploaded as several CAR files, called its *parts*. This file protects the blocks of each part from
 * garbage collection until the DAG is complete. Called by `content/operations.ts`.
 *
 * Pinning the root is not enough. That pin protects only the blocks that are reachable from the root, and a part may
 * arrive before the blocks that link to it. So a list that links to all blocks of the part is pinned, and is replicated
 * like any other content. The pin of the list is removed when an upload completes the DAG. If that never happens, the
 * pin expires.
 *
 * The parts are recorded only in the pinset, through metadata keys (`state/pins/marks.ts`). No peer keeps a record of
 * its own, so each part can be uploaded to a different peer.
 */

import { decode, encode } from '@ipld/dag-cbor'
import type { AbortOptions } from '@quorate/base'
import {
  type CidString,
  defaultPinSearch,
  formatTime,
  PinNotFoundError,
  type PinOptions,
  type Shortfall
} from '@quorate/client/api'
import { type IpfsBlock, type IpfsConnector, IpfsRequestError, ipfsDeadline } from '@quorate/ipfs'
import {
  DAG_CBOR,
  hashFunctionOf,
  inlineBytes,
  isLeafCodec,
  MultihashSet,
  mayHaveLinks,
  NodeSet,
  packCid,
  parseCid,
  RAW,
  SHA2_256,
  unpackCid,
  walkDag
} from '@quorate/ipfs/dag'
import { AddError, LargeBlockSet, Scratch, SpillingStack } from '@quorate/ipfs/import'
import type { Pins } from '@quorate/ports'
import { clusterClock } from '@quorate/rules'
import { CID } from 'multiformats/cid'
import * as Digest from 'multiformats/hashes/digest'
import { UPLOAD } from '../../state/pins/claims.ts'
import { PART_OF, PARTS_UNTIL } from '../../state/pins/marks.ts'
import type { Copies, CopyPlan } from './copies.ts'

/**
 * How long the blocks of one CAR file are kept while the rest of their DAG is missing. Documented in
 * `docs/reference/api-add.md`.
 */
const KEEP_PART_MS = 7 * 24 * 3_600_000
/**
 * Maximum number of blocks in a CAR file that contains only a part of a DAG. It limits the memory for the list of those
 * blocks, which takes 41 bytes per block.
 */
const MAX_PART_BLOCKS = 1_000_000
const LINKS_PER_PAGE = 4096
const PAGES_MEMORY_BYTES = 1024 * 1024
/**
 * To find out whether a DAG is complete, an upload lists the blocks that the other CAR files of that DAG have brought.
 * This is the maximum length of that list. With more blocks, the upload may not notice that the DAG is complete. The
 * temporary pins of those CAR files then stay until they expire.
 */
const MAX_LISTED_BLOCKS = 4_000_000
/**
 * Timeout for reading a block that came with another CAR file of the same DAG. The block may have to be fetched from
 * another peer.
 */
const OTHER_PART_MS = 5000
const UNKNOWN_ROOT = 'unknown'
/**
 * When a tool splits a CAR file into parts, it puts this CID of empty content into every part after the first, in place
 * of the real root.
 */
const EMPTY_ROOT = 'bafkqaaa'

/** Records which blocks one uploaded CAR file contains. Long lists go into temporary files. */
export class CarBlocks implements Disposable {
  /** The number of distinct blocks. */
  size = 0
  readonly #all: LargeBlockSet
  readonly #leaves: LargeBlockSet
  readonly #scratch: Scratch
  /** Each item is a page: `LINKS_PER_PAGE` links that are encoded by `packCid`, one after the other. */
  readonly #pages: SpillingStack
  /** The links of the next page. CID objects would live long enough to bloat the heap. */
  readonly #page: string[] = []

  /** @param folder - the folder for the temporary files. Without it, or without room in it, the lists stay in memory */
  constructor(folder: string | undefined) {
    const scratch = (): Scratch => (folder === undefined ? new Scratch('', () => 0) : new Scratch(folder))
    this.#all = new LargeBlockSet(scratch())
    this.#leaves = new LargeBlockSet(scratch())
    this.#scratch = scratch()
    this.#pages = new SpillingStack(this.#scratch, PAGES_MEMORY_BYTES, Number.POSITIVE_INFINITY)
  }

  add(block: IpfsBlock): void {
    const cid = block.packedCid === undefined ? parseCid(block.cid) : unpackCid(block.packedCid)
    if (inlineBytes(cid) !== undefined) return
    if (!isLeafCodec(cid) && !mayHaveLinks(cid, block.bytes)) this.#leaves.addBytes(cid.toV1().bytes)
    if (!this.#all.add(cid) || ++this.size > MAX_PART_BLOCKS) return
    if (this.#page.push(packCid(CID.createV1(RAW, cid.multihash))) === LINKS_PER_PAGE)
      this.#pages.push(this.#page.splice(0).join(''))
  }

  has(cid: CID): boolean {
    return this.#all.hasBytes(cid.multihash.bytes)
  }

  /** Whether the file has this node without links, although its codec allows them. A walk does not have to read it. */
  hasLeaf(cid: CID): boolean {
    return this.#leaves.hasBytes(cid.toV1().bytes)
  }

  /**
   * Builds the list of this CAR file's blocks, as a small DAG that links to each block with the `raw` codec. Pinning
   * that DAG keeps exactly those blocks. It can be called only once, because it uses up the pages.
   *
   * @returns the blocks of the list's own DAG. The last one is its root
   */
  takeList(name: string): IpfsBlock[] {
    if (this.size > MAX_PART_BLOCKS) {
      const message = `a CAR file with a part of a DAG may have ${MAX_PART_BLOCKS} blocks, not ${this.size}`
      throw new AddError('unacceptable-content', message)
    }
    const pages: IpfsBlock[] = []
    for (let page: string | undefined = this.#page.join(''); page !== undefined; page = this.#pages.pop()) {
      const links: CID[] = []
      for (let rest: Uint8Array = Buffer.from(page, 'latin1'); rest.length > 0; ) {
        const [cid, after] = CID.decodeFirst(rest)
        links.push(cid)
        rest = after
      }
      pages.unshift(blockOf(links))
    }
    return [...pages, blockOf({ name, pages: pages.map(({ cid }) => parseCid(cid)) })]
  }

  [Symbol.dispose](): void {
    this.#all[Symbol.dispose]()
    this.#leaves[Symbol.dispose]()
    void this.#scratch[Symbol.asyncDispose]()
  }
}

/** Encodes a value as a DAG-CBOR block. */
export function blockOf(value: unknown): IpfsBlock {
  const bytes = encode(value)
  const digest = Digest.create(SHA2_256, hashFunctionOf(SHA2_256)!.digest(bytes))
  return { cid: CID.createV1(DAG_CBOR, digest).toString(), bytes }
}

export interface CarPartsComponents {
  readonly connector: Pick<IpfsConnector, 'putBlocks' | 'getBlock' | 'embedded'>
  readonly pins: Pick<Pins, 'get' | 'pinMany' | 'unpin' | 'scan'>
  readonly copies: Pick<Copies, 'wait'>
}

export class CarParts {
  readonly #parts: CarPartsComponents

  constructor(components: CarPartsComponents) {
    this.#parts = components
  }

  /**
   * Checks whether all blocks below the roots are available.
   *
   * @param kept - the blocks that other CAR files of the same DAG have brought, from `keptBlocks`. They are treated as
   *   available even if this peer does not store them, and so are the blocks of other members
   * @returns a message that says why the upload is incomplete, or undefined if it is complete
   */
  async findGap(
    roots: readonly CidString[],
    blocks: CarBlocks,
    call: AbortOptions,
    kept?: MultihashSet
  ): Promise<string | undefined> {
    if (!hasRoot(roots) && blocks.size > 0) return 'the CAR file has no root'
    const missing = await this.#findMissing(roots, blocks, call, kept)
    return missing && `the DAG lacks block ${missing}, and is \`pinning\` until the rest arrives`
  }

  /** Returns a block below the roots that is not available, if there is one. The parameters are as in `findGap`. */
  async #findMissing(
    roots: readonly CidString[],
    blocks: CarBlocks,
    call: AbortOptions,
    kept?: MultihashSet
  ): Promise<CID | undefined> {
    const { connector } = this.#parts
    const isNear = async (cid: CID, signal: AbortSignal): Promise<boolean> =>
      kept !== undefined &&
      !blocks.has(cid) &&
      (kept.has(cid) || ((await connector.embedded?.findNear([cid.toString()], { signal }))?.length ?? 0) > 0)
    const read = async (cid: CID, signal: AbortSignal): Promise<Uint8Array> =>
      inlineBytes(cid) ??
      (await ((await isNear(cid, signal))
        ? this.#fetch(cid, { signal })
        : connector.getBlock(cid.toString(), { signal, isLocal: true })))
    let missing: CID | undefined
    const visit = async (cid: CID, signal: AbortSignal): Promise<Uint8Array | undefined> => {
      if (missing !== undefined) return undefined
      if (
        isLeafCodec(cid) &&
        (blocks.has(cid) ||
          kept?.has(cid) ||
          (await connector.embedded?.hasStored?.(cid, { signal })) ||
          (await isNear(cid, signal)))
      )
        return undefined
      return await read(cid, signal).catch((error: unknown) => {
        if (!(error instanceof IpfsRequestError)) throw error
        missing ??= cid
        return undefined
      })
    }
    const walked = new NodeSet()
    const seen = { add: (cid: CID) => !blocks.hasLeaf(cid) && walked.add(cid) }
    for (const root of roots) {
      await walkDag({ root: parseCid(root), seen, visit, reread: read, signal: call.signal }).catch(
        (error: unknown) => {
          // Ignore a block whose links cannot be decoded. The pin will fail on that block and report the reason.
          if (!(error instanceof IpfsRequestError)) throw error
        }
      )
    }
    walked.clear()
    return missing
  }

  /** Pins the blocks of a CAR file that contains only a part of a DAG, and waits for their copies. */
  async keep(
    roots: readonly CidString[],
    blocks: CarBlocks,
    { pinOptions, copyTo }: CopyPlan,
    call: AbortOptions
  ): Promise<Shortfall | undefined> {
    if (blocks.size === 0) return undefined
    const { connector, pins, copies } = this.#parts
    const [first, ...others] = roots.filter((some) => some !== EMPTY_ROOT)
    const root = first !== undefined && others.length === 0 && first.length <= 128 ? first : undefined
    const name = `part of ${root ?? 'a DAG'}`
    const metadata = { [PART_OF]: root ?? UNKNOWN_ROOT }
    const list = blocks.takeList(name)
    const { cid } = list.at(-1)!
    const stored = await connector.putBlocks(ReadableStream.from(list), { ...call, copyTo, isPublic: true })
    try {
      const options = { ...pinOptions, name, metadata, protected: false, expireAtMs: clusterClock.after(KEEP_PART_MS) }
      const [refusal] = await pins.pinMany([{ cid, options }], { ...call, claimant: UPLOAD })
      const pin = await pins.get(cid)
      if (refusal !== undefined || pin === undefined) throw refusal ?? new PinNotFoundError()
      return await copies.wait(pin, call)
    } finally {
      stored.release()
    }
  }

  /**
   * Returns the blocks of all incomplete CAR files that `keep` has pinned and that may belong to these roots. A file
   * whose list of blocks cannot be read is skipped.
   */
  async keptBlocks(roots: readonly CidString[], call: AbortOptions): Promise<MultihashSet> {
    const kept = new MultihashSet()
    if (!hasRoot(roots)) return kept
    const linksIn = (value: unknown): CID[] =>
      Array.isArray(value) ? value.flatMap((one) => CID.asCID(one) ?? []) : []
    for await (const part of this.#partsOf([...roots, UNKNOWN_ROOT], call)) {
      try {
        const { pages } = decode<{ pages?: unknown }>(await this.#fetch(parseCid(part), call))
        for (const page of linksIn(pages).slice(0, Math.ceil(MAX_PART_BLOCKS / LINKS_PER_PAGE) + 1)) {
          for (const cid of linksIn(decode(await this.#fetch(page, call)))) kept.add(cid)
          if (kept.size > MAX_LISTED_BLOCKS) return kept
        }
      } catch {
        call.signal?.throwIfAborted()
      }
    }
    return kept
  }

  /**
   * Removes the temporary claims that `keep` has made for the CAR files of these DAGs. Call it once the complete DAGs
   * have their copies. Errors are ignored, because the claims expire anyway.
   */
  async drop(roots: readonly CidString[], call: AbortOptions): Promise<void> {
    try {
      for await (const part of this.#partsOf(roots, call))
        await this.#parts.pins.unpin(part, { ...call, claimant: UPLOAD, by: 'upload' }).catch(() => undefined)
    } catch {
      call.signal?.throwIfAborted()
    }
  }

  async *#partsOf(roots: readonly string[], call: AbortOptions): AsyncGenerator<CidString> {
    const wanted = new Set(roots)
    const query = { ...defaultPinSearch, prefix: 'part of ', metadata: { [PART_OF]: '' } }
    let after: CidString | undefined
    do {
      const page = await this.#parts.pins.scan({ ...query, after }, call)
      for (const { cid, metadata } of page.pins) if (wanted.has(metadata[PART_OF]!)) yield cid
      after = page.next
    } while (after !== undefined)
  }

  /** @throws {IpfsRequestError} if no peer sends the block in time */
  async #fetch(cid: CID, call: AbortOptions): Promise<Uint8Array> {
    using deadline = ipfsDeadline('block/get', OTHER_PART_MS, call.signal)
    try {
      return await this.#parts.connector.getBlock(cid.toString(), { signal: deadline.signal })
    } catch (cause) {
      call.signal?.throwIfAborted()
      throw new IpfsRequestError(`cannot get block ${cid} of another part`, 'not-found', { cause })
    }
  }
}

const hasRoot = (roots: readonly CidString[]): boolean => roots.some((root) => root !== EMPTY_ROOT)

/**
 * Returns the options for pinning a root whose DAG is incomplete. Their metadata records the time until which further
 * CAR files are expected.
 */
export const awaitingParts = <T extends PinOptions>(options: T): T => ({
  ...options,
  metadata: { ...options.metadata, [PARTS_UNTIL]: formatTime(clusterClock.after(KEEP_PART_MS)) }
})
