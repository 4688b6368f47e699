/**
 * The pin tracker makes this peer's IPFS node match the pinset (step 8 of "The life of a pin" in
 * `docs/design/architecture.md`). For each pinset change that affects this peer, it queues a pin or unpin operation and
 * keeps the operation on disk until it is done. It also reports the status of each copy.
 *
 * This file connects the components:
 * - `inbox.ts` receives the changes, and writes them to disk in batches.
 * - `decide.ts` chooses the operation.
 * - `operation-store.ts` is the queue on disk.
 * - `runner.ts` runs the operations.
 * - `retries.ts` repeats failed operations on request.
 * - `comparisons.ts` finds missed changes by comparing the pinset with the IPFS node.
 * - `kept-copies.ts` unpins removed content after its retention period.
 * - `soft-copies.ts` unpins dropped versions earlier if the disk is nearly full.
 * - `leases.ts` ends the leases of writes that were copied before their commit.
 * - `unexplained.ts` finds the node's pins that have no reason.
 * - `last-versions.ts` remembers the last complete version of each tree of files.
 * - `copy-checks.ts` verifies copies on request from other peers.
 * - `status.ts` reports the statuses, and `followers.ts` their changes.
 */

import { type AbortOptions, errorMessage, fallbackOn, type Logger, nextBeat } from '@quorate/base'
import {
  ApiError,
  type CidString,
  type IpfsId,
  type PeerIdString,
  type PinInfo,
  PinNotFoundError,
  type StalledPin,
  type StatusCounts,
  type TrackerStatus
} from '@quorate/client/api'
import type { IpfsConnector, PinRoot } from '@quorate/ipfs'
import type {
  CopyLabel,
  CopyStatus,
  Fences,
  KeptLookUp,
  ListedCopy,
  PageOptions,
  PinRecordReader,
  PinsetChange,
  PinTracker,
  StatusOptions,
  UnsettledCopy
} from '@quorate/ports'
import type { CheckAnswer, CheckRequest } from '../../cluster/rpc/methods.ts'
import { systemClock, type TrackerClock } from '../../node/clock.ts'
import { cidFromBytes, decodePin } from '../../state/pins/pin-codec.ts'
import { openRenewable } from '../../state/store/renewable-store.ts'
import { AvailabilityProbe } from './availability-probe.ts'
import { AwaitedPins } from './awaited.ts'
import { Comparisons } from './comparisons.ts'
import { CopyChecks } from './copy-checks.ts'
import { type Peer, skipsPrivate } from './decide.ts'
import { type CopyChange, Followers } from './followers.ts'
import { Inbox } from './inbox.ts'
import { KeptCopies } from './kept-copies.ts'
import { createKuboRepair } from './kubo-repair.ts'
import { LastVersions } from './last-versions.ts'
import { Leases } from './leases.ts'
import { Listings } from './listing.ts'
import type { TrackerConfig } from './operation.ts'
import { idOf, OperationStore, type Update } from './operation-store.ts'
import { ownCopies } from './own-copies.ts'
import { Retries, type RetryParts } from './retries.ts'
import type { BeforeFetch, PredecessorOf, ReasonToKeep } from './run.ts'
import { Runner } from './runner.ts'
import { SoftCopies } from './soft-copies.ts'
import { StatusReader } from './status.ts'
import { countStatuses } from './status-counts.ts'
import { listUnexplained, releaseUnexplained, type UnexplainedComponents } from './unexplained.ts'

export type { CopyChange } from './followers.ts'

/**
 * The statuses that a copy can have on its way to `pinned`. `unpinned` is among them, because it is shown until a new
 * pin reaches this peer's pinset. `unexpectedly_unpinned` is shown briefly after that, until the tracker has queued the
 * pin.
 */
const toBeMade: ReadonlySet<TrackerStatus> = new Set(['unpinned', 'unexpectedly_unpinned', 'pin_queued', 'pinning'])

const RIGHTS_INTERVAL_MS = 500

