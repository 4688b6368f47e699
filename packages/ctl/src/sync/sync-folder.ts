/** The steps of `sync`: scan, hash, compare, and send the difference. `publish` shares some of them. */

import { randomUUID } from 'node:crypto'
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
import type { ProgressBar } from '../progress.ts'
import { warnOfSecrets } from '../secrets.ts'
import { listPaths } from '../skipped-files.ts'
import { CacheFile } from './cache.ts'
import { type Counts, compare } from './compare.ts'
import { Difference, textOf } from './difference.ts'
import { checkMaxDelete, checkMounts, confirmDeletions, isBlank, refusal } from './guards.ts'
import { type Encoder, LocalFolder } from './local-folder.ts'
import { Requests, type SyncContext } from './requests.ts'
import { type Listing, type Scan, type ScanOptions, scan } from './scan.ts'

/** How often a sync starts over because somebody else has changed the destination. */
const MAX_ATTEMPTS = 8
/** Hashes that took longer are cached at once, in case the run is killed. */
const WORTH_SAVING_MS = 1000

export interface SyncRequest extends Pick<ScanOptions, 'excludes'> {
  /** The absolute path of the folder. It may be a symbolic link. */
  readonly source: string
  readonly path: string
  readonly options: AddOptions
  /** Distinguishes this destination from those in other trees and clusters. */
  readonly tree: readonly unknown[]
  readonly checksum?: boolean
  readonly dryRun?: boolean
  readonly force?: boolean
  readonly deleteExcluded?: boolean
  readonly maxDelete?: number | undefined
  readonly partBytes?: number
  readonly openBar?: ((totalBytes: number) => Promise<ProgressBar>) | undefined
}

export interface SyncOutcome extends Omit<SyncReport, keyof Counts>, Counts {
  readonly scan: Pick<Scan, 'skipped' | 'unusualMode'>
  readonly keepMs: number | undefined
  readonly problems?: readonly string[]
}

/** What the runs with the same source and destination tell each other. */
interface LastRun {
  /** A random ID of the run that has begun last. */
  readonly id: string
  readonly mounts: readonly string[]
}

export async function openFolder(
  source: string,
  options: AddOptions,
  cached: ReadonlyMap<string, Listing>,
  walk: ScanOptions
): Promise<{ readonly encoder: Encoder; readonly local: LocalFolder }> {
  const encoder: Encoder = await loadEncoder()
  const scanned = await scan(source, cached, walk)
  try {
    return { encoder, local: new LocalFolder(scanned, encoder, options, walk.signal) }
  } catch (cause) {
    throw new CtlError(errorMessage(cause), { cause })
  }
}

/** Sends a difference, shows its progress, and warns of files that were being written. */
export async function send(
  context: SyncContext,
  difference: Difference,
  local: LocalFolder,
  bar: ProgressBar | undefined
): Promise<StoredDifference> {
  let bytes = 0
  const onProgress = (more: number): void => {
    bytes += more
    bar?.update(Math.min(bytes, local.scan.bytes))
  }
  const stored = await difference.send(onProgress).finally(() => bar?.clear())
  if (local.changing.size > 0)
    await context.warn(
      `changed while being read, so the stored copy may mix old and new bytes: ${listPaths([...local.changing])}`
    )
  return stored
}

/**
 * Makes a path in the tree equal to a folder. Every attempt scans the folder after it has read the destination, and
 * fails if the destination has changed since. So a run never replaces a newer state of the folder with an older one.
 */
