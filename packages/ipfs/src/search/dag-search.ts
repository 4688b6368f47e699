/**
 * Finds the DAGs that contain a given block. The embedded node and the Kubo connector both use it, each with its own
 * way of reading stored blocks.
 *
 * The walk is depth first and compares links, so it never has to read the block itself or a known leaf. For each DAG
 * node it keeps a note of whether that node leads to the block, so a shared subtree is only walked once. The notes and
 * the stack spill to temporary files when they grow large.
 */

import { randomBytes } from 'node:crypto'
import { type AbortOptions, orUndefined } from '@quorate/base'
import type { CID } from 'multiformats/cid'
import type { BlockSearch, SearchTarget } from '../connector.ts'
import { blockKey, DAG_PB, inlineBytes, packCid, parseCid, unpackCid } from '../dag/cids.ts'
import { linksOf } from '../dag/links.ts'
import { UnixFsBlock } from '../dag/unixfs-block.ts'
import type { Pace, Turn } from '../embedded/store/pace.ts'
import { Scratch } from '../embedded/store/scratch.ts'
import { fingerprintOf, SpillingSet } from '../embedded/store/spilling-set.ts'
import { SpillingStack } from '../embedded/store/spilling-stack.ts'
import { IpfsRequestError } from '../errors.ts'
import { plainFormOf } from '../import/plain-form.ts'
import type { CidString, PinRoot } from '../types.ts'

/** Marks an unread entry of a folder in a search for forms. It is read even without links, because it may be a file. */
const ENTRY = 'e'
/** Memory for the notes, enough for about 350,000 DAG nodes. */
const MEMORY_BYTES = 8 * 1024 * 1024
/**
 * Maximum number of times that the notes are cleared for lack of disk space. Clearing them is safe, but in a DAG with
 * many shared nodes the repeated visits might never end.
 */
const MAX_FORGETTING = 1000
const MAX_FORMS = 1000
/**
 * The first character of each stack item gives its state. An `UNREAD` node still has to be read. An `ON_PATH` node has
 * been read, and its links are above it on the stack.
 */
const UNREAD = 'u'
const ON_PATH = 'p'

export interface SearchedBlocks {
  /** Reads a stored block. Resolves to undefined if the block is missing or damaged. */
  read(cid: CID, signal: AbortSignal): Promise<Uint8Array | undefined>
  /** Whether the block is known to have no links. */
  isLeaf(cid: CID): boolean
  readonly pace: Pace
}

export interface DagSearchInit {
  /** The folder for temporary files. */
  readonly folder: string
  /**
   * Memory for the notes, in bytes.
   *
   * @default MEMORY_BYTES
   */
  readonly memoryBytes?: number
}

export class DagSearch implements BlockSearch {
  readonly #key: string | undefined
  /** For `formsOf`, the keys of the files, and the forms that have not been returned yet. */
  readonly #files: ReadonlySet<string | undefined> | undefined
  readonly #forms: CidString[] = []
  readonly #blocks: SearchedBlocks
  readonly #scratch: Scratch
  readonly #notes: SpillingSet
  readonly #stack: SpillingStack
  readonly #salt = randomBytes(8).toString('hex')
  readonly #closed = new AbortController()
  #forgotten = 0

  constructor(target: SearchTarget, blocks: SearchedBlocks, { folder, memoryBytes = MEMORY_BYTES }: DagSearchInit) {
    if (typeof target === 'string') this.#key = blockKey(parseCid(target))
    else this.#files = new Set(target.formsOf.map((cid) => blockKey(parseCid(cid))))
    this.#blocks = blocks
    this.#scratch = new Scratch(folder)
    this.#notes = new SpillingSet(this.#scratch, memoryBytes)
    this.#stack = new SpillingStack(this.#scratch, memoryBytes / 4)
  }

  async among(roots: readonly PinRoot[], options: AbortOptions = {}): Promise<readonly CidString[]> {
    const signal = AbortSignal.any([this.#closed.signal, ...(options.signal ? [options.signal] : [])])
    const turn = this.#blocks.pace.turn(signal)
    const found: CidString[] = []
    try {
      for (const { cid: text, mode } of roots) {
        signal.throwIfAborted()
        const root = parseCid(text)
        if (blockKey(root) === this.#key || (mode === 'recursive' && (await this.#leadsToBlock(root, turn, signal))))
          found.push(text)
        if (turn.isOver) await turn.pause()
      }
      return this.#files === undefined ? found : this.#forms.splice(0)
    } catch (error) {
      // Close the search, because the stack still contains items of the failed walk and would corrupt the next one.
      this.#closed.abort(error)
      throw error
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#closed.abort()
    await this.#scratch[Symbol.asyncDispose]()
  }

  async #leadsToBlock(root: CID, turn: Turn, signal: AbortSignal): Promise<boolean> {
    let isFound = false
    this.#stack.push(UNREAD + packCid(root))
    for (let item = this.#stack.pop(); item !== undefined; item = this.#stack.pop()) {
      const packed = item.slice(1)
      // Once the block is found, unread nodes are skipped. The remaining `ON_PATH` nodes are its ancestors, and are
      // noted as leading to it.
      if (item[0] === ON_PATH) this.#note(unpackCid(packed), isFound)
      else if (!isFound) isFound = await this.#visit(unpackCid(packed), item[0] === ENTRY, turn, signal)
      signal.throwIfAborted()
      if (turn.isOver) await turn.pause()
    }
    return isFound
  }

  /**
   * Visits one DAG node. Resolves to true if the node links to the block or is known to lead to it. Otherwise any links
   * that need a visit are pushed onto the stack.
   */
  async #visit(cid: CID, isEntry: boolean, turn: Turn, signal: AbortSignal): Promise<boolean> {
    const isSkipped = isEntry ? cid.code !== DAG_PB : this.#blocks.isLeaf(cid)
    if (isSkipped || this.#notes.has(this.#noteOf(cid, false))) return false
    if (this.#notes.has(this.#noteOf(cid, true))) return true
    const bytes = inlineBytes(cid) ?? (await this.#blocks.read(cid, signal))
    signal.throwIfAborted()
    if (bytes === undefined) return false
    const plain = this.#files && plainFormOf(cid, bytes)
    if (plain && this.#files?.has(blockKey(plain)) && !inlineBytes(cid) && this.#forms.length < MAX_FORMS)
      this.#forms.push(cid.toString())
    this.#stack.push(ON_PATH + packCid(cid))
    const hasEntries = this.#files && orUndefined(() => new UnixFsBlock(cid, bytes))?.type === 'directory'
    for (const link of orUndefined(() => linksOf(cid, bytes)) ?? []) {
      if (blockKey(link) === this.#key) return true
      this.#stack.push((hasEntries ? ENTRY : UNREAD) + packCid(link))
      if (turn.isOver) await turn.pause()
    }
    return false
  }

  /**
   * Returns the fingerprint under which a node's note is stored. It includes the codec, because the links of a block
   * depend on its codec.
   */
  #noteOf(cid: CID, leadsToBlock: boolean): Uint32Array {
    return fingerprintOf(this.#salt, `${leadsToBlock} ${cid.code} ${blockKey(cid)}`)
  }

  #note(cid: CID, leadsToBlock: boolean): void {
    if (this.#notes.add(this.#noteOf(cid, leadsToBlock)) !== 'no-room') return
    if (++this.#forgotten > MAX_FORGETTING)
      throw new IpfsRequestError('the disk has no room for the nodes that the search has visited', 'no-space')
    this.#notes.clear()
  }
}
