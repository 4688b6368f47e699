/** The statuses of chosen copies. Unlike a list of `cluster-status.ts`, it costs only as much as was asked for. Used by `features/owners/view/view-status.ts`. */

import { type AbortOptions, each } from '@quorate/base'
import type { CidString, PeerIdString, PinInfo, TrackerStatus } from '@quorate/client/api'
import type { CopyLabel, Member, PinTracker } from '@quorate/ports'
import { rpcMethods } from '../../cluster/rpc/methods.ts'
import type { PeerRpc } from '../../cluster/rpc/peer-rpc.ts'
import { askAgain } from './ask-again.ts'
import { FAILED_TIMEOUT_MS, STATUS_TIMEOUT_MS } from './global-status.ts'

const CONCURRENT_CIDS = 32

export interface CopyStatuses extends Omit<CopyLabel, 'peername'> {
  /** In the order of the CIDs. */
  readonly statuses: readonly TrackerStatus[]
}

/** @param cids - at least one, and at most `MAX_CIDS`. @throws if the peer does not answer */
export type AskCopies = (peer: Member, cids: readonly CidString[], call: AbortOptions) => Promise<CopyStatuses>

/** Also registers the RPC method that the other peers call. */
export function chosenCopies({ tracker, rpc }: { tracker: PinTracker; rpc: PeerRpc }, self: PeerIdString): AskCopies {
  const here = (cids: readonly CidString[], call: AbortOptions) => oneByOne(cids, (cid) => tracker.status(cid, call))
  rpc.handle(rpcMethods.tracker.statuses, ({ cids }, { signal }) => here(cids, { signal }))
  return async ({ id, status }, cids, call) => {
    if (id === self) return await here(cids, call)
    const timeoutMs = status === 'failed' ? FAILED_TIMEOUT_MS : STATUS_TIMEOUT_MS
    const options = { ...call, timeoutMs }
    // The call fails at a client of an earlier release, and at a peer that is starting.
    const answer =
      cids.length > 1
        ? await rpc.call(id, rpcMethods.tracker.statuses, { cids: [...cids] }, options).catch(() => undefined)
        : undefined
    if (answer?.statuses.length === cids.length) return { ...answer, ipfsPeerId: answer.ipfsPeerId }
    return await oneByOne(cids, (cid) =>
      askAgain(() => rpc.call(id, rpcMethods.tracker.status, { cid }, options), timeoutMs, call)
    )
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
