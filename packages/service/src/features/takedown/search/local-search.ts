/**
 * Searches this peer's own blocks for the roots that contain a given block. Any server can request this search
 * (`cluster-search.ts`).
 */

import { Semaphore } from '@quorate/base'
import { ApiError, type CidString, type TreeEntry } from '@quorate/client/api'
import type { PinRoot } from '@quorate/ipfs'
import type { LocalSearch, ServerSearch } from '@quorate/ports'
import { MAX_ROOTS } from '../../../cluster/rpc/schemas.ts'
import { memberIn } from '../../../pins/holders.ts'
import { concerns } from '../../../pins/tracker/decide.ts'
import type { PeerParts } from '../../feature.ts'
import { MAX_REPORT_ENTRIES, searchMethods } from '../calls.ts'
import { stepsOf } from '../steps.ts'
import { entriesContaining } from './tree-entries.ts'

/** Maximum number of roots that one search may find, because they are all kept in memory. */
export const MAX_FOUND = 250_000
export const TOO_MANY_FOUND = `more than ${MAX_FOUND} pins contain the block, and the others are not listed`
const CONCURRENT_SEARCHES = 2
const WAITING_SEARCHES = 32
const PAGE_ROOTS = 256
const PAGE_MS = 500

export interface LocalSearchComponents
  extends Pick<PeerParts, 'id' | 'rpc' | 'connector' | 'pins' | 'ownPins' | 'tracker' | 'api' | 'members'> {
  readonly serverSearch: Pick<ServerSearch, 'unlisted'>
  /** The folder for temporary files. */
  readonly folder: string
}

/** Creates the search for this peer, and registers the handler through which servers request it. */
export function createLocalSearch(parts: LocalSearchComponents): LocalSearch {
  const slots = new Semaphore(CONCURRENT_SEARCHES)
  const search: LocalSearch = async function* (cid, call = {}) {
    if (slots.waitingCount >= WAITING_SEARCHES)
      throw new ApiError('too-many-streams', `${WAITING_SEARCHES} searches are waiting already`)
    const progress = new Progress(Object.values(parts.tracker.count()).reduce((sum, count) => sum + count, 0))
    const work = (signal: AbortSignal): Promise<void> => slots.run(() => searchAll(parts, cid, progress, { signal }))
    for await (const _step of stepsOf(work, call.signal)) {
      do {
        const { fresh, files, searched, total } = progress
        const ofTrees = files.length > 0 && { files: files.splice(0, MAX_REPORT_ENTRIES) }
        yield { found: fresh.splice(0, MAX_ROOTS), ...ofTrees, searched, total }
      } while (progress.fresh.length + progress.files.length > 0)
    }
  }
  parts.rpc.handleStream(
    searchMethods.here,
    async function* ({ cid }, { signal }) {
      for await (const step of search(cid, { signal })) yield { ...step, found: [...step.found] }
    },
    0
  )
  return search
}

class Progress {
  /** The roots that have been found but not reported yet. */
  readonly fresh: CidString[] = []
  /** The entries of trees that have been found but not reported yet. */
  readonly files: TreeEntry[] = []
  searched = 0
  /** The number of roots to search, which is an estimate until the search ends. `searched <= total` always holds. */
  total: number
  readonly #found = new Set<CidString>()

  constructor(total: number) {
    this.total = total
  }

  add(found: readonly CidString[], searched: number): void {
    this.searched += searched
    this.total = Math.max(this.total, this.searched)
    for (const cid of found) {
      if (this.#found.has(cid)) continue
      if (this.#found.size === MAX_FOUND) throw new Error(TOO_MANY_FOUND)
      this.#found.add(cid)
      this.fresh.push(cid)
    }
  }
}

async function searchAll(
  { id, connector, pins, ownPins, serverSearch, folder, api, members }: LocalSearchComponents,
  block: CidString,
  progress: Progress,
  call: { readonly signal: AbortSignal }
): Promise<void> {
  call.signal.throwIfAborted()
  await pins.refresh('default', call)
  await using search = (await connector.embedded?.openSearch?.(block)) ?? connector.kubo?.openSearch?.(block, folder)
  if (search === undefined) throw new Error('its IPFS node cannot search')
  for await (const page of inPages(ownPins.list(call))) {
    // The embedded node searches every pin in full, because it may have blocks of a pin whose holders are down. With
    // Kubo that would cost a request for each pin, so for pins that this peer does not hold, only the root is compared.
    const roots = page.map(
      (pin): PinRoot => ({
        cid: pin.cid,
        mode: connector.embedded || concerns(pin, memberIn(members, id)) ? pin.mode : 'direct'
      })
    )
    progress.add(await search.among(roots, call), page.filter((pin) => concerns(pin, memberIn(members, id))).length)
  }
  // Also search the pins that only the IPFS node has, such as the only copy of a pin that is moving to another peer.
  // The search remembers the roots from above, and does not walk them again.
  for await (const roots of inPages(connector.pinLs(call))) progress.add(await search.among(roots, call), 0)
  for await (const roots of serverSearch.unlisted(call)) progress.add(await search.among(roots, call), roots.length)
  for await (const entry of entriesContaining({ trees: api.trees, connector, search, block, ...call }))
    progress.files.push(entry)
  progress.total = progress.searched
}

/**
 * Groups items into pages. The page size doubles while pages are processed quickly, and drops back to 1 after a slow
 * page, so that progress is reported regularly even for large pins.
 */
export async function* inPages<T>(items: AsyncIterable<T>): AsyncGenerator<T[]> {
  const page: T[] = []
  let length = 1
  for await (const item of items) {
    if (page.push(item) < length) continue
    const startMs = performance.now()
    yield page.splice(0)
    length = performance.now() - startMs > PAGE_MS ? 1 : Math.min(2 * length, PAGE_ROOTS)
  }
  yield page
}
