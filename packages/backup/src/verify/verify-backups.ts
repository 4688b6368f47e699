/**
 * Verifies the files of a target (a backup folder or bucket), and checks that the DAGs of its backups are complete.
 * Damaged files are marked, so that the next backup stores their content again.
 */

import { each, errorCode, errorMessage } from '@quorate/base'
import { BackupError } from '../errors.ts'
import { BlockGraph } from '../format/block-graph.ts'
import {
  checkFormat,
  indexPathOf,
  listPaths,
  listRetired,
  MARKER_PATH,
  PINS_PATH,
  reportDamage
} from '../format/layout.ts'
import { loadIndexes } from '../format/load-graph.ts'
import { type LockOptions, lockTarget } from '../format/lock.ts'
import { findBackup, listBackupIds, type Manifest, manifestPath, readManifest, resolveId } from '../format/manifest.ts'
import { type PinRoot, pinRoot, readPinBytes, readPinFile } from '../format/pin-list.ts'
import { isSharding, ShardedPins } from '../format/sharded-pins.ts'
import type { Target } from '../ports.ts'
import { NodeWalk } from '../restore/batch.ts'
import { DamageLog } from '../restore/damage-log.ts'
import type { Damage, FailedPin } from '../restore/report.ts'
import { type Gap, missingAtBackup, type ReadComponents, StoredContent } from '../restore/stored-content.ts'
import { checkCar, shortCars } from './check-cars.ts'
import { isInPart, type Part } from './part.ts'

/** Number of CAR files checked concurrently, so that one file is read while another is hashed. */
const CARS_AT_ONCE = 2

export interface VerifyOptions extends LockOptions {
  /**
   * The backup to verify: an ID, an ID prefix, or `latest`. If it is set, only the CAR files that this backup needs are
   * read.
   *
   * @default all backups and all files
   */
  readonly backup?: string | undefined
  /** If true, a CAR file is read only if it is truncated or was found damaged earlier. @default false */
  readonly quick?: boolean | undefined
  /** If set, only the CAR files in this part are read, plus the files that `quick` would read. @default all files */
  readonly part?: Part | undefined
  readonly onProgress?: ((progress: VerifyProgress) => void) | undefined
}

/** The progress of a verification. All numbers refer to CAR files. */
export interface VerifyProgress {
  readonly files: number
  readonly totalFiles: number
  readonly bytes: number
}

export interface AffectedPin extends FailedPin {
  /** The IDs of the backups from which this pin cannot be restored. */
  readonly backups: readonly string[]
}

export interface VerifyReport {
  readonly backups: number
  /** The number of CAR files that were read. `bytes` is their total size. */
  readonly files: number
  readonly bytes: number
  readonly damage: readonly Damage[]
  readonly affected: readonly AffectedPin[]
  /** The number of CAR files that were not read because they are in cold storage. */
  readonly coldFiles: number
  /** Set if the damaged files could not be marked as damaged, and gives the reason. */
  readonly unmarked?: string
  /** Notes to show to the user. */
  readonly notes: readonly string[]
}

/**
 * Verifies the backups in a target, and reports the damaged files and the pins that they affect.
 *
 * @throws {BackupError} if the target has no backup, or does not have the requested one
 */
