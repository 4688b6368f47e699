/**
 * The worker `erasing`, which runs on every peer and wipes erased content from that peer's disks (decision 0069).
 *
 * Each erased block has an `erasedIndex`: the log index of its latest erasure. A file in the data folder records, for
 * each block, the latest erasure that this peer has completed. So a peer that was down or was killed during an erasure
 * sees what is left to do, and resumes by itself.
 *
 * Such a peer may find that more pins contain the block than the other peers knew about. It then commits the removal of
 * those pins too. If a tree still contains the block, it removes the block from that tree.
 */

import { join } from 'node:path'
import {
  type AbortOptions,
  Backoff,
  backoffMs,
  errorMessage,
  Lock,
  type Logger,
  LoopWorker,
  pause,
  Wakeup,
  type WorkerStatus
} from '@quorate/base'
import type { CidString, TreeEntry } from '@quorate/client/api'
import { type IpfsConnector, IpfsRequestError } from '@quorate/ipfs'
import { builtInBytes, parseCid } from '@quorate/ipfs/dag'
import type {
  Denials,
  DeniedBlock,
  ErasureLog,
  KeptLookUp,
  LocalSearch,
  Pins,
  ReadBlocks,
  RefusedUpload,
  TreesApi
} from '@quorate/ports'
import type { CID } from 'multiformats/cid'
import * as z from 'zod'
import { MAX_CIDS } from '../../../cluster/rpc/schemas.ts'
import { readChecked, writeChecked } from '../../../node/data-folder/group-file.ts'
import type { LocalPinTracker } from '../../../pins/tracker/tracker.ts'
import { hashOfCid } from '../../../state/takedown/stored-denial.ts'
import { MAX_WHY_LENGTH } from '../calls.ts'
import { BlockList, MAX_LISTED_BLOCKS } from './block-list.ts'
import { endClaims, type Progress } from './erase.ts'
import { isOfTree, removeFromTrees } from './tree-removal.ts'

const NOTE_FILE = 'erased.json'
const noteSchema = z.object({
  clusterId: z.string(),
  completed: z.record(z.string(), z.number()),
  /** The erased blocks of refused uploads whose other blocks still have to be wiped. */
  refused: z.array(z.string()).default([])
})

/** The pause after a failure starts at this value, and doubles up to `RETRY_LONGEST_MS`. */
const RETRY_FIRST_MS = 1000
const RETRY_LONGEST_MS = 5 * 60_000
/**
 * How long an attempt to wipe waits for the tracker to unpin the removed pins. The attempt waits equally long for
 * uploads and reads to release a block that must be wiped.
 */
const WAIT_MS = 30_000
/**
 * How long a wipe waits for this peer to fetch the current versions of trees. An older version may need blocks below
 * the erased one. The erasure then stays outstanding here, and is repeated when that version is gone.
 */
const CATCH_UP_MS = 5000
const BEHIND_POLL_MS = 500
const ANSWER_MS = 1000
const POLL_MS = 25
/**
 * When an upload is refused because it contains an erased block, the blocks that it has brought are wiped after this
 * pause. Some of them may still be arriving until then. The pause also limits how often an uploader can make all peers
 * wipe their disks.
 */
const REFUSAL_PAUSE_MS = 2000
/**
 * For an upload that was refused because of an erased block, that block's bytes are kept in memory so that its links
 * can be followed. This is the maximum number of such blocks.
 */
const MAX_REFUSALS = 64
const ALLOWED = 'it was allowed again meanwhile'
const BEHIND = 'its older version of a tree still has parts of the content. It erases them when it has caught up'
const KUBO = 'its IPFS node is Kubo, which keeps the blocks until "ipfs repo gc", and may leave traces of them'

/** Thrown if the IPFS node does not support wiping blocks. The attempt is not retried. */
class CannotWipeError extends Error {}

