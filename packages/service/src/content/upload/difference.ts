/**
 * Checks a *difference*: the blocks that a new version of a folder has in addition to its previous version. Used by the
 * routes of `sync` and `publish`. `docs/reference/api-sync.md` describes the frames.
 *
 * The new DAG is complete if every link of a new block leads to an earlier new block, or to content that the sender is
 * known to have. The sender has the *roots* (its previous version and its parts), and every link of a block that it has
 * and *opens*. So the peer reads only the opened blocks, however large the unchanged content is.
 *
 * Any other link is refused without looking for its target. The peer therefore fetches nothing on the sender's behalf,
 * and its answer does not reveal what others store.
 */

import { FairSlots, orUndefined } from '@quorate/base'
import {
  ApiError,
  BadRequestError,
  type BlockFrame,
  type CidString,
  encodeJson,
  FrameDecoder,
  parseJson,
  type SyncNote,
  syncLimits,
  syncNoteCodec,
  syncOutlineCodec
} from '@quorate/client/api'
import { cidOfFrame, readCid } from '@quorate/http'
import type { IpfsBlock } from '@quorate/ipfs'
import {
  cidText,
  DAG_PB,
  DeniedBlockError,
  type DenyListSource,
  isDenied,
  matchesCid,
  NodeSet,
  outlineOf,
  PbNode,
  parseCid,
  RAW
} from '@quorate/ipfs/dag'
import { deniedFormOf } from '@quorate/ipfs/import'
import type { BlockReader } from '@quorate/ports'
import { holdMemory, memoryBySignal, nextTurnOf, orBadRequest } from '@quorate/rules'
import { CID } from 'multiformats/cid'

/** Maximum number of blocks that are opened with one read, and that one request may ask for. */
const OPENS_AT_ONCE = 1024
/** The memory for one CID in the sets, at their lowest load and while they grow. */
const ENTRY_BYTES = 64
/** The work of a request is counted in frames and links. After this many, it pays for memory and lets others run. */
const STEPS_PER_TURN = 256
/** A link may be repeated, as in a file of zeros, so there may be more steps than distinct blocks. */
const MAX_STEPS = 8 * syncLimits.blocks
const MAX_NOTE_BYTES = 64 * 1024
const NO_BYTES = new Uint8Array()
const BACKSLASH = 0x5c
const utf8 = new TextDecoder()
/** The block reader refuses a seventeenth walk, so owners get only some of its slots. */
const readsOfOwners = new FairSlots(6, 1)

type Frame = SyncNote | { readonly cid: CID; readonly packedCid: string; readonly bytes: Uint8Array | undefined }

export interface DifferenceInit {
  readonly frames: AsyncIterable<readonly BlockFrame[]>
  readonly base: CidString | undefined
  /** Throws unless the sender has all of these parts. Without this function, a request must name no parts. */
  readonly checkParts?: (parts: readonly CidString[]) => Promise<void>
  readonly blocks: BlockReader
  readonly denyList?: DenyListSource | undefined
  readonly signal: AbortSignal
}

export class Difference {
  /** The parts that the request builds on. */
  parts: readonly CidString[] = []
  readonly #init: DifferenceInit
  /** What the sender is known to have. The sets contain the exact bytes of CIDs, so a codec cannot be swapped. */
  readonly #old = new NodeSet()
  readonly #opened = new NodeSet()
  /** The blocks of the request, and those of them to which a later block links. */
  readonly #fresh = new NodeSet()
  readonly #linked = new NodeSet()
  #toOpen: CID[] = []
  #root: CidString | undefined
  #wantsOutlines = false
  #steps = 0
  #paidEntries = 0

  constructor(init: DifferenceInit) {
    this.#init = init
    if (init.base !== undefined) this.#old.addBytes(parseCid(init.base).bytes)
  }

