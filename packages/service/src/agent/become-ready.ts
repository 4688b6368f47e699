/** Step 4 of a node's start: waits until the server or client can answer requests, and logs that it is READY. */

import { pause, saveCompiledCode } from '@quorate/base'
import type { IpfsConnector } from '@quorate/ipfs'
import type { OpenNode } from './open-node.ts'
import type { RunningRole } from './start-role.ts'

/**
 * Resolves when the node is ready. If the signal aborts first, it resolves without logging READY.
 *
 * @throws {StartError} if the node does not become ready in time
 */
export async function becomeReady(
  { network, endpoints, logger }: OpenNode,
  { parts, ipfs, metrics, features }: RunningRole,
  signal: AbortSignal
): Promise<void> {
  const log = logger('cluster')
  log.info({ api: endpoints.apiAddresses, swarm: network.libp2p.getMultiaddrs().map(String) }, 'listening')
  try {
    const fields = await parts.waitReady(signal)
    await features.hooks.awaitPolicy?.(signal)
    endpoints.policy.hasStarted = true
    await metrics.introduce(signal)
    await awaitUpgrade(ipfs.connector, signal)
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

/** Waits briefly until an upgraded IPFS node withholds the private content that it has from an earlier release. */
async function awaitUpgrade({ embedded }: IpfsConnector, outer: AbortSignal): Promise<void> {
  const signal = AbortSignal.any([outer, AbortSignal.timeout(5000)])
  while ((await embedded?.privacy?.isUpgrading({ signal }).catch(() => false)) && (await pause(50, signal)));
}
