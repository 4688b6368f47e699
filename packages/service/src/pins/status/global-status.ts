/**
 * Combines the status reports of all peers into the status of the cluster. A peer that does not respond is shown with
 * an error. Called by `cluster-status.ts`.
 *
 * Each peer's list is sorted by CID, and the lists are merged as they arrive, so a list of a million pins never has to
 * fit into memory. A peer may leave out its *settled* copies, whose status follows from the pin alone (`pinned`,
 * `remote` or `sharded`).
 */

import type {
  CidString,
  GlobalPinInfo,
  PeerIdString,
  Pin,
  PinInfoShort,
  StatusCounts,
  TrackerStatus
} from '@quorate/client/api'
import { isPrivate } from '@quorate/client/api'
import type { CopyLabel, CopyPage, Member, PinRecord, UnsettledCopy } from '@quorate/ports'
import { decodePin } from '../../state/pins/pin-codec.ts'
import { concerns, settledStatus } from '../tracker/decide.ts'
import { mergePages, noPages } from '../tracker/merge.ts'
import { nextOfSettled } from '../tracker/next-step.ts'
import type { ContentGap } from './shard-chain.ts'
import { shortOf } from './status-pages.ts'

/** A peer that does not answer within this time is shown as unreachable. */
export const STATUS_TIMEOUT_MS = 5_000
/**
 * The timeout for a peer that is already known to have failed. It is long enough to connect if the peer has just come
 * back. It is short because it delays every status request for as long as the peer is down.
 */
export const FAILED_TIMEOUT_MS = 1_000

const noAddresses: readonly string[] = []

export type PeerLabel = Pick<Member, 'id' | 'peername' | 'storing' | 'skipsPrivate'>

/**
 * Builds the status of a copy that its peer has not reported. The peer was not asked, did not respond, or left the copy
 * out because it is settled.
 */
export function synthesize(
  label: Pick<PeerLabel, 'peername'> & Partial<CopyLabel>,
  status: TrackerStatus,
  error: string,
  timestampMs: number,
  next: string
): PinInfoShort {
  return {
    peername: label.peername,
    ipfsPeerId: label.ipfsPeerId,
    ipfsPeerAddresses: label.ipfsPeerAddresses ?? noAddresses,
    status,
    timestampMs,
    error,
    next,
    attemptCount: 0,
    priorityPin: false
  }
}

/**
 * If the peer is a storing member, marks its copy as such and replaces the name that it reported with the name that the
 * cluster has recorded.
 */
export const markedAs = ({ peername, storing }: PeerLabel, copy: PinInfoShort): PinInfoShort =>
  storing === undefined ? copy : { ...copy, peername, storing }

/**
 * Replaces the status of a sharded root with `gap`, which explains why the content may be incomplete. Only `sharded`
 * and `remote` are replaced, so a peer's own pending operation or error stays visible.
 */
export const withGap = (copy: PinInfoShort, gap: ContentGap | undefined): PinInfoShort =>
  gap === undefined || (copy.status !== 'sharded' && copy.status !== 'remote')
    ? copy
    : { ...copy, status: gap.status, error: gap.reason, next: gap.next }

/** Builds the cluster-wide status of a CID from its pin, if there is one, and the status on each peer. */
export function globalOf(
  cid: CidString,
  pin: Pick<Pin, 'name' | 'allocations' | 'origins' | 'timestampMs' | 'metadata' | 'private'> | undefined,
  peerMap: Record<PeerIdString, PinInfoShort>,
  nowMs: number
): GlobalPinInfo {
  return {
    cid,
    name: pin?.name ?? '',
    allocations: pin?.allocations ?? [],
    origins: pin?.origins ?? [],
    createdMs: pin?.timestampMs ?? nowMs,
    metadata: pin?.metadata ?? {},
    peerMap,
    ...(pin !== undefined && isPrivate({ ...pin, cid }) && { private: true })
  }
}

