/**
 * Reads a server's replicated state for a backup, and writes restored data to it. `operations.ts` calls it directly,
 * and clients call it through `remote-state.ts`.
 */

import { createHash } from 'node:crypto'
import { type AbortOptions, asError, errorMessage, orUndefined, retry, threadTurns } from '@quorate/base'
import {
  type CidString,
  checkPin,
  InvalidPinError,
  isDenialsLine,
  type Pin,
  publicTreeMark,
  type SavedStamp,
  withPrivacyPrefix
} from '@quorate/client/api'
import type { BackupState, PinsetRecords, SavedClaim, StoredToken } from '@quorate/ports'
import { clusterClock, withLinkOf } from '@quorate/rules'
import { inBatches } from '../../client-role/relay.ts'
import { isExpired } from '../../pins/requests/local-pins.ts'
import { isEverywhere } from '../../pins/requests/pin-request.ts'
import { FeatureOffError } from '../../state/feature-levels.ts'
import { type ClaimedPin, claimOf, merge, OPERATORS, withoutOwners } from '../../state/pins/claims.ts'
import { LINEAGE, SHARD_OF, TREE_RETENTION } from '../../state/pins/marks.ts'
import { decodePin, encodePin, privacyBits } from '../../state/pins/pin-codec.ts'
import { checkFactors } from '../../state/pins/replication-factors.ts'
import { isMarked } from '../../state/pins/stored-claims.ts'
import type { StateView } from '../../state/pinset-state.ts'
import { isEmptyVersion, totalBytesOf } from '../../state/trees/stored-tree.ts'
import { pinOfTree } from '../../state/trees/tree-writes.ts'
import { restoreSeries, type SavedSeriesComponents, SeriesWriter, saveSeries } from '../names/index.ts'
import {
  findClaimed,
  OwnerLog,
  restoreClaims,
  restoreOwners,
  type SavedOwnersComponents,
  savedClaimOf,
  saveOwners
} from '../owners/index.ts'
import { restoreDenials, saveDenials } from '../takedown/index.ts'
import type { Server } from './needs.ts'
import { publishRestored } from './publish-restored.ts'
import { escaped } from './saved-pins.ts'

const PINS_PER_TURN = 256
/** How long a restore waits for the leader of a new cluster to raise the feature level. */
const LEVEL_MS = 2000

type LocalBackupStateComponents = Pick<
  Server,
  'consensus' | 'state' | 'pins' | 'shards' | 'allocate' | 'mayImport' | 'privacy' | 'privacySwitch'
>

export class LocalBackupState implements BackupState {
  readonly #parts: LocalBackupStateComponents & SavedSeriesComponents & SavedOwnersComponents
  readonly #cluster: string
  /**
   * Cached summary of the pinset that was read last. `version` is a hash of the content, because a log index identifies
   * a pinset only within one cluster.
   */
  #known: { readonly index: number; readonly count: number; readonly version: string } | undefined

