/**
 * Creates a backup in a target (a folder or bucket). It writes the pin files, which list the pins, then the blocks that
 * the target does not have yet, and finally the manifest, which makes the backup visible.
 */

import { denialsOfLine, groupDenials, isDenialsLine, policyRulesCodec } from '@quorate/client/api'
import { BlockGraph, NONE } from '../format/block-graph.ts'
import { CarWriter } from '../format/car-writer.ts'
import type { Omission } from '../format/extras.ts'
import {
  CAR_PATH,
  indexPathOf,
  listRetired,
  listSizes,
  markPrivatePins,
  PINS_PATH,
  prepareTarget,
  sha256
} from '../format/layout.ts'
import { loadIndexes } from '../format/load-graph.ts'
import { type Lock, type LockOptions, lockTarget } from '../format/lock.ts'
import {
  type BackupInfo,
  encodeManifest,
  infoOf,
  isAhead,
  MAX_NAMED_PINS,
  type ManifestContent,
  type MissingPin,
  manifestPath,
  newestBackup
} from '../format/manifest.ts'
import { type PinRoot, pinRoot, readPinFile, rootCids } from '../format/pin-list.ts'
import { isSharding, ShardedPins } from '../format/sharded-pins.ts'
import type { BackupSource, ExtraKind, PinsetSnapshot, Target } from '../ports.ts'
import { ContentWalk, UNREADABLE_LINKS } from './content-walk.ts'
import { checkExtras, type ExtrasOptions, readExtras } from './read-extras.ts'
import { storePins } from './store-pins.ts'

/** How often a backup reads the pins in order to get a complete version of each tree of files. */
const TREE_ATTEMPTS = 10

export interface CreateComponents {
  readonly source: BackupSource
  readonly target: Target
}

export interface CreateProgress {
  /** The current phase. A backup reads the pins, then the target's index files, and then the new blocks. */
  readonly phase: 'pins' | 'index' | 'blocks'
  readonly pinCount: number
  readonly totalPinCount: number
  readonly newBlockCount: number
  readonly newBytes: number
}

export interface CreateOptions extends LockOptions, ExtrasOptions {
  /** Accepts a list of denied content without its reasons, which only an admin may read. @default false */
  readonly allowsNoReasons?: boolean | undefined
  /** Called with the current progress, including once for each newly stored block. */
  readonly onProgress?: ((progress: CreateProgress) => void) | undefined
  /** Size at which a CAR file is closed and a new one is started. @default 8 MiB */
  readonly carBytes?: number | undefined
}

export interface CreateResult {
  readonly backup: BackupInfo
  /** The pins whose content is incomplete. At most 100,000 are listed; `backup.missingCount` has the full number. */
  readonly missing: readonly MissingPin[]
  /**
   * The keys of names, the services and the reasons for denials, if the backup lacks them and the options did not ask
   * for that. The caller must report this.
   */
  readonly omitted: readonly Omission<'names' | 'services' | 'reasons'>[]
  readonly newBlockCount: number
  readonly newBytes: number
  /** True if the pins are the same as in the previous backup, so they were not read again. */
  readonly isUnchanged: boolean
  /** The paths of the damaged files that this backup came across. */
  readonly damaged: readonly string[]
  /**
   * Warnings for the user: one for each damaged file, one if a clock is wrong, and one for services or tokens that
   * were not saved.
   */
  readonly warnings: readonly string[]
}

/** The fields of a manifest that depend only on the pins and the CAR files. */
type Content = Pick<ManifestContent, 'pinFiles' | 'blockCount' | 'bytes' | 'missing' | 'missingCount' | 'carsChecksum'>

/**
 * Creates a backup of the cluster in the target. If the cluster cannot provide some content, the call still succeeds
 * and the backup is marked incomplete. If the call fails, the next call reuses the files that were already written.
 *
 * @throws {BackupError} `not-a-target`, `newer-format` or `locked`; or `bad-request` if names are to be saved in an
 *   unencrypted target. Errors of the source and the target are passed on
 */
