/**
 * Removes backups, and the files that no remaining backup needs.
 *
 * A prune first deletes the files that are entirely unused, which takes no free space. It then repacks partly used CAR
 * files: it copies their needed blocks into new files and deletes the old files. Repacking proceeds in steps that fit
 * into the space freed so far, so a prune also works on a full disk or bucket.
 */

import { each } from '@quorate/base'
import { isFull } from '../errors.ts'
import { CarWriter } from '../format/car-writer.ts'
import { checkFormat, indexPathOf, listRetired, reportDamage, SMALL_FILES_AT_ONCE } from '../format/layout.ts'
import { type Lock, type LockOptions, lockTarget } from '../format/lock.ts'
import { type BackupInfo, infoOf } from '../format/manifest.ts'
import type { Target } from '../ports.ts'
import { TargetError } from '../targets/target-error.ts'
import { checkRules } from './keep.ts'
import { makePlan, type Plan, type PlanOptions } from './plan.ts'
import { deleteUnmarked, remove } from './removal.ts'
import { Repacker } from './repack.ts'

/** Maximum number of bytes that one repacking step copies before it deletes the old files. */
const MAX_STEP_BYTES = 64 * 1024 * 1024

export interface PruneProgress {
  readonly phase: 'reading' | 'repacking' | 'deleting'
  /** The number of files processed so far. */
  readonly done: number
  readonly total: number
}

export interface PruneOptions extends LockOptions, PlanOptions {
  /** If true, nothing is written, and the result describes what would happen. */
  readonly dryRun?: boolean | undefined
  readonly onProgress?: ((progress: PruneProgress) => void) | undefined
  /** Size at which a new CAR file is closed and the next one is started. @default 8 MiB */
  readonly carBytes?: number | undefined
}

export interface PruneResult {
  /** The backups that were kept, oldest first. */
  readonly kept: readonly BackupInfo[]
  readonly removed: readonly string[]
  /** The number of CAR files that were deleted, including the repacked ones. */
  readonly deletedFileCount: number
  readonly repackedFileCount: number
  /** The space that was freed. In a dry run, this is an estimate. */
  readonly freedBytes: number
  /**
   * The bytes that were deleted but still take up space, because the bucket keeps deleted files as old versions. In
   * that case, `freedBytes` is 0.
   */
  readonly hiddenBytes: number
  /** Warnings for the user, for example about damaged files or a target that is too full to repack. */
  readonly warnings: readonly string[]
}

/**
 * Removes the backups that the options do not keep, and frees the space of the content that only they needed.
 *
 * @throws {BackupError} `damaged` if it is unknown what a kept backup needs; also `no-such-backup`, `locked`,
 *   `bad-request`, and the errors of `listBackups`
 * @throws {TargetError} `full` if the target is too full for anything to be freed
 */
export async function pruneBackups(target: Target, options: PruneOptions, signal: AbortSignal): Promise<PruneResult> {
  checkRules(options.keep ?? {})
  await checkFormat(target, signal)
  let outcome: Outcome
  let plan: Plan
  try {
    await using lock = options.dryRun === true ? undefined : await lockTarget(target, 'prune', options, signal)
    const onRead = (done: number, total: number): void => options.onProgress?.({ phase: 'reading', done, total })
    plan = await makePlan(target, options, onRead, signal)
    outcome = lock === undefined ? estimate(plan) : await carryOut(target, lock, plan, options, signal)
  } catch (cause) {
    if (!isFull(cause)) throw cause
    const step = 'Prune deletes nothing without its lock and its marks'
    throw new TargetError('full', `${target.name} is full. ${step}. ${await adviceFor(target, 0, signal)}`, { cause })
  }
  const { cars, bytes, lackedBytes, archivedCount = 0 } = outcome
  const gone = new Set(cars.map((car) => plan.graph.cars[car]!))
  const warnings = [...plan.damage].flatMap(([path, { message }]) =>
    gone.has(path) ? [] : [`${message}. The next backup stores its blocks again if the cluster has them`]
  )
  if (archivedCount > 0)
    warnings.push(`files in cold storage (${archivedCount}) are not repacked, and their spare copies stay`)
  if (lackedBytes !== undefined) {
    const message = `${target.name} is too full to repack the files that are partly needed. ${await adviceFor(target, lackedBytes, signal)}`
    if (cars.length + plan.removed.length === 0) throw new TargetError('full', message)
    warnings.push(message)
  }
  const hides = target.hidesDeleted === undefined ? false : await target.hidesDeleted(signal)
  if (hides === undefined && bytes > 0)
    warnings.push('it is unknown whether the bucket keeps deleted files as old versions. If it does, no space is freed')
  return {
    kept: plan.kept.map(infoOf),
    removed: plan.removed,
    deletedFileCount: cars.length,
    repackedFileCount: cars.filter((car) => plan.live.uses[car]!.liveCount > 0).length,
    freedBytes: hides ? 0 : Math.max(0, bytes),
    hiddenBytes: hides ? Math.max(0, bytes) : 0,
    warnings
  }
}

