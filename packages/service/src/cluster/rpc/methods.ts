/**
 * The table of the core's calls between peers, with the peers that may make them. Requests and answers are CBOR, and the receiver checks them against
 * the schemas below and in `schemas.ts`. The calls that clients make at servers are in `client-methods.ts`, and each feature
 * declares its own in its `calls.ts`.
 *
 * `open`: any peer that knows the cluster's secret, because a joining peer is not a member yet. `member`: servers and clients. `server`: only
 * members in the current Raft configuration. Members that only store may make only the calls of `allow-lists.ts`.
 */

import * as z from 'zod'
import { proposalSchema } from '../../node/data-folder/group-file.ts'
import { clientMethods } from './client-methods.ts'
import { type RpcMethod, stream, unary } from './method.ts'
import {
  cid,
  contentState,
  count,
  datacenter,
  duplicate,
  encoded,
  followed,
  founding,
  healthMetric,
  joined,
  joiner,
  listedPinInfo,
  MAX_CHECKED_PEERS,
  MAX_CIDS,
  MAX_DISCARDED_BLOCKS,
  MAX_DISCARDED_ROOTS,
  MAX_DUPLICATES,
  MAX_PIN_SIZES,
  MAX_PROPOSED_OPS,
  MAX_ROOTS,
  MAX_SPARED_ROOTS,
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
  pinMode,
  portCheck,
  proposeOutcome,
  raftPeer,
  roots,
  session,
  status,
  statusPage
} from './schemas.ts'

/** In one answer of `Ipfs.largest`. */
export const MAX_LARGEST = 4096

const measuredPin = z.object({ cid, mode: pinMode, bytes: count })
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

