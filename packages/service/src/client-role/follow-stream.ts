/**
 * The server's side of the stream that keeps a client up to date. The stream carries changes of the pins that the
 * client holds, the member list, the access tokens, and the state of features such as names and denials.
 * `answer-clients.ts` registers the stream, and `follower.ts` reads it on the client.
 */

import { pause, Wakeup } from '@quorate/base'
import { ApiError, isPrivate, type PeerIdString, type Pin } from '@quorate/client/api'
import type { Members, PeerMonitor, Pins, PinsetChange } from '@quorate/ports'
import type { Raft } from '@quorate/raft'
import { foundingIn } from '../cluster/consensus/founding-id.ts'
import type { RaftConsensus } from '../cluster/consensus/raft-consensus.ts'
import { isInviteOnlyIn } from '../cluster/members/admissions.ts'
import { ipfsAddressesIn } from '../cluster/monitor/informers/ping.ts'
import type { RpcResponse, rpcMethods } from '../cluster/rpc/methods.ts'
import type { CallContext } from '../cluster/rpc/peer-rpc.ts'
import { REMOTE_NODES_METRIC, REMOTE_READERS_METRIC, readRemoteMetric } from '../cluster/swarm/remote-metrics.ts'
import { TokenTable } from '../state/access/token-table.ts'
import type { OpResult } from '../state/log/ops.ts'
import { encodePin } from '../state/pins/pin-codec.ts'
import { approximateBytes } from '../state/pins/recent-list.ts'
import type { PeerRecords, PinsetState } from '../state/pinset-state.ts'
import { ClientView, type ClientViewComponents } from './client-view.ts'
import { TokenSender } from './followed-tokens.ts'

/**
 * The server sends a row at least this often, even without changes. A client that receives no rows switches to another
 * server.
 */
const FOLLOW_INTERVAL_MS = 1_000
/**
 * The first change of a burst is sent at once. The following changes are batched at this interval, because sending a
 * row costs far more than adding a change to it.
 */
const BURST_INTERVAL_MS = 50
/**
 * Limits for the changes that are buffered for a slow client. When a limit is reached, the buffer is replaced by a
 * `restored` event, which makes the client compare all of its pins.
 */
const MAX_WAITING_CHANGES = 10_000
const MAX_WAITING_BYTES = 16 * 1024 * 1024
/** Approximate total size of the encoded pins in one row. */
const ROW_BYTES = 64 * 1024
/**
 * Maximum number of addresses of other datacenters that are added to a member. A client accepts 256 addresses for each
 * member, and up to 64 of these are the member's own.
 */
const MAX_REMOTE_ADDRESSES = 192

export type FollowRow = RpcResponse<typeof rpcMethods.cluster.follow>[number]
type RowMembers = NonNullable<FollowRow['members']>

/**
 * Returns a member as it is shown to storing members: without the addresses of other datacenters, and without any tag
 * except `build`, because the tags include addresses of the wide-area gossip pool.
 */
const withoutDatacenters = ({ farAddresses = [], ...member }: RowMembers[number]): RowMembers[number] => ({
  ...member,
  tags: member.tags.build === undefined ? {} : { build: member.tags.build },
  ipfsAddresses: member.ipfsAddresses.filter((address) => !farAddresses.includes(address))
})

/** Adds the state of one feature to the stream of one client. It remembers what it has already sent to that client. */
export interface Feed {
  /**
   * Calls the listener whenever the feature's state changes.
   *
   * @returns a function that stops the notifications
   */
  watch(listener: () => void): () => void
  hasNews(): boolean
  /** Returns the feature's fields for the next row. A large change may be spread over several rows. */
  take(): Partial<FollowRow>
}

export interface FollowComponents {
  readonly raft: Pick<Raft<OpResult>, 'status'>
  readonly consensus: Pick<RaftConsensus, 'leader'>
  readonly members: Members
  readonly pins: Pick<Pins, 'follow' | 'count'>
  readonly records: PeerRecords
  readonly state: Pick<PinsetState, 'tokens' | 'watchTokens'> & ClientViewComponents['state']
  /** Creates the feeds of all features for a new stream. */
  readonly openFeeds: () => readonly Feed[]
  readonly monitor: PeerMonitor
}

/**
 * Creates the handler of a stream of changes.
 *
 * @param which - `own` sends the changes of the pins that the client holds, and `all` sends the changes of every pin
 * @returns a handler that yields rows until the client disconnects or is removed from the cluster
 */
