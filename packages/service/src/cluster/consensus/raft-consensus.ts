/**
 * Commits changes of the state through `@quorate/raft` (step 5 of "The life of a pin" in
 * `docs/design/architecture.md`). The main user is `pins/requests/local-pins.ts`.
 *
 * A write can be made on any server. The server finds the leader, proposes the operation there, and returns once the
 * entry is committed and applied on the server itself. A caller that writes and then reads at the same peer therefore
 * sees its own write.
 *
 * This file turns each kind of write into a command, and the command's result into a value or an error. It relies on:
 * - `proposer.ts`, which gets a command applied exactly once.
 * - `leader-calls.ts`, which finds the leader and retries.
 * - `pin-commits.ts`, which groups pins into commands.
 */

import type { AbortOptions, Logger } from '@quorate/base'
import {
  ApiError,
  type CidString,
  ConsensusUnavailableError,
  checkPin,
  InvalidPinError,
  type PeerIdString,
  type Pin,
  PinNotFoundError
} from '@quorate/client/api'
import type { Removal, RemovalOptions, StoredToken } from '@quorate/ports'
import type { ClusterConfig, Raft } from '@quorate/raft'
import type { PeerRecord } from '../../state/access/peer-record.ts'
import { type ClaimScope, encodeOperation, type Operation, type OpResult, splitBatch } from '../../state/log/ops.ts'
import { claimantOf, type SeriesWrite } from '../../state/names/series.ts'
import { cidToBytes, encodePin } from '../../state/pins/pin-codec.ts'
import { MAX_BY_LENGTH } from '../../state/pins/removed-pin.ts'
import type { TreeOperation } from '../../state/trees/tree-ops.ts'
import { rpcMethods } from '../rpc/methods.ts'
import type { PeerRpc } from '../rpc/peer-rpc.ts'
import { scopeOf } from './claim-scope.ts'
import { LeaderCalls } from './leader-calls.ts'
import { namesIn, peersOf } from './member-names.ts'
import type { Membership } from './membership.ts'
import { errorOfOwner } from './owner-errors.ts'
import { PinCommits, type PinsWriteOptions, type PinWriteOptions } from './pin-commits.ts'
import { Proposer, type WriteOptions } from './proposer.ts'
import { removalNow } from './removal-time.ts'

export type { PinsWriteOptions } from './pin-commits.ts'
export { ClientSessionExpiredError, type WriteOptions } from './proposer.ts'

export interface RaftConsensusComponents {
  readonly raft: Raft<OpResult>
  readonly rpc: PeerRpc
  readonly membership: Membership
  readonly logger: Logger
  /** The connected members, including this peer. */
  readonly connected: () => ReadonlySet<PeerIdString>
  /** The servers to which only small packets pass. The set changes. */
  readonly narrowLinks?: ReadonlySet<PeerIdString>
}

export interface RaftConsensusInit {
  readonly id: PeerIdString
  /** How long a write waits for a leader, from `raft.wait_for_leader_timeout`. */
  readonly waitForLeaderTimeoutMs: number
  /** How long the trash retains the content of removed pins, from `cluster.keep_removed`. @default 0 */
  readonly keepRemovedMs?: number
}

export interface UnpinOptions extends WriteOptions, RemovalOptions, Partial<ClaimScope> {
  /** The content is retained for at least this long, even if `cluster.keep_removed` is shorter. @default 0 */
  readonly leastKeptMs?: number
  /** Whether `cluster.keep_removed` does not apply, because something else retains the content. @default false */
  readonly skipsRetention?: boolean
}

export class RaftConsensus {
  readonly #components: RaftConsensusComponents
  readonly #init: RaftConsensusInit
  /** Caches the result of `peers` for the most recent configuration. */
  #members: { readonly config: ClusterConfig; readonly peers: readonly PeerIdString[] } | undefined
  readonly #leader: LeaderCalls
  readonly #proposer: Proposer
  readonly #pins: PinCommits

  constructor(components: RaftConsensusComponents, init: RaftConsensusInit) {
    this.#components = components
    this.#init = init
    this.#leader = new LeaderCalls(components, init.id, init.waitForLeaderTimeoutMs)
    this.#proposer = new Proposer(components.raft, components.rpc, this.#leader, init.id)
    this.#pins = new PinCommits(this.#proposer)
  }

  /**
   * Commits a pin, and resolves once it is applied on this peer.
   *
   * @throws {ConsensusUnavailableError} if no quorum is reached in time
   */
  async logPin(pin: Pin, options: PinWriteOptions = {}): Promise<void> {
    checkPin(pin)
    await this.#pins.one(encodePin(pin), options)
  }

