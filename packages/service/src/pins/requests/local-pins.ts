/**
 * The pinset on a server (step 3 of `docs/design/architecture.md`): validates each request, compares it with the existing pin, chooses the peers, and
 * commits the claim through consensus. Reads use the local state of the server.
 */

import { type AbortOptions, asError, errorCode } from '@quorate/base'
import {
  ApiError,
  type CidString,
  ConsensusUnavailableError,
  checkPin,
  InvalidPinError,
  type PeerIdString,
  type Pin,
  type PinClaims,
  PinNotFoundError,
  type PinOptions,
  type PinPage,
  type PinSearch,
  type Replacement
} from '@quorate/client/api'
import {
  type ClaimOptions,
  clusterClock,
  type PinCall,
  type Pins,
  type PinsetListener,
  type PinsetRequest,
  type ReadConsistency,
  type RemovalOptions,
  refuseProtected
} from '@quorate/ports'
import type { RaftConsensus, WriteOptions } from '../../cluster/consensus/raft-consensus.ts'
import { logReplace } from '../../cluster/consensus/replace-log.ts'
import type { ChangeFeed } from '../../state/change-feed.ts'
import {
  type ClaimedPin,
  claimOf,
  OPERATORS,
  onlyOwnersHave,
  rootClaimant,
  UPLOAD,
  unlessHidden,
  withClaim,
  withCopiesOfRoot,
  withoutOwners
} from '../../state/claims.ts'
import { erasedMessage } from '../../state/erase-ops.ts'
import { SHARD_OF, withoutMarks } from '../../state/marks.ts'
import type { ClaimScope } from '../../state/ops.ts'
import { encodePin } from '../../state/pin-codec.ts'
import type { PinsetState } from '../../state/pinset-state.ts'
import { isPart } from '../../state/removed-pin.ts'
import type { AllocationRequest } from '../allocation/candidates.ts'
import type { ShardClaims } from '../shards/shard-claims.ts'
import {
  hasSameFactors,
  isEverywhere,
  mergeOptions,
  preparePin,
  prepareUpdate,
  type ReplicationDefaults,
  weakening
} from './pin-request.ts'
import { replacementsIn, whyKept } from './why.ts'

/** Chooses the peers for a pin that is not held by every peer. */
export type AllocatePin = (request: AllocationRequest) => readonly PeerIdString[]

export interface LocalPinsComponents {
  readonly consensus: Pick<
    RaftConsensus,
    | 'logPin'
    | 'logPins'
    | 'logUnpin'
    | 'logProtection'
    | 'readBarrier'
    | 'hasClaims'
    | 'hasSuperseded'
    | 'commit'
    | 'removal'
  >
  readonly state: Pick<
    PinsetState,
    | 'get'
    | 'list'
    | 'count'
    | 'scan'
    | 'claims'
    | 'withEntry'
    | 'names'
    | 'series'
    | 'denials'
    | 'listed'
    | 'isHidden'
    | 'supersededPages'
  >
  readonly shards: Pick<ShardClaims, 'prepare' | 'finish' | 'free' | 'rootsOf'>
  readonly changes: Pick<ChangeFeed, 'follow'>
  readonly allocate: AllocatePin
}

export interface LocalPinsInit {
  readonly replication: ReplicationDefaults
  /** How long a read waits for a leader before it uses local state. */
  readonly readTimeoutMs: number
}

export const isExpired = (pin: Pin): boolean =>
  pin.protected !== true && clusterClock.hasPassed(pin.expireAtMs ?? Infinity)

/** The holder of a shard follows from the request, because clients of earlier releases name none. */
function scopeOf(request: PinsetRequest | undefined, claimant: ClaimOptions['claimant'] = OPERATORS): ClaimScope {
  if (request?.part?.type !== 'shard-pin') return { claimant }
  const root = request.options.metadata[SHARD_OF]
  return root === undefined ? { claimant: UPLOAD } : { claimant: rootClaimant(root), replaces: UPLOAD }
}

/** For the further commands of a request. The number of a client's write is good for one command only. */
const ownCall = ({ signal, by }: RemovalOptions): RemovalOptions => ({ ...(signal && { signal }), by })