export interface ErasingComponents {
  readonly connector: Pick<IpfsConnector, 'embedded' | 'kubo' | 'getBlock' | 'unpin' | 'pinLsCid'>
  readonly denials: Pick<Denials, 'blocks' | 'watch'>
  readonly erasures: ErasureLog
  readonly pins: Pick<Pins, 'allFollowed' | 'claims'>
  readonly trees: Pick<TreesApi, 'rewrite'>
  readonly lookUp: KeptLookUp
  readonly tracker: Pick<LocalPinTracker, 'releaseKept' | 'keptPins' | 'compare' | 'retryErased' | 'versions'>
  readonly search: LocalSearch
  /**
   * Whether this peer is a storing member. Such a member cannot write to the log, so it cannot add blocks or pins to an
   * erasure. It only wipes the blocks that other peers have listed.
   */
  readonly onlyStores: () => boolean
  readonly logger: Logger
}

interface Failure {
  /** The log index of the erasure that the failed attempt was working on. */
  readonly index: number
  readonly why: string
  readonly count: number
  /** When to retry, on the clock of `performance.now()`. */
  retryAtMs: number
  /** The older versions of trees that have kept blocks. The retry is due as soon as this peer has given them up. */
  awaited?: readonly CidString[]
}

export class Erasing extends LoopWorker {
  readonly #parts: ErasingComponents
  readonly #init: { readonly folder: string; readonly clusterId: string }
  /**
   * For each block, the log index of the latest erasure that this peer has completed. This map and the next three
   * collections are keyed by `hashOfCid`.
   */
  #completed = new Map<string, number>()
  readonly #failures = new Map<string, Failure>()
  readonly #refusals = new Map<string, RefusedUpload>()
  /**
   * Used only with Kubo: the erased blocks for which this peer has already committed the removal of the pins that
   * contain them. That is done only once for each block. Kubo cannot wipe the block, so a mirror could pin the content
   * again after each removal, without end.
   */
  readonly #reported = new Set<string>()
  #erased: { readonly of: readonly DeniedBlock[]; readonly byHash: ReadonlyMap<string, DeniedBlock> } | undefined
  readonly #saving = new Lock()
  readonly #news = new Wakeup()

  constructor(components: ErasingComponents, init: { readonly folder: string; readonly clusterId: string }) {
    super('erasing')
    this.#parts = components
    this.#init = init
  }