  /** Like `logPin`, but leaves the pinset unchanged if the CID is pinned when the command is applied. */
  async logNewPin(pin: Pin, { signal }: AbortOptions = {}): Promise<void> {
    checkPin(pin)
    await this.#pins.oneNew(encodePin(pin), signal)
  }

  /**
   * Commits many pins with as few commands as possible. Resolves once all are applied on this peer.
   *
   * @param pins - the pins as `encodePin` returns them. They must already have passed `checkPin`
   */
  async logPins(pins: readonly Uint8Array[], options: PinsWriteOptions = {}): Promise<void> {
    await this.#pins.many(pins, options)
  }

  /** Commits the removal of a pin. @returns the removed pin @throws {PinNotFoundError} if the CID is not pinned */
  async logUnpin(cid: CidString, options: UnpinOptions = {}): Promise<Pin> {
    const { result } = await this.#proposer.commit(() => ({ kind: 'unpin', cid, ...this.#ending(options) }), options)
    if (result.ok && result.kind === 'unpin') return result.pin
    if (!result.ok && result.code === 'PIN_NOT_FOUND') throw new PinNotFoundError()
    if (!result.ok && result.code === 'PIN_PROTECTED') throw new ApiError('pin-protected', result.message)
    if (!result.ok && result.code === 'PIN_NEEDED') throw new InvalidPinError(result.message)
    throw new Error(`Cannot unpin ${cid}: ${result.ok ? 'the result is that of another operation' : result.message}`)
  }

  /**
   * Removes the claims of one claimant on many CIDs, with as few commands as possible. Claims that do not exist or
   * cannot be removed are skipped.
   */
  async logUnpins(cids: readonly CidString[], options: UnpinOptions): Promise<void> {
    for (const unpins of splitBatch(cids.map(cidToBytes)))
      await this.#proposer.commit(() => ({ kind: 'batch', pins: [], unpins, ...this.#ending(options) }), options)
  }

