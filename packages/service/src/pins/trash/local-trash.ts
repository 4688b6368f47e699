/**
 * Implements the trash on a server: it lists, restores and purges removed pins. `state/pins/removed-pin.ts` defines the
 * entries.
 */

import { type AbortOptions, errorMessage, slicesOf } from '@quorate/base'
import type { CidString, PeerIdString, Pin, TrashOutcome, TrashSelection } from '@quorate/client/api'
import { readShareId, withoutShareMarks } from '@quorate/client/api'
import type { IpfsConnector } from '@quorate/ipfs'
import type { Claimant, KeptLookUp, PageOptions, Pins, Trash, TrashEntry } from '@quorate/ports'
import { clusterClock } from '@quorate/rules'
import { purgeEntries } from '../../cluster/consensus/purge.ts'
import type { RaftConsensus } from '../../cluster/consensus/raft-consensus.ts'
import { batchLimits } from '../../state/log/ops.ts'
import { type DroppedState, softEntryOf } from '../../state/names/dropped-versions.ts'
import { claimOf, isOfTree, OPERATORS, rootClaimant, withoutOwners } from '../../state/pins/claims.ts'
import { isTreeUpload, likelyLineageOf, lineageOf, userMetadata, withoutMarks } from '../../state/pins/marks.ts'
import { encodePin } from '../../state/pins/pin-codec.ts'
import { isPart, keepsAllOf } from '../../state/pins/removed-pin.ts'
import type { PinsetState } from '../../state/pinset-state.ts'
import { erasedMessage } from '../../state/takedown/erase-ops.ts'
import { rootsOf } from '../../state/trees/stored-tree.ts'
import type { AllocatePin } from '../requests/local-pins.ts'
import { isEverywhere } from '../requests/pin-request.ts'
import { claimOfRoot, type ShardClaims } from '../shards/shard-claims.ts'
import { listShards, type ShardList } from '../shards/shard-list.ts'
import { type FoundContent, type KeptContent, worstContent } from './kept-content.ts'

export interface LocalTrashComponents {
  readonly state: DroppedState & Pick<PinsetState, 'latestRoot' | 'treeOf' | 'trashPages' | 'get' | 'denials'>
  readonly shards: Pick<ShardClaims, 'finish'>
  readonly consensus: Pick<RaftConsensus, 'logPins' | 'commit'>
  readonly pins: Pick<Pins, 'refresh'>
  readonly allocate: AllocatePin
  readonly connector: Pick<IpfsConnector, 'getBlock'>
  readonly content: Pick<KeptContent, 'finder' | 'releaseEverywhere' | 'releaseUnrecorded'>
}

export const isSelected = ({ removedAtMs, by }: TrashEntry, selection: TrashSelection): boolean =>
  removedAtMs >= (selection.sinceMs ?? 0) && (selection.by === undefined || selection.by === by)

export class LocalTrash implements Trash {
  readonly #parts: LocalTrashComponents

  constructor(components: LocalTrashComponents) {
    this.#parts = components
  }

