/**
 * Defines the interface of the background workers that `quorate-ctl workers` lists, and a helper that records a
 * worker's status.
 */

import { errorMessage } from './thrown.ts'

/**
 * The state of a background worker:
 *
 * - `working`: a run is in progress.
 * - `idle`: the worker is waiting for its next run.
 * - `failing`: the last run failed, and no run has succeeded since.
 * - `standby`: another peer does this work.
 * - `off`: the worker is disabled in the configuration.
 * - `unknown`: the worker's status could not be obtained.
 */
export type WorkerState = 'working' | 'idle' | 'failing' | 'standby' | 'off' | 'unknown'

/**
 * The status of a worker. It is plain data, so that it can be sent between threads. Times are milliseconds since the
 * Unix epoch.
 */
export interface WorkerStatus {
  readonly name: string
  readonly state: WorkerState
  /** A description of what the worker is doing or waiting for. May be empty. */
  readonly detail: string
  /** The progress of the current run, or of the last run if none is in progress. `total` is absent if it is unknown. */
  readonly progress?: { readonly done: number; readonly total?: number; readonly unit: string }
  /** When a run last succeeded. */
  readonly finishedAtMs?: number
  /** The most recent error. It is kept even after a later run has succeeded. */
  readonly lastError?: { readonly message: string; readonly atMs: number }
}

/** Work that a process does on its own in the background. A worker is started once and stopped once. */
export interface BackgroundWorker {
  /** Starts the work and returns immediately. Failures are reported through `status`. */
  start(): void
  /** Stops the work, and resolves when it has finished. */
  stop(): Promise<void>
  /** Returns the current status without doing any I/O. */
  status(): WorkerStatus
}

/** Records the status of one worker as its runs begin, progress and finish. Runs must not overlap. */
export class Activity {
  #status: WorkerStatus
  /**
   * The progress counter. It is separate from `#status` to avoid copying that object, because `advance` is called for
   * every block or pin.
   */
  #done = 0
  #isFailing = false

  constructor(name: string) {
    this.#status = { name, state: 'idle', detail: '' }
  }

  /**
   * Records the start of a run.
   *
   * @param unit - what `advance` counts, such as `pins checked`
   */
  begin(unit: string, total?: number): void {
    this.#done = 0
    const progress = { done: 0, unit, ...(total !== undefined && { total }) }
    this.#status = { ...this.#status, state: 'working', detail: '', progress }
  }

  advance(count = 1): void {
    this.#done += count
  }

  /** Records that the run has succeeded. */
  finish(detail = ''): void {
    this.#isFailing = false
    this.#status = { ...this.#status, state: 'idle', detail, finishedAtMs: Date.now() }
  }

  /**
   * Records that the run has failed. The state remains `failing` until a run succeeds, even while a retry is in
   * progress.
   */
  fail(error: unknown): void {
    this.#isFailing = true
    this.#status = { ...this.#status, state: 'idle', detail: '' }
    this.noteError(error)
  }

  /** Records an error without marking the run as failed. */
  noteError(error: unknown): void {
    this.#status = { ...this.#status, lastError: { message: errorMessage(error), atMs: Date.now() } }
  }

  /** Records that no run is in progress, with the reason in `detail`. */
  wait(state: 'idle' | 'standby' | 'off', detail: string): void {
    if (state !== 'idle') this.#isFailing = false
    this.#status = { ...this.#status, state, detail }
  }

  status(): WorkerStatus {
    const { state, progress } = this.#status
    return {
      ...this.#status,
      state: this.#isFailing ? 'failing' : state,
      ...(progress && { progress: { ...progress, done: this.#done } })
    }
  }

  /** Returns the status of a worker that runs only on the leader, for a peer that is not the leader. */
  standby(): WorkerStatus {
    return { ...this.status(), state: 'standby', detail: 'the leader does this' }
  }
}