  /**
   * Removes a claim that is not needed any more, but only if its pin still equals `pin`. A caller may have changed the
   * pin just before, in order to keep it. An unconditional removal would undo that request.
   *
   * @returns whether the claim was removed
   */
  async logUnpinUnchanged(pin: Pin, options: UnpinOptions = {}): Promise<boolean> {
    const { result } = await this.commit({ kind: 'unpin-unchanged', pin, ...this.#ending(options) }, options)
    if (result.ok || result.code === 'RESULT_GONE') return true
    if (['PIN_CHANGED', 'PIN_NOT_FOUND', 'PIN_PROTECTED', 'PIN_NEEDED'].includes(result.code)) return false
    throw new Error(`Cannot unpin ${pin.cid}: ${result.message}`)
  }

  /**
   * Commits one batch of an import. Pins that callers have changed since the import was read are not touched.
   *
   * If the batch contains a pin of erased content, the state skips that pin and applies the rest. This method does not
   * treat that as an error. `agent/server/finish-import.ts` logs such pins and leaves them out of its count.
   */
  async logImport(batch: Extract<Operation, { kind: 'batch' }>, options: RemovalOptions = {}): Promise<void> {
    const removal = batch.unpins.length === 0 ? undefined : this.removal(options)
    await this.commit({ ...batch, removal, scope: scopeOf({}) }, options)
  }

  /**
   * Commits a change to the versions of a name or a follow (a series, see `state/names/series.ts`). Pins that the
   * change removes are moved to the trash.
   *
   * @throws {ApiError} `over-quota` if the change exceeds an owner's limits
   */
  async logSeries(
    write: SeriesWrite,
    options: RemovalOptions &
      Pick<UnpinOptions, 'bytes' | 'sharedBytes' | 'spareBytes' | 'replaces' | 'skipsRetention'> = {}
  ): Promise<OpResult> {
    if (write.pin !== undefined) checkPin(write.pin)
    const ending = { ...options, claimant: claimantOf(write.series) }
    const { result } = await this.#proposer.commit(() => ({ ...write, ...this.#ending(ending) }), options)
    const error = result.ok ? undefined : errorOfOwner(result)
    if (error !== undefined) throw error
    return result
  }

  /**
   * Commits a command that changes a tree (`state/trees/tree-ops.ts`).
   *
   * @returns false if the tree has another revision or another staged version than the command expects. Nothing has
   *   changed then
   * @throws {ApiError} `over-quota`, `owner-not-found`, `content-denied` for an erased root, and `InvalidPinError` for
   *   more copies than the owner may have
   */
  async logTree(operation: TreeOperation, options: AbortOptions = {}): Promise<boolean> {
    const { result } = await this.commit(operation, options)
    if (result.ok || result.code === 'TREE_CHANGED') return result.ok
    if (result.code === 'RESULT_GONE')
      throw new ConsensusUnavailableError(`it is unknown whether the tree was changed: ${result.message}`)
    throw errorOfOwner(result) ?? new Error(`Cannot change the tree: ${result.message}`)
  }

  /** Moves the fence (`state/log/fence.ts`). Without `to`, no write that has begun so far can rely on its leases. */
  async logFence(to: number | undefined, options: AbortOptions): Promise<void> {
    await this.commit({ kind: 'fence', to: to ?? Number.MAX_SAFE_INTEGER }, options)
  }

  #ending(options: UnpinOptions): { scope: ClaimScope; removal: Removal } {
    return { scope: scopeOf(options), removal: this.removal(options) }
  }

  /**
   * Returns what the trash must record for a removal that is proposed at this moment: the time, the end of the
   * retention period, and who removes the pin.
   */
  removal({ by = '', leastKeptMs = 0, skipsRetention }: UnpinOptions): Removal {
    const keepMs = skipsRetention ? 0 : Math.ceil(Math.max(this.#init.keepRemovedMs ?? 0, leastKeptMs))
    return removalNow(by.slice(0, MAX_BY_LENGTH).toWellFormed(), keepMs)
  }

  /** Protects a pin against removal, or removes the protection. @throws {PinNotFoundError} */
  async logProtection(cid: CidString, isProtected: boolean, options: WriteOptions = {}): Promise<void> {
    const { result } = await this.commit({ kind: 'protect', cid, protected: isProtected }, options)
    if (result.ok || result.code === 'RESULT_GONE') return
    if (result.code === 'PIN_NOT_FOUND') throw new PinNotFoundError()
    throw new Error(`Cannot protect ${cid}: ${result.message}`)
  }

  /**
   * Changes the allocations of a pin to `to`, but only if they still equal `from`.
   *
   * @returns whether they were changed
   */
  async reallocate(
    cid: CidString,
    from: readonly PeerIdString[],
    to: readonly PeerIdString[],
    options: AbortOptions = {}
  ): Promise<boolean> {
    const { result } = await this.commit({ kind: 'reallocate', cid, from, to }, options)
    if (result.ok || result.code === 'RESULT_GONE') return true
    if (result.code === 'PIN_CHANGED' || result.code === 'PIN_NOT_FOUND') return false
    throw new Error(`Cannot move ${cid}: ${result.message}`)
  }

  /**
   * Adds a peer as a learner, which becomes a voter once it has caught up. Does nothing if the peer is already a
   * server.
   */
  addPeer(peer: PeerIdString, options: AbortOptions = {}): Promise<void> {
    return this.#changeMembers('add a peer', 'addPeer', peer, options)
  }

  /** Starts or ends the draining of a member. @throws {ApiError} `bad-request` if the peer is not a member */
  async drainPeer(peerId: PeerIdString, draining: boolean, options: AbortOptions = {}): Promise<void> {
    const { result } = await this.commit({ kind: 'peer-drain', peerId, draining }, options)
    if (!result.ok && result.code !== 'RESULT_GONE') throw new ApiError('bad-request', result.message)
  }

  /** Commits a new token, and resolves once it is in this peer's state. */
  async createToken(record: StoredToken, options: AbortOptions = {}): Promise<void> {
    const { result } = await this.commit({ kind: 'token-create', record }, options)
    if (result.ok || result.code === 'RESULT_GONE') return
    if (result.code === 'TOKEN_WITHOUT_OWNER') throw new ApiError('owner-not-found', result.message)
    throw new ApiError(result.code === 'TOKEN_REVOKED' ? 'unauthorized' : 'bad-request', result.message)
  }

  /**
   * Consumes an upload URL.
   *
   * @returns true if this call consumed it, and false if it was already used or is not valid
   */
  async spendUpload(id: string, options: AbortOptions = {}): Promise<boolean> {
    return (await this.commit({ kind: 'upload-spend', id }, options)).result.ok
  }

  async revokeToken(id: string, options: AbortOptions = {}): Promise<void> {
    await this.commit({ kind: 'token-revoke', id, isRemembered: true }, options)
  }

  /**
   * Restores a token from a backup, unless the token exists or was revoked.
   *
   * @throws {ApiError} if the command is refused for another reason
   */
  async restoreToken(
    record: StoredToken,
    options: AbortOptions = {}
  ): Promise<'restored' | 'present' | 'revoked' | 'no-owner'> {
    const { result } = await this.commit({ kind: 'token-restore', record }, options)
    if (result.ok) return 'restored'
    if (result.code === 'TOKEN_PRESENT') return 'present'
    if (result.code === 'TOKEN_REVOKED') return 'revoked'
    if (result.code === 'TOKEN_WITHOUT_OWNER') return 'no-owner'
    throw new ApiError('bad-request', result.message)
  }

  /**
   * Removes a member. Does nothing if the peer is not a member.
   *
   * @throws {LastPeerError} if the peer is the last voter
   */
  removePeer(peer: PeerIdString, options: AbortOptions = {}): Promise<void> {
    return this.#changeMembers('remove a peer', 'removePeer', peer, options)
  }

  #changeMembers(
    what: string,
    change: 'addPeer' | 'removePeer',
    peer: PeerIdString,
    options: AbortOptions
  ): Promise<void> {
    const { membership, rpc } = this.#components
    return this.withLeader(what, options, async (leader, signal) => {
      if (leader === this.#init.id) return await membership[change](peer, { signal })
      const call = new AbortController()
      await this.#leader.askWhileItLeads(leader, call, () =>
        rpc.call(leader, rpcMethods.consensus[change], { peer }, { signal: AbortSignal.any([signal, call.signal]) })
      )
    })
  }

  /**
   * Returns the sorted IDs of all servers, including learners. It returns the same array until the configuration
   * changes.
   */
  peers(): readonly PeerIdString[] {
    const { config } = this.#components.raft.status()
    if (this.#members?.config !== config) this.#members = { config, peers: peersOf(namesIn(config)) }
    return this.#members.peers
  }

  leader(): PeerIdString | undefined {
    return this.#leader.leader()
  }

  /**
   * Waits until this peer has applied every write that was committed before the call, so that the following reads are
   * linearizable.
   *
   * @param options - with `isForWrite`, the call waits through an election for as long as a write does, and no longer
   * @throws {ConsensusUnavailableError} if there is no quorum
   */
  async readBarrier({ isForWrite, ...options }: AbortOptions & { readonly isForWrite?: boolean } = {}): Promise<void> {
    const timeout = isForWrite ? AbortSignal.timeout(this.#init.waitForLeaderTimeoutMs + this.slackMs()) : undefined
    const signals = [options.signal, timeout].filter((signal) => signal !== undefined)
    try {
      await this.#components.raft.readBarrier(timeout ? { signal: AbortSignal.any(signals) } : options)
    } catch (error) {
      throw new ConsensusUnavailableError(`no quorum could be reached in time: ${this.quorum()}`, { cause: error })
    }
  }

  /** Whether this server knows that the cluster has reached a feature level. */
  hasLevel(level: number): boolean {
    return this.#components.raft.status().level >= level
  }

  /** Describes how many voters are reachable and how many are needed. */
  quorum(): string {
    return this.#leader.quorum()
  }

  /**
   * Proposes an operation to the leader, and waits until the operation is applied on this peer. It is applied only
   * once, even after several attempts.
   *
   * @throws {ConsensusUnavailableError} if an attempt got no answer and the session that numbers the writes expired
   *   before the next attempt. It is then unknown whether the operation was applied
   */
  commit(operation: Operation, options: WriteOptions = {}): Promise<{ index: number; result: OpResult }> {
    return this.#proposer.commit(() => operation, options)
  }

  /**
   * Adds a client, or opens a new session for an existing client.
   *
   * @returns the ID of the session for the client's writes
   */
  async joinClient(record: PeerRecord, options: AbortOptions = {}): Promise<number> {
    const { index, result } = await this.withLeader('add a client', options, (leader, signal) =>
      this.#proposer.proposeAt(leader, encodeOperation({ kind: 'client-join', record }), signal)
    )
    if (!result.ok) throw new ApiError('bad-request', result.message)
    return index
  }

  /** Returns the milliseconds that a caller adds to its timeout for consensus, because disks or links are slow. */
  slackMs(): number {
    return this.#leader.slackMs()
  }

  /** Runs `action` with the ID of the leader, and retries it until the deadline. @throws {NoLeaderError} */
  withLeader<T>(
    what: string,
    options: AbortOptions,
    action: (leader: PeerIdString, signal: AbortSignal) => Promise<T>
  ): Promise<T> {
    return this.#leader.withLeader(what, options, action)
  }
}
