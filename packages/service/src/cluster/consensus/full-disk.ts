/**
 * Decides which commands a leader with a full disk still appends to its log. It accepts everything except new pins, so
 * that an operator can remove content and members can restart. Used by `proposer.ts`.
 */

import { errorCode } from '@quorate/base'
import { ApiError } from '@quorate/client/api'
import type { Committed, Raft } from '@quorate/raft'
import type { OpResult } from '../../state/log/ops.ts'
import { decodeOperation } from '../../state/log/read-op.ts'

/** A voter that has not responded for this long is not considered able to take over as leader. */
const SILENT_MS = 2000

/**
 * Proposes an operation on this peer. If the disk is full, an operation that adds no pins is written into the reserved
 * disk space.
 *
 * @throws {ApiError} `disk-full` if the operation adds pins, the disk is full, and no other server can take over as
 *   leader
 * @throws the errors of `Raft.propose`
 */
export async function proposeHere(
  raft: Raft<OpResult>,
  op: Uint8Array,
  signal: AbortSignal
): Promise<Committed<OpResult>> {
  try {
    return await raft.propose(op, { signal })
  } catch (error) {
    if (errorCode(error) !== 'disk-full') throw error
    if (!addsPins(op)) return await raft.propose(op, { signal, usesReserve: true })
    const { role, peers } = raft.status()
    const hasSuccessor = peers.some(
      ({ voter, health, lastContactAgoMs }) => voter && health === 'good' && lastContactAgoMs < SILENT_MS
    )
    // Another server can take over, so the original error is rethrown and the write is retried at the next leader.
    if (role !== 'leader' || hasSuccessor) throw error
    throw new ApiError(
      'disk-full',
      'the disk is full on the leader, and no other server can take over, so new pins are refused. Free some space, for example with `pin rm` and `ipfs gc`. If cluster.keep_removed is set, run `pin purge` before `ipfs gc` to empty the trash',
      { cause: error }
    )
  }
}

function addsPins(op: Uint8Array): boolean {
  const operation = decodeOperation(op)
  // Claims of a sharded root are allowed, because a root claims its already pinned shards as the first step of its
  // removal.
  if (operation.scope?.claimant.startsWith('root:') === true) return false
  if (operation.kind === 'batch') return operation.changes.some(({ kind }) => kind === 'pin')
  return operation.kind === 'pin' || operation.kind === 'owner-claim' || operation.kind === 'reallocate'
}
