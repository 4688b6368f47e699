/**
 * Manages follows on a server. It handles the requests of callers to add, list and end follows, and provides the steps
 * with which the leader's worker (`follow-updater.ts`) moves a follow to new content.
 */

import { type AbortOptions, Deadline, Lock } from '@quorate/base'
import {
  ApiError,
  BadRequestError,
  type CidString,
  type Follow,
  formatContentPath,
  type Pin,
  type PinOptions,
  parseContentPath,
  parsePeerId,
  readPinOptions,
  writePinOptions
} from '@quorate/client/api'
import type { IpfsConnector } from '@quorate/ipfs'
import type { ChangeOptions, FollowOptions, Follows, Names } from '@quorate/ports'
import { clusterClock, ownerIn } from '@quorate/rules'
import { mergeOptions } from '../../../pins/requests/pin-request.ts'
import type { FollowState, Series } from '../../../state/names/series.ts'
import { lackOfRoom } from '../../../state/names/stored-name.ts'
import {
  asSuccessor,
  checkLasting,
  checkSeriesOptions,
  emptySeries,
  replaced,
  type SeriesChange,
  type SeriesWriter
} from '../versions/series-writer.ts'

/** Maximum number of follows of the operators. Owners have separate limits. */
const MAX_FOLLOWS = 1000
export const MAX_OWNER_FOLLOWS = { each: 20, all: 1000 } as const
const MAX_PATH_CHARACTERS = 1024
const MAX_OPTIONS_CHARACTERS = 8192
const MAX_ERROR_CHARACTERS = 500
/**
 * Maximum number of IPNS keys whose sequence number a follow remembers. It is twice the longest allowed chain of names.
 */
const MAX_SEQUENCES = 64
/** The timeout for resolving a followed path, including the name lookup and fetching the blocks along the path. */
const LOOKUP_MS = 90_000

/**
 * How many bytes of the new content are also in the older content `replaces`. The follow may have moved on since this
 * was measured, so `replaces` is not necessarily its current CID.
 */
interface Shared {
  readonly replaces: CidString | undefined
  readonly sharedBytes: number
}

export type FollowSeries = Series & { readonly follow: FollowState }

export const isFollowing = (series: Series | undefined): series is FollowSeries =>
  series?.follow !== undefined && series.versions.length > 0

/** Returns the reason why a follow with this ID cannot be added, or undefined if it can. */
export function refusalOfFollow(all: ReadonlyMap<string, Series>, id: string): string | undefined {
  if (isFollowing(all.get(id))) return undefined
  const ids = [...all.values()].filter(isFollowing).map((series) => series.id)
  const owner = ownerIn(id)
  if (owner !== undefined) return lackOfRoom(ids, owner, MAX_OWNER_FOLLOWS, 'follows')
  const isFull = ids.filter((other) => ownerIn(other) === undefined).length >= MAX_FOLLOWS
  return isFull ? `the cluster follows ${MAX_FOLLOWS} paths, which is its limit` : undefined
}

/** Strips the owner from a path of the form `<owner>/ipns/…`. */
const pathIn = (which: string): string => which.slice(ownerIn(which)?.length ?? 0)

/** The result of resolving a followed path. */
interface Target {
  readonly cid: CidString
  readonly sequences: ReadonlyMap<string, bigint>
  readonly ttlMs: number
}

export interface LocalFollowsComponents {
  readonly writer: SeriesWriter
  readonly names: Pick<Names, 'resolve'>
  readonly connector: Pick<IpfsConnector, 'resolve'>
  /** Throws if the operators have denied this CID. */
  readonly refuseDenied?: (cid: CidString) => void
  /** Fetches and measures content for an owner, and then calls `claim` with its size. */
  readonly measure: (
    owner: string,
    cid: CidString,
    options: PinOptions,
    claim: (bytes: number, sharedBytes: number) => Promise<void>,
    call: AbortOptions & { readonly replaces?: CidString | undefined }
  ) => Promise<void>
}

export class LocalFollows implements Follows {
  readonly #parts: LocalFollowsComponents
  /** Adds the follows of owners one at a time, so that concurrent requests cannot exceed the limit. */
  readonly #beginning = new Lock()

  constructor(components: LocalFollowsComponents) {
    this.#parts = components
  }

