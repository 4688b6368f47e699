/**
 * Polls the cluster and turns changes into events. It checks the members, the leader and the alerts every second, and
 * collects statistics from all peers every two seconds. It runs only while the event stream has readers
 * (`event-hub.ts`).
 */

import { errorMessage, type Logger, nextBeat } from '@quorate/base'
import type {
  Alert,
  ClusterEvent,
  DiskUse,
  EventMember,
  PeerIdString,
  PeerStats,
  RaftPeer,
  StateEvent,
  StatsEvent
} from '@quorate/client/api'
import type { ClusterPeer, Member, Members, PinsetReader } from '@quorate/ports'

const WATCH_INTERVAL_MS = 1_000
const STATS_INTERVAL_MS = 2_000

export interface ClusterWatchComponents {
  readonly peer: Pick<ClusterPeer, 'health' | 'pins' | 'peers'>
  readonly members: Members
  readonly pins: Pick<PinsetReader, 'count'>
  readonly leader: () => PeerIdString | undefined
  readonly foundingId?: (() => string | undefined) | undefined
  readonly logger: Logger
}

/** How many pins and unpins have occurred since the watch started. */
export interface ChangeCounts {
  pins: number
  unpins: number
}

export class ClusterWatch {
  readonly #parts: ClusterWatchComponents
  readonly #publish: (event: ClusterEvent) => void
  readonly #changes: Readonly<ChangeCounts>
  #members = new Map<PeerIdString, EventMember>()
  #leader: PeerIdString | undefined
  #alerts = new Map<string, Alert>()

  constructor(components: ClusterWatchComponents, publish: (event: ClusterEvent) => void, changes: ChangeCounts) {
    this.#parts = components
    this.#publish = publish
    this.#changes = changes
  }

  /**
   * Returns the `state` event: the current state of the cluster, which a new reader needs in order to interpret later
   * events.
   */
  state(): StateEvent {
    const foundingId = this.#parts.foundingId?.()
    return {
      type: 'state',
      ...(foundingId !== undefined && { foundingId }),
      pins: this.#parts.pins.count(),
      leader: this.#leader,
      members: [...this.#members.values()],
      alerts: [...this.#alerts.values()].sort((a, b) => b.triggeredAtMs - a.triggeredAtMs)
    }
  }

  /** Reads the state for the first time. */
  async start(signal: AbortSignal): Promise<void> {
    this.#leader = this.#parts.leader()
    this.#members = membersNow(this.#parts.members)
    this.#alerts = await this.#alertsNow(signal).catch(() => new Map())
  }

  /** Publishes changes until the signal aborts. @param isMeasured - returns whether any reader wants `stats` events */
  async run(signal: AbortSignal, isMeasured: () => boolean): Promise<void> {
    const measure = this.#measurer()
    await Promise.all([
      this.#repeat(WATCH_INTERVAL_MS, signal, () => this.#watch(signal)),
      this.#repeat(STATS_INTERVAL_MS, signal, async () => {
        if (isMeasured()) this.#publish(await measure(signal))
      })
    ])
  }

