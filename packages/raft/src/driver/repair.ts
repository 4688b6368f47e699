/**
 * Repairs a damaged log from the peers, before the node takes part (Alagappan et al., "Protocol-Aware Recovery for
 * Consensus-Based Storage", FAST '18). The lost entries may have been counted for a commit, so the node must not vote
 * as if it never had them. It stays out of the group until it has them back; the others continue without it. Called by
 * `healing.ts`.
 *
 * The log is rebuilt backwards from an entry whose index and chain are known. Equal chains mean equal histories, so
 * whatever connects to that entry is correct, whichever peer sends it. There are two such entries:
 *
 * 1. **The end of the node's own log**, if the damage spared it or the log was closed. Any peer can help, even one that
 *    is being repaired itself. So damaged nodes can repair each other without a leader, unless they lost the same
 *    entry.
 * 2. **The end of a leader's log**, if it leads in this node's term or a later one. This is safe whatever was lost. A
 *    leader of a later term was elected without this node's vote, so it holds everything that was committed with this
 *    node's help. A leader of the same term also holds everything that this node received from it. Taking over a
 *    leader's log is what every follower does.
 *
 * If both are missing, the node waits, because it cannot tell which entries it had acknowledged.
 *
 * If peers have compacted the missing entries, the log may begin where this node's own state ends. Otherwise the node
 * fetches a snapshot and keeps the log from there on.
 */

import { errorMessage } from '@quorate/base'
import type { RaftLogger } from '../api.ts'
import type { Entry, HardState, Index, LogBase, NodeId } from '../core/types.ts'
import type {
  EntriesRequest,
  LinkedEntry,
  LoadedLog,
  LogContent,
  LogPlace,
  LogRemains,
  SnapshotManifest,
  SnapshotStore
} from '../ports.ts'
import { judgeFailedFetch, type PeerReport, type Peers } from './peers.ts'
import { checkAnswer } from './shared-entries.ts'

/** The number of entries in the first request. It doubles with each further request for the same gap. */
const FIRST_REQUEST = 64
const LARGEST_REQUEST = 8192
/** The number of rounds between two log lines that say what the repair is waiting for. */
const ROUNDS_PER_NOTE = 16

export interface RepairInit {
  readonly loaded: LoadedLog
  readonly remains: LogRemains
  readonly peers: Peers
  readonly snapshots: SnapshotStore
  /** The index at which the state is durable. */
  readonly appliedIndex: Index
  /** Fetches a peer's snapshot and makes it durable. */
  readonly fetchSnapshot: (from: NodeId, base: LogBase) => Promise<SnapshotManifest>
  readonly logger: RaftLogger | undefined
  readonly signal: AbortSignal
}

/** The entry from which the repair walks back, and the hard state that belongs to the result. */
interface Goal {
  readonly end: LogPlace
  readonly hardState: HardState
  /** The peers to ask, the most likely first. */
  readonly from: readonly PeerReport[]
}

/** The result of walking back from the end. */
interface Walk {
  /** Descending from the end. */
  readonly entries: LinkedEntry[]
  /** The lowest place on the way that the log may begin at. */
  base: LogBase | undefined
  /** How many of `entries` lie above it. */
  count: number
  /** Where the walk stopped because entries are missing; undefined if it reached the start of this log. */
  missing: LogPlace | undefined
}

export class Repair {
  readonly #init: RepairInit
  /** Entries that peers sent. They are kept from round to round. */
  readonly #fetched = new Map<Index, LinkedEntry[]>()

  constructor(init: RepairInit) {
    this.#init = init
  }

  /** Returns a verified entry, for peers that are damaged too. */
  find(index: Index, chain: number): LinkedEntry | undefined {
    return this.#init.remains.find(index, chain) ?? this.#fetched.get(index)?.find(({ entry }) => entry.chain === chain)
  }

  /**
   * Repairs the log. Waits for peers without a limit.
   *
   * @throws the reason of the signal when it aborts
   */
  async run(): Promise<LogContent> {
    const { peers, signal, logger } = this.#init
    for (let round = 0; ; round++) {
      signal.throwIfAborted()
      const reports = await peers.reports(signal)
      for (const goal of this.#goals(reports)) {
        const content = await this.#reach(goal)
        if (content !== undefined) return content
      }
      if (round % ROUNDS_PER_NOTE === 0) logger?.warn(this.#note(reports))
      await peers.pause(signal)
    }
  }

  #goals(reports: readonly PeerReport[]): Goal[] {
    const { hardState } = this.#init.loaded
    const { end } = this.#init.remains
    const goals: Goal[] = []
    if (end !== undefined) goals.push({ end, hardState, from: reports })
    for (const report of reports) {
      if (!report.leads || report.last === undefined || report.term < hardState.term) continue
      const next = report.term > hardState.term ? { term: report.term, votedFor: undefined } : hardState
      goals.push({ end: report.last, hardState: next, from: [report, ...reports.filter((other) => other !== report)] })
    }
    return goals
  }

