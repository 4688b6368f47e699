/** The trash on a server: lists, restores and purges removed pins. `state/removed-pin.ts` defines the entries, and clients ask through `answer-trash.ts`. */

import type { AbortOptions } from '@quorate/base'
import { errorMessage } from '@quorate/base'
import {
  ApiError,
  type CidString,
  type PeerIdString,
  type Pin,
  type TrashOutcome,
  type TrashSelection
} from '@quorate/client/api'
import type { IpfsConnector } from '@quorate/ipfs'
import { TRASH_IS_OFF } from '../../consensus/feature-levels.ts'
import type { RaftConsensus } from '../../consensus/raft-consensus.ts'
import type { KeptLookUp, PageOptions, Pins, Trash, TrashEntry } from '../../ports.ts'
import { MIRRORED_CLUSTER, MIRRORED_FROM } from '../../state/mirror-markers.ts'
import { batchLimits } from '../../state/ops.ts'
import { cidToBytes, encodePin } from '../../state/pin-codec.ts'
import type { PinsetState } from '../../state/pinset-state.ts'
import { isPart, keepsAllOf } from '../../state/removed-pin.ts'
import type { AllocatePin } from '../requests/local-pins.ts'
import { isEverywhere } from '../requests/pin-request.ts'
import { shardsOf } from '../upload/sharded-uploads.ts'
import { type FoundContent, type KeptContent, worstContent } from './kept-content.ts'

/** How long the block that lists the shards of IPFS Cluster may take to arrive. */
const SHARD_LIST_MS = 10_000

export interface LocalTrashComponents {
  readonly state: Pick<PinsetState, 'withEntry' | 'trashPages' | 'get'>
  readonly consensus: Pick<RaftConsensus, 'hasTrash' | 'logPins' | 'commit'>
  readonly pins: Pick<Pins, 'refresh'>
  readonly allocate: AllocatePin
  readonly connector: Pick<IpfsConnector, 'getBlock'>
  readonly content: Pick<KeptContent, 'finder' | 'releaseEverywhere'>
}

const matches = ({ removedAtMs, by }: TrashEntry, selection: TrashSelection): boolean =>
  removedAtMs >= (selection.sinceMs ?? 0) && (selection.by === undefined || selection.by === by)

export class LocalTrash implements Trash {
  readonly #parts: LocalTrashComponents

  constructor(components: LocalTrashComponents) {
    this.#parts = components
  }

  readonly lookUp: KeptLookUp = async (cid) => {
    const { pin, entry } = await this.#parts.state.withEntry(cid)
    const untilMs = entry?.keptUntilMs ?? 0
    const isKept = entry !== undefined && untilMs > Date.now() && !keepsAllOf(pin, entry.pin)
    return { pin, kept: isKept ? { untilMs, mode: entry.pin.mode } : undefined }
  }

