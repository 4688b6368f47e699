/** The options that the commands `daemon` and `agent` pass to `agent/run.ts`. */

import type { ConfigFlag } from './load.ts'

export interface RunDaemonOptions {
  /** The configuration folder, absolute. */
  readonly folder: string
  /** Further configuration files, and folders of them, in the order in which they are merged. */
  readonly configFiles: readonly string[]
  /** Options that set a key of the configuration. */
  readonly flags: readonly ConfigFlag[]
  /** Creates the configuration and the identity if there are none. */
  readonly createFolder: boolean
  /** SIGHUP reloads the configuration, as that of `consul agent`. Otherwise it stops the daemon, as in IPFS Cluster. */
  readonly reloadOnHangup: boolean
  /** The IP address or the network interface on which the cluster network listens; undefined: as configured. */
  readonly bind: string | undefined
  /** The IP address or host name that other nodes are told; undefined: as configured. */
  readonly advertise: string | undefined
  /** The IP addresses on which the HTTP APIs and DNS listen, separated by spaces; undefined: as configured. */
  readonly clientAddress: string | undefined
  /** Refuse to start if it is unclear which of several private addresses to tell other nodes. */
  readonly needsOneAddress: boolean
  /** Addresses of members to join through, in the order in which they are tried; each ends in `/p2p/<peer ID>`. Empty: no join. */
  readonly bootstrap: readonly string[]
  /** Start a new cluster of this peer alone, even if the peerstore contains other peers. */
  readonly bootstrapSingle: boolean
  /** A server that starts no cluster by itself, but waits until it can join one. */
  readonly server: boolean
  /** Run as a client, even if `role` is `server`. */
  readonly client: boolean
  /** Leave the cluster when the daemon stops, even if `leave_on_shutdown` is false. */
  readonly leave: boolean
  /** Serve metrics, even if `enable_stats` is false. */
  readonly stats: boolean
  /** Valid log levels in the format of `createLogging`: `info,raft:debug`. */
  readonly loglevel: string
  /** Write the log as JSON, whatever the environment says. */
  readonly logJson?: boolean
  /** Use a temporary folder instead of `folder`, and a random secret unless one is configured. */
  readonly dev?: boolean
  /** Join the nodes of the peerstore, even after this node has left their cluster. */
  readonly rejoin?: boolean
  /** A file that contains the process ID while the node runs. */
  readonly pidFile?: string
  /** The port of the cluster network, and of the nodes to join whose address has none; undefined: as configured. */
  readonly clusterPort?: number
  /** The same for the wide-area pool. -1: this server takes no part in it. */
  readonly wideAreaPort?: number
  /** For messages: options as the user typed them, or their key and file, by their long name. */
  readonly names?: Readonly<Record<string, string>>
  /** Warnings about the options, for the log. */
  readonly warnings?: readonly string[]
}