  /** The root of the new DAG. It is known, and proved complete, once `read` has ended. */
  get root(): CidString {
    if (this.#root === undefined) throw new BadRequestError('the body ends without a text frame that names the root')
    return this.#root
  }

  /**
   * Answers a request to open blocks. A block that has links, or is a folder, is returned whole. The answer for any
   * other block is empty or its outline, and for a block that no member has, it is absent.
   */
  async open(): Promise<BlockFrame[]> {
    const { denyList, signal } = this.#init
    const wanted: CID[] = []
    for await (const frames of this.#frames()) {
      for (const frame of frames) {
        if (!('cid' in frame) || (frame.bytes?.length ?? 0) > 0)
          throw new BadRequestError('this route takes only CIDs, and parts in the first frame')
        if (frame.bytes === undefined) await this.#open(frame.cid)
        else if (wanted.push(await this.#ifOld(frame.cid)) > OPENS_AT_ONCE)
          throw new ApiError('too-large', `a request may ask for ${OPENS_AT_ONCE} blocks`)
      }
    }
    const answers: BlockFrame[] = []
    let totalBytes = 0
    await holdMemory(wanted.length > 1 ? syncLimits.answerBytes : 0, signal)
    for await (const { cid, bytes } of this.#read(wanted)) {
      const isHidden = denyList !== undefined && isDenied(denyList.get(), cid)
      // Copy the block, because the reader may reuse its buffer.
      const shown = isHidden
        ? NO_BYTES
        : bytes && (isStructure(cid, bytes) ? Uint8Array.from(bytes) : this.#outline(cid, bytes))
      answers.push({ cid: cid.bytes, bytes: shown })
      totalBytes += shown?.length ?? 0
      if (totalBytes >= syncLimits.answerBytes) break
    }
    return answers
  }

  /**
   * Yields the new blocks, each after it has been checked. It ends without an error only if the root is complete, and
   * reaches every new block.
   *
   * @throws {BadRequestError} if the difference is malformed
   * @throws {ApiError} `forbidden` if it links to content that the sender is not known to have
   */
  async *read(): AsyncGenerator<readonly IpfsBlock[], void> {
    let file = ''
    let root: CidString | undefined
    for await (const frames of this.#frames()) {
      const blocks: IpfsBlock[] = []
      for (const frame of frames) {
        if (root !== undefined) throw new BadRequestError('a frame follows the text frame that names the root')
        if (!('cid' in frame)) {
          file = frame.file ?? file
          root = frame.root
        } else if (frame.bytes === undefined) await this.#open(frame.cid)
        else {
          const { cid, packedCid, bytes } = frame
          const node = this.#checked(cid, bytes, file)
          if (node !== undefined && node.linkCount > 0) for (const link of linksOf(node)) await this.#link(link)
          if (!this.#fresh.addBytes(cid.bytes)) throw new BadRequestError(`the block ${cid} was sent twice`)
          blocks.push({ cid: cidText(cid), packedCid, bytes, isHashed: true, isTransferable: true })
        }
      }
      if (blocks.length > 0) yield blocks
    }
    if (root === undefined) return void this.root
    await this.#link(parseCid(root).bytes)
    // Links cannot form a circle. So if every new block has a new parent or is the root, the root reaches them all.
    const strays = this.#fresh.size - this.#linked.size
    if (strays > 0) throw new BadRequestError(`the root ${root} does not reach ${strays} of the blocks that were sent`)
    this.#root = root
    // Free the sets now, because pinning the root needs memory too.
    for (const set of [this.#old, this.#opened, this.#fresh, this.#linked]) set.clear()
  }

  #outline(cid: CID, bytes: Uint8Array): Uint8Array {
    const outline = this.#wantsOutlines ? outlineOf(cid, bytes) : undefined
    return outline === undefined ? NO_BYTES : Buffer.from(encodeJson(syncOutlineCodec.encode(outline)))
  }

  /** Verifies a new block. Returns its decoded form, unless it is raw. */
  #checked(cid: CID, bytes: Uint8Array, file: string): PbNode | undefined {
    const { denyList } = this.#init
    if (!matchesCid(cid, bytes)) throw new BadRequestError(`the bytes of the block ${cid} do not hash to it`)
    if (denyList !== undefined && isDenied(denyList.get(), cid))
      throw new DeniedBlockError(cid, file, Uint8Array.from(bytes))
    const form = denyList && deniedFormOf(denyList.get(), cid, bytes)
    if (form !== undefined) throw new DeniedBlockError(form, file)
    const node = pbNodeOf(cid, bytes)
    if (node !== undefined || cid.code === RAW) return node
    throw new BadRequestError(`the block ${cid} is neither raw nor valid DAG-PB`)
  }

  /** Decodes the frames, and takes the parts from the first one. Others can run between two groups. */
  async *#frames(): AsyncGenerator<readonly Frame[]> {
    let isFirst = true
    let notes = 0
    for await (const group of this.#unspooled()) {
      const frames: Frame[] = []
      for (const { cid, bytes } of group) {
        notes = cid.length === 0 ? notes + 1 : 0
        if (notes > 2) throw new BadRequestError('more than two text frames follow each other')
        const frame = cid.length === 0 ? noteOf(bytes) : { ...cidOfFrame(cid), bytes }
        if ('cid' in frame || frame.parts === undefined) frames.push(frame)
        else if (!isFirst || frame.root !== undefined)
          throw new BadRequestError('parts must be named alone, in the first frame')
        else await this.#useParts(frame.parts)
        if (isFirst && !('cid' in frame)) this.#wantsOutlines = frame.outlines === true
        isFirst = false
        if (++this.#steps % STEPS_PER_TURN !== 0) continue
        yield frames.splice(0)
        await this.#giveWay()
      }
      yield frames
    }
  }

  /** Yields the frames of the body. After the note `spooled`, it names the blocks that contain the remaining frames. */
  async *#unspooled(): AsyncGenerator<readonly BlockFrame[]> {
    let decoder: FrameDecoder | undefined
    let count = 0
    for await (const frames of this.#init.frames) {
      const at = decoder ? -1 : frames.findIndex(isSpoolNote)
      if (decoder === undefined) yield at < 0 ? frames : frames.slice(0, at)
      if (at >= 0) decoder = new FrameDecoder()
      for (const frame of decoder ? frames.slice(at + 1) : []) {
        const piece = await this.#spooled(frame, count++)
        yield orBadRequest('', () => decoder!.push(piece))
      }
    }
    orBadRequest('', () => decoder?.end())
  }

  async #spooled(frame: BlockFrame, count: number): Promise<Uint8Array> {
    const cid = await this.#ifOld(readCid(frame.cid, CID.decode))
    const [piece] = await Array.fromAsync(this.#read([cid]), ({ bytes }) => bytes && Buffer.from(bytes))
    if (piece === undefined) throw new ApiError('content-not-found', `no peer has the spooled block ${cid}`)
    // The numbers keep a short request from naming the same large block again and again.
    if (piece.length < 4 || piece.length > 4 + syncLimits.spoolBytes || piece.readUInt32BE() !== count)
      throw new BadRequestError(`${cid} is not the spooled block number ${count}`)
    return piece.subarray(4)
  }

  async #useParts(parts: readonly CidString[]): Promise<void> {
    const { checkParts } = this.#init
    const most = checkParts === undefined ? 0 : syncLimits.parts
    if (parts.length > most) throw new BadRequestError(`this request may name ${most} parts, not ${parts.length}`)
    if (parts.length > 0) await checkParts?.(parts)
    for (const part of parts) this.#old.addBytes(parseCid(part).bytes)
    this.parts = [...new Set(parts)]
  }

  async #link(cid: Uint8Array): Promise<void> {
    const pause = this.#step()
    if (pause !== undefined) await pause
    if (this.#fresh.hasBytes(cid)) this.#linked.addBytes(cid)
    else if (!this.#old.hasBytes(cid)) await this.#ifOld(readCid(cid, CID.decode))
  }

  /** Returns the CID if the sender has it. Blocks are opened only now, so that many of them share one read. */
  async #ifOld(cid: CID): Promise<CID> {
    if (!this.#old.hasBytes(cid.bytes)) await this.#readOpened()
    if (this.#old.hasBytes(cid.bytes)) return cid
    throw new ApiError('forbidden', `${cid} was not sent, and is not in an opened block of the base or of a part`)
  }

  async #open(cid: CID): Promise<void> {
    await this.#ifOld(cid)
    if (this.#opened.addBytes(cid.bytes) && this.#toOpen.push(cid) === OPENS_AT_ONCE) await this.#readOpened()
  }

  async #readOpened(): Promise<void> {
    const { denyList } = this.#init
    const cids = this.#toOpen
    this.#toOpen = []
    if (cids.length === 0) return
    for await (const { cid, bytes } of this.#read(cids)) {
      if (denyList !== undefined && isDenied(denyList.get(), cid)) throw new DeniedBlockError(cid)
      if (bytes === undefined) throw new ApiError('content-not-found', `no peer has the block ${cid} of the base`)
      for (const link of linksOf(pbNodeOf(cid, bytes))) {
        this.#old.addBytes(link)
        const pause = this.#step()
        if (pause !== undefined) await pause
      }
    }
  }

  async *#read(cids: readonly CID[]): ReturnType<BlockReader['read']> {
    const { blocks, signal } = this.#init
    const owner = memoryBySignal.get(signal)?.account.name
    using turn = new DisposableStack()
    if (owner) turn.defer(await readsOfOwners.acquire(owner))
    yield* blocks.read('walk', cids, signal)
  }

  #step(): Promise<void> | undefined {
    return ++this.#steps % STEPS_PER_TURN === 0 ? this.#giveWay() : undefined
  }

  async #giveWay(): Promise<void> {
    const { signal } = this.#init
    if (this.#old.size + this.#fresh.size > syncLimits.blocks || this.#steps > MAX_STEPS)
      throw new ApiError('too-large', `a difference may involve ${syncLimits.blocks} blocks. Send it folder by folder`)
    const entries = this.#old.size + this.#opened.size + this.#fresh.size + this.#linked.size
    await holdMemory(ENTRY_BYTES * (entries - this.#paidEntries), signal)
    this.#paidEntries = entries
    await nextTurnOf(signal)
    signal.throwIfAborted()
  }
}

/** Nearly every note names a file, and is not decoded here. */
const isSpoolNote = ({ cid, bytes = NO_BYTES }: BlockFrame): boolean =>
  cid.length === 0 &&
  (bytes.includes(BACKSLASH) || utf8.decode(bytes).includes('spooled')) &&
  noteOf(bytes).spooled === true

function noteOf(bytes: Uint8Array = NO_BYTES): SyncNote {
  if (bytes.length > MAX_NOTE_BYTES) throw new ApiError('too-large', `a text frame may have ${MAX_NOTE_BYTES} bytes`)
  return orBadRequest('', () => syncNoteCodec.decode(parseJson(utf8.decode(bytes), 'a text frame')))
}

function pbNodeOf(cid: CID, bytes: Uint8Array): PbNode | undefined {
  return cid.code === DAG_PB ? orUndefined(() => new PbNode(bytes)) : undefined
}

/** Yields one link at a time, because a list of 50,000 keeps the garbage collector busy for a long turn. */
function* linksOf(node: PbNode | undefined): Generator<Uint8Array> {
  for (let at = 0; node !== undefined && at < node.linkCount; at++) yield Buffer.from(node.link(at), 'latin1')
}

/** The UnixFS data of a folder begins with the tag of its type, 0x08, and the type 1. */
function isStructure(cid: CID, bytes: Uint8Array): boolean {
  const node = pbNodeOf(cid, bytes)
  return node !== undefined && (node.linkCount > 0 || (node.data?.[0] === 0x08 && node.data[1] === 1))
}
