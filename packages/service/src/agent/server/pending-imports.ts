/**
 * Finds out whether a `state import` may be waiting on some server.
 *
 * An import keeps the pins whose timestamp is later than the import. A request that normally leaves the timestamp
 * alone, such as `pin import` of an existing pin or a restore from a backup, must therefore renew it while an import
 * may be pending. Imports are staged on stopped servers, so any server that does not answer may have one.
 */

import type { AbortOptions } from '@quorate/base'
import type { RaftConsensus } from '../../cluster/consensus/raft-consensus.ts'
import type { Network } from '../../cluster/network/network.ts'
import { rpcMethods } from '../../cluster/rpc/methods.ts'
import { isStaged, type MayImport } from '../../state/import/imported-pins.ts'

const ANSWER_TIMEOUT_MS = 3_000

/**
 * Answers the other servers, and returns the function that asks them.
 *
 * @param folder - the folder in which `state import` stages the pins of this server
 */
export function pendingImports(
  network: Pick<Network, 'id' | 'rpc' | 'answering'>,
  consensus: Pick<RaftConsensus, 'peers'>,
  folder: string
): MayImport {
  const { hasImport } = rpcMethods.consensus
  network.rpc.handle(hasImport, () => isStaged(folder))
  return async (options: AbortOptions): Promise<boolean> => {
    const others = consensus.peers().filter((peer) => peer !== network.id)
    if (!new Set(others).isSubsetOf(network.answering())) return true
    const call = { ...options, timeoutMs: ANSWER_TIMEOUT_MS }
    const asked = others.map((peer) => network.rpc.call(peer, hasImport, null, call).catch(() => true))
    const answers = await Promise.all([isStaged(folder), ...asked])
    options.signal?.throwIfAborted()
    return answers.includes(true)
  }
}