  async #reach(goal: Goal): Promise<LogContent | undefined> {
    const { hardState } = goal
    const walk = await this.#walk(goal)
    if (walk.base === undefined && walk.missing !== undefined) await this.#fetchBase(goal, walk, walk.missing)
    const { base } = walk
    if (base === undefined) return undefined
    const entries: Entry[] = walk.entries.slice(0, walk.count).map(({ entry }) => entry)
    entries.reverse()
    const lastTerm = entries.at(-1)?.term ?? base.term
    return { hardState: lastTerm > hardState.term ? { term: lastTerm, votedFor: undefined } : hardState, base, entries }
  }

  async #walk({ end, from }: Goal): Promise<Walk> {
    const { loaded, appliedIndex, snapshots } = this.#init
    const own = loaded.baseLost === true ? undefined : loaded.base
    // The log may begin at a base from which the state can continue: at or below the state, or at a snapshot of this
    // node.
    const places = new Map<Index, LogBase>()
    for (const { base } of from) if (base !== undefined && base.index <= appliedIndex) places.set(base.index, base)
    const snapshot = await snapshots.latest()
    if (snapshot !== undefined) places.set(snapshot.base.index, snapshot.base)
    if (own !== undefined) places.set(own.index, own)

    const walk: Walk = { entries: [], base: undefined, count: 0, missing: undefined }
    let { index, chain } = end
    let wanted = FIRST_REQUEST
    for (;;) {
      const place = places.get(index)
      if (place !== undefined && place.chain === chain) {
        walk.base = place
        walk.count = walk.entries.length
      }
      if (own !== undefined && index <= own.index) return walk
      if (index === 0) {
        // All entries are here, but not the configuration that they begin with.
        walk.missing = { index, chain }
        return walk
      }
      let link = this.find(index, chain)
      if (link === undefined) {
        const lowest = Math.max(index - wanted + 1, (own?.index ?? 0) + 1)
        link = await this.#fetch({ from: lowest, to: index, chain }, from)
        wanted = Math.min(2 * wanted, LARGEST_REQUEST)
      }
      if (link === undefined) {
        walk.missing = { index, chain }
        return walk
      }
      walk.entries.push(link)
      index -= 1
      chain = link.previousChain
    }
  }

  /** Asks one after the other. @returns the entry at `to` */
  async #fetch(request: EntriesRequest, from: readonly PeerReport[]): Promise<LinkedEntry | undefined> {
    const { peers, signal } = this.#init
    for (const { peer } of from) {
      const answer = await peers.entries(peer, request, signal)
      const links = answer === undefined ? [] : checkAnswer(request, answer)
      for (const link of links) {
        const known = this.#fetched.get(link.entry.index)
        if (known === undefined) this.#fetched.set(link.entry.index, [link])
        else known.push(link)
      }
      if (links.length > 0) return links.at(-1)
    }
    return undefined
  }

  /** Fetches a snapshot to begin at, if the peers' logs no longer contain the missing entries. */
  async #fetchBase(goal: Goal, walk: Walk, missing: LogPlace): Promise<void> {
    const { peers, fetchSnapshot, signal, logger } = this.#init
    for (const { peer, base } of goal.from) {
      // A peer that joined has entries from the first one on, but no configuration before it.
      if (base !== undefined && base.index < missing.index) continue
      const offer = await peers.offer(peer, missing.index, signal)
      if (offer === undefined || !fits(offer, goal, walk, missing)) continue
      try {
        walk.base = (await fetchSnapshot(peer, offer)).base
        walk.count = Math.max(goal.end.index - offer.index, 0)
        return
      } catch (error) {
        judgeFailedFetch(error, signal)
        logger?.warn(`Could not fetch the snapshot at ${offer.index} from ${peer}: ${errorMessage(error)}`)
      }
    }
  }

  #note(reports: readonly PeerReport[]): string {
    const { loaded, remains, peers } = this.#init
    const leader = reports.find(({ leads }) => leads)
    return (
      `The log is damaged from entry ${loaded.faults[0]?.fromIndex ?? 0} on and is repaired from the peers: ` +
      `${reports.length} of ${peers.known.length} answer${peers.lastFailure === '' ? '' : ` (${peers.lastFailure})`}, ` +
      `${leader === undefined ? 'none leads' : `${leader.peer} leads`}, ` +
      `its own end is ${remains.end === undefined ? 'unknown' : `at ${remains.end.index}`}. Until it is whole this node takes no part`
    )
  }
}

/**
 * Whether the collected entries continue from a snapshot at `offer`, or all lie below it. A snapshot contains only
 * committed entries.
 */
function fits(offer: LogBase, { end }: Goal, walk: Walk, missing: LogPlace): boolean {
  if (offer.index > end.index) return true
  if (offer.index < missing.index) return false
  const chain = offer.index === missing.index ? missing.chain : walk.entries[end.index - offer.index]?.entry.chain
  return offer.chain === chain
}
