/**
 * Removes backups, and the files that no other backup needs.
 *
 * It first retires each file, then checks its lock, and then deletes. A command that starts after the check sees the marks and does not rely on these files,
 * so a deletion does no harm however late it arrives.
 */

import { isDamage } from '../errors.ts'
import { CarWriter } from '../format/car-writer.ts'
import { each, SMALL_FILES_AT_ONCE } from '../format/each.ts'
import {
  CAR_PATH,
  checkFormat,
  INDEX_PATH,
  indexPathOf,
  listRetired,
  MANIFEST_PATH,
  PINS_PATH,
  reportDamage,
  retire
} from '../format/layout.ts'
import { loadGraph } from '../format/load-graph.ts'
import { type Lock, type LockOptions, lockTarget } from '../format/lock.ts'
import {
  type BackupInfo,
  idOf,
  infoOf,
  type Manifest,
  manifestPath,
  readManifest,
  resolveId
} from '../format/manifest.ts'
import type { Target } from '../ports.ts'
import { checkRules, chooseKept, type KeepRules } from './keep.ts'
import { LiveBlocks, refusal } from './live-blocks.ts'
import { chooseObsolete, repack } from './repack.ts'

/** A pending manifest of this age is from a backup that was killed. */
const PENDING_MS = 7 * 24 * 60 * 60 * 1000

export interface PruneProgress {
  readonly phase: 'reading' | 'repacking' | 'deleting'
  /** Files of this phase. */
  readonly done: number
  readonly total: number
}

export interface PruneOptions extends LockOptions {
  /** @default all backups stay */
  readonly keep?: KeepRules | undefined
  /** IDs or their beginnings. These backups go whatever the rules say, also if they are damaged. */
  readonly remove?: readonly string[] | undefined
  /** Writes nothing, and tells what would happen. */
  readonly dryRun?: boolean | undefined
  readonly onProgress?: ((progress: PruneProgress) => void) | undefined
  /** Ends CAR files early. @default 8 MiB */
  readonly carBytes?: number | undefined
}

export interface PruneResult {
  /** The oldest first. */
  readonly kept: readonly BackupInfo[]
  readonly removed: readonly string[]
  /** CAR files, including the repacked ones. */
  readonly deletedFileCount: number
  readonly repackedFileCount: number
  /** An estimate in a dry run. */
  readonly freedBytes: number
  /** About damaged files. */
  readonly warnings: readonly string[]
}

/** @throws {BackupError} `damaged` if it is unknown what a kept backup needs, `no-such-backup`, `locked`, `bad-request`, and as `listBackups` */
export async function pruneBackups(target: Target, options: PruneOptions, signal: AbortSignal): Promise<PruneResult> {
  const progress = (phase: PruneProgress['phase']) => (done: number, total: number) =>
    options.onProgress?.({ phase, done, total })
  checkRules(options.keep ?? {})
  await checkFormat(target, signal)
  await using lock = options.dryRun === true ? undefined : await lockTarget(target, 'prune', options, signal)

  // A manifest moves from `pending` to `backups`, so they are read in this order.
  const { pending, abandoned } = await readPending(target, signal)
  const retired = await listRetired(target, signal)
  const sizes = new Map<string, number>()
  for (const folder of ['backups', 'pins', 'blocks', 'index'])
    for await (const { path, bytes } of target.list(folder, signal)) sizes.set(path, bytes)
  const paths = (pattern: RegExp): string[] => [...sizes.keys()].filter((path) => pattern.test(path)).sort()
  const manifests = paths(MANIFEST_PATH)
  const ids = manifests.filter((path) => !retired.has(path)).map(idOf)
  const kept = await readKept(target, ids, options, signal)
  const keptIds = new Set(kept.map(({ id }) => id))
  const unfinished = pending.filter(({ id }) => !sizes.has(manifestPath(id)))

  const damage = new Map<string, Error>()
  const onDamage = (path: string, error: Error): void => void (CAR_PATH.test(path) && damage.set(path, error))
  const graph = await loadGraph(target, { onDamage }, signal)
  const live = new LiveBlocks(graph)
  await live.mark(target, kept, unfinished, progress('reading'), signal)
  const obsolete = chooseObsolete(graph, live, (path) => retired.has(path))
  // The unreadable part of a file without an index may contain the blocks that are lacking.
  for (const car of obsolete) if (live.hasGap && damage.has(graph.cars[car]!)) obsolete.delete(car)
  await using writer = new CarWriter(target, options.carBytes, signal)
  if (lock !== undefined) {
    const met = await repack({ target, graph, live, writer, onProgress: progress('repacking') }, obsolete, signal)
    for (const [path, error] of met) damage.set(path, error)
    await reportDamage(target, [...damage.keys()], signal)
  }

  const cars = [...obsolete].map((car) => graph.cars[car]!)
  const pinFiles = new Set([...kept, ...unfinished].flatMap((manifest) => manifest.pinFiles))
  const indexes = new Set(new Set(graph.cars).difference(new Set(cars)).values().map(indexPathOf))
  const removal: Removal = {
    manifests: manifests.filter((path) => !keptIds.has(idOf(path))),
    content: [...cars, ...paths(PINS_PATH).filter((path) => !pinFiles.has(path))],
    others: [
      ...paths(INDEX_PATH).filter((path) => !indexes.has(path)),
      ...abandoned,
      ...pending.filter(({ id }) => sizes.has(manifestPath(id))).map(({ id }) => `pending/${id}.json`),
      ...[...retired].flatMap(([path, marks]) => (sizes.has(path) ? [] : marks))
    ]
  }
  if (lock !== undefined) await remove(target, lock, removal, progress('deleting'), signal)

  const repacked = [...obsolete].map((car) => live.uses[car]!).filter(({ liveCount }) => liveCount > 0)
  const writtenBytes = lock === undefined ? sum(repacked.map(({ liveBytes }) => liveBytes)) : writer.writtenBytes
  const deletedBytes = sum([...removal.manifests, ...removal.content, ...removal.others].map((path) => sizes.get(path)))
  return {
    kept: kept.map(infoOf),
    removed: ids.filter((id) => !keptIds.has(id)),
    deletedFileCount: cars.length,
    repackedFileCount: repacked.length,
    freedBytes: Math.max(0, deletedBytes - writtenBytes),
    warnings: [...damage].flatMap(([path, { message }]) =>
      cars.includes(path) ? [] : [`${message}. The next backup stores its blocks again if the cluster has them`]
    )
  }
}

