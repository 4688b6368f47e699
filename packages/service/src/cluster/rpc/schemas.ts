/** Schemas and size limits that are shared by the requests and responses in `methods.ts`. */

import { orUndefined } from '@quorate/base'
import {
  contentStates,
  maxCidLength,
  type PeerInfo,
  type PinInfo,
  type PinInfoShort,
  type PinOptions,
  parseCid,
  pinOptionNames,
  portNetworks,
  portStates,
  type RaftPeer,
  raftProgressStates,
  raftRoles,
  raftVoices,
  type TrackerStatus,
  trackerStatuses
} from '@quorate/client/api'
import { MAX_PEERNAME_BYTES } from '@quorate/config'
import type { CopyLabel, CopyStatus, ListedCopy } from '@quorate/ports'
import { MAX_PROOF_BYTES } from '@quorate/raft'
import * as z from 'zod'
import { MAX_KUBO_PEERS } from '../../state/policy/stored-policy.ts'
import { followedNames } from './followed-names.ts'

export const peerId = z.string().min(1).max(128)
export const cid = z.string().max(maxCidLength).refine(isCid, 'not a CID')
export const multiaddrs = z.array(z.string().max(1024)).max(256)
export const count = z.number().int().nonnegative()
export const nothing = z.null()
export const peername = z.string().max(MAX_PEERNAME_BYTES)

export function isCid(text: string): boolean {
  return orUndefined(() => parseCid(text)) === text
}

export const status = z.enum(trackerStatuses as [TrackerStatus, ...TrackerStatus[]])

/** The part of a `PinInfo` that describes the pin. */
const pinDescription = z.object({
  name: z.string(),
  allocations: z.array(peerId),
  origins: z.array(z.string()),
  createdMs: z.number(),
  metadata: z.record(z.string(), z.string())
})

const pinInfoShort = z.object({
  peername: z.string(),
  ipfsPeerId: z.string().optional(),
  ipfsPeerAddresses: z.array(z.string()),
  status,
  timestampMs: z.number(),
  error: z.string(),
  next: z.string(),
  attemptCount: z.number(),
  priorityPin: z.boolean()
})

export const pinInfo = z
  .object({
    cid,
    peer: peerId,
    ...pinDescription.shape,
    ...pinInfoShort.shape,
    blockCount: count.optional(),
    isFull: z.boolean().optional()
  })
  .transform((info): CopyStatus => ({ ...info, ipfsPeerId: info.ipfsPeerId }))

const unreadableCopy = (): PinInfoShort => ({
  peername: '',
  ipfsPeerId: undefined,
  ipfsPeerAddresses: [],
  status: 'cluster_error',
  timestampMs: Date.now(),
  error: 'the peer sent a status that this release cannot read',
  next: 'The status is unknown until all peers run the same release.',
  attemptCount: 0,
  priorityPin: false
})

/**
 * A `PinInfo` in a list. An item in an unknown format becomes an item with an error status, so that the rest of the
 * list stays readable.
 */
export const listedPinInfo = z.union([
  pinInfo,
  z.object({ cid }).transform(
    ({ cid }): PinInfo => ({
      cid,
      name: '',
      peer: '',
      allocations: [],
      origins: [],
      createdMs: 0,
      metadata: {},
      ...unreadableCopy()
    })
  )
])

type SharedCopy = ListedCopy['copy']

const copyLabel = pinInfoShort
  .pick({ peername: true, ipfsPeerId: true, ipfsPeerAddresses: true })
  .transform((label): CopyLabel => ({ ...label, ipfsPeerId: label.ipfsPeerId }))

/** One page of a status list, with many pins (`pins/status/status-pages.ts`). */
export const statusPage = z.object({
  /**
   * Set on the first page if the list leaves out copies whose status follows from the pinset. It describes the peer for
   * those copies.
   */
  others: copyLabel.optional(),
  pins: z.custom<Uint8Array>((value) => value instanceof Uint8Array),
  /** The distinct copy statuses on this page. Many pins can refer to the same entry. */
  copies: z.array(
    z.union([
      pinInfoShort
        .omit({ timestampMs: true })
        .transform((copy): SharedCopy => ({ ...copy, ipfsPeerId: copy.ipfsPeerId })),
      z.unknown().transform((): SharedCopy => unreadableCopy())
    ])
  )
})
export type StatusPage = z.infer<typeof statusPage>

