/**
 * Searches a folder and all folders below it for names. It reads through the request's share of the read budget, like
 * a download, and so takes turns with other heavy requests and stops at denied blocks.
 */

import { BoundedMap, Deadline, errorMessage } from '@quorate/base'
import { nameMatcher } from '@quorate/base/match-names'
import { ApiError, BadRequestError, type ContentEntry, type FindQuery, type FindStep } from '@quorate/client/api'
import { codeOf } from '@quorate/http'
import { blockKey, DAG_PB, type DirectoryEntry, entriesOf, IDENTITY } from '@quorate/ipfs/dag'
import type { CID } from 'multiformats/cid'
import { describeLink } from '../../api/rest/content-listing.ts'
import type { OpenContent } from '../../api/rest/content-reader.ts'
import { canName, childPath } from './folders.ts'

/** A few blocks can form billions of paths, so a search ends after this time, or after this many entries. */
const LIMITS = { ms: 120_000, entries: 2_000_000, skipped: 10_000, blockMs: 5000 }
/** The number of entries whose blocks are read at the same time, and the most entries between two turns. */
const BATCH = { blocks: 16, entries: 256 }
/** Progress is reported this often, because proxies and the read budget both end a request that sends nothing. */
const PROGRESS = { ms: 1000, blocks: 2000, bytes: 8e6 }
const REMEMBERED_FOLDERS = 20_000
/** The estimated memory of an entry without its name. It is also the work of comparing it. */
const ENTRY_BYTES = 128

type Link = Pick<DirectoryEntry, 'name' | 'cid' | 'size'>
type Candidate = Link & { readonly isMatch: boolean }

export class NameSearch {
  readonly #content: OpenContent
  readonly #query: FindQuery
  readonly #limits: typeof LIMITS
  readonly #matches: (name: string) => boolean
  /** The folders that were searched without any result. Their copies need not be searched again. */
  readonly #fruitless = new BoundedMap<string, true>(REMEMBERED_FOLDERS)
  readonly #counts = { searched: 0, found: 0, skipped: 0 }
  #unreported = { sinceMs: performance.now(), blocks: 0, bytes: 0 }

  /** @param query - its path must be clean, and lead to `content` */
  constructor(content: OpenContent, query: FindQuery, limits: Partial<typeof LIMITS> = {}) {
    this.#content = content
    this.#query = query
    this.#limits = { ...LIMITS, ...limits }
    this.#matches = nameMatcher(query.name)
  }

