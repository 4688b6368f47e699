/** Turns the request of an owner into the pin of its claim. The result and the errors depend on no other holder, except for the choice of peers. */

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
import { clusterClock } from '@quorate/ports'
import { isExpired } from '../../pins/requests/local-pins.ts'
import {
  isEverywhere,
  mergeOptions,
  preparePin,
  prepareUpdate,
  type ReplicationDefaults
} from '../../pins/requests/pin-request.ts'
import { withoutMarks } from '../../state/marks.ts'
import { checkFactors } from '../../state/replication-factors.ts'
import type { ServerParts } from '../feature.ts'

export interface OwnerRequestsComponents extends Pick<ServerParts, 'allocate' | 'holderCount'> {
  readonly replication: ReplicationDefaults
}

export interface Requester {
  readonly name: string
  /** 0: no limit. */
  readonly maxCopies: number
}

type Factors = Pick<PinOptions, 'replicationFactorMin' | 'replicationFactorMax'>

export class OwnerRequests {
  readonly #parts: OwnerRequestsComponents

  constructor(components: OwnerRequestsComponents) {
    this.#parts = components
  }

  /**
   * Returns the claim, without allocations.
   *
   * @param own - the owner's pin of this CID
   * @param source - the owner's pin that `pinUpdate` names
   */
  prepare(owner: Requester, { cid, options, stated }: PinRequest, own?: Pin, source?: Pin): Pin {
    const refusal = refusalOf(owner.name, options)
    if (refusal !== undefined) throw refusal
    refuseCopies(owner, options)
    const { replication } = this.#parts
    let pin: Pin
    if (stated !== undefined && own !== undefined && !isExpired(own)) {
      const merged = mergeOptions(
        { ...own, metadata: withoutMarks(own.metadata), userAllocations: [] },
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
    return { ...pin, allocations: [] }
  }

  /** Lowers the replication factors, and their defaults, to `maxCopies`. In place of every peer, the minimum is what the cluster can give. */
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

  /** Whether the request asks for every peer, which needs no more than one that is up. */
  asksForAll({ replicationFactorMin }: Factors): boolean {
    return (replicationFactorMin || this.#parts.replication.replicationFactorMin) === -1
  }

  /**
   * Chooses the peers of a claim, and prefers those that hold the content.
   *
   * @param holders - the allocations of the cluster's pin
   * @param choice - `placed`: the peers that an upload has chosen. `isLenient`: one peer is enough for the moment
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
      // The numbers in that error would tell that another holder has the CID.
      return { ...pin, allocations: this.#parts.allocate({ ...request, existing: undefined }) }
    }
  }

  /** The claim of a version or a follow. @param options - `userAllocations` are those that an upload has chosen */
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

/** Only the defaults and -1 are lowered to the limit. @throws {InvalidPinError} if the request names more copies */
export function refuseCopies({ name, maxCopies }: Requester, options: Factors): void {
  const copies = Math.max(options.replicationFactorMin, options.replicationFactorMax)
  if (maxCopies > 0 && copies > maxCopies)
    throw new InvalidPinError(`cannot keep ${copies} copies: the limit of the owner ${name} is ${maxCopies}`)
}