export function createFollow(
  components: FollowComponents,
  which: 'own' | 'all'
): (after: number | undefined, context: CallContext) => AsyncGenerator<FollowRow> {
  const directory = createDirectory(components)
  /** A new stream of a client ends its previous one, so that a client cannot fill the server's memory with buffers. */
  const streams = new Map<PeerIdString, AbortController>()
  return async function* (after, { peer, signal, ...context }) {
    const replaced = new AbortController()
    streams.get(peer)?.abort()
    streams.set(peer, replaced)
    try {
      yield* follow(
        components,
        directory,
        { after, which },
        { ...context, peer, signal: AbortSignal.any([signal, replaced.signal]) }
      )
    } finally {
      if (streams.get(peer) === replaced) streams.delete(peer)
    }
  }
}

async function* follow(
  components: FollowComponents,
  directory: () => RowMembers,
  { after, which }: { readonly after: number | undefined; readonly which: 'own' | 'all' },
  context: CallContext
): AsyncGenerator<FollowRow> {
  const { raft, consensus, pins, records, state, openFeeds } = components
  const { peer, signal } = context
  const news = new Wakeup()
  const begun = raft.status().appliedIndex
  const queue = new ChangeQueue(which, () => new ClientView(components, context))
  // For 0.26.0: it may have lost its right to private pins while it was not connected.
  if (after === undefined || (context.isOld === true && queue.view.skipsPrivate && which === 'own'))
    queue.push({ type: 'restored' }, begun)
  const unfollow = pins.follow((change, index) => {
    // A restarted server replays its log, so skip the changes that the client has already seen.
    if (index > (after ?? begun) || change.type === 'restored') queue.push(change, index)
    if (queue.length > 0) news.wake()
  }, after)
  const feeds = which === 'own' ? openFeeds() : []
  const wake = (): void => news.wake()
  const unwatchers = [state.watchTokens(wake), ...feeds.map((feed) => feed.watch(wake))]
  let told: RowMembers | undefined
  let toldFoundingId: string | undefined
  const tokenSender = new TokenSender()
  try {
    while (!signal.aborted) {
      if (records.get(peer)?.session === undefined) throw new ApiError('forbidden', `${peer} is not a client any more`)
      // Read the index before taking changes from the queue, so that every change up to this index has been queued.
      const { appliedIndex } = raft.status()
      if (queue.refreshView()) queue.push({ type: 'restored' }, appliedIndex)
      const { changes, lastIndex, nextIndex } = queue.take()
      const members = directory()
      const leader = consensus.leader()
      const isStoring = records.get(peer)?.storing !== undefined
      const tokens = (): TokenTable => (isStoring || which === 'all' ? TokenTable.empty : state.tokens())
      const foundingId = foundingIn(records)?.id
      yield {
        // `lastIndex` can exceed `appliedIndex`, because the state publishes a change just before Raft counts it as
        // applied.
        index: Math.max(lastIndex, nextIndex === undefined ? appliedIndex : Math.min(appliedIndex, nextIndex - 1)),
        pinCount: pins.count(),
        ...(leader === undefined ? {} : { leader }),
        ...(isInviteOnlyIn(records) && { inviteOnly: true }),
        ...(foundingId !== toldFoundingId && { foundingId }),
        changes,
        ...(members === told ? {} : { members: isStoring ? members.map(withoutDatacenters) : members }),
        ...tokenSender.take(tokens()),
        ...feeds.reduce((row, feed) => (feed.hasNews() ? Object.assign(row, feed.take()) : row), {})
      }
      told = members
      toldFoundingId = foundingId
      if (changes.length > 0 && queue.length === 0) await pause(BURST_INTERVAL_MS, signal)
      const hasNews = tokenSender.hasNews(tokens()) || feeds.some((feed) => feed.hasNews())
      if (queue.length === 0 && !hasNews) await news.wait(FOLLOW_INTERVAL_MS, signal)
    }
  } finally {
    unfollow()
    for (const unwatch of unwatchers) unwatch()
  }
}

/**
 * Buffers the changes that have not been sent to one client yet. The pin objects are shared with the queues of other
 * clients, not copied.
 */
class ChangeQueue {
  readonly #which: 'own' | 'all'
  readonly #viewNow: () => ClientView
  /** The rights of the client when the last row was made. */
  view: ClientView
  #waiting: { readonly change: PinsetChange; readonly index: number; readonly bytes: number }[] = []
  #bytes = 0

