/**
 * Commits changes of the pinset through `@quorate/raft` (step 5 of `docs/design/architecture.md`). Works on any peer: it finds the leader, proposes
 * the operation there, and returns once the entry is committed and applied on this peer. So a caller that writes and reads at the same peer
 * sees its own write.
 *
 * A write is retried until its deadline, also when the leader changes. All attempts have the same number in a session (`write-session.ts`), so
 * the write is applied once, and a later attempt returns the result of the first. `pins/requests/local-pins.ts` calls this.
 */

import { type AbortOptions, Backoff, CallGroups, Deadline, errorMessage, type Logger, pause } from '@quorate/base'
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
import { isLimited, type Removal, type RemovalOptions, type StoredToken } from '@quorate/ports'
import {
  type ClusterConfig,
  NotLeaderError,
  peerOf,
  type Raft,
  type SessionCommand,
  type SessionStamp
} from '@quorate/raft'
import { isOfOwner, OPERATORS } from '../../state/claims.ts'
import { FEATURE_LEVELS, FeatureOffError, OWNERS_ARE_OFF, TRASH_IS_OFF } from '../../state/feature-levels.ts'
import {
  batchLimits,
  type ClaimScope,
  encodeOperation,
  type Operation,
  type OpResult,
  splitBatch
} from '../../state/ops.ts'
import type { PeerRecord } from '../../state/peer-record.ts'
import { cidToBytes, decodePin, encodePin, isProtected } from '../../state/pin-codec.ts'
import { checkCommand } from '../../state/read-op.ts'
import { MAX_BY_LENGTH } from '../../state/removed-pin.ts'
import { claimantOf, type SeriesWrite } from '../../state/series.ts'
import { rpcMethods } from '../rpc/methods.ts'
import type { PeerRpc } from '../rpc/peer-rpc.ts'
import type { ProposeOutcome } from '../rpc/schemas.ts'
import { classifyFailure, LeaderReplacedError, SessionEndedError } from './failures.ts'
import { Forwarder } from './forwarder.ts'
import { proposeHere } from './full-disk.ts'
import { namesIn, peersOf } from './member-names.ts'
import type { Membership } from './membership.ts'
import { errorOfOwner } from './owner-errors.ts'
import { describeQuorum } from './quorum-report.ts'
import { onClusterTime, removalNow } from './removal-time.ts'
import { WriteSession } from './write-session.ts'

/** The pause between attempts doubles from the first to the longest, while there is no leader or it does not answer. */
const RETRY_FIRST_MS = 10
const RETRY_LONGEST_MS = 250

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
  /** `cluster.keep_removed`. @default 0 */
  readonly keepRemovedMs?: number
}

export interface WriteOptions extends AbortOptions {
  /** The number of the write in the session of a client, which may repeat it at another server. @default a number in the session of this peer */
  readonly stamp?: SessionStamp
}

/** Below feature level 8 the scope is left out, and the write changes the whole pin. */
export type UnpinOptions = WriteOptions & RemovalOptions & Partial<ClaimScope>

export interface PinsWriteOptions extends WriteOptions, Partial<ClaimScope> {
  /** The CIDs were not pinned when the caller looked. A pin that another caller has added since then stays as it is. */
  readonly onlyNew?: boolean
}

/** The session of a client has expired, and its write was not applied now. An attempt at another server may have been applied. */
export class ClientSessionExpiredError extends Error {
  static override readonly name = 'ClientSessionExpiredError'
  override readonly name = ClientSessionExpiredError.name
  readonly code = 'session-expired'
}

