/**
 * Checks whether this peer's IPFS node has all blocks of the given DAGs, without fetching any. A server requests this
 * check through `kept-content.ts` when it restores removed pins.
 */

import { type AbortOptions, Deadline, each, errorCode } from '@quorate/base'
import type { ContentState } from '@quorate/client/api'
import { type IpfsConnector, isKuboRefusal, type PinRoot } from '@quorate/ipfs'
import { isLeafCodec, NodeSet, parseCid, walkDag } from '@quorate/ipfs/dag'
import type { CID } from 'multiformats/cid'
import { covers } from '../tracker/decide.ts'

/**
 * Time limit for one check. A restore must not wait while terabytes are read, because garbage collection could delete
 * the content in the meantime.
 */
export const CHECK_MS = 5_000
const CONCURRENT_ROOTS = 16
const CONCURRENT_BLOCKS = 4

/**
 * Checks for each root whether all its blocks are stored on this peer.
 *
 * @returns the state of each root. It is `unknown` if the time limit was reached or the IPFS node failed
 */
export async function checkContent(
  connector: IpfsConnector,
  roots: readonly PinRoot[],
  { signal }: AbortOptions
): Promise<ContentState[]> {
  using deadline = new Deadline(CHECK_MS, signal)
  const options = { signal: deadline.signal }
  const modes = await connector.embedded?.pinLsMany(
    roots.map(({ cid }) => cid),
    options
  )
  const states = roots.map((root, at): ContentState => (covers(modes?.[at] ?? 'absent', root) ? 'present' : 'unknown'))
  await each(roots.entries(), CONCURRENT_ROOTS, async ([at, root]) => {
    if (states[at] !== 'present' && !deadline.signal.aborted)
      states[at] = await stateOf(connector, root, deadline.signal)
  })
  signal?.throwIfAborted()
  return states
}

async function stateOf(connector: IpfsConnector, root: PinRoot, signal: AbortSignal): Promise<ContentState> {
  const read = (cid: CID | string): Promise<Uint8Array> => connector.getBlock(cid.toString(), { signal, isLocal: true })
  try {
    const cid = parseCid(root.cid)
    const bytes = await read(root.cid)
    if (root.mode === 'direct' || isLeafCodec(cid)) return 'present'
    // If Kubo has pinned the DAG recursively, the DAG is complete and its blocks need not be read. This shortcut is
    // needed only for Kubo, because `checkContent` has already applied it to the embedded node.
    if (connector.embedded === undefined && (await connector.pinLsCid(root.cid, { signal })) === 'recursive')
      return 'present'
    const visit = async (block: CID): Promise<Uint8Array | undefined> => {
      if (block === cid) return bytes
      const isStored = isLeafCodec(block) && (await connector.embedded?.hasStored?.(block, { signal })) === true
      return isStored ? undefined : await read(block)
    }
    await walkDag({ root: cid, seen: new NodeSet(), visit, reread: read, concurrency: () => CONCURRENT_BLOCKS, signal })
    return 'present'
  } catch (error) {
    return isMissingBlock(error) ? 'collected' : 'unknown'
  }
}

/**
 * True if the error means that the IPFS node does not have the block. Kubo indicates this only in the text of its error
 * message.
 */
const isMissingBlock = (error: unknown): boolean =>
  error instanceof Error &&
  error.name === 'IpfsRequestError' &&
  (errorCode(error) === 'not-found' || isKuboRefusal(error, 'missing'))