export const rpcMethods = {
  peer: {
    /** Describes the called peer. */
    info: unary('Peer.info', 'open', nothing, peerInfo),
    /** Makes a call to a client that the caller is not connected to, and returns the items of its answer (`pass-on.ts`). */
    passOn: stream(
      'Peer.passOn',
      'member',
      { to: peerId, method: z.string().max(64), payload: encoded, timeoutMs: count.max(2 ** 31 - 1) },
      encoded
    ),
    /** Lists connections to other processes with the identity of the caller (`cluster/network/sessions.ts`). */
    duplicates: unary('Peer.duplicates', 'open', { session }, { duplicates: z.array(duplicate).max(MAX_DUPLICATES) })
  },
  cluster: {
    /** Whether the caller is a member, and whether its data is up to date. */
    membership: unary(
      'Cluster.membership',
      'open',
      z.object({ name: nodeName, life: nodeStart.optional() }).nullable(),
      {
        clusterId: z.string(),
        founding,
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
      }
    ),
    /** Exchanges the lists of first members before a new cluster starts. Only a peer that is also starting answers. */
    firstMembers: unary(
      'Cluster.firstMembers',
      'open',
      { voters: z.array(peerId).max(1024) },
      { voters: z.array(peerId).max(1024) }
    ),
    /**
     * Asks a server to form a new cluster with others (`cluster/bootstrap/bootstrap-expect.ts`). `refused`: it never will. `undecided`: it may accept later. `round` is
     * the highest that it knows.
     */
    found: unary('Cluster.found', 'open', proposalSchema, {
      answer: z.enum(['accepted', 'refused', 'undecided']),
      round: z.number().int().nonnegative()
    }),
    /** Adds the caller to the cluster. Returns once the caller is a learner in the committed configuration. */
    join: unary('Cluster.join', 'open', joiner, joined),
    /** Makes the caller a client, or opens a new session for one. Returns the session for its writes. */
    joinClient: unary(
      'Cluster.joinClient',
      'open',
      {
        peername,
        datacenter,
        addresses: multiaddrs,
        process: session,
        holdsPins: z.boolean(),
        returns: z.boolean(),
        /** The caller expects to be a member that only stores. The servers decide whether it is one. */
        onlyStores: z.boolean().optional()
      },
      { session: count }
    ),
    /** For clients: the changes of their pins after a log index, and the members. Does not end. */
    follow: stream(
      'Cluster.follow',
      'member',
      { after: count.optional(), knowsStoring: z.boolean().optional(), takesTokenChanges: z.boolean().optional() },
      followed
    )
  },
  ...clientMethods,
  consensus: {
    /** `Cluster.join`, forwarded to the leader for `peer`. */
    join: unary('Consensus.join', 'server', { peer: peerId, ...joiner }, joined),
    /** Leader only: appends operations (`state/ops.ts`) to the log. Returns the index and result of each, or why it failed. */
    propose: unary(
      'Consensus.propose',
      'server',
      { ops: z.array(encoded).max(MAX_PROPOSED_OPS) },
      { outcomes: z.array(proposeOutcome) }
    ),
    addPeer: unary('Consensus.addPeer', 'server', { peer: peerId }, nothing),
    removePeer: unary('Consensus.removePeer', 'server', { peer: peerId }, nothing),
    /** Leader only: transfers leadership to `to`, or to the voter that can take over soonest. Returns the new leader. */
    transfer: unary('Consensus.transfer', 'server', { to: peerId.optional() }, { leader: peerId }),
    /** The consensus status of the called peer. */
    status: unary('Consensus.status', 'server', nothing, raftPeer)
  },
  tracker: {
    status: unary('Tracker.status', 'member', { cid, isAwaited: z.boolean().optional() }, pinInfo),
    /** Only the statuses of some copies, in their order. */
    statuses: unary(
      'Tracker.statuses',
      'member',
      { cids: z.array(cid).min(1).max(MAX_CIDS) },
      { statuses: z.array(status), ipfsPeerId: z.string().optional(), ipfsPeerAddresses: z.array(z.string()) }
    ),
    statusAll: stream('Tracker.statusAll', 'member', { filter: z.array(status).optional() }, listedPinInfo),
    /** The number of copies in each state. */
    count: unary('Tracker.count', 'member', nothing, z.partialRecord(status, count)),
    /** The number of copies that the peer has to remove, because of any change that was committed before. */
    removals: unary('Tracker.removals', 'member', nothing, { count }),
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
      { filter: z.array(status).optional(), index: count.optional(), after: z.string().optional() },
      statusPage
    ),
    /** Queues the unpins of kept content whose entries were purged from the trash. */
    releaseKept: unary('Tracker.releaseKept', 'member', nothing, nothing),
    /** Reads the copy of the called peer, and repairs it if it is damaged (`pins/tracker/copy-checks.ts`). */
    check: unary('Tracker.check', 'member', checkRequest, checkAnswer),
    recover: unary('Tracker.recover', 'member', { cid }, pinInfo),
    recoverAll: stream('Tracker.recoverAll', 'member', nothing, listedPinInfo)
  },
  monitor: {
    /** Delivers the metrics of the caller. */
    push: unary('Monitor.push', 'member', { metrics: z.array(metric).max(64) }, nothing)
  },
  health: {
    /** The peers and IPFS nodes to which the called peer is connected. */
    links: unary('Health.links', 'member', nothing, {
      cluster: z.array(peerId).max(4096),
      ipfsId: peerId.optional(),
      ipfs: z.array(peerId).max(65536),
      /** The peer knows `Health.check`. Missing in older releases. */
      hasChecks: z.boolean().optional()
    }),
    /** Dials the ports of these members, at the addresses that the called peer knows of them (`cluster/monitor/checks.ts`). */
    check: unary(
      'Health.check',
      'member',
      { peers: z.array(peerId).max(MAX_CHECKED_PEERS), withDatacenters: z.boolean() },
      {
        ports: z.array(portCheck).max(256),
        stalledPins: z.array(z.object({ cid, idleMs: count })).max(MAX_STALLED_PINS),
        anonymousApis: z.array(z.string().max(32)).max(8).optional(),
        pageHosts: z.array(z.string().max(253)).max(64).optional(),
        contentHosts: z.array(z.string().max(253)).max(64).optional(),
        hasFaultyDenylist: z.boolean().optional()
      }
    ),
    /** For clients: the alerts, the names of all metrics, and the latest values of one. */
    report: unary(
      'Health.report',
      'member',
      { metric: z.string().max(128).optional() },
      {
        alerts: z.array(healthMetric.extend({ triggeredAtMs: z.number() })),
        names: z.array(z.string()),
        metrics: z.array(healthMetric)
      }
    )
  },
  ipfs: {
    repoGc: stream('Ipfs.repoGc', 'member', nothing, { cid }),
    repoStat: unary('Ipfs.repoStat', 'member', nothing, { repoSizeBytes: count, storageMaxBytes: count }),
    /** Those of the blocks that the IPFS node of the called peer has, each after its position in the request. */
    blocks: stream('Ipfs.blocks', 'member', { cids: z.array(encoded).max(MAX_CIDS) }, z.tuple([count, encoded])),
    /** Which of the pins the IPFS node has whole, a letter for each: `r` recursive, `d` direct, `-` not. `retry`: the peer tries the others at once. */
    pinned: unary(
      'Ipfs.pinned',
      'member',
      { cids: z.array(cid).max(MAX_CIDS), retry: z.boolean() },
      z.string().max(MAX_CIDS)
    ),
    /** Whether the called peer has all blocks of each root. */
    checkContent: unary('Ipfs.checkContent', 'member', { roots }, { states: z.array(contentState).max(MAX_ROOTS) }),
    /** Deletes what owners have left behind (`features/owners/discard.ts`). `remaining`: the positions of the roots that the peer still has. */
    discard: unary(
      'Ipfs.discard',
      'server',
      {
        roots: z.array(roots.element).max(MAX_DISCARDED_ROOTS),
        blocks: z.array(encoded).max(MAX_DISCARDED_BLOCKS),
        spared: z.array(roots.element).max(MAX_SPARED_ROOTS)
      },
      { remaining: z.array(count).max(MAX_DISCARDED_ROOTS), canDelete: z.boolean() }
    ),
    /** The measured sizes of pins that the called peer holds; null for unknown ones (`api/operations/sizes.ts`). */
    sizes: unary(
      'Ipfs.sizes',
      'member',
      { pins: z.array(z.object({ cid, mode: pinMode })).max(MAX_CIDS) },
      { bytes: z.array(count.nullable()).max(MAX_CIDS) }
    ),
    /** The largest pins that the called peer has measured, the largest first. `after`: the last one of the previous answer. */
    largest: unary(
      'Ipfs.largest',
      'member',
      { limit: z.number().int().min(1).max(MAX_LARGEST), after: measuredPin.optional() },
      { pins: z.array(measuredPin).max(MAX_LARGEST), isComplete: z.boolean() }
    ),
    /** The sizes that the root blocks of pins claim, for `rebalance`; 0 for unknown ones. */
    pinSizes: unary(
      'Ipfs.pinSizes',
      'member',
      { cids: z.array(cid).max(MAX_PIN_SIZES) },
      { bytes: z.array(count).max(MAX_PIN_SIZES) }
    )
  }
} as const

export type UnaryMethod = RpcMethod<string, 'unary'>
export type StreamMethod = RpcMethod<string, 'stream', z.ZodType, z.ZodType<unknown[]>>
export type RpcRequest<M extends RpcMethod> = z.infer<M['request']>
export type RpcResponse<M extends RpcMethod> = z.infer<M['response']>
