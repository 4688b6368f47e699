/**
 * The `cluster` section of `service.json`: general settings of a peer. Read by `schema.ts`. Most keys are those of IPFS
 * Cluster.
 */

import { hostname } from 'node:os'
import { tcpRule } from '../addresses/listen-options.ts'
import { group, type KeyFault, type Values } from '../field.ts'
import {
  addresses,
  boolean,
  choice,
  duration,
  hexKey,
  host,
  integer,
  joinAddresses,
  joinAddressesOrLookups,
  paths,
  peerIds,
  peerIdsOrAll,
  requiredPath,
  size,
  text,
  texts
} from '../field-types.ts'
import { dnsServers } from './dns-servers.ts'
import { mirrorRules } from './mirror-rules.ts'
import { nodeMeta } from './node-meta.ts'

/** Maximum size of a peer's name in UTF-8. Peers reject a longer name from another peer. */
export const MAX_PEERNAME_BYTES = 120

/** The datacenter of a node whose configuration does not name one. */
export const DEFAULT_DATACENTER = 'dc1'

/**
 * Maximum length of `peername` in the configuration. Data format 1 allows names of this length. They do not fit into
 * the messages between peers, so they are accepted and then shortened.
 */
const MAX_PEERNAME_CHARACTERS = 256

/**
 * Truncates a name to `MAX_PEERNAME_BYTES` without splitting a character. A name above `MAX_PEERNAME_CHARACTERS` is
 * returned unchanged, so that `clusterRules` rejects it.
 */
function shortenPeername(name: string): string {
  if (name.length > MAX_PEERNAME_CHARACTERS) return name
  return name.slice(0, new TextEncoder().encodeInto(name, new Uint8Array(MAX_PEERNAME_BYTES)).read)
}