/** A command has the pins of many callers, and the log refuses only the erased ones. Each caller then looks at its own. */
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

  get(cid: CidString): Promise<Pin | undefined> {
    return this.#parts.state.get(cid)
  }

  listed(cid: CidString): Promise<Pin | undefined> {
    return this.#parts.state.listed(cid)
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
    { replaces, warn, ...call }: WriteOptions & PinCall = {}
  ): Promise<Pin> {
    const { state, consensus } = this.#parts
    const { pinUpdate } = options
    this.#refuseErased(cid)
    // A target that another peer has just pinned must be seen here, or it would get the options of the source.
    if (pinUpdate !== undefined) await this.refresh('default', call)
    const existing = await state.claims(cid)
    const source = pinUpdate === undefined ? undefined : await state.listed(pinUpdate)
    const pin = this.#prepare({ cid, options }, existing, source)
    if (replaces === undefined || replaces === cid) {
      await consensus.logPin(pin, call).catch(unlessErased)
      this.#refuseErased(cid)
    } else await this.#replace(replaces, pin, call)
    const warning = weakening(claimOf(existing, OPERATORS), pin)
    if (warning !== undefined) warn?.(warning, cid)
    const isShared = existing?.claims.some(({ claimant }) => claimant !== OPERATORS) === true
    return (isShared ? await state.listed(cid) : undefined) ?? pin
  }

  async #replace(old: CidString, pin: Pin, call: WriteOptions & RemovalOptions): Promise<void> {
    const { state, consensus } = this.#parts
    if (consensus.hasSuperseded()) return await logReplace(consensus, old, pin, call)
    // While a server runs an earlier release, this takes two commands. Nothing may refuse the second one after the first.
    const claimed = await state.claims(old)
    if (claimed === undefined) throw new PinNotFoundError()
    if (withoutOwners(claimed) === undefined)
      throw new InvalidPinError(`cannot replace ${old}: ${onlyOwnersHave(claimed)}`)
    refuseProtected(claimed.pin)
    await consensus.logPin(pin, call)
    await this.unpin(old, ownCall(call))
  }

  async pinMany(
    requests: readonly PinsetRequest[],
    { claimant: named, warn, ...call }: WriteOptions & ClaimOptions = {}
  ): Promise<readonly (Error | undefined)[]> {
    const { state, consensus, shards } = this.#parts
    const scope = scopeOf(requests[0], named)
    const { claimant } = scope
    // A pin that another peer has acknowledged must be seen here, or it would be replaced.
    if (requests.some(({ stated }) => stated !== undefined)) await consensus.readBarrier(call)
    // The state reads everything that is asked for in one turn together.
    const cids = new Set(requests.flatMap(({ cid, options: { pinUpdate } }) => (pinUpdate ? [cid, pinUpdate] : [cid])))
    const pins = new Map(await Promise.all([...cids].map(async (cid) => [cid, await state.claims(cid)] as const)))
    const records = new Map<CidString, Uint8Array>()
    /** The roots of sharded content, and what they replace. */
    const roots = new Map<CidString, Pin | undefined>()
    const warnings = new Map<CidString, string>()
    let onlyNew = true
    const refusals = requests.map((request) => {
      const { cid, options } = request
      try {
        this.#refuseErased(cid)
        if (scopeOf(request, named).claimant !== claimant)
          throw new InvalidPinError(`${cid} belongs to other sharded content than ${requests[0]!.cid}`)
        const source = options.pinUpdate === undefined ? undefined : unlessHidden(pins.get(options.pinUpdate))
        const existing = pins.get(cid)
        const pin =
          claimant === OPERATORS || !consensus.hasClaims()
            ? this.#prepare(request, existing, source)
            : this.#claimOfOther(request, existing?.pin)
        if (pin === claimOf(existing, OPERATORS)) return undefined
        onlyNew &&= existing === undefined && request.stated?.length === 0
        checkPin(pin)
        records.set(cid, encodePin(pin))
        const warning = claimant === OPERATORS ? weakening(claimOf(existing, claimant), pin) : undefined
        if (warning !== undefined) warnings.set(cid, warning)
        if (pin.type === 'meta-pin' && !roots.has(cid)) roots.set(cid, existing?.pin)
        // For a later request of the same CID.
        pins.set(cid, withClaim(existing, { claimant, pin }))
        return undefined
      } catch (error) {
        return asError(error)
      }
    })
    const own = ownCall({ ...call, by: 'upload' })
    const former = await Promise.all([...roots.values()].map((root) => (root ? shards.prepare(root, own) : [])))
    await consensus.logPins([...records.values()], { ...call, ...scope, onlyNew }).catch(unlessErased)
    for (const [at, cid] of [...roots.keys()].entries()) await shards.finish(cid, former[at]!, own)
    for (const [cid, warning] of warnings) warn?.(warning, cid)
    return refusals.map((refusal, at) => refusal ?? this.#erasureOf(requests[at]!.cid))
  }

  #erasureOf(cid: CidString): Error | undefined {
    return this.#parts.state.denials.isErased(cid) ? new ApiError('content-denied', erasedMessage(cid)) : undefined
  }

  #refuseErased(cid: CidString): void {
    const refusal = this.#erasureOf(cid)
    if (refusal !== undefined) throw refusal
  }

  /**
   * Returns the operators' claim, and the present one itself if it stays as it is.
   *
   * @param source - the pin that `pinUpdate` names
   */
  #prepare(request: PinsetRequest, all: ClaimedPin | undefined, source: Pin | undefined): Pin {
    const { cid, options, stated } = request
    // The options of owners neither conflict with those of the operators, nor stand in for them.
    const claimed = withoutOwners(all)
    const existing = claimed?.pin
    // An expired pin only waits for its removal, so it is replaced.
    if (stated !== undefined && existing !== undefined && !isExpired(existing)) {
      const own = claimOf(claimed, OPERATORS)
      if (own !== undefined && !isExpired(own))
        return stated.length === 0 ? own : this.#merged(own, mergeOptions(own, options, stated))
      // The operators need the content for longer than a version, a mirror or an upload does.
      const taken = { ...existing, metadata: withoutMarks(existing.metadata), expireAtMs: undefined }
      return stated.length === 0 ? taken : this.#merged(taken, mergeOptions(taken, options, stated))
    }
    if (source !== undefined) {
      const own = claimOf(claimed, OPERATORS)
      const pin = prepareUpdate(cid, options, source, existing, clusterClock.now(), own)
      // The peers of the source have most of the blocks, unless the target has its own.
      const placed = own ?? source
      const isPlaced = hasSameFactors(pin, placed) && options.userAllocations.length === 0
      return isPlaced
        ? { ...pin, allocations: placed.allocations }
        : this.#allocated({ ...pin, allocations: [] }, placed)
    }
    // As in IPFS Cluster, a CID that is not pinned yet can be its own source.
    if (options.pinUpdate !== undefined && options.pinUpdate !== cid) throw new PinNotFoundError()
    return this.#allocated(
      preparePin(cid, options, existing, this.#init.replication, clusterClock.now(), request.part),
      all?.pin
    )
  }

  /** The claim of a holder other than the operators does not conflict with the present pin. */
  #claimOfOther({ cid, options, part }: PinsetRequest, existing: Pin | undefined): Pin {
    // Clients of earlier releases give a shard the expiry of its root.
    const lasting =
      part !== undefined && SHARD_OF in options.metadata
        ? { ...options, expireAtMs: undefined }
        : withCopiesOfRoot(options, existing)
    return this.#allocated(
      preparePin(cid, lasting, undefined, this.#init.replication, clusterClock.now(), part),
      existing
    )
  }

  #merged(existing: Pin, options: PinOptions): Pin {
    const { cid, allocations, timestampMs } = existing
    const pin = preparePin(cid, options, existing, this.#init.replication, clusterClock.now())
    if (!hasSameFactors(pin, existing) || options.userAllocations.length > 0) return this.#allocated(pin, existing)
    const isSame = Buffer.compare(encodePin({ ...pin, allocations, timestampMs }), encodePin(existing)) === 0
    return isSame ? existing : { ...pin, allocations }
  }

  scan(query: PinSearch, call?: AbortOptions): Promise<PinPage> {
    return this.#parts.state.scan(query, call)
  }

  async plan(options: PinOptions): Promise<Pin> {
    return this.#allocated(preparePin('', options, undefined, this.#init.replication, clusterClock.now()), undefined)
  }

  #allocated(pin: Pin, existing: Pin | undefined): Pin {
    // No peer holds the root of sharded content: the shards have its blocks.
    if (isEverywhere(pin) || pin.type === 'meta-pin') return pin
    const { userAllocations } = pin
    return { ...pin, allocations: [...this.#parts.allocate({ pin, existing, userAllocations })] }
  }

  async unpin(cid: CidString, call: WriteOptions & RemovalOptions & ClaimOptions = {}): Promise<Pin> {
    const { state, consensus, shards } = this.#parts
    const own = ownCall(call)
    const existing = await state.claims(cid)
    // Below feature level 8, the command would remove the whole pin.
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
    // It may have been unprotected and removed meanwhile.
    if (pin === undefined) throw new PinNotFoundError()
    return pin
  }

  async refresh(consistency: ReadConsistency, call: AbortOptions = {}): Promise<boolean> {
    if (consistency === 'local') return false
    const timeout = AbortSignal.timeout(this.#init.readTimeoutMs)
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
