/**
 * Computes the variants of a CID: the other CIDs that the same file or folder gets with each of the import settings
 * that Quorate uses (decision 0075).
 */

import { Deadline, errorMessage, Lock, orUndefined, threadTurns } from '@quorate/base'
import { addDefaultsOf, type CidString, defaultAddOptions, formatDuration, type Variants } from '@quorate/client/api'
import { DAG_PB, inlineBytes, isEmptyBlock, packCid, parseCid, RAW, UnixFsBlock } from '@quorate/ipfs/dag'
import { reimport } from '@quorate/ipfs/import'
import type { ReadBlocks } from '@quorate/ports'
import { CID } from 'multiformats/cid'
import { hashOfCid } from '../../../state/takedown/stored-denial.ts'
import { othersOf } from './denial-group.ts'

/** `blocksOfVariants` lists at most this many blocks of each variant, which is about 25 GB of content. */
export const MAX_VARIANT_BLOCKS = 100_000

const VERSION_1 = { ...defaultAddOptions, cidVersion: 1, rawLeaves: true } as const

const SETTINGS = [
  // The settings of `add`, the APIs and upload URLs.
  defaultAddOptions,
  // The settings of `publish`, the web page and `--cid-version 1`.
  VERSION_1,
  addDefaultsOf('unixfs-v1-2025'),
  // The settings of `files write`, with each CID version.
  { ...defaultAddOptions, layout: 'trickle' } as const,
  { ...VERSION_1, layout: 'trickle' } as const
]

/** @returns the variants, or an `error` if the content could not be read completely */
export async function computeVariants(
  readBlocks: ReadBlocks,
  text: CidString,
  timeoutMs: number,
  signal: AbortSignal
): Promise<Variants> {
  const { cids, ...failure } = await hashAgain(readBlocks, text, timeoutMs, signal)
  const others = cids.filter((cid) => !isEmptyBlock(cid)).map(String)
  return { cids: othersOf(text, others), ...failure }
}

/**
 * Computes the blocks of which each variant consists. An upload that was refused or interrupted leaves blocks without
 * their root, so they cannot be found by following links.
 *
 * @returns the CIDs of the blocks, encoded with `packCid`, by the `hashOfCid` of their variant. There are none if
 *   `error` says why the content could not be read completely
 */
export async function blocksOfVariants(
  readBlocks: ReadBlocks,
  text: CidString,
  timeoutMs: number,
  signal: AbortSignal
): Promise<{ byVariant: ReadonlyMap<string, ReadonlySet<string>>; error: string | undefined }> {
  const blocks = SETTINGS.map(() => new Set<string>())
  const { cids, error } = await hashAgain(readBlocks, text, timeoutMs, signal, (at, cid) => {
    if (blocks[at]!.size < MAX_VARIANT_BLOCKS) blocks[at]!.add(packCid(cid))
  })
  return { byVariant: new Map(cids.map((root, at) => [hashOfCid(String(root)), blocks[at]!])), error }
}

/**
 * Reads the content and hashes it again with each of the settings. This has a time limit, because a few blocks can
 * describe a practically endless file.
 *
 * @returns one root for each entry of `SETTINGS`, or none if the content has no variants or there is an `error`
 */
async function hashAgain(
  readBlocks: ReadBlocks,
  text: CidString,
  timeoutMs: number,
  outer: AbortSignal,
  onBlock?: (at: number, cid: CID) => void
): Promise<{ cids: readonly CID[]; error?: string; isIncomplete?: boolean }> {
  const root = parseCid(text)
  if (isEmptyBlock(root)) return { cids: [], error: 'it is empty, and unrelated content has the other CIDs' }
  using deadline = new Deadline(timeoutMs, outer)
  const { signal } = deadline
  // Read one block at a time. A peer allows only a few concurrent reads for takedowns, and other takedowns need them
  // too.
  const lock = new Lock()
  let hasRead = false
  const read = async (cid: CID): Promise<Uint8Array> => {
    // Yield to the event loop. If all blocks are available at once, neither the deadline nor other work would otherwise
    // get to run.
    await threadTurns.next()
    signal.throwIfAborted()
    const bytes = inlineBytes(cid) ?? (await lock.run(() => Array.fromAsync(readBlocks([cid], signal))))[0]?.bytes
    if (bytes === undefined) throw new Error(`no peer that is up has the block ${cid}`)
    hasRead = true
    return bytes
  }
  try {
    const start = root.code === RAW || root.code === DAG_PB ? withOwnCodec(root, await read(root)) : root
    return { cids: (await reimport(start, SETTINGS, { read }, signal, onBlock)) ?? [] }
  } catch (error) {
    outer.throwIfAborted()
    const late = `reading it takes longer than ${formatDuration(timeoutMs)}. Allow more time with --hash-timeout`
    return { cids: [], error: signal.aborted ? late : errorMessage(error), isIncomplete: hasRead || signal.aborted }
  }
}

/**
 * Returns the CID with the codec that matches the block's bytes: dag-pb for a UnixFS node, and raw otherwise. The given
 * codec is ignored, because a denial applies to a block under any codec.
 */
function withOwnCodec({ multihash }: CID, bytes: Uint8Array): CID {
  const node = CID.createV1(DAG_PB, multihash)
  const isNode = orUndefined(() => new UnixFsBlock(node, bytes))
  return isNode ? node : CID.createV1(RAW, multihash)
}
