/**
 * Computes the variants of a CID: the other CIDs that the same file or folder gets with each of the import settings
 * that Quorate uses (decision 0075).
 */

import { Deadline, errorMessage, Lock, orUndefined, threadTurns } from '@quorate/base'
import { addDefaultsOf, type CidString, defaultAddOptions, formatDuration, type Variants } from '@quorate/client/api'
import { DAG_PB, inlineBytes, isEmptyBlock, PbNode, parseCid, RAW, statOf } from '@quorate/ipfs/dag'
import { reimport } from '@quorate/ipfs/import'
import type { ReadBlocks } from '@quorate/ports'
import { CID } from 'multiformats/cid'
import { othersOf } from './denial-group.ts'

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

/**
 * Reads the content and hashes it again with each of the settings. This has a time limit, because a few blocks can
 * describe a practically endless file.
 *
 * @returns the variants, or an `error` if the content could not be read completely
 */
export async function computeVariants(
  readBlocks: ReadBlocks,
  text: CidString,
  timeoutMs: number,
  outer: AbortSignal
): Promise<Variants> {
  const root = parseCid(text)
  if (isEmptyBlock(root)) return { cids: [], error: 'it is empty, and unrelated content has the other CIDs' }
  using deadline = new Deadline(timeoutMs, outer)
  const { signal } = deadline
  // Read one block at a time. A peer allows only a few concurrent reads for takedowns, and other takedowns need them
  // too.
  const lock = new Lock()
  const read = async (cid: CID): Promise<Uint8Array> => {
    // Yield to the event loop. If all blocks are available at once, neither the deadline nor other work would otherwise
    // get to run.
    await threadTurns.next()
    signal.throwIfAborted()
    const bytes = inlineBytes(cid) ?? (await lock.run(() => Array.fromAsync(readBlocks([cid], signal))))[0]?.bytes
    if (bytes === undefined) throw new Error(`no peer that is up has the block ${cid}`)
    return bytes
  }
  async function* get(cid: CID): AsyncGenerator<Uint8Array> {
    yield await read(cid)
  }
  try {
    const start = root.code === RAW || root.code === DAG_PB ? withOwnCodec(root, await read(root)) : root
    const cids = (await reimport(start, SETTINGS, { read, get }, signal)) ?? []
    return { cids: othersOf(text, cids.filter((cid) => !isEmptyBlock(cid)).map(String)) }
  } catch (error) {
    outer.throwIfAborted()
    const late = `reading it takes longer than ${formatDuration(timeoutMs)}. Allow more time with --hash-timeout`
    return { cids: [], error: signal.aborted ? late : errorMessage(error) }
  }
}

/**
 * Returns the CID with the codec that matches the block's bytes: dag-pb for a UnixFS node, and raw otherwise. The given
 * codec is ignored, because a denial applies to a block under any codec.
 */
function withOwnCodec({ multihash }: CID, bytes: Uint8Array): CID {
  const node = CID.createV1(DAG_PB, multihash)
  const isNode = orUndefined(() => new PbNode(bytes).data !== undefined && statOf(node, bytes))
  return isNode ? node : CID.createV1(RAW, multihash)
}