  async *list(selection: TrashSelection, call: PageOptions = {}): AsyncGenerator<readonly TrashEntry[]> {
    await this.#begin('default', call)
    for await (const page of this.#selected(selection, call)) yield await this.#visible(page)
  }

  async *restore(selection: TrashSelection, call: AbortOptions = {}): AsyncGenerator<readonly TrashOutcome[]> {
    await this.#begin('linearizable', call)
    const find = this.#parts.content.finder(call)
    const unseen = new Set(selection.cids)
    for await (const page of this.#selected(selection, call)) {
      const entries = await this.#visible(page)
      for (const { pin } of entries) unseen.delete(pin.cid)
      const pins = entries.map(({ pin }) => pin)
      yield await this.#restorePins(
        pins.filter(({ type }) => type !== 'meta-pin'),
        find,
        call
      )
      for (const root of pins) if (root.type === 'meta-pin') yield [await this.#restoreSharded(root, find, call)]
    }
    yield await Promise.all([...unseen].map(async (cid) => failure({ cid, name: '' }, await this.#whyNot(cid))))
  }

  async *purge(selection: TrashSelection, call: AbortOptions = {}): AsyncGenerator<readonly TrashEntry[]> {
    await this.#begin('linearizable', call)
    const isAll = selection.cids.length === 0 && selection.sinceMs === undefined && selection.by === undefined
    for await (const page of this.#selected(selection, call)) {
      const entries = await this.#visible(page)
      // Otherwise a shard could go although its root stays.
      const purged = isAll ? [...page] : [...entries]
      for (const { pin } of isAll ? [] : entries) {
        if (pin.type !== 'meta-pin') continue
        // Without the list, the shards stay until their time has come.
        const shards = await this.#shardsOf(pin, call).catch(() => [])
        purged.push(...(await this.#entriesOf(shards.map(({ cid }) => cid))))
      }
      await purgeEntries(this.#parts.consensus, purged, call)
      yield entries
    }
    await this.#parts.content.releaseEverywhere(call)
  }

  /** @throws {ApiError} `not-ready` while a server does not know the trash */
  async #begin(consistency: 'default' | 'linearizable', call: AbortOptions): Promise<void> {
    await this.#parts.pins.refresh(consistency, call)
    if (!this.#parts.consensus.hasTrash()) throw new ApiError('not-ready', TRASH_IS_OFF)
  }

  async *#selected(selection: TrashSelection, call: PageOptions): AsyncGenerator<readonly TrashEntry[]> {
    const cids = [...new Set(selection.cids)]
    const pages = cids.length > 0 ? [await this.#entriesOf(cids)] : this.#parts.state.trashPages(call)
    for await (const page of pages) yield page.filter((entry) => matches(entry, selection))
  }

  async #entriesOf(cids: readonly CidString[]): Promise<readonly TrashEntry[]> {
    const found = await Promise.all(cids.map((cid) => this.#parts.state.withEntry(cid)))
    return found.flatMap(({ entry }) => entry ?? [])
  }

  /** Without pins that were added again, and without shards, which come and go with their root. */
  async #visible(entries: readonly TrashEntry[]): Promise<readonly TrashEntry[]> {
    const pins = await Promise.all(entries.map(({ pin }) => this.#parts.state.get(pin.cid)))
    return entries.filter((entry, at) => !isPart(entry.pin) && !keepsAllOf(pins[at], entry.pin))
  }

  async #whyNot(cid: CidString): Promise<string> {
    const { pin, entry } = await this.#parts.state.withEntry(cid)
    if (pin !== undefined && (entry === undefined || keepsAllOf(pin, entry.pin))) return 'it is pinned already'
    if (entry === undefined) return 'it is not in the trash'
    if (isPart(entry.pin)) return 'it is a part of sharded content. Restore the root instead'
    return `it was removed at ${new Date(entry.removedAtMs).toISOString()} by ${entry.by}, which was not asked for`
  }

  async #restorePins(removed: readonly Pin[], find: Find, call: AbortOptions): Promise<readonly TrashOutcome[]> {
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
    await consensus.logPins(records, { ...call, onlyNew: present.every((pin) => pin === undefined) })
    return results
  }

  /** The root comes last, as in an upload. If this is interrupted, it is still in the trash. */
  async #restoreSharded(root: Pin, find: Find, call: AbortOptions): Promise<TrashOutcome> {
    let shards: readonly Pin[]
    try {
      shards = await this.#shardsOf(root, call)
    } catch (error) {
      call.signal?.throwIfAborted()
      return failure(root, `cannot read the list of its shards: ${errorMessage(error)}`)
    }
    // Each shard names the one before it.
    const isWhole = shards[0] !== undefined && shards[0].reference === undefined
    let content: TrashOutcome['content'] = isWhole ? 'present' : 'collected'
    for (let at = 0; at < shards.length; at += batchLimits.changes) {
      for (const shard of await this.#restorePins(shards.slice(at, at + batchLimits.changes), find, call)) {
        if (shard.error !== '') return failure(root, `cannot restore its shard ${shard.cid}: ${shard.error}`)
        content = worstContent(content, shard.content)
      }
    }
    const [restored] = await this.#restorePins([root], async () => [{ content, peers: [] }], call)
    return restored!
  }

  /** Some shards are still pinned if their removal was interrupted. */
  #shardsOf(root: Pin, { signal }: AbortOptions): Promise<readonly Pin[]> {
    const { state, connector } = this.#parts
    const get = async (cid: CidString): Promise<Pin | undefined> => {
      const { pin, entry } = await state.withEntry(cid)
      return entry !== undefined && !keepsAllOf(pin, entry.pin) ? entry.pin : pin
    }
    const limited = AbortSignal.any([AbortSignal.timeout(SHARD_LIST_MS), ...(signal ? [signal] : [])])
    return shardsOf(root, { pins: { get }, connector }, { signal: limited })
  }

  /** @param peers - those that have the content. @throws {NotEnoughAllocationsError} */
  #renewed(removed: Pin, peers: readonly PeerIdString[]): Pin {
    const timestampMs = Date.now()
    // The pin belongs to this datacenter from here on. Otherwise its mirror would remove it again.
    const { [MIRRORED_FROM]: _from, [MIRRORED_CLUSTER]: _cluster, ...metadata } = removed.metadata
    const expireAtMs = (removed.expireAtMs ?? 0) > timestampMs ? removed.expireAtMs : undefined
    const pin = { ...removed, metadata, expireAtMs, timestampMs }
    if (isEverywhere(pin) || pin.type === 'meta-pin') return pin
    // As current holders, they get the pin even if their disks are full.
    const existing = { ...pin, allocations: peers }
    const former = removed.allocations
    const userAllocations = [...new Set([...former.filter((peer) => peers.includes(peer)), ...peers, ...former])]
    return { ...pin, allocations: this.#parts.allocate({ pin, existing, userAllocations }) }
  }
}

type Find = (pins: readonly Pin[]) => Promise<readonly FoundContent[]>

const failure = ({ cid, name }: Pick<Pin, 'cid' | 'name'>, error: string): TrashOutcome => ({
  cid,
  name,
  content: 'unknown',
  hadExpired: false,
  error
})

/** Deletes entries of the trash. If one of the CIDs was removed again meanwhile, its new entry stays. */
export async function purgeEntries(
  consensus: Pick<RaftConsensus, 'commit'>,
  purged: readonly TrashEntry[],
  options: AbortOptions
): Promise<void> {
  for (let at = 0; at < purged.length; at += batchLimits.changes) {
    const entries = purged
      .slice(at, at + batchLimits.changes)
      .map(({ pin, removedAtMs }) => ({ cidBytes: cidToBytes(pin.cid), removedAtMs }))
    const { result } = await consensus.commit({ kind: 'purge', entries }, options)
    if (!result.ok && result.code !== 'RESULT_GONE') throw new Error(`Cannot purge removed pins: ${result.message}`)
  }
}