  async #repeat(intervalMs: number, signal: AbortSignal, work: () => Promise<void>): Promise<void> {
    while (!signal.aborted) {
      try {
        await work()
      } catch (error) {
        if (!signal.aborted)
          this.#parts.logger.debug({ reason: errorMessage(error) }, 'cannot read the state of the cluster')
      }
      await nextBeat(intervalMs, signal)
    }
  }

  async #watch(signal: AbortSignal): Promise<void> {
    const members = membersNow(this.#parts.members)
    for (const [id, member] of members) {
      if (JSON.stringify(member) !== JSON.stringify(this.#members.get(id))) this.#publish({ type: 'member', member })
    }
    for (const [id, member] of this.#members) {
      if (!members.has(id)) this.#publish({ type: 'member', member: { ...member, status: 'removed' } })
    }
    this.#members = members
    const leader = this.#parts.leader()
    if (leader !== this.#leader) this.#publish({ type: 'leader', leader })
    this.#leader = leader

    const alerts = await this.#alertsNow(signal)
    for (const [key, alert] of alerts) if (!this.#alerts.has(key)) this.#publish({ type: 'alert', raised: true, alert })
    for (const [key, alert] of this.#alerts) {
      if (!alerts.has(key)) this.#publish({ type: 'alert', raised: false, alert })
    }
    this.#alerts = alerts
  }

  async #alertsNow(signal: AbortSignal): Promise<Map<string, Alert>> {
    const { alerts } = await this.#parts.peer.health.report(undefined, { signal })
    return new Map(alerts.map((alert) => [`${alert.name} ${alert.peer}`, alert]))
  }

  /** @returns a function that builds a `stats` event, with rates for the time since its previous call */
  #measurer(): (signal: AbortSignal) => Promise<StatsEvent> {
    const { peer, members } = this.#parts
    let before = { atMs: performance.now(), ...this.#changes }
    let commitsBefore = new Map<PeerIdString, RaftPeer['commits']>()
    return async (signal) => {
      const [{ pins, copies, peerMap }, raft, disks] = await Promise.all([
        peer.pins.statusCount({ local: false }, { signal }),
        Array.fromAsync(peer.peers.raft({ signal })),
        readDisks(peer.health, signal)
      ])
      const now = { atMs: performance.now(), ...this.#changes }
      const seconds = Math.max(0.001, (now.atMs - before.atMs) / 1000)
      const commitIndex = Math.max(0, ...raft.map((server) => server.commitIndex))
      const raftOf = new Map(raft.map((server) => [server.id, server]))
      const event: StatsEvent = {
        type: 'stats',
        timeMs: Date.now(),
        pins,
        pinsPerSecond: (now.pins - before.pins) / seconds,
        unpinsPerSecond: (now.unpins - before.unpins) / seconds,
        commitLatencyMs: averageCommitMs(raft, commitsBefore),
        copies,
        peers: members.list().map(({ id, peername, status }): PeerStats => {
          const counted = peerMap[id]
          const server = raftOf.get(id)
          // A member that stores no pins is not asked for counts, so its membership status decides whether it has an
          // error.
          const error = counted?.error ?? (status === 'alive' ? '' : 'the peer does not answer')
          return {
            id,
            peername,
            error,
            copies: counted?.copies ?? {},
            lagEntries:
              server === undefined || server.error !== '' ? undefined : Math.max(0, commitIndex - server.appliedIndex),
            // Omit the disk of a failed peer, because its last metric stays valid for some time after the failure.
            disk: error === '' ? disks.get(id) : undefined
          }
        })
      }
      before = now
      commitsBefore = new Map(raft.map(({ id, commits }) => [id, commits]))
      return event
    }
  }
}

/** Returns the disk usage of each member that has reported it. */
export async function readDisks(
  health: ClusterPeer['health'],
  signal: AbortSignal
): Promise<Map<PeerIdString, Omit<DiskUse, 'peer'>>> {
  const [free, used] = await Promise.all(
    ['freespace', 'reposize'].map(async (name) => (await health.report(name, { signal })).metrics)
  )
  const usedBy = new Map(used!.map(({ peer, value }) => [peer, Number(value)]))
  return new Map(
    free!.flatMap(({ peer, value }) => {
      const usedBytes = usedBy.get(peer)
      return usedBytes === undefined ? [] : [[peer, { usedBytes, totalBytes: usedBytes + Number(value) }] as const]
    })
  )
}

function membersNow(members: Members): Map<PeerIdString, EventMember> {
  const describe = ({ id, peername, role, status, datacenter, draining, storing }: Member): EventMember => ({
    id,
    peername,
    role,
    status,
    datacenter,
    draining,
    ...(storing && { storing })
  })
  return new Map(members.list().map((member) => [member.id, describe(member)]))
}

/**
 * Returns the average commit latency of all servers since the counters in `before` were read, or undefined if nothing
 * was committed.
 */
export function averageCommitMs(
  raft: readonly RaftPeer[],
  before: ReadonlyMap<PeerIdString, RaftPeer['commits']>
): number | undefined {
  let [count, totalMs] = [0, 0]
  for (const { id, commits } of raft) {
    const known = before.get(id)
    if (commits === undefined || known === undefined || commits.count <= known.count) continue
    count += commits.count - known.count
    totalMs += commits.totalMs - known.totalMs
  }
  return count === 0 ? undefined : totalMs / count
}
