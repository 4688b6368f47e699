/**
 * The `consensus.raft` section of `service.json`. Read by `schema.ts`. The keys are those of IPFS Cluster, except
 * `read_timeout`, `priority` and `bootstrap_expect`.
 */

import type { KeyFault, Values } from '../field.ts'
import { duration, integer, peerIds, requiredPath, text } from '../field-types.ts'
import { retiredRaftKeys } from './retired-keys.ts'

/**
 * The keys have the same names as in hashicorp/raft, and {@link raftTiming} converts them to the options of
 * `@quorate/raft`. The defaults of `heartbeat_timeout` and `election_timeout` are shorter than IPFS Cluster's 1s, so
 * that a split vote is repeated soon.
 */
export const raftShape = {
  dataFolder: requiredPath('raft', 'The folder that contains the Raft log and snapshots.', { omit: true }),
  initPeerset: peerIds(
    [],
    'The peer IDs of the servers that form a new cluster. All these servers need the same list, but a server may omit its own ID. The key is ignored once the cluster has elected its first leader.'
  ),
  bootstrapExpect: integer(
    0,
    'The number of servers that form a new cluster, including this server. The cluster forms when that many servers have found each other. A server may leave the key unset (0), but all servers that set it must use the same number. You cannot combine this key with `init_peerset`. The key is ignored once the cluster has elected its first leader.',
    { min: 0, max: 64, omit: true }
  ),
  waitForLeaderTimeoutMs: duration(
    '15s',
    'How long a peer waits for the servers to elect a leader. A write, such as adding a pin, fails if there is still no leader after this time. The timeout also applies to the first start of a server with `init_peerset`: the server exits unless a majority of the listed servers becomes available in time. At later starts, the server waits indefinitely. On slow disks and links, the peer waits longer.'
  ),
  networkTimeoutMs: duration('10s', 'Exchanges have time limits of their own.', { inert: true }),
  commitRetries: integer(1, 'A write is tried again until `wait_for_leader_timeout`.', { min: 0, inert: true }),
  commitRetryDelayMs: duration('200ms', 'The pauses between such tries grow by themselves.', { inert: true }),
  backupsRotate: integer(
    6,
    'How many backups of old consensus data (folders named `raft.old.N`) the peer keeps. When there are more, the oldest backup is deleted.',
    {
      min: 1,
      zeroIsDefault: true
    }
  ),
  datastoreNamespace: text('/r', 'The prefix of keys in the datastore.', { inert: true }),
  readTimeoutMs: duration(
    '2s',
    'When a caller reads a pin, the peer first asks a majority of the servers to confirm that its pinset is current. This key sets how long the peer waits for that confirmation. After this timeout, the peer responds from its local data, which may be out of date, and sets the header `X-Quorate-Stale`. On slow disks and links, the peer waits longer.'
  ),
  heartbeatTimeoutMs: duration(
    '450ms',
    'Determines how often the leader sends heartbeats to the other servers. The leader sends six heartbeats in this period, which is one every 75 ms by default. While the cluster is idle, the leader may send only half as many.',
    {
      minMs: 5
    }
  ),
  electionTimeoutMs: duration(
    '450ms',
    'The lower bound of the election timeout, which [grows on slow disks and links](../operate/sizing.md#slow-machines). A server starts an election if the leader is silent for this time, but at least for 3 seconds, plus a random part of the timeout. The value must be at least `heartbeat_timeout`.',
    { minMs: 5 }
  ),
  priority: integer(
    0,
    'How strongly this server is preferred as leader. A leader transfers leadership to a server with a higher priority. A server with a negative priority waits longer before it starts an election, but can still become leader.',
    { min: -4, max: 4, omit: true }
  ),
  commitTimeoutMs: duration('50ms', 'The commit index is always sent at once.', { minMs: 1, inert: true }),
  maxAppendEntries: integer(64, 'Messages are bounded by bytes.', { min: 1, max: 1024, inert: true }),
  trailingLogs: integer(
    10240,
    'How many Raft log entries are kept after a snapshot. A server that was down briefly can catch up from these entries instead of downloading a snapshot.',
    { min: 0 }
  ),
  snapshotIntervalMs: duration('2m0s', 'The state on disk is the snapshot.', { minMs: 5, inert: true }),
  snapshotThreshold: integer(8192, 'The state on disk is the snapshot.', { min: 0, inert: true }),
  leaderLeaseTimeoutMs: duration('500ms', 'A leader that hears from no majority for a few seconds steps down.', {
    minMs: 5,
    inert: true
  }),
  ...retiredRaftKeys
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