const ipfsId = z.object({ id: z.string().optional(), addresses: z.array(z.string()), error: z.string() })

export const peerInfo = z
  .object({
    id: peerId,
    addresses: z.array(z.string()),
    clusterPeers: z.array(peerId),
    clusterPeersAddresses: z.array(z.string()),
    version: z.string(),
    commit: z.string(),
    rpcProtocolVersion: z.string(),
    error: z.string(),
    ipfs: ipfsId,
    peername: z.string()
  })
  .transform((info): PeerInfo => ({ ...info, ipfs: { ...info.ipfs, id: info.ipfs.id } }))

export const metric = z.object({
  name: z.string().min(1).max(128),
  value: z.string().max(64 * 1024),
  weight: z.number(),
  partitionable: z.boolean(),
  valid: z.boolean(),
  ttlMs: z.number().int().positive()
})

const index = z.number().int().nonnegative()
const raftPeers = z.array(peerId).max(1024)

export const raftPeer = z
  .object({
    id: peerId,
    peername,
    error: z.string().max(4096),
    role: z.enum(raftRoles),
    voice: z.enum(raftVoices),
    term: index,
    leader: peerId.optional(),
    baseIndex: index,
    lastIndex: index,
    durableIndex: index,
    commitIndex: index,
    appliedIndex: index,
    voters: raftPeers,
    learners: raftPeers,
    outgoing: raftPeers,
    followers: z
      .array(
        z.object({
          id: peerId,
          state: z.enum(raftProgressStates),
          matchIndex: index,
          nextIndex: index,
          inflightMessages: index,
          lastContactMs: index.optional()
        })
      )
      .max(1024),
    notes: z.array(z.string().max(1024)).max(64),
    level: count.optional(),
    supportedLevel: count.optional(),
    clockMs: z.number().int().optional(),
    removalWaitMs: count.optional(),
    trustedClockMs: z.number().int().optional(),
    commits: z.object({ count: index, totalMs: z.number().nonnegative() }).optional()
  })
  .transform(
    (peer): RaftPeer => ({
      ...peer,
      leader: peer.leader,
      followers: peer.followers.map((follower) => ({ ...follower, lastContactMs: follower.lastContactMs }))
    })
  )

export const session = z.string().regex(/^[0-9a-f]{32}$/)

/**
 * A peer's name in the Raft configuration. `nodeStart` below identifies one start of the peer. Both are the same as in
 * the hello message of `@quorate/raft`.
 */
export const nodeName = z.string().min(1).max(256)
export const nodeStart = z.object({
  boot: count,
  bootId: z.string().regex(/^[0-9a-f]{16}$/),
  term: count,
  lastIndex: count.optional()
})

/** Maximum number of pins in one request of `Ipfs.pinSizes`. */
export const MAX_PIN_SIZES = 64

/** Maximum number of duplicate identities in one response. */
export const MAX_DUPLICATES = 64

export const duplicate = z.object({ session, address: z.string().max(1024) })

export const member = z.object({ id: peerId, peername, addresses: multiaddrs })

/** The datacenter of a joining peer. */
export const datacenter = z.string().max(64)

/** The request of a joining peer. */
export const joiner = {
  peername,
  datacenter,
  hasKubo: z.boolean().optional(),
  addresses: multiaddrs,
  /** The session of the calling process, to detect a second process with the same identity. */
  session,
  /** A random ID for the new data folder. It becomes part of the node name. */
  incarnation: z.string().regex(/^[0-9a-f]{32}$/),
  /**
   * Set if the peer has valid consensus data. It names the cluster of that data, and the peer's Raft name in that
   * cluster.
   */
  current: z.object({ clusterId: z.string().max(128), name: nodeName }).optional(),
  /** True if the peer was a member before and is rejoining automatically. */
  returns: z.boolean().optional()
}

