/** Converts changes of the pinset to events. The event streams of the operators and of owners share this code. */

import { type ClusterEvent, clusterEventCodec, encodeJson } from '@quorate/client/api'
import type { PinsetChange, SentEvent } from '@quorate/ports'

/**
 * After this long without events, a reader is sent an empty block as a keepalive, so that both sides notice a broken
 * connection.
 */
export const SILENCE_MS = 15_000

export function eventOf(change: PinsetChange): ClusterEvent {
  if (change.type === 'pin') return { type: 'pin', pin: change.pin }
  return change.type === 'unpin'
    ? {
        type: 'unpin',
        cid: change.cid,
        name: change.pin.name,
        ...(change.successor && { successor: change.successor })
      }
    : change
}

/**
 * Returns the event that ordinary readers get for a change of a hidden pin, which is a replaced pin that the API does
 * not list. The change that hides the pin is reported as an unpin, and later changes produce no event. Mirrors get the
 * result of `eventOf` instead.
 */
export function listedEventOf(change: Exclude<PinsetChange, { type: 'restored' }>): ClusterEvent | undefined {
  return change.hidden === 'now' ? { type: 'unpin', cid: change.pin.cid, name: change.pin.name } : undefined
}

export const sent = (event: ClusterEvent, index: number | undefined): SentEvent => ({
  type: event.type,
  data: encodeJson(clusterEventCodec.encode(event)),
  index
})
