/**
 * Runs the queued operations on the IPFS node. The runner chooses the next operation, limits concurrency, and stores
 * the result. `run.ts` implements a single attempt. Used by `tracker.ts` (step 9 of "The life of a pin" in
 * `docs/design/architecture.md`).
 *
 * Each running pin takes one of `concurrentPins` slots. These rules keep content that nobody provides from delaying
 * other content:
 * - A pin that makes no progress for `stallGraceMs` is *stalled*. If all slots are taken and a new pin is waiting, the
 *   pin that stalled first is interrupted and retried later.
 * - No stalled pin is interrupted while stalled pins take at most a quarter of the slots. They may then run for the
 *   whole `pinTimeoutMs`, because some providers take long to find.
 * - A quarter of the slots is reserved for retries, so that a long queue of new pins does not starve them.
 * - The runner alternates between the oldest and the newest waiting pin, so that a pin made now does not wait for all
 *   older pins.
 * - A quarter of the slots is used for *trials*, which are short attempts at the newest pins. If a trial gets no block
 *   within `TRIAL_MS` and other pins are waiting, its pin goes back into the queue. A new pin with available content
 *   therefore completes promptly, however many unavailable pins are queued.
 * - With the embedded node, a trial may last longer than `TRIAL_MS`, because `availability-probe.ts` does the job of
 *   finding the available content.
 * - A pin is *preferred*, which means tried before all others, if a caller is waiting for it or if
 *   `availability-probe.ts` has found its content.
 *
 * New versions of trees have `TREE_SLOTS` further slots, because every write to a tree waits for its pins. Small pins
 * whose content a member has need no slot either if many of them are waiting (`rounds.ts`).
 *
 * While the IPFS node is unavailable, no operation is started and no attempt is counted as failed. `ipfs-watch.ts`
 * polls the node until it responds.
 */

import type { StalledPin } from '@quorate/client/api'
import { lineageOf } from '../../state/pins/marks.ts'
import { IpfsWatch, isUnavailable } from './ipfs-watch.ts'
import type { Attempt } from './next-step.ts'
import { isDue, type Lane, type Operation, type StoredOperation, sameWork, type TrackerConfig } from './operation.ts'
import type { Update } from './operation-store.ts'
import type { TrackerParts } from './parts.ts'
import { Rounds } from './rounds.ts'
import { graceMsOf, Run, type RunComponents, TRIAL_MS } from './run.ts'

/** Maximum number of concurrent unpins. Unpins that run together share one disk sync. */
const CONCURRENT_UNPINS = 16
/** Maximum number of pins of trees that run in addition to `concurrentPins`. */
const TREE_SLOTS = 8
/** Maximum number of pins that wait for one of those slots. Further pins of trees only wait in the ordinary queue. */
const MAX_WAITING_TREES = 10_000
/**
 * How long the runner pauses after it has failed to write a result. Without the pause, the same operations would start
 * and fail again in a tight loop.
 */
const UNWRITTEN_PAUSE_MS = 10_000

export interface RunnerComponents extends RunComponents, TrackerParts<'store' | 'listings' | 'logger'> {
  /** Called when the IPFS node is available again. */
  readonly onIpfsBack: () => void
}

/** An operation that the IPFS node has carried out. */
type Completed = Pick<Run, 'id' | 'operation'> & Partial<Pick<Run, 'kept' | 'isObsolete'>>

export class Runner {
  readonly #components: RunnerComponents
  readonly #config: TrackerConfig
  readonly #runs = new Map<string, Run>()
  readonly #rounds: Rounds
  readonly #isRunning = (id: string): boolean => this.#runs.has(id) || this.#rounds.has(id)
  /** True between `start` and `stop`. */
  #active = false
  #pumping = false
  #pumpAgain = false
  #newestNext = false
  /** IDs of the waiting pins that are tried before all others. */
  readonly #preferred = new Set<string>()
  /** IDs of the pins of trees that wait for one of the `TREE_SLOTS`, and of those that run in one. */
  readonly #waitingTrees = new Set<string>()
  readonly #runningTrees = new Set<string>()
  #cancelWake: (() => void) | undefined
  /** No operation starts before this time, on the monotonic clock (`clock.elapsed()`). */
  #pausedUntilMs = Number.NEGATIVE_INFINITY
  readonly #ipfs: IpfsWatch
  readonly #ended = new Set<Promise<void>>()
  /** Successful attempts whose results have not been written to the store yet. */
  #completed: Completed[] = []
  #completing: Promise<void> = Promise.resolve()

