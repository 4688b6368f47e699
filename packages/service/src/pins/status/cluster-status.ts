/**
 * Reports the status of pins across the cluster, by asking each peer about its copies and combining the responses. It
 * also answers these requests from other peers. Used by `api/operations/`.
 *
 * A copy is *settled* if its status follows from the pin alone: `pinned`, `remote` or `sharded`. Sharded content has a
 * *gap* if one of its shards is missing or has no confirmed copy.
 */

import { type AbortOptions, errorCode, errorMessage, threadTurns } from '@quorate/base'
import type {
  Alert,
  CidString,
  GlobalPinInfo,
  GlobalStatusCount,
  PeerIdString,
  Pin,
  PinInfo,
  PinInfoShort,
  StatusCounts,
  TrackerStatus
} from '@quorate/client/api'
import type { IpfsConnector } from '@quorate/ipfs'
import type { ClusterHealth, CopyPage, Members, PinRecord, Pins, PinTracker, ReplicatedPinset } from '@quorate/ports'
import type { CallOptions } from '../../cluster/rpc/method.ts'
import { rpcMethods } from '../../cluster/rpc/methods.ts'
import type { PeerRpc } from '../../cluster/rpc/peer-rpc.ts'
import type { StatusPage } from '../../cluster/rpc/schemas.ts'
import { decodePin, withoutPrivacyBits } from '../../state/pins/pin-codec.ts'
import { reportedStatus } from '../copies/ask.ts'
import { CopySurvey } from '../copies/copy-survey.ts'
import { holdersIn, memberIn } from '../holders.ts'
import { settledStatus, settledStatuses, skipsPrivate } from '../tracker/decide.ts'
import { nextOfSettled, nextOfSilentPeer } from '../tracker/next-step.ts'
import { askAgain, listAgain } from './ask-again.ts'
import {
  FAILED_TIMEOUT_MS,
  globalOf,
  type MergeOptions,
  markedAs,
  mergeListings,
  type PeerLabel,
  STATUS_TIMEOUT_MS,
  sumCounts,
  synthesize,
  withGap
} from './global-status.ts'
import { ownCount } from './own-count.ts'
import { PolledStatus, type Recall } from './polled-status.ts'
import { type ContentGap, chainOf } from './shard-chain.ts'
import { ShardedRoots } from './sharded-roots.ts'
import { listedCopyOf, packPage, shortOf, unpackPage } from './status-pages.ts'
import { checkedList } from './storing-lists.ts'

/** The statuses that sharded content can show if it has a gap. */
const gapStatuses: readonly ContentGap['status'][] = ['pin_error', 'pinning', 'cluster_error']

export interface ClusterStatusComponents {
  readonly connector: Pick<IpfsConnector, 'id' | 'getBlock'>
  readonly health: ClusterHealth
  readonly members: Members
  readonly pins: Pins
  /** The replicated pinset. Undefined on a client. */
  readonly pinset?: ReplicatedPinset | undefined
  readonly tracker: PinTracker
  readonly rpc: PeerRpc
}

export interface ClusterStatusInit {
  /** The ID of this peer. */
  readonly id: PeerIdString
  readonly peername: string
  /** How long a peer may be down before its pins move to other peers. Undefined if they never move. */
  readonly repinGraceMs: number | undefined
}

export interface StatusQuery {
  /** If true, only the copies on this peer are listed. */
  readonly local: boolean
  /** The statuses to list, or undefined for all statuses. */
  readonly filter: ReadonlySet<TrackerStatus> | undefined
  /** If set, the list starts after the pin with this ID. */
  readonly after?: string
}

/** Which copies a peer should list. */
interface AskedCopies {
  readonly filter: ReadonlySet<TrackerStatus> | undefined
  /**
   * If set, the requester has the pinset as of this log index. It can derive the settled copies itself, so the peer may
   * leave them out.
   */
  readonly index?: number | undefined
  /** If set, the list starts after the pin with this ID. */
  readonly after?: string | undefined
}

export class ClusterStatus {
  readonly #parts: ClusterStatusComponents
  readonly #init: ClusterStatusInit
  /** The index of the roots of sharded content. Undefined on a client. */
  readonly #roots: ShardedRoots | undefined
  readonly #polled = new PolledStatus()

