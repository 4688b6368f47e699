/** The rules of consensus: terms and votes, replication, elections, membership. `rules.ts` explains the columns. */

import { type Rule, rule } from './rule.ts'

const terms: readonly Rule[] = [
  rule(
    'Term and vote are written together. A repeated vote request is checked like a new one',
    ['core/state.ts setHardState', 'storage/hard-state.ts write', 'core/election.ts onVoteRequest'],
    ['vote-is-earned-again.txt', 'core/paper-replication.test.ts "§5.4.1"'],
    ['vote-without-recency', 'old-vote-in-new-term']
  ),
  rule(
    'A vote survives a restart, and the step from candidate to follower',
    ['core/roles.ts becomeFollower', 'core/state.ts setHardState'],
    ['vote-survives-a-crash.txt', 'vote-survives-stepping-down.txt'],
    ['vote-not-persisted', 'vote-erased-on-step-down']
  ),
  rule(
    'A message is sent only after everything that it promises is on disk',
    ['core/state.ts send', 'driver/log-writer.ts LogWriter'],
    ['answer-waits-for-the-disk.txt', 'snapshot-answer-waits-for-the-disk.txt', 'driver/log-writer.test.ts'],
    ['ack-before-durable', 'snapshot-acknowledged-early', 'release-before-durable']
  ),
  rule(
    'A new term starts without a vote. Only a response that grants the vote counts as one',
    ['core/roles.ts becomeFollower', 'core/election.ts onVoteResponse'],
    [
      'refusal-is-no-vote.txt',
      'core/paper-elections.test.ts "a leader that receives a higher term becomes a follower"'
    ],
    ['refusal-counted-as-vote']
  ),
  rule(
    'A candidate counts its own vote only after the vote is on disk',
    ['core/election.ts countOwnVote', 'core/state.ts ownVoteDurable'],
    ['own-vote-on-disk-first.txt'],
    ['own-vote-counted-early']
  ),
  rule(
    'The core reads the log in memory. `durableIndex` marks the part on disk, and limits acknowledgements, the leader’s own match index, and applying',
    ['core/log.ts durableIndex', 'core/raft.ts applyCommitted'],
    ['slow-disk-leader.txt'],
    ['apply-before-durable']
  ),
  rule(
    'Every write to the log is synced',
    ['storage/segment-log.ts persist', 'packages/base/src/disk/file-system.ts nodeFileSystem'],
    [
      'storage/stories/acknowledged-is-synced.txt',
      'storage/segment-log.crash.slow.test.ts "keeps everything that was acknowledged, whole, wherever the power fails"'
    ],
    ['never-synced']
  )
]

const replication: readonly Rule[] = [
  rule(
    'A leader commits by counting copies only for entries of its own term',
    ['core/leading.ts advanceCommit'],
    ['figure-8.txt'],
    ['commit-old-term-by-counting']
  ),
  rule(
    'The leader counts its own copy only for entries that are on its disk',
    ['core/leading.ts advanceCommit'],
    ['leader-counts-its-disk.txt', 'driver/driver.slow.test.ts "does not count its own write before it is durable"'],
    ['own-match-at-append']
  ),
  rule(
    'A response proves only what its request has checked, and only in the same term',
    ['core/following.ts acknowledge', 'core/raft.ts answerStale'],
    ['heartbeat-proves-what-it-checked.txt', 'answer-of-an-old-term.txt'],
    ['heartbeat-proves-all', 'answers-of-old-terms-counted']
  ),
  rule(
    'A heartbeat is checked like an AppendEntries request, but never truncates the log',
    ['core/following.ts agreesAtPrevious'],
    ['heartbeat-is-checked.txt'],
    ['heartbeat-unchecked']
  ),
  rule(
    'A follower commits only entries that the current leader has verified',
    ['core/following.ts commitVerified'],
    ['commit-no-further-than-verified.txt'],
    ['commit-past-match']
  ),
  rule(
    '`nextIndex` always stays above `matchIndex`. Finding a conflict takes one message for each term',
    ['core/progress.ts refused', 'core/following.ts refuse'],
    ['late-refusal.txt', 'conflict-hints.txt', 'core/progress.test.ts'],
    ['next-below-match']
  ),
  rule(
    'A completed write makes only its own entries durable. Only one write runs at a time',
    ['core/state.ts truncateLog', 'driver/log-writer.ts LogWriter'],
    ['write-vouches-for-its-own-entries.txt', 'driver/log-writer.test.ts "writes one batch at a time"'],
    ['write-vouches-for-successors']
  ),
  rule(
    'The log is truncated only if it conflicts with that of the leader',
    ['core/following.ts takeEntries'],
    ['old-append-cuts-nothing.txt'],
    ['truncate-on-overlap']
  ),
  rule(
    'Committed entries are never truncated, even if a leader requests it',
    ['core/following.ts newEntryFault', 'core/log.ts truncate'],
    ['committed-entries-are-not-cut.txt', 'core/log.test.ts'],
    ['previous-checked-by-index']
  ),
  rule(
    'Truncating the log and appending to it are one write',
    ['core/state.ts flushPersist', 'storage/segment.ts replayFrame'],
    [
      'storage/stories/cut-and-append-are-one-write.txt',
      'cut-and-append-are-one-write.txt',
      'storage/segment-log.crash.slow.test.ts'
    ],
    ['truncation-not-written', 'ghost-tail']
  ),
  rule(
    'A node that has lost data is reported. It halts neither itself nor others',
    ['core/following.ts commitVerified', 'core/leading.ts reportLostLog'],
    ['wiped-follower.txt', 'commit-within-the-log.txt', 'core/forgetful-peer.test.ts'],
    ['commit-beyond-log']
  ),
  rule(
    'An accepted command always fits into a message',
    ['core/leading.ts propose', 'transport/codec.ts largestMessageBytes', 'transport/libp2p-transport.ts start'],
    [
      'too-large-is-refused.txt',
      'transport/libp2p-transport.slow.test.ts "does not start with limits whose messages it could not carry"',
      'transport/libp2p-transport.slow.test.ts "carries the largest command that it starts with"'
    ],
    ['frame-limit-unchecked']
  )
]

