/**
 * The basic types that many objects of the HTTP API share. The `*-codec.ts` files declare the objects and their JSON,
 * which matches IPFS Cluster 1.1.
 *
 * In the code, names are in camelCase, times are milliseconds since the Unix epoch, and missing values are `undefined`.
 * CIDs, peer IDs and multiaddrs are strings in canonical form: a CIDv0 in base58btc, a CIDv1 in base32, and a peer ID
 * in base58btc.
 */

export type CidString = string
export type PeerIdString = string
export type MultiaddrString = string

export type PinMode = 'recursive' | 'direct'

/** The type of a pin. Ordinary content has the type `pin`. The other types are the parts of a sharded DAG. */
export type PinType = 'pin' | 'meta-pin' | 'clusterdag-pin' | 'shard-pin'

/** The status of a pin's copy on one peer. The names are the same as in IPFS Cluster. */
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

/** A value in a status filter: either a status, or `error` or `queued`, each of which stands for several statuses. */
export type TrackerStatusFilter = TrackerStatus | 'error' | 'queued'

/** The number of copies in each state. States without copies may be missing. */
export type StatusCounts = Readonly<Partial<Record<TrackerStatus, number>>>

/** How up to date the result of a read must be. See "Consistency of reads" in `docs/reference/api-pins.md`. */
export type Consistency = 'default' | 'linearizable' | 'local'

/** Whether the copies on a storing member count towards a pin's minimum number of copies. */
export type StoringCopies = 'counted' | 'uncounted'
