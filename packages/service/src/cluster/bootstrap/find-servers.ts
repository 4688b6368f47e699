/** Finds the servers of a cluster through any of its nodes, before a client joins. Called by `client.ts`. */

import { multiaddr } from '@multiformats/multiaddr'
import type { Logger } from '@quorate/base'
import { StartError } from '@quorate/config/errors'
import { dialFailure } from '../network/address-book.ts'
import type { Network } from '../network/network.ts'
import { type RpcResponse, rpcMethods } from '../rpc/methods.ts'

/** A server confirms its answer with the other servers first. */
const ANSWER_TIMEOUT_MS = 10_000

export interface FindServersInit {
  /** Of nodes of the cluster, in the order to try. */
  readonly addresses: readonly string[]
  readonly dialTimeoutMs: number
  readonly logger: Pick<Logger, 'warn'>
  readonly signal: AbortSignal
}

/**
 * @returns the answer of the first node that knows a server
 * @throws {StartError} when there is none; the message lists each address with the reason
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
