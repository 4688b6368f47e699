/**
 * Joins a cluster for `daemon --bootstrap`: asks the peers at the given addresses, one after the other. Nothing on this peer changes before
 * one of them agrees. `starting.ts` calls this, then moves old data to a backup and starts as a learner. The members run
 * `consensus/membership.ts`.
 */

import { multiaddr } from '@multiformats/multiaddr'
import type { Logger } from '@quorate/base'
import { peerIdOf } from '../config/addresses/peer-address.ts'
import { StartError } from '../errors.ts'
import { CLOSED_AT_ONCE, dialFailure } from '../network/address-book.ts'
import type { ClusterHost } from '../network/host.ts'
import { type RpcResponse, rpcMethods } from '../rpc/methods.ts'
import type { PeerRpc } from '../rpc/peer-rpc.ts'

export type JoinAnswer = RpcResponse<typeof rpcMethods.cluster.join>

export interface JoinComponents {
  readonly libp2p: ClusterHost
  readonly rpc: PeerRpc
  readonly logger: Logger
}

export interface JoinInit {
  /** In the order to try. */
  readonly addresses: readonly string[]
  readonly peername: string
  readonly datacenter: string
  readonly session: string
  /** Names the data folder that a join would begin. */
  readonly incarnation: string
  /** The sound data that is there: its cluster, and this peer's name in it. */
  readonly current: { readonly clusterId: string; readonly name: string } | undefined
  readonly dialTimeoutMs: number
  /** How long the target may look for its leader and commit the change. */
  readonly answerTimeoutMs: number
  readonly signal: AbortSignal
}

const ADMITS_NOBODY = 'that peer lets nobody join, because it is a client, or not in a cluster itself yet'

/**
 * @throws {StartError} when no peer agrees; the message lists each address with the reason
 */
export async function askToJoin({ libp2p, rpc, logger }: JoinComponents, init: JoinInit): Promise<JoinAnswer> {
  const self = libp2p.peerId.toString()
  const failures: string[] = []
  for (const address of init.addresses) {
    init.signal.throwIfAborted()
    try {
      if (peerIdOf(address) === self) throw new Error('this is the address of this peer itself')
      const signal = AbortSignal.any([init.signal, AbortSignal.timeout(init.dialTimeoutMs)])
      const connection = await libp2p.dial(multiaddr(address), { signal })
      const target = connection.remotePeer.toString()
      logger.info({ address, peer: target }, 'asking to join')
      const request = {
        peername: init.peername,
        datacenter: init.datacenter,
        session: init.session,
        addresses: libp2p.getMultiaddrs().map(String),
        incarnation: init.incarnation,
        ...(init.current === undefined ? {} : { current: init.current })
      }
      const options = { signal: init.signal, timeoutMs: init.answerTimeoutMs }
      return await rpc.call(target, rpcMethods.cluster.join, request, options).catch((error: unknown) => {
        // Only a server that has its cluster answers this call.
        if ((error as { code?: unknown }).code === 'unknown-method') throw new Error(ADMITS_NOBODY, { cause: error })
        // libp2p may take the connection for open before the other side has decided.
        const refused = (error as Error).name === 'RpcUnreachableError' && connection.status !== 'open'
        throw refused ? new Error(CLOSED_AT_ONCE, { cause: error }) : error
      })
    } catch (error) {
      if (init.signal.aborted) throw error
      failures.push(`${address}: ${dialFailure(error)}`)
      logger.warn({ address, reason: dialFailure(error) }, 'cannot join the cluster through this address')
    }
  }
  throw new StartError(`cannot join a cluster; nothing on this peer was changed. ${failures.join('; ')}`)
}
