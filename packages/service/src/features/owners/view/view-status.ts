/**
 * Reports the status of an owner's pins. Peers report on the cluster's pin, in which the claims of all claimants are
 * merged. To reveal nothing about other claimants, only the status of each copy is taken from the peers. Names and
 * times come from the owner's own pin, and the messages are fixed texts.
 */

import { hash } from 'node:crypto'
import { type AbortOptions, slicesOf } from '@quorate/base'
import {
  type CidString,
  type GlobalPinInfo,
  type GlobalStatusCount,
  type PeerIdString,
  type Pin,
  type PinInfoShort,
  PinNotFoundError,
  type TrackerStatus
} from '@quorate/client/api'
import type { Member, Members, OwnedPin } from '@quorate/ports'
import type { CopyStatuses } from '../../../pins/copies/chosen-copies.ts'
import { holdersIn } from '../../../pins/holders.ts'
import { isEverywhere } from '../../../pins/requests/pin-request.ts'
import type { StatusQuery } from '../../../pins/status/cluster-status.ts'
import { globalOf, markedAs, sumCounts, synthesize } from '../../../pins/status/global-status.ts'
import { nextOfSettled } from '../../../pins/tracker/next-step.ts'
import type { OwnerViewComponents } from './components.ts'

const PINS_AT_ONCE = 128
const CONCURRENT_RECOVERIES = 16

type Shown = readonly [status: TrackerStatus, error: string, next: string]

const queued: Shown = ['pin_queued', '', 'The pin is waiting in the queue.']
const pending: Shown = ['pin_queued', '', 'The cluster is fetching the content and measuring its size.']
const remote: Shown = ['remote', '', nextOfSettled('remote')]
const silent: Shown = [
  'cluster_error',
  'the peer or its IPFS node does not answer',
  'The status is unknown until this peer responds.'
]
/**
 * What the owner is shown for each status that a peer reports. Any other status means that the peer has not started on
 * the pin, and is shown as queued.
 */
const shownAs: Partial<Record<TrackerStatus, Shown>> = {
  pinned: ['pinned', '', ''],
  pinning: ['pinning', '', 'The peer is fetching the content.'],
  pin_error: [
    'pin_error',
    'the peer could not fetch or store the content',
    'The peer will try again. Run "recover" to retry now.'
  ],
  unexpectedly_unpinned: [
    'unexpectedly_unpinned',
    '',
    'The peer will pin the content again. Run "recover" to pin it now.'
  ],
  cluster_error: silent
}
const recoverable: ReadonlySet<TrackerStatus> = new Set(['pin_error', 'unexpectedly_unpinned'])

/**
 * Fills in allocations for an owner's pin that has none because another claimant wants the content on every peer. The
 * choice is deterministic, so every peer shows the same holders.
 */
export function withHolders(pin: Pin, members: Members): Pin {
  if (isEverywhere(pin) || pin.allocations.length > 0) return pin
  const rankOf = ({ id, status, draining, storing }: Member): string =>
    `${Number(status !== 'alive')}${Number(draining || storing !== undefined)}${hash('sha256', id + pin.cid)}`
  const ranked = holdersIn(members).map((member) => ({ id: member.id, rank: rankOf(member) }))
  ranked.sort((a, b) => (a.rank < b.rank ? -1 : 1))
  return { ...pin, allocations: ranked.slice(0, pin.replicationFactorMax).map(({ id }) => id) }
}

/** Returns the pin as it is shown to its owner. */
export const shownPin = ({ pin, state }: OwnedPin, members: Members): Pin =>
  state === 'pinned' ? withHolders(pin, members) : pin

/** Implements the methods of `ClusterStatus` that the API needs, for one owner. */
export class OwnerStatus {
  readonly #parts: OwnerViewComponents
  readonly #owner: string

  constructor(parts: OwnerViewComponents, owner: string) {
    this.#parts = parts
    this.#owner = owner
  }

