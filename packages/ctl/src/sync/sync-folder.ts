/** The steps of `sync`: scan, hash, compare, and send the difference. `publish` shares some of them. */

import { realpathSync } from 'node:fs'
import { loadEncoder } from '@quorate/backup/blocks'
import { errorCode, orUndefined } from '@quorate/base'
import {
  type AddOptions,
  ApiError,
  type StoredDifference,
  type SyncBase,
  type SyncReport,
  syncLimits
} from '@quorate/client'
import { CtlError, errorMessage } from '../io.ts'
import { printable } from '../layout.ts'
import type { ProgressBar } from '../progress.ts'
import { refuseSecretsInPublicTree } from '../secrets.ts'
import { listPaths } from '../skipped-files.ts'
import { CacheFile, openCacheFolder } from './cache.ts'
import { type Counts, compare } from './compare.ts'
import { Difference, textOf } from './difference.ts'
import { checkBlocked, checkEmptyMounts, checkMounts, isBlank, refusal } from './guards.ts'
import { LastRuns } from './last-runs.ts'
import { type Encoder, LocalFolder } from './local-folder.ts'
import { Requests, type SyncContext } from './requests.ts'
import { type Consent, findConflicts, findEmptiedFolders, findMassDeletion, refusalOf } from './risks.ts'
import { type Listing, plainFilesOf, type Scan, type ScanOptions, scan } from './scan.ts'

/** How often a sync starts over because somebody else has changed the destination. */
const MAX_ATTEMPTS = 8
/** Hashes that took longer are cached at once, in case the run is killed. */
const WORTH_SAVING_MS = 1000

export interface SyncRequest extends Pick<ScanOptions, 'excludes'>, Consent {
  /** The absolute path of the folder. It may be a symbolic link. */
  readonly source: string
  readonly path: string
  readonly options: AddOptions
  /** The same options without modes and times. An unchanged file that was stored with these stays as it is. */
  readonly plainOptions?: AddOptions | undefined
  /** The datacenter and the owner, as the command line names them. */
  readonly tree: readonly unknown[]
  /** Stands for the peers and the credentials. It tells destinations apart if the peer does not identify its tree. */
  readonly address?: string
  /** See `job.ts`. */
  readonly job: string
  /** Whether the source, or a mount in it, may be empty or missing. */
  readonly allowEmpty?: boolean
  readonly checksum?: boolean
  readonly dryRun?: boolean
  readonly deleteExcluded?: boolean
  readonly breakLocks?: boolean
  readonly allowsSecrets?: boolean
  readonly partBytes?: number
  readonly openBar?: ((totalBytes: number) => Promise<ProgressBar>) | undefined
}

export interface SyncOutcome extends Omit<SyncReport, keyof Counts>, Counts {
  readonly scan: Pick<Scan, 'skipped' | 'unusualMode'>
  readonly keepMs: number
  readonly problems?: readonly string[]
  /** After a dry run, the error with which a real run would be refused. */
  readonly refusal?: CtlError | undefined
}

export async function openFolder(
  source: string,
  options: AddOptions,
  cached: ReadonlyMap<string, Listing>,
  walk: ScanOptions,
  plainOptions?: AddOptions
): Promise<{ readonly encoder: Encoder; readonly local: LocalFolder }> {
  const encoder: Encoder = await loadEncoder()
  const scanned = await scan(source, cached, walk)
  try {
    return { encoder, local: new LocalFolder(scanned, encoder, options, walk.signal, plainOptions) }
  } catch (cause) {
    throw new CtlError(errorMessage(cause), { cause })
  }
}

/** Sends a difference, and shows its progress. */
export async function send(
  difference: Difference,
  local: LocalFolder,
  bar: ProgressBar | undefined
): Promise<StoredDifference> {
  let bytes = 0
  const onProgress = (more: number): void => {
    bytes += more
    bar?.update(Math.min(bytes, local.scan.bytes))
  }
  return await difference.send(onProgress).finally(() => bar?.clear())
}

/**
 * Makes a path in the tree equal to a folder. Every attempt scans the folder after it has read the destination, and
 * fails if the destination has changed since. So a run never replaces a newer state of the folder with an older one.
 * A newer run from another folder, such as a later snapshot, ends this one.
 */
