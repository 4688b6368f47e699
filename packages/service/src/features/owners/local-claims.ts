/**
 * Reads and changes the claims of owners on a server. For each request to pin, it builds the claim, allocates peers and
 * commits the result.
 */

import { type AbortOptions, asError, errorMessage, FairSlots, Wakeup } from '@quorate/base'
import {
  ApiError,
  type CidString,
  type PeerIdString,
  type Pin,
  type PinOptions,
  type TrashOutcome,
  type TrashSelection
} from '@quorate/client/api'
import type {
  OwnedChange,
  OwnedPin,
  OwnerClaims,
  OwnerRequest,
  OwnersApi,
  PageOptions,
  PendingClaims,
  ReadConsistency,
  RemovalOptions,
  WarnOptions
} from '@quorate/ports'
import type { WriteOptions } from '../../cluster/consensus/raft-consensus.ts'
import { isExpired } from '../../pins/requests/local-pins.ts'
import { privacyWarning } from '../../pins/requests/pin-privacy.ts'
import { labelledLike, overruled } from '../../pins/requests/upload-request.ts'
import { whyNotReplaced } from '../../pins/requests/why.ts'
import { failure, isSelected, renewed } from '../../pins/trash/local-trash.ts'
import { PIN_REQUESTS_LEVEL, SAFE_DEFAULTS_LEVEL } from '../../state/feature-levels.ts'
import { splitBatch } from '../../state/log/ops.ts'
import {
  adding,
  listedPin,
  noContent,
  type OwnedContent,
  type OwnedTrashEntry,
  ownClaim,
  usageOf
} from '../../state/owners/owned-content.ts'
import { storedBytesOf, storedExcessOf } from '../../state/owners/owner-bounds.ts'
import type { NewClaim } from '../../state/owners/owner-ops.ts'
import { visibleEntry } from '../../state/owners/owners-state.ts'
import { excessOf, NO_USAGE, withUsage } from '../../state/owners/stored-owner.ts'
import { ownerClaimant } from '../../state/pins/claims.ts'
import { LINEAGE, MANAGED_BY } from '../../state/pins/marks.ts'
import { changesOf } from '../../state/pins/option-merge.ts'
import { encodePin } from '../../state/pins/pin-codec.ts'
import { approximateBytes } from '../../state/pins/recent-list.ts'
import { strengthened } from '../../state/pins/upload-merge.ts'
import type { ServerParts } from '../feature.ts'
import { refuseExcess } from './allowance.ts'
import type { OwnerLog } from './owner-log.ts'
import type { OwnerRequests, Requester } from './owner-request.ts'

/** Maximum size of the changes buffered for one reader. Beyond it, the buffer is replaced by a `restored` event. */
const MAX_UNREAD_BYTES = 256 * 1024
/**
 * Number of pins that are read concurrently. A request of a few bytes can refer to a pin with 64 KiB of metadata, so
 * the pins are read in groups, and one call stops reading after `MAX_READ_BYTES`.
 */
const READ_AT_ONCE = 16
const MAX_READ_BYTES = 2 * 1024 * 1024
/** Calls that process more bytes of names, metadata and origins than this run one at a time. */
const HEAVY_BYTES = 256 * 1024

export interface LocalOwnerClaimsComponents
  extends Pick<ServerParts, 'state' | 'consensus' | 'pins' | 'keptContent'>,
    Partial<Pick<ServerParts, 'privacy'>> {
  readonly log: OwnerLog
  readonly owners: Pick<OwnersApi, 'get'>
  readonly requests: OwnerRequests
}

const textBytes = ({ name, metadata, origins }: PinOptions): number => approximateBytes([name, metadata, origins])

const textBytesIn = (content: OwnedContent | undefined): number =>
  [...(content?.claims ?? []), content?.request, content?.removed].reduce(
    (sum, part) => sum + (part ? textBytes(part.pin) : 0),
    0
  )

const tooMuchToRead = (cid: CidString): Error =>
  new ApiError(
    'too-large',
    `cannot pin ${cid}: the pins before it in this request have too much metadata. Send fewer at a time`
  )

export class LocalOwnerClaims implements OwnerClaims {
  readonly #parts: LocalOwnerClaimsComponents
  readonly #heavy = new FairSlots(1, 1)

  constructor(components: LocalOwnerClaimsComponents) {
    this.#parts = components
  }

  get(owner: string, cid: CidString): Promise<OwnedPin | undefined> {
    return this.#parts.state.owners.pin(owner, cid)
  }

