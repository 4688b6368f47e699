/**
 * A single attempt to pin or unpin a CID on the IPFS node. It makes the calls, tracks their progress, and enforces the
 * timeouts. `runner.ts` creates the attempts and records their results.
 */

import { errorMessage } from '@quorate/base'
import type { CidString, Pin } from '@quorate/client/api'
import { isWithheld } from '@quorate/client/api'
import { IpfsRequestError, type PinProgress, type PinRoot } from '@quorate/ipfs'
import type { Retention } from '@quorate/ports'
import { clusterClock } from '@quorate/rules'
import { awaitsParts, isTreeUpload, lineageOf, MIRRORED_FROM } from '../../state/pins/marks.ts'
import type { KuboRepair } from './kubo-repair.ts'
import type { LastVersions } from './last-versions.ts'
import { failedOperation, formatSeconds, type Operation, postponedOperation, type TrackerConfig } from './operation.ts'
import type { TrackerParts } from './parts.ts'

/**
 * The runner uses some of its slots for *trials*: short attempts that find out whether the content of a pin is
 * available. A trial may be interrupted if it has received no block after this time. A peer of the cluster that has the
 * content sends the first block in a fraction of this time.
 */
export const TRIAL_MS = 500
const MAX_ORIGINS = 10
/**
 * How long to wait for an aborted call to the IPFS node to return. After this time, another operation may start in its
 * place even if the call is still running.
 */
const ABORT_GRACE_MS = 5000
/**
 * Maximum length of an error message from the IPFS node. It is limited because the message is stored for each failed
 * pin.
 */
const MAX_REASON_LENGTH = 500

/**
 * Why an attempt ended without success. The less obvious reasons are:
 * - `superseded`: the operation was replaced or deleted while the attempt ran.
 * - `stopped`: the runner is shutting down.
 * - `tried`: the attempt was only a short test of whether the content is available. It got no block, and was
 *   interrupted to make room for another pin.
 */
type EndReason = 'superseded' | 'stalled' | 'timeout' | 'stopped' | 'tried' | 'failed'

/**
 * Decides whether this peer may remove its copy of a CID.
 *
 * @param waitedMs - the time since the removal was queued
 * @param removed - the latest known pin of the CID
 * @returns undefined if the copy may be removed, a message if the removal must be postponed, or a `Retention` if the
 *   content must be retained until a deadline
 */
export type ReasonToKeep = (
  cid: CidString,
  signal: AbortSignal,
  waitedMs: number,
  removed: Pin
) => Promise<string | Retention | undefined>

/** Finds the previous version of a pin that does not name one. It never rejects. */
export type PredecessorOf = (pin: Pin, signal: AbortSignal) => Promise<CidString | undefined> | undefined

/** Called before the IPFS node is asked for a pin. It throws if the node must not fetch the content. */
export type BeforeFetch = (pin: Pin, signal: AbortSignal) => Promise<void> | undefined

export interface RunComponents extends TrackerParts<'connector' | 'clock' | 'lookUp'> {
  /** Returns a random number in [0, 1). */
  readonly random: () => number
  /**
   * Called just before a pin completes, if the IPFS node has fetched or read every block of the content while pinning
   * it.
   */
  readonly onFetched: (root: PinRoot) => void
  /** If it is set, the IPFS node is asked to pin only after it has resolved. */
  readonly beforePin?: (() => Promise<void>) | undefined
  readonly reasonToKeep: ReasonToKeep
  readonly beforeFetch?: BeforeFetch | undefined
  readonly versions: Pick<
    LastVersions,
    'whilePinning' | 'failed' | 'progressed' | 'failedForSpace' | 'unpinned' | 'has'
  >
  readonly repairInKubo: KuboRepair
  readonly predecessorOf?: PredecessorOf | undefined
  /** Takes an error message, and returns it with added advice on how to fix the problem. */
  readonly advise: (message: string) => string
  /** Returns a counter that increases each time an erased block may have been removed from the deny list. */
  readonly allowedCount: () => number
}

interface RunInit extends Pick<Run, 'id' | 'operation' | 'trial'> {
  /**
   * Called when the attempt has made no progress for a while, so that the runner can interrupt it and start another
   * pin.
   */
  readonly onStalled: () => void
}

/**
 * Thrown when a copy must be kept for now, for example until other peers have their copies. The unpin is postponed, and
 * is not counted as failed.
 */
