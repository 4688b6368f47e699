/** Finds the backups and the files that prune removes. It writes nothing. */

import { each } from '@quorate/base'
import { isDamage } from '../errors.ts'
import type { BlockGraph } from '../format/block-graph.ts'
import {
  CAR_PATH,
  INDEX_PATH,
  indexPathOf,
  listRetired,
  listSizes,
  MANIFEST_PATH,
  PINS_PATH,
  SMALL_FILES_AT_ONCE
} from '../format/layout.ts'
import { loadGraph } from '../format/load-graph.ts'
import { idOf, type Manifest, manifestPath, readManifest, resolveId } from '../format/manifest.ts'
import type { Target } from '../ports.ts'
import { chooseKept, type KeepRules } from './keep.ts'
import { LiveBlocks, refusal } from './live-blocks.ts'
import { chooseObsolete } from './repack.ts'

/** A pending manifest of this age is from a backup that was killed. */
const PENDING_MS = 7 * 24 * 60 * 60 * 1000

export interface PlanOptions {
  /** @default all backups stay */
  readonly keep?: KeepRules | undefined
  /** IDs or their beginnings. These backups go whatever the rules say, also if they are damaged. */
  readonly remove?: readonly string[] | undefined
}

export interface Plan {
  readonly kept: readonly Manifest[]
  readonly removed: readonly string[]
  readonly graph: BlockGraph
  readonly live: LiveBlocks
  /** Of the files at the start, by path. */
  readonly sizes: ReadonlyMap<string, number>
  /** Of CAR files, by path. */
  readonly damage: Map<string, Error>
  readonly manifests: readonly string[]
  readonly pinFiles: readonly string[]
  /** The obsolete files as positions in `graph.cars`. Those with the fewest bytes to copy come first. */
  readonly cars: readonly number[]
  /** Files that no command relies on. */
  readonly others: readonly string[]
}

/** @throws {BackupError} `damaged` or `no-such-backup` */
export async function makePlan(
  target: Target,
  options: PlanOptions,
  onProgress: (done: number, total: number) => void,
  signal: AbortSignal
): Promise<Plan> {
  // A manifest moves from `pending` to `backups`, so they are read in this order.
  const { pending, abandoned } = await readPending(target, signal)
  const retired = await listRetired(target, signal)
  const sizes = await listSizes(target, ['backups', 'pins', 'blocks', 'index'], signal)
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
  await live.mark(target, kept, unfinished, onProgress, signal)
  const cars = [...chooseObsolete(graph, live, (path) => retired.has(path))]
    // The unreadable part of a file without an index may contain the blocks that are lacking.
    .filter((car) => !(live.hasGap && damage.has(graph.cars[car]!)))
    .sort((a, b) => live.uses[a]!.liveBytes - live.uses[b]!.liveBytes)

  const pinFiles = new Set([...kept, ...unfinished].flatMap((manifest) => manifest.pinFiles))
  const indexes = new Set(graph.cars.map(indexPathOf))
  return {
    kept,
    removed: ids.filter((id) => !keptIds.has(id)),
    graph,
    live,
    sizes,
    damage,
    manifests: manifests.filter((path) => !keptIds.has(idOf(path))),
    pinFiles: paths(PINS_PATH).filter((path) => !pinFiles.has(path)),
    cars,
    others: [
      ...paths(INDEX_PATH).filter((path) => !indexes.has(path)),
      ...abandoned,
      ...pending.filter(({ id }) => sizes.has(manifestPath(id))).map(({ id }) => `pending/${id}.json`),
      ...[...retired].flatMap(([path, marks]) => (sizes.has(path) ? [] : marks))
    ]
  }
}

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
  { keep = {}, remove: named = [] }: PlanOptions,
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
