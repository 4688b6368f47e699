/** What the streams of the operators and of owners have in common. */

import { type ClusterEvent, clusterEventCodec, encodeJson } from '@quorate/client/api'
import type { PinsetChange, SentEvent } from '@quorate/ports'

/** A reader that hears nothing for this time gets an empty block, so that both sides notice a broken connection. */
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

/** A hidden pin leaves the lists when it is replaced, and nothing that happens to it later is an event. Mirrors get `eventOf` instead. */
export function listedEventOf(change: Exclude<PinsetChange, { type: 'restored' }>): ClusterEvent | undefined {
  return change.hidden === 'now' ? { type: 'unpin', cid: change.pin.cid, name: change.pin.name } : undefined
}

export const sent = (event: ClusterEvent, index: number | undefined): SentEvent => ({
  type: event.type,
  data: encodeJson(clusterEventCodec.encode(event)),
  index
})
