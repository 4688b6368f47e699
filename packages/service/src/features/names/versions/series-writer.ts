/**
 * Changes a series on a server, using compare-and-set. A series is the list of versions of one name, or the current and
 * next content of one follow.
 */

import { type AbortOptions, pauseOrThrow } from '@quorate/base'
import {
  ApiError,
  BadRequestError,
  type CidString,
  InvalidPinError,
  type Pin,
  type PinOptions
} from '@quorate/client/api'
import type { ChangeOptions } from '@quorate/ports'
import { ownerIn } from '@quorate/rules'
import { hasSameFactors } from '../../../pins/requests/pin-request.ts'
import type { ClaimScope } from '../../../state/log/ops.ts'
import { claimantOf, type Series, type SeriesWrite } from '../../../state/names/series.ts'
import { ownClaim } from '../../../state/owners/owned-content.ts'
import { claimOf, withCopiesOfRoot, withoutPrivacy } from '../../../state/pins/claims.ts'
import { MANAGED_BY } from '../../../state/pins/marks.ts'
import { strengthened } from '../../../state/pins/upload-merge.ts'
import type { OwnerPins } from '../../feature.ts'
import type { Server } from '../needs.ts'

const MAX_ATTEMPTS = 50
const LONGEST_PAUSE_MS = 50

/** A change to a series. For an owner's series, it also carries the measured size of `pin`. */
export type SeriesChange = Omit<SeriesWrite, 'kind'> & Pick<ClaimScope, 'bytes' | 'sharedBytes' | 'spareBytes'>

export interface SeriesWriterComponents
  extends Pick<Server, 'state' | 'consensus' | 'pins' | 'shards'>,
    Partial<Pick<Server, 'privacy'>> {
  readonly owners?: OwnerPins
}

export const emptySeries = (id: string, keep: number): Series => ({
  id,
  revision: 0,
  keep,
  lastNumber: 0,
  versions: [],
  pending: [],
  retired: []
})

/**
 * Returns the series with new lists of versions or pending content. CIDs that drop out of both lists are moved to
 * `retired`. The state machine unpins retired content unless it is still needed.
 */
export function replaced(series: Series, next: Partial<Pick<Series, 'versions' | 'pending'>>): Series {
  const { versions = series.versions, pending = series.pending } = next
  const kept = new Set([...versions, ...pending].map(({ cid }) => cid))
  const before = [...series.retired, ...[...series.versions, ...series.pending].map(({ cid }) => cid)]
  return { ...series, versions, pending, retired: [...new Set(before)].filter((cid) => !kept.has(cid)) }
}

/**
 * Names the current version of a series as the predecessor of a new version's pin, so that the holders only walk what
 * differs. For an owner, this stays in the owner's own record, where `owners/predecessors.ts` finds it.
 */
export function asSuccessor(pin: Pin, { versions }: Series): Pin {
  const previous = versions[0]?.cid
  return previous === undefined || previous === pin.cid ? pin : { ...pin, pinUpdate: previous }
}

/**
 * Refuses pin options that conflict with the automatic removal of old versions.
 *
 * @throws {BadRequestError}
 */
export function checkSeriesOptions(options: PinOptions): void {
  if (options.protected === true)
    throw new BadRequestError(
      'a pin that is replaced by its successor cannot be protected. Protect one version with: quorate-ctl pin protect'
    )
  if (options.pinUpdate !== undefined) throw new BadRequestError('pin-update cannot be used for a version or a follow')
}

/**
 * Checks that an existing pin keeps at least as much content as `wanted`, for at least as long.
 *
 * @throws {InvalidPinError}
 */
export function checkLasting(pin: Pin, wanted: Pick<PinOptions, 'mode' | 'expireAtMs'>): void {
  const advice = `Pin it again first: quorate-ctl pin add ${pin.cid}`
  if (pin.mode === 'direct' && wanted.mode !== 'direct')
    throw new InvalidPinError(`${pin.cid} has a direct pin, which keeps only its first block. ${advice}`)
  if (pin.protected !== true && pin.expireAtMs !== undefined && pin.expireAtMs < (wanted.expireAtMs ?? Infinity))
    throw new InvalidPinError(
      `${pin.cid} has a pin that expires at ${new Date(pin.expireAtMs).toISOString()}. ${advice}`
    )
}

/**
 * Whether all retired content consists of an owner's dropped versions. These become leftovers at once, because the
 * retention of `cluster.keep_removed` would count towards the owner's quota.
 */
const retiresOnlyLeftovers = ({ id, retired, former = [] }: Series): boolean =>
  ownerIn(id) !== undefined &&
  retired.length > 0 &&
  retired.every((cid) => former.some((version) => version.cid === cid && version.untilMs > 0))

export class SeriesWriter {
  readonly state: SeriesWriterComponents['state']
  readonly #parts: SeriesWriterComponents

  constructor(components: SeriesWriterComponents) {
    this.#parts = components
    this.state = components.state
  }

  /** Catches up with the log if there is a quorum, so that the following reads of `state` are current. */
  async refresh(call: AbortOptions): Promise<void> {
    await this.#parts.pins.refresh('default', call)
  }

