/**
 * Records what a server knows about the disk of one member in addition to the member's last report: the copies that
 * the member has been given since then, and the conclusions from comparing its reports. Used by `candidates.ts`.
 */

import type { PeerIdString } from '@quorate/client/api'
import type { PeerMonitor } from '@quorate/ports'

/** The average size of fewer copies than this says too little about the next ones. */
const MIN_SAMPLE = 8

interface Report {
  readonly receivedAtMs: number
  /** NaN if the member did not report it. The same applies to `limitBytes`. */
  readonly usedBytes: number
  readonly limitBytes: number
  /** The number of copies that the member still had to fetch, and the space that it has reserved for them. */
  readonly queued: number
  readonly queuedBytes: number
}

/** Metrics come from other peers, so they may be missing or invalid. */
const finite = (number: number): number => (Number.isFinite(number) ? number : 0)

export class DiskAccount {
  /** The copies that any server has given to the member. Only the differences between members have a meaning. */
  copies = 0
  /** The average size of the copies that arrived between the last two reports, or undefined if too few arrived. */
  recentCopyBytes: number | undefined
  /**
   * How much the storage limit changed between the last two reports. The limit follows the free space of the disk, so
   * it changes when other programs or other peers write to the same disk.
   */
  driftBytes = 0
  /**
   * An estimate of the space taken by uploads that the member has received for other holders. Garbage collection frees
   * this space when the member needs it.
   */
  garbageBytes = 0
  /** Copies that this server has chosen the member for, and that are not in the pinset yet. */
  #pending = 0
  #committedSinceReport = 0
  #passedOnSinceReport = 0
  #report: Report | undefined

  /**
   * Returns the bytes to subtract from the member's reported weight, for the copies that were not on its disk when it
   * reported. The member's own estimate for its queue is replaced, so that one size applies to all members.
   */
  reservedBytes(copyBytes: number): number {
    const { queued = 0, queuedBytes = 0 } = this.#report ?? {}
    return (queued + this.#committedSinceReport + this.#pending) * copyBytes - queuedBytes
  }

  /** The position of the member when equal members take turns. The lowest is next. */
  get turn(): number {
    return this.copies + this.#pending
  }

  /** Notes that this server has chosen the member for a pin, which may be committed later or never. */
  choose(): void {
    this.#pending++
  }

  /** Notes that a copy for the member has entered the pinset, whichever server chose it. */
  commit(): void {
    this.copies++
    this.#committedSinceReport++
    if (this.#pending > 0) this.#pending--
  }

  /** Notes that the member receives an upload of which it is not a holder. */
  passOn(): void {
    this.#passedOnSinceReport++
  }

  /**
   * Reads the member's last report. All disk metrics arrive together, so `copysize` shows whether it is new.
   *
   * @returns whether the report was new
   */
  update(monitor: Pick<PeerMonitor, 'lastOf'>, peer: PeerIdString): boolean {
    const receivedAtMs = monitor.lastOf('copysize', peer)?.receivedAtMs ?? 0
    const before = this.#report
    if (receivedAtMs === before?.receivedAtMs) return false
    const usedBytes = Number(monitor.lastOf('reposize', peer)?.value)
    const free = monitor.lastOf('freespace', peer)
    const freeBytes = Number(free?.value)
    // The member has lowered its weight by its own average size for each pin in its queue (`informers/disk.ts`).
    const queuedBytes = finite(freeBytes - (free?.weight ?? 0))
    const queued = finite(queuedBytes / Number(monitor.lastOf('copysize', peer)?.value))
    const report = { receivedAtMs, usedBytes, limitBytes: usedBytes + freeBytes, queued, queuedBytes }
    if (before !== undefined) {
      const grownBytes = usedBytes - before.usedBytes
      const arrived = this.#committedSinceReport + this.#passedOnSinceReport + before.queued - queued
      const averageBytes = finite(grownBytes / Math.max(1, arrived))
      this.recentCopyBytes = grownBytes >= 0 && arrived >= MIN_SAMPLE ? averageBytes : undefined
      this.driftBytes = finite(Math.abs(report.limitBytes - before.limitBytes))
      // A repository that has shrunk has collected its garbage. The estimate never exceeds the free space, so that a
      // nearly full disk does not pass for an empty one.
      const garbageBytes = this.garbageBytes + Math.min(grownBytes, this.#passedOnSinceReport * averageBytes)
      this.garbageBytes = grownBytes >= 0 ? finite(Math.min(garbageBytes, freeBytes)) : 0
    }
    this.#report = report
    this.#pending = 0
    this.#committedSinceReport = 0
    this.#passedOnSinceReport = 0
    return true
  }
}
