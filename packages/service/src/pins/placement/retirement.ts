/**
 * The background worker `retirement`. On the leader, it removes a lost member after a new peer has replaced it
 * (decision 0078). The member is removed only if all of these conditions are known to be true:
 *
 * - Another member with the same name and role, the *successor*, reports that it replaces the lost member
 *   (`cluster/monitor/informers/predecessors.ts`). The successor is running, is not a storing member, and is not being
 *   drained. If it is a server, it is a voter.
 * - For the whole grace period, this leader has seen that report and no sign of the lost member. A new leader restarts
 *   the grace period.
 * - All content has a verified copy on the remaining members (`all-copies.ts`).
 */

import { type AbortOptions, errorMessage, type Logger, LoopWorker, nextBeat, pause, pauseOrThrow } from '@quorate/base'
import type { PeerIdString } from '@quorate/client/api'
import type { Members, PinsetReader } from '@quorate/ports'
import { namesakesOf } from '../../cluster/monitor/informers/predecessors.ts'
import { nameOfPeer } from '../../cluster/peer-names.ts'
import { confirmAllCopies, type RetryUntilConfirmed } from './all-copies.ts'
import { type HandOverComponents, stayingPeers } from './hand-over.ts'

const CHECK_INTERVAL_MS = 1_000
const FIRST_PAUSE_MS = 250
/**
 * A step is shown in the worker's status only after it has failed more than this many times in a row. A few failures
 * are normal while pins are being added or moved.
 */
const QUIET_ATTEMPTS = 3
const LONGEST_PAUSE_MS = 30_000
/** Longest pause between attempts while a peer is still verifying or fetching a copy. */
const PENDING_PAUSE_MS = 2_000

export interface RetirementComponents {
  readonly members: Members
  readonly content: Omit<HandOverComponents, 'members' | 'pins' | 'logger'>
  readonly pins: Pick<PinsetReader, 'list' | 'get'>
  readonly isLeader: () => boolean
  /** Resolves when the local state contains everything that was committed before the call. */
  readonly readBarrier: (options: AbortOptions) => Promise<unknown>
  /** Returns the reason why no copy may be moved or removed at the moment, or undefined if there is none. */
  readonly pausedFor: () => string | undefined
  /** Returns the members that a peer says it replaces. */
  readonly replacedBy: (peer: PeerIdString) => readonly PeerIdString[]
  /** Whether this peer is connected to a member, or gossip lists the member as alive. */
  readonly isHeard: (peer: PeerIdString) => boolean
  readonly isVoter: (server: PeerIdString) => boolean
  readonly hasCaughtUp: (server: PeerIdString) => boolean
  /** Removes a member from the cluster. Rejects if too few of the other voters respond. */
  readonly remove: (peer: PeerIdString, options: AbortOptions) => Promise<void>
  readonly logger: Logger
  /** Returns the time of a monotonic clock, in milliseconds. @default performance.now */
  readonly now?: () => number
}

interface Succession {
  readonly lost: PeerIdString
  readonly successor: PeerIdString
  readonly isServer: boolean
  /** Since when this leader has continuously seen that `successor` replaces `lost`. */
  readonly sinceMs: number
}

export class Retirement extends LoopWorker {
  readonly #parts: RetirementComponents
  readonly #graceMs: number | undefined
  readonly #intervalMs: number
  /**
   * The lost members that have a successor. An entry keeps its object identity for as long as its conditions are met,
   * which `#attempt` relies on.
   */
  #successions: readonly Succession[] = []

  /** @param graceMs - the grace period. If undefined, no member is ever removed */
  constructor(components: RetirementComponents, graceMs: number | undefined, intervalMs = CHECK_INTERVAL_MS) {
    super('retirement')
    this.#parts = components
    this.#graceMs = graceMs
    this.#intervalMs = intervalMs
  }

