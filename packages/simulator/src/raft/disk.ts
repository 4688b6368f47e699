/**
 * The simulated disk of one node. `image` is durable and survives a crash. Queued writes are lost, and the write under
 * way is cut off at an arbitrary place.
 *
 * It works like the real driver and storage: one write at a time, and all `persist` effects that collect meanwhile
 * become the next write, with one sync (group commit). A write contains the hard state first, then truncations and
 * entries in order, so a write that was cut short is a prefix of that sequence. `node.ts` decides the timing. The
 * judges read the disk, also of nodes that are down.
 */

import type { ClusterConfig, Effect, Entry, HardState, Index, LogBase } from '../../../raft/src/core/types.ts'
import type { StoredSessionRow } from '../../../raft/src/sessions/session-table.ts'
import type { Prng } from '../prng.ts'
import { REGISTERS } from './judges/linearizable.ts'
import { LogImage } from './log-image.ts'

export type PersistEffect = Extract<Effect, { type: 'persist' }>

/** The state of the application: its index, and a digest of all commands up to there, in order. */
export interface StateImage {
  readonly index: Index
  readonly digest: number
  /** The serial number of the latest command for each register. */
  readonly registers: readonly number[]
  /** Whether the state was corrupted. Clients and digest reports then get other values than those above. */
  readonly broken?: boolean
  /** The stored part of the clients' sessions, if there are any. */
  readonly sessions?: readonly StoredSessionRow[] | undefined
}

/** A snapshot: the state at `base.index`, and the base of a log that continues from there. */
export interface SnapshotImage {
  readonly base: LogBase
  readonly digest: number
  readonly registers: readonly number[]
  readonly sessions?: readonly StoredSessionRow[] | undefined
}

export interface DiskImage {
  hardState: HardState
  readonly log: LogImage
  /** The state at the last flush. */
  state: StateImage
  /** The two newest snapshots at most, the older one first. */
  readonly snapshots: SnapshotImage[]
}

export type DiskWrite =
  | { readonly type: 'persist'; readonly effects: readonly PersistEffect[] }
  | { readonly type: 'compact'; readonly base: LogBase }
  | { readonly type: 'install'; readonly snapshot: SnapshotImage }

/** The state in a snapshot. */
export function stateOf({ base, digest, registers, sessions }: SnapshotImage): StateImage {
  return { index: base.index, digest, registers, sessions }
}

export const emptyState = (): StateImage => ({ index: 0, digest: 0, registers: new Array<number>(REGISTERS).fill(0) })

/** The disk of a node that has never run, and knows only this configuration. */
export const emptyDisk = (config: ClusterConfig): DiskImage => ({
  hardState: { term: 0, votedFor: undefined },
  log: new LogImage({ index: 0, term: 0, chain: 0, config }, []),
  state: emptyState(),
  snapshots: []
})

/** The most persist effects in one write. */
const MAX_GROUP = 1024

export class Disk {
  readonly image: DiskImage
  /** The write in progress. */
  current: DiskWrite | undefined
  readonly #queue: (PersistEffect | Exclude<DiskWrite, { type: 'persist' }>)[] = []

  constructor(config: ClusterConfig) {
    this.image = emptyDisk(config)
  }

  enqueue(operation: PersistEffect | Exclude<DiskWrite, { type: 'persist' }>): void {
    this.#queue.push(operation)
  }

  /** Starts the next write if none is in progress and effects are waiting. Returns whether it started one. */
  begin(): boolean {
    if (this.current !== undefined) return false
    const queue = this.#queue
    const first = queue[0]
    if (first === undefined) return false
    if (first.type !== 'persist') {
      queue.shift()
      this.current = first
      return true
    }
    let count = 1
    while (count < queue.length && count < MAX_GROUP && queue[count]?.type === 'persist') count++
    this.current = { type: 'persist', effects: queue.splice(0, count) as PersistEffect[] }
    return true
  }

  /**
   * Completes the write in progress, and applies it to the image.
   *
   * @returns the write, and a fault if the node requested an impossible write
   */
  finish(): { write: DiskWrite; fault: string | undefined } {
    const write = this.current as DiskWrite
    this.current = undefined
    return { write, fault: this.#take(write, Number.POSITIVE_INFINITY) }
  }

  /** Ends the process. Queued writes are lost. Of the write in progress, a random beginning remains. */
  crash(prng: Prng): void {
    this.#queue.length = 0
    const write = this.current
    this.current = undefined
    if (write === undefined) return
    const fate = prng.below(4)
    if (fate === 0) return
    this.#take(write, fate === 1 ? Number.POSITIVE_INFINITY : prng.below(this.#steps(write) + 1))
  }

  #steps(write: DiskWrite): number {
    if (write.type === 'compact') return 1
    if (write.type === 'install') return 3
    let steps = 1
    for (const effect of write.effects) steps += effect.entries.length + (effect.truncateFrom === undefined ? 0 : 1)
    return steps
  }

  /** Applies the first `steps` steps of a write. */
  #take(write: DiskWrite, steps: number): string | undefined {
    if (steps < 1) return undefined
    if (write.type === 'compact') {
      this.image.log.compact(write.base)
      return undefined
    }
    if (write.type === 'install') {
      this.saveSnapshot(write.snapshot)
      if (steps >= 2) this.image.log.reset(write.snapshot.base)
      if (steps >= 3) this.image.state = stateOf(write.snapshot)
      return undefined
    }
    return this.#takePersist(write.effects, steps)
  }

  #takePersist(effects: readonly PersistEffect[], steps: number): string | undefined {
    const { log } = this.image
    let left = steps - 1
    for (const effect of effects) {
      if (effect.hardState !== undefined) this.image.hardState = effect.hardState
    }
    for (const effect of effects) {
      if (effect.truncateFrom !== undefined) {
        if (left-- <= 0) return undefined
        if (!log.truncateFrom(effect.truncateFrom)) {
          return `truncation from ${effect.truncateFrom} reaches below the base at ${log.base.index}`
        }
      }
      for (const entry of effect.entries) {
        if (left-- <= 0) return undefined
        if (!log.append(entry)) return `entry ${entry.index} does not follow the last on disk, ${log.lastIndex}`
      }
    }
    return undefined
  }

  /** A snapshot became durable. */
  saveSnapshot(snapshot: SnapshotImage): void {
    const { snapshots } = this.image
    const newest = snapshots[snapshots.length - 1]
    if (newest !== undefined && newest.base.index >= snapshot.base.index) return
    snapshots.push(snapshot)
    if (snapshots.length > 2) snapshots.shift()
  }

  /** The entries that the node loads at its next start. */
  loadEntries(): Entry[] {
    return this.image.log.entries.slice()
  }
}
