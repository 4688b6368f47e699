/**
 * Commits changes of the state through `@quorate/raft` (step 5 of "The life of a pin" in
 * `docs/design/architecture.md`). The main user is `pins/requests/local-pins.ts`.
 *
 * A write can be made on any server. The server finds the leader, proposes the operation there, and returns once the
 * entry is committed and applied on the server itself. A caller that writes and then reads at the same peer therefore
 * sees its own write.
 *
 * A write is retried until its deadline, even if the leader changes. To keep it from being applied twice, each write
 * has a sequence number within a *session* (`write-session.ts`), and all its attempts carry that same number. If an
 * earlier attempt was applied, a later one only returns its result.
 */

import { type AbortOptions, Backoff, CallGroups, Deadline, errorMessage, type Logger, Wakeup } from '@quorate/base'
import {
  ApiError,
  type CidString,
  ConsensusUnavailableError,
  checkPin,
  InvalidPinError,
  NoLeaderError,
  type PeerIdString,
  type Pin,
  PinNotFoundError
} from '@quorate/client/api'
import type { Removal, RemovalOptions, StoredToken } from '@quorate/ports'
import {
  type ClusterConfig,
  NotLeaderError,
  peerOf,
  type Raft,
  type SessionCommand,
  type SessionStamp
} from '@quorate/raft'
import { isLimited } from '@quorate/rules'
import type { PeerRecord } from '../../state/access/peer-record.ts'
import { FEATURE_LEVELS, FeatureOffError, OFF_MESSAGES, TRASH_IS_OFF } from '../../state/feature-levels.ts'
import {
  batchLimits,
  type ClaimScope,
  encodeOperation,
  type Operation,
  type OpResult,
  splitBatch
} from '../../state/log/ops.ts'
import { checkCommand } from '../../state/log/read-op.ts'
import { claimantOf, type SeriesWrite } from '../../state/names/series.ts'
import { isOfOwner, OPERATORS } from '../../state/pins/claims.ts'
import { cidToBytes, decodePin, encodePin, isProtected } from '../../state/pins/pin-codec.ts'
import { MAX_BY_LENGTH } from '../../state/pins/removed-pin.ts'
import type { TreeOperation } from '../../state/trees/tree-ops.ts'
import { rpcMethods } from '../rpc/methods.ts'
import type { PeerRpc } from '../rpc/peer-rpc.ts'
import type { ProposeOutcome } from '../rpc/schemas.ts'
import { classifyFailure, LeaderReplacedError, SessionEndedError } from './failures.ts'
import { Forwarder } from './forwarder.ts'
import { proposeHere } from './full-disk.ts'
import { namesIn, peersOf } from './member-names.ts'
import type { Membership } from './membership.ts'
import { errorOfOwner } from './owner-errors.ts'
import { ProposalPace } from './proposal-pace.ts'
import { describeQuorum } from './quorum-report.ts'
import { onClusterTime, removalNow } from './removal-time.ts'
import { WriteSession } from './write-session.ts'

/**
 * The backoff between attempts while there is no leader or it does not respond. It starts at `RETRY_FIRST_MS` and
 * doubles up to `RETRY_LONGEST_MS`.
 */
const RETRY_FIRST_MS = 10
const RETRY_LONGEST_MS = 250
/** After a command with many pins, the next command waits at most this long for the further pins of those callers. */
const CALLERS_RETURN_MS = 5
/** The configured limits already allow for this much time in elections and round trips. */
const FAST_CONSENSUS_MS = 2000

export interface RaftConsensusComponents {
  readonly raft: Raft<OpResult>
  readonly rpc: PeerRpc
  readonly membership: Membership
  readonly logger: Logger
  /** The connected members, including this peer. */
  readonly connected: () => ReadonlySet<PeerIdString>
}

export interface RaftConsensusInit {
  readonly id: PeerIdString
  /** How long a write waits for a leader, from `raft.wait_for_leader_timeout`. */
  readonly waitForLeaderTimeoutMs: number
  /** How long the trash retains the content of removed pins, from `cluster.keep_removed`. @default 0 */
  readonly keepRemovedMs?: number
}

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
 * The options of an unpin. Below feature level 8 the cluster has no claims. The fields of `ClaimScope`, which select a
 * claim, are then ignored, and the whole pin is removed.
 */
