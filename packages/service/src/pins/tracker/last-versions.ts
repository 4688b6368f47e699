/**
 * Remembers the last complete version of each tree of files on this peer (decision 0085). Every change of a tree ends
 * the claim on its old root, also on a holder that could not fetch the new one. `placement/copies-confirmed.ts` asks
 * here whether such a root must stay, and `features/files/rollback.ts` goes back to it if the current version is lost.
 *
 * There is one record for each lineage (`state/pins/marks.ts`), so the root and the outer root of a tree have one each.
 * The records are in the tracker's database, which is not synced. If a record is lost or outdated, the next comparison
 * or unpin of a root of that tree corrects it.
 */

import { type AbortOptions, BoundedMap, orUndefined } from '@quorate/base'
import type { CidString, Pin } from '@quorate/client/api'
import { inlineBytes, localBlock, NodeSet, PbNode, parseCid, unpackCid, walkDag } from '@quorate/ipfs/dag'
import type { CID } from 'multiformats/cid'
import { likelyLineageOf, lineageOf } from '../../state/pins/marks.ts'
import { EMPTY_ROOT } from '../../state/trees/stored-tree.ts'
import { idOf, type LastVersion } from './operation-store.ts'
import type { TrackerParts } from './parts.ts'

/** Measuring the room for a tree reads its blocks, so the result is reused for this multiple of the time it took. */
const REUSE_FACTOR = 100
const LEAST_REUSE_MS = 4000
const MAX_FAILURES = 10_000
/** A lasting fault makes the next versions fail within this time. After an older failure, a fetch may be under way. */
const RECENT_MS = 90_000
/** After a failure, a retry counts as running for this long after each new block. */
const PROGRESS_MS = 10_000

interface Failure {
  readonly error: string
  readonly atMs: number
  /** How far the failed attempt got. A retry counts these blocks again, so only further ones are progress. */
  readonly blocks: number
  progressAtMs?: number
}

export type LastVersionsComponents = TrackerParts<'store' | 'connector' | 'lookUp' | 'write' | 'clock'>

export class LastVersions {
  readonly #parts: LastVersionsComponents
  readonly #byLineage = new Map<string, LastVersion>()
  /** Several trees can have the same root. The empty folder is left out, because there is nothing to keep. */
  readonly #lineagesByCid = new Map<CidString, Set<string>>()
  /** The lineages whose newer versions have failed for lack of space, with the last result of `roomFor`. */
  readonly #full = new Map<string, { readonly bytes: number; readonly untilMs: number } | undefined>()
  /** The last failure of each lineage since its last complete version, if it has one. */
  readonly #failures = new BoundedMap<string, Failure>(MAX_FAILURES)
  #writes = 0

  constructor(components: LastVersionsComponents, stored: Iterable<LastVersion>) {
    this.#parts = components
    for (const version of stored) this.#remember(version.lineage, version)
  }

  /** Whether a record is being written. */
  get busy(): boolean {
    return this.#writes > 0
  }