export const clusterShape = {
  peername: {
    ...text(
      hostname,
      `A readable name for this peer. The name may have up to ${MAX_PEERNAME_CHARACTERS} characters, but only its first ${MAX_PEERNAME_BYTES} bytes are used. Two peers may have the same name, unless they [join as Consul-style agents](../start/agents.md#names-and-addresses).`,
      {
        fallbackText: 'the host name'
      }
    ),
    finish: shortenPeername
  },
  secret: hexKey(
    'The shared key that keeps the cluster network private. All peers of a cluster need the same secret, because peers with different secrets cannot connect. If a cluster has no secret, any peer can connect.',
    { fallbackText: 'none; `init` generates a random secret' }
  ),
  previousSecret: hexKey(
    'The old secret, while you [change the secret of a running cluster](../secure/cluster.md#change-the-secret). This peer then connects to peers that know either the old or the new secret. Remove `previous_secret` when the change is complete.',
    { omit: true, fallbackText: 'none' }
  ),
  trustedPeers: peerIdsOrAll(
    ['*'],
    'Which new peers [may connect and join the cluster](../secure/cluster.md#choose-who-may-connect). `["*"]` admits every peer that knows the secret, and `[]` admits no new peer. Existing members may always connect.',
    { omit: true }
  ),
  inviteOnly: boolean(
    false,
    'If true, knowing the secret is not enough to join: a new peer also needs an invitation, or its ID must be listed in `trusted_peers`. Once a cluster is invitation-only, it stays so even if you unset this key. See [members that only store](../secure/storing-members.md).',
    { omit: true }
  ),
  storingPeers: peerIds(
    [],
    'The peers that may join without an invitation as [storing members](../secure/storing-members.md), which store copies but cannot change anything. Set the same list on all servers. Listing any peer here also turns on `invite_only`.',
    { omit: true }
  ),
  countStoringPeers: boolean(
    false,
    'If true, copies on the peers listed in `storing_peers` count towards the minimum replication factor of a pin. A new value applies only to storing members that join after you change it.',
    { omit: true }
  ),
  pinContent: boolean(
    true,
    'Whether this peer stores pinned content when its `role` is `client`. Servers always store content.',
    { omit: true }
  ),
  datacenter: {
    ...text(
      DEFAULT_DATACENTER,
      'The name of the datacenter that this peer belongs to: up to 64 letters, digits, `-` and `_`. The name is converted to lower case.',
      {
        omit: true,
        emptyIsDefault: true
      }
    ),
    finish: (name: string) => name.toLowerCase()
  },
  nodeMeta,
  wan: group({
    listenMultiaddress: addresses(
      ['/ip4/0.0.0.0/tcp/9196'],
      'The addresses on which this server listens for servers of [other datacenters](../operate/datacenters.md#set-it-up). With `[]`, the server does not connect to other datacenters.',
      {
        omit: true,
        fallbackText: '`["/ip4/0.0.0.0/tcp/9196"]` or `[]`, see [the wide-area port](#the-wide-area-port)'
      }
    ),
    announceMultiaddress: addresses(
      [],
      'The addresses that this server announces to other datacenters, instead of the addresses that it detects.',
      { omit: true }
    ),
    advertise: host(
      'The address at which other datacenters reach this node, such as its public IP address behind NAT. DNS and Consul’s API return this address to callers in other datacenters. A server also announces this address to the servers of other datacenters, with the port from `wan.listen_multiaddress`. If you set `wan.announce_multiaddress`, the server announces those addresses instead.',
      { omit: true, fallbackText: 'none' }
    ),
    secret: hexKey(
      'The shared key of the network that connects the servers of different datacenters (the wide-area pool). All servers of all connected datacenters need the same key.',
      { omit: true, fallbackText: 'the value of `cluster.secret`' }
    ),
    startJoin: joinAddresses(
      'Addresses of servers in other datacenters. This server joins them when it starts. If none of the listed servers responds, this server exits.'
    ),
    retryJoin: joinAddressesOrLookups(
      'Addresses of servers in other datacenters. This server joins them when it starts, and keeps retrying until one of them responds. An entry with `provider=` or `exec=` [looks up the addresses](../start/agents.md#joining-by-tag) by an AWS tag or by running a command.'
    ),
    retryIntervalMs: duration(
      '30s',
      'How long this server waits between attempts to join the servers in `wan.retry_join`.',
      {
        omit: true
      }
    ),
    retryMax: integer(
      0,
      'How many times this server tries to join the servers in `wan.retry_join` before it gives up and exits. With 0, the server retries forever.',
      { min: 0, omit: true }
    ),
    mayRead: texts(
      ['*'],
      'The other datacenters that may read the pins, pin status and services of this datacenter. `*` means all datacenters. Datacenters listed in `wan.may_pin` or `wan.may_administer` may always read.',
      { omit: true }
    ),
    mayPin: texts(
      ['*'],
      'The other datacenters that may add, change and remove pins in this datacenter. `*` means all datacenters. Datacenters listed in `wan.may_administer` may always pin.',
      { omit: true }
    ),
    mayAdminister: texts(
      [],
      'The other datacenters that may manage the peers of this datacenter, for example remove a peer.',
      {
        omit: true
      }
    )
  }),
  startJoin: joinAddresses(
    'Nodes of the cluster that this peer [joins](../start/agents.md#join) when it starts. If none of the listed nodes responds, this peer exits.'
  ),
  retryJoin: joinAddressesOrLookups(
    'Nodes of the cluster that this peer joins when it starts. Unlike with `start_join`, the peer keeps retrying until one of the listed nodes responds. Host names are resolved again for each attempt. An entry with `provider=` or `exec=` [looks up the addresses](../start/agents.md#joining-by-tag) by an AWS tag or by running a command.'
  ),
  retryIntervalMs: duration('30s', 'How long this peer waits between attempts to join the nodes in `retry_join`.', {
    omit: true
  }),
  retryMax: integer(
    0,
    'How many times this peer tries to join the nodes in `retry_join` before it gives up and exits. With 0, the peer retries forever.',
    {
      min: 0,
      omit: true
    }
  ),
  role: choice(
    ['server', 'client', 'storing'],
    'server',
    'A `server` stores the pinset and votes in consensus. A `client` reads the pinset from the servers and does not vote. Both store content and serve the API. A `storing` peer is a client that [stores copies but cannot change anything](../secure/storing-members.md).',
    { omit: true }
  ),
  autoJoin: boolean(
    false,
    'If true, this node finds and joins other nodes that have the same secret, so you need not configure addresses. The node searches both the local network (by mDNS) and the IPFS DHT. It publishes its own addresses in the DHT, under a key that only nodes with the secret can compute.',
    { omit: true }
  ),
  autoJoinName: text(
    '',
    'A cluster name that keeps clusters apart if they use `auto_join` with the same secret. A node joins only nodes that have the same cluster name. Nodes without a cluster name join only each other.',
    { omit: true, fallbackText: 'none' }
  ),
  autoJoinBootstrap: addresses(
    [],
    'The bootstrap nodes through which `auto_join` connects to the DHT. Each address must end in `/p2p/<peer ID>`. With `[]`, the bootstrap nodes of the public IPFS network are used.',
    { omit: true }
  ),
  leaveDrainTimeMs: duration(
    '0s',
    'How long the peer continues to serve requests after `quorate-ctl leave`, before it leaves the cluster. During this time `/health/ready` reports a failure, so that a load balancer can stop sending requests to the peer.',
    { zero: true, omit: true }
  ),
  leaveOnShutdown: boolean(
    false,
    'If true, this peer leaves the cluster whenever it shuts down cleanly. Its copies are moved to other peers first. If moving them takes more than a minute, the peer shuts down but remains a member.'
  ),
  listenMultiaddress: addresses(
    ['/ip4/0.0.0.0/tcp/9096'],
    'The addresses on which this peer listens for other peers. Only TCP is supported. Other addresses, such as the QUIC address in a file from IPFS Cluster, are ignored.',
    { nonEmpty: true }
  ),
  announceMultiaddress: addresses(
    [],
    'The addresses that this peer announces to other peers, instead of the addresses that it detects.'
  ),
  noAnnounceMultiaddress: addresses(
    [],
    'Addresses that this peer must not announce to other peers. Each entry is an exact address or a range such as `/ip4/10.0.0.0/ipcidr/8`.'
  ),
  readMemoryBytes: size(
    '80MiB',
    'The memory limit for serving content through the gateway, the REST API and the IPFS proxy. When the limit is reached, the peer [disconnects the slowest readers](endpoints.md#limits).',
    { key: 'read_memory', omit: true }
  ),
  requestMemoryBytes: size(
    '256MiB',
    'The memory limit for all uploads and API responses that are in progress on this peer. A single [owner](owners.md#memory) (tenant) may use at most half of this memory.',
    { key: 'request_memory', omit: true }
  ),
  enableRelayHop: boolean(true, 'Relays of circuits.', { inert: true }),
  connectionManager: group({
    highWater: integer(400, 'Maximum number of connections in the cluster network.', { min: 1 }),
    lowWater: integer(100, 'Where pruning of connections stops.', { min: 1, inert: true }),
    gracePeriodMs: duration('2m0s', 'How long a new connection is safe from pruning.', { inert: true })
  }),
  resourceManager: group({
    enabled: boolean(true, 'Limits on memory and files of the network.', { inert: true }),
    memoryLimitBytes: integer(0, 'Most memory, in bytes.', { min: 0, inert: true }),
    fileDescriptorsLimit: integer(0, 'Most files.', { min: 0, inert: true })
  }),
  pubsub: group({
    seenMessagesTtlMs: duration('30m0s', 'How long messages are remembered.', { inert: true }),
    heartbeatIntervalMs: duration('10s', 'Between two heartbeats.', { inert: true }),
    dFactor: integer(4, 'Degree of the mesh.', { min: 1, inert: true }),
    historyGossip: integer(2, 'Rounds that are gossiped.', { min: 1, inert: true }),
    historyLength: integer(6, 'Rounds that are remembered.', { min: 1, inert: true }),
    floodPublish: boolean(false, 'Publish to everybody.', { inert: true })
  }),
  dialPeerTimeoutMs: duration('3s', 'Timeout for connecting to another peer.'),
  stateSyncIntervalMs: duration('5m0s', 'How often the leader checks for expired pins.'),
  pinRecoverIntervalMs: duration(
    '12m0s',
    'How often the peer compares the pinset with the pins of its IPFS node, and corrects differences. With more than 10,000 pins, each comparison [covers only some of the pins](../operate/monitoring.md#comparisons-with-the-ipfs-node). This interval also limits the delay between retries of a failed pin. The delay doubles after each failure, until it reaches this interval.'
  ),
  mirrors: mirrorRules(
    'Rules for [copying pins from other datacenters](../operate/datacenters.md#mirrors); set the same rules on all servers. To copy all pins of a datacenter, list its name. To copy only some pins, list an object whose field `from` names the datacenter. The field `name` selects pins by a prefix of their name, and `metadata` selects pins by their metadata entries.'
  ),
  replicationFactorMin: integer(
    -1,
    'The default for the minimum number of peers that must store a pin. -1 means all peers. If this key is -1, `replication_factor_max` must be -1 too.',
    {
      min: -1,
      zeroIsDefault: true
    }
  ),
  replicationFactorMax: integer(
    -1,
    'The default for the maximum number of peers that store a pin. -1 means all peers. If this key is -1, `replication_factor_min` must be -1 too.',
    {
      min: -1,
      zeroIsDefault: true
    }
  ),
  monitorPingIntervalMs: duration(
    '15s',
    'How often this peer sends a ping to tell the other peers that it is alive. A ping expires after two intervals, which is 30 seconds by default.'
  ),
  peerWatchIntervalMs: duration(
    '5s',
    'How often this server asks the other members whether it has been removed from the cluster. The server asks only while it knows of no leader.'
  ),
  mdnsIntervalMs: duration(
    '10s',
    'How often this peer searches the local network for other peers by multicast DNS (mDNS). `0s` turns the search off.',
    {
      zero: true
    }
  ),
  pinOnlyOnTrustedPeers: boolean(false, 'Where pins go. See `count_storing_peers`.', { inert: true }),
  pinOnlyOnUntrustedPeers: boolean(false, 'Where pins go. See `count_storing_peers`.', { inert: true }),
  disableRepinning: boolean(
    false,
    'If true, the cluster does not create replacement copies when a peer is removed or stays down. The pins that were stored on that peer are then left with too few copies.'
  ),
  repinGracePeriodMs: duration(
    '5m0s',
    'How long a peer may be down before the cluster allocates the pins of that peer to other peers, which then make new copies.'
  ),
  keepRemovedMs: duration(
    '0s',
    'The retention period for the content of removed pins. During this period, `quorate-ctl pin restore` can bring a pin back with its content. With `0s`, the next garbage collection deletes the content. Any other value also replaces the [default history](trees.md#the-default-history) of trees that have no period of their own. The [policy of the cluster](../secure/cluster.md#one-policy-for-the-cluster) applies if it is longer.',
    // This duration is never passed to a timer, so it needs no upper limit.
    { zero: true, omit: true, longestMs: Number.POSITIVE_INFINITY }
  ),
  adminGroup: text(
    'quorate-admin',
    'The group of the operating system whose members are [admins without a token](../secure/cluster.md#who-needs-a-token) on this machine, like root and the user that runs the peer. `""` means no group.',
    { omit: true }
  ),
  denylistFiles: paths(
    '[Denylist files](denylists.md), which list content that this peer must refuse. The key affects only this peer, so set it on every peer.',
    {
      omit: true
    }
  ),
  dnsServers,
  followerMode: boolean(
    false,
    'If true, this peer rejects API requests that would change the cluster, such as pinning and unpinning.',
    { omit: true }
  ),
  peerstoreFile: requiredPath(
    'peerstore',
    'The [file](#the-peerstore-file) in which this peer stores the addresses of other peers.',
    {
      omit: true
    }
  ),
  peerAddresses: addresses(
    [],
    'Fixed addresses of other peers. This peer tries them before the addresses in the peerstore file, and never discards them.'
  )
} as const