export interface UnpinOptions extends WriteOptions, RemovalOptions, Partial<ClaimScope> {
  /** The content is retained for at least this long, even if `cluster.keep_removed` is shorter. @default 0 */
  readonly leastKeptMs?: number
}

export interface PinsWriteOptions extends WriteOptions, Partial<ClaimScope> {
  /**
   * Pin only the CIDs that are not pinned at the moment when the command is applied. Another caller may have pinned a
   * CID after this peer checked it, and that pin is then not overwritten.
   */
  readonly onlyNew?: boolean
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

export class RaftConsensus {
  readonly #components: RaftConsensusComponents
  readonly #init: RaftConsensusInit
  /** Caches the result of `peers` for the most recent configuration. */
  #members: { readonly config: ClusterConfig; readonly peers: readonly PeerIdString[] } | undefined
  readonly #session = new WriteSession()
  readonly #pace = new ProposalPace()
  readonly #forwarder: Forwarder
  #hasWarnedOfTrash = false
  /**
   * Groups concurrent pins into one command. Each command needs a timeout, a sequence number, a log entry and a stored
   * result. That overhead costs more than the pin itself.
   */
  readonly #pinGroups = this.#groupsOfPins(false)
  readonly #newPinGroups = this.#groupsOfPins(true)

  constructor(components: RaftConsensusComponents, init: RaftConsensusInit) {
    this.#components = components
    this.#init = init
    components.rpc.handle(rpcMethods.consensus.propose, async ({ ops }, { signal }) => ({
      outcomes: await Promise.all(ops.map((op) => this.#proposeForPeer(op, signal)))
    }))
    this.#forwarder = new Forwarder(async (leader, ops, call) => {
      const { signal } = call
      const { outcomes } = await this.#askWhileItLeads(leader, call, () =>
        components.rpc.call(leader, rpcMethods.consensus.propose, { ops: [...ops] }, { signal })
      )
      const last = Math.max(0, ...outcomes.map((outcome) => ('error' in outcome ? 0 : outcome.index)))
      await components.raft.waitApplied(last, { signal })
      return outcomes
    })
  }

  /**
   * Commits a pin, and resolves once it is applied on this peer.
   *
   * @throws {ConsensusUnavailableError} if no quorum is reached in time
   */
  async logPin(pin: Pin, options: WriteOptions = {}): Promise<void> {
    checkPin(pin)
    if (pin.protected === true) this.#requireProtection()
    const record = encodePin(pin)
    // A client's write carries its own sequence number, so it cannot share a command with other writes.
    if (options.stamp === undefined) await this.#pinGroups.add(record, options.signal)
    else await this.#commitPins(() => [record], options)
  }

  /** Like `logPin`, but leaves the pinset unchanged if the CID is pinned when the command is applied. */
  async logNewPin(pin: Pin, { signal }: AbortOptions = {}): Promise<void> {
    checkPin(pin)
    if (pin.protected === true) this.#requireProtection()
    await this.#newPinGroups.add(encodePin(pin), signal)
  }

