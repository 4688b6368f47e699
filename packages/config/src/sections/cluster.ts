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
      `A readable name for this peer, of at most ${MAX_PEERNAME_CHARACTERS} characters, of which the first ${MAX_PEERNAME_BYTES} bytes are used. It need not be unique, except for nodes that [join like those of Consul](../start/agents.md#names-and-addresses).`,
      {
        fallbackText: 'the name of the host'
      }
    ),
    finish: shortenPeername
  },
  secret: hexKey(
    'The key of the private network. It must be the same on all peers of a cluster, because peers with different secrets cannot connect. `init` generates a random secret. Without a secret, any peer can connect.',
    { fallbackText: 'none; `init` makes one' }
  ),
  previousSecret: hexKey(
    'The secret that `secret` replaces. This peer connects with peers that know either of them. Set it only while [the secret of a running cluster is changed](../secure/cluster.md#change-the-secret).',
    { omit: true, fallbackText: 'none' }
  ),
  trustedPeers: peerIdsOrAll(
    ['*'],
    'The peers that may connect and join without being members yet. `["*"]`: all peers that know the secret. `[]`: none. Members may always connect. See [who may connect](../secure/cluster.md#choose-who-may-connect).',
    { omit: true }
  ),
  inviteOnly: boolean(
    false,
    'The secret alone admits no peer: a new one needs an invitation, or its ID in `trusted_peers`. The cluster keeps this permanently. See [members that only store](../secure/storing-members.md).',
    { omit: true }
  ),
  storingPeers: peerIds(
    [],
    'The peers that may join without an invitation, but only to store. Set it on all servers. It implies `invite_only`.',
    { omit: true }
  ),
  countStoringPeers: boolean(
    false,
    'Whether the copies of `storing_peers` count towards the minimum of a pin. The cluster records this for each of them when it joins.',
    { omit: true }
  ),
  pinContent: boolean(true, 'Whether a client holds pins. Servers always do.', { omit: true }),
  datacenter: {
    ...text(
      DEFAULT_DATACENTER,
      'The datacenter of this peer: a name of letters, digits, `-` and `_`. Upper case becomes lower case.',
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
      'The addresses on which a server listens for the servers of other datacenters. `[]`: it takes part in no wide-area pool. If the default address is in use, this server does without. See [several datacenters](../operate/datacenters.md#set-it-up).',
      {
        omit: true,
        fallbackText:
          '`["/ip4/0.0.0.0/tcp/9196"]` with `quorate-service agent`, with `--server` or `--bootstrap-expect` unless `trusted_peers` is restricted, or if `datacenter`, `mirrors` or another key of `wan` is set; otherwise `[]`'
      }
    ),
    announceMultiaddress: addresses(
      [],
      'The addresses that this server announces to other datacenters, instead of the addresses that it detects.',
      { omit: true }
    ),
    advertise: host(
      'The IP address or host name at which other datacenters reach this node, if it is not the one that its own datacenter uses. A server announces it with the ports of `listen_multiaddress`, unless `announce_multiaddress` is set. DNS and Consul’s API tell it to other datacenters.',
      { omit: true, fallbackText: 'none' }
    ),
    secret: hexKey(
      'The key of the wide-area pool. It must be the same on all servers of all datacenters that know each other.',
      { omit: true, fallbackText: 'that of `cluster.secret`' }
    ),
    startJoin: joinAddresses(
      'Servers of other datacenters. This server joins them when it starts, and stops if none answers.'
    ),
    retryJoin: joinAddressesOrLookups('As `start_join`, but this server keeps trying until one answers.'),
    retryIntervalMs: duration('30s', 'The pause between two attempts to join the servers in `retry_join`.', {
      omit: true
    }),
    retryMax: integer(
      0,
      'This server stops after this number of failed attempts to join the servers in `retry_join`. 0: never.',
      { min: 0, omit: true }
    ),
    mayRead: texts(
      ['*'],
      'The datacenters that may read the pins, the status and the services of this one. `*`: all. Those in `may_pin` and `may_administer` may read too.',
      { omit: true }
    ),
    mayPin: texts(
      ['*'],
      'The datacenters that may also add, change and remove pins here. Those in `may_administer` may pin too.',
      { omit: true }
    ),
    mayAdminister: texts([], 'The datacenters that may also manage the peers here, such as to remove one.', {
      omit: true
    })
  }),
  startJoin: joinAddresses(
    'Other nodes of the cluster: host names, IP addresses or multiaddresses. This peer joins them when it starts, and stops if none answers. See [joining](../start/agents.md#join).'
  ),
  retryJoin: joinAddressesOrLookups(
    'As `start_join`, but this peer keeps trying until a node answers. Host names are resolved again each time.'
  ),
  retryIntervalMs: duration('30s', 'The pause between two attempts to join the nodes in `retry_join`.', { omit: true }),
  retryMax: integer(
    0,
    'This peer stops after this number of failed attempts to join the nodes in `retry_join`. 0: never.',
    {
      min: 0,
      omit: true
    }
  ),
  role: choice(
    ['server', 'client', 'storing'],
    'server',
    'What this peer does in the cluster. A `server` votes and stores the pinset. A `client` has neither, and asks the servers. Both hold pins and serve the API. `storing` is a client that [only stores](../secure/storing-members.md).',
    { omit: true }
  ),
  autoJoin: boolean(
    false,
    'Join other nodes with the same secret without any address: those on the local network by mDNS, and all others through the DHT of the IPFS network. There this node announces its addresses, under a key that only nodes with the secret can compute.',
    { omit: true }
  ),
  autoJoinName: text(
    '',
    'Keeps clusters with the same secret apart: `auto_join` joins only nodes with the same name, or only nodes without one if it is empty.',
    { omit: true, fallbackText: 'none' }
  ),
  autoJoinBootstrap: addresses(
    [],
    'The nodes through which `auto_join` reaches the DHT, each ending in `/p2p/<peer ID>`. `[]`: those of the public IPFS network.',
    { omit: true }
  ),
  leaveDrainTimeMs: duration(
    '0s',
    'After `quorate-ctl leave`, the peer goes on serving for this long before it leaves, while `/health/ready` fails. A load balancer can then stop sending it requests.',
    { zero: true, omit: true }
  ),
  leaveOnShutdown: boolean(
    false,
    'Leave the cluster whenever this peer stops cleanly. Its pins move to others first. If that takes more than a minute, it stays a member.'
  ),
  listenMultiaddress: addresses(
    ['/ip4/0.0.0.0/tcp/9096'],
    'The addresses on which this peer listens for other peers. TCP only: addresses of other transports, such as the QUIC address that IPFS Cluster writes, are ignored.',
    { nonEmpty: true }
  ),
  announceMultiaddress: addresses(
    [],
    'The addresses that this peer announces to other peers, instead of the addresses that it detects.'
  ),
  noAnnounceMultiaddress: addresses(
    [],
    'Addresses that this peer does not announce: exact addresses, or `/ipcidr/` masks.'
  ),
  readMemoryBytes: size(
    '80MiB',
    'The memory that all requests for content may use together, on the gateway, the REST API and the IPFS proxy. If it is in use, [the slowest readers are dropped](endpoints.md#limits).',
    { key: 'read_memory', omit: true }
  ),
  requestMemoryBytes: size(
    '256MiB',
    'The memory that uploads and API answers may use together. One owner gets at most half of it. See [the limits of owners](owners.md#memory).',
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
  dialPeerTimeoutMs: duration('3s', 'Time limit for connecting to a peer.'),
  stateSyncIntervalMs: duration('5m0s', 'How often the leader checks for expired pins.'),
  pinRecoverIntervalMs: duration(
    '12m0s',
    'The longest pause before this peer retries a failed pin, and how often it compares the pinset with its IPFS node. With more than 10,000 pins, each comparison covers [only a part](../operate/monitoring.md#comparisons-with-the-ipfs-node).'
  ),
  mirrors: mirrorRules(
    'The pins of other datacenters that this one copies: all pins of a datacenter, or those whose name begins with `name` and whose metadata contains `metadata`. Set it on all servers. See [several datacenters](../operate/datacenters.md#mirrors).'
  ),
  replicationFactorMin: integer(
    -1,
    'Minimum number of peers that hold a pin, unless the pin sets its own minimum. -1: all peers.',
    {
      min: -1,
      zeroIsDefault: true
    }
  ),
  replicationFactorMax: integer(
    -1,
    'Maximum number of peers that hold a pin, unless the pin sets its own maximum. -1: all peers.',
    {
      min: -1,
      zeroIsDefault: true
    }
  ),
  monitorPingIntervalMs: duration(
    '15s',
    'How often this peer reports to the others that it is alive. Each report is valid for twice this time.'
  ),
  peerWatchIntervalMs: duration('5s', 'How often this peer checks whether it is still a member.'),
  mdnsIntervalMs: duration(
    '10s',
    'How often this peer searches the local network for other peers by multicast DNS (mDNS). `0s`: never.',
    {
      zero: true
    }
  ),
  pinOnlyOnTrustedPeers: boolean(false, 'Where pins go. See `count_storing_peers`.', { inert: true }),
  pinOnlyOnUntrustedPeers: boolean(false, 'Where pins go. See `count_storing_peers`.', { inert: true }),
  disableRepinning: boolean(
    false,
    'Do not replace the copies of a peer that is removed or stays down. The pins that it held then have too few copies.'
  ),
  repinGracePeriodMs: duration('5m0s', 'How long a peer may be down before other peers take over its pins.'),
  keepRemovedMs: duration(
    '0s',
    'How long the peers keep the content of a removed pin, so that `pin restore` gets it back. Set it on every server. 0s: until the next garbage collection.',
    // This duration is never passed to a timer, so it needs no upper limit.
    { zero: true, omit: true, longestMs: Number.POSITIVE_INFINITY }
  ),
  denylistFiles: paths('The [denylist files](denylists.md) whose content this peer refuses. Set it on every peer.', {
    omit: true
  }),
  dnsServers,
  followerMode: boolean(false, 'Refuse writes through this peer.', { omit: true }),
  peerstoreFile: requiredPath('peerstore', 'The file in which this peer stores the addresses of other peers.', {
    omit: true
  }),
  peerAddresses: addresses(
    [],
    'Addresses of other peers, tried before those of the peerstore file and never forgotten.'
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
