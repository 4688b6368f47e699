/**
 * Runs operations on the IPFS node: chooses the next one, limits concurrency, watches progress, and stores the result. Called by `tracker.ts`
 * (step 9 of `docs/design/architecture.md`).
 *
 * There are `concurrentPins` slots for pins. Content without a provider must not delay other content:
 * - A pin without progress for `stallGraceMs` is stalled. If all slots are taken and a new pin waits, the pin that stalled first is interrupted
 *   and retried later.
 * - A quarter of the slots is exempt: there, a stalled pin may use the whole `pinTimeoutMs`, because some providers are slow to find.
 * - A quarter of the slots is reserved for retries, so that a long queue of new pins does not starve them.
 * - New pins are taken from both ends of the queue in turn, so that a pin made now does not wait for all older ones.
 * - A quarter of the slots tries the newest pins. There, a pin without a block goes back to the queue if others wait: after `TRIAL_MS`, so that available
 *   content is pinned at once, however many pins without a provider are in the queue. If `availability-probe.ts` finds such content, this happens later.
 * - A pin is tried before all others if a caller waits for it, or if `availability-probe.ts` has found its content.
 *
 * While the IPFS node is unavailable, no operation is started and no attempt is counted. The runner polls the node until it answers.
 */

import type { Logger } from '@quorate/base'
import { Backoff, errorMessage } from '@quorate/base'
import type { CidString, StalledPin } from '@quorate/client/api'
import type { IpfsConnector, PinProgress, PinRoot } from '@quorate/ipfs'
import type { Kept, KeptLookUp } from '../ports.ts'
import { awaitsParts, MIRRORED_FROM } from '../state/marks.ts'
import type { TrackerClock } from './clock.ts'
import type { KuboRepair } from './kubo-repair.ts'
import type { Attempt } from './next-step.ts'
import {
  failedOperation,
  formatSeconds,
  isDue,
  type Lane,
  type Operation,
  postponedOperation,
  sameWork,
  type TrackerConfig
} from './operation.ts'
import type { OperationStore, Scheduled, Update } from './operation-store.ts'

/** Unpins at the same time share one sync to the disk. */
const CONCURRENT_UNPINS = 16
/** A peer of the cluster sends the first block in a fraction of this time. */
const TRIAL_MS = 500
const MAX_ORIGINS = 10
/** How long an aborted call may continue before its slot is used again. */
const ABORT_GRACE_MS = 5000
/** Limit of an error message from the IPFS node, because it is stored for each failed pin. */
const MAX_REASON_LENGTH = 500
/** A node that does not answer a simple question in this time hangs. */
const ANSWER_MS = 10_000
const PROBE_FIRST_MS = 250
const PROBE_MAX_MS = 10_000
/** How long no operation starts after a result could not be written. The same ones would start again, and fail again at once. */
const UNWRITTEN_PAUSE_MS = 10_000

/** Why the runner aborted an attempt, or that it has failed. */
type EndReason = 'superseded' | 'stalled' | 'timeout' | 'stopped' | 'tried' | 'failed'

interface Run {
  readonly id: string
  operation: Operation
  readonly retry: boolean
  /** It ends after `TRIAL_MS` without a block if other new pins wait. */
  readonly trial: boolean
  readonly controller: AbortController
  readonly beganAtMs: number
  /** By `elapsed` of the clock. */
  progressAtMs: number
  blocks: number
  bytes: number
  /** What the IPFS node says about the providers. */
  search?: string
  /** See `PinProgress`. */
  isWaiting?: boolean | undefined
  unreadBlocks?: number | undefined
  ended: EndReason | undefined
  /** The IPFS node was left as it is, because it keeps removed content. */
  kept?: Kept | undefined
  /** The call has ended, and its result is being written. */
  settling: boolean
  cancelTimer: () => void
}

/**
 * Returns why a copy must stay for now, or for how long; undefined if it may be removed.
 *
 * @param waitedMs - since the removal was queued
 */
export type ReasonToKeep = (cid: CidString, signal: AbortSignal, waitedMs: number) => Promise<string | Kept | undefined>

