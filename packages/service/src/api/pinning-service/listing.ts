/**
 * Implements `GET /pins` of the Pinning Service API, which returns the newest pins that match a query. Called by
 * `pinning-api.ts`.
 *
 * For the operators, it asks the peers only for the copies that are not pinned yet, and takes everything else from this
 * peer's pinset. So each page costs one scan of the local pinset, unless the query names specific CIDs.
 */

import { BadRequestError, type CidString, type Pin, PinNotFoundError, parseCid, parseTime } from '@quorate/client/api'
import type { ClusterPeer } from '@quorate/ports'
import { orBadRequest } from '@quorate/rules'
import { approximateBytes } from '../../state/pins/recent-list.ts'
import {
  createdOf,
  decidingCopies,
  detailsOf,
  jsonObject,
  type RequestState,
  type RequestStatus,
  readMeta,
  requestStatuses,
  requestStatusOf,
  unfinishedStates,
  withNanoseconds
} from './objects.ts'

const DEFAULT_LIMIT = 10
const MAX_LIMIT = 1000
/** Approximate maximum size of the pins in one page. A thousand ordinary pins take half of this size. */
const PAGE_BYTES = 1024 * 1024

interface ListTime {
  readonly ms: number
  /** The time with nanoseconds, in the format that `createdOf` returns. */
  readonly text: string
}

export interface ListQuery {
  readonly cids: ReadonlySet<CidString>
  readonly hasName: (name: string) => boolean
  readonly statuses: ReadonlySet<RequestStatus>
  readonly before: ListTime | undefined
  readonly after: ListTime | undefined
  readonly limit: number
  readonly meta: Readonly<Record<string, string>>
}

type ListedPin = Pick<Pin, 'cid' | 'type' | 'name' | 'origins' | 'metadata' | 'allocations' | 'timestampMs' | 'private'>

export interface Listed extends RequestState {
  readonly pin: ListedPin
}

/**
 * Returns one page of matching pins, newest first. `count` is the total number of matches, including the ones beyond
 * the page.
 *
 * @param isOwner - whether `peer` is restricted to the pins of one owner
 */
export async function listPins(
  peer: ClusterPeer,
  query: ListQuery,
  isOwner: boolean,
  signal: AbortSignal
): Promise<{ readonly count: number; readonly page: readonly Listed[] }> {
  const newest = new NewestItems(query.limit)
  const candidates =
    query.cids.size > 0 ? pinsOf(peer, query.cids, signal) : (isOwner ? ownedPins : allPins)(peer, signal)
  for await (const candidate of candidates) {
    const { pin, status } = candidate
    if (pin.type === 'pin' && query.statuses.has(status) && matches(pin, query)) newest.add(candidate)
  }
  return { count: newest.count, page: newest.page() }
}

type Candidate = Omit<Listed, 'created'>

async function* pinsOf(
  peer: ClusterPeer,
  cids: ReadonlySet<CidString>,
  signal: AbortSignal
): AsyncGenerator<Candidate> {
  for (const cid of cids) {
    try {
      const { pin } = await peer.pins.allocation(cid, 'default', { signal })
      const info = await peer.pins.status(cid, { local: false }, { signal })
      yield { pin, status: requestStatusOf(info), details: detailsOf(info) }
    } catch (error) {
      if (!(error instanceof PinNotFoundError)) throw error
    }
  }
}

/**
 * Yields an owner's pins with their status. It makes a single status request, because for an owner every such request
 * asks the peers about all of the owner's pins, whatever the filter is.
 */
async function* ownedPins(peer: ClusterPeer, signal: AbortSignal): AsyncGenerator<Candidate> {
  for await (const page of peer.pins.statusAll({ local: false, filter: undefined }, { signal }))
    for (const info of page) {
      const { cid, name, origins, metadata, allocations, createdMs: timestampMs } = info
      const pin = {
        cid,
        type: 'pin' as const,
        name,
        origins,
        metadata,
        allocations,
        timestampMs,
        private: info.private
      }
      yield { pin, status: requestStatusOf(info), details: detailsOf(info) }
    }
}

async function* allPins(peer: ClusterPeer, signal: AbortSignal): AsyncGenerator<Candidate> {
  const unfinished = new Map<CidString, RequestStatus>()
  for await (const page of peer.pins.statusAll({ local: false, filter: unfinishedStates }, { signal }))
    for (const info of page) if (decidingCopies(info).length > 0) unfinished.set(info.cid, requestStatusOf(info))
  const { peerMap } = await peer.pins.statusCount({ local: false }, { signal })
  const confirming = new Set(
    Object.entries(peerMap).flatMap(([id, { error, copies }]) => (error === '' && !copies.cluster_error ? [id] : []))
  )
  for await (const pin of peer.pins.allocations('linearizable', { signal })) {
    // As in the response for a single pin, the status is `pinned` only if at least one holder responds and can confirm
    // its copy.
    const isConfirmed =
      pin.allocations.length === 0 ? confirming.size > 0 : pin.allocations.some((id) => confirming.has(id))
    yield { pin, status: unfinished.get(pin.cid) ?? (isConfirmed ? 'pinned' : 'queued') }
  }
}

