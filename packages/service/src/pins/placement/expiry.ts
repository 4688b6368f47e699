/**
 * Unpins expired pins, and shards whose root is gone because their removal was interrupted. Only the leader does this, every `state_sync_interval` and when it becomes leader, so that each pin is unpinned once and
 * no particular peer has to be running. The unpin is a normal operation in the log.
 */

import type { AbortOptions, BackgroundWorker, Logger, WorkerStatus } from '@quorate/base'
import { Activity, errorMessage } from '@quorate/base'
import type { Pin } from '@quorate/client/api'
import type { Raft } from '@quorate/raft'
import type { RaftConsensus } from '../../consensus/raft-consensus.ts'
import type { PinsetListener, PinsetReader } from '../../ports.ts'
import type { OpResult } from '../../state/ops.ts'
import { rootOf } from '../requests/pin-request.ts'

/** The root of sharded content is committed after its shards. A shard without a root is left alone for this time. */
const ROOT_MS = 60 * 60 * 1000

export interface ExpiryComponents {
  readonly raft: Raft<OpResult>
  readonly consensus: RaftConsensus
  readonly pinset: PinsetReader
  /** Calls the listener with every change of the pinset. @returns stops the calls */
  readonly follow: (listener: PinsetListener) => () => void
  /**
   * The time on which the members agree, in milliseconds since the Unix epoch. The clock of the leader alone may be hours ahead, and an unpin cannot be
   * undone once the content is deleted.
   */
  readonly commonTime: (options: AbortOptions) => Promise<number>
  /** Why no pin may be removed at the moment. @default never */
  readonly pausedFor?: () => string | undefined
  readonly logger: Logger
  /** Milliseconds since the Unix epoch. @default Date.now */
  readonly now?: () => number
}

export class Expiry implements BackgroundWorker {
  readonly #parts: ExpiryComponents
  readonly #intervalMs: number
  readonly #stopping = new AbortController()
  readonly #activity = new Activity('expiry')
  #off = (): void => undefined
  #timer: NodeJS.Timeout | undefined
  #sweeping: Promise<void> | undefined
  /** No pin expires before this time. A sweep reads every pin, which takes long in a large pinset, so most sweeps are left out. */
  #earliestMs = 0

  /** @param intervalMs - `state_sync_interval` */
  constructor(components: ExpiryComponents, intervalMs: number) {
    this.#parts = components
    this.#intervalMs = intervalMs
  }

  start(): void {
    const components = this.#parts
    const offRole = components.raft.on('role', ({ role }) => {
      if (role === 'leader') this.#sweep()
    })
    const unfollow = components.follow((change) => {
      if (change.type === 'restored') this.#earliestMs = 0
      else if (change.type === 'pin') this.#expiresAt(change.pin.expireAtMs)
      else if (change.pin.type === 'meta-pin') this.#expiresAt((components.now ?? Date.now)())
    })
    this.#off = () => {
      offRole()
      unfollow()
    }
    this.#timer = setInterval(() => this.#sweep(), this.#intervalMs)
    this.#timer.unref()
    this.#sweep()
  }

  status(): WorkerStatus {
    const status = this.#activity.status()
    const isLeader = this.#parts.raft.status().role === 'leader'
    if (!isLeader) return { ...status, state: 'standby', detail: 'the leader does this' }
    const pause = this.#parts.pausedFor?.()
    return pause === undefined ? status : { ...status, state: 'off', detail: pause }
  }

  async stop(): Promise<void> {
    clearInterval(this.#timer)
    this.#off()
    this.#stopping.abort()
    await this.#sweeping
  }

  #sweep(): void {
    if (this.#stopping.signal.aborted || this.#sweeping !== undefined || this.#parts.raft.status().role !== 'leader')
      return
    if (this.#earliestMs > (this.#parts.now ?? Date.now)() || this.#parts.pausedFor?.() !== undefined) return
    this.#sweeping = this.#unpinExpired()
      .catch((error: unknown) => {
        this.#earliestMs = 0
        this.#activity.fail(error)
        if (!this.#stopping.signal.aborted)
          this.#parts.logger.warn({ error: errorMessage(error) }, 'cannot unpin all expired pins, will try again')
      })
      .finally(() => {
        this.#sweeping = undefined
      })
  }

  #expiresAt(expireAtMs: number | undefined): void {
    if (expireAtMs !== undefined && expireAtMs < this.#earliestMs) this.#earliestMs = expireAtMs
  }

  async #unpinExpired(): Promise<void> {
    const { pinset, consensus, commonTime, logger } = this.#parts
    const { signal } = this.#stopping
    this.#activity.begin('pins checked', pinset.count())
    let unpinned = 0
    const sweptAtMs = await commonTime({ signal })
    // Raised before the list is opened: later changes lower it again.
    this.#earliestMs = Number.POSITIVE_INFINITY
    for await (const listed of pinset.list({ signal })) {
      this.#activity.advance()
      if ((await this.#reasonToUnpin(listed, sweptAtMs)) === undefined) continue
      // It may have been pinned again while the list was read.
      const pin = await pinset.get(listed.cid)
      const reason = pin && (await this.#reasonToUnpin(pin, sweptAtMs))
      if (reason !== undefined && (await consensus.logUnpinUnchanged(pin!, { signal, by: 'expiry' }))) {
        unpinned++
        logger.info({ cid: listed.cid }, `unpinned ${reason}`)
      }
    }
    this.#activity.finish(`${unpinned} unpinned`)
  }

  async #reasonToUnpin(pin: Pin, nowMs: number): Promise<string | undefined> {
    if (pin.protected === true) return undefined
    if (pin.expireAtMs !== undefined && pin.expireAtMs <= nowMs)
      return `a pin that has expired at ${new Date(pin.expireAtMs).toISOString()}`
    this.#expiresAt(pin.expireAtMs)
    const root = pin.type === 'shard-pin' ? rootOf(pin) : undefined
    if (root === undefined || (await this.#parts.pinset.get(root)) !== undefined) return undefined
    const lostAtMs = pin.timestampMs + ROOT_MS
    if (lostAtMs < nowMs) return 'a shard whose root is gone'
    this.#expiresAt(lostAtMs)
    return undefined
  }
}
