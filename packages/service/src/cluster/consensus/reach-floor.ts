/**
 * For 0.26.0: its leader stays below `MIN_LEVEL` while a server is absent or older, and would replicate commands that
 * such a server cannot apply. So an upgraded server takes leadership over, which raises the level, before it proposes
 * anything. Used by `proposer.ts`.
 */

import { errorMessage } from '@quorate/base'
import { ConsensusUnavailableError, type PeerIdString } from '@quorate/client/api'
import { peerOf, type Raft } from '@quorate/raft'
import { MIN_LEVEL } from '../../state/feature-levels.ts'
import { rpcMethods } from '../rpc/methods.ts'
import type { PeerRpc } from '../rpc/peer-rpc.ts'

type Node = Pick<Raft<unknown>, 'id' | 'status' | 'readBarrier'>

/** A server that knows no committed entry yet begins by opening a session, which every level allows. */
export function isBelowFloor(raft: Node): boolean {
  const { level, commitIndex } = raft.status()
  return level < MIN_LEVEL && commitIndex > 0
}

/** @throws {ConsensusUnavailableError} unless this server was only behind. The write is then retried */
export async function reachFloor(raft: Node, rpc: PeerRpc, leader: PeerIdString, signal: AbortSignal): Promise<void> {
  let outcome = 'this server has taken over'
  try {
    await raft.readBarrier({ signal })
    if (!isBelowFloor(raft)) return
    await rpc.call(leader, rpcMethods.consensus.transfer, { to: peerOf(raft.id) }, { signal })
  } catch (error) {
    outcome = `this server cannot take over: ${errorMessage(error)}`
  }
  throw new ConsensusUnavailableError(`the leader has not reached feature level ${MIN_LEVEL}, and ${outcome}`)
}
