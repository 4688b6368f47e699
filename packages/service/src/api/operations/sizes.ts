/**
 * The API operations that report the sizes of pins. The pinset does not contain sizes. Each holder knows the sizes of
 * its own copies, so the holders are asked.
 *
 * A storing member is not trusted, and may report false sizes. Its report is used only for a pin that is allocated to
 * it and to no member with full rights. Such a size is labelled with the member's ID (`reportedBy`), and is never
 * ranked together with the sizes from trusted members.
 */

import { type AbortOptions, Deadline, each, errorCode, errorMessage, threadTurns } from '@quorate/base'
import {
  ApiError,
  type LargestPins,
  type PeerIdString,
  type Pin,
  parseCid,
  type SizedPin,
  type SizeGap,
  type SizesQuery
} from '@quorate/client/api'
import type { IpfsConnector, LargestQuery, MeasuredPin, PinSizes } from '@quorate/ipfs'
import type { LargestCall, Member, Members, Pins, SizesApi } from '@quorate/ports'
import { MAX_LARGEST, rpcMethods } from '../../cluster/rpc/methods.ts'
import type { PeerRpc } from '../../cluster/rpc/peer-rpc.ts'
import { MAX_CIDS } from '../../cluster/rpc/schemas.ts'
import { sizesAt } from '../../pins/copies/ask.ts'
import { concerns } from '../../pins/tracker/decide.ts'
import { approximateBytes } from '../../state/pins/recent-list.ts'

/**
 * Limits on the number of pins, and on their memory, in one page of a list. The sizes for a page are requested
 * together.
 */
const PAGE_PINS = MAX_CIDS / 2
const PAGE_BYTES = 1024 * 1024
/** The size of a pin is reported as unknown after this many holders have responded without it. */
const MAX_HOLDERS_ASKED = 5
const LOOK_UP_TIMEOUT_MS = 5000
/** Timeout for requesting a holder's largest pins. It is long, because the holder reads the sizes of all its pins. */
const SCAN_TIMEOUT_MS = 120_000
/**
 * Limits on the total time and on the number of requests for the largest pins of one storing member, so that it cannot
 * stall the list.
 */
const STORING_TIMEOUT_MS = 15_000
const STORING_CALLS = 2
const CONCURRENT_MEMBERS = 16
const CONCURRENT_READS = 32

export interface SizeOperationsComponents {
  readonly members: Pick<Members, 'list'>
  readonly pins: Pick<Pins, 'get' | 'list' | 'refresh'>
  readonly connector: Pick<IpfsConnector, 'sizes'>
  readonly rpc: Pick<PeerRpc, 'call' | 'handle'>
}

type KnownSize = SizedPin & { readonly bytes: number }

export class SizeOperations implements SizesApi {
  readonly #parts: SizeOperationsComponents
  readonly #id: PeerIdString