  constructor(components: ClusterStatusComponents, init: ClusterStatusInit) {
    this.#parts = components
    this.#init = init
    const { pins, pinset, connector } = components
    this.#roots = pinset && new ShardedRoots({ pins, pinset, connector })
    this.#answerPeers()
  }

  async one(cid: CidString, { local }: { local: boolean }, call: AbortOptions = {}): Promise<GlobalPinInfo> {
    const { tracker, rpc } = this.#parts
    const combine = (recall?: Recall): Promise<GlobalPinInfo> =>
      this.#global(cid, local, call, {
        here: () => tracker.status(cid, call),
        there: (peer, options) => rpc.call(peer, rpcMethods.tracker.status, { cid }, options),
        recall
      })
    return await (local ? combine() : this.#polled.read(cid, combine))
  }

  async *all({ local, filter, after }: StatusQuery, call: AbortOptions = {}): AsyncIterable<readonly GlobalPinInfo[]> {
    const withRemote = filter === undefined || filter.has('remote')
    // A peer that is down cannot list its copies, which have the status `cluster_error`. To find them, request
    // unfiltered lists from the other peers, and apply the filter here.
    const hasSilent = !local && holdersIn(this.#parts.members).some(({ status }) => status !== 'alive')
    const sent = hasSilent && filter?.has('cluster_error') === true ? undefined : filter
    // A server can derive the settled copies from its pinset, so the peers do not have to send them.
    const withSettled = sent === undefined || settledStatuses.some((status) => sent.has(status))
    const view = withSettled ? await this.#parts.pinset?.view() : undefined
    try {
      const asked = { filter: sent, index: view?.index, after }
      const known = view === undefined ? {} : { pinset: view.pages({ ...call, after }) }
      // Peers always list the root of sharded content as `sharded`. If the filter excludes that status, the roots must
      // be read separately to find those with a gap.
      const needsRoots =
        view === undefined && sent?.has('sharded') === false && gapStatuses.some((one) => sent.has(one))
      const sharded = {
        roots: needsRoots ? this.#rootPages(after, call) : undefined,
        gapOf: this.#gapFinder(local, call)
      }
      yield* this.#globalListing(local, { ...known, ...sharded, filter, withRemote, after }, call, {
        here: () => this.#copiesHere(asked, call),
        there: (peer, options) => this.#copiesAt(peer, asked, { timeoutMs: STATUS_TIMEOUT_MS, ...options })
      })
    } finally {
      await view?.close()
    }
  }

  /**
   * Creates a survey, which checks whether the cluster has at least one copy of a pin's content. Use it for one request
   * only.
   */
  survey(call: AbortOptions): CopySurvey {
    const { pins, connector, tracker, rpc, members } = this.#parts
    const self = this.#init.id
    const failed = this.#failed()
    const rank = (peer: PeerIdString): number => (peer === self ? 0 : failed.has(peer) ? 2 : 1)
    const holders = this.holders(false)
      .map(({ id }) => id)
      .sort((a, b) => rank(a) - rank(b))
    const statusAt = (peer: PeerIdString, cid: CidString): Promise<PinInfo> =>
      reportedStatus({ id: self, rpc, tracker }, peer, failed.has(peer), call)(cid)
    return new CopySurvey(
      { pins, connector, members, holders, statusAt, countAt: (peer) => this.#countAt(peer, call) },
      call
    )
  }

  /**
   * Returns a function that finds a gap in sharded content.
   *
   * @param local - if true, no other peer is asked about its copies, so only shards that are missing from the pinset
   *   are detected
   */
  #gapFinder(local: boolean, call: AbortOptions): (root: Pin) => Promise<ContentGap | undefined> {
    if (local) return async (root) => (await chainOf(root, this.#parts, call)).gap
    const survey = this.survey(call)
    return (root) => survey.gapOf(root)
  }

  /**
   * Yields the roots of sharded content in pages. A client gets them from a server. If no server responds, no error is
   * raised here, because the status list already shows those servers as failed.
   */
  async *#rootPages(after: string | undefined, call: AbortOptions): AsyncGenerator<readonly PinRecord[]> {
    if (this.#roots !== undefined) return yield* this.#roots.pages(after)
    const members = this.#parts.members.list()
    if (members.some(({ id, storing }) => id === this.#init.id && storing !== undefined)) return
    let last = after
    for (const { id: server } of members.filter(({ role, status }) => role === 'server' && status === 'alive')) {
      const asked = { filter: new Set<TrackerStatus>(['sharded']), after: last }
      try {
        for await (const { copies } of this.#copiesAt(server, asked, { ...call, timeoutMs: STATUS_TIMEOUT_MS })) {
          const page = copies.flatMap(({ id, record }) =>
            record !== undefined && id > (last ?? '') ? [{ id, record }] : []
          )
          last = page.at(-1)?.id ?? last
          yield page
        }
        return
      } catch {
        call.signal?.throwIfAborted()
      }
    }
  }

  /**
   * Lists the copies on this peer. Settled copies are left out if the request has an `index` and this peer's pinset has
   * reached that index.
   */
  async *#copiesHere({ filter, index, after }: AskedCopies, call: AbortOptions): AsyncGenerator<CopyPage> {
    const { tracker, pinset } = this.#parts
    if (this.#roots !== undefined && filter?.size === 1 && filter.has('sharded')) {
      const copy = synthesize(tracker.label(), 'sharded', '', 0, nextOfSettled('sharded'))
      for await (const page of this.#roots.pages(after))
        yield { copies: page.map((root) => ({ ...root, copy, timestampMs: decodePin(root.record).pin.timestampMs })) }
      return
    }
    const isKnown = index !== undefined && (await pinset?.reaches(index, call)) === true
    if (isKnown) yield { copies: [], others: tracker.label() }
    const options = { ...call, after }
    const pages = isKnown ? tracker.unsettledPages(options) : tracker.statusPages(filter, options)
    for await (const copies of threadTurns.pace(pages)) yield { copies }
  }

  async *#copiesAt(peer: PeerIdString, asked: AskedCopies, call: CallOptions): AsyncGenerator<CopyPage> {
    const { filter, index, after } = asked
    const request = {
      ...(filter && { filter: [...filter] }),
      ...(index !== undefined && { index }),
      ...(after !== undefined && { after })
    }
    for await (const page of this.#parts.rpc.stream(peer, rpcMethods.tracker.statusPages, request, call))
      yield unpackPage(peer, page)
  }

  async count({ local }: { local: boolean }, call: AbortOptions = {}): Promise<GlobalStatusCount> {
    const { pins } = this.#parts
    const counted = this.holders(local).map(async ({ id, peername }) => {
      const answer = await this.#countAt(id, call).then(
        (copies) => ({ copies, error: '' }),
        (error: unknown) => ({ copies: {}, error: errorMessage(error) })
      )
      return [id, { peername, ...answer }] as const
    })
    const peers = await Promise.all(counted)
    call.signal?.throwIfAborted()
    return {
      pins: pins.count(),
      copies: sumCounts(peers.map(([, { copies }]) => copies)),
      peerMap: Object.fromEntries(peers)
    }
  }

  async #countAt(peer: PeerIdString, call: AbortOptions): Promise<StatusCounts> {
    const { tracker, connector, rpc } = this.#parts
    if (peer === this.#init.id) return await ownCount({ tracker, connector, roots: this.#roots }, call)
    // Fail immediately, because a call to a failed peer would spend seconds trying to connect.
    if (this.#failed().has(peer)) throw new Error('the peer does not answer')
    return await rpc.call(peer, rpcMethods.tracker.count, null, { ...call, timeoutMs: STATUS_TIMEOUT_MS })
  }

  async recover(cid: CidString, { local }: { local: boolean }, call: AbortOptions = {}): Promise<GlobalPinInfo> {
    this.#polled.forget(cid)
    return await this.#global(cid, local, call, {
      here: () => this.#parts.tracker.recover(cid, call),
      there: (peer, options) => this.#parts.rpc.call(peer, rpcMethods.tracker.recover, { cid }, options)
    })
  }

  async *recoverAll({ local }: { local: boolean }, call: AbortOptions = {}): AsyncIterable<GlobalPinInfo> {
    const pages = this.#globalListing(local, {}, call, {
      here: () => oneByOne(this.#parts.tracker.recoverAll(call)),
      there: (peer, options) => oneByOne(this.#parts.rpc.stream(peer, rpcMethods.tracker.recoverAll, null, options))
    })
    for await (const page of pages) yield* page
  }

  /**
   * Returns the peers whose copies are reported: only this peer if `local` is true, and otherwise all members that hold
   * pins.
   */
  holders(local: boolean): readonly PeerLabel[] {
    const { id, peername } = this.#init
    const { members } = this.#parts
    return local ? [{ id, peername, skipsPrivate: skipsPrivate(memberIn(members, id)) }] : holdersIn(members)
  }

  /**
   * Combines the status of one CID from all peers. Only allocated peers are asked; the others are shown as `remote`.
   */
  async #global(
    cid: CidString,
    local: boolean,
    call: AbortOptions,
    ask: {
      here: () => Promise<PinInfo>
      there: (peer: PeerIdString, options: CallOptions) => Promise<PinInfo>
      recall?: Recall | undefined
    }
  ): Promise<GlobalPinInfo> {
    const now = Date.now()
    if (local) {
      const info = await ask.here()
      const root = info.status === 'sharded' ? await this.#parts.pins.get(cid) : undefined
      const gap = root?.type === 'meta-pin' ? await this.#gapFinder(true, call)(root) : undefined
      const peerMap = { [this.#init.id]: withGap(shortOf(info, info.timestampMs), gap) }
      return globalOf(info.cid, { ...info, timestampMs: info.createdMs }, peerMap, now)
    }
    const pin = await this.#parts.pins.get(cid)
    const signal = call.signal ?? AbortSignal.timeout(2 * STATUS_TIMEOUT_MS)
    const silence = this.#silence(call)
    const failed = this.#failed()
    const copy = async (label: PeerLabel): Promise<PinInfoShort> => {
      if (
        pin !== undefined &&
        (pin.allocations.length > 0 ? !pin.allocations.includes(label.id) : settledStatus(pin, label) === 'remote')
      ) {
        return synthesize(label, 'remote', '', now, nextOfSettled('remote'))
      }
      try {
        const timeoutMs = failed.has(label.id) ? FAILED_TIMEOUT_MS : STATUS_TIMEOUT_MS
        const there = () => askAgain(() => ask.there(label.id, { signal, timeoutMs }), timeoutMs, { signal })
        const info = await (label.id === this.#init.id ? ask.here() : (ask.recall?.(label.id, pin, there) ?? there()))
        return shortOf(info, info.timestampMs)
      } catch (error) {
        // Every peer rejects `recover` for a CID that is not pinned. Report that as the status `unpinned` instead of as
        // an error.
        if (pin === undefined && errorCode(error) === 'pin-not-found')
          return synthesize(label, 'unpinned', '', now, nextOfSettled('unpinned'))
        return await this.#unknownCopy(label, error, pin, silence)
      }
    }
    const [gap, ...copies] = await Promise.all([
      pin?.type === 'meta-pin' ? this.survey(call).gapOf(pin) : undefined,
      ...this.holders(false).map(async (label) => [label.id, markedAs(label, await copy(label))] as const)
    ])
    const entries = copies.map(([id, found]) => [id, withGap(found, gap)] as const)
    return globalOf(cid, pin, Object.fromEntries(entries), now)
  }

  /** Returns the members to which this peer has no connection. */
  #failed(): ReadonlySet<PeerIdString> {
    return new Set(this.#parts.members.list().flatMap(({ id, status }) => (status === 'failed' ? [id] : [])))
  }

  /**
   * Returns a function that gives the time at which a peer stopped responding. That time comes from the health alerts,
   * which are read once, on first use.
   */
  #silence(call: AbortOptions): (peer: PeerIdString) => Promise<number> {
    let alerts: Promise<readonly Alert[]> | undefined
    return async (silent) => {
      alerts ??= this.#parts.health.report(undefined, call).then(
        (report) => report.alerts,
        () => []
      )
      const alert = (await alerts).find(({ name, peer }) => name === 'ping' && peer === silent)
      return alert?.triggeredAtMs ?? Date.now()
    }
  }

  /**
   * Builds the status of a copy on a peer that does not respond. It includes when the peer stopped responding, and what
   * will happen next.
   */
  async #unknownCopy(
    label: PeerLabel,
    error: unknown,
    pin: Pick<Pin, 'allocations'> | undefined,
    silence: (peer: PeerIdString) => Promise<number>
  ): Promise<PinInfoShort> {
    const next =
      errorCode(error) === 'forbidden'
        ? 'This peer may not ask for the status of the copy. Run the command on a full member.'
        : nextOfSilentPeer(this.#init.repinGraceMs, pin?.allocations.length === 0)
    return synthesize(label, 'cluster_error', errorMessage(error), await silence(label.id), next)
  }

  /**
   * Requests a list of copies from each peer, and merges the lists.
   *
   * @param ask - returns the list of this peer (`here`) or of another peer (`there`)
   */
  #globalListing(
    local: boolean,
    options: Omit<MergeOptions, 'describeFailure'>,
    call: AbortOptions,
    ask: {
      here: () => AsyncIterable<CopyPage>
      there: (peer: PeerIdString, options: CallOptions) => AsyncIterable<CopyPage>
    }
  ): AsyncGenerator<readonly GlobalPinInfo[]> {
    const failed = this.#failed()
    const listOf = (peer: PeerIdString): AsyncIterable<CopyPage> => {
      if (peer === this.#init.id) return ask.here()
      if (!failed.has(peer)) return listAgain(() => ask.there(peer, call), STATUS_TIMEOUT_MS, call)
      return listAgain(() => ask.there(peer, { ...call, timeoutMs: FAILED_TIMEOUT_MS }), FAILED_TIMEOUT_MS, call)
    }
    // Sort by peer ID, because the peers appear in the response in this order.
    const listings = this.holders(local)
      .toSorted(byId)
      .map((label) => {
        const pages = listOf(label.id)
        const isBelieved = label.storing === undefined || label.id === this.#init.id
        return { label, pages: isBelieved ? pages : checkedList(pages, this.#parts.pins) }
      })
    const silence = this.#silence(call)
    const describeFailure = (label: PeerLabel, error: unknown, pin: Pin) =>
      this.#unknownCopy(label, error, pin, silence)
    return mergeListings(listings, { ...options, describeFailure })
  }

  /** Registers the RPC methods that other members call. */
  #answerPeers(): void {
    const { rpc, tracker } = this.#parts
    rpc.handle(rpcMethods.tracker.status, ({ cid, isAwaited }, { signal }) =>
      tracker.status(cid, { signal, isAwaited })
    )
    rpc.handle(rpcMethods.tracker.count, (_request, { signal }) => this.#countAt(this.#init.id, { signal }))
    rpc.handle(rpcMethods.tracker.recover, ({ cid }, { signal }) => tracker.recover(cid, { signal }))
    // Send each page immediately, without buffering. Pages without the settled copies are nearly empty, so a buffer
    // would fill slowly, and the requester treats a long silence as a failure.
    rpc.handleStream(
      rpcMethods.tracker.statusPages,
      ({ filter, ...asked }, { signal, isOld }) =>
        packed(this.#copiesHere({ ...asked, filter: filter && new Set(filter) }, { signal }), isOld),
      0
    )
    rpc.handleStream(rpcMethods.tracker.recoverAll, (_request, { signal }) => tracker.recoverAll({ signal }))
  }
}

const byId = (a: PeerLabel, b: PeerLabel): number => (a.id < b.id ? -1 : 1)

/** Wraps each item in its own page, so that the items of a slow list are passed on without delay. */
async function* oneByOne(infos: AsyncIterable<PinInfo>): AsyncGenerator<CopyPage> {
  for await (const info of infos) yield { copies: [listedCopyOf(info)] }
}

/** For 0.26.0: it cannot decode a record with privacy bits, and is not told of the pins that they mark as private. */
const forOld = (copy: CopyPage['copies'][number]): CopyPage['copies'] => {
  if (copy.record === undefined) return [copy]
  return decodePin(copy.record).pin.private === true ? [] : [{ ...copy, record: withoutPrivacyBits(copy.record) }]
}

async function* packed(pages: AsyncIterable<CopyPage>, isOld = false): AsyncGenerator<StatusPage> {
  for await (const page of pages) yield packPage(isOld ? { ...page, copies: page.copies.flatMap(forOld) } : page)
}
