/**
 * Gets from peers what a node lacks before it can start: missing parts of its log (`repair.ts`), or a snapshot for a
 * state that is older than the log. Meanwhile this node answers the same requests of others. Called by `startup.ts`.
 */

import { errorMessage } from '@quorate/base'
import type { RaftComponents, RaftInit } from '../api.ts'
import { membersOf } from '../core/members.ts'
import type { Index, LogBase } from '../core/types.ts'
import { QuarantineNeededError, RaftStartError, SnapshotTransferError } from '../errors.ts'
import type { Clock, LinkedEntry, LoadedLog, LogContent } from '../ports.ts'
import { configInForce, findIn, type Log, logHolds } from '../storage/stored-log.ts'
import { systemClock } from './clock.ts'
import type { Connection } from './connection.ts'
import { isAskable, judgeFailedFetch, Peers } from './peers.ts'
import { Repair } from './repair.ts'
import { serveEntries } from './shared-entries.ts'
import { Snapshotter } from './snapshotter.ts'

/** The number of rounds between two log lines that say what the repair is waiting for. */
const ROUNDS_PER_NOTE = 16

export class Healing {
  readonly #components: RaftComponents<unknown>
  readonly #init: RaftInit
  readonly #connection: Connection
  readonly #clock: Clock
  readonly #signal: AbortSignal
  #snapshotter: Snapshotter | undefined
  readonly #onAbort = (): void => void this.#snapshotter?.stop()

  constructor(components: RaftComponents<unknown>, init: RaftInit, connection: Connection) {
    this.#components = components
    this.#init = init
    this.#connection = connection
    this.#clock = components.clock ?? systemClock
    this.#signal = init.signal ?? new AbortController().signal
  }

  /**
   * Repairs a log that was loaded with faults, on disk.
   *
   * @throws {RaftStartError} when there are no peers to ask
   * @throws {QuarantineNeededError} when it is unknown whether there are peers
   */
  async healLog(loaded: LoadedLog): Promise<LogContent> {
    const { storage, stateMachine, snapshots, logger } = this.#components
    const { remains, baseLost = false, faults } = loaded
    const peers = this.#peers()
    const stored = await snapshots.latest()
    peers?.learn([
      ...(remains?.configs ?? []),
      ...(baseLost ? [] : [configInForce(loaded)]),
      ...(stored === undefined ? [] : [stored.base.config])
    ])
    if (peers === undefined || remains === undefined || storage.replace === undefined || peers.known.length === 0) {
      throw damaged(loaded)
    }
    const appliedIndex = await stateMachine.flush()
    const snapshotter = this.#makeSnapshotter()
    const repair = new Repair({
      loaded,
      remains,
      peers,
      snapshots,
      appliedIndex,
      fetchSnapshot: (from, base) => snapshotter.fetch(from, base),
      logger,
      signal: this.#signal
    })
    await this.#serve(loaded, peers, (index, chain) => repair.find(index, chain))
    const content = await repair.run()
    await storage.replace(content)
    const last = content.base.index + content.entries.length
    logger?.info(
      `Repaired the log, which had ${faults.length} fault(s): it begins after ${content.base.index} and ends at ${last}`
    )
    return content
  }

