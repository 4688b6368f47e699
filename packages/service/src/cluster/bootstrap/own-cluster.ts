/**
 * Finds out whether `--bootstrap` names the cluster that this peer already belongs to. The option often remains in a
 * service's unit file after the join. It must not prevent a member from restarting while the named peer is down or has
 * no leader.
 */

import { multiaddr } from '@multiformats/multiaddr'
import { errorMessage } from '@quorate/base'
import { type RpcResponse, rpcMethods } from '../rpc/methods.ts'
import type { BootstrapContext } from './context.ts'

/**
 * The timeout for connecting and getting the response together. A server first confirms its response with the other
 * servers.
 */
const ASK_TIMEOUT_MS = 5_000

export type MembershipAnswer = RpcResponse<typeof rpcMethods.cluster.membership>

/** Asks each peer in `--bootstrap` which cluster it is in, and returns the responses that arrive in time. */
export async function askNamedPeers(context: BootstrapContext): Promise<readonly MembershipAnswer[]> {
  const { options, network, logger, stop } = context
  const signal = AbortSignal.any([stop, AbortSignal.timeout(ASK_TIMEOUT_MS)])
  const asked = options.bootstrap.map(async (address) => {
    try {
      const { remotePeer } = await network.libp2p.dial(multiaddr(address), { signal })
      return [await network.rpc.call(remotePeer.toString(), rpcMethods.cluster.membership, null, { signal })]
    } catch (error) {
      stop.throwIfAborted()
      logger('cluster').debug(
        { address, error: errorMessage(error) },
        'a peer of --bootstrap does not name its cluster'
      )
      return []
    }
  })
  return (await Promise.all(asked)).flat()
}

/**
 * Uses `--bootstrap` only as a source of addresses, for a member that does not need to join. This helps if the other
 * members have new addresses.
 *
 * @param answers - the responses from peers in this member's own cluster
 */
export async function useNamedPeers(
  answers: readonly MembershipAnswer[],
  { options, network, logger }: BootstrapContext
): Promise<void> {
  if (options.bootstrap.length === 0) return
  const silent =
    answers.length > 0
      ? ''
      : '. No peer of --bootstrap answers. To move to another cluster, start this peer again while they run'
  logger('cluster').info(`this peer is a member already: --bootstrap is not needed, and nothing was changed${silent}`)
  if (answers.length === 0) await network.addressBook.addOperatorAddresses(options.bootstrap)
  for (const { id, addresses } of answers.flatMap(({ peers }) => peers))
    await network.addressBook.learn({ id, addresses })
}