  async *pages(
    owner: string,
    { consistency = 'local', ...call }: PageOptions & { readonly consistency?: ReadConsistency } = {}
  ): AsyncGenerator<readonly OwnedPin[]> {
    await this.#parts.pins.refresh(consistency, call)
    yield* this.#parts.state.owners.pages(owner, call)
  }

  async claim(
    name: string,
    requests: readonly OwnerRequest[],
    { warn, ...call }: WriteOptions & WarnOptions = {}
  ): Promise<readonly (OwnedPin | Error)[]> {
    const { consensus, owners, state } = this.#parts
    // These requests are merged with the existing pin. Catch up first, or a pin that another peer has just acknowledged
    // would be overwritten. A replacement must also see a name that has just been published.
    // For 0.26.0: it cannot merge an upload while it applies the command, so this server merges it with what it knows.
    const mergesHere = requests.some(({ upload }) => upload !== undefined) && !consensus.hasLevel(SAFE_DEFAULTS_LEVEL)
    if (mergesHere || requests.some(({ stated, replaces }) => (stated ?? replaces) !== undefined))
      await consensus.readBarrier({ ...call, isForWrite: true })
    const owner = await owners.get(name, call)
    using turn = new DisposableStack()
    let isHeavy = false
    const weigh = async (bytes: number): Promise<void> => {
      if (isHeavy || bytes <= HEAVY_BYTES) return
      isHeavy = true
      turn.defer(await this.#heavy.acquire(name))
    }
    const { found, count } = await this.#readFor(name, requests, weigh)
    /** The pins prepared so far in this call. A later request for the same CID builds on the earlier one. */
    const asked = new Map<CidString, Pin>()
    let copiedBytes = 0
    const staying = requests.map(({ replaces }) => replaces && whyNotReplaced(state, replaces, name))
    const decided = await Promise.all(
      requests.map((request, at) =>
        at < count ? this.#withPrivacy(name, request, found, call).catch(asError) : request
      )
    )
    const prepared = decided.map((given, at): NewClaim | Error | undefined => {
      if (given instanceof Error) return given
      const request = staying[at] === undefined ? given : { ...given, replaces: undefined }
      const { cid, options } = request
      if (at >= count || copiedBytes > MAX_READ_BYTES) return tooMuchToRead(cid)
      const [content, holders] = found.get(cid)!
      const source = options.pinUpdate === undefined ? undefined : found.get(options.pinUpdate)![0]
      try {
        const known = { content, source, holders, earlier: asked.get(cid), mergesHere, stated: requests[at]!.stated }
        const claim = this.#prepare(owner, request, known)
        const excess = claim && content === undefined ? this.#recordExcess(name, claim) : undefined
        if (excess !== undefined) return excess
        if (claim !== undefined && claim.isUnpinned !== true) asked.set(cid, claim.pin)
        // Count the text that was copied from stored pins instead of sent in the request, because each result keeps its
        // own copy.
        copiedBytes += Math.max(0, (claim ? textBytes(claim.pin) : textBytesIn(content)) - textBytes(options))
        return claim
      } catch (error) {
        return asError(error)
      }
    })
    const claims = prepared.filter((claim): claim is NewClaim => claim !== undefined && !(claim instanceof Error))
    await weigh(copiedBytes)
    call.signal?.throwIfAborted()
    const refusals = (await this.#commit(name, claims, call)).values()
    const outcomes = prepared.map((claim) =>
      claim === undefined || claim instanceof Error ? claim : (refusals.next().value ?? claim)
    )
    for (const [at, claim] of outcomes.entries()) {
      if (claim === undefined || claim instanceof Error || claim.isUnpinned === true) continue
      const [content] = found.get(claim.pin.cid)!
      const own = content && ownClaim(content, ownerClaimant(name))
      // Only the owner's own versions and follows are named as a reason why the content stays public.
      const all = content && listedPin(adding(content, { claimant: ownerClaimant(name), pin: claim.pin }, 0))
      const { options, upload } = requests[at]!
      const privacy = privacyWarning(options, upload !== undefined, own, claim.pin, all)
      const warnings = [
        upload && content && overruled(options, strengthened(own, claim.pin, upload)),
        privacy,
        staying[at]
      ].filter(Boolean)
      if (warnings.length > 0) warn?.(warnings.join('. '), claim.pin.cid)
    }
    return await Promise.all(outcomes.map((outcome, at) => this.#resultOf(name, requests[at]!.cid, outcome, found)))
  }

  /** Decides whether a claim is private. An upload without a pin is private only if it says so. */
  async #withPrivacy(
    owner: string,
    request: OwnerRequest,
    found: ReadonlyMap<CidString, readonly [OwnedContent | undefined, unknown]>,
    call: AbortOptions
  ): Promise<OwnerRequest> {
    const { privacy, state } = this.#parts
    const { cid, options, replaces, isUnpinned } = request
    if (privacy === undefined || (isUnpinned === true && options.private !== true)) return request
    const [content] = found.get(cid)!
    const own =
      isUnpinned === true ? undefined : content && (content.request?.pin ?? ownClaim(content, ownerClaimant(owner)))
    const earlier = options.pinUpdate ?? replaces
    const source = earlier === undefined ? undefined : (await state.owners.pin(owner, earlier))?.pin
    return await privacy.decide(request, { own, source, isUpload: request.upload !== undefined }, call)
  }

  /**
   * Returns an error if the pin's record would exceed the owner's limits. The state machine makes the final decision,
   * but a large pin would take up space in the log even if it is then refused.
   */
  #recordExcess(name: string, { pin, bytes = 0, replaces, isUnpinned }: NewClaim): Error | undefined {
    const owner = this.#parts.state.owners.all.get(name)
    if (owner === undefined || replaces !== undefined) return undefined
    const content = { ...noContent(name, pin.cid), bytes, request: { pin, error: '' } }
    const usage = usageOf(content)
    const excess =
      excessOf(owner, withUsage(owner, NO_USAGE, { ...NO_USAGE, recordBytes: usage.recordBytes }), 0) ??
      storedExcessOf(owner, storedBytesOf(content), isUnpinned === true)
    return excess === undefined ? undefined : new ApiError('over-quota', excess)
  }

  /**
   * Reads the owner's records and the current holders for the CIDs in the requests, until `MAX_READ_BYTES` is exceeded.
   *
   * @returns the data by CID in `found`, and in `count` the number of requests, from the start, whose data was read
   */
  async #readFor(owner: string, requests: readonly OwnerRequest[], weigh: (bytes: number) => Promise<void>) {
    const found = new Map<CidString, readonly [OwnedContent | undefined, readonly PeerIdString[]]>()
    let [count, bytes] = [0, 0]
    while (count < requests.length && bytes <= MAX_READ_BYTES) {
      const some = requests.slice(count, count + READ_AT_ONCE)
      const cids = new Set(some.flatMap(({ cid, options }) => [cid, options.pinUpdate ?? cid]))
      const reads = [...cids.difference(found)].map(async (cid) => {
        const known = await Promise.all([this.#parts.state.owners.content(owner, cid), this.#holdersOf(cid)])
        bytes += textBytesIn(known[0])
        found.set(cid, known)
      })
      await Promise.all(reads)
      count += some.length
      await weigh(bytes)
    }
    return { found, count }
  }

  /**
   * Builds the claim for one request.
   *
   * @returns undefined if the request does not change the existing pin
   */
  #prepare(
    owner: Requester,
    request: OwnerRequest,
    known: {
      readonly content: OwnedContent | undefined
      readonly source: OwnedContent | undefined
      readonly holders: readonly PeerIdString[]
      readonly earlier: Pin | undefined
      readonly mergesHere: boolean
      /** The options that the caller has stated. The decision about the privacy may have changed those of `request`. */
      readonly stated: OwnerRequest['stated']
    }
  ): NewClaim | undefined {
    const { requests } = this.#parts
    const { bytes, isUnpinned, replaces, placed, stated, upload } = request
    const { content, source, holders, earlier } = known
    const pinned = content && ownClaim(content, ownerClaimant(owner.name))
    const own = isUnpinned === true ? undefined : (earlier ?? content?.request?.pin ?? pinned)
    if (stated?.length === 0 && replaces === undefined && own !== undefined && own === pinned && !isExpired(own))
      return undefined
    const mayBeBeyondQuota = content?.claims.some(
      ({ pin: { metadata } }) => metadata[LINEAGE] === 'upload' || metadata[MANAGED_BY] === 'publish'
    )
    if (mayBeBeyondQuota && pinned === undefined) refuseExcess(this.#parts.state.owners.all.get(owner.name), 0)
    // If the CID is only pinned as a version, the new pin inherits that version's options but not its expiry. The
    // operators' pins behave the same way.
    const version = stated === undefined || content === undefined ? undefined : listedPin(content)
    const base = own ?? (version && { ...version, expireAtMs: undefined })
    const pin = requests.prepare(owner, request, base, source && (listedPin(source) ?? source.request?.pin))
    const asked = upload && own === undefined ? labelledLike(content && listedPin(content), pin, upload) : pin
    const merged = upload === undefined ? asked : strengthened(own, asked, upload)
    // Only an upload's own minimum can refuse it. If peers are missing for a higher one, the upload reports that.
    const isLenient = requests.asksForAll(request.options) || merged.replicationFactorMin !== pin.replicationFactorMin
    // Allocate even if the pin will be pending, so that a shortage of peers is reported at once.
    const { allocations } = requests.allocated(merged, holders, { placed, isLenient })
    const isMeasured = bytes !== undefined || (content?.claims.length ?? 0) > 0
    const sent = { ...(known.mergesHere ? merged : asked), allocations: isMeasured ? allocations : [] }
    const { stated: given } = known
    const isMerged = given !== undefined && !isUnpinned && (replaces ?? upload) === undefined
    if (isMerged && this.#parts.consensus.hasLevel(PIN_REQUESTS_LEVEL))
      return { pin: sent, bytes, changes: changesOf({ ...request, stated: given }, own, sent) }
    return { pin: sent, bytes, isUnpinned, replaces, ...(upload && !known.mergesHere && { upload }) }
  }

  /**
   * Commits claims, split into several commands if they are too large for one. A client's request is never split,
   * because each command needs its own session number and the request has only one. Its pins always fit into one
   * command.
   */
  async #commit(
    owner: string,
    claims: readonly NewClaim[],
    call: WriteOptions
  ): Promise<readonly (Error | undefined)[]> {
    const { log } = this.#parts
    if (call.stamp !== undefined) return await log.claim(owner, claims, call)
    const refusals: (Error | undefined)[] = []
    // Commit the batches one after another, because a later claim may be about the same CID.
    for (const { length } of splitBatch(claims.map(({ pin }) => encodePin(pin))))
      refusals.push(...(await log.claim(owner, claims.slice(refusals.length, refusals.length + length), call)))
    return refusals
  }

  async #resultOf(
    owner: string,
    cid: CidString,
    outcome: NewClaim | Error | undefined,
    before: ReadonlyMap<CidString, readonly [OwnedContent | undefined, unknown]>
  ): Promise<OwnedPin | Error> {
    if (outcome instanceof Error) return outcome
    const present = outcome?.isUnpinned === true ? undefined : await this.get(owner, cid)
    if (present !== undefined) return present
    // The claim is either for an upload without a pin, which is never listed, or it has been removed since the commit.
    const content = before.get(cid)![0]
    const { pin, bytes } = outcome ?? { pin: listedPin(content!)!, bytes: content!.bytes }
    return { pin, state: bytes === undefined ? 'pending' : 'pinned', bytes: bytes ?? 0, error: '' }
  }

  async #holdersOf(cid: CidString): Promise<readonly PeerIdString[]> {
    return (await this.#parts.state.get(cid))?.allocations ?? []
  }

  /** Prepares an owner's claim for a version or a follow. `series-writer.ts` commits it. */
  async ofSeries(owner: string, cid: CidString, options: PinOptions): Promise<Pin> {
    const { owners, requests } = this.#parts
    return requests.ofSeries(await owners.get(owner), cid, options, await this.#holdersOf(cid))
  }

  release(owner: string, cid: CidString, call: RemovalOptions = {}): Promise<Pin> {
    return this.#parts.consensus.logUnpin(cid, { ...call, claimant: ownerClaimant(owner) })
  }

  trashed(owner: string, selection: TrashSelection, call: PageOptions = {}): AsyncIterable<readonly OwnedTrashEntry[]> {
    return this.#selected(owner, selection, 'default', call)
  }

  async *#selected(
    owner: string,
    selection: TrashSelection,
    consistency: ReadConsistency,
    call: PageOptions
  ): AsyncGenerator<readonly OwnedTrashEntry[]> {
    const { state, pins } = this.#parts
    await pins.refresh(consistency, call)
    async function* named(cids: CidString[]): AsyncGenerator<readonly OwnedTrashEntry[]> {
      while (cids.length > 0) {
        const found = await Promise.all(cids.splice(0, READ_AT_ONCE).map((cid) => state.owners.content(owner, cid)))
        yield found.flatMap((one) => visibleEntry(one) ?? [])
      }
    }
    const pages = selection.cids.length > 0 ? named([...new Set(selection.cids)]) : state.owners.trashPages(owner, call)
    for await (const page of pages) yield page.filter((entry) => isSelected(entry, selection))
  }

  async *restore(
    name: string,
    selection: TrashSelection,
    call: AbortOptions = {}
  ): AsyncGenerator<readonly TrashOutcome[]> {
    const { owners, requests, keptContent } = this.#parts
    const find = keptContent.finder(call)
    const unseen = new Set(selection.cids)
    for await (const entries of this.#selected(name, selection, 'linearizable', call)) {
      const owner = await owners.get(name, call)
      const found = await find(entries.map(({ pin }) => pin))
      const claims = new Map<number, NewClaim>()
      const outcomes = entries.map(({ pin: removed, bytes }, at): TrashOutcome => {
        const { cid } = removed
        const { content, peers } = found[at]!
        unseen.delete(cid)
        try {
          const pin = requests.allocated(requests.capped(owner, renewed(removed)), peers, { placed: peers })
          claims.set(at, { pin, bytes })
          return { cid, name: pin.name, content, hadExpired: pin.expireAtMs !== removed.expireAtMs, error: '' }
        } catch (error) {
          return failure(removed, errorMessage(error))
        }
      })
      const refusals = await this.#commit(name, [...claims.values()], call)
      for (const [position, at] of [...claims.keys()].entries())
        if (refusals[position] !== undefined) outcomes[at] = failure(entries[at]!.pin, refusals[position].message)
      yield outcomes
    }
    yield await Promise.all([...unseen].map(async (cid) => failure({ cid, name: '' }, await this.#whyNot(name, cid))))
  }

  async #whyNot(owner: string, cid: CidString): Promise<string> {
    const content = await this.#parts.state.owners.content(owner, cid)
    const entry = visibleEntry(content)
    if (entry !== undefined)
      return `it was removed at ${new Date(entry.removedAtMs).toISOString()} by ${entry.by}, which was not asked for`
    return content !== undefined && listedPin(content) !== undefined ? 'it is pinned already' : 'it is not in the trash'
  }

  async *purge(
    owner: string,
    selection: TrashSelection,
    call: AbortOptions = {}
  ): AsyncGenerator<readonly OwnedTrashEntry[]> {
    for await (const entries of this.#selected(owner, selection, 'linearizable', call)) {
      await this.#parts.log.purge(owner, entries, call)
      yield entries
    }
  }

  async *changes(
    owner: string,
    after: number | undefined,
    signal: AbortSignal
  ): AsyncGenerator<readonly OwnedChange[]> {
    const wakeup = new Wakeup()
    let unread: OwnedChange[] = []
    let bytes = 0
    const listener = (owned: OwnedChange): void => {
      bytes += approximateBytes(owned.change)
      if (bytes > MAX_UNREAD_BYTES) unread = [{ change: { type: 'restored' }, index: owned.index }]
      else unread.push(owned)
      wakeup.wake()
    }
    using following = new DisposableStack()
    following.defer(this.#parts.state.owners.follow(owner, listener, after))
    yield []
    while (!signal.aborted) {
      if (unread.length === 0) await wakeup.wait(undefined, signal)
      bytes = 0
      if (unread.length > 0) yield unread.splice(0)
    }
  }

  /** Returns the operations on pending pins that the fetch worker needs. */
  pending(): PendingClaims {
    const { state, log, requests } = this.#parts
    const replacedBy: PendingClaims['replacedBy'] = async (owner, cid) =>
      (await state.owners.content(owner, cid))?.request?.replaces
    return {
      owners: () => state.owners.withPending(),
      of: async (owner, limit, call) =>
        (await state.owners.pending(owner, limit, call)).map(({ request }) => request!.pin),
      settle: async (owner, pin, result, call) => {
        const holders = await this.#holdersOf(pin.cid)
        // Prefer the holders of the previous version, because they already have most of the blocks.
        const replaced = holders.length === 0 ? ((await replacedBy(owner, pin.cid)) ?? pin.pinUpdate) : undefined
        const placed = replaced === undefined ? [] : await this.#holdersOf(replaced)
        // Accept fewer peers than wanted, because their number was checked when the request was made. Repair adds the
        // missing copies later.
        const settled = 'bytes' in result ? requests.allocated(pin, holders, { placed, isLenient: true }) : pin
        await log.settle(owner, settled, result, call)
      },
      replacedBy,
      onChange: (listener) => state.owners.onPending(listener)
    }
  }
}