  async one(cid: CidString, { local }: { local: boolean }, call: AbortOptions = {}): Promise<GlobalPinInfo> {
    const owned = await this.#parts.peer.ownerClaims.get(this.#owner, cid, call)
    if (owned !== undefined) return (await this.describe([owned], local, call))[0]!
    const nowMs = Date.now()
    const copies = this.#peers(local).map((peer) => {
      return [peer.id, markedAs(peer, synthesize(peer, 'unpinned', '', nowMs, nextOfSettled('unpinned')))] as const
    })
    return globalOf(cid, undefined, Object.fromEntries(copies), nowMs)
  }

  async *all({ local, filter, after }: StatusQuery, call: AbortOptions = {}): AsyncIterable<readonly GlobalPinInfo[]> {
    const silentPeers = new Set<PeerIdString>()
    for await (const page of this.#parts.peer.ownerClaims.pages(this.#owner, { ...call, after })) {
      for (const some of slicesOf(page, PINS_AT_ONCE)) {
        const infos = await this.describe(some, local, call, silentPeers)
        yield filter === undefined ? infos : infos.flatMap((info) => filtered(info, filter))
      }
    }
  }

  async count({ local }: { local: boolean }, call: AbortOptions = {}): Promise<GlobalStatusCount> {
    const peers = new Map(
      this.#peers(local).map(({ id, peername }) => {
        return [id, { peername, copies: {} as Partial<Record<TrackerStatus, number>>, error: '' }] as const
      })
    )
    let pins = 0
    for await (const page of this.all({ local, filter: undefined }, call)) {
      pins += page.length
      for (const [id, { status }] of page.flatMap(({ peerMap }) => Object.entries(peerMap))) {
        const copies = peers.get(id)?.copies
        if (copies !== undefined && status !== 'remote') copies[status] = (copies[status] ?? 0) + 1
      }
    }
    const copies = sumCounts([...peers.values()].map((peer) => peer.copies))
    return { pins, copies, peerMap: Object.fromEntries(peers) }
  }

  /** Retries a pin. A pin whose fetch has failed becomes pending again. */
  async recover(cid: CidString, scope: { local: boolean }, call: AbortOptions = {}): Promise<GlobalPinInfo> {
    const { peer, refuseIfReadOnly } = this.#parts
    const owned = await peer.ownerClaims.get(this.#owner, cid, call)
    if (owned === undefined && scope.local) throw new PinNotFoundError()
    if (owned?.state === 'pinned') await peer.pins.recover(cid, scope, call)
    else if (owned?.state === 'failed') {
      refuseIfReadOnly()
      const options = { ...owned.pin, pinUpdate: undefined }
      const [result] = await peer.ownerClaims.claim(this.#owner, [{ cid, options }], call)
      if (result instanceof Error) throw result
    }
    return await this.one(cid, scope, call)
  }

  async *recoverAll({ local }: { local: boolean }, call: AbortOptions = {}): AsyncIterable<GlobalPinInfo> {
    for await (const page of this.all({ local, filter: recoverable }, call))
      for (const some of slicesOf(page, CONCURRENT_RECOVERIES))
        yield* await Promise.all(some.map(({ cid }) => this.recover(cid, { local }, call)))
  }

  /**
   * Asks the peers for the status of their copies of these pins.
   *
   * @param silentPeers - peers that are not asked. A peer that fails to answer is added to this set
   */
  async describe(
    owned: readonly OwnedPin[],
    local: boolean,
    call: AbortOptions,
    silentPeers = new Set<PeerIdString>()
  ): Promise<GlobalPinInfo[]> {
    const { members, askCopies } = this.#parts
    const rows = owned.map((one) => ({ ...one, holders: withHolders(one.pin, members).allocations }))
    const sharded = new Map<CidString, Promise<TrackerStatus>>()
    const ofShards = (cid: CidString): Promise<TrackerStatus> =>
      sharded.get(cid) ?? sharded.set(cid, this.#ofShards(cid, call)).get(cid)!
    const copiesAt = async (peer: Member): Promise<PinInfoShort[]> => {
      const holds = ({ holders }: (typeof rows)[number]): boolean =>
        holders.length === 0 ? peer.holdsPins : holders.includes(peer.id)
      const cids = rows.filter((row) => row.state === 'pinned' && holds(row)).map(({ pin }) => pin.cid)
      let answer: CopyStatuses | undefined
      if (cids.length > 0 && !silentPeers.has(peer.id)) {
        answer = await askCopies(peer, cids, call).catch(() => void silentPeers.add(peer.id))
        call.signal?.throwIfAborted()
      }
      const ofCopy = (status: TrackerStatus, at: number) => (status === 'sharded' ? ofShards(cids[at]!) : status)
      const statuses = answer && (await Promise.all(answer.statuses.map(ofCopy))).values()
      const shown = (row: (typeof rows)[number]): Shown => {
        // A pending or failed pin has no holders yet. In a local query, this peer shows the pin's state instead of
        // `remote`.
        if (!holds(row) && (row.state === 'pinned' || !local)) return remote
        if (row.state === 'failed')
          return ['pin_error', row.error, 'The pin is not retried automatically. Run "recover" to retry now.']
        if (row.state === 'pending') return pending
        return statuses === undefined ? silent : (shownAs[statuses.next().value!] ?? queued)
      }
      return rows.map((row) => {
        const [status, error, next] = shown(row)
        const label = status === 'remote' || row.state !== 'pinned' ? peer : { ...peer, ...answer }
        return markedAs(peer, synthesize(label, status, error, row.pin.timestampMs, next))
      })
    }
    const peers = this.#peers(local)
    const copies = await Promise.all(peers.map(copiesAt))
    return rows.map(({ pin, state, holders }, at) => {
      const peerMap = Object.fromEntries(peers.map(({ id }, column) => [id, copies[column]![at]!]))
      return globalOf(pin.cid, state === 'pinned' ? { ...pin, allocations: holders } : pin, peerMap, pin.timestampMs)
    })
  }

  /**
   * Returns the status of content that the operators have also added in shards. It counts as pinned only if the cluster
   * reports `sharded`, which means that every shard has a copy.
   */
  async #ofShards(cid: CidString, call: AbortOptions): Promise<TrackerStatus> {
    const { peerMap } = await this.#parts.peer.pins.status(cid, { local: false }, call)
    return Object.values(peerMap).some(({ status }) => status === 'sharded') ? 'pinned' : 'pin_queued'
  }

  #peers(local: boolean): readonly Member[] {
    const { members, peer } = this.#parts
    const peers = local ? members.list().filter(({ id }) => id === peer.id) : holdersIn(members)
    return peers.toSorted((a, b) => (a.id < b.id ? -1 : 1))
  }
}

/** Reduces `info` to the copies whose status is in the filter. Returns an empty array if no copy matches. */
function filtered(info: GlobalPinInfo, filter: ReadonlySet<TrackerStatus>): GlobalPinInfo[] {
  const copies = Object.entries(info.peerMap).filter(([, { status }]) => filter.has(status))
  return copies.length === 0 ? [] : [{ ...info, peerMap: Object.fromEntries(copies) }]
}
