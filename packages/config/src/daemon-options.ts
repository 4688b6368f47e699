/** The options that the commands `daemon` and `agent` pass to `agent/run.ts`. */

import type { ConfigFlag } from './load.ts'
import type { ConfigSetting } from './settings.ts'

export interface RunDaemonOptions {
  /** The absolute path of the configuration folder. */
  readonly folder: string
  /** Additional configuration files, and folders of such files, in the order in which they are merged. */
  readonly configFiles: readonly string[]
  /** Command-line options that override a key of the configuration. */
  readonly flags: readonly ConfigFlag[]
  /** The values of `--set` and similar options. They are also written to a configuration that the daemon creates. */
  readonly settings?: readonly ConfigSetting[]
  /** Whether to create the configuration and the identity if they do not exist. */
  readonly createFolder: boolean
  /**
   * Whether SIGHUP reloads the configuration, as in `consul agent`. Otherwise SIGHUP stops the daemon, as in IPFS
   * Cluster.
   */
  readonly reloadOnHangup: boolean
  /**
   * The IP address or the network interface on which the cluster network listens. If undefined, the configuration
   * decides.
   */
  readonly bind: string | undefined
  /** The IP address or host name that this node announces to other nodes. If undefined, the configuration decides. */
  readonly advertise: string | undefined
  /**
   * The IP addresses on which the HTTP APIs and DNS listen, separated by spaces. If undefined, the configuration
   * decides.
   */
  readonly clientAddress: string | undefined
  /**
   * Whether to refuse to start if the machine has several private addresses and the operator has not said which one to
   * announce.
   */
  readonly needsOneAddress: boolean
  /**
   * Addresses of members through which to join a cluster, in the order in which they are tried. Each ends in
   * `/p2p/<peer ID>`. The list is empty if no join was requested.
   */
  readonly bootstrap: readonly string[]
  /** Whether to start a new cluster that consists only of this peer, even if the peerstore lists other peers. */
  readonly bootstrapSingle: boolean
  /** Whether to run as a server that does not start a cluster by itself, but waits until it can join one. */
  readonly server: boolean
  /** Whether to run as a client, even if `role` is `server`. */
  readonly client: boolean
  /** Whether to leave the cluster when the daemon stops, even if `leave_on_shutdown` is false. */
  readonly leave: boolean
  /** Whether to serve metrics, even if `enable_stats` is false. */
  readonly stats: boolean
  /** The log levels, already validated, in the format that `createLogging` takes. An example is `info,raft:debug`. */
  readonly loglevel: string
  /** Whether to write the log as JSON, regardless of the environment variables. */
  readonly logJson?: boolean
  /**
   * Whether to run in development mode, with a temporary folder instead of `folder`. The secret is random unless one is
   * configured.
   */
  readonly dev?: boolean
  /** Whether to join the nodes in the peerstore even though this node has left their cluster. */
  readonly rejoin?: boolean
  /** The path of a file that contains the process ID while the node runs. */
  readonly pidFile?: string
  /**
   * The port of the cluster network. It is also the default port for the addresses of nodes to join. If undefined, the
   * configuration decides.
   */
  readonly clusterPort?: number
  /** Like `clusterPort`, but for the wide-area pool. With -1, this server does not take part in that pool. */
  readonly wideAreaPort?: number
  /**
   * How messages should refer to each option, indexed by the option's long name. The value is the option as the user
   * typed it, or the key and the file that set it.
   */
  readonly names?: Readonly<Record<string, string>>
  /** Warnings about the options, which the daemon writes to its log. */
  readonly warnings?: readonly string[]
}