const elections: readonly Rule[] = [
  rule(
    'A partitioned or removed node cannot depose a working leader',
    ['core/election.ts isSticky startPreVote'],
    ['pre-vote-disruption.txt'],
    ['no-pre-vote', 'never-sticky']
  ),
  rule(
    'A leader without a quorum steps down',
    ['core/leading.ts hearsQuorum'],
    ['half-connected-leader.txt'],
    ['no-check-quorum']
  ),
  rule(
    'A pre-vote changes neither the term nor the vote, and its refusal contains the current term. A leadership transfer needs no pre-vote',
    ['core/election.ts onPreVoteRequest onTimeoutNow'],
    ['refused-pre-vote-tells-the-term.txt', 'pre-vote-restarts-no-timer.txt', 'transfer.txt'],
    ['pre-vote-restarts-timer', 'pre-vote-hides-term']
  ),
  rule(
    'A leader steps down if its disk hangs and the disks of the others do not. An unfit leader transfers leadership to a healthy peer, with growing pauses between attempts',
    [
      'core/leading.ts tickLeader diskStepDownReason',
      'core/fitness.ts betterLeader noteHandOver',
      'core/transfer.ts handOver',
      'driver/health.ts HealthMonitor'
    ],
    [
      'slow-disk-leader.txt',
      'all-disks-hang.txt',
      'unfit-leader-hands-over.txt',
      'failed-hand-over.txt',
      'priority-leads.txt',
      'driver/health.test.ts'
    ],
    [
      'stalled-disk-leads',
      'slow-disk-uncompared',
      'unfit-leader-stays',
      'hand-over-to-unfit',
      'hand-over-insists',
      'priority-ignored'
    ]
  ),
  rule(
    'A node does not campaign while its disk hangs. An unhealthy node campaigns later than the others. Neither applies to the only voter of a group',
    ['core/election.ts mayCampaign', 'core/campaign-delay.ts campaignDelayMs', 'core/state.ts isOnlyVoter'],
    ['hanging-disk-does-not-campaign.txt', 'unfit-campaigns-late.txt', 'only-voter-does-not-wait.txt'],
    ['stalled-disk-campaigns', 'eager-campaign', 'only-voter-waits']
  ),
  rule(
    'A follower that was paused catches up without a restart',
    ['core/progress.ts agreed'],
    ['stalled-follower-catches-up.txt'],
    ['window-never-freed']
  ),
  rule(
    'After its own pause, a node does not treat the silence of its peers as a failure. This applies to at most two pauses in a row',
    ['core/stalls.ts restartTimeoutAfterPause restartQuorumWaitAfterPause', 'driver/ticker.ts Ticker'],
    [
      'own-stall-is-no-silence.txt',
      'stalls-are-excused-twice.txt',
      'driver/ticker.test.ts "lets the event loop read the messages that arrived during a pause before it ticks"'
    ],
    ['stall-counted-as-silence', 'stalls-excused-for-ever']
  ),
  rule(
    'A learner answers vote requests, but never campaigns',
    ['core/election.ts onVoteRequest mayCampaign'],
    ['learner-votes.txt', 'learner-promotion.txt'],
    ['learner-campaigns', 'learner-refuses-vote']
  ),
  rule(
    'A leader limits its uncommitted entries and its unanswered messages. A follower acknowledges only what it can process. Compaction waits while a peer fetches a snapshot',
    [
      'core/leading.ts propose',
      'core/progress.ts Inflight',
      'core/following.ts digestibleIndex',
      'core/snapshots.ts onCompactable'
    ],
    ['intake-is-bounded.txt', 'core/bounds.test.ts', 'core/snapshot-retries.test.ts'],
    ['intake-unlimited']
  )
]