export async function createBackup(
  components: CreateComponents,
  options: CreateOptions,
  signal: AbortSignal
): Promise<CreateResult> {
  const { source, target } = components
  checkExtras(target, options)
  await prepareTarget(target, signal)
  await using lock = await lockTarget(target, 'create', options, signal)
  const retired = await listRetired(target, signal)
  const sizes = await listSizes(target, ['blocks', 'index', 'pins'], signal)
  const before = await newestBackup(target, signal)
  const usable = (paths: Iterable<string>, pattern: RegExp): string[] =>
    [...paths].filter((path) => pattern.test(path) && !retired.has(path))
  const { namesLeftOut, ...read } = await readExtras(source, target, options, signal)
  const extras: Partial<Record<ExtraKind | 'series' | 'owners' | 'policy', unknown>> = read.saved
  const series = (await source.series?.(signal)) ?? []
  if (series.length > 0) extras.series = series
  // Read the owners before the pinset. If an owner's pending pin becomes a real pin between the two reads, it then
  // appears in at least one of them.
  const owners = (await source.owners?.(signal)) ?? []
  if (owners.length > 0) extras.owners = owners

  const save = async (earlier?: Run) => {
    const timeMs = Date.now()
    const cars = usable(sizes.keys(), CAR_PATH).sort()
    await using reading = new AsyncDisposableStack()
    const snapshot = reading.use(await source.pinset(signal))
    const isUnchanged =
      before?.isComplete === true &&
      before.pinsetVersion === snapshot.version &&
      before.carsChecksum === checksumOf(cars, usable(before.pinFiles, PINS_PATH), sizes)
    const run = new Run(components, options, { totalPinCount: snapshot.count, sizes, earlier }, signal)
    if (!isUnchanged) await run.readPins(snapshot, usable([...sizes.keys(), ...(before?.pinFiles ?? [])], PINS_PATH))
    await reading.disposeAsync()
    const content: Content = isUnchanged ? before : await run.storeContent(cars)
    return { timeMs, snapshot, isUnchanged, run, content }
  }
  // The cluster keeps only the current version of a tree, so a garbage collection can delete blocks of the version that
  // is being saved. The backup then starts again with the current pins, which needs only the blocks that have changed.
  let saved = await save()
  for (let attempt = 1; attempt < TREE_ATTEMPTS && saved.run.hasLostTree; attempt++) saved = await save(saved.run)
  const { timeMs, snapshot, isUnchanged, run, content } = saved
  const { cluster, index, count: pinCount, version: pinsetVersion } = snapshot
  const { policy = {} } = snapshot
  if (Object.values(policy).some(Boolean)) extras.policy = policyRulesCodec.encode(policy)

  const { blockCount, bytes, missing, missingCount, carsChecksum } = content
  const stored = { pinFiles: content.pinFiles, blockCount, bytes, missing, missingCount, carsChecksum }
  const isPrivateRow = (row: unknown): boolean => (row as { pending?: { private?: unknown } }).pending?.private === true
  if (run.hasPrivatePins || owners.some(isPrivateRow)) await markPrivatePins(target, signal)
  const backup = await commit(
    target,
    lock,
    { timeMs, cluster, index, pinCount, pinsetVersion, extras, ...stored, ...(namesLeftOut > 0 && { namesLeftOut }) },
    signal
  )
  const warnings = [...read.warnings]
  for (const { message } of run.damage.values()) warnings.push(`${message}. This backup does not depend on the damage`)
  if (before !== undefined && isAhead(before, timeMs))
    warnings.push(
      `backup ${before.id} is dated in the future. Check the clock of this machine and of the one that made it`
    )
  const omitted: CreateResult['omitted'][number][] = [...read.omitted]
  const unexplained = series
    .filter(isDenialsLine)
    .flatMap(denialsOfLine)
    .filter(({ reason }) => reason === '')
  if (unexplained.length > 0 && options.allowsNoReasons !== true)
    omitted.push({ kind: 'reasons', count: groupDenials(unexplained).length, reason: 'they need the role admin' })
  const { newBlockCount, newBytes } = run.progress
  return { backup, missing, omitted, newBlockCount, newBytes, isUnchanged, damaged: [...run.damage.keys()], warnings }
}

