/**
 * The stream of a server that keeps a client up to date: the changes of the pins that the client holds, the members, tokens, names and denials. `answer-clients.ts` registers
 * it, and `follower.ts` reads it.
 */

import { pause, Wakeup } from '@quorate/base'
import { ApiError, type PeerIdString, type Pin } from '@quorate/client/api'
import type { Members, PeerMonitor, Pins, PinsetChange } from '@quorate/ports'
import type { Raft } from '@quorate/raft'
import { foundingIn } from '../cluster/consensus/founding-id.ts'
import type { RaftConsensus } from '../cluster/consensus/raft-consensus.ts'
import { isInviteOnlyIn } from '../cluster/members/admissions.ts'
import { ipfsAddressesIn } from '../cluster/monitor/informers/ping.ts'
import type { RpcResponse, rpcMethods } from '../cluster/rpc/methods.ts'
import type { CallContext } from '../cluster/rpc/peer-rpc.ts'
import { REMOTE_NODES_METRIC, REMOTE_READERS_METRIC, readRemoteMetric } from '../cluster/swarm/remote-metrics.ts'
import { concerns } from '../pins/tracker/decide.ts'
import type { OpResult } from '../state/ops.ts'
import { encodePin } from '../state/pin-codec.ts'
import type { PeerRecords, PinsetState } from '../state/pinset-state.ts'
import { approximateBytes } from '../state/recent-list.ts'
import { TokenTable } from '../state/token-table.ts'
import { TokenSender } from './followed-tokens.ts'

/** How often a client hears from its server. Without it, the client changes to another server. */
const FOLLOW_INTERVAL_MS = 1_000
/** The first change of a burst is sent at once, and the others together at this interval, because a row costs far more than a change. */
const BURST_INTERVAL_MS = 50
/** Limits of the changes that wait for a client that reads slowly. Beyond them, they are dropped, and the client compares everything. */
const MAX_WAITING_CHANGES = 10_000
const MAX_WAITING_BYTES = 16 * 1024 * 1024
/** Approximate size of the pins in one row. */
const ROW_BYTES = 64 * 1024
/** A client accepts 256 addresses for a member, and a member has up to 64 itself. */
const MAX_REMOTE_ADDRESSES = 192

export type FollowRow = RpcResponse<typeof rpcMethods.cluster.follow>[number]
type RowMembers = NonNullable<FollowRow['members']>

/** A member as those that only store get it: without the addresses of the wide-area pool and of other datacenters. */
const withoutDatacenters = ({ farAddresses = [], ...member }: RowMembers[number]): RowMembers[number] => ({
  ...member,
  tags: member.tags.build === undefined ? {} : { build: member.tags.build },
  ipfsAddresses: member.ipfsAddresses.filter((address) => !farAddresses.includes(address))
})

/** The state of one feature in the stream to one client. It remembers what that client has received. */
export interface Feed {
  /** Calls the listener when the state changes. @returns stops the calls */
  watch(listener: () => void): () => void
  hasNews(): boolean
  /** Returns the feature's fields for the next row. A large change may take several rows. */
  take(): Partial<FollowRow>
}

export interface FollowComponents {
  readonly raft: Pick<Raft<OpResult>, 'status'>
  readonly consensus: Pick<RaftConsensus, 'leader'>
  readonly members: Members
  readonly pins: Pick<Pins, 'follow' | 'count'>
  readonly records: PeerRecords
  readonly tokens: PinsetState['tokens']
  readonly watchTokens: PinsetState['watchTokens']
  /** Opens the feeds of the features for one more stream. */
  readonly openFeeds: () => readonly Feed[]
  readonly monitor: PeerMonitor
}

/**
 * @param which - `own`: the changes of pins that the client holds. `all`: of all pins
 * @returns the handler: yields until the caller is gone, or is no client any more
 */
export function createFollow(
  components: FollowComponents,
  which: 'own' | 'all'
): (after: number | undefined, context: CallContext, takesTokenChanges?: boolean) => AsyncGenerator<FollowRow> {
  const directory = createDirectory(components)
  /** One stream for each client, so that a client cannot fill the memory with queues. */
  const streams = new Map<PeerIdString, AbortController>()
  return async function* (after, { peer, signal }, takesTokenChanges = false) {
    const replaced = new AbortController()
    streams.get(peer)?.abort()
    streams.set(peer, replaced)
    try {
      yield* follow(
        components,
        directory,
        { after, which, takesTokenChanges },
        { peer, signal: AbortSignal.any([signal, replaced.signal]) }
      )
    } finally {
      if (streams.get(peer) === replaced) streams.delete(peer)
    }
  }
}