export async function syncFolder(context: SyncContext, request: SyncRequest): Promise<SyncOutcome> {
  const { path, options, excludes, checksum = false, dryRun = false, breakLocks = false, job, partBytes } = request
  const startedAtMs = Date.now()
  const requests = new Requests(context)
  const realSource = (): string => orUndefined(() => realpathSync(request.source)) ?? request.source
  const key = [realSource(), path.replace(/(?<=.)\/+$/, ''), ...request.tree]
  const journal = new CacheFile<readonly string[]>(context, ['parts', ...key])
  let parts = journal.read() ?? []
  const save = (cids: readonly string[]): Promise<void> => {
    parts = cids
    return journal.write(parts)
  }
  const askBase = (attempts?: number): Promise<SyncBase> =>
    requests.run((call) => requests.calls.base(path, parts.slice(-syncLimits.parts), call), attempts)
  const sent = { sentBlocks: 0, sentBytes: 0 }
  let saving: Promise<unknown> | undefined
  // Ask first, so that a wrong address or destination is reported before a long scan.
  let base = await askBase(1)
  const runs = new LastRuns(context, { path, address: request.address ?? '', job, startedAtMs }, base)
  // Releases up to 0.24 keep the mounts in a file for each source.
  const earlierMounts =
    runs.mountsOf(realSource()) ?? new CacheFile<{ mounts: string[] }>(context, ['run', ...key]).read()?.mounts
  const without = openCacheFolder(context.io)

  /** Returns the ID of the last run if it is another one. @throws if that run has a newer source */
  function checkRival(source: string): string | undefined {
    const { rival } = runs
    if (dryRun || !rival?.isNewer || rival.source === source) return rival?.id
    const [from, to] = [rival.source, path].map((text) => printable(JSON.stringify(text)))
    throw new CtlError(
      `a newer sync from ${from} to ${to} has overtaken this one, which has stopped so as not to undo it`
    )
  }

  /** Returns undefined if the sync must start over. */
  async function attempt(count: number): Promise<SyncOutcome | undefined> {
    await saving
    const [source, { cid: previous, keepMs }] = [realSource(), base]
    const rivalId = checkRival(source)
    const cacheOf = (...shape: readonly unknown[]) =>
      new CacheFile<Map<string, Listing>>(context, ['source', source, ...shape])
    const { plainOptions } = request
    // Which files stay without a time depends on the destination.
    const cache = plainOptions === undefined ? cacheOf(options) : cacheOf(options, key[1], base.tree)
    const readCache = () => cache.read() ?? (plainOptions && plainFilesOf(cacheOf(plainOptions).read()))
    const walk = { hidden: options.hidden, excludes, isLenient: true, without, signal: context.signal }
    const { encoder, local } = await openFolder(
      source,
      options,
      (checksum ? undefined : readCache()) ?? new Map(),
      walk,
      plainOptions
    )
    const saveCache = async (): Promise<void> => {
      await saving
      const listings = local.takeListings()
      saving = listings && cache.write(listings)
    }
    let hasSentAll = false
    // A newer run that finds nothing to do leaves no trace in the destination.
    const beforeSwitch = async (): Promise<void> => {
      if ((checkRival(source) ?? rivalId) !== rivalId)
        throw new ApiError('file-changed', `other syncs to ${path} keep overtaking this one`)
      await runs.announce(source, textOf(local.cid), previous)
      hasSentAll = true
    }
    const locked = { paths: (!breakLocks && base.locked) || [], kept: new Set<string>() }
    runs.foreign = new Set()
    const target = { path, base: previous, check: checksum, breakLocks, job: job as string | undefined }
    const difference = new Difference({
      requests,
      target,
      local,
      encoder,
      parts: base.parts,
      save,
      partBytes,
      beforeSwitch
    })
    const { gone, mounts } = checkMounts(local, earlierMounts ?? [], excludes)
    let counts: Counts = { added: local.scan.files, changed: 0, deleted: 0, moved: 0, touched: 0 }
    let conflicts: readonly string[] = []
    let problems: readonly string[] = []
    const outcome = (): SyncOutcome => ({
      ...{ cid: textOf(local.cid), files: local.scan.files, readFiles: local.read.size, ...sent },
      ...(previous && { previous }),
      added: Math.max(0, counts.added - local.unsent.added),
      changed: Math.max(0, counts.changed - local.unsent.changed),
      touched: Math.min(counts.touched, Math.max(0, counts.changed - local.unsent.changed)),
      ...(conflicts.length > 0 && { conflicts }),
      ...(locked.kept.size > 0 && { locked: [...locked.kept].sort() }),
      ...{ deleted: counts.deleted, moved: counts.moved, scan: local.scan, keepMs, problems }
    })
    try {
      if (!request.allowsSecrets) await refuseSecretsInPublicTree(context, local.scan.secrets)
      // Without a previous version there is nothing to compare with, and each file is read only once.
      if ((await checkDestination(request, difference, local, gone)) || dryRun) {
        const sinceMs = performance.now()
        await local.hash()
        if (performance.now() - sinceMs > WORTH_SAVING_MS) await saveCache()
        const keeps = request.deleteExcluded ? undefined : excludes
        const wants = dryRun ? 'list' : 'counts'
        // Only the first comparison can tell which locked files differ, and in which of them somebody else has saved.
        const unlocked = await compare(local, difference, { wants, keeps })
        const found = locked.paths.length === 0 ? unlocked : await compare(local, difference, { wants, keeps, locked })
        if (locked.kept.size > 0) {
          const changing = new Set(found.files.map((file) => file.path))
          const staying = unlocked.files.filter((file) => !changing.has(file.path))
          runs.foreign = new Set(findConflicts({ ...request, source }, base, runs, staying).conflicts)
          // The cluster must not record such a version as this job's own either.
          if (runs.foreign.size > 0) target.job = undefined
        }
        counts = found.counts
        checkBlocked(found.blocked)
        const mayEmpty = request.allowEmpty || request.force
        if (!mayEmpty) checkEmptyMounts(local, found.files)
        const emptied = mayEmpty || earlierMounts !== undefined ? undefined : findEmptiedFolders(local, found.files)
        const judged = findConflicts({ ...request, source }, base, runs, found.files)
        conflicts = judged.conflicts
        const risks = [emptied, judged.risk, findMassDeletion(request, counts, local.scan.files)].filter(
          (one) => one !== undefined
        )
        const refused = await refusalOf(context, risks, dryRun)
        if (dryRun) return { ...outcome(), changes: found.changes, refusal: refused }
        if (refused !== undefined) throw refused
      }
      if (checksum) await difference.verify()
      problems = (await send(difference, local, await request.openBar?.(local.scan.bytes))).problems
    } catch (error) {
      if (errorCode(error) === 'over-quota') await difference.releaseParts()
      const isLocked = errorCode(error) === 'file-locked'
      if (!(isLocked || errorCode(error) === 'file-changed') || count === MAX_ATTEMPTS) throw error
      base = await askBase()
      // Another attempt helps if a lock was taken during this one, but not if the whole destination is locked.
      if (isLocked && base.locked?.every((one) => locked.paths.includes(one)) !== false) throw error
      // If only the answer was lost, the destination has what this attempt has sent.
      if (!hasSentAll || checksum || base.cid !== textOf(local.cid)) return undefined
    } finally {
      sent.sentBlocks += difference.sentBlocks
      sent.sentBytes += difference.sentBytes
      await saveCache()
    }
    if (parts.length > 0) await journal.remove()
    await runs.confirm(source, textOf(local.cid), local, mounts)
    // A newer run that had nothing to change cannot stop a request that is already on its way.
    const { rival } = runs
    if (rival?.isNewer && rival.cid === previous && previous !== textOf(local.cid) && count < MAX_ATTEMPTS) {
      const [from, to] = [rival.source, path].map((text) => printable(JSON.stringify(text)))
      if (rival.source !== realSource())
        throw new CtlError(`${to} was switched after a newer sync from ${from} had finished. Run that sync again`)
      base = await askBase()
      return undefined
    }
    return outcome()
  }

  try {
    for (let count = 1; ; count++) {
      const outcome = await attempt(count)
      if (outcome !== undefined) return outcome
    }
  } finally {
    await saving
  }
}

