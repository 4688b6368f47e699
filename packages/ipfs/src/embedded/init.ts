/** The options of an embedded node. The main thread sends them to the worker as plain data. */

import type { DiskInit } from '../connector.ts'
import type { MultiaddrString } from '../types.ts'
import type { CertificateFiles } from './transport/web-socket-listener.ts'

/**
 * `private`: the node connects only to the nodes passed to `connectSwarm`. `public`: it also joins the public IPFS network and can pin content
 * from there.
 */
export type EmbeddedNetwork = 'public' | 'private'

/** The content that the node announces to the public DHT: the pinned CIDs, these and each file and folder in them, every block, or nothing. */
export type AnnounceStrategy = 'roots' | 'entities' | 'all' | 'none'

export interface EmbeddedNodeInit {
  /** The folder with the identity, blocks and pins. Only one node can use it at a time. */
  readonly folder: string
  /** The folder for the reserve, which lets the node unpin and collect garbage on a full disk. @default no reserve */
  readonly reserveFolder?: string
  readonly network: EmbeddedNetwork
  /** Addresses for TCP or WebSockets. Port 0 selects a free port. */
  readonly listenMultiaddrs: readonly MultiaddrString[]
  /** Addresses at which other nodes can reach this one, in addition to its public listen addresses. @default none */
  readonly announceMultiaddrs?: readonly MultiaddrString[]
  /** For the listen addresses that end in `/tls/ws`. */
  readonly certificate?: CertificateFiles | undefined
  /** The first peers of the DHT. A private node ignores this option and the next two. @default those of the public network */
  readonly bootstrapMultiaddrs?: readonly MultiaddrString[]
  /** The URLs of routers. @default those of the public network */
  readonly routers?: readonly string[]
  /** Private ranges, such as `10.0.0.0/8`, in which the node connects to addresses that strangers name. @default none */
  readonly allowedNetworks?: readonly string[]
  /** Has no effect in a private network. @default 'none' */
  readonly announce?: AnnounceStrategy
  /** 0: no limit. Pins and uploads that would exceed it fail. */
  readonly storageMaxBytes: number
  /** The folders for new packs. With any, their capacities replace `storageMaxBytes`. @default `packs` in `folder` */
  readonly disks?: readonly DiskInit[]
  /** Until `setDenyList`, the node takes all content for denied, and announces none. @default false */
  readonly awaitsDenyList?: boolean
  /** The most bytes a second that pins fetch together. @default 0: no limit */
  readonly copyBytesPerSecond?: number
  /** How often all pinned blocks are compared with their checksums. @default never */
  readonly scrubIntervalMs?: number
}