export async function verifyBackups(
  target: Target,
  options: VerifyOptions,
  signal: AbortSignal
): Promise<VerifyReport> {
  const damage = new DamageLog()
  await damage.attempt(MARKER_PATH, checkFormat(target, signal))
  await using _lock = await lockTarget(target, 'read', options, signal)
  // List the backups before the CAR files. In the other order, a backup that finishes in between would need files that
  // are not in the listing.
  const ids = await chooseIds(target, options.backup, signal)
  const retired = await listRetired(target, signal)
  const parts = { target, damage, content: await StoredContent.load(target, damage, signal) }

  const { content } = parts
  const paths = content.graph.cars
  let cars = options.backup === undefined ? [...paths.keys()] : await neededCars(parts, ids[0]!, signal)
  const { part, quick } = options
  if (quick === true || part !== undefined) {
    const short = shortCars(content)
    cars = cars.filter((car) => short.has(car) || retired.has(paths[car]!) || (part && isInPart(paths[car]!, part)))
  }
  let bytes = 0
  let files = 0
  const cold: string[] = []
  await each(cars, CARS_AT_ONCE, async (car) => {
    try {
      await checkCar(parts, car, signal)
      bytes += content.files[car]?.bytes ?? 0
      files++
    } catch (error) {
      if (errorCode(error) !== 'archived') throw error
      cold.push(errorMessage(error))
    }
    options.onProgress?.({ files, totalFiles: cars.length - cold.length, bytes })
  })

  const pins = new PinCheck(parts)
  for (const id of ids) await pins.check(id, signal)
  if (options.backup === undefined) await pins.checkUnusedFiles(signal)

  const { notes } = pins
  if (cold.length > 0) notes.push(cold[0]!)
  const unneeded = [...retired.keys()].filter((path) => !pins.needed.has(path))
  const harmless = new Set([...unneeded, ...unneeded.map(indexPathOf)])
  const { known = [], found = [] } = Object.groupBy(damage.list(), ({ path }) =>
    harmless.has(path) ? 'known' : 'found'
  )
  for (const { path } of known) notes.push(`${path} was found damaged before, and costs no pin. A prune deletes it`)
  const affected = [...pins.affected.values()]
  const report = { backups: ids.length, files, bytes, damage: found, affected, coldFiles: cold.length, notes }
  if (found.length === 0) return report
  try {
    await markDamage(parts, found, signal)
    notes.push('the next backup stores the damaged content again, as far as the cluster has it')
    return report
  } catch (error) {
    signal.throwIfAborted()
    notes.push(`the damage cannot be recorded, so the next backup will not repair it: ${errorMessage(error)}`)
    return { ...report, unmarked: errorMessage(error) }
  }
}

async function chooseIds(target: Target, text: string | undefined, signal: AbortSignal): Promise<string[]> {
  if (text === 'latest') return [(await findBackup(target, text, signal)).id]
  const ids = await listBackupIds(target, signal)
  if (text !== undefined) return [resolveId(target, ids, text)]
  if (ids.length === 0) throw new BackupError(`${target.name} has no finished backup`, 'no-such-backup')
  return ids
}

function manifestOf(
  { target, damage }: ReadComponents,
  id: string,
  signal: AbortSignal
): Promise<Manifest | undefined> {
  return damage.attempt(manifestPath(id), readManifest(target, manifestPath(id), signal))
}

async function pinsOf({ target, damage }: ReadComponents, path: string, signal: AbortSignal): Promise<PinRoot[]> {
  return ((await damage.attempt(path, readPinFile(target, path, signal))) ?? []).map(pinRoot)
}

async function neededCars(parts: ReadComponents, id: string, signal: AbortSignal): Promise<number[]> {
  const { content } = parts
  const walk = new NodeWalk(content)
  const cars = new Set<number>()
  const visit = (node: number): void => {
    for (const { car } of content.locations(node)) cars.add(car)
  }
  for (const path of (await manifestOf(parts, id, signal))?.pinFiles ?? [])
    for (const pin of await pinsOf(parts, path, signal)) walk.add(pin, content.roots(pin), visit)
  return [...cars]
}

/**
 * Marks the damaged files, and rebuilds the damaged indexes of intact CAR files. The indexes are rebuilt here because a
 * backup does not read them if the pins are unchanged.
 */
async function markDamage(
  { target, content }: ReadComponents,
  damage: readonly Damage[],
  signal: AbortSignal
): Promise<void> {
  const paths = new Set(damage.map(({ path }) => path))
  await reportDamage(target, [...paths], signal)
  const intact = content.graph.cars.filter((car) => paths.has(indexPathOf(car)) && !paths.has(car))
  await loadIndexes(target, new BlockGraph(), intact, { repair: true }, signal)
}

