/**
 * The table of all calls between peers, with the peers that may make them. Requests and answers are CBOR, and the receiver checks them against
 * the schemas below.
 *
 * `open`: any peer that knows the cluster's secret, because a joining peer is not a member yet. `member`: servers and clients. `server`: only
 * members in the current Raft configuration.
 */

import {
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
  rebalanceSteps,
  type TrackerStatus,
  trackerStatuses
} from '@quorate/client/api'
import { MAX_PROOF_BYTES } from '@quorate/raft'
import * as z from 'zod'
import { MAX_PEERNAME_BYTES } from '../config/sections/cluster.ts'
import { proposalSchema } from '../data-folder/group-file.ts'
import type { CopyLabel, CopyStatus, ListedCopy } from '../ports.ts'
import { MAX_TOKENS } from '../state/access-token.ts'

export type TrustLevel = 'open' | 'member' | 'server'

const peerId = z.string().min(1).max(128)
const cid = z.string().max(maxCidLength).refine(isCid, 'not a CID')
const multiaddrs = z.array(z.string().max(1024)).max(256)
const count = z.number().int().nonnegative()
const nothing = z.null()
const peername = z.string().max(MAX_PEERNAME_BYTES)

function isCid(text: string): boolean {
  try {
    return parseCid(text) === text
  } catch {
    return false
  }
}

const status = z.enum(trackerStatuses as [TrackerStatus, ...TrackerStatus[]])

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

