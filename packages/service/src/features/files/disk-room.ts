/**
 * Makes the default history give way when the disk of this peer needs the room (decision 0111). The embedded node asks
 * for that after a garbage collection, while the writes that need the room wait. The leader commits the changes, and
 * accepts none from a storing member.
 */

import { errorMessage, nextBeat, pauseOrThrow, Tasks } from '@quorate/base'
import type { CidString } from '@quorate/client/api'
import { COLLECT_AT, type RepoStat } from '@quorate/ipfs'
import { MAX_BLOCK_BYTES } from '@quorate/ipfs/dag'
import { lineageFor } from '../../state/pins/marks.ts'
import { EMPTY_ROOT } from '../../state/trees/stored-tree.ts'
import { dropHeldHistory, type HeldTree, type HolderParts, heldTrees } from './held-history.ts'

/** This share of the limit is freed beyond what is needed, so that not every write causes a collection. */
const EXTRA_SHARE = 0.03
const CHECK_MS = 1000
/** A full peer whose trees do not change looks at them this often. Kubo is asked for its size no more often. */
const SURVEY_MS = 10_000
/** Writes stop waiting after this time without progress, because a change that drops history may be behind them. */
const STALL_MS = 5000
/** How long the tracker gets to pin a new version, and to unpin the old one. */
const SETTLE_MS = 2000
const POLL_MS = 20
/** A drop has worked if the repository has shrunk by this share of what it was meant to free. */
const WORKED_SHARE = 0.25

/** With less free space than this, a peer gets no new pins, or soon will get none. */
const brimOf = (limitBytes: number): number => Math.max(MAX_BLOCK_BYTES, limitBytes / 100)

/**
 * Returns how much history must go. History alone does not keep a disk nearly full. If other content does, the history
 * stays until the disk is full. It also stays if the disk would be full without it. Relayed uploads do not count.
 *
 * @param onlyIfFull - true if the last drop has freed nothing, for example because pins have the same blocks
 */
export function bytesToFree(stat: RepoStat, softBytes: number, onlyIfFull = false): number {
  const { storageMaxBytes, deficitBytes = 0, relayedBytes = 0 } = stat
  const repoSizeBytes = stat.repoSizeBytes - relayedBytes
  const limit = storageMaxBytes - deficitBytes
  const otherBytes = repoSizeBytes - softBytes
  if (softBytes === 0 || otherBytes >= limit) return 0
  const [full, extra] = [limit - brimOf(limit), EXTRA_SHARE * limit]
  const most = !onlyIfFull && otherBytes + extra <= COLLECT_AT * limit ? Math.min(full, COLLECT_AT * limit) : full
  return repoSizeBytes < most ? 0 : Math.min(softBytes, Math.ceil(repoSizeBytes - most + extra))
}

const sumOf = (numbers: readonly number[]): number => numbers.reduce((sum, one) => sum + one, 0)

const HELD_HISTORY = { heldTrees, dropHeldHistory }
type History = typeof HELD_HISTORY

export class DiskRoom {
  readonly #parts: HolderParts
  readonly #history: History
  readonly #tasks = new Tasks()
  /** The size of each tree's past before the collection that has just run. */
  #before: ReadonlyMap<string, number> | undefined
  /** How much had to go according to the round that noted `#before`. */
  #neededBytes = 0
  /** True if a caller has stopped waiting for the last round. The next collection then counts as its repeat. */
  #hasStalled = false
  /** The roots that the last drop has replaced, until they are seen to be unpinned. */
  #oldTops: readonly CidString[] = []
  /** Set from a drop until the repository is seen below this size. */
  #expectedBytes: number | undefined
  #running: Promise<boolean> | undefined
  #progressAtMs = 0

  constructor(parts: HolderParts, history: History = HELD_HISTORY) {
    this.#history = history
    this.#parts = parts
  }

  start(): void {
    this.#tasks.run(() => this.#watch(this.#tasks.signal))
  }

  stop(): Promise<void> {
    return this.#tasks.stop()
  }

  /** Implements `Embedder.makeRoom`. The work goes on if the caller stops waiting. */
  async make(signal: AbortSignal, isRepeat: boolean): Promise<boolean> {
    const running = this.#join(isRepeat)
    while (this.#running === running) {
      if (performance.now() - this.#progressAtMs > STALL_MS) {
        this.#hasStalled = true
        return false
      }
      await pauseOrThrow(POLL_MS, signal)
    }
    return await running
  }

