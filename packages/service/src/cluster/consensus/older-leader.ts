/**
 * Takes leadership over from a server whose release has fixed timeouts (decision 0087). That server would lose it at
 * the first slow write or full link, and a planned transfer disturbs less than an election at such a moment.
 */

import { errorMessage, type Logger, Tasks } from '@quorate/base'
import type { GroupMember, PeerIdString } from '@quorate/client/api'
import { type CoreStatus, peerOf } from '@quorate/raft'
import { nameOfPeer } from '../peer-names.ts'

/** The versions before 0.18.0. */
const FIXED_TIMEOUTS = /^0\.(\d|1[0-7])\./
const CHECK_MS = 10_000
/** An upgrade that is under way gets a minute to reach the leader. */
const PATIENT_CHECKS = 6
/** The leader accepts no writes during an attempt. */
const MAX_ATTEMPTS = 5

export interface OlderLeaderComponents {
  readonly status: () => Pick<CoreStatus, 'id' | 'leader' | 'config'>
  readonly members: () => readonly Pick<GroupMember, 'id' | 'build' | 'status'>[]
  readonly askToHandOver: (leader: PeerIdString, signal: AbortSignal) => Promise<unknown>
  readonly logger: Logger
}

/**
 * Watches the leader's version. This server takes over at most once after each start, so it does not keep undoing an
 * operator's choice.
 *
 * @returns a function that stops the watch
 */
export function relieveOlderLeader(components: OlderLeaderComponents): () => Promise<void> {
  const { askToHandOver, logger } = components
  const tasks = new Tasks()
  let [checks, attemptsLeft] = [0, MAX_ATTEMPTS]
  tasks.every(CHECK_MS, async (signal) => {
    const leader = attemptsLeft > 0 ? leaderToRelieve(components) : undefined
    checks = leader === undefined ? 0 : checks + 1
    if (leader === undefined || checks < PATIENT_CHECKS) return
    logger.info(`asking ${nameOfPeer(leader)} to hand leadership over, because it runs an older release`)
    try {
      await askToHandOver(leader, signal)
      attemptsLeft = 0
    } catch (error) {
      attemptsLeft--
      logger.debug(`the leader has not handed over: ${errorMessage(error)}`)
    }
  })
  return () => tasks.stop()
}

/** A majority of older voters could depose any leader, so the newer ones must be the majority. */
function leaderToRelieve({ status, members }: OlderLeaderComponents): PeerIdString | undefined {
  const { id, leader, config } = status()
  if (leader === undefined || leader === id || !config.voters.includes(id)) return undefined
  const voters = new Set(config.voters.map(peerOf))
  const alive = members().filter((member) => voters.has(member.id) && member.status === 'alive')
  const older = alive.filter(({ build }) => FIXED_TIMEOUTS.test(build))
  return alive.length - older.length > voters.size / 2 ? older.find(({ id }) => id === peerOf(leader))?.id : undefined
}
