/**
 * The `ipfs_connector.*` sections of `service.json`: the IPFS node of this peer. A configuration has exactly one of them:
 * `ipfshttp` for a Kubo daemon, as in IPFS Cluster, or `embedded` for the IPFS node inside the peer. Read by `schema.ts`.
 */

import { AUTH_SECRET_FORMS, authorizationOf } from '@quorate/ipfs'
import * as z from 'zod'
import type { Values } from '../field.ts'
import { address, addresses, boolean, choice, duration, integer, size, text } from '../field-types.ts'
import { orDuration } from './deprecated.ts'

/** The keys that both sections have. */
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
    'The addresses on which the node listens for other IPFS nodes. The default [follows `--bind`](../install/networks.md#where-a-node-listens).',
    {
      nonEmpty: true
    }
  ),
  announceMultiaddress: addresses(
    [],
    'The addresses at which other IPFS nodes can reach the node, for example `/ip4/203.0.113.5/tcp/4001` behind a router that forwards the port. Public addresses of the machine itself are detected.'
  ),
  announce: choice(
    ['roots', 'all', 'none'],
    'roots',
    'The content that a `public` node announces to the DHT, so that other IPFS nodes can find it. `roots`: the CIDs that are pinned; `all`: every block; `none`: nothing.'
  ),
  storageMaxBytes: size(
    '10GB',
    'Maximum size of the repository of the node. It is less if the disk has less space, of which 256 MiB stay free for consensus (a quarter of a disk below 1 GiB). Garbage is collected when 90 % of it is in use, and again after each further 1 %. The metric `freespace`, by which pins are allocated, reports how much of it is free.',
    { key: 'storage_max', fallbackText: '`"10GB"`; `init` writes 80 % of the disk' }
  ),
  scrubIntervalMs: duration(
    '24h0m0s',
    'The pause between two passes that compare all blocks with their checksums. A restart does not begin it again. Damaged and missing ones are fetched from other peers again. `0s` turns it off.',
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

/** The values of `ipfs_connector.embedded`. Times in milliseconds, sizes in bytes. */
export type EmbeddedSection = Values<typeof embeddedShape>
/** The values of `ipfs_connector.ipfshttp`. */
export type IpfsHttpSection = Values<typeof ipfshttpShape>
