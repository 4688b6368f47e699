/**
 * The options with which a peer has joined often stay in its unit file. They must not keep a member from restarting while the named peer is down or has
 * no leader. This finds out whether they name the cluster that the peer is in already.
 */

import { multiaddr } from '@multiformats/multiaddr'
import { errorMessage } from '@quorate/base'
import type { ServiceConfig } from '@quorate/config'
import { roleIn } from '../../node/data-folder/last-start.ts'
import { type RpcResponse, rpcMethods } from '../rpc/methods.ts'
import type { BootstrapContext } from './context.ts'

/** For the connection and the answer, which a server first confirms with the other servers. */
const ASK_TIMEOUT_MS = 5_000

export type MembershipAnswer = RpcResponse<typeof rpcMethods.cluster.membership>

/** Whether this peer was a server or a client of a cluster when it last ran. The start itself reports damaged files. */
export const wasMember = async ({ folder }: ServiceConfig): Promise<boolean> => (await roleIn(folder)) !== undefined

/** Asks the peers of `--bootstrap` for their cluster. @returns the answers that came in time */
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

/** Lets a member that needs no join use `--bootstrap` to find the others, which may have new addresses. @param answers - those of its own cluster */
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
