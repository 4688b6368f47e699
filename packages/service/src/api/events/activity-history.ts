/**
 * Records the last hour of the cluster's activity in a server's memory, so that the charts of the dashboard are filled
 * as soon as it opens. While no pin changes, taking a sample only reads metrics that the server already has.
 */

import { pause } from '@quorate/base'
import type { PeerIdString, RaftPeer } from '@quorate/client/api'
import type { ActivitySample, ClusterPeer, PinsetChange } from '@quorate/ports'
import { averageCommitMs, readDisks } from './cluster-watch.ts'
import { listedEventOf } from './sent-event.ts'

const INTERVAL_MS = 30_000
const MAX_SAMPLES = 3_600_000 / INTERVAL_MS

export class ActivityHistory {
  readonly #peer: Pick<ClusterPeer, 'health' | 'peers'>
  #samples: readonly ActivitySample[] = []
  /** The commit counters of each server, as they were last read. */
  readonly #commits = new Map<PeerIdString, RaftPeer['commits']>()
  #sinceMs = performance.now()
  #pins = 0
  /** Whether the pinset has changed since the last sample. It starts as true, so that the counters are read once. */
  #hasChanged = true

  constructor(peer: Pick<ClusterPeer, 'health' | 'peers'>) {
    this.#peer = peer
  }

  /** The samples, oldest first. */
  samples(): readonly ActivitySample[] {
    return this.#samples
  }

  /** Counts one change of the pinset. */
  count(change: PinsetChange): void {
    this.#hasChanged = true
    if (change.type === 'restored') return
    if ((change.hidden === undefined ? change : listedEventOf(change))?.type === 'pin') this.#pins++
  }

  /** Takes samples until the signal aborts. A sample that fails is left out. */
  async run(signal: AbortSignal): Promise<void> {
    this.#sinceMs = performance.now()
    do await this.sample(signal).catch(() => undefined)
    while (await pause(INTERVAL_MS, signal, { ref: false }))
  }

  async sample(signal: AbortSignal): Promise<void> {
    const nowMs = performance.now()
    const pinsPerSecond = this.#pins / Math.max(1, (nowMs - this.#sinceMs) / 1000)
    const hasChanged = this.#hasChanged
    this.#sinceMs = nowMs
    this.#pins = 0
    this.#hasChanged = false
    const raft = hasChanged ? await Array.fromAsync(this.#peer.peers.raft({ signal })) : []
    const commitLatencyMs = averageCommitMs(raft, this.#commits) ?? null
    if (hasChanged) this.#commits.clear()
    for (const { id, commits } of raft) this.#commits.set(id, commits)
    const disks = await readDisks(this.#peer.health, signal)
    const usedBytes = disks.size === 0 ? null : disks.values().reduce((sum, disk) => sum + disk.usedBytes, 0)
    const sample = { timeMs: Date.now(), pinsPerSecond, commitLatencyMs, usedBytes }
    this.#samples = [...this.#samples, sample].slice(-MAX_SAMPLES)
  }
}