/**
 * Computes the manifest's `carsChecksum` from the paths and sizes of the files. The result never equals a checksum
 * written by release 0.8.0 or earlier. Those releases overlook truncated files, so a new backup must not inherit
 * `isComplete` from their backups.
 */
function checksumOf(cars: readonly string[], pinFiles: readonly string[], sizes: ReadonlyMap<string, number>): string {
  const paths = [...cars, ...cars.map(indexPathOf), ...pinFiles].sort()
  return sha256(['with sizes', ...paths.map((path) => `${path} ${sizes.get(path)}`)].join('\n'))
}

/**
 * Finishes the backup: writes the manifest to `pending/`, confirms the lock, and then writes the manifest to
 * `backups/`.
 *
 * Prune keeps the content of every pending manifest. If the lock still exists after the pending manifest has been
 * written, no prune has run since this backup began, and every later prune sees that manifest. So no content of the
 * backup can be pruned, even if this process is paused before the last write.
 */
async function commit(target: Target, lock: Lock, content: ManifestContent, signal: AbortSignal): Promise<BackupInfo> {
  const { manifest, file } = encodeManifest(content)
  const pending = `pending/${manifest.id}.json`
  await target.put(pending, [file], signal)
  await lock.confirm(signal)
  await target.put(manifestPath(manifest.id), [file], signal)
  // The backup is finished even if this deletion fails. In that case, prune deletes the pending manifest later.
  await target.delete(pending, signal).catch(() => undefined)
  return infoOf(manifest)
}

/** Reads the pins and stores their content. Used when the previous backup cannot simply be reused. */
class Run {
  progress: CreateProgress
  readonly damage: Map<string, Error>
  /** Whether a version of a tree is incomplete, apart from the versions that an earlier run has already found so. */
  hasLostTree = false
  /** Whether a pin is private that a release without private pins would not recognize as a tree or a share. */
  hasPrivatePins = false
  readonly #incompleteTrees: Set<string>
  readonly #onDamage = (path: string, error: Error): void => void this.damage.set(path, error)
  /** The stored size of each file in the target, by path. */
  readonly #sizes: Map<string, number>
  readonly #parts: CreateComponents
  readonly #options: CreateOptions
  readonly #signal: AbortSignal
  readonly #graph = new BlockGraph()
  readonly #roots = { dag: [] as number[], block: [] as number[] }
  readonly #sharded = new ShardedPins<PinRoot>(this.#graph)
  #hasUnreadableRoot = false
  #pinFiles: readonly string[] = []

  constructor(
    components: CreateComponents,
    options: CreateOptions,
    { totalPinCount, sizes, earlier }: { totalPinCount: number; sizes: Map<string, number>; earlier: Run | undefined },
    signal: AbortSignal
  ) {
    this.#sizes = sizes
    this.#parts = components
    this.#options = options
    this.#signal = signal
    this.damage = earlier?.damage ?? new Map()
    this.#incompleteTrees = earlier === undefined ? new Set() : earlier.#incompleteTrees
    this.progress = { newBlockCount: 0, newBytes: 0, ...earlier?.progress, phase: 'pins', pinCount: 0, totalPinCount }
  }

