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
  PinInfo,
  PinInfoShort,
  StatusCounts,
  StoringCopies,
  TrackerStatus
} from '@quorate/client/api'
import type { CopyLabel, CopyPage, PinRecord, UnsettledCopy } from '../../ports.ts'
import { decodePin } from '../../state/pin-codec.ts'
import { concerns, settledStatus } from '../../tracker/decide.ts'
import { mergePages } from '../../tracker/merge.ts'
import { nextOfSettled } from '../../tracker/next-step.ts'
import type { Gap } from './shard-chain.ts'

/** A peer that does not answer within this time is shown as unreachable. */
export const STATUS_TIMEOUT_MS = 5_000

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
export const withGap = (copy: PinInfoShort, gap: Gap | undefined): PinInfoShort =>
  gap === undefined || (copy.status !== 'sharded' && copy.status !== 'remote')
    ? copy
    : { ...copy, status: gap.status, error: gap.reason, next: gap.next }

/** Creates the status of a CID from its pin, which may be missing, and the status of each peer. */
export function globalOf(
  cid: CidString,
  pin: Pin | undefined,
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

/** Creates the status of a CID from the report of one peer. */
export const globalOfInfo = (info: PinInfo, peerMap: Record<PeerIdString, PinInfoShort>): GlobalPinInfo => ({
  cid: info.cid,
  name: info.name,
  allocations: info.allocations,
  origins: info.origins,
  createdMs: info.createdMs,
  metadata: info.metadata,
  peerMap
})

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
  readonly gapOf?: (root: Pin) => Promise<Gap | undefined>
  /** The ID of a pin. It and those before it are left out, even if a peer sends them. */
  readonly after?: string | undefined
  /** Undefined for all. */
  readonly filter?: ReadonlySet<TrackerStatus> | undefined
  /** Show a peer as `remote` if it does not list a pin that other peers hold. Clients list only the pins that they hold. */
  readonly withRemote?: boolean
}

/** Names each field, because copying an object with `...` takes three times as long. */
const copyAt = ({ copy, timestampMs }: UnsettledCopy): PinInfoShort => ({
  peername: copy.peername,
  ipfsPeerId: copy.ipfsPeerId,
  ipfsPeerAddresses: copy.ipfsPeerAddresses,
  status: copy.status,
  timestampMs,
  error: copy.error,
  next: copy.next,
  attemptCount: copy.attemptCount,
  priorityPin: copy.priorityPin
})

/** The copy of a pin that `peer` leaves out of its list. */
function settledCopy(pin: Pin, peer: PeerIdString, label: CopyLabel | PeerLabel): PinInfoShort {
  const status = settledStatus(pin, peer)
  return synthesize(label, status, '', pin.timestampMs, nextOfSettled(status))
}

/**
 * Merges the lists of all peers. If the list of a peer fails, all further items show that peer as `cluster_error` with the reason.
 *
 * @throws the error of the first peer if all lists have failed, because a normal end would mean that there are no more items
 */
export async function* mergeListings(
  listings: readonly Listing[],
  { describeFailure, pinset = noPins(), roots = noPins(), gapOf, after = '', filter, withRemote = false }: MergeOptions
): AsyncGenerator<readonly GlobalPinInfo[]> {
  const isWanted = (status: TrackerStatus): boolean => filter === undefined || filter.has(status)
  const storing = listings.filter(({ label }) => label.storing !== undefined)
  const failures = new Map<PeerLabel, unknown>()
  /** By peer, the names of copies that are not listed. */
  const others = new Map<PeerLabel, CopyLabel>()
  async function* untilFailure({ label, pages }: Listing): AsyncGenerator<readonly UnsettledCopy[]> {
    try {
      for await (const page of pages) {
        if (page.others !== undefined) others.set(label, page.others)
        yield page.copies
      }
    } catch (error) {
      others.delete(label)
      failures.set(label, error)
    }
  }
  for await (const page of mergePages([pinset, roots, ...listings.map(untilFailure)])) {
    if (failures.size === listings.length) break
    let infos: GlobalPinInfo[] = []
    for (const [stored, root, ...row] of page) {
      if (infos.length === PINS_AT_ONCE) {
        yield infos
        infos = []
      }
      const first = stored ?? root ?? row.find((listed) => listed !== undefined)
      if (first!.id <= after) continue
      const record = (stored ?? root)?.record ?? row.find((listed) => listed?.record !== undefined)?.record
      // It was pinned after the pinset was read.
      if (record === undefined) continue
      const { pin } = decodePin(record)
      const gap = pin.type === 'meta-pin' ? await gapOf?.(pin) : undefined
      const peerMap: Record<PeerIdString, PinInfoShort> = {}
      let isListed = false
      for (const [at, { label }] of listings.entries()) {
        const listed = row[at]
        const settled = (stored && others.get(label)) ?? (gap && !failures.has(label) ? label : undefined)
        if (listed !== undefined || settled !== undefined) {
          const copy = withGap(listed === undefined ? settledCopy(pin, label.id, settled!) : copyAt(listed), gap)
          if (!isWanted(copy.status)) continue
          peerMap[label.id] = copy
          isListed = true
        } else if (failures.has(label)) {
          peerMap[label.id] = await describeFailure(label, failures.get(label), pin)
          isListed ||= isWanted('cluster_error') && concerns(pin, label.id)
        } else if (withRemote && pin.allocations.length > 0 && !pin.allocations.includes(label.id))
          peerMap[label.id] = synthesize(label, 'remote', '', pin.timestampMs, nextOfSettled('remote'))
      }
      for (const { label } of storing) if (label.id in peerMap) peerMap[label.id] = markedAs(label, peerMap[label.id]!)
      if (isListed) infos.push(globalOf(pin.cid, pin, peerMap, pin.timestampMs))
    }
    yield infos
  }
  const [first] = listings
  if (first !== undefined && failures.size === listings.length) throw failures.get(first.label)
}

async function* noPins(): AsyncGenerator<readonly PinRecord[]> {}