interface PinFileResult {
  readonly count: number
  readonly gaps: readonly { readonly pin: PinRoot; readonly gap: Gap }[]
  /** The pins in this file that are roots or parts of sharded content. */
  readonly sharding: readonly PinRoot[]
}

/**
 * Finds the pins whose content is incomplete. Backups share most of their pin files, so each file is read once and its
 * result is cached.
 */
class PinCheck {
  readonly affected = new Map<string, FailedPin & { readonly backups: string[] }>()
  /**
   * The paths of the files that a checked backup depends on: its pin files, and the damaged or missing CAR files that
   * affect one of its pins.
   */
  readonly needed = new Set<string>()
  readonly notes: string[] = []
  readonly #parts: ReadComponents
  readonly #results = new Map<string, PinFileResult>()

  constructor(components: ReadComponents) {
    this.#parts = components
  }

  async check(id: string, signal: AbortSignal): Promise<void> {
    const backup = await manifestOf(this.#parts, id, signal)
    if (backup === undefined) return void this.notes.push(`backup ${id} cannot be restored`)
    const wasMissing = missingAtBackup(backup)
    let [unreadable, incomplete] = [backup.pinCount, 0]
    const { content } = this.#parts
    const sharded = new ShardedPins<PinRoot>(content.graph)
    for (const path of backup.pinFiles) {
      const { count, gaps, sharding } = this.#results.get(path) ?? (await this.#read(path, signal))
      this.needed.add(path)
      unreadable -= count
      for (const pin of sharding) sharded.add(pin)
      for (const { pin, gap } of gaps) {
        if (wasMissing(pin.cid, gap)) incomplete++
        else this.#affect(pin, gap, id)
      }
    }
    for (const root of sharded.roots) {
      const { found, lacking } = sharded.partsOf(root)
      const reason = unreadable > 0 ? `its shard ${lacking?.cid} is not in the readable lists of pins` : lacking?.reason
      const gap =
        lacking === undefined
          ? found
              .values()
              .map((part) => content.gapOf(part))
              .find((one) => one !== undefined)
          : { reason: reason!, path: undefined }
      if (gap === undefined) continue
      if (wasMissing(root.cid, gap)) incomplete++
      else this.#affect(root, gap, id)
    }
    const of = `of the ${backup.pinCount} pins of backup ${id}`
    if (unreadable > 0) this.notes.push(`${unreadable} ${of} cannot be read, because its list of pins is damaged`)
    if (incomplete > 0) this.notes.push(`${incomplete} ${of} lacked content when it was made`)
  }

  async #read(path: string, signal: AbortSignal): Promise<PinFileResult> {
    const pins = await pinsOf(this.#parts, path, signal)
    const gaps = pins.flatMap((pin) => {
      const gap = this.#parts.content.gapOf(pin)
      return gap === undefined ? [] : { pin, gap }
    })
    const result = { count: pins.length, gaps, sharding: pins.filter(isSharding) }
    this.#results.set(path, result)
    return result
  }

  #affect({ cid, name }: PinRoot, gap: Gap, id: string): void {
    this.#parts.content.reportMissingFile(gap)
    if (gap.path !== undefined) this.needed.add(gap.path)
    const pin = this.affected.getOrInsertComputed(cid, () => ({ cid, name, reason: gap.reason, backups: [] }))
    pin.backups.push(id)
  }

  /**
   * Verifies the pin files that no backup lists. An interrupted backup leaves such files, and the next backup reuses
   * them.
   */
  async checkUnusedFiles(signal: AbortSignal): Promise<void> {
    const { target, damage } = this.#parts
    for (const path of await listPaths(target, 'pins', PINS_PATH, signal))
      if (!this.#results.has(path)) await damage.attempt(path, readPinBytes(target, path, signal))
  }
}
