/**
 * Decides when a server is READY. That requires that the server is a voter, that there is a leader with a majority, and
 * that the local state contains everything that was committed before the start. Until then, the API refuses requests
 * and gives the reason.
 *
 * There is one exception. A restarted voter that finds no leader answers from its own, possibly stale, state. It would
 * do the same if it had lost the majority while running.
 */

import { type AbortOptions, type Logger, pause, Wakeup } from '@quorate/base'
import type { PeerIdString } from '@quorate/client/api'
import { StartError } from '@quorate/config/errors'
import { type NodeId, peerOf, type Raft } from '@quorate/raft'
import { describeQuorum } from '../../cluster/consensus/quorum-report.ts'
import { nameOfPeer } from '../../cluster/peer-names.ts'
import type { OpResult } from '../../state/log/ops.ts'

const CHECK_TIMEOUT_MS = 1_000
const LONGEST_CHECK_MS = 16_000
/**
 * Pause after a failed check. On a stopped Raft node each check fails immediately, so checks without a pause would
 * block the event loop.
 */
const PAUSE_MS = 20
/** Interval between the log lines that report what the server is waiting for. */
const REPORT_INTERVAL_MS = 5_000

/**
 * Time that a restarted voter looks for a leader before it answers from its own state. This is long enough for its
 * connections to open.
 */
const STALE_AFTER_MS = 2_000

const RESTORED =
  ' The other peers reject the data of this peer, because it is an older copy. The data will be replaced once they have a leader. If a majority of the peers was ' +
  'restored from older copies, they cannot elect a leader. In that case, stop all peers, and choose the peer to recover from with `quorate-service recover --dry-run`.'

export interface ReadinessComponents {
  readonly raft: Raft<OpResult>
  readonly connected: () => ReadonlySet<PeerIdString>
  /** Returns whether other servers refuse this one because its data is an outdated copy. */
  readonly isOlderCopy: () => boolean
  /**
   * If another server has recovered the cluster, returns a message that says how to join it. By default, no recovery is
   * assumed.
   */
  readonly recovery?: () => { readonly message: string } | undefined
  readonly logger: Logger
}

export interface ReadinessInit {
  /** This server's name in the Raft configuration. */
  readonly name: NodeId
  /** The start fails if there is no leader within this time. Undefined means no limit. */
  readonly timeoutMs: number | undefined
  /** Whether the replicated state has content from an earlier run. @default false */
  readonly hasState?: boolean
}

export class Readiness {
  readonly #parts: ReadinessComponents
  readonly #init: ReadinessInit
  #done = false
  /**
   * Whether the server answers from its own state. It stays true when a leader appears, so that reads do not fail while
   * the server catches up.
   */
  #answersStale = false
  readonly #answers = Promise.withResolvers<void>()

  constructor(components: ReadinessComponents, init: ReadinessInit) {
    this.#parts = components
    this.#init = init
  }

  /** Returns the reason why the server is not ready yet. Always returns undefined once the server has become ready. */
  reason(): string | undefined {
    return this.#done ? undefined : `this peer is not ready yet: ${this.#waitingFor()}`
  }

  /**
   * Returns the reason why the server refuses requests about pins, or undefined if it answers them. A server may answer
   * before it is ready. Its reads may then be stale, and writes still need a leader.
   */
  refusal(): string | undefined {
    return this.#answersStale && !this.#parts.isOlderCopy() ? undefined : this.reason()
  }

  /** Resolves as soon as the server answers requests about pins for the first time. */
  answers(): Promise<void> {
    return this.#answers.promise
  }

  /**
   * Returns a known obstruction to electing a leader, with advice for the operator. Returns an empty string if none is
   * known.
   */
  electionProblem(): string {
    return this.#parts.isOlderCopy() && this.#parts.recovery?.() === undefined ? RESTORED : ''
  }

  /**
   * Resolves when the server is ready.
   *
   * @throws {StartError} if the timeout passes. The message says how many voters are needed and how many are reachable
   */
  async wait(options: AbortOptions = {}): Promise<void> {
    const { raft, logger } = this.#parts
    const startedMs = performance.now()
    let reportedMs = startedMs
    for (let checkMs = CHECK_TIMEOUT_MS; ; ) {
      options.signal?.throwIfAborted()
      const timeout = AbortSignal.timeout(checkMs)
      const signal = options.signal === undefined ? timeout : AbortSignal.any([timeout, options.signal])
      try {
        await raft.readBarrier({ signal })
        if (await this.#becomesVoter(signal)) {
          this.#done = true
          this.#answers.resolve()
          return
        }
      } catch {
        if (!(await pause(PAUSE_MS, options.signal))) options.signal?.throwIfAborted()
      }
      const now = performance.now()
      const { leader, config, timeouts } = raft.status()
      // With a leader, the check may only have been slow.
      checkMs = leader === undefined ? CHECK_TIMEOUT_MS : Math.min(2 * checkMs, LONGEST_CHECK_MS)
      if (now - startedMs >= STALE_AFTER_MS && leader === undefined && config.voters.includes(this.#init.name))
        this.#answersStale = this.#init.hasState === true
      if (this.refusal() === undefined) this.#answers.resolve()
      if (
        this.#init.timeoutMs !== undefined &&
        now - startedMs > this.#init.timeoutMs + 2 * (timeouts?.electionMs ?? 0)
      ) {
        throw new StartError(
          `no leader within ${Math.round(this.#init.timeoutMs / 1000)} s (raft.wait_for_leader_timeout): ${this.#waitingFor()} ` +
            'No data was lost. Start the other peers, then start this one again.'
        )
      }
      if (now - reportedMs > REPORT_INTERVAL_MS) {
        reportedMs = now
        logger.warn({ waitingSeconds: Math.round((now - startedMs) / 1000) }, `not ready yet: ${this.#waitingFor()}`)
      }
    }
  }

  /**
   * Waits until this server is a voter, and returns false if the signal aborts first. A joining server starts as a
   * learner, and the leader promotes it when it has caught up.
   */
  async #becomesVoter(signal: AbortSignal): Promise<boolean> {
    const { raft } = this.#parts
    const isVoter = (): boolean => raft.status().config.voters.includes(this.#init.name)
    const changed = new Wakeup()
    const off = raft.on('config', () => changed.wake())
    while (!isVoter() && !signal.aborted) await changed.wait(undefined, signal)
    off()
    return isVoter()
  }

  #waitingFor(): string {
    const { raft, connected } = this.#parts
    const { config, leader } = raft.status()
    if (leader === undefined) {
      const recovery = this.#parts.recovery?.()
      if (recovery !== undefined) return `there is no leader. ${recovery.message}`
      return `there is no leader. ${describeQuorum(config, connected())}${this.electionProblem()}`
    }
    return config.voters.includes(this.#init.name)
      ? `the leader is ${nameOfPeer(peerOf(leader))}, this peer is still loading the state.`
      : `the leader is ${nameOfPeer(peerOf(leader))}; this peer is a learner until it has caught up.`
  }
}
