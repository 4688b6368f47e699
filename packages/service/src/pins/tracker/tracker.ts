/**
 * The pin tracker makes this peer's IPFS node match the pinset (step 8 of "The life of a pin" in
 * `docs/design/architecture.md`). For each pinset change that affects this peer, it queues a pin or unpin operation and
 * keeps the operation on disk until it is done. It also reports the status of each copy.
 *
 * This file receives the changes and connects the components:
 * - `decide.ts` chooses the operation.
 * - `operation-store.ts` is the queue on disk.
 * - `runner.ts` runs the operations.
 * - `comparisons.ts` finds missed changes by comparing the pinset with the IPFS node.
 * - `kept-copies.ts` unpins removed content after its retention period.
 * - `leases.ts` ends the leases of writes that were copied before their commit.
 * - `unexplained.ts` finds the node's pins that have no reason.
 * - `last-versions.ts` remembers the last complete version of each tree of files.
 * - `copy-checks.ts` verifies copies on request from other peers.
 * - `status.ts` reports the statuses.
 *
 * Consensus never waits for the tracker's disk writes. Changes are buffered in a bounded queue in memory, the *inbox*.
 * If changes are lost in a crash or because the inbox overflows, the next comparison finds them.
 */

import { type AbortOptions, errorMessage, fallbackOn, type Logger, limitGarbageInSteps, Wakeup } from '@quorate/base'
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
import type { IpfsConnector, PinRoot, StoredLease } from '@quorate/ipfs'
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
import { lineageOf } from '../../state/pins/marks.ts'
import { cidFromBytes, decodePin } from '../../state/pins/pin-codec.ts'
import { openRenewable } from '../../state/store/renewable-store.ts'
import { AvailabilityProbe } from './availability-probe.ts'
import { AwaitedPins } from './awaited.ts'
import { Comparisons } from './comparisons.ts'
import { CopyChecks } from './copy-checks.ts'
import { concerns, covers, decideOnChange, mergeChanges, type PinChange } from './decide.ts'
import { KeptCopies } from './kept-copies.ts'
import { createKuboRepair } from './kubo-repair.ts'
import { LastVersions } from './last-versions.ts'
import { Leases, newestVersions } from './leases.ts'
import { Listings } from './listing.ts'
import { type Operation, type OperationKind, queuedOperation, type TrackerConfig } from './operation.ts'
import { type Entry, idOf, OperationStore, type Update } from './operation-store.ts'
import { ownCopies } from './own-copies.ts'
import type { PredecessorOf, ReasonToKeep } from './run.ts'
import { Runner } from './runner.ts'
import { StatusReader, statusOf } from './status.ts'
import { listUnexplained, releaseUnexplained, type UnexplainedComponents } from './unexplained.ts'

/** Maximum number of changes that are written to disk in one batch. */
const DRAIN_CHANGES = 500
/**
 * In a batch of this many changes, a pin that has only moved does not count as one of the newest pins. A repair would
 * otherwise bury the pins that users make in the meantime.
 */
const MANY_CHANGES = 32
/**
 * Pause between two batches of pinset changes that are written to disk. Under load, the pause lets more changes collect
 * in each batch. Fewer and larger batches are cheaper, because most of the cost of a batch is fixed. The pause is
 * skipped if a request is waiting for a change to be written.
 */
const DRAIN_PAUSE_MS = 50
/** The further pause while only versions of trees are waiting. Their leases keep them, and only the newest matters. */
const VERSIONS_PAUSE_MS = 450
/**
 * Maximum number of pinset changes that wait in memory to be written to disk (about 100 MB). On overflow, all waiting
 * changes are dropped. The tracker then finds them by comparing the pinset with the IPFS node.
 */
const MAX_INBOX_CHANGES = 100_000
/**
 * The statuses that a copy can have on its way to `pinned`. `unpinned` is among them, because it is shown until a new
 * pin reaches this peer's pinset. `unexpectedly_unpinned` is shown briefly after that, until the tracker has queued the
 * pin.
 */
