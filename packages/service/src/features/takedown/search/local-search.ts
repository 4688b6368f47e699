/** Finds the roots that contain a block, in the blocks of this peer. It answers `cluster-search.ts` of any server. */

import { type AbortOptions, Semaphore } from '@quorate/base'
import { ApiError, type CidString } from '@quorate/client/api'
import type { PinRoot } from '@quorate/ipfs'
import type { LocalSearch, ServerSearch } from '@quorate/ports'
import { MAX_ROOTS } from '../../../cluster/rpc/schemas.ts'
import { concerns } from '../../../pins/tracker/decide.ts'
import type { PeerParts } from '../../feature.ts'
import { searchMethods } from '../calls.ts'
import { stepsOf } from '../steps.ts'

/** The roots that a search has found are in memory. */
export const MAX_FOUND = 250_000
export const TOO_MANY_FOUND = `more than ${MAX_FOUND} pins contain the block, and the others are not listed`
const CONCURRENT_SEARCHES = 2
const WAITING_SEARCHES = 32
const PAGE_ROOTS = 256
const PAGE_MS = 500

export interface LocalSearchComponents
  extends Pick<PeerParts, 'id' | 'rpc' | 'connector' | 'pins' | 'ownPins' | 'tracker'> {
  readonly serverSearch: Pick<ServerSearch, 'unlisted'>
  /** For temporary files. */
  readonly folder: string
}

/** Also registers the RPC method that the servers call. */
export function createLocalSearch(parts: LocalSearchComponents): LocalSearch {
  const slots = new Semaphore(CONCURRENT_SEARCHES)
  const search: LocalSearch = async function* (cid, call = {}) {
    if (slots.waitingCount >= WAITING_SEARCHES)
      throw new ApiError('too-many-streams', `${WAITING_SEARCHES} searches are waiting already`)
    const progress = new Progress(Object.values(parts.tracker.count()).reduce((sum, count) => sum + count, 0))
    const work = (signal: AbortSignal): Promise<void> => slots.run(() => searchAll(parts, cid, progress, { signal }))
    for await (const _step of stepsOf(work, call.signal)) {
      do yield { found: progress.fresh.splice(0, MAX_ROOTS), searched: progress.searched, total: progress.total }
      while (progress.fresh.length > 0)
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
  /** Found, and not reported yet. */
  readonly fresh: CidString[] = []
  searched = 0
  /** An estimate until the end. `searched <= total` */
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
  { id, connector, pins, ownPins, serverSearch, folder }: LocalSearchComponents,
  block: CidString,
  progress: Progress,
  call: AbortOptions
): Promise<void> {
  call.signal?.throwIfAborted()
  await pins.refresh('default', call)
  await using search = (await connector.embedded?.openSearch?.(block)) ?? connector.kubo?.openSearch?.(block, folder)
  if (search === undefined) throw new Error('its IPFS node cannot search')
  for await (const page of inPages(ownPins.list(call))) {
    // The embedded node may have the blocks of a pin whose holders are down. Kubo needs a request to tell, so only the root is compared.
    const roots = page.map(
      (pin): PinRoot => ({ cid: pin.cid, mode: connector.embedded || concerns(pin, id) ? pin.mode : 'direct' })
    )
    progress.add(await search.among(roots, call), page.filter((pin) => concerns(pin, id)).length)
  }
  // Such as the only copy of a pin that is moving to another peer. The search remembers the others, and does not walk them again.
  for await (const roots of inPages(connector.pinLs(call))) progress.add(await search.among(roots, call), 0)
  for await (const roots of serverSearch.unlisted(call)) progress.add(await search.among(roots, call), roots.length)
  progress.total = progress.searched
}

/** The pages are short while the caller needs long for them, so that large pins show progress too. */
async function* inPages<T>(items: AsyncIterable<T>): AsyncGenerator<T[]> {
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