  #groupsOfPins(onlyNew: boolean): CallGroups<Uint8Array> {
    return new CallGroups((records, signal) => this.#commitPins(records, { signal, onlyNew }), {
      maxItems: batchLimits.changes,
      maxBytes: batchLimits.bytes,
      bytesOf: ({ length }) => length,
      returnMs: CALLERS_RETURN_MS
    })
  }

  async #commitPins(records: () => readonly Uint8Array[], options: PinsWriteOptions): Promise<void> {
    // A batch with `untilMs` does not overwrite the pins that were added or changed after that time. Every pin is newer
    // than time 0, so `untilMs: 0` leaves all existing pins alone, which is what `onlyNew` asks for. The field is sent
    // only if all servers support it, because a server of an older release would apply the command differently.
    const isConditional = options.onlyNew === true && this.supports('conditionalBatches')
    const condition = isConditional ? { untilMs: 0 } : {}
    const { result } = await this.#commit(
      () => ({ kind: 'batch', pins: records(), unpins: [], scope: this.#scope(options), ...condition }),
      options
    )
    // `RESULT_GONE` means that an earlier attempt was applied, and only its result is lost. A pin does not need the
    // result.
    if (result.ok || result.code === 'RESULT_GONE') return
    if (result.code === 'TOO_MANY_CLAIMS') throw new InvalidPinError(result.message)
    if (result.code === 'CONTENT_ERASED') throw new ApiError('content-denied', result.message)
    const [first, ...others] = records()
    if (first === undefined) return
    const more = others.length === 0 ? '' : ` and ${others.length} more`
    throw new Error(`Cannot pin ${decodePin(first).pin.cid}${more}: ${result.message}`)
  }

  /**
   * Commits many pins with as few commands as possible. Resolves once all are applied on this peer.
   *
   * @param pins - the pins as `encodePin` returns them. They must already have passed `checkPin`
   */
  async logPins(pins: readonly Uint8Array[], options: PinsWriteOptions = {}): Promise<void> {
    if (pins.some(isProtected)) this.#requireProtection()
    await Promise.all(
      // A client's request is not split, because each command needs its own sequence number and the request has only
      // one. Its pins always fit into one command.
      (options.stamp === undefined ? splitBatch(pins) : [pins]).map((some) => this.#commitPins(() => some, options))
    )
  }

  /** Commits the removal of a pin. @returns the removed pin @throws {PinNotFoundError} if the CID is not pinned */
  async logUnpin(cid: CidString, options: UnpinOptions = {}): Promise<Pin> {
    const { result } = await this.#commit(() => ({ kind: 'unpin', cid, ...this.#ending(options) }), options)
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
      await this.#commit(() => ({ kind: 'batch', pins: [], unpins, ...this.#ending(options) }), options)
  }

  /**
   * Removes a claim that is not needed any more, but only if its pin still equals `pin`. A caller may have changed the
   * pin just before, in order to keep it. An unconditional removal would undo that request.
   *
   * @returns whether the claim was removed
   */
  async logUnpinUnchanged(pin: Pin, options: UnpinOptions = {}): Promise<boolean> {
    const { result } = await this.commit(
      this.supports('conditionalUnpins')
        ? { kind: 'unpin-unchanged', pin, ...this.#ending(options) }
        : { kind: 'unpin', cid: pin.cid },
      options
    )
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
    await this.commit(
      this.supports('conditionalBatches')
        ? { ...batch, removal, scope: this.#scope({}) }
        : { kind: 'batch', pins: batch.pins, unpins: batch.unpins },
      options
    )
  }

  /**
   * Commits a change to the versions of a name or a follow (a series, see `state/names/series.ts`). Pins that the
   * change removes are moved to the trash.
   *
   * @throws {ApiError} `not-ready` while a server does not support series, and `over-quota` if the change exceeds an
   *   owner's limits
   */
  async logSeries(
    write: SeriesWrite,
    options: RemovalOptions & Pick<ClaimScope, 'bytes' | 'sharedBytes' | 'spareBytes' | 'replaces'> = {}
  ): Promise<OpResult> {
    if (!this.supports('names'))
      throw new ApiError('not-ready', 'names cannot be followed yet: a server runs an older version, or is down')
    if (write.pin !== undefined) checkPin(write.pin)
    const ending = { ...options, claimant: claimantOf(write.series) }
    const { result } = await this.#commit(() => ({ ...write, ...this.#ending(ending) }), options)
    const error = result.ok ? undefined : errorOfOwner(result)
    if (error !== undefined) throw error
    return result
  }

  /**
   * Commits a command that changes a tree (`state/trees/tree-ops.ts`).
   *
   * @returns false if the tree has another revision or another staged version than the command expects. Nothing has
   *   changed then
   * @throws {ApiError} `not-ready` while a server does not support trees, `over-quota`, `owner-not-found`,
   *   `content-denied` for an erased root, and `InvalidPinError` for more copies than the owner may have
   */
  async logTree(operation: TreeOperation, options: AbortOptions = {}): Promise<boolean> {
    this.requireSupport('trees')
    const { result } = await this.commit(operation, options)
    if (result.ok || result.code === 'TREE_CHANGED') return result.ok
    if (result.code === 'RESULT_GONE')
      throw new ConsensusUnavailableError(`it is unknown whether the tree was changed: ${result.message}`)
    throw errorOfOwner(result) ?? new Error(`Cannot change the tree: ${result.message}`)
  }

  /** Moves the fence (`state/log/fence.ts`). Without `to`, no write that has begun so far can rely on its leases. */
  async logFence(to: number | undefined, options: AbortOptions): Promise<void> {
    if (this.supports('leases')) await this.commit({ kind: 'fence', to: to ?? Number.MAX_SAFE_INTEGER }, options)
  }

  /**
   * Whether all servers support a feature. Until they do, the feature's commands must not be proposed, because a server
   * of an older release would apply them differently.
   */
  supports(feature: keyof typeof FEATURE_LEVELS): boolean {
    return this.#components.raft.status().level >= FEATURE_LEVELS[feature]
  }

  /** @throws {FeatureOffError} unless all servers support the feature */
  requireSupport(feature: keyof typeof OFF_MESSAGES): void {
    if (!this.supports(feature)) throw new FeatureOffError(OFF_MESSAGES[feature])
  }

  #scope({
    claimant = OPERATORS,
    replaces,
    reference,
    bytes,
    sharedBytes,
    spareBytes
  }: Partial<ClaimScope>): ClaimScope | undefined {
    if (isOfOwner({ claimant })) {
      this.requireSupport('owners')
      return {
        claimant,
        replaces,
        bytes,
        ...(this.supports('supersededClaims') && { sharedBytes }),
        ...(this.supports('syncHistory') && { spareBytes })
      }
    }
    return this.supports('claims') ? { claimant, replaces, reference } : undefined
  }

  #ending(options: UnpinOptions): { scope: ClaimScope | undefined; removal: Removal | undefined } {
    return { scope: this.#scope(options), removal: this.removal(options) }
  }

  /**
   * Returns what the trash must record for a removal that is proposed at this moment: the time, the end of the
   * retention period, and who removes the pin. Returns undefined while a server does not support the trash.
   */
  removal({ by = '', leastKeptMs = 0 }: UnpinOptions): Removal | undefined {
    const { keepRemovedMs = 0 } = this.#init
    if (!this.supports('trash')) {
      if (keepRemovedMs > 0 && !this.#hasWarnedOfTrash)
        this.#components.logger.warn(`cluster.keep_removed has no effect, because ${TRASH_IS_OFF}`)
      this.#hasWarnedOfTrash = true
      return undefined
    }
    return removalNow(by.slice(0, MAX_BY_LENGTH).toWellFormed(), Math.ceil(Math.max(keepRemovedMs, leastKeptMs)))
  }

  /** Protects a pin against removal, or removes the protection. @throws {PinNotFoundError} */
  async logProtection(cid: CidString, isProtected: boolean, options: WriteOptions = {}): Promise<void> {
    this.#requireProtection()
    const { result } = await this.commit({ kind: 'protect', cid, protected: isProtected }, options)
    if (result.ok || result.code === 'RESULT_GONE') return
    if (result.code === 'PIN_NOT_FOUND') throw new PinNotFoundError()
    throw new Error(`Cannot protect ${cid}: ${result.message}`)
  }

  /**
   * Checks that all servers support protected pins. An older server would apply commands about protection differently.
   *
   * @throws {ApiError} `not-ready` if a server lacks that support
   */
  #requireProtection(): void {
    if (this.supports('protectedPins')) return
    throw new ApiError(
      'not-ready',
      'pins cannot be protected yet: a member of the cluster runs an older version, or is down'
    )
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
    this.#checkLevelFor(record)
    const { result } = await this.commit({ kind: 'token-create', record }, options)
    if (result.ok || result.code === 'RESULT_GONE') return
    if (result.code === 'TOKEN_WITHOUT_OWNER') throw new ApiError('owner-not-found', result.message)
    throw new ApiError(result.code === 'TOKEN_REVOKED' ? 'unauthorized' : 'bad-request', result.message)
  }

  #checkLevelFor(record: StoredToken): void {
    if (!isLimited(record) || this.supports('owners')) return
    const what = record.upload === undefined ? 'tokens for an owner or for some names' : 'upload URLs'
    throw new FeatureOffError(`there are no ${what} yet: upgrade all servers, and start those that are down`)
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
    await this.commit({ kind: 'token-revoke', id, isRemembered: this.supports('revokedTokens') }, options)
  }

  /**
   * Restores a token from a backup, unless the token exists or was revoked.
   *
   * @throws {ApiError} if a server does not support this, or if the command is refused for another reason
   */
  async restoreToken(
    record: StoredToken,
    options: AbortOptions = {}
  ): Promise<'restored' | 'present' | 'revoked' | 'no-owner'> {
    this.#checkLevelFor(record)
    if (!this.supports('revokedTokens'))
      throw new FeatureOffError('tokens cannot be restored yet: upgrade all servers, and start those that are down')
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
      await this.#askWhileItLeads(leader, call, () =>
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
    const { raft } = this.#components
    const { leader } = raft.status()
    if (leader === undefined) return undefined
    const peer = peerOf(leader)
    // A server gets a new name in Raft when it loses its consensus data. The recorded leader may be this peer under its
    // old name. That leader does not exist any more, so there is no leader to ask until the next election.
    return peer === this.#init.id && leader !== raft.id ? undefined : peer
  }

  /**
   * Waits until this peer has applied every write that was committed before the call, so that the following reads are
   * linearizable.
   *
   * @throws {ConsensusUnavailableError} if there is no quorum
   */
  async readBarrier(options: AbortOptions = {}): Promise<void> {
    try {
      await this.#components.raft.readBarrier(options)
    } catch (error) {
      throw new ConsensusUnavailableError(`no quorum could be reached in time: ${this.quorum()}`, { cause: error })
    }
  }

  /** Describes how many voters are reachable and how many are needed. */
  quorum(): string {
    return describeQuorum(this.#components.raft.status().config, this.#components.connected())
  }

  /**
   * Proposes an operation to the leader, and waits until the operation is applied on this peer. It is applied only
   * once, even after several attempts.
   *
   * @throws {ConsensusUnavailableError} if an attempt got no answer and the session that numbers the writes expired
   *   before the next attempt. It is then unknown whether the operation was applied
   */
  commit(operation: Operation, options: WriteOptions = {}): Promise<{ index: number; result: OpResult }> {
    return this.#commit(() => operation, options)
  }

  /**
   * Like `commit`, but builds the operation again for each attempt.
   *
   * @param operation - builds the operation. It may omit changes that an earlier attempt had. It must not add changes,
   *   because they would be lost if the earlier attempt turns out to have been applied
   */
  async #commit(operation: () => Operation, options: WriteOptions): Promise<{ index: number; result: OpResult }> {
    const { stamp: given } = options
    let command: SessionCommand | undefined = given && { stamp: () => given, end: () => undefined }
    /** True if an earlier attempt with this sequence number may have reached a log. */
    let uncertain = false
    try {
      const answer = await this.withLeader('commit', options, async (leader, signal) => {
        command ??= await this.#session.begin(() => this.#openSession(leader, signal), signal)
        const stamp = command.stamp()
        let tried: { index: number; result: OpResult }
        try {
          const attempt = operation()
          let op = encodeOperation(attempt, stamp)
          if ('removal' in attempt && attempt.removal) op = await onClusterTime(op, attempt.removal, signal)
          tried = await this.#proposeAt(leader, op, signal)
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

  /**
   * Adds a client, or opens a new session for an existing client.
   *
   * @returns the ID of the session for the client's writes
   */
  async joinClient(record: PeerRecord, options: AbortOptions = {}): Promise<number> {
    const { index, result } = await this.withLeader('add a client', options, (leader, signal) =>
      this.#proposeAt(leader, encodeOperation({ kind: 'client-join', record }), signal)
    )
    if (!result.ok) throw new ApiError('bad-request', result.message)
    return index
  }

  async #openSession(leader: PeerIdString, signal: AbortSignal): Promise<number> {
    const { index, result } = await this.#proposeAt(leader, encodeOperation({ kind: 'session-open' }), signal)
    if (!result.ok) throw new Error(`Cannot open a session: ${result.message}`)
    return index
  }

  /** Proposes an operation on the leader. Resolves once the leader and this peer have applied it. */
  async #proposeAt(
    leader: PeerIdString,
    op: Uint8Array,
    signal: AbortSignal
  ): Promise<{ index: number; result: OpResult }> {
    if (leader === this.#init.id) return await this.#proposeHere(op, signal)
    const { index, result } = await this.#forwarder.propose(leader, op, signal)
    return { index, result: result as OpResult }
  }

  #proposeHere(op: Uint8Array, signal: AbortSignal): Promise<{ index: number; result: OpResult }> {
    return this.#pace.run(op.length, () => proposeHere(this.#components.raft, op, signal))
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
    const limitMs = this.#init.waitForLeaderTimeoutMs + this.slackMs()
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
  async #askWhileItLeads<T>(leader: PeerIdString, call: AbortController, ask: () => Promise<T>): Promise<T> {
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