  constructor(components: RunnerComponents, config: TrackerConfig) {
    this.#components = components
    const limit = (timeoutMs: number): number => (timeoutMs === 0 ? Number.POSITIVE_INFINITY : timeoutMs)
    this.#config = {
      ...config,
      pinTimeoutMs: limit(config.pinTimeoutMs),
      unpinTimeoutMs: limit(config.unpinTimeoutMs)
    }
    this.#rounds = new Rounds(components, this.#config)
    this.#ipfs = new IpfsWatch(components, () => {
      components.onIpfsBack()
      this.poke()
    })
  }

  /** The error message from the failed connection to the IPFS node. Undefined while the node is available. */
  get ipfsError(): string | undefined {
    return this.#ipfs.error
  }

  /**
   * True while the runner chooses operations or writes results, but not while it waits for the IPFS node or a timer.
   */
  get busy(): boolean {
    return this.#pumping || this.#rounds.isRunning || [...this.#runs.values()].some((run) => run.settling)
  }

  /** Returns the running pins that have stalled, longest stalled first. */
  stalled(): readonly StalledPin[] {
    return [...this.#runs.values()]
      .filter((run) => run.operation.kind === 'pin' && run.ended === undefined && run.idleMs >= graceMsOf(this.#config))
      .map((run) => ({ cid: run.operation.pin.cid, idleMs: Math.round(run.idleMs) }))
      .sort((a, b) => b.idleMs - a.idleMs)
  }

  /** Returns the progress of the running attempt for a CID, or undefined if no attempt is running. */
  attemptOf(id: string): Attempt | undefined {
    const run = this.#runs.get(id)
    if (run === undefined || run.ended !== undefined) return undefined
    const { beganAtMs, blocks, bytes, isWaiting = false } = run
    return { beganAtMs, blocks, bytes, isWaiting, lastProgressAtMs: this.#now() - run.idleMs }
  }

  /** The operations that are running now. */
  running(): readonly Operation[] {
    return [...this.#runs.values()].filter((run) => run.ended === undefined).map((run) => run.operation)
  }

  start(): void {
    this.#active = true
    this.poke()
  }

  /** Aborts the running attempts. Their operations stay in the queue, and run again after the next start. */
  async stop(): Promise<void> {
    this.#active = false
    this.#cancelWake?.()
    this.#ipfs.stop()
    this.#rounds.stop()
    for (const run of this.#runs.values()) run.end('stopped')
    await Promise.all(this.#ended)
  }

  /**
   * Notifies the runner that another component has changed an operation. A running attempt continues if it also
   * completes the new operation, and is aborted otherwise.
   *
   * Call this inside the same `OperationStore.exclusive` call as the write, so that the result of a running attempt
   * cannot overwrite the change.
   */
  changed(update: Update): void {
    const { operation } = update.after
    if (operation?.kind !== 'pin') {
      this.#preferred.delete(update.id)
      this.#waitingTrees.delete(update.id)
      this.#rounds.forget(update.id)
    } else if (lineageOf(operation.pin) !== undefined && this.#waitingTrees.size < MAX_WAITING_TREES)
      this.#waitingTrees.add(update.id)
    const run = this.#runs.get(update.id)
    if (run === undefined || run.ended !== undefined) return
    if (operation !== undefined && sameWork(run.operation, operation)) run.operation = operation
    else run.end('superseded')
  }

  /** Notifies the runner that another component could not reach the IPFS node. */
  ipfsFailed(error: unknown): void {
    this.#ipfs.failed(error)
  }

  /** The number of pins that `prefer` has moved to the front of the queue and that have not been tried yet. */
  get preferredCount(): number {
    return this.#preferred.size
  }

  /**
   * True if the queue is blocked by content that may be unavailable: the maximum number of pins is running, and at
   * least one of them has waited `TRIAL_MS` or longer for its first block.
   */
  get isHeldUp(): boolean {
    const runs = this.#running('pin')
    return runs.length >= this.#config.concurrentPins && runs.some((run) => run.waits(TRIAL_MS))
  }

  /**
   * Moves a waiting pin ahead of all others. This has no effect on a pin that is already running. A pin whose last
   * attempt failed is moved only if that attempt was aborted for receiving no block.
   */
  prefer(id: string): void {
    if (this.#runs.has(id)) return
    this.#preferred.add(id)
    this.poke()
  }

  /** Starts the operations that are due. The call is cheap if there are none. */
  poke(): void {
    if (this.#pumping) {
      this.#pumpAgain = true
      return
    }
    this.#pumping = true
    this.#pump()
      .catch((error: unknown) => this.#components.logger.error({ error }, 'cannot read the queue of operations'))
      .finally(() => {
        this.#pumping = false
        if (this.#pumpAgain) {
          this.#pumpAgain = false
          this.poke()
        }
      })
  }

  async #pump(): Promise<void> {
    this.#cancelWake?.()
    this.#cancelWake = undefined
    const pauseMs = (): number => this.#pausedUntilMs - this.#components.clock.elapsed()
    while (this.#active && this.#ipfs.error === undefined && pauseMs() <= 0) {
      const started = (await this.#startTree()) || (await this.#startUnpin()) || (await this.#startRound())
      if (!started && !(await this.#startPin())) break
    }
    if (!this.#active || this.#ipfs.error !== undefined) return
    const wakeAtMs = await this.#nextDue()
    if (!Number.isFinite(wakeAtMs) || !this.#active) return
    // Cap the wait, because the system clock may have been set back since the due time was written.
    const delayMs = Math.max(pauseMs(), Math.min(Math.max(1, wakeAtMs - this.#now()), this.#config.recoverIntervalMs))
    this.#cancelWake = this.#components.clock.after(delayMs, () => this.poke())
  }

  #now(): number {
    return this.#components.clock.now()
  }

  /** Returns the attempts that take one of the ordinary slots. */
  #running(kind: Operation['kind']): Run[] {
    return [...this.#runs.values()].filter((run) => run.operation.kind === kind && !this.#runningTrees.has(run.id))
  }

  async #startTree(): Promise<boolean> {
    for (const id of this.#waitingTrees) {
      if (this.#runningTrees.size >= TREE_SLOTS) break
      // An aborted attempt for the same CID may still be running. The pin then starts when that attempt has ended.
      if (this.#isRunning(id)) continue
      this.#waitingTrees.delete(id)
      const operation = await this.#components.store.get(id)
      if (operation?.kind !== 'pin' || !isDue(operation.dueAtMs, this.#config, this.#now())) continue
      if (!this.#active || operation.isErased === true) continue
      this.#preferred.delete(id)
      this.#runningTrees.add(id)
      this.#begin(id, operation, false)
      return true
    }
    return false
  }

  async #startUnpin(): Promise<boolean> {
    if (this.#running('unpin').length >= CONCURRENT_UNPINS) return false
    return await this.#startFrom('unpin')
  }

  async #startRound(): Promise<boolean> {
    const pins = await this.#rounds.take((id) => this.#runs.has(id) || this.#preferred.has(id))
    if (pins.length === 0) return false
    const round = this.#rounds.perform(pins).then(async (done) => {
      await Promise.all(done.map((pin) => this.#complete(pin)))
    })
    this.#track(round, pins[0]!.operation, () => this.#rounds.end(pins))
    return true
  }

  async #startPin(): Promise<boolean> {
    const { concurrentPins } = this.#config
    const reserved = Math.floor(concurrentPins / 4)
    const runs = this.#running('pin')
    if (runs.length >= concurrentPins) {
      await this.#freeSlot(runs, reserved)
      return false
    }
    if (await this.#startPreferred()) return true
    const retries = runs.filter((run) => run.retry).length
    if (retries < reserved && (await this.#startRetry())) return true
    const trial = runs.filter((run) => !run.trial).length >= concurrentPins - reserved
    return (await this.#startFresh(trial)) || (await this.#startRetry())
  }

  /** Interrupts a pin that is making no progress, if another pin is waiting for a slot. */
  async #freeSlot(runs: readonly Run[], reserved: number): Promise<void> {
    // Check the conditions in memory before those that read the disk, because this runs after every change and every
    // attempt.
    const tried = runs.find((run) => run.trial && run.waits(this.#trialMs()))
    const interrupted = tried ?? this.#stalledLongest(runs, reserved)
    if (interrupted !== undefined && (this.#preferred.size > 0 || (await this.#peekFresh())))
      interrupted.end(tried === undefined ? 'stalled' : 'tried')
  }

  async #startRetry(): Promise<boolean> {
    return (await this.#startFrom('retry-priority')) || (await this.#startFrom('retry'))
  }

  async #startFresh(trial: boolean): Promise<boolean> {
    if (!trial) this.#newestNext = !this.#newestNext
    for (const lane of ['fresh-priority', 'fresh'] as const) {
      const isNewest = trial || this.#newestNext || this.#rounds.isRunning
      const newest = isNewest ? await this.#components.store.takeNewest(lane, this.#isRunning) : undefined
      if (await this.#start(newest, trial)) return true
      if (await this.#startFrom(lane, trial)) return true
    }
    return false
  }

  async #startPreferred(): Promise<boolean> {
    for (const id of this.#preferred) {
      // The pin stays preferred while it is in a round, because the round may pass it over.
      if (this.#rounds.has(id)) continue
      this.#preferred.delete(id)
      const operation = await this.#components.store.get(id)
      if (operation?.kind !== 'pin' || (operation.phase === 'error' && !operation.stalled) || this.#runs.has(id))
        continue
      this.#begin(id, operation, true)
      return true
    }
    return false
  }

  async #peekFresh(): Promise<boolean> {
    const next = (lane: Lane) => this.#components.store.next(lane, this.#isRunning)
    return ((await next('fresh-priority')) ?? (await next('fresh'))) !== undefined
  }

  /** Returns the first operation of a lane that is not running, unless the next round will take it. */
  async #peek(lane: Lane): Promise<StoredOperation | undefined> {
    const next = await this.#components.store.next(lane, this.#isRunning)
    return next !== undefined && lane.startsWith('fresh') && this.#rounds.expects(next.id) ? undefined : next
  }

  async #startFrom(lane: Lane, trial = false): Promise<boolean> {
    return await this.#start(await this.#peek(lane), trial)
  }

  /**
   * Starts the operation if it is due. Returns true if it was started. Also returns true if the operation has completed
   * or changed since it was chosen, so that the runner goes on to choose another.
   */
  async #start(scheduled: StoredOperation | undefined, trial: boolean): Promise<boolean> {
    if (scheduled === undefined || !isDue(scheduled.operation.dueAtMs, this.#config, this.#now())) return false
    const operation = await this.#components.store.get(scheduled.id)
    // The operation was completed or changed in the meantime.
    if (operation?.dueAtMs !== scheduled.operation.dueAtMs || operation.isErased === true) return true
    if (!this.#active || this.#runs.has(scheduled.id)) return false
    this.#begin(scheduled.id, operation, trial)
    return true
  }

  /** Returns when the next operation that has a free slot is due, or infinity if there is none. */
  async #nextDue(): Promise<number> {
    const lanes: Lane[] = []
    if (this.#running('unpin').length < CONCURRENT_UNPINS) lanes.push('unpin')
    if (this.#running('pin').length < this.#config.concurrentPins)
      lanes.push('fresh-priority', 'fresh', 'retry-priority', 'retry')
    let earliestMs = Number.POSITIVE_INFINITY
    for (const lane of lanes) earliestMs = Math.min(earliestMs, (await this.#peek(lane))?.operation.dueAtMs ?? Infinity)
    return earliestMs
  }

  /**
   * Returns how long a trial, which is a short attempt that tests whether content is available, may wait for its first
   * block.
   *
   * Short trials get through the queue quickly, but every attempt costs CPU time on all members. With the embedded
   * node, `availability-probe.ts` finds the available content, so a trial may wait as long as a normal attempt. Trials
   * are short with Kubo, and while a pin that was moved to the front of the queue is waiting to start.
   */
  #trialMs(): number {
    return this.#components.connector.embedded === undefined || this.#preferred.size > 0
      ? TRIAL_MS
      : graceMsOf(this.#config)
  }

  /**
   * Chooses a stalled pin to interrupt: the pin that has gone longest without progress. Returns undefined if at most
   * `exempt` pins are stalled, or if another attempt is already being aborted.
   */
  #stalledLongest(runs: readonly Run[], exempt: number): Run | undefined {
    const graceMs = graceMsOf(this.#config)
    // An attempt that is already being aborted will free its slot soon.
    if (runs.some((run) => run.ended !== undefined)) return undefined
    const stalled = runs.filter((run) => run.idleMs >= graceMs).sort((a, b) => a.progressAtMs - b.progressAtMs)
    return stalled.length > exempt ? stalled[0] : undefined
  }

  #begin(id: string, operation: Operation, trial: boolean): void {
    const run = new Run(this.#components, this.#config, { id, operation, trial, onStalled: () => this.poke() })
    this.#runs.set(id, run)
    this.#rounds.forget(id)
    this.#track(this.#attempt(run), operation, () => {
      run.cancelTimer()
      this.#runs.delete(id)
      this.#runningTrees.delete(id)
    })
  }

  /** Waits in the background for an attempt or a round, and then starts the next operations. */
  #track(work: Promise<void>, { pin }: Operation, onEnded: () => void): void {
    const ended = work
      .catch((error: unknown) => {
        this.#pausedUntilMs = this.#components.clock.elapsed() + UNWRITTEN_PAUSE_MS
        if (this.#components.store.isFailing) return
        this.#components.logger.error({ cid: pin.cid, error }, 'cannot record an attempt')
      })
      .finally(() => {
        onEnded()
        this.#ended.delete(ended)
        this.poke()
      })
    this.#ended.add(ended)
  }

  async #attempt(run: Run): Promise<void> {
    try {
      await run.perform()
    } catch (failure) {
      // If a pin attempt ended without a single block, either nobody provides the content or the IPFS node is hung. To
      // find out which, test whether the node answers a simple request.
      const hangs = run.hasEndedWithoutBlock && !(await this.#ipfs.answers())
      run.settling = true
      return await this.#components.store.exclusive(() => this.#recordFailure(run, failure, hangs))
    }
    run.settling = true
    if (run.operation.kind === 'pin') this.#rounds.onPinned()
    await this.#complete(run)
  }

  async #recordFailure(run: Run, failure: unknown, hangs: boolean): Promise<void> {
    const { store, logger } = this.#components
    if (run.isObsolete) return
    const [entry] = await store.entries([run.id])
    if (entry?.operation === undefined) return
    if (run.ended === 'tried') {
      // The attempt was a short trial that got no block, so the pin goes back into the queue without counting as
      // failed. If the pin was queued only recently, try it again soon, because its first block may just have been slow
      // to arrive.
      const soon = this.#now() - entry.operation.changedAtMs < graceMsOf(this.#config)
      store.giveBackAfter(soon ? 1 : Number.POSITIVE_INFINITY, run.id, entry.operation)
      return
    }
    if (hangs || (run.ended === undefined && isUnavailable(failure))) {
      store.giveBack(run.id, entry.operation)
      this.#ipfs.failed(hangs ? new Error('it does not answer') : failure)
      return
    }
    const after = run.nextOperation(entry.operation, failure)
    // Mark the attempt as ended before the write, because the write wakes waiting status requests, which must not see
    // it as running.
    run.ended ??= 'failed'
    await store.write([{ id: run.id, before: entry, after: { operation: after, held: entry.held } }])
    const log = { cid: run.operation.pin.cid, attempt: after.attempts, reason: after.error }
    logger.debug(log, `cannot ${run.operation.kind}${after.isErased === true ? '' : ', will retry'}`)
  }

  /**
   * Records a successful attempt. All attempts that complete while this call waits for the store's lock are written in
   * the same batch.
   */
  #complete(run: Completed): Promise<void> {
    this.#completed.push(run)
    if (this.#completed.length > 1) return this.#completing
    const { store } = this.#components
    this.#completing = store.exclusive(async () => {
      const runs = this.#completed.filter(({ isObsolete }) => !isObsolete)
      this.#completed = []
      const entries = await store.entries(runs.map(({ id }) => id))
      const updates = runs.flatMap(({ id, operation, kept }, at) => {
        const before = entries[at]!
        // The operation may have been replaced while a round ran, because a round is not aborted for one of its pins.
        return before.operation === undefined || !sameWork(before.operation, operation)
          ? []
          : [{ id, before, after: { operation: undefined, held: operation.kind === 'pin' }, kept }]
      })
      await store.write(updates)
      for (const { id, after } of updates) {
        this.#preferred.delete(id)
        if (after.held) this.#components.listings.pinned(id)
      }
    })
    return this.#completing
  }
}