class CopyNeededError extends Error {}

/** Returns the grace period, which is the time without progress after which a pin is considered stalled. */
export const graceMsOf = ({ stallGraceMs = 5000, pinTimeoutMs }: TrackerConfig): number =>
  Math.min(stallGraceMs, pinTimeoutMs)

/**
 * One attempt to pin or unpin a CID. The constructor starts a timer, so the creator must call `cancelTimer` when the
 * attempt is over.
 */
export class Run {
  readonly id: string
  operation: Operation
  readonly retry: boolean
  /**
   * Whether this attempt is a trial, which is a short test of whether the content is available. If a trial has received
   * no block after `TRIAL_MS` and other new pins are waiting, the runner may interrupt it.
   */
  readonly trial: boolean
  readonly beganAtMs: number
  /** When the attempt last made progress, on the monotonic clock (`clock.elapsed()`). */
  progressAtMs: number
  blocks = 0
  bytes = 0
  /** True while the pin waits for the embedded node to rebuild its index. */
  isWaiting: boolean | undefined
  ended: EndReason | undefined
  /**
   * Set if the attempt did not remove the IPFS node's pin, because the content of the removed pin must be retained. It
   * says until when.
   */
  kept: Retention | undefined
  /** True once the call to the IPFS node has returned and its result is being written to the store. */
  settling = false
  cancelTimer = (): void => {}
  readonly #components: RunComponents
  readonly #config: TrackerConfig
  readonly #controller = new AbortController()
  /** The IPFS node's description of the providers that it has found, for use in an error message. */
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

  /** The time since the attempt last made progress. */
  get idleMs(): number {
    return this.#components.clock.elapsed() - this.progressAtMs
  }

  /**
   * True if the result of this attempt must not be recorded. Either its operation has been replaced or deleted, or the
   * runner is stopping and the operation stays queued.
   */
  get isObsolete(): boolean {
    return this.ended === 'superseded' || this.ended === 'stopped'
  }

  get hasEndedWithoutBlock(): boolean {
    return this.operation.kind === 'pin' && (this.ended === 'timeout' || this.ended === 'stalled') && this.blocks === 0
  }

  /** True if the attempt is still running and has waited at least `forMs` for its first block. */
  waits(forMs: number): boolean {
    return this.ended === undefined && this.blocks === 0 && this.idleMs >= forMs
  }

  end(reason: EndReason): void {
    if (this.ended !== undefined) return
    this.ended = reason
    this.#controller.abort(new DOMException(`the attempt was ended: ${reason}`, 'AbortError'))
  }

  /**
   * Performs the pin or unpin on the IPFS node. After an abort, this rejects within `ABORT_GRACE_MS` even if the call
   * to the node has not returned.
   */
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