export function sumCounts(counts: readonly StatusCounts[]): StatusCounts {
  const sum: Partial<Record<TrackerStatus, number>> = {}
  for (const copies of counts) {
    for (const [status, count] of Object.entries(copies) as [TrackerStatus, number][])
      sum[status] = (sum[status] ?? 0) + count
  }
  return sum
}

/**
 * Number of pins in each page of results. It is small so that the objects are short-lived. V8's garbage collector would
 * copy the objects of a large page several times before freeing them.
 */
const PINS_AT_ONCE = 32

/** The list of copies from one peer. */
export interface Listing {
  readonly label: PeerLabel
  readonly pages: AsyncIterable<CopyPage>
}

export interface MergeOptions {
  /** Builds the status of `pin` on a peer whose list has failed with `error`. */
  readonly describeFailure: (peer: PeerLabel, error: unknown, pin: Pin) => PinInfoShort | Promise<PinInfoShort>
  /** The pinset, from which the settled copies are derived for the peers that leave them out. */
  readonly pinset?: AsyncIterable<readonly PinRecord[]>
  /**
   * The roots of sharded content. They are needed only if neither `pinset` nor the peers' lists contain them. A root is
   * shown only if `gapOf` finds a problem with it.
   */
  readonly roots?: AsyncIterable<readonly PinRecord[]> | undefined
  /**
   * Returns why sharded content may be incomplete, or undefined if it is complete.
   *
   * @default all sharded content is treated as complete
   */
  readonly gapOf?: (root: Pin) => Promise<ContentGap | undefined>
  /** If set, the result starts after the pin with this ID, even if a peer sends earlier pins. */
  readonly after?: string | undefined
  /** The statuses to list, or undefined for all statuses. */
  readonly filter?: ReadonlySet<TrackerStatus> | undefined
  /**
   * If true, a peer that does not list a pin is shown as `remote`, provided that the pin is allocated only to other
   * peers. This is needed because clients list only the pins that they hold.
   */
  readonly withRemote?: boolean
}

/** Builds the status of a settled copy, which `peer` has left out of its list. */
function settledCopy(pin: Pin, peer: PeerLabel, label: CopyLabel | PeerLabel): PinInfoShort {
  const status = settledStatus(pin, peer)
  return synthesize(label, status, '', pin.timestampMs, nextOfSettled(status))
}

/** The state of one peer's list while it is being read. */
class PeerList {
  readonly label: PeerLabel
  failure: { readonly error: unknown } | undefined
  /** If the list has failed, the status to show for this peer on the pin that is being processed. */
  unknownCopy: PinInfoShort | undefined
  /**
   * The peer name and IPFS addresses to use for the copies that the peer leaves out. Undefined if the peer lists all
   * its copies.
   */
  #others: CopyLabel | undefined

  constructor(label: PeerLabel) {
    this.label = label
  }

  async *untilFailure(pages: AsyncIterable<CopyPage>): AsyncGenerator<readonly UnsettledCopy[]> {
    try {
      for await (const page of pages) {
        this.#others = page.others ?? this.#others
        yield page.copies
      }
    } catch (error) {
      this.failure = { error }
    }
  }

