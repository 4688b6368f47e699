/**
 * Manages the versions of the cluster's own names on a server. Publishing takes two steps: `stage` pins the new content
 * as pending, and `switchTo` points the name at it. Between the two, `operations.ts` waits for the content's copies.
 */

import type { AbortOptions } from '@quorate/base'
import {
  ApiError,
  BadRequestError,
  type CidString,
  type NameVersions,
  type Pin,
  type PinOptions,
  versionLimits
} from '@quorate/client/api'
import type {
  OwnName,
  OwnNames,
  PublishOptions,
  StageOptions,
  SwitchOptions,
  VersionStore,
  VersionSwitch
} from '@quorate/ports'
import { clusterClock, ownerIn, withoutOwner } from '@quorate/rules'
import { cidsOf, isNamed, pointsInto, type Series } from '../../../state/names/series.ts'
import type { NameOperation } from '../../../state/names/stored-name.ts'
import { ownClaim } from '../../../state/owners/owned-content.ts'
import { ownerClaimant } from '../../../state/pins/claims.ts'
import { MAX_BY_LENGTH } from '../../../state/pins/removed-pin.ts'
import { refuseExcess, uploadedBytes } from '../../owners/index.ts'
import { ownedId } from '../own/labels.ts'
import {
  asSuccessor,
  checkLasting,
  checkSeriesOptions,
  emptySeries,
  replaced,
  type SeriesWriter
} from './series-writer.ts'

/**
 * Maximum number of pending versions of a name. Staging another one evicts the oldest, so that failed deployments
 * cannot block the name.
 */
const MAX_PENDING = 16
/** Staged content that has not been published within this time is unpinned. */
const PENDING_MS = 24 * 60 * 60_000

export interface SigningNames extends Pick<OwnNames, 'get'> {
  /** Returns the signed command that would change a name, without committing it. */
  prepare(which: string, value: string, options: PublishOptions): Promise<NameOperation>
}

export class LocalVersions implements VersionStore {
  readonly #writer: SeriesWriter
  readonly #names: SigningNames
  readonly #keepsRemoved: () => boolean

  constructor(writer: SeriesWriter, names: SigningNames, keepsRemoved = () => false) {
    this.#keepsRemoved = keepsRemoved
    this.#writer = writer
    this.#names = names
  }

  async list(which: string, call: AbortOptions = {}): Promise<NameVersions> {
    return this.#describe(await this.#names.get(which, call))
  }