export class RaftConsensus {
  readonly #components: RaftConsensusComponents
  readonly #init: RaftConsensusInit
  /** The peers of the last configuration that was asked for. */
  #members: { readonly config: ClusterConfig; readonly peers: readonly PeerIdString[] } | undefined
  readonly #session = new WriteSession()
  readonly #forwarder: Forwarder
  #hasWarnedOfTrash = false
  /** Each command has a time limit, a number in a session, a log entry and a stored result, which together cost more than one pin. */
  readonly #pinGroups = new CallGroups<Uint8Array>((records, signal) => this.#commitPins(records, { signal }), {
    maxItems: batchLimits.changes,
    maxBytes: batchLimits.bytes,
    bytesOf: ({ length }) => length
  })

  constructor(components: RaftConsensusComponents, init: RaftConsensusInit) {
    this.#components = components
    this.#init = init
    components.rpc.handle(rpcMethods.consensus.propose, async ({ ops }, { signal }) => ({
      outcomes: await Promise.all(ops.map((op) => this.#proposeForPeer(op, signal)))
    }))
    this.#forwarder = new Forwarder(async (leader, ops, signal) => {
      const { outcomes } = await this.#askWhileItLeads(leader, signal, (call) =>
        components.rpc.call(leader, rpcMethods.consensus.propose, { ops: [...ops] }, { signal: call })
      )
      const last = Math.max(0, ...outcomes.map((outcome) => ('error' in outcome ? 0 : outcome.index)))
      await components.raft.waitApplied(last, { signal })
      return outcomes
    })
  }

  /** Resolves once the pin is committed and applied on this peer. @throws {ConsensusUnavailableError} if there is no quorum in time */
  async logPin(pin: Pin, options: WriteOptions = {}): Promise<void> {
    checkPin(pin)
    if (pin.protected === true) this.#requireProtection()
    const record = encodePin(pin)
    // The write of a client has its own number in a session, so it cannot share a command.
    if (options.stamp === undefined) await this.#pinGroups.add(record, options.signal)
    else await this.#commitPins(() => [record], options)
  }

  async #commitPins(records: () => readonly Uint8Array[], options: PinsWriteOptions): Promise<void> {
    // Every pin of a caller is newer than 1970. A member of an older version would apply the condition differently.
    const isConditional = options.onlyNew === true && this.#knows('conditionalBatches')
    const condition = isConditional ? { untilMs: 0 } : {}
    const { result } = await this.#commit(
      () => ({ kind: 'batch', pins: records(), unpins: [], scope: this.#scope(options), ...condition }),
      options
    )
    // `RESULT_GONE`: an earlier attempt was applied. Its result is not needed for a pin.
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
   * @param pins - encoded by `encodePin`, within the limits of `checkPin`
   */
  async logPins(pins: readonly Uint8Array[], options: PinsWriteOptions = {}): Promise<void> {
    if (pins.some(isProtected)) this.#requireProtection()
    await Promise.all(
      // Each command needs its own number in the session. The request of a client has only one number, and its pins fit into one command.
      (options.stamp === undefined ? splitBatch(pins) : [pins]).map((some) => this.#commitPins(() => some, options))
    )
  }

  /** @returns the removed pin. @throws {PinNotFoundError} */
  async logUnpin(cid: CidString, options: UnpinOptions = {}): Promise<Pin> {
    const { result } = await this.#commit(() => ({ kind: 'unpin', cid, ...this.#ending(options) }), options)
    if (result.ok && result.kind === 'unpin') return result.pin
    if (!result.ok && result.code === 'PIN_NOT_FOUND') throw new PinNotFoundError()
    if (!result.ok && result.code === 'PIN_PROTECTED') throw new ApiError('pin-protected', result.message)
    if (!result.ok && result.code === 'PIN_NEEDED') throw new InvalidPinError(result.message)
    throw new Error(`Cannot unpin ${cid}: ${result.ok ? 'the result is that of another operation' : result.message}`)
  }

  /** Ends the claims of one holder, with as few commands as possible. Those that are missing or cannot be removed are left out. */
  async logUnpins(cids: readonly CidString[], options: UnpinOptions): Promise<void> {
    for (const unpins of splitBatch(cids.map(cidToBytes)))
      await this.#commit(() => ({ kind: 'batch', pins: [], unpins, ...this.#ending(options) }), options)
  }

  /**
   * Removes a claim that is not needed any more, unless it has changed. Without this condition, a caller's request to keep the pin would be lost if it is
   * committed just before.
   *
   * @returns whether it was removed
   */
  async logUnpinUnchanged(pin: Pin, options: UnpinOptions = {}): Promise<boolean> {
    const { result } = await this.commit(
      this.#knows('conditionalUnpins')
        ? { kind: 'unpin-unchanged', pin, ...this.#ending(options) }
        : { kind: 'unpin', cid: pin.cid },
      options
    )
    if (result.ok || result.code === 'RESULT_GONE') return true
    if (['PIN_CHANGED', 'PIN_NOT_FOUND', 'PIN_PROTECTED', 'PIN_NEEDED'].includes(result.code)) return false
    throw new Error(`Cannot unpin ${pin.cid}: ${result.message}`)
  }

  /** Commits a part of an import. Pins that callers have changed since it was read stay as they are. */
  async logImport(batch: Extract<Operation, { kind: 'batch' }>, options: RemovalOptions = {}): Promise<void> {
    const removal = batch.unpins.length === 0 ? undefined : this.removal(options)
    await this.commit(
      this.#knows('conditionalBatches')
        ? { ...batch, removal, scope: this.#scope({}) }
        : { kind: 'batch', pins: batch.pins, unpins: batch.unpins },
      options
    )
  }

  /**
   * The pins that it removes go to the trash.
   *
   * @throws {ApiError} `not-ready` while a member does not know series, and `over-quota`
   */
  async logSeries(
    write: SeriesWrite,
    options: RemovalOptions & Pick<ClaimScope, 'bytes' | 'sharedBytes' | 'replaces'> = {}
  ): Promise<OpResult> {
    if (!this.#knows('names'))
      throw new ApiError('not-ready', 'names cannot be followed yet: a server runs an older version, or is down')
    if (write.pin !== undefined) checkPin(write.pin)
    const ending = { ...options, claimant: claimantOf(write.series) }
    const { result } = await this.#commit(() => ({ ...write, ...this.#ending(ending) }), options)
    const error = result.ok ? undefined : errorOfOwner(result)
    if (error !== undefined) throw error
    return result
  }

  /** Whether all members know a feature. A member of an older version would apply its commands differently. */
  #knows(feature: keyof typeof FEATURE_LEVELS): boolean {
    return this.#components.raft.status().level >= FEATURE_LEVELS[feature]
  }

  /** False while a member does not know claims, because it would apply the log differently. */
  hasClaims(): boolean {
    return this.#knows('claims')
  }

  /** False while a member does not know superseded claims. */
  hasSuperseded(): boolean {
    return this.#knows('supersededClaims')
  }

  /** @throws {ApiError} `not-ready` while a member does not know owners, because it would apply the log differently */
  requireOwners(): void {
    if (!this.#knows('owners')) throw new FeatureOffError(OWNERS_ARE_OFF)
  }

  #scope({
    claimant = OPERATORS,
    replaces,
    reference,
    bytes,
    sharedBytes
  }: Partial<ClaimScope>): ClaimScope | undefined {
    if (isOfOwner({ claimant })) {
      this.requireOwners()
      return { claimant, replaces, bytes, ...(this.hasSuperseded() && { sharedBytes }) }
    }
    return this.hasClaims() ? { claimant, replaces, reference } : undefined
  }

  #ending(options: UnpinOptions): { scope: ClaimScope | undefined; removal: Removal | undefined } {
    return { scope: this.#scope(options), removal: this.removal(options) }
  }

  /** False while a member does not know the trash, because it would apply the log differently. */
  hasTrash(): boolean {
    return this.#knows('trash')
  }

  /** What the trash records of a removal that is proposed now. */
  removal({ by = '' }: RemovalOptions): Removal | undefined {
    const { keepRemovedMs = 0 } = this.#init
    if (!this.hasTrash()) {
      if (keepRemovedMs > 0 && !this.#hasWarnedOfTrash)
        this.#components.logger.warn(`cluster.keep_removed has no effect, because ${TRASH_IS_OFF}`)
      this.#hasWarnedOfTrash = true
      return undefined
    }
    return removalNow(by.slice(0, MAX_BY_LENGTH).toWellFormed(), Math.ceil(keepRemovedMs))
  }

  /** Protects a pin against removal, or removes the protection. @throws {PinNotFoundError} */
  async logProtection(cid: CidString, isProtected: boolean, options: WriteOptions = {}): Promise<void> {
    this.#requireProtection()
    const { result } = await this.commit({ kind: 'protect', cid, protected: isProtected }, options)
    if (result.ok || result.code === 'RESULT_GONE') return
    if (result.code === 'PIN_NOT_FOUND') throw new PinNotFoundError()
    throw new Error(`Cannot protect ${cid}: ${result.message}`)
  }

  /** @throws {ApiError} `not-ready` while a member does not know protected pins, because it would apply the log differently */
  #requireProtection(): void {
    if (this.#knows('protectedPins')) return
    throw new ApiError(
      'not-ready',
      'pins cannot be protected yet: a member of the cluster runs an older version, or is down'
    )
  }

  /** Moves a pin if its allocations are still `from`. @returns whether it was moved */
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

  /** Adds a learner, which becomes a voter once it has caught up. Does nothing for a voter. */
  addPeer(peer: PeerIdString, options: AbortOptions = {}): Promise<void> {
    return this.#changeMembers('add a peer', 'addPeer', peer, options)
  }

  /** Starts or ends the draining of a member. @throws {ApiError} `bad-request` if the peer is not a member */
  async drainPeer(peerId: PeerIdString, draining: boolean, options: AbortOptions = {}): Promise<void> {
    const { result } = await this.commit({ kind: 'peer-drain', peerId, draining }, options)
    if (!result.ok && result.code !== 'RESULT_GONE') throw new ApiError('bad-request', result.message)
  }

  /** Resolves once this peer can read the token. */
  async createToken(record: StoredToken, options: AbortOptions = {}): Promise<void> {
    this.#checkLevelFor(record)
    const { result } = await this.commit({ kind: 'token-create', record }, options)
    if (result.ok || result.code === 'RESULT_GONE') return
    if (result.code === 'TOKEN_WITHOUT_OWNER') throw new ApiError('owner-not-found', result.message)
    throw new ApiError(result.code === 'TOKEN_REVOKED' ? 'unauthorized' : 'bad-request', result.message)
  }

  #checkLevelFor(record: StoredToken): void {
    if (!isLimited(record) || this.#knows('owners')) return
    const what = record.upload === undefined ? 'tokens for an owner or for some names' : 'upload URLs'
    throw new FeatureOffError(`there are no ${what} yet: upgrade all servers, and start those that are down`)
  }

  /** @returns whether this call has used up the upload URL */
  async spendUpload(id: string, options: AbortOptions = {}): Promise<boolean> {
    return (await this.commit({ kind: 'upload-spend', id }, options)).result.ok
  }

  async revokeToken(id: string, options: AbortOptions = {}): Promise<void> {
    await this.commit({ kind: 'token-revoke', id, isRemembered: this.#knows('revokedTokens') }, options)
  }

  /** Creates a token of a backup, unless it exists or was revoked. @throws {ApiError} */
  async restoreToken(
    record: StoredToken,
    options: AbortOptions = {}
  ): Promise<'restored' | 'present' | 'revoked' | 'no-owner'> {
    this.#checkLevelFor(record)
    if (!this.#knows('revokedTokens'))
      throw new FeatureOffError('tokens cannot be restored yet: upgrade all servers, and start those that are down')
    const { result } = await this.commit({ kind: 'token-restore', record }, options)
    if (result.ok) return 'restored'
    if (result.code === 'TOKEN_PRESENT') return 'present'
    if (result.code === 'TOKEN_REVOKED') return 'revoked'
    if (result.code === 'TOKEN_WITHOUT_OWNER') return 'no-owner'
    throw new ApiError('bad-request', result.message)
  }

  /** Does nothing if the peer is not a member. @throws {LastPeerError} */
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
      await this.#askWhileItLeads(leader, signal, (call) =>
        rpc.call(leader, rpcMethods.consensus[change], { peer }, { signal: call })
      )
    })
  }

  /** All members, including learners, sorted. The same array until the configuration changes. */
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
    // The leader is this peer under an old name, which it no longer uses. There is no leader to ask until the next election.
    return peer === this.#init.id && leader !== raft.id ? undefined : peer
  }

  /** Makes the reads that follow linearizable. @throws {ConsensusUnavailableError} if there is no quorum */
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
   * Proposes an operation to the leader and waits until it is applied on this peer. It is applied only once, even after several attempts.
   *
   * @throws {ConsensusUnavailableError} if the outcome of an attempt is unknown and the session expired before the next attempt
   */
  commit(operation: Operation, options: WriteOptions = {}): Promise<{ index: number; result: OpResult }> {
    return this.#commit(() => operation, options)
  }

  /** @param operation - is called for each attempt. It may leave out changes of an earlier attempt, but must not add any */
  async #commit(operation: () => Operation, options: WriteOptions): Promise<{ index: number; result: OpResult }> {
    const { stamp: given } = options
    let command: SessionCommand | undefined = given && { stamp: () => given, end: () => undefined }
    /** An earlier attempt with this number may be in a log. */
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

  /** Adds a client, or opens a new session for an existing one. @returns the session for its writes */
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
    if (leader === this.#init.id) return await proposeHere(this.#components.raft, op, signal)
    const { index, result } = await this.#forwarder.propose(leader, op, signal)
    return { index, result: result as OpResult }
  }

  /** Proposes an operation that another peer has sent. A failure is returned, because it must not affect the other operations of the call. */
  async #proposeForPeer(op: Uint8Array, signal: AbortSignal): Promise<ProposeOutcome> {
    try {
      const { removal } = checkCommand(op)
      const dated = removal === undefined ? op : await onClusterTime(op, removal, signal)
      const { index, result } = await proposeHere(this.#components.raft, dated, signal)
      return { index, result }
    } catch (error) {
      const { name = '', code, reason } = error as Error & { code?: unknown; reason?: unknown }
      return { error: { name, code: String(code ?? reason ?? ''), message: errorMessage(error) } }
    }
  }

  /**
   * Runs `action` with the leader. Retries until the deadline while there is no leader, it changes, or it does not answer.
   *
   * @throws {NoLeaderError} at the deadline
   */
  async withLeader<T>(
    what: string,
    options: AbortOptions,
    action: (leader: PeerIdString, signal: AbortSignal) => Promise<T>
  ): Promise<T> {
    using deadline = new Deadline(this.#init.waitForLeaderTimeoutMs, options.signal)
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
          // If the deadline ended the attempt, the error of the deadline below is thrown instead.
          if (failureClass !== 'try-again') unknown = true
          cause = error
        }
      }
      await this.#pauseOrNewLeader(backoff.next(), signal)
    }
    if (options.signal?.aborted === true) throw options.signal.reason
    throw new NoLeaderError(
      `timed out waiting for leader after ${this.#init.waitForLeaderTimeoutMs} ms, cannot ${what}. ${this.quorum()}` +
        (unknown ? ' The operation may have been applied anyway.' : '') +
        (cause === undefined ? '' : ` The last attempt failed with: ${errorMessage(cause)}`),
      { cause }
    )
  }

  /**
   * Calls the leader, and stops waiting when there is a new one. Otherwise a leader that hangs would block the call until the deadline. The
   * new leader may have the operation in its log.
   */
  async #askWhileItLeads<T>(
    leader: PeerIdString,
    signal: AbortSignal,
    ask: (signal: AbortSignal) => Promise<T>
  ): Promise<T> {
    const current = this.leader()
    // It was replaced while the operation waited to be sent, so no event will follow. Nothing was sent.
    if (current !== undefined && current !== leader) throw new NotLeaderError(current)
    const replaced = new AbortController()
    const off = this.#components.raft.on('role', ({ leader: now }) => {
      const by = now === undefined ? undefined : peerOf(now)
      if (by !== undefined && by !== leader) replaced.abort(new LeaderReplacedError(leader, by))
    })
    try {
      return await ask(AbortSignal.any([signal, replaced.signal]))
    } finally {
      off()
    }
  }

  /** Waits for a pause, or until there is a new leader. */
  async #pauseOrNewLeader(pauseMs: number, signal: AbortSignal): Promise<void> {
    const before = this.leader()
    const woken = new AbortController()
    const off = this.#components.raft.on('role', () => {
      const leader = this.leader()
      if (leader !== undefined && leader !== before) woken.abort()
    })
    await pause(pauseMs, AbortSignal.any([signal, woken.signal]))
    off()
  }
}
