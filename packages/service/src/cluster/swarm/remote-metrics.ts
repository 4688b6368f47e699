/**
 * Names the two metrics in which the leader publishes the IPFS nodes of other datacenters.
 * `features/datacenters/remote-ipfs-nodes.ts` writes them.
 */

export const REMOTE_NODES_METRIC = 'far_nodes'
export const REMOTE_READERS_METRIC = 'far_readers'

/**
 * For 0.26.0: a reader that gets only public blocks is listed a second time, behind this prefix. Members of that
 * release take the second entry for a node that does not exist.
 */
export const ONLY_PUBLIC = '!'

/**
 * Parses the value of either metric. The value is not validated, because members are trusted to write a JSON array of
 * strings.
 */
export const readRemoteMetric = (value = '[]'): readonly string[] => JSON.parse(value) as string[]
