/**
 * Declares the core's calls between peers, and which peers may make each call. Requests and responses are encoded as
 * CBOR. The receiver validates them against the schemas below and in `schemas.ts`. The calls from clients to servers
 * are in `client-methods.ts`, and each feature declares its own calls in its `calls.ts`.
 *
 * Each method has one of three trust levels:
 *
 * - `open`: any peer that knows the cluster secret may call it. This is needed because a joining peer is not a member
 *   yet.
 * - `member`: servers and clients may call it.
 * - `server`: only members of the current Raft configuration may call it.
 *
 * Storing members may make only the calls in `allow-lists.ts`.
 */

import { visibilities } from '@quorate/ipfs'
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

/** Maximum number of pins in one response of `Ipfs.largest`. */
export const MAX_LARGEST = 4096

const measuredPin = z.object({ cid, mode: pinMode, bytes: count })
const checkRequest = z.object({
  cid,
  mode: pinMode,
  /**
   * Why the copy is checked:
   *
   * - `move`: another copy is about to be removed.
   * - `upload`: the same content is being uploaded again.
   * - `shard`: a shard is being uploaded. The copy need not be read unless the peer noticed that it already had some of
   *   its blocks.
   * - `removed`: the peer should take over content that is in the trash.
   * - `peek`: the peer only reports what it already knows, and reads no blocks.
   */
  reason: z.enum(['move', 'upload', 'shard', 'removed', 'peek']),
  /** The result of an earlier check or fetch is reused if it finished at most this long before the call. */
  withinMs: count,
  /**
   * Set if the CID is a version of a tree. Any version from the time `fromMs` on may stand in for it, because a busy
   * tree has a new root before the call arrives.
   */
  tree: z.object({ lineage: z.string().max(64), fromMs: count }).optional()
})
/**
 * The result of checking a copy. After `checking` or `fetching`, the calling peer should ask again. `unread` means that
 * the peer has the pin but was not asked to read its blocks. `detail` explains why the copy is not intact.
 */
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
    /**
     * Asks a server to forward a call to a client that the calling peer is not connected to. Returns the items of that
     * client's response (`pass-on.ts`).
     */
    passOn: stream(
      'Peer.passOn',
      'member',
      { to: peerId, method: z.string().max(64), payload: encoded, timeoutMs: count.max(2 ** 31 - 1) },
      encoded
    ),
    /**
     * Lists the connections to other processes that have the same identity as the calling peer
     * (`cluster/network/sessions.ts`).
     */
    duplicates: unary('Peer.duplicates', 'open', { session }, { duplicates: z.array(duplicate).max(MAX_DUPLICATES) }),
    /** Returns the ID of the called peer's embedded IPFS node, even before that node has started. */
    storedIpfsId: unary('Peer.storedIpfsId', 'open', nothing, { ipfsId: peerId.optional() })
  },
  cluster: {
    /** Returns whether the calling peer is a member, and whether its consensus data is up to date. */
    membership: unary(
      'Cluster.membership',
      'open',
      z.object({ name: nodeName, life: nodeStart.optional() }).nullable(),
      {
        clusterId: z.string(),
        founding,
        /**
         * Whether a leader has confirmed this response, which requires a quorum. An unconfirmed response may be
         * outdated.
         */
        confirmed: z.boolean(),
        member: z.boolean(),
        /** The names of the calling peer in the Raft configuration. A peer has two names while it rejoins. */
        names: z.array(nodeName).max(64),
        /** Whether the calling peer is a client of the cluster. */
        client: z.boolean().optional(),
        /** Whether the calling peer has ever been an active member, under any name. */
        tookPart: z.boolean(),
        /**
         * Set if the calling peer's data must not be used. It explains that log entries which the peer once
         * acknowledged are missing.
         */
        objection: z.string().max(1024).optional(),
        peers: z.array(member)
      }
    ),
    /** Names a running peer that has the same IPFS key as the calling peer, which is about to join. */
    ipfsKeyUser: unary('Cluster.ipfsKeyUser', 'open', { ipfsId: peerId }, { user: peerId.optional() }),
    /** Exchanges the lists of first members before a new cluster starts. Only a peer that is also starting answers. */
    firstMembers: unary(
      'Cluster.firstMembers',
      'open',
      { voters: z.array(peerId).max(1024) },
      { voters: z.array(peerId).max(1024) }
    ),
    /**
     * Asks a server to accept a proposal to form a new cluster (`cluster/bootstrap/bootstrap-expect.ts`). `refused`
     * means that the server will never accept this proposal, and `undecided` that it may accept it later. `round` is
     * the highest round that the server has seen.
     */
    found: unary('Cluster.found', 'open', proposalSchema, {
      answer: z.enum(['accepted', 'refused', 'undecided']),
      round: z.number().int().nonnegative()
    }),
    /**
     * Adds the calling peer to the cluster as a server. Returns once the peer is a learner in the committed Raft
     * configuration.
     */
    join: unary('Cluster.join', 'open', joiner, joined),
    /**
     * Adds the calling peer to the cluster as a client, or opens a new session for an existing client. Returns the
     * session for its writes.
     */
    joinClient: unary(
      'Cluster.joinClient',
      'open',
      {
        peername,
        datacenter,
        addresses: multiaddrs,
        process: session,
        holdsPins: z.boolean(),
        hasKubo: z.boolean().optional(),
        returns: z.boolean(),
        /** The calling peer expects to be a storing member. The servers decide whether it is one. */
        onlyStores: z.boolean().optional()
      },
      { session: count }
    ),
    /**
     * Streams to a client the list of members, and the changes of the client's pins after a log index. The stream does
     * not end.
     */
    follow: stream(
      'Cluster.follow',
      'member',
      {
        after: count.optional(),
        /** For 0.26.0: it refuses a client that does not send `true`. */
        takesTokenChanges: z.boolean().optional()
      },
      followed
    )
  },
  ...clientMethods,
  consensus: {
    /** Forwards a `Cluster.join` request to the leader on behalf of `peer`. */
    join: unary('Consensus.join', 'server', { peer: peerId, ...joiner }, joined),
    /**
     * Leader only: appends operations (`state/log/ops.ts`) to the log. For each operation, it returns the log index and
     * the result, or the reason for the failure.
     */
    propose: unary(
      'Consensus.propose',
      'server',
      { ops: z.array(encoded).max(MAX_PROPOSED_OPS) },
      { outcomes: z.array(proposeOutcome) }
    ),
    addPeer: unary('Consensus.addPeer', 'server', { peer: peerId }, nothing),
    removePeer: unary('Consensus.removePeer', 'server', { peer: peerId }, nothing),
    /**
     * Leader only: transfers leadership to `to`, or to the voter that can take over soonest. Returns the new leader.
     */
    transfer: unary('Consensus.transfer', 'server', { to: peerId.optional() }, { leader: peerId }),
    /** Returns whether the called server has pins of `state import` that it has not committed yet. */
    hasImport: unary('Consensus.hasImport', 'server', nothing, z.boolean()),
    /** The consensus status of the called peer. */
    status: unary('Consensus.status', 'server', nothing, raftPeer)
  },
  tracker: {
    status: unary('Tracker.status', 'member', { cid, isAwaited: z.boolean().optional() }, pinInfo),
    /** Returns only the status values of the given copies, in the order of the request. */
    statuses: unary(
      'Tracker.statuses',
      'member',
      { cids: z.array(cid).min(1).max(MAX_CIDS) },
      { statuses: z.array(status), ipfsPeerId: z.string().optional(), ipfsPeerAddresses: z.array(z.string()) }
    ),
    /** The number of copies in each state. */
    count: unary('Tracker.count', 'member', nothing, z.partialRecord(status, count)),
    /**
     * Returns the number of copies that the peer still has to remove, taking into account every change that was
     * committed before the call.
     */
    removals: unary('Tracker.removals', 'member', nothing, { count, reason: z.string().max(1024).optional() }),
    /**
     * Lists the status of copies in a compact form for long lists: each row is a page with many pins.
     *
     * If `index` is set, the calling peer has the pinset as of that log index, and wants only the copies whose status
     * it cannot derive from the pinset. A peer sends all copies if it does not have the same pinset yet.
     *
     * If `after` is set to the ID of a pin, the list may leave out that pin and all pins before it.
     */
    statusPages: stream(
      'Tracker.statusPages',
      'member',
      { filter: z.array(status).optional(), index: count.optional(), after: z.string().optional() },
      statusPage
    ),
    /** Makes the peer queue the unpinning of kept content whose trash entries have been purged. */
    releaseKept: unary('Tracker.releaseKept', 'member', nothing, nothing),
    /** List and release the pins that nothing explains (`pins/tracker/unexplained.ts`). */
    unexplained: stream(
      'Tracker.unexplained',
      'member',
      nothing,
      z.array(z.object({ cid, mode: pinMode, bytes: count, private: z.boolean().exactOptional() }))
    ),
    release: unary('Tracker.release', 'member', { cids: z.array(cid).max(MAX_ROOTS) }, z.array(cid)),
    /** Reads the copy of the called peer, and repairs it if it is damaged (`pins/tracker/copy-checks.ts`). */
    check: unary('Tracker.check', 'member', checkRequest, checkAnswer),
    recover: unary('Tracker.recover', 'member', { cid }, pinInfo),
    recoverAll: stream('Tracker.recoverAll', 'member', nothing, listedPinInfo)
  },
  monitor: {
    /** Delivers the metrics of the calling peer. With an empty list, a server asks for the called peer's metrics. */
    push: unary('Monitor.push', 'member', { metrics: z.array(metric).max(64) }, nothing)
  },
  health: {
    /** The peers and IPFS nodes to which the called peer is connected. */
    links: unary('Health.links', 'member', nothing, {
      cluster: z.array(peerId).max(4096),
      ipfsId: peerId.optional(),
      ipfs: z.array(peerId).max(65536)
    }),
    /**
     * Makes the called peer dial the ports of the given members, using the addresses that it knows for them
     * (`cluster/monitor/checks.ts`).
     */
    check: unary(
      'Health.check',
      'member',
      { peers: z.array(peerId).max(MAX_CHECKED_PEERS), withDatacenters: z.boolean() },
      {
        ports: z.array(portCheck).max(256),
        stalledPins: z.array(z.object({ cid, idleMs: count })).max(MAX_STALLED_PINS),
        anonymousApis: z.array(z.string().max(32)).max(8),
        pageHosts: z.array(z.string().max(253)).max(64).optional(),
        contentHosts: z.array(z.string().max(253)).max(64).optional(),
        hasFaultyDenylist: z.boolean(),
        settings: z.record(z.string().max(64), z.string().max(64)).optional(),
        failedApis: z.array(z.string().max(32)).max(8),
        syncMs: count.optional(),
        narrowLinks: z.array(peerId).max(MAX_CHECKED_PEERS).optional(),
        roundTrips: z.array(z.object({ peer: peerId, ms: count })).max(MAX_CHECKED_PEERS)
      }
    ),
    /** Gives a client the last hour of the cluster's activity. */
    activity: unary('Health.activity', 'member', nothing, {
      samples: z
        .array(
          z.object({
            timeMs: z.number(),
            pinsPerSecond: z.number(),
            commitLatencyMs: z.number().nullable(),
            usedBytes: z.number().nullable()
          })
        )
        .max(1024)
    }),
    /** Gives a client the alerts, the names of all metrics, and the latest values of the requested metric. */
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
    /** The same as `repoGc`, except that it spares the packs with little garbage. */
    freeSpace: stream('Ipfs.freeSpace', 'member', nothing, { cid }),
    repoStat: unary('Ipfs.repoStat', 'member', nothing, { repoSizeBytes: count, storageMaxBytes: count }),
    /**
     * Returns the requested blocks that the called peer's IPFS node has. Each row is the block's position in the
     * request, followed by its bytes.
     */
    blocks: stream(
      'Ipfs.blocks',
      'member',
      { cids: z.array(encoded).max(MAX_CIDS), onlyPublic: z.boolean().optional() },
      z.tuple([count, encoded])
    ),
    /** Makes the blocks of a public pin public, if the called peer holds them only privately. */
    publish: unary('Ipfs.publish', 'member', { cid }, nothing),
    /** Says how the called peer's IPFS node holds each block. The list is empty if the node is a Kubo. */
    visibility: unary(
      'Ipfs.visibility',
      'member',
      { cids: z.array(cid).max(MAX_CIDS) },
      z.array(z.enum(visibilities)).max(MAX_CIDS)
    ),
    /**
     * Reports which of the CIDs are completely pinned on the IPFS node. The response has one character for each CID:
     * `r` for a recursive pin, `d` for a direct pin, and `-` for not pinned. With `retry`, the peer immediately retries
     * the pins that are incomplete.
     */
    pinned: unary(
      'Ipfs.pinned',
      'member',
      { cids: z.array(cid).max(MAX_CIDS), retry: z.boolean() },
      z.string().max(MAX_CIDS)
    ),
    /** Whether the called peer has all blocks of each root. */
    checkContent: unary('Ipfs.checkContent', 'member', { roots }, { states: z.array(contentState).max(MAX_ROOTS) }),
    /**
     * Deletes content that owners have left behind (`features/owners/discard.ts`). `remaining` lists the positions of
     * the requested roots that the peer still has.
     */
    discard: unary(
      'Ipfs.discard',
      'server',
      {
        roots: z.array(roots.element).max(MAX_DISCARDED_ROOTS),
        blocks: z.array(encoded).max(MAX_DISCARDED_BLOCKS),
        spared: z.array(roots.element).max(MAX_SPARED_ROOTS),
        /** The log index at which `spared` was listed. */
        listedAt: count
      },
      { remaining: z.array(count).max(MAX_DISCARDED_ROOTS), canDelete: z.boolean() }
    ),
    /**
     * Returns the measured sizes of pins that the called peer holds, with null for an unknown size
     * (`api/operations/sizes.ts`).
     */
    sizes: unary(
      'Ipfs.sizes',
      'member',
      { pins: z.array(z.object({ cid, mode: pinMode })).max(MAX_CIDS) },
      { bytes: z.array(count.nullable()).max(MAX_CIDS) }
    ),
    /**
     * Returns the largest pins that the called peer has measured, largest first. To get the next page, set `after` to
     * the last pin of the previous response.
     */
    largest: unary(
      'Ipfs.largest',
      'member',
      { limit: z.number().int().min(1).max(MAX_LARGEST), after: measuredPin.optional() },
      { pins: z.array(measuredPin).max(MAX_LARGEST), isComplete: z.boolean() }
    ),
    /** Returns the size that the root block of each pin declares, or 0 if it is unknown. Used by `rebalance`. */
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
