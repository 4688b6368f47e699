/**
 * Applies the commands that change a series (`series.ts`), and adds or removes the claims of the series accordingly.
 * Called by `pin-writes.ts`.
 */

import type { CidString, Pin } from '@quorate/client/api'
import type { Claim, Claimant } from '@quorate/ports'
import type { BatchAccess, CommandContext, StoredPin } from '../log/batch-access.ts'
import { type CommandOutcome, OUTCOME } from '../log/op-results.ts'
import type { ClaimScope, OpErrorCode } from '../log/ops.ts'
import { missing, type OwnerWrites } from '../owners/owner-writes.ts'
import { type ClaimedPin, claimOf, handedOver, isOfOperators, isOfOwner } from '../pins/claims.ts'
import { isManaged } from '../pins/marks.ts'
import { SERIES_PREFIX } from '../store/state-store.ts'
import { erasedMessage } from '../takedown/erase-ops.ts'
import {
  cidsOf,
  claimantOf,
  encodeSeries,
  isEmpty,
  isNamed,
  listedBy,
  type Series,
  type SeriesWrite,
  seriesWith,
  withoutPin
} from './series.ts'

/** The operations on pins that a series command uses within its batch. */
interface PinAccess {
  read(step: CommandContext, cid: CidString): StoredPin | undefined
  claim(step: CommandContext, pin: Pin): CommandOutcome
  change(step: CommandContext, before: StoredPin, after: ClaimedPin): void
  release(step: CommandContext, before: StoredPin, hasEnded: (claim: Pick<Claim, 'claimant'>) => boolean): void
  ended(step: CommandContext): CommandOutcome
  failed(step: CommandContext, code: OpErrorCode, message: string): CommandOutcome
}

export class SeriesWrites {
  /** All series, by ID. Each change replaces the map. */
  all: ReadonlyMap<string, Series>
  readonly #batch: BatchAccess
  readonly #pins: PinAccess
  readonly #owners: OwnerWrites

  constructor(batch: BatchAccess, pins: PinAccess, owners: OwnerWrites, all: ReadonlyMap<string, Series>) {
    this.#batch = batch
    this.#pins = pins
    this.#owners = owners
    this.all = all
  }

