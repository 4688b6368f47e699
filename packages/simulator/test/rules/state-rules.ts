/** The rules of data: snapshots, applying and reading, disks. `rules.ts` explains the columns. */

import { type Rule, rule } from './rule.ts'

const snapshots: readonly Rule[] = [
  rule(
    'A snapshot is installed only if it is ahead of the node',
    ['core/snapshots.ts onInstallSnapshotRequest', 'core/log.ts reset'],
    ['stale-snapshot.txt'],
    ['stale-snapshot-taken']
  ),
  rule(
    'A compaction or snapshot that completes late, below the current position of the node, has no effect',
    ['core/snapshots.ts onCompactable onSnapshotReady', 'storage/snapshot-files.ts latest'],
    [
      'storage/stories/snapshot-whole-or-not.txt',
      'own-snapshot-ends-late.txt',
      'storage/snapshot-store-suite.ts "returns the newest by index"'
    ],
    ['late-compaction-obeyed']
  ),
  rule(
    'The newest snapshot is the one with the highest index, and is never deleted',
    ['storage/snapshot-files.ts byAge prune'],
    [
      'storage/stories/snapshot-whole-or-not.txt',
      'storage/snapshot-store-suite.ts "returns the newest by index"',
      'storage/snapshot-files.test.ts'
    ],
    ['newest-snapshot-pruned']
  ),
  rule(
    'An incomplete snapshot is ignored',
    ['storage/snapshot-writer.ts commit', 'packages/base/src/disk/file-system.ts writeFileAtomically'],
    [
      'storage/stories/snapshot-whole-or-not.txt',
      'storage/snapshot-files.test.ts "keeps every committed snapshot that was not replaced, whole, wherever the power fails"'
    ],
    ['snapshot-not-synced', 'names-not-synced']
  ),
  rule(
    'Installing a snapshot removes the whole old log. The next start completes an interrupted installation',
    ['core/log.ts reset', 'driver/startup.ts prepareStart'],
    [
      'storage/stories/reset-is-one-step.txt',
      'nothing-stays-beside-a-snapshot.txt',
      'driver/startup.test.ts "finishes an installation"'
    ],
    ['log-kept-by-snapshot', 'log-kept-beside-snapshot']
  )
]

const applying: readonly Rule[] = [
  rule(
    'The state and its applied index are written in one atomic step',
    ['core/log.ts appliedIndex', 'driver/startup.ts'],
    ['applied-once.txt', 'driver/driver.slow.test.ts "applies nothing twice after a crash"'],
    ['applied-twice', 'state-index-apart']
  ),
  rule(
    'A repeated command in a session is applied once, and returns its first result',
    ['sessions/session-table.ts SessionTable', 'packages/service/src/state/log/pin-batch.ts'],
    [
      'sessions/session-table.test.ts',
      'packages/service/test/state/sessions.test.ts',
      'test/e2e/cluster/exactly-once.e2e.ts'
    ],
    ['session-ignored', 'session-not-in-snapshot']
  ),
  rule(
    'All nodes sort names in the same order. Nodes compare digests of their states and detect a wrong one',
    ['core/members.ts byCodeUnits', 'core/digests.ts onDigestReport'],
    ['names-in-one-order.txt', 'wrong-state-is-found.txt', 'core/members.test.ts'],
    ['names-in-own-order', 'digests-not-compared']
  ),
  rule(
    'A new leader answers reads only after it has committed an entry of its own term',
    ['core/reads.ts hasCommittedInTerm addLeaderRead'],
    ['read-before-own-commit.txt'],
    ['read-before-own-commit']
  ),
  rule(
    'A response confirms only reads that were requested before its heartbeat was sent, and since the last start of the process',
    ['core/reads.ts confirmedPosition', 'core/state.ts followerReads'],
    ['late-answer-to-a-read.txt', 'answer-to-another-question.txt', 'question-of-another-start.txt', 'read-index.txt'],
    ['any-answer-confirms-reads', 'any-answer-ends-question', 'question-numbers-reused']
  ),
  rule(
    'A linearizable read needs a quorum',
    ['core/reads.ts releaseReads'],
    ['no-read-without-a-quorum.txt', 'driver/driver.slow.test.ts "does not confirm a read without a quorum"'],
    ['read-unconfirmed']
  ),
  rule(
    'A caller learns of a commit only after the entry is on disk at a majority, even in a group of one',
    ['core/raft.ts applyCommitted', 'driver/applier.ts'],
    ['only-voter-reads-after-a-crash.txt', 'driver/driver.slow.test.ts'],
    ['answers-before-applied']
  )
]

