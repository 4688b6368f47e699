/**
 * Defines every Prometheus metric of a peer: its name, its description, and how to read its value. `registry.ts` serves
 * the metrics, and `docs/reference/metrics.md` is generated from this table.
 *
 * Names that begin with `ipfscluster_` are taken from IPFS Cluster, so that existing dashboards work. The other names
 * follow the conventions of Prometheus: the unit comes last, and counters end in `_total`.
 */

import type { BackupSchedule } from '@quorate/client'
import type { MirrorStatus, Owner } from '@quorate/client/api'
import { type HistogramSnapshot, peerOf, type RaftMetrics } from '@quorate/raft'

import type { IpfsCounts } from './metered-connector.ts'

/** The data from which the metric values are read when Prometheus requests them. */
export interface Observed {
  readonly raft: RaftMetrics
  readonly ipfs: IpfsCounts
  /** The number of pins in the pinset. */
  readonly pins: number
  /** The number of copies on this peer in each state, from the most recent count. */
  readonly pinStates: PinStates
  readonly peers: number
  /** The number of connected members, including this peer. */
  readonly connectedPeers: number
  /**
   * The latest weight of the disk informer. Undefined before the first measurement, or if no disk informer is
   * configured.
   */
  readonly diskWeight: number | undefined
  /** The status of each mirror. Empty unless this peer is the leader. */
  readonly mirrors: readonly MirrorStatus[]
  /** The owners of the cluster. Empty on a client. */
  readonly owners?: readonly Owner[]
  /** The status of the scheduled backups. Undefined if no server has a backup schedule. */
  readonly backups?:
    | (Pick<BackupSchedule, 'isOverdue' | 'failures' | 'damage' | 'leftOut'> & { readonly ageMs: number | undefined })
    | undefined
}

/** The number of copies on this peer in each of these states. */
export interface PinStates {
  readonly queued: number
  readonly pinning: number
  readonly error: number
}

/** One value of a metric that has labels. */
export interface Labelled {
  readonly labels: Readonly<Record<string, string>>
  readonly value: number
}

interface Described {
  readonly name: string
  readonly help: string
}

export type MetricSpec = Described &
  (
    | { readonly type: 'counter' | 'gauge'; readonly read: (observed: Observed) => number | undefined }
    | {
        readonly type: 'counter' | 'gauge'
        readonly labels: readonly string[]
        readonly readAll: (observed: Observed) => readonly Labelled[]
      }
    | {
        readonly type: 'histogram'
        /** The factor by which the values of the snapshot are multiplied. */
        readonly scale: number
        readonly snapshot: (observed: Observed) => HistogramSnapshot
      }
  )

const single =
  (type: 'counter' | 'gauge') =>
  (name: string, help: string, read: (observed: Observed) => number | undefined): MetricSpec => ({
    type,
    name,
    help,
    read
  })

const gauge = single('gauge')
const counter = single('counter')

type ReadPairs = (observed: Observed) => readonly (readonly [string, number])[]

/** Defines a metric with one label. `read` returns each value of the label with the value of the metric. */
const labelled =
  (type: 'counter' | 'gauge') =>
  (name: string, help: string, label: string, read: ReadPairs): MetricSpec => ({
    type,
    name,
    help,
    labels: [label],
    readAll: (observed) => read(observed).map(([word, value]) => ({ labels: { [label]: word }, value }))
  })
const gaugeBy = labelled('gauge')
const counterBy = labelled('counter')

/** Defines a histogram in seconds from values in milliseconds. */
const seconds = (name: string, help: string, snapshot: (raft: RaftMetrics) => HistogramSnapshot): MetricSpec => ({
  type: 'histogram',
  name,
  help,
  scale: 0.001,
  snapshot: ({ raft }) => snapshot(raft)
})

const sizes: typeof seconds = (...described) => ({ ...seconds(...described), scale: 1 })

const healths = ['good', 'degraded', 'unfit'] as const
const roles = ['follower', 'pre-candidate', 'candidate', 'leader'] as const

const ofMessages = (name: string, help: string, direction: 'sent' | 'received', what: 'count' | 'bytes'): MetricSpec =>
  counterBy(name, help, 'kind', ({ raft }) => Object.entries(raft[direction]).map(([kind, sums]) => [kind, sums[what]]))

