import { errorMessage } from '@quorate/base'
import type { CidString } from '@quorate/client/api'
import { type IpfsConnector, IpfsRequestError, type PinProgress, type PinRoot } from '@quorate/ipfs'
import { clusterClock, type KeptLookUp, type Retention } from '@quorate/ports'
import type { TrackerClock } from '../../node/clock.ts'
import { awaitsParts, MIRRORED_FROM } from '../../state/marks.ts'
import type { KuboRepair } from './kubo-repair.ts'
import { failedOperation, formatSeconds, type Operation, postponedOperation, type TrackerConfig } from './operation.ts'

/** A peer of the cluster sends the first block in a fraction of this time. */
export const TRIAL_MS = 500
const MAX_ORIGINS = 10
/** How long an aborted call may continue before its slot is used again. */
const ABORT_GRACE_MS = 5000
/** Limit of an error message from the IPFS node, because it is stored for each failed pin. */
const MAX_REASON_LENGTH = 500

/** Why the runner aborted an attempt, or that it has failed. */
type EndReason = 'superseded' | 'stalled' | 'timeout' | 'stopped' | 'tried' | 'failed'

/**
 * Returns why a copy must stay for now, or for how long; undefined if it may be removed.
 *
 * @param waitedMs - since the removal was queued
 */
export type ReasonToKeep = (
  cid: CidString,
  signal: AbortSignal,
  waitedMs: number
) => Promise<string | Retention | undefined>

export interface RunComponents {
  readonly connector: IpfsConnector
  readonly clock: TrackerClock
  /** In [0, 1). */
  readonly random: () => number
  /** Called if a pin has fetched or read each of its blocks, before it is completed. */
  readonly onFetched: (root: PinRoot) => void
  readonly reasonToKeep: ReasonToKeep
  readonly repairInKubo: KuboRepair
  readonly lookUp: KeptLookUp
  /** Adds a remedy to the message of a failure. */
  readonly advise: (message: string) => string
  /** Grows whenever erased content may have been allowed again. */
  readonly allowedCount: () => number
}

interface RunInit extends Pick<Run, 'id' | 'operation' | 'trial'> {
  /** Called when another pin may take the slot. */
  readonly onStalled: () => void
}

/** A copy must stay until other peers have theirs. The unpin is postponed and not counted as failed. */
class CopyNeededError extends Error {}

/** A pin without progress for this time is stalled. */
export const graceMsOf = ({ stallGraceMs = 5000, pinTimeoutMs }: TrackerConfig): number =>
  Math.min(stallGraceMs, pinTimeoutMs)

/** Its timer begins at once. The owner has to call `cancelTimer`. */
export class Run {
  readonly id: string
  operation: Operation
  readonly retry: boolean
  /** It ends after `TRIAL_MS` without a block if other new pins wait. */
  readonly trial: boolean
  readonly beganAtMs: number
  /** By `elapsed` of the clock. */
  progressAtMs: number
  blocks = 0
  bytes = 0
  /** See `PinProgress`. */
  isWaiting: boolean | undefined
  ended: EndReason | undefined
  /** The IPFS node was left as it is, because it keeps removed content. */
  kept: Retention | undefined
  /** The call has ended, and its result is being written. */
  settling = false
  cancelTimer = (): void => {}
  readonly #components: RunComponents
  readonly #config: TrackerConfig
  readonly #controller = new AbortController()
  /** What the IPFS node says about the providers. */
  #providerReport: string | undefined
  #unreadBlocks: number | undefined
  readonly #allowedCount: number

  constructor(components: RunComponents, config: TrackerConfig, { id, operation, trial, onStalled }: RunInit) {
    const { clock } = components
    this.#components = components
    this.#config = config
    this.#allowedCount = components.allowedCount()
    this.id = id
    this.operation = operation
    this.retry = operation.attempts > 0
    this.trial = trial
    this.beganAtMs = clock.now()
    this.progressAtMs = clock.elapsed()
    if (operation.kind === 'pin') this.#watch(trial ? TRIAL_MS : graceMsOf(config), onStalled)
    else if (Number.isFinite(config.unpinTimeoutMs))
      this.cancelTimer = clock.after(config.unpinTimeoutMs, () => this.end('timeout'))
  }

  /** The time without progress. */
  get idleMs(): number {
    return this.#components.clock.elapsed() - this.progressAtMs
  }

  /** Its result is not recorded. If it is superseded, the store has a newer operation or none. If it is stopped, the operation stays queued. */
  get isObsolete(): boolean {
    return this.ended === 'superseded' || this.ended === 'stopped'
  }

  get hasEndedWithoutBlock(): boolean {
    return this.operation.kind === 'pin' && (this.ended === 'timeout' || this.ended === 'stalled') && this.blocks === 0
  }

  /** Whether no block has arrived for so long. */
  waits(forMs: number): boolean {
    return this.ended === undefined && this.blocks === 0 && this.idleMs >= forMs
  }

  end(reason: EndReason): void {
    if (this.ended !== undefined) return
    this.ended = reason
    this.#controller.abort(new DOMException(`the attempt was ended: ${reason}`, 'AbortError'))
  }