  /** @param which - with `own`, the queue accepts only changes of pins that the client holds */
  constructor(which: 'own' | 'all', viewNow: () => ClientView) {
    this.#which = which
    this.#viewNow = viewNow
    this.view = viewNow()
  }

  /** Returns whether the client has gained or lost the right to private pins, so that it must compare all pins. */
  refreshView(): boolean {
    const before = this.view
    this.view = this.#viewNow()
    return before.skipsPrivate !== this.view.skipsPrivate
  }

  get length(): number {
    return this.#waiting.length
  }

  push(change: PinsetChange, index: number): void {
    if (!this.#isIts(change)) return
    const isFull = this.#waiting.length >= MAX_WAITING_CHANGES || this.#bytes >= MAX_WAITING_BYTES
    if (isFull || change.type === 'restored') {
      this.#waiting = [{ change: { type: 'restored' }, index, bytes: 0 }]
      this.#bytes = 0
    } else {
      const bytes = approximateBytes(change)
      this.#waiting.push({ change, index, bytes })
      this.#bytes += bytes
    }
  }

  /**
   * Removes the changes for one row from the queue.
   *
   * @returns the changes, the log index of the last one (0 if there are none), and the log index of the first change
   *   that remains in the queue
   */
  take(): {
    readonly changes: FollowRow['changes']
    readonly lastIndex: number
    readonly nextIndex: number | undefined
  } {
    const changes: FollowRow['changes'] = []
    let bytes = 0
    let lastIndex = 0
    for (const { change, index } of this.#waiting) {
      // Changes with the same log index go into the same row, so that the client can resume after that index.
      if (bytes >= ROW_BYTES && index !== lastIndex) break
      lastIndex = index
      if (change.type === 'restored') changes.push(change)
      else {
        const pin = encodePin(this.view.shown(change.pin))
        bytes += pin.length
        changes.push({ type: change.type, pin, ...(change.hidden && { hidden: change.hidden }) })
      }
    }
    for (const taken of this.#waiting.splice(0, changes.length)) this.#bytes -= taken.bytes
    return { changes, lastIndex, nextIndex: this.#waiting[0]?.index }
  }

  /** Whether the change concerns a pin that the client holds, or held before the change. */
  #isIts(change: PinsetChange): boolean {
    if (change.type === 'restored') return true
    // Only a private pin needs the very latest rights.
    const view = isPrivate(change.pin) ? this.#viewNow() : this.view
    const isHeld = (pin: Pin | undefined): boolean =>
      pin !== undefined && (this.#which === 'own' ? view.holds(pin) : view.sees(pin))
    return isHeld(change.pin) || (change.type === 'pin' && isHeld(change.before))
  }
}

/**
 * Creates a function that returns the member list for the rows. All streams share the list, because building it takes
 * longer than sending it. The function returns the same array until a member changes, so a stream can detect a change
 * by comparing references.
 */
function createDirectory({ members, monitor }: FollowComponents): () => RowMembers {
  let current: RowMembers = []
  let text = ''
  let checkedMs = Number.NEGATIVE_INFINITY
  let listed: ReturnType<Members['list']> | undefined
  return () => {
    // Only the metrics may be out of date. A client must not be told of a member that was removed before it asked.
    if (members.list() === listed && performance.now() - checkedMs < FOLLOW_INTERVAL_MS / 2) return current
    listed = members.list()
    checkedMs = performance.now()
    // Clients receive no metrics, so the server passes on what the most recent leader has reported about other
    // datacenters.
    const [remote, readers] = [REMOTE_NODES_METRIC, REMOTE_READERS_METRIC].map((name) =>
      members
        .ids()
        .flatMap((id) => monitor.lastOf(name, id) ?? [])
        .sort((a, b) => a.receivedAtMs - b.receivedAtMs)
        .at(-1)
    )
    const next = listed.map((member) => {
      const farAddresses =
        remote?.peer === member.id ? readRemoteMetric(remote.value).slice(0, MAX_REMOTE_ADDRESSES) : []
      return {
        ...member,
        tags: { ...member.tags },
        addresses: [...member.addresses],
        // The remote addresses are included here too, because clients read all addresses from this list.
        ipfsAddresses: [...ipfsAddressesIn(monitor.lastOf('ping', member.id)?.value ?? ''), ...farAddresses],
        ...(farAddresses.length > 0 && { farAddresses }),
        ...(readers?.peer === member.id && { farReaders: [...readRemoteMetric(readers.value)] })
      }
    })
    const nextText = JSON.stringify(next)
    if (nextText !== text) current = next
    text = nextText
    return current
  }
}
