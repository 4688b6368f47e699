/**
 * The `ipfs_connector.*` sections of `service.json`: the IPFS node of this peer. A configuration has exactly one of
 * them: `ipfshttp` for a Kubo daemon, as in IPFS Cluster, or `embedded` for the IPFS node inside the peer. Read by
 * `schema.ts`.
 */

import { AUTH_SECRET_FORMS, authorizationOf, BOOTSTRAP_MULTIADDRS, ROUTER_URLS } from '@quorate/ipfs'
import * as z from 'zod'
import { peerIdOf } from '../addresses/peer-address.ts'
import type { KeyFault, Values } from '../field.ts'
import {
  address,
  addresses,
  boolean,
  choice,
  duration,
  integer,
  path,
  rate,
  size,
  text,
  texts
} from '../field-types.ts'
import { disksField, repeatedFolder } from './disks.ts'
import { orDuration } from './retired-keys.ts'

/** The keys that `embedded` and `ipfshttp` have in common. */
const limits = {
  connectSwarmsDelayMs: duration(
    '30s',
    'How long a peer that uses Kubo waits after startup before it connects Kubo to the IPFS nodes of the other peers. `0s` means no delay. The key has no effect on a peer with the embedded node, which connects immediately.',
    { zero: true }
  ),
  ipfsRequestTimeoutMs: duration('5m0s', 'Timeout for a request to the IPFS node. `0s` means no timeout.', {
    zero: true
  }),
  pinTimeoutMs: duration(
    '2m0s',
    'An attempt to pin fails if it makes no progress for this long. `0s` means no timeout.',
    {
      zero: true
    }
  ),
  unpinTimeoutMs: duration('3h0m0s', 'Timeout for unpinning a CID on the IPFS node. `0s` means no timeout.', {
    zero: true
  }),
  repogcTimeoutMs: duration('24h0m0s', 'Timeout for a garbage collection. `0s` means no timeout.', { zero: true }),
  informerTriggerInterval: orDuration(
    integer(0, 'After how many pins metrics are sent at once.', { min: 0, inert: true })
  ),
  unpinDisable: boolean(false, 'If true, this peer never unpins anything on its IPFS node.', { omit: true })
} as const

