/**
 * Combines the status reports of all peers into the status of the cluster. Peers that do not answer are shown with an error. Called by
 * `cluster-status.ts`.
 *
 * The lists of the peers are sorted by CID and merged as they arrive, so that a list of a million pins never has to fit into memory.
 */

import type {
  CidString,
  GlobalPinInfo,
  PeerIdString,
  Pin,
  PinInfoShort,
  StatusCounts,
  StoringCopies,
  TrackerStatus
} from '@quorate/client/api'
import type { CopyLabel, CopyPage, PinRecord, UnsettledCopy } from '@quorate/ports'
import { decodePin } from '../../state/pin-codec.ts'
import { concerns, settledStatus } from '../tracker/decide.ts'
import { mergePages, noPages } from '../tracker/merge.ts'
import { nextOfSettled } from '../tracker/next-step.ts'
import type { ContentGap } from './shard-chain.ts'
import { shortOf } from './status-pages.ts'

/** A peer that does not answer within this time is shown as unreachable. */
export const STATUS_TIMEOUT_MS = 5_000
/** For a peer that has failed. Enough to connect if it has just returned, and short, because each status waits for it as long as it is down. */
export const FAILED_TIMEOUT_MS = 1_000

const noAddresses: readonly string[] = []

export interface PeerLabel {
  readonly id: PeerIdString
  readonly peername: string
  /** See `Member`. */
  readonly storing?: StoringCopies | undefined
}

/** Creates the status of a peer that was not asked, did not answer, or left it out because it follows from the pin. */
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

/** Marks the copy of a member that only stores, and gives it the name that the cluster has recorded. */
export const markedAs = ({ peername, storing }: PeerLabel, copy: PinInfoShort): PinInfoShort =>
  storing === undefined ? copy : { ...copy, peername, storing }

/** What a peer shows for the root of sharded content that is not known to be whole. A peer that has its own work or problem shows that. */
export const withGap = (copy: PinInfoShort, gap: ContentGap | undefined): PinInfoShort =>
  gap === undefined || (copy.status !== 'sharded' && copy.status !== 'remote')
    ? copy
    : { ...copy, status: gap.status, error: gap.reason, next: gap.next }

/** Creates the status of a CID from its pin, which may be missing, and the status of each peer. */
export function globalOf(
  cid: CidString,
  pin: Pick<Pin, 'name' | 'allocations' | 'origins' | 'timestampMs' | 'metadata'> | undefined,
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
    peerMap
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

/** Few, so that these objects die young. V8 would copy those of a whole page several times before it frees them. */
const PINS_AT_ONCE = 32

/** The list of one peer. */
export interface Listing {
  readonly label: PeerLabel
  readonly pages: AsyncIterable<CopyPage>
}

export interface MergeOptions {
  /** The status of the copy of `pin` at a peer whose list has failed. */
  readonly describeFailure: (peer: PeerLabel, error: unknown, pin: Pin) => PinInfoShort | Promise<PinInfoShort>
  /** The pinset, for peers that leave out the settled copies. */
  readonly pinset?: AsyncIterable<readonly PinRecord[]>
  /** The roots of sharded content, if neither the pinset nor the lists have them. Those with a gap are shown. */
  readonly roots?: AsyncIterable<readonly PinRecord[]> | undefined
  /** Why sharded content is not known to be whole. @default it always is */
  readonly gapOf?: (root: Pin) => Promise<ContentGap | undefined>
  /** The ID of a pin. It and those before it are left out, even if a peer sends them. */
  readonly after?: string | undefined
  /** Undefined for all. */
  readonly filter?: ReadonlySet<TrackerStatus> | undefined
  /** Show a peer as `remote` if it does not list a pin that other peers hold. Clients list only the pins that they hold. */
  readonly withRemote?: boolean
}

/** The copy of a pin that `peer` leaves out of its list. */
function settledCopy(pin: Pin, peer: PeerIdString, label: CopyLabel | PeerLabel): PinInfoShort {
  const status = settledStatus(pin, peer)
  return synthesize(label, status, '', pin.timestampMs, nextOfSettled(status))
}

/** The list of one peer while it is read. */
class PeerList {
  readonly label: PeerLabel
  failure: { readonly error: unknown } | undefined
  /** After a failure: what the peer shows for the current pin. */
  unknownCopy: PinInfoShort | undefined
  /** The names of the copies that are not listed. */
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

  /** The copy that the peer has listed, or has left out because it is settled. @param isStored - the pin is from the pinset */
  copyOf(
    pin: Pin,
    listed: UnsettledCopy | undefined,
    isStored: boolean,
    gap: ContentGap | undefined
  ): PinInfoShort | undefined {
    if (listed !== undefined) return withGap(shortOf(listed.copy, listed.timestampMs), gap)
    if (this.failure !== undefined) return undefined
    const label = (isStored ? this.#others : undefined) ?? (gap && this.label)
    return label && withGap(settledCopy(pin, this.label.id, label), gap)
  }
}

/** What the pinset, the roots of sharded content and each peer have for one ID. */
type Row = readonly [stored: PinRecord | undefined, root: PinRecord | undefined, ...(UnsettledCopy | undefined)[]]

/** Undefined if the row is not after `after`, or if it was pinned after the pinset was read. */
function pinOf(row: Row, after: string): Pin | undefined {
  const found = row.find((item) => item?.record !== undefined)
  return found === undefined || found.id <= after ? undefined : decodePin(found.record!).pin
}

const remoteCopy = (pin: Pin, label: PeerLabel): PinInfoShort | undefined =>
  pin.allocations.length > 0 && !pin.allocations.includes(label.id)
    ? synthesize(label, 'remote', '', pin.timestampMs, nextOfSettled('remote'))
    : undefined

/**
 * Merges the lists of all peers. If the list of a peer fails, all further items show that peer as `cluster_error` with the reason.
 *
 * @throws the error of the first peer if all lists have failed, because a normal end would mean that there are no more items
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

/** Awaits only for sharded content and for failed peers, because a promise for each pin would slow the list down. */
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

/** Undefined if no copy passes the filter. */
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
      isListed ||= filter?.has('cluster_error') !== false && concerns(pin, label.id)
    } else if (withRemote) copy = remoteCopy(pin, label)
    if (copy !== undefined) peerMap[label.id] = markedAs(label, copy)
  }
  return isListed ? globalOf(pin.cid, pin, peerMap, pin.timestampMs) : undefined
}