  /**
   * Fetches a snapshot from which the state can be restored, and makes it durable. The log continues from it, or it is
   * newer than the log.
   *
   * @throws {RaftStartError} when there are no peers to ask
   */
  async fetchSnapshot(log: Log): Promise<void> {
    const { stateMachine, logger } = this.#components
    const peers = this.#peers()
    peers?.learn([configInForce(log), log.base.config])
    if (peers === undefined || peers.known.length === 0) {
      throw new RaftStartError(
        'state-behind-log',
        `the state is at ${stateMachine.appliedIndex()}, the log begins after ${log.base.index}, and no snapshot closes the gap`
      )
    }
    const snapshotter = this.#makeSnapshotter()
    await this.#serve({ ...log, faults: [] }, peers, findIn(log))
    for (let round = 0; ; round++) {
      if (round % ROUNDS_PER_NOTE === 0) {
        logger?.warn(
          `The state is at ${stateMachine.appliedIndex()}, but the log begins after ${log.base.index}: fetching a snapshot from a peer`
        )
      }
      for (const { peer } of await peers.reports(this.#signal)) {
        const offer = await peers.offer(peer, log.base.index, this.#signal)
        // If the log has another entry at that index, that entry was never committed, and is dropped with everything
        // after it.
        if (offer === undefined || !(offer.index > log.base.index || logHolds(log, offer))) continue
        try {
          await snapshotter.fetch(peer, offer)
          return
        } catch (error) {
          judgeFailedFetch(error, this.#signal)
          logger?.warn(`Could not fetch the snapshot at ${offer.index} from ${peer}: ${errorMessage(error)}`)
        }
      }
      await peers.pause(this.#signal)
    }
  }

  /** Stops the repair. The connection stays open for the node. */
  async end(): Promise<void> {
    this.#signal.removeEventListener('abort', this.#onAbort)
    await this.#snapshotter?.stop()
  }

  #peers(): Peers | undefined {
    const { transport } = this.#components
    if (!isAskable(transport)) return undefined
    const peers = new Peers(this.#init.id, transport, this.#clock)
    const { knownPeers = [], bootstrap } = this.#init
    peers.learn([{ voters: knownPeers, outgoing: [], learners: [] }, ...(bootstrap === undefined ? [] : [bootstrap])])
    return peers
  }

  #makeSnapshotter(): Snapshotter {
    const { snapshots, transport, logger } = this.#components
    const none = () =>
      Promise.reject(new SnapshotTransferError('This node is being repaired and cannot make a snapshot'))
    if (this.#snapshotter !== undefined) return this.#snapshotter
    const snapshotter = new Snapshotter({
      store: snapshots,
      transport,
      stateMachine: { snapshot: none },
      clock: this.#clock,
      logger,
      exclusive: none,
      baseAt: () => undefined
    })
    this.#snapshotter = snapshotter
    this.#signal.addEventListener('abort', this.#onAbort, { once: true })
    return snapshotter
  }

  async #serve(
    loaded: LoadedLog,
    peers: Peers,
    find: (index: Index, chain: number) => LinkedEntry | undefined
  ): Promise<void> {
    const { snapshots } = this.#components
    const snapshotter = this.#makeSnapshotter()
    await this.#connection.serve({
      // A member that was added later than the members that this node knows, which may be gone.
      onMessage: (from) => peers.learn([{ voters: [from], outgoing: [], learners: [] }]),
      onFetchManifest: (_from, base) => snapshotter.serveManifest(base),
      onFetchChunk: (_from, snapshotId, chunk) => snapshotter.serveChunk(snapshotId, chunk),
      onFetchLogReport: async () => ({
        term: loaded.hardState.term,
        leads: false,
        base: loaded.baseLost === true ? undefined : loaded.base,
        last: undefined
      }),
      onFetchEntries: async (_from, request) => serveEntries(find, request),
      onFetchOffer: (_from, atLeast) => storedOffer(snapshots.latest(), atLeast)
    })
  }
}

async function storedOffer(latest: Promise<{ readonly base: LogBase } | undefined>, atLeast: Index): Promise<LogBase> {
  const snapshot = await latest
  if (snapshot === undefined || snapshot.base.index < atLeast) {
    throw new SnapshotTransferError(`This node is being repaired and has no snapshot at or past ${atLeast}`)
  }
  return snapshot.base
}

function damaged({ faults, baseLost, remains }: LoadedLog): Error {
  const [fault] = faults
  const detail = `${faults.length} part(s) of the log are damaged, the first from entry ${fault?.fromIndex} on in ${fault?.file} at byte ${fault?.offset}: ${fault?.detail}`
  // No name of a peer is known. A group of one would know that it has no peers.
  const nobodyKnown = baseLost === true && (remains?.configs ?? []).every((config) => membersOf(config).length === 0)
  return nobodyKnown ? new QuarantineNeededError('history-lost', detail) : new RaftStartError('log-damaged', detail)
}