  all(): FollowSeries[] {
    return [...this.#parts.writer.state.series().values()].filter(isFollowing)
  }

  get(id: string): FollowSeries | undefined {
    const series = this.#parts.writer.state.series().get(id)
    return isFollowing(series) ? series : undefined
  }

  async list(call: AbortOptions = {}): Promise<readonly Follow[]> {
    await this.#parts.writer.refresh(call)
    return this.all()
      .map(({ id, follow: { path, error }, versions: [current], pending: [next] }) => ({
        path: (ownerIn(id) ?? '') + path,
        cid: current!.cid,
        sinceMs: current!.atMs,
        next: next?.cid,
        error
      }))
      .sort((a, b) => (a.path < b.path ? -1 : 1))
  }

  async add(which: string, pinOptions: PinOptions, { stated, ...call }: FollowOptions = {}): Promise<Pin> {
    const { writer } = this.#parts
    const [id, owner, path] = [followIdOf(which), ownerIn(which), pathIn(which)]
    checkSeriesOptions(pinOptions)
    if (pinOptions.private === false)
      throw new BadRequestError(
        'a follow cannot be made public, because the name could point to private content. What it fetches from elsewhere is public anyway'
      )
    const wanted = (): PinOptions => {
      const known = this.get(id)?.follow
      return stated && known ? mergeOptions(optionsOf(known), pinOptions, stated) : pinOptions
    }
    encodeOptions(pinOptions, path)
    const checkRoom = (): void => {
      const refusal = refusalOfFollow(writer.state.series(), id)
      if (refusal !== undefined) throw new BadRequestError(`cannot follow ${path}: ${refusal}`)
    }
    checkRoom()
    const target = await this.#lookUp(path, call)
    let cid = target.cid
    const replaces = this.get(id)?.versions[0]?.cid
    const begin = async (bytes?: number, shared?: Shared): Promise<SeriesChange> => {
      const known = this.get(id)
      const before = writer.state.series().get(id) ?? emptySeries(id, 1)
      checkRoom()
      const follow = { sequences: [], error: '', ...known?.follow, path, options: encodeOptions(wanted(), path) }
      const pin = await writer.followedPin(target.cid, optionsOf(follow), owner, call)
      cid = known?.versions[0]?.cid ?? target.cid
      if (known !== undefined) {
        const series = { ...known, follow }
        const change = (await this.#towards(series, target, call, bytes, shared)) ?? { series }
        // `--private` also applies to the content that the follow has already.
        return pinOptions.private === true && change.pin === undefined ? { ...change, pin, bytes } : change
      }
      const versions = [{ number: 1, cid, atMs: clusterClock.now(), by: '' }]
      return { series: { ...replaced(before, { versions }), follow: withSequences(follow, target) }, pin, bytes }
    }
    if (owner === undefined) await writer.change(begin, call)
    else {
      const claim = (bytes: number, sharedBytes: number) =>
        this.#beginning.run(() => writer.change(() => begin(bytes, { replaces, sharedBytes }), call))
      await this.#parts.measure(owner, target.cid, wanted(), claim, { ...call, replaces })
    }
    return await writer.pinOf(cid, owner)
  }

  async end(which: string, call: ChangeOptions = {}): Promise<void> {
    const id = followIdOf(which)
    let wasFound = false
    await this.#parts.writer.change(() => {
      const series = this.get(id)
      wasFound ||= series !== undefined
      return series && { series: replaced({ ...series, versions: [] }, { pending: [] }) }
    }, call)
    if (!wasFound) throw new ApiError('pin-not-found', `no pin follows ${pathIn(which)}. See quorate-ctl pin follows`)
  }

  /**
   * Resolves the followed path. If it leads to new content, that content is pinned as the successor.
   *
   * @returns the TTL of the lookup's result, in milliseconds
   */
  async update({ id, follow, versions, pending }: FollowSeries, call: AbortOptions): Promise<number> {
    const target = await this.#lookUp(follow.path, call)
    const replaces = versions[0]?.cid
    const change = (bytes?: number, sharedBytes = 0) =>
      this.#change(id, (series) => this.#towards(series, target, call, bytes, { replaces, sharedBytes }), call)
    const owner = ownerIn(id)
    // This throws if the record is older than one seen before, so that its content is not even fetched.
    withSequences(follow, target)
    if (owner === undefined || [...versions, ...pending].some(({ cid }) => cid === target.cid)) await change()
    else await this.#parts.measure(owner, target.cid, optionsOf(follow), change, { ...call, replaces })
    return target.ttlMs
  }

  /** Makes the successor the follow's current pin. Call this only after checking that the successor has its copies. */
  async promote(id: string, cid: CidString, call: AbortOptions): Promise<void> {
    await this.#change(
      id,
      async (series) => {
        if (series.pending[0]?.cid !== cid) return undefined
        checkLasting(await this.#parts.writer.pinOf(cid, ownerIn(id)), optionsOf(series.follow))
        return {
          series: replaced(series, { versions: [{ number: 1, cid, atMs: clusterClock.now(), by: '' }], pending: [] })
        }
      },
      call
    )
  }

  /** Stores in the replicated state why the follow may be out of date, so that every peer can show the reason. */
  async report(id: string, problem: string, call: AbortOptions): Promise<void> {
    const error = problem.slice(0, MAX_ERROR_CHARACTERS).toWellFormed()
    if (this.get(id)?.follow.error === error) return
    await this.#change(id, async (series) => ({ series: { ...series, follow: { ...series.follow, error } } }), call)
  }