const toBeMade: ReadonlySet<TrackerStatus> = new Set(['unpinned', 'unexpectedly_unpinned', 'pin_queued', 'pinning'])

export interface TrackerComponents {
  readonly peerId: PeerIdString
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

/** A notification that this peer's copy of a pin has a new status. */
export type CopyChange = Pick<PinInfo, 'cid' | 'name' | 'status' | 'error'>

/** The components that `start` creates. */
interface Parts {
  readonly store: OperationStore
  readonly runner: Runner
  readonly availability: AvailabilityProbe
  readonly status: StatusReader
  readonly kept: KeptCopies
  readonly leases: Leases
  readonly unexplained: UnexplainedComponents
  readonly versions: LastVersions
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
  #inbox: PinChange[] = []
  /**
   * `#received` counts all pinset changes that have arrived. `#drained` counts the changes that have been written to
   * disk or dropped. The difference is the number of changes that are waiting in `#inbox` or are being written.
   */
  #received = 0
  #drained = 0
  #draining: Promise<void> | undefined
  /**
   * The pause between two batches. It uses real time instead of the tracker's clock, so that tests do not have to
   * advance the clock for it.
   */
  readonly #pause = new Wakeup()
  readonly #followers = new Set<(copy: CopyChange) => void>()
  readonly #awaited: AwaitedPins
  /**
   * True if a request is waiting for pinset changes that have not been written to disk yet. The pause before the next
   * batch is then skipped.
   */
  #isHurried = false
  /** True during `VERSIONS_PAUSE_MS`. */
  #isLingering = false
  /**
   * The number of calls of `retryErased`. If this number changes while a pin attempt runs, an erased block on which the
   * attempt failed may have been allowed again in the meantime.
   */
  #allowedCount = 0

  constructor(components: TrackerComponents, config: TrackerConfig) {
    this.#components = components
    this.#config = config
    this.#clock = components.clock ?? systemClock
    this.#awaited = new AwaitedPins(this.#clock)
  }