const pinInfo = z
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
const listedPinInfo = z.union([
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
const statusPage = z.object({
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

const peerInfo = z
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

const metric = z.object({
  name: z.string().min(1).max(128),
  value: z.string().max(64 * 1024),
  weight: z.number(),
  partitionable: z.boolean(),
  valid: z.boolean(),
  ttlMs: z.number().int().positive()
})

const index = z.number().int().nonnegative()
const raftPeers = z.array(peerId).max(1024)

const raftPeer = z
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
    commits: z.object({ count: index, totalMs: z.number().nonnegative() }).optional()
  })
  .transform(
    (peer): RaftPeer => ({
      ...peer,
      leader: peer.leader,
      followers: peer.followers.map((follower) => ({ ...follower, lastContactMs: follower.lastContactMs }))
    })
  )

const session = z.string().regex(/^[0-9a-f]{32}$/)

/** A peer's name in the configuration, and its start, as in the hello of `@quorate/raft`. */
const nodeName = z.string().min(1).max(256)
const nodeStart = z.object({
  boot: count,
  bootId: z.string().regex(/^[0-9a-f]{16}$/),
  term: count,
  lastIndex: count.optional()
})

/** Limit of pins whose sizes are requested at a time. */
export const MAX_PIN_SIZES = 64

/** Limit of duplicates in one answer. */
export const MAX_DUPLICATES = 64

const duplicate = z.object({ session, address: z.string().max(1024) })

const member = z.object({ id: peerId, peername, addresses: multiaddrs })

/** Missing in older releases. */
const datacenter = z.string().max(64).optional()

/** The request of a joining peer. */
const joiner = {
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

const joined = z.object({
  clusterId: z.string(),
  alreadyMember: z.boolean(),
  peers: z.array(member),
  index: count,
  proof: z.custom<Uint8Array>((value) => value instanceof Uint8Array && value.length <= MAX_PROOF_BYTES)
})

/** A pin as `state/pin-codec.ts` writes it. */
const pinRecord = z.custom<Uint8Array>((value) => value instanceof Uint8Array)
/** A request or an answer of another method. */
const encoded = z.custom<Uint8Array>((value) => value instanceof Uint8Array)
/** An access token as `state/access-token.ts` writes it. */
const tokenRecord = z.custom<Uint8Array>((value) => value instanceof Uint8Array)

/** The sizes are checked by `checkPin` when the pin is complete. */
const statedOptions = z.array(z.enum(pinOptionNames)).max(pinOptionNames.length).readonly()
const pinOptions = z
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
const pinPart = z.object({ type: z.enum(['meta-pin', 'shard-pin']), reference: cid.optional() })

/** Limit of requests in one call of a client that pins many CIDs. */
export const MAX_PINS_AT_ONCE = 100

/** The number of a write in the session of a client (`SessionStamp`). The same write has the same number at every server. */
const stamp = z.object({ session: count, sequence: count, answeredThrough: count })

/** The client has seen the state at this log index. The server waits until it has it too, so that a client never reads an older state. */
const after = count

/** A member as a server sees it, and the addresses of its IPFS node. */
const memberState = member.extend({
  role: z.enum(['server', 'client']),
  status: z.enum(['alive', 'left', 'failed']),
  datacenter: z.string(),
  tags: z.record(z.string(), z.string()),
  draining: z.boolean(),
  holdsPins: z.boolean(),
  ipfsAddresses: multiaddrs,
  /** Those of `ipfsAddresses` that belong to other datacenters, and the IPFS nodes there that may read here. Missing in older releases. */
  farAddresses: multiaddrs.optional(),
  farReaders: z.array(peerId).max(4096).optional()
})

/** What happened since the previous row. */
const followed = z.object({
  /** The server has applied the log up to this index. */
  index: count,
  /** The number of pins there. */
  pinCount: count,
  leader: peerId.optional(),
  /** Changes of pins that the caller holds, or held before; of all pins for `Pins.changes`. */
  changes: z.array(
    z.discriminatedUnion('type', [
      z.object({ type: z.literal('pin'), pin: pinRecord }),
      z.object({ type: z.literal('unpin'), pin: pinRecord }),
      /** Changes are missing: the caller has to compare everything. */
      z.object({ type: z.literal('restored') })
    ])
  ),
  /** All members, if one has changed. */
  members: z.array(memberState).max(8192).optional(),
  /** All access tokens, if one has changed. */
  tokens: z.array(tokenRecord).max(MAX_TOKENS).optional()
})

const healthMetric = z.object({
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

const portCheck = z.object({
  peer: peerId,
  name: z.string().max(1024),
  network: z.enum(portNetworks),
  state: z.enum(portStates),
  addresses: multiaddrs,
  error: z.string().max(4096)
})

/** Limit of operations in one call. */
export const MAX_PROPOSED_OPS = 1024

const proposeOutcome = z.union([
  z.object({ index, result: z.unknown() }),
  z.object({ error: z.object({ name: z.string(), code: z.string(), message: z.string() }) })
])
export type ProposeOutcome = z.infer<typeof proposeOutcome>

/**
 * A method of the protocol. The caller (`rpc.call`, `rpc.stream`) and the handler (`rpc.handle`, `rpc.handleStream`) both refer to this object:
 * "find references" leads from one to the other.
 */
export interface RpcMethod<
  Name extends string = string,
  Kind extends 'unary' | 'stream' = 'unary' | 'stream',
  Request extends z.ZodType = z.ZodType,
  Response extends z.ZodType = z.ZodType
> {
  /** The name in the protocol. */
  readonly name: Name
  readonly trust: TrustLevel
  /** Whether the answer is one value or a stream of rows. */
  readonly kind: Kind
  readonly request: Request
  readonly response: Response
}

const unary = <Name extends string, Q extends z.ZodType, S extends z.ZodType>(
  name: Name,
  trust: TrustLevel,
  request: Q,
  response: S
): RpcMethod<Name, 'unary', Q, S> => ({ name, trust, kind: 'unary', request, response })

const stream = <Name extends string, Q extends z.ZodType, S extends z.ZodType>(
  name: Name,
  trust: TrustLevel,
  request: Q,
  response: S
): RpcMethod<Name, 'stream', Q, S> => ({ name, trust, kind: 'stream', request, response })

export const rpcMethods = {
  peer: {
    /** Describes the called peer. */
    info: unary('Peer.info', 'open', nothing, peerInfo),
    /** Makes a call to a client that the caller is not connected to, and returns the items of its answer (`pass-on.ts`). */
    passOn: stream(
      'Peer.passOn',
      'member',
      z.object({ to: peerId, method: z.string().max(64), payload: encoded, timeoutMs: count.max(2 ** 31 - 1) }),
      z.array(encoded)
    ),
    /** Lists connections to other processes with the identity of the caller (`network/sessions.ts`). */
    duplicates: unary(
      'Peer.duplicates',
      'open',
      z.object({ session }),
      z.object({ duplicates: z.array(duplicate).max(MAX_DUPLICATES) })
    )
  },
  cluster: {
    /** Whether the caller is a member, and whether its data is up to date. */
    membership: unary(
      'Cluster.membership',
      'open',
      z.object({ name: nodeName, life: nodeStart.optional() }).nullable(),
      z.object({
        clusterId: z.string(),
        /** Whether a leader has confirmed the answer, which takes a quorum. Otherwise it may be outdated. */
        confirmed: z.boolean(),
        member: z.boolean(),
        /** The names of the caller in the configuration. There are two while it rejoins. */
        names: z.array(nodeName).max(64),
        /** Whether the caller is a client of the cluster. */
        client: z.boolean().optional(),
        /** Whether the caller has ever been an active member, under any name. */
        tookPart: z.boolean(),
        /** Why the data of the caller must not be used: entries that it acknowledged are missing. */
        objection: z.string().max(1024).optional(),
        peers: z.array(member)
      })
    ),
    /** Exchanges the lists of first members before a new cluster starts. Only a peer that is also starting answers. */
    firstMembers: unary(
      'Cluster.firstMembers',
      'open',
      z.object({ voters: z.array(peerId).max(1024) }),
      z.object({ voters: z.array(peerId).max(1024) })
    ),
    /**
     * Asks a server to form a new cluster with others (`bootstrap/bootstrap-expect.ts`). `refused`: it never will. `undecided`: it may accept later. `round` is
     * the highest that it knows.
     */
    found: unary(
      'Cluster.found',
      'open',
      proposalSchema,
      z.object({ answer: z.enum(['accepted', 'refused', 'undecided']), round: z.number().int().nonnegative() })
    ),
    /** Adds the caller to the cluster. Returns once the caller is a learner in the committed configuration. */
    join: unary('Cluster.join', 'open', z.object(joiner), joined),
    /** Makes the caller a client, or opens a new session for one. Returns the session for its writes. */
    joinClient: unary(
      'Cluster.joinClient',
      'open',
      z.object({
        peername,
        datacenter,
        addresses: multiaddrs,
        process: session,
        holdsPins: z.boolean(),
        returns: z.boolean()
      }),
      z.object({ session: count })
    ),
    /** For clients: the changes of their pins after a log index, and the members. Does not end. */
    follow: stream('Cluster.follow', 'member', z.object({ after: after.optional() }), z.array(followed))
  },
  /** The pinset, for clients (`client-role/remote-pins.ts`). */
  pins: {
    get: unary('Pins.get', 'member', z.object({ cid, after }), z.object({ pin: pinRecord.optional() })),
    /** In the order of the CIDs' bytes. `own`: only the pins that the caller holds. */
    list: stream('Pins.list', 'member', z.object({ after, own: z.boolean() }), z.array(pinRecord)),
    search: unary(
      'Pins.search',
      'member',
      z.object({
        query: z.object({
          name: z.string(),
          prefix: z.string(),
          metadata: z.record(z.string(), z.string()),
          limit: z.number().int().min(1).max(1000),
          after: cid.optional()
        }),
        after
      }),
      z.object({ pins: z.array(pinRecord), next: cid.optional() })
    ),
    /** All changes after a log index. Does not end. */
    changes: stream('Pins.changes', 'member', z.object({ after: after.optional() }), z.array(followed)),
    refresh: unary(
      'Pins.refresh',
      'member',
      z.object({ consistency: z.enum(['default', 'linearizable']), after }),
      z.object({ stale: z.boolean(), index: count })
    ),
    /** The replication factors and allocations that a pin with these options would get. */
    plan: unary(
      'Pins.plan',
      'member',
      z.object({ options: pinOptions, after }),
      z.object({
        replicationFactorMin: z.number().int(),
        replicationFactorMax: z.number().int(),
        allocations: z.array(peerId)
      })
    ),
    /** `again`: an earlier attempt may have been applied, with other allocations. The answer has the stored pin. */
    pin: unary(
      'Pins.pin',
      'member',
      z.object({ cid, options: pinOptions, stamp, again: z.boolean(), after }),
      z.object({ pin: pinRecord, index: count })
    ),
    /** One command for all. Returns the reason of each refusal, by the position of the request. */
    pinMany: unary(
      'Pins.pinMany',
      'member',
      z.object({
        requests: z
          .array(z.object({ cid, options: pinOptions, part: pinPart.optional(), stated: statedOptions.optional() }))
          .max(MAX_PINS_AT_ONCE),
        stamp,
        after
      }),
      z.object({
        refusals: z.array(z.object({ at: count, code: z.string(), message: z.string() })),
        index: count
      })
    ),
    unpin: unary('Pins.unpin', 'member', z.object({ cid, stamp, after }), z.object({ pin: pinRecord, index: count })),
    /** Protects a pin against removal, or removes the protection. */
    protect: unary(
      'Pins.protect',
      'member',
      z.object({ cid, protected: z.boolean(), stamp, after }),
      z.object({ pin: pinRecord, index: count })
    )
  },
  /** The operations of `Servers`, for clients. */
  servers: {
    add: unary('Servers.add', 'member', z.object({ peer: peerId }), nothing),
    remove: unary('Servers.remove', 'member', z.object({ peer: peerId }), nothing),
    drain: unary('Servers.drain', 'member', z.object({ peer: peerId, draining: z.boolean() }), nothing),
    transfer: unary('Servers.transfer', 'member', z.object({ to: peerId.optional() }), z.object({ leader: peerId })),
    status: stream('Servers.status', 'member', nothing, z.array(raftPeer)),
    /** Moves pins from full disks to emptier ones. */
    rebalance: stream(
      'Servers.rebalance',
      'member',
      nothing,
      z.array(
        z.object({
          step: z.enum(rebalanceSteps),
          movedPins: z.number(),
          movedBytes: z.number(),
          keptCopies: z.number(),
          disks: z.array(z.object({ peer: peerId, usedBytes: z.number(), totalBytes: z.number() }))
        })
      )
    )
  },
  /** The access tokens, for clients. */
  tokens: {
    create: unary('Tokens.create', 'member', z.object({ record: tokenRecord }), nothing),
    revoke: unary('Tokens.revoke', 'member', z.object({ id: z.string().max(64) }), nothing)
  },
  consensus: {
    /** `Cluster.join`, forwarded to the leader for `peer`. */
    join: unary('Consensus.join', 'server', z.object({ peer: peerId, ...joiner }), joined),
    /** Leader only: appends operations (`state/ops.ts`) to the log. Returns the index and result of each, or why it failed. */
    propose: unary(
      'Consensus.propose',
      'server',
      z.object({
        ops: z.array(z.custom<Uint8Array>((value) => value instanceof Uint8Array)).max(MAX_PROPOSED_OPS)
      }),
      z.object({ outcomes: z.array(proposeOutcome) })
    ),
    addPeer: unary('Consensus.addPeer', 'server', z.object({ peer: peerId }), nothing),
    removePeer: unary('Consensus.removePeer', 'server', z.object({ peer: peerId }), nothing),
    /** Leader only: transfers leadership to `to`, or to the voter that can take over soonest. Returns the new leader. */
    transfer: unary('Consensus.transfer', 'server', z.object({ to: peerId.optional() }), z.object({ leader: peerId })),
    /** The consensus status of the called peer. */
    status: unary('Consensus.status', 'server', nothing, raftPeer)
  },
  tracker: {
    status: unary('Tracker.status', 'member', z.object({ cid, isAwaited: z.boolean().optional() }), pinInfo),
    statusAll: stream(
      'Tracker.statusAll',
      'member',
      z.object({ filter: z.array(status).optional() }),
      z.array(listedPinInfo)
    ),
    /** The number of copies in each state. */
    count: unary('Tracker.count', 'member', nothing, z.partialRecord(status, count)),
    /** The number of copies that the peer has to remove, because of any change that was committed before. */
    removals: unary('Tracker.removals', 'member', nothing, z.object({ count })),
    /**
     * The same for long lists: an item has many pins.
     *
     * `index`: the caller has the pinset as of this log index. It wants only the copies whose status does not follow from it. A peer that does not have
     * the same pinset yet, or does not know `index`, sends all of them.
     *
     * `after`: the ID of a pin. The list need not have it, nor those before it.
     */
    statusPages: stream(
      'Tracker.statusPages',
      'member',
      z.object({ filter: z.array(status).optional(), index: count.optional(), after: z.string().optional() }),
      z.array(statusPage)
    ),
    recover: unary('Tracker.recover', 'member', z.object({ cid }), pinInfo),
    recoverAll: stream('Tracker.recoverAll', 'member', nothing, z.array(listedPinInfo))
  },
  monitor: {
    /** Delivers the metrics of the caller. */
    push: unary('Monitor.push', 'member', z.object({ metrics: z.array(metric).max(64) }), nothing)
  },
  health: {
    /** The peers and IPFS nodes to which the called peer is connected. */
    links: unary(
      'Health.links',
      'member',
      nothing,
      z.object({
        cluster: z.array(peerId).max(4096),
        ipfsId: peerId.optional(),
        ipfs: z.array(peerId).max(65536),
        /** The peer knows `Health.check`. Missing in older releases. */
        hasChecks: z.boolean().optional()
      })
    ),
    /** Dials the ports of these members, at the addresses that the called peer knows of them (`monitor/checks.ts`). */
    check: unary(
      'Health.check',
      'member',
      z.object({ peers: z.array(peerId).max(MAX_CHECKED_PEERS), withDatacenters: z.boolean() }),
      z.object({
        ports: z.array(portCheck).max(256),
        stalledPins: z.array(z.object({ cid, idleMs: count })).max(MAX_STALLED_PINS)
      })
    ),
    /** For clients: the alerts, the names of all metrics, and the latest values of one. */
    report: unary(
      'Health.report',
      'member',
      z.object({ metric: z.string().max(128).optional() }),
      z.object({
        alerts: z.array(healthMetric.extend({ triggeredAtMs: z.number() })),
        names: z.array(z.string()),
        metrics: z.array(healthMetric)
      })
    )
  },
  ipfs: {
    repoGc: stream('Ipfs.repoGc', 'member', nothing, z.array(z.object({ cid }))),
    repoStat: unary('Ipfs.repoStat', 'member', nothing, z.object({ repoSizeBytes: count, storageMaxBytes: count })),
    /** The sizes of pins that the called peer holds; 0 for unknown ones. */
    pinSizes: unary(
      'Ipfs.pinSizes',
      'member',
      z.object({ cids: z.array(cid).max(MAX_PIN_SIZES) }),
      z.object({ bytes: z.array(count).max(MAX_PIN_SIZES) })
    )
  }
} as const

type Services = typeof rpcMethods
/** The union of all methods in the table. */
export type AnyRpcMethod = { [S in keyof Services]: Services[S][keyof Services[S]] }[keyof Services]
export type UnaryMethod = RpcMethod<string, 'unary'>
export type StreamMethod = RpcMethod<string, 'stream', z.ZodType, z.ZodType<unknown[]>>
export type RpcRequest<M extends RpcMethod> = z.infer<M['request']>
export type RpcResponse<M extends RpcMethod> = z.infer<M['response']>

/** The methods by their name in the protocol. */
export const methodsByName: ReadonlyMap<string, RpcMethod> = new Map(
  Object.values(rpcMethods)
    .flatMap((service): RpcMethod[] => Object.values(service))
    .map((method) => [method.name, method])
)
