/**
 * Interprets the detailed problems that public IPFS nodes report about their connection to the public IPFS network.
 * `doctor` and the web page display them.
 */

import { orUndefined } from './api/thrown.ts'
import type { PublicReach } from './public-reach.ts'

/** The name of the metric whose value is {@link PublicDetails} as JSON. */
export const publicDetailsMetric = 'public_details'

/** Problems that a public IPFS node has observed. Empty lists are omitted. */
export interface PublicDetails {
  /** The node's external addresses to which other nodes have failed to connect. */
  readonly closed?: readonly string[]
  /** Configured DNS names that the node does not announce, because they do not resolve to a public address. */
  readonly names?: readonly string[]
  /** The bootstrap nodes that do not answer. */
  readonly bootstrap?: readonly string[]
  /** The routers that do not answer. */
  readonly routers?: readonly string[]
}

const KEY = 'ipfs_connector.embedded'

const kinds: Readonly<Record<keyof PublicDetails, { readonly text: string; readonly advice: string }>> = {
  closed: {
    text: 'could not be reached by public IPFS nodes at',
    advice: 'open that port in the firewall, or forward it to the peer'
  },
  names: {
    text: 'does not announce these DNS names publicly, because they do not resolve to a public address:',
    advice: `add a public name or address to ${KEY}.announce_multiaddress, if the peer has one`
  },
  bootstrap: {
    text: 'gets no response from these bootstrap nodes:',
    advice: `set ${KEY}.bootstrap_multiaddress to nodes that respond, if the problem persists`
  },
  routers: {
    text: 'gets no response from these routers:',
    advice: `set ${KEY}.routers to routers that respond, or to [], if the problem persists`
  }
}

/**
 * Describes the problems that the peers report. Peers that report the same problem share one entry. Malformed values
 * are ignored.
 *
 * @param metrics - the values of {@link publicDetailsMetric}
 */
export function publicDetailsIn(metrics: readonly { readonly peer: string; readonly value: string }[]): PublicReach[] {
  return Object.entries(kinds).flatMap(([kind, { text, advice }]) => {
    const peersByList = new Map<string, string[]>()
    for (const { peer, value } of metrics) {
      const list = listIn(value, kind).join(', ')
      if (list !== '') peersByList.set(list, [...(peersByList.get(list) ?? []), peer])
    }
    return [...peersByList].map(([list, peers]) => ({ peers, text: `${text} ${list}`, advice }))
  })
}

function listIn(json: string, key: string): string[] {
  const list = orUndefined(() => (JSON.parse(json) as Record<string, unknown>)[key])
  return Array.isArray(list) ? list.filter((item) => typeof item === 'string') : []
}
