/**
 * Commits the pins of concurrent requests as one command. Each command has a time limit, a number in a session, a log entry and a stored result, which
 * together cost more than the pin in it. Used by `raft-consensus.ts`.
 *
 * Pins are gathered until they are as many as those in progress, so half of the callers wait for a commit while the other half gathers. A pin never
 * waits for a commit of others if at most one other pin is in progress.
 */

import { batchLimits } from '../state/ops.ts'

/** The longest time for which pins are gathered. It matters only if commits take longer, for example without a leader. */
const MAX_GATHER_MS = 25

/** @param records - returns the pins whose callers still wait. Each attempt calls it, so that a cancelled pin is not sent to a later leader */
type CommitPins = (records: () => readonly Uint8Array[], signal: AbortSignal) => Promise<void>

interface WaitingPin {
  readonly record: Uint8Array
  readonly committed: PromiseWithResolvers<void>
}

class Group {
  /** In the order of the requests. */
  readonly pins = new Set<WaitingPin>()
  /** Aborts when all callers have stopped waiting. */
  readonly abandoned = new AbortController()
  bytes = 0
}

export class PinGroups {
  readonly #commit: CommitPins
  #next = new Group()
  /** The number of pins in commits that have not ended. */
  #sentCount = 0
  #turnEnd: NodeJS.Immediate | undefined
  #timer: NodeJS.Timeout | undefined

  constructor(commit: CommitPins) {
    this.#commit = commit
  }

  /**
   * Resolves when the group of the pin is committed.
   *
   * @param record - encoded by `encodePin`, within the limits of `checkPin`, because an invalid one would fail the whole group
   * @throws the error of the commit, or the reason of the signal
   */
  async add(record: Uint8Array, signal: AbortSignal | undefined): Promise<void> {
    signal?.throwIfAborted()
    if (this.#next.pins.size >= batchLimits.changes || this.#next.bytes + record.length > batchLimits.bytes)
      this.#send()
    const group = this.#next
    const pin: WaitingPin = { record, committed: Promise.withResolvers() }
    group.pins.add(pin)
    group.bytes += record.length
    const onAbort = (): void => {
      group.pins.delete(pin)
      pin.committed.reject(signal?.reason)
      if (group.pins.size === 0 && group !== this.#next) group.abandoned.abort(signal?.reason)
    }
    signal?.addEventListener('abort', onAbort)
    this.#schedule()
    try {
      await pin.committed.promise
    } finally {
      signal?.removeEventListener('abort', onAbort)
    }
  }

  #schedule(): void {
    const { size } = this.#next.pins
    if (size === 0) return
    if (size >= this.#sentCount) this.#turnEnd ??= setImmediate(() => this.#send())
    else this.#timer ??= setTimeout(() => this.#send(), MAX_GATHER_MS)
  }

  #send(): void {
    clearImmediate(this.#turnEnd)
    clearTimeout(this.#timer)
    this.#turnEnd = undefined
    this.#timer = undefined
    const group = this.#next
    this.#next = new Group()
    if (group.pins.size > 0) void this.#commitGroup(group)
  }

  /** Never rejects. */
  async #commitGroup({ pins, abandoned }: Group): Promise<void> {
    const { size } = pins
    this.#sentCount += size
    try {
      await this.#commit(() => Array.from(pins, ({ record }) => record), abandoned.signal)
      for (const { committed } of pins) committed.resolve()
    } catch (error) {
      for (const { committed } of pins) committed.reject(error)
    }
    this.#sentCount -= size
    this.#schedule()
  }
}