  protected async run(signal: AbortSignal): Promise<void> {
    const graceMs = this.#graceMs
    if (graceMs === undefined) return this.activity.wait('off', 'cluster.disable_repinning is set')
    do {
      this.#observe()
      const due = this.#successions.find(({ sinceMs }) => this.#now() - sinceMs >= graceMs)
      if (due === undefined) this.#showWaiting(graceMs)
      else await this.#attempt(due, signal)
    } while (await nextBeat(this.#intervalMs, signal))
  }

  #now(): number {
    return this.#parts.now?.() ?? performance.now()
  }

  #observe(): void {
    const { members, isLeader, pausedFor, replacedBy, isHeard, isVoter } = this.#parts
    const all = isLeader() && pausedFor() === undefined ? members.list() : []
    this.#successions = all.flatMap((member) => {
      const { id: successor, role, status, draining, holdsPins } = member
      const replaced = replacedBy(successor)
      const isServer = role === 'server'
      if (replaced.length === 0 || status !== 'alive' || draining || (isServer && !isVoter(successor))) return []
      const namesakes = namesakesOf(member, all)
      if (namesakes.some((other) => other.status === 'alive' || isHeard(other.id))) return []
      return namesakes
        .filter((other) => replaced.includes(other.id) && (holdsPins || !other.holdsPins))
        .map(({ id: lost }) => {
          const known = this.#successions.find((each) => each.lost === lost && each.successor === successor)
          return known ?? { lost, successor, isServer, sinceMs: this.#now() }
        })
    })
  }

  #showWaiting(graceMs: number): void {
    const { isLeader, pausedFor } = this.#parts
    const [next] = this.#successions
    const reason = pausedFor()
    if (!isLeader()) this.activity.wait('standby', 'the leader does this')
    else if (reason !== undefined) this.activity.wait('off', reason)
    else if (next === undefined) {
      // Clear the failure, because the member that could not be removed has returned or was removed manually.
      if (this.status().state === 'failing') this.activity.finish()
      this.activity.wait('idle', '')
    } else {
      const seconds = Math.ceil((next.sinceMs + graceMs - this.#now()) / 1000)
      this.activity.wait('idle', `${nameOfPeer(next.lost)} has been replaced. Its grace period ends in ${seconds} s`)
    }
  }

  /**
   * Tries to remove the lost member. Gives up without removing it as soon as one of the conditions is no longer met.
   */
  async #attempt(succession: Succession, stopping: AbortSignal): Promise<void> {
    const { members, logger } = this.#parts
    const { lost, successor } = succession
    const name = nameOfPeer(lost)
    const changed = new AbortController()
    const signal = AbortSignal.any([stopping, changed.signal])
    /** The peers whose verified copies the removal relies on. */
    const witnesses = new Set<PeerIdString>()
    const watch = (): void => {
      this.#observe()
      const staying = new Set(stayingPeers(members, lost))
      if (!this.#successions.includes(succession) || !witnesses.isSubsetOf(staying)) changed.abort()
    }
    const timer = setInterval(watch, this.#intervalMs).unref()
    try {
      await this.#retire(succession, witnesses, watch, signal)
      this.activity.finish(`removed ${name}`)
      logger.warn({ peer: lost, replacement: successor }, `removed ${name}, which was lost and has been replaced`)
    } catch (error) {
      if (signal.aborted) return
      this.activity.fail(`${name} stays a member: ${errorMessage(error)}`)
      await pause(LONGEST_PAUSE_MS, signal, { ref: false })
    } finally {
      clearInterval(timer)
    }
  }

  async #retire(
    { lost, successor, isServer }: Succession,
    witnesses: Set<PeerIdString>,
    watch: () => void,
    signal: AbortSignal
  ): Promise<void> {
    const { members, content, pins, readBarrier, hasCaughtUp, remove, logger } = this.#parts
    let isLogged = false
    const retryUntilConfirmed: RetryUntilConfirmed = async (step) => {
      for (let attempt = 0; ; attempt++) {
        const open = await step().catch((error: unknown) => ({ isPending: false, reason: errorMessage(error) }))
        if (open === undefined) return
        signal.throwIfAborted()
        if (attempt >= QUIET_ATTEMPTS) {
          const message = `${nameOfPeer(lost)} stays a member: ${open.reason}`
          if (open.isPending) this.activity.wait('idle', message)
          else this.activity.fail(message)
          if (!open.isPending && !isLogged) logger.warn({ peer: lost, replacement: successor }, message)
          isLogged ||= !open.isPending
        }
        const longestMs = open.isPending ? PENDING_PAUSE_MS : LONGEST_PAUSE_MS
        await pauseOrThrow(Math.min(FIRST_PAUSE_MS * 2 ** attempt, longestMs), signal, { ref: false })
      }
    }
    this.activity.begin('pins checked')
    await readBarrier({ signal })
    const onPin = (): void => this.activity.advance()
    const onTrash = (): void =>
      this.activity.wait(
        'idle',
        `${nameOfPeer(lost)} is kept until the others have checked or fetched the content of the trash`
      )
    await confirmAllCopies(
      { ...content, members, pins, logger },
      { lost, successor, witnesses, retryUntilConfirmed, onPin, onTrash },
      { signal }
    )
    await retryUntilConfirmed(async () => {
      watch()
      signal.throwIfAborted()
      if (isServer && !hasCaughtUp(successor)) return { isPending: true, reason: 'its replacement has not caught up' }
      // Do not pass `signal`. The removal itself ends the succession, which would abort the call.
      await remove(lost, { signal: this.tasks.signal })
      return undefined
    })
  }
}