  /** Returns the result of the running round, or of a new one. */
  #join(isRepeat: boolean): Promise<boolean> {
    if (!this.#mayDrop()) return Promise.resolve(false)
    if (this.#running === undefined) {
      this.#progressAtMs = performance.now()
      const running = this.#round(isRepeat || this.#hasStalled, this.#tasks.signal)
        .catch((error: unknown) => this.#noteFailure(error))
        .finally(() => {
          this.#running = undefined
        })
      this.#running = running
      this.#hasStalled = false
      this.#tasks.run(async () => void (await running))
    }
    return this.#running
  }

  #mayDrop(): boolean {
    const { onlyStores, features } = this.#parts
    return !this.#tasks.signal.aborted && !onlyStores() && features.hooks.pausedFor() === undefined
  }

  #noteFailure(error: unknown): false {
    this.#parts.loggerFor('files').debug({ error: errorMessage(error) }, 'cannot drop history, will try again')
    return false
  }

  /**
   * The first round only notes the sizes, and has the node collect again. A purge or another full holder may have
   * shrunk a tree during the collection, and that room must not be made twice.
   */
  async #round(isRepeat: boolean, signal: AbortSignal): Promise<boolean> {
    const { tracker, connector, loggerFor } = this.#parts
    const before = isRepeat ? this.#before : undefined
    this.#before = undefined
    const { trees, bytes: neededBytes, lagging, repoSizeBytes = 0 } = await this.#survey(signal, before)
    // Another collection may be running, and the repository is larger while that copies blocks.
    const bytes = before === undefined ? neededBytes : Math.min(neededBytes, this.#neededBytes)
    this.#neededBytes = neededBytes
    if (bytes === 0 && !trees.some(({ tree, removedBytes }) => removedBytes < (before?.get(tree) ?? 0))) {
      // If no tree has a past any more, the list is empty.
      if (before === undefined || trees.length > 0) return false
    }
    if (before === undefined || bytes === 0) {
      // The survey allows for the old version of a lagging tree.
      if (lagging.length === 0 && !(await this.#awaitUnpin(signal))) return false
      await this.#settle(signal, () => !tracker.count().unpinning && !tracker.count().unpin_queued)
      if (before === undefined) this.#before = new Map(trees.map(({ tree, removedBytes }) => [tree, removedBytes]))
      return true
    }
    const onStep = (): void => {
      this.#progressAtMs = performance.now()
    }
    const changed = await this.#history.dropHeldHistory(this.#parts, trees, bytes, { signal, onStep })
    if (changed.length === 0) return false
    this.#oldTops = changed.map(({ top }) => top)
    this.#expectedBytes = repoSizeBytes - WORKED_SHARE * bytes
    loggerFor('files').info({ bytes, trees: changed.length }, 'dropped the oldest removed files to make room')
    // A fetch of the older version may be waiting for this collection, and keeps its blocks until it ends.
    if (changed.some((one) => lagging.includes(one))) return false
    await this.#settle(signal, async () => {
      const modes = await Array.fromAsync(changed, ({ top }) => connector.pinLsCid(top, { signal }))
      return !modes.includes('recursive')
    })
    return true
  }

  /** Returns false if a root that the last drop has replaced is still pinned, so that its room is yet to come. */
  async #awaitUnpin(signal: AbortSignal): Promise<boolean> {
    const { connector, pins } = this.#parts
    // A root that somebody has pinned will stay.
    const isLeaving = async (top: CidString): Promise<boolean> =>
      (await connector.pinLsCid(top, { signal })) === 'recursive' && (await pins.get(top)) === undefined
    await this.#settle(signal, async () => {
      const answers = await Array.fromAsync(this.#oldTops, isLeaving)
      this.#oldTops = this.#oldTops.filter((_top, at) => answers[at])
      return this.#oldTops.length === 0
    })
    return this.#oldTops.length === 0
  }

  async #repoStat(signal: AbortSignal): Promise<RepoStat> {
    const stat = await this.#parts.connector.repoStat({ signal })
    if (stat.repoSizeBytes < (this.#expectedBytes ?? 0)) this.#expectedBytes = undefined
    return stat
  }

  /** Returns the trees of this peer, those whose current version it lacks, and how much of their history must go. */
  async #survey(signal: AbortSignal, before?: ReadonlyMap<string, number>) {
    const { connector, tracker } = this.#parts
    const trees = await this.#history.heldTrees(this.#parts, signal)
    const softBytes = sumOf(trees.map((one) => one.softBytes))
    if (softBytes === 0) return { trees, bytes: 0, lagging: [] }
    let lagging = trees.filter(({ top }) => top !== EMPTY_ROOT)
    const failed = new Set<HeldTree>()
    await this.#settle(signal, async () => {
      const times = new Map(tracker.versions.list().map(({ lineage, timestampMs }) => [lineage, timestampMs]))
      const isBehind = async ({ lineage, timestampMs, top }: HeldTree): Promise<boolean> =>
        (times.get(lineage) ?? 0) <= timestampMs && (await connector.pinLsCid(top, { signal })) !== 'recursive'
      const answers = await Array.fromAsync(lagging, isBehind)
      lagging = lagging.filter((_tree, at) => answers[at])
      for (const one of lagging) if (await tracker.lacksRoom(one.top)) failed.add(one)
      return lagging.every((one) => failed.has(one))
    })
    // A tree counts with the size of its current version, even if this peer has only an older one, or only a part.
    const growths = await Array.fromAsync(trees, async (one) =>
      lagging.includes(one)
        ? one.totalBytes - (await tracker.versions.storedBytes(lineageFor(one.tree, true), one.top, signal))
        : Math.min(0, one.removedBytes - (before?.get(one.tree) ?? 0))
    )
    const stat = await this.#repoStat(signal)
    // Until the fetch of the current version has failed, the fetch of an older one may still keep its blocks.
    const isOpen = (one: HeldTree, at: number): boolean =>
      lagging.includes(one) && !failed.has(one) && growths[at]! > EXTRA_SHARE * stat.storageMaxBytes
    if (trees.some(isOpen)) return { trees, bytes: 0, lagging }
    const grown = { ...stat, repoSizeBytes: stat.repoSizeBytes + sumOf(growths) }
    const bytes = bytesToFree(grown, softBytes, this.#expectedBytes !== undefined)
    return { trees, bytes, lagging, repoSizeBytes: stat.repoSizeBytes }
  }

  async #settle(signal: AbortSignal, isDone: () => boolean | Promise<boolean>): Promise<void> {
    this.#progressAtMs = performance.now()
    const endMs = this.#progressAtMs + SETTLE_MS
    while (!(await isDone()) && performance.now() < endMs) await pauseOrThrow(POLL_MS, signal)
    this.#progressAtMs = performance.now()
  }

  /** A full peer is given no pins, and Kubo never asks for room. So this peer also looks for itself. */
  async #watch(signal: AbortSignal): Promise<void> {
    const { connector, tracker } = this.#parts
    let last = { versions: '', untilMs: 0 }
    while (await nextBeat(connector.embedded === undefined ? SURVEY_MS : CHECK_MS, signal))
      try {
        if (!this.#mayDrop() || (tracker.versions.list().length === 0 && tracker.failedPinCount() === 0)) continue
        const { repoSizeBytes, storageMaxBytes } = await this.#repoStat(signal)
        if (storageMaxBytes - repoSizeBytes >= brimOf(storageMaxBytes)) continue
        const versions = String(tracker.versions.list().map(({ cid }) => cid))
        const beganMs = performance.now()
        if (versions === last.versions && beganMs < last.untilMs) continue
        last = { versions, untilMs: beganMs + SURVEY_MS }
        if (connector.embedded === undefined) await this.#fitIntoKubo(storageMaxBytes, signal)
        else if ((await this.#survey(signal)).bytes > 0) await this.#collect(signal)
        // The survey of a tree that does not fit reads all of it.
        last.untilMs += 10 * Math.max(0, performance.now() - beganMs - SETTLE_MS)
      } catch (error) {
        this.#noteFailure(error)
      }
  }

  /** Kubo is collected only on request, and does not say how much garbage it has. So only the trees count here. */
  async #fitIntoKubo(storageMaxBytes: number, signal: AbortSignal): Promise<void> {
    const trees = await this.#history.heldTrees(this.#parts, signal)
    const repoSizeBytes = sumOf(trees.map((one) => one.totalBytes))
    const bytes = bytesToFree({ repoSizeBytes, storageMaxBytes }, sumOf(trees.map((one) => one.softBytes)))
    if (bytes > 0) await this.#history.dropHeldHistory(this.#parts, trees, bytes, { signal, onStep: () => undefined })
  }

  async #collect(signal: AbortSignal): Promise<void> {
    const { connector, config, refreshMetric } = this.#parts
    let rounds = 0
    do for await (const _deleted of connector.repoGc({ signal, isForSpace: true })) signal.throwIfAborted()
    while (await this.#join(rounds++ > 0))
    refreshMetric(config.informer.disk?.metricType ?? '')
  }
}
