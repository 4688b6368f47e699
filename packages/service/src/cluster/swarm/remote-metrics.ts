/**
 * Names the two metrics in which the leader publishes the IPFS nodes of other datacenters.
 * `features/datacenters/remote-ipfs-nodes.ts` writes them.
 */

export const REMOTE_NODES_METRIC = 'far_nodes'
export const REMOTE_READERS_METRIC = 'far_readers'

/**
 * Parses the value of either metric. The value is not validated, because members are trusted to write a JSON array of
 * strings.
 */
export const readRemoteMetric = (value = '[]'): readonly string[] => JSON.parse(value) as string[]
