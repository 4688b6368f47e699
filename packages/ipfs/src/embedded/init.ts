/** The options of an embedded node. The main thread sends them to the node's worker thread as plain data. */

import type { DiskInit } from '../connector.ts'
import type { MultiaddrString } from '../types.ts'
import type { CertificateFiles } from './transport/web-socket-listener.ts'

/**
 * `private`: the node connects only to the nodes passed to `connectSwarm`. `public`: it also joins the public IPFS
 * network and can pin content from there.
 */
export type EmbeddedNetwork = 'public' | 'private'

/**
 * Which CIDs the node announces to the public DHT:
 *
 * - `roots`: the pinned CIDs
 * - `entities`: the pinned CIDs, and every file and folder inside them
 * - `all`: every block
 * - `none`: nothing
 */
export type AnnounceStrategy = 'roots' | 'entities' | 'all' | 'none'

export interface EmbeddedNodeInit {
  /** The folder that contains the node's key, blocks and pins. Only one node can use it at a time. */
  readonly folder: string
  /**
   * The folder for the reserve: disk space that is kept back so that the node can still unpin and collect garbage when
   * the disk is full.
   *
   * @default no reserve
   */
  readonly reserveFolder?: string
  readonly network: EmbeddedNetwork
  /** The TCP or WebSocket addresses to listen on. Port 0 selects a free port. */
  readonly listenMultiaddrs: readonly MultiaddrString[]
  /** Addresses at which other nodes can reach this one, in addition to its public listen addresses. @default none */
  readonly announceMultiaddrs?: readonly MultiaddrString[]
  /** The TLS certificate for listen addresses that end in `/tls/ws`. */
  readonly certificate?: CertificateFiles | undefined
  /**
   * The bootstrap nodes through which the node joins the DHT. A private node ignores this option, `routers` and
   * `allowedNetworks`.
   *
   * @default the bootstrap nodes of the public IPFS network
   */
  readonly bootstrapMultiaddrs?: readonly MultiaddrString[]
  /**
   * The URLs of the delegated routers: HTTP services that look up providers and IPNS records.
   *
   * @default the routers of the public IPFS network
   */
  readonly routers?: readonly string[]
  /**
   * Private IP ranges, such as `10.0.0.0/8`, that the node may connect to even if the address came from an untrusted
   * node.
   *
   * @default none
   */
  readonly allowedNetworks?: readonly string[]
  /**
   * Which CIDs the node announces to the public DHT. Has no effect in a private network.
   *
   * @default 'none'
   */
  readonly announce?: AnnounceStrategy
  /** The size limit of the repository, or 0 for no limit. Pins and uploads that would exceed the limit fail. */
  readonly storageMaxBytes: number
  /**
   * The folders in which new pack files (the files that contain the blocks) are written. If any are given, their
   * capacities apply instead of `storageMaxBytes`.
   *
   * @default the subfolder `packs` of `folder`
   */
  readonly disks?: readonly DiskInit[]
  /**
   * If true, the node treats all content as denied and announces nothing until `setDenyList` has been called.
   *
   * @default false
   */
  readonly awaitsDenyList?: boolean
  /**
   * The rate limit, in bytes per second, that all pins share when they fetch blocks.
   *
   * @default 0, which means no limit
   */
  readonly copyBytesPerSecond?: number
  /** The memory of the `SendLimit` that applies to the blocks that this node sends. @default no limit */
  readonly sendLimit?: SharedArrayBuffer
  /**
   * How often all pinned blocks are verified against their checksums.
   *
   * @default never
   */
  readonly scrubIntervalMs?: number
}
