/**
 * Defines the sections of `service.json`: their path in the file, the prefix of their environment variables, and the type of the whole configuration.
 * `load.ts` reads the file by this table, `document.ts` writes it, and `docs/reference/configuration.md` is generated from it.
 *
 * As in IPFS Cluster, each kind of component has a top-level key, which contains one key for each component.
 */

import { tcpRule } from './addresses/listen-options.ts'
import type { Setting } from './consul/consul-keys.ts'
import { isObject, type JsonObject, type Shape } from './field.ts'
import {
  consulShape,
  type DnsSection,
  dnsRules,
  dnsShape,
  type GatewaySection,
  gatewayShape,
  type HttpApiSection,
  httpRules,
  type IpfsProxySection,
  ipfsproxyShape,
  pinsvcapiShape,
  type RestApiSection,
  restapiShape
} from './sections/api.ts'
import { type BackupSection, backupRules, backupShape } from './sections/backup.ts'
import { type ClusterSection, clusterRules, clusterShape, legacyIdentityKeys } from './sections/cluster.ts'
import {
  type BalancedSection,
  balancedShape,
  type DiskSection,
  diskShape,
  type MetricsSection,
  metricsShape,
  type PinqueueSection,
  type PubsubmonSection,
  pinqueueShape,
  pubsubmonShape,
  type StatelessSection,
  statelessShape,
  type TagsSection,
  type TracingSection,
  tagsShape,
  tracingShape
} from './sections/components.ts'
import { type RaftSection, raftRules, raftShape } from './sections/consensus.ts'
import {
  type EmbeddedSection,
  embeddedRules,
  embeddedShape,
  type IpfsHttpSection,
  ipfshttpShape
} from './sections/ipfs-connector.ts'
import type { Definitions } from './services/types.ts'

/** The configuration of a peer, checked and complete. Times are milliseconds (`…Ms`), sizes bytes, paths absolute. Never changed. */
export interface ServiceConfig extends Definitions {
  /** The configuration folder, absolute. */
  readonly folder: string
  /** The address that the configuration was fetched from, if it was. */
  readonly source: string | undefined
  /** Problems that do not stop the peer, such as unknown keys. The daemon logs them. */
  readonly warnings: readonly string[]
  /** About valid variables whose keys have no effect. They are no problems of the configuration, but the commands print them too. */
  readonly notices?: readonly string[]
  readonly cluster: ClusterSection
  readonly consensus: { readonly raft: RaftSection }
  /** Undefined: not served. */
  readonly api: {
    readonly restapi: RestApiSection | undefined
    readonly pinsvcapi: HttpApiSection | undefined
    readonly ipfsproxy: IpfsProxySection | undefined
    readonly gateway: GatewaySection | undefined
    readonly consul: HttpApiSection | undefined
    readonly dns: DnsSection | undefined
  }
  readonly ipfsConnector: IpfsConnectorSection
  /** The address of Kubo, if it replaces the embedded node of the file. Set by `kubo-variable.ts`. */
  readonly replacingKubo?: string
  /** Set by `bind-address.ts`. It is not a key of the file. */
  readonly advertised?: Advertised
  /** Set by `agent/process/read-config.ts`: Consul's keys in further files, and the refused ones that do not stop this node. */
  readonly consulKeys?: { readonly settings: ReadonlyMap<string, Setting>; readonly tolerated: readonly string[] }
  readonly pinTracker: { readonly stateless: StatelessSection }
  readonly monitor: { readonly pubsubmon: PubsubmonSection }
  readonly allocator: { readonly balanced: BalancedSection }
  /** Undefined if not configured. At least one exists. */
  readonly informer: {
    readonly disk: DiskSection | undefined
    readonly tags: TagsSection | undefined
    readonly pinqueue: PinqueueSection | undefined
  }
  readonly observations: { readonly metrics: MetricsSection; readonly tracing: TracingSection }
  /** Missing if this peer makes no backups. */
  readonly backup?: BackupSection
}

/** What `--advertise` and its relatives mean for the IPFS node. */
export interface Advertised {
  /** IP addresses and names at which other nodes reach this machine. */
  readonly hosts: readonly string[]
  /** Whether the other private addresses of the machine are left out. */
  readonly isExclusive: boolean
}