const ofFollowers = (name: string, help: string, read: (follower: RaftMetrics['followers'][number]) => number) =>
  gaugeBy(name, help, 'peer', ({ raft }) => raft.followers.map((follower) => [peerOf(follower.id), read(follower)]))

const ofMirrors = (name: string, help: string, read: (mirror: MirrorStatus) => number): MetricSpec =>
  gaugeBy(name, `${help} Only the leader has this metric.`, 'from', ({ mirrors }) =>
    mirrors.map((mirror) => [mirror.from, read(mirror)])
  )

const ofOwners = (name: string, help: string, read: (owner: Owner) => number): MetricSpec =>
  gaugeBy(name, `${help} Only servers have this metric.`, 'owner', ({ owners = [] }) =>
    owners.map((owner) => [owner.name, read(owner)])
  )

export const metricTable: readonly MetricSpec[] = [
  gauge('ipfscluster_pins', 'Pins in the pinset of the cluster.', ({ pins }) => pins),
  gauge('ipfscluster_pins_pin_queued', 'Pins in the queue of this peer.', ({ pinStates }) => pinStates.queued),
  gauge('ipfscluster_pins_pinning', 'Pins whose content this peer is fetching.', ({ pinStates }) => pinStates.pinning),
  gauge(
    'ipfscluster_pins_pin_error',
    'Pins that failed on this peer and wait for a retry.',
    ({ pinStates }) => pinStates.error
  ),
  counter('ipfscluster_pins_pin_add', 'Pin requests to the IPFS node.', ({ ipfs }) => ipfs.pins),
  counter(
    'ipfscluster_pins_pin_add_errors',
    'Pin requests to the IPFS node that failed.',
    ({ ipfs }) => ipfs.pinErrors
  ),
  counter('ipfscluster_blocks_put', 'Requests that store blocks on the IPFS node.', ({ ipfs }) => ipfs.puts),
  counter('ipfscluster_blocks_added', 'Blocks in these requests.', ({ ipfs }) => ipfs.blocks),
  counter('ipfscluster_blocks_added_size', 'Size of these blocks, in bytes.', ({ ipfs }) => ipfs.blockBytes),
  counter('ipfscluster_blocks_put_errors', 'Requests to store blocks that failed.', ({ ipfs }) => ipfs.putErrors),
  gauge(
    'ipfscluster_informer_disk',
    'The last weight of the disk informer: the free bytes, or the used bytes as a negative number.',
    ({ diskWeight }) => diskWeight
  ),

  counter(
    'quorate_dht_announced_total',
    'Blocks that the embedded IPFS node announced to the DHT, so that other nodes find them.',
    ({ ipfs }) => ipfs.announced?.announced ?? 0
  ),
  counter(
    'quorate_dht_announce_errors_total',
    'Blocks whose announcement too few DHT nodes accepted.',
    ({ ipfs }) => ipfs.announced?.failed ?? 0
  ),
  gauge(
    'quorate_dht_sweep_ratio',
    'Progress of the current round of announcements, from 0 to 1. A round starts every 22 hours.',
    ({ ipfs }) => ipfs.announced?.sweepProgress
  ),
  gauge(
    'quorate_dht_found_ratio',
    'The part of a sample of its own records that the embedded IPFS node found in the DHT at its last check, from 0 to 1.',
    ({ ipfs }) => ipfs.announced?.foundRatio
  ),
  gauge(
    'quorate_dht_last_sweep_seconds',
    'Duration of the last complete round of announcements. 0 before the first.',
    ({ ipfs }) => (ipfs.announced === undefined ? undefined : ipfs.announced.lastSweepMs / 1000)
  ),

  gauge('quorate_peers', 'Members of the cluster.', ({ peers }) => peers),
  gauge(
    'quorate_peers_connected',
    'Members connected to this peer, including itself.',
    ({ connectedPeers }) => connectedPeers
  ),

  ofMirrors(
    'quorate_mirror_lag_seconds',
    'For how long another datacenter has had pins that are not copied to this one yet.',
    ({ lagMs }) => lagMs / 1000
  ),
  ofMirrors(
    'quorate_mirror_refused_pins',
    'Pins of another datacenter that this one refuses.',
    ({ refused }) => refused
  ),
  ofMirrors(
    'quorate_mirror_orphaned_pins',
    'Copies of pins that another datacenter has lost in a rebuild, until an operator keeps or releases them.',
    ({ orphaned = 0, decision }) => (decision === undefined ? orphaned : 0)
  ),

  ofOwners(
    'quorate_owner_bytes',
    'The size of the content that counts for the quota of an owner.',
    ({ bytes }) => bytes
  ),
  ofOwners('quorate_owner_quota_bytes', 'The quota of an owner. 0: no limit.', ({ quotaBytes }) => quotaBytes),
  ofOwners('quorate_owner_pins', 'The pins of an owner.', ({ pins }) => pins),
  ofOwners('quorate_owner_max_pins', 'The most pins of an owner. 0: no limit.', ({ maxPins }) => maxPins),

  gauge(
    'quorate_backup_age_seconds',
    'Time since the last good scheduled backup began. Missing until there is one.',
    ({ backups }) => (backups?.ageMs === undefined ? undefined : backups.ageMs / 1000)
  ),
  gauge(
    'quorate_backup_overdue',
    '1 if there has been no good backup for two intervals and a minute. Missing without a schedule.',
    ({ backups }) => backups && Number(backups.isOverdue)
  ),
  gauge(
    'quorate_backup_damaged',
    '1 while a target of the scheduled backups is known to be damaged. Missing without a schedule.',
    ({ backups }) => backups && Number((backups.damage?.length ?? 0) > 0)
  ),
  gauge(
    'quorate_backup_leaves_out',
    '1 if the scheduled backups leave out names, tokens or registered services that the cluster has. Missing without a schedule.',
    ({ backups }) => backups && Number((backups.leftOut?.length ?? 0) > 0)
  ),
  gaugeBy(
    'quorate_backup_failing',
    '1 for the cause with which the last scheduled backup failed: target, content, prune or run.',
    'cause',
    ({ backups }) =>
      backups === undefined
        ? []
        : ['target', 'content', 'prune', 'run'].map((cause) => [cause, Number(backups.failures[0]?.kind === cause)])
  ),

  gaugeBy('quorate_raft_role', '1 for the current role of this peer, 0 for the other roles.', 'role', ({ raft }) =>
    roles.map((role) => [role, role === raft.role ? 1 : 0])
  ),
  gaugeBy(
    'quorate_raft_health',
    '1 for the current health of this peer, which decides whether it should lead, and 0 for the other values.',
    'health',
    ({ raft }) => healths.map((health) => [health, health === raft.health ? 1 : 0])
  ),
  gauge('quorate_raft_feature_level', 'The feature level of the Raft group.', ({ raft }) => raft.level),
  gauge('quorate_raft_term', 'The current Raft term.', ({ raft }) => raft.term),
  gauge('quorate_raft_commit_index', 'Index of the last committed entry.', ({ raft }) => raft.commitIndex),
  gauge(
    'quorate_raft_applied_index',
    'Index of the last entry applied to the pinset.',
    ({ raft }) => raft.appliedIndex
  ),
  gauge(
    'quorate_raft_apply_backlog_entries',
    'Committed entries that are not applied to the pinset yet.',
    ({ raft }) => raft.applyBacklog
  ),
  counter(
    'quorate_raft_elections_started_total',
    'Elections that this peer started.',
    ({ raft }) => raft.elections.started
  ),
  counter('quorate_raft_elections_won_total', 'Elections that this peer won.', ({ raft }) => raft.elections.won),
  counter('quorate_raft_role_changes_total', 'Changes of the role of this peer.', ({ raft }) => raft.roleChanges),
  ofMessages('quorate_raft_messages_sent_total', 'Raft messages sent to other members.', 'sent', 'count'),
  ofMessages('quorate_raft_messages_received_total', 'Raft messages received from other members.', 'received', 'count'),
  ofMessages('quorate_raft_messages_sent_bytes_total', 'Size of the entries in sent messages.', 'sent', 'bytes'),
  ofMessages(
    'quorate_raft_messages_received_bytes_total',
    'Size of the entries in received messages.',
    'received',
    'bytes'
  ),
  counter(
    'quorate_raft_proposals_accepted_total',
    'Commands that this peer appended to the log as leader.',
    ({ raft }) => raft.proposals.accepted
  ),
  counterBy(
    'quorate_raft_proposals_refused_total',
    'Proposals that this peer refused, by reason.',
    'reason',
    ({ raft }) => Object.entries(raft.proposals.refused)
  ),
  seconds(
    'quorate_raft_commit_latency_seconds',
    'Time from the proposal of a command until the leader has applied it.',
    (raft) => raft.commitLatency
  ),
  seconds(
    'quorate_raft_persist_latency_seconds',
    'Duration of a write to the log, including the sync.',
    (raft) => raft.persistLatency
  ),
  sizes('quorate_raft_persist_entries', 'Entries in one write to the log.', (raft) => raft.persistEntries),
  counter(
    'quorate_raft_persisted_bytes_total',
    'Size of all entries written to the log.',
    ({ raft }) => raft.persistBytes
  ),
  gauge(
    'quorate_raft_persist_age_seconds',
    'Time since the current write to the log started. 0 if there is none.',
    ({ raft }) => raft.persistAgeMs / 1000
  ),
  seconds(
    'quorate_raft_apply_latency_seconds',
    'Time to apply a batch of entries to the pinset.',
    (raft) => raft.applyLatency
  ),
  counter(
    'quorate_raft_snapshots_offered_total',
    'Snapshots that this peer offered to other peers.',
    ({ raft }) => raft.snapshots.offered
  ),
  counter(
    'quorate_raft_snapshots_installed_total',
    'Snapshots of other peers that this peer installed.',
    ({ raft }) => raft.snapshots.installed
  ),
  counter(
    'quorate_raft_snapshots_failed_total',
    'Snapshots of other peers that this peer could not install.',
    ({ raft }) => raft.snapshots.failed
  ),
  counter(
    'quorate_raft_snapshot_sent_bytes_total',
    'Size of the sent snapshots.',
    ({ raft }) => raft.snapshots.sentBytes
  ),
  counter(
    'quorate_raft_snapshot_received_bytes_total',
    'Size of the installed snapshots.',
    ({ raft }) => raft.snapshots.receivedBytes
  ),
  counter('quorate_raft_compactions_total', 'Compactions of the log.', ({ raft }) => raft.compactions),
  gauge('quorate_raft_log_entries', 'Entries in the log.', ({ raft }) => raft.logEntries),
  gauge('quorate_raft_log_bytes', 'Size of the entries in the log.', ({ raft }) => raft.logBytes),
  gauge(
    'quorate_raft_oldest_entry_age_seconds',
    'Age of the oldest entry in the log, at most the uptime of this peer.',
    ({ raft }) => raft.oldestEntryAgeMs / 1000
  ),
  counter('quorate_raft_reads_total', 'Requests for linearizable reads.', ({ raft }) => raft.reads),
  seconds(
    'quorate_raft_read_latency_seconds',
    'Time until a linearizable read is confirmed by a quorum.',
    (raft) => raft.readLatency
  ),
  ofFollowers(
    'quorate_raft_follower_lag_entries',
    'On the leader: number of entries that a member still lacks.',
    ({ lagEntries }) => lagEntries
  ),
  ofFollowers(
    'quorate_raft_follower_inflight_messages',
    'On the leader: unanswered messages to a member.',
    ({ inflightMessages }) => inflightMessages
  ),
  ofFollowers(
    'quorate_raft_follower_inflight_bytes',
    'On the leader: size of the unanswered messages to a member.',
    ({ inflightBytes }) => inflightBytes
  ),
  counterBy('quorate_raft_alarms_total', 'Alarms, by code.', 'code', ({ raft }) => Object.entries(raft.alarms)),
  sizes(
    'quorate_raft_inbox_depth',
    'Inputs in the queue of the Raft node when it processes them.',
    (raft) => raft.inboxDepth
  ),
  counter(
    'quorate_raft_inbox_dropped_total',
    'Messages that were dropped because the queue of the Raft node was full.',
    ({ raft }) => raft.inboxDropped
  ),
  seconds(
    'quorate_raft_tick_delay_seconds',
    'Delay of the Raft timer, which shows how long the event loop was blocked.',
    (raft) => raft.tickDelay
  ),
  // Dashboards and alerts that were written for earlier releases may still read this metric.
  gauge('quorate_raft_lease_remaining_seconds', 'Deprecated. Always 0, because each read asks a majority.', () => 0)
]
