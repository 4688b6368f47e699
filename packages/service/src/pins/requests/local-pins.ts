/**
 * Implements the operations on the pinset on a server (step 3 of "The life of a pin" in `docs/design/architecture.md`).
 * For a write, it validates the request, compares it with the existing pin, chooses the holders, and commits the claim
 * through consensus. Reads use the server's local state.
 */

import { type AbortOptions, asError, errorCode } from '@quorate/base'
import {
  ApiError,
  type CidString,
  ConsensusUnavailableError,
  checkPin,
  InvalidPinError,
  isPrivate,
  type PeerIdString,
  type Pin,
  type PinClaims,
  PinNotFoundError,
  type PinOptions,
  type PinPage,
  type PinSearch,
  type Replacement,
  readShareId
} from '@quorate/client/api'
import type {
  ClaimOptions,
  Fences,
  Members,
  PinAttempt,
  PinCall,
  PinPart,
  Pins,
  PinsetListener,
  PinsetRequest,
  PlanCall,
  ReadConsistency,
  RemovalOptions,
  UploadMerge
} from '@quorate/ports'
import { clusterClock, creatorsPin, refuseKeylessShare, withShareEnded } from '@quorate/rules'
import type { RaftConsensus, WriteOptions } from '../../cluster/consensus/raft-consensus.ts'
import { logReplace } from '../../cluster/consensus/replace-log.ts'
import {
  FeatureOffError,
  PIN_REQUESTS_LEVEL,
  SAFE_DEFAULTS_LEVEL,
  SHARD_SWITCH_LEVEL
} from '../../state/feature-levels.ts'
import type { MayImport } from '../../state/import/imported-pins.ts'
import type { ChangeFeed } from '../../state/pins/change-feed.ts'
import {
  type ClaimedPin,
  claimOf,
  isAttempt,
  isSuperseded,
  OPERATORS,
  unlessHidden,
  withClaim,
  withCopiesOfRoot,
  withoutOwners
} from '../../state/pins/claims.ts'
import { type ClaimChanges, changesOf } from '../../state/pins/option-merge.ts'
import { encodePin } from '../../state/pins/pin-codec.ts'
import { isPart } from '../../state/pins/removed-pin.ts'
import { strengthened } from '../../state/pins/upload-merge.ts'
import type { PinsetState } from '../../state/pinset-state.ts'
import { erasedMessage } from '../../state/takedown/erase-ops.ts'
import { NoRoomError } from '../allocation/allocate.ts'
import type { AllocationRequest } from '../allocation/candidates.ts'
import { requirePrivateHolder } from '../holders.ts'
import type { ShardClaims } from '../shards/shard-claims.ts'
import { claimOfAttempt } from './pin-attempt.ts'
import { type EarlierClaims, type PinPrivacy, privacyWarning } from './pin-privacy.ts'
import {
  hasSameFactors,
  isEverywhere,
  mergeOptions,
  preparePin,
  prepareUpdate,
  type ReplicationDefaults
} from './pin-request.ts'
import { keepingShards, labelled, scopeOf } from './request-claims.ts'
import { labelledLike, takenOver, type UploadWrite, uploadWrite } from './upload-request.ts'
import { replacementsIn, type WhyComponents, whyKept, whyNotReplaced } from './why.ts'

/** Chooses the holders of a pin that is not allocated to all peers. */
export type AllocatePin = (request: AllocationRequest) => readonly PeerIdString[]

