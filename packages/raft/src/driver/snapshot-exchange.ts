/**
 * Carries out the core's effects for snapshots: `need-snapshot` prepares one for a peer, `install-snapshot` replaces
 * log and state by the leader's. `snapshotter.ts` handles the bytes. Created by `parts.ts`.
 */

import { errorMessage } from '@quorate/base'
import type { Input, LogBase, NodeId } from '../core/types.ts'
import type { LogStorage, SnapshotStore, StateMachine } from '../ports.ts'
import type { Applier } from './applier.ts'
import type { LogWriter } from './log-writer.ts'
import type { Meter } from './metrics.ts'
import { restoreFrom, type Snapshotter } from './snapshotter.ts'

export interface SnapshotExchangeInit {
  readonly storage: Pick<LogStorage, 'reset'>
  readonly snapshots: SnapshotStore
  readonly stateMachine: Pick<StateMachine<unknown>, 'restore'>
  readonly snapshotter: Pick<Snapshotter, 'offer' | 'fetch'>
  readonly applier: Pick<Applier<unknown>, 'exclusive'>
  readonly writer: Pick<LogWriter, 'exclusive'>
  readonly meter: Pick<Meter, 'snapshots'>
  readonly input: (input: Input) => void
  /** A snapshot at `base` replaced the state. */
  readonly onRestored: (base: LogBase) => void
  readonly alarm: (code: string, detail: string) => void
  readonly halt: (reason: string) => void
  readonly isStopped: () => boolean
}

export class SnapshotExchange {
  readonly #init: SnapshotExchangeInit
  /** The current installation. The core requests one at a time. */
  #installing: Promise<void> = Promise.resolve()

  constructor(init: SnapshotExchangeInit) {
    this.#init = init
  }

  /** Prepares a snapshot for peers, and tells the core. Never rejects. */
  async offer(): Promise<void> {
    const { snapshotter, meter, input, alarm, isStopped } = this.#init
    try {
      const base = await snapshotter.offer()
      meter.snapshots.offered++
      input({ type: 'snapshot-ready', base })
    } catch (error) {
      // The core gives up on this transfer after a while, and asks again.
      if (!isStopped()) alarm('snapshot-not-made', errorMessage(error))
    }
  }

  /** Fetches the snapshot at `base`, and replaces log and state by it. Never rejects; the core learns the outcome. */
  install(from: NodeId, base: LogBase): Promise<void> {
    this.#installing = this.#install(from, base)
    return this.#installing
  }

  /** Resolves when no snapshot is being installed. */
  idle(): Promise<void> {
    return this.#installing
  }

  async #install(from: NodeId, base: LogBase): Promise<void> {
    const { storage, snapshots, stateMachine, snapshotter, applier, writer } = this.#init
    const { meter, input, onRestored, alarm, halt, isStopped } = this.#init
    try {
      const manifest = await snapshotter.fetch(from, base)
      await applier.exclusive(async () => {
        // Replaces the state first, because only this shows whether the snapshot is valid. After a crash in between,
        // the next start resets the log.
        await restoreFrom(snapshots, manifest, stateMachine)
        await writer
          .exclusive(() => storage.reset(manifest.base))
          .catch((error: unknown) => {
            halt(`The log could not be reset to the snapshot at ${base.index}: ${errorMessage(error)}`)
            throw error
          })
      })
      meter.snapshots.installed++
      meter.snapshots.receivedBytes += manifest.totalBytes
      onRestored(manifest.base)
      await snapshots.prune()
    } catch (error) {
      if (isStopped()) return
      meter.snapshots.failed++
      alarm('snapshot-not-fetched', errorMessage(error))
      input({ type: 'snapshot-failed', index: base.index })
    }
  }
}
