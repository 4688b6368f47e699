/**
 * Turns an owner's request into the pin for its claim. The result and the errors must not reveal other claimants of the
 * same CID, so only the choice of peers depends on them.
 */

import {
  ApiError,
  type CidString,
  checkPin,
  InvalidPinError,
  type PeerIdString,
  type Pin,
  PinNotFoundError,
  type PinOptions,
  type PinRequest
} from '@quorate/client/api'
import { clusterClock, refuseKeylessShare } from '@quorate/rules'
import { isExpired } from '../../pins/requests/local-pins.ts'
import {
  isEverywhere,
  mergeOptions,
  preparePin,
  prepareUpdate,
  type ReplicationDefaults
} from '../../pins/requests/pin-request.ts'
import { userMetadata } from '../../state/pins/marks.ts'
import { checkFactors } from '../../state/pins/replication-factors.ts'
import type { ServerParts } from '../feature.ts'

export interface OwnerRequestsComponents extends Pick<ServerParts, 'allocate' | 'holderCount'> {
  readonly replication: ReplicationDefaults
}

export interface Requester {
  readonly name: string
  /** Maximum number of copies of a pin, or 0 for no limit. */
  readonly maxCopies: number
}

type Factors = Pick<PinOptions, 'replicationFactorMin' | 'replicationFactorMax'>

export class OwnerRequests {
  readonly #parts: OwnerRequestsComponents

  constructor(components: OwnerRequestsComponents) {
    this.#parts = components
  }

  /**
   * Returns the pin for the owner's claim, without allocations.
   *
   * @param own - the owner's existing pin of this CID
   * @param source - the owner's pin that the option `pinUpdate` refers to
   */
  prepare(owner: Requester, { cid, options, stated }: PinRequest, own?: Pin, source?: Pin): Pin {
    const refusal = refusalOf(owner.name, options)
    if (refusal !== undefined) throw refusal
    refuseCopies(owner, options)
    const { replication } = this.#parts
    let pin: Pin
    if (stated !== undefined && own !== undefined && !isExpired(own)) {
      const merged = mergeOptions(
        { ...own, metadata: userMetadata(own.metadata), userAllocations: [] },
        options,
        stated
      )
      const keepsCopies = !stated.some((name) => name.startsWith('replicationFactor'))
      pin = preparePin(cid, keepsCopies ? merged : this.capped(owner, merged), own, replication, clusterClock.now())
    } else if (source !== undefined)
      pin = this.capped(owner, prepareUpdate(cid, options, source, own, clusterClock.now(), own))
    else if (options.pinUpdate !== undefined && options.pinUpdate !== cid) throw new PinNotFoundError()
    else pin = preparePin(cid, this.capped(owner, options), own, replication, clusterClock.now())
    checkPin(pin)
    refuseKeylessShare(pin, own)
    return { ...pin, allocations: [] }
  }

  /**
   * Limits the replication factors to the owner's `maxCopies`, after filling in the cluster's defaults. A factor of -1,
   * which means every peer, becomes `maxCopies`. If the minimum was -1, it is also limited to the number of members
   * that can hold pins.
   */
  capped<T extends Factors>({ maxCopies }: Requester, asked: T): T {
    if (maxCopies === 0) return asked
    const { replication, holderCount } = this.#parts
    if (asked.replicationFactorMin !== 0 && asked.replicationFactorMax !== 0)
      checkFactors(asked.replicationFactorMin, asked.replicationFactorMax)
    const min = asked.replicationFactorMin || replication.replicationFactorMin
    const max = asked.replicationFactorMax || replication.replicationFactorMax
    const most = max === -1 ? maxCopies : Math.min(max, maxCopies)
    const least = min === -1 ? Math.min(most, Math.max(1, holderCount())) : Math.min(min, maxCopies)
    return { ...asked, replicationFactorMin: least, replicationFactorMax: most }
  }

  /** Whether the request asks for a copy on every peer. Such a request succeeds as long as one peer is up. */
  asksForAll({ replicationFactorMin }: Factors): boolean {
    return (replicationFactorMin || this.#parts.replication.replicationFactorMin) === -1
  }

  /**
   * Allocates peers to a claim, preferring peers that already hold the content.
   *
   * @param holders - the allocations of the cluster's existing pin of this CID
   * @param choice - `placed` lists the peers that an upload has already chosen. With `isLenient`, a single peer is
   *   enough for now
   * @throws {NotEnoughAllocationsError}
   */
  allocated(
    pin: Pin,
    holders: readonly PeerIdString[],
    {
      placed = [],
      isLenient = false
    }: { readonly placed?: readonly PeerIdString[] | undefined; readonly isLenient?: boolean } = {}
  ): Pin {
    if (isEverywhere(pin)) return { ...pin, allocations: [] }
    const request = {
      pin: isLenient ? { ...pin, replicationFactorMin: 1 } : pin,
      userAllocations: placed,
      wantedMin: pin.replicationFactorMin
    }
    try {
      return { ...pin, allocations: this.#parts.allocate({ ...request, existing: { ...pin, allocations: holders } }) }
    } catch {
      // Try again without the existing pin, because the numbers in the first error would reveal that another claimant
      // has pinned this CID.
      return { ...pin, allocations: this.#parts.allocate({ ...request, existing: undefined }) }
    }
  }

  /**
   * Returns the allocated pin for a version or a follow.
   *
   * @param options - its `userAllocations` are the peers that an upload has chosen, not a choice of the owner
   */
  ofSeries(owner: Requester, cid: CidString, options: PinOptions, holders: readonly PeerIdString[]): Pin {
    const pin = this.prepare(owner, { cid, options: { ...options, userAllocations: [] } })
    return this.allocated(pin, holders, { placed: options.userAllocations, isLenient: this.asksForAll(options) })
  }
}

/** Creates the error for an action that is not open to owners. */
export const forOperators = (owner: string, what: string): ApiError =>
  new ApiError('forbidden', `only the operators of the cluster can ${what}, and not the owner ${owner}`)

/** Returns the reason why an owner may not pin with these options, or undefined if the options are allowed. */
export function refusalOf(owner: string, options: PinOptions): ApiError | undefined {
  if (options.protected === true) return forOperators(owner, 'protect a pin')
  return options.userAllocations.length > 0 ? forOperators(owner, 'choose the peers of a pin') : undefined
}

/**
 * Refuses a request that explicitly asks for more copies than the owner may have. Only default factors and -1 are
 * silently lowered to the limit.
 *
 * @throws {InvalidPinError}
 */
export function refuseCopies({ name, maxCopies }: Requester, options: Factors): void {
  const copies = Math.max(options.replicationFactorMin, options.replicationFactorMax)
  if (maxCopies > 0 && copies > maxCopies)
    throw new InvalidPinError(`cannot keep ${copies} copies: the limit of the owner ${name} is ${maxCopies}`)
}
