/** The steps of `sync` and of the upload of `publish`: scan, hash, compare, and send the difference. */

import { loadEncoder } from '@quorate/backup/blocks'
import {
  type AddOptions,
  ApiError,
  type DifferenceCalls,
  type PinOptions,
  type StoredDifference,
  type SyncBase,
  type SyncReport,
  syncLimits
} from '@quorate/client'
import type { Context } from '../context.ts'
import { CtlError, errorMessage } from '../io.ts'
import { printable } from '../layout.ts'
import type { ProgressBar } from '../progress.ts'
import { CacheFile } from './cache.ts'
import { Difference, textOf } from './difference.ts'
import { type Encoder, LocalFolder } from './local-folder.ts'
import { type Listing, scan } from './scan.ts'

/** A folder that has only these entries counts as empty, because the system puts them on a blank disk by itself. */
const LEFT_BY_SYSTEM: ReadonlySet<string> = new Set(['lost+found', '.DS_Store'])

/** How often a sync starts over because somebody else has changed the destination. */
const MAX_ATTEMPTS = 8
const MAX_NAMED = 10

type SyncContext = Pick<Context, 'io' | 'warn' | 'signal'> & {
  readonly client: { readonly differences: Pick<DifferenceCalls, 'base' | 'open' | 'part' | 'send'> }
}

export interface SyncRequest {
  /** The real path of the folder. */
  readonly source: string
  readonly path: string
  readonly options: AddOptions
  /** Distinguishes this destination from those in other trees and clusters. */
  readonly tree: readonly unknown[]
  readonly checksum?: boolean
  readonly dryRun?: boolean
  readonly force?: boolean
  readonly partBytes?: number
  readonly openBar?: ((totalBytes: number) => Promise<ProgressBar>) | undefined
}

async function openFolder(
  source: string,
  options: AddOptions,
  cached: ReadonlyMap<string, Listing>,
  signal: AbortSignal
) {
  const encoder: Encoder = await loadEncoder()
  const scanned = await scan(source, cached, { hidden: options.hidden, signal })
  try {
    return { encoder, local: new LocalFolder(scanned, encoder, options, signal) }
  } catch (cause) {
    throw new CtlError(errorMessage(cause), { cause })
  }
}

/** Sends a difference, shows its progress, and warns of files that were being written. */
async function send(context: SyncContext, difference: Difference, local: LocalFolder, bar: ProgressBar | undefined) {
  let bytes = 0
  local.onProgress = (more) => {
    bytes += more
    bar?.update(Math.min(bytes, local.scan.bytes))
  }
  const stored = await difference.send().finally(() => bar?.clear())
  if (local.changing.size > 0) {
    const more = local.changing.size > MAX_NAMED ? ` and ${local.changing.size - MAX_NAMED} more` : ''
    const names = printable([...local.changing].slice(0, MAX_NAMED).join(', ').toWellFormed())
    await context.warn(`changed while being read, so the stored copy may mix old and new bytes: ${names}${more}`)
  }
  return stored
}

/** Makes a path in the tree equal to a folder. */
export async function syncFolder(
  context: SyncContext,
  request: SyncRequest
): Promise<SyncReport & { readonly problems?: readonly string[] }> {
  const { signal } = context
  const { source, path, options, checksum = false, dryRun = false } = request
  const calls = context.client.differences
  const cache = new CacheFile<Map<string, Listing>>(context, ['source', source, options])
  const journal = new CacheFile<readonly string[]>(context, ['parts', source, path, ...request.tree])
  let parts = journal.read() ?? []
  const askBase = (): Promise<SyncBase> => calls.base(path, parts.slice(-syncLimits.parts), { signal })
  // Ask first, so that a wrong address or destination is reported before a long scan.
  let base = await askBase()
  const { encoder, local } = await openFolder(
    source,
    options,
    (checksum ? undefined : cache.read()) ?? new Map(),
    signal
  )
  let saving: Promise<void> | undefined
  const saveCache = async (): Promise<void> => {
    await saving
    const listings = local.takeListings()
    saving = listings && cache.write(listings)
  }
  const sent = { sentBlocks: 0, sentBytes: 0 }
  const report = () => ({ cid: textOf(local.cid), files: local.scan.files, readFiles: local.read.size, ...sent })
  const save = (cids: readonly string[]): Promise<void> => {
    parts = [...cids]
    return journal.write(parts)
  }

  async function attempt(): ReturnType<typeof syncFolder> {
    const difference = new Difference({
      calls,
      target: { path, base: base.cid, check: checksum },
      local,
      encoder,
      signal,
      parts: {
        cids: base.parts,
        roomBytes: base.roomBytes ?? Number.POSITIVE_INFINITY,
        save,
        ...(request.partBytes && { partBytes: request.partBytes })
      }
    })
    const { previous, base: root } = difference
    const old = root === undefined ? undefined : await previous.open(root)
    const hasContent = root !== undefined && (old?.type !== 'folder' || old.links !== undefined)
    if (hasContent && request.force !== true) {
      const refusal = (reason: string) =>
        new CtlError(`${reason}. Nothing was changed. Use --force to replace it anyway`)
      if (local.entriesOf(local.root).every((at) => LEFT_BY_SYSTEM.has(local.root.names[at]!)))
        throw refusal(
          `${JSON.stringify(source)} is empty, as if a disk were not mounted, but ${JSON.stringify(path)} is not`
        )
      if (old?.type !== 'folder' && !previous.lost.has(root))
        throw refusal(`${JSON.stringify(path)} is in the way: it is not a folder, or it is denied`)
    }
    // Without a previous version there is nothing to compare with, and each file is read only once.
    if (hasContent || dryRun) {
      await local.hash()
      await saveCache()
      const changes = await difference.compare(dryRun)
      if (dryRun) return { ...report(), changes }
    }
    if (checksum) await difference.verify()
    const bar = await request.openBar?.(local.scan.bytes)
    const { problems } = await send(context, difference, local, bar).finally(() => {
      sent.sentBlocks += difference.sentBlocks
      sent.sentBytes += difference.sentBytes
    })
    await saveCache()
    if (parts.length > 0) await journal.remove()
    return { ...report(), problems }
  }

  try {
    for (let count = 1; ; count++) {
      try {
        return await attempt()
      } catch (error) {
        if (!(error instanceof ApiError && error.code === 'file-changed') || count === MAX_ATTEMPTS) throw error
        base = await askBase()
      }
    }
  } finally {
    await saving
  }
}

export interface VersionRequest {
  readonly source: string
  readonly name: string
  /** The CID of the name's current version. */
  readonly base: string
  readonly options: AddOptions
  readonly pin: Partial<PinOptions>
  readonly bar: ProgressBar | undefined
}

/** Hashes every file of a folder, and sends what the current version of a name lacks as a pending version. */
export async function sendVersion(context: SyncContext, request: VersionRequest): Promise<StoredDifference> {
  const { signal } = context
  const { source, name, base, options, pin, bar } = request
  const { encoder, local } = await openFolder(source, options, new Map(), signal)
  const calls = context.client.differences
  const difference = new Difference({ calls, target: { name, base, pin }, local, encoder, signal })
  // This fails with an older peer, before the time for hashing is spent.
  await difference.previous.open(difference.base!)
  await local.hash()
  await difference.compare()
  return await send(context, difference, local, bar)
}