const membership: readonly Rule[] = [
  rule(
    'A membership change waits until the previous one and an entry of the leader’s own term are committed',
    ['core/membership.ts changeBlocker'],
    ['change-waits-for-own-term.txt', 'one-change-at-a-time.txt'],
    ['no-own-term-barrier', 'change-on-uncommitted-config']
  ),
  rule(
    'A configuration takes effect when it is appended, and ends if it is truncated',
    ['core/log.ts append truncate'],
    ['configuration-follows-the-log.txt', 'core/log.test.ts'],
    ['config-at-commit', 'config-kept-by-truncation']
  ),
  rule(
    'The configuration in a snapshot replaces all earlier ones',
    ['core/log.ts reset'],
    ['snapshot-replaces-configurations.txt', 'core/log.test.ts'],
    ['config-kept-by-snapshot']
  ),
  rule(
    'A removed leader commits its removal and then steps down. A node may campaign if it is a voter in any configuration that may be committed',
    ['core/membership.ts leaveIfRemoved', 'core/election.ts mayCampaign'],
    ['removed-leader.txt', 'removed-leader-crashes.txt', 'core/campaign-after-removal.test.ts'],
    ['removed-leader-stays', 'removed-voter-never-campaigns']
  ),
  rule(
    'A joint configuration needs both majorities, and only votes of members count. A promoted learner keeps its replication progress. Any leader can complete a joint change',
    ['core/quorum.ts quorumReached tallyVotes', 'core/membership.ts trackPeers settleMembership'],
    ['both-majorities-elect.txt', 'joint-change.txt', 'core/quorum.test.ts'],
    ['commit-ignores-outgoing', 'election-ignores-outgoing', 'joint-never-left']
  ),
  rule(
    'A node that has lost its data gets a new name. If a removed node joins again, nothing from its earlier membership is used',
    ['transport/node-name.ts', 'core/membership.ts trackPeers', 'packages/service/src/cluster/bootstrap/plan.ts'],
    [
      'member-returns-empty.txt',
      'transport/identity.slow.test.ts',
      'driver/driver.slow.test.ts "accepts a member again that was removed"'
    ],
    ['wiped-under-old-name']
  ),
  rule(
    'A node that reports less data than before is refused, and stops sending messages',
    ['transport/peers-seen.ts objection', 'storage/boot-counter.ts', 'transport/libp2p-transport.ts stopMessages'],
    ['disk-put-back.txt', 'transport/identity.slow.test.ts', 'transport/peers-seen.test.ts'],
    ['rolled-back-under-old-name']
  ),
  rule(
    'Nodes of different clusters exchange no messages. A first configuration is written only to an empty log',
    ['transport/libp2p-transport.ts', 'driver/startup.ts'],
    [
      'transport/hostile-peer.test.ts "is told if it belongs to another cluster"',
      'transport/libp2p-transport.slow.test.ts "ignores a peer of another cluster"',
      'driver/startup.test.ts "writes a first configuration only to an empty log"'
    ],
    'the simulator has one cluster'
  ),
  rule(
    'A node accepts messages only from members. After an absence, it also accepts peers that members have admitted in the meantime',
    ['transport/admission.ts isAdmitted', 'packages/service/src/cluster/consensus/grants.ts'],
    [
      'transport/admission.test.ts',
      'packages/service/test/cluster/consensus/grants.test.ts',
      'test/attacks/consensus.e2e.ts'
    ],
    ['newcomers-refused']
  ),
  rule(
    'A forced recovery creates a new cluster with one voter, and does not change the old one',
    ['driver/recovery.ts foundFromLog', 'packages/service/src/cluster/bootstrap/recover.ts'],
    [
      'driver/recovery.test.ts',
      'packages/service/test/cluster/bootstrap/recover.slow.test.ts',
      'test/e2e/cluster/identity.e2e.ts'
    ],
    'the simulator does not recover a group by force'
  )
]

export const CONSENSUS_RULES: readonly Rule[] = [...terms, ...replication, ...elections, ...membership]
