/** Whether the public IPFS network can find the content of a cluster, for `doctor` and the web page. */

/** The metric of each public embedded node. Its value is a key of `states`. A reader leaves out a state that it does not know. */
export const publicReachMetric = 'public_reach'

/** From the best state to the worst. */
const states = {
  reached: { text: 'announces its content, and nodes of the internet have connected to it', advice: '' },
  announced: {
    text: 'announces its content at a public address. No node of the internet has connected to it in the last day',
    advice: '',
    isUnknown: true
  },
  pending: { text: 'has not yet seen the DHT take its records', advice: '', isUnknown: true },
  local: { text: 'announces its content only at addresses in allowed_networks', advice: '' },
  silent: { text: 'announces nothing, because announce is none', advice: '' },
  refusing: {
    text: 'has refused nodes of the internet in the last five minutes, because all its connections for them were in use',
    advice: 'put the content on more public peers'
  },
  failing: {
    text: 'fails to announce its content, so the public network may not find it',
    advice: 'run `quorate-ctl workers` at that peer, and read the line `announcing`'
  },
  closed: {
    text: 'announces its content at an address to which nodes of the internet cannot connect',
    advice: 'open the IPFS port (4001) in the firewall, and check ipfs_connector.embedded.announce_multiaddress'
  },
  'no-address': {
    text: 'has no public address, so the public network cannot find its content',
    advice:
      'open or forward the IPFS port (4001). If the outer port is another one, set ipfs_connector.embedded.announce_multiaddress to the outer address. If only the cluster needs the content, set ipfs_connector.embedded.network to private'
  },
  'no-dht': {
    text: 'is connected to no node of the DHT, so the public network cannot find its content',
    advice:
      'let the peer open connections to the internet, and check ipfs_connector.embedded.bootstrap_multiaddress. If only the cluster needs the content, set ipfs_connector.embedded.network to private'
  }
} as const

/** What the peers in one state have in common. */
export interface PublicReach {
  /** Their IDs. */
  readonly peers: readonly string[]
  /** Follows the name of a peer. */
  readonly text: string
  /** Empty if nothing needs to be done. */
  readonly advice: string
  /** Set if no problem was found, but success was not observed either. */
  readonly isUnknown?: true
}

/** @param metrics - the values of {@link publicReachMetric}. @returns one entry for each state, and none for a private cluster */
export function publicReachIn(metrics: readonly { readonly peer: string; readonly value: string }[]): PublicReach[] {
  return Object.entries(states).flatMap(([state, words]) => {
    const peers = metrics.filter(({ value }) => value === state).map(({ peer }) => peer)
    return peers.length === 0 ? [] : [{ peers, ...words }]
  })
}
