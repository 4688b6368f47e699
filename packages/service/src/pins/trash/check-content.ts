/** Finds out whether the IPFS node of this peer has all blocks of some DAGs, without fetching any. Answers `kept-content.ts` of any server. */

import type { AbortOptions } from '@quorate/base'
import { Deadline, each, errorCode } from '@quorate/base'
import type { ContentState } from '@quorate/client/api'
import { type IpfsConnector, isKuboRefusal, type PinRoot } from '@quorate/ipfs'
import { isLeafCodec, NodeSet, parseCid, walkDag } from '@quorate/ipfs/dag'
import type { CID } from 'multiformats/cid'
import { covers } from '../tracker/decide.ts'

/** The time for one call. A restore must not wait until terabytes are read, because a collection may delete them meanwhile. */
export const CHECK_MS = 5_000
const CONCURRENT_ROOTS = 16
const CONCURRENT_BLOCKS = 4

/** @returns the state of each root; `unknown` if the time has passed, or the node has failed */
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
    // A pin of Kubo is complete. The embedded node was asked before.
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

/** Kubo says it only in its message. */
const isMissingBlock = (error: unknown): boolean =>
  error instanceof Error &&
  error.name === 'IpfsRequestError' &&
  (errorCode(error) === 'not-found' || isKuboRefusal(error, 'missing'))