/**
 * Returns advice on how to make enough space for the prune to continue.
 *
 * @param bytes - the size of the blocks that the prune must copy next
 */
async function adviceFor(target: Target, bytes: number, signal: AbortSignal): Promise<string> {
  const megabytes = Math.ceil(bytes / 1e6 + 0.1)
  const way =
    (await target.hidesDeleted?.(signal)) === true
      ? 'raise the quota, or let a lifecycle rule remove the old versions that the bucket keeps'
      : 'raise the quota, or delete other files than those of the backups'
  return `Make room for ${megabytes} MB, and run prune again: ${way}`
}

interface Outcome {
  /** The deleted CAR files, as indexes into `graph.cars`. */
  readonly cars: readonly number[]
  /** The bytes deleted minus the bytes written. */
  readonly bytes: number
  /** The size of the repacking step for which the target had no space. Undefined if every step succeeded. */
  readonly lackedBytes?: number | undefined
  readonly archivedCount?: number
}

function estimate({ graph, live, sizes, manifests, pinFiles, cars, others }: Plan): Outcome {
  const ofCars = cars.flatMap((car) => [graph.cars[car]!, indexPathOf(graph.cars[car]!)])
  const deleted = sum([...manifests, ...pinFiles, ...ofCars, ...others].map((path) => sizes.get(path)))
  return { cars, bytes: deleted - sum(cars.map((car) => live.uses[car]!.liveBytes)) }
}

async function carryOut(
  target: Target,
  lock: Lock,
  { graph, live, sizes, damage, manifests, pinFiles, cars, others }: Plan,
  options: PruneOptions,
  signal: AbortSignal
): Promise<Outcome> {
  const { unused = [], used = [] } = Object.groupBy(cars, (car) => (live.uses[car]!.liveCount > 0 ? 'used' : 'unused'))
  const pathOf = (car: number): string => graph.cars[car]!
  const total = manifests.length + pinFiles.length + 2 * cars.length + others.length
  const deleted = new Set<string>()
  let phase: PruneProgress['phase'] = 'deleting'
  await lock.confirm(signal)
  let deletedBytes = (await target.deleteLeftovers?.(signal)) ?? 0
  const onProgress = (): void => options.onProgress?.({ phase, done: deleted.size, total })
  const onDeleted = (path: string): void => {
    if (!deleted.has(path)) deletedBytes += sizes.get(path) ?? 0
    deleted.add(path)
    onProgress()
  }
  // If the target is too full even for one deletion mark (see `removal.ts`), these indexes are deleted first to make
  // space. An index needs no mark, because it can be rebuilt.
  const expendable = unused.map((car) => indexPathOf(pathOf(car)))
  const removal = { target, lock, onDeleted, expendable }
  await deleteUnmarked(removal, others, signal)
  // Remove the manifests first, so that a listed backup never lacks its content.
  await remove(removal, manifests, signal)
  await remove(removal, pinFiles, signal)

  await using writer = new CarWriter(target, options.carBytes, signal)
  const repacker = new Repacker({ target, graph, live, writer, onProgress })
  const release = async (step: readonly number[]): Promise<void> =>
    await remove(removal, (await repacker.release(step, signal)).map(pathOf), signal)
  const freedBytes = (): number => deletedBytes - sum([...writer.written.values()])
  await release(unused)

  phase = 'repacking'
  let lackedBytes: number | undefined
  for (let from = 0, to = 0; from < used.length && lackedBytes === undefined; from = to) {
    const roomBytes = Math.min(freedBytes() / 2, MAX_STEP_BYTES)
    let bytes = live.uses[used[to++]!]!.liveBytes
    while (to < used.length && bytes + live.uses[used[to]!]!.liveBytes <= roomBytes)
      bytes += live.uses[used[to++]!]!.liveBytes
    try {
      await release(used.slice(from, to))
    } catch (error) {
      if (!isFull(error)) throw error
      lackedBytes = bytes
    }
  }

  for (const [path, error] of repacker.damage) damage.set(path, error)
  await reportDamage(
    target,
    [...damage.keys()].filter((path) => !deleted.has(path)),
    signal
  )
  const marks = [...(await listRetired(target, signal))].flatMap(([path, ofFile]) => (deleted.has(path) ? ofFile : []))
  await each(marks, SMALL_FILES_AT_ONCE, (mark) => target.delete(mark, signal))
  const gone = cars.filter((car) => deleted.has(pathOf(car)))
  return { cars: gone, bytes: freedBytes(), archivedCount: repacker.archived.size, lackedBytes }
}

const sum = (numbers: readonly (number | undefined)[]): number =>
  numbers.reduce((total: number, number) => total + (number ?? 0), 0)
