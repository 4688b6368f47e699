/**
 * Builds the `next` text of a status, which tells the user what will happen next to a copy that is not pinned, when it
 * will happen, and what the user can do. `status.ts` uses it for the copies on this peer, and
 * `pins/status/cluster-status.ts` for peers that do not respond.
 */

import { formatTime, type TrackerStatus } from '@quorate/client/api'
import type { PinProgress } from '@quorate/ipfs'
import { awaitsParts } from '../../state/marks.ts'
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
    return 'waits for the other CAR files of this DAG; "add --format car" sends them'
  if (attempt !== undefined) {
    if (operation.kind === 'unpin') return 'the IPFS node is removing the pin'
    if (attempt.isWaiting === true)
      return 'waits until the IPFS node has rebuilt its index; "workers" shows the progress'
    const done =
      attempt.blocks === 0
        ? 'looks for a peer that has the content'
        : `fetches the content: ${attempt.blocks} blocks, ${attempt.bytes} bytes so far`
    if (config.pinTimeoutMs === 0) return done
    return `${done}; without progress, this attempt ends at ${secondOf(attempt.lastProgressAtMs + config.pinTimeoutMs)}, and another follows`
  }
  if (operation.isErased === true)
    return 'nothing: it contains erased content. "pin rm" removes the pin, and after "deny rm" it is tried again'
  if (ipfsUnavailable) return 'starts as soon as the IPFS node answers; check that it runs'
  const retry = operation.phase === 'error' ? '; "recover" tries at once' : ''
  if (operation.dueAtMs > nowMs) return `tries again at ${secondOf(operation.dueAtMs)}${retry}`
  const limit = operation.kind === 'pin' ? ` (${config.concurrentPins} at a time)` : ''
  return `starts when its turn comes: ${waitingCount} ${operation.kind}s wait${limit}${retry}`
}

/** Describes the next step of a copy without a pending operation. */
export function nextOfSettled(status: TrackerStatus): string {
  switch (status) {
    case 'unexpectedly_unpinned':
      return 'is pinned again when it is next compared with the IPFS node (pin_recover_interval); "recover" does it at once'
    case 'cluster_error':
      return 'is known again as soon as the IPFS node answers; check that it runs'
    case 'remote':
      return 'nothing: other peers hold this pin'
    case 'sharded':
      return 'nothing: the parts of this DAG have pins of their own'
    case 'unpinned':
      return 'nothing: it is not in the pinset; "pin add" pins it'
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
  const known = 'is known again when the peer answers'
  if (everywhere) return `${known}. The pin does not move, because it is allocated to all peers`
  return graceMs === undefined
    ? `${known}. No other peer takes over the pin, because cluster.disable_repinning is true`
    : `${known}. When it has been down for ${formatSeconds(graceMs)}, another peer takes over the pin`
}

const secondOf = (ms: number): string => formatTime(Math.ceil(ms / 1000) * 1000)
