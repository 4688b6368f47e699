/**
 * Describes whether the public IPFS network can find a cluster's content. `doctor` and the web page display the result.
 */

/**
 * The name of the metric in which each public embedded node reports its reachability. The value is a key of `states`.
 * Unknown values are ignored.
 */
export const publicReachMetric = 'public_reach'

/** The reachability states with their descriptions, ordered from best to worst. */
const states = {
  reached: { text: 'announces its content, and public IPFS nodes have connected to it', advice: '' },
  announced: {
    text: 'announces its content at a public address. No public IPFS node has connected to it in the last day',
    advice: '',
    isUnknown: true
  },
  pending: { text: 'has no confirmation yet that the DHT has accepted its announcements', advice: '', isUnknown: true },
  local: { text: 'announces its content only at addresses in allowed_networks', advice: '' },
  silent: { text: 'announces nothing, because announce is set to none', advice: '' },
  refusing: {
    text: 'has refused connections from public IPFS nodes in the last five minutes, because it had reached its connection limit for them',
    advice: 'put the content on more public peers'
  },
  failing: {
    text: 'fails to announce its content, so the public network may not find it',
    advice: 'run `quorate-ctl workers` on that peer, and read the line `announcing`'
  },
  closed: {
    text: 'announces its content at an address that public IPFS nodes cannot reach',
    advice: 'open the IPFS port (4001) in the firewall, and check ipfs_connector.embedded.announce_multiaddress'
  },
  'no-address': {
    text: 'has no public address, so the public network cannot find its content',
    advice:
      'open or forward the IPFS port (4001). If the external port is different, set ipfs_connector.embedded.announce_multiaddress to the external address. If only the cluster needs the content, set ipfs_connector.embedded.network to private'
  },
  'no-dht': {
    text: 'is not connected to any DHT node, so the public network cannot find its content',
    advice:
      'allow outgoing connections from the peer to the internet, and check ipfs_connector.embedded.bootstrap_multiaddress. If only the cluster needs the content, set ipfs_connector.embedded.network to private'
  }
} as const

/** A finding about public reachability that applies to one or more peers. */
export interface PublicReach {
  /** The IDs of the affected peers. */
  readonly peers: readonly string[]
  /** The finding, worded to follow a peer's name, such as "announces nothing, because announce is set to none". */
  readonly text: string
  /** What the operator should do. Empty if no action is needed. */
  readonly advice: string
  /** Set if no problem was found, but success was not observed either. */
  readonly isUnknown?: true
}

/**
 * Groups the peers by their reachability state.
 *
 * @param metrics - the values of {@link publicReachMetric}
 * @returns one entry for each state that occurs. The list is empty for a private cluster
 */
export function publicReachIn(metrics: readonly { readonly peer: string; readonly value: string }[]): PublicReach[] {
  return Object.entries(states).flatMap(([state, words]) => {
    const peers = metrics.filter(({ value }) => value === state).map(({ peer }) => peer)
    return peers.length === 0 ? [] : [{ peers, ...words }]
  })
}