  /**
   * Returns the status of a pin on this peer, either as the peer listed it or, for a settled copy that it left out,
   * derived from the pin.
   *
   * @param isStored - true if the pin was read from the pinset
   */
  copyOf(
    pin: Pin,
    listed: UnsettledCopy | undefined,
    isStored: boolean,
    gap: ContentGap | undefined
  ): PinInfoShort | undefined {
    if (listed !== undefined) return withGap(shortOf(listed.copy, listed.timestampMs), gap)
    if (this.failure !== undefined) return undefined
    const label = (isStored ? this.#others : undefined) ?? (gap && this.label)
    return label && withGap(settledCopy(pin, this.label, label), gap)
  }
}

/** The items for one pin ID: from the pinset, from the roots of sharded content, and from each peer's list. */
type Row = readonly [stored: PinRecord | undefined, root: PinRecord | undefined, ...(UnsettledCopy | undefined)[]]

/**
 * Decodes the pin of a row. Returns undefined if the row's ID is not greater than `after`, or if the row has no pin
 * record because the CID was pinned after the pinset was read.
 */
function pinOf(row: Row, after: string): Pin | undefined {
  const found = row.find((item) => item?.record !== undefined)
  return found === undefined || found.id <= after ? undefined : decodePin(found.record!).pin
}

const remoteCopy = (pin: Pin, label: PeerLabel): PinInfoShort | undefined =>
  (pin.allocations.length > 0 ? !pin.allocations.includes(label.id) : settledStatus(pin, label) === 'remote')
    ? synthesize(label, 'remote', '', pin.timestampMs, nextOfSettled('remote'))
    : undefined

/**
 * Merges the lists of all peers. If a peer's list fails, all later pins show that peer as `cluster_error`, with the
 * reason.
 *
 * @throws the first peer's error if all lists have failed. Ending normally would wrongly suggest that there are no more
 *   pins
 */
export async function* mergeListings(
  listings: readonly Listing[],
  options: MergeOptions
): AsyncGenerator<readonly GlobalPinInfo[]> {
  const { pinset = noPages<PinRecord>(), roots = noPages<PinRecord>() } = options
  const lists = listings.map(({ label }) => new PeerList(label))
  const haveAllFailed = (): boolean => lists.every(({ failure }) => failure !== undefined)
  const copies = lists.map((list, at) => list.untilFailure(listings[at]!.pages))
  for await (const page of mergePages([pinset, roots, ...copies])) {
    if (haveAllFailed()) break
    yield* describeRows(page, lists, options)
  }
  if (lists.length > 0 && haveAllFailed()) throw lists[0]!.failure!.error
}

/**
 * Converts merged rows into cluster-wide statuses. It awaits only for sharded content and for failed peers, because a
 * promise for every pin would slow the list down.
 */
async function* describeRows(
  rows: readonly Row[],
  lists: readonly PeerList[],
  options: MergeOptions
): AsyncGenerator<readonly GlobalPinInfo[]> {
  const { describeFailure, gapOf, after = '' } = options
  const failed = lists.filter(({ failure }) => failure !== undefined)
  let infos: GlobalPinInfo[] = []
  for (const row of rows) {
    if (infos.length === PINS_AT_ONCE) {
      yield infos
      infos = []
    }
    const pin = pinOf(row, after)
    if (pin === undefined) continue
    const gap = pin.type === 'meta-pin' ? await gapOf?.(pin) : undefined
    for (const list of failed) list.unknownCopy = await describeFailure(list.label, list.failure!.error, pin)
    const info = combineCopies(pin, row, gap, lists, options)
    if (info !== undefined) infos.push(info)
  }
  yield infos
}

/** Combines the statuses of one pin on all peers. Returns undefined if none of them matches the filter. */
function combineCopies(
  pin: Pin,
  row: Row,
  gap: ContentGap | undefined,
  lists: readonly PeerList[],
  { filter, withRemote = false }: MergeOptions
): GlobalPinInfo | undefined {
  const peerMap: Record<PeerIdString, PinInfoShort> = {}
  let isListed = false
  for (const [at, list] of lists.entries()) {
    const { label } = list
    let copy = list.copyOf(pin, row[2 + at] as UnsettledCopy | undefined, row[0] !== undefined, gap)
    if (copy !== undefined) {
      if (filter?.has(copy.status) === false) continue
      isListed = true
    } else if (list.failure !== undefined) {
      copy = list.unknownCopy
      isListed ||= filter?.has('cluster_error') !== false && concerns(pin, label)
    } else if (withRemote) copy = remoteCopy(pin, label)
    if (copy !== undefined) peerMap[label.id] = markedAs(label, copy)
  }
  return isListed ? globalOf(pin.cid, pin, peerMap, pin.timestampMs) : undefined
}