const disks: readonly Rule[] = [
  rule(
    'After a failed write, a node writes nothing more. Data that is read at the start counts only after it was synced again',
    ['driver/log-writer.ts LogWriter', 'storage/segment-log.ts #fail'],
    [
      'storage/stories/first-failure-is-the-last.txt',
      'driver/log-writer.test.ts "sends no messages after a write has failed"',
      'storage/segment-log.crash.slow.test.ts "refuses everything after a failed write or sync"'
    ],
    ['failed-sync-retried', 'page-cache-trusted']
  ),
  rule(
    'A gap in the log is treated as damage, never as the end of the log',
    ['storage/log-reader.ts readLog'],
    ['storage/stories/damage-is-a-fault.txt', 'storage/segment-log.damage.test.ts', 'damage/damage.scaled.sim.ts'],
    ['hole-read-as-end']
  ),
  rule(
    'There are two copies of term and vote. If both are lost, the node does not vote under its old name',
    ['storage/hard-state.ts readHardState'],
    [
      'storage/stories/vote-stands-twice.txt',
      'storage/segment-log.damage.test.ts "keeps the vote when either slot is damaged, and reports it as lost when both are"',
      'driver/repair.test.ts "asks for a new name when both copies of the vote are gone"'
    ],
    ['vote-in-one-slot']
  ),
  rule(
    'Unreadable data that was durable is treated as damage. An interrupted write is dropped',
    ['storage/log-reader.ts readLog', 'driver/repair.ts Repair'],
    [
      'storage/stories/damage-is-a-fault.txt',
      'storage/segment-log.damage.test.ts "treats a last commit with missing bytes as an interrupted write only if no mark includes it"',
      'damage/damage.scaled.sim.ts'
    ],
    ['rot-taken-for-torn-tail']
  ),
  rule(
    'A damaged node neither votes nor leads until its peers have restored its data',
    ['driver/repair.ts Repair', 'driver/healing.ts Healing'],
    ['driver/repair.test.ts', 'damage/damage.scaled.sim.ts'],
    'the core never gets a damaged log: it is repaired first'
  ),
  rule(
    'With a full disk, a node can still vote and compact its log. It refuses proposals and transfers leadership',
    ['packages/base/src/disk/disk-reserve.ts openDiskReserve', 'driver/driver.ts'],
    ['storage/disk-reserve.test.ts'],
    ['full-disk-ignored']
  ),
  rule(
    'The log has separate files, which are only appended to or deleted as a whole. Slow writes reduce the health of a leader',
    ['storage/segment-log.ts compact', 'driver/health.ts HealthMonitor'],
    ['storage/stories/compaction-removes-files.txt', 'driver/health.test.ts', 'slow-disk-leader.txt'],
    'it follows from the structure of the storage'
  ),
  rule(
    'A node rejects files that were copied from another node',
    ['storage/segment.ts decodeSegmentHeader', 'storage/base-file.ts readBase'],
    ['storage/stories/foreign-files.txt', 'storage/segment-log.damage.test.ts "refuses the files of another node"'],
    ['foreign-files-accepted']
  ),
  rule(
    'A node rejects entries that it does not know. New kinds of entries are written only after all members support them',
    ['core/levels.ts settleLevel', 'core/announcements.ts', 'driver/startup.ts requireKnownLevel'],
    ['level-rises-when-all-know.txt', 'no-way-back.txt', 'driver/feature-levels.test.ts'],
    ['level-raised-unasked', 'level-lost-by-compaction']
  ),
  rule(
    'The same seed always gives the same trace, and the simulator finds the planted bugs',
    ['packages/simulator/src/raft/simulate.ts simulate'],
    [
      'packages/simulator/test/simulation/determinism.slow.test.ts',
      'packages/simulator/test/simulation/mutations.sim.ts',
      'core/interaction.test.ts'
    ],
    'it is a property of the simulator'
  )
]

export const STATE_RULES: readonly Rule[] = [...snapshots, ...applying, ...disks]
