/**
 * Lists the sections of `service.json`, and defines the type of the whole configuration. `load.ts` reads the file
 * according to this table, `document.ts` writes it, and `docs/reference/configuration.md` is generated from it.
 *
 * The layout is the same as in IPFS Cluster. Each kind of component has a top-level key, such as `api`, which contains
 * one section for each component, such as `api.restapi`.
 */

import type { Setting } from './consul/consul-keys.ts'
import { isObject, type JsonObject, type Shape, type Values } from './field.ts'
import { consulShape, dnsShape, gatewayShape, ipfsproxyShape, pinsvcapiShape, restapiShape } from './sections/api.ts'
import { backupShape } from './sections/backup.ts'
import { clusterShape, legacyIdentityKeys } from './sections/cluster.ts'
import {
  balancedShape,
  diskShape,
  metricsShape,
  pinqueueShape,
  pubsubmonShape,
  statelessShape,
  tagsShape,
  tracingShape
} from './sections/components.ts'
import { raftShape } from './sections/consensus.ts'
import { embeddedShape, ipfshttpShape } from './sections/ipfs-connector.ts'
import type { Definitions } from './services/types.ts'

/**
 * The validated configuration of a peer, with all defaults filled in. Durations are in milliseconds, sizes are in
 * bytes, and paths are absolute. The object is never modified.
 */
export interface ServiceConfig extends Definitions {
  /** The absolute path of the configuration folder. */
  readonly folder: string
  /** The URL from which the configuration was fetched. Undefined if the configuration is local. */
  readonly source: string | undefined
  /** Problems that do not stop the peer, such as unknown keys. The daemon logs them. */
  readonly warnings: readonly string[]
  /**
   * Messages about environment variables that are valid but have no effect in Quorate. They are not problems, but
   * commands print them together with the warnings.
   */
  readonly notices?: readonly string[]
  readonly cluster: Section<'cluster'>
  readonly consensus: { readonly raft: Section<'raft'> }
  /** The APIs of the peer. An API whose section is undefined is not served. */
  readonly api: OptionalSections<'restapi' | 'pinsvcapi' | 'ipfsproxy' | 'gateway' | 'consul' | 'dns'>
  readonly ipfsConnector: IpfsConnectorSection
  /** The address of Kubo, if `kubo-variable.ts` has selected Kubo although the file configures the embedded node. */
  readonly replacingKubo?: string
  /**
   * The hosts that the IPFS node should announce. `bind-address.ts` computes this value. It is not a key in the file.
   */
  readonly advertised?: Advertised
  /**
   * The settings made by Consul's keys in the additional files. `tolerated` lists the keys that would stop a new node
   * from starting, but only cause a warning on this existing member. `agent/process/read-config.ts` sets this value.
   */
  readonly consulKeys?: { readonly settings: ReadonlyMap<string, Setting>; readonly tolerated: readonly string[] }
  readonly pinTracker: { readonly stateless: Section<'stateless'> }
  readonly monitor: { readonly pubsubmon: Section<'pubsubmon'> }
  readonly allocator: { readonly balanced: Section<'balanced'> }
  /**
   * The informers, which report this peer's metrics. An informer that is not configured is undefined. At least one is
   * configured.
   */
  readonly informer: OptionalSections<'disk' | 'tags' | 'pinqueue'>
  readonly observations: { readonly metrics: Section<'metrics'>; readonly tracing: Section<'tracing'> }
  /** Missing if this peer makes no backups. */
  readonly backup?: Section<'backup'>
}

/**
 * How `--advertise` and the other announced addresses of the node affect the addresses that its IPFS node announces.
 */
export interface Advertised {
  /** IP addresses and names at which other nodes reach this machine. */
  readonly hosts: readonly string[]
  /** Whether the IPFS node should not announce the other private addresses of the machine. */
  readonly isExclusive: boolean
}

/** The settings of the peer's IPFS node, which is either the embedded node or a Kubo daemon. */
export type IpfsConnectorSection =
  | ({ readonly kind: 'embedded' } & Section<'embedded'>)
  | ({ readonly kind: 'ipfshttp' } & Section<'ipfshttp'>)

/** Describes one section of `service.json`. */
export interface SectionSpec<S extends Shape = Shape> {
  /** The path in the file, with one or two keys. */
  readonly path: readonly [string] | readonly [string, string]
  /** The prefix of its environment variables, including the underscore. */
  readonly prefix: string
  readonly shape: S
  /** Keys that are not in `shape` but are read by other code, and so must not be reported as unknown. */
  readonly otherKeys?: ReadonlySet<string>
  /** A `served` section has an effect. An `accepted` section is validated but has no effect. */
  readonly status: 'served' | 'accepted'
  readonly meaning: string
}

/**
 * Defines a section with the status `served`. The prefix of its environment variables is derived from the last key of
 * its path: `api.dns` has the prefix `CLUSTER_DNS_`.
 */
function section<S extends Shape>(path: SectionSpec['path'], shape: S, meaning: string): SectionSpec<S> {
  return { path, prefix: `CLUSTER_${(path[1] ?? path[0]).toUpperCase()}_`, shape, status: 'served', meaning }
}

