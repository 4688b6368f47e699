/**
 * Finds the leader for a call, and repeats the call until its deadline if there is no leader or the leader changes.
 * Used by `raft-consensus.ts` and `proposer.ts`.
 */

import { type AbortOptions, Backoff, Deadline, errorMessage, Wakeup } from '@quorate/base'
import { NoLeaderError, type PeerIdString } from '@quorate/client/api'
import { NotLeaderError, peerOf, type Raft } from '@quorate/raft'
import type { OpResult } from '../../state/log/ops.ts'
import type { PeerRpc } from '../rpc/peer-rpc.ts'
import { classifyFailure, LeaderReplacedError } from './failures.ts'
import { describeFailedQuorum } from './quorum-report.ts'

/**
 * The backoff between attempts while there is no leader or it does not respond. It starts at `RETRY_FIRST_MS` and
 * doubles up to `RETRY_LONGEST_MS`.
 */
const RETRY_FIRST_MS = 10
const RETRY_LONGEST_MS = 250
/** The configured limits already allow for this much time in elections and round trips. */
const FAST_CONSENSUS_MS = 2000

interface LeaderCallsComponents {
  readonly raft: Raft<OpResult>
  readonly rpc: PeerRpc
  /** The connected members, including this peer. */
  readonly connected: () => ReadonlySet<PeerIdString>
  readonly narrowLinks?: ReadonlySet<PeerIdString>
}

export class LeaderCalls {
  readonly #components: LeaderCallsComponents
  readonly #id: PeerIdString
  readonly #timeoutMs: number

  /** @param timeoutMs - how long a call waits for a leader, without `slackMs` */
  constructor(components: LeaderCallsComponents, id: PeerIdString, timeoutMs: number) {
    this.#components = components
    this.#id = id
    this.#timeoutMs = timeoutMs
  }

  leader(): PeerIdString | undefined {
    const { raft } = this.#components
    const { leader } = raft.status()
    if (leader === undefined) return undefined
    const peer = peerOf(leader)
    // A server gets a new name in Raft when it loses its consensus data. The recorded leader may be this peer under its
    // old name. That leader does not exist any more, so there is no leader to ask until the next election.
    return peer === this.#id && leader !== raft.id ? undefined : peer
  }

  /** Describes how many voters are reachable and how many are needed. */
  quorum(): string {
    const { raft, connected, narrowLinks = new Set() } = this.#components
    return describeFailedQuorum(raft.status().config, connected(), narrowLinks)
  }

  /**
   * Returns the milliseconds that a caller adds to its configured timeout when it waits for consensus. The result is 0
   * unless disks or links are slow.
   */
  slackMs(): number {
    const { raft, rpc } = this.#components
    const { timeouts, leader } = raft.status()
    const roundTripMs = leader === undefined ? 0 : rpc.roundTripMs(peerOf(leader))
    return Math.round(Math.max(0, 2 * (timeouts?.electionMs ?? 0) + 8 * roundTripMs - FAST_CONSENSUS_MS))
  }

  /**
   * Runs `action` with the ID of the current leader. If there is no leader, or the leader changes or does not respond,
   * it retries until the deadline.
   *
   * @throws {NoLeaderError} when the deadline has passed
   */
  async withLeader<T>(
    what: string,
    options: AbortOptions,
    action: (leader: PeerIdString, signal: AbortSignal) => Promise<T>
  ): Promise<T> {
    const limitMs = this.#timeoutMs + this.slackMs()
    using deadline = new Deadline(limitMs, options.signal)
    const { signal } = deadline
    let unknown = false
    let cause: unknown
    const backoff = new Backoff(RETRY_FIRST_MS, RETRY_LONGEST_MS)
    while (!signal.aborted) {
      const leader = this.leader()
      if (leader !== undefined) {
        try {
          return await action(leader, signal)
        } catch (error) {
          const failureClass = classifyFailure(error)
          if (failureClass === 'final' && !signal.aborted) throw error
          // If the deadline has aborted this attempt, its error is not thrown above. The loop ends instead, and the
          // timeout error below is thrown.
          if (failureClass !== 'try-again') unknown = true
          cause = error
        }
      }
      await this.#pauseOrNewLeader(backoff.next(), signal)
    }
    if (options.signal?.aborted === true) throw options.signal.reason
    throw new NoLeaderError(
      `timed out waiting for leader after ${limitMs} ms, cannot ${what}. ${this.quorum()}` +
        (unknown ? ' The operation may have been applied anyway.' : '') +
        (cause === undefined ? '' : ` The last attempt failed with: ${errorMessage(cause)}`),
      { cause }
    )
  }

  /**
   * Calls the leader, and aborts `call` if another leader is elected. Otherwise a leader that hangs would block the
   * call until the deadline. After such an abort, it is unknown whether the new leader has the operation in its log.
   */
  async askWhileItLeads<T>(leader: PeerIdString, call: AbortController, ask: () => Promise<T>): Promise<T> {
    const current = this.leader()
    // The leader may have changed while the operation was queued. The `role` listener below would miss that change,
    // because its event has already fired. So fail here. Nothing has been sent yet, so a retry is safe.
    if (current !== undefined && current !== leader) throw new NotLeaderError(current)
    const off = this.#components.raft.on('role', ({ leader: now }) => {
      const by = now === undefined ? undefined : peerOf(now)
      if (by !== undefined && by !== leader) call.abort(new LeaderReplacedError(leader, by))
    })
    try {
      return await ask()
    } finally {
      off()
    }
  }

  /** Waits for `pauseMs`, or until there is a new leader, whichever comes first. */
  async #pauseOrNewLeader(pauseMs: number, signal: AbortSignal): Promise<void> {
    const before = this.leader()
    const wakeup = new Wakeup()
    const off = this.#components.raft.on('role', () => {
      const leader = this.leader()
      if (leader !== undefined && leader !== before) wakeup.wake()
    })
    await wakeup.wait(pauseMs, signal)
    off()
  }
}