  constructor(components: LocalBackupStateComponents, cluster: string) {
    this.#parts = {
      ...components,
      writer: new SeriesWriter(components),
      ownerLog: new OwnerLog(components),
      allocated: (saved) => this.#allocated(saved)
    }
    this.#cluster = cluster
  }

  async pinset({ signal }: Required<AbortOptions>): Promise<PinsetRecords> {
    await this.#parts.pins.refresh('linearizable', { signal })
    const view = await this.#parts.state.view()
    let closing: Promise<void> | undefined
    const close = (): Promise<void> => (closing ??= view.close())
    try {
      const known = this.#known?.index === view.index ? this.#known : await summaryOf(view, signal)
      this.#known = known
      const records = () => recordsOf(view, signal)
      const version = (this.#parts.state.policy() === undefined ? '' : withPrivacyPrefix) + known.version
      return { cluster: this.#cluster, ...known, version, records, [Symbol.asyncDispose]: close }
    } catch (error) {
      await close()
      throw error
    }
  }

  async pins(cids: readonly CidString[], { signal }: Required<AbortOptions>): Promise<readonly (Pin | undefined)[]> {
    const { consensus, mayImport, pins } = this.#parts
    const renews = cids.length > 0 && (await mayImport({ signal }))
    await pins.refresh('linearizable', { signal })
    const found = await this.#read(cids)
    // A restore relies on the pins that it finds here, so a staged import must not remove them.
    if (renews) await consensus.logPins(found.flatMap(renewedClaim), { signal })
    // A pin is reported only if a restore may skip it. That excludes content that only a version or a mirror claims,
    // which may be removed at any time. It also excludes direct pins, which keep nothing below the root.
    return found.map((claimed) => (lastingOf(claimed).some(isWhole) ? claimed!.pin : undefined))
  }

  /**
   * Reads the claims of many CIDs. The reads are issued in groups, because the state batches all reads of one event
   * loop turn.
   */
  async #read(cids: readonly CidString[]): Promise<readonly (ClaimedPin | undefined)[]> {
    return await inBatches(cids, PINS_PER_TURN, (some) => Promise.all(some.map((cid) => this.#parts.state.claims(cid))))
  }

  async restorePins(pins: readonly Pin[], { signal }: Required<AbortOptions>): ReturnType<BackupState['restorePins']> {
    const { consensus, state } = this.#parts
    const cids = pins.map(({ cid }) => cid)
    await this.#requirePrivacyOf(pins, { signal })
    const renews = await this.#parts.mayImport({ signal })
    await this.#parts.pins.refresh('linearizable', { signal })
    const before = (await this.#read(cids)).map(withoutOwners)
    const roots = new Set(cids)
    const records = new Map<CidString, Uint8Array>()
    const refusals = new Map<number, Error>()
    for (const [at, saved] of pins.entries()) {
      if (at % PINS_PER_TURN === 0) await threadTurns.next()
      const existing = before[at]
      const own = claimOf(existing, OPERATORS)
      // If the root of sharded content has lost some of its shards, it is pointed at the shards of the backup.
      const hasOthers = saved.type === 'meta-pin' && own?.type === 'meta-pin' && own.reference !== saved.reference
      if (hasOthers && !(await this.#parts.shards.isWhole(own, { signal })))
        records.set(saved.cid, encodePin({ ...own, reference: saved.reference }))
      const linked = withLinkOf(own, saved)
      if (linked !== undefined && isPresent(saved, existing)) records.set(saved.cid, encodePin(linked))
      if (isPresent(saved, existing) || records.has(saved.cid)) continue
      const root = saved.type === 'shard-pin' ? saved.metadata[SHARD_OF] : undefined
      // A shard whose root is not restored yet gets the current time. The leader would immediately remove an old shard
      // without a root (`pins/placement/expiry.ts`). Likewise, a staged import would remove any pin with an old time.
      const lacksRoot = root !== undefined && !roots.has(root) && (await state.get(root)) === undefined
      const wanted = own === undefined || isExpired(own) ? saved : widened(own, saved)
      try {
        records.set(
          saved.cid,
          encodePin(this.#allocated(lacksRoot || renews ? { ...wanted, timestampMs: clusterClock.now() } : wanted))
        )
      } catch (error) {
        refusals.set(at, asError(error))
      }
    }
    const known = new Set(before.map((claimed) => claimed?.pin.cid))
    for (const onlyNew of [true, false]) {
      const some = [...records].flatMap(([cid, record]) => (known.has(cid) === onlyNew ? [] : [record]))
      await consensus.logPins(some, { signal, onlyNew })
    }
    // The pins are read back, because another caller may have pinned the same CID first, with different allocations.
    return (await this.#read(cids)).map(
      (claimed, at) =>
        refusals.get(at) ??
        (claimed === undefined
          ? new Error('it was unpinned during the restore')
          : { pin: claimed.pin, isNew: records.has(claimed.pin.cid) })
    )
  }

  async preparePrivacy(call: Required<AbortOptions>): Promise<readonly string[]> {
    const isTemporary = (error: unknown): boolean => error instanceof FeatureOffError
    try {
      await retry(() => this.#requirePrivacy(call), { ...call, firstPauseMs: 100, timeoutMs: LEVEL_MS, isTemporary })
      return []
    } catch (error) {
      if (!isTemporary(error)) throw error
      return [errorMessage(error)]
    }
  }

  #requirePrivacy(call: AbortOptions): Promise<void> {
    return this.#parts.privacySwitch.require('no pin can be private', call)
  }

  async #requirePrivacyOf(pins: readonly Pin[], call: AbortOptions): Promise<void> {
    if (pins.some((pin) => privacyBits(pin) !== 0)) await this.#requirePrivacy(call)
  }

  async publish(pins: readonly SavedStamp[], { signal }: Required<AbortOptions>): Promise<number> {
    await this.#parts.pins.refresh('linearizable', { signal })
    return await publishRestored(this.#parts, pins, { signal })
  }

  async claimed(
    asked: Parameters<BackupState['claimed']>[0],
    { signal }: Required<AbortOptions>
  ): ReturnType<BackupState['claimed']> {
    await this.#parts.pins.refresh('linearizable', { signal })
    return await findClaimed(this.#parts, asked)
  }

  async restoreClaims(
    claims: readonly SavedClaim[],
    { signal }: Required<AbortOptions>
  ): ReturnType<BackupState['restoreClaims']> {
    await this.#requirePrivacyOf(
      claims.map(({ pin }) => pin),
      { signal }
    )
    await this.#parts.pins.refresh('linearizable', { signal })
    return await restoreClaims(this.#parts, claims, { signal })
  }

  async *owners({ signal }: Required<AbortOptions>): AsyncGenerator<string> {
    await this.#parts.pins.refresh('linearizable', { signal })
    yield* saveOwners(this.#parts, { signal })
  }

  async restoreOwners(json: string, { signal }: Required<AbortOptions>): Promise<readonly string[]> {
    await this.#parts.pins.refresh('linearizable', { signal })
    return await restoreOwners(this.#parts, json, { signal })
  }

  /**
   * Validates a saved pin and allocates it, preferring its former holders if they are still members. The replication
   * factors are kept even if there are too few peers, so that the leader adds copies when more peers join.
   */
  #allocated(saved: Pin): Pin {
    checkPin(saved)
    checkFactors(saved.replicationFactorMin, saved.replicationFactorMax)
    if (isExpired(saved)) throw new InvalidPinError(`it has expired at ${new Date(saved.expireAtMs!).toISOString()}`)
    if (isEverywhere(saved) || saved.type === 'meta-pin') return { ...saved, allocations: [] }
    const allocations = this.#parts.allocate({
      pin: { ...saved, replicationFactorMin: 1 },
      existing: undefined,
      userAllocations: saved.allocations,
      wantedMin: saved.replicationFactorMin
    })
    return { ...saved, allocations }
  }

  async tokens({ signal }: Required<AbortOptions>): Promise<readonly StoredToken[]> {
    const { pins, state } = this.#parts
    await pins.refresh('linearizable', { signal })
    return [
      ...state
        .tokens()
        .values()
        .filter(({ upload }) => upload === undefined)
    ]
  }

  restoreToken(token: StoredToken, { signal }: Required<AbortOptions>): ReturnType<BackupState['restoreToken']> {
    return this.#parts.consensus.restoreToken(token, { signal })
  }

  async *series({ signal }: Required<AbortOptions>): AsyncGenerator<string> {
    await this.#parts.pins.refresh('linearizable', { signal })
    yield* saveSeries(this.#parts)
    yield* saveDenials(this.#parts)
  }

  async restoreSeries(
    json: string,
    isPartial: boolean,
    { signal }: Required<AbortOptions>
  ): Promise<readonly string[]> {
    const line = orUndefined(() => JSON.parse(json))
    if (!isDenialsLine(line)) return await restoreSeries(this.#parts, json, isPartial, { signal })
    await this.#parts.pins.refresh('linearizable', { signal })
    return await restoreDenials(this.#parts, line, { signal })
  }
}

/**
 * Returns the unexpired claims of the operators and of sharded roots. An expired claim is ignored, because it is about
 * to be removed.
 */
const lastingOf = (claimed: ClaimedPin | undefined): Pin[] =>
  (claimed?.claims ?? [])
    .filter(({ claimant, pin }) => (claimant === OPERATORS || claimant.startsWith('root:')) && !isExpired(pin))
    .map(({ pin }) => pin)

/** Returns the record of the operators' claim with the current time, or nothing if they have no unexpired claim. */
function renewedClaim(claimed: ClaimedPin | undefined): Uint8Array[] {
  const own = claimOf(claimed, OPERATORS)
  return own === undefined || isExpired(own) ? [] : [encodePin({ ...own, timestampMs: clusterClock.now() })]
}

/**
 * Returns whether a pin keeps all of its content. That is true for recursive pins, and for the pins of sharded content
 * regardless of their mode.
 */
const isWhole = ({ type, mode }: Pin): boolean => type !== 'pin' || mode === 'recursive'

/**
 * Returns whether the cluster already keeps what a saved pin stands for, so that the restore needs to add no claim. If
 * the saved pin is marked as a version or as a mirror's copy, the operators had no claim on it at the time of the
 * backup. In that case a claim of any claimant is enough.
 */
const isPresent = (saved: Pin, claimed: ClaimedPin | undefined): boolean =>
  (claimed !== undefined && isMarked(saved) ? [claimed.pin] : lastingOf(claimed)).some(
    (pin) => !isExpired(pin) && (isWhole(pin) || !isWhole(saved))
  )

/**
 * Widens the cluster's direct pin so that it also keeps all the content of the saved pin. The direct pin's name and
 * metadata are preserved. It is private if one of the two is.
 */
function widened(own: Pin, saved: Pin): Pin {
  const { type, reference, mode, maxDepth } = saved
  const metadata = type === 'pin' ? own.metadata : { ...own.metadata, ...saved.metadata }
  return {
    ...merge([own, saved]),
    type,
    reference,
    mode,
    maxDepth,
    metadata,
    ...(own.private === true && { private: true })
  }
}

const MARK = Buffer.from(LINEAGE)

/** Applies `escaped` to a record. Nearly all records lack the key, and are not decoded. */
const escapedRecord = (record: Uint8Array): Uint8Array =>
  Buffer.from(record.buffer, record.byteOffset, record.length).includes(MARK)
    ? encodePin(escaped(decodePin(record).pin))
    : record

/**
 * Lists the pin records of a view, followed by the claims of owners and by one pin for each tree. It never yields an
 * empty page.
 */
async function* recordsOf(view: StateView, signal: AbortSignal): AsyncGenerator<readonly (Uint8Array | SavedClaim)[]> {
  for await (const page of view.pagesWithoutOwners({ signal }))
    if (page.length > 0) yield page.map(({ record }) => escapedRecord(record))
  for await (const page of view.ownedPages({ signal })) {
    const claims = page.flatMap((content) => savedClaimOf(content) ?? [])
    if (claims.length > 0) yield claims.map((claim) => ({ ...claim, pin: escaped(claim.pin) }))
  }
  for await (const page of view.treePages({ signal })) {
    const trees = page.flatMap(({ id, current, keepMs, isPublic, ...sizes }): (Uint8Array | SavedClaim)[] => {
      // An empty tree must not count as a pin, or a backup of an emptied cluster could displace the last useful one.
      if (current === undefined || isEmptyVersion(current)) return []
      const pin = { ...pinOfTree(id, current, current.outer ?? current.root), name: `files${id && ` of ${id}`}` }
      if (keepMs !== undefined) pin.metadata = { ...pin.metadata, [TREE_RETENTION]: String(keepMs) }
      if (isPublic) pin.metadata = { ...pin.metadata, [publicTreeMark]: 'true' }
      return [id === '' ? encodePin(pin) : { owner: id, pin, bytes: totalBytesOf(sizes) }]
    })
    if (trees.length > 0) yield trees
  }
}

/**
 * Counts and hashes the pinset of a view. Records are self-delimiting, so two different pinsets never produce the same
 * input for the hash.
 */
async function summaryOf(view: StateView, signal: AbortSignal) {
  const hash = createHash('sha256')
  const bytesOf = (saved: Uint8Array | SavedClaim): Uint8Array =>
    saved instanceof Uint8Array
      ? saved
      : Buffer.concat([Buffer.from(`/${saved.owner}/${saved.bytes}/`), encodePin(saved.pin)])
  let count = 0
  for await (const page of recordsOf(view, signal)) {
    hash.update(Buffer.concat(page.map(bytesOf)))
    count += page.length
  }
  return { index: view.index, count, version: hash.digest('hex') }
}