export interface TrackerComponents {
  readonly peerId: PeerIdString
  /** Returns this peer as a member. @default it may hold private content */
  readonly member?: () => Peer
  readonly beforeFetch?: BeforeFetch
  readonly peername: () => string
  readonly connector: IpfsConnector
  readonly pinset: PinRecordReader
  /** The tracker's data folder. It is created if it does not exist. */
  readonly folder: string
  readonly logger: Logger
  /** Returns the ID and addresses of the IPFS node, if known. They are included in every status. */
  readonly ipfsId: () => IpfsId | undefined
  /** Called before a copy is removed, to decide whether the removal must be postponed or the content retained. */
  readonly reasonToKeep: ReasonToKeep
  /** Reads the pin of a CID, and how long the trash retains its content. */
  readonly lookUp: KeptLookUp
  readonly predecessorOf?: PredecessorOf
  readonly fences?: Fences | undefined
  /** Makes the cluster pass a fence. Returns the fence that it has reached, once `onChange` has got every change. */
  readonly passFence: (fence: number, options: AbortOptions) => Promise<number>
  /**
   * True on a client, which has no log from which it could learn after a restart that a pin was removed. The record of
   * a new copy must therefore be on disk before the node's pin is, or a power failure could leave that pin forever.
   */
  readonly missesChanges?: boolean
  /**
   * Takes the error message of a failed pin, and returns it with added advice on how to fix the problem.
   *
   * @default the message is left unchanged
   */
  readonly advise?: (message: string) => string
  /**
   * Called when the number of failed pins rises from zero or returns to zero. Also called when a comparison of the
   * pinset with the IPFS node has found differences and queued operations for them.
   */
  readonly onProblemsChanged?: () => void
  /** @default the system clock */
  readonly clock?: TrackerClock
  /** Returns a random number in [0, 1). @default Math.random */
  readonly random?: () => number
}

/** The components that `start` creates. */
interface Parts {
  readonly store: OperationStore
  readonly runner: Runner
  readonly availability: AvailabilityProbe
  readonly status: StatusReader
  readonly kept: KeptCopies
  readonly soft: SoftCopies
  readonly leases: Leases
  readonly unexplained: UnexplainedComponents
  readonly versions: LastVersions
  readonly retries: RetryParts
  readonly checks: CopyChecks
  readonly comparisons: Comparisons
}

/** Keeps the pins of the IPFS node in sync with the pinset. Its database is opened by `start`. */
export class LocalPinTracker implements PinTracker {
  readonly #components: TrackerComponents
  readonly #config: TrackerConfig
  readonly #clock: TrackerClock
  readonly #stopping = new AbortController()
  #parts: Parts | undefined
  readonly #awaited: AwaitedPins
  readonly #followers: Followers
  readonly #inbox: Inbox
  readonly #retries: Retries

  constructor(components: TrackerComponents, config: TrackerConfig) {
    this.#components = components
    this.#config = config
    this.#clock = components.clock ?? systemClock
    this.#awaited = new AwaitedPins(this.#clock)
    this.#followers = new Followers(this.#clock)
    this.#inbox = new Inbox(this.#awaited, this.#stopping.signal)
    this.#retries = new Retries(this.#inbox, () => this.#started().retries)
  }

  /** Compares all pins whenever this peer gains or loses the right to private content. */
  async #followRights(member: () => Peer): Promise<void> {
    for (let skipped = skipsPrivate(member()); await nextBeat(RIGHTS_INTERVAL_MS, this.#stopping.signal); ) {
      if (skipped === skipsPrivate(member())) continue
      skipped = !skipped
      this.#inbox.add({ type: 'restored' })
    }
  }

