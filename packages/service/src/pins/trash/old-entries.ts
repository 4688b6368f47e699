/**
 * The background worker `trash`. On the leader, it purges old entries from the trash, including the entries of owners.
 * An entry is purged seven days after the removal, or after `cluster.keep_removed` if that is longer. The entry of a
 * dropped version stays until the deadline of that version.
 */

import { type AbortOptions, errorMessage, type Logger, LoopWorker, pause, type WorkerStatus } from '@quorate/base'
import type { TrashEntry } from '@quorate/ports'
import { purgeEntries } from '../../cluster/consensus/purge.ts'
import type { RaftConsensus } from '../../cluster/consensus/raft-consensus.ts'
import { softDeadlineOf } from '../../state/names/dropped-versions.ts'
import { successorOf } from '../../state/pins/claims.ts'
import type { PinsetState } from '../../state/pinset-state.ts'

const TRASH_MS = 7 * 24 * 3_600_000
/** Minimum time between two sweeps of the trash. It is long because a sweep reads every entry. */
const SWEEP_INTERVAL_MS = 3_600_000
/**
 * A sweep reads the whole trash, so it is put off until an entry is due, but at most for this long. A new entry is not
 * due for days, unless it comes from a backup.
 */
const LONGEST_INTERVAL_MS = 24 * 3_600_000

export interface OldEntriesComponents {
  readonly state: Pick<PinsetState, 'trashPages' | 'owners' | 'claims' | 'series'>
  readonly consensus: Pick<RaftConsensus, 'commit'>
  readonly isLeader: () => boolean
  /**
   * Returns the current time as agreed by the members. The leader's own clock is not used, because it could be days
   * ahead, and entries would then be purged too early.
   */
  readonly commonTime: (options: AbortOptions) => Promise<number>
  readonly logger: Logger
}

export class OldEntries extends LoopWorker {
  readonly #parts: OldEntriesComponents
  readonly #intervalMs: number
  /** When the next sweep is due, as a value of `performance.now()`. */
  #nextSweepMs = 0

  /** @param intervalMs - how often the worker checks whether a sweep is due */
  constructor(components: OldEntriesComponents, intervalMs: number) {
    super('trash')
    this.#parts = components
    this.#intervalMs = intervalMs
  }

  override status(): WorkerStatus {
    return this.#parts.isLeader() ? this.activity.status() : this.activity.standby()
  }

  protected async run(signal: AbortSignal): Promise<void> {
    const { isLeader, logger } = this.#parts
    while (await pause(this.#intervalMs, signal, { ref: false })) {
      if (performance.now() < this.#nextSweepMs || !isLeader()) continue
      await this.#purgeOld({ signal }).catch((error: unknown) => {
        this.activity.fail(error)
        if (!signal.aborted)
          logger.warn({ error: errorMessage(error) }, 'cannot purge old entries of the trash, will try again')
      })
    }
  }

  async #purgeOld(options: AbortOptions): Promise<void> {
    const { state, consensus, commonTime } = this.#parts
    this.activity.begin('removed pins checked')
    let nowMs: number | undefined
    let purged = 0
    let waitMs = LONGEST_INTERVAL_MS
    const sweep = async (page: readonly TrashEntry[], owner?: string): Promise<void> => {
      nowMs ??= await commonTime(options)
      const endOf = ({ pin, removedAtMs, keptUntilMs = 0 }: TrashEntry): number =>
        Math.max(removedAtMs + TRASH_MS, keptUntilMs, softDeadlineOf(state, pin, owner))
      const due = page.filter((entry) => endOf(entry) <= nowMs!)
      // A replaced pin enters the trash at once, but its content stays pinned until the new pin has enough copies. The
      // retention period in its trash entry then starts again. Do not purge such an entry before that time, or there
      // would be no retention period to restart.
      const pins = await Promise.all(due.map(({ pin }) => state.claims(pin.cid)))
      const old = due.filter((_entry, at) => pins[at]?.claims.some(successorOf) !== true)
      await purgeEntries(consensus, old, options, owner)
      purged += old.length
      const gone = new Set(old)
      for (const entry of page) if (!gone.has(entry)) waitMs = Math.min(waitMs, endOf(entry) - nowMs)
      this.activity.advance(page.length)
    }
    for await (const page of state.trashPages(options)) await sweep(page)
    for await (const page of state.owners.having('removed', options))
      await sweep(
        page.map(({ removed }) => removed!),
        page[0]!.owner
      )
    this.activity.finish(`${purged} purged`)
    this.#nextSweepMs = performance.now() + Math.max(SWEEP_INTERVAL_MS, waitMs)
  }
}
