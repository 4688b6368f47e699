/**
 * The interfaces of the system, by subject in `ports/`. Only the code that starts a process (`agent/`) knows the classes behind them.
 *
 * `Members`, `Pins` and `PinTracker` separate what a process does from how it learns about the cluster: a server has consensus and the
 * pinset itself, and a client asks a server. The terms are those of IPFS Cluster.
 */

export type * from './ports/access.ts'
export type * from './ports/agent.ts'
export type * from './ports/backups.ts'
export type * from './ports/cluster-peer.ts'
export type * from './ports/content.ts'
export type * from './ports/events.ts'
export type * from './ports/members.ts'
export type * from './ports/monitor.ts'
export type * from './ports/names.ts'
export type * from './ports/owners.ts'
export type * from './ports/pins.ts'
export type * from './ports/takedown.ts'
export type * from './ports/tracker.ts'
export type * from './ports/trash.ts'
export type * from './ports/versions.ts'
