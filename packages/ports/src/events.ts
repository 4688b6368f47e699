/** The events that callers follow. */

import type { EventsQuery, EventType } from '@quorate/client/api'

/** An event as it is sent to a caller. */
export interface SentEvent {
  readonly type: EventType
  /** The JSON of a `ClusterEvent`. */
  readonly data: string
  /** Whoever has seen the event can continue after this log index. */
  readonly index: number | undefined
}

export interface FollowedEvents extends EventsQuery {
  /** For mirrors: a replaced pin is not reported as removed until its successor has its copies. */
  readonly withHidden?: boolean | undefined
}

/** What happens in the cluster (`events/`). */
export interface ClusterEvents {
  /**
   * Yields the events as they come, some at a time, and nothing now and then while there are none. A slow reader gets `restored` instead of those that
   * it has missed.
   *
   * @param owner - only the events of this owner's pins
   * @throws {ApiError} `too-many-streams`
   */
  follow(query: FollowedEvents, signal: AbortSignal, owner?: string): AsyncIterable<readonly SentEvent[]>
}