  /** Makes the calls. Rejects if an aborted call does not end within `ABORT_GRACE_MS`. */
  perform(): Promise<void> {
    const { signal } = this.#controller
    const call = this.#call()
    return new Promise((resolve, reject) => {
      let cancel = () => {}
      signal.addEventListener('abort', () => {
        cancel = this.#components.clock.after(ABORT_GRACE_MS, () => reject(signal.reason))
      })
      void call.then(resolve, reject).finally(() => cancel())
    })
  }

  /** Returns the operation that replaces the stored one after this attempt has thrown `failure`. */
  nextOperation(stored: Operation, failure: unknown): Operation {
    const nowMs = this.#components.clock.now()
    const wasEnded = this.ended !== undefined
    // Neither is a failure.
    if (wasEnded && (this.isWaiting === true || (stored.kind === 'pin' && awaitsParts(stored.pin, nowMs))))
      return postponedOperation({ ...stored, phase: 'queued' }, '', this.#config, nowMs)
    const error = this.#reason(failure)
    if (failure instanceof CopyNeededError) return postponedOperation(stored, error, this.#config, nowMs)
    const outcome = { error, stalled: wasEnded && this.blocks === 0 }
    const failed = failedOperation(stored, outcome, this.#config, nowMs, this.#components.random())
    const isErased = stored.kind === 'pin' && failure instanceof IpfsRequestError && failure.code === 'denied'
    // The block may have been allowed again while this attempt ran.
    return isErased && this.#allowedCount === this.#components.allowedCount() ? { ...failed, isErased } : failed
  }

  #reason(failure: unknown): string {
    const { ended, blocks } = this
    const report = this.#providerReport
    if (this.operation.kind === 'unpin' && ended === 'timeout')
      return `the IPFS node did not unpin it within ${formatSeconds(this.#config.unpinTimeoutMs)}`
    if (ended === undefined)
      return this.#components.advise((errorMessage(failure) || String(failure)).slice(0, MAX_REASON_LENGTH))
    const found =
      blocks === 0
        ? (report ?? 'no provider found')
        : `${blocks} blocks were fetched before${report === undefined ? '' : `; ${report}`}`
    return `no progress for ${formatSeconds(this.idleMs)}: ${found}${ended === 'stalled' ? ', and other pins waited' : ''}`
  }

  /** Checks the progress of a pin when it may be stalled, and again when it may have timed out. */
  #watch(afterMs: number, onStalled: () => void): void {
    this.cancelTimer = this.#components.clock.after(Math.max(1, afterMs), () => {
      if (this.ended !== undefined) return
      const { idleMs } = this
      const { pinTimeoutMs } = this.#config
      const graceMs = graceMsOf(this.#config)
      if (idleMs >= pinTimeoutMs) return this.end('timeout')
      if (idleMs >= graceMs || (this.trial && this.waits(TRIAL_MS))) onStalled()
      this.#watch((idleMs >= graceMs ? pinTimeoutMs : graceMs) - idleMs, onStalled)
    })
  }

  #progressed(progress: PinProgress): void {
    this.#providerReport = progress.providerReport ?? this.#providerReport
    this.isWaiting = progress.isWaiting
    this.#unreadBlocks = progress.unreadBlocks
    if (progress.blocks <= this.blocks && progress.bytes <= this.bytes) return
    this.blocks = Math.max(this.blocks, progress.blocks)
    this.bytes = Math.max(this.bytes, progress.bytes)
    this.progressAtMs = this.#components.clock.elapsed()
  }

  async #call(): Promise<void> {
    const { connector } = this.#components
    const { pin, kind } = this.operation
    const { signal } = this.#controller
    if (kind === 'unpin') return await this.#unpin()
    if (pin.mode === 'direct' && (await this.#staysRecursive())) return
    if (this.operation.isRepair === true)
      await this.#components.repairInKubo(pin, signal, (progress) => this.#progressed(progress))
    await connector.pin(pin.cid, {
      signal,
      mode: pin.mode,
      origins: pin.origins.slice(0, MAX_ORIGINS),
      isAtRemote: MIRRORED_FROM in pin.metadata,
      updateFrom: pin.pinUpdate,
      pinnedAtMs: pin.timestampMs - clusterClock.offsetMs(),
      onProgress: (progress) => this.#progressed(progress)
    })
    if (this.#unreadBlocks === 0) this.#components.onFetched(pin)
  }

  async #unpin(): Promise<void> {
    const { cid } = this.operation.pin
    const { signal } = this.#controller
    const reason = await this.#components.reasonToKeep(
      cid,
      signal,
      Math.abs(this.#components.clock.now() - this.operation.changedAtMs)
    )
    if (typeof reason === 'string') throw new CopyNeededError(reason)
    this.kept = reason
    if (reason === undefined) await this.#components.connector.unpin(cid, { signal })
  }

  /** The embedded node replaces a recursive pin by a direct one, which would release content that is still needed. Kubo keeps the recursive pin. */
  async #staysRecursive(): Promise<boolean> {
    const { connector, lookUp } = this.#components
    const { cid } = this.operation.pin
    const { signal } = this.#controller
    if (connector.embedded === undefined || (await connector.pinLsCid(cid, { signal })) !== 'recursive') return false
    const { pin, kept } = await lookUp(cid, { signal })
    this.kept = kept?.mode === 'recursive' ? kept : undefined
    return this.kept !== undefined || pin?.mode === 'recursive'
  }
}
