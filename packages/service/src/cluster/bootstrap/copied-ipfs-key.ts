/**
 * Keeps a node out of a cluster if a running peer has the same IPFS key, because two IPFS nodes with one ID cannot
 * connect to each other. Only a node whose data folder already has a key is checked, and only before it becomes a
 * member. A peer that does not answer, such as a lost peer that this node replaces, is ignored.
 */

import { errorMessage } from '@quorate/base'
import type { ServiceConfig } from '@quorate/config'
import { StartError } from '@quorate/config/errors'
import { folderLayout } from '../../node/data-folder/paths.ts'
import { askStoredIpfsId } from '../members/ipfs-key-users.ts'
import type { PeerAddresses } from '../network/address-book.ts'
import { nameOfPeer } from '../peer-names.ts'
import { rpcMethods } from '../rpc/methods.ts'
import type { BootstrapContext } from './context.ts'

/** A member needs up to three seconds to ask the other peers. */
const ASK_TIMEOUT_MS = 6_000

type Context = Pick<BootstrapContext, 'network' | 'logger' | 'stop' | 'storedIpfsId'>

export class CopiedIpfsKeyError extends StartError {
  constructor(ipfsId: string, user: string) {
    super(
      `the IPFS key of this peer (${ipfsId}) is in use by ${nameOfPeer(user)}, so the two could not exchange content. Was this machine cloned? ` +
        'To make it a new peer that keeps its content, run `quorate-service init --new-identity`. ' +
        'To keep its peer ID as well, run `quorate-service init --new-ipfs-key` instead'
    )
  }
}

/** Returns the ID of the embedded IPFS node. Undefined if the node has never run, or if the peer uses Kubo. */
export async function readStoredIpfsId({ folder, ipfsConnector }: ServiceConfig): Promise<string | undefined> {
  if (ipfsConnector.kind !== 'embedded') return undefined
  const { readNodeId } = await import('@quorate/ipfs/embedded')
  return await readNodeId(folderLayout(folder).ipfs)
}

/**
 * Checks the key before a join, by asking the servers one after the other until one answers.
 *
 * @throws {CopiedIpfsKeyError}
 */
export async function refuseKeyOfMember(context: Context, servers: readonly PeerAddresses[]): Promise<void> {
  const { network, logger, stop: signal } = context
  const ipfsId = await context.storedIpfsId?.()
  if (ipfsId === undefined) return
  const isConnected = ({ id }: PeerAddresses): number => Number(network.connected().has(id))
  for (const { id, addresses } of servers.toSorted((a, b) => isConnected(b) - isConnected(a))) {
    if (addresses.length > 0) await network.addressBook.learn({ id, addresses })
    const answer = await network.rpc
      .call(id, rpcMethods.cluster.ipfsKeyUser, { ipfsId }, { signal, timeoutMs: ASK_TIMEOUT_MS })
      .catch((error: unknown) => {
        signal.throwIfAborted()
        logger('cluster').debug({ peer: id, error: errorMessage(error) }, 'cannot ask whether the IPFS key is in use')
      })
    if (answer?.user !== undefined) throw new CopiedIpfsKeyError(ipfsId, answer.user)
    if (answer !== undefined) return
  }
}

/**
 * Checks the key before this server forms a cluster with the given voters.
 *
 * @throws {CopiedIpfsKeyError}
 */
export async function refuseKeyOfFounder(context: Context, voters: readonly string[]): Promise<void> {
  const { network, stop } = context
  const others = voters.filter((peer) => peer !== network.id)
  const ipfsId = others.length === 0 ? undefined : await context.storedIpfsId?.()
  if (ipfsId === undefined) return
  const ids = await Promise.all(others.map((peer) => askStoredIpfsId(network.rpc, peer, stop)))
  stop.throwIfAborted()
  const user = others[ids.indexOf(ipfsId)]
  if (user !== undefined) throw new CopiedIpfsKeyError(ipfsId, user)
}