/** All sections, indexed by a short name, in the order in which they appear in the file. */
export const sections = {
  cluster: {
    ...section(['cluster'], clusterShape, 'General settings of this peer, the cluster network and replication.'),
    prefix: 'CLUSTER_',
    otherKeys: legacyIdentityKeys
  },
  raft: section(
    ['consensus', 'raft'],
    raftShape,
    'Settings of Raft, the protocol by which the servers agree on the pinset.'
  ),
  restapi: section(
    ['api', 'restapi'],
    restapiShape,
    'The REST API, which `quorate-ctl` uses. If this section is missing, the peer does not serve the API.'
  ),
  pinsvcapi: section(
    ['api', 'pinsvcapi'],
    pinsvcapiShape,
    'The Pinning Service API, which `ipfs pin remote` and similar tools use. If this section is missing or its address is already in use, the peer runs without this API.'
  ),
  ipfsproxy: section(
    ['api', 'ipfsproxy'],
    ipfsproxyShape,
    'The [IPFS proxy](endpoints.md#ipfs-proxy), which serves `ipfs --api` and other tools written for Kubo. If this section is missing or its address is already in use, the peer runs without the proxy.'
  ),
  gateway: section(
    ['api', 'gateway'],
    gatewayShape,
    'The [HTTP gateway](endpoints.md#gateway), which serves content to browsers. If this section is missing, the peer runs without the gateway.'
  ),
  consul: section(
    ['api', 'consul'],
    consulShape,
    'The Consul-compatible HTTP API for [finding nodes and services](../operate/discovery.md#consuls-http-api). If this section is missing, the peer does not serve the API.'
  ),
  dns: section(
    ['api', 'dns'],
    dnsShape,
    'The DNS server for [finding nodes and services](../operate/discovery.md). If this section is missing, the peer does not serve DNS.'
  ),
  embedded: section(
    ['ipfs_connector', 'embedded'],
    embeddedShape,
    'The IPFS node that is built into the peer. A configuration must contain either this section or `ipfs_connector.ipfshttp` (for Kubo), but not both.'
  ),
  ipfshttp: section(
    ['ipfs_connector', 'ipfshttp'],
    ipfshttpShape,
    'Use this section to make a Kubo daemon the IPFS node of the peer, instead of the embedded node.\n\nDuring an upload, `ipfs pin ls` shows extra pins whose CIDs begin with `bafyqa`. These temporary pins protect the uploaded blocks from garbage collection.'
  ),
  stateless: section(['pin_tracker', 'stateless'], statelessShape, 'How this peer processes its pins.'),
  pubsubmon: section(
    ['monitor', 'pubsubmon'],
    pubsubmonShape,
    'This section exists for compatibility with IPFS Cluster.'
  ),
  balanced: section(
    ['allocator', 'balanced'],
    balancedShape,
    'How the cluster chooses the peers that store a pin. If this section is missing, peers are chosen only by their free space.'
  ),
  disk: section(
    ['informer', 'disk'],
    diskShape,
    'An informer reports a metric about this peer, which the cluster uses to choose peers for pins. A configuration needs at least one `informer` section. The disk informer reports the free or used space of the IPFS node.'
  ),
  tags: section(
    ['informer', 'tags'],
    tagsShape,
    'This informer reports the tags of this peer, so that the cluster can spread copies across racks or regions.'
  ),
  pinqueue: section(
    ['informer', 'pinqueue'],
    pinqueueShape,
    'This informer reports the number of pending pins on this peer, so that the cluster can prefer peers with short queues.'
  ),
  metrics: section(['observations', 'metrics'], metricsShape, '[Metrics](metrics.md) for Prometheus.'),
  tracing: {
    ...section(
      ['observations', 'tracing'],
      tracingShape,
      'In IPFS Cluster, this section configures tracing with Jaeger.'
    ),
    status: 'accepted'
  },
  backup: section(
    ['backup'],
    backupShape,
    'The [scheduled backups](../operate/scheduled-backups.md) that a server makes. If the file has no `backup` section, setting the variable `CLUSTER_BACKUP_TARGET` is enough to turn backups on.'
  )
} as const satisfies Record<string, SectionSpec>

export type SectionName = keyof typeof sections

/** The checked values of the section with this name. */
export type Section<Name extends SectionName> = Values<(typeof sections)[Name]['shape']>

type OptionalSections<Names extends SectionName> = { readonly [Name in Names]: Section<Name> | undefined }

/**
 * Sections of IPFS Cluster that Quorate ignores without a warning, with the prefixes of their environment variables.
 * `consensus.crdt` is not listed, because `load.ts` rejects it with an error.
 */
export const ignoredPlaces: readonly { readonly path: readonly string[]; readonly prefix: string | undefined }[] = [
  { path: ['state'], prefix: undefined },
  { path: ['datastore', 'pebble'], prefix: 'CLUSTER_PEBBLE_' },
  { path: ['datastore', 'badger'], prefix: 'CLUSTER_BADGER_' },
  { path: ['datastore', 'badger3'], prefix: 'CLUSTER_BADGER3_' },
  { path: ['datastore', 'leveldb'], prefix: 'CLUSTER_LEVELDB_' }
]

/** Returns the object at a path of the document. Undefined if there is none. */
export function objectAt(document: JsonObject, path: readonly string[]): JsonObject | undefined {
  let here: JsonObject | undefined = document
  for (const key of path) {
    const next: unknown = here !== undefined && Object.hasOwn(here, key) ? here[key] : undefined
    here = isObject(next) ? next : undefined
  }
  return here
}

/** Returns all warnings and notices about a configuration that should be shown to the operator. */
export const warningsOf = ({ warnings, notices = [] }: ServiceConfig): readonly string[] => [...warnings, ...notices]