export interface LocalPinsComponents {
  readonly consensus: Pick<
    RaftConsensus,
    | 'logPin'
    | 'logNewPin'
    | 'logPins'
    | 'logUnpin'
    | 'logProtection'
    | 'readBarrier'
    | 'commit'
    | 'removal'
    | 'hasLevel'
    | 'reallocate'
  > &
    Partial<Pick<RaftConsensus, 'slackMs'>>
  readonly state: WhyComponents['state'] &
    Pick<
      PinsetState,
      'get' | 'list' | 'count' | 'scan' | 'denials' | 'listed' | 'isHidden' | 'supersededPages' | 'owners'
    >
  readonly shards: Pick<ShardClaims, 'prepare' | 'finish' | 'free' | 'rootsOf'>
  readonly changes: Pick<ChangeFeed, 'follow'>
  readonly allocate: AllocatePin
  /** @default every member may hold private content */
  readonly members?: Members
  readonly fences?: Fences
  /** @default a pin is private only if its request says so */
  readonly privacy?: Pick<PinPrivacy, 'decide' | 'admit' | 'mayReveal' | 'hasPrivateContent'>
  /** @default no server has a staged import */
  readonly mayImport?: MayImport
}

export interface LocalPinsInit {
  readonly replication: ReplicationDefaults
  /** How long a read waits for a leader before it falls back to the local state. */
  readonly readTimeoutMs: number
}

export const isExpired = (pin: Pin): boolean =>
  pin.protected !== true && clusterClock.hasPassed(pin.expireAtMs ?? Infinity)

/**
 * Returns the options for the additional log commands that a request causes. The request's `stamp` is left out. A stamp
 * is a sequence number that detects a repeated write, so it is valid for only one command.
 */
const ownCall = ({ signal, by }: RemovalOptions): RemovalOptions => ({ ...(signal && { signal }), by })

/**
 * Rethrows every error except `content-denied`, which means that a pin was rejected because its CID is erased.
 *
 * One log command can contain the pins of many requests, so that error may be about another request's pin. Each request
 * therefore ignores the error, and checks afterwards whether its own CIDs are erased.
 */
function unlessErased(error: unknown): void {
  if (errorCode(error) !== 'content-denied') throw error
}

export class LocalPins implements Pins {
  readonly #parts: LocalPinsComponents
  readonly #init: LocalPinsInit

  constructor(components: LocalPinsComponents, init: LocalPinsInit) {
    this.#parts = components
    this.#init = init
  }

  get fences(): Fences | undefined {
    return this.#parts.fences
  }

  get(cid: CidString): Promise<Pin | undefined> {
    return this.#parts.state.get(cid)
  }

  async listed(cid: CidString): Promise<Pin | undefined> {
    const { state } = this.#parts
    const pin = await state.listed(cid)
    if (pin === undefined || readShareId(cid) === undefined) return pin
    const { claims } = await this.claims(cid)
    return withShareEnded(pin, (await creatorsPin(claims, (owner) => state.owners.pin(owner, cid))) === undefined)
  }

  isHidden(cid: CidString): Promise<boolean> {
    return this.#parts.state.isHidden(cid)
  }