  async start(): Promise<void> {
    const { connector, logger, folder, missesChanges, passFence, onProblemsChanged } = this.#components
    // A damaged database is replaced with an empty one. The comparison with the IPFS node then queues the lost
    // operations again.
    const store = await openRenewable(folder, logger, () => OperationStore.open(folder, this.#config))
    store.onFailing = (error) => logWriteState(logger, error)
    const write = async (updates: readonly Update[]): Promise<void> => {
      await this.#write(store, runner, updates)
      runner.poke()
    }
    const shared = {
      ...this.#components,
      store,
      write,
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
        allowedCount: () => this.#allowedCount
      },
      this.#config
    )
    const comparisons: Comparisons = new Comparisons({ ...shared, runner, versions }, this.#config.recoverIntervalMs)
    const status = new StatusReader({ ...shared, runner, comparisons, config: this.#config })
    const availability = new AvailabilityProbe({ ...shared, runner })
    const kept = new KeptCopies(shared)
    const pass = async (fence: number, options: AbortOptions): Promise<number> => {
      const reached = await passFence(fence, options)
      await this.#caughtUp()
      return reached
    }
    const leases = new Leases({ ...shared, versions, pass })
    const checks = new CopyChecks({ ...shared, ...ownCopies({ ...shared, tracker: this }) })
    let hasFailed = store.failedPinCount > 0
    store.onWritten = (updates) => {
      if (hasFailed !== store.failedPinCount > 0) {
        hasFailed = !hasFailed
        onProblemsChanged?.()
      }
      availability.written(updates)
      kept.written(updates)
      this.#awaited.written(updates)
      this.#tellFollowers(updates)
    }
    store.isBehind = () => this.#inbox.length >= DRAIN_CHANGES
    const unexplained = { ...shared, versions }
    this.#parts = { store, runner, availability, status, kept, leases, unexplained, versions, checks, comparisons }
    runner.start()
    void kept.releaseAll()
    availability.start()
    leases.start()
    this.#drain()
    comparisons.compare()
  }

  async stop(): Promise<void> {
    const parts = this.#parts
    if (parts === undefined || this.#stopping.signal.aborted) return
    // Pinset changes that have not been written to disk yet are dropped. The tracker finds them at the next start, when
    // it compares the pinset with the IPFS node.
    this.#stopping.abort()
    this.#pause.wake()
    await this.#draining
    await parts.leases.stop()
    await parts.comparisons.stop()
    await parts.checks.stop()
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
    this.#followers.add(listener)
    return () => void this.#followers.delete(listener)
  }

  #tellFollowers(updates: readonly Update[]): void {
    if (this.#followers.size === 0) return
    for (const { before, after, leased } of updates) {
      const pin = (after.operation ?? before.operation)?.pin ?? leased
      if (pin === undefined) continue
      const { cid, name } = pin
      const copy: CopyChange =
        after.operation === undefined
          ? { cid, name, status: after.held ? 'pinned' : 'unpinned', error: '' }
          : { cid, name, status: statusOf(after.operation, false, this.#clock.now()), error: after.operation.error }
      for (const follower of this.#followers) follower(copy)
    }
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
    await this.#caughtUp()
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
      this.#pause.wake()
      await new Promise((resolve) => setImmediate(resolve))
      const isBusy = runner.busy || availability.busy || versions.busy
      if (this.#draining !== undefined || comparisons.running !== undefined || isBusy) quietTurns = -1
    }
  }

  onChange(change: PinsetChange): void {
    if (this.#stopping.signal.aborted) return
    if (change.type === 'restored' || this.#inbox.length >= MAX_INBOX_CHANGES) {
      // Either a snapshot has replaced the pinset, which makes the buffered changes outdated, or the buffer is full.
      // Drop the buffered changes, and compare the pinset with the IPFS node instead.
      this.#giveUpInbox()
      this.compare()
      return
    }
    this.#inbox.push(change)
    this.#received++
    if (change.type === 'pin' && !this.#awaited.isEmpty && this.#awaited.has(idOf(change.pin.cid))) this.#hurry()
    if (this.#isLingering && !isOfVersion(change)) this.#pause.wake()
    this.#drain()
  }

  async status(cid: CidString, options: StatusOptions = {}): Promise<CopyStatus> {
    await this.#caughtUp()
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

  async *statusPages(
    filter: ReadonlySet<TrackerStatus> | undefined,
    options: PageOptions = {}
  ): AsyncGenerator<readonly ListedCopy[]> {
    await this.#caughtUp()
    yield* this.#started().status.pages(filter, options)
  }

  async *unsettledPages(options: PageOptions = {}): AsyncGenerator<readonly UnsettledCopy[]> {
    await this.#caughtUp()
    const { status, comparisons } = this.#started()
    yield* status.unsettled(comparisons.isRunCompared, options)
  }

  label(): CopyLabel {
    return this.#started().status.label()
  }

  count(): StatusCounts {
    const { store, runner, comparisons } = this.#started()
    const running = runner.running()
    const count = (kind: OperationKind, phase?: Operation['phase']): number =>
      running.filter((operation) => operation.kind === kind && (phase ?? operation.phase) === operation.phase).length
    const waiting = (kind: OperationKind, phase: Operation['phase']): number =>
      Math.max(0, store.operationCount(kind, phase) - count(kind, phase))
    const isObserved = runner.ipfsError === undefined && comparisons.isRunCounted
    const settled = store.heldCount - store.count
    return {
      ...(isObserved || settled === 0 ? { pinned: settled } : { pinned: 0, cluster_error: settled }),
      pinning: count('pin'),
      pin_queued: waiting('pin', 'queued'),
      pin_error: waiting('pin', 'error'),
      unpinning: count('unpin'),
      unpin_queued: waiting('unpin', 'queued'),
      unpin_error: waiting('unpin', 'error')
    }
  }

  async recover(cid: CidString, options: AbortOptions = {}): Promise<PinInfo> {
    await this.#caughtUp()
    const { store, runner, status } = this.#started()
    const { pinset, connector, peerId } = this.#components
    const id = idOf(cid)
    const pin = await pinset.get(cid)
    const wanted = pin !== undefined && concerns(pin, peerId)
    const missing = wanted && !covers((await connector.pinLsCid(cid, options).catch(() => undefined)) ?? 'absent', pin)
    await store.exclusive(async () => {
      const [before] = await store.entries([id])
      const { operation, held } = before!
      if (pin === undefined && operation === undefined) throw new PinNotFoundError()
      const queue = (after: Entry) => this.#write(store, runner, [{ id, before: before!, after }])
      const nowMs = this.#clock.now()
      // Queue a failed operation like a new one, without the retry delay, because a user asked for it.
      if (operation?.phase === 'error')
        await queue({ operation: queuedOperation(operation.kind, operation.pin, nowMs, operation), held })
      else if (operation === undefined && missing)
        await queue({ operation: queuedOperation('pin', pin, nowMs), held: true })
    })
    runner.poke()
    return await status.one(cid, options)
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
  async retryErased(signal: AbortSignal): Promise<void> {
    const { store, runner } = this.#started()
    this.#allowedCount++
    // Nothing has to be retried if no pin has failed. Read the number of failed pins under the store's lock, so that it
    // includes a failure that is just being written.
    if ((await store.exclusive(async () => store.failedPinCount)) === 0) return
    for await (const page of store.operations({ signal })) {
      const ids = page.flatMap(({ id, operation }) => (operation.isErased === true ? id : []))
      if (ids.length === 0) continue
      await store.exclusive(async () => {
        const updates = (await store.entries(ids)).flatMap((before, at): Update[] => {
          const { operation: failed, held } = before
          if (failed?.isErased !== true) return []
          const operation = queuedOperation('pin', failed.pin, this.#clock.now(), failed)
          return [{ id: ids[at]!, before, after: { operation, held } }]
        })
        await this.#write(store, runner, updates)
      })
      runner.poke()
    }
  }

  #started(): Parts {
    if (this.#parts === undefined) throw new ApiError('not-ready', 'the pin tracker of this peer has not started yet')
    return this.#parts
  }

  async #write(store: OperationStore, runner: Runner, updates: readonly Update[]): Promise<void> {
    await store.write(updates)
    for (const update of updates) {
      runner.changed(update)
      if (this.#awaited.has(update.id)) runner.prefer(update.id)
    }
  }

  #drain(): void {
    const parts = this.#parts
    if (parts === undefined || this.#draining !== undefined || this.#inbox.length === 0) return
    if (this.#stopping.signal.aborted) return
    this.#draining = this.#drainBatch(parts)
      .catch((error: unknown) => {
        if (!parts.store.isFailing)
          this.#components.logger.error(
            { error },
            'cannot store pending pins and unpins: the next comparison with the IPFS node finds them'
          )
        this.#giveUpInbox()
      })
      .finally(() => {
        this.#draining = undefined
        this.#drain()
      })
  }

  async #drainBatch({ store, runner, leases, versions }: Parts): Promise<void> {
    let adopted: Promise<unknown> | undefined
    await store.exclusive(async () => {
      // If the batch has several changes of one CID, merge them into one. No operation has been started for the earlier
      // changes, so only the combined effect matters.
      const latest = new Map<string, PinChange>()
      const changes = this.#inbox.splice(0, DRAIN_CHANGES)
      for (const change of changes) {
        const id = idOf(change.pin.cid)
        latest.set(id, mergeChanges(latest.get(id), change))
      }
      try {
        const leased = await leases.among(Array.from(latest.values(), ({ pin }) => pin.cid))
        const newest = newestVersions(leased.values())
        // The records are written after this batch, but they apply at once, so they hold back the unpins in it.
        adopted = Promise.allSettled(newest.map((lease) => versions.adopt(lease)))
        await this.#write(store, runner, await this.#decide(store, latest, leased, new Set(newest)))
      } finally {
        this.#drained += changes.length
      }
    })
    await adopted
    runner.poke()
    const mayPause = (): boolean =>
      !this.#isHurried && this.#inbox.length < DRAIN_CHANGES && !this.#stopping.signal.aborted
    if (!mayPause()) {
      this.#isHurried = false
      return
    }
    await this.#pause.wait(DRAIN_PAUSE_MS)
    this.#isLingering = mayPause() && leases.isActive && this.#inbox.length > 0 && this.#inbox.every(isOfVersion)
    if (this.#isLingering) await this.#pause.wait(VERSIONS_PAUSE_MS)
    this.#isLingering = false
  }

  /** Cuts the current pause between batches short, or skips the next pause. */
  #hurry(): void {
    this.#isHurried = true
    this.#pause.wake()
  }

  /** @param newest - those of the `leased` that are the newest version of a tree */
  async #decide(
    store: OperationStore,
    changes: ReadonlyMap<string, PinChange>,
    leased: ReadonlyMap<CidString, StoredLease>,
    newest: ReadonlySet<StoredLease>
  ): Promise<Update[]> {
    const { peerId } = this.#components
    const ids = [...changes.keys()]
    const entries = await store.entries(ids)
    const updates: Update[] = []
    let hasMoves = false
    for (const [position, [id, change]] of [...changes].entries()) {
      const before = entries[position]!
      const { pin, type } = change
      const lease = before.operation === undefined ? leased.get(pin.cid) : undefined
      // A version that was replaced before the tracker saw it ends with its lease.
      if (lease?.lineage && type === 'unpin' && !before.held && !newest.has(lease)) continue
      if (lease && type === 'pin' && pin.mode === 'recursive' && concerns(pin, peerId)) {
        updates.push({ id, before, after: { operation: undefined, held: true }, leased: pin })
        continue
      }
      const after = decideOnChange(lease ? { ...before, held: true } : before, change, peerId, this.#clock.now())
      const isMoved = change.type === 'pin' && change.before?.timestampMs === change.pin.timestampMs
      if (after !== before) updates.push({ id, before, after, isBackground: isMoved && ids.length >= MANY_CHANGES })
      hasMoves ||= isMoved
    }
    // A repair can move pins for many minutes, in which V8 would let the heap grow to three times its live data.
    if (hasMoves) limitGarbageInSteps()
    return updates
  }

  /** Resolves when all changes that were received before the call have been written or dropped. */
  async #caughtUp(): Promise<void> {
    const received = this.#received
    while (this.#drained < received && this.#draining !== undefined) {
      this.#hurry()
      await this.#draining
    }
  }

  /**
   * Drops all pinset changes that have not been written to disk yet. The next comparison of the pinset with the IPFS
   * node finds them.
   */
  #giveUpInbox(): void {
    this.#parts?.comparisons.loseChanges()
    this.#parts?.leases.loseChanges()
    this.#drained += this.#inbox.length
    this.#inbox = []
  }
}

const isOfVersion = ({ pin }: PinChange): boolean => lineageOf(pin) !== undefined

/** Logs that writes to the database have started to fail, or that they succeed again if `error` is undefined. */
function logWriteState(logger: Logger, error: unknown): void {
  const failure = 'cannot write the database of pending pins: pins and unpins wait until this is possible'
  if (error === undefined) logger.info('the database of pending pins can be written again')
  else logger.error({ error: errorMessage(error) }, failure)
}