function matches(pin: ListedPin, { hasName, meta, before, after }: ListQuery): boolean {
  if (before !== undefined && compareCreated(pin, before) >= 0) return false
  if (after !== undefined && compareCreated(pin, after) <= 0) return false
  return hasName(pin.name) && Object.entries(meta).every(([key, value]) => pin.metadata[key] === value)
}

/**
 * Compares the creation time of a pin with a time from the query. The digits below a millisecond require a hash, so
 * they are computed only if the milliseconds are equal.
 */
function compareCreated(pin: ListedPin, { ms, text }: ListTime): number {
  if (pin.timestampMs !== ms) return pin.timestampMs - ms
  const created = createdOf(pin)
  return created < text ? -1 : created > text ? 1 : 0
}

/** Keeps the newest items of a long list in little memory. */
class NewestItems {
  readonly #limit: number
  #items: Listed[] = []
  /** The size of the items that were added since the list was last trimmed to one page. */
  #addedBytes = 0
  /** The creation time of the oldest item on the page, once the page is full. Older candidates are only counted. */
  #oldestMs = Number.NEGATIVE_INFINITY
  count = 0

  constructor(limit: number) {
    this.#limit = limit
  }

  add(candidate: Candidate): void {
    const { pin } = candidate
    this.count++
    if (pin.timestampMs < this.#oldestMs) return
    this.#items.push({ ...candidate, created: createdOf(pin) })
    this.#addedBytes += approximateBytes(pin)
    if (this.#items.length < 4 * this.#limit + 16 && this.#addedBytes < PAGE_BYTES) return
    this.#items = this.page()
    this.#addedBytes = 0
  }

  /**
   * Returns the newest items, up to the limit, or fewer if the pins are large. The caller requests the next page by the
   * creation time of the last item. All items with that same time are therefore included, even beyond the limit.
   */
  page(): Listed[] {
    const sorted = this.#items.sort((a, b) => (a.created < b.created ? 1 : a.created > b.created ? -1 : 0))
    let end = 0
    for (let bytes = 0; end < sorted.length && end < this.#limit && bytes < PAGE_BYTES; end++)
      bytes += approximateBytes(sorted[end]!.pin)
    const isFull = end === this.#limit || end < sorted.length
    while (end < sorted.length && sorted[end]!.created === sorted[end - 1]!.created) end++
    if (isFull) this.#oldestMs = sorted[end - 1]!.pin.timestampMs
    return sorted.slice(0, end)
  }
}

/** Parses the query of `GET /pins`. @throws {BadRequestError} with a message that names the invalid parameter */
export function readListQuery(query: URLSearchParams): ListQuery {
  const limit = Number(query.get('limit') || DEFAULT_LIMIT)
  if (!Number.isInteger(limit) || limit < 1 || limit > MAX_LIMIT)
    throw new BadRequestError(`limit must be a whole number from 1 to ${MAX_LIMIT}`)
  const meta = query.get('meta') || '{}'
  return {
    cids: new Set(wordsOf(query, 'cid').map((text) => orBadRequest('cid', () => parseCid(text)))),
    hasName: nameTest(query.get('name') ?? '', query.get('match') || 'exact'),
    statuses: readStatuses(wordsOf(query, 'status')),
    before: readTime(query, 'before'),
    after: readTime(query, 'after'),
    limit,
    meta: readMeta(jsonObject(meta, 'meta'))
  }
}

/** Returns the items of a comma-separated parameter. The parameter may occur more than once. */
const wordsOf = (query: URLSearchParams, name: string): string[] =>
  query.getAll(name).flatMap((list) => list.split(',').filter((word) => word !== ''))

function readStatuses(words: readonly string[]): ReadonlySet<RequestStatus> {
  const unknown = words.find((word) => !requestStatuses.includes(word as RequestStatus))
  if (unknown !== undefined)
    throw new BadRequestError(`status: ${JSON.stringify(unknown)} is none of ${requestStatuses.join(', ')}`)
  return new Set(words.length === 0 ? ['pinned'] : (words as RequestStatus[]))
}

function nameTest(name: string, match: string): (other: string) => boolean {
  if (name === '') return () => true
  const lower = name.toLowerCase()
  switch (match) {
    case 'exact':
      return (other) => other === name
    case 'iexact':
      return (other) => other.toLowerCase() === lower
    case 'partial':
      return (other) => other.includes(name)
    case 'ipartial':
      return (other) => other.toLowerCase().includes(lower)
    default:
      throw new BadRequestError(`match: ${JSON.stringify(match)} is none of exact, iexact, partial, ipartial`)
  }
}

function readTime(query: URLSearchParams, name: string): ListTime | undefined {
  const text = query.get(name) ?? ''
  if (text === '') return undefined
  const ms = orBadRequest(name, () => parseTime(text)) ?? 0
  const digits = /[.,]\d{3}(\d{0,6})/.exec(text)?.[1] ?? ''
  return { ms, text: withNanoseconds(ms, digits.padEnd(6, '0')) }
}