  async *replacements(call?: AbortOptions): AsyncGenerator<readonly Replacement[]> {
    for await (const page of this.#parts.state.supersededPages(call)) yield page.flatMap(replacementsIn)
  }

  list(options?: AbortOptions): AsyncIterable<Pin> {
    return this.#parts.state.list(options)
  }

  count(): number {
    return this.#parts.state.count()
  }

  claims(cid: CidString, call: AbortOptions = {}): Promise<PinClaims> {
    return whyKept(cid, this.#parts, call)
  }

  async pin(
    cid: CidString,
    options: PinOptions,
    { replaces, stated, upload, warn, ...call }: WriteOptions & PinCall = {}
  ): Promise<Pin> {
    const { state, consensus } = this.#parts
    const { pinUpdate } = options
    this.#refuseErased(cid)
    // With `pinUpdate`, the pin of `cid` copies the options of another pin. Catch up with the leader first, because
    // another server may have just pinned `cid`. If this server did not see that pin, the copied options would
    // overwrite it. A replacement must also see a name that has just been published.
    if ((pinUpdate ?? replaces) !== undefined) await this.refresh('default', call)
    else if (stated !== undefined || this.#mergesHere(upload))
      await consensus.readBarrier({ ...call, isForWrite: true })
    const existing = await state.claims(cid)
    const request = { cid, options, ...(pinUpdate === undefined && labelled(existing) && { stated }) }
    const source = pinUpdate === undefined ? undefined : await state.listed(pinUpdate)
    const isUpload = upload !== undefined
    const old = replaces === cid ? undefined : replaces
    const earlier = source ?? (old === undefined ? undefined : await state.listed(old))
    const decided = await this.#withPrivacy(request, existing, { source: earlier, isUpload }, call)
    const prepared = this.#prepare(decided, existing, source, upload)
    // Pinning again replaces holders that are down and retries failed copies, even if no option changes.
    const pin =
      request.stated === undefined
        ? prepared
        : this.#allocated({ ...prepared, timestampMs: clusterClock.now() }, existing?.pin)
    const own = claimOf(existing, OPERATORS)
    const write = uploadWrite(own, pin, upload, this.#mergesHere(upload))
    const merges = stated !== undefined && (pinUpdate ?? upload) === undefined && consensus.hasLevel(PIN_REQUESTS_LEVEL)
    const changes = merges ? changesOf({ cid, options, stated }, own, pin) : undefined
    await this.#move(write, call)
    const staying = old && whyNotReplaced(state, old)
    if (old === undefined || staying !== undefined) {
      await consensus.logPin(write.sent, { ...call, upload: write.upload, changes }).catch(unlessErased)
      this.#refuseErased(cid)
    } else await logReplace(consensus, old, pin, call)
    if (existing?.pin.type === 'meta-pin') await this.#parts.shards.finish(cid, [], ownCall(call))
    const mayDiffer = isUpload || existing?.claims.some(({ claimant }) => claimant !== OPERATORS) === true
    const listed = mayDiffer || merges ? await state.listed(cid) : undefined
    const merged =
      listed && (mayDiffer || Buffer.compare(encodePin(listed), encodePin(pin)) !== 0) ? listed : write.merged
    const privacy = privacyWarning(options, isUpload, own, pin, merged)
    const warnings = [write.overruled(options), privacy, staying].filter(Boolean)
    if (warnings.length > 0) warn?.(warnings.join('. '), cid)
    return merged
  }

  /**
   * For 0.26.0: it cannot merge an upload while it applies the command, so this server merges it with what it knows.
   */
  #mergesHere(upload: UploadMerge | undefined): boolean {
    return upload !== undefined && !this.#parts.consensus.hasLevel(SAFE_DEFAULTS_LEVEL)
  }

  async #move({ sent, movedFrom }: UploadWrite, call: RemovalOptions): Promise<void> {
    if (movedFrom) await this.#parts.consensus.reallocate(sent.cid, movedFrom, sent.allocations, ownCall(call))
  }

  /** Decides whether the operators' claim is private. */
  async #withPrivacy(
    request: PinsetRequest,
    all: ClaimedPin | undefined,
    earlier: Omit<EarlierClaims, 'own'>,
    call: AbortOptions
  ): Promise<PinsetRequest> {
    const own = claimOf(all, OPERATORS)
    return (await this.#parts.privacy?.decide(keepingShards(request, all), { own, ...earlier }, call)) ?? request
  }

  async mayReveal(cid: CidString, call: AbortOptions = {}): Promise<boolean> {
    return (await this.#parts.privacy?.mayReveal(cid, call)) ?? true
  }

  hasPrivateContent(): boolean {
    return this.#parts.privacy?.hasPrivateContent ?? false
  }

  async pinIfNew(cid: CidString, options: PinOptions, call: AbortOptions = {}): Promise<Pin | undefined> {
    const { state, consensus } = this.#parts
    this.#refuseErased(cid)
    const before = await state.withEntry(cid)
    if ((before.pin ?? before.entry) !== undefined) return undefined
    const pin = this.#prepare(
      await this.#withPrivacy({ cid, options }, undefined, { source: undefined, isUpload: true }, call),
      undefined,
      undefined
    )
    await consensus.logNewPin(pin, call).catch(unlessErased)
    this.#refuseErased(cid)
    // This server has now applied all earlier commands, so it can tell whether one of them pinned the CID.
    const after = await state.get(cid)
    return after !== undefined && Buffer.compare(encodePin(after), encodePin(pin)) === 0 ? pin : undefined
  }

  async pinMany(
    requests: readonly PinsetRequest[],
    { claimant: named, upload: how, warn, ...call }: WriteOptions & ClaimOptions = {}
  ): Promise<readonly (Error | undefined)[]> {
    const { state, consensus, shards } = this.#parts
    const scope = scopeOf(requests[0], named)
    const { claimant } = scope
    const upload = claimant === OPERATORS ? how : undefined
    const isUpload = upload !== undefined
    const mergesHere = this.#mergesHere(upload)
    // Catch up with the leader first. Otherwise a pin that another server has just acknowledged would be overwritten
    // instead of merged with the request.
    const merges = mergesHere || requests.some(({ stated }) => stated !== undefined)
    const [renews] = merges ? await Promise.all([this.#parts.mayImport?.(call), consensus.readBarrier(call)]) : []
    // Start all reads at once, because the state batches the reads that are made in the same turn of the event loop.
    const cids = new Set(requests.flatMap(({ cid, options: { pinUpdate } }) => (pinUpdate ? [cid, pinUpdate] : [cid])))
    const pins = new Map(await Promise.all([...cids].map(async (cid) => [cid, await state.claims(cid)] as const)))
    const records = new Map<CidString, Uint8Array>()
    const changesOfPins = new Map<Uint8Array, ClaimChanges>()
    const isAtomic = claimant === OPERATORS && upload === undefined && consensus.hasLevel(PIN_REQUESTS_LEVEL)
    /** The roots of sharded content among the requests, each with the existing pin that it replaces. */
    const roots = new Map<CidString, Pin | undefined>()
    const warnings = new Map<CidString, string>()
    const moves: UploadWrite[] = []
    let onlyNew = true
    const sourceOf = ({ options }: PinsetRequest) =>
      (options.pinUpdate && unlessHidden(pins.get(options.pinUpdate))) || undefined
    const decide = (request: PinsetRequest) =>
      this.#withPrivacy(request, pins.get(request.cid), { source: sourceOf(request), isUpload }, call).catch(asError)
    const admit = async (request: PinsetRequest): Promise<PinsetRequest | Error> => {
      const options = await this.#parts.privacy?.admit(request.cid, request.options, call).catch(asError)
      return options instanceof Error ? options : { ...request, options: options ?? request.options }
    }
    const decided = await Promise.all(requests.map(claimant === OPERATORS || isAttempt(scope) ? decide : admit))
    call.signal?.throwIfAborted()
    const refusals = decided.map((request, at) => {
      if (request instanceof Error) return request
      const { cid, options: asked, stated } = requests[at]!
      try {
        this.#refuseErased(cid)
        if (scopeOf(request, named).claimant !== claimant)
          throw new InvalidPinError(`${cid} belongs to other sharded content than ${requests[0]!.cid}`)
        const source = sourceOf(request)
        const existing = pins.get(cid)
        const own = claimOf(existing, claimant)
        const prepared =
          claimant === OPERATORS
            ? this.#prepare(request, existing, source, upload)
            : this.#claimOfOther(request, existing?.pin)
        // A request that changes no option keeps the pin's timestamp, unless a staged import would then remove the pin.
        const pin = renews === true ? { ...prepared, timestampMs: clusterClock.now() } : prepared
        if (pin === claimOf(existing, OPERATORS)) return undefined
        onlyNew &&= existing === undefined && stated?.length === 0
        checkPin(pin)
        const write = uploadWrite(own, pin, upload, mergesHere)
        if (write.movedFrom !== undefined) moves.push(write)
        const [record, earlier] = [encodePin(write.sent), records.get(cid)]
        const changed = earlier === undefined ? [] : changesOfPins.get(earlier)
        if (isAtomic && stated !== undefined && changed !== undefined)
          changesOfPins.set(record, [...new Set([...changed, ...changesOf(requests[at]!, own, pin)])])
        records.set(cid, record)
        const after = withClaim(existing, { claimant, pin: write.merged })
        const privacy = privacyWarning(asked, isUpload, own, pin, after.pin)
        const warning = [write.overruled(asked), privacy].filter(Boolean).join('. ')
        if (claimant === OPERATORS && warning !== '') warnings.set(cid, warning)
        if ((upload ? after.pin : pin).type === 'meta-pin' && !roots.has(cid)) roots.set(cid, existing?.pin)
        // A later request for the same CID in this batch must see this pin.
        pins.set(cid, after)
        return undefined
      } catch (error) {
        return asError(error)
      }
    })
    const own = ownCall({ ...call, by: 'upload' })
    const former = await Promise.all([...roots.values()].map((root) => (root ? shards.prepare(root, own) : [])))
    for (const move of moves) await this.#move(move, call)
    const write = { ...scope, onlyNew, changesOfPins, upload: mergesHere ? undefined : upload }
    await consensus.logPins([...records.values()], { ...call, ...write }).catch(unlessErased)
    for (const [at, cid] of [...roots.keys()].entries()) await shards.finish(cid, former[at]!, own)
    for (const [cid, warning] of warnings) warn?.(warning, cid)
    return refusals.map((refusal, at) => refusal ?? this.#erasureOf(requests[at]!.cid))
  }

  async attempt(attempt: PinAttempt, call: WriteOptions = {}): Promise<boolean> {
    const { state, consensus } = this.#parts
    return (
      consensus.hasLevel(PIN_REQUESTS_LEVEL) && claimOfAttempt(this, await state.claims(attempt.cid), attempt, call)
    )
  }

  #erasureOf(cid: CidString): Error | undefined {
    return this.#parts.state.denials.isErased(cid) ? new ApiError('content-denied', erasedMessage(cid)) : undefined
  }

  #refuseErased(cid: CidString): void {
    const refusal = this.#erasureOf(cid)
    if (refusal !== undefined) throw refusal
  }

  /**
   * Builds the operators' claim for a request. If the request changes nothing, the existing claim is returned as the
   * same object.
   *
   * @param source - the pin whose options the request copies, which it names in the option `pinUpdate`
   */
  #prepare(request: PinsetRequest, all: ClaimedPin | undefined, source: Pin | undefined, upload?: UploadMerge): Pin {
    const pin = upload === undefined ? this.#requested(request, all, source) : this.#uploaded(request, all, upload)
    refuseKeylessShare(pin, claimOf(all, OPERATORS))
    // Sharded content that is only kept for a replacement stays sharded. A plain pin would release the shards before it
    // has its own copies.
    const staysSharded = pin.type === 'pin' && all?.pin.type === 'meta-pin' && all.claims.every(isSuperseded)
    return staysSharded ? { ...pin, type: 'meta-pin', reference: all.pin.reference, allocations: [] } : pin
  }

  /** Builds the claim that an upload asks for, with the allocations that it needs once it is merged. */
  #uploaded({ cid, options, part }: PinsetRequest, all: ClaimedPin | undefined, how: UploadMerge): Pin {
    const own = claimOf(all, OPERATORS)
    const asked = preparePin(cid, options, withoutOwners(all)?.pin, this.#init.replication, clusterClock.now(), part)
    const pin = labelledLike(own === undefined ? labelled(all) : undefined, asked, how)
    const { replicationFactorMax } = strengthened(own, pin, how)
    // Only the upload's own minimum can refuse it. If peers are missing for a higher one, the upload reports that.
    const replicationFactorMin = replicationFactorMax === -1 ? -1 : pin.replicationFactorMin
    const { allocations } = this.#allocated({ ...pin, replicationFactorMin, replicationFactorMax }, all?.pin)
    return { ...pin, allocations }
  }

  #requested(request: PinsetRequest, all: ClaimedPin | undefined, source: Pin | undefined): Pin {
    const { cid, options, stated, part } = request
    // Ignore the claims of owners. Their options neither conflict with the operators' options nor serve as defaults for
    // them.
    const claimed = withoutOwners(all)
    const existing = claimed?.pin
    // An expired pin is only waiting to be removed, so the request replaces it instead of being merged with it.
    if (stated !== undefined && existing !== undefined && !isExpired(existing)) {
      const own = claimOf(claimed, OPERATORS)
      if (own !== undefined && !isExpired(own))
        return stated.length === 0 ? own : this.#merged(own, mergeOptions(own, options, stated), part)
      // The CID is pinned only for other claimants, such as a version or a mirror.
      const taken = takenOver(existing)
      return stated.length === 0 ? taken : this.#merged(taken, mergeOptions(taken, options, stated), part)
    }
    if (source !== undefined) {
      const own = claimOf(claimed, OPERATORS)
      const pin = prepareUpdate(cid, options, source, existing, clusterClock.now(), own)
      // The request updates the pin `source` to the new content `cid`. Reuse the allocations of `source`, whose holders
      // already have most of the blocks. If the operators have already pinned `cid`, keep the allocations of that pin
      // instead.
      const placed = own ?? source
      const isPlaced = hasSameFactors(pin, placed) && options.userAllocations.length === 0
      return isPlaced
        ? { ...pin, allocations: placed.allocations }
        : this.#allocated({ ...pin, allocations: [] }, placed)
    }
    // If the request names a `pinUpdate` at this point, that CID is not pinned, so there are no options to copy. As in
    // IPFS Cluster, this is an error unless `pinUpdate` is the same CID that is being pinned.
    if (options.pinUpdate !== undefined && options.pinUpdate !== cid) throw new PinNotFoundError()
    return this.#allocated(
      preparePin(cid, options, existing, this.#init.replication, clusterClock.now(), part),
      all?.pin
    )
  }

  /**
   * Builds the claim of a claimant other than the operators. Such a claim is not checked for conflicts with the
   * existing pin.
   */
  #claimOfOther({ cid, options, part }: PinsetRequest, existing: Pin | undefined): Pin {
    return this.#allocated(
      preparePin(cid, withCopiesOfRoot(options, existing), undefined, this.#init.replication, clusterClock.now(), part),
      existing
    )
  }

