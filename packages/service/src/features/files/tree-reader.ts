/** Reads the blocks of a tree for the editor. A peer that is no holder fetches the few folders that it needs. */

import { Deadline, FairSlots } from '@quorate/base'
import { ApiError, type CidString } from '@quorate/client/api'
import type { IpfsConnector } from '@quorate/ipfs'
import { parseCid } from '@quorate/ipfs/dag'
import { editInThread, type ThreadEditor } from '@quorate/ipfs/edit'
import { clusterClock, LOST_TREE_ADVICE } from '@quorate/rules'
import type { PeerParts } from '../feature.ts'
import { Folders } from './folders.ts'

/** Some member has every block of a tree, so a read that takes this long means that its holders are down. */
const READ_MS = 15_000

/** Limits the threads and the memory of the editors with which this peer looks into the trees of owners. */
const lookUps = new FairSlots(3, 1)

/** Runs a look-up when it is its owner's turn. The operators' look-ups do not wait. */
export const inTurn = <T>(owner: string, lookUp: () => Promise<T>): Promise<T> =>
  owner === '' ? lookUp() : lookUps.run(owner, lookUp)

export const readFolders = (connector: IpfsConnector, signal: AbortSignal, memoryBytes?: number): Folders =>
  new Folders((cid) => readBlock(connector, cid, signal), signal, memoryBytes)

export async function readBlock(
  connector: IpfsConnector,
  cid: CidString,
  signal: AbortSignal,
  limitMs = READ_MS
): Promise<Uint8Array> {
  const stored = (await connector.embedded?.readStored([parseCid(cid)], { signal }))?.[0]
  if (stored !== undefined) return stored
  const advice = limitMs === READ_MS ? `. ${LOST_TREE_ADVICE}` : ''
  const late = () =>
    new ApiError('ipfs-timeout', `no peer has sent the block ${cid} within ${limitMs / 1000} seconds${advice}`)
  using deadline = new Deadline(limitMs, signal, late)
  return await connector.getBlock(cid, { signal: deadline.signal }).catch((error: unknown) => {
    deadline.signal.throwIfAborted()
    throw error
  })
}

/** Reads a block from this peer or from another member, without storing it here. */
export async function readUnstored(
  { connector, blocks }: Pick<PeerParts, 'connector' | 'blocks'>,
  cid: CidString,
  signal: AbortSignal
): Promise<Uint8Array> {
  const stored = (await connector.embedded?.readStored([parseCid(cid)], { signal }))?.[0]
  if (stored !== undefined) return stored
  for await (const { bytes } of blocks.read('walk', [parseCid(cid)], signal))
    if (bytes !== undefined) return Uint8Array.from(bytes)
  throw new ApiError('ipfs-timeout', `no peer has sent the block ${cid}. ${LOST_TREE_ADVICE}`)
}

/**
 * Opens an editor, of which the caller must dispose.
 *
 * @param refuse - throws for a block that the edits may not read. This keeps `touch` or `write` from giving denied
 *   content a new CID. It is not called for the root, so that the denial of a snapshot cannot block the whole tree
 * @param owner - the owner on whose behalf it works
 * @param unstored - blocks that exist only in memory so far
 */
export function openEditor(
  connector: IpfsConnector,
  root: CidString,
  signal: AbortSignal,
  refuse?: (cid: CidString) => void,
  owner = '',
  unstored?: ReadonlyMap<CidString, Uint8Array>
): ThreadEditor {
  /** All changes of a batch share an editor, and they should not each wait for the same lost block. */
  const failures = new Map<CidString, unknown>()
  const read = async (cid: CidString): Promise<Uint8Array> => {
    if (cid !== root) refuse?.(cid)
    if (unstored?.has(cid)) return unstored.get(cid)!
    if (failures.has(cid)) throw failures.get(cid)
    return await readBlock(connector, cid, signal).catch((error: unknown) => {
      failures.set(cid, error)
      throw error
    })
  }
  return editInThread(root, { read, signal, now: () => clusterClock.now() }, owner)
}
