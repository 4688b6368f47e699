/**
 * Makes the state durable from time to time, so that the log can be compacted: after a number of entries, a number of
 * bytes, or some time, whichever comes first. Created by `parts.ts`.
 */

import { isDiskFull } from '@quorate/base/disk'
import type { Entry, Index } from '../core/types.ts'
import type { Clock } from '../ports.ts'

const EVERY_ENTRIES = 32_768
const EVERY_BYTES = 16 * 1024 * 1024
const EVERY_MS = 60_000

export interface CheckpointerInit {
  /** Makes the state durable. @returns the index at which it is durable */
  readonly flush: () => Promise<Index>
  readonly onDurable: (index: Index) => void
  /** Not called if the disk is full. A later checkpoint then covers the same entries, which remain in the log. */
  readonly onFailed: (error: unknown) => void
}

export class Checkpointer {
  readonly #clock: Clock
  readonly #init: CheckpointerInit
  #entries = 0
  #bytes = 0
  #running: Promise<void> | undefined
  #cancelTimer: (() => void) | undefined
  #stopped = false

  constructor(clock: Clock, init: CheckpointerInit) {
    this.#clock = clock
    this.#init = init
  }

  start(): void {
    if (this.#stopped) return
    this.#cancelTimer = this.#clock.after(EVERY_MS, () => {
      if (this.#entries > 0) void this.run()
      this.start()
    })
  }

  onApplied(entries: readonly Entry[]): void {
    this.#entries += entries.length
    for (const entry of entries) this.#bytes += entry.record.length
    if (this.#entries >= EVERY_ENTRIES || this.#bytes >= EVERY_BYTES) void this.run()
  }

  /**
   * Makes a checkpoint, or waits for the current one. Never rejects, because a failure halts the node, unless the disk
   * is full.
   */
  run(): Promise<void> {
    if (this.#stopped) return Promise.resolve()
    this.#running ??= this.#flush().finally(() => {
      this.#running = undefined
    })
    return this.#running
  }

  stop(): void {
    this.#stopped = true
    this.#cancelTimer?.()
  }

  async #flush(): Promise<void> {
    this.#entries = 0
    this.#bytes = 0
    try {
      const index = await this.#init.flush()
      if (!this.#stopped) this.#init.onDurable(index)
    } catch (error) {
      // So that the timer tries again.
      if (isDiskFull(error)) this.#entries++
      else if (!this.#stopped) this.#init.onFailed(error)
    }
  }
}
