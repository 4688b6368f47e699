/**
 * Reports whether the public IPFS network can find the content of this node. Only a public embedded node has this
 * informer.
 */

import { type PublicDetails, publicDetailsMetric, publicReachMetric } from '@quorate/client'
import type { IpfsConnector, PublicStatus } from '@quorate/ipfs'
import type { Informer } from '@quorate/ports'
import { measured } from './measured.ts'

/** Maximum length of each list in the details. It keeps the metric within the size that other nodes accept. */
const MAX_ITEMS = 32

export function createPublicReachInformer({ embedded }: Pick<IpfsConnector, 'embedded'>, ttlMs: number): Informer {
  return {
    name: publicReachMetric,
    ttlMs,
    measure: async (options) => {
      const status = await embedded?.publicStatus?.(options)
      if (status === undefined) return []
      return [
        measured(publicReachMetric, stateOf(status)),
        measured(publicDetailsMetric, JSON.stringify(detailsOf(status)))
      ]
    }
  }
}

/**
 * Returns the state to report. Even a reachable node cannot be found until the DHT has its provider records, so the
 * state of the announcements is reported until they are confirmed.
 */
function stateOf({ state, announcing }: PublicStatus): string {
  const hasAddress = state === 'reached' || state === 'announced' || state === 'local'
  return hasAddress && announcing !== undefined && announcing.state !== 'confirmed' ? announcing.state : state
}

function detailsOf(status: PublicStatus): PublicDetails {
  const { state, closedAddress, privateNames, silentBootstrapNodes, silentRouters } = status
  // The closed address and the private names are reported only to explain why a node is unreachable. They do not matter
  // if it is reachable at another address.
  const isUnreached = state === 'no-address' || state === 'closed'
  const lists: Required<PublicDetails> = {
    closed: isUnreached && closedAddress !== undefined ? [closedAddress] : [],
    names: isUnreached ? privateNames : [],
    bootstrap: silentBootstrapNodes,
    routers: silentRouters
  }
  return Object.fromEntries(
    Object.entries(lists).flatMap(([key, list]) => (list.length === 0 ? [] : [[key, list.slice(0, MAX_ITEMS)]]))
  )
}