  list(): readonly LastVersion[] {
    return [...this.#byLineage.values()].filter(({ cid }) => cid !== EMPTY_ROOT)
  }

  /**
   * Lists the versions to which a tree can go back. A change waits only for its outer root, so the pin of the root
   * inside it can lag behind. That root is complete all the same, so it is listed too.
   */
  async *complete(call: AbortOptions): AsyncGenerator<LastVersion> {
    for (const version of this.list()) {
      yield version
      const lineage = version.lineage.replace('outer', 'files')
      if (lineage === version.lineage || version.timestampMs <= (this.#byLineage.get(lineage)?.timestampMs ?? 0))
        continue
      const bytes = await localBlock(this.#parts.connector, version.cid, call).catch(() => undefined)
      const outer = bytes && orUndefined(() => new PbNode(bytes))
      if (outer?.linkCount !== 2 || outer.name(0) !== 'files' || outer.name(1) !== 'removed') continue
      const cid = unpackCid(outer.link(0)).toString()
      if (cid !== EMPTY_ROOT) yield { ...version, lineage, cid }
    }
  }

  of(lineage: string): LastVersion | undefined {
    return this.#byLineage.get(lineage)
  }

  /**
   * Returns the last failure to pin a version, unless a version has been completed since. `isCurrent` is false if the
   * failure is old, or a retry is fetching new blocks.
   */
  failureOf(lineage: string): { readonly error: string; readonly isCurrent: boolean } | undefined {
    const failure = this.#failures.get(lineage)
    if (failure === undefined) return undefined
    const { error, atMs, progressAtMs = -Infinity } = failure
    const nowMs = this.#parts.clock.elapsed()
    return { error, isCurrent: nowMs - atMs < RECENT_MS && nowMs - progressAtMs >= PROGRESS_MS }
  }

  has(cid: CidString): boolean {
    return this.#lineagesByCid.has(cid)
  }

  /** Runs `pinning`, and records the pin if it is a version of a tree. */
  async whilePinning(pin: Pin, call: AbortOptions, pinning: () => Promise<void>): Promise<void> {
    const lineage = lineageOf(pin)
    if (lineage === undefined || pin.mode !== 'recursive') return await pinning()
    const confirming = this.#confirm(lineage, pin, call)
    await pinning()
    await this.#setIfNewer(await confirming)
  }

  /** Records a pin that a comparison has found complete, if it is a version of a tree. */
  async found(pin: Pin, call: AbortOptions): Promise<void> {
    const lineage = lineageOf(pin)
    if (lineage !== undefined && this.#byLineage.get(lineage)?.cid !== pin.cid)
      await this.#setIfNewer(await this.#confirm(lineage, pin, call))
  }

  /** Records a version that this peer has pinned under a lease, unless it has a newer one. */
  adopt({ lineage, cid, timestampMs }: LastVersion): Promise<void> {
    return this.#setIfNewer({ lineage, cid, timestampMs })
  }

  /** Notes that a pin has failed. The tracker forgets that as soon as the next version of a tree replaces the pin. */
  failed(pin: Pin, error: string, blocks: number): void {
    const lineage = likelyLineageOf(pin)
    if (lineage !== undefined) this.#failures.set(lineage, { error, blocks, atMs: this.#parts.clock.elapsed() })
  }

  /** Notes that the running attempt of a pin has advanced to this number of blocks. */
  progressed(pin: Pin, blocks: number): void {
    const failure = this.#failures.size === 0 ? undefined : this.#failures.get(likelyLineageOf(pin) ?? '')
    if (failure !== undefined && blocks > failure.blocks) failure.progressAtMs = this.#parts.clock.elapsed()
  }

  /** Notes that a pin has failed because the IPFS node has no room. */
  failedForSpace(pin: Pin): void {
    const lineage = lineageOf(pin) ?? ''
    if (this.#byLineage.has(lineage)) this.#full.set(lineage, this.#full.get(lineage))
  }

  /**
   * Returns the lineages of which a CID is the last complete version.
   *
   * @param removed - the pin that has ended. A complete root takes the place of a record that is missing, as after an
   *   upgrade, or that names a root which is gone, as after a power failure
   */
  async lineagesOf(cid: CidString, removed: Pin | undefined, call: AbortOptions): Promise<readonly string[]> {
    const lineage = removed && likelyLineageOf(removed)
    const known = lineage && this.#byLineage.get(lineage)?.cid
    if (lineage !== undefined && known !== cid && !(known && (await this.#isPinned(known, call))))
      if (await this.#isPinned(cid, call)) await this.#set(lineage, { lineage, cid, timestampMs: removed!.timestampMs })
    return [...(this.#lineagesByCid.get(cid) ?? [])]
  }

  /** Makes the current root of a tree its last complete version, if this peer has it. Returns whether it has. */
  async advance(lineage: string, latest: Pin, call: AbortOptions): Promise<boolean> {
    if (!(await this.#isPinned(latest.cid, call))) return false
    // A tree without removed files has one root for both lineages, which `complete` must not take for an outer root.
    if (lineageOf(latest) !== lineage) await this.found(latest, call)
    const { cid, timestampMs } = latest
    await this.#set(lineage, (await this.#confirm(lineage, latest, call)) ?? { lineage, cid, timestampMs })
    return true
  }

  /**
   * Returns how many bytes the current version of a tree could take if its older version were dropped. That is the free
   * space, plus what this peer stores of both versions.
   *
   * @returns undefined unless a newer version has failed for lack of space
   */
  async roomFor(lineage: string, latest: CidString, { signal }: Required<AbortOptions>): Promise<number | undefined> {
    const { connector, clock } = this.#parts
    const [older, known] = [this.#byLineage.get(lineage), this.#full.get(lineage)]
    if (older === undefined || !this.#full.has(lineage)) return undefined
    const beganMs = clock.elapsed()
    if (known !== undefined && beganMs < known.untilMs) return known.bytes
    const { repoSizeBytes, storageMaxBytes } = await connector.repoStat({ signal })
    const bytes = storageMaxBytes - repoSizeBytes + (await this.storedBytes(lineage, latest, signal))
    const untilMs = clock.elapsed() + Math.max(LEAST_REUSE_MS, REUSE_FACTOR * (clock.elapsed() - beganMs))
    if (this.#full.has(lineage)) this.#full.set(lineage, { bytes, untilMs })
    return bytes
  }

  /** Returns what this peer stores of the current version of a tree and of its last complete one, by reading it all. */
  async storedBytes(lineage: string, latest: CidString, signal: AbortSignal): Promise<number> {
    const { connector } = this.#parts
    let bytes = 0
    const read = async (cid: CID) => inlineBytes(cid) ?? (await localBlock(connector, cid.toString(), { signal }))
    const visit = async (cid: CID): Promise<Uint8Array | undefined> => {
      const block = await read(cid)
      bytes += block?.length ?? 0
      return block
    }
    const reread = async (cid: CID) => (await read(cid)) ?? Promise.reject(new Error(`block ${cid} is gone`))
    const seen = new NodeSet()
    for (const root of new Set([this.#byLineage.get(lineage)?.cid ?? latest, latest]))
      await walkDag({ root: parseCid(root), seen, visit, reread, signal })
    return bytes
  }

  /** Forgets a root that the IPFS node has unpinned. */
  async unpinned(cid: CidString): Promise<void> {
    for (const lineage of [...(this.#lineagesByCid.get(cid) ?? [])]) await this.#set(lineage, undefined)
  }

  async #isPinned(cid: CidString, call: AbortOptions): Promise<boolean> {
    return (await this.#parts.connector.pinLsCid(cid, call)) === 'recursive'
  }

  /**
   * Checks with the state that a pin is a version of a tree, because callers can set the mark too. The mark is trusted
   * only if no server can tell. Never rejects.
   */
  async #confirm(lineage: string, pin: Pin, call: AbortOptions): Promise<LastVersion | undefined> {
    const answer = await this.#parts.lookUp(pin.cid, { ...call, lineage }).catch(() => undefined)
    const timestampMs = answer?.versionAtMs ?? pin.timestampMs
    return timestampMs === 0 ? undefined : { lineage, cid: pin.cid, timestampMs }
  }

  async #setIfNewer(version: LastVersion | undefined): Promise<void> {
    if (version !== undefined && version.timestampMs >= (this.#byLineage.get(version.lineage)?.timestampMs ?? 0))
      await this.#set(version.lineage, version)
  }

  /** Replaces a record. If the unpin of the previous root was postponed, it runs now. */
  async #set(lineage: string, version: LastVersion | undefined): Promise<void> {
    const { store, write, clock } = this.#parts
    const previous = this.#byLineage.get(lineage)
    this.#remember(lineage, version)
    this.#writes++
    using _write = { [Symbol.dispose]: () => void this.#writes-- }
    await store.exclusive(async () => {
      await store.writeVersion(lineage, version)
      if (previous === undefined || previous.cid === version?.cid) return
      const id = idOf(previous.cid)
      const [before] = await store.entries([id])
      if (before?.operation?.kind !== 'unpin' || before.operation.dueAtMs <= clock.now()) return
      await write([{ id, before, after: { ...before, operation: { ...before.operation, dueAtMs: clock.now() } } }])
    })
  }

  #remember(lineage: string, version: LastVersion | undefined): void {
    const previous = this.#byLineage.get(lineage)?.cid ?? ''
    const others = this.#lineagesByCid.get(previous)
    if (others?.delete(lineage) === true && others.size === 0) this.#lineagesByCid.delete(previous)
    this.#full.delete(lineage)
    this.#failures.delete(lineage)
    if (version === undefined) return void this.#byLineage.delete(lineage)
    this.#byLineage.set(lineage, version)
    if (version.cid !== EMPTY_ROOT)
      this.#lineagesByCid.set(version.cid, (this.#lineagesByCid.get(version.cid) ?? new Set<string>()).add(lineage))
  }
}
