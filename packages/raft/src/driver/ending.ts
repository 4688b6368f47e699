/**
 * Ends a node: because the application closed it, because of an error that it cannot recover from, or because its state
 * is wrong (`diverged.ts`). In each case the node first stops all activity and fails the waiting calls, then does what
 * takes time. Used by `driver.ts`.
 */

import { errorMessage } from '@quorate/base'
import type { RaftComponents } from '../api.ts'
import { discardState } from './diverged.ts'
import type { Parts } from './parts.ts'

export class Ending<Result> {
  readonly #components: RaftComponents<Result>
  readonly #parts: Parts<Result>
  readonly #dump: (reason: string) => Promise<string>
  #why: string | undefined
  /** The flight record of a halt is being written. Never rejects. */
  #dumping: Promise<void> | undefined
  /** A wrong state is being discarded. Never rejects. */
  #discarding: Promise<void> | undefined
  #closing: Promise<void> | undefined

  /** @param dump - writes the flight record, and returns its place */
  constructor(components: RaftComponents<Result>, parts: Parts<Result>, dump: (reason: string) => Promise<string>) {
    this.#components = components
    this.#parts = parts
    this.#dump = dump
  }

  /** Why the node has stopped; undefined while it runs. */
  get why(): string | undefined {
    return this.#why
  }

  /** Stops permanently. The node sends nothing more. */
  halt(reason: string): void {
    if (this.#why !== undefined) return
    const { transport, disk } = this.#components
    this.#stopHalted(reason)
    void transport.stop().catch(() => {})
    void disk?.stop()
    this.#parts.emitter.emit('halt', { reason })
  }

  /**
   * Halts because the state is wrong. The event `halt` comes only after the state is discarded, because the application
   * may then end the process.
   */
  haltDiverged(detail: string): void {
    const { transport, stateMachine, snapshots, logger } = this.#components
    const { snapshotter, applier, emitter } = this.#parts
    this.#stopHalted(detail)
    const idle = () => Promise.all([transport.stop(), snapshotter.stop(), applier.stop()])
    this.#discarding = discardState({ stateMachine, snapshots, idle }).then(
      () => emitter.emit('halt', { reason: `${detail}; the state was discarded, and the next start rebuilds it` }),
      (error: unknown) => {
        logger?.error(`The wrong state could not be discarded: ${errorMessage(error)}`)
        emitter.emit('halt', { reason: `${detail}, and could not be discarded: ${errorMessage(error)}` })
      }
    )
  }

  /**
   * Resolves when the storage is no longer used and closed. Every call returns the same promise.
   *
   * @param handOver - runs before everything else; never rejects
   */
  close(handOver: (() => Promise<void>) | undefined): Promise<void> {
    this.#closing ??= this.#close(handOver)
    return this.#closing
  }

  async #close(handOver: (() => Promise<void>) | undefined): Promise<void> {
    if (handOver !== undefined) await handOver()
    this.#stop('the node was closed')
    await this.#discarding
    const { transport, storage, disk } = this.#components
    const { snapshotter, applier, writer, exchange } = this.#parts
    // Closes the log even if another part fails, but only when nothing uses the log any more.
    const failures: unknown[] = []
    const ends = [
      () => transport.stop(),
      async () => disk?.stop(),
      () => snapshotter.stop(),
      () => applier.stop(),
      () => writer.idle(),
      // An installation may still be deleting older snapshots.
      () => exchange.idle(),
      () => storage.close()
    ]
    await this.#dumping
    for (const end of ends) await end().catch((error: unknown) => failures.push(error))
    if (failures.length > 0) throw failures[0]
  }

  #stopHalted(reason: string): void {
    this.#components.logger?.error(`The node halts: ${reason}`)
    this.#stop(reason)
    if (this.#parts.recorder !== undefined) this.#dumping = this.#keepPast(reason)
  }

  #stop(why: string): void {
    if (this.#why !== undefined) return
    this.#why = why
    const { inbox, ticker, checkpointer, writer, proposals, reads, requests } = this.#parts
    inbox.clear()
    ticker.stop()
    checkpointer.stop()
    writer.drop(new Error(why))
    proposals.stop(why)
    reads.stop(why)
    requests.stop(why)
  }

  /** Writes the flight record of a halt. Never rejects, because the halt matters more. */
  async #keepPast(reason: string): Promise<void> {
    const { logger } = this.#components
    try {
      const place = await this.#dump(reason)
      logger?.error(`The flight record of the halt is ${place}`)
    } catch (error) {
      logger?.error(`The flight record of the halt could not be written: ${errorMessage(error)}`)
    }
  }
}