export interface RunnerComponents {
  readonly store: OperationStore
  readonly connector: IpfsConnector
  readonly clock: TrackerClock
  readonly logger: Logger
  /** In [0, 1). */
  readonly random: () => number
  /** Called when the IPFS node is available again. */
  readonly onIpfsBack: () => void
  /** Called when a pin is completed. */
  readonly onPinned: (id: string) => void
  /** Called before that if the pin has fetched or read each of its blocks. */
  readonly onFetched: (root: PinRoot) => void
  readonly reasonToKeep: ReasonToKeep
  readonly repairInKubo: KuboRepair
  readonly lookUp: KeptLookUp
  /** Adds a remedy to the message of a failure. */
  readonly advise: (message: string) => string
}

/** A copy must stay until other peers have theirs. The unpin is postponed and not counted as failed. */
class CopyNeededError extends Error {}

export class Runner {
  readonly #components: RunnerComponents
  readonly #config: TrackerConfig
  readonly #runs = new Map<string, Run>()
  /** True between `start` and `stop`. */
  #active = false
  #pumping = false
  #pumpAgain = false
  #newestNext = false
  /** Waiting pins that are tried before all others. */
  readonly #preferred = new Set<string>()
  #cancelWake: (() => void) | undefined
  /** No operation starts before this time, by `elapsed` of the clock. */
  #pausedUntilMs = Number.NEGATIVE_INFINITY
  #ipfsError: string | undefined
  /** Whether the log already has the warning that the IPFS node is unavailable. */
  #ipfsMissed = false
  readonly #probeDelay = new Backoff(PROBE_FIRST_MS, PROBE_MAX_MS)
  #cancelProbe: (() => void) | undefined
  readonly #stopping = new AbortController()
  readonly #ended = new Set<Promise<void>>()
  /** Successful attempts that are not recorded yet. */
  #completed: Run[] = []
  #completing: Promise<void> = Promise.resolve()