  /** @throws {BadRequestError} if the path is no folder */
  async *[Symbol.asyncIterator](): AsyncGenerator<FindStep> {
    const { cid, blocks, signal } = this.#content
    const { path, limit } = this.#query
    if ((await describeLink({ name: '', cid, size: 0 }, blocks.read)).type !== 'directory')
      throw new BadRequestError(`${path} is not a folder`)
    const counts = this.#counts
    using deadline = new Deadline(this.#limits.ms, signal)
    let cutOff: FindStep['cutOff']
    try {
      for await (const step of this.#search(cid, path, [], deadline.signal)) {
        if (counts.found > limit) cutOff = 'limit'
        else if (counts.searched > this.#limits.entries || counts.skipped > this.#limits.skipped) cutOff = 'size'
        if (cutOff !== undefined) break
        this.#unreported = { sinceMs: performance.now(), blocks: 0, bytes: 0 }
        yield { ...step, searched: counts.searched }
      }
    } catch (error) {
      signal.throwIfAborted()
      if (!deadline.signal.aborted) throw error
      cutOff = 'time'
    }
    yield { searched: counts.searched, ...(cutOff && { cutOff }) }
  }

  /** @param names - the way from the top of the search to this folder */
  async *#search(
    folder: CID,
    path: string,
    names: readonly string[],
    signal: AbortSignal
  ): AsyncGenerator<Omit<FindStep, 'searched'>> {
    const { allowance, blocks } = this.#content
    const counts = this.#counts
    const before = counts.found + counts.skipped
    const skip = (where: string, error: unknown) => {
      signal.throwIfAborted()
      // This ends the search if a folder that it has entered has been denied since.
      blocks.guard?.list()
      counts.skipped++
      return { skipped: { path: where.toWellFormed(), error: errorMessage(error), errorCode: codeOf(error) ?? '' } }
    }
    try {
      for await (const batch of this.#batchesOf(folder, path, signal)) {
        const described = await this.#describe(batch, path, names, signal)
        for (const [at, { name, cid, isMatch }] of batch.entries()) {
          blocks.guard?.check(folder)
          const [entry, own] = [described[at]!, canName(path, name) ? childPath(path, name) : path]
          if (entry.status === 'rejected') {
            yield skip(own, entry.reason)
            continue
          }
          if (isMatch) {
            counts.found++
            yield { match: { ...entry.value, path: own.toWellFormed() } }
          }
          if (entry.value.type === 'directory' && !this.#fruitless.has(blockKey(cid)))
            yield* this.#search(cid, own, [...names, name], signal)
        }
        if (this.#isProgressDue()) yield {}
      }
    } catch (error) {
      yield skip(path, error)
    }
    // An inline CID can be as large as a block.
    if (counts.found + counts.skipped > before || folder.multihash.code === IDENTITY) return
    if (this.#fruitless.size < REMEMBERED_FOLDERS) allowance.hold(ENTRY_BYTES)
    this.#fruitless.set(blockKey(folder), true)
  }

  #isProgressDue(): boolean {
    const { sinceMs, blocks, bytes } = this.#unreported
    const isOverLimit = this.#counts.searched > this.#limits.entries
    return (
      isOverLimit || blocks > PROGRESS.blocks || bytes > PROGRESS.bytes || performance.now() - sinceMs > PROGRESS.ms
    )
  }

  /** Yields the entries that match, or that may be folders. Only their blocks must be read. */
  async *#batchesOf(folder: CID, path: string, signal: AbortSignal): AsyncGenerator<readonly Candidate[]> {
    const { allowance } = this.#content
    const links = entriesOf(folder, { allowance, read: (cid) => this.#read([cid], signal)[0]! }, signal)
    let [heldBytes, isDone] = [0, false]
    try {
      while (!isDone) {
        const batch: Candidate[] = []
        let work = 0
        for (let count = 0; count < BATCH.entries && batch.length < BATCH.blocks; count++) {
          const step = await links.next()
          if (step.done === true) {
            isDone = true
            break
          }
          const { name, cid, size } = step.value
          this.#counts.searched++
          work += ENTRY_BYTES + 2 * name.length
          // A name that no path can express may be megabytes long. It is reported without being compared.
          const isMatch = !canName(path, name) || this.#matches(name)
          if (isMatch || (cid.code === DAG_PB && !this.#fruitless.has(blockKey(cid))))
            batch.push({ name, cid, size, isMatch })
        }
        allowance.hold(work - heldBytes)
        heldBytes = work
        this.#unreported.bytes += work
        await allowance.turn(work)
        signal.throwIfAborted()
        yield batch
      }
    } finally {
      allowance.hold(-heldBytes)
      await links.return(undefined)
    }
  }

  #describe(batch: readonly Link[], path: string, names: readonly string[], signal: AbortSignal) {
    const nodes = batch.map(({ cid }) => cid).filter(({ code }) => code === DAG_PB)
    const reads = this.#read(nodes, signal)
    const describe = async (link: Link): Promise<ContentEntry> => {
      if (!canName(path, link.name))
        throw new BadRequestError(`no path can name its entry ${JSON.stringify(link.name.slice(0, 80))}`)
      this.#content.refuseEntry(...names, link.name)
      this.#content.blocks.guard?.check(link.cid)
      return await describeLink(link, (cid) => reads[nodes.indexOf(cid)] ?? this.#read([cid], signal)[0]!)
    }
    return Promise.allSettled(batch.map(describe))
  }

  /** A block whose holders are down must not use up the time of the whole search. */
  #read(cids: readonly CID[], signal: AbortSignal): readonly Promise<Uint8Array>[] {
    if (cids.length === 0) return []
    const { blockMs } = this.#limits
    const late = () => new ApiError('ipfs-timeout', `a block has not arrived within ${blockMs / 1000} seconds`)
    const deadline = new Deadline(blockMs, signal, late)
    const reads = this.#content.blocksUntil(deadline.signal).readEach!(cids).map(async (read) => {
      try {
        const bytes = await read
        this.#unreported.blocks++
        this.#unreported.bytes += bytes.length
        return bytes
      } catch (error) {
        throw deadline.signal.reason ?? error
      }
    })
    void Promise.allSettled(reads).then(() => deadline[Symbol.dispose]())
    return reads
  }
}
