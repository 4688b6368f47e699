/** Finds out what the entries of a directory are. A directory's links do not say so, only the blocks behind them. */

import { once } from 'node:events'
import { Deadline, orUndefined } from '@quorate/base'
import { type BlockSource, cidText, DAG_PB, type DirectoryEntry, RAW, UnixFsBlock, unlimited } from '@quorate/ipfs/dag'
import type { CID } from 'multiformats/cid'

/** The number of entries whose blocks are read at the same time. */
const BATCH_ENTRIES = 8
/** How long a batch waits for its blocks. After a timeout, a listing reads no further blocks of entries. */
const TIMEOUT_MS = 5000
/** Reading this many bytes of a block is charged to the request like sending one byte. */
const BYTES_PER_WORK = 16

type Link = Pick<DirectoryEntry, 'name' | 'cid' | 'size'>

interface Description {
  /** `unknown` is an entry that is denied, or whose block is missing. */
  readonly type: 'file' | 'directory' | 'symlink' | 'other' | 'unknown'
  /** The length of a file whose block was read. */
  readonly fileBytes?: number
}

export interface DescribedEntry extends Link, Description {}

const UNKNOWN: Description = { type: 'unknown' }

export class EntryDescriber {
  readonly #blocks: BlockSource
  readonly #signal: AbortSignal
  hasTimedOut = false
  /** Whether any entry has got the type `unknown`. */
  hasFailed = false

  constructor(blocks: BlockSource, signal: AbortSignal) {
    this.#blocks = blocks
    this.#signal = signal
  }

  /** Yields the entries in their order, each with its type. */
  async *describe(links: AsyncIterable<Link> | Iterable<Link>): AsyncGenerator<DescribedEntry> {
    const batch: Link[] = []
    for await (const link of links)
      if (batch.push(link) === BATCH_ENTRIES) yield* await this.#describeBatch(batch.splice(0))
    yield* await this.#describeBatch(batch)
  }

  async #describeBatch(batch: readonly Link[]): Promise<DescribedEntry[]> {
    using deadline = new Deadline(TIMEOUT_MS, this.#signal)
    this.#signal.throwIfAborted()
    // A read that comes too late ends with the request.
    const late = once(deadline.signal, 'abort').then(() => UNKNOWN)
    const reads = new Map<string, Promise<Description>>()
    const described = await Promise.all(
      batch.map(async (link) => {
        const read = reads.getOrInsertComputed(cidText(link.cid), () => this.#read(link.cid).catch(() => UNKNOWN))
        return { ...link, ...(await Promise.race([read, late])) }
      })
    )
    this.#signal.throwIfAborted()
    this.hasTimedOut ||= deadline.signal.aborted
    this.hasFailed ||= described.some(({ type }) => type === 'unknown')
    return described
  }

  async #read(cid: CID): Promise<Description> {
    const { guard, read, allowance = unlimited } = this.#blocks
    guard?.check(cid)
    if (cid.code !== DAG_PB) return { type: cid.code === RAW ? 'file' : 'other' }
    if (this.hasTimedOut) return UNKNOWN
    const bytes = await read(cid)
    const { type = 'other', size = 0 } = orUndefined(() => new UnixFsBlock(cid, bytes)) ?? {}
    await allowance.turn(bytes.length / BYTES_PER_WORK)
    return type === 'file' ? { type, fileBytes: size } : { type }
  }
}