  #report(change: Partial<CreateProgress>): void {
    this.progress = { ...this.progress, ...change }
    this.#options.onProgress?.(this.progress)
  }

  /**
   * Writes the pin files and collects the pins' roots. All pins are read before any content, so that the peer does not
   * have to keep its pinset snapshot open for hours.
   */
  async readPins(snapshot: PinsetSnapshot, known: readonly string[]): Promise<void> {
    const onPins = (pins: readonly PinRoot[]): void => {
      for (const pin of pins) {
        if (pin.privacy === 'stated') this.hasPrivatePins = true
        if (isSharding(pin)) this.#sharded.add(pin)
        if (pin.needs === 'nothing') continue
        const cids = rootCids(pin)
        if (cids === undefined) this.#hasUnreadableRoot = true
        for (const cid of cids ?? []) this.#roots[pin.needs].push(this.#graph.node(cid))
      }
      this.#report({ pinCount: this.progress.pinCount + pins.length })
    }
    const files = { known, sizes: this.#sizes, onDamage: this.#onDamage }
    this.#pinFiles = await storePins(this.#parts.target, snapshot, files, onPins, this.#signal)
  }

  async storeContent(cars: readonly string[]): Promise<Content> {
    const { source, target } = this.#parts
    const [graph, signal, { dag, block }] = [this.#graph, this.#signal, this.#roots]
    this.#report({ phase: 'index' })
    await loadIndexes(target, graph, cars, { repair: true, sizes: this.#sizes, onDamage: this.#onDamage }, signal)
    this.#report({ phase: 'blocks' })
    await using writer = new CarWriter(target, this.#options.carBytes, signal)
    const onStored = (bytes: number): void =>
      this.#report({ newBlockCount: this.progress.newBlockCount + 1, newBytes: this.progress.newBytes + bytes })
    const walk = new ContentWalk({ source, graph, writer, onStored })
    await walk.store(dag, true, signal)
    await walk.store(block, false, signal)
    await writer.flush()

    const findGap = graph.gapFinder()
    const gaps = { dag: findGap, block: (node: number) => (graph.storedNode(node) === NONE ? node : NONE) }
    const isComplete =
      !this.#hasUnreadableRoot &&
      dag.every((node) => gaps.dag(node) === NONE) &&
      block.every((node) => gaps.block(node) === NONE)
    const missing: MissingPin[] = []
    let missingCount = 0
    const lackOf = (pin: PinRoot): Pick<MissingPin, 'block' | 'reason'> | undefined => {
      if (pin.needs === 'nothing') {
        const { found, lacking } = this.#sharded.partsOf(pin)
        if (lacking !== undefined) return { block: lacking.cid, reason: lacking.reason }
        return found
          .values()
          .map(lackOf)
          .find((lack) => lack !== undefined)
      }
      const gapAt = gaps[pin.needs]
      const nodes = rootCids(pin)?.map((root) => gapAt(graph.node(root)))
      if (nodes === undefined) return { block: pin.cid, reason: UNREADABLE_LINKS }
      const gap = nodes.find((node) => node !== NONE)
      return gap === undefined ? undefined : { block: graph.cid(gap).toString(), reason: walk.reasonOf(gap) }
    }
    const note = (pin: PinRoot): void => {
      const lack = lackOf(pin)
      if (lack !== undefined && pin.isTree && !this.#incompleteTrees.has(pin.cid)) {
        this.#incompleteTrees.add(pin.cid)
        this.hasLostTree = true
      }
      if (lack !== undefined && ++missingCount <= MAX_NAMED_PINS)
        missing.push({ cid: pin.cid, name: pin.name, ...lack })
    }
    for (const root of this.#sharded.roots) note(root)
    // Read the pin files again to get the names of incomplete pins. Keeping all names in memory would take too much
    // space.
    for (const path of isComplete ? [] : this.#pinFiles) {
      for (const pin of (await readPinFile(target, path, signal)).map(pinRoot)) if (pin.needs !== 'nothing') note(pin)
    }
    for (const [path, bytes] of writer.written) this.#sizes.set(path, bytes)
    const written = writer.written.keys().filter((path) => CAR_PATH.test(path))
    const carsChecksum = checksumOf([...graph.cars, ...written], this.#pinFiles, this.#sizes)
    return { pinFiles: this.#pinFiles, ...walk.totals(), missing, missingCount, carsChecksum }
  }
}
