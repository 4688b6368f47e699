/** Plans a prune: determines which backups and files to remove, without writing anything. */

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

/** Age after which a manifest in `pending/` is assumed to be left over from a killed backup. */
const PENDING_MS = 7 * 24 * 60 * 60 * 1000

export interface PlanOptions {
  /** The retention rules. @default keep all backups */
  readonly keep?: KeepRules | undefined
  /**
   * IDs or ID prefixes of backups to remove regardless of the retention rules. Damaged backups can be removed this way
   * too.
   */
  readonly remove?: readonly string[] | undefined
}

export interface Plan {
  readonly kept: readonly Manifest[]
  readonly removed: readonly string[]
  readonly graph: BlockGraph
  readonly live: LiveBlocks
  /** The size of each file at the start of the prune, by path. */
  readonly sizes: ReadonlyMap<string, number>
  /** The damage found in CAR files, by path. */
  readonly damage: Map<string, Error>
  readonly manifests: readonly string[]
  readonly pinFiles: readonly string[]
  /** The obsolete CAR files, as indexes into `graph.cars`. The files with the fewest live bytes to copy come first. */
  readonly cars: readonly number[]
  /** Leftover files that no command relies on, such as indexes without a CAR file and abandoned pending manifests. */
  readonly others: readonly string[]
}

/**
 * Reads the manifests, pin files and indexes of the target, and determines what a prune removes.
 *
 * @throws {BackupError} `damaged` or `no-such-backup`
 */
export async function makePlan(
  target: Target,
  options: PlanOptions,
  onProgress: (done: number, total: number) => void,
  signal: AbortSignal
): Promise<Plan> {
  // Read `pending/` before `backups/`. A finishing backup moves its manifest in that direction, so the manifest is seen
  // in at least one of the two folders.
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
    // If needed blocks are missing, keep the damaged CAR files. The unreadable part of a file that has no index may
    // contain those blocks.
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

/** Returns the manifests of the backups to keep, oldest first. */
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
