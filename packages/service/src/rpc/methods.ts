/**
 * The table of all calls between peers, with the peers that may make them. Requests and answers are CBOR, and the receiver checks them against
 * the schemas below and in `schemas.ts`.
 *
 * `open`: any peer that knows the cluster's secret, because a joining peer is not a member yet. `member`: servers and clients. `server`: only
 * members in the current Raft configuration. Members that only store may make only the calls of `allow-lists.ts`.
 */

import { backupLimits, contentStates, maxTrashCids, rebalanceSteps, versionLimits } from '@quorate/client/api'
import * as z from 'zod'
import { proposalSchema } from '../data-folder/group-file.ts'
import { progressSchema } from '../data-folder/migration-file.ts'
import { announcement, keyFile, ownName, savedName } from './name-schemas.ts'
import {
  cid,
  count,
  datacenter,
  duplicate,
  encoded,
  followed,
  healthMetric,
  joined,
  joiner,
  listedPinInfo,
  MAX_CHECKED_PEERS,
  MAX_DUPLICATES,
  MAX_PIN_SIZES,
  MAX_PINS_AT_ONCE,
  MAX_PROPOSED_OPS,
  MAX_STALLED_PINS,
  member,
  metric,
  multiaddrs,
  nodeName,
  nodeStart,
  nothing,
  peerId,
  peerInfo,
  peername,
  pinInfo,
  pinOptions,
  pinPart,
  pinRecord,
  portCheck,
  proposeOutcome,
  raftPeer,
  session,
  stamp,
  statedOptions,
  status,
  statusPage,
  storingCopies,
  tokenRecord
} from './schemas.ts'

/** The client has seen the state at this log index. The server waits until it has it too, so that a client never reads an older state. */
const after = count

/** In one call of a backup, or for sizes. */
export const MAX_CIDS = 1024
/** In one answer of `Ipfs.largest`. */
export const MAX_LARGEST = 4096

/** In one call about the content of removed pins. */
export const MAX_ROOTS = 512

const savedServices = z.object({ services: z.array(z.unknown()), checks: z.array(z.unknown()) })
const which = z.string()
const label = z.string()
const pinMode = z.enum(['recursive', 'direct'])
const measuredPin = z.object({ cid, mode: pinMode, bytes: count })
const roots = z.array(z.object({ cid, mode: pinMode })).max(MAX_ROOTS)
const checkRequest = z.object({
  cid,
  mode: pinMode,
  /**
   * `move`: another copy is about to go. `upload`: the content is added again. `shard`: it is added, and need not be read unless the peer has noticed that it
   * had blocks of it. `removed`: the peer is to take over content of the trash. `peek`: it reads nothing.
   */
  reason: z.enum(['move', 'upload', 'shard', 'removed', 'peek']),
  /** A check or a fetch counts if it has ended within this time before the call. */
  withinMs: count
})
/** `checking` and `fetching`: ask again. `unread`: the peer has the pin, and was not to read it. `detail`: why the copy is not intact. */
const checkAnswer = z.object({
  state: z.enum(['intact', 'checking', 'fetching', 'failed', 'unread']),
  detail: z.string().max(1024)
})
export type CheckRequest = z.infer<typeof checkRequest>
export type CheckAnswer = z.infer<typeof checkAnswer>
const contentState = z.enum(contentStates)
const asker = z.string().optional()
const seriesPin = z.object({ pin: encoded, index: count })
const trashRequest = z.object({
  selection: z.object({ cids: z.array(cid).max(maxTrashCids), sinceMs: count.optional(), by: z.string().optional() }),
  after
})

