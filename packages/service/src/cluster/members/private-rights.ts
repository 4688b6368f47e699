/**
 * Decides which members may get private content (decision 0108), and keeps the facts for that in their replicated
 * records. `raft-members.ts` puts the result into the list of members, from which all other parts read it.
 */

import { type AbortOptions, errorMessage, type Logger, nextBeat, Tasks } from '@quorate/base'
import { BadRequestError, type NoPrivate, type PeerIdString } from '@quorate/client/api'
import type { Member, Members } from '@quorate/ports'
import type { PeerRecord } from '../../state/access/peer-record.ts'
import type { PinsetState } from '../../state/pinset-state.ts'
import type { RaftConsensus } from '../consensus/raft-consensus.ts'

const RECORD_INTERVAL_MS = 500

function reasonOf({ node, storing }: Member, record: PeerRecord | undefined): NoPrivate | undefined {
  if (node === 'kubo' || node === 'old-release') return node
  return storing !== undefined && record?.allowsPrivate !== true ? 'storing' : undefined
}

/** Sets `noPrivate` and `skipsPrivate`. */
export function withPrivateRights(
  members: readonly Member[],
  records: ReadonlyMap<PeerIdString, PeerRecord>
): readonly Member[] {
  const reasons = members.map((member) => reasonOf(member, records.get(member.id)))
  const hasHolder = members.some(({ holdsPins, storing }, at) => holdsPins && !storing && reasons[at] === undefined)
  return members.map((member, at) => {
    const noPrivate = reasons[at]
    if (noPrivate === undefined) return member
    return { ...member, noPrivate, skipsPrivate: hasHolder || noPrivate !== 'kubo' || member.storing !== undefined }
  })
}

/** Implements `Servers.allowPrivate`. The cluster must have `PRIVACY_LEVEL`. */
export async function commitPrivateAllowed(
  consensus: Pick<RaftConsensus, 'commit'>,
  peerId: PeerIdString,
  isAllowed: boolean,
  call: AbortOptions
): Promise<void> {
  const { result } = await consensus.commit({ kind: 'peer-allow-private', peerId, isAllowed }, call)
  if (!result.ok && result.code !== 'RESULT_GONE') throw new BadRequestError(result.message)
}

export interface NodeRecorderComponents {
  readonly members: Members
  readonly state: Pick<PinsetState, 'policy' | 'peerRecords'>
  readonly consensus: Pick<RaftConsensus, 'commit'>
  readonly isLeader: () => boolean
  readonly logger: Logger
}

/** Lets the leader record which IPFS node each member has, so that every server knows it while the member is down. */
export function recordNodes({ members, state, consensus, isLeader, logger }: NodeRecorderComponents): AsyncDisposable {
  const tasks = new Tasks()
  const record = async (signal: AbortSignal): Promise<void> => {
    for (const { id: peerId, node, status } of members.list()) {
      const stored = state.peerRecords.get(peerId)
      if (status === 'alive' && node !== undefined && stored !== undefined && stored.node !== node)
        await consensus.commit({ kind: 'peer-node', peerId, node }, { signal })
    }
  }
  const report = (error: unknown): void => logger.debug({ error: errorMessage(error) }, 'cannot record a member yet')
  tasks.run(async (signal) => {
    while (await nextBeat(RECORD_INTERVAL_MS, signal))
      if (isLeader() && state.policy() !== undefined) await record(signal).catch(report)
  })
  return { [Symbol.asyncDispose]: () => tasks.stop() }
}
