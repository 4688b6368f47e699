/**
 * Builds the `next` text of a status, which tells the user what will happen next to a copy that is not pinned, when it
 * will happen, and what the user can do. `status.ts` uses it for the copies on this peer, and
 * `pins/status/cluster-status.ts` for peers that do not respond.
 */

import { formatTime, type TrackerStatus } from '@quorate/client/api'
import type { PinProgress } from '@quorate/ipfs'
import { awaitsParts } from '../../state/pins/marks.ts'
import { formatSeconds, type Operation, type TrackerConfig } from './operation.ts'

/** The progress of a running operation. */
export interface Attempt extends PinProgress {
  readonly beganAtMs: number
  readonly lastProgressAtMs: number
}

export interface OperationSituation {
  /** The running attempt, or undefined if the operation is waiting. */
  readonly attempt: Attempt | undefined
  /** Number of pending operations of the same kind (pin or unpin) on this peer, including this operation. */
  readonly waitingCount: number
  readonly ipfsUnavailable: boolean
  readonly config: Pick<TrackerConfig, 'pinTimeoutMs' | 'concurrentPins'>
  readonly nowMs: number
}

/** Describes the next step of a copy with a pending operation. */
export function nextOfOperation(operation: Operation, situation: OperationSituation): string {
  const { attempt, waitingCount, ipfsUnavailable, config, nowMs } = situation
  if (operation.kind === 'pin' && operation.phase === 'queued' && !ipfsUnavailable && awaitsParts(operation.pin, nowMs))
    return 'The peer is waiting for the remaining CAR files of this DAG. Upload them with "add --format car".'
  if (attempt !== undefined) {
    if (operation.kind === 'unpin') return 'The IPFS node is removing the pin.'
    if (attempt.isWaiting === true)
      return 'Pinning continues when the IPFS node has rebuilt its index. Run "workers" to see the progress.'
    const done =
      attempt.blocks === 0
        ? 'The peer is searching for a node that has the content.'
        : `The peer is fetching the content: ${attempt.blocks} blocks, ${attempt.bytes} bytes so far.`
    if (config.pinTimeoutMs === 0) return done
    return `${done} If there is no progress by ${secondOf(attempt.lastProgressAtMs + config.pinTimeoutMs)}, this attempt times out and the peer tries again.`
  }
  if (operation.isErased === true)
    return 'The pin is not retried, because it contains erased content. Remove the pin with "pin rm", or allow the content again with "deny rm".'
  if (ipfsUnavailable)
    return 'The peer will start as soon as its IPFS node responds. Check that the IPFS node is running.'
  const retry = operation.phase === 'error' ? ' Run "recover" to retry now.' : ''
  if (operation.dueAtMs > nowMs) return `The peer will try again at ${secondOf(operation.dueAtMs)}.${retry}`
  const limit = operation.kind === 'pin' ? `, and works on ${config.concurrentPins} at a time` : ''
  const pending = `${waitingCount} pending ${operation.kind}${waitingCount === 1 ? '' : 's'}`
  return `The ${operation.kind} is waiting in the queue. The peer has ${pending}${limit}.${retry}`
}

/** Describes the next step of a copy without a pending operation. */
export function nextOfSettled(status: TrackerStatus): string {
  switch (status) {
    case 'unexpectedly_unpinned':
      return 'The peer will pin the content again when it next checks its IPFS node (pin_recover_interval). Run "recover" to pin it now.'
    case 'cluster_error':
      return 'The status is unknown until the IPFS node responds. Check that the IPFS node is running.'
    case 'remote':
      return 'No action is needed. This pin is allocated to other peers.'
    case 'sharded':
      return 'No action is needed. Each shard of this content has its own pin.'
    case 'unpinned':
      return 'This CID is not in the pinset. Run "pin add" to pin it.'
    default:
      return ''
  }
}

/**
 * Describes the next step of a copy on a peer that does not respond.
 *
 * @param graceMs - how long the peer may be down before its pins move to other peers, or undefined if they never move
 * @param everywhere - true if the pin is allocated to all peers, so that no other peer can take it over
 */
export function nextOfSilentPeer(graceMs: number | undefined, everywhere: boolean): string {
  const known = 'The status is unknown until this peer responds'
  if (everywhere)
    return `${known}. No other peer will take over this copy, because the pin is already allocated to all peers.`
  return graceMs === undefined
    ? `${known}. No other peer will take over this copy, because cluster.disable_repinning is true.`
    : `${known}. Once it has been down for ${formatSeconds(graceMs)}, another peer will take over this copy.`
}

const secondOf = (ms: number): string => formatTime(Math.ceil(ms / 1000) * 1000)