  /**
   * Reports this peer's progress with an erasure. It resolves as soon as the erasure with this log index has succeeded
   * or failed here, or with `working` after about a second.
   */
  async progress(cid: CidString, index: number, signal: AbortSignal): Promise<Progress> {
    const hash = hashOfCid(cid)
    for (const endMs = performance.now() + ANSWER_MS; performance.now() < endMs; await pause(POLL_MS, signal)) {
      signal.throwIfAborted()
      const { erasedIndex = 0 } = this.#erasedBlocks().get(hash) ?? {}
      const failure = this.#failures.get(hash)
      if (erasedIndex >= index && this.#completed.get(hash) === erasedIndex) return { state: 'erased', why: '' }
      if (failure !== undefined && failure.index >= index) return { state: 'failed', why: failure.why }
      // The failure belongs to an earlier erasure, so an operator has repeated the request. Retry at once, because the
      // operator may have fixed the cause.
      if (failure !== undefined && erasedIndex >= index) failure.retryAtMs = 0
      this.#news.wake()
    }
    // If the block is not in the list of erased blocks, either it was allowed again or this peer has not received the
    // erasure yet. Catch up with the log to rule out the second case.
    if (!this.#erasedBlocks().has(hash)) await this.#parts.pins.allFollowed({ signal })
    return this.#erasedBlocks().has(hash) ? { state: 'working', why: '' } : { state: 'failed', why: ALLOWED }
  }

  /**
   * Called when an upload was refused because of a denied block. If that block is erased, the blocks below it that
   * arrived with the upload are wiped too. Once this resolves, that also happens after a restart. It never rejects.
   */
  async refused(refusal: RefusedUpload): Promise<void> {
    const hash = hashOfCid(refusal.cid)
    if (!this.#erasedBlocks().has(hash)) return
    const isNew = !this.#refusals.has(hash)
    this.#queueRefusal(refusal)
    await (isNew ? this.#save() : this.#saving.idle()).catch((error: unknown) => this.activity.noteError(error))
  }

  /** @param completed - replaces `#completed` once it is on disk */
  #save(completed?: Map<string, number>): Promise<void> {
    const { folder, clusterId } = this.#init
    return this.#saving.run(async () => {
      const refused = Array.from(this.#refusals.values(), ({ cid }) => cid)
      await writeChecked(folder, NOTE_FILE, {
        clusterId,
        completed: Object.fromEntries(completed ?? this.#completed),
        refused
      })
      this.#completed = completed ?? this.#completed
    })
  }

  #queueRefusal({ cid, bytes, shards = [] }: RefusedUpload): void {
    const hash = hashOfCid(cid)
    const [before, { size }] = [this.#refusals.get(hash), this.#refusals]
    this.#refusals.set(hash, {
      cid,
      // The bytes are kept for a limited number of uploads. Without them, the block's links cannot be followed, but the
      // blocks that the erasure already lists are still wiped.
      bytes: before?.bytes ?? (size < MAX_REFUSALS ? bytes : undefined),
      shards: [...new Set([...(before?.shards ?? []), ...shards])].slice(0, MAX_CIDS)
    })
    if (size === 0) this.tasks.run((signal) => this.#eraseRefused(signal))
  }

  override status(): WorkerStatus {
    const status = this.activity.status()
    // Kubo cannot wipe blocks. Report `off` instead of `failing`, because an operator cannot fix that.
    if (this.#parts.connector.embedded === undefined) return { ...status, state: 'off', detail: 'Kubo cannot erase' }
    return this.#failures.size === 0 ? status : { ...status, state: 'failing' }
  }

  protected async run(signal: AbortSignal): Promise<void> {
    // A damaged file can be ignored, because that only makes this peer repeat its erasures.
    const note = await readChecked(join(this.#init.folder, NOTE_FILE), noteSchema).catch(() => undefined)
    if (note?.clusterId === this.#init.clusterId) {
      this.#completed = new Map(Object.entries(note.completed))
      for (const cid of note.refused) this.#queueRefusal({ cid })
    }
    // Retry the pins that failed because they contain an erased block. The block may have been allowed again while this
    // peer was down.
    this.#retryErasedPins()
    let known = this.#erasedBlocks()
    const unwatch = this.#parts.denials.watch(() => {
      const erased = this.#erasedBlocks()
      if (erased !== known && known.keys().some((hash) => !erased.has(hash))) this.#retryErasedPins()
      known = erased
      this.#news.wake()
    })
    try {
      while (!signal.aborted) {
        const erased = this.#erasedBlocks()
        for (const notes of [this.#failures, this.#reported])
          for (const hash of notes.keys()) if (!erased.has(hash)) notes.delete(hash)
        const open = [...erased].filter(([hash, { erasedIndex }]) => this.#completed.get(hash) !== erasedIndex)
        const waitMsOf = (hash: string): number => this.#waitMsOf(this.#failures.get(hash))
        const due = open.filter(([hash]) => waitMsOf(hash) <= 0).map(([, block]) => block)
        if (due.length > 0) await this.#attempt(due, signal)
        else {
          const waitMs = open.reduce((least, [hash]) => Math.min(least, waitMsOf(hash)), RETRY_LONGEST_MS)
          await this.#news.wait(waitMs, signal, { ref: false })
        }
      }
    } finally {
      unwatch()
    }
  }

  /** Returns the time until an erasure is due, or must be looked at again. */
  #waitMsOf(failure: Failure | undefined): number {
    const waitMs = (failure?.retryAtMs ?? 0) - performance.now()
    if (failure?.awaited === undefined) return waitMs
    return failure.awaited.some((cid) => this.#parts.tracker.versions.has(cid)) ? Math.min(waitMs, BEHIND_POLL_MS) : 0
  }

  #retryErasedPins(): void {
    this.tasks.run((signal) =>
      this.#parts.tracker.retryErased(signal).catch((error: unknown) => this.activity.noteError(error))
    )
  }

  #erasedBlocks(): ReadonlyMap<string, DeniedBlock> {
    const of = this.#parts.denials.blocks()
    if (this.#erased?.of !== of) {
      const erased = of.filter(({ erasedIndex }) => erasedIndex > 0)
      this.#erased = { of, byHash: new Map(erased.map((block) => [hashOfCid(block.cid), block])) }
    }
    return this.#erased.byHash
  }

  /**
   * Makes one attempt at all erasures that are due. Their blocks are wiped together in one call, because each wipe has
   * to read every pin.
   */
  async #attempt(due: readonly DeniedBlock[], signal: AbortSignal): Promise<void> {
    const lists = new Map<DeniedBlock, BlockList>()
    const inTrees = new Map<DeniedBlock, readonly TreeEntry[]>()
    let affected = due
    this.activity.begin('erased CIDs', due.length)
    try {
      await this.#awaitTracker(signal)
      let count = 0
      for (const block of due) {
        if (count > MAX_LISTED_BLOCKS) break
        try {
          const { list, files } = await this.#prepare(block.cid, signal)
          if (files.length > 0) inTrees.set(block, files)
          else lists.set(block, list)
          count += list.count
        } catch (error) {
          signal.throwIfAborted()
          this.#fail(block, error)
        }
      }
      if (inTrees.size > 0) await this.#clearTrees(inTrees, signal)
      affected = [...lists.keys()]
      if (lists.size === 0) return
      // Wait again, because more claims may have been removed while the lists were prepared.
      const older = await this.#awaitTracker(signal, performance.now() + CATCH_UP_MS)
      const { vias: kept, isComplete } = await this.#wipe([...lists.values()], signal)
      const keepers = new Set(kept.values())
      const awaited = older.filter((root) => !isComplete || keepers.has(root))
      const completed = new Map(this.#completed.entries().filter(([hash]) => this.#erasedBlocks().has(hash)))
      const ended: DeniedBlock[] = []
      for (const [block, list] of lists) {
        const { cid, erasedIndex } = list
        if (awaited.length > 0 && (!isComplete || list.hasAny((hash) => awaited.includes(kept.get(hash)!))))
          this.#fail(block, BEHIND, awaited)
        else if (await this.#has(parseCid(cid), signal))
          this.#fail(block, `${kept.get(hashOfCid(cid)) ?? 'another pin'} still needs it`)
        else {
          completed.set(hashOfCid(cid), erasedIndex)
          ended.push(block)
        }
      }
      await this.#save(completed)
      for (const { cid } of ended) this.#failures.delete(hashOfCid(cid))
      this.activity.advance(ended.length)
      if (ended.length === 0) return
      this.activity.finish()
      this.#parts.logger.info({ cid: ended[0]!.cid, count: ended.length }, 'erased content is gone from this peer')
    } catch (error) {
      signal.throwIfAborted()
      for (const block of affected) this.#fail(block, error)
    } finally {
      this.activity.wait('idle', '')
    }
  }

  /** Removes blocks from trees. Unless that fails, they stay due, and so the next attempt searches for them again. */
  async #clearTrees(inTrees: ReadonlyMap<DeniedBlock, readonly TreeEntry[]>, signal: AbortSignal): Promise<void> {
    const { trees, logger } = this.#parts
    const { removed, failures } = await removeFromTrees(trees, [...inTrees.values()].flat(), { signal })
    if (removed.length > 0) logger.info({ count: removed.length }, 'erased content was removed from trees of files')
    else await pause(RETRY_FIRST_MS, signal)
    for (const [block, files] of inTrees) {
      const { owner } = files.find((entry) => failures.has(entry.owner)) ?? {}
      if (owner === undefined) continue
      const tree = owner === '' ? 'the tree of files' : `the tree of the owner ${owner}`
      this.#fail(block, `it cannot be removed from ${tree}: ${errorMessage(failures.get(owner))}`)
    }
  }

  #fail({ cid, erasedIndex }: DeniedBlock, error: unknown, awaited?: readonly CidString[]): void {
    const hash = hashOfCid(cid)
    const why = errorMessage(error).slice(0, MAX_WHY_LENGTH)
    const before = this.#failures.get(hash)
    const count = before?.count ?? 0
    const retryAtMs =
      performance.now() +
      (error instanceof CannotWipeError ? Infinity : backoffMs(RETRY_FIRST_MS, RETRY_LONGEST_MS, count))
    this.#failures.set(hash, { index: erasedIndex, why, count: count + 1, retryAtMs, ...(awaited && { awaited }) })
    if (error instanceof CannotWipeError) return
    this.activity.noteError(`cannot erase ${cid}: ${why}`)
    if (before?.why !== why) this.#parts.logger.warn({ cid, reason: why }, 'cannot erase content, will try again')
  }

  /**
   * Returns the list of blocks to wipe for an erased CID. This peer may find descendants of the block, or pins that
   * contain it, which the erasure does not cover yet. Those are first added to the erasure. `files` has the entries of
   * trees that contain the block, which must be removed before it can be wiped.
   */
  async #prepare(cid: CidString, signal: AbortSignal): Promise<{ list: BlockList; files: TreeEntry[] }> {
    const { connector, erasures, pins, search, tracker, onlyStores } = this.#parts
    const call = { signal }
    const list = await BlockList.read(erasures, cid, call)
    if (list.erasedIndex === 0) throw new Error(ALLOWED)
    const files: TreeEntry[] = []
    await this.#unpinOlderVersions(cid, signal)
    if (onlyStores() || this.#reported.has(hashOfCid(cid))) return { list, files }
    const wasComplete = list.isComplete
    if (!wasComplete) await list.extend((cids) => this.#readHere(cids, signal), signal)
    const roots = new Set<CidString>()
    // Search for pins that contain the block only if this peer has the block. Without the block, any such pin is
    // failing here anyway. Removing a failing pin would achieve nothing, because a mirror that has made it would only
    // make it again.
    if (await this.#has(parseCid(cid), signal))
      for await (const step of search(cid, call)) {
        for (const root of step.found) roots.add(root)
        files.push(...(step.files ?? []))
      }
    const isTreeRoot = async (root: CidString) => (await pins.claims(root, call)).claims.some(isOfTree)
    // While only trees contain the block, the erasure is not committed again. That would cancel the changes that remove
    // the block from them.
    for (const root of files.length > 0 ? roots : [])
      if ((await pins.claims(root, call)).claims.every(isOfTree)) roots.delete(root)
    if (roots.size > 0 || list.hasUnstored || list.isComplete !== wasComplete) {
      await list.store(erasures, call)
      await endClaims(erasures, list, [...roots], true, call)
    }
    if (connector.embedded === undefined) {
      if (files.length === 0) this.#reported.add(hashOfCid(cid))
    } else if (roots.size > 0) {
      // Unpin the roots directly instead of leaving that to the tracker. A mirror may claim a root again before the
      // tracker has unpinned it, and the IPFS node would then keep its complete copy. After the unpin, the node has to
      // pin from scratch, which fails on the erased block. A tree keeps its root, because its other files need it.
      for (const root of roots) if (!(await isTreeRoot(root))) await connector.unpin(root, call)
      tracker.compare()
    }
    return { list, files }
  }

  /**
   * Unpins the older versions of trees that contain a block. The tracker still keeps such a version, so the embedded
   * node wipes the erased blocks and keeps the others (`deletion-gate.ts`). Kubo loses the whole version.
   */
  async #unpinOlderVersions(block: CidString, signal: AbortSignal): Promise<void> {
    const { connector, tracker, lookUp } = this.#parts
    if (!(await this.#has(parseCid(block), signal))) return
    await using search =
      (await connector.embedded?.openSearch?.(block)) ?? connector.kubo?.openSearch?.(block, this.#init.folder)
    const roots = tracker.versions.list().map(({ cid }) => ({ cid, mode: 'recursive' }) as const)
    for (const root of (await search?.among(roots, { signal })) ?? [])
      if ((await lookUp(root, { signal })).pin === undefined) await connector.unpin(root, { signal })
  }

  /**
   * Waits until the IPFS node has dropped every pin whose last claim was removed before this call, except the last
   * versions of trees.
   *
   * @param untilMs - until then, it also waits for those versions to be replaced, on the clock of `performance.now()`
   * @returns the last versions that were replaced in the cluster before this call, but not on this peer
   */
  async #awaitTracker(signal: AbortSignal, untilMs = 0): Promise<CidString[]> {
    const { connector, pins, tracker, lookUp } = this.#parts
    const call = { signal }
    await pins.allFollowed(call)
    await tracker.releaseKept()
    const isEnded = async (cid: CidString): Promise<boolean> => {
      const { pin, kept } = await lookUp(cid, call)
      return pin === undefined && kept === undefined
    }
    const isLeft = async (cid: CidString): Promise<boolean> => {
      const isVersion = tracker.versions.has(cid)
      if (isVersion && performance.now() >= untilMs) return false
      return (await isEnded(cid)) && (await connector.pinLsCid(cid, call)) !== undefined
    }
    const older = new Set<CidString>()
    for (const { cid } of tracker.versions.list()) if (await isEnded(cid)) older.add(cid)
    for await (const page of tracker.keptPins(signal))
      for (const { cid } of page) {
        await this.#until(async () => !(await isLeft(cid)), `${cid} is not unpinned`, call)
        if (tracker.versions.has(cid) && (await isEnded(cid))) older.add(cid)
      }
    return [...older]
  }

  /**
   * Wipes the blocks of the lists, except those that a pin still needs.
   *
   * @returns a map from blocks that were kept (keyed by `hashOfCid`) to a pin that needs the block, and whether that
   *   map has every kept block
   */
  async #wipe(lists: readonly BlockList[], signal: AbortSignal) {
    const { embedded } = this.#parts.connector
    if (embedded?.wipe === undefined) throw new CannotWipeError(KUBO)
    async function* blocks(): AsyncGenerator<readonly Uint8Array[]> {
      for (const list of lists) yield* list.multihashes()
    }
    const isComplete = lists.every((list) => list.isComplete)
    let vias = new Map<string, CidString | undefined>()
    let keptCount = 0
    const wipe = async (): Promise<boolean> => {
      const { busy, kept, pinned } = await embedded.wipe!(blocks(), { isComplete, signal })
      vias = new Map(kept.map(({ cid, via }) => [hashOfCid(cid), via]))
      keptCount = pinned
      return busy === 0
    }
    await this.#until(wipe, 'an upload, a read or a running pin has some of its blocks', { signal })
    return { vias, isComplete: vias.size >= keptCount }
  }

  async #until(isReached: () => Promise<boolean>, blocker: string, { signal }: Required<AbortOptions>): Promise<void> {
    const endMs = performance.now() + WAIT_MS
    const backoff = new Backoff(POLL_MS, WAIT_MS / 10)
    while (!(await isReached())) {
      if (performance.now() > endMs) throw new Error(`${blocker} at the moment`)
      await backoff.wait(signal)
      signal?.throwIfAborted()
    }
  }

  async #eraseRefused(signal: AbortSignal): Promise<void> {
    const { erasures, logger } = this.#parts
    const call = { signal }
    while (this.#refusals.size > 0 && (await pause(REFUSAL_PAUSE_MS, signal))) {
      for (const [hash, refusal] of [...this.#refusals]) {
        const { cid, bytes, shards = [] } = refusal
        try {
          const list = await BlockList.read(erasures, cid, call)
          const given = bytes && { cid: parseCid(cid), bytes }
          if (list.erasedIndex > 0 && !list.isComplete) {
            await list.extend((cids) => this.#readHere(cids, signal, given), signal)
            await list.store(erasures, call)
          }
          if (list.erasedIndex > 0)
            await erasures.end(cid, [], { isComplete: list.isComplete, isRepeat: true, shards }, call)
          if (this.#refusals.get(hash) === refusal) this.#refusals.delete(hash)
        } catch (error) {
          logger.debug({ cid, error: errorMessage(error) }, 'cannot erase a refused upload, will try again')
        }
      }
    }
  }

  async *#readHere(
    cids: readonly CID[],
    signal: AbortSignal,
    given?: { readonly cid: CID; readonly bytes: Uint8Array }
  ): ReturnType<ReadBlocks> {
    for (const cid of cids) yield given?.cid.equals(cid) ? given : { cid, bytes: await this.#read(cid, signal) }
  }

  async #has(cid: CID, signal: AbortSignal): Promise<boolean> {
    return builtInBytes(cid) === undefined && (await this.#read(cid, signal)) !== undefined
  }

  async #read(cid: CID, signal: AbortSignal): Promise<Uint8Array | undefined> {
    try {
      return await this.#parts.connector.getBlock(cid.toString(), { signal, isLocal: true })
    } catch (error) {
      if (error instanceof IpfsRequestError && ['not-found', 'corrupt', 'denied', 'unsupported'].includes(error.code))
        return undefined
      throw error
    }
  }
}
