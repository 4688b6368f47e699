/** Finds the servers of a cluster through any of its nodes, before a client joins. Called by `client.ts`. */

import { multiaddr } from '@multiformats/multiaddr'
import type { Logger } from '@quorate/base'
import { StartError } from '@quorate/config/errors'
import { dialFailure } from '../network/address-book.ts'
import type { Network } from '../network/network.ts'
import { type RpcResponse, rpcMethods } from '../rpc/methods.ts'

/**
 * The timeout for a node's response. It is long because a server first confirms its response with the other servers.
 */
const ANSWER_TIMEOUT_MS = 10_000

export interface FindServersInit {
  /** Addresses of nodes in the cluster, in the order in which to try them. */
  readonly addresses: readonly string[]
  readonly dialTimeoutMs: number
  readonly logger: Pick<Logger, 'warn'>
  readonly signal: AbortSignal
}

/**
 * Asks the nodes at the given addresses for the servers of their cluster, one after the other.
 *
 * @returns the response of the first node that knows a server
 * @throws {StartError} if no node knows a server. The message lists each address with the reason
 */
export async function findServers(
  { libp2p, rpc }: Pick<Network, 'libp2p' | 'rpc'>,
  { addresses, dialTimeoutMs, logger, signal }: FindServersInit
): Promise<RpcResponse<typeof rpcMethods.cluster.membership>> {
  const failures: string[] = []
  for (const address of addresses) {
    signal.throwIfAborted()
    try {
      const dialing = AbortSignal.any([signal, AbortSignal.timeout(dialTimeoutMs)])
      const connection = await libp2p.dial(multiaddr(address), { signal: dialing })
      const node = connection.remotePeer.toString()
      const answer = await rpc.call(node, rpcMethods.cluster.membership, null, { signal, timeoutMs: ANSWER_TIMEOUT_MS })
      if (answer.peers.length > 0) return answer
      throw new Error('it knows no servers')
    } catch (error) {
      if (signal.aborted) throw error
      failures.push(`${address}: ${dialFailure(error)}`)
      logger.warn(
        { address, reason: dialFailure(error) },
        'cannot find the servers of the cluster through this address'
      )
    }
  }
  throw new StartError(`cannot join a cluster; nothing on this peer was changed. ${failures.join('; ')}`)
}
