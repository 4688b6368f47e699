/**
 * Tells a node that is about to join whether a running peer has the same IPFS key, as a machine that was cloned from a
 * disk image does. `cluster/bootstrap/copied-ipfs-key.ts` asks the question.
 */

import type { PeerIdString } from '@quorate/client/api'
import type { Members } from '@quorate/ports'
import type { Network } from '../network/network.ts'
import { rpcMethods } from '../rpc/methods.ts'
import type { PeerDirectory } from './peer-directory.ts'

const ASK_TIMEOUT_MS = 3_000

export interface IpfsKeyUsersComponents extends Pick<Network, 'id' | 'rpc' | 'connected'> {
  readonly trust: Pick<Network['trust'], 'limitOf'>
  readonly members: Pick<Members, 'list'>
  readonly directory: Pick<PeerDirectory, 'infoOf'>
}

/** Asks a node for the ID of the IPFS key in its data folder. Returns undefined if it has none or does not answer. */
export const askStoredIpfsId = (rpc: Network['rpc'], peer: PeerIdString, signal?: AbortSignal) =>
  rpc.call(peer, rpcMethods.peer.storedIpfsId, null, { ...(signal && { signal }), timeoutMs: ASK_TIMEOUT_MS }).then(
    ({ ipfsId }) => ipfsId,
    () => undefined
  )

/**
 * Answers `Cluster.ipfsKeyUser`. The peers are asked directly, because the metrics of a lost peer outlive it, and its
 * replacement may keep its key.
 */
export function answerIpfsKeyUsers({ id, rpc, connected, trust, members, directory }: IpfsKeyUsersComponents): void {
  async function survey(): Promise<readonly { peer: PeerIdString; ipfsId: string | undefined }[]> {
    const alive = members.list().flatMap((member) => (member.status === 'alive' ? [member.id] : []))
    // The connected peers include other nodes that are joining, whose IPFS nodes have not started yet.
    const asked = [...new Set([id, ...alive, ...connected()])].map(async (peer) => {
      const [info, stored] = await Promise.all([
        directory.infoOf(peer),
        peer === id ? undefined : askStoredIpfsId(rpc, peer)
      ])
      return { peer, ipfsId: info.ipfs.id ?? stored }
    })
    return await Promise.all(asked)
  }

  // Concurrent calls share one survey, so that a caller cannot multiply the requests to the other peers.
  let running: ReturnType<typeof survey> | undefined
  rpc.handle(rpcMethods.cluster.ipfsKeyUser, async ({ ipfsId }, { peer: caller }) => {
    // A member may always return, even if it shares its key. `doctor` reports that.
    if (members.list().some((member) => member.id === caller)) return {}
    running ??= survey().finally(() => {
      running = undefined
    })
    // A peer with limited rights must not keep out a peer with full rights by claiming its key.
    const isBelieved = (peer: PeerIdString): boolean => [undefined, trust.limitOf(caller)].includes(trust.limitOf(peer))
    const found = (await running).find((one) => one.ipfsId === ipfsId && one.peer !== caller && isBelieved(one.peer))
    return found === undefined ? {} : { user: found.peer }
  })
}
