/** Computes the *variants* of a CID: the CIDs that the same file or folder gets from each of the ways in which Quorate adds content (decision 0075). */

import { Deadline, errorMessage, Lock, orUndefined, threadTurns } from '@quorate/base'
import { addDefaultsOf, type CidString, defaultAddOptions, formatDuration, type Variants } from '@quorate/client/api'
import { DAG_PB, inlineBytes, isEmptyBlock, PbNode, parseCid, RAW, statOf } from '@quorate/ipfs/dag'
import { reimport } from '@quorate/ipfs/import'
import type { ReadBlocks } from '@quorate/ports'
import { CID } from 'multiformats/cid'
import { hashOfCid } from '../../../state/stored-denial.ts'

const SETTINGS = [
  // `add`, the APIs and upload URLs.
  defaultAddOptions,
  // `publish`, the web page and `--cid-version 1`.
  { ...defaultAddOptions, cidVersion: 1, rawLeaves: true } as const,
  addDefaultsOf('unixfs-v1-2025')
]

/** A few blocks can describe a file without end, so the work has a time limit. @returns with `error` if the content could not be read whole */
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
  // A peer allows only a few reads for takedowns at a time, and other takedowns need them too.
  const lock = new Lock()
  const read = async (cid: CID): Promise<Uint8Array> => {
    // Blocks may arrive without any waiting, and then neither the deadline nor other work would get a turn.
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
    const byHash = new Map(cids.toReversed().map((cid) => [hashOfCid(String(cid)), cid]))
    byHash.delete(hashOfCid(text))
    return {
      cids: [...byHash.values()]
        .filter((cid) => !isEmptyBlock(cid))
        .map(String)
        .reverse()
    }
  } catch (error) {
    outer.throwIfAborted()
    const late = `reading it takes longer than ${formatDuration(timeoutMs)}. Allow more time with --hash-timeout`
    return { cids: [], error: signal.aborted ? late : errorMessage(error) }
  }
}

/** A denial is about a block under any codec, so the bytes decide whether it is a node of UnixFS or the content itself. */
function withOwnCodec({ multihash }: CID, bytes: Uint8Array): CID {
  const node = CID.createV1(DAG_PB, multihash)
  const isNode = orUndefined(() => new PbNode(bytes).data !== undefined && statOf(node, bytes))
  return isNode ? node : CID.createV1(RAW, multihash)
}