async function* follow(
  { raft, consensus, pins, records, tokens: readTokens, watchTokens, openFeeds }: FollowComponents,
  directory: () => RowMembers,
  {
    after,
    which,
    takesTokenChanges
  }: { readonly after: number | undefined; readonly which: 'own' | 'all'; readonly takesTokenChanges: boolean },
  { peer, signal }: CallContext
): AsyncGenerator<FollowRow> {
  const news = new Wakeup()
  const begun = raft.status().appliedIndex
  const queue = new ChangeQueue(which === 'all' ? undefined : peer)
  if (after === undefined) queue.push({ type: 'restored' }, begun)
  const unfollow = pins.follow((change, index) => {
    // A server that restarted applies again what the client has seen.
    if (index > (after ?? begun) || change.type === 'restored') queue.push(change, index)
    if (queue.length > 0) news.wake()
  }, after)
  const feeds = which === 'own' ? openFeeds() : []
  const wake = (): void => news.wake()
  const unwatchers = [watchTokens(wake), ...feeds.map((feed) => feed.watch(wake))]
  let told: RowMembers | undefined
  let toldFoundingId: string | undefined
  const tokenSender = new TokenSender(takesTokenChanges)
  try {
    while (!signal.aborted) {
      if (records.get(peer)?.session === undefined) throw new ApiError('forbidden', `${peer} is not a client any more`)
      // Read before the changes are taken: all changes up to this index are in the queue.
      const { appliedIndex } = raft.status()
      const { changes, lastIndex, nextIndex } = queue.take()
      const members = directory()
      const leader = consensus.leader()
      const isStoring = records.get(peer)?.storing !== undefined
      const tokens = (): TokenTable => (isStoring ? TokenTable.empty : readTokens())
      const foundingId = foundingIn(records)?.id
      yield {
        // The state publishes its changes a moment before the raft package counts them as applied.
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

/** The changes that wait for one client. They share their pins with the queues of the other clients. */
class ChangeQueue {
  readonly #peer: PeerIdString | undefined
  #waiting: { readonly change: PinsetChange; readonly index: number; readonly bytes: number }[] = []
  #bytes = 0

  /** @param peer - takes only changes that concern this peer; undefined: all */
  constructor(peer: PeerIdString | undefined) {
    this.#peer = peer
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

  /** @returns some changes, the index of the last of them (0 without any), and that of the first that is left */
  take(): {
    readonly changes: FollowRow['changes']
    readonly lastIndex: number
    readonly nextIndex: number | undefined
  } {
    const changes: FollowRow['changes'] = []
    let bytes = 0
    let lastIndex = 0
    for (const { change, index } of this.#waiting) {
      // The changes of one index stay together, so that the client can continue after it.
      if (bytes >= ROW_BYTES && index !== lastIndex) break
      lastIndex = index
      if (change.type === 'restored') changes.push(change)
      else {
        const pin = encodePin(change.pin)
        bytes += pin.length
        changes.push({ type: change.type, pin, ...(change.hidden && { hidden: change.hidden }) })
      }
    }
    for (const taken of this.#waiting.splice(0, changes.length)) this.#bytes -= taken.bytes
    return { changes, lastIndex, nextIndex: this.#waiting[0]?.index }
  }

  /** Whether the client holds the pin, or held it before. */
  #isIts(change: PinsetChange): boolean {
    const peer = this.#peer
    if (change.type === 'restored' || peer === undefined) return true
    const isHeld = (pin: Pin | undefined): boolean => pin !== undefined && concerns(pin, peer)
    return isHeld(change.pin) || (change.type === 'pin' && isHeld(change.before))
  }
}

/** @returns the members, from the same array until one has changed. All clients share it, because making it takes longer than sending it */
function createDirectory({ members, monitor }: FollowComponents): () => RowMembers {
  let current: RowMembers = []
  let text = ''
  let checkedMs = Number.NEGATIVE_INFINITY
  return () => {
    if (performance.now() - checkedMs < FOLLOW_INTERVAL_MS / 2) return current
    checkedMs = performance.now()
    // From the latest leader, because clients get no metrics.
    const [remote, readers] = [REMOTE_NODES_METRIC, REMOTE_READERS_METRIC].map((name) =>
      members
        .ids()
        .flatMap((id) => monitor.lastOf(name, id) ?? [])
        .sort((a, b) => a.receivedAtMs - b.receivedAtMs)
        .at(-1)
    )
    const next = members.list().map((member) => {
      const farAddresses =
        remote?.peer === member.id ? readRemoteMetric(remote.value).slice(0, MAX_REMOTE_ADDRESSES) : []
      return {
        ...member,
        tags: { ...member.tags },
        addresses: [...member.addresses],
        // Clients of older releases know only this list.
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
