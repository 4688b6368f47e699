/** Step 4 of a node's start: waits until the server or client can answer requests, and logs that it is READY. */

import { saveCompiledCode } from '@quorate/base'
import type { OpenNode } from './open-node.ts'
import type { RunningRole } from './start-role.ts'

/**
 * Resolves when the node is ready. If the signal aborts first, it resolves without logging READY.
 *
 * @throws {StartError} if the node does not become ready in time
 */
export async function becomeReady(
  { network, endpoints, logger }: OpenNode,
  { parts, ipfs, metrics }: RunningRole,
  signal: AbortSignal
): Promise<void> {
  const log = logger('cluster')
  log.info({ api: endpoints.apiAddresses, swarm: network.libp2p.getMultiaddrs().map(String) }, 'listening')
  try {
    const fields = await parts.waitReady(signal)
    await metrics.introduce(signal)
    signal.throwIfAborted()
    const failure = ipfs.swarm.failure()
    const pinsWait =
      failure === undefined ? '' : `, but its IPFS node does not answer, and pins wait for it: ${failure}`
    log.info(fields, `** Quorate is READY **${pinsWait}`)
    saveCompiledCode()
    parts.onReady?.()
  } catch (error) {
    if (!signal.aborted) throw error
  }
}
