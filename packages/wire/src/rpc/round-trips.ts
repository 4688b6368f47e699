/** Measures the round trip to each peer that is called, so that the timeouts of calls allow for a slow link. */

import { BoundedMap } from '@quorate/base'

const MAX_PEERS = 1024
/** A peer that is called is measured at most this often. */
const INTERVAL_MS = 5000
/** A longer delay is an outage, and not a property of the link. */
const LONGEST_MS = 5000
/** The timeouts of callers already allow for round trips up to this length. */
const FAST_MS = 100
/** A call may have to open its stream first, and the peer may have to ask others. */
const ROUND_TRIPS_PER_CALL = 4

interface Measured {
  /** The shorter of the last two samples, so that a single pause of the peer does not count. */
  ms: number
  lastMs: number
  /** Infinite while a measurement runs. */
  nextAtMs: number
}

export class RoundTrips {
  readonly #peers = new BoundedMap<string, Measured>(MAX_PEERS)

  /** Returns 0 if the peer was not measured. */
  msOf(peer: string): number {
    return this.#peers.get(peer)?.ms ?? 0
  }

  /** The time that is added to the timeout of a call. */
  slackMs(peer: string): number {
    return ROUND_TRIPS_PER_CALL * Math.max(0, this.msOf(peer) - FAST_MS)
  }

  /**
   * Begins a measurement if one is due.
   *
   * @param ping - resolves to whether the peer has answered
   */
  update(peer: string, ping: () => Promise<boolean>): void {
    const beganMs = performance.now()
    const known = this.#peers.get(peer) ?? { ms: 0, lastMs: 0, nextAtMs: 0 }
    if (beganMs < known.nextAtMs) return
    this.#peers.set(peer, known)
    known.nextAtMs = Number.POSITIVE_INFINITY
    void ping().then((isAnswered) => {
      known.nextAtMs = 0
      if (!isAnswered) return
      const sampleMs = Math.min(performance.now() - beganMs, LONGEST_MS)
      known.ms = Math.min(sampleMs, known.lastMs)
      known.lastMs = sampleMs
      // A sample that is much longer than the one before is checked at once.
      if (sampleMs > 2 * known.ms + FAST_MS) this.update(peer, ping)
      else known.nextAtMs = performance.now() + INTERVAL_MS
    })
  }
}