/** Returns whether the destination has content, and refuses to replace it by accident. */
async function checkDestination(
  { source, path, force, allowEmpty, overwriteConflicts, excludes }: SyncRequest,
  { previous, base }: Difference,
  local: LocalFolder,
  unmounted: readonly string[]
): Promise<boolean> {
  const old = base === undefined ? undefined : await previous.open(base)
  if (base === undefined || (old?.type === 'folder' && old.links === undefined)) return false
  if (force) return true
  const [from, to] = [source, path].map((text) => JSON.stringify(text))
  const hasUnread = local.scan.skipped.entries().some(([one, { why }]) => why !== 'special' && one !== 'lost+found')
  if (!allowEmpty && isBlank(local, local.root) && !hasUnread)
    throw refusal(
      `${from} is empty${excludes ? ' apart from excluded files' : ''}, as if a disk were not mounted, but ${to} is not`,
      '--allow-empty'
    )
  if (!allowEmpty && unmounted.length > 0)
    throw refusal(
      `for ${from}, a mount of the last run is now empty or missing: ${listPaths(unmounted)}`,
      '--allow-empty'
    )
  if (!overwriteConflicts && old?.type !== 'folder' && !previous.lost.has(base))
    throw refusal(`${to} is in the way: it is not a folder, or it is denied`, '--overwrite-conflicts')
  return true
}