/** The values of `cluster`. Durations are in milliseconds, and paths are absolute. */
export type ClusterSection = Values<typeof clusterShape>

/**
 * The keys in which old IPFS Cluster configurations store the peer's identity instead of in `identity.json`. The
 * service reads them in `node/data-folder/identity.ts`.
 */
export const legacyIdentityKeys: ReadonlySet<string> = new Set(['id', 'private_key'])

/** Checks what the individual fields of `cluster` cannot, such as rules that involve several keys. */
export function clusterRules(cluster: ClusterSection): readonly KeyFault[] {
  const faults = [...tcpRule('wan.listen_multiaddress', cluster.wan.listenMultiaddress, '/ip4/0.0.0.0/tcp/9196')]
  const refuse = (key: string, reason: string) => faults.push({ key, reason })
  const { replicationFactorMin: min, replicationFactorMax: max, peername, datacenter } = cluster
  if (!/^[a-z0-9_-]{1,64}$/.test(datacenter)) {
    refuse('datacenter', `it is ${JSON.stringify(datacenter)}, and may have at most 64 letters, digits, - and _`)
  }
  if (cluster.mirrors.some(({ from }) => from === datacenter)) {
    refuse('mirrors', `it contains ${datacenter}, which is this datacenter`)
  }
  if (peername.length > MAX_PEERNAME_CHARACTERS) {
    refuse('peername', `it has ${peername.length} characters, and may have ${MAX_PEERNAME_CHARACTERS}`)
  }
  if (cluster.previousSecret !== undefined) {
    const { secret, previousSecret } = cluster
    if (secret === undefined) {
      refuse('previous_secret', 'it is set and secret is empty; put the new secret into secret')
    } else if (Buffer.compare(secret, previousSecret) === 0) {
      refuse('previous_secret', 'it is the same as secret; put the new secret into secret')
    }
  }
  if ((min === -1) !== (max === -1)) {
    refuse(
      'replication_factor_min',
      `it is ${min} and replication_factor_max is ${max}; either both are -1 or neither is`
    )
  } else if (min > max) {
    refuse('replication_factor_min', `it is ${min}, and must not be above replication_factor_max, ${max}`)
  }
  const both = cluster.storingPeers.find((peer) => cluster.trustedPeers.includes(peer))
  if (both !== undefined) refuse('storing_peers', `it contains ${both}, and so does trusted_peers`)
  if (cluster.pinOnlyOnTrustedPeers && cluster.pinOnlyOnUntrustedPeers) {
    refuse('pin_only_on_trusted_peers', 'it excludes pin_only_on_untrusted_peers; both are true')
  }
  return faults
}
