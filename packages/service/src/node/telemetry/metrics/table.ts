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
  gaugeBy(name, `${help} Only the leader exports this metric.`, 'from', ({ mirrors }) =>
    mirrors.map((mirror) => [mirror.from, read(mirror)])
  )

const ofOwners = (name: string, help: string, read: (owner: Owner) => number): MetricSpec =>
  gaugeBy(name, `${help} Only servers export this metric.`, 'owner', ({ owners = [] }) =>
    owners.map((owner) => [owner.name, read(owner)])
  )

export const metricTable: readonly MetricSpec[] = [
  gauge('ipfscluster_pins', 'Pins in the pinset of the cluster.', ({ pins }) => pins),
  gauge(
    'ipfscluster_pins_pin_queued',
    'Pins that are queued on this peer, whose content it has not started to fetch.',
    ({ pinStates }) => pinStates.queued
  ),
  gauge('ipfscluster_pins_pinning', 'Pins whose content this peer is fetching.', ({ pinStates }) => pinStates.pinning),
  gauge(
    'ipfscluster_pins_pin_error',
    'Pins that failed on this peer and wait for a retry.',
    ({ pinStates }) => pinStates.error
  ),
  counter(
    'ipfscluster_pins_pin_add',
    'Pin requests that this peer has sent to its IPFS node.',
    ({ ipfs }) => ipfs.pins
  ),
  counter(
    'ipfscluster_pins_pin_add_errors',
    'Failed pin requests from this peer to its IPFS node.',
    ({ ipfs }) => ipfs.pinErrors
  ),
  counter(
    'ipfscluster_blocks_put',
    'Requests in which this peer asked its IPFS node to store blocks.',
    ({ ipfs }) => ipfs.puts
  ),
  counter(
    'ipfscluster_blocks_added',
    'Blocks that this peer has sent to its IPFS node for storing.',
    ({ ipfs }) => ipfs.blocks
  ),
  counter(
    'ipfscluster_blocks_added_size',
    'Total size in bytes of the blocks that this peer has sent to its IPFS node for storing.',
    ({ ipfs }) => ipfs.blockBytes
  ),
  counter(
    'ipfscluster_blocks_put_errors',
    'Failed requests from this peer to its IPFS node to store blocks.',
    ({ ipfs }) => ipfs.putErrors
  ),
  gauge(
    'ipfscluster_informer_disk',
    'Free space of the IPFS node in bytes. If informer.disk.metric_type is reposize, the value is instead the used space, as a negative number. Peers with a higher value are preferred for new pins.',
    ({ diskWeight }) => diskWeight
  ),

  counter(
    'quorate_dht_announced_total',
    'Blocks that the embedded IPFS node announced to the DHT, so that other nodes find them.',
    ({ ipfs }) => ipfs.announced?.announced ?? 0
  ),
  counter(
    'quorate_dht_announce_errors_total',
    'Blocks that could not be announced, because too few DHT nodes accepted the provider record.',
    ({ ipfs }) => ipfs.announced?.failed ?? 0
  ),
  gauge(
    'quorate_dht_sweep_ratio',
    'Progress, from 0 to 1, of the current reprovide round. The embedded IPFS node starts a round every 22 hours, to announce its content to the DHT again.',
    ({ ipfs }) => ipfs.announced?.sweepProgress
  ),
  gauge(
    'quorate_dht_found_ratio',
    'The embedded IPFS node looks up a sample of its own provider records in the DHT. The value is the fraction, from 0 to 1, that it found in the last check.',
    ({ ipfs }) => ipfs.announced?.foundRatio
  ),
  gauge(
    'quorate_dht_last_sweep_seconds',
    'Duration of the last complete round of announcing content to the DHT. It is 0 until the first round has finished.',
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
    'How long changes to the pins of another datacenter have been waiting to be mirrored here, or 0 if none are waiting. The label "from" names that datacenter.',
    ({ lagMs }) => lagMs / 1000
  ),
  ofMirrors(
    'quorate_mirror_refused_pins',
    'Pins that a mirror could not add to this datacenter or remove from it, for example because no peer has room.',
    ({ refused }) => refused
  ),
  ofMirrors(
    'quorate_mirror_orphaned_pins',
    'Mirrored pins that the source datacenter lost when it was rebuilt. The value returns to 0 when an operator decides whether this datacenter keeps or removes those pins.',
    ({ orphaned = 0, decision }) => (decision === undefined ? orphaned : 0)
  ),

  ofOwners(
    'quorate_owner_bytes',
    'How much of its quota an owner (a tenant) is using, in bytes.',
    ({ bytes }) => bytes
  ),
  ofOwners(
    'quorate_owner_soft_bytes',
    'The size of the default history of an owner, in bytes. These removed files take disk space, but no quota.',
    ({ softBytes = 0 }) => softBytes
  ),
  ofOwners(
    'quorate_owner_quota_bytes',
    'The quota of an owner in bytes, or 0 if there is no limit.',
    ({ quotaBytes }) => quotaBytes
  ),
  ofOwners('quorate_owner_pins', 'The number of pins that an owner has.', ({ pins }) => pins),
  ofOwners(
    'quorate_owner_max_pins',
    'The maximum number of pins that an owner may have, or 0 if there is no limit.',
    ({ maxPins }) => maxPins
  ),

  gauge(
    'quorate_backup_age_seconds',
    'Time since the start of the last successful scheduled backup. The metric is absent until a backup has succeeded.',
    ({ backups }) => (backups?.ageMs === undefined ? undefined : backups.ageMs / 1000)
  ),
  gauge(
    'quorate_backup_overdue',
    '1 if no scheduled backup has succeeded for two backup intervals plus one minute, otherwise 0. With daily backups, that is 48 hours and 1 minute. The metric is absent if no backups are scheduled.',
    ({ backups }) => backups && Number(backups.isOverdue)
  ),
  gauge(
    'quorate_backup_damaged',
    '1 while a folder or bucket that stores scheduled backups is known to be damaged, otherwise 0. The metric is absent if no backups are scheduled.',
    ({ backups }) => backups && Number((backups.damage?.length ?? 0) > 0)
  ),
  gauge(
    'quorate_backup_leaves_out',
    '1 if the cluster has IPNS names, tokens or registered services that the scheduled backups do not include, otherwise 0. The metric is absent if no backups are scheduled.',
    ({ backups }) => backups && Number((backups.leftOut?.length ?? 0) > 0)
  ),
  gaugeBy(
    'quorate_backup_failing',
    'Why the last scheduled backup failed. There is one series for each cause: target (the folder or bucket is not usable), content (the cluster lacks some content), prune (old backups were not removed) and run (anything else). The series for the cause of the failure is 1, and the others are 0. After a successful backup, all are 0.',
    'cause',
    ({ backups }) =>
      backups === undefined
        ? []
        : ['target', 'content', 'prune', 'run'].map((cause) => [cause, Number(backups.failures[0]?.kind === cause)])
  ),

  gaugeBy(
    'quorate_raft_role',
    'The Raft role of this server: follower, pre-candidate, candidate or leader. The series for the current role is 1, and the others are 0.',
    'role',
    ({ raft }) => roles.map((role) => [role, role === raft.role ? 1 : 0])
  ),
  gaugeBy(
    'quorate_raft_health',
    'The health of this server: good, degraded or unfit. The series for the current health is 1, and the others are 0. Health depends on the delays of the disk and the event loop, and healthier servers are preferred as leader.',
    'health',
    ({ raft }) => healths.map((health) => [health, health === raft.health ? 1 : 0])
  ),
  gauge(
    'quorate_raft_feature_level',
    'The feature level of the cluster, which says which features all servers support. It can rise after an upgrade.',
    ({ raft }) => raft.level
  ),
  gauge('quorate_raft_term', 'The current Raft term.', ({ raft }) => raft.term),
  gauge(
    'quorate_raft_commit_index',
    'Index of the last committed entry of the Raft log.',
    ({ raft }) => raft.commitIndex
  ),
  gauge(
    'quorate_raft_applied_index',
    'Index of the last Raft log entry that this server has applied to the pinset.',
    ({ raft }) => raft.appliedIndex
  ),
  gauge(
    'quorate_raft_apply_backlog_entries',
    'Committed Raft log entries that this server has not applied to the pinset yet.',
    ({ raft }) => raft.applyBacklog
  ),
  counter(
    'quorate_raft_elections_started_total',
    'Elections that this peer started.',
    ({ raft }) => raft.elections.started
  ),
  counter('quorate_raft_elections_won_total', 'Elections that this peer won.', ({ raft }) => raft.elections.won),
  counter(
    'quorate_raft_role_changes_total',
    'Times that this server has changed its Raft role, for example from follower to candidate.',
    ({ raft }) => raft.roleChanges
  ),
  ofMessages('quorate_raft_messages_sent_total', 'Raft messages sent to other members.', 'sent', 'count'),
  ofMessages('quorate_raft_messages_received_total', 'Raft messages received from other members.', 'received', 'count'),
  ofMessages(
    'quorate_raft_messages_sent_bytes_total',
    'Total size of the log entries in the Raft messages that this server has sent.',
    'sent',
    'bytes'
  ),
  ofMessages(
    'quorate_raft_messages_received_bytes_total',
    'Total size of the log entries in the Raft messages that this server has received.',
    'received',
    'bytes'
  ),
  counter(
    'quorate_raft_proposals_accepted_total',
    'Proposed changes that this server, as leader, has appended to the Raft log.',
    ({ raft }) => raft.proposals.accepted
  ),
  counterBy(
    'quorate_raft_proposals_refused_total',
    'Proposed changes that this server has refused to append to the Raft log, by reason.',
    'reason',
    ({ raft }) => Object.entries(raft.proposals.refused)
  ),
  seconds(
    'quorate_raft_commit_latency_seconds',
    'Time from when a change is proposed until the leader has applied it.',
    (raft) => raft.commitLatency
  ),
  seconds(
    'quorate_raft_persist_latency_seconds',
    'Duration of a write to the Raft log, including the sync to disk.',
    (raft) => raft.persistLatency
  ),
  sizes(
    'quorate_raft_persist_entries',
    'Number of entries in each write to the Raft log.',
    (raft) => raft.persistEntries
  ),
  counter(
    'quorate_raft_persisted_bytes_total',
    'Total size of the entries written to the Raft log.',
    ({ raft }) => raft.persistBytes
  ),
  gauge(
    'quorate_raft_persist_age_seconds',
    'Time that the current write to the Raft log has taken so far, or 0 if no write is in progress.',
    ({ raft }) => raft.persistAgeMs / 1000
  ),
  seconds(
    'quorate_raft_apply_latency_seconds',
    'Time to apply a batch of Raft log entries to the pinset.',
    (raft) => raft.applyLatency
  ),
  counter(
    'quorate_raft_snapshots_offered_total',
    'Raft snapshots that this server has offered to other servers, so that they can catch up.',
    ({ raft }) => raft.snapshots.offered
  ),
  counter(
    'quorate_raft_snapshots_installed_total',
    'Raft snapshots that this server has received from other servers and installed.',
    ({ raft }) => raft.snapshots.installed
  ),
  counter(
    'quorate_raft_snapshots_failed_total',
    'Raft snapshots from other servers that this server failed to install.',
    ({ raft }) => raft.snapshots.failed
  ),
  counter(
    'quorate_raft_snapshot_sent_bytes_total',
    'Total size of the Raft snapshots that this server has sent.',
    ({ raft }) => raft.snapshots.sentBytes
  ),
  counter(
    'quorate_raft_snapshot_received_bytes_total',
    'Total size of the Raft snapshots that this server has received and installed.',
    ({ raft }) => raft.snapshots.receivedBytes
  ),
  counter(
    'quorate_raft_compactions_total',
    'Times that this server has compacted the Raft log by deleting old entries.',
    ({ raft }) => raft.compactions
  ),
  gauge('quorate_raft_log_entries', 'Entries currently in the Raft log.', ({ raft }) => raft.logEntries),
  gauge('quorate_raft_log_bytes', 'Total size of the entries currently in the Raft log.', ({ raft }) => raft.logBytes),
  gauge(
    'quorate_raft_oldest_entry_age_seconds',
    'Age of the oldest entry in the Raft log. The value never exceeds the uptime of this server.',
    ({ raft }) => raft.oldestEntryAgeMs / 1000
  ),
  counter(
    'quorate_raft_reads_total',
    'Requests for linearizable reads. In a linearizable read, a majority of the servers confirms that the data is current.',
    ({ raft }) => raft.reads
  ),
  seconds(
    'quorate_raft_read_latency_seconds',
    'Time until a linearizable read is confirmed by a quorum.',
    (raft) => raft.readLatency
  ),
  ofFollowers(
    'quorate_raft_follower_lag_entries',
    'Raft log entries that a follower has not received yet. Only the leader exports this metric.',
    ({ lagEntries }) => lagEntries
  ),
  ofFollowers(
    'quorate_raft_follower_inflight_messages',
    'Raft messages that a follower has not acknowledged yet. Only the leader exports this metric.',
    ({ inflightMessages }) => inflightMessages
  ),
  ofFollowers(
    'quorate_raft_follower_inflight_bytes',
    'Total size of the Raft messages that a follower has not acknowledged yet. Only the leader exports this metric.',
    ({ inflightBytes }) => inflightBytes
  ),
  counterBy(
    'quorate_raft_alarms_total',
    'Consensus problems that need an operator, by alarm code. The log of the peer has the details.',
    'code',
    ({ raft }) => Object.entries(raft.alarms)
  ),
  sizes(
    'quorate_raft_inbox_depth',
    'Length of the queue of messages and other inputs for Raft, measured each time Raft processes the queue.',
    (raft) => raft.inboxDepth
  ),
  counter(
    'quorate_raft_inbox_dropped_total',
    'Raft messages that this server has dropped because its input queue was full.',
    ({ raft }) => raft.inboxDropped
  ),
  seconds(
    'quorate_raft_tick_delay_seconds',
    'Delay of the Raft timer, which shows how long the event loop was blocked.',
    (raft) => raft.tickDelay
  )
]