  /** Returns the operation to store in place of `stored`, after this attempt has thrown `failure`. */
  nextOperation(stored: Operation, failure: unknown): Operation {
    const nowMs = this.#components.clock.now()
    const wasEnded = this.ended !== undefined
    // Waiting for the node to rebuild its index, or for the remaining CAR files of a DAG, is not counted as a failure.
    if (wasEnded && (this.isWaiting === true || (stored.kind === 'pin' && awaitsParts(stored.pin, nowMs))))
      return postponedOperation({ ...stored, phase: 'queued' }, '', this.#config, nowMs)
    const error = this.#reason(failure)
    if (failure instanceof CopyNeededError) return postponedOperation(stored, error, this.#config, nowMs)
    const outcome = { error, stalled: wasEnded && this.blocks === 0 }
    const code = stored.kind === 'pin' && failure instanceof IpfsRequestError ? failure.code : undefined
    const { isFull: _before, ...retry } = failedOperation(
      stored,
      outcome,
      this.#config,
      nowMs,
      this.#components.random()
    )
    const failed = code === 'no-space' ? { ...retry, isFull: true } : retry
    if (stored.kind === 'pin' && this.ended !== 'stalled')
      this.#components.versions.failed(stored.pin, error, this.blocks)
    if (code === 'no-space') this.#components.versions.failedForSpace(stored.pin)
    const isErased = code === 'denied'
    // A pin that is marked as erased is not retried until the block is allowed again. If that may already have happened
    // during this attempt, leave the mark off, or the pin would miss its retry.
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
        : `${blocks} blocks were fetched before it stalled${report === undefined ? '' : `; ${report}`}`
    return `no progress for ${formatSeconds(this.idleMs)}: ${found}${ended === 'stalled' ? '. The attempt was stopped because other pins were waiting' : ''}`
  }

  /**
   * Sets a timer that checks the progress of a pin. It calls `onStalled` if the pin has stalled, and aborts the attempt
   * if the pin has timed out.
   */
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
    const { versions } = this.#components
    if (progress.earlierFailure !== undefined)
      versions.failed(this.operation.pin, progress.earlierFailure.slice(0, MAX_REASON_LENGTH), progress.blocks)
    this.isWaiting = progress.isWaiting
    this.#unreadBlocks = progress.unreadBlocks
    if (progress.blocks <= this.blocks && progress.bytes <= this.bytes) return
    this.blocks = Math.max(this.blocks, progress.blocks)
    this.bytes = Math.max(this.bytes, progress.bytes)
    versions.progressed(this.operation.pin, progress.blocks)
    this.progressAtMs = this.#components.clock.elapsed()
  }

  async #call(): Promise<void> {
    const { pin, kind } = this.operation
    const { signal } = this.#controller
    if (kind === 'unpin') return await this.#unpin()
    if (this.#components.beforePin) await this.#components.beforePin()
    signal.throwIfAborted()
    await this.#components.versions.whilePinning(pin, { signal }, () => this.#pin(pin))
  }

  async #pin(pin: Pin): Promise<void> {
    const { connector } = this.#components
    const { signal } = this.#controller
    if (pin.mode === 'direct' && (await this.#staysRecursive())) return
    const preparing = this.#components.beforeFetch?.(pin, signal)
    if (preparing !== undefined) await preparing
    if (this.operation.isRepair === true)
      await this.#components.repairInKubo(pin, signal, (progress) => this.#progressed(progress))
    const lineage = lineageOf(pin)
    const source = pin.metadata[MIRRORED_FROM]
    const finding = pin.pinUpdate === undefined ? this.#components.predecessorOf?.(pin, signal) : undefined
    const updateFrom = finding === undefined ? pin.pinUpdate : await finding
    // Like a removal, this leaves the blocks to the next collection. Otherwise the node would walk all public pins now.
    if (pin.isRemoved) await connector.embedded?.privacy?.withhold(pin.cid, { signal })
    await connector.pin(pin.cid, {
      signal,
      mode: pin.mode,
      origins: pin.origins.slice(0, MAX_ORIGINS),
      isAtRemote: MIRRORED_FROM in pin.metadata,
      isPrivate: isWithheld(pin),
      // For 0.26.0: until the cluster has privacy, the claim for a copy from elsewhere into a tree cannot say so.
      isForeign: pin.isForeign ?? pin.isRemoved ?? (pin.private === undefined && isTreeUpload(pin)),
      updateFrom,
      // The tree of a mirrored datacenter has the same mark as this cluster's tree, but is unrelated to it.
      lineage: lineage === undefined || source === undefined ? lineage : `${lineage} from ${source}`,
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
      Math.abs(this.#components.clock.now() - this.operation.changedAtMs),
      this.operation.pin
    )
    if (typeof reason === 'string') throw new CopyNeededError(reason)
    this.kept = reason
    if (reason !== undefined) return await this.#components.connector.embedded?.privacy?.withhold(cid, { signal })
    await this.#components.connector.unpin(cid, { signal })
    await this.#components.versions.unpinned(cid)
  }

  /**
   * True if this direct pin must be skipped, because the node has a recursive pin of the same CID that is still needed.
   * The embedded node would replace the recursive pin with the direct pin, and so release all blocks below the root.
   * Kubo never replaces a recursive pin in this way, so the result is false for Kubo.
   */
  async #staysRecursive(): Promise<boolean> {
    const { connector, lookUp, versions } = this.#components
    const { cid } = this.operation.pin
    const { signal } = this.#controller
    if (connector.embedded === undefined || (await connector.pinLsCid(cid, { signal })) !== 'recursive') return false
    const { pin, kept } = await lookUp(cid, { signal })
    this.kept = kept?.mode === 'recursive' ? kept : undefined
    if (pin?.mode === 'recursive') return true
    await connector.embedded.privacy?.withhold(cid, { signal })
    if (this.kept !== undefined) return true
    if (versions.has(cid)) throw new CopyNeededError('this peer still needs it whole, as its last version of a tree')
    return false
  }
}
