/**
 * Lets the pins of one lineage (the versions of one changing DAG) take turns, because they share a table of reference
 * counts. Used by `pinner.ts`.
 *
 * A DAG may change many times a second, and the pin of each superseded version is cancelled. If its fetch ended too, a
 * node that is far behind would start over each time and never catch up. So the fetch continues while newer pins wait
 * for it, and they then only have to fetch the difference. The blocks of an old version may have been deleted on all
 * other nodes, so a fetch that receives nothing gives way to the waiting pins.
 */

import { setMaxListeners } from 'node:events'
import { BoundedMap, backoffMs, errorMessage, untilAborted } from '@quorate/base'
import type { PinProgress } from '../../connector.ts'

/**
 * A fetch gives way when it has waited this long for a block. The time doubles whenever that happens again in a row, or
 * no fetch would ever finish on a very slow connection.
 */
const PATIENCE_MS = 2000
const LONGEST_PATIENCE_MS = 60_000
/** The fetch of a cancelled pin ends when no pin of its lineage has been waiting for this long. */
const UNWANTED_MS = 10_000
const WATCH_INTERVAL_MS = 250
const MAX_REMEMBERED_LINEAGES = 1000

type Report = (progress: PinProgress) => void

/** How the fetch of a pin is ended, and to whom it reports. */
export interface FetchControl {
  readonly signal: AbortSignal
  readonly report: Report
  /** Called with 1 when a block is requested from other nodes, and with -1 when that request ends. */
  readonly onRequest?: (step: 1 | -1) => void
}

interface Turn {
  /** Resolves when the fetch has ended in any way. */
  readonly ended: Promise<void>
  readonly waiters: Set<Report>
  wantedAtMs: number
}

export class LineageTurns {
  readonly #stopped: AbortSignal
  readonly #turns = new Map<string, Turn>()
  /** How many fetches of each lineage have given way in a row. */
  readonly #stalls = new BoundedMap<string, number>(MAX_REMEMBERED_LINEAGES)

  /** @param stopped - ends all fetches */
  constructor(stopped: AbortSignal) {
    this.#stopped = stopped
  }

  /** Resolves when all fetches have ended. Call it after `stopped` has aborted. */
  async ended(): Promise<void> {
    await Promise.all([...this.#turns.values()].map(({ ended }) => ended))
  }

  /**
   * Waits until no other fetch of the lineage is running, and then runs `fetch`.
   *
   * @param signal - makes this call reject, but does not end `fetch` at once
   * @param nextReport - returns the function that receives the progress of one fetch
   * @returns the result of `fetch`, or false if the fetch had to give way
   */
  async run(
    lineage: string,
    signal: AbortSignal,
    nextReport: () => Report,
    fetch: (control: FetchControl) => Promise<boolean>
  ): Promise<boolean> {
    for (let turn = this.#turns.get(lineage); turn !== undefined; turn = this.#turns.get(lineage)) {
      const report = nextReport()
      turn.waiters.add(report)
      try {
        await untilAborted(turn.ended, signal)
      } finally {
        turn.waiters.delete(report)
        turn.wantedAtMs = performance.now()
      }
    }
    signal.throwIfAborted()
    this.#stopped.throwIfAborted()
    return await untilAborted(this.#begin(lineage, signal, nextReport(), fetch), signal)
  }

  async #begin(
    lineage: string,
    wanted: AbortSignal,
    ownReport: Report,
    fetch: (control: FetchControl) => Promise<boolean>
  ): Promise<boolean> {
    const ending = new AbortController()
    const signal = AbortSignal.any([ending.signal, this.#stopped])
    setMaxListeners(0, signal)
    const ended = Promise.withResolvers<void>()
    const turn: Turn = { ended: ended.promise, waiters: new Set(), wantedAtMs: performance.now() }
    const stalls = this.#stalls.get(lineage) ?? 0
    let requests = 0
    let progressAtMs = performance.now()
    let last: PinProgress = { blocks: 0, bytes: 0 }
    const reportFailure = (earlierFailure: string): void => {
      for (const waiter of turn.waiters) waiter({ blocks: last.blocks, bytes: last.bytes, earlierFailure })
    }
    const watch = setInterval(() => {
      const nowMs = performance.now()
      if (turn.waiters.size > 0 || !wanted.aborted) turn.wantedAtMs = nowMs
      if (requests === 0) progressAtMs = nowMs
      const isStalled = nowMs - progressAtMs >= backoffMs(PATIENCE_MS, LONGEST_PATIENCE_MS, stalls)
      if (isStalled && turn.waiters.size > 0) this.#stalls.set(lineage, stalls + 1)
      else if (nowMs - turn.wantedAtMs < UNWANTED_MS) return
      if (nowMs - progressAtMs >= LONGEST_PATIENCE_MS)
        reportFailure(`no progress for ${LONGEST_PATIENCE_MS / 1000} seconds`)
      ending.abort()
    }, WATCH_INTERVAL_MS)
    const report: Report = (progress) => {
      if (progress.blocks > last.blocks) progressAtMs = performance.now()
      last = progress
      ownReport(progress)
      // What this fetch has read says nothing about the copy of a waiting pin.
      const { unreadBlocks: _unread, ...shared } = progress
      for (const waiter of turn.waiters) waiter(shared)
    }
    const onRequest = (step: number): void => {
      requests += step
    }
    this.#turns.set(lineage, turn)
    try {
      const result = await fetch({ signal, report, onRequest })
      this.#stalls.delete(lineage)
      return result
    } catch (error) {
      if (ending.signal.aborted) return false
      reportFailure(errorMessage(error))
      throw error
    } finally {
      clearInterval(watch)
      this.#turns.delete(lineage)
      ended.resolve()
    }
  }
}
