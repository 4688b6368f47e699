/**
 * Asks a peer for the status of specific CIDs. The cost depends only on the number of CIDs, whereas the lists of
 * `cluster-status.ts` cover the whole pinset. Used by `features/owners/view/view-status.ts`.
 */

import { type AbortOptions, each } from '@quorate/base'
import type { CidString, PeerIdString, PinInfo, TrackerStatus } from '@quorate/client/api'
import type { CopyLabel, Member, PinTracker } from '@quorate/ports'
import { rpcMethods } from '../../cluster/rpc/methods.ts'
import type { PeerRpc } from '../../cluster/rpc/peer-rpc.ts'
import { FAILED_TIMEOUT_MS, STATUS_TIMEOUT_MS } from '../status/global-status.ts'
import { reportedStatus } from './ask.ts'

const CONCURRENT_CIDS = 32

export interface CopyStatuses extends Omit<CopyLabel, 'peername'> {
  /** The status of each requested CID, in the order of the request. */
  readonly statuses: readonly TrackerStatus[]
}

/**
 * Returns the statuses of these CIDs on one peer.
 *
 * @param cids - at least one CID, and at most `MAX_CIDS`
 * @throws if the peer does not respond
 */
export type AskCopies = (peer: Member, cids: readonly CidString[], call: AbortOptions) => Promise<CopyStatuses>

/**
 * Creates the function that asks a peer for statuses. It also registers the RPC method through which other peers ask
 * this peer.
 */
export function chosenCopies({ tracker, rpc }: { tracker: PinTracker; rpc: PeerRpc }, self: PeerIdString): AskCopies {
  const here = (cids: readonly CidString[], call: AbortOptions) => oneByOne(cids, (cid) => tracker.status(cid, call))
  rpc.handle(rpcMethods.tracker.statuses, ({ cids }, { signal }) => here(cids, { signal }))
  return async ({ id, status }, cids, call) => {
    if (id === self) return await here(cids, call)
    const timeoutMs = status === 'failed' ? FAILED_TIMEOUT_MS : STATUS_TIMEOUT_MS
    const options = { ...call, timeoutMs }
    // The batch call fails on a peer that is starting. The calls for single CIDs wait for it.
    const answer =
      cids.length > 1
        ? await rpc.call(id, rpcMethods.tracker.statuses, { cids: [...cids] }, options).catch(() => undefined)
        : undefined
    if (answer?.statuses.length === cids.length) return { ...answer, ipfsPeerId: answer.ipfsPeerId }
    return await oneByOne(cids, reportedStatus({ id: self, rpc, tracker }, id, status === 'failed', call))
  }
}

async function oneByOne(cids: readonly CidString[], statusOf: (cid: CidString) => Promise<PinInfo>) {
  const infos: PinInfo[] = []
  await each(cids.entries(), CONCURRENT_CIDS, async ([at, cid]) => {
    infos[at] = await statusOf(cid)
  })
  const { ipfsPeerId, ipfsPeerAddresses } = infos[0]!
  return { statuses: infos.map(({ status }) => status), ipfsPeerId, ipfsPeerAddresses: [...ipfsPeerAddresses] }
}
