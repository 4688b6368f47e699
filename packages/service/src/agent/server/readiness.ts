/**
 * Decides when a peer is READY: it is a voter, there is a leader with a majority, and the replicated state contains everything that was
 * committed before. Until then the API answers with the reason. A voter that is restarted and finds no
 * leader answers from its own state instead, as it would if it had lost the majority while it ran.
 */

import { type AbortOptions, type Logger, pause, Wakeup } from '@quorate/base'
import type { PeerIdString } from '@quorate/client/api'
import { StartError } from '@quorate/config/errors'
import { type NodeId, peerOf, type Raft } from '@quorate/raft'
import { describeQuorum } from '../../cluster/consensus/quorum-report.ts'
import { nameOfPeer } from '../../cluster/peer-names.ts'
import type { OpResult } from '../../state/ops.ts'

const CHECK_TIMEOUT_MS = 1_000
/** Pause after a failed check. A stopped node fails at once, and checks without a pause would block the event loop. */
const PAUSE_MS = 20
/** Pause between two log lines while waiting. */
const REPORT_INTERVAL_MS = 5_000

/** How long a restarted voter looks for a leader before it answers from its own state. Its connections open within this time. */
const STALE_AFTER_MS = 2_000

const RESTORED =
  ' Other peers refuse the data of this one, because it is an older copy. It is replaced when they have a leader. If a majority of the peers was ' +
  'restored from older copies, they cannot elect one: stop all, and choose the peer to go on from with `quorate-service recover --dry-run`.'

export interface ReadinessComponents {
  readonly raft: Raft<OpResult>
  readonly connected: () => ReadonlySet<PeerIdString>
  /** Whether other peers refuse the data of this one as an older copy. */
  readonly isOlderCopy: () => boolean
  /** Says how to join if another server has been recovered. @default none has */
  readonly recovery?: () => { readonly message: string } | undefined
  readonly logger: Logger
}

export interface ReadinessInit {
  /** This node's name in the configuration. */
  readonly name: NodeId
  /** The start fails after this time without a leader; undefined: no limit. */
  readonly timeoutMs: number | undefined
  /** Whether the replicated state is that of an earlier run. @default false */
  readonly hasState?: boolean
}

export class Readiness {
  readonly #parts: ReadinessComponents
  readonly #init: ReadinessInit
  #done = false
  /** Stays set when a leader appears, so that reads do not fail while the peer catches up. */
  #answersStale = false
  readonly #answers = Promise.withResolvers<void>()

  constructor(components: ReadinessComponents, init: ReadinessInit) {
    this.#parts = components
    this.#init = init
  }

  /** Why the peer is not ready; undefined once it was. */
  reason(): string | undefined {
    return this.#done ? undefined : `this peer is not ready yet: ${this.#waitingFor()}`
  }

  /** Why the peer answers no requests about pins; undefined if it does. Until it is ready, the answers may be stale, and writes need a leader. */
  refusal(): string | undefined {
    return this.#answersStale && !this.#parts.isOlderCopy() ? undefined : this.reason()
  }

  /** Resolves when `refusal` ends for the first time. */
  answers(): Promise<void> {
    return this.#answers.promise
  }

  /** What keeps the peers from electing a leader, and what to do. Empty if this peer knows nothing of it. */
  electionProblem(): string {
    return this.#parts.isOlderCopy() && this.#parts.recovery?.() === undefined ? RESTORED : ''
  }

  /**
   * Resolves when the peer is ready.
   * @throws {StartError} at the time limit, with the quorum arithmetic
   */
  async wait(options: AbortOptions = {}): Promise<void> {
    const { raft, logger } = this.#parts
    const startedMs = performance.now()
    let reportedMs = startedMs
    for (;;) {
      options.signal?.throwIfAborted()
      const timeout = AbortSignal.timeout(CHECK_TIMEOUT_MS)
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
      const { leader, config } = raft.status()
      if (now - startedMs >= STALE_AFTER_MS && leader === undefined && config.voters.includes(this.#init.name))
        this.#answersStale = this.#init.hasState === true
      if (this.refusal() === undefined) this.#answers.resolve()
      if (this.#init.timeoutMs !== undefined && now - startedMs > this.#init.timeoutMs) {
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

  /** A joiner starts as a learner, and the leader makes it a voter when it has caught up. */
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