  async stage(
    which: string,
    cid: CidString,
    options: PinOptions,
    { bytes, keep, parts = [], ...call }: StageOptions = {}
  ): Promise<Pin> {
    checkVersionOptions(options)
    let owner: string | undefined
    await this.#writer.change(async () => {
      const { id, label } = await this.#names.get(which, call)
      owner = ownerIn(label)
      if (owner !== undefined && bytes === undefined)
        throw new ApiError('name-changed', `the name "${label}" was given to an owner meanwhile. Try again`)
      const series = this.#seriesOf(ownedId({ id, label }))
      const claim = await this.#writer.pinFor(
        cid,
        { ...options, name: options.name || withoutOwner(label) },
        'publish',
        owner
      )
      const pin = asSuccessor(await this.#writer.keepingOptions(series, claim, options.name !== ''), series)
      const pending = [{ cid, atMs: clusterClock.now() }, ...series.pending.filter((other) => other.cid !== cid)]
      const change = { series: replaced(series, { pending: pending.slice(0, MAX_PENDING) }), pin, bytes }
      if (owner === undefined || keep === undefined) return change
      const { owners } = this.#writer.state
      const capped = (spare = 0): number => Math.min(spare, owners.all.get(owner!)?.quotaBytes ?? 0)
      const [freed, uploaded] = [
        await this.#freedBy(owner, series, { cid, keep }),
        await uploadedBytes(owners, owner, parts)
      ]
      return { ...change, spareBytes: capped(freed) + capped(uploaded) }
    }, call)
    return await this.#writer.pinOf(cid, owner)
  }

  async switchTo(which: string, to: VersionSwitch, call: SwitchOptions = {}): Promise<NameVersions> {
    const { cid } = to
    const name = await this.#names.get(which, call)
    await this.#writer.change(async () => {
      const series = this.#seriesOf(ownedId(name))
      const update = await this.#names.prepare(ownedId(name), `/ipfs/${cid}`, call)
      if (!cidsOf(series).includes(cid) || update.kind !== 'name-update')
        throw new ApiError(
          'pin-not-found',
          `${name.label} was not switched, because ${cid} was removed from its versions meanwhile`
        )
      checkLasting(await this.#writer.pinOf(cid, ownerIn(name.label)), { mode: 'recursive', expireAtMs: undefined })
      await this.#checkQuota(ownerIn(name.label), series, to)
      // A version is private if it comes from an older backup.
      const published = await this.#writer.publishing(series, cid)
      return {
        series: to.isRollback ? series : withVersion(series, to, call.by ?? ''),
        name: update.name,
        ...published
      }
    }, call)
    return this.#describe(name)
  }

  /** Returns by how much a switch lowers an owner's usage. */
  async #freedBy(owner: string, series: Series, { cid, keep }: Omit<VersionSwitch, 'isRollback'>): Promise<number> {
    const { state } = this.#writer
    // A version stays while another name points to it.
    const others = new Map(
      state
        .names()
        .entries()
        .filter(([, name]) => ownedId(name) !== series.id)
    )
    const leaving = series.versions
      .filter((other) => other.cid !== cid)
      .slice((keep || series.keep) - 1)
      .filter((other) => !isNamed(others, other.cid, series))
    const contents = this.#keepsRemoved()
      ? []
      : await Array.fromAsync(leaving, (one) => state.owners.content(owner, one.cid))
    return contents.reduce((sum, content) => sum + (content?.claims.length === 1 ? content.bytes : 0), 0)
  }

  /** A staged version may be beyond the quota (`owners/allowance.ts`), so the switch must free what was expected. */
  async #checkQuota(owner: string | undefined, series: Series, to: VersionSwitch): Promise<void> {
    if (owner === undefined || series.versions.some(({ cid }) => cid === to.cid)) return
    const { owners } = this.#writer.state
    const [content, freed] = [await owners.content(owner, to.cid), await this.#freedBy(owner, series, to)]
    if (content !== undefined && content.bytes > freed && ownClaim(content, ownerClaimant(owner)) === undefined)
      refuseExcess(owners.all.get(owner), -freed)
  }

  /**
   * Cleans up on the leader. It unpins staged content that was never published and retired content that no name points
   * to any more. It also stops tracking the versions of names that were removed.
   *
   * @param ids - the series to clean up, by default all
   */
  async tidy(call: AbortOptions, ids?: readonly string[]): Promise<void> {
    const { state } = this.#writer
    for (const id of ids ?? state.series().keys()) {
      const change = async () => {
        const series = await this.#tidied(state.series().get(id))
        return series && { series }
      }
      if ((await change()) !== undefined) await this.#writer.change(change, { ...call, by: 'publish' })
    }
  }

  /** Returns the series as it should be after the cleanup, or undefined if nothing needs to be done. */
  async #tidied(series: Series | undefined): Promise<Series | undefined> {
    if (series === undefined) return undefined
    const names = this.#writer.state.names()
    if (series.follow === undefined) {
      // If the name is gone, only its pending content is retired. Its versions stay pinned, because no newer version
      // replaces them.
      const name = names.get(withoutOwner(series.id))
      if ((name === undefined || ownedId(name) !== series.id) && cidsOf(series).length > 0) {
        const pending = series.pending.filter(({ cid }) => !series.versions.some((version) => version.cid === cid))
        return replaced({ ...series, versions: [], pending }, { pending: [] })
      }
      const pending = series.pending.filter(({ atMs }) => !clusterClock.hasPassed(atMs + PENDING_MS))
      if (pending.length < series.pending.length) return replaced(series, { pending })
    }
    if (!series.retired.every((cid) => isNamed(names, cid, series))) return series
    if (ownerIn(series.id) !== undefined) return undefined
    // `pin rm` leaves a retired CID on the list, so a later pin of that CID would get the claim of the series back.
    const pins = await Promise.all(series.retired.map((cid) => this.#writer.state.get(cid)))
    return pins.includes(undefined) ? series : undefined
  }

  #seriesOf(id: string): Series {
    return this.#writer.state.series().get(id) ?? emptySeries(id, versionLimits.defaultKeep)
  }

  #describe({ id, label, name }: OwnName): NameVersions {
    const { keep, versions, pending } = this.#seriesOf(ownedId({ id, label }))
    const value = this.#writer.state.names().get(id)?.published?.value
    return {
      name: label,
      key: name,
      keep,
      versions: versions.map(({ atMs, ...version }) => ({
        ...version,
        publishedAtMs: atMs,
        isCurrent: pointsInto(value, version.cid)
      })),
      pending: pending.map(({ cid, atMs }) => ({ cid, sinceMs: atMs }))
    }
  }
}

/**
 * Refuses pin options that a version cannot have.
 *
 * @throws {BadRequestError}
 */
export function checkVersionOptions(options: PinOptions): void {
  checkSeriesOptions(options)
  if (options.private === true) throw new BadRequestError('a version cannot be private, because its name publishes it')
  if (options.expireAtMs !== undefined || options.mode === 'direct')
    throw new BadRequestError(
      'the pin of a version cannot expire or be direct, because the name needs all of its content'
    )
}

/**
 * Makes the CID the newest version, and retires the versions beyond `keep`. If the newest version already has this CID,
 * it keeps its number.
 */
function withVersion(series: Series, { cid, keep: wanted }: VersionSwitch, by: string): Series {
  const keep = wanted || series.keep
  const [newest] = series.versions
  const version =
    newest?.cid === cid
      ? newest
      : { number: series.lastNumber + 1, cid, atMs: clusterClock.now(), by: by.slice(0, MAX_BY_LENGTH).toWellFormed() }
  const versions = [version, ...series.versions.filter((other) => other.cid !== cid)].slice(0, keep)
  const pending = series.pending.filter((other) => other.cid !== cid)
  return { ...replaced(series, { versions, pending }), keep, lastNumber: Math.max(series.lastNumber, version.number) }
}