  constructor(components: RunnerComponents, config: TrackerConfig) {
    this.#components = components
    const limit = (timeoutMs: number): number => (timeoutMs === 0 ? Number.POSITIVE_INFINITY : timeoutMs)
    this.#config = {
      ...config,
      pinTimeoutMs: limit(config.pinTimeoutMs),
      unpinTimeoutMs: limit(config.unpinTimeoutMs)
    }
  }

  /** The connection error of the IPFS node; undefined while it is available. */
  get ipfsError(): string | undefined {
    return this.#ipfsError
  }

  /** True while the runner chooses operations or writes results, but not while it waits for the IPFS node or a timer. */
  get busy(): boolean {
    return this.#pumping || [...this.#runs.values()].some((run) => run.settling)
  }

  /** The running pins that have had no block for the grace period, the oldest first. */
  stalled(): readonly StalledPin[] {
    return this.#running('pin')
      .filter((run) => run.ended === undefined && this.#idleMs(run) >= this.#graceMs())
      .map((run) => ({ cid: run.operation.pin.cid, idleMs: Math.round(this.#idleMs(run)) }))
      .sort((a, b) => b.idleMs - a.idleMs)
  }

  /** The attempt that runs now for a CID, if there is one. */
  attemptOf(id: string): Attempt | undefined {
    const run = this.#runs.get(id)
    if (run === undefined || run.ended !== undefined) return undefined
    const { beganAtMs, blocks, bytes, isWaiting = false } = run
    return { beganAtMs, blocks, bytes, isWaiting, lastProgressAtMs: this.#now() - this.#idleMs(run) }
  }

  /** The operations that are running now. */
  running(): readonly Operation[] {
    return [...this.#runs.values()].filter((run) => run.ended === undefined).map((run) => run.operation)
  }

  start(): void {
    this.#active = true
    this.poke()
  }

  /** Aborts the running operations. They are queued at the next start. */
  async stop(): Promise<void> {
    this.#active = false
    this.#cancelWake?.()
    this.#cancelProbe?.()
    this.#stopping.abort()
    for (const run of this.#runs.values()) this.#end(run, 'stopped')
    await Promise.all(this.#ended)
  }

  /**
   * Tells the runner that another part has changed an operation. Call it within the same `OperationStore.exclusive` as the write, so that the
   * result of a running attempt never overwrites the change. A running attempt continues if it also completes the new operation.
   */
  changed(update: Update): void {
    const run = this.#runs.get(update.id)
    if (run === undefined || run.ended !== undefined) return
    const { operation } = update.after
    if (operation !== undefined && sameWork(run.operation, operation)) run.operation = operation
    else this.#end(run, 'superseded')
  }

  /** Tells the runner that another part could not reach the IPFS node. */
  ipfsFailed(error: unknown): void {
    this.#ipfsDown(error)
  }

  /** The number of pins that wait to be tried before all others. */
  get preferredCount(): number {
    return this.#preferred.size
  }

  /** Whether pins wait for a slot because others wait for their content. */
  get isHeldUp(): boolean {
    const runs = this.#running('pin')
    return runs.length >= this.#config.concurrentPins && runs.some((run) => this.#waits(run, TRIAL_MS))
  }

  /** Tries a pin before all others if it waits for its turn, or for a provider. */
  prefer(id: string): void {
    if (this.#runs.has(id)) return
    this.#preferred.add(id)
    this.poke()
  }

  /** Starts operations that are due. Cheap if there are none. */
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
    while (this.#active && this.#ipfsError === undefined && pauseMs() <= 0) {
      const started = (await this.#startUnpin()) || (await this.#startPin())
      if (!started) break
    }
    if (!this.#active || this.#ipfsError !== undefined) return
    const wakeAtMs = await this.#nextDue()
    if (wakeAtMs === undefined || !this.#active) return
    // The wait has a limit, because the system clock may have been set back since the due time was written.
    const delayMs = Math.max(pauseMs(), Math.min(Math.max(1, wakeAtMs - this.#now()), this.#config.recoverIntervalMs))
    this.#cancelWake = this.#components.clock.after(delayMs, () => this.poke())
  }

  #now(): number {
    return this.#components.clock.now()
  }

  /** The time without progress. */
  #idleMs(run: Run): number {
    return this.#components.clock.elapsed() - run.progressAtMs
  }

  #running(kind: Operation['kind']): Run[] {
    return [...this.#runs.values()].filter((run) => run.operation.kind === kind)
  }

  async #startUnpin(): Promise<boolean> {
    if (this.#running('unpin').length >= CONCURRENT_UNPINS) return false
    return await this.#startFrom('unpin')
  }

  async #startPin(): Promise<boolean> {
    const { concurrentPins } = this.#config
    const reserved = Math.floor(concurrentPins / 4)
    const runs = this.#running('pin')
    if (runs.length >= concurrentPins) {
      // Checks memory before the disk, because this runs after every change and every attempt.
      const tried = runs.find((run) => this.#isTried(run, this.#trialMs()))
      const interrupted = tried ?? this.#stalledLongest(runs, reserved)
      if (interrupted !== undefined && (this.#preferred.size > 0 || (await this.#peekFresh())))
        this.#end(interrupted, tried === undefined ? 'stalled' : 'tried')
      return false
    }
    if (await this.#startPreferred()) return true
    const retries = runs.filter((run) => run.retry).length
    const retryLanes: readonly Lane[] = ['retry-priority', 'retry']
    if (retries < reserved) for (const lane of retryLanes) if (await this.#startFrom(lane)) return true
    const trial = runs.filter((run) => !run.trial).length >= concurrentPins - reserved
    if (!trial) this.#newestNext = !this.#newestNext
    for (const lane of ['fresh-priority', 'fresh'] as const) {
      if ((trial || this.#newestNext) && (await this.#startNewest(lane, trial))) return true
      if (await this.#startFrom(lane, trial)) return true
    }
    for (const lane of retryLanes) if (await this.#startFrom(lane)) return true
    return false
  }

  async #startPreferred(): Promise<boolean> {
    for (const id of this.#preferred) {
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
    for (const lane of ['fresh-priority', 'fresh'] as const) {
      if ((await this.#peek(lane)) !== undefined) return true
    }
    return false
  }

  async #peek(lane: Lane): Promise<Scheduled | undefined> {
    return await this.#components.store.next(lane, (id) => this.#runs.has(id))
  }

  async #startNewest(lane: Lane, trial: boolean): Promise<boolean> {
    return await this.#start(await this.#components.store.takeNewest(lane, (id) => this.#runs.has(id)), trial)
  }

  async #startFrom(lane: Lane, trial = false): Promise<boolean> {
    return await this.#start(await this.#peek(lane), trial)
  }

  /** Returns true if the operation was started, or if the caller should look for another one. */
  async #start(scheduled: Scheduled | undefined, trial: boolean): Promise<boolean> {
    if (scheduled === undefined || !isDue(scheduled.dueAtMs, this.#config, this.#now())) return false
    const operation = await this.#components.store.get(scheduled.id)
    // It was completed or changed meanwhile.
    if (operation === undefined || operation.dueAtMs !== scheduled.dueAtMs) return true
    if (!this.#active || this.#runs.has(scheduled.id)) return false
    this.#begin(scheduled.id, operation, trial)
    return true
  }

  async #nextDue(): Promise<number | undefined> {
    let earliest: number | undefined
    const lanes: Lane[] = []
    if (this.#running('unpin').length < CONCURRENT_UNPINS) lanes.push('unpin')
    if (this.#running('pin').length < this.#config.concurrentPins) {
      lanes.push('fresh-priority', 'fresh', 'retry-priority', 'retry')
    }
    for (const lane of lanes) {
      const scheduled = await this.#peek(lane)
      if (scheduled !== undefined && (earliest === undefined || scheduled.dueAtMs < earliest))
        earliest = scheduled.dueAtMs
    }
    return earliest
  }

  /** Each attempt costs all members processor time, so there are fewer of them if `availability-probe.ts` finds the content that members have. */
  #trialMs(): number {
    return this.#components.connector.embedded === undefined || this.#preferred.size > 0 ? TRIAL_MS : this.#graceMs()
  }

  /** Whether a trial has ended without a block. */
  #isTried(run: Run, trialMs: number): boolean {
    return run.trial && this.#waits(run, trialMs)
  }

  /** Whether no block has arrived for so long. */
  #waits(run: Run, forMs: number): boolean {
    return run.ended === undefined && run.blocks === 0 && this.#idleMs(run) >= forMs
  }

  /** Returns the pin that stalled first, if more than `exempt` pins are stalled. Only one pin is interrupted at a time. */
  #stalledLongest(runs: readonly Run[], exempt: number): Run | undefined {
    const graceMs = this.#graceMs()
    // A pin that is being aborted frees its slot soon.
    if (runs.some((run) => run.ended !== undefined)) return undefined
    const stalled = runs.filter((run) => this.#idleMs(run) >= graceMs).sort((a, b) => a.progressAtMs - b.progressAtMs)
    return stalled.length > exempt ? stalled[0] : undefined
  }

  #graceMs(): number {
    return Math.min(this.#config.stallGraceMs ?? 5000, this.#config.pinTimeoutMs)
  }

  #end(run: Run, reason: EndReason): void {
    if (run.ended !== undefined) return
    run.ended = reason
    run.controller.abort(new DOMException(`the attempt was ended: ${reason}`, 'AbortError'))
  }

  #begin(id: string, operation: Operation, trial: boolean): void {
    const run: Run = {
      id,
      operation,
      retry: operation.attempts > 0,
      trial,
      controller: new AbortController(),
      beganAtMs: this.#now(),
      progressAtMs: this.#components.clock.elapsed(),
      blocks: 0,
      bytes: 0,
      ended: undefined,
      settling: false,
      cancelTimer: () => {}
    }
    this.#runs.set(id, run)
    if (operation.kind === 'pin') this.#watch(run, trial ? TRIAL_MS : this.#graceMs())
    else if (Number.isFinite(this.#config.unpinTimeoutMs)) {
      run.cancelTimer = this.#components.clock.after(this.#config.unpinTimeoutMs, () => this.#end(run, 'timeout'))
    }
    const ended = this.#attempt(run)
      .catch((error: unknown) => {
        this.#pausedUntilMs = this.#components.clock.elapsed() + UNWRITTEN_PAUSE_MS
        if (this.#components.store.isFailing) return
        this.#components.logger.error({ cid: run.operation.pin.cid, error }, 'cannot record an attempt')
      })
      .finally(() => {
        run.cancelTimer()
        this.#runs.delete(id)
        this.#ended.delete(ended)
        this.poke()
      })
    this.#ended.add(ended)
  }

  /** Checks the progress of a pin when it may be stalled, and again when it may have timed out. */
  #watch(run: Run, afterMs: number): void {
    run.cancelTimer = this.#components.clock.after(Math.max(1, afterMs), () => {
      if (run.ended !== undefined) return
      const idleMs = this.#idleMs(run)
      const { pinTimeoutMs } = this.#config
      if (idleMs >= pinTimeoutMs) {
        this.#end(run, 'timeout')
        return
      }
      if (idleMs >= this.#graceMs() || this.#isTried(run, TRIAL_MS)) this.poke()
      this.#watch(run, (idleMs >= this.#graceMs() ? pinTimeoutMs : this.#graceMs()) - idleMs)
    })
  }

  #progressed(run: Run, progress: PinProgress): void {
    if (progress.search !== undefined) run.search = progress.search
    run.isWaiting = progress.isWaiting
    run.unreadBlocks = progress.unreadBlocks
    if (progress.blocks <= run.blocks && progress.bytes <= run.bytes) return
    run.blocks = Math.max(run.blocks, progress.blocks)
    run.bytes = Math.max(run.bytes, progress.bytes)
    run.progressAtMs = this.#components.clock.elapsed()
  }

  async #attempt(run: Run): Promise<void> {
    let failure: unknown
    let failed = false
    try {
      await this.#untilAborted(run, this.#call(run))
    } catch (error) {
      failure = error
      failed = true
    }
    const hangs = failed && this.#isWithoutBlock(run) && !(await this.#answers())
    run.settling = true
    if (!failed) {
      await this.#complete(run)
      return
    }
    const { store } = this.#components
    await store.exclusive(async () => {
      // If superseded, the store has a newer operation or none. If stopped, the operation stays queued.
      if (run.ended === 'superseded' || run.ended === 'stopped') return
      const [entry] = await store.entries([run.id])
      if (entry?.operation === undefined) return
      if (run.ended === 'tried') {
        // The first block may only have been slow, so a pin that was just made is tried again soon.
        const soon = this.#now() - entry.operation.changedAtMs < this.#graceMs()
        store.giveBackAfter(soon ? 1 : Number.POSITIVE_INFINITY, run.id, entry.operation)
        return
      }
      if (hangs || (run.ended === undefined && isUnavailable(failure))) {
        store.giveBack(run.id, entry.operation)
        this.#ipfsDown(hangs ? new Error('it does not answer') : failure)
        return
      }
      const outcome = { error: this.#reason(run, failure), stalled: run.ended !== undefined && run.blocks === 0 }
      const { operation } = entry
      const lacksParts = operation.kind === 'pin' && run.ended !== undefined && awaitsParts(operation.pin, this.#now())
      // Neither is a failure.
      const after =
        lacksParts || (run.ended !== undefined && run.isWaiting === true)
          ? postponedOperation({ ...operation, phase: 'queued' }, '', this.#config, this.#now())
          : failure instanceof CopyNeededError
            ? postponedOperation(operation, outcome.error, this.#config, this.#now())
            : failedOperation(operation, outcome, this.#config, this.#now(), this.#components.random())
      // Callers who wait are told as soon as it is written.
      run.ended ??= 'failed'
      await store.write([{ id: run.id, before: entry, after: { operation: after, held: entry.held } }])
      const log = { cid: run.operation.pin.cid, attempt: after.attempts, reason: after.error }
      this.#components.logger.debug(log, `cannot ${run.operation.kind}, will retry`)
    })
  }

  #isWithoutBlock({ operation, ended, blocks }: Run): boolean {
    return operation.kind === 'pin' && (ended === 'timeout' || ended === 'stalled') && blocks === 0
  }

  /** Whether the IPFS node answers at all. If it hangs, no pin makes progress, whether or not its content has a provider. */
  async #answers(): Promise<boolean> {
    const { connector, clock } = this.#components
    const limit = new AbortController()
    const cancel = clock.after(ANSWER_MS, () => limit.abort())
    try {
      await connector.id({ signal: AbortSignal.any([limit.signal, this.#stopping.signal]) })
      return true
    } catch {
      return false
    } finally {
      cancel()
    }
  }

  /** Records a successful attempt, together with all others that end before the store is free. */
  #complete(run: Run): Promise<void> {
    this.#completed.push(run)
    if (this.#completed.length > 1) return this.#completing
    const { store } = this.#components
    this.#completing = store.exclusive(async () => {
      const runs = this.#completed.filter(({ ended }) => ended !== 'superseded' && ended !== 'stopped')
      this.#completed = []
      const entries = await store.entries(runs.map(({ id }) => id))
      const updates = runs.flatMap(({ id, operation: { kind }, kept }, at) => {
        const before = entries[at]!
        return before.operation === undefined
          ? []
          : [{ id, before, after: { operation: undefined, held: kind === 'pin' }, kept }]
      })
      await store.write(updates)
      for (const { id, after } of updates) if (after.held) this.#components.onPinned(id)
    })
    return this.#completing
  }

  async #call(run: Run): Promise<void> {
    const { connector } = this.#components
    const { pin, kind } = run.operation
    const { signal } = run.controller
    if (kind === 'unpin') return await this.#unpin(run)
    if (pin.mode === 'direct' && (await this.#staysRecursive(run))) return
    if (run.operation.isRepair === true)
      await this.#components.repairInKubo(pin, signal, (progress) => this.#progressed(run, progress))
    await connector.pin(pin.cid, {
      signal,
      mode: pin.mode,
      origins: pin.origins.slice(0, MAX_ORIGINS),
      isAtRemote: MIRRORED_FROM in pin.metadata,
      updateFrom: pin.pinUpdate,
      pinnedAtMs: pin.timestampMs,
      onProgress: (progress) => this.#progressed(run, progress)
    })
    if (run.unreadBlocks === 0) this.#components.onFetched(pin)
  }

  async #unpin(run: Run): Promise<void> {
    const { cid } = run.operation.pin
    const { signal } = run.controller
    const reason = await this.#components.reasonToKeep(cid, signal, Math.abs(this.#now() - run.operation.changedAtMs))
    if (typeof reason === 'string') throw new CopyNeededError(reason)
    run.kept = reason
    if (reason === undefined) await this.#components.connector.unpin(cid, { signal })
  }

  /** The embedded node replaces a recursive pin by a direct one, which would release content that is still needed. Kubo keeps the recursive pin. */
  async #staysRecursive(run: Run): Promise<boolean> {
    const { connector, lookUp } = this.#components
    const { cid } = run.operation.pin
    const { signal } = run.controller
    if (connector.embedded === undefined || (await connector.pinLsCid(cid, { signal })) !== 'recursive') return false
    const { pin, kept } = await lookUp(cid, { signal })
    run.kept = kept?.mode === 'recursive' ? kept : undefined
    return run.kept !== undefined || pin?.mode === 'recursive'
  }

  /** Resolves like `call`. Rejects if an aborted call does not end within `ABORT_GRACE_MS`. */
  #untilAborted(run: Run, call: Promise<void>): Promise<void> {
    return new Promise((resolve, reject) => {
      let cancel = () => {}
      run.controller.signal.addEventListener('abort', () => {
        cancel = this.#components.clock.after(ABORT_GRACE_MS, () => reject(run.controller.signal.reason))
      })
      void call.then(resolve, reject).finally(() => cancel())
    })
  }

  #reason(run: Run, failure: unknown): string {
    const idle = formatSeconds(this.#idleMs(run))
    if (run.operation.kind === 'unpin' && run.ended === 'timeout') {
      return `the IPFS node did not unpin it within ${formatSeconds(this.#config.unpinTimeoutMs)}`
    }
    if (run.ended === undefined) {
      return this.#components.advise((errorMessage(failure) || String(failure)).slice(0, MAX_REASON_LENGTH))
    }
    const found =
      run.blocks === 0
        ? (run.search ?? 'no provider found')
        : `${run.blocks} blocks were fetched before${run.search === undefined ? '' : `; ${run.search}`}`
    return `no progress for ${idle}: ${found}${run.ended === 'stalled' ? ', and other pins waited' : ''}`
  }

  #ipfsDown(error: unknown): void {
    if (this.#ipfsError !== undefined || !this.#active) return
    this.#ipfsError = errorMessage(error)
    this.#ipfsMissed = false
    this.#probeDelay.reset()
    this.#scheduleProbe()
  }

  #scheduleProbe(): void {
    this.#cancelProbe = this.#components.clock.after(this.#probeDelay.next(), () => {
      void this.#answers().then((answers) => {
        if (!this.#active) return
        if (answers) {
          this.#ipfsError = undefined
          if (this.#ipfsMissed) this.#components.logger.info('the IPFS node can be reached again')
          this.#components.onIpfsBack()
          this.poke()
          return
        }
        // Logged after the second failure, because the node may just be starting.
        if (!this.#ipfsMissed) {
          const reason = this.#ipfsError
          this.#components.logger.warn({ reason }, 'the IPFS node cannot be reached: pins wait until it can')
        }
        this.#ipfsMissed = true
        this.#scheduleProbe()
      })
    })
  }
}

/** Compares the name, because errors from another thread or process lose their class. */
export function isUnavailable(error: unknown): boolean {
  return error instanceof Error && error.name === 'IpfsUnavailableError'
}