/** The IPFS node of the peer, by its kind. */
export type IpfsConnectorSection =
  | ({ readonly kind: 'embedded' } & EmbeddedSection)
  | ({ readonly kind: 'ipfshttp' } & IpfsHttpSection)

/** A section and its path in the file. */
export interface SectionSpec<S extends Shape = Shape> {
  /** The path in the file, with one or two keys. */
  readonly path: readonly [string] | readonly [string, string]
  /** The prefix of its environment variables, including the underscore. */
  readonly prefix: string
  readonly shape: S
  /** Known keys that other code reads. */
  readonly otherKeys?: ReadonlySet<string>
  /** `served`: has an effect. `accepted`: checked, but without effect in this version. */
  readonly status: 'served' | 'accepted'
  readonly meaning: string
}

function spec<const S extends SectionSpec>(section: S): S {
  return section
}

/** Every section, by a short name, in the order of the file. */
export const sections = {
  cluster: spec({
    path: ['cluster'],
    prefix: 'CLUSTER_',
    shape: clusterShape,
    otherKeys: legacyIdentityKeys,
    status: 'served',
    meaning: 'General settings of this peer, the cluster network and replication.'
  }),
  raft: spec({
    path: ['consensus', 'raft'],
    prefix: 'CLUSTER_RAFT_',
    shape: raftShape,
    status: 'served',
    meaning: 'The Raft consensus.'
  }),
  restapi: spec({
    path: ['api', 'restapi'],
    prefix: 'CLUSTER_RESTAPI_',
    shape: restapiShape,
    status: 'served',
    meaning: 'The REST API, which `quorate-ctl` calls. Without this section, the API is not served.'
  }),
  pinsvcapi: spec({
    path: ['api', 'pinsvcapi'],
    prefix: 'CLUSTER_PINSVCAPI_',
    shape: pinsvcapiShape,
    status: 'served',
    meaning:
      'The Pinning Service API, for `ipfs pin remote` and other callers. Without this section, or if its address is in use, it is not served.'
  }),
  ipfsproxy: spec({
    path: ['api', 'ipfsproxy'],
    prefix: 'CLUSTER_IPFSPROXY_',
    shape: ipfsproxyShape,
    status: 'served',
    meaning:
      'The [IPFS proxy](endpoints.md#ipfs-proxy), for `ipfs --api` and other callers of Kubo. Without this section, or if its address is in use, it is not served.'
  }),
  gateway: spec({
    path: ['api', 'gateway'],
    prefix: 'CLUSTER_GATEWAY_',
    shape: gatewayShape,
    status: 'served',
    meaning: 'The [HTTP gateway](endpoints.md#gateway) for browsers. Without this section, it is not served.'
  }),
  consul: spec({
    path: ['api', 'consul'],
    prefix: 'CLUSTER_CONSUL_',
    shape: consulShape,
    status: 'served',
    meaning:
      "Consul's HTTP API for the nodes and services, see [finding nodes and services](../operate/discovery.md#consuls-http-api). Without this section, it is not served."
  }),
  dns: spec({
    path: ['api', 'dns'],
    prefix: 'CLUSTER_DNS_',
    shape: dnsShape,
    status: 'served',
    meaning:
      'DNS names of the nodes and services, see [finding nodes and services](../operate/discovery.md). Without this section, DNS is not served.'
  }),
  embedded: spec({
    path: ['ipfs_connector', 'embedded'],
    prefix: 'CLUSTER_EMBEDDED_',
    shape: embeddedShape,
    status: 'served',
    meaning:
      'The embedded IPFS node. Exactly one of `ipfs_connector.embedded` and `ipfs_connector.ipfshttp` is required.'
  }),
  ipfshttp: spec({
    path: ['ipfs_connector', 'ipfshttp'],
    prefix: 'CLUSTER_IPFSHTTP_',
    shape: ipfshttpShape,
    status: 'served',
    meaning:
      'A Kubo daemon as the IPFS node of the peer, instead of the embedded one. While content is added, `ipfs pin ls` also lists pins that begin with `bafyqa`. They keep its blocks.'
  }),
  stateless: spec({
    path: ['pin_tracker', 'stateless'],
    prefix: 'CLUSTER_STATELESS_',
    shape: statelessShape,
    status: 'served',
    meaning: 'How this peer processes its pins.'
  }),
  pubsubmon: spec({
    path: ['monitor', 'pubsubmon'],
    prefix: 'CLUSTER_PUBSUBMON_',
    shape: pubsubmonShape,
    status: 'served',
    meaning: 'How this peer monitors the other peers.'
  }),
  balanced: spec({
    path: ['allocator', 'balanced'],
    prefix: 'CLUSTER_BALANCED_',
    shape: balancedShape,
    status: 'served',
    meaning: 'How the cluster chooses the peers for a pin. Without this section, only `freespace` decides.'
  }),
  disk: spec({
    path: ['informer', 'disk'],
    prefix: 'CLUSTER_DISK_',
    shape: diskShape,
    status: 'served',
    meaning: 'Reports the storage of the IPFS node. At least one informer is required.'
  }),
  tags: spec({
    path: ['informer', 'tags'],
    prefix: 'CLUSTER_TAGS_',
    shape: tagsShape,
    status: 'served',
    meaning: 'Reports the tags of this peer.'
  }),
  pinqueue: spec({
    path: ['informer', 'pinqueue'],
    prefix: 'CLUSTER_PINQUEUE_',
    shape: pinqueueShape,
    status: 'served',
    meaning: 'Reports the number of pending pins on this peer.'
  }),
  metrics: spec({
    path: ['observations', 'metrics'],
    prefix: 'CLUSTER_METRICS_',
    shape: metricsShape,
    status: 'served',
    meaning: '[Metrics](metrics.md) for Prometheus.'
  }),
  tracing: spec({
    path: ['observations', 'tracing'],
    prefix: 'CLUSTER_TRACING_',
    shape: tracingShape,
    status: 'accepted',
    meaning: 'Traces for Jaeger.'
  }),
  backup: spec({
    path: ['backup'],
    prefix: 'CLUSTER_BACKUP_',
    shape: backupShape,
    status: 'served',
    meaning:
      '[Backups on a schedule](../operate/scheduled-backups.md), made by a server. `CLUSTER_BACKUP_TARGET` adds this section if the file lacks it.'
  })
} as const satisfies Record<string, SectionSpec>

