/**
 * The values that many objects of the HTTP API share. The `*-codec.ts` files declare the objects, with their JSON of IPFS Cluster 1.1. The code uses
 * camelCase, times in milliseconds since the Unix epoch, and `undefined` for missing values. CIDs, peer IDs and multiaddrs are strings in canonical
 * form: a CIDv0 in base58btc, a CIDv1 in base32, and a peer ID in base58btc.
 */

export type CidString = string
export type PeerIdString = string
export type MultiaddrString = string

export type PinMode = 'recursive' | 'direct'

/** `pin` is ordinary content. The others belong to sharded DAGs. */
export type PinType = 'pin' | 'meta-pin' | 'clusterdag-pin' | 'shard-pin'

/** The names of IPFS Cluster. Some, such as `pin_error`, only apply to the copy of a single peer. */
export type TrackerStatus =
  | 'undefined'
  | 'cluster_error'
  | 'pin_error'
  | 'unpin_error'
  | 'pinned'
  | 'pinning'
  | 'unpinning'
  | 'unpinned'
  | 'remote'
  | 'pin_queued'
  | 'unpin_queued'
  | 'sharded'
  | 'unexpectedly_unpinned'

/** A value of a filter: a status, or the name of several statuses. */
export type TrackerStatusFilter = TrackerStatus | 'error' | 'queued'

/** The number of copies in each state. States without copies may be missing. */
export type StatusCounts = Readonly<Partial<Record<TrackerStatus, number>>>

/** The required freshness when a single pin is read. `docs/reference/errors.md` explains what happens without a quorum. */
export type Consistency = 'default' | 'linearizable' | 'local'

/** Whether the copies of a member that only stores count towards the minimum of a pin. */
export type StoringCopies = 'counted' | 'uncounted'