  /** Applies a change to a follow. Does nothing if the follow has been removed. */
  async #change(
    id: string,
    change: (series: FollowSeries) => Promise<SeriesChange | undefined>,
    call: AbortOptions
  ): Promise<void> {
    const attempt = () => {
      const series = this.get(id)
      return series && change(series)
    }
    await this.#parts.writer.change(attempt, { ...call, by: 'follow' })
  }

  /**
   * Computes the change that moves a follow towards the resolved target.
   *
   * @returns undefined if nothing needs to be committed
   */
  async #towards(
    before: FollowSeries,
    target: Target,
    call: AbortOptions,
    bytes: number | undefined,
    shared?: Shared
  ): Promise<SeriesChange | undefined> {
    const { cid } = target
    const series = { ...before, follow: withSequences(before.follow, target) }
    if (cid === (series.pending[0] ?? series.versions[0])?.cid)
      return series.follow === before.follow ? undefined : { series }
    if (cid === series.versions[0]?.cid) return { series: replaced(series, { pending: [] }) }
    const owner = ownerIn(series.id)
    // The content was not measured, because the follow changed during the lookup. The next lookup measures it.
    if (owner !== undefined && bytes === undefined) return undefined
    const claim = await this.#parts.writer.followedPin(cid, optionsOf(series.follow), owner, call)
    const pin = asSuccessor(claim, series)
    const sharedBytes = shared?.replaces === series.versions[0]?.cid ? shared?.sharedBytes : 0
    return { series: replaced(series, { pending: [{ cid, atMs: clusterClock.now() }] }), pin, bytes, sharedBytes }
  }

  /**
   * Resolves a followed path. The name is resolved by this peer even with Kubo, because Kubo does not report the
   * sequence numbers of the records.
   */
  async #lookUp(path: string, call: AbortOptions): Promise<Target> {
    using deadline = new Deadline(
      LOOKUP_MS,
      call.signal,
      () => new ApiError('ipfs-timeout', `cannot resolve ${path} within ${LOOKUP_MS / 1000} s`)
    )
    const { signal } = deadline
    const below = parseContentPath(path)
    const {
      root,
      ttlMs,
      sequences = new Map(),
      ...found
    } = await this.#parts.names.resolve(below.root, { signal, isFresh: true })
    const segments = [...found.segments, ...below.segments]
    const whole = formatContentPath({ namespace: 'ipfs', root, segments })
    const cid = segments.length === 0 ? root : await this.#parts.connector.resolve(whole, { signal })
    this.#parts.refuseDenied?.(cid)
    return { cid, sequences, ttlMs }
  }
}

/** @throws {BadRequestError} if the options are too long */
function encodeOptions(options: PinOptions, path: string): string {
  const text = writePinOptions({ ...options, name: options.name || path }).toString()
  if (text.length > MAX_OPTIONS_CHARACTERS)
    throw new BadRequestError(
      `the options of a follow have ${text.length} characters, at most ${MAX_OPTIONS_CHARACTERS} are allowed`
    )
  return text
}

const optionsOf = ({ options }: FollowState): PinOptions => readPinOptions(new URLSearchParams(options))

/**
 * Returns the ID of the follow of a path. All spellings of the same name give the same ID.
 *
 * @throws {BadRequestError}
 */
export function followIdOf(which: string): string {
  const path = pathIn(which)
  if (path.length > MAX_PATH_CHARACTERS)
    throw new BadRequestError(
      `a followed path has ${path.length} characters, at most ${MAX_PATH_CHARACTERS} are allowed`
    )
  const parts = parseContentPath(path)
  try {
    const root = parts.root.includes('.') ? parts.root.replace(/\.$/, '').toLowerCase() : parsePeerId(parts.root)
    return [ownerIn(which) ?? '', 'ipns', root, ...parts.segments].join('/')
  } catch (cause) {
    throw new BadRequestError(`${JSON.stringify(parts.root)} is neither an IPNS key, such as k51…, nor a domain`, {
      cause
    })
  }
}

/**
 * Records the sequence numbers of the target's IPNS records in the follow.
 *
 * @returns the same `follow` object if none of the numbers is new
 * @throws {ApiError} if a record is older than one seen before, whether by this leader or an earlier one
 */
function withSequences(follow: FollowState, { sequences }: Target): FollowState {
  const seen = new Map(follow.sequences)
  let isNew = false
  for (const [key, sequence] of sequences) {
    const highest = BigInt(seen.get(key) ?? -1)
    if (sequence < highest)
      throw new ApiError(
        'content-not-found',
        `the record of ${key} has the sequence number ${sequence}, and ${highest} was seen before`
      )
    isNew ||= sequence > highest
    seen.delete(key)
    seen.set(key, String(sequence))
  }
  return isNew ? { ...follow, sequences: [...seen].slice(-MAX_SEQUENCES) } : follow
}
