/** Applies the commands that change the versions of a name or a follow (`series.ts`), and the claims that follow from them. `pin-writes.ts` calls it. */

import type { CidString, Pin } from '@quorate/client/api'
import type { Claim, Holder } from '@quorate/ports'
import type { BatchAccess, Step, Stored } from './batch-access.ts'
import { type ClaimedPin, claimOf, handedOver, isOfOperators, isOfOwner } from './claims.ts'
import { erasedMessage } from './erase-ops.ts'
import { isManaged } from './marks.ts'
import { OUTCOME, type Performed } from './op-results.ts'
import type { ClaimScope, OpErrorCode } from './ops.ts'
import { missing, type OwnerWrites } from './owner-writes.ts'
import {
  cidsOf,
  encodeSeries,
  holderOf,
  isEmpty,
  isNamed,
  listedBy,
  type Series,
  type SeriesWrite,
  seriesWith,
  withoutPin
} from './series.ts'
import { SERIES_PREFIX } from './state-store.ts'

/** What a series needs of the pins in the same batch. */
interface PinAccess {
  read(step: Step, cid: CidString): Stored | undefined
  claim(step: Step, pin: Pin): Performed
  change(step: Step, before: Stored, after: ClaimedPin): void
  release(step: Step, before: Stored, hasEnded: (claim: Pick<Claim, 'holder'>) => boolean): void
  ended(step: Step): Performed
  failed(step: Step, code: OpErrorCode, message: string): Performed
}

export class SeriesWrites {
  /** By ID. Each change replaces the map. */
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

  write(step: Step, { series, pin, name }: SeriesWrite): Performed {
    if (isOfOwner({ holder: holderOf(series) }))
      return this.#pins.failed(step, 'INVALID_CLAIM', `${series.id} belongs to an owner, and the command does not`)
    const before = this.all.get(series.id)
    if ((before?.revision ?? 0) !== series.revision)
      return this.#pins.failed(step, 'SERIES_CHANGED', `${series.id} was changed at the same time`)
    // Before the name changes, so that it does not point to content that is refused.
    if (pin !== undefined && this.#batch.isErased(pin.cid))
      return this.#pins.failed(step, 'CONTENT_ERASED', erasedMessage(pin.cid))
    const renamed = name && this.#batch.changeName(step.index, { kind: 'name-update', name }).result
    if (renamed?.ok === false) return this.#pins.failed(step, renamed.code, renamed.message)
    if (pin !== undefined && (step.scope !== undefined || this.#pins.read(step, pin.cid) === undefined)) {
      const claimed = this.#pins.claim(step, pin)
      if (!claimed.result.ok) return claimed
    }
    if (step.scope === undefined) this.#retirePins(step, series)
    else this.#retireClaims(step, series, before, step.scope.holder)
    return this.#pins.ended(step)
  }

  /** A claim stays while a name points to its content. The operators take it over if the pin is protected, or if the series ends without a successor. */
  #retireClaims(step: Step, series: Series, before: Series | undefined, holder: Holder): void {
    const needed = cidsOf(series)
    // Read before the series changes, because it says who claims a pin of an earlier feature level.
    const unneeded = [...new Set([before ?? series, series].flatMap(listedBy))]
      .filter((cid) => !needed.includes(cid))
      .flatMap((cid) => this.#pins.read(step, cid) ?? [])
      .filter((stored) => claimOf(stored, holder) !== undefined)
    const retired = unneeded
      .map(({ pin }) => pin.cid)
      .filter((cid) => series.retired.includes(cid) && isNamed(this.#batch.names(), cid, series))
    this.#setSeries(step, { ...series, retired })
    for (const stored of unneeded) {
      const { cid } = stored.pin
      if (retired.includes(cid)) continue
      if (series.retired.includes(cid) && stored.pin.protected !== true)
        this.#pins.release(step, stored, (claim) => claim.holder === holder)
      else this.#pins.change(step, stored, handedOver(stored, holder))
    }
  }

  /** Without claims, a pin is removed if it has the mark of a series, and no series or name needs it. */
  #retirePins(step: Step, series: Series): void {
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

  #setSeries({ index }: Step, changed: Series): void {
    const series = { ...changed, revision: index }
    const record = encodeSeries(series)
    const all = new Map(this.all)
    if (isEmpty(series)) all.delete(series.id)
    else all.set(series.id, series)
    this.all = all
    this.#batch.set(SERIES_PREFIX + series.id, isEmpty(series) ? undefined : record)
    this.#batch.chain(index, OUTCOME.series, record)
  }

  /** As `write` and `#retireClaims`, but the owner's own pin takes a claim over, and a protection keeps none. */
  writeOwned(owner: string, step: Step, scope: ClaimScope, { series, pin, name }: SeriesWrite): Performed {
    const { holder, bytes, sharedBytes, replaces: takesOver } = scope
    const before = this.all.get(series.id)
    if ((before?.revision ?? 0) !== series.revision)
      return this.#pins.failed(step, 'SERIES_CHANGED', `${series.id} was changed at the same time`)
    const needed = cidsOf(series)
    if (needed.length > 0 && this.#owners.get(owner) === undefined)
      return this.#pins.failed(step, 'OWNER_NOT_FOUND', missing(owner).message)
    // Before the name changes, so that it does not point to content that is refused.
    const replaces = sharedBytes === undefined ? undefined : series.versions[0]?.cid
    const planned =
      pin && this.#owners.planClaim(step, owner, holder, { pin, bytes, replaces, sharedBytes }, { takesOver })
    if (planned !== undefined && 'code' in planned) return this.#pins.failed(step, planned.code, planned.message)
    const renamed = name && this.#batch.changeName(step.index, { kind: 'name-update', name }).result
    if (renamed?.ok === false) return this.#pins.failed(step, renamed.code, renamed.message)
    planned?.write()
    const unneeded = [...new Set([before ?? series, series].flatMap(listedBy))].filter(
      (cid) => !needed.includes(cid) && this.#owners.has(owner, holder, cid)
    )
    const retired = unneeded.filter((cid) => series.retired.includes(cid) && isNamed(this.#batch.names(), cid, series))
    this.#setSeries(step, { ...series, retired })
    for (const cid of unneeded) {
      if (!series.retired.includes(cid)) this.#owners.handOver(step, owner, holder, cid)
      else if (!retired.includes(cid)) this.#owners.unpin(step, owner, holder, cid)
    }
    return this.#pins.ended(step)
  }

  /** Takes a CID out of each series whose claim on it has ended. */
  leave(step: Step, cid: CidString, hasEnded: (holder: Holder) => boolean): void {
    for (const series of seriesWith(this.all, cid))
      if (hasEnded(holderOf(series)) && cidsOf(series).includes(cid)) this.#setSeries(step, withoutPin(series, cid))
  }
}