export type TrustLevel = 'open' | 'member' | 'server'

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
        peers: z.array(member),
        /** The peer limits members that only store. Missing in older releases. */
        knowsStoring: z.boolean().optional()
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
        returns: z.boolean(),
        /** The caller expects to be a member that only stores. The servers decide whether it is one. */
        onlyStores: z.boolean().optional()
      }),
      z.object({ session: count })
    ),
    /** For clients: the changes of their pins after a log index, and the members. Does not end. */
    follow: stream(
      'Cluster.follow',
      'member',
      z.object({ after: after.optional(), knowsStoring: z.boolean().optional() }),
      z.array(followed)
    )
  },
  /** The pinset, for clients (`client-role/remote-pins.ts`). */
  pins: {
    /** `kept`: the peers keep content of a removed pin of this CID. */
    get: unary(
      'Pins.get',
      'member',
      z.object({ cid, after }),
      z.object({ pin: pinRecord.optional(), kept: z.object({ untilMs: count, mode: pinMode }).optional() })
    ),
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
    /** Who needs a CID, in the JSON of `pinClaimsCodec`. */
    claims: unary('Pins.claims', 'member', z.object({ cid, after }), z.object({ json: z.string() })),
    /** One command for all. Returns the reason of each refusal, by the position of the request. `isUpload`: the claims are those of an upload. */
    pinMany: unary(
      'Pins.pinMany',
      'member',
      z.object({
        requests: z
          .array(z.object({ cid, options: pinOptions, part: pinPart.optional(), stated: statedOptions.optional() }))
          .max(MAX_PINS_AT_ONCE),
        isUpload: z.boolean().optional(),
        stamp,
        after
      }),
      z.object({
        refusals: z.array(z.object({ at: count, code: z.string(), message: z.string() })),
        index: count
      })
    ),
    unpin: unary(
      'Pins.unpin',
      'member',
      z.object({ cid, stamp, after, by: z.string().optional(), isUpload: z.boolean().optional() }),
      z.object({ pin: pinRecord, index: count })
    ),
    /** Protects a pin against removal, or removes the protection. */
    protect: unary(
      'Pins.protect',
      'member',
      z.object({ cid, protected: z.boolean(), stamp, after }),
      z.object({ pin: pinRecord, index: count })
    )
  },
  /** The removed pins, for clients (`client-role/remote-trash.ts`). Entries are encoded as in `state/removed-pin.ts`. */
  /** The operations of `VersionStore` and `Follows`, for clients. `json` and the rows are as in the HTTP API. */
  series: {
    list: unary('Series.list', 'member', z.object({ which: z.string() }), z.object({ json: z.string(), index: count })),
    stage: unary(
      'Series.stage',
      'member',
      z.object({ which: z.string(), cid, options: pinOptions, by: asker }),
      seriesPin
    ),
    switchTo: unary(
      'Series.switchTo',
      'member',
      z.object({ which: z.string(), cid, keep: count.max(versionLimits.keep), isRollback: z.boolean(), by: asker }),
      z.object({ json: z.string(), revision: count, index: count })
    ),
    follows: stream('Series.follows', 'member', nothing, z.array(z.string())),
    follow: unary('Series.follow', 'member', z.object({ path: z.string(), options: pinOptions, by: asker }), seriesPin),
    unfollow: unary('Series.unfollow', 'member', z.object({ path: z.string(), by: asker }), z.object({ index: count }))
  },
  trash: {
    /** `last`: only the entries after this ID. */
    list: stream('Trash.list', 'member', trashRequest.extend({ last: z.string().optional() }), z.array(encoded)),
    restore: stream(
      'Trash.restore',
      'member',
      trashRequest,
      z.array(
        z.object({
          cid,
          name: z.string(),
          content: contentState,
          hadExpired: z.boolean(),
          error: z.string(),
          index: count
        })
      )
    ),
    purge: stream('Trash.purge', 'member', trashRequest, z.array(encoded)),
    /** The entries whose content is kept, with shards, and with those that were pinned again. */
    kept: stream('Trash.kept', 'member', nothing, z.array(roots))
  },
  /** The operations of `Servers`, for clients. */
  servers: {
    add: unary('Servers.add', 'member', z.object({ peer: peerId }), nothing),
    /** Lets a peer join a cluster that admits by invitation only. With `storing`, the cluster becomes one. */
    admit: unary(
      'Servers.admit',
      'member',
      z.object({ peer: peerId.optional(), storing: storingCopies.optional() }),
      nothing
    ),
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
  /** `OwnNames`, for clients (`client-role/remote-names.ts`). */
  names: {
    list: stream('Names.list', 'member', nothing, z.array(ownName.extend({ announcement: announcement.optional() }))),
    get: unary('Names.get', 'member', z.object({ which }), ownName),
    create: unary(
      'Names.create',
      'member',
      z.object({ label, keyType: z.enum(['ed25519', 'rsa']).optional(), bits: z.number().optional() }),
      ownName
    ),
    publish: unary(
      'Names.publish',
      'member',
      z.object({
        which,
        value: z.string(),
        ttlMs: z.number().optional(),
        lifetimeMs: z.number().optional(),
        ifValue: z.string().optional()
      }),
      ownName
    ),
    rename: unary('Names.rename', 'member', z.object({ which, label }), ownName),
    remove: unary('Names.remove', 'member', z.object({ which }), ownName),
    importKey: unary('Names.importKey', 'member', z.object({ label, key: keyFile }), ownName),
    restore: unary('Names.restore', 'member', savedName, z.enum(['restored', 'present'])),
    /** Leader only: what it has announced of each name. */
    announcements: stream('Names.announcements', 'server', nothing, z.array(z.tuple([z.string(), announcement])))
  },
  /** `BackupState`, for clients (`client-role/remote-backup-state.ts`), and the services of each node. */
  backup: {
    /** The head, then the records. */
    pinset: stream(
      'Backup.pinset',
      'member',
      nothing,
      z.array(z.union([pinRecord, z.object({ cluster: z.string(), index: count, count, version: z.string() })]))
    ),
    /** Those of the pins that exist. */
    pins: stream('Backup.pins', 'member', z.object({ cids: z.array(cid).max(MAX_CIDS) }), z.array(pinRecord)),
    /** For each pin, the one that the cluster has or why it was refused. Safe to repeat. */
    restorePins: stream(
      'Backup.restorePins',
      'member',
      z.object({ pins: z.array(pinRecord).max(backupLimits.pins) }),
      z.array(z.union([z.object({ pin: pinRecord, isNew: z.boolean() }), z.string()]))
    ),
    tokens: stream('Backup.tokens', 'member', nothing, z.array(tokenRecord)),
    restoreToken: unary(
      'Backup.restoreToken',
      'member',
      z.object({ record: tokenRecord }),
      z.enum(['restored', 'present', 'revoked'])
    ),
    series: stream('Backup.series', 'member', nothing, z.array(z.string())),
    restoreSeries: unary(
      'Backup.restoreSeries',
      'member',
      z.object({ json: z.string().max(backupLimits.seriesBytes), isPartial: z.boolean() }),
      z.array(z.string())
    ),
    services: unary('Backup.services', 'member', nothing, savedServices),
    restoreServices: unary('Backup.restoreServices', 'member', savedServices, z.array(z.string()))
  },
  /** A migration from IPFS Cluster (`move-in/ipfs-cluster/migration.ts`). Only migrated servers answer, and only to peers that were trusted. */
  migration: {
    /** Tells a server which peers the caller waits for, and whether its own pins are in the pinset. */
    exchange: unary(
      'Migration.exchange',
      'member',
      z.object({ peers: progressSchema.shape.peers, hasJoined: z.boolean() }),
      progressSchema
    ),
    /** Leader only: unites a part of the caller's old pinset with that of the cluster. */
    unite: unary(
      'Migration.unite',
      'member',
      z.object({ pins: z.array(pinRecord).max(512) }),
      z.object({ added: count, replaced: count })
    )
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
    /** Queues the unpins of kept content whose entries were purged from the trash. */
    releaseKept: unary('Tracker.releaseKept', 'member', nothing, nothing),
    /** Reads the copy of the called peer, and repairs it if it is damaged (`tracker/copy-checks.ts`). */
    check: unary('Tracker.check', 'member', checkRequest, checkAnswer),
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
    /** Those of the blocks that the IPFS node of the called peer has, each after its position in the request. */
    blocks: stream(
      'Ipfs.blocks',
      'member',
      z.object({ cids: z.array(encoded).max(MAX_CIDS) }),
      z.array(z.tuple([count, encoded]))
    ),
    /** Which of the pins the IPFS node has whole, a letter for each: `r` recursive, `d` direct, `-` not. `retry`: the peer tries the others at once. */
    pinned: unary(
      'Ipfs.pinned',
      'member',
      z.object({ cids: z.array(cid).max(MAX_CIDS), retry: z.boolean() }),
      z.string().max(MAX_CIDS)
    ),
    /** Whether the called peer has all blocks of each root. */
    checkContent: unary(
      'Ipfs.checkContent',
      'member',
      z.object({ roots }),
      z.object({ states: z.array(contentState).max(MAX_ROOTS) })
    ),
    /** The measured sizes of pins that the called peer holds; null for unknown ones (`api/sizes.ts`). */
    sizes: unary(
      'Ipfs.sizes',
      'member',
      z.object({ pins: z.array(z.object({ cid, mode: pinMode })).max(MAX_CIDS) }),
      z.object({ bytes: z.array(count.nullable()).max(MAX_CIDS) })
    ),
    /** The largest pins that the called peer has measured, the largest first. `after`: the last one of the previous answer. */
    largest: unary(
      'Ipfs.largest',
      'member',
      z.object({ limit: z.number().int().min(1).max(MAX_LARGEST), after: measuredPin.optional() }),
      z.object({ pins: z.array(measuredPin).max(MAX_LARGEST), isComplete: z.boolean() })
    ),
    /** The sizes that the root blocks of pins claim, for `rebalance`; 0 for unknown ones. */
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