  /**
   * Commits a change, and retries if another write gets in first.
   *
   * @param change - reads the state and returns the change, or undefined if none is needed. It is called again for each
   *   retry
   */
  async change(
    change: () => Promise<SeriesChange | undefined> | SeriesChange | undefined,
    call: ChangeOptions
  ): Promise<void> {
    const { consensus, shards } = this.#parts
    await consensus.withLeader('commit', call, (_leader, signal) => consensus.readBarrier({ signal }))
    for (let attempt = 1; ; attempt++) {
      const changed = await change()
      if (changed === undefined) return
      const { bytes, sharedBytes, spareBytes, ...write } = changed
      const retiredShards = new Map<CidString, readonly Pin[]>()
      for (const pin of await Promise.all(write.series.retired.map((cid) => this.state.get(cid))))
        if (pin?.type === 'meta-pin') retiredShards.set(pin.cid, await shards.prepare(pin, call))
      const result = await consensus.logSeries(
        { kind: 'series-write', ...write },
        { ...call, bytes, sharedBytes, spareBytes, skipsRetention: retiresOnlyLeftovers(write.series) }
      )
      if (result.ok) {
        // If the content is sharded, `finish` gives its shards the replication of the new claim.
        if (write.pin) await shards.finish(write.pin.cid, [], call)
        for (const [root, former] of retiredShards) await shards.finish(root, former, call)
        return
      }
      if (result.code === 'TOO_MANY_CLAIMS') throw new InvalidPinError(result.message)
      // Changes are safe to repeat, so an unknown result is retried like a conflict.
      if (!['SERIES_CHANGED', 'NAME_CHANGED', 'NAME_NOT_FOUND', 'RESULT_GONE'].includes(result.code))
        throw new Error(`cannot change ${write.series.id}: ${result.message}`)
      if (attempt === MAX_ATTEMPTS) throw new ApiError('name-changed', `${result.message}. Try again`)
      await pauseOrThrow(Math.random() * LONGEST_PAUSE_MS, call.signal)
    }
  }

  /**
   * Builds the claim that a series makes on a CID.
   *
   * @throws {InvalidPinError}
   */
  async pinFor(cid: CidString, options: PinOptions, manager: 'publish' | 'follow', owner?: string): Promise<Pin> {
    const pin = await (owner === undefined ? this.#planned(cid, options) : this.#owners().claimFor(owner, cid, options))
    return { ...pin, cid, metadata: { ...pin.metadata, [MANAGED_BY]: manager } }
  }

  /**
   * Builds the claim of a follow. Whoever controls the followed name chooses the CID, so the claim is private if the
   * cluster holds that content only privately.
   */
  async followedPin(cid: CidString, options: PinOptions, owner: string | undefined, call: AbortOptions): Promise<Pin> {
    const request = { cid, options }
    const decided = await this.#parts.privacy?.decide(request, { own: undefined, source: undefined }, call)
    return await this.pinFor(cid, (decided ?? request).options, 'follow', owner)
  }

  /** Returns what a change needs to publish the claim of a series, or undefined if that claim is not private. */
  async publishing(series: Series, cid: CidString): Promise<{ pin: Pin; bytes: number | undefined } | undefined> {
    const { claim, content } = await this.#claimOf(series, cid)
    if (claim?.private !== true) return undefined
    // An owner's claim without allocations takes over those of the pin.
    return { pin: { ...withoutPrivacy(claim), ...(content && { allocations: [] }) }, bytes: content?.bytes }
  }

  /**
   * Merges a new claim with the claim that the series has on the same content, because an upload never weakens a pin.
   * The revision of the series guards against a concurrent change.
   */
  async keepingOptions(series: Series, asked: Pin, isNamed: boolean): Promise<Pin> {
    const pin = strengthened((await this.#claimOf(series, asked.cid)).claim, asked, isNamed ? 'rename' : 'keep-name')
    return { ...pin, ...(hasSameFactors(pin, asked) && { allocations: asked.allocations }) }
  }

  async #claimOf(series: Series, cid: CidString) {
    const [owner, claimant] = [ownerIn(series.id), claimantOf(series)]
    const content = owner === undefined ? undefined : await this.state.owners.content(owner, cid)
    return { content, claim: content ? ownClaim(content, claimant) : claimOf(await this.state.claims(cid), claimant) }
  }

  async #planned(cid: CidString, options: PinOptions): Promise<Pin> {
    return await this.#parts.pins.plan(withCopiesOfRoot(options, await this.state.get(cid)))
  }

  #owners(): OwnerPins {
    if (this.#parts.owners === undefined) throw new ApiError('not-ready', 'this server does not know owners')
    return this.#parts.owners
  }

  /**
   * Returns the cluster's pin of a CID, or the owner's pin if an owner is given.
   *
   * @throws {ApiError} `pin-not-found`
   */
  async pinOf(cid: CidString, owner?: string): Promise<Pin> {
    const pin = await (owner === undefined ? this.state.get(cid) : this.#owners().pinOf(owner, cid))
    if (pin === undefined) throw new ApiError('pin-not-found', `the pin of ${cid} was removed meanwhile`)
    return pin
  }
}
