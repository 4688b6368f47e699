/** Knows whether the IPFS node is unavailable, and polls it until it answers again. Used by `runner.ts`. */

import type { Logger } from '@quorate/base'
import { backoffMs, errorMessage } from '@quorate/base'
import { type IpfsConnector, ipfsDeadline } from '@quorate/ipfs'
import { pauseOn, type TrackerClock } from '../../node/clock.ts'

/** A node that does not answer a simple question in this time hangs. */
const ANSWER_MS = 10_000
const PROBE_FIRST_MS = 250
const PROBE_MAX_MS = 10_000

export interface IpfsWatchComponents {
  readonly connector: IpfsConnector
  readonly clock: TrackerClock
  readonly logger: Logger
}

export class IpfsWatch {
  /** The connection error of the IPFS node; undefined while it is available. */
  error: string | undefined
  readonly #components: IpfsWatchComponents
  readonly #onBack: () => void
  readonly #stopping = new AbortController()

  constructor(components: IpfsWatchComponents, onBack: () => void) {
    this.#components = components
    this.#onBack = onBack
  }

  stop(): void {
    this.#stopping.abort()
  }

  /** Tells that a call could not reach the node. */
  failed(error: unknown): void {
    if (this.error !== undefined || this.#stopping.signal.aborted) return
    this.error = errorMessage(error)
    void this.#poll(this.#stopping.signal)
  }

  /** Whether the IPFS node answers at all. */
  async answers(): Promise<boolean> {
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

  async #poll(signal: AbortSignal): Promise<void> {
    const { clock, logger } = this.#components
    let failures = 0
    for (; ; failures++) {
      await pauseOn(clock, backoffMs(PROBE_FIRST_MS, PROBE_MAX_MS, failures), signal)
      const answers = !signal.aborted && (await this.answers())
      if (signal.aborted) return
      if (answers) break
      // Not logged earlier, because the node may just be starting.
      if (failures === 0) logger.warn({ reason: this.error }, 'the IPFS node cannot be reached: pins wait until it can')
    }
    this.error = undefined
    if (failures > 0) logger.info('the IPFS node can be reached again')
    this.#onBack()
  }
}

/** Compares the name, because errors from another thread or process lose their class. */
export function isUnavailable(error: unknown): boolean {
  return error instanceof Error && error.name === 'IpfsUnavailableError'
}

/** Whether the IPFS node answers a request for its ID within the time limit. */
export async function answersWithin(
  node: Pick<IpfsConnector, 'id'>,
  ms: number,
  signal?: AbortSignal
): Promise<boolean> {
  using deadline = ipfsDeadline('id', ms, signal)
  return await node.id({ signal: deadline.signal }).then(
    () => true,
    () => false
  )
}
