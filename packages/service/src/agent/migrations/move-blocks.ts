/**
 * Moves the blocks of a format 1 repository, which has one file per block, into packs. Called by
 * `migrate-repository.ts`.
 *
 * Each batch is checked against its hashes, copied, synced, read back and compared. Only then are its files deleted,
 * which frees the space for the next batch. A file without a verified copy stays where it is, and is reported at every
 * start.
 */

import { readdirSync, readFileSync, rmdirSync, statSync, unlinkSync } from 'node:fs'
import { basename, join } from 'node:path'
import { errorCode, type Logger, orUndefined } from '@quorate/base'
import { spaceOf } from '@quorate/base/disk'
import { assertHashKnown, MAX_BLOCK_BYTES, matchesCid, RAW } from '@quorate/ipfs/dag'
import type { BlockStore } from '@quorate/ipfs/store'
import { base32 } from 'multiformats/bases/base32'
import { CID } from 'multiformats/cid'
import * as Digest from 'multiformats/hashes/digest'

const EXTENSION = '.data'
/** Size limits of a batch. A whole batch is kept in memory. */
const BATCH_BYTES = 16 * 1024 * 1024
const BATCH_BLOCKS = 2048
/** Maximum fraction of the free disk space that one batch may use. This matters on a nearly full disk. */
const BATCH_SHARE = 0.25
const PROGRESS_INTERVAL_MS = 5_000
/** Maximum number of damaged files that are logged individually. Any further ones are only counted. */
const MAX_REPORTED = 100

export interface MoveBlocksInit {
  /** The folder with the old block files. It is deleted if all files were moved. */
  readonly from: string
  readonly into: BlockStore
  readonly logger: Logger
  readonly signal: AbortSignal
}

interface BlockFile {
  readonly path: string
  readonly cid: CID
  /** Undefined if the file is damaged. */
  readonly bytes: Uint8Array | undefined
}

export async function moveBlocks({ from, into, logger, signal }: MoveBlocksInit): Promise<void> {
  const shards = readdirSync(from)
    .map((name) => join(from, name))
    .filter((path) => /^[a-z2-7_]{2}$/.test(basename(path)))
  logger.info({ from }, 'moving the blocks of format 1 into packs. The peer starts afterwards')
  const totals = { blocks: 0, bytes: 0 }
  let shardsRead = 0
  let damaged = 0
  let reportedAtMs = Number.NEGATIVE_INFINITY
  function* files(): Generator<BlockFile> {
    for (const shard of shards) {
      yield* filesIn(shard)
      shardsRead++
    }
  }
  for (const batch of batchesOf(files(), from)) {
    signal.throwIfAborted()
    await copy(batch, into)
    for (const file of batch) {
      if (hasVerifiedCopy(file, into)) {
        unlinkSync(file.path)
        totals.blocks++
        totals.bytes += file.bytes?.length ?? 0
      } else if (file.bytes !== undefined) {
        throw new Error(`the copy of ${file.path} cannot be read back, so the disk may be failing`)
      } else if (++damaged <= MAX_REPORTED) {
        logger.error({ file: file.path, cid: file.cid.toString() }, 'a block of format 1 is damaged and was not moved')
      }
    }
    if (performance.now() - reportedAtMs < PROGRESS_INTERVAL_MS) continue
    reportedAtMs = performance.now()
    // Hashes spread the blocks evenly over the folders, so the fraction of folders read is a good estimate of progress.
    logger.info({ ...totals, percent: Math.floor((100 * shardsRead) / shards.length) }, 'moving blocks')
  }
  for (const folder of [...shards, from]) removeIfEmpty(folder)
  logger.info(totals, 'moved the blocks of format 1 into packs')
  if (damaged === 0) return
  logger.error(
    { damaged, folder: from },
    'damaged blocks were not moved. The peer fetches them from other peers if it can. Otherwise add their content again, or replace the files from a backup and restart the peer'
  )
}

/** Reads the block files of one folder. Files whose names are not block names are skipped. */
function* filesIn(shard: string): Generator<BlockFile> {
  for (const name of readdirSync(shard)) {
    const cid = cidOf(name)
    const path = join(shard, name)
    if (cid !== undefined) yield { path, cid, bytes: readVerified(path, cid) }
  }
}

function cidOf(name: string): CID | undefined {
  if (!name.endsWith(EXTENSION)) return undefined
  return orUndefined(() => {
    const cid = CID.createV1(RAW, Digest.decode(base32.baseDecode(name.slice(0, -EXTENSION.length))))
    assertHashKnown(cid)
    return cid
  })
}

/**
 * Reads a block file. Returns undefined if its content does not match the CID, or if it lies in a bad sector.
 *
 * @throws any other file system error, because the file may be intact in that case
 */
function readVerified(path: string, cid: CID): Uint8Array | undefined {
  try {
    if (statSync(path).size > MAX_BLOCK_BYTES) return undefined
    const bytes = readFileSync(path)
    return matchesCid(cid, bytes) ? bytes : undefined
  } catch (error) {
    if (errorCode(error) === 'EIO') return undefined
    throw error
  }
}

/**
 * Groups files into batches. The free space is measured at the start of each batch, after the files of the previous
 * batch were deleted.
 */
function* batchesOf(files: Iterable<BlockFile>, folder: string): Generator<readonly BlockFile[]> {
  let batch: BlockFile[] = []
  let leftBytes = 0
  for (const file of files) {
    if (batch.length === 0) {
      const freeBytes = spaceOf(join(folder, '..'))?.freeBytes ?? Number.POSITIVE_INFINITY
      leftBytes = Math.min(BATCH_BYTES, freeBytes * BATCH_SHARE)
    }
    batch.push(file)
    // The 256 bytes allow for the block's header and its index entry.
    leftBytes -= (file.bytes?.length ?? 0) + 256
    if (leftBytes > 0 && batch.length < BATCH_BLOCKS) continue
    yield batch
    batch = []
  }
  if (batch.length > 0) yield batch
}

/** Writes the intact blocks of a batch to the store, and resolves when they are durable. */
async function copy(batch: readonly BlockFile[], into: BlockStore): Promise<void> {
  const { mark } = into
  for (const { cid, bytes } of batch) {
    // If the store has a damaged copy, `get` drops it. Without that, `put` would keep the damaged copy.
    if (bytes !== undefined && into.get(cid) === undefined) await into.put(cid, bytes)
  }
  await into.commit([], mark)
}

/**
 * Returns whether the store has an intact copy of the block. That can be true even for a damaged file, if the node has
 * fetched the block from the network since an earlier start.
 */
function hasVerifiedCopy({ cid, bytes }: BlockFile, store: BlockStore): boolean {
  const stored = store.get(cid)
  if (stored === undefined) return false
  return bytes === undefined ? matchesCid(cid, stored) : Buffer.compare(stored, bytes) === 0
}

function removeIfEmpty(folder: string): void {
  try {
    rmdirSync(folder)
  } catch {
    // The folder still contains damaged or unrelated files, or it is a link or a mount point.
  }
}
