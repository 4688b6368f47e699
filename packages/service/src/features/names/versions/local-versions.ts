/**
 * Manages the versions of the cluster's own names on a server. Publishing takes two steps: `stage` pins the new content
 * as pending, and `switchTo` points the name at it. Between the two, `operations.ts` waits for the content's copies.
 */

import type { AbortOptions } from '@quorate/base'
import {
  ApiError,
  BadRequestError,
  type CidString,
  defaultPinOptions,
  type NameVersions,
  type Pin,
  type PinOptions,
  versionLimits
} from '@quorate/client/api'
import type {
  ChangeOptions,
  OwnName,
  OwnNames,
  PublishOptions,
  StageOptions,
  SwitchOptions,
  VersionStore,
  VersionSwitch
} from '@quorate/ports'
import { clusterClock, ownerIn, withoutOwner } from '@quorate/rules'
import type { KeptContent } from '../../../pins/trash/kept-content.ts'
import { standingsOf } from '../../../state/names/dropped-versions.ts'
import { cidsOf, isNamed, pointsInto, type Series, type Version } from '../../../state/names/series.ts'
import type { NameOperation } from '../../../state/names/stored-name.ts'
import { ownClaim } from '../../../state/owners/owned-content.ts'
import { ownerClaimant } from '../../../state/pins/claims.ts'
import { userMetadata } from '../../../state/pins/marks.ts'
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
import { droppedBy, newestFirst, type Publication, withRestored, withVersion } from './version-list.ts'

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

export interface LocalVersionsInit {
  /** Whether `cluster.keep_removed` is set. */
  readonly keepsRemoved: () => boolean
  /** Whether the cluster has the feature level at which a series lists its former versions. */
  readonly remembers: () => boolean
  readonly content: Pick<KeptContent, 'finder'>
}

export class LocalVersions implements VersionStore {
  readonly #writer: SeriesWriter
  readonly #names: SigningNames
  readonly #init: LocalVersionsInit

  constructor(writer: SeriesWriter, names: SigningNames, init: LocalVersionsInit) {
    this.#init = init
    this.#writer = writer
    this.#names = names
  }

  async list(which: string, call: AbortOptions = {}): Promise<NameVersions> {
    return await this.#describe(await this.#names.get(which, call))
  }

  async stage(
    which: string,
    cid: CidString,
    options: PinOptions,
    { bytes, keep, parts = [], isRestore, ...call }: StageOptions = {}
  ): Promise<Pin> {
    if (isRestore === true) return await this.#restore(which, cid, call)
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

  /** Stages a former version with the options that it had, on the peers that still have its content. */
  async #restore(which: string, cid: CidString, call: ChangeOptions): Promise<Pin> {
    const name = await this.#names.get(which, call)
    const series = this.#seriesOf(ownedId(name))
    // Another rollback has restored it meanwhile.
    if (series.versions.some((version) => version.cid === cid))
      return await this.#writer.pinOf(cid, ownerIn(name.label))
    const former = series.former?.filter((version) => version.cid === cid) ?? []
    const [standing] = await standingsOf(this.#writer.state, series, former)
    if (standing === undefined) throw new ApiError('pin-not-found', `${cid} is no longer a version of ${name.label}`)
    const { pin, isClaimed, bytes, version } = standing
    const cannot = `cannot restore version ${version.number} of ${name.label}`
    if (pin.type === 'meta-pin' && !isClaimed)
      throw new BadRequestError(`${cannot}, because it is sharded. Run this first: quorate-ctl pin restore ${cid}`)
    const [found] = isClaimed ? [] : await this.#init.content.finder(call)([pin])
    if (found?.content === 'collected')
      throw new ApiError('content-not-found', `${cannot}, because no peer has all of ${cid} any more. Publish it again`)
    const { replicationFactorMin, replicationFactorMax } = pin
    const options = {
      ...defaultPinOptions,
      replicationFactorMin,
      replicationFactorMax,
      name: pin.name,
      metadata: userMetadata(pin.metadata),
      userAllocations: found?.peers ?? []
    }
    return await this.stage(which, cid, options, { ...call, bytes })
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
      const how = { by: call.by ?? '', remembers: this.#init.remembers() }
      return {
        series: to.isRollback ? withRestored(series, cid) : await withVersion(this.#writer.state, series, to, how),
        name: update.name,
        ...published
      }
    }, call)
    return await this.#describe(name)
  }

  /** Returns by how much a switch lowers an owner's usage. */
  async #freedBy(owner: string, series: Series, to: Publication): Promise<number> {
    const { state } = this.#writer
    // A version stays while another name points to it.
    const others = new Map(
      state
        .names()
        .entries()
        .filter(([, name]) => ownedId(name) !== series.id)
    )
    const leaving = (await droppedBy(state, series, to)).filter((other) => !isNamed(others, other.cid, series))
    const contents =
      this.#init.keepsRemoved() && !this.#init.remembers()
        ? []
        : await Array.fromAsync(leaving, (one) => state.owners.content(owner, one.cid))
    return contents.reduce((sum, content) => sum + (content?.claims.length === 1 ? content.bytes : 0), 0)
  }

  /** A staged version may be beyond the quota (`owners/allowance.ts`), so the switch must free what was expected. */
  async #checkQuota(owner: string | undefined, series: Series, to: VersionSwitch): Promise<void> {
    if (owner === undefined || series.versions.some(({ cid }) => cid === to.cid)) return
    const { owners } = this.#writer.state
    const content = await owners.content(owner, to.cid)
    const freed = to.isRollback ? 0 : await this.#freedBy(owner, series, to)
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
      // replaces them. Its dropped versions become ordinary entries of the trash.
      const name = names.get(withoutOwner(series.id))
      if (
        (name === undefined || ownedId(name) !== series.id) &&
        cidsOf(series).length + (series.former?.length ?? 0) > 0
      ) {
        const pending = series.pending.filter(({ cid }) => !series.versions.some((version) => version.cid === cid))
        return replaced({ ...series, versions: [], pending, former: undefined }, { pending: [] })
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

  async #describe({ id, label, name }: OwnName): Promise<NameVersions> {
    const series = this.#seriesOf(ownedId({ id, label }))
    const { keep, pending } = series
    const value = this.#writer.state.names().get(id)?.published?.value
    const standings = await standingsOf(this.#writer.state, series)
    const shown = ({ number, cid, atMs, by }: Version) => ({ number, cid, publishedAtMs: atMs, by })
    const listed = (version: Version, isPinned: boolean) => ({
      ...shown(version),
      isCurrent: pointsInto(value, version.cid),
      isPinned
    })
    const pinned = standings.flatMap(({ kind, version }) => (kind === 'pinned' ? listed(version, true) : []))
    const dropped = standings.filter(({ kind }) => kind === 'dropped')
    return {
      name: label,
      key: name,
      keep,
      versions: [...series.versions.map((version) => listed(version, false)), ...pinned.sort(newestFirst)],
      dropped: dropped.map(({ version, untilMs }) => ({ ...shown(version), keptUntilMs: untilMs })).sort(newestFirst),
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
