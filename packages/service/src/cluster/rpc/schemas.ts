/** The parts of the requests and answers in `methods.ts`, with their limits. */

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
import { MAX_TOKENS } from '../../state/access-token.ts'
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
  next: z.string().default(''),
  attemptCount: z.number(),
  priorityPin: z.boolean()
})

export const pinInfo = z
  .object({ cid, peer: peerId, ...pinDescription.shape, ...pinInfoShort.shape, blockCount: count.optional() })
  .transform((info): CopyStatus => ({ ...info, ipfsPeerId: info.ipfsPeerId }))

const unreadableCopy = (): PinInfoShort => ({
  peername: '',
  ipfsPeerId: undefined,
  ipfsPeerAddresses: [],
  status: 'cluster_error',
  timestampMs: Date.now(),
  error: 'the peer sent a status that this release cannot read',
  next: 'is known again when all peers run the same release',
  attemptCount: 0,
  priorityPin: false
})

/** In a list, an item with an unknown form is shown as an error, so that the other items remain readable. */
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

/** Many items of a list (`pins/status/status-pages.ts`). */
export const statusPage = z.object({
  /** Set on the first page if the pins that are not listed are settled. */
  others: copyLabel.optional(),
  pins: z.custom<Uint8Array>((value) => value instanceof Uint8Array),
  /** What many of the pins share. */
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
    clockMs: z.number().int().optional(),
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

/** A peer's name in the configuration, and its start, as in the hello of `@quorate/raft`. */
export const nodeName = z.string().min(1).max(256)
export const nodeStart = z.object({
  boot: count,
  bootId: z.string().regex(/^[0-9a-f]{16}$/),
  term: count,
  lastIndex: count.optional()
})

/** Limit of pins whose sizes are requested at a time. */
export const MAX_PIN_SIZES = 64

/** Limit of duplicates in one answer. */
export const MAX_DUPLICATES = 64

export const duplicate = z.object({ session, address: z.string().max(1024) })

export const member = z.object({ id: peerId, peername, addresses: multiaddrs })

/** Missing in older releases. */
export const datacenter = z.string().max(64).optional()

/** The request of a joining peer. */
export const joiner = {
  peername,
  datacenter,
  addresses: multiaddrs,
  /** The session of the calling process, to detect a second process with the same identity. */
  session,
  /** A random ID for the new data folder. It becomes part of the node name. */
  incarnation: z.string().regex(/^[0-9a-f]{32}$/),
  /** The cluster of its valid data, and its name there. */
  current: z.object({ clusterId: z.string().max(128), name: nodeName }).optional(),
  /** It was a member and rejoins by itself. */
  returns: z.boolean().optional()
}

/** See `cluster/consensus/founding-id.ts`. Missing in older releases, and while the cluster has none. */
export const founding = z.object({ id: z.string().max(128), foundedAtMs: count.exactOptional() }).optional()

export const joined = z.object({
  clusterId: z.string(),
  founding,
  alreadyMember: z.boolean(),
  peers: z.array(member),
  index: count,
  proof: z.custom<Uint8Array>((value) => value instanceof Uint8Array && value.length <= MAX_PROOF_BYTES)
})

/** A pin as `state/pin-codec.ts` writes it. */
export const pinRecord = z.custom<Uint8Array>((value) => value instanceof Uint8Array)
/** A request or an answer of another method. */
export const encoded = z.custom<Uint8Array>((value) => value instanceof Uint8Array)
/** An access token as `state/access-token.ts` writes it. */
export const tokenRecord = z.custom<Uint8Array>((value) => value instanceof Uint8Array)

/** The sizes are checked by `checkPin` when the pin is complete. */
export const statedOptions = z.array(z.enum(pinOptionNames)).max(pinOptionNames.length).readonly()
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
    protected: z.boolean().optional()
  })
  .transform((options): PinOptions => ({ ...options, expireAtMs: options.expireAtMs, pinUpdate: options.pinUpdate }))

/** `PinPart` of `ports.ts`. */
export const pinPart = z.object({ type: z.enum(['meta-pin', 'shard-pin']), reference: cid.optional() })

/** Limit of requests in one call of a client that pins many CIDs. */
export const MAX_PINS_AT_ONCE = 100

/** The number of a write in the session of a client (`SessionStamp`). The same write has the same number at every server. */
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
  ipfsAddresses: multiaddrs,
  /** Those of `ipfsAddresses` that belong to other datacenters, and the IPFS nodes there that may read here. Missing in older releases. */
  farAddresses: multiaddrs.optional(),
  farReaders: z.array(peerId).max(4096).optional()
})

/** What happened since the previous row. */
/** What a write has warned of. Servers up to 0.12.2 send none. */
export const warnings = z.array(z.tuple([z.string(), cid])).optional()

/** See `Hidden` in `ports/src/pins.ts`. */
const hidden = z.enum(['now', 'already']).optional()

export const followed = z.object({
  /** The server has applied the log up to this index. */
  index: count,
  /** The number of pins there. */
  pinCount: count,
  leader: peerId.optional(),
  foundingId: z.string().max(128).optional(),
  /** The cluster admits by invitation only. */
  inviteOnly: z.boolean().optional(),
  /** Changes of pins that the caller holds, or held before; of all pins for `Pins.changes`. */
  changes: z.array(
    z.discriminatedUnion('type', [
      z.object({ type: z.literal('pin'), pin: pinRecord, hidden }),
      z.object({ type: z.literal('unpin'), pin: pinRecord, hidden }),
      /** Changes are missing: the caller has to compare everything. */
      z.object({ type: z.literal('restored') })
    ])
  ),
  /** All members, if one has changed. */
  members: z.array(memberState).max(8192).optional(),
  /** All access tokens without limits, if one has changed. */
  tokens: z.array(tokenRecord).max(MAX_TOKENS).optional(),
  /** In place of `tokens`, for callers that ask for it. From a row with `isFirst` to the next with `isLast`, they replace all tokens. */
  tokenChanges: z
    .object({ isFirst: z.boolean(), added: z.array(tokenRecord), removed: z.array(z.string()), isLast: z.boolean() })
    .optional(),
  names: followedNames.optional(),
  /** The changes of the denied blocks, up to a row with `isLast`. From a row with `isFirst` on, they replace all. Without `erasedIndex`, the denial has ended. */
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

/** Limits of the peers that one call asks to check, and of the stalled pins in its answer. */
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

/** Limit of operations in one call. */
export const MAX_PROPOSED_OPS = 1024

export const proposeOutcome = z.union([
  z.object({ index, result: z.unknown() }),
  z.object({ error: z.object({ name: z.string(), code: z.string(), message: z.string() }) })
])
export type ProposeOutcome = z.infer<typeof proposeOutcome>

/** In one call of a backup, or for sizes. */
export const MAX_CIDS = 1024
/** In one call about the content of removed pins. */
export const MAX_ROOTS = 512
/** With the longest CIDs, one request to discard content has almost the 4 MiB that a message may have. */
export const MAX_DISCARDED_BLOCKS = 12_000
export const MAX_DISCARDED_ROOTS = 2048
export const MAX_SPARED_ROOTS = 6000
/** The time limit of such a request. A node reads all its pins before it deletes anything. */
export const DISCARD_MS = 3_600_000

export const pinMode = z.enum(['recursive', 'direct'])
export const roots = z.array(z.object({ cid, mode: pinMode })).max(MAX_ROOTS)
export const contentState = z.enum(contentStates)
