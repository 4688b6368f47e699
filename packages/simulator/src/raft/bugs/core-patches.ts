/**
 * Bugs that a test can plant in the consensus core, each as patches of its source text. A simulator that finds nothing
 * proves little unless it also finds bugs that are there. `load-core.ts` applies the patches; the code that ships
 * contains no trace of them. `known-seeds.json` lists which seed finds which bug.
 */

/** One replacement in the text of a file. */
export interface Patch {
  /** A file in `packages/raft/src/core`. */
  readonly file: string
  /** Must occur exactly once in the file. */
  readonly text: string
  readonly replacement: string
}

const patch = (file: string, text: string, replacement: string): Patch => ({ file, text, replacement })
const before = (file: string, text: string, inserted: string): Patch => patch(file, text, inserted + text)
const after = (file: string, text: string, inserted: string): Patch => patch(file, text, text + inserted)

/** The patches of each bug, by name. The comments describe the wrong behaviour. */
export const CORE_PATCHES = {
  /** Votes for a candidate even if its log is less complete (paper §5.4.1). */
  'vote-without-recency': [
    patch('election.ts', 'free && s.log.isUpToDate(message.lastIndex, message.lastTerm)', 'free')
  ],
  /** Keeps the vote of the old term in a new term, where it counts as given. */
  'old-vote-in-new-term': [
    patch('roles.ts', 's.setHardState(term, undefined)', 's.setHardState(term, s.votedFor)'),
    patch(
      'election.ts',
      'free && s.log.isUpToDate(message.lastIndex, message.lastTerm)',
      'free && (s.votedFor === from || s.log.isUpToDate(message.lastIndex, message.lastTerm))'
    )
  ],
  /** Grants a vote from memory, without writing it to disk. */
  'vote-not-persisted': [
    patch(
      'election.ts',
      "s.send(from, { type: 'vote-response', term: s.term, granted })",
      "s.out.push({ type: 'send', to: from, message: { type: 'vote-response', term: s.term, granted } })"
    ),
    patch(
      'state.ts',
      'hardState,\n      truncateFrom:',
      'hardState: hardState && { term, votedFor: votedFor === this.id ? votedFor : undefined },\n      truncateFrom:'
    )
  ],
  /** Forgets the vote of the term when the node steps down within that term. */
  'vote-erased-on-step-down': [
    before('roles.ts', 'if (term > s.term) ', 'if (term <= s.term) s.votedFor = undefined\n  ')
  ],
  /** A follower acknowledges entries before they are durable. */
  'ack-before-durable': [
    patch('following.ts', 'const heartbeat = message.entries.length === 0', 'const heartbeat = false'),
    patch('following.ts', 's.send(to, response, index)', "s.out.push({ type: 'send', to, message: response })")
  ],
  /** A follower acknowledges the entries of a snapshot before they are durable. */
  'snapshot-acknowledged-early': [patch('snapshots.ts', "outcome === 'installed' ? index : 0", '0')],
  /** Counts every answer of the current term as a vote, even a refusal. */
  'refusal-counted-as-vote': [
    patch(
      'election.ts',
      "if (s.role !== 'candidate') return\n  s.votes.set(from, message.granted)",
      "if (s.role !== 'candidate') return\n  s.votes.set(from, true)"
    )
  ],
  /** A candidate counts its own vote before it is durable. */
  'own-vote-counted-early': [
    patch(
      'state.ts',
      'return this.#durableTerm === this.term && this.#durableVote === this.id',
      'return this.votedFor === this.id'
    )
  ],
  /** Applies committed entries before they are on this disk. */
  'apply-before-durable': [
    patch('raft.ts', 'log.commitIndex, log.durableIndex, room', 'log.commitIndex, log.lastIndex, room')
  ],
  /** Commits an entry of an older term by counting its copies (paper figure 8). */
  'commit-old-term-by-counting': [patch('leading.ts', 'if (log.termAt(reached) !== s.term) return\n', '')],
  /** A leader counts its own copy of an entry before it is durable. */
  'own-match-at-append': [patch('leading.ts', 'id === s.id ? log.durableIndex', 'id === s.id ? log.lastIndex')],
  /** Acknowledges the whole log in the answer to a heartbeat, even the part that was not verified. */
  'heartbeat-proves-all': [patch('following.ts', 'Math.min(matchIndex, s.log.durableIndex)', 's.log.durableIndex')],
  /** Counts acknowledgements of an earlier term. */
  'answers-of-old-terms-counted': [
    patch(
      'raft.ts',
      "case 'append-entries-response':\n    case 'pre-vote-request':",
      "case 'append-entries-response':\n      peerAnswered(s, from, message)\n      break\n    case 'pre-vote-request':"
    )
  ],
  /** Does not check a heartbeat against the log. */
  'heartbeat-unchecked': [
    before(
      'following.ts',
      'return s.log.termAt(prevIndex) === prevTerm',
      'if (message.entries.length === 0) return prevIndex <= s.log.lastIndex\n  '
    )
  ],
  /** A follower commits up to its own last entry, instead of up to the last entry that the leader verified. */
  'commit-past-match': [
    patch('following.ts', 'Math.min(leaderCommit, matchIndex)', 'Math.min(leaderCommit, s.log.lastIndex)')
  ],
  /** A late refusal lowers the next entry to send below what is known to match. */
  'next-below-match': [
    after(
      'leading.ts',
      'if (peer.lostLogRefusals === LOST_LOG_REFUSALS) reportLostLog(s, peer)',
      '\n    peer.nextIndex = Math.min(message.index, agreeIndex + 1)'
    )
  ],
  /** A write in progress also confirms the entries that replaced the written ones. */
  'write-vouches-for-successors': [patch('state.ts', '    this.#lowerPending(from - 1)\n', '')],
  /** Every overlapping append truncates the log, even without a conflict. */
  'truncate-on-overlap': [
    before(
      'following.ts',
      'for (const entry of message.entries) takeEntry(s, entry)',
      'if (message.prevIndex < s.log.lastIndex && message.prevIndex >= s.log.commitIndex) s.truncateLog(message.prevIndex + 1)\n  '
    )
  ],
  /** Checks only the index of the entry before an append. */
  'previous-checked-by-index': [
    before('following.ts', 'return s.log.termAt(prevIndex) === prevTerm', 'return prevIndex <= s.log.lastIndex\n  ')
  ],
  /** Truncations are not written to disk. */
  'truncation-not-written': [patch('state.ts', 'truncateFrom: this.#truncateFrom', 'truncateFrom: undefined')],
  /** Uses the leader's commit index even beyond the end of the own log. */
  'commit-beyond-log': [
    before(
      'following.ts',
      's.log.commitIndex = Math.max(s.log.commitIndex, Math.min(',
      's.log.commitIndex = Math.max(s.log.commitIndex, leaderCommit)\n  '
    )
  ],
  /** Campaigns without a pre-vote. */
  'no-pre-vote': [patch('election.ts', 'else startPreVote(s)', 'else startElection(s, false)')],
  /** A node that hears its leader grants votes to others. */
  'never-sticky': [patch('election.ts', 'if (s.leading !== undefined) return true', 'return false')],
  /** A leader without a quorum stays leader. */
  'no-check-quorum': [
    patch('leading.ts', 'if (!hearsQuorum(s, leading)) {', 'if (!hearsQuorum(s, leading) && false) {')
  ],
  /** Granting a pre-vote restarts the election timer. */
  'pre-vote-restarts-timer': [
    before('election.ts', "s.send(from, { type: 'pre-vote-response',", 'if (granted) s.resetElectionDeadline()\n  ')
  ],
  /** A refused pre-vote does not contain the current term. */
  'pre-vote-hides-term': [patch('election.ts', 'term: granted ? message.term : s.term', 'term: message.term')],
  /** A leader whose disk hangs stays leader. */
  'stalled-disk-leads': [before('leading.ts', 'if (diskBehind === undefined || s.nowMs', 'return undefined\n  ')],
  /** A leader whose disk hangs steps down even if the other disks hang too. */
  'slow-disk-uncompared': [
    before(
      'leading.ts',
      'if (diskBehind === undefined || s.nowMs',
      "if (s.diskStalled) return 'a write takes too long'\n  "
    )
  ],
  /** An unfit leader does not hand over. */
  'unfit-leader-stays': [patch('fitness.ts', "const unfit = s.health === 'unfit'", 'const unfit = false')],
  /** Hands leadership over to an unfit voter. */
  'hand-over-to-unfit': [
    patch('fitness.ts', "    if (peer.health === 'unfit') continue\n", ''),
    patch('fitness.ts', "return peer.health === 'good'", 'return true')
  ],
  /** Never ends a transfer of leadership that no caller requested. */
  'hand-over-insists': [
    patch(
      'transfer.ts',
      'ticket === undefined ? OWN_ACCORD_TIMEOUTS',
      'ticket === undefined ? Number.POSITIVE_INFINITY'
    )
  ],
  /** A leader never transfers leadership to a voter of higher priority. */
  'priority-ignored': [
    after('fitness.ts', 'if (unfit) return bestSuccessor(s, leading, ready)', '\n  return undefined')
  ],
  /** A node whose disk hangs campaigns. */
  'stalled-disk-campaigns': [patch('election.ts', 'if (s.diskStalled && !s.isOnlyVoter) return false\n', '')],
  /** The only voter waits before it campaigns. */
  'only-voter-waits': [patch('state.ts', 'return isOnlyVoter(this.log.config.config, this.id)', 'return false')],
  /** A node in poor health, or of low priority, does not wait longer than the others. */
  'eager-campaign': [patch('state.ts', 'if (this.isOnlyVoter) return 0', 'return 0')],
  /** Never frees the window of unanswered messages. */
  'window-never-freed': [
    patch('leading.ts', 'peer.agreed(message.index)', 'peer.matchIndex = Math.max(peer.matchIndex, message.index)')
  ],
  /** After a pause of its own process, a node treats the silence of the others as a failure. */
  'stall-counted-as-silence': [
    patch('raft.ts', 'const stalled = gapMs > s.options.electionTimeoutMs / 2', 'const stalled = false')
  ],
  /** A node restarts its timer after every pause, however many there are. */
  'stalls-excused-for-ever': [
    patch('stalls.ts', 'MAX_TOLERATED_PAUSES = 2', 'MAX_TOLERATED_PAUSES = Number.POSITIVE_INFINITY')
  ],
  /** A node that is not a voter campaigns. */
  'learner-campaigns': [patch('election.ts', 'let placed = log.config', 'return true\n  let placed = log.config')],
  /** A node that believes itself a learner refuses to vote. */
  'learner-refuses-vote': [
    patch(
      'election.ts',
      'free && s.log.isUpToDate(message.lastIndex, message.lastTerm)',
      'free && isVoter(s.log.config.config, s.id) && s.log.isUpToDate(message.lastIndex, message.lastTerm)'
    )
  ],
  /** A leader accepts proposals without a limit. */
  'intake-unlimited': [patch('leading.ts', 'if (unapplied > 0 && (', 'if (false && (')],
  /** Starts a membership change before an entry of the leader's own term is committed. */
  'no-own-term-barrier': [
    patch('membership.ts', '  if (!hasCommittedInTerm(s, leading)) return `', '  if (false) return `')
  ],
  /** Starts a membership change before the previous one is committed. */
  'change-on-uncommitted-config': [
    patch('membership.ts', 'if (index > s.log.commitIndex) return `', 'if (false) return `')
  ],
  /** A configuration becomes active when it is committed, instead of when it is appended. */
  'config-at-commit': [
    patch('log.ts', 'return this.#configs[this.#configs.length - 1]!', 'return this.configAt(this.commitIndex)')
  ],
  /** A configuration stays active after its entry was cut. */
  'config-kept-by-truncation': [
    patch('log.ts', '    while (this.#configs[this.#configs.length - 1]!.index >= from) this.#configs.pop()\n', '')
  ],
  /** After the installation of a snapshot, configurations of the old log stay active. */
  'config-kept-by-snapshot': [
    before(
      'log.ts',
      '    invariant(\n      base.index >= this.commitIndex,',
      '    const later = this.#configs.filter((placed) => placed.index > base.index)\n'
    ),
    patch('log.ts', '    this.#bytes = 0\n', '    this.#configs.push(...later)\n    this.#bytes = 0\n')
  ],
  /** A removed leader stays leader. */
  'removed-leader-stays': [
    patch('membership.ts', 'isVoter(config, s.id)) return\n', 'isVoter(config, s.id) || true) return\n')
  ],
  /** A voter that only an uncommitted entry removes does not campaign. */
  'removed-voter-never-campaigns': [
    before('election.ts', 'let placed = log.config', 'return isVoter(log.config.config, s.id)\n  ')
  ],
  /** In a joint configuration, a majority of the new voters alone commits. */
  'commit-ignores-outgoing': [
    patch('leading.ts', 'quorumReached(log.config.config,', 'quorumReached({ ...log.config.config, outgoing: [] },')
  ],
  /** In a joint configuration, a majority of the new voters alone elects a leader. */
  'election-ignores-outgoing': [
    patch('election.ts', 'tallyVotes(s.log.config.config,', 'tallyVotes({ ...s.log.config.config, outgoing: [] },')
  ],
  /** The leader never leaves a joint configuration. */
  'joint-never-left': [patch('membership.ts', '    appendConfig(s, leading, leaveJoint(config))\n', '')],
  /** Installs a snapshot that is older than the state. */
  'stale-snapshot-taken': [patch('snapshots.ts', '  if (base.index <= log.commitIndex) {', '  if (false) {')],
  /** Compacts the log to an index that is below its base, because the report of the state came late. */
  'late-compaction-obeyed': [
    before(
      'snapshots.ts',
      'if (target <= log.base.index ||',
      "if (index < log.base.index) {\n    s.out.push({ type: 'compact', base: log.compact(target) })\n    return\n  }\n  "
    )
  ],
  /** Entries of the old log stay above an installed snapshot. */
  'log-kept-by-snapshot': [
    patch(
      'log.ts',
      '    )\n    this.#base = base\n    this.#entries = []\n',
      '    )\n    const beyond = base.index - this.#base.index\n    this.#base = base\n    this.#entries = this.#entries.slice(beyond)\n'
    )
  ],
  /** Applies the whole log again after a restart. */
  'applied-twice': [
    patch(
      'log.ts',
      '    this.applyingIndex = appliedIndex\n    this.appliedIndex = appliedIndex\n',
      '    this.applyingIndex = base.index\n    this.appliedIndex = base.index\n'
    )
  ],
  /** A node stores the names of a configuration in a different order than the others. */
  'names-in-own-order': [
    patch(
      'membership.ts',
      'appendConfig(s, leading, next)',
      'appendConfig(s, leading, { ...next, voters: next.voters.toReversed() })'
    )
  ],
  /** A leader does not compare the states of the members. */
  'digests-not-compared': [after('digests.ts', 'function judge(s: CoreState): void {\n', '  return\n')],
  /** A new leader answers reads from the commit index that it had as a follower. */
  'read-before-own-commit': [
    patch(
      'reads.ts',
      'const index = hasCommittedInTerm(s, leading) ? s.log.commitIndex : 0',
      'const index = s.log.commitIndex'
    )
  ],
  /** Any answer of a peer confirms all reads, even those that arrived after the request. */
  'any-answer-confirms-reads': [
    patch('raft.ts', 'Math.max(peer.readPosition, message.readPosition)', 's.leading!.readPosition')
  ],
  /** A follower uses the answer to an earlier request for its current one. */
  'any-answer-ends-question': [
    patch('reads.ts', ' || id > reads.lastId) return', ') return'),
    patch('reads.ts', 'waiting.id <= id', 'waiting.id <= reads.lastId')
  ],
  /** A restarted follower starts to number its requests from 0 again. */
  'question-numbers-reused': [patch('state.ts', '(init.seed >>> 1) * QUESTIONS_PER_START', '0')],
  /** A leader answers reads without asking a quorum whether it still leads. */
  'read-unconfirmed': [
    before('reads.ts', '  return quorumReached(s.log.config.config, (id) =>', '  return leading.readPosition\n')
  ],
  /** Raises the feature level without asking the other members. */
  'level-raised-unasked': [
    patch('levels.ts', '  for (const id of leading.peers.keys()) level =', '  for (const id of []) level =')
  ],
  /** Compaction loses the feature level together with the entry that set it. */
  'level-lost-by-compaction': [patch('log.ts', 'const level = this.levels.at(index)', 'const level = FIRST_LEVEL')]
} as const satisfies Readonly<Record<string, readonly Patch[]>>

export type CoreBug = keyof typeof CORE_PATCHES
