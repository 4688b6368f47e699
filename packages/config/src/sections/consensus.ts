/**
 * The `consensus.raft` section of `service.json`. Read by `schema.ts`. The keys are those of IPFS Cluster, except
 * `read_timeout`, `priority` and `bootstrap_expect`.
 */

import type { KeyFault, Values } from '../field.ts'
import { duration, integer, peerIds, requiredPath, text } from '../field-types.ts'
import { deprecatedRaftKeys } from './deprecated.ts'

/**
 * The keys have the same names as in hashicorp/raft, and {@link raftTiming} converts them to the options of
 * `@quorate/raft`. The defaults of `heartbeat_timeout` and `election_timeout` are shorter than IPFS Cluster's 1s, so
 * that a failed leader is replaced in less than a second.
 */
export const raftShape = {
  dataFolder: requiredPath('raft', 'The folder of the Raft log and the snapshots.', { omit: true }),
  initPeerset: peerIds(
    [],
    'The peer IDs of the first members. The list must be the same on all of them; this peer is always included. It has no effect after the cluster has had a leader.'
  ),
  bootstrapExpect: integer(
    0,
    'The number of servers that form the cluster, this one included. Each of them waits until it knows this number of servers, and then they form one cluster. The number must be the same on all of them. 0: this server does not take part. It has no effect after the cluster has had a leader.',
    { min: 0, max: 64, omit: true }
  ),
  waitForLeaderTimeoutMs: duration(
    '15s',
    'How long a write waits for a leader before it fails, and how long the servers of a new cluster wait for each other. A member that restarts waits without a limit.'
  ),
  networkTimeoutMs: duration('10s', 'Exchanges have time limits of their own.', { inert: true }),
  commitRetries: integer(1, 'A write is tried again until `wait_for_leader_timeout`.', { min: 0, inert: true }),
  commitRetryDelayMs: duration('200ms', 'The pauses between such tries grow by themselves.', { inert: true }),
  backupsRotate: integer(
    6,
    'Maximum number of `raft.old.N` backup folders. The oldest is deleted when there are more.',
    {
      min: 1,
      zeroIsDefault: true
    }
  ),
  datastoreNamespace: text('/r', 'The prefix of keys in the datastore.', { inert: true }),
  readTimeoutMs: duration(
    '2s',
    'How long the read of a pin waits for a quorum. After that, this peer answers from its own data, which may be stale (header `X-Quorate-Stale`).'
  ),
  heartbeatTimeoutMs: duration(
    '450ms',
    'Sets how often the leader sends heartbeats: six times in this period. An idle leader sends as few as half as many, but more than three in each `election_timeout`.',
    {
      minMs: 5
    }
  ),
  electionTimeoutMs: duration(
    '450ms',
    'A server that hears from no leader starts an election after this time, or up to twice as long. It must not be below `heartbeat_timeout`.',
    { minMs: 5 }
  ),
  priority: integer(
    0,
    'The preference for this peer as leader. A leader hands leadership over to a peer with a higher priority. Peers with a priority below 0 wait longer before they start an election, but the priority never prevents one.',
    { min: -4, max: 4, omit: true }
  ),
  commitTimeoutMs: duration('50ms', 'The commit index is always sent at once.', { minMs: 1, inert: true }),
  maxAppendEntries: integer(64, 'Messages are bounded by bytes.', { min: 1, max: 1024, inert: true }),
  trailingLogs: integer(
    10240,
    'Number of entries that stay in the log after a snapshot, so that a peer that was down for a short time can catch up without a snapshot.',
    { min: 0 }
  ),
  snapshotIntervalMs: duration('2m0s', 'The state on disk is the snapshot.', { minMs: 5, inert: true }),
  snapshotThreshold: integer(8192, 'The state on disk is the snapshot.', { min: 0, inert: true }),
  leaderLeaseTimeoutMs: duration('500ms', 'A leader that hears from no majority for `election_timeout` steps down.', {
    minMs: 5,
    inert: true
  }),
  ...deprecatedRaftKeys
} as const

/** The values of `consensus.raft`. Durations are in milliseconds, and the folder is an absolute path. */
export type RaftSection = Values<typeof raftShape>

/** Checks rules that involve several keys. */
export function raftRules(raft: RaftSection): readonly KeyFault[] {
  const broken: KeyFault[] = []
  if (raft.electionTimeoutMs < raft.heartbeatTimeoutMs) {
    broken.push({
      key: 'election_timeout',
      reason: `it is ${raft.electionTimeoutMs}ms, and must not be below heartbeat_timeout, ${raft.heartbeatTimeoutMs}ms`
    })
  }
  if (raft.bootstrapExpect > 0 && raft.initPeerset.length > 0) {
    broken.push({
      key: 'bootstrap_expect',
      reason: `it is ${raft.bootstrapExpect}, and init_peerset names the first members already; remove one of the two`
    })
  }
  return broken
}

/**
 * Converts the section to the options of `@quorate/raft`.
 *
 * The leader sends six heartbeats per `heartbeat_timeout`, which is one every 75 ms by default. `@quorate/raft`
 * requires the heartbeat interval to be less than a third of the election timeout. That requirement is always met,
 * because `election_timeout` is never below `heartbeat_timeout`.
 */
export function raftTiming(raft: RaftSection): {
  readonly electionTimeoutMs: number
  readonly heartbeatMs: number
  readonly trailingEntries: number
  readonly priority: number
} {
  return {
    electionTimeoutMs: raft.electionTimeoutMs,
    heartbeatMs: Math.max(1, Math.floor(raft.heartbeatTimeoutMs / 6)),
    trailingEntries: raft.trailingLogs,
    priority: raft.priority
  }
}