  async start(): Promise<void> {
    const { connector, logger, folder, missesChanges, passFence, onProblemsChanged } = this.#components
    // A damaged database is replaced with an empty one. The comparison with the IPFS node then queues the lost
    // operations again.
    const store = await openRenewable(folder, logger, () => OperationStore.open(folder, this.#config))
    store.onFailing = (error) => logWriteState(logger, error)
    const record = (updates: readonly Update[]): Promise<void> => this.#record(store, runner, updates)
    const write = async (updates: readonly Update[]): Promise<void> => {
      await record(updates)
      runner.poke()
    }
    const shared = {
      ...this.#components,
      store,
      write,
      record,
      clock: this.#clock,
      stopping: this.#stopping.signal,
      listings: new Listings(connector),
      repairInKubo: createKuboRepair(connector)
    }
    const versions = new LastVersions(shared, await store.versions())
    const runner: Runner = new Runner(
      {
        ...shared,
        versions,
        random: this.#components.random ?? Math.random,
        advise: this.#components.advise ?? ((message) => message),
        onIpfsBack: () => comparisons.compare(),
        onFetched: (root) => checks.fetched(root),
        beforePin: missesChanges ? () => store.whenHeldSynced() : undefined,
        allowedCount: () => this.#retries.allowedCount
      },
      this.#config
    )
    const comparisons: Comparisons = new Comparisons({ ...shared, runner, versions }, this.#config.recoverIntervalMs)
    const status = new StatusReader({ ...shared, runner, comparisons, config: this.#config })
    const availability = new AvailabilityProbe({ ...shared, runner })
    const kept = new KeptCopies(shared)
    const soft = new SoftCopies({ ...shared, kept })
    const pass = async (fence: number, options: AbortOptions): Promise<number> => {
      const reached = await passFence(fence, options)
      await this.#inbox.caughtUp()
      return reached
    }
    const leases = new Leases({ ...shared, versions, pass })
    const checks = new CopyChecks({ ...shared, ...ownCopies({ ...shared, versions, tracker: this }) })
    let hasFailed = store.failedPinCount > 0
    store.onWritten = (updates) => {
      if (hasFailed !== store.failedPinCount > 0) {
        hasFailed = !hasFailed
        onProblemsChanged?.()
      }
      availability.written(updates)
      kept.written(updates)
      soft.written(updates)
      this.#awaited.written(updates)
      this.#followers.written(updates)
    }
    store.isBehind = () => this.#inbox.isBehind
    const unexplained = { ...shared, versions }
    const retries = { ...shared, runner, status }
    this.#parts = {
      store,
      runner,
      availability,
      status,
      kept,
      soft,
      leases,
      unexplained,
      versions,
      retries,
      checks,
      comparisons
    }
    runner.start()
    void kept.releaseAll()
    soft.start()
    availability.start()
    leases.start()
    if (shared.member !== undefined) void this.#followRights(shared.member)
    this.#inbox.start({ ...shared, runner, comparisons, leases, versions })
    comparisons.compare()
  }

  async stop(): Promise<void> {
    const parts = this.#parts
    if (parts === undefined || this.#stopping.signal.aborted) return
    // Pinset changes that have not been written to disk yet are dropped. The tracker finds them at the next start, when
    // it compares the pinset with the IPFS node.
    this.#stopping.abort()
    this.#inbox.endPause()
    await this.#inbox.draining
    await parts.leases.stop()
    await parts.comparisons.stop()
    await parts.checks.stop()
    await parts.soft.stop()
    await parts.kept.stop()
    await parts.availability.stop()
    await parts.runner.stop()
    await parts.store.close()
  }

  /**
   * Calls `listener` whenever the status of a copy changes. The listener must not throw.
   *
   * @returns a function that stops the notifications
   */
  follow(listener: (copy: CopyChange) => void): () => void {
    return this.#followers.add(listener)
  }

  /** Starts a comparison of the pinset with the IPFS node. */
  compare(): void {
    this.#parts?.comparisons.compare()
  }

  /**
   * Yields in pages the removed pins whose content is still pinned on the IPFS node, either because the unpin is
   * pending or because the content is being retained.
   */
  async *keptPins(signal: AbortSignal): AsyncIterable<readonly PinRoot[]> {
    const { store, comparisons } = this.#started()
    // Wait for a running comparison, because it finds the pins that were removed while this peer was down.
    await comparisons.running
    await this.#inbox.caughtUp()
    // List the pending unpins first, and the retained content second. When an unpin completes, its CID can move from
    // the first list to the second. In the opposite order, a CID that moved between the two loops would be missed.
    for await (const page of store.operations({ signal }))
      yield page.flatMap(({ operation: { kind, pin } }) => (kind === 'unpin' ? [{ cid: pin.cid, mode: pin.mode }] : []))
    for await (const page of store.kept(signal))
      yield page.map(({ id, mode }) => ({ cid: cidFromBytes(Buffer.from(id, 'hex')), mode }))
  }

  /**
   * Verifies this peer's copy of a pin, and queues a repair if it is damaged. Returns within a few seconds, with the
   * state `checking` if the check is still running.
   *
   * @param isStoring - true if the request comes from a storing member
   */
  async check(request: CheckRequest, isStoring: boolean, options: AbortOptions): Promise<CheckAnswer> {
    return await this.#started().checks.check(request, isStoring, options)
  }

  /** The last complete version of each tree of files on this peer. */
  get versions(): LastVersions {
    return this.#started().versions
  }

  /** Implements `Embedder.onLease`. */
  async onLease(): Promise<string> {
    return await this.#started().leases.onLease()
  }

  /** Whether this peer has pinned the CID for the cluster, and has not removed it yet. */
  async holds(cid: CidString): Promise<boolean> {
    const [entry] = await this.#started().store.entries([idOf(cid)])
    return entry?.held === true
  }

  unexplained(options: AbortOptions): AsyncIterable<readonly PinRoot[]> {
    return listUnexplained(this.#started().unexplained, options)
  }

  async releaseUnexplained(cids: readonly CidString[], options: AbortOptions): Promise<readonly PinRoot[]> {
    return await releaseUnexplained(this.#started().unexplained, cids, options)
  }

  /** Queues an unpin for retained content whose entry has been purged from the trash. */
  async releaseKept(): Promise<void> {
    await this.#started().kept.releaseAll()
  }

  /** This peer's copies of dropped versions. Undefined until the tracker has started. */
  get soft(): Pick<SoftCopies, 'isReleased' | 'release'> | undefined {
    return this.#parts?.soft
  }

  /** The number of pins that are queued, running or waiting for a retry. Reported by the `pinqueue` informer. */
  queuedPinCount(): number {
    return this.#parts?.store.pinCount ?? 0
  }

  /** The number of pins that have failed on this peer and are waiting for a retry. */
  failedPinCount(): number {
    return this.#parts?.store.failedPinCount ?? 0
  }

  /** Returns the running pins that have stopped receiving blocks, but have not failed yet. */
  stalledPins(): readonly StalledPin[] {
    return this.#parts?.runner.stalled() ?? []
  }

  /** For tests. Resolves when the tracker is idle, except for work that is waiting for a timer or for the IPFS node. */
  async settled(): Promise<void> {
    const { runner, comparisons, availability, versions } = this.#started()
    // Require several idle turns of the event loop in a row, because a single idle turn can occur between two steps.
    for (let quietTurns = 0; quietTurns < 3; quietTurns++) {
      this.#inbox.endPause()
      await new Promise((resolve) => setImmediate(resolve))
      const isBusy = runner.busy || availability.busy || versions.busy
      if (this.#inbox.draining !== undefined || comparisons.running !== undefined || isBusy) quietTurns = -1
    }
  }

  onChange(change: PinsetChange): void {
    this.#inbox.add(change)
  }

  async status(cid: CidString, options: StatusOptions = {}): Promise<CopyStatus> {
    await this.#inbox.caughtUp()
    const { status, runner, store } = this.#started()
    if (options.isAwaited !== true) return await status.one(cid, options)
    const id = idOf(cid)
    runner.prefer(id)
    const info = await this.#awaited.read(
      id,
      (isMade) => status.one(cid, options, isMade),
      (copy) => toBeMade.has(copy.status),
      options
    )
    const isFull = info.status !== 'pinned' && (await store.get(id))?.isFull === true
    return { ...info, blockCount: runner.attemptOf(id)?.blocks ?? 0, ...(isFull && { isFull }) }
  }

  /** Whether the last attempt to pin a CID has failed because the IPFS node has no room. */
  async lacksRoom(cid: CidString): Promise<boolean> {
    return (await this.#started().store.get(idOf(cid)))?.isFull === true
  }

  async *statusPages(
    filter: ReadonlySet<TrackerStatus> | undefined,
    options: PageOptions = {}
  ): AsyncGenerator<readonly ListedCopy[]> {
    await this.#inbox.caughtUp()
    yield* this.#started().status.pages(filter, options)
  }

  async *unsettledPages(options: PageOptions = {}): AsyncGenerator<readonly UnsettledCopy[]> {
    await this.#inbox.caughtUp()
    const { status, comparisons } = this.#started()
    yield* status.unsettled(comparisons.isRunCompared, options)
  }

  label(): CopyLabel {
    return this.#started().status.label()
  }

  count(): StatusCounts {
    return countStatuses(this.#started())
  }

  recover(cid: CidString, options: AbortOptions = {}): Promise<PinInfo> {
    return this.#retries.recover(cid, options)
  }

  async *recoverAll(options: AbortOptions = {}): AsyncGenerator<PinInfo> {
    const filter = new Set<TrackerStatus>(['pin_error', 'unpin_error', 'unexpectedly_unpinned'])
    for await (const page of this.statusPages(filter, options))
      for (const { record } of page) {
        // Skip a CID that was unpinned in the meantime.
        const info = await this.recover(decodePin(record).pin.cid, options).catch(fallbackOn(PinNotFoundError))
        if (info !== undefined) yield info
      }
  }

  /**
   * Queues again the pins that have failed because of an erased block. Call it when such a block may have been allowed
   * again.
   */
  retryErased(signal: AbortSignal): Promise<void> {
    return this.#retries.retryErased(signal)
  }

  #started(): Parts {
    if (this.#parts === undefined) throw new ApiError('not-ready', 'the pin tracker of this peer has not started yet')
    return this.#parts
  }

  async #record(store: OperationStore, runner: Runner, updates: readonly Update[]): Promise<void> {
    await store.write(updates)
    for (const update of updates) {
      runner.changed(update)
      if (this.#awaited.has(update.id)) runner.prefer(update.id)
    }
  }
}

/** Logs that writes to the database have started to fail, or that they succeed again if `error` is undefined. */
function logWriteState(logger: Logger, error: unknown): void {
  const failure = 'cannot write the database of pending pins: pins and unpins wait until this is possible'
  if (error === undefined) logger.info('the database of pending pins can be written again')
  else logger.error({ error: errorMessage(error) }, failure)
}