export type SectionName = keyof typeof sections

/**
 * Sections of IPFS Cluster that Quorate ignores without a warning, and the prefixes of their environment variables. `consensus.crdt` is an
 * error instead: see `load.ts`.
 */
export const ignoredPlaces: readonly { readonly path: readonly string[]; readonly prefix: string | undefined }[] = [
  { path: ['state'], prefix: undefined },
  { path: ['datastore', 'pebble'], prefix: 'CLUSTER_PEBBLE_' },
  { path: ['datastore', 'badger'], prefix: 'CLUSTER_BADGER_' },
  { path: ['datastore', 'badger3'], prefix: 'CLUSTER_BADGER3_' },
  { path: ['datastore', 'leveldb'], prefix: 'CLUSTER_LEVELDB_' }
]

/** The checks that involve several keys of a section. */
export const rules = {
  cluster: clusterRules,
  raft: raftRules,
  backup: backupRules,
  restapi: httpRules,
  pinsvcapi: httpRules,
  gateway: httpRules,
  consul: httpRules,
  dns: dnsRules,
  ipfsproxy: ({ listenMultiaddress }: IpfsProxySection) =>
    tcpRule(
      'listen_multiaddress',
      listenMultiaddress.filter((address) => !address.startsWith('/unix/')),
      '/ip4/127.0.0.1/tcp/9095'
    ),
  embedded: embeddedRules,
  metrics: ({ prometheusEndpoint }: MetricsSection) =>
    tcpRule('prometheus_endpoint', [prometheusEndpoint], '/ip4/127.0.0.1/tcp/8888')
} as const

/** Returns the object at a path of the document. Undefined if there is none. */
export function objectAt(document: JsonObject, path: readonly string[]): JsonObject | undefined {
  let here: JsonObject | undefined = document
  for (const key of path) {
    const next: unknown = here !== undefined && Object.hasOwn(here, key) ? here[key] : undefined
    here = isObject(next) ? next : undefined
  }
  return here
}

/** All that an operator is told about a configuration. */
export const warningsOf = ({ warnings, notices = [] }: ServiceConfig): readonly string[] => [...warnings, ...notices]
