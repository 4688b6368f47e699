/**
 * Proposes operations at the leader, and answers the proposals that other servers forward to this one. Used by
 * `raft-consensus.ts` and `pin-commits.ts`.
 *
 * A write is retried until its deadline, even if the leader changes. To keep it from being applied twice, each write
 * has a sequence number within a *session* (`write-session.ts`), and all its attempts carry that same number. If an
 * earlier attempt was applied, a later one only returns its result.
 */

import { type AbortOptions, errorMessage } from '@quorate/base'
import { ConsensusUnavailableError, type PeerIdString } from '@quorate/client/api'
import type { Raft, SessionCommand, SessionStamp } from '@quorate/raft'
import { encodeOperation, type Operation, type OpResult } from '../../state/log/ops.ts'
import { checkCommand } from '../../state/log/read-op.ts'
import { rpcMethods } from '../rpc/methods.ts'
import type { PeerRpc } from '../rpc/peer-rpc.ts'
import type { ProposeOutcome } from '../rpc/schemas.ts'
import { classifyFailure, SessionEndedError } from './failures.ts'
import { Forwarder } from './forwarder.ts'
import { proposeHere } from './full-disk.ts'
import type { LeaderCalls } from './leader-calls.ts'
import { ProposalPace } from './proposal-pace.ts'
import { isBelowFloor, reachFloor } from './reach-floor.ts'
import { onClusterTime } from './removal-time.ts'
import { WriteSession } from './write-session.ts'

export interface WriteOptions extends AbortOptions {
  /**
   * The session and sequence number that a client has given its write, so that it can safely retry the write at another
   * server.
   *
   * @default the next number in this peer's own session
   */
  readonly stamp?: SessionStamp
}

/**
 * Thrown if the session that numbers a client's writes has expired. This attempt of the write was not applied. An
 * earlier attempt at another server may have been applied.
 */
export class ClientSessionExpiredError extends Error {
  static override readonly name = 'ClientSessionExpiredError'
  override readonly name = ClientSessionExpiredError.name
  readonly code = 'session-expired'
}

export class Proposer {
  readonly #raft: Raft<OpResult>
  readonly #rpc: PeerRpc
  readonly #leader: LeaderCalls
  readonly #id: PeerIdString
  readonly #session = new WriteSession()
  readonly #pace = new ProposalPace()
  readonly #forwarder: Forwarder

  constructor(raft: Raft<OpResult>, rpc: PeerRpc, leader: LeaderCalls, id: PeerIdString) {
    this.#raft = raft
    this.#rpc = rpc
    this.#leader = leader
    this.#id = id
    rpc.handle(rpcMethods.consensus.propose, async ({ ops }, { signal }) => ({
      outcomes: await Promise.all(ops.map((op) => this.#proposeForPeer(op, signal)))
    }))
    this.#forwarder = new Forwarder(async (leader, ops, call) => {
      const { signal } = call
      const { outcomes } = await this.#leader.askWhileItLeads(leader, call, () =>
        rpc.call(leader, rpcMethods.consensus.propose, { ops: [...ops] }, { signal })
      )
      const last = Math.max(0, ...outcomes.map((outcome) => ('error' in outcome ? 0 : outcome.index)))
      await raft.waitApplied(last, { signal })
      return outcomes
    })
  }

  /**
   * Implements `RaftConsensus.commit`, and builds the operation again for each attempt.
   *
   * @param operation - builds the operation. It may omit changes that an earlier attempt had. It must not add changes,
   *   because they would be lost if the earlier attempt turns out to have been applied
   */
  async commit(operation: () => Operation, options: WriteOptions): Promise<{ index: number; result: OpResult }> {
    const { stamp: given } = options
    let command: SessionCommand | undefined = given && { stamp: () => given, end: () => undefined }
    /** True if an earlier attempt with this sequence number may have reached a log. */
    let uncertain = false
    try {
      const answer = await this.#leader.withLeader('commit', options, async (leader, signal) => {
        command ??= await this.#session.begin(() => this.#openSession(leader, signal), signal)
        const stamp = command.stamp()
        let tried: { index: number; result: OpResult }
        try {
          const attempt = operation()
          let op = encodeOperation(attempt, stamp)
          if ('removal' in attempt && attempt.removal) op = await onClusterTime(op, attempt.removal, signal)
          tried = await this.proposeAt(leader, op, signal)
        } catch (error) {
          if (classifyFailure(error) !== 'try-again') uncertain = true
          throw error
        }
        if (tried.result.ok || tried.result.code !== 'SESSION_EXPIRED') return tried
        if (given === undefined) this.#session.expired(stamp.session)
        if (uncertain) return undefined
        if (given !== undefined) throw new ClientSessionExpiredError(tried.result.message)
        command.end()
        command = undefined
        throw new SessionEndedError(tried.result.message)
      })
      if (answer !== undefined) return answer
      throw new ConsensusUnavailableError(
        'it is unknown whether the operation was applied: an attempt got no answer, and its session has expired since'
      )
    } finally {
      command?.end()
    }
  }

  async #openSession(leader: PeerIdString, signal: AbortSignal): Promise<number> {
    const { index, result } = await this.proposeAt(leader, encodeOperation({ kind: 'session-open' }), signal)
    if (!result.ok) throw new Error(`Cannot open a session: ${result.message}`)
    return index
  }

  /** Proposes an operation on the leader. Resolves once the leader and this peer have applied it. */
  async proposeAt(
    leader: PeerIdString,
    op: Uint8Array,
    signal: AbortSignal
  ): Promise<{ index: number; result: OpResult }> {
    if (leader === this.#id) return await this.#proposeHere(op, signal)
    if (isBelowFloor(this.#raft)) await reachFloor(this.#raft, this.#rpc, leader, signal)
    const { index, result } = await this.#forwarder.propose(leader, op, signal)
    return { index, result: result as OpResult }
  }

  #proposeHere(op: Uint8Array, signal: AbortSignal): Promise<{ index: number; result: OpResult }> {
    return this.#pace.run(op.length, () => proposeHere(this.#raft, op, signal))
  }

  /**
   * Proposes an operation that another peer has forwarded. A failure is returned instead of thrown, so that it does not
   * affect the other operations in the same call.
   */
  async #proposeForPeer(op: Uint8Array, signal: AbortSignal): Promise<ProposeOutcome> {
    try {
      const { removal } = checkCommand(op)
      const dated = removal === undefined ? op : await onClusterTime(op, removal, signal)
      const { index, result } = await this.#proposeHere(dated, signal)
      return { index, result }
    } catch (error) {
      const { name = '', code, reason } = error as Error & { code?: unknown; reason?: unknown }
      return { error: { name, code: String(code ?? reason ?? ''), message: errorMessage(error) } }
    }
  }
}
