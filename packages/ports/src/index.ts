/**
 * The interfaces between the parts of a peer, with one file for each subject. The APIs and the features call each other
 * only through these interfaces. Only the code that starts a peer (`service/src/agent/`) knows the classes that
 * implement them.
 *
 * `Members`, `Pins` and `PinTracker` separate what a peer does from how it learns about the cluster: a server takes
 * part in consensus and stores the pinset, whereas a client asks a server. The terminology follows IPFS Cluster.
 *
 * @packageDocumentation
 */

export type * from './access.ts'
export type * from './agent.ts'
export type * from './backups.ts'
export type * from './block-reader.ts'
export type * from './cluster-peer.ts'
export type * from './content.ts'
export type * from './events.ts'
export type * from './files.ts'
export type * from './http-datacenters.ts'
export type * from './members.ts'
export type * from './monitor.ts'
export type * from './names.ts'
export type * from './owners.ts'
export type * from './pins.ts'
export type * from './policy.ts'
export type * from './takedown.ts'
export type * from './tracker.ts'
export type * from './trash.ts'
export type * from './versions.ts'