export async function syncFolder(context: SyncContext, request: SyncRequest): Promise<SyncOutcome> {
  const { path, options, excludes, checksum = false, dryRun = false, force = false, partBytes } = request
  const requests = new Requests(context)
  const realSource = (): string => orUndefined(() => realpathSync(request.source)) ?? request.source
  const key = [realSource(), path.replace(/(?<=.)\/+$/, ''), ...request.tree]
  const journal = new CacheFile<readonly string[]>(context, ['parts', ...key])
  const lastRun = new CacheFile<LastRun>(context, ['run', ...key])
  let parts = journal.read() ?? []
  const save = (cids: readonly string[]): Promise<void> => {
    parts = cids
    return journal.write(parts)
  }
  const askBase = (attempts?: number): Promise<SyncBase> =>
    requests.run((call) => requests.calls.base(path, parts.slice(-syncLimits.parts), call), attempts)
  const sent = { sentBlocks: 0, sentBytes: 0 }
  const earlierMounts = lastRun.read()?.mounts ?? []
  let saving: Promise<unknown> | undefined
  // Ask first, so that a wrong address or destination is reported before a long scan.
  const announcing = dryRun ? undefined : lastRun.write({ id: randomUUID(), mounts: earlierMounts })
  let [base] = await Promise.all([askBase(1), announcing])

  /** Returns undefined if the sync must start over. */
  async function attempt(count: number): Promise<SyncOutcome | undefined> {
    await saving
    const [source, runId, { cid: previous, keepMs }] = [realSource(), lastRun.read()?.id, base]
    const cache = new CacheFile<Map<string, Listing>>(context, ['source', source, options])
    const walk = { hidden: options.hidden, excludes, isLenient: true, signal: context.signal }
    const { encoder, local } = await openFolder(
      source,
      options,
      (checksum ? undefined : cache.read()) ?? new Map(),
      walk
    )
    const saveCache = async (): Promise<void> => {
      await saving
      const listings = local.takeListings()
      saving = listings && cache.write(listings)
    }
    let hasSentAll = false
    // A newer run that finds nothing to do leaves no trace in the destination.
    const beforeSwitch = (): void => {
      if (lastRun.read()?.id !== runId)
        throw new ApiError('file-changed', `newer syncs of ${source} keep overtaking this one`)
      hasSentAll = true
    }
    const target = { path, base: previous, check: checksum }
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
    const { gone, mounts } = checkMounts(local, earlierMounts, excludes)
    let counts: Counts = { added: local.scan.files, changed: 0, deleted: 0 }
    let problems: readonly string[] = []
    const outcome = (): SyncOutcome => ({
      ...{ cid: textOf(local.cid), files: local.scan.files, readFiles: local.read.size, ...sent },
      ...(previous && { previous }),
      added: Math.max(0, counts.added - local.unsent.added),
      changed: Math.max(0, counts.changed - local.unsent.changed),
      ...{ deleted: counts.deleted, scan: local.scan, keepMs, problems }
    })
    try {
      if (count === 1) await warnOfSecrets(context, local.scan.secrets, '--exclude and --delete-excluded')
      // Without a previous version there is nothing to compare with, and each file is read only once.
      if ((await checkDestination(request, difference, local, gone)) || dryRun) {
        const sinceMs = performance.now()
        await local.hash()
        if (performance.now() - sinceMs > WORTH_SAVING_MS) await saveCache()
        const keeps = request.deleteExcluded ? undefined : excludes
        const found = await compare(local, difference, { wants: dryRun ? 'list' : 'counts', keeps })
        counts = found.counts
        if (dryRun) return { ...outcome(), changes: found.changes }
        checkMaxDelete(counts.deleted, request.maxDelete)
        if (!force) await confirmDeletions(context.io, path, counts, local.scan.files)
      }
      if (checksum) await difference.verify()
      problems = (await send(context, difference, local, await request.openBar?.(local.scan.bytes))).problems
    } catch (error) {
      if (errorCode(error) === 'over-quota') await difference.releaseParts()
      if (errorCode(error) !== 'file-changed' || count === MAX_ATTEMPTS) throw error
      base = await askBase()
      // If only the answer was lost, the destination has what this attempt has sent.
      if (!hasSentAll || checksum || base.cid !== textOf(local.cid)) return undefined
    } finally {
      sent.sentBlocks += difference.sentBlocks
      sent.sentBytes += difference.sentBytes
      await saveCache()
    }
    if (parts.length > 0) await journal.remove()
    if (String(mounts) !== String(earlierMounts)) await lastRun.write({ id: lastRun.read()?.id ?? '', mounts })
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
  { source, path, force, excludes }: SyncRequest,
  { previous, base }: Difference,
  local: LocalFolder,
  unmounted: readonly string[]
): Promise<boolean> {
  const old = base === undefined ? undefined : await previous.open(base)
  if (base === undefined || (old?.type === 'folder' && old.links === undefined)) return false
  if (force) return true
  const [from, to] = [source, path].map((text) => JSON.stringify(text))
  const hasUnread = local.scan.skipped.entries().some(([one, { why }]) => why !== 'special' && one !== 'lost+found')
  if (isBlank(local, local.root) && !hasUnread)
    throw refusal(
      `${from} is empty${excludes ? ' apart from excluded files' : ''}, as if a disk were not mounted, but ${to} is not`
    )
  if (unmounted.length > 0)
    throw refusal(`in ${from}, a mount of the last run is now empty or missing: ${listPaths(unmounted)}`)
  if (old?.type !== 'folder' && !previous.lost.has(base))
    throw refusal(`${to} is in the way: it is not a folder, or it is denied`)
  return true
}
