/** Connects this node with other datacenters: as a member of the wide-area pool, or through a server that is one. Called by `run-node.ts`. */

import { errorMessage } from '@quorate/wire'
import { answerNeighbours, ThroughServer } from '../datacenters/through-server.ts'
import { WideArea, type WideAreaInit } from '../datacenters/wide-area.ts'
import type { Pool } from '../members/pool.ts'
import type { Network } from '../network/network.ts'
import type { Datacenters } from '../ports.ts'

const isDefault = (address: string): boolean => /^\/(?:ip4\/0\.0\.0\.0|ip6\/::)\/tcp\/9196$/.test(address)

/** @returns undefined if this server does without. @throws {Error} if it cannot listen where it was told to */
export async function openWideArea(init: WideAreaInit): Promise<WideArea | undefined> {
  const { listenMultiaddress } = init.config.cluster.wan
  if (listenMultiaddress.length === 0) return undefined
  try {
    return await WideArea.open(init)
  } catch (error) {
    if (!listenMultiaddress.every(isDefault)) throw error
    init
      .logger('datacenters')
      .warn(
        `${errorMessage(error)}. This server does without other datacenters. Choose another address with cluster.wan.listen_multiaddress`
      )
    return undefined
  }
}

export async function joinDatacenters(
  wideArea: WideArea | undefined,
  network: Network,
  pool: Pool,
  isMember: boolean,
  parts: AsyncDisposableStack
): Promise<{ readonly datacenters: Datacenters; readonly failed?: AbortSignal }> {
  if (wideArea === undefined) {
    const datacenters = new ThroughServer(network, pool)
    parts.defer(() => datacenters.stop())
    return { datacenters }
  }
  const following = wideArea.follow(pool, isMember)
  parts.defer(() => following.stop())
  parts.defer(await answerNeighbours(network, wideArea))
  return { datacenters: wideArea, failed: following.failed }
}