  write(step: CommandContext, { series, pin, name }: SeriesWrite): CommandOutcome {
    if (isOfOwner({ claimant: claimantOf(series) }))
      return this.#pins.failed(step, 'INVALID_CLAIM', `${series.id} belongs to an owner, and the command does not`)
    const before = this.all.get(series.id)
    if ((before?.revision ?? 0) !== series.revision)
      return this.#pins.failed(step, 'SERIES_CHANGED', `${series.id} was changed at the same time`)
    // Check this before updating the name, so that the name never points to content whose claim is refused.
    if (pin !== undefined && this.#batch.isErased(pin.cid))
      return this.#pins.failed(step, 'CONTENT_ERASED', erasedMessage(pin.cid))
    const renamed = name && this.#batch.changeName(step.index, { kind: 'name-update', name }).result
    if (renamed?.ok === false) return this.#pins.failed(step, renamed.code, renamed.message)
    if (pin !== undefined && (step.scope !== undefined || this.#pins.read(step, pin.cid) === undefined)) {
      const claimed = this.#pins.claim(step, pin)
      if (!claimed.result.ok) return claimed
    }
    if (step.scope === undefined) this.#retirePins(step, series)
    else this.#retireClaims(step, series, before, step.scope.claimant)
    return this.#pins.ended(step)
  }

  /**
   * Stores the series, and removes its claims on content that it does not need any more. A claim on retired content
   * stays while a name points to that content. A claim is transferred to the operators if the pin is protected, or if
   * the series drops the CID without retiring it, as when it ends without a successor.
   */
  #retireClaims(step: CommandContext, series: Series, before: Series | undefined, claimant: Claimant): void {
    const needed = cidsOf(series)
    // Read the pins before the series changes. For a pin that was stored before claims existed, the claims are derived
    // from the series.
    const unneeded = [...new Set([before ?? series, series].flatMap(listedBy))]
      .filter((cid) => !needed.includes(cid))
      .flatMap((cid) => this.#pins.read(step, cid) ?? [])
      .filter((stored) => claimOf(stored, claimant) !== undefined)
    const retired = unneeded
      .map(({ pin }) => pin.cid)
      .filter((cid) => series.retired.includes(cid) && isNamed(this.#batch.names(), cid, series))
    this.#setSeries(step, { ...series, retired })
    for (const stored of unneeded) {
      const { cid } = stored.pin
      if (retired.includes(cid)) continue
      if (series.retired.includes(cid) && stored.pin.protected !== true)
        this.#pins.release(step, stored, (claim) => claim.claimant === claimant)
      else this.#pins.change(step, stored, handedOver(stored, claimant))
    }
  }

  /**
   * The counterpart of `#retireClaims` below feature level 8, where there are no claims. A retired pin is removed if it
   * has the `MANAGED_BY` mark, is not protected, and no series or name needs it.
   */
  #retirePins(step: CommandContext, series: Series): void {
    const all = new Map(this.all).set(series.id, series)
    const isNeeded = (cid: CidString): boolean => seriesWith(all, cid).some((other) => cidsOf(other).includes(cid))
    const unneeded = [...new Set(series.retired)]
      .flatMap((cid) => this.#pins.read(step, cid) ?? [])
      .filter(({ pin }) => !isNeeded(pin.cid) && pin.protected !== true && isManaged(pin))
    const retired = unneeded.map(({ pin }) => pin.cid).filter((cid) => isNamed(this.#batch.names(), cid, series))
    this.#setSeries(step, { ...series, retired })
    for (const stored of unneeded)
      if (!retired.includes(stored.pin.cid)) this.#pins.release(step, stored, isOfOperators)
  }

  #setSeries({ index }: CommandContext, changed: Series): void {
    const series = { ...changed, revision: index }
    const record = encodeSeries(series)
    const all = new Map(this.all)
    if (isEmpty(series)) all.delete(series.id)
    else all.set(series.id, series)
    this.all = all
    this.#batch.set(SERIES_PREFIX + series.id, isEmpty(series) ? undefined : record)
    this.#batch.chain(index, OUTCOME.series, record)
  }

  /**
   * Like `write`, but for the series of an owner. There are two differences from `#retireClaims`: a claim is
   * transferred to the owner's own pin instead of the operators, and the protection of a pin does not prevent the
   * removal of a claim.
   */
  writeOwned(
    owner: string,
    step: CommandContext,
    scope: ClaimScope,
    { series, pin, name }: SeriesWrite
  ): CommandOutcome {
    const { claimant, bytes, sharedBytes, spareBytes, replaces: takesOver } = scope
    const before = this.all.get(series.id)
    if ((before?.revision ?? 0) !== series.revision)
      return this.#pins.failed(step, 'SERIES_CHANGED', `${series.id} was changed at the same time`)
    const needed = cidsOf(series)
    if (needed.length > 0 && this.#owners.get(owner) === undefined)
      return this.#pins.failed(step, 'OWNER_NOT_FOUND', missing(owner).message)
    // Check the claim before updating the name, so that the name never points to content whose claim is refused.
    const replaces = sharedBytes === undefined ? undefined : series.versions[0]?.cid
    const planned =
      pin &&
      this.#owners.planClaim(step, owner, claimant, { pin, bytes, replaces, sharedBytes, spareBytes }, { takesOver })
    if (planned !== undefined && 'code' in planned) return this.#pins.failed(step, planned.code, planned.message)
    const renamed = name && this.#batch.changeName(step.index, { kind: 'name-update', name }).result
    if (renamed?.ok === false) return this.#pins.failed(step, renamed.code, renamed.message)
    planned?.write()
    const unneeded = [...new Set([before ?? series, series].flatMap(listedBy))].filter(
      (cid) => !needed.includes(cid) && this.#owners.has(owner, claimant, cid)
    )
    const retired = unneeded.filter((cid) => series.retired.includes(cid) && isNamed(this.#batch.names(), cid, series))
    this.#setSeries(step, { ...series, retired })
    for (const cid of unneeded) {
      if (!series.retired.includes(cid)) this.#owners.handOver(step, owner, claimant, cid)
      else if (!retired.includes(cid)) this.#owners.unpin(step, owner, claimant, cid)
    }
    return this.#pins.ended(step)
  }

  /** Removes a CID from each series whose claim on it has been removed. */
  leave(step: CommandContext, cid: CidString, hasEnded: (claimant: Claimant) => boolean): void {
    for (const series of seriesWith(this.all, cid))
      if (hasEnded(claimantOf(series)) && cidsOf(series).includes(cid)) this.#setSeries(step, withoutPin(series, cid))
  }
}