  /** Registers the RPC methods through which other peers request sizes from this peer. */
  constructor(components: SizeOperationsComponents, id: PeerIdString) {
    this.#parts = components
    this.#id = id
    components.rpc.handle(rpcMethods.ipfs.sizes, async ({ pins }, { signal }) => ({
      bytes: (await sizesAt({ ...this.#parts, id: this.#id }, id, pins, { signal })).map((bytes) => bytes ?? null)
    }))
    components.rpc.handle(rpcMethods.ipfs.largest, async (query, { signal }) => {
      const { pins, isComplete } = await this.#largestAt(id, query, { signal })
      return { pins: [...pins], isComplete }
    })
  }

  async *list({ cids, filter }: SizesQuery, call: AbortOptions = {}): AsyncIterable<readonly SizedPin[]> {
    const { pins } = this.#parts
    const holders = this.#holders().filter(({ id, status }) => id === this.#id || status === 'alive')
    await pins.refresh(cids.length > 0 ? 'default' : 'local', call)
    const listed =
      cids.length > 0
        ? await Promise.all(cids.map((cid) => pins.get(cid)))
        : threadTurns.pace(pins.list(call), CONCURRENT_READS)
    const failed = new Set<PeerIdString>()
    let page: Pin[] = []
    let bytes = 0
    for await (const pin of listed) {
      if (pin === undefined || filter?.has(pin.type) === false) continue
      bytes += approximateBytes(pin)
      if (page.push(pin) < PAGE_PINS && bytes < PAGE_BYTES) continue
      yield await this.#lookUp(page, holders, failed, call)
      page = []
      bytes = 0
    }
    if (page.length > 0) yield await this.#lookUp(page, holders, failed, call)
  }

  /**
   * Gets the sizes of pins. It asks one holder of each pin, and then the next holder for each size that is still
   * unknown.
   *
   * @param failed - the peers whose requests have failed, which are not asked again. New failures are added to this set
   */
  async #lookUp(
    pins: readonly Pin[],
    holders: readonly Member[],
    failed: Set<PeerIdString>,
    call: AbortOptions
  ): Promise<SizedPin[]> {
    const storing = this.#storing()
    const rows = pins.map((pin) => ({
      sized: { pin, bytes: undefined } as SizedPin,
      sources: holders
        .values()
        .filter((one) => !failed.has(one.id) && concerns(pin, one) && isSourceOf(pin, one.id, storing)),
      answers: 0
    }))
    for (;;) {
      const open = rows.filter(({ sized, answers }) => sized.bytes === undefined && answers < MAX_HOLDERS_ASKED)
      const byPeer = Map.groupBy(open, ({ sources }) => sources.next().value?.id)
      byPeer.delete(undefined)
      if (byPeer.size === 0) return rows.map(({ sized }) => sized)
      const ask = async (peer: PeerIdString, asked: typeof rows): Promise<void> => {
        const roots = asked.map(({ sized: { pin } }) => ({ cid: pin.cid, mode: pin.mode }))
        using deadline = new Deadline(LOOK_UP_TIMEOUT_MS, call.signal)
        const sizes = await sizesAt({ ...this.#parts, id: this.#id }, peer, roots, { signal: deadline.signal })
        for (const [at, row] of asked.entries()) {
          const bytes = sizes[at]
          row.answers++
          if (bytes !== undefined) row.sized = { ...row.sized, bytes, ...(storing.has(peer) && { reportedBy: peer }) }
        }
      }
      await Promise.all([...byPeer].map(([peer, asked]) => ask(peer!, asked).catch(() => failed.add(peer!))))
      call.signal?.throwIfAborted()
    }
  }

  async largest(limit: number, call: LargestCall = {}): Promise<LargestPins> {
    const holders = this.#holders()
    await this.#parts.pins.refresh('default', call)
    const storing = this.#storing()
    const share = Math.ceil(limit / Math.max(1, storing.size))
    let pins: readonly KnownSize[] = []
    const reported: KnownSize[] = []
    const gaps: SizeGap[] = []
    const ask = async ({ id, status }: Member): Promise<string | undefined> => {
      if (id !== this.#id && status !== 'alive') return 'it is down'
      const onlyStores = storing.has(id)
      const { found, isComplete } = await this.#largestOf(id, onlyStores ? share : limit, storing, call)
      if (onlyStores) reported.push(...found.map((sized) => ({ ...sized, reportedBy: id })))
      else pins = largestFirst([...pins, ...found]).slice(0, limit)
      return isComplete ? undefined : 'it has not measured all of its pins yet'
    }
    await each(holders, CONCURRENT_MEMBERS, async (member) => {
      const reason = await ask(member).catch(reasonOf)
      call.signal?.throwIfAborted()
      if (reason !== undefined) gaps.push({ peer: member.id, peername: member.peername, reason })
    })
    return { pins, reported: largestFirst(reported), gaps: gaps.sort((a, b) => (a.peer < b.peer ? -1 : 1)) }
  }

  /**
   * Returns the largest pins of one holder that are in the pinset. The holder's IPFS node may also have other pins,
   * such as removed pins that the trash retains, and these are filtered out.
   */
  async #largestOf(
    peer: PeerIdString,
    limit: number,
    storing: ReadonlySet<PeerIdString>,
    { includes = () => true, ...call }: LargestCall
  ): Promise<{ found: KnownSize[]; isComplete: boolean }> {
    const onlyStores = storing.has(peer)
    using deadline = new Deadline(onlyStores ? STORING_TIMEOUT_MS : Number.POSITIVE_INFINITY, call.signal)
    const { signal } = deadline
    const found: KnownSize[] = []
    let after: MeasuredPin | undefined
    for (let calls = 1; ; calls++) {
      // Request more pins than needed, because some may be filtered out. That costs little, and usually saves a second
      // scan on the holder.
      const query = { limit: calls === 1 ? Math.min(MAX_LARGEST, limit + 256) : MAX_LARGEST, after }
      const { pins: measured, isComplete } = await this.#largestAt(peer, query, { signal })
      for (let at = 0; at < measured.length && found.length < limit; at += CONCURRENT_READS) {
        signal.throwIfAborted()
        const known = await this.#inPinset(measured.slice(at, at + CONCURRENT_READS))
        found.push(...known.filter(({ pin }) => includes(pin) && (!onlyStores || isSourceOf(pin, peer, storing))))
      }
      // A storing member is asked only `STORING_CALLS` times. Any pins that it has not reported by then are smaller
      // than the many pins that it has reported and shares with other members.
      if (found.length >= limit || measured.length < query.limit || (onlyStores && calls === STORING_CALLS))
        return { found: found.slice(0, limit), isComplete }
      const last = measured.at(-1)!
      if (after !== undefined && (last.bytes > after.bytes || (last.cid === after.cid && last.mode === after.mode)))
        throw new Error('its list is not sorted')
      after = last
    }
  }

  async #inPinset(measured: readonly MeasuredPin[]): Promise<KnownSize[]> {
    const pins = await Promise.all(measured.map(({ cid }) => this.#parts.pins.get(parseCid(cid))))
    return measured.flatMap(({ mode, bytes }, at) => {
      const pin = pins[at]
      return pin?.mode === mode && pin.type !== 'meta-pin' ? [{ pin, bytes }] : []
    })
  }

  /**
   * Returns the members that store pins, with this peer first.
   *
   * @throws {ApiError} `forbidden` if this peer is a storing member, which may not ask for sizes
   */
  #holders(): Member[] {
    if (this.#storing().has(this.#id))
      throw new ApiError(
        'forbidden',
        'this member only stores, and cannot ask for the sizes of pins. Ask another member'
      )
    return this.#parts.members
      .list()
      .filter(({ holdsPins, status }) => holdsPins && status !== 'left')
      .sort((a, b) => Number(b.id === this.#id) - Number(a.id === this.#id))
  }

  #storing(): ReadonlySet<PeerIdString> {
    return new Set(this.#parts.members.list().flatMap(({ id, storing }) => (storing === undefined ? [] : [id])))
  }

  async #largestAt(peer: PeerIdString, query: LargestQuery, call: AbortOptions): ReturnType<PinSizes['largest']> {
    const { connector, rpc } = this.#parts
    if (peer === this.#id) return (await connector.sizes?.largest(query, call)) ?? { pins: [], isComplete: false }
    const request = { limit: query.limit, ...(query.after && { after: query.after }) }
    return await rpc.call(peer, rpcMethods.ipfs.largest, request, { ...call, timeoutMs: SCAN_TIMEOUT_MS })
  }
}

/**
 * Whether the size that a peer reports for a pin can be used. The peer must be a holder. A storing member qualifies
 * only if the pin is allocated to storing members alone.
 */
function isSourceOf(pin: Pin, peer: PeerIdString, storing: ReadonlySet<PeerIdString>): boolean {
  if (!concerns(pin, peer)) return false
  return !storing.has(peer) || (pin.allocations.length > 0 && pin.allocations.every((holder) => storing.has(holder)))
}

/** Sorts by size, largest first. If several holders reported a pin, only its largest size is kept. */
function largestFirst(sizes: readonly KnownSize[]): KnownSize[] {
  const seen = new Set<string>()
  return sizes
    .toSorted((a, b) => b.bytes - a.bytes || (a.pin.cid < b.pin.cid ? -1 : 1))
    .filter(({ pin }) => !seen.has(pin.cid) && seen.add(pin.cid))
}

const reasonOf = (error: unknown): string =>
  errorCode(error) === 'unknown-method' ? 'it is starting' : errorMessage(error).slice(0, 300)
