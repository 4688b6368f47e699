/** The two metrics in which the leader publishes the IPFS nodes of other datacenters. `features/datacenters/remote-ipfs-nodes.ts` writes them. */

export const REMOTE_NODES_METRIC = 'far_nodes'
export const REMOTE_READERS_METRIC = 'far_readers'

/** Reads one of the metrics. Members are trusted to write them as JSON arrays of strings. */
export const readRemoteMetric = (value = '[]'): readonly string[] => JSON.parse(value) as string[]