const sum = (numbers: readonly (number | undefined)[]): number =>
  numbers.reduce((total: number, number) => total + (number ?? 0), 0)

async function readPending(target: Target, signal: AbortSignal): Promise<{ pending: Manifest[]; abandoned: string[] }> {
  const pending: Manifest[] = []
  const abandoned: string[] = []
  for (const { path, modifiedMs } of await Array.fromAsync(target.list('pending', signal))) {
    if (!MANIFEST_PATH.test(path)) continue
    try {
      if (Date.now() - modifiedMs > PENDING_MS) abandoned.push(path)
      else pending.push(await readManifest(target, path, signal))
    } catch (error) {
      if (!isDamage(error)) throw error
    }
  }
  return { pending, abandoned }
}

/** The oldest first. */
async function readKept(
  target: Target,
  ids: readonly string[],
  { keep = {}, remove: named = [] }: PruneOptions,
  signal: AbortSignal
): Promise<Manifest[]> {
  const removed = named.map((text) => resolveId(target, ids, text))
  const backups: Manifest[] = []
  await each(new Set(ids).difference(new Set(removed)), SMALL_FILES_AT_ONCE, async (id) => {
    try {
      backups.push({ ...(await readManifest(target, manifestPath(id), signal)), missing: [] })
    } catch (error) {
      throw isDamage(error) ? refusal(error.message, [{ id }]) : error
    }
  })
  backups.sort((a, b) => a.timeMs - b.timeMs || a.id.localeCompare(b.id))
  const kept = chooseKept(backups, keep)
  return backups.filter(({ id }) => kept.has(id))
}

interface Removal {
  readonly manifests: readonly string[]
  /** CAR files and pin files. */
  readonly content: readonly string[]
  /** Files that no command relies on. */
  readonly others: readonly string[]
}

/** Manifests come first in each step, so that no listed backup lacks content. */
async function remove(
  target: Target,
  lock: Lock,
  { manifests, content, others }: Removal,
  onProgress: (done: number, total: number) => void,
  signal: AbortSignal
): Promise<void> {
  const marks: string[] = []
  const unmark = (paths: Iterable<string>) => each(paths, SMALL_FILES_AT_ONCE, (mark) => target.delete(mark, signal))
  await lock.confirm(signal)
  // A file gets a mark of this prune even if it has one, because the author of that one may take it back.
  for (const paths of [manifests, content])
    await each(
      paths,
      SMALL_FILES_AT_ONCE,
      async (path) => void marks.push(await retire(target, path, 'pruned', signal))
    )
  try {
    await lock.confirm(signal)
  } catch (error) {
    await unmark(marks).catch(() => undefined)
    throw error
  }
  let done = 0
  for (const paths of [manifests, content, others]) {
    await each(paths, SMALL_FILES_AT_ONCE, async (path) => {
      await target.delete(path, signal)
      onProgress(++done, manifests.length + content.length + others.length)
    })
  }
  const retired = await listRetired(target, signal)
  await unmark([...manifests, ...content].flatMap((path) => retired.get(path) ?? []))
}
