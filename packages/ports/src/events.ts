/** Interfaces for the stream of cluster events that callers can subscribe to. */

import type { AbortOptions } from '@quorate/base'
import type { EventsQuery, EventType } from '@quorate/client/api'

/** An event as it is sent to a caller. */
export interface SentEvent {
  readonly type: EventType
  /** The `ClusterEvent`, encoded as JSON. */
  readonly data: string
  /** The log index from which a caller that has received this event can resume the stream. */
  readonly index: number | undefined
}

export interface FollowedEvents extends EventsQuery {
  /**
   * If true, a replaced pin is reported as removed only once its replacement has its copies. Mirrors in other
   * datacenters use this.
   */
  readonly withHidden?: boolean | undefined
  /** If true, no event shows a CID of an owner's private content. */
  readonly isBelowAdmin?: boolean | undefined
  /** For 0.26.0: if true, there are no events for new private pins. */
  readonly onlyPublic?: boolean | undefined
}

/** What the cluster did since the previous sample. The charts of the dashboard show these numbers. */
export interface ActivitySample {
  readonly timeMs: number
  readonly pinsPerSecond: number
  /** The average time to commit a change, or null if nothing was committed. */
  readonly commitLatencyMs: number | null
  /** The disk space that the members use together, or null if none has reported it. */
  readonly usedBytes: number | null
}

/** Streams the events of the cluster. Implemented in `service/src/api/events/`. */
export interface ClusterEvents {
  /**
   * Yields batches of events as they happen. While nothing happens, it periodically yields an empty batch. A reader
   * that falls too far behind gets one `restored` event in place of the events that it missed.
   *
   * @param owner - if given, only events about this owner's pins are yielded
   * @throws {ApiError} `too-many-streams` if too many streams are open
   */
  follow(query: FollowedEvents, signal: AbortSignal, owner?: string): AsyncIterable<readonly SentEvent[]>
  /** Returns the samples of the last hour, oldest first. Only operators may see them. */
  activity?(options: AbortOptions): Promise<readonly ActivitySample[]>
}