  readonly lookUp: KeptLookUp = async (cid, { lineage } = {}) => {
    const { pin, entry: removed } = await this.#parts.state.withEntry(cid)
    const isSoft = clusterClock.hasPassed(removed?.keptUntilMs ?? 0)
    const entry = isSoft ? await softEntryOf(this.#parts.state, cid, removed) : removed
    const untilMs = entry?.keptUntilMs ?? 0
    const isKept = entry !== undefined && !clusterClock.hasPassed(untilMs) && !keepsAllOf(pin, entry.pin)
    const kept = isKept ? { untilMs, mode: entry.pin.mode, ...(isSoft && { isSoft }) } : undefined
    if (lineage === undefined) return { pin, kept }
    const latest = await this.#parts.state.latestRoot(lineage)
    const { current, staged } = this.#parts.state.treeOf(lineage) ?? {}
    const versionAtMs = [current, staged].find((version) => rootsOf(version).includes(cid))?.timestampMs ?? 0
    const isOrdinary = pin !== undefined && (await this.#isMarkedByUser(pin, versionAtMs))
    return { pin, kept, ...(latest && !isOrdinary && { latest }), versionAtMs }
  }

  /** Whether a pin has the mark of a tree only because a user has set it. Such a pin does not follow the tree. */
  async #isMarkedByUser(pin: Pin, versionAtMs: number): Promise<boolean> {
    if (lineageOf(pin) === undefined || (versionAtMs > 0 && likelyLineageOf(pin) !== undefined)) return false
    const [first] = (await this.#parts.state.claims(pin.cid))?.claims ?? []
    return first !== undefined && !isOfTree(first) && lineageOf(first.pin) !== undefined
  }

  async *list(selection: TrashSelection, call: PageOptions = {}): AsyncGenerator<readonly TrashEntry[]> {
    await this.#parts.pins.refresh('default', call)
    for await (const page of this.#selected(selection, call)) yield await this.#visible(page)
  }

  async *restore(selection: TrashSelection, call: AbortOptions = {}): AsyncGenerator<readonly TrashOutcome[]> {
    await this.#parts.pins.refresh('linearizable', call)
    const find = this.#parts.content.finder(call)
    const unseen = new Set(selection.cids)
    for await (const page of this.#selected(selection, call)) {
      const entries = await this.#visible(page, selection.cids.length > 0)
      for (const { pin } of entries) unseen.delete(pin.cid)
      const pins = entries.map(({ pin }) => pin)
      yield await this.#restorePins(
        pins.filter(({ type }) => type !== 'meta-pin'),
        find,
        call
      )
      for (const root of entries) if (root.pin.type === 'meta-pin') yield [await this.#restoreSharded(root, find, call)]
    }
    yield await Promise.all([...unseen].map(async (cid) => failure({ cid, name: '' }, await this.#whyNot(cid))))
  }

  async *purge(selection: TrashSelection, call: AbortOptions = {}): AsyncGenerator<readonly TrashEntry[]> {
    await this.#parts.pins.refresh('linearizable', call)
    const isAll = selection.cids.length === 0 && selection.sinceMs === undefined && selection.by === undefined
    for await (const page of this.#selected(selection, call)) {
      const entries = await this.#visible(page)
      // Unless the whole trash is being purged, purge a shard only together with its root. Otherwise a root could stay
      // in the trash without its shards.
      const purged = isAll ? page : [...entries, ...(await this.#entriesOf(await this.#onlyShardsOf(entries, call)))]
      await purgeEntries(this.#parts.consensus, purged, call)
      await this.#parts.content.releaseUnrecorded(purged, call)
      yield entries
    }
    await this.#parts.content.releaseEverywhere(call)
  }

  /**
   * Returns the shards that can be purged together with the sharded roots in `entries`. These are the shards of those
   * roots that no other root in the trash needs.
   *
   * If the shard list of one of the roots in the trash cannot be read, the result is empty. The shards then stay in the
   * trash until their entries expire.
   */
  async #onlyShardsOf(entries: readonly TrashEntry[], call: AbortOptions): Promise<readonly CidString[]> {
    const roots = new Map(entries.flatMap((entry) => (entry.pin.type === 'meta-pin' ? [[entry.pin.cid, entry]] : [])))
    if (roots.size === 0) return []
    const shards = new Set<CidString>()
    try {
      for (const root of roots.values()) for (const { cid } of await this.#partsOf(root, call)) shards.add(cid)
      for await (const page of this.#parts.state.trashPages(call)) {
        for (const other of page.filter(({ pin }) => pin.type === 'meta-pin' && !roots.has(pin.cid)))
          for (const { cid } of await this.#partsOf(other, call)) shards.delete(cid)
      }
      return [...shards]
    } catch {
      call.signal?.throwIfAborted()
      return []
    }
  }

  async #partsOf({ pin, removedAtMs }: TrashEntry, call: AbortOptions): Promise<readonly Pin[]> {
    return (await listShards(pin, this.#parts, { ...call, removedAtMs })).shards
  }

  async *#selected(selection: TrashSelection, call: PageOptions): AsyncGenerator<readonly TrashEntry[]> {
    const cids = [...new Set(selection.cids)]
    const pages = cids.length > 0 ? [await this.#entriesOf(cids)] : this.#parts.state.trashPages(call)
    for await (const page of pages) yield page.filter((entry) => isSelected(entry, selection))
  }

  async #entriesOf(cids: readonly CidString[]): Promise<readonly TrashEntry[]> {
    const found = await Promise.all(cids.map((cid) => this.#parts.state.withEntry(cid)))
    return found.flatMap(({ entry }) => entry ?? [])
  }

  /**
   * Returns the trash entries that a caller should see. An entry is omitted if its CID has been pinned again. Shards
   * are omitted too, because they are restored and purged together with their root.
   *
   * @param isAskedFor - true if the caller named these CIDs explicitly. In that case, only a new pin by the operators
   *   hides an entry. A claim of another claimant, such as a mirror, does not
   */
  async #visible(entries: readonly TrashEntry[], isAskedFor = false): Promise<readonly TrashEntry[]> {
    const found = await Promise.all(
      entries.map(async ({ pin }) => withoutOwners(await this.#parts.state.claims(pin.cid)))
    )
    return entries.filter(({ pin }, at) => {
      const present = isAskedFor && found[at]?.pin.type === pin.type ? claimOf(found[at], OPERATORS) : found[at]?.pin
      return !isPart(pin) && !keepsAllOf(present, pin)
    })
  }

  async #whyNot(cid: CidString): Promise<string> {
    if (this.#parts.state.denials.isErased(cid)) return erasedMessage(cid)
    const { entry } = await this.#parts.state.withEntry(cid)
    const pin = withoutOwners(await this.#parts.state.claims(cid))?.pin
    if (pin !== undefined && (entry === undefined || keepsAllOf(pin, entry.pin))) return 'it is pinned already'
    if (entry === undefined) return 'it is not in the trash'
    if (isPart(entry.pin)) return 'it is a part of sharded content. Restore the root instead'
    return `it was removed at ${new Date(entry.removedAtMs).toISOString()} by ${entry.by}, which was not asked for`
  }

  async #restorePins(
    removed: readonly Pin[],
    find: Find,
    call: AbortOptions & { readonly claimant?: Claimant }
  ): Promise<readonly TrashOutcome[]> {
    const { state, consensus } = this.#parts
    const found = await find(removed)
    const records: Uint8Array[] = []
    const results = removed.map((pin, at): TrashOutcome => {
      const { content, peers } = found[at]!
      try {
        const restored = this.#renewed(pin, peers)
        records.push(encodePin(restored))
        return { cid: pin.cid, name: pin.name, content, hadExpired: restored.expireAtMs !== pin.expireAtMs, error: '' }
      } catch (error) {
        return failure(pin, errorMessage(error))
      }
    })
    const present = await Promise.all(removed.map(({ cid }) => state.get(cid)))
    await consensus.logPins(records, {
      ...call,
      onlyNew: call.claimant === undefined && present.every((pin) => pin === undefined)
    })
    return results
  }

  /**
   * Restores sharded content. As in an upload, the shards are pinned first and the root last. If the restore is
   * interrupted, the root is therefore still in the trash, and can be restored again.
   */
  async #restoreSharded({ pin: root, removedAtMs }: TrashEntry, find: Find, call: AbortOptions): Promise<TrashOutcome> {
    let list: ShardList
    try {
      list = await listShards(root, this.#parts, { ...call, removedAtMs })
    } catch (error) {
      call.signal?.throwIfAborted()
      return failure(root, `cannot read the list of its shards: ${errorMessage(error)}`)
    }
    const shards = list.shards.map((shard) => claimOfRoot(root, shard))
    // A sharded root holds no block itself. If it takes the place of a direct pin, its shards must keep that block.
    const present = await this.#parts.state.get(root.cid)
    if (present?.type === 'pin' && present.mode === 'direct' && !(await isIntact(list, find)))
      return failure(root, 'some of its shards were not found, and restoring it would end its direct pin. Add it again')
    const asRoot = { ...call, claimant: rootClaimant(root.cid) }
    let content: TrashOutcome['content'] = list.fault === undefined ? 'present' : 'collected'
    for (const batch of slicesOf(shards, batchLimits.changes)) {
      for (const shard of await this.#restorePins(batch, find, asRoot)) {
        if (shard.error !== '') return failure(root, `cannot restore its shard ${shard.cid}: ${shard.error}`)
        content = worstContent(content, shard.content)
      }
    }
    const [restored] = await this.#restorePins([root], async () => [{ content, peers: [] }], call)
    await this.#parts.shards.finish(root.cid, [], call)
    return restored!
  }

  /**
   * Builds the pin to restore, including its allocations.
   *
   * @param peers - the peers that still have the content
   * @throws {NotEnoughAllocationsError} if too few peers are available
   */
  #renewed(removed: Pin, peers: readonly PeerIdString[]): Pin {
    const pin = renewed(removed)
    if (isEverywhere(pin) || pin.type === 'meta-pin') return pin
    // Treat the peers that have the content as current holders, so that they get the pin even if their disks are full.
    const existing = { ...pin, allocations: peers }
    const former = removed.allocations
    const userAllocations = [...new Set([...former.filter((peer) => peers.includes(peer)), ...peers, ...former])]
    return { ...pin, allocations: this.#parts.allocate({ pin, existing, userAllocations }) }
  }
}

/**
 * Returns the pin to commit when a removed pin is restored. It gets a new timestamp, and loses its expiry if that has
 * passed. The pin of a share keeps the content again, but its link has ended permanently.
 */
export function renewed(removed: Pin): Pin {
  const timestampMs = clusterClock.now()
  const expireAtMs = (removed.expireAtMs ?? 0) > clusterClock.latest() ? removed.expireAtMs : undefined
  // The roots of trees never enter the trash, but content that was being uploaded into a tree can. If its claim
  // does not say whether it is private, only the mark keeps it private.
  const metadata = (isTreeUpload(removed) && removed.private !== undefined ? withoutMarks : userMetadata)(
    removed.metadata
  )
  const isShare = readShareId(removed.cid) !== undefined
  return { ...removed, metadata: isShare ? withoutShareMarks(metadata) : metadata, expireAtMs, timestampMs }
}

type Find = (pins: readonly Pin[]) => Promise<readonly FoundContent[]>

async function isIntact({ shards, fault }: ShardList, find: Find): Promise<boolean> {
  for (const batch of slicesOf(shards, batchLimits.changes))
    if ((await find(batch)).some(({ content }) => content !== 'present')) return false
  return fault === undefined
}

/** Builds the result for a pin that could not be restored. */
export const failure = ({ cid, name }: Pick<Pin, 'cid' | 'name'>, error: string): TrashOutcome => ({
  cid,
  name,
  content: 'unknown',
  hadExpired: false,
  error
})