  #merged(existing: Pin, options: PinOptions, part: PinPart | undefined): Pin {
    const { cid, allocations, timestampMs, type, reference } = existing
    const form = part ?? (type === 'meta-pin' ? { type, reference } : undefined)
    const pin = preparePin(cid, options, existing, this.#init.replication, clusterClock.now(), form)
    if (!hasSameFactors(pin, existing) || options.userAllocations.length > 0) return this.#allocated(pin, existing)
    const isSame = Buffer.compare(encodePin({ ...pin, allocations, timestampMs }), encodePin(existing)) === 0
    return isSame ? existing : { ...pin, allocations }
  }

  scan(query: PinSearch, call?: AbortOptions): Promise<PinPage> {
    return this.#parts.state.scan(query, call)
  }

  async plan(options: PinOptions, { receiver, ...call }: PlanCall = {}): Promise<Pin> {
    // A private upload is refused before it stores a block.
    if (options.private === true) await this.#parts.privacy?.admit('', options, call)
    const pin = preparePin('', options, undefined, this.#init.replication, clusterClock.now())
    try {
      return this.#allocated(pin, undefined, receiver)
    } catch (cause) {
      throw cause instanceof NoRoomError ? new ApiError('disk-full', cause.message, { cause }) : cause
    }
  }

  #allocated(pin: Pin, existing: Pin | undefined, receiver?: PeerIdString): Pin {
    // The root of sharded content (`meta-pin`) gets no holders, because its blocks are stored in the shards.
    const { members } = this.#parts
    if (members !== undefined && isPrivate(pin)) requirePrivateHolder(members)
    if (isEverywhere(pin) || pin.type === 'meta-pin') return pin
    const { userAllocations } = pin
    return { ...pin, allocations: [...this.#parts.allocate({ pin, existing, userAllocations, receiver })] }
  }

  async unpin(cid: CidString, call: WriteOptions & RemovalOptions & ClaimOptions = {}): Promise<Pin> {
    const { state, consensus, shards } = this.#parts
    const own = ownCall(call)
    const existing = await state.claims(cid)
    // Check the claimant first, so that a request without a claim does not change the claims of roots on their shards.
    if (call.claimant !== undefined && existing !== undefined && claimOf(existing, call.claimant) === undefined)
      throw new PinNotFoundError()
    if (existing !== undefined && isPart(existing.pin)) {
      await shards.free(existing, own)
      if ((await state.get(cid)) === undefined) return existing.pin
    }
    const former = existing?.pin.type === 'meta-pin' ? await shards.prepare(existing.pin, own) : []
    const pin = await consensus.logUnpin(cid, call)
    if (pin.type === 'meta-pin') await shards.finish(cid, former, own)
    return pin
  }

  async protect(cid: CidString, isProtected: boolean, call: WriteOptions = {}): Promise<Pin> {
    await this.#parts.consensus.logProtection(cid, isProtected, call)
    const pin = await this.#parts.state.get(cid)
    // The pin may have been unprotected and removed in the meantime.
    if (pin === undefined) throw new PinNotFoundError()
    return pin
  }

  async switchShards(
    cid: CidString,
    from: CidString | undefined,
    to: CidString,
    call: WriteOptions = {}
  ): Promise<void> {
    const { state, consensus, shards } = this.#parts
    const own = ownCall({ ...call, by: 'upload' })
    const [root, last] = await Promise.all([state.get(cid), state.get(to)])
    if (last?.type !== 'shard-pin') throw new PinNotFoundError()
    const former = root?.type === 'meta-pin' ? await shards.prepare(root, own) : []
    const fresh = await shards.prepare({ ...last, cid, reference: to }, own)
    const isOn = consensus.hasLevel(SHARD_SWITCH_LEVEL)
    if (isOn) await consensus.commit({ kind: 'switch-shards', cid, from, to }, call)
    // Whatever the result is, the root keeps only the shards that it references afterwards.
    await shards.finish(cid, [...former, ...fresh], own)
    if (!isOn)
      throw new FeatureOffError(
        `the lost shards of ${cid} cannot be replaced until all servers are upgraded. Or add the content again with --shard`
      )
  }

  async refresh(consistency: ReadConsistency, call: AbortOptions = {}): Promise<boolean> {
    if (consistency === 'local') return false
    const timeout = AbortSignal.timeout(this.#init.readTimeoutMs + (this.#parts.consensus.slackMs?.() ?? 0))
    try {
      await this.#parts.consensus.readBarrier({
        signal: call.signal === undefined ? timeout : AbortSignal.any([timeout, call.signal])
      })
      return false
    } catch (error) {
      call.signal?.throwIfAborted()
      if (consistency === 'linearizable' || !(error instanceof ConsensusUnavailableError)) throw error
      return true
    }
  }

  async allFollowed(call: AbortOptions = {}): Promise<void> {
    await this.refresh('linearizable', call)
  }

  follow(listener: PinsetListener, after?: number): () => void {
    return this.#parts.changes.follow(listener, after)
  }
}