export const embeddedShape = {
  network: choice(
    ['public', 'private'],
    'public',
    'A `public` node takes part in the public IPFS network and can fetch content from there. A `private` node connects only to the IPFS nodes of this cluster. A `private` node serves content only to this cluster and to other datacenters that have permission. The node is also private if the [policy of the cluster](../secure/cluster.md#one-policy-for-the-cluster) says so.'
  ),
  listenMultiaddress: addresses(
    ['/ip4/0.0.0.0/tcp/4001'],
    'The addresses on which the node listens for other IPFS nodes. Use TCP addresses, and append `/ws` or `/tls/ws` for [WebSockets](../install/public-network.md#let-browsers-connect). If you keep the default, [`--bind` decides](../install/networks.md#where-a-node-listens) on which IP address the node listens.',
    {
      nonEmpty: true
    }
  ),
  listenIpv6: boolean(
    false,
    'If true, a `public` node also listens on IPv6 when the machine has an IPv6 address. The key has no effect if you change `listen_multiaddress` or use `--bind`. Newly created configurations set it to `true`.',
    { omit: true }
  ),
  announceMultiaddress: addresses(
    [],
    'The addresses at which other IPFS nodes can reach this node. Set them if a router forwards a port to the node, for example `/ip4/203.0.113.5/tcp/4001`. Public addresses on the machine’s own interfaces are detected automatically.'
  ),
  sslCertFile: path(
    '',
    'The TLS certificate, as a PEM file, for listen addresses that end in `/tls/ws`. The node reloads the file every minute.',
    { omit: true }
  ),
  sslKeyFile: path('', 'The private key for the certificate in `ssl_cert_file`, as a PEM file.', { omit: true }),
  bootstrapMultiaddress: addresses(
    [...BOOTSTRAP_MULTIADDRS],
    'The bootstrap nodes through which a `public` node joins the DHT. Each address must end in `/p2p/<peer ID>`. With `[]`, the node uses no bootstrap nodes.',
    { omit: true, fallbackText: 'the bootstrap nodes of the public IPFS network' }
  ),
  routers: {
    ...texts(
      [...ROUTER_URLS],
      'The delegated HTTP routers (`/routing/v1`) that a `public` node queries for providers and IPNS records, in addition to the DHT. With `[]`, the node uses no routers.',
      { omit: true }
    ),
    schema: z.array(z.string().refine((url) => /^https?:\/\/[^?#]+$/.test(url) && URL.canParse(url))).readonly(),
    allowed: 'a list of URLs such as "https://router.example"'
  },
  allowedNetworks: {
    ...texts(
      [],
      'A `public` node normally ignores [private IP addresses](../install/public-network.md#private-addresses) that it learns from the DHT, a delegated router or an HTTP redirect. List the private ranges that the node may connect to anyway. The node also announces its own addresses in these ranges to other nodes.',
      { omit: true }
    ),
    schema: z.array(z.union([z.ipv4(), z.ipv6(), z.cidrv4(), z.cidrv6()])).readonly(),
    allowed: 'a list of IP addresses, and ranges such as "10.0.0.0/8"'
  },
  announce: choice(
    ['roots', 'entities', 'all', 'none'],
    'roots',
    'Which CIDs a `public` node announces to the DHT, so that other IPFS nodes can find the content. `roots` announces only the pinned CIDs, and `entities` also announces every file and folder inside them. `all` announces every block, and `none` announces nothing.',
    { fallbackText: '`"roots"`; `init` writes `"entities"`' }
  ),
  storageMaxBytes: size(
    '10GB',
    'Maximum size of the node’s repository. See [the storage limit](#the-storage-limit) for how it affects garbage collection and the allocation of pins.',
    { key: 'storage_max', fallbackText: '`"10GB"`; `init` writes 80 % of the disk' }
  ),
  disks: disksField,
  copyBytesPerSecond: rate(
    'Limits the bandwidth that this peer uses to fetch content for its pins, for example to fill a new peer or to repair copies. The limit does not apply to blocks that other peers send during an upload. Nor does it apply to content that this peer fetches to serve a request, such as a gateway request.',
    { key: 'copy_bandwidth', omit: true }
  ),
  sendBytesPerSecond: rate(
    '[Limits the bandwidth](../operate/sizing.md#slow-links) that this peer uses to send content: to other peers, to other IPFS nodes, and through the gateway and the APIs, all together. Copies for other peers go first. `quorate-ctl reload` applies a new value.',
    { key: 'send_bandwidth', omit: true }
  ),
  scrubIntervalMs: duration(
    '24h0m0s',
    'How often the node [scrubs](#scrubbing) its repository, which means that it verifies the checksum of every block. `0s` turns scrubbing off.',
    { zero: true }
  ),
  ...limits
} as const

export const ipfshttpShape = {
  nodeMultiaddress: address(
    '/ip4/127.0.0.1/tcp/5001',
    'The address of Kubo’s RPC API. Append `/https` to connect over HTTPS. Setting the environment variable can also [switch a peer from the embedded node to Kubo](#kubo).'
  ),
  nodeAuthSecret: {
    ...text(
      '',
      'The credentials for Kubo’s RPC API. Use one of the `AuthSecret` values from `API.Authorizations` in Kubo’s configuration.',
      {
        omit: true,
        secret: true
      }
    ),
    schema: z.string().refine((secret) => secret === '' || authorizationOf(secret) !== undefined),
    allowed: AUTH_SECRET_FORMS
  },
  ...limits
} as const

/** The values of `ipfs_connector.embedded`. Durations are in milliseconds, and sizes are in bytes. */
export type EmbeddedSection = Values<typeof embeddedShape>

export function embeddedRules(section: EmbeddedSection): readonly KeyFault[] {
  const { listenMultiaddress, bootstrapMultiaddress, sslCertFile, sslKeyFile } = section
  const fault = (key: string, address: string | undefined, reason: string) =>
    address === undefined ? [] : [{ key, reason: `${address} ${reason}` }]
  const canListen = /^\/(?:dns[46]?\/[^/]+\/tcp\/\d+|ip[46]\/[^/]+\/tcp\/\d+(?:\/ws|\/wss|\/tls\/ws)?)$/
  const secure = listenMultiaddress.find((address) => /\/(?:wss|tls\/ws)$/.test(address))
  return [
    ...fault(
      'listen_multiaddress',
      listenMultiaddress.find((address) => !canListen.test(address)),
      'must be like /ip4/0.0.0.0/tcp/4001, with /ws or /tls/ws at the end for WebSockets'
    ),
    ...fault(
      'listen_multiaddress',
      sslCertFile && sslKeyFile ? undefined : secure,
      'needs ssl_cert_file and ssl_key_file'
    ),
    ...fault(
      'bootstrap_multiaddress',
      bootstrapMultiaddress.find((address) => peerIdOf(address) === undefined),
      'must end in /p2p/<peer ID>'
    ),
    ...fault('disks', repeatedFolder(section.disks), 'is in the list twice')
  ]
}
