/**
 * Tracks whether the IPFS node is unavailable, and polls an unavailable node until it responds again. Used by
 * `runner.ts`.
 */

import { backoffMs, errorMessage } from '@quorate/base'
import { type IpfsConnector, ipfsDeadline } from '@quorate/ipfs'
import { pauseOn } from '../../node/clock.ts'
import type { TrackerParts } from './parts.ts'

/** A node that does not answer a request for its ID within this time is considered hung. */
const ANSWER_MS = 10_000
const PROBE_FIRST_MS = 250
const PROBE_MAX_MS = 10_000

export type IpfsWatchComponents = TrackerParts<'connector' | 'clock' | 'logger'>

export class IpfsWatch {
  /** The error message from the failed connection to the IPFS node. Undefined while the node is available. */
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

  /** Records that a call could not reach the IPFS node, and starts polling the node. */
  failed(error: unknown): void {
    if (this.error !== undefined || this.#stopping.signal.aborted) return
    this.error = errorMessage(error)
    void this.#poll(this.#stopping.signal)
  }

  /** Returns true if the IPFS node answers a request for its ID within `ANSWER_MS`. */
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
      // Warn only after the first poll has failed too, because the node may just have been starting.
      if (failures === 0) logger.warn({ reason: this.error }, 'the IPFS node cannot be reached: pins wait until it can')
    }
    this.error = undefined
    if (failures > 0) logger.info('the IPFS node can be reached again')
    this.#onBack()
  }
}

/**
 * True if the error means that the IPFS node cannot be reached. Compares the error's name, because errors from another
 * thread or process lose their class.
 */
export function isUnavailable(error: unknown): boolean {
  return error instanceof Error && error.name === 'IpfsUnavailableError'
}

/** Returns true if the IPFS node answers a request for its ID within `ms` milliseconds. */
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