/**
 * The founding ID of the cluster (`cluster/consensus/founding-id.ts`). It is missing if the cluster has none yet.
 */
export const founding = z.object({ id: z.string().max(128), foundedAtMs: count.exactOptional() }).optional()

export const joined = z.object({
  clusterId: z.string(),
  founding,
  /** True if the joining peer already is a member and has its data. Nothing was changed. */
  alreadyMember: z.boolean(),
  peers: z.array(member),
  /** The index of the committed configuration that contains the joining peer and `peers`. */
  index: count,
  /** Proves to other members that the joining peer was admitted (`cluster/consensus/grants.ts`). */
  proof: z.custom<Uint8Array>((value) => value instanceof Uint8Array && value.length <= MAX_PROOF_BYTES)
})

/** A pin in the encoding of `state/pins/pin-codec.ts`. */
export const pinRecord = z.custom<Uint8Array>((value) => value instanceof Uint8Array)
/** Bytes that are decoded elsewhere, such as the request of a forwarded call. */
export const encoded = z.custom<Uint8Array>((value) => value instanceof Uint8Array)

/** An access token in the encoding of `state/access/access-token.ts`. */
export const tokenRecord = z.custom<Uint8Array>((value) => value instanceof Uint8Array)

export const uploadMerge = z.enum(['keep-name', 'rename']).optional()
/** The names of the pin options that a request has stated explicitly. */
export const statedOptions = z.array(z.enum(pinOptionNames)).max(pinOptionNames.length).readonly()
/** The options of a pin. Their sizes are not limited here, because `checkPin` checks them once the pin is complete. */
export const pinOptions = z
  .object({
    replicationFactorMin: z.number().int(),
    replicationFactorMax: z.number().int(),
    name: z.string(),
    mode: z.enum(['recursive', 'direct']),
    shardSizeBytes: z.number(),
    userAllocations: z.array(peerId),
    expireAtMs: z.number().optional(),
    metadata: z.record(z.string(), z.string()),
    pinUpdate: cid.optional(),
    origins: z.array(z.string()),
    protected: z.boolean().optional(),
    private: z.boolean().optional()
  })
  .transform((options): PinOptions => ({ ...options, expireAtMs: options.expireAtMs, pinUpdate: options.pinUpdate }))

/** The schema of `PinPart` in `@quorate/ports`. */
export const pinPart = z.object({ type: z.enum(['meta-pin', 'shard-pin']), reference: cid.optional() })

/** Maximum number of pin requests in one call of `Pins.pinMany`. */
export const MAX_PINS_AT_ONCE = 100

/**
 * Identifies a write within a client's session (`SessionStamp`). A write keeps its stamp when it is retried on another
 * server.
 */
export const stamp = z.object({ session: count, sequence: count, answeredThrough: count })

export const storingCopies = z.enum(['counted', 'uncounted'])

/** A member as a server sees it, and the addresses of its IPFS node. */
const memberState = member.extend({
  role: z.enum(['server', 'client']),
  status: z.enum(['alive', 'left', 'failed']),
  datacenter: z.string(),
  tags: z.record(z.string(), z.string()),
  draining: z.boolean(),
  holdsPins: z.boolean(),
  storing: storingCopies.optional(),
  node: z.enum(['embedded', 'kubo', 'old-release']).optional(),
  noPrivate: z.enum(['kubo', 'storing', 'old-release']).optional(),
  skipsPrivate: z.boolean().optional(),
  ipfsAddresses: multiaddrs,
  /**
   * The entries of `ipfsAddresses` that belong to other datacenters. `farReaders` lists the IPFS nodes of other
   * datacenters that may read content from this one.
   */
  farAddresses: multiaddrs.optional(),
  farReaders: z.array(peerId).max(4096).optional()
})

/** The warnings that a write produced. */
export const warnings = z.array(z.tuple([z.string(), cid]))

/** Whether a change concerns a pin that the API does not list. See `Hidden` in `ports/src/pins.ts`. */
const hidden = z.enum(['now', 'already']).optional()

