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
import { orDuration } from './deprecated.ts'
import { disksField, repeatedFolder } from './disks.ts'

/** The keys that `embedded` and `ipfshttp` have in common. */
const limits = {
  connectSwarmsDelayMs: duration(
    '30s',
    'How long after its start this peer connects its Kubo node to the IPFS nodes of the other peers. `0s`: at once. The embedded node is always connected at once.',
    { zero: true }
  ),
  ipfsRequestTimeoutMs: duration('5m0s', 'Time limit for a request to the IPFS node. `0s`: no limit.', { zero: true }),
  pinTimeoutMs: duration('2m0s', 'A pin fails when it makes no progress for this time. `0s`: no limit.', {
    zero: true
  }),
  unpinTimeoutMs: duration('3h0m0s', 'Time limit for an unpin. `0s`: no limit.', { zero: true }),
  repogcTimeoutMs: duration('24h0m0s', 'Time limit for a garbage collection. `0s`: no limit.', { zero: true }),
  informerTriggerInterval: orDuration(
    integer(0, 'After how many pins metrics are sent at once.', { min: 0, inert: true })
  ),
  unpinDisable: boolean(false, 'Never unpin on the IPFS node.', { omit: true })
} as const

export const embeddedShape = {
  network: choice(
    ['public', 'private'],
    'public',
    '`public`: the node is part of the public IPFS network and finds content there. `private`: the node connects only to the IPFS nodes of this cluster, and gives content only to them and to permitted datacenters.'
  ),
  listenMultiaddress: addresses(
    ['/ip4/0.0.0.0/tcp/4001'],
    'The addresses on which the node listens for other IPFS nodes: TCP, or [WebSockets](../install/public-network.md#let-browsers-connect) with `/ws` or `/tls/ws` at the end. The default [follows `--bind`](../install/networks.md#where-a-node-listens).',
    {
      nonEmpty: true
    }
  ),
  listenIpv6: boolean(
    false,
    'A `public` node with the default `listen_multiaddress` and without `--bind` also listens on IPv6, if the machine has such an address. A new configuration has `true`.',
    { omit: true }
  ),
  announceMultiaddress: addresses(
    [],
    'The addresses at which other IPFS nodes can reach the node, for example `/ip4/203.0.113.5/tcp/4001` behind a router that forwards the port. Public addresses of the machine itself are detected.'
  ),
  sslCertFile: path(
    '',
    'The certificate for the listen addresses that end in `/tls/ws`, as a PEM file. It is read again every minute.',
    { omit: true }
  ),
  sslKeyFile: path('', 'The key of that certificate, as a PEM file.', { omit: true }),
  bootstrapMultiaddress: addresses(
    [...BOOTSTRAP_MULTIADDRS],
    'The nodes through which a `public` node joins the DHT, each with its peer ID. `[]`: none.',
    { omit: true, fallbackText: 'those of the public IPFS network' }
  ),
  routers: {
    ...texts(
      [...ROUTER_URLS],
      'The HTTP routers (`/routing/v1`) that a `public` node asks for providers and IPNS records, beside the DHT. `[]`: none.',
      { omit: true }
    ),
    schema: z.array(z.string().refine((url) => /^https?:\/\/[^?#]+$/.test(url) && URL.canParse(url))).readonly(),
    allowed: 'a list of URLs such as "https://router.example"'
  },
  allowedNetworks: {
    ...texts(
      [],
      'The [private networks](../install/public-network.md#private-addresses) in which a `public` node connects to addresses that it gets from the DHT, a router or a redirect. It also announces its own addresses in them.',
      { omit: true }
    ),
    schema: z.array(z.union([z.ipv4(), z.ipv6(), z.cidrv4(), z.cidrv6()])).readonly(),
    allowed: 'a list of IP addresses, and ranges such as "10.0.0.0/8"'
  },
  announce: choice(
    ['roots', 'entities', 'all', 'none'],
    'roots',
    'The content that a `public` node announces to the DHT, so that other IPFS nodes can find it. `roots`: the CIDs that are pinned; `entities`: these, and each file and folder in them; `all`: every block; `none`: nothing.',
    { fallbackText: '`"roots"`; `init` writes `"entities"`' }
  ),
  storageMaxBytes: size(
    '10GB',
    'Maximum size of the repository of the node. It is less if the disk has less space, of which 256 MiB stay free for consensus (a quarter of a disk below 1 GiB). Garbage is collected when 90 % of it is in use, and again after each further 1 %. The metric `freespace`, by which pins are allocated, reports how much of it is free.',
    { key: 'storage_max', fallbackText: '`"10GB"`; `init` writes 80 % of the disk' }
  ),
  disks: disksField,
  copyBytesPerSecond: rate(
    'The most bytes a second that this peer fetches for its pins, as when it is filled or repairs copies. Blocks that an upload sends ahead, and reads of content that it does not hold, are not limited.',
    { key: 'copy_bandwidth', omit: true }
  ),
  scrubIntervalMs: duration(
    '24h0m0s',
    'How often a pass begins that compares all blocks with their checksums. Its rate follows from this, between 8 and 128 MiB a second. A restart does not begin it again. Damaged and missing ones are fetched from other peers again. `0s` turns it off.',
    { zero: true }
  ),
  ...limits
} as const

export const ipfshttpShape = {
  nodeMultiaddress: address(
    '/ip4/127.0.0.1/tcp/5001',
    'The RPC API of the Kubo daemon. With `/https` at the end, it is called over HTTPS. The variable also chooses Kubo instead of an embedded node that holds no content.'
  ),
  nodeAuthSecret: {
    ...text('', "The credentials for the RPC API: an `AuthSecret` of Kubo's `API.Authorizations`.", {
      omit: true,
      secret: true
    }),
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