/** `PolicyRules` */
export const policyRules = z.object({
  isPrivate: z.boolean().optional(),
  closeApis: z.boolean().optional(),
  keepRemovedMs: count.optional()
})
/** `ClusterRules` */
export const clusterRules = policyRules.extend({
  chosen: z.array(z.string().max(32)).max(8).readonly(),
  kuboPeers: z.array(peerId).max(MAX_KUBO_PEERS).readonly()
})

/** One row of `Cluster.follow` or `Pins.changes`. It describes what has changed since the previous row. */
export const followed = z.object({
  /** The server has applied the log up to this index. */
  index: count,
  /** The number of pins in the pinset at that index. */
  pinCount: count,
  leader: peerId.optional(),
  foundingId: z.string().max(128).optional(),
  /** True if the cluster is invitation-only. */
  inviteOnly: z.boolean().optional(),
  policy: clusterRules.optional(),
  /**
   * The changed pins. `Cluster.follow` sends only pins that the calling peer holds or held before the change.
   * `Pins.changes` sends all pins.
   */
  changes: z.array(
    z.discriminatedUnion('type', [
      z.object({ type: z.literal('pin'), pin: pinRecord, hidden }),
      z.object({ type: z.literal('unpin'), pin: pinRecord, hidden }),
      /** Some changes are missing from the stream, so the calling peer must compare its pins with the whole pinset. */
      z.object({ type: z.literal('restored') })
    ])
  ),
  /** The full list of members. Sent only if a member has changed. */
  members: z.array(memberState).max(8192).optional(),
  /**
   * The changes of the access tokens. The rows from one with `isFirst` to the next one with `isLast`
   * together replace the whole list of tokens.
   */
  tokenChanges: z
    .object({ isFirst: z.boolean(), added: z.array(tokenRecord), removed: z.array(z.string()), isLast: z.boolean() })
    .optional(),
  names: followedNames.optional(),
  /**
   * Changes to the denied blocks. A batch of changes may span several rows, and ends with `isLast`. A batch that begins
   * with `isFirst` replaces the whole list. A change without `erasedIndex` means that the denial was lifted.
   */
  denials: z
    .object({
      isFirst: z.boolean(),
      changes: z.array(z.object({ cid, erasedIndex: count.optional() })),
      isLast: z.boolean()
    })
    .optional()
})

export const healthMetric = z.object({
  name: z.string(),
  peer: peerId,
  value: z.string(),
  weight: z.number(),
  partitionable: z.boolean(),
  valid: z.boolean(),
  receivedAtMs: z.number(),
  expireAtMs: z.number()
})

/** Maximum number of peers in one request of `Health.check`, and of stalled pins in its response. */
export const MAX_CHECKED_PEERS = 12
export const MAX_STALLED_PINS = 16

export const portCheck = z.object({
  peer: peerId,
  name: z.string().max(1024),
  network: z.enum(portNetworks),
  state: z.enum(portStates),
  addresses: multiaddrs,
  error: z.string().max(4096)
})

/** Maximum number of operations in one call of `Consensus.propose`. */
export const MAX_PROPOSED_OPS = 1024

export const proposeOutcome = z.union([
  z.object({ index, result: z.unknown() }),
  z.object({ error: z.object({ name: z.string(), code: z.string(), message: z.string() }) })
])
export type ProposeOutcome = z.infer<typeof proposeOutcome>

/** Maximum number of CIDs in one call that takes a list, such as a request for blocks, statuses or sizes. */
export const MAX_CIDS = 1024
/** Maximum number of roots in one call about the content of removed pins. */
export const MAX_ROOTS = 512
/**
 * The limits of one `Ipfs.discard` request. With the longest CIDs, a full request is just below the message size limit
 * of 4 MiB.
 */
export const MAX_DISCARDED_BLOCKS = 12_000
export const MAX_DISCARDED_ROOTS = 2048
export const MAX_SPARED_ROOTS = 6000
/**
 * The timeout of an `Ipfs.discard` request. It is long because a node reads all its pins before it deletes anything.
 */
export const DISCARD_MS = 3_600_000

export const pinMode = z.enum(['recursive', 'direct'])
export const roots = z.array(z.object({ cid, mode: pinMode })).max(MAX_ROOTS)
export const contentState = z.enum(contentStates)
